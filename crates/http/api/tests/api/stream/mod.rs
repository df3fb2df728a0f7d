mod incidents;
mod severity;
mod sse;
mod websocket;

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::{Value, json};
use tidings_timeline::BrokerConfig;

use crate::memory_timeline::MemoryTimeline;
use crate::support::{Connection, Server, eventually, metric};

const LONG: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn stream_errors_match_nomad() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 1);
    for (target, status, text) in [
        (
            "index=abc",
            400,
            "Unable to parse index: strconv.Atoi: parsing \"abc\": invalid syntax",
        ),
        (
            "index=9223372036854775808",
            400,
            "Unable to parse index: strconv.Atoi: parsing \"9223372036854775808\": value out of range",
        ),
        ("index=-1", 400, "Invalid index"),
        (
            "topic=Job%3Aa%3Ab",
            400,
            "Invalid topic query: error parsing topics: Invalid key value pair for topic, topic: Job:a:b",
        ),
        (
            "topic=Evaluation:::*",
            400,
            "Invalid topic query: error parsing topics: Invalid key value pair for topic, topic: Evaluation:::*",
        ),
        // The index is checked before the topics, as in Nomad.
        (
            "topic=Job:b:c&index=x",
            400,
            "Unable to parse index: strconv.Atoi: parsing \"x\": invalid syntax",
        ),
        ("region=elsewhere", 500, "No path to region"),
        (
            "from=yesterday",
            400,
            "from=yesterday is not supported: use beginning, now or snapshot",
        ),
        (
            "from=now&index=3",
            400,
            "from and index exclude each other: use one of them",
        ),
        (
            "format=xml",
            400,
            "format=xml is not supported here: use frame, cloudevents or gluster",
        ),
        (
            "strict=perhaps",
            400,
            "strict=perhaps is neither true nor false",
        ),
    ] {
        let response = server.get(&format!("/v1/event/stream?{target}")).await;
        assert_eq!(
            (response.status, response.text()),
            (status, text),
            "{target}"
        );
        assert_eq!(
            response.header("content-type"),
            Some("text/plain; charset=utf-8")
        );
    }
    let response = server.get("/v1/event/stream?filter=Topic+%3D%3D").await;
    assert_eq!(response.status, 400);
    assert!(response.text().starts_with("the filter ends too early"));
    for method in ["POST", "PUT", "DELETE", "HEAD", "OPTIONS"] {
        let mut connection = Connection::connect(server.addr).await;
        connection
            .send_head(method, "/v1/event/stream", &[], None)
            .await;
        let head = connection.head().await;
        assert_eq!(
            (head.status, head.header("allow")),
            (405, Some("GET")),
            "{method}"
        );
    }
    let response = server.request("POST", "/v1/event/stream", &[], b"").await;
    assert_eq!(response.text(), "Invalid method");

    let server = Server::with(|config| config.stream.enabled = false).await;
    let response = server.get("/v1/event/stream").await;
    assert_eq!(
        (response.status, response.text()),
        (500, "EventBroker not configured")
    );
}

#[tokio::test]
async fn stream_head_matches_nomad_and_unknown_parameters_are_ignored() {
    let server = Server::start().await;
    let mut connection = Connection::connect(server.addr).await;
    let target = "/v1/event/stream?index=0&namespace=default&region=global&stale=&wait=1000ms&per_page=x&unknown=1";
    connection
        .send_head("GET", target, &[("accept-encoding", "gzip")], None)
        .await;
    let head = connection.head().await;
    assert_eq!(head.status, 200);
    assert_eq!(head.header("content-type"), Some("application/json"));
    assert_eq!(head.header("cache-control"), Some("no-cache"));
    assert_eq!(head.header("transfer-encoding"), Some("chunked"));
    assert_eq!(head.header("content-encoding"), None);
    assert_eq!(connection.chunk().await.unwrap(), b"{}\n");
}

#[tokio::test]
async fn client_can_request_more_frequent_heartbeats() {
    let server = Server::with(|config| config.stream.heartbeat = LONG).await;
    let begun = std::time::Instant::now();
    let mut connection = server.follow("/v1/event/stream?heartbeat=10ms", &[]).await;
    for _ in 0..2 {
        assert_eq!(connection.chunk().await.unwrap(), b"{}\n");
    }
    assert!(
        begun.elapsed() >= Duration::from_secs(1),
        "the minimum interval is 1 s"
    );
    for wrong in ["soon", "0", "-1s", "5"] {
        let target = format!("/v1/event/stream?heartbeat={wrong}");
        let response = server.get(&target).await;
        assert_eq!(response.status, 400);
        let sentence = String::from_utf8_lossy(&response.body);
        assert!(sentence.contains("for example, 5s"), "{sentence}");
    }
}

#[tokio::test]
async fn heartbeats_come_immediately_and_regardless_of_traffic() {
    let server = Server::with(|config| config.stream.heartbeat = Duration::from_millis(50)).await;
    let mut connection = server.follow("/v1/event/stream", &[]).await;
    for _ in 0..3 {
        assert_eq!(connection.chunk().await.unwrap(), b"{}\n");
    }
    // More frequent events do not delay them.
    let timeline = server.timeline.clone();
    let traffic = tokio::spawn(async move {
        loop {
            timeline.publish_many("Job", 1);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    let (mut beats, mut frames) = (0, 0);
    while beats < 3 || frames < 3 {
        let chunk = connection.chunk().await.unwrap();
        for line in std::str::from_utf8(&chunk).unwrap().lines() {
            if line == "{}" {
                beats += 1
            } else {
                frames += 1
            }
        }
    }
    traffic.abort();
}

#[tokio::test]
async fn index_is_inclusive_and_defaults_to_the_backlog() {
    let server = Server::with(|config| config.stream.backlog_frames = 5).await;
    server.timeline.publish_many("Job", 10);
    for (query, expected) in [
        ("", vec![6, 7, 8, 9, 10]),
        ("?index=0", vec![6, 7, 8, 9, 10]),
        ("?index=1", (1..=10).collect()),
        ("?index=10", vec![10]),
        ("?from=beginning", (1..=10).collect()),
        ("?last_index=8", vec![9, 10]),
    ] {
        let mut connection = server
            .follow(&format!("/v1/event/stream{query}"), &[])
            .await;
        assert_eq!(
            connection.indexes(expected.len()).await,
            expected,
            "{query}"
        );
    }
}

#[tokio::test]
async fn backlog_counts_frames_that_do_not_match() {
    let server = Server::with(|config| config.stream.backlog_frames = 4).await;
    server.timeline.publish_many("Job", 5);
    server.timeline.publish_many("Node", 3);
    let mut connection = server.follow("/v1/event/stream?topic=Job", &[]).await;
    server.timeline.publish_many("Job", 1);
    assert_eq!(connection.indexes(2).await, [5, 9]);
}

#[tokio::test]
async fn g4_lagging_server_repeats_nothing_after_a_server_change() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 3);
    server.timeline.set_missing(4);
    let mut resumed = server.follow("/v1/event/stream?index=7", &[]).await;
    assert_eq!(resumed.indexes(1).await, [7]);
    server.timeline.set_missing(2);
    let mut next = server
        .follow("/v1/event/stream?index=10&strict=true", &[])
        .await;
    server.timeline.publish_many("Job", 1);
    assert_eq!(next.indexes(1).await, [10]);
    // If the server cannot ask the leader, it rejects the request rather than repeat events.
    server.timeline.isolate(true);
    let response = server.get("/v1/event/stream?index=20").await;
    assert_eq!(response.status, 503);
    assert!(
        response.text().contains("another server"),
        "{}",
        response.text()
    );
    // It still serves the frames that it has.
    let mut old = server.follow("/v1/event/stream?index=10", &[]).await;
    assert_eq!(old.indexes(1).await, [10]);
}

#[tokio::test]
async fn next_index_waits_and_later_ones_begin_with_the_newest() {
    let server = Server::start().await;
    // On an empty timeline, every index waits for the first frame.
    let mut early = server.follow("/v1/event/stream?index=9", &[]).await;
    server.timeline.publish_many("Job", 3);
    assert_eq!(early.indexes(3).await, [1, 2, 3]);
    let mut next = server
        .follow("/v1/event/stream?index=4&strict=true", &[])
        .await;
    let mut beyond = server.follow("/v1/event/stream?index=5", &[]).await;
    let mut resumed = server.follow("/v1/event/stream?last_index=7", &[]).await;
    let mut now = server.follow("/v1/event/stream?from=now", &[]).await;
    assert_eq!(beyond.indexes(1).await, [3]);
    assert_eq!(resumed.indexes(1).await, [3]);
    server.timeline.publish_many("Job", 2);
    for connection in [&mut next, &mut beyond, &mut resumed, &mut now] {
        assert_eq!(connection.indexes(2).await, [4, 5]);
    }
    let response = server.get("/v1/event/stream?index=7&strict=true").await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (409, "index_ahead")
    );
    assert_eq!(response.json()["Error"]["Newest"], 5);
    // Progress is never beyond the newest frame.
    let mut progress = server
        .follow("/v1/event/stream?index=60&progress=true&topic=None", &[])
        .await;
    let line = progress.lines(1).await.remove(0);
    assert_eq!(line, r#"{"Index":4,"Events":[]}"#);
}

#[tokio::test]
async fn stream_reports_its_timeline_id() {
    let server = Server::start().await;
    let sse = [("accept", "text/event-stream")];
    for (headers, founded) in [(&[][..], false), (&sse, false), (&[], true), (&sse, true)] {
        if founded {
            server.timeline.create(7);
        }
        let mut connection = Connection::connect(server.addr).await;
        connection
            .send_head("GET", "/v1/event/stream", headers, None)
            .await;
        let head = connection.head().await;
        let expected = founded.then_some("00000000000000000000000007");
        assert_eq!(head.header("x-tidings-timeline"), expected);
        assert_eq!(head.header("vary"), Some("Accept-Encoding"));
    }
    let state = server.get("/v1/state/Volume").await;
    assert_eq!(
        state.header("x-tidings-timeline"),
        Some("00000000000000000000000007")
    );
    let status = server.get("/v1/status").await.json();
    assert_eq!(status["Timeline"]["Id"], "00000000000000000000000007");
}

#[tokio::test]
async fn streams_beyond_the_limit_are_rejected() {
    let server = Server::with(|config| config.stream.streams_max = 1).await;
    let mut first = server.follow("/v1/event/stream", &[]).await;
    first.lines(1).await;
    let response = server.get("/v1/event/stream").await;
    assert_eq!(response.status, 503);
    assert!(response.text().contains("stream.streams_max"));
}

/// Part of G4: subscribers miss nothing silently.
#[tokio::test]
async fn removed_frames_are_skipped_or_rejected_when_strict() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 10);
    server.timeline.retain(7);
    let mut connection = server.follow("/v1/event/stream?index=2", &[]).await;
    assert_eq!(connection.indexes(4).await, [7, 8, 9, 10]);
    let response = server.get("/v1/event/stream?index=2&strict=true").await;
    assert_eq!(response.status, 410);
    assert_eq!(response.json()["Error"]["Code"], "index_gone");
    assert_eq!(response.json()["Error"]["Oldest"], 7);
    let mut connection = server
        .follow("/v1/event/stream?index=7&strict=true", &[])
        .await;
    assert_eq!(connection.indexes(4).await, [7, 8, 9, 10]);
}

#[tokio::test]
async fn first_colon_of_a_topic_parameter_begins_the_key() {
    let server = Server::start().await;
    for (topic, key) in [
        ("Posix", "server1:/bricks/b1"),
        ("Posix", "server1"),
        ("Job", "server1:/bricks/b1"),
        ("Job", "team:web"),
    ] {
        let event = format!(r#"{{"Topic":"{topic}","Type":"A","Key":"{key}"}}"#);
        server.timeline.publish(&event);
    }
    for (topic, expected) in [
        ("Posix:server1:/bricks/b1", vec![1]),
        ("Posix%3Aserver1%3A%2Fbricks%2Fb1", vec![1]),
        ("*:server1:/bricks/b1", vec![1, 3]),
        ("Job:server1:/bricks/b1", vec![3]),
        // Nomad rejects this topic, but its clients do not request progress.
        ("Job:team:web&progress=false", vec![4]),
    ] {
        let target = format!("/v1/event/stream?from=beginning&topic={topic}");
        let mut connection = server.follow(&target, &[]).await;
        let found = connection.indexes(expected.len()).await;
        assert_eq!(found, expected, "{topic}");
        let page = server.get(&format!("/v1/history?topic={topic}")).await;
        let frames = page.json()["Frames"].as_array().unwrap().len();
        assert_eq!(frames, expected.len(), "{topic}");
    }
}

#[tokio::test]
async fn topics_keys_and_namespaces_select_events() {
    let server = Server::start().await;
    for line in [
        r#"{"Topic":"Job","Type":"A","Key":"web"}"#,
        r#"{"Topic":"Job","Type":"A","Key":"db","FilterKeys":["web","x"]}"#,
        r#"{"Topic":"Node","Type":"A","Key":"web","Namespace":""}"#,
        r#"{"Topic":"Job","Type":"A","Key":"web","Namespace":"other"}"#,
        r#"{"Events":[{"Topic":"Job","Type":"A","Key":"q"},{"Topic":"Node","Type":"A","Key":"r"}]}"#,
    ] {
        server.timeline.publish(line);
    }
    // Query, then index and number of events of each expected frame.
    for (query, expected) in [
        ("topic=Job:web", vec![(1, 1), (2, 1)]),
        ("topic=Job%3Aweb&topic=Job%3Ax", vec![(1, 1), (2, 1)]),
        ("topic=*:web", vec![(1, 1), (2, 1), (3, 1)]),
        ("topic=Job:web&topic=Job", vec![(1, 1), (2, 1), (5, 1)]),
        ("topic=Node&namespace=*", vec![(3, 1), (5, 1)]),
        ("namespace=other", vec![(3, 1), (4, 1)]),
        ("namespace=nowhere", vec![(3, 1)]),
        ("topic=%2A", vec![(1, 1), (2, 1), (3, 1), (5, 2)]),
        ("filter=Key+%3D%3D+%22db%22", vec![(2, 1)]),
        ("search=job+-key:web", vec![(2, 1), (5, 1)]),
        ("search=node+-key:web&filter=Key+!%3D+%22q%22", vec![(5, 1)]),
        (
            "topic=Job&filter=Type+%3D%3D+%22A%22+%26%26+Key+!%3D+%22q%22",
            vec![(1, 1), (2, 1)],
        ),
    ] {
        let target = format!("/v1/event/stream?from=beginning&{query}");
        let mut connection = server.follow(&target, &[]).await;
        let frames = connection.frames(expected.len()).await;
        let found: Vec<_> = frames
            .iter()
            .map(|frame| {
                (
                    frame["Index"].as_u64().unwrap(),
                    frame["Events"].as_array().unwrap().len(),
                )
            })
            .collect();
        assert_eq!(found, expected, "{query}");
    }
}

#[tokio::test]
async fn events_have_all_fields() {
    let server = Server::start().await;
    server
        .timeline
        .publish(r#"{"Topic":"Job","Type":"A","Payload":{"a":1.50}}"#);
    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    assert_eq!(connection.chunk().await.unwrap(), b"{}\n");
    let line = String::from_utf8(connection.chunk().await.unwrap()).unwrap();
    assert!(line.ends_with("\"Payload\":{\"a\":1.50}}]}\n"), "{line}");
    let frame: Value = serde_json::from_str(&line).unwrap();
    let event = frame["Events"][0].as_object().unwrap();
    for name in [
        "Topic",
        "Type",
        "Key",
        "Namespace",
        "FilterKeys",
        "Index",
        "Payload",
        "Id",
        "Time",
        "Node",
        "Source",
    ] {
        assert!(event.contains_key(name), "{name}");
    }
}

#[tokio::test]
async fn progress_reports_the_last_considered_index() {
    let server = Server::with(|config| config.stream.heartbeat = Duration::from_millis(30)).await;
    server.timeline.publish_many("Job", 3);
    let mut connection = server
        .follow("/v1/event/stream?topic=Node&from=now&progress=true", &[])
        .await;
    assert_eq!(connection.lines(1).await, [r#"{"Index":3,"Events":[]}"#]);
    server.timeline.publish_many("Job", 2);
    loop {
        let line = connection.lines(1).await.remove(0);
        if line == r#"{"Index":5,"Events":[]}"# {
            break;
        }
        assert_eq!(line, r#"{"Index":3,"Events":[]}"#);
    }
}

#[tokio::test]
async fn each_cloudevent_is_one_line() {
    let server = Server::start().await;
    server.timeline.publish(
        r#"{"Events":[{"Topic":"Job","Type":"A","Key":"q","Payload":{"x":1}},{"Topic":"Node","Type":"B"}]}"#,
    );
    let mut connection = Connection::connect(server.addr).await;
    connection
        .send_head(
            "GET",
            "/v1/event/stream?index=1&format=cloudevents",
            &[],
            None,
        )
        .await;
    assert_eq!(
        connection.head().await.header("content-type"),
        Some("application/x-ndjson")
    );
    let events = connection.frames(2).await;
    assert_eq!(events[0]["specversion"], "1.0");
    assert_eq!(events[0]["type"], "Job.A");
    assert_eq!(events[0]["subject"], "q");
    assert_eq!(events[0]["data"], json!({"x": 1}));
    assert_eq!(events[1]["type"], "Node.B");
}

#[tokio::test]
async fn snapshot_continues_without_gap_during_concurrent_writes() {
    let server = Server::start().await;
    let put = async |key: &str, value: u64| {
        let body = format!("{{\"v\":{value}}}");
        let target = format!("/v1/state/Volume/{key}");
        let response = server.request("PUT", &target, &[], body.as_bytes()).await;
        assert_eq!(response.status, 200, "{}", response.text());
    };
    for value in 0..20 {
        put(&format!("k{}", value % 7), value).await;
    }
    server.timeline.publish_many("Job", 3);
    let timeline = server.timeline.clone();
    let writer = tokio::spawn(async move {
        for _ in 0..200 {
            timeline.publish_many("Volume", 1);
            tokio::task::yield_now().await;
        }
    });
    let mut connection = server
        .follow("/v1/event/stream?from=snapshot&topic=Volume", &[])
        .await;
    let mut before = Vec::new();
    let mut after = Vec::new();
    let mut end = None;
    while after.last() != Some(&223) {
        let chunk = connection.chunk().await.unwrap();
        for line in std::str::from_utf8(&chunk)
            .unwrap()
            .lines()
            .filter(|line| *line != "{}")
        {
            let frame: Value = serde_json::from_str(line).unwrap();
            let index = frame["Index"].as_u64().unwrap();
            if frame["Marker"] == "SnapshotEnd" {
                assert_eq!(frame["Events"], json!([]));
                end = Some(index);
            } else if end.is_none() {
                before.push(index);
            } else {
                after.push(index);
            }
        }
    }
    writer.await.unwrap();
    // The snapshot has the last change of each of the seven keys.
    assert_eq!(before, (14..=20).collect::<Vec<u64>>());
    let end = end.unwrap();
    assert!(end >= 23);
    assert_eq!(after, (end + 1..=223).collect::<Vec<u64>>());
}

#[tokio::test]
async fn empty_snapshot_is_a_marker() {
    let server = Server::start().await;
    let mut connection = server.follow("/v1/event/stream?from=snapshot", &[]).await;
    assert_eq!(
        connection.frames(1).await,
        [json!({"Index":0,"Events":[],"Marker":"SnapshotEnd"})]
    );
    server.timeline.publish_many("Job", 1);
    assert_eq!(connection.indexes(1).await, [1]);
}

#[tokio::test]
async fn subscriber_behind_the_ring_reads_from_the_history() {
    let broker = BrokerConfig {
        ring_bytes: 1,
        ..BrokerConfig::default()
    };
    let server = Server::on(MemoryTimeline::with_broker(broker), |_| {}).await;
    server.timeline.publish_many("Job", 500);
    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    assert_eq!(
        connection.indexes(500).await,
        (1..=500).collect::<Vec<u64>>()
    );
}

#[tokio::test]
async fn damaged_history_cuts_the_stream_and_is_counted() {
    let broker = BrokerConfig {
        ring_bytes: 1,
        ..BrokerConfig::default()
    };
    let server = Server::on(MemoryTimeline::with_broker(broker), |_| {}).await;
    server.timeline.publish_many("Job", 5);
    server
        .timeline
        .history()
        .damaged
        .store(true, Ordering::SeqCst);
    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    assert!(connection.is_truncated().await);
    assert_eq!(metric(&server, "tidings_stream_damaged_total").await, 1);
}

#[tokio::test]
#[ignore = "not quick"]
async fn stalled_subscriber_is_disconnected_without_affecting_others() {
    let server = Server::with(|config| {
        // Far above the pauses of the subscriber that reads, also on a busy machine.
        config.http.write_stall = Duration::from_secs(10);
        config.stream.heartbeat = LONG;
    })
    .await;
    let mut stalled = server.follow("/v1/event/stream?from=now", &[]).await;
    assert_eq!(stalled.chunk().await.unwrap(), b"{}\n");
    let mut reading = server.follow("/v1/event/stream?from=now", &[]).await;
    // More than the socket buffers.
    let payload = "x".repeat(512 << 10);
    let line = format!(r#"{{"Topic":"Job","Type":"A","Payload":{{"p":"{payload}"}}}}"#);
    for index in 1..=64 {
        server.timeline.publish(&line);
        assert_eq!(reading.indexes(1).await, [index]);
    }
    eventually("the stalled subscriber is disconnected", async || {
        metric(&server, "tidings_http_connections_stalled_total").await == 1
    })
    .await;
    eventually("its stream is closed", async || {
        let response = server.get("/v1/status").await;
        response.json()["Http"]["StreamsLines"] == 1
    })
    .await;
}

#[tokio::test]
async fn stream_ends_when_the_client_closes_its_connection() {
    let server = Server::with(|config| config.stream.heartbeat = LONG).await;
    let mut first = server.follow("/v1/event/stream", &[]).await;
    assert_eq!(first.chunk().await.unwrap(), b"{}\n");
    let open = async || metric(&server, "tidings_streams{kind=\"lines\"}").await;
    assert_eq!(open().await, 1);
    drop(first);
    eventually("the stream is closed", async || open().await == 0).await;
}

/// The first response of a connection bypasses the HTTP library, and later ones do not. Both are the same for clients.
#[tokio::test]
async fn streams_end_cleanly_for_clients_that_send_several_requests() {
    let mut server = Server::start().await;
    let request = b"GET /v1/event/stream HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let mut pipelining = Connection::connect(server.addr).await;
    pipelining.send(&[&request[..], request].concat()).await;
    let mut reusing = Connection::connect(server.addr).await;
    reusing.send_head("GET", "/v1/status", &[], None).await;
    assert_eq!(reusing.response().await.status, 200);
    reusing.send(request).await;
    for (connection, closes) in [(&mut pipelining, Some("close")), (&mut reusing, None)] {
        let head = connection.head().await;
        assert_eq!((head.status, head.header("connection")), (200, closes));
        assert!(
            head.header("date")
                .is_some_and(|date| date.ends_with(" GMT"))
        );
        assert_eq!(connection.chunk().await.unwrap(), b"{}\n");
    }
    server.timeline.publish(r#"{"Topic":"Job","Type":"A"}"#);
    for connection in [&mut pipelining, &mut reusing] {
        assert_eq!(connection.indexes(1).await, [1]);
    }
    server.begin_stop();
    for connection in [&mut pipelining, &mut reusing] {
        assert_eq!(connection.chunk().await, None, "the last chunk");
    }
    server.stopped().await;
}

/// The indexes that a subscriber receives after retention has removed frames that it had not read yet.
async fn indexes_after_retention(query: &str) -> (Server, Vec<u64>) {
    let broker = BrokerConfig {
        ring_bytes: 1,
        ..BrokerConfig::default()
    };
    let server = Server::on(MemoryTimeline::with_broker(broker), |_| {}).await;
    let mut connection = server
        .follow(&format!("/v1/event/stream?from=now{query}"), &[])
        .await;
    let payload = "x".repeat(512 << 10);
    let line = format!(r#"{{"Topic":"Job","Type":"A","Payload":{{"p":"{payload}"}}}}"#);
    for _ in 1..=64 {
        server.timeline.publish(&line);
        tokio::task::yield_now().await;
    }
    server.timeline.retain(60);
    let mut indexes = Vec::new();
    while indexes.last() != Some(&64) {
        let Some(chunk) = connection.chunk().await else {
            break;
        };
        for line in std::str::from_utf8(&chunk)
            .unwrap()
            .lines()
            .filter(|line| *line != "{}")
        {
            let frame: Value = serde_json::from_str(line).unwrap();
            indexes.push(frame["Index"].as_u64().unwrap());
        }
    }
    (server, indexes)
}

#[tokio::test]
#[ignore = "not quick"]
async fn overtaken_subscriber_continues_with_the_oldest_frame() {
    let (server, indexes) = indexes_after_retention("").await;
    assert_eq!(indexes[indexes.len() - 5..], [60, 61, 62, 63, 64]);
    assert!(indexes.len() < 64, "retention removed no unread frame");
    assert!(indexes.is_sorted());
    assert_eq!(metric(&server, "tidings_stream_gaps_total").await, 1);
}

#[tokio::test]
#[ignore = "not quick"]
async fn overtaken_strict_subscriber_is_disconnected() {
    let (server, indexes) = indexes_after_retention("&strict=true").await;
    assert!(indexes.len() < 60);
    assert_eq!(indexes, (1..=indexes.len() as u64).collect::<Vec<_>>());
    assert_eq!(metric(&server, "tidings_stream_gaps_total").await, 1);
}
