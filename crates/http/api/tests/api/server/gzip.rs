//! Request bodies with `Content-Encoding: gzip`.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;

use crate::support::{Connection, Server, metric};

const GZIP: (&str, &str) = ("content-encoding", "gzip");
const JSON: (&str, &str) = ("content-type", "application/json");
const NDJSON: (&str, &str) = ("content-type", "application/x-ndjson");
const EVENT: &str = "{\"Topic\":\"T\",\"Type\":\"X\"}\n";

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn compressed_bodies_are_accepted_on_all_kinds_of_routes() {
    let server = Server::start().await;
    let cloudevent = r#"{"specversion":"1.0","id":"1","source":"s","type":"T.X"}"#;
    let policy = r#"{"Rights":{"Catalog":"read"}}"#;
    for (method, target, content_type, body) in [
        ("POST", "/v1/events", JSON.1, EVENT),
        (
            "POST",
            "/v1/events",
            "application/cloudevents+json",
            cloudevent,
        ),
        ("PUT", "/v1/state/S/k", JSON.1, r#"{"a":1}"#),
        ("PUT", "/v1/policies/p", JSON.1, policy),
        ("PUT", "/v1/catalog/T/Y", JSON.1, r#"{"Means":"m"}"#),
    ] {
        let headers = [GZIP, ("content-type", content_type)];
        let response = server.request(method, target, &headers, &gzip(body)).await;
        assert_eq!(response.status, 200, "{target}: {}", response.text());
    }
    assert_eq!(server.get("/v1/state/S/k").await.json()["Payload"]["a"], 1);
    // Several members, as when files are concatenated, and many steps of the decoder.
    let body = [gzip(&EVENT.repeat(3_000)), gzip(""), gzip(EVENT)].concat();
    let response = server
        .request("POST", "/v1/events", &[GZIP, NDJSON], &body)
        .await;
    assert_eq!(response.text().matches("{\"Index\":").count(), 3_001);
    assert_eq!(response.text().lines().count(), 3_001);
}

#[tokio::test]
async fn compressed_lines_are_answered_while_the_request_continues() {
    let server = Server::start().await;
    let mut connection = Connection::connect(server.addr).await;
    let headers = [GZIP, NDJSON, ("transfer-encoding", "chunked")];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    assert_eq!(connection.head().await.status, 200);
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    for index in 1..=3 {
        encoder.write_all(EVENT.as_bytes()).unwrap();
        encoder.flush().unwrap();
        for byte in std::mem::take(encoder.get_mut()) {
            connection.send_chunk(&[byte]).await;
        }
        assert_eq!(connection.indexes(1).await, [index]);
    }
    for byte in encoder.finish().unwrap() {
        connection.send_chunk(&[byte]).await;
    }
    connection.send_chunk(b"").await;
    assert_eq!(connection.chunk().await, None);
}

#[tokio::test]
async fn limits_apply_to_the_decompressed_body() {
    let server = Server::with(|config| {
        config.publish.body_bytes = 100_000;
        config.publish.line_bytes = 100_000;
    })
    .await;
    let body = gzip(&(" ".repeat(4 << 20) + EVENT));
    assert!(body.len() < 10_000);
    let whole = server
        .request("POST", "/v1/events", &[GZIP, JSON], &body)
        .await;
    assert_eq!(whole.status, 413);
    let lines = server
        .request("POST", "/v1/events", &[GZIP, NDJSON], &body)
        .await;
    assert_eq!(lines.code(), "line_too_long");
    assert_eq!(server.timeline.newest().get(), 0);
    assert_eq!(metric(&server, "tidings_http_buffered_bytes").await, 0);
}

#[tokio::test]
async fn damaged_and_unsupported_compression_is_named() {
    let server = Server::start().await;
    let good = gzip(EVENT);
    let mut wrong_checksum = good.clone();
    wrong_checksum[good.len() - 5] ^= 1;
    let trailing = [&good, EVENT.as_bytes()].concat();
    for body in [
        EVENT.as_bytes(),
        &good[..5],
        &good[..good.len() - 1],
        &wrong_checksum,
        &trailing,
    ] {
        let newest = server.timeline.newest();
        let whole = server
            .request("POST", "/v1/events", &[GZIP, JSON], body)
            .await;
        assert_eq!((whole.status, &*whole.code()), (400, "gzip_invalid"));
        assert_eq!(server.timeline.newest(), newest);
        let lines = server
            .request("POST", "/v1/events", &[GZIP, NDJSON], body)
            .await;
        let last: Value = serde_json::from_str(lines.text().lines().last().unwrap()).unwrap();
        assert_eq!(last["Error"]["Code"], "gzip_invalid");
    }
    for (encoding, status) in [
        ("zstd", 415),
        ("gzip, gzip", 415),
        ("identity", 200),
        ("UTF-8", 200),
    ] {
        let headers = [JSON, ("content-encoding", encoding)];
        let response = server
            .request("POST", "/v1/events", &headers, EVENT.as_bytes())
            .await;
        assert_eq!(response.status, status, "{encoding}");
        assert_eq!(
            response.header("accept-encoding"),
            (status == 415).then_some("gzip")
        );
    }
}
