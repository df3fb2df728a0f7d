//! Streams with `format=gluster`.

use futures_util::StreamExt;
use serde_json::Value;
use tokio::time::timeout;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::Message;

use crate::gluster::rest::{listen, message};
use crate::support::{Server, TIMEOUT};

/// A server with two GlusterFS events, each after another event.
async fn server() -> Server {
    let server = Server::start().await;
    for volume in ["gv1", "gv2"] {
        server.timeline.publish_many("Job", 1);
        let (status, _) = listen(&server, &message("VOLUME_START", volume)).await;
        assert_eq!(status, 200);
    }
    server
}

/// The first `count` text messages of a WebSocket.
async fn texts(server: &Server, query: &str, count: usize) -> Vec<String> {
    let url = format!("ws://{}/v1/events{query}", server.addr);
    let mut socket = connect_async(url).await.unwrap().0;
    let mut texts = Vec::new();
    while texts.len() < count {
        let next = timeout(TIMEOUT, socket.next()).await.expect("a message");
        if let Message::Text(text) = next.expect("no end").unwrap() {
            texts.push(text.to_string());
        }
    }
    texts
}

#[tokio::test]
async fn websocket_with_gluster_format_sends_only_gluster_messages() {
    let server = server().await;
    let both = [
        message("VOLUME_START", "gv1"),
        message("VOLUME_START", "gv2"),
    ];
    let found = texts(&server, "?format=gluster&from=beginning", 2).await;
    assert_eq!(found, both);
    let query = "?format=gluster&from=beginning&topic=Volume:gv2";
    assert_eq!(texts(&server, query, 1).await, both[1..]);
    let query = "?format=gluster&index=3";
    assert_eq!(texts(&server, query, 1).await, both[1..]);
}

#[tokio::test]
async fn gluster_messages_are_followed_by_their_index() {
    let server = server().await;
    let query = "?format=gluster&from=beginning&progress=true";
    let found = texts(&server, query, 5).await;
    let progress = |index: u64| format!(r#"{{"Index":{index},"Events":[]}}"#);
    // The first message is a heartbeat.
    let expected = [
        message("VOLUME_START", "gv1"),
        progress(2),
        message("VOLUME_START", "gv2"),
        progress(4),
    ];
    assert_eq!(found[1..], expected);
    let query = "?format=gluster&progress=true&last_index=2";
    assert_eq!(texts(&server, query, 2).await[1], expected[2]);

    let target = "/v1/event/stream?format=gluster&index=1&progress=true";
    let mut connection = server.follow(target, &[]).await;
    let lines = connection.frames(5).await.split_off(1);
    let expected: Vec<Value> = expected
        .iter()
        .map(|text| serde_json::from_str(text).unwrap())
        .collect();
    assert_eq!(lines, expected);
}

#[tokio::test]
async fn server_sent_gluster_messages_have_their_index_as_id() {
    let server = server().await;
    let target = "/v1/event/stream?format=gluster&index=1";
    let accept = ("accept", "text/event-stream");
    let mut connection = server.follow(target, &[accept]).await;
    let mut text = String::new();
    while text.matches("data: ").count() < 2 {
        text += &String::from_utf8(connection.chunk().await.unwrap()).unwrap();
    }
    let [first, second] = ["gv1", "gv2"].map(|volume| message("VOLUME_START", volume));
    let expected = format!("id: 2\ndata: {first}\n\nid: 4\ndata: {second}\n\n");
    assert_eq!(text.trim_start_matches(": \nid: 0\n\n"), expected);
}
