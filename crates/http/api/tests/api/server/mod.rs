mod gzip;
mod limits;
mod proxies;
mod tls;

use std::time::Duration;

use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tidings_api::{ApiConfig, ApiServer, ApiShared, Token};
use tokio::net::{TcpListener, TcpStream};

use crate::memory_timeline::MemoryTimeline;
use crate::support::{Connection, Response, Server, TIMEOUT, eventually, metric};

const JSON: (&str, &str) = ("content-type", "application/json");

#[tokio::test]
async fn g9_slow_request_head_times_out() {
    let server =
        Server::with(|config| config.http.header_timeout = Duration::from_millis(100)).await;
    // Nothing, half a line, half a head, and half an HTTP/2 preface.
    for beginning in [
        "",
        "GE",
        "GET /v1/status HTTP/1.1\r\nHost: x\r\n",
        "PRI * HTTP/2.0\r\n",
    ] {
        let mut connection = Connection::connect(server.addr).await;
        connection.send(beginning.as_bytes()).await;
        let rest = connection.rest().await;
        assert!(
            rest.is_empty() || rest.starts_with(b"HTTP/1.1 408"),
            "{beginning:?}"
        );
    }
    // The limit also applies to the time after a request.
    let mut connection = Connection::connect(server.addr).await;
    connection
        .send_head("GET", "/v1/health/live", &[], None)
        .await;
    assert_eq!(connection.response().await.status, 200);
    connection.rest().await;
}

#[tokio::test]
async fn connections_beyond_the_limit_receive_503() {
    let server = Server::with(|config| config.http.connections_max = 2).await;
    let mut first = server.follow("/v1/event/stream", &[]).await;
    let second = server.follow("/v1/event/stream", &[]).await;
    let mut third = Connection::connect(server.addr).await;
    third.send_head("GET", "/v1/status", &[], None).await;
    let response = third.response().await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "too_many_connections")
    );
    assert_eq!(response.header("retry-after"), Some("1"));
    assert!(third.rest().await.is_empty());
    let mut browser = Connection::connect(server.addr).await;
    let event_source = [
        ("accept", "text/event-stream"),
        ("cache-control", "no-cache"),
    ];
    browser
        .send_head("GET", "/v1/event/stream", &event_source, None)
        .await;
    let response = browser.response().await;
    assert!(response.text().contains("\nretry: 1000\n"), "{response:?}");
    assert_eq!(first.chunk().await.unwrap(), b"{}\n");
    // A closed connection makes room for another one.
    drop(second);
    eventually("a connection is accepted again", async || {
        let mut connection = Connection::connect(server.addr).await;
        connection.send_head("GET", "/v1/status", &[], None).await;
        connection.response().await.status == 200
    })
    .await;
    drop(first);
    eventually("both connections are closed", async || {
        metric(&server, "tidings_http_connections").await == 1
    })
    .await;
    assert!(metric(&server, "tidings_http_connections_refused_total").await >= 1);
}

#[tokio::test]
async fn unknown_paths_and_methods_are_rejected() {
    let server = Server::start().await;
    for path in ["/page", "/v1", "/v1/nothing", "/v1/state/", "/v1/status/"] {
        let response = server.get(path).await;
        assert_eq!(
            (response.status, response.code().as_str()),
            (404, "no_such_path"),
            "{path}"
        );
    }
    for (method, path, allowed) in [
        ("DELETE", "/v1/events", "GET, POST"),
        ("POST", "/v1/state/Volume", "GET"),
        ("PATCH", "/v1/state/Volume/a", "GET, PUT, DELETE"),
        ("OPTIONS", "/v1/status", "GET"),
    ] {
        let response = server.request(method, path, &[], b"").await;
        assert_eq!(
            (response.status, response.code().as_str()),
            (405, "method_not_allowed")
        );
        assert_eq!(response.header("allow"), Some(allowed));
        assert_eq!(response.header("access-control-allow-origin"), None);
    }
    let mut connection = Connection::connect(server.addr).await;
    connection.send_head("HEAD", "/v1/status", &[], None).await;
    assert_eq!(connection.head().await.status, 200);
    let long = format!("/v1/event/stream?{}", "x".repeat(17 << 10));
    let response = server.get(&long).await;
    assert_eq!(response.status, 414);
    assert!(
        response
            .text()
            .starts_with("the query string has more than")
    );
    let header = "x".repeat(40 << 10);
    let response = server
        .request("GET", "/v1/status", &[("x-long", &header)], b"")
        .await;
    assert_eq!(response.status, 431);
    let long = format!("/v1/status?{}", "x".repeat(17 << 10));
    let response = server.get(&long).await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (414, "query_too_long")
    );
}

#[tokio::test]
#[ignore = "not quick"]
async fn only_health_checks_work_without_the_token() {
    let server = Server::with(|config| config.http.token = Token::new("secret")).await;
    let requests: [(&str, &str, u16); 9] = [
        ("GET", "/v1/event/stream?index=x", 400),
        ("GET", "/v1/events", 426),
        ("POST", "/v1/events", 415),
        ("GET", "/v1/state/Volume", 200),
        ("GET", "/v1/state/Volume/a", 404),
        ("PUT", "/v1/state/Volume/a", 400),
        ("DELETE", "/v1/state/Volume/a", 404),
        ("GET", "/v1/status", 200),
        ("GET", "/v1/metrics", 200),
    ];
    for (method, target, status) in requests {
        for headers in [
            &[][..],
            &[("x-nomad-token", "wrong")],
            &[("authorization", "Bearer wrong")],
        ] {
            let response = server.request(method, target, headers, b"").await;
            assert_eq!(response.status, 403, "{method} {target}");
            if target.starts_with("/v1/event/stream") {
                assert_eq!(response.text(), "Permission denied");
                assert_eq!(
                    response.header("content-type"),
                    Some("text/plain; charset=utf-8")
                );
            } else {
                assert_eq!(response.code(), "permission_denied");
            }
        }
        for header in [
            ("x-nomad-token", "secret"),
            ("authorization", "Bearer secret"),
        ] {
            let response = server.request(method, target, &[header], b"").await;
            assert_eq!(response.status, status, "{method} {target}");
        }
    }
    for target in ["/v1/health/live", "/v1/health/ready"] {
        assert_eq!(server.get(target).await.status, 200);
    }
    assert_eq!(server.get("/v1/openapi.json").await.status, 403);
}

#[tokio::test]
async fn cross_site_writes_are_rejected() {
    let server = Server::start().await;
    let body = b"{\"Topic\":\"Job\",\"Type\":\"A\"}";
    let foreign = [JSON, ("origin", "http://elsewhere.example")];
    assert_eq!(
        server
            .request("POST", "/v1/events", &foreign, body)
            .await
            .status,
        403
    );
    let own = [JSON, ("origin", "http://tidings.test")];
    assert_eq!(
        server
            .request("POST", "/v1/events", &own, body)
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn pages_of_configured_origins_may_read_but_not_write() {
    let dashboard = ("origin", "https://dashboard.example");
    let other = ("origin", "https://other.example");
    let allowed = |response: &Response| {
        let origin = response.header("access-control-allow-origin");
        origin.map(str::to_owned)
    };

    let closed = Server::start().await;
    let response = closed.request("GET", "/v1/status", &[dashboard], b"").await;
    assert_eq!((response.status, allowed(&response)), (200, None));
    assert_eq!(response.header("vary"), None);

    let server = Server::with(|config| {
        config.http.cors_origins = vec!["https://dashboard.example".parse().unwrap()];
        config.http.token = Token::new("secret");
    })
    .await;
    let token = ("authorization", "Bearer secret");
    for (origin, expected) in [(dashboard, Some(dashboard.1.to_owned())), (other, None)] {
        for (target, token) in [
            ("/v1/status", token),
            ("/v1/state/T/none", ("x", "no token")),
        ] {
            let response = server.request("GET", target, &[origin, token], b"").await;
            assert_eq!(allowed(&response), expected, "{target}");
            assert_eq!(response.header("vary"), Some("Origin"));
        }
    }

    let asked = ("access-control-request-method", "GET");
    let names = ("access-control-request-headers", "authorization");
    let target = "/v1/event/stream";
    let preflight = [dashboard, asked, names];
    let response = server.request("OPTIONS", target, &preflight, b"").await;
    assert_eq!((response.status, allowed(&response).is_some()), (204, true));
    let methods = response.header("access-control-allow-methods");
    assert_eq!(methods, Some("GET, HEAD"));
    let headers = response.header("access-control-allow-headers");
    assert_eq!(headers, Some("authorization"));
    let foreign = [other, asked, names];
    let response = server.request("OPTIONS", target, &foreign, b"").await;
    assert_eq!((response.status, allowed(&response)), (405, None));

    let post = ("access-control-request-method", "POST");
    let writes = [dashboard, post, names];
    let response = server.request("OPTIONS", "/v1/events", &writes, b"").await;
    assert_eq!(response.status, 405);
    let body = b"{\"Topic\":\"Job\",\"Type\":\"A\"}";
    let write = [JSON, dashboard, token];
    let response = server.request("POST", "/v1/events", &write, body).await;
    assert_eq!(response.status, 403);
}

#[tokio::test]
async fn shutdown_ends_streams_cleanly_and_completes_requests() {
    let mut server = Server::start().await;
    server
        .request("PUT", "/v1/state/Volume/a", &[], b"{}")
        .await;
    let mut lines = server.follow("/v1/event/stream?from=now", &[]).await;
    let mut sse = server
        .follow(
            "/v1/event/stream?from=now",
            &[("accept", "text/event-stream")],
        )
        .await;
    assert_eq!(lines.chunk().await.unwrap(), b"{}\n");
    assert_eq!(sse.chunk().await.unwrap(), b": \nid: 1\n\n");
    let mut publisher = Connection::connect(server.addr).await;
    let headers = [
        ("content-type", "application/x-ndjson"),
        ("transfer-encoding", "chunked"),
    ];
    publisher
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    publisher.head().await;
    server.timeline.close_gate();
    publisher
        .send_chunk(b"{\"Topic\":\"Job\",\"Type\":\"A\"}\n")
        .await;
    eventually("the line is taken", async || server.timeline.groups() == 2).await;
    // Read the event before the server stops.
    assert_eq!(lines.indexes(1).await, [2]);
    let mut blocked = Connection::connect(server.addr).await;
    blocked
        .send_head("GET", "/v1/state/Volume?index=2&wait=100s", &[], None)
        .await;
    eventually("the query waits", async || {
        metric(&server, "tidings_blocking_queries").await == 1
    })
    .await;

    server.begin_stop();
    assert_eq!(lines.chunk().await, None);
    while sse.chunk().await.is_some() {}
    assert_eq!(blocked.response().await.status, 200);
    server.timeline.open_gate();
    assert_eq!(publisher.lines(1).await, ["{\"Index\":2}"]);
    assert_eq!(publisher.chunk().await, None);
    server.stopped().await;
    assert!(TcpStream::connect(server.addr).await.is_err());
}

#[tokio::test]
async fn connection_is_closed_after_the_shutdown_grace() {
    let mut server =
        Server::with(|config| config.http.shutdown_grace = Duration::from_millis(100)).await;
    server.timeline.close_gate();
    let mut connection = Connection::connect(server.addr).await;
    connection
        .send_head("POST", "/v1/events", &[JSON], Some(27))
        .await;
    connection
        .send(b"{\"Topic\":\"Job\",\"Type\":\"A\"} ")
        .await;
    eventually("the event is taken", async || server.timeline.groups() == 1).await;
    server.begin_stop();
    server.stopped().await;
    assert!(connection.rest().await.is_empty());
}

/// Protects against DNS rebinding.
#[tokio::test]
async fn without_a_token_foreign_host_names_are_rejected() {
    let server = Server::with(|config| config.http.host_names.clear()).await;
    for target in ["/v1/status", "/v1/event/stream", "/v1/state/Volume"] {
        let response = server.get(target).await;
        assert_eq!(response.status, 403, "{target}");
        assert!(response.text().contains("http.host_names"), "{target}");
    }
    assert_eq!(server.get("/v1/health/live").await.status, 200);
}

#[tokio::test]
async fn replacement_server_continues_the_metrics() {
    let timeline = MemoryTimeline::new();
    let shared = ApiShared::new(tidings_fixtures::rules());
    let mut requests = Vec::new();
    for _ in 0..2 {
        let config = ApiConfig::default();
        let server = ApiServer::new_sharing(timeline.clone(), config, &shared);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let task = tokio::spawn(server.run(listener, async {
            let _ = stopped.await;
        }));
        let mut connection = Connection::connect(addr).await;
        connection
            .send(b"GET /v1/metrics HTTP/1.1\r\nhost: localhost\r\n\r\n")
            .await;
        let response = connection.response().await;
        let line = response
            .text()
            .lines()
            .find(|line| line.starts_with("tidings_http_requests_total "));
        requests.push(line.unwrap().to_owned());
        drop((stop, connection));
        task.await.unwrap();
    }
    assert_eq!(
        requests,
        [
            "tidings_http_requests_total 1",
            "tidings_http_requests_total 2"
        ]
    );
}

/// The server ends a stream whose client does not extend the flow-control window, and later closes the connection.
#[tokio::test]
async fn g8_unread_http2_stream_is_ended() {
    let server = Server::with(|config| config.http.write_stall = Duration::from_millis(300)).await;
    let payload = "x".repeat(200_000);
    server.timeline.publish(&format!(
        "{{\"Topic\":\"Job\",\"Type\":\"A\",\"Payload\":{{\"x\":\"{payload}\"}}}}"
    ));
    let socket = TcpStream::connect(server.addr).await.unwrap();
    let mut builder = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(Some(1_000));
    let (mut sender, connection) = builder.handshake(TokioIo::new(socket)).await.unwrap();
    let connection = tokio::spawn(connection);
    let uri = format!("http://{}/v1/event/stream?index=1", server.addr);
    let request = hyper::Request::get(uri)
        .body(Empty::<bytes::Bytes>::new())
        .unwrap();
    // This response is never read.
    let stalled = sender.send_request(request).await.unwrap();
    // On a busy machine, the stream may have been ended already.
    assert!(
        metric(&server, "tidings_broker_subscriptions").await == 1
            || metric(&server, "tidings_http_connections_stalled_total").await == 1
    );
    eventually("the stream is ended", async || {
        metric(&server, "tidings_http_connections_stalled_total").await == 1
    })
    .await;
    eventually("its subscription is closed", async || {
        metric(&server, "tidings_broker_subscriptions").await == 0
    })
    .await;
    // The client still does not extend the window, so the connection is closed.
    let ended = tokio::time::timeout(TIMEOUT, connection).await;
    assert!(ended.is_ok());
    drop(stalled);
    eventually("the connection is closed", async || {
        metric(&server, "tidings_http_connections").await == 1
    })
    .await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g8_slowly_read_http2_stream_continues() {
    // A busy machine can pause this client for longer than a short limit.
    for seconds in [2, 6, 18] {
        if slowly_read_stream_continues(Duration::from_secs(seconds)).await {
            return;
        }
    }
    panic!("the stream was ended with every limit");
}

async fn slowly_read_stream_continues(write_stall: Duration) -> bool {
    /// Reading this much takes 1.5 times `write_stall`, at 40 frames of 16 KiB in each `write_stall`.
    const BYTES: usize = 1_000_000;
    let server = Server::with(|config| config.http.write_stall = write_stall).await;
    let payload = "x".repeat(BYTES);
    server.timeline.publish(&format!(
        "{{\"Topic\":\"Job\",\"Type\":\"A\",\"Payload\":{{\"x\":\"{payload}\"}}}}"
    ));
    let socket = TcpStream::connect(server.addr).await.unwrap();
    let mut builder = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(Some(64_000));
    let (mut sender, connection) = builder.handshake(TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    let uri = format!("http://{}/v1/event/stream?index=1", server.addr);
    let request = hyper::Request::get(uri)
        .body(Empty::<bytes::Bytes>::new())
        .unwrap();
    let mut body = sender.send_request(request).await.unwrap().into_body();
    let mut read = 0;
    while read < BYTES {
        let Some(Ok(frame)) = body.frame().await else {
            return false;
        };
        read += frame.data_ref().unwrap().len();
        tokio::time::sleep(write_stall / 40).await;
    }
    // A stream without events is not stalled.
    tokio::time::sleep(write_stall * 5 / 3).await;
    server.timeline.publish_many("Job", 1);
    let Some(Ok(frame)) = body.frame().await else {
        return false;
    };
    assert!(!frame.data_ref().unwrap().is_empty());
    metric(&server, "tidings_http_connections_stalled_total").await == 0
}

#[tokio::test]
async fn http2_clients_are_served() {
    let mut server = Server::start().await;
    server.timeline.publish_many("Job", 2);
    let socket = TcpStream::connect(server.addr).await.unwrap();
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(socket))
            .await
            .unwrap();
    let connection = tokio::spawn(connection);
    let ask = |path: &str| {
        let uri = format!("http://{}{path}", server.addr);
        hyper::Request::get(uri)
            .body(Empty::<bytes::Bytes>::new())
            .unwrap()
    };
    let response = sender.send_request(ask("/v1/status")).await.unwrap();
    assert_eq!(response.status(), 200);
    let mut streams = Vec::new();
    for _ in 0..3 {
        let response = sender
            .send_request(ask("/v1/event/stream?index=1"))
            .await
            .unwrap();
        assert_eq!(response.headers()["content-type"], "application/json");
        streams.push(response.into_body());
    }
    for body in &mut streams {
        let mut text = String::new();
        while text.lines().count() < 3 {
            let frame = body.frame().await.unwrap().unwrap();
            text.push_str(std::str::from_utf8(frame.data_ref().unwrap()).unwrap());
        }
        assert!(text.starts_with("{}\n{\"Index\":1,"), "{text}");
    }
    assert_eq!(metric(&server, "tidings_http_connections").await, 2);
    server.begin_stop();
    for body in &mut streams {
        while let Some(frame) = body.frame().await {
            assert!(frame.unwrap().data_ref().is_none_or(|data| data.is_empty()));
        }
    }
    drop(sender);
    server.stopped().await;
    connection.await.unwrap().unwrap();
}
