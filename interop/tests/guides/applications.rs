//! The example program of the documentation, with an application's own secret.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_interop::{Agent, AgentOptions, Stream, path_from_env, process, tidings};

use crate::teams::support::rare_heartbeats;

const TOKEN: &str = "the-token-of-all-agents";

const PROGRAM: &str = include_str!("../../../examples/signed-requests.py");

/// Time limit for the end of a removed application's stream. It is far shorter than the stream's heartbeat interval.
const REVOKED_WITHIN: Duration = Duration::from_secs(60);

/// Runs `tidings app` for this agent.
fn app(agent: &Agent, arguments: &[&str]) -> Result<Value> {
    let arguments = [&["app"], arguments, &["--output", "json"]].concat();
    Ok(serde_json::from_str(&run(agent, &arguments)?)?)
}

/// Runs `tidings` with the agents' token, and returns its output.
fn run(agent: &Agent, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(tidings()?);
    command.args(arguments);
    command
        .env("TIDINGS_ADDR", agent.url())
        .env("TIDINGS_TOKEN", TOKEN);
    let done = process::output(&mut command)?;
    ensure!(
        done.status.success(),
        "{}",
        String::from_utf8_lossy(&done.stderr)
    );
    Ok(String::from_utf8(done.stdout)?)
}

/// Runs the documented program. Returns whether it succeeded, and its output.
fn run_documented(agent: &Agent, secret: &str) -> Result<(bool, String)> {
    run_python(agent, secret, PROGRAM)
}

/// Follows events as the documented application does.
fn follow(agent: &Agent, secret: &str, query: &str) -> Result<Stream> {
    let (functions, _) = PROGRAM
        .split_once("\nevent = ")
        .context("the program publishes no event")?;
    let sign = format!("{functions}\nprint(authorization('GET', '/v1/event/stream', '{query}'))");
    let (succeeded, authorization) = run_python(agent, secret, &sign)?;
    ensure!(succeeded, "{authorization}");
    let headers = [("Authorization", authorization.trim())];
    Stream::open(
        agent.address(),
        &format!("/v1/event/stream?{query}"),
        &headers,
    )
}

fn run_python(agent: &Agent, secret: &str, program: &str) -> Result<(bool, String)> {
    let mut command = Command::new(path_from_env("TIDINGS_PYTHON")?);
    command.args(["-c", program]);
    command
        .env("SERVER", agent.address().to_string())
        .env("SECRET", secret);
    let done = process::output(&mut command)?;
    let output = [done.stdout, done.stderr].concat();
    Ok((done.status.success(), String::from_utf8(output)?))
}

/// A server, and a relay, which asks the server whether a token is valid.
fn start_agents() -> Result<[Agent; 2]> {
    let start = |config: String| {
        Agent::start_with(rare_heartbeats(AgentOptions {
            config,
            token: Some(TOKEN.to_owned()),
            ..AgentOptions::default()
        }))
    };
    let server = start(String::new())?;
    let relay = start(format!("[relay]\nservers = [\"{}\"]\n", server.address()))?;
    Ok([server, relay])
}

#[test]
fn documented_application_publishes_and_subscribes_with_its_own_secret() -> Result<()> {
    let [server, relay] = start_agents()?;
    let added = app(&server, &["add", "dashboard", "--role", "write"])?;
    let secret = added["Secret"]
        .as_str()
        .context("the response has no secret")?;
    for agent in [&server, &relay] {
        let (succeeded, output) = run_documented(agent, secret)?;
        ensure!(succeeded, "{output}");
        assert!(output.contains("DeployDone"), "{output}");
    }

    app(&relay, &["add", "dashboard", "--role", "read"])?;
    for agent in [&server, &relay] {
        let (_, output) = run_documented(agent, secret)?;
        assert!(output.contains("application_refused"), "{output}");
        let (_, output) = run_documented(agent, &secret.to_lowercase())?;
        assert!(output.contains("permission_denied"), "{output}");
    }
    app(&server, &["del", "dashboard"])?;
    let (_, output) = run_documented(&server, secret)?;
    assert!(output.contains("permission_denied"), "{output}");
    assert_eq!(
        app(&server, &["list"])?["Applications"],
        Value::Array(Vec::new())
    );
    Ok(())
}

#[test]
fn application_sees_what_its_policies_permit_until_it_is_removed() -> Result<()> {
    let agents = start_agents()?;
    let [server, _] = &agents;
    run(server, &["policy", "put", "team-a", "--allow", "a=read"])?;
    let added = app(server, &["add", "dashboard", "--policy", "team-a"])?;
    let secret = added["Secret"]
        .as_str()
        .context("the response has no secret")?;
    for (namespace, key) in [("b", "hidden"), ("a", "visible")] {
        run(
            server,
            &["--namespace", namespace, "publish", "T", "X", "--key", key],
        )?;
    }
    let follow_all = |secret| {
        let streams = agents.iter().map(|agent| {
            let mut stream = follow(agent, secret, "from=beginning&namespace=*")?;
            let frame: Value = stream.next_frame()?;
            assert_eq!(frame["Events"][0]["Key"], "visible", "{frame}");
            Ok(stream)
        });
        streams.collect::<Result<Vec<Stream>>>()
    };
    let streams = follow_all(secret)?;
    let new_secret = "a new secret of more than thirty-two bytes";
    let change = format!(r#"{{"Secret":"{new_secret}"}}"#);
    let headers = [("X-Nomad-Token", TOKEN)];
    let path = "/v1/apps/dashboard";
    tidings_interop::request(server.address(), "PUT", path, &headers, change.as_bytes())?.json()?;
    await_end(streams)?;
    let streams = follow_all(new_secret)?;
    app(server, &["del", "dashboard"])?;
    await_end(streams)
}

/// Checks that the streams end before their next heartbeat.
fn await_end(streams: Vec<Stream>) -> Result<()> {
    let removed = Instant::now();
    for mut stream in streams {
        while stream.next_chunk()?.is_some() {
            ensure!(removed.elapsed() < REVOKED_WITHIN, "the stream continues");
        }
    }
    Ok(())
}
