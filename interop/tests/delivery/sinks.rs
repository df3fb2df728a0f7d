//! Programs and files as sinks, added by `tidings webhook add`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_interop::{Agent, AgentOptions, restartable_address, tidings};

/// How long to wait, far longer than anything takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts an agent that may run `tee`, and write files in the returned folder.
pub fn start() -> Result<(Agent, TempDir)> {
    let folder = tempfile::tempdir()?;
    let path = folder.path();
    let config = format!(
        "[delivery]\nallow = [\"127.0.0.0/8\"]\nexec = [\"/usr/bin/tee\"]\nfiles = [{path:?}]\n"
    );
    let agent = Agent::start_with(AgentOptions {
        config,
        http: Some(restartable_address()),
        ..AgentOptions::default()
    })?;
    Ok((agent, folder))
}

/// Runs `tidings webhook add` and returns its output.
pub fn deliver(agent: &Agent, arguments: &[&str]) -> Result<String> {
    webhook(agent, &[&["add"], arguments].concat())
}

/// Runs `tidings webhook` and returns its output.
pub fn webhook(agent: &Agent, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(tidings()?);
    command
        .arg("webhook")
        .args(arguments)
        .env("TIDINGS_ADDR", agent.url());
    let output = command.output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Waits until the last error of a webhook contains `part`.
pub fn await_error(agent: &Agent, name: &str, part: &str) -> Result<()> {
    let has_error = |status: &Value| {
        let error = status["LastError"]["Error"].as_str();
        error.is_some_and(|error| error.contains(part))
    };
    let found = await_status(agent, name, has_error).map(drop);
    found.with_context(|| format!("no error contains {part:?}"))
}

/// Waits until the delivery status of a webhook fulfils a condition, and returns it.
pub fn await_status(agent: &Agent, name: &str, is_met: impl Fn(&Value) -> bool) -> Result<Value> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let answer = agent.get_json("/v1/deliveries")?;
        let mut all = answer["Deliveries"].as_array().into_iter().flatten();
        if let Some(status) = all.find(|it| it["Name"] == name && is_met(it)) {
            return Ok(status.clone());
        }
        ensure!(Instant::now() < deadline, "waited for {name}: {answer}");
        sleep(Duration::from_millis(20));
    }
}

/// The numbers of the events in a file.
fn numbers(path: &Path) -> Vec<u64> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let number = |line: &str| serde_json::from_str::<Value>(line).ok()?["Payload"]["n"].as_u64();
    text.lines().filter_map(number).collect()
}

#[test]
fn file_and_exec_sinks_get_all_events_if_allowed() -> Result<()> {
    let (mut agent, folder) = start()?;
    let file = folder.path().join("events.ndjson");
    let out = folder.path().join("out");
    deliver(
        &agent,
        &[
            &format!("file:{}", file.display()),
            "--name",
            "file",
            "--topic",
            "T",
        ],
    )?;
    let tee = format!("exec:/usr/bin/tee -a {}", out.display());
    deliver(&agent, &[&tee, "--name", "exec", "--topic", "T"])?;
    deliver(
        &agent,
        &[
            "exec:/usr/bin/touch /etc/evil",
            "--name",
            "evil",
            "--topic",
            "T",
        ],
    )?;
    let publish = |agent: &Agent, numbers: std::ops::Range<u64>| -> Result<()> {
        for number in numbers {
            agent.publish(&[
                json!({ "Topic": "T", "Type": "A", "Key": "k", "Payload": { "n": number } }),
            ])?;
        }
        Ok(())
    };
    publish(&agent, 0..50)?;
    agent.kill()?;
    agent.restart_in_place()?;
    agent.await_ready()?;
    publish(&agent, 50..100)?;
    let deadline = Instant::now() + TIMEOUT;
    for path in [&file, &out] {
        while numbers(path).last() != Some(&99) {
            ensure!(
                Instant::now() < deadline,
                "{}: {:?}",
                path.display(),
                numbers(path)
            );
            sleep(Duration::from_millis(20));
        }
        // Events whose delivery was not recorded before the kill are repeated.
        let mut all = numbers(path);
        all.sort_unstable();
        all.dedup();
        ensure!(all == (0..100).collect::<Vec<_>>(), "{all:?}");
    }
    await_error(&agent, "evil", "delivery.exec")?;
    Ok(())
}

#[test]
fn adding_a_forbidden_sink_prints_a_warning() -> Result<()> {
    let (agent, folder) = start()?;
    let file = format!("file:{}", folder.path().join("events").display());
    for (url, warning) in [
        ("exec:/usr/bin/touch /etc/evil", "delivery.exec"),
        ("file:/etc/events", "delivery.files"),
        ("http://10.9.9.9/", "10.9.9.9 is a private address"),
        ("nats://10.9.9.9/events", "delivery.allow"),
        ("kafka://127.0.0.1:1,10.9.9.9:1/events", "delivery.allow"),
        ("exec:/usr/bin/tee", ""),
        ("http://127.0.0.1:1/", ""),
        (&file, ""),
    ] {
        let output = deliver(&agent, &[url, "--name", "w", "--topic", "T"])?;
        ensure!(output.contains(warning), "{url}: {output}");
        ensure!(
            output.contains("warning: ") != warning.is_empty(),
            "{url}: {output}"
        );
        let changed = webhook(&agent, &["mod", "w", "--batch", "1", "--output", "json"])?;
        let changed: Value = serde_json::from_str(&changed)?;
        let found = changed["Warning"].as_str().unwrap_or_default();
        ensure!(
            found.contains(warning) && found.is_empty() == warning.is_empty(),
            "{changed}"
        );
        webhook(&agent, &["del", "w"])?;
    }
    Ok(())
}
