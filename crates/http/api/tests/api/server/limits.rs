//! Limits for a single client. All clients of these tests have loopback addresses.

use std::net::Ipv4Addr;

use tidings_api::ClientShare;

use crate::support::{Connection, Server, eventually};

#[tokio::test]
async fn address_with_too_many_connections_does_not_affect_others() {
    let server = Server::with(|config| {
        config.http.connections_per_address_max = ClientShare::Max(2);
    })
    .await;
    let _first = server.follow("/v1/event/stream", &[]).await;
    let _second = server.follow("/v1/event/stream", &[]).await;
    let mut third = Connection::connect(server.addr).await;
    third.send_head("GET", "/v1/status", &[], None).await;
    let response = third.response().await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "too_many_connections")
    );
    assert!(response.text().contains("http.connections_per_address_max"));
    let other = Ipv4Addr::new(127, 0, 0, 2).into();
    let mut other = Connection::connect_from(other, server.addr).await;
    other.send_head("GET", "/v1/metrics", &[], None).await;
    let metrics = other.response().await;
    assert_eq!(metrics.status, 200);
    let expected = "\ntidings_http_address_connections_refused_total 1\n";
    assert!(metrics.text().contains(expected), "{}", metrics.text());
}

#[tokio::test]
async fn client_beyond_its_rate_gets_429_but_health_checks_succeed() {
    let server = Server::with(|config| config.http.requests_per_second_max = Some(1)).await;
    let mut rejected = None;
    for _ in 0..100 {
        let response = server.get("/v1/status").await;
        if response.status != 200 {
            rejected = Some(response);
            break;
        }
    }
    let rejected = rejected.unwrap();
    assert_eq!(
        (rejected.status, rejected.code().as_str()),
        (429, "too_many_requests")
    );
    assert!(rejected.text().contains("http.requests_per_second_max"));
    assert_eq!(rejected.header("retry-after"), Some("1"));
    // The next second may have begun, which permits one more request.
    eventually("a stream is rejected too", async || {
        let mut stream = Connection::connect(server.addr).await;
        stream.send_head("GET", "/v1/event/stream", &[], None).await;
        stream.head().await.status == 429
    })
    .await;
    assert_eq!(server.get("/v1/health/live").await.status, 200);
}

#[tokio::test]
async fn limited_body_arrives_whole() {
    let server =
        Server::with(|config| config.http.request_bytes_per_second_max = Some(20_000)).await;
    let text = "x".repeat(30_000);
    let event = format!(r#"{{"Topic":"T","Type":"X","Key":"k","Payload":{{"Text":"{text}"}}}}"#);
    assert_eq!(server.post(&event).await.status, 200);
    assert_eq!(server.timeline.newest().get(), 1);
}

#[tokio::test]
async fn client_with_too_many_streams_does_not_affect_others() {
    let server = Server::with(|config| {
        config.stream.streams_per_client_max = ClientShare::Max(1);
    })
    .await;
    let first = server.follow("/v1/event/stream", &[]).await;
    let second = server.get("/v1/event/stream").await;
    assert_eq!(second.status, 503);
    assert!(second.text().contains("stream.streams_per_client_max"));
    let websocket = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ];
    let mut third = Connection::connect(server.addr).await;
    third.send_head("GET", "/v1/events", &websocket, None).await;
    let response = third.response().await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "too_many_streams")
    );
    let other = Ipv4Addr::new(127, 0, 0, 2).into();
    let mut other = Connection::connect_from(other, server.addr).await;
    other.send_head("GET", "/v1/event/stream", &[], None).await;
    assert_eq!(other.head().await.status, 200);
    drop(first);
    eventually("the closed stream makes room", async || {
        let mut again = Connection::connect(server.addr).await;
        again.send_head("GET", "/v1/event/stream", &[], None).await;
        again.head().await.status == 200
    })
    .await;
}
