//! The memory for what bodies become: the worst shapes, the shares of inboxes and teams, and deliveries that stop a server.

use std::fs;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tidings_spool::REJECTED_FILE;

use crate::inboxes::{await_spool, set_isolated, start_with_spool};
use crate::support::{Connection, Response, Server, eventually, metric};

const JSON: (&str, &str) = ("content-type", "application/json");
const LINES: (&str, &str) = ("content-type", "application/x-ndjson");
const SENDER: (&str, &str) = ("authorization", "Bearer the secret of the tests");
const MIB: usize = 1 << 20;

/// A list that needs a hundred times its size once it is decoded.
fn small_objects(bytes: usize) -> String {
    format!("[{}0]", r#"{"":0},"#.repeat(bytes / 7))
}

async fn put(server: &Server, path: &str, body: &Value) -> Value {
    let body = body.to_string();
    let response = server.request("PUT", path, &[JSON], body.as_bytes()).await;
    assert!(response.status < 300, "{}", response.text());
    response.json()
}

async fn add_inbox(server: &Server, name: &str) {
    let inbox = json!({ "Secret": "the secret of the tests" });
    put(server, &format!("/v1/inboxes/{name}"), &inbox).await;
}

async fn deliver(server: &Server, inbox: &str, body: &[u8]) -> Response {
    let path = format!("/v1/inbox/{inbox}");
    server.request("POST", &path, &[SENDER], body).await
}

async fn await_reserved(server: &Server, is_wanted: impl Fn(usize) -> bool) {
    eventually("the reserved memory changes", async || {
        is_wanted(metric(server, "tidings_http_buffered_bytes").await as usize)
    })
    .await;
}

/// Sends the first half of a body.
async fn begin_upload(
    server: &Server,
    path: &str,
    headers: &[(&str, &str)],
    half: usize,
) -> Connection {
    let mut connection = Connection::connect(server.addr).await;
    (connection.send_head("POST", path, headers, Some(2 * half))).await;
    connection.send(&vec![b' '; half]).await;
    connection
}

#[tokio::test]
async fn g9_definition_that_would_decode_to_too_much_gets_413() {
    let server = Server::start().await;
    let body = format!(r#"{{"Schema":{{"enum":{}}}}}"#, small_objects(MIB));
    for (method, path) in [
        ("PUT", "/v1/catalog/T/A"),
        ("PUT", "/v1/webhooks/w"),
        ("POST", "/v1/webhooks/w/test"),
        ("PUT", "/v1/counters/c"),
        ("PUT", "/v1/inboxes/i"),
        ("PUT", "/v1/policies/p"),
    ] {
        let response = server.request(method, path, &[JSON], body.as_bytes()).await;
        assert_eq!(response.status, 413, "{path}: {}", response.text());
        assert!(response.message().contains("MiB of memory"), "{path}");
    }
}

#[tokio::test]
async fn g9_payload_that_cannot_be_an_event_is_not_decoded_for_its_schema() {
    let server = Server::with(|config| config.limits.event_bytes = 100_000).await;
    let registered = json!({ "Check": true, "Schema": { "required": ["missing"] } });
    put(&server, "/v1/catalog/T/A", &registered).await;
    for (bytes, code) in [(50_000, "payload_misfit"), (200_000, "event_too_large")] {
        let payload = small_objects(bytes);
        let event = format!(r#"{{"Topic":"T","Type":"A","Payload":{{"a":{payload}}}}}"#);
        assert_eq!(server.post(&event).await.code(), code);
        let lines = (server.request("POST", "/v1/events", &[LINES], event.as_bytes())).await;
        assert_eq!(lines.code(), code);
    }
}

#[tokio::test]
async fn g9_error_does_not_quote_a_whole_body() {
    let server = Server::start().await;
    let body = format!(r#"{{"Events":"{}"}}"#, "\x7f".repeat(100_000));
    let response = server.post(&body).await;
    assert!(response.status == 400 && response.text().len() < 20_000);
}

#[tokio::test]
#[ignore = "not quick"]
async fn g9_delivery_that_becomes_more_than_the_budget_is_mapped_alone() {
    let server = Server::with(|config| config.publish.buffered_bytes = 1 << 20).await;
    add_inbox(&server, "in").await;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&vec![0; 3 * MIB]).unwrap();
    let (body, headers) = (
        encoder.finish().unwrap(),
        [SENDER, ("content-encoding", "gzip")],
    );
    let send = || server.request("POST", "/v1/inbox/in", &headers, &body);

    server.timeline.close_gate();
    let observe = async {
        // The body, and the copies for a failed delivery; the other requests wait with their compressed bodies.
        await_reserved(&server, |bytes| (9 * MIB..10 * MIB).contains(&bytes)).await;
        server.timeline.open_gate();
    };
    let (first, second, third, ()) = tokio::join!(send(), send(), send(), observe);
    assert_eq!([first.status, second.status, third.status], [200; 3]);
    await_reserved(&server, |bytes| bytes == 0).await;
}

#[tokio::test]
async fn g9_body_beyond_the_whole_budget_gets_413() {
    let server = Server::with(|config| config.publish.buffered_bytes = 1_000).await;
    add_inbox(&server, "in").await;
    let body = " ".repeat(2_000);
    for response in [
        server.post(&body).await,
        deliver(&server, "in", body.as_bytes()).await,
    ] {
        assert_eq!(response.status, 413);
        assert!(response.message().contains("limits.buffered_bytes"));
    }
}

#[tokio::test]
async fn g9_one_inbox_leaves_memory_for_others() {
    let server = Server::with(|config| config.publish.buffered_bytes = 3_000).await;
    add_inbox(&server, "greedy").await;
    add_inbox(&server, "quiet").await;
    let _upload = begin_upload(&server, "/v1/inbox/greedy", &[SENDER], 1_000).await;
    await_reserved(&server, |bytes| bytes == 1_000).await;
    let refused = deliver(&server, "greedy", b"more").await;
    assert_eq!((refused.status, &*refused.code()), (503, "overloaded"));
    assert_eq!(deliver(&server, "quiet", b"hello").await.status, 200);
}

#[tokio::test]
async fn g9_tokens_of_one_team_leave_memory_for_others() {
    let server = Server::with(|config| {
        config.publish.buffered_bytes = 4_000;
        config.http.token = tidings_api::Token::new("management");
    })
    .await;
    let manage = async |method, path: &str, body: Value| {
        let (headers, body) = ([JSON, ("x-nomad-token", "management")], body.to_string());
        (server
            .request(method, path, &headers, body.as_bytes())
            .await)
            .json()
    };
    let mut secrets = Vec::new();
    for team in ["a", "a", "b"] {
        let policy = json!({ "Rules": [{ "Namespace": team, "Permissions": ["publish"] }] });
        manage("PUT", &format!("/v1/policies/{team}"), policy).await;
        let token = manage("POST", "/v1/tokens", json!({ "Policies": [team] })).await;
        secrets.push(token["Secret"].as_str().unwrap().to_owned());
    }
    let headers = |token: usize| [JSON, ("x-nomad-token", &*secrets[token])];
    let publish = async |token, namespace| {
        let event = json!({ "Topic": "T", "Type": "A", "Namespace": namespace }).to_string();
        (server
            .request("POST", "/v1/events", &headers(token), event.as_bytes())
            .await)
            .status
    };
    let _upload = begin_upload(&server, "/v1/events", &headers(0), 2_000).await;
    eventually("the team's share is used up", async || {
        publish(1, "a").await == 503
    })
    .await;
    assert_eq!(publish(2, "b").await, 200);
}

#[tokio::test]
async fn g9_errors_of_invalid_lines_count_as_memory() {
    let server = Server::with(|config| config.publish.buffered_bytes = 100_000).await;
    let lines = "x\n".repeat(1_000);
    let response = (server.request("POST", "/v1/events", &[LINES], lines.as_bytes())).await;
    let last = response.text().lines().last().unwrap();
    assert!(last.contains("overloaded"), "{last}");
    await_reserved(&server, |bytes| bytes == 0).await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn spooled_delivery_that_has_stopped_the_server_twice_is_set_aside() {
    let directory = tempfile::tempdir().unwrap();
    let (server, _task) = start_with_spool(directory.path()).await;
    add_inbox(&server, "in").await;
    set_isolated(&server, true);
    // The first is refused before it is decoded, and the second before it is mapped.
    let attempts = directory.path().join("attempts");
    fs::create_dir(&attempts).unwrap();
    for bytes in [2 * MIB, MIB / 2] {
        let spooled = deliver(&server, "in", &vec![b'a'; bytes]).await.json();
        fs::write(attempts.join(spooled["Id"].as_str().unwrap()), "one\ntwo\n").unwrap();
    }
    assert_eq!(
        deliver(&server, "in", &vec![b'b'; 2 * MIB]).await.status,
        202
    );
    set_isolated(&server, false);

    let spool = await_spool(&server, |spool| spool["Deliveries"] == 0).await;
    assert_eq!(
        (&spool["Refused"], &spool["Forwarded"]),
        (&json!(2), &json!(1))
    );
    let aside = fs::read_to_string(directory.path().join("spool").join(REJECTED_FILE)).unwrap();
    assert_eq!(aside.matches("has stopped 2 times").count(), 2);
    assert_eq!(fs::read_dir(&attempts).unwrap().count(), 2);

    // A relay names a large delivery in a header.
    let line: Value = serde_json::from_str(aside.lines().next().unwrap()).unwrap();
    let id = line["Transaction"]["Id"].as_str().unwrap();
    let headers = [JSON, ("x-tidings-large-delivery", id)];
    let relayed = server.request(
        "POST",
        "/v1/inbox-relay/deliveries",
        &headers,
        b"not decoded",
    );
    let result = relayed.await.json()["Results"][0].take();
    assert_eq!(result["Error"]["Code"], "delivery_too_large");
}
