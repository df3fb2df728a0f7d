//! Tokens and policies: who may do what, on every route.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::openapi;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tidings_api::Token;

use crate::support::{Connection, Server, TIMEOUT, eventually};

/// The agents' own token, which permits everything.
pub const OWN: &str = "the agents' token";

pub async fn guarded_server() -> Server {
    Server::with(|config| config.http.token = Token::new(OWN)).await
}

/// Sends a request with the agents' own token, or another one.
pub async fn send(server: &Server, token: &str, method: &str, target: &str, body: &Value) -> Value {
    let headers = [
        ("x-nomad-token", token),
        ("content-type", "application/json"),
    ];
    let body = match body {
        Value::Null => Vec::new(),
        body => serde_json::to_vec(body).unwrap(),
    };
    let response = server.request(method, target, &headers, &body).await;
    let mut answer = match response.body.is_empty() {
        true => json!({}),
        false => response.json(),
    };
    if let Some(answer) = answer.as_object_mut() {
        answer.insert("status".to_owned(), response.status.into());
    }
    answer
}

/// Creates a policy, and a token for it. Returns the accessor ID and the secret.
pub async fn create_token(server: &Server, policy: &Value) -> (String, String) {
    static NUMBER: AtomicUsize = AtomicUsize::new(0);
    let name = format!("p{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    let target = format!("/v1/policies/{name}");
    let stored = send(server, OWN, "PUT", &target, policy).await;
    assert_eq!(stored["status"], 200, "{stored}");
    let request = json!({ "Policies": [name], "Name": "test" });
    let created = send(server, OWN, "POST", "/v1/tokens", &request).await;
    assert_eq!(created["status"], 200, "{created}");
    let text = |field: &str| created[field].as_str().unwrap().to_owned();
    (text("Accessor"), text("Secret"))
}

pub fn rule(namespace: &str, permissions: &[&str]) -> Value {
    json!({ "Namespace": namespace, "Permissions": permissions })
}

/// What a route requires.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Needs {
    /// No token.
    Nothing,
    /// Any valid token.
    Token,
    /// This permission for some events.
    Events(&'static str),
    /// The permission `publish` or `write` for some events.
    PublishOrWrite,
    /// A right, at this level.
    Right(&'static str, &'static str),
}

use Needs::{Events, Nothing, PublishOrWrite, Right, Token as AnyToken};

/// Every route with what it requires. A new route needs a row here.
const ROUTES: &[(&str, &str, Needs)] = &[
    ("get", "/v1/event/stream", Events("read")),
    ("get", "/v1/events", Events("read")),
    ("post", "/v1/events", Events("publish")),
    (
        "get",
        "/v1/events/{index}/reporters",
        Right("Agents", "read"),
    ),
    ("put", "/v1/event/fire/{name}", Events("publish")),
    ("get", "/v1/event/list", Events("read")),
    ("get", "/v1/peers", Right("Agents", "read")),
    ("post", "/v1/listen", Events("publish")),
    ("get", "/v1/state", Events("read")),
    ("get", "/v1/state/{topic}", Events("read")),
    ("get", "/v1/state/{topic}/{key}", Events("read")),
    ("put", "/v1/state/{topic}/{key}", Events("write")),
    ("delete", "/v1/state/{topic}/{key}", Events("write")),
    ("get", "/v1/catalog", Right("Catalog", "read")),
    (
        "get",
        "/v1/catalog/{topic}/{type}",
        Right("Catalog", "read"),
    ),
    (
        "put",
        "/v1/catalog/{topic}/{type}",
        Right("Catalog", "write"),
    ),
    (
        "delete",
        "/v1/catalog/{topic}/{type}",
        Right("Catalog", "write"),
    ),
    ("get", "/v1/servers", Right("Servers", "read")),
    ("get", "/v1/addresses", AnyToken),
    ("post", "/v1/audit/denied", Right("Agents", "write")),
    (
        "post",
        "/v1/servers/transfer-leader",
        Right("Servers", "write"),
    ),
    (
        "post",
        "/v1/servers/{name}/promote",
        Right("Servers", "write"),
    ),
    ("delete", "/v1/servers/{name}", Right("Servers", "write")),
    ("get", "/v1/tokens", Right("Access", "read")),
    ("post", "/v1/tokens", Right("Access", "write")),
    ("get", "/v1/tokens/self", AnyToken),
    ("post", "/v1/tokens/check", Right("Agents", "write")),
    ("get", "/v1/tokens/{accessor}", Right("Access", "read")),
    ("delete", "/v1/tokens/{accessor}", Right("Access", "write")),
    ("get", "/v1/policies", Right("Access", "read")),
    ("get", "/v1/policies/{name}", Right("Access", "read")),
    ("put", "/v1/policies/{name}", Right("Access", "write")),
    ("delete", "/v1/policies/{name}", Right("Access", "write")),
    ("get", "/v1/sign-in", Nothing),
    ("post", "/v1/sign-in/start", Nothing),
    ("post", "/v1/sign-in/finish", Nothing),
    ("post", "/v1/sign-in/refresh", Nothing),
    ("post", "/v1/sign-in/end", Nothing),
    ("get", "/v1/issuers", Right("Access", "read")),
    ("get", "/v1/issuers/{name}", Right("Access", "read")),
    ("put", "/v1/issuers/{name}", Right("Access", "write")),
    ("delete", "/v1/issuers/{name}", Right("Access", "write")),
    ("get", "/v1/apps", Right("Access", "read")),
    ("put", "/v1/apps/{id}", Right("Access", "write")),
    ("delete", "/v1/apps/{id}", Right("Access", "write")),
    ("post", "/v1/apps/{id}/check", Right("Agents", "write")),
    ("get", "/v1/webhooks", Right("Webhooks", "read")),
    ("get", "/v1/webhooks/{name}", Right("Webhooks", "read")),
    ("put", "/v1/webhooks/{name}", Right("Webhooks", "write")),
    ("delete", "/v1/webhooks/{name}", Right("Webhooks", "write")),
    (
        "post",
        "/v1/webhooks/{name}/test",
        Right("Webhooks", "write"),
    ),
    (
        "get",
        "/v1/webhooks/{name}/attempts",
        Right("Webhooks", "read"),
    ),
    (
        "get",
        "/v1/webhooks/{name}/attempts/{id}",
        Right("Webhooks", "read"),
    ),
    (
        "post",
        "/v1/webhooks/{name}/attempts/{id}/resend",
        Right("Webhooks", "write"),
    ),
    ("get", "/v1/webhooks/{name}/dead", Right("Webhooks", "read")),
    (
        "delete",
        "/v1/webhooks/{name}/dead",
        Right("Webhooks", "write"),
    ),
    (
        "post",
        "/v1/webhooks/{name}/dead/retry",
        Right("Webhooks", "write"),
    ),
    ("get", "/v1/deliveries", Right("Webhooks", "read")),
    ("get", "/v1/counters", Right("Webhooks", "read")),
    ("get", "/v1/counters/{name}", Right("Webhooks", "read")),
    ("put", "/v1/counters/{name}", Right("Webhooks", "write")),
    ("delete", "/v1/counters/{name}", Right("Webhooks", "write")),
    ("post", "/v1/inbox/{name}", Nothing),
    ("put", "/v1/inbox/{name}", Nothing),
    ("get", "/v1/inboxes", Right("Webhooks", "read")),
    ("get", "/v1/inboxes/{name}", Right("Webhooks", "read")),
    ("put", "/v1/inboxes/{name}", Right("Webhooks", "write")),
    ("delete", "/v1/inboxes/{name}", Right("Webhooks", "write")),
    ("post", "/v1/inboxes/{name}/try", Right("Webhooks", "read")),
    (
        "get",
        "/v1/inboxes/{name}/deliveries",
        Right("Webhooks", "read"),
    ),
    (
        "get",
        "/v1/inboxes/{name}/failed",
        Right("Webhooks", "read"),
    ),
    (
        "delete",
        "/v1/inboxes/{name}/failed",
        Right("Webhooks", "write"),
    ),
    (
        "get",
        "/v1/inboxes/{name}/failed/{id}",
        Right("Webhooks", "read"),
    ),
    (
        "post",
        "/v1/inboxes/{name}/failed/retry",
        Right("Webhooks", "write"),
    ),
    ("get", "/v1/inbox-relay/keys", Right("Agents", "write")),
    (
        "post",
        "/v1/inbox-relay/deliveries",
        Right("Agents", "write"),
    ),
    ("get", "/v1/gluster/settings", Right("Servers", "read")),
    ("put", "/v1/gluster/settings", Right("Servers", "write")),
    ("get", "/v1/history", Events("read")),
    ("get", "/v1/history/count", Events("read")),
    ("get", "/v1/history/diff", Events("read")),
    ("get", "/v1/history/facets", Events("read")),
    ("get", "/v1/history/event", Events("read")),
    ("get", "/v1/history/changes", Events("read")),
    ("get", "/v1/history/rollout", Events("read")),
    ("get", "/v1/history/object", Events("read")),
    ("get", "/v1/history/spans", Events("read")),
    ("get", "/v1/history/rates", Events("read")),
    ("get", "/v1/history/head", Right("Servers", "read")),
    ("post", "/v1/history/head", Right("Servers", "write")),
    ("get", "/v1/history/chain", Right("Servers", "read")),
    ("get", "/v1/history/digests", Right("Servers", "read")),
    ("get", "/v1/history/head", Right("Servers", "read")),
    ("post", "/v1/history/head", Right("Servers", "write")),
    ("get", "/v1/history/chain", Right("Servers", "read")),
    ("get", "/v1/retention", Right("Servers", "read")),
    (
        "post",
        "/v1/retention/{id}/confirm",
        Right("Servers", "write"),
    ),
    ("get", "/v1/erasures", Right("Erase", "read")),
    ("post", "/v1/erasures", Right("Erase", "write")),
    ("post", "/v1/erasures/preview", Right("Erase", "write")),
    ("get", "/v1/erasures/{id}", Right("Erase", "read")),
    ("post", "/v1/erasures/{id}/step", Right("Erase", "write")),
    ("get", "/v1/incidents", Events("read")),
    ("get", "/v1/incidents/{id}", Events("read")),
    ("get", "/v1/incidents/{id}/timeline", Events("read")),
    ("post", "/v1/incidents/{id}/remarks", PublishOrWrite),
    ("get", "/v1/snapshot", Right("Access", "write")),
    ("post", "/v1/snapshot", Right("Access", "write")),
    ("get", "/v1/agent/self", AnyToken),
    ("get", "/v1/jobs", Events("read")),
    ("get", "/v1/job/{id}", Events("read")),
    ("get", "/v1/job/{id}/versions", Events("read")),
    ("get", "/v1/job/{id}/allocations", Events("read")),
    ("get", "/v1/job/{id}/deployments", Events("read")),
    ("get", "/v1/job/{id}/evaluations", Events("read")),
    ("get", "/v1/allocations", Events("read")),
    ("get", "/v1/allocation/{id}", Events("read")),
    ("get", "/v1/evaluations", Events("read")),
    ("get", "/v1/evaluation/{id}", Events("read")),
    ("get", "/v1/evaluation/{id}/allocations", Events("read")),
    ("get", "/v1/deployment/allocations/{id}", Events("read")),
    ("get", "/v1/services", Events("read")),
    ("get", "/v1/service/{id}", Events("read")),
    ("get", "/v1/status", AnyToken),
    ("get", "/v1/metrics", Right("Agents", "read")),
    ("get", "/v1/health/gluster", Nothing),
    ("get", "/v1/health/live", Nothing),
    ("get", "/v1/health/ready", Nothing),
    ("get", "/v1/openapi.json", AnyToken),
];

/// A policy with only what a route needs, and one with everything else.
fn policies_for(needs: Needs) -> (Value, Value) {
    let permissions = ["read", "publish", "write"];
    let rights = [
        "Webhooks", "Catalog", "Agents", "Servers", "Access", "Erase",
    ];
    let mut only = json!({ "Rules": [], "Rights": {} });
    let mut others = json!({ "Rules": [rule("*", &permissions)], "Rights": {} });
    for right in rights {
        others["Rights"][right] = "write".into();
    }
    match needs {
        Nothing | AnyToken => {}
        Events(permission) => {
            only["Rules"] = json!([rule("*", &[permission])]);
            let others_permitted: Vec<&str> = permissions
                .into_iter()
                .filter(|it| *it != permission)
                .collect();
            others["Rules"] = json!([rule("*", &others_permitted)]);
        }
        PublishOrWrite => {
            only["Rules"] = json!([rule("*", &["publish"])]);
            others["Rules"] = json!([rule("*", &["read"])]);
        }
        Right(right, level) => {
            only["Rights"][right] = level.into();
            others["Rights"][right] = match level {
                "write" => "read",
                _ => "none",
            }
            .into();
        }
    }
    (only, others)
}

/// Returns the status of a response. Does not read the body, which can be an endless stream.
async fn status(server: &Server, method: &str, path: &str, token: Option<&str>) -> u16 {
    status_within(TIMEOUT, server, method, path, token).await
}

/// Like [`status`], but returns 0 if the response takes longer than `limit`.
async fn status_within(
    limit: Duration,
    server: &Server,
    method: &str,
    path: &str,
    token: Option<&str>,
) -> u16 {
    let target = path.replace("{index}", "1").replace("{id}", "1");
    let target = target.replace(['{', '}'], "");
    // Repeated wrong tokens from one address are answered slowly.
    static NUMBER: AtomicUsize = AtomicUsize::new(0);
    let [.., third, fourth] = NUMBER.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    let source = [127, 1, third, fourth].into();
    let mut connection = Connection::connect_from(source, server.addr).await;
    let mut headers = vec![("content-type", "application/json")];
    headers.extend(token.map(|token| ("x-nomad-token", token)));
    let method = method.to_ascii_uppercase();
    let length = (method != "GET").then_some(2);
    connection
        .send_head(&method, &target, &headers, length)
        .await;
    if length.is_some() {
        connection.send(b"{}").await;
    }
    let head = tokio::time::timeout(limit, connection.head()).await;
    head.map_or(0, |head| head.status)
}

#[tokio::test]
#[ignore = "not quick"]
async fn every_route_requires_its_permission() {
    let described: BTreeSet<(String, String)> = (openapi()["paths"].as_object().unwrap().iter())
        .flat_map(|(path, methods)| {
            let methods = methods.as_object().unwrap().keys();
            methods.map(|method| (method.clone(), path.clone()))
        })
        .collect();
    let rows = ROUTES
        .iter()
        .map(|(method, path, _)| ((*method).to_owned(), (*path).to_owned()));
    assert_eq!(
        described,
        rows.collect(),
        "every route needs a row in ROUTES"
    );

    let server = guarded_server().await;
    let (accessor, revoked) = create_token(&server, &policies_for(AnyToken).1).await;
    let target = format!("/v1/tokens/{accessor}");
    send(&server, OWN, "DELETE", &target, &Value::Null).await;
    let request = json!({ "Policies": ["management"], "Ttl": "1ms" });
    let expired = send(&server, OWN, "POST", "/v1/tokens", &request).await;
    let expired = expired["Secret"].as_str().unwrap().to_owned();
    // Some permitted requests wait for something that never happens here.
    let limit = |is_permitted: bool| match is_permitted {
        true => Duration::from_secs(2),
        false => TIMEOUT,
    };
    let mut tokens: Vec<(Needs, String, String)> = Vec::new();
    for (method, path, needs) in ROUTES {
        if !tokens.iter().any(|(known, ..)| known == needs) {
            let (only, others) = policies_for(*needs);
            let (_, only) = create_token(&server, &only).await;
            let (_, others) = create_token(&server, &others).await;
            tokens.push((*needs, only, others));
        }
        let (_, only, others) = tokens.iter().find(|(known, ..)| known == needs).unwrap();
        let is_open = *needs == Nothing;
        for (name, token) in [
            ("no token", None),
            ("a wrong token", Some("wrong")),
            ("a revoked token", Some(&*revoked)),
            ("an expired token", Some(&*expired)),
        ] {
            let status = status_within(limit(is_open), &server, method, path, token).await;
            assert_eq!(
                status != 403,
                is_open,
                "{method} {path} with {name}: {status}"
            );
        }
        // The other rights include that of relays, which apply these settings.
        let is_for_relays = (*method, *path) == ("get", "/v1/gluster/settings");
        let is_enough = matches!(needs, Nothing | AnyToken) || is_for_relays;
        let without = status_within(limit(is_enough), &server, method, path, Some(others)).await;
        assert_eq!(
            without != 403,
            is_enough,
            "{method} {path} without {needs:?}: {without}"
        );
        let with = status_within(limit(true), &server, method, path, Some(only)).await;
        assert_ne!(with, 403, "{method} {path} with {needs:?}");
    }
}

#[tokio::test]
async fn teams_see_and_change_only_their_own_events() {
    let server = guarded_server().await;
    let all = ["read", "publish", "write"];
    let (accessor_a, a) = create_token(&server, &json!({ "Rules": [rule("a", &all)] })).await;
    let (_, b) = create_token(&server, &json!({ "Rules": [rule("b", &all)] })).await;
    let event = |namespace: &str| json!({ "Topic": "T", "Type": "X", "Key": namespace, "Namespace": namespace });
    for (token, namespace, status) in [
        (&a, "a", 200),
        (&a, "b", 403),
        (&b, "b", 200),
        (&b, "", 403),
    ] {
        let sent = send(&server, token, "POST", "/v1/events", &event(namespace)).await;
        assert_eq!(sent["status"], status, "{sent}");
    }
    let lines = format!("{}\n{}\n", event("a"), event("b"));
    let headers = [
        ("x-nomad-token", &*a),
        ("content-type", "application/x-ndjson"),
    ];
    let answers = server
        .request("POST", "/v1/events", &headers, lines.as_bytes())
        .await;
    let answers: Vec<&str> = answers.text().lines().collect();
    assert!(
        answers[0].contains("Index") && answers[1].contains("permission_denied"),
        "{answers:?}"
    );
    let put = send(&server, &a, "PUT", "/v1/state/S/k?namespace=a", &json!({})).await;
    assert_eq!(put["status"], 200, "{put}");
    let foreign = send(&server, &b, "PUT", "/v1/state/S/k?namespace=a", &json!({})).await;
    assert_eq!(foreign["status"], 403);

    // History, stream, rates and state have only the events of the team.
    let history = |token| {
        send(
            &server,
            token,
            "GET",
            "/v1/history?namespace=*&topic=T",
            &Value::Null,
        )
    };
    let keys = |page: &Value| -> Vec<String> {
        let frames = page["Frames"].as_array().unwrap().iter();
        frames
            .map(|frame| frame["Events"][0]["Key"].as_str().unwrap().to_owned())
            .collect()
    };
    let page = history(&a).await;
    assert_eq!(keys(&page), ["a", "a"]);
    assert_eq!(page["Frames"][0]["Events"][0]["Publisher"], *accessor_a);
    assert_eq!(keys(&history(&b).await), ["b"]);
    assert_eq!(keys(&history(OWN).await), ["a", "b", "a"]);
    let target = "/v1/event/stream?namespace=*&from=beginning";
    let mut stream = server.follow(target, &[("x-nomad-token", &b)]).await;
    assert_eq!(stream.frames(1).await[0]["Events"][0]["Namespace"], "b");
    let target = "/v1/history/count?namespace=*&by=namespace";
    let count = send(&server, &b, "GET", target, &Value::Null).await;
    assert_eq!(count["Groups"], json!([{ "Values": ["b"], "Count": 1 }]));
    let rates = send(
        &server,
        &b,
        "GET",
        "/v1/history/rates?namespace=*",
        &Value::Null,
    )
    .await;
    assert_eq!(rates["Topics"].as_object().unwrap().len(), 1, "{rates}");
    for (token, entries) in [(&a, 1), (&b, 0)] {
        let topics = send(&server, token, "GET", "/v1/state", &Value::Null).await;
        assert_eq!(topics["Topics"].as_array().unwrap().len(), entries);
        let headers = [("x-nomad-token", token.as_str())];
        let list = server
            .request("GET", "/v1/state/S?namespace=*", &headers, b"")
            .await;
        assert_eq!(list.json().as_array().unwrap().len(), entries);
    }
    // A namespace or topic that is named, and not permitted, rejects the request.
    for target in [
        "/v1/event/stream?namespace=a",
        "/v1/history?namespace=a",
        "/v1/state/S/k?namespace=a",
        "/v1/event/stream?namespace=*&topic=Audit",
    ] {
        assert_eq!(
            status(&server, "GET", target, Some(&b)).await,
            403,
            "{target}"
        );
    }
}

#[tokio::test]
async fn page_tokens_name_only_visible_entries() {
    let server = Server::with(|config| {
        config.http.token = Token::new(OWN);
        config.state.scan_entries_max = 2;
    })
    .await;
    let (_, secret) = create_token(&server, &json!({ "Rules": [rule("b", &["read"])] })).await;
    for namespace in ["a", "b", "c"] {
        for key in ["1", "2", "3"] {
            let target = format!("/v1/state/S/{key}?namespace={namespace}");
            send(&server, OWN, "PUT", &target, &json!({})).await;
        }
    }
    for (query, expected) in [
        ("per_page=1", &["b.2", "b.3"][..]),
        ("per_page=9", &["b.3"]),
        ("prefix=3", &[]),
    ] {
        let mut tokens: Vec<String> = Vec::new();
        loop {
            let next = tokens.last().map_or("", String::as_str);
            let target = format!("/v1/state/S?namespace=*&{query}&next_token={next}");
            let page = (server.request("GET", &target, &[("x-nomad-token", &secret)], b"")).await;
            assert_eq!(page.status, 200);
            match page.header("x-nomad-nexttoken") {
                Some(token) => tokens.push(token.to_owned()),
                None => break,
            }
        }
        assert_eq!(tokens, expected, "{query}");
    }
}

#[tokio::test]
async fn blocking_queries_reveal_only_visible_changes() {
    let server = guarded_server().await;
    let (_, secret) = create_token(&server, &json!({ "Rules": [rule("a", &["read"])] })).await;
    let headers = [("x-nomad-token", &*secret)];
    let change = async |method, key: &str, namespace: &str| {
        let target = format!("/v1/state/S/{key}?namespace={namespace}");
        send(&server, OWN, method, &target, &json!({})).await["Index"].take()
    };
    let begin = async |path: &str, index: &Value| {
        let mut query = Connection::connect(server.addr).await;
        let target = format!("/v1/state/{path}&index={index}");
        query.send_head("GET", &target, &headers, None).await;
        query
    };
    let waiting = async |count: u64| {
        eventually("the queries wait", async || {
            let status = send(&server, OWN, "GET", "/v1/status", &Value::Null).await;
            status["Http"]["BlockingQueries"] == count
        })
        .await;
    };
    change("PUT", "old", "a").await;
    let seen = change("PUT", "newer", "a").await;
    let hidden = change("PUT", "k", "b").await;
    server.timeline.publish_many("Other", 1);
    for target in ["/v1/state/S?namespace=*", "/v1/state/S/k?namespace=a"] {
        let response = server.request("GET", target, &headers, b"").await;
        assert_ne!(response.header("x-nomad-index"), Some(&*hidden.to_string()));
    }

    let mut list = begin("S?namespace=*", &seen).await;
    let mut entry = begin("S/k?namespace=a", &seen).await;
    waiting(2).await;
    change("DELETE", "k", "b").await;
    let published = r#"{"Topic":"S","Type":"X","Namespace":"a","Key":"k"}"#;
    server.timeline.publish(published);
    let early = async {
        tokio::select! { _ = list.head() => {}, _ = entry.head() => {} }
    };
    let early = tokio::time::timeout(Duration::from_millis(300), early).await;
    assert!(early.is_err(), "no visible entry has changed");
    let created = change("PUT", "k", "a").await;
    assert_eq!(list.response().await.json().as_array().unwrap().len(), 3);
    assert_eq!(entry.response().await.status, 200);

    // A deletion ends the wait, and so does one between two queries.
    let mut list = begin("S?namespace=*", &created).await;
    waiting(1).await;
    change("DELETE", "old", "a").await;
    for list in [&mut list, &mut begin("S?namespace=*", &created).await] {
        assert_eq!(list.response().await.json().as_array().unwrap().len(), 2);
    }
}

#[tokio::test]
async fn server_denies_a_token_only_if_its_state_is_current() {
    let server = guarded_server().await;
    let policy = json!({ "Rules": [rule("*", &["read"])] });
    let (accessor, unknown) = create_token(&server, &policy).await;
    let (_, reader) = create_token(&server, &policy).await;
    let target = format!("/v1/tokens/{accessor}");
    send(&server, OWN, "DELETE", &target, &Value::Null).await;
    for (is_isolated, denial) in [(true, 503), (false, 403)] {
        server.timeline.isolate(is_isolated);
        for (token, path, expected) in [
            (&*unknown, "/v1/history", denial),
            (&*reader, "/v1/metrics", denial),
            (&*reader, "/v1/history", 200),
            ("never a token", "/v1/history", 403),
        ] {
            let found = status(&server, "get", path, Some(token)).await;
            assert_eq!(found, expected, "{path}, isolated: {is_isolated}");
        }
    }
}

#[tokio::test]
async fn status_lists_servers_only_with_the_right_to_read_them() {
    let server = guarded_server().await;
    for (level, is_listed) in [("none", false), ("read", true)] {
        let policy = json!({ "Rights": { "Agents": "read", "Servers": level } });
        let (_, secret) = create_token(&server, &policy).await;
        let status = send(&server, &secret, "GET", "/v1/status", &Value::Null).await;
        assert_eq!(status["Servers"].is_array(), is_listed, "{status}");
        let addresses = send(&server, &secret, "GET", "/v1/addresses", &Value::Null).await;
        assert_eq!(addresses["Servers"][0], json!({ "Http": "h:7480" }));
    }
}

#[tokio::test]
async fn webhooks_of_other_teams_are_hidden() {
    let server = guarded_server().await;
    let policy = json!({ "Rules": [rule("a", &["read"])], "Rights": { "Webhooks": "write" } });
    let (_, a) = create_token(&server, &policy).await;
    let (_, b) = create_token(&server, &policy).await;
    let change = json!({ "Url": "http://127.0.0.1:1/a", "Paused": true });
    let put = |token, name| {
        let target = format!("/v1/webhooks/{name}");
        let (server, change) = (&server, &change);
        async move { send(server, token, "PUT", &target, change).await["status"].clone() }
    };
    assert_eq!(put(&a, "of-a").await, 200);
    assert_eq!(put(OWN, "of-all").await, 200);
    assert_eq!(put(&b, "of-a").await, 409);
    let names = |token| {
        let server = &server;
        async move {
            let list = send(server, token, "GET", "/v1/webhooks", &Value::Null).await;
            let webhooks = list["Webhooks"].as_array().unwrap().clone();
            webhooks
                .iter()
                .map(|it| it["Name"].as_str().unwrap().to_owned())
                .collect::<Vec<_>>()
        }
    };
    let reader = json!({ "Rights": { "Webhooks": "read", "Access": "read" } });
    let (_, reader) = create_token(&server, &reader).await;
    let seen = send(&server, &reader, "GET", "/v1/webhooks/of-a", &Value::Null).await;
    assert!(!seen["Url"].as_str().unwrap().contains("/a"), "{seen}");
    assert_eq!(names(&a).await, ["of-a"]);
    assert_eq!(names(&b).await, [""; 0]);
    assert_eq!(names(OWN).await, ["of-a", "of-all"]);
    assert_eq!(
        status(&server, "delete", "/v1/webhooks/of-a", Some(&b)).await,
        404
    );
}

/// Opens a stream with a token that expires soon. If the machine is so slow that the token expires first, tries again
/// with a longer TTL.
pub(crate) async fn follow_with_expiring_token(
    server: &Server,
    mut create: impl AsyncFnMut(Duration) -> String,
) -> Connection {
    for ttl_ms in [500, 3_000, 20_000] {
        let token = create(Duration::from_millis(ttl_ms)).await;
        let mut stream = Connection::connect(server.addr).await;
        let headers = [("x-nomad-token", token.as_str())];
        stream
            .send_head("GET", "/v1/event/stream?from=now&topic=Job", &headers, None)
            .await;
        if stream.head().await.status == 200 {
            return stream;
        }
    }
    panic!("no token was accepted");
}

#[tokio::test]
async fn revoked_and_expired_tokens_lose_their_streams() {
    let server = guarded_server().await;
    let policy = json!({ "Rules": [rule("*", &["read"])] });
    let (accessor, secret) = create_token(&server, &policy).await;
    let (_, other) = create_token(&server, &policy).await;
    send(&server, OWN, "PUT", "/v1/policies/reader", &policy).await;
    let mut expired = follow_with_expiring_token(&server, async |ttl: Duration| {
        let request = json!({ "Policies": ["reader"], "Ttl": format!("{}ms", ttl.as_millis()) });
        let token = send(&server, OWN, "POST", "/v1/tokens", &request).await;
        token["Secret"].as_str().unwrap().to_owned()
    })
    .await;
    let target = "/v1/event/stream";
    let mut revoked = server.follow(target, &[("x-nomad-token", &secret)]).await;
    let mut kept = server.follow(target, &[("x-nomad-token", &other)]).await;
    let target = format!("/v1/tokens/{accessor}");
    assert_eq!(
        send(&server, OWN, "DELETE", &target, &Value::Null).await["status"],
        200
    );
    for stream in [&mut revoked, &mut expired] {
        assert_eq!(stream.lines(1).await, ["{}"]);
        assert_eq!(stream.chunk().await, None);
    }
    assert_eq!(kept.lines(1).await, ["{}"]);
    let next = tokio::time::timeout(Duration::from_millis(600), kept.chunk()).await;
    assert!(next.is_err(), "another token's stream continues");
}

#[tokio::test]
async fn only_tidings_publishes_reserved_topics() {
    let server = guarded_server().await;
    for topic in ["Audit", "Delivery", "Member", "Timeline"] {
        let event = json!({ "Topic": topic, "Type": "X" });
        let sent = send(&server, OWN, "POST", "/v1/events", &event).await;
        assert_eq!(sent["Error"]["Code"], "topic_reserved", "{sent}");
        let target = format!("/v1/state/{topic}/k");
        assert_eq!(
            send(&server, OWN, "PUT", &target, &json!({})).await["status"],
            403
        );
    }
    let event = json!({ "Topic": "T", "Type": "X", "Publisher": "another-token" });
    assert_eq!(
        send(&server, OWN, "POST", "/v1/events", &event).await["status"],
        200
    );
    let page = send(&server, OWN, "GET", "/v1/history?topic=T", &Value::Null).await;
    assert_eq!(page["Frames"][0]["Events"][0]["Publisher"], Value::Null);
}

#[tokio::test]
async fn administrative_requests_are_recorded_without_secrets() {
    let server = guarded_server().await;
    let (accessor, secret) =
        create_token(&server, &json!({ "Rights": { "Catalog": "read" } })).await;
    let change = json!({ "Url": "http://127.0.0.1:1/a", "BearerToken": "hush", "Paused": true });
    send(&server, OWN, "PUT", "/v1/webhooks/w", &change).await;
    send(&server, &secret, "DELETE", "/v1/webhooks/w", &Value::Null).await;
    let audited = async || {
        let page = send(&server, OWN, "GET", "/v1/history?topic=Audit", &Value::Null).await;
        let frames = page["Frames"].as_array().unwrap().clone();
        frames
            .into_iter()
            .map(|frame| frame["Events"][0].clone())
            .collect::<Vec<_>>()
    };
    eventually("both requests are recorded", async || {
        audited().await.len() == 4
    })
    .await;
    let events = audited().await;
    assert_eq!(events[2]["Type"], "PutWebhooks");
    assert_eq!(events[2]["Key"], "w");
    assert_eq!(events[2]["Payload"]["Allowed"], true);
    assert_eq!(events[3]["Type"], "DeleteWebhooks");
    assert_eq!(events[3]["Payload"]["Allowed"], false);
    assert_eq!(events[3]["Payload"]["Accessor"], *accessor);
    let text = Value::from(events).to_string();
    assert!(!text.contains("hush") && !text.contains(&secret), "{text}");
}

#[tokio::test]
async fn anonymous_policy_applies_to_requests_without_token() {
    let server = guarded_server().await;
    assert_eq!(status(&server, "get", "/v1/history", None).await, 403);
    let policy = json!({ "Rules": [rule("default", &["read"])] });
    send(&server, OWN, "PUT", "/v1/policies/anonymous", &policy).await;
    assert_eq!(status(&server, "get", "/v1/history", None).await, 200);
    assert_eq!(
        status(&server, "get", "/v1/history?namespace=a", None).await,
        403
    );
    assert_eq!(status(&server, "post", "/v1/events", None).await, 403);
    assert_eq!(
        status(&server, "get", "/v1/history", Some("wrong")).await,
        403
    );
}

/// An Ed25519 key that signs tokens, as Nomad's does for workload identities.
pub struct JwtIssuer(ring::signature::Ed25519KeyPair);

impl JwtIssuer {
    pub fn new() -> JwtIssuer {
        let random = ring::rand::SystemRandom::new();
        let key = ring::signature::Ed25519KeyPair::generate_pkcs8(&random).unwrap();
        JwtIssuer(ring::signature::Ed25519KeyPair::from_pkcs8(key.as_ref()).unwrap())
    }

    pub fn public_keys(&self) -> Value {
        use ring::signature::KeyPair as _;
        let key = URL_SAFE_NO_PAD.encode(self.0.public_key());
        json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "use": "sig", "kid": "k1", "x": key }] })
    }

    pub fn sign(&self, claims: &Value) -> String {
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let header = json!({ "alg": "EdDSA", "typ": "JWT", "kid": "k1" });
        let signed = format!("{}.{}", encode(&header), encode(claims));
        let signature = URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }
}

#[tokio::test]
async fn tokens_of_other_issuers_give_the_access_of_their_claims() {
    let server = guarded_server().await;
    let policy = json!({ "Rules": [rule("a", &["read", "publish"])] });
    send(&server, OWN, "PUT", "/v1/policies/team-a", &policy).await;
    let nomad = JwtIssuer::new();
    let issuer = json!({ "Jwks": nomad.public_keys(), "Audience": "tidings",
        "Grants": [{ "Claims": { "nomad_namespace": "a" }, "Policies": ["team-a"] }] });
    let stored = send(&server, OWN, "PUT", "/v1/issuers/nomad", &issuer).await;
    assert_eq!(stored["status"], 200, "{stored}");
    let now = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_secs();
    let claims = |change: Value| {
        let mut claims = json!({ "sub": "global:a:web", "aud": ["tidings"], "exp": now + 600, "nomad_namespace": "a" });
        claims
            .as_object_mut()
            .unwrap()
            .extend(change.as_object().unwrap().clone());
        claims
    };
    let event = json!({ "Topic": "T", "Type": "X", "Namespace": "a" });
    let publish = async |token: &str| {
        send(&server, token, "POST", "/v1/events", &event).await["status"].clone()
    };
    assert_eq!(publish(&nomad.sign(&claims(json!({})))).await, 200);
    let page = send(
        &server,
        OWN,
        "GET",
        "/v1/history?topic=T&namespace=a",
        &Value::Null,
    )
    .await;
    assert_eq!(
        page["Frames"][0]["Events"][0]["Publisher"],
        "jwt/nomad/global:a:web"
    );
    for (name, token) in [
        ("another key", JwtIssuer::new().sign(&claims(json!({})))),
        (
            "another audience",
            nomad.sign(&claims(json!({ "aud": "vault" }))),
        ),
        ("expired", nomad.sign(&claims(json!({ "exp": now - 600 })))),
        (
            "without grants",
            nomad.sign(&claims(json!({ "nomad_namespace": "b" }))),
        ),
    ] {
        assert_eq!(publish(&token).await, 403, "{name}");
    }
    send(&server, OWN, "DELETE", "/v1/issuers/nomad", &Value::Null).await;
    assert_eq!(publish(&nomad.sign(&claims(json!({})))).await, 403);
}

#[tokio::test]
async fn gluster_settings_need_the_right_of_servers_or_of_relays() {
    let server = guarded_server().await;
    for (rights, expected) in [
        (json!({ "Servers": "read" }), 200),
        (json!({ "Agents": "write" }), 200),
        (json!({ "Agents": "read", "Webhooks": "write" }), 403),
    ] {
        let (_, token) = create_token(&server, &json!({ "Rights": rights })).await;
        let found = status(&server, "get", "/v1/gluster/settings", Some(&token)).await;
        assert_eq!(found, expected, "{rights}");
    }
}
