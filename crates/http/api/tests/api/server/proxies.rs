//! Requests through a reverse proxy.

use serde_json::Value;
use tidings_api::{ClientShare, Token, TrustedProxies};

use crate::access::{OWN, guarded_server, send};
use crate::support::{Connection, Server, eventually};

const FORWARDED: &str = "x-forwarded-for";

fn loopback_proxy() -> TrustedProxies {
    TrustedProxies::parse(["127.0.0.1"]).unwrap()
}

#[tokio::test]
async fn own_page_may_write_although_a_proxy_has_replaced_the_host() {
    let (guarded, open) = (guarded_server().await, Server::start().await);
    let origin = ("origin", "http://proxy.example:8080");
    let token = ("x-nomad-token", OWN);
    let page = ("x-requested-with", "tidings");
    let json = ("content-type", "application/json");
    for (server, headers, expected) in [
        (&guarded, &[origin, token, page][..], "no_policy"),
        (&guarded, &[origin, token, json], "no_policy"),
        (
            &open,
            &[origin, ("sec-fetch-site", "same-origin")],
            "no_policy",
        ),
        (
            &open,
            &[("origin", "http://tidings.test:8080"), page],
            "no_policy",
        ),
        // A form of another site, to which a proxy has added a token.
        (
            &guarded,
            &[origin, token, ("content-type", "text/plain")],
            "permission_denied",
        ),
        (
            &guarded,
            &[origin, token, page, ("sec-fetch-site", "same-site")],
            "permission_denied",
        ),
        // Without a token, the name may be that of another site that resolves to the proxy.
        (&open, &[origin, page], "host_unknown"),
    ] {
        let response = server
            .request("DELETE", "/v1/policies/p", headers, b"")
            .await;
        assert_eq!(response.code(), expected, "{headers:?}");
        if expected == "permission_denied" {
            assert!(response.message().contains("reverse proxy"));
        }
    }
}

#[tokio::test]
async fn audit_log_has_the_client_of_trusted_proxies_only() {
    let server = Server::with(|config| {
        config.http.token = Token::new(OWN);
        config.http.trusted_proxies = loopback_proxy();
    })
    .await;
    for (source, expected) in [(1, "192.0.2.1"), (2, "127.0.0.2")] {
        let mut connection =
            Connection::connect_from([127, 0, 0, source].into(), server.addr).await;
        let (target, headers) = (
            format!("/v1/policies/p{source}"),
            [(FORWARDED, "192.0.2.9, 192.0.2.1")],
        );
        connection
            .send_head("DELETE", &target, &headers, None)
            .await;
        assert_eq!(connection.response().await.status, 403);
        let target = format!("/v1/history?topic=Audit:p{source}");
        let page = send(&server, OWN, "GET", &target, &Value::Null).await;
        assert_eq!(
            page["Frames"][0]["Events"][0]["Payload"]["Address"],
            expected
        );
    }
}

#[tokio::test]
async fn clients_of_a_trusted_proxy_have_their_own_limits() {
    let (one, other) = ([(FORWARDED, "192.0.2.1")], [(FORWARDED, "192.0.2.2")]);
    for limit in [
        "too_many_connections",
        "too_many_streams",
        "too_many_requests",
    ] {
        let server = Server::with(|config| {
            config.http.trusted_proxies = loopback_proxy();
            match limit {
                "too_many_connections" => {
                    config.http.connections_per_address_max = ClientShare::Max(1)
                }
                "too_many_streams" => config.stream.streams_per_client_max = ClientShare::Max(1),
                _ => config.http.requests_per_second_max = Some(1),
            }
        })
        .await;
        let status = async |headers: &[(&str, &str)]| {
            let mut connection = Connection::connect(server.addr).await;
            connection
                .send_head("GET", "/v1/event/stream", headers, None)
                .await;
            connection.head().await.status
        };
        let open = server.follow("/v1/event/stream", &one).await;
        eventually(limit, async || status(&one).await != 200).await;
        assert_eq!(status(&other).await, 200, "{limit}");
        drop(open);
        eventually(limit, async || status(&one).await == 200).await;
    }
}
