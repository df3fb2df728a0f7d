//! A guarded server with a relay, and requests with tokens.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tidings_interop::{Agent, AgentOptions, Response, request, restartable_address};

/// The agents' own token.
pub const TOKEN: &str = "the-token-of-all-agents";

/// Time limit of each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A stored token.
pub struct Token {
    pub accessor: String,
    pub secret: String,
}

/// A relay with a token of the policy `agent`.
pub struct Relay {
    pub agent: Agent,
    pub token: Token,
    _token_file: NamedTempFile,
}

/// The options of an agent that requires a token, and is the only member of its pool.
pub fn guarded() -> AgentOptions {
    let arguments = ["--gossip", "127.0.0.1:0", "--serf-rpc", "off"];
    AgentOptions {
        token: Some(TOKEN.to_owned()),
        arguments: arguments.map(str::to_owned).into(),
        ..AgentOptions::default()
    }
}

/// Makes heartbeats so rare that a read times out before the next one. A test then fails if the agent ends a stream
/// only at its next heartbeat.
pub fn rare_heartbeats(mut options: AgentOptions) -> AgentOptions {
    let variable = ("TIDINGS_STREAM_HEARTBEAT".to_owned(), "5m".to_owned());
    options.variables.push(variable);
    options
}

/// Like [`guarded`], for an agent that restarts in place.
pub fn restartable() -> AgentOptions {
    AgentOptions {
        http: Some(restartable_address()),
        ..guarded()
    }
}

pub fn start_server_and_relay() -> Result<(Agent, Relay)> {
    let server = Agent::start_with(guarded())?;
    let relay = start_relay(&server, &[&server], guarded())?;
    Ok((server, relay))
}

/// Starts a relay that uses these agents, with a token that `server` creates.
pub fn start_relay(server: &Agent, upstream: &[&Agent], options: AgentOptions) -> Result<Relay> {
    let token = create_token(server, &json!({ "Policies": ["agent"] }))?;
    let file = NamedTempFile::new()?;
    std::fs::write(file.path(), &token.secret)?;
    let urls: Vec<String> = upstream.iter().map(|agent| agent.url()).collect();
    let path: &Path = file.path();
    let agent = Agent::start_with(AgentOptions {
        config: format!("[relay]\nservers = {urls:?}\ntoken_file = {path:?}\n"),
        ..options
    })?;
    Ok(Relay {
        agent,
        token,
        _token_file: file,
    })
}

/// Sends a request with a token. `null` is no body.
pub fn send(
    agent: &Agent,
    token: &str,
    method: &str,
    target: &str,
    body: &Value,
) -> Result<Response> {
    let headers = [
        ("X-Nomad-Token", token),
        ("Content-Type", "application/json"),
    ];
    let body = match body {
        Value::Null => String::new(),
        body => body.to_string(),
    };
    request(agent.address(), method, target, &headers, body.as_bytes())
}

/// Sends a request that must succeed, with the agents' own token.
pub fn manage(agent: &Agent, method: &str, target: &str, body: &Value) -> Result<Value> {
    let response = send(agent, TOKEN, method, target, body)?;
    response
        .json()
        .with_context(|| format!("{method} {target}"))
}

pub fn create_token(server: &Agent, request: &Value) -> Result<Token> {
    let created = manage(server, "POST", "/v1/tokens", request)?;
    let text = |field: &str| created[field].as_str().map(str::to_owned);
    Ok(Token {
        accessor: text("Accessor").context("no accessor ID")?,
        secret: text("Secret").context("no secret")?,
    })
}

/// Stores a policy that permits everything with the events of these namespaces.
pub fn put_policy(server: &Agent, name: &str, namespaces: &[&str]) -> Result<()> {
    let rule = |name| json!({ "Namespace": name, "Permissions": ["read", "publish", "write"] });
    let policy = json!({ "Rules": namespaces.iter().map(rule).collect::<Value>() });
    manage(server, "PUT", &format!("/v1/policies/{name}"), &policy).map(drop)
}

/// Creates a token with a policy of its own.
pub fn team_token(server: &Agent, policy: &str, namespaces: &[&str]) -> Result<Token> {
    put_policy(server, policy, namespaces)?;
    create_token(server, &json!({ "Policies": [policy] }))
}

pub fn revoke(server: &Agent, token: &Token) -> Result<()> {
    let target = format!("/v1/tokens/{}", token.accessor);
    manage(server, "DELETE", &target, &Value::Null).map(drop)
}

/// An event of the topic `T`.
pub fn event(namespace: &str, key: &str) -> Value {
    json!({ "Topic": "T", "Type": "X", "Namespace": namespace, "Key": key })
}

/// The events of a topic on the timeline.
pub fn history(server: &Agent, topic: &str) -> Result<Vec<Value>> {
    let target = format!("/v1/history?namespace=*&limit=1000&topic={topic}");
    let page = manage(server, "GET", &target, &Value::Null)?;
    let frames = page["Frames"].as_array().context("no frames")?;
    Ok(frames.iter().map(|it| it["Events"][0].clone()).collect())
}

pub fn wait_until(what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let started = Instant::now();
    while !condition()? {
        ensure!(started.elapsed() < TIMEOUT, "waited too long until {what}");
        sleep(Duration::from_millis(20));
    }
    Ok(())
}
