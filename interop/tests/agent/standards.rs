//! `/v1/openapi.json` describes what agents respond, and `/v1/metrics` has the formats of Prometheus.

#[path = "../../../crates/http/api/tests/api/described_api.rs"]
#[allow(clippy::unwrap_used, reason = "clippy permits it only in tests")]
mod described_api;

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use described_api::{Answer, DescribedApi};
use serde_json::Value;
use tidings_interop::{Agent, AgentOptions, Response, RunningProgram, path_from_env};

const JSON: &str = "application/json";
const INBOX_SECRET: &str = "0123456789abcdef0123";

/// Requests for all operations, with the type of their body. `URL` is that of a webhook, `INDEX` that of an event with
/// reporters, `ROLLOUT` that of the start of a rollout, `ATTEMPT` an attempt to send an event to the webhook `seen`, and
/// `DELIVERY` the last delivery to an inbox.
const REQUESTS: &[(&str, &str, &str, &str)] = &[
    (
        "POST",
        "/v1/events",
        JSON,
        r#"{"Topic":"Job","Type":"A","Key":"a","Payload":{"n":1}}"#,
    ),
    (
        "POST",
        "/v1/events",
        JSON,
        r#"{"Events":[{"Topic":"Peer","Type":"Lost","ReportKey":"n3"}]}"#,
    ),
    ("POST", "/v1/events", JSON, r#"{"Topic":"Job"}"#),
    ("POST", "/v1/events", "text/plain", "x"),
    (
        "POST",
        "/v1/events",
        "application/x-ndjson",
        "{\"Topic\":\"Job\",\"Type\":\"A\"}\n{}\n",
    ),
    (
        "POST",
        "/v1/events",
        "application/cloudevents+json",
        r#"{"specversion":"1.0","id":"1","source":"/a","type":"t"}"#,
    ),
    ("GET", "/v1/events", "", ""),
    ("GET", "/v1/events/INDEX/reporters", "", ""),
    ("GET", "/v1/events/1/reporters", "", ""),
    ("GET", "/v1/events/x/reporters", "", ""),
    ("GET", "/v1/event/stream?index=x", "", ""),
    ("GET", "/v1/event/stream?index=900&strict=true", "", ""),
    (
        "PUT",
        "/v1/state/Service/web/1?type=ServiceUp",
        JSON,
        r#"{"port":8080}"#,
    ),
    ("PUT", "/v1/state/Service/web/1?cas=1", JSON, "{}"),
    ("PUT", "/v1/state/Service/web/1", JSON, "[]"),
    ("GET", "/v1/state", "", ""),
    ("GET", "/v1/state?stale=x", "", ""),
    ("GET", "/v1/state/Service?prefix=web", "", ""),
    ("GET", "/v1/state/Service?per_page=x", "", ""),
    ("GET", "/v1/state/Service/web/1", "", ""),
    ("GET", "/v1/state/Service/none", "", ""),
    ("DELETE", "/v1/state/Service/web/1", "", ""),
    ("DELETE", "/v1/state/Service/web/1", "", ""),
    (
        "PUT",
        "/v1/state/Job/n",
        JSON,
        r#"{"Job":{"ID":"n","JobID":"n"}}"#,
    ),
    (
        "PUT",
        "/v1/state/Allocation/n",
        JSON,
        r#"{"Allocation":{"ID":"n","JobID":"n"}}"#,
    ),
    (
        "PUT",
        "/v1/state/Evaluation/n",
        JSON,
        r#"{"Evaluation":{"ID":"n","JobID":"n"}}"#,
    ),
    ("GET", "/v1/agent/self", "", ""),
    ("GET", "/v1/jobs", "", ""),
    ("GET", "/v1/job/n", "", ""),
    ("GET", "/v1/job/n/versions", "", ""),
    ("GET", "/v1/job/n/allocations", "", ""),
    ("GET", "/v1/job/n/deployments", "", ""),
    ("GET", "/v1/job/n/evaluations", "", ""),
    ("GET", "/v1/allocations", "", ""),
    ("GET", "/v1/allocation/n", "", ""),
    ("GET", "/v1/evaluations", "", ""),
    ("GET", "/v1/evaluation/n", "", ""),
    ("GET", "/v1/evaluation/n/allocations", "", ""),
    ("GET", "/v1/deployment/allocations/n", "", ""),
    ("GET", "/v1/services", "", ""),
    ("GET", "/v1/service/n", "", ""),
    ("GET", "/v1/job/none", "", ""),
    ("GET", "/v1/jobs?filter=x", "", ""),
    ("GET", "/v1/history?limit=3", "", ""),
    ("GET", "/v1/history?limit=0", "", ""),
    ("GET", "/v1/history/count?by=type&step=1h", "", ""),
    ("GET", "/v1/history/count?by=colour", "", ""),
    ("GET", "/v1/history/diff?topic=Service:web/1", "", ""),
    ("GET", "/v1/history/diff?topic=Service:none", "", ""),
    ("GET", "/v1/history/diff", "", ""),
    ("GET", "/v1/state/Service?at=now", "", ""),
    ("GET", "/v1/state/Service?at=2020-01-01", "", ""),
    ("GET", "/v1/history/facets?by=topic,Payload.a", "", ""),
    ("GET", "/v1/history/facets", "", ""),
    ("GET", "/v1/history/event?index=1", "", ""),
    ("GET", "/v1/history/event?index=999999", "", ""),
    ("GET", "/v1/history/changes?index=1", "", ""),
    ("GET", "/v1/history/changes", "", ""),
    (
        "GET",
        "/v1/history/changes?topic=Service:web/1&only=causes",
        "",
        "",
    ),
    ("GET", "/v1/history/changes?topic=Service:none", "", ""),
    ("GET", "/v1/history/rollout?index=ROLLOUT", "", ""),
    ("GET", "/v1/history/rollout?index=1", "", ""),
    ("GET", "/v1/history/object?topic=Service:web/1", "", ""),
    ("GET", "/v1/history/object?topic=Service:none", "", ""),
    ("GET", "/v1/history/spans?namespace=*", "", ""),
    ("GET", "/v1/history/spans?include=x", "", ""),
    ("GET", "/v1/history/rates", "", ""),
    ("GET", "/v1/history/rates?step=0", "", ""),
    ("GET", "/v1/history/digests", "", ""),
    ("GET", "/v1/history/digests?of=x", "", ""),
    ("POST", "/v1/history/head", "", ""),
    ("GET", "/v1/history/head", "", ""),
    ("GET", "/v1/history/chain", "", ""),
    ("GET", "/v1/history/chain?from=x", "", ""),
    ("GET", "/v1/incidents", "", ""),
    ("GET", "/v1/incidents?status=x", "", ""),
    ("GET", "/v1/incidents/1", "", ""),
    ("GET", "/v1/incidents/999", "", ""),
    ("GET", "/v1/incidents/1/timeline", "", ""),
    (
        "POST",
        "/v1/incidents/1/remarks",
        JSON,
        r#"{"Kind":"note","Text":"n"}"#,
    ),
    ("POST", "/v1/incidents/1/remarks", JSON, "{}"),
    ("PUT", "/v1/event/fire/deploy", "", "v7"),
    ("PUT", "/v1/event/fire/deploy?node=x", "", "v7"),
    ("GET", "/v1/event/list", "", ""),
    ("GET", "/v1/event/list?index=x", "", ""),
    ("GET", "/v1/peers", "", ""),
    (
        "POST",
        "/v1/listen",
        JSON,
        r#"{"event":"VOLUME_START","message":{"name":"gv1"},"nodeid":"1b8c85d3-ea42-4e5b-a85b-946c2832593e","ts":1795318736}"#,
    ),
    ("POST", "/v1/listen", JSON, ""),
    ("POST", "/v1/listen", JSON, "x"),
    (
        "PUT",
        "/v1/catalog/Backup/Done",
        JSON,
        r#"{"Means":"A backup is safe.","Schema":{"type":"object"}}"#,
    ),
    ("PUT", "/v1/catalog/Backup/Done", JSON, r#"{"Check":true}"#),
    ("GET", "/v1/catalog", "", ""),
    ("GET", "/v1/catalog?checked=x", "", ""),
    ("GET", "/v1/catalog/Backup/Done", "", ""),
    ("GET", "/v1/catalog/Backup/None", "", ""),
    ("DELETE", "/v1/catalog/Backup/Done", "", ""),
    (
        "PUT",
        "/v1/webhooks/w",
        JSON,
        r#"{"Url":"URL","Topics":["Job"],"Headers":{"X-A":"1"}}"#,
    ),
    ("PUT", "/v1/webhooks/w?new=true", JSON, r#"{"Url":"URL"}"#),
    ("PUT", "/v1/webhooks/w", JSON, r#"{"Batch":0}"#),
    ("GET", "/v1/webhooks", "", ""),
    ("GET", "/v1/webhooks?stale=x", "", ""),
    ("GET", "/v1/webhooks/w", "", ""),
    ("GET", "/v1/webhooks/none", "", ""),
    ("POST", "/v1/webhooks/w/test", "", ""),
    ("POST", "/v1/webhooks/w/test?everywhere=x", "", ""),
    ("GET", "/v1/webhooks/seen/attempts", "", ""),
    ("GET", "/v1/webhooks/seen/attempts?failed=x", "", ""),
    ("GET", "/v1/webhooks/seen/attempts/ATTEMPT", "", ""),
    ("GET", "/v1/webhooks/seen/attempts/999999", "", ""),
    ("POST", "/v1/webhooks/seen/attempts/ATTEMPT/resend", "", ""),
    ("GET", "/v1/webhooks/w/dead", "", ""),
    ("POST", "/v1/webhooks/w/dead/retry", "", ""),
    ("POST", "/v1/webhooks/w/dead/retry?id=x", "", ""),
    ("DELETE", "/v1/webhooks/w/dead", "", ""),
    ("GET", "/v1/deliveries", "", ""),
    ("DELETE", "/v1/webhooks/w", "", ""),
    ("PUT", "/v1/counters/c", JSON, r#"{"By":["type"]}"#),
    ("PUT", "/v1/counters/c?new=true", JSON, "{}"),
    ("PUT", "/v1/counters/c", JSON, r#"{"By":["colour"]}"#),
    ("GET", "/v1/counters", "", ""),
    ("GET", "/v1/counters/c", "", ""),
    ("GET", "/v1/counters/none", "", ""),
    ("DELETE", "/v1/counters/c", "", ""),
    (
        "PUT",
        "/v1/inboxes/i",
        JSON,
        r#"{"Mapping":"[defaults]\nkey = '{{ body.db }}'","Authentication":[{"Scheme":"token","Header":"X-Key"}],"Secret":"SECRET"}"#,
    ),
    ("PUT", "/v1/inboxes/i", JSON, r#"{"From":"none"}"#),
    ("GET", "/v1/inboxes", "", ""),
    ("GET", "/v1/inboxes/i", "", ""),
    ("GET", "/v1/inboxes/none", "", ""),
    (
        "POST",
        "/v1/inboxes/i/try",
        JSON,
        r#"{"Body":"eyJkYiI6ImEifQ=="}"#,
    ),
    ("POST", "/v1/inbox/i", JSON, r#"{"db":"a"}"#),
    ("PUT", "/v1/inbox/i", JSON, "{"),
    ("GET", "/v1/inboxes/i/deliveries", "", ""),
    ("GET", "/v1/inboxes/i/failed", "", ""),
    ("GET", "/v1/inboxes/i/failed/DELIVERY", "", ""),
    ("POST", "/v1/inboxes/i/failed/retry", "", ""),
    ("DELETE", "/v1/inboxes/i/failed", "", ""),
    ("GET", "/v1/inbox-relay/keys", "", ""),
    ("POST", "/v1/inbox-relay/deliveries", JSON, "{}"),
    ("DELETE", "/v1/inboxes/i", "", ""),
    ("GET", "/v1/gluster/settings", "", ""),
    (
        "PUT",
        "/v1/gluster/settings",
        JSON,
        r#"{"Disable":["CLIENT_*"],"Limit":{"VOLUME_*":"9/s"},"Tag":{"*:gv1":["a"]}}"#,
    ),
    (
        "PUT",
        "/v1/gluster/settings",
        JSON,
        r#"{"Disable":["NONE"]}"#,
    ),
    ("GET", "/v1/servers", "", ""),
    ("GET", "/v1/addresses", "", ""),
    ("GET", "/v1/retention", "", ""),
    ("POST", "/v1/retention/1/confirm", "", ""),
    ("POST", "/v1/servers/transfer-leader?to=none", "", ""),
    ("POST", "/v1/servers/none/promote", "", ""),
    ("DELETE", "/v1/servers/none", "", ""),
    (
        "PUT",
        "/v1/apps/a",
        JSON,
        r#"{"Secret":"0123456789012345678901234567890123456789","Role":"read"}"#,
    ),
    ("PUT", "/v1/apps/a", JSON, r#"{"Role":"none"}"#),
    ("GET", "/v1/apps", "", ""),
    ("POST", "/v1/apps/a/check", "text/plain", "x"),
    ("DELETE", "/v1/apps/a", "", ""),
    ("DELETE", "/v1/apps/a", "", ""),
    (
        "PUT",
        "/v1/policies/p",
        JSON,
        r#"{"Rules":[{"Namespace":"a","Permissions":["read"]}]}"#,
    ),
    ("PUT", "/v1/policies/p", JSON, r#"{"Rules":[{}]}"#),
    ("GET", "/v1/policies", "", ""),
    ("GET", "/v1/policies/p", "", ""),
    ("POST", "/v1/tokens", JSON, r#"{"Policies":["p"]}"#),
    ("POST", "/v1/tokens", JSON, r#"{"Policies":["none"]}"#),
    ("GET", "/v1/tokens", "", ""),
    ("GET", "/v1/tokens/self", "", ""),
    ("GET", "/v1/tokens/none", "", ""),
    ("DELETE", "/v1/tokens/none", "", ""),
    ("POST", "/v1/tokens/check", "text/plain", "x"),
    (
        "POST",
        "/v1/audit/denied",
        JSON,
        r#"{"Accessor":"","Method":"POST","Path":"/v1/tokens","Target":"","Status":403}"#,
    ),
    ("POST", "/v1/audit/denied", JSON, "{}"),
    (
        "PUT",
        "/v1/issuers/i",
        JSON,
        r#"{"Jwks":{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]},"Audience":"a","Grants":[{"Claims":{"sub":"x"},"Policies":["p"]}]}"#,
    ),
    ("PUT", "/v1/issuers/i", JSON, "{}"),
    ("GET", "/v1/issuers", "", ""),
    ("GET", "/v1/issuers/i", "", ""),
    ("GET", "/v1/sign-in", "", ""),
    (
        "POST",
        "/v1/sign-in/start",
        JSON,
        r#"{"Issuer":"i","RedirectUri":"/"}"#,
    ),
    ("POST", "/v1/sign-in/finish", JSON, "{}"),
    (
        "POST",
        "/v1/sign-in/refresh",
        JSON,
        r#"{"Issuer":"i","RefreshToken":"r"}"#,
    ),
    ("POST", "/v1/sign-in/end", JSON, "{}"),
    ("DELETE", "/v1/issuers/i", "", ""),
    ("DELETE", "/v1/policies/p", "", ""),
    ("DELETE", "/v1/policies/p", "", ""),
    ("GET", "/v1/status", "", ""),
    ("GET", "/v1/health/gluster", "", ""),
    ("GET", "/v1/health/live", "", ""),
    ("GET", "/v1/health/ready", "", ""),
    ("GET", "/v1/metrics", "", ""),
    ("GET", "/v1/openapi.json", "", ""),
];

/// Operations that succeed only in a cluster, need the random ID of a token or a provider of sign-in, or never end.
const WITHOUT_SUCCESS: [(&str, &str); 11] = [
    ("DELETE", "/v1/servers/{name}"),
    ("DELETE", "/v1/tokens/{accessor}"),
    ("GET", "/v1/tokens/{accessor}"),
    ("GET", "/v1/event/stream"),
    ("GET", "/v1/events"),
    ("POST", "/v1/servers/transfer-leader"),
    ("POST", "/v1/servers/{name}/promote"),
    ("POST", "/v1/sign-in/start"),
    ("POST", "/v1/sign-in/finish"),
    ("POST", "/v1/sign-in/refresh"),
    ("POST", "/v1/sign-in/end"),
];

fn check(api: &DescribedApi, method: &str, target: &str, response: &Response) -> Result<()> {
    let mut headers = response.headers.iter();
    let content_type = headers.find(|(name, _)| name == "content-type");
    let answer = Answer {
        method,
        target,
        status: response.status,
        content_type: content_type.map(|(_, value)| value.as_str()),
        body: &response.body,
    };
    api.check(&answer).map_err(anyhow::Error::msg)
}

/// Sends all requests. Returns the operations that succeeded.
fn check_all(
    api: &DescribedApi,
    agent: &Agent,
    webhook: SocketAddr,
) -> Result<BTreeSet<(String, String)>> {
    let reported = r#"{"Events":[{"Topic":"Peer","Type":"Lost","ReportKey":"n3 is lost"}]}"#;
    let index = agent.publish_text(reported)?.to_string();
    let started = r#"{"Events":[{"Topic":"KubeDeployment","Type":"RolloutStarted","Key":"web","FilterKeys":["deployment/web"]}]}"#;
    let rollout = agent.publish_text(started)?.to_string();
    let attempt = attempt(agent, webhook)?.to_string();
    let mut succeeded = BTreeSet::new();
    let mut faults = Vec::new();
    let mut delivery = "none".to_owned();
    for &(method, target, content_type, body) in REQUESTS {
        let headers = [("Content-Type", content_type), ("X-Key", INBOX_SECRET)];
        let headers = if content_type.is_empty() {
            &[]
        } else {
            &headers[..]
        };
        let body = body.replace("URL", &format!("http://{webhook}/"));
        let body = body.replace("SECRET", INBOX_SECRET);
        let target = target.replace("INDEX", &index).replace("ATTEMPT", &attempt);
        let target = &target
            .replace("DELIVERY", &delivery)
            .replace("ROLLOUT", &rollout);
        let response = agent.request(method, target, headers, body.as_bytes())?;
        if target.starts_with("/v1/inbox/") && response.status < 300 {
            let accepted: Value = serde_json::from_slice(&response.body)?;
            delivery = accepted["Id"].as_str().context("no ID")?.to_owned();
        }
        if let Err(fault) = check(api, method, target, &response) {
            faults.push(fault.to_string());
        }
        if response.status < 300 {
            let path = api.find_path(target).context("no such path")?;
            succeeded.insert((method.to_owned(), path.to_owned()));
        }
    }
    let snapshot = agent.request("GET", "/v1/snapshot", &[], b"")?;
    let headers = [("Content-Type", "application/octet-stream")];
    let restored = agent.request("POST", "/v1/snapshot", &headers, &snapshot.body)?;
    let rejected = agent.request("POST", "/v1/snapshot", &headers, b"x")?;
    for (method, response) in [("GET", &snapshot), ("POST", &restored), ("POST", &rejected)] {
        if let Err(fault) = check(api, method, "/v1/snapshot", response) {
            faults.push(fault.to_string());
        }
        succeeded.insert((method.to_owned(), "/v1/snapshot".to_owned()));
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n\n"));
    Ok(succeeded)
}

/// Shortens the retention in this configuration, and confirms that. Returns the operation.
fn check_confirmation(
    api: &DescribedApi,
    server: &Agent,
    config: &str,
) -> Result<(String, String)> {
    server.reload(&format!("{config}[retention]\nage = \"1d\"\n"))?;
    let id =
        tidings_interop::cluster::wait_within(Duration::from_secs(60), "a pending change", || {
            let shown = server.request("GET", "/v1/retention", &[], b"")?;
            check(api, "GET", "/v1/retention", &shown)?;
            Ok(shown.json()?["Pending"]["Id"].as_u64())
        })?;
    let target = format!("/v1/retention/{id}/confirm");
    let confirmed = server.request("POST", &target, &[], b"")?;
    ensure!(confirmed.status == 200, "{confirmed:?}");
    check(api, "POST", &target, &confirmed)?;
    Ok(("POST".to_owned(), "/v1/retention/{id}/confirm".to_owned()))
}

/// Erases a text, up to the first step. Returns the operations that succeeded.
fn check_erasure(api: &DescribedApi, agent: &Agent) -> Result<Vec<(String, String)>> {
    agent.publish_text(r#"{"Topic":"Job","Type":"A","Key":"not-for-readers"}"#)?;
    let mut succeeded = Vec::new();
    let mut request = |method: &str, target: &str| {
        let body: &[u8] = match method {
            "POST" => br#"{"Text":"not-for-readers","Reason":"a test"}"#,
            _ => b"",
        };
        let response = agent.request(method, target, &[("Content-Type", JSON)], body)?;
        ensure!(response.status < 300, "{response:?}");
        check(api, method, target, &response)?;
        let path = api.find_path(target).context("no such path")?;
        succeeded.push((method.to_owned(), path.to_owned()));
        response.json()
    };
    request("POST", "/v1/erasures/preview")?;
    let begun = request("POST", "/v1/erasures")?;
    let erasure = format!("/v1/erasures/{}", begun["Id"]);
    request("POST", &format!("{erasure}/step"))?;
    request("GET", &erasure)?;
    request("GET", "/v1/erasures")?;
    Ok(succeeded)
}

/// Fires an alert, and waits for its incident.
fn open_incident(server: &Agent) -> Result<()> {
    let alert = r#"{"Topic":"Alert","Type":"AlertFiring","Key":"a","Payload":{"Labels":{"alertname":"Down","severity":"critical","service":"a"}}}"#;
    server.publish_text(alert)?;
    tidings_interop::cluster::wait_for("an incident", || {
        let response = server.request("GET", "/v1/incidents/1", &[], b"")?;
        Ok((response.status == 200).then_some(()))
    })
}

/// Adds the webhook `seen`, and waits for an attempt to send it an event.
fn attempt(agent: &Agent, webhook: SocketAddr) -> Result<u64> {
    let body = format!(r#"{{"Url":"http://{webhook}/"}}"#);
    let added = agent.request("PUT", "/v1/webhooks/seen", &[], body.as_bytes())?;
    ensure!(added.status == 200, "{added:?}");
    agent.publish_text(r#"{"Events":[{"Topic":"Job","Type":"A"}]}"#)?;
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let attempts = agent.get_json("/v1/webhooks/seen/attempts")?;
        if let Some(id) = attempts["Attempts"][0]["Id"].as_u64() {
            return Ok(id);
        }
        ensure!(Instant::now() < deadline, "no attempt in {attempts}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// A webhook on this machine that accepts everything until the test ends.
fn start_webhook() -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for socket in listener.incoming() {
            let Ok(mut socket) = socket else { return };
            thread::spawn(move || {
                let mut request = [0; 16 << 10];
                while socket.read(&mut request).is_ok_and(|read| read > 0) {
                    let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
                    if socket.write_all(answer).is_err() {
                        return;
                    }
                }
            });
        }
    });
    Ok(address)
}

/// All described operations, as method and path.
fn operations(description: &Value) -> BTreeSet<(String, String)> {
    let paths = description["paths"].as_object().into_iter().flatten();
    let operations = paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().into_iter().flatten();
        methods.map(|(method, _)| (method.to_ascii_uppercase(), path.clone()))
    });
    operations.collect()
}

fn start(name: &str, config: &str, arguments: &[&str]) -> Result<Agent> {
    let own = [
        "--node",
        name,
        "--gossip",
        "127.0.0.1:0",
        "--serf-rpc",
        "off",
    ];
    let arguments = own.iter().chain(arguments);
    Agent::start_with(AgentOptions {
        config: config.to_owned(),
        arguments: arguments.map(|&argument| argument.to_owned()).collect(),
        has_peers: name == "server",
        ..AgentOptions::default()
    })
}

#[test]
fn agents_respond_as_the_openapi_description_says() -> Result<()> {
    let webhook = start_webhook()?;
    // A delivery that is only spooled cannot be requested at once.
    let allow = "[delivery]\nallow = [\"127.0.0.1/32\"]\n[inboxes]\nanswer_within = \"60s\"\n";
    let mut server = start("server", allow, &["--server", "--bootstrap-expect", "1"])?;
    let description = server.get_json("/v1/openapi.json")?;
    let api = DescribedApi::new(description.clone());
    open_incident(&server)?;
    let mut succeeded = check_all(&api, &server, webhook)?;
    succeeded.insert(check_confirmation(&api, &server, allow)?);
    succeeded.extend(check_erasure(&api, &server)?);
    succeeded.extend(WITHOUT_SUCCESS.map(|(method, path)| (method.to_owned(), path.to_owned())));
    assert_eq!(
        succeeded,
        operations(&description),
        "REQUESTS needs a successful request for each operation"
    );

    let frames = server.stream("/v1/event/stream?index=1")?.frames(3)?;
    let lines: Vec<String> = frames.iter().map(Value::to_string).collect();
    let stream = Response {
        status: 200,
        headers: vec![("content-type".to_owned(), JSON.to_owned())],
        body: lines.join("\n").into_bytes(),
    };
    check(&api, "GET", "/v1/event/stream", &stream)?;

    let listening = std::fs::read(server.data_dir().join("listening.json"))?;
    let listening: Value = serde_json::from_slice(&listening)?;
    let gossip = listening["gossip"].as_str().context("no gossip address")?;
    let config = "[relay]\nanswer_within = \"1s\"\n";
    let relay = start("relay", config, &["--join", gossip])?;
    let deadline = Instant::now() + Duration::from_secs(60);
    while relay.request("GET", "/v1/servers", &[], b"")?.status != 200 {
        ensure!(Instant::now() < deadline, "the relay finds no server");
        thread::sleep(Duration::from_millis(20));
    }
    check_all(&api, &relay, webhook)?;

    // Without a server, the relay spools events and rejects everything else.
    server.kill()?;
    let event = br#"{"Topic":"Job","Type":"A"}"#;
    let headers = [("Content-Type", JSON)];
    let spooled = relay.request("POST", "/v1/events", &headers, event)?;
    assert_eq!(spooled.status, 202);
    check(&api, "POST", "/v1/events", &spooled)?;
    for target in [
        "/v1/state/Service",
        "/v1/event/stream",
        "/v1/history",
        "/v1/servers",
        "/v1/status",
    ] {
        let response = relay.request("GET", target, &[], b"")?;
        check(&api, "GET", target, &response)?;
    }
    Ok(())
}

#[test]
fn other_parsers_accept_the_openapi_description_and_the_metrics() -> Result<()> {
    let webhook = start_webhook()?;
    let agent = start("server", "[delivery]\nallow = [\"127.0.0.1/32\"]\n", &[])?;
    let body = format!(r#"{{"Url":"http://{webhook}/"}}"#);
    let added = agent.request("PUT", "/v1/webhooks/w", &[], body.as_bytes())?;
    assert_eq!(added.status, 200, "{added:?}");
    let counter = br#"{"By":["key","Payload.a"]}"#;
    let added = agent.request("PUT", "/v1/counters/c", &[], counter)?;
    assert_eq!(added.status, 200, "{added:?}");
    agent.publish_text(r#"{"Topic":"T","Type":"a\"b","Payload":{"a":"\"\\\n\r\u0000é"}}"#)?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python-standards/check.py");
    let mut command = Command::new(path_from_env("TIDINGS_PYTHON")?);
    RunningProgram::start(command.arg(script).arg(agent.url()))?
        .finish()?
        .success()?;
    Ok(())
}
