use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{Frame, FrameHeader};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};

use crate::support::{Server, TIMEOUT, eventually};

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

async fn connect(server: &Server, query: &str) -> Socket {
    connect_async(format!("ws://{}/v1/events{query}", server.addr))
        .await
        .unwrap()
        .0
}

async fn next(socket: &mut Socket) -> Message {
    timeout(TIMEOUT, socket.next())
        .await
        .expect("a message")
        .expect("no end")
        .unwrap()
}

/// The next `count` text messages.
async fn texts(socket: &mut Socket, count: usize) -> Vec<Value> {
    let mut found = Vec::new();
    while found.len() < count {
        if let Message::Text(text) = next(socket).await {
            found.push(serde_json::from_str(&text).unwrap());
        }
    }
    found
}

#[tokio::test]
async fn each_event_is_one_websocket_message() {
    let server = Server::start().await;
    server.timeline.publish(
        r#"{"Events":[{"Topic":"Job","Type":"A","Key":"a"},{"Topic":"Node","Type":"B"}]}"#,
    );
    let mut socket = connect(&server, "?from=beginning").await;
    assert!(matches!(next(&mut socket).await, Message::Ping(_)));
    let events = texts(&mut socket, 2).await;
    assert_eq!(
        (&events[0]["Index"], &events[0]["Topic"]),
        (&1.into(), &"Job".into())
    );
    assert_eq!(events[1]["Topic"], "Node");
    server.timeline.publish_many("Job", 3);
    let indexes: Vec<_> = texts(&mut socket, 3)
        .await
        .iter()
        .map(|event| event["Index"].clone())
        .collect();
    assert_eq!(indexes, [2, 3, 4]);

    let mut resumed = connect(&server, "?last_index=3&topic=Job").await;
    assert_eq!(texts(&mut resumed, 1).await[0]["Index"], 4);
}

#[tokio::test]
async fn websocket_sends_frames_cloudevents_and_snapshots() {
    let server = Server::start().await;
    server
        .request("PUT", "/v1/state/Volume/a", &[], b"{\"v\":1}")
        .await;
    server
        .timeline
        .publish(r#"{"Events":[{"Topic":"Job","Type":"A"},{"Topic":"Node","Type":"B"}]}"#);
    let mut socket = connect(&server, "?from=beginning&format=frame&topic=Job").await;
    let frame = texts(&mut socket, 1).await.remove(0);
    assert_eq!(frame["Index"], 2);
    assert_eq!(frame["Events"].as_array().unwrap().len(), 1);

    let mut socket = connect(&server, "?from=beginning&format=cloudevents").await;
    let events = texts(&mut socket, 3).await;
    assert_eq!(events[2]["type"], "Node.B");

    let mut socket = connect(&server, "?from=snapshot").await;
    let messages = texts(&mut socket, 2).await;
    assert_eq!(messages[0]["Key"], "a");
    assert_eq!(messages[1]["Marker"], "SnapshotEnd");
    server.timeline.publish_many("Job", 1);
    assert_eq!(texts(&mut socket, 1).await[0]["Index"], 3);
}

#[tokio::test]
async fn heartbeats_are_pings_unless_progress_is_requested() {
    let server = Server::with(|config| config.stream.heartbeat = Duration::from_millis(30)).await;
    server.timeline.publish_many("Job", 2);
    let mut socket = connect(&server, "?from=now").await;
    for _ in 0..3 {
        assert!(matches!(next(&mut socket).await, Message::Ping(_)));
    }
    let mut socket = connect(&server, "?from=now&progress=true").await;
    for message in texts(&mut socket, 2).await {
        assert_eq!(message, serde_json::json!({"Index": 2, "Events": []}));
    }
}

#[tokio::test]
async fn client_messages_are_ignored() {
    let server = Server::start().await;
    let mut socket = connect(&server, "?from=now").await;
    socket.send(Message::text("hello")).await.unwrap();
    socket.send(Message::binary(vec![0; 1000])).await.unwrap();
    server.timeline.publish_many("Job", 1);
    assert_eq!(texts(&mut socket, 1).await[0]["Index"], 1);
}

#[tokio::test]
async fn close_of_the_client_is_answered() {
    let server = Server::start().await;
    for code in [1000, 3001] {
        let mut socket = connect(&server, "?from=now").await;
        let close = CloseFrame {
            code: code.into(),
            reason: "bye".into(),
        };
        socket.close(Some(close.clone())).await.unwrap();
        loop {
            match timeout(TIMEOUT, socket.next()).await.expect("an end") {
                Some(Ok(Message::Close(answer))) => {
                    assert_eq!(answer.as_ref(), Some(&close));
                    break;
                }
                Some(Ok(_)) => {}
                end => panic!("no Close but {end:?}"),
            }
        }
        let end = timeout(TIMEOUT, socket.next()).await.expect("an end");
        assert!(end.is_none(), "{end:?}");
    }
}

#[tokio::test]
async fn invalid_messages_end_the_websocket_with_the_code_of_their_fault() {
    let server = Server::with(|config| {
        config.stream.websocket_close_wait = Duration::from_millis(200);
    })
    .await;
    let reserved = FrameHeader {
        rsv1: true,
        ..FrameHeader::default()
    };
    let text = OpCode::Data(Data::Text);
    for (message, code) in [
        (Message::binary(vec![0; 100 << 10]), 1009),
        (Message::Frame(Frame::message(vec![0xff], text, true)), 1007),
        (
            Message::Frame(Frame::from_payload(reserved, "x".into())),
            1002,
        ),
    ] {
        let mut socket = connect(&server, "?from=now").await;
        socket.send(message).await.unwrap();
        loop {
            match next(&mut socket).await {
                Message::Close(Some(frame)) => {
                    assert_eq!(u16::from(frame.code), code);
                    break;
                }
                Message::Close(None) => panic!("{code}: no code"),
                _ => {}
            }
        }
    }
    eventually("the streams are closed", async || {
        server.get("/v1/status").await.json()["Http"]["StreamsWebSocket"] == 0
    })
    .await;
}

#[tokio::test]
async fn websocket_speaks_the_subprotocol_that_the_client_offers() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 1);
    for (query, offered, chosen, member) in [
        ("", "soap, tidings.frame", "tidings.frame", "Events"),
        (
            "",
            "cloudevents.avro, cloudevents.json",
            "cloudevents.json",
            "specversion",
        ),
        (
            "?format=event",
            "tidings.frame, tidings.event",
            "tidings.event",
            "Topic",
        ),
    ] {
        let url = format!("ws://{}/v1/events{query}", server.addr);
        let mut request = url.into_client_request().unwrap();
        let headers = request.headers_mut();
        headers.insert("sec-websocket-protocol", offered.parse().unwrap());
        let (mut socket, response) = connect_async(request).await.unwrap();
        assert_eq!(response.headers()["sec-websocket-protocol"], chosen);
        let message = texts(&mut socket, 1).await.remove(0);
        assert!(message.get(member).is_some(), "{message}");
    }
}

#[tokio::test]
async fn rejected_websocket_version_names_the_supported_one() {
    let server = Server::start().await;
    let headers = [
        ("connection", "Upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ("sec-websocket-version", "8"),
    ];
    let response = server.request("GET", "/v1/events", &headers, b"").await;
    assert_eq!(response.status, 426);
    assert_eq!(response.header("sec-websocket-version"), Some("13"));
    assert!(response.text().contains("use 13"), "{}", response.text());
}

#[tokio::test]
async fn rejected_websocket_requests_receive_json_errors() {
    let server = Server::start().await;
    let response = server.get("/v1/events").await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (426, "upgrade_required")
    );
    server.timeline.publish_many("Job", 5);
    server.timeline.retain(4);
    for (query, status, code) in [
        ("?index=x", 400, "index_invalid"),
        ("?last_index=x", 400, "last_index_invalid"),
        ("?format=xml", 400, "format_invalid"),
        ("?filter=1+%2B", 400, "filter_invalid"),
        ("?index=1&strict=true", 410, "index_gone"),
    ] {
        let error = connect_async(format!("ws://{}/v1/events{query}", server.addr)).await;
        let Err(Error::Http(response)) = error else {
            panic!("{query}")
        };
        assert_eq!(response.status().as_u16(), status);
        let body: Value = serde_json::from_slice(response.body().as_ref().unwrap()).unwrap();
        assert_eq!(body["Error"]["Code"], code);
    }
}

#[tokio::test]
async fn websocket_handshake_reports_the_timeline_id() {
    let server = Server::start().await;
    server.timeline.create(7);
    let (_socket, response) = connect_async(format!("ws://{}/v1/events", server.addr))
        .await
        .unwrap();
    assert_eq!(
        response.headers()["x-tidings-timeline"],
        "00000000000000000000000007"
    );
    let refused = server.get("/v1/events").await;
    assert_eq!(refused.status, 426);
    assert_eq!(refused.header("upgrade"), Some("websocket"));
}

#[tokio::test]
async fn progress_follows_frames_that_already_wait() {
    let server = Server::with(|config| config.stream.heartbeat = Duration::from_millis(40)).await;
    let mut socket = connect(&server, "?from=now&topic=None&progress=true").await;
    assert_eq!(texts(&mut socket, 1).await[0]["Index"], 0);
    server.timeline.publish_many("Job", 5);
    // Some heartbeats may have been sent before the events.
    let first_change = async {
        loop {
            let index = texts(&mut socket, 1).await[0]["Index"].clone();
            if index != 0 {
                return index;
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, first_change).await.unwrap(), 5);
}

#[tokio::test]
async fn cross_site_websockets_are_rejected() {
    let server = Server::with(|config| {
        config.http.cors_origins = vec!["https://dashboard.example".parse().unwrap()];
    })
    .await;
    for (origin, allowed) in [
        (format!("http://{}", server.addr), true),
        (String::from("https://dashboard.example"), true),
        (String::from("http://elsewhere.example"), false),
        (String::from("null"), false),
    ] {
        let mut request = format!("ws://{}/v1/events", server.addr)
            .into_client_request()
            .unwrap();
        request
            .headers_mut()
            .insert("origin", origin.parse().unwrap());
        assert_eq!(connect_async(request).await.is_ok(), allowed, "{origin}");
    }
}

#[tokio::test]
async fn shutdown_closes_websockets_with_a_reason() {
    let mut server = Server::start().await;
    let mut socket = connect(&server, "?from=now").await;
    assert!(matches!(next(&mut socket).await, Message::Ping(_)));
    server.begin_stop();
    let Message::Close(Some(frame)) = next(&mut socket).await else {
        panic!("no close")
    };
    assert_eq!(u16::from(frame.code), 1001);
    assert!(frame.reason.contains("stopping"));
    // The client library responds to the Close, so the server stops without delay.
    while let Some(Ok(_)) = socket.next().await {}
    server.stopped().await;
}
