//! Subscriptions share streams from servers, and each gets every matching frame once and in order.

use tidings_client::{ClientError, EventStream, From, StreamEvent, StreamRequest};
use tidings_encoding::Index;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Agent, Proxy, Server, in_time, indexes, keys, wait_until};

fn request(from: From) -> StreamRequest {
    StreamRequest {
        from,
        ..StreamRequest::default()
    }
}

async fn publish(server: &Server, from: u64, to: u64) {
    for key in from..=to {
        crate::support::publish(&server.client, &format!("k{key}")).await;
    }
}

async fn open(stream: &mut EventStream) {
    in_time(stream.open()).await.unwrap();
}

#[tokio::test]
#[ignore = "not quick"]
async fn g4_thousand_subscribers_share_one_server_stream() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    publish(&server, 1, 3).await;
    let mut subscribers = Vec::new();
    for _ in 0..1_000 {
        let mut stream = agent.client.stream(request(From::Now));
        open(&mut stream).await;
        subscribers.push(stream);
    }
    // The server needs a moment to notice closed connections.
    wait_until(async || server.streams().await == 1).await;
    assert_eq!(agent.status_value("/Relay/Upstreams").await, 1);
    publish(&server, 4, 6).await;
    proxy.cut();
    publish(&server, 7, 9).await;
    for subscriber in &mut subscribers {
        assert_eq!(indexes(subscriber, 6).await, [4, 5, 6, 7, 8, 9]);
    }
    // The server needs a moment to notice closed connections.
    wait_until(async || server.streams().await == 1).await;
    drop(subscribers);
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g4_subscribers_leave_a_stalled_server() {
    let server = Server::start().await;
    let (still, well) = (
        Proxy::to(server.address).await,
        Proxy::to(server.address).await,
    );
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[still.address, well.address]).await;
    let mut subscriber = agent.client.stream(request(From::Now));
    open(&mut subscriber).await;
    publish(&server, 1, 2).await;
    assert_eq!(indexes(&mut subscriber, 2).await, [1, 2]);
    still.stall();
    publish(&server, 3, 4).await;
    // With the default heartbeat interval, the relay would notice the silence only after 75 s, and this would time out.
    assert_eq!(indexes(&mut subscriber, 2).await, [3, 4]);
    // The stalled proxy keeps the abandoned stream open, so the frames came through a second one.
    assert!(server.streams().await >= 2);
    agent.stop().await;
}

#[tokio::test]
async fn g4_catching_up_subscriber_joins_shared_stream_without_gap() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    publish(&server, 1, 50).await;
    let mut live = agent.client.stream(request(From::Now));
    open(&mut live).await;
    let mut subscribers = Vec::new();
    for from in [From::Beginning, From::Index(Index(20)), From::Backlog] {
        let mut stream = agent.client.stream(request(from));
        open(&mut stream).await;
        subscribers.push((from, stream));
    }
    for key in 51..=70 {
        publish(&server, key, key).await;
    }
    for (from, stream) in &mut subscribers {
        let first = if *from == From::Index(Index(20)) {
            20
        } else {
            1
        };
        let expected: Vec<u64> = (first..=70).collect();
        assert_eq!(indexes(stream, expected.len()).await, expected, "{from:?}");
    }
    assert_eq!(
        indexes(&mut live, 20).await,
        (51..=70).collect::<Vec<u64>>()
    );
    // The catch-up streams are closed.
    wait_until(async || server.streams().await == 1).await;
    // Frames in the ring need no catch-up stream.
    let before = agent.status_value("/Relay/CatchUps").await;
    let mut late = agent.client.stream(request(From::Index(Index(60))));
    assert_eq!(
        indexes(&mut late, 11).await,
        (60..=70).collect::<Vec<u64>>()
    );
    assert_eq!(agent.status_value("/Relay/CatchUps").await, before);
    drop((live, late, subscribers));
    agent.stop().await;
}

#[tokio::test]
async fn each_subscriber_gets_only_events_of_its_filter() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    let request_for =
        |topics: &[&str], namespace: Option<&str>, filter: Option<&str>| StreamRequest {
            topics: topics.iter().map(ToString::to_string).collect(),
            namespace: namespace.map(str::to_owned),
            filter: filter.map(str::to_owned),
            from: From::Now,
            ..StreamRequest::default()
        };
    let mut all = agent.client.stream(request_for(&[], Some("*"), None));
    let mut named = agent.client.stream(request_for(&[], None, None));
    let mut other = agent.client.stream(request_for(&[], Some("other"), None));
    let mut keyed = agent.client.stream(request_for(&["T:k2"], Some("*"), None));
    let mut chosen = agent
        .client
        .stream(request_for(&[], Some("*"), Some("Key == 'k3'")));
    let found = request_for(&[], Some("*"), Some("Topic == 'T'")).search("key:K2");
    let mut found = agent.client.stream(found);
    for stream in [
        &mut all,
        &mut named,
        &mut other,
        &mut keyed,
        &mut chosen,
        &mut found,
    ] {
        open(stream).await;
    }
    // All but `keyed` follow all topics and share one stream.
    wait_until(async || server.streams().await == 2).await;
    publish(&server, 1, 3).await;
    let mut event = crate::support::event("k4");
    event.namespace = "other".to_owned();
    let last = tidings_client::Transaction::try_from(event).unwrap();
    server.client.publish(&last).await.unwrap();
    assert_eq!(keys(&mut all, 4).await, ["k1", "k2", "k3", "k4"]);
    assert_eq!(keys(&mut named, 3).await, ["k1", "k2", "k3"]);
    assert_eq!(keys(&mut other, 1).await, ["k4"]);
    assert_eq!(keys(&mut keyed, 1).await, ["k2"]);
    assert_eq!(keys(&mut chosen, 1).await, ["k3"]);
    assert_eq!(keys(&mut found, 1).await, ["k2"]);
    drop((all, named, other, keyed, chosen, found));
    agent.stop().await;
}

#[tokio::test]
async fn topic_sets_beyond_the_limit_share_one_stream() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::with(&spool, &[server.address], |config| config.upstreams_max = 2).await;
    let mut subscribers = Vec::new();
    for key in 1..=6 {
        let mut stream = agent.client.stream(StreamRequest {
            topics: vec![format!("T:k{key}")],
            from: From::Now,
            ..StreamRequest::default()
        });
        open(&mut stream).await;
        subscribers.push(stream);
    }
    wait_until(async || server.streams().await == 3).await;
    publish(&server, 1, 6).await;
    for (subscriber, key) in subscribers.iter_mut().zip(1..) {
        assert_eq!(keys(subscriber, 1).await, [format!("k{key}")]);
    }
    drop(subscribers);
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g8_stalled_subscriber_delays_no_other_and_misses_no_frame() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::with(&spool, &[server.address], |config| {
        config.ring_bytes = 20_000;
    })
    .await;
    let mut slow = tokio::net::TcpStream::connect(agent.address).await.unwrap();
    slow.write_all(b"GET /v1/event/stream?index=1 HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();
    let mut quick = agent.client.stream(request(From::Now));
    open(&mut quick).await;
    let (sender, mut answers) = server.client.publish_stream(Default::default());
    let count = 3_000_u64;
    let payload = format!("{{\"x\":\"{}\"}}", "y".repeat(4_000));
    let feeding = async {
        for key in 1..=count {
            let mut event = crate::support::event(&format!("k{key}"));
            event.payload = serde_json::value::RawValue::from_string(payload.clone()).unwrap();
            sender.send(event.try_into().unwrap()).await.unwrap();
        }
        drop(sender);
    };
    let answering = async { while in_time(answers.next()).await.is_some() {} };
    let reading = async {
        let read = indexes(&mut quick, count as usize).await;
        assert_eq!(read, (1..=count).collect::<Vec<u64>>());
    };
    tokio::join!(feeding, answering, reading);
    // Now the stalled subscriber starts to read.
    let (mut text, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
    let mut next = 1;
    in_time(async {
        while next <= count {
            let read = slow.read(&mut buffer).await.unwrap();
            assert!(read > 0, "the stream ended at {next}");
            text.extend_from_slice(&buffer[..read]);
            while let Some(end) = text.windows(1).position(|byte| byte == b"\n") {
                let line: Vec<u8> = text.drain(..=end).collect();
                if line.starts_with(b"{\"Index\":") {
                    let expected = format!("{{\"Index\":{next},");
                    assert!(line.starts_with(expected.as_bytes()), "at {next}");
                    next += 1;
                }
            }
        }
    })
    .await;
    agent.stop().await;
}

#[tokio::test]
async fn relay_forwards_a_snapshot_stream() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    let payload = serde_json::value::RawValue::from_string("{}".to_owned()).unwrap();
    for key in ["a", "b"] {
        let any = tidings_client::PutOptions::default();
        let put = server.client.state_put("T", key, &payload, &any);
        in_time(put).await.unwrap();
    }
    let mut stream = agent.client.stream(request(From::Snapshot));
    let mut items = Vec::new();
    while items.len() < 4 {
        match in_time(stream.next()).await.unwrap().unwrap() {
            StreamEvent::Frame(line) => items.push(format!("frame {}", line.index())),
            StreamEvent::SnapshotEnd(index) => {
                items.push(format!("end {index}"));
                publish(&server, 3, 3).await;
            }
            StreamEvent::Progress(_) => {}
            other => panic!("unexpected {other:?}"),
        }
    }
    assert_eq!(items, ["frame 1", "frame 2", "end 2", "frame 3"]);
    drop(stream);
    agent.stop().await;
}

#[tokio::test]
async fn subscriber_gets_the_servers_rejection() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    publish(&server, 1, 2).await;
    let mut beyond = agent.client.stream(StreamRequest {
        strict: true,
        ..request(From::Index(Index(9)))
    });
    let error = in_time(beyond.next()).await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some("index_ahead"), "{error}");
    let mut wrong = agent.client.stream(StreamRequest {
        filter: Some("nonsense(".to_owned()),
        ..request(From::Now)
    });
    let error = in_time(wrong.next()).await.unwrap().unwrap_err();
    assert!(
        matches!(error, ClientError::Refused { status: 400, .. }),
        "{error}"
    );
    let mut named = agent.client.stream(request(From::Beginning));
    assert_eq!(indexes(&mut named, 2).await, [1, 2]);
    let status = server.client.status().await.unwrap();
    assert_eq!(
        named.timeline(),
        status.get("/Timeline/Id").unwrap().as_str(),
        "the timeline is named"
    );
    drop(named);
    agent.stop().await;
}

#[tokio::test]
async fn invalid_token_is_reported_at_once() {
    let server = Server::with(|config| {
        config.http.token = tidings_api::Token::new("a-secret-of-the-servers");
    })
    .await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    for _ in 0..3 {
        let mut stream = agent.client.stream(request(From::Now));
        let error = in_time(stream.next()).await.unwrap().unwrap_err();
        assert!(
            matches!(error, ClientError::Refused { status: 403, .. }),
            "{error}"
        );
    }
    // The event remains in the spool.
    let published = crate::support::publish(&agent.client, "k").await;
    assert!(published.spooled);
    wait_until(async || agent.status_value("/Relay/NotReached").await.is_string()).await;
    let reason = agent.status_value("/Relay/NotReached").await;
    assert!(
        reason.as_str().unwrap().contains("Permission denied"),
        "{reason}"
    );
    assert_eq!(agent.status_value("/Spool/Transactions").await, 1);
    agent.stop().await;
}

#[tokio::test]
async fn removed_frames_cause_an_error_or_a_gap() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    publish(&server, 1, 5).await;
    let mut group = tidings_timeline::CommandGroup::new();
    group.drop_frames_before(Index(4));
    server.replica.propose(group).await.unwrap();
    let mut strict = agent.client.stream(StreamRequest {
        strict: true,
        ..request(From::Index(Index(2)))
    });
    let error = in_time(strict.next()).await.unwrap().unwrap_err();
    assert!(
        matches!(error, ClientError::Gone { wanted: Index(2) }),
        "{error}"
    );
    // The client library always requests a strict stream, and continues at the oldest frame after the error.
    let mut lenient = agent.client.stream(request(From::Index(Index(2))));
    let mut gap = None;
    loop {
        match in_time(lenient.next()).await.unwrap().unwrap() {
            StreamEvent::Gap { wanted, next } => gap = Some((wanted, next)),
            StreamEvent::Frame(line) => {
                assert_eq!(line.index(), Index(4));
                break;
            }
            _ => {}
        }
    }
    assert_eq!(gap, Some((Index(2), Index(4))));
    drop(lenient);
    agent.stop().await;
}

#[tokio::test]
async fn relay_serves_websockets() {
    use futures_util::StreamExt as _;
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    publish(&server, 1, 2).await;
    let address = format!("ws://{}/v1/events?index=1&format=frame", agent.address);
    let connected = tokio_tungstenite::connect_async(address);
    let (mut socket, _) = in_time(connected).await.unwrap();
    let mut next = 1;
    while next <= 3 {
        if next == 3 {
            publish(&server, 3, 3).await;
        }
        let message = in_time(socket.next()).await.unwrap().unwrap();
        let Ok(text) = message.to_text() else {
            continue;
        };
        if text.contains("\"Key\"") {
            assert!(text.contains(&format!("\"Key\":\"k{next}\"")), "{text}");
            next += 1;
        }
    }
    drop(socket);
    agent.stop().await;
}

#[tokio::test]
async fn relay_serves_server_sent_events() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    publish(&server, 1, 2).await;
    let mut socket = tokio::net::TcpStream::connect(agent.address).await.unwrap();
    socket
        .write_all(b"GET /v1/event/stream?index=1 HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
        .await
        .unwrap();
    let mut text = String::new();
    let mut buffer = vec![0; 4096];
    while !text.contains("id: 2\n") {
        let read = in_time(socket.read(&mut buffer)).await.unwrap();
        assert!(read > 0, "{text}");
        text.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
    }
    assert!(text.contains("text/event-stream"), "{text}");
    in_time(agent.stop()).await;
}

#[tokio::test]
async fn g8_filters_of_subscribers_that_left_do_not_accumulate() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[server.address]).await;
    let with_key = |key: u64| StreamRequest {
        filter: Some(format!("Key == 'k{key}'")),
        ..request(From::Now)
    };
    let mut staying = agent.client.stream(with_key(2));
    open(&mut staying).await;
    for key in 100..200 {
        open(&mut agent.client.stream(with_key(key))).await;
    }
    // The relay needs a moment to notice the last closed connections.
    let filters = agent.status_value("/Relay/Filters").await;
    assert!(filters.as_u64().unwrap() < 50, "{filters}");
    publish(&server, 1, 2).await;
    assert_eq!(indexes(&mut staying, 1).await, [2]);
    wait_until(async || {
        publish(&server, 3, 3).await;
        agent.status_value("/Relay/Filters").await == 1
    })
    .await;
    agent.stop().await;
}
