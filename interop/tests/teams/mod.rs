//! Two teams share one server, also through a relay: neither sees nor changes the other's events.

mod audit;
mod ids;
mod nomad_programs;
mod publishers;
mod relay_answers;
mod replaced_server;
mod revocation;
pub mod support;
mod topic_handlers;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_interop::{Agent, AgentOptions, GoClient, Stream, process, request, tidings};

use support::{TOKEN, rare_heartbeats};

/// Time limit for the end of a revoked token's stream. It is far shorter than the stream's heartbeat interval.
const REVOKED_WITHIN: Duration = Duration::from_secs(60);

/// Runs `tidings` with a token, and returns whether it succeeded, and its output.
fn run(agent: &Agent, token: &str, arguments: &[&str]) -> Result<(bool, String)> {
    let mut command = Command::new(tidings()?);
    command.args(arguments);
    command
        .env("TIDINGS_ADDR", agent.url())
        .env("TIDINGS_TOKEN", token);
    let done = process::output(&mut command)?;
    let output = [done.stdout, done.stderr].concat();
    Ok((done.status.success(), String::from_utf8(output)?))
}

/// Creates a token for a policy.
fn create_token(server: &Agent, policy: &str) -> Result<Value> {
    let arguments = ["token", "create", "--policy", policy, "--output", "json"];
    let (succeeded, output) = run(server, TOKEN, &arguments)?;
    ensure!(succeeded, "{output}");
    Ok(serde_json::from_str(&output)?)
}

fn secret(token: &Value) -> Result<&str> {
    token["Secret"].as_str().context("no secret")
}

#[test]
fn teams_are_separated_on_a_server_and_behind_a_relay() -> Result<()> {
    let server = Agent::start_with(rare_heartbeats(AgentOptions {
        token: Some(TOKEN.to_owned()),
        ..AgentOptions::default()
    }))?;
    for team in ["a", "b"] {
        let allow = format!("{team}=read,publish");
        let (succeeded, output) = run(&server, TOKEN, &["policy", "put", team, "--allow", &allow])?;
        ensure!(succeeded, "{output}");
    }
    let (a, b) = (create_token(&server, "a")?, create_token(&server, "b")?);
    let of_agent = create_token(&server, "agent")?;
    let relay = Agent::start_with(rare_heartbeats(AgentOptions {
        config: format!(
            "[relay]\nservers = [\"{}\"]\nanswer_within = \"60s\"\n",
            server.address()
        ),
        token: Some(secret(&of_agent)?.to_owned()),
        ..AgentOptions::default()
    }))?;
    for (agent, key) in [(&server, "direct"), (&relay, "relayed")] {
        for (namespace, is_permitted) in [("a", true), ("b", false)] {
            let publish = ["--namespace", namespace, "publish", "T", "X", "--key", key];
            let (succeeded, output) = run(agent, secret(&a)?, &publish)?;
            assert_eq!(succeeded, is_permitted, "{key} {namespace}: {output}");
        }
    }
    for agent in [&server, &relay] {
        let stream = |token: &Value| {
            let headers = [("X-Nomad-Token", secret(token)?)];
            let target = "/v1/event/stream?namespace=*&from=beginning&progress=true&heartbeat=1s";
            Stream::open(agent.address(), target, &headers)
        };
        let mut of_a = stream(&a)?;
        for key in ["direct", "relayed"] {
            assert_eq!(next_event(&mut of_a)?["Key"], key);
        }
        // The other team's stream reaches the newest event without having shown one.
        let mut of_b = stream(&b)?;
        loop {
            let line: Value = of_b.next_frame()?;
            let events = line["Events"].as_array().map_or(0, Vec::len);
            assert_eq!(events, 0, "{line}");
            if line["Index"].as_u64() >= Some(2) {
                break;
            }
        }
    }

    // Nomad's own client follows what its token permits.
    let environment = [("NOMAD_TOKEN", secret(&a)?), ("NOMAD_NAMESPACE", "a")];
    let flags = ["-count", "1", "dump"];
    let lines = GoClient::start(&server, &environment, &flags)?
        .finish()?
        .success()?;
    assert_eq!(serde_json::from_str::<Value>(&lines[0])?["Key"], "direct");

    // Changes need more than the agent's token, although the relay forwards the request.
    let webhook = json!({ "Url": "http://127.0.0.1:1/", "Paused": true }).to_string();
    for (agent, token) in [
        (&server, secret(&a)?),
        (&relay, secret(&a)?),
        (&relay, secret(&of_agent)?),
    ] {
        let headers = [
            ("X-Nomad-Token", token),
            ("Content-Type", "application/json"),
        ];
        let put = request(
            agent.address(),
            "PUT",
            "/v1/webhooks/w",
            &headers,
            webhook.as_bytes(),
        )?;
        assert_eq!(put.status, 403, "{}", put.text());
    }

    let accessor = a["Accessor"].as_str().context("no accessor ID")?;
    let mut streams = Vec::new();
    for agent in [&server, &relay] {
        let headers = [("X-Nomad-Token", secret(&a)?)];
        streams.push(Stream::open(
            agent.address(),
            "/v1/event/stream?namespace=a",
            &headers,
        )?);
    }
    let (succeeded, output) = run(&server, TOKEN, &["token", "revoke", accessor])?;
    ensure!(succeeded, "{output}");
    let revoked = Instant::now();
    for mut stream in streams {
        while stream.next_chunk()?.is_some() {
            ensure!(revoked.elapsed() < REVOKED_WITHIN, "the stream continues");
        }
    }
    Ok(())
}

/// Skips heartbeats and progress.
fn next_event(stream: &mut Stream) -> Result<Value> {
    loop {
        let frame = stream.next_frame()?;
        if let Some(event) = frame["Events"].get(0) {
            return Ok(event.clone());
        }
    }
}
