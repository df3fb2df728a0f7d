//! The official Go client, github.com/hashicorp/nomad/api, unmodified.
//!
//! Its tests with recorded events are in `recorded_traffic.rs`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tidings_interop::{Agent, AgentOptions, GoClient};

/// Maximum time to subscribe to an idle stream. The second heartbeat comes after five minutes.
const SUBSCRIBED_MAX: Duration = Duration::from_secs(60);

fn event(topic: &str, key: &str) -> Value {
    json!({ "Topic": topic, "Type": "Changed", "Key": key, "Namespace": "default",
            "FilterKeys": ["also-".to_owned() + key], "Payload": { topic: { "ID": key } } })
}

fn keys(lines: &[String]) -> Result<Vec<String>> {
    lines
        .iter()
        .map(|line| {
            let event: Value = serde_json::from_str(line)?;
            event["Key"]
                .as_str()
                .map(str::to_owned)
                .context("an event has no key")
        })
        .collect()
}

#[test]
fn go_client_follows_topics_and_keys() -> Result<()> {
    let agent = Agent::start()?;
    for (topic, key) in [
        ("Job", "web"),
        ("Job", "db"),
        ("Node", "n1"),
        ("Job", "cache"),
    ] {
        agent.publish(&[event(topic, key)])?;
    }
    let flags = [
        "-topic",
        "Job:web",
        "-topic",
        "Job:also-cache",
        "-topic",
        "Node",
        "-count",
        "3",
        "dump",
    ];
    let lines = GoClient::start(&agent, &[], &flags)?.finish()?.success()?;
    assert_eq!(keys(&lines)?, ["web", "n1", "cache"]);
    Ok(())
}

/// `Stream()` returns without waiting for an event.
#[test]
fn go_client_subscribes_immediately_to_an_idle_stream() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        config: "[stream]\nheartbeat = \"5m\"\n".into(),
        ..AgentOptions::default()
    })?;
    let started = Instant::now();
    let mut follower = GoClient::start(&agent, &[], &["-count", "2", "dump"])?;
    // The client requests gzip, and its `Stream()` returns only after the first bytes.
    follower.await_stderr_line("subscribed")?;
    let waited = started.elapsed();
    assert!(
        waited < SUBSCRIBED_MAX,
        "it took {waited:?}: the agent did not send the first heartbeat immediately"
    );
    agent.publish(&[event("Job", "a")])?;
    agent.publish(&[event("Job", "b")])?;
    assert_eq!(keys(&follower.finish()?.success()?)?, ["a", "b"]);
    Ok(())
}

#[test]
fn go_client_resumes_at_an_index() -> Result<()> {
    let agent = Agent::start()?;
    agent.publish(&[event("Job", "a")])?;
    let index = agent.publish(&[event("Job", "b")])?;
    agent.publish(&[event("Job", "c")])?;
    let flags = ["-index", &index.to_string(), "-count", "2", "dump"];
    assert_eq!(
        keys(&GoClient::start(&agent, &[], &flags)?.finish()?.success()?)?,
        ["b", "c"]
    );
    Ok(())
}

#[test]
fn go_client_reports_why_it_was_rejected() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        token: Some("a-long-enough-right-token-0123456789".into()),
        ..AgentOptions::default()
    })?;
    let wrong = GoClient::start(
        &agent,
        &[("NOMAD_TOKEN", "wrong")],
        &["-count", "1", "dump"],
    )?
    .finish()?;
    assert!(!wrong.succeeded);
    assert!(
        wrong.stderr.contains("403 (Permission denied)"),
        "{}",
        wrong.stderr
    );

    let right = [("NOMAD_TOKEN", "a-long-enough-right-token-0123456789")];
    let bad = GoClient::start(&agent, &right, &["-topic", "Job:b:c", "dump"])?.finish()?;
    assert!(!bad.succeeded);
    assert!(
        bad.stderr.contains("Invalid key value pair"),
        "{}",
        bad.stderr
    );
    Ok(())
}

#[test]
fn go_client_sees_a_clean_end_when_the_agent_stops() -> Result<()> {
    let mut agent = Agent::start()?;
    let mut follower = GoClient::start(&agent, &[], &["dump"])?;
    follower.await_stderr_line("subscribed")?;
    agent.stop()?;
    let end = follower.finish()?;
    assert!(!end.succeeded);
    assert_eq!(
        end.stderr.trim(),
        "EOF",
        "the response must end with a complete last chunk"
    );
    Ok(())
}
