//! Streams across broken connections, gaps and resets.

use std::time::Duration;

use tidings_client::{ClientConfig, ClientError, EventStream, From, StreamEvent, StreamRequest};
use tidings_encoding::Index;

use crate::scripted;
use crate::scripted::{
    Exchange, Scene, ScriptedAgent, frame, in_time, json, progress, scene, stream_of,
};

/// Sends these chunks of a stream without a timeline, then disconnects.
fn stream_chunks(chunks: Vec<String>) -> Scene {
    stream_of("", chunks)
}

fn from(from: From) -> StreamRequest {
    StreamRequest {
        from,
        ..StreamRequest::default()
    }
}

/// Reads items until `count` frames were received, and returns a short description of each item.
async fn read_items(stream: &mut EventStream, count: usize) -> Vec<String> {
    let mut items = Vec::new();
    let mut frames = 0;
    while frames < count {
        items.push(
            match in_time(stream.next())
                .await
                .expect("the stream ended")
                .unwrap()
            {
                StreamEvent::Frame(line) => {
                    frames += 1;
                    let frame = line.decode().unwrap();
                    assert_eq!(frame.index, line.index());
                    format!("frame {}", line.index())
                }
                StreamEvent::Progress(index) => format!("progress {index}"),
                StreamEvent::Gap { wanted, next } => format!("gap {wanted} {next}"),
                StreamEvent::SnapshotEnd(index) => format!("snapshot end {index}"),
                StreamEvent::SnapshotRestart => "snapshot restart".to_owned(),
                StreamEvent::Reconnecting { .. } => "reconnecting".to_owned(),
                StreamEvent::Connected => "connected".to_owned(),
                StreamEvent::Reset { previous, timeline } => format!("reset {previous} {timeline}"),
                other => panic!("unexpected {other:?}"),
            },
        );
    }
    items
}

/// Follows a stream through these scenes, one for each connection. Checks what it returns, and how each request ends.
async fn check_stream(start: From, scenes: Vec<Scene>, items: &str, requests: &[&str]) {
    let agent = ScriptedAgent::start(scenes).await;
    let mut stream = agent.client.stream(from(start));
    let frames = items.matches("frame").count();
    assert_eq!(read_items(&mut stream, frames).await.join(", "), items);
    for (request, end) in agent.requests().iter().zip(requests) {
        assert!(request.ends_with(end), "{request}");
    }
}

/// A response for an index whose frames were removed.
fn gone() -> Scene {
    scripted::respond("HTTP/1.1 410 Gone\r\nConnection: close\r\nContent-Length: 4\r\n\r\ngone")
}

fn snapshot_end(index: u64) -> String {
    format!("{{\"Index\":{index},\"Events\":[],\"Marker\":\"SnapshotEnd\"}}\n")
}

#[tokio::test]
async fn stream_resumes_after_disconnect_within_a_line() {
    let (whole, line) = (frame(7), frame(8));
    let (half, _) = line.split_at(30);
    let broken = vec![
        progress(5),
        frame(6) + &whole[..9],
        whole[9..].to_owned() + half,
    ];
    // Repeats a frame.
    let resumed = vec![progress(7), frame(7), frame(8) + &frame(9)];
    check_stream(
        From::Backlog,
        vec![stream_chunks(broken), stream_chunks(resumed)],
        "progress 5, frame 6, frame 7, reconnecting, connected, frame 8, frame 9",
        &["?progress=true&strict=true&heartbeat=10000ms", "&index=8"],
    )
    .await;
}

#[tokio::test]
async fn stream_resumes_after_truncated_chunk() {
    let truncated = scene(|mut exchange: Exchange| async move {
        exchange.open().await;
        exchange.chunk(&frame(1)).await;
        let line = frame(2);
        let cut = format!("{:x}\r\n{}", line.len() + 20, line);
        exchange.write(cut.as_bytes()).await;
    });
    // The second line was complete, although its chunk was not.
    check_stream(
        From::Beginning,
        vec![truncated, stream_chunks(vec![frame(3)])],
        "frame 1, frame 2, reconnecting, connected, frame 3",
        &["", "&index=3"],
    )
    .await;
}

#[tokio::test]
async fn progress_heartbeats_advance_the_cursor() {
    let agent = ScriptedAgent::start(vec![
        stream_chunks(vec![progress(41)]),
        stream_chunks(vec![progress(41), "{}\n".to_owned(), progress(60)]),
        stream_chunks(vec![progress(60), frame(61)]),
    ])
    .await;
    let mut stream = agent.client.stream(StreamRequest {
        topics: vec!["Job:web".to_owned()],
        filter: Some("Payload.n > 1".to_owned()),
        namespace: Some("*".to_owned()),
        ..from(From::Now)
    });
    assert_eq!(
        read_items(&mut stream, 1).await.join(", "),
        "progress 41, reconnecting, connected, progress 60, reconnecting, connected, frame 61"
    );
    assert_eq!(stream.cursor(), Some(Index(61)));
    let common = "GET /v1/event/stream?topic=Job%3Aweb&namespace=*&filter=Payload.n+%3E+1&progress=true&strict=true&heartbeat=10000ms";
    let starts = ["from=now", "index=42", "index=61"];
    assert_eq!(
        agent.requests(),
        starts.map(|start| format!("{common}&{start}"))
    );
}

#[tokio::test]
async fn reconnect_without_cursor_repeats_the_original_request() {
    check_stream(
        From::Now,
        vec![
            stream_chunks(vec![]),
            stream_chunks(vec!["{}\n".to_owned()]),
            stream_chunks(vec![progress(3), frame(4)]),
        ],
        "reconnecting, connected, reconnecting, connected, progress 3, frame 4",
        &["from=now", "from=now", "from=now"],
    )
    .await;
}

#[tokio::test]
async fn stream_reports_a_gap_and_continues_after_it() {
    check_stream(
        From::Backlog,
        vec![
            stream_chunks(vec![frame(5)]),
            gone(),
            stream_chunks(vec![progress(99), frame(100)]),
        ],
        "frame 5, reconnecting, connected, gap 6 100, progress 99, frame 100",
        &["", "&index=6", "from=beginning"],
    )
    .await;
}

#[tokio::test]
async fn gap_ends_a_strict_stream() {
    let agent = ScriptedAgent::start(vec![gone()]).await;
    let mut request = from(From::Index(Index(6)));
    request.strict = true;
    let mut stream = agent.client.stream(request);
    let error = in_time(stream.next()).await.unwrap().unwrap_err();
    assert!(
        matches!(error, ClientError::Gone { wanted: Index(6) }),
        "{error}"
    );
    assert!(in_time(stream.next()).await.is_none());
}

#[tokio::test]
async fn frames_before_the_requested_index_are_skipped() {
    let chunks = vec![progress(3), frame(3), progress(9), frame(10)];
    let start = From::Index(Index(10));
    check_stream(
        start,
        vec![stream_chunks(chunks)],
        "progress 9, frame 10",
        &[],
    )
    .await;
}

#[tokio::test]
async fn stream_retries_while_the_agent_is_busy() {
    let agent = ScriptedAgent::start(vec![
        scripted::respond(json("503 Service Unavailable", "Retry-After: 1\r\n", "")),
        stream_chunks(vec![frame(1)]),
    ])
    .await;
    let mut stream = agent.client.stream(from(From::Backlog));
    let first = in_time(stream.next()).await.unwrap().unwrap();
    let StreamEvent::Reconnecting { error, delay } = first else {
        panic!("unexpected {first:?}");
    };
    assert_eq!(delay, Duration::from_secs(1), "{error}");
    assert_eq!(read_items(&mut stream, 1).await, ["connected", "frame 1"]);
}

#[tokio::test]
async fn rejection_ends_the_stream_with_the_agents_message() {
    let agent = ScriptedAgent::start(vec![scripted::respond(
        "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 21\r\n\r\nInvalid topic query: x",
    )])
    .await;
    let mut stream = agent.client.stream(from(From::Backlog));
    let error = in_time(stream.next()).await.unwrap().unwrap_err();
    assert!(
        error.to_string().contains("Invalid topic query:"),
        "{error}"
    );
    assert!(in_time(stream.next()).await.is_none());
}

#[tokio::test]
async fn silent_connection_is_replaced() {
    crate::scripted::with_growing_limit(Duration::from_millis(40), replaces_silent_connection)
        .await;
}

async fn replaces_silent_connection(heartbeat: Duration) -> bool {
    let config = ClientConfig {
        heartbeat,
        ..ClientConfig::default()
    };
    let agent = ScriptedAgent::start_with(
        config,
        vec![
            scene(|mut exchange: Exchange| async move {
                exchange.open().await;
                exchange.chunk(&frame(1)).await;
                exchange.hang().await;
            }),
            stream_chunks(vec![frame(2)]),
        ],
    )
    .await;
    let mut stream = agent.client.stream(from(From::Beginning));
    let mut next = async || in_time(stream.next()).await.unwrap().unwrap();
    if !matches!(next().await, StreamEvent::Frame(line) if line.index().get() == 1) {
        return false;
    }
    let silent = next().await;
    let StreamEvent::Reconnecting { error, .. } = silent else {
        panic!("unexpected {silent:?}");
    };
    assert!(matches!(error, ClientError::Silent { limit } if limit == heartbeat * 5 / 2));
    matches!(next().await, StreamEvent::Connected)
        && matches!(next().await, StreamEvent::Frame(line) if line.index().get() == 2)
}

#[tokio::test]
async fn interrupted_snapshot_restarts() {
    check_stream(
        From::Snapshot,
        vec![
            stream_chunks(vec![frame(4), progress(4), frame(9)]),
            stream_chunks(vec![frame(4), frame(12), snapshot_end(30)]),
            stream_chunks(vec![frame(31)]),
        ],
        "frame 4, frame 9, reconnecting, snapshot restart, connected, frame 4, frame 12, snapshot end 30, \
         reconnecting, connected, frame 31",
        &["from=snapshot", "from=snapshot", "&index=31"],
    )
    .await;
}

#[tokio::test]
async fn stream_reconnects_after_a_line_that_is_not_a_frame() {
    let other = "subscription closed by server\n".to_owned();
    check_stream(
        From::Beginning,
        vec![
            stream_chunks(vec![frame(1), other]),
            stream_chunks(vec![frame(2)]),
        ],
        "frame 1, reconnecting, connected, frame 2",
        &[],
    )
    .await;
}

#[tokio::test]
async fn cancelled_next_loses_no_frame() {
    let agent = ScriptedAgent::start(vec![scene(|mut exchange: Exchange| async move {
        exchange.open().await;
        for index in 1..=20 {
            let line = frame(index);
            let (first, second) = line.split_at(20);
            exchange.chunk(first).await;
            tokio::time::sleep(Duration::from_millis(2)).await;
            exchange.chunk(second).await;
        }
        exchange.hang().await;
    })])
    .await;
    let mut stream = agent.client.stream(from(From::Beginning));
    // Cancelling `next` while it connects would restart the connection, so connect first.
    assert_eq!(read_items(&mut stream, 1).await, ["frame 1"]);
    let mut indexes = vec![1];
    in_time(async {
        while indexes.len() < 20 {
            // Shorter than the transfer of a line, so that most calls are cancelled within one.
            let waited = tokio::time::timeout(Duration::from_millis(1), stream.next()).await;
            if let Ok(event) = waited {
                match event.unwrap().unwrap() {
                    StreamEvent::Frame(line) => indexes.push(line.index().get()),
                    other => panic!("unexpected {other:?}"),
                }
            }
        }
    })
    .await;
    assert_eq!(indexes, (1..=20).collect::<Vec<_>>());
}

/// Part of G4: subscribers miss nothing silently.
#[tokio::test]
async fn stream_reports_a_reset_and_follows_the_new_timeline() {
    // The new timeline may never reach index 43.
    let silent = scene(|mut exchange: Exchange| async move {
        exchange.open_with("X-Tidings-Timeline: NEW\r\n").await;
        exchange.hang().await;
    });
    check_stream(
        From::Backlog,
        vec![
            stream_of("OLD", vec![frame(41) + &frame(42)]),
            silent,
            stream_of("NEW", vec![frame(1)]),
            stream_of("NEW", vec![frame(1) + &frame(2)]),
        ],
        "frame 41, frame 42, reconnecting, reset OLD NEW, connected, frame 1, reconnecting, connected, frame 2",
        &["", "index=43", "from=beginning", "index=2"],
    )
    .await;
}

#[tokio::test]
async fn reset_is_detected_after_a_gap() {
    check_stream(
        From::Backlog,
        vec![
            stream_of("OLD", vec![frame(3)]),
            gone(),
            stream_of("NEW", vec![frame(50)]),
            stream_of("NEW", vec![frame(50)]),
        ],
        "frame 3, reconnecting, reset OLD NEW, connected, frame 50",
        &[],
    )
    .await;
}

#[tokio::test]
async fn snapshot_stream_restarts_after_a_reset() {
    check_stream(
        From::Snapshot,
        vec![
            stream_of("OLD", vec![frame(4) + &snapshot_end(30)]),
            stream_of("NEW", vec![]),
            stream_of("NEW", vec![frame(2) + &snapshot_end(5) + &frame(6)]),
        ],
        "frame 4, snapshot end 30, reconnecting, reset OLD NEW, connected, frame 2, snapshot end 5, frame 6",
        &["", "", "from=snapshot"],
    )
    .await;
}

#[tokio::test]
async fn stored_index_of_another_timeline_ends_a_strict_stream() {
    let agent = ScriptedAgent::start(vec![stream_of("NEW", vec![frame(7)])]).await;
    let mut request = from(From::Index(Index(7)));
    request.timeline = Some("OLD".to_owned());
    request.strict = true;
    let mut stream = agent.client.stream(request);
    let error = in_time(stream.next()).await.unwrap().unwrap_err();
    assert!(
        matches!(&error, ClientError::TimelineReset { previous, timeline } if previous == "OLD" && timeline == "NEW"),
        "{error}"
    );
    assert!(in_time(stream.next()).await.is_none());
}

#[tokio::test]
async fn server_that_is_behind_causes_no_repeated_frame() {
    check_stream(
        From::Beginning,
        vec![
            stream_of("SAME", vec![frame(7) + &frame(8)]),
            // A server that is behind repeats its newest frame.
            stream_of("SAME", vec![frame(7), progress(7)]),
            stream_of("SAME", vec![frame(8) + &frame(9)]),
        ],
        "frame 7, frame 8, reconnecting, connected, reconnecting, connected, frame 9",
        &[],
    )
    .await;
}

#[tokio::test]
async fn heartbeat_reports_the_restored_connection() {
    let agent = ScriptedAgent::start(vec![
        stream_chunks(vec![frame(1)]),
        scene(|mut exchange: Exchange| async move {
            exchange.open().await;
            exchange.chunk("{}\n").await;
            exchange.hang().await;
        }),
    ])
    .await;
    let mut stream = agent.client.stream(from(From::Beginning));
    assert_eq!(read_items(&mut stream, 1).await, ["frame 1"]);
    let lost = in_time(stream.next()).await.unwrap().unwrap();
    assert!(matches!(lost, StreamEvent::Reconnecting { .. }), "{lost:?}");
    let back = in_time(stream.next()).await.unwrap().unwrap();
    assert!(matches!(back, StreamEvent::Connected), "{back:?}");
}

#[tokio::test]
async fn backoff_grows_while_connections_make_no_progress() {
    let scenes = (0..6).map(|_| stream_chunks(vec![progress(5)])).collect();
    let agent = ScriptedAgent::start(scenes).await;
    let mut stream = agent.client.stream(from(From::Now));
    let mut delays = Vec::new();
    while delays.len() < 6 {
        if let StreamEvent::Reconnecting { delay, .. } =
            in_time(stream.next()).await.unwrap().unwrap()
        {
            delays.push(delay);
        }
    }
    // Only the first connection moved the cursor. Then the delay grows to its maximum of 20 ms, of which at least half
    // is used.
    assert!(delays[0] <= Duration::from_millis(5), "{delays:?}");
    assert!(delays[3] >= Duration::from_millis(10), "{delays:?}");
}

/// Rejects an index beyond the newest frame.
fn reject_as_ahead() -> Scene {
    let body = r#"{"Error":{"Code":"index_ahead","Message":"the newest is 1","Newest":1}}"#;
    scripted::respond(json("409 Conflict", "", body))
}

#[tokio::test]
async fn reset_is_detected_after_index_ahead_rejection() {
    check_stream(
        From::Backlog,
        vec![
            stream_of("OLD", vec![frame(42)]),
            reject_as_ahead(),
            stream_of("NEW", vec![]),
            stream_of("NEW", vec![frame(1)]),
        ],
        "frame 42, reconnecting, reset OLD NEW, connected, frame 1",
        &["", "index=43", "from=now", "from=beginning"],
    )
    .await;
}

#[tokio::test]
async fn stream_retries_a_server_that_is_behind() {
    check_stream(
        From::Backlog,
        vec![
            stream_of("SAME", vec![frame(42)]),
            reject_as_ahead(),
            // Only shows the timeline. The client must ignore this frame, because those before it are missing.
            stream_of("SAME", vec![frame(50)]),
            stream_of("SAME", vec![frame(43)]),
        ],
        "frame 42, reconnecting, reconnecting, connected, frame 43",
        &["", "", "", "index=43"],
    )
    .await;
}

#[tokio::test]
async fn index_ahead_of_an_unknown_timeline_ends_the_stream() {
    let agent = ScriptedAgent::start(vec![reject_as_ahead()]).await;
    let mut stream = agent.client.stream(from(From::Index(Index(43))));
    let error = in_time(stream.next()).await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some("index_ahead"));
    assert!(in_time(stream.next()).await.is_none());
}
