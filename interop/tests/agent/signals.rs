//! How the real agent reacts to signals.

use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use tidings_interop::{Agent, AgentOptions, connect, request, require_root, tidings};

const RELOADED: &str = "the configuration was reloaded";
const NOT_RELOADED: &str = "the configuration was not reloaded";

fn serves_streams(agent: &Agent) -> Result<bool> {
    // An agent that serves streams rejects this parameter with 400.
    let answer = agent.request("GET", "/v1/event/stream?from=nowhere", &[], b"")?;
    Ok(answer.status != 500)
}

fn await_streams(agent: &Agent, wanted: bool) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(60);
    while serves_streams(agent)? != wanted {
        ensure!(
            Instant::now() < deadline,
            "serves_streams() does not become {wanted}"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

#[test]
fn sighup_reloads_the_configuration() -> Result<()> {
    let mut agent = Agent::start()?;
    ensure!(serves_streams(&agent)?, "streams are off");
    agent.reload("[stream]\nenabled = false\n")?;
    agent.await_log(RELOADED, 1)?;
    await_streams(&agent, false)?;

    // An invalid file changes nothing, and the log names the position of the error.
    agent.reload("[stream]\nenabled = true\nbacklog_frames = \"many\"\n")?;
    agent.await_log(NOT_RELOADED, 1)?;
    agent.await_log("test.toml:3:", 1)?;
    ensure!(!serves_streams(&agent)?, "part of an invalid file was used");

    // This reload raises the log level, so it does not log itself.
    agent.reload("[log]\nlevel = \"warn\"\n[stream]\nenabled = true\n")?;
    await_streams(&agent, true)?;
    agent.reload("[log]\nlevel = \"info\"\n")?;
    agent.await_log(RELOADED, 2)?;
    let logged = agent.log().matches(RELOADED).count();
    ensure!(
        logged == 2,
        "the log has {logged} reloads, although the level was warn for one of three"
    );

    agent.publish(&[json!({ "Topic": "T", "Type": "t" })])?;
    agent.stop()
}

#[test]
fn sighup_applies_a_new_token_without_other_changes() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        token: Some("the-first-token-0123456789".into()),
        ..AgentOptions::default()
    })?;
    let status = |token| -> Result<u16> {
        let header = [("X-Nomad-Token", token)];
        let answer = tidings_interop::request(agent.address(), "GET", "/v1/status", &header, b"")?;
        Ok(answer.status)
    };
    assert_eq!(status("the-second-token-0123456789")?, 403);
    agent.write_token("the-second-token-0123456789")?;
    agent.signal(Signal::HUP)?;
    agent.await_log(RELOADED, 1)?;
    let deadline = Instant::now() + Duration::from_secs(60);
    while status("the-second-token-0123456789")? != 200 {
        ensure!(Instant::now() < deadline, "the new token is rejected");
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(status("the-first-token-0123456789")?, 403);
    Ok(())
}

#[test]
fn second_interrupt_ends_the_agent_immediately() -> Result<()> {
    let mut agent = Agent::start_with(AgentOptions {
        config: "[http]\nshutdown_grace = \"5m\"\n".into(),
        ..AgentOptions::default()
    })?;
    // This request never ends, so a shutdown waits for it, longer than `await_exit` does.
    let mut unfinished = connect(agent.address())?;
    unfinished.write_all(
        b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{",
    )?;
    // When the agent answers this request, it has also accepted the previous connection.
    agent.get_json("/v1/status")?;
    agent.signal(Signal::INT)?;
    agent.await_log("a second signal ends the process immediately", 1)?;
    agent.signal(Signal::INT)?;
    let status = agent.await_exit()?;
    assert_eq!(status.code(), Some(130), "{status}");
    Ok(())
}

/// Kills a process when the test ends.
struct KillOnDrop(std::process::Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn await_value<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> Result<T> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(found) = find() {
            return Ok(found);
        }
        ensure!(Instant::now() < deadline, "waited too long for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// The children of a process, zombies included.
fn children(parent: u32) -> Vec<u32> {
    let is_child = |pid: &u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
        status.is_ok_and(|status| status.contains(&format!("\nPPid:\t{parent}\n")))
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(is_child).collect()
}

#[test]
fn agent_as_process_1_reaps_orphans_and_keeps_exit_codes_of_handlers() -> Result<()> {
    require_root()?;
    let folder = tempfile::tempdir()?;
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap_or_default();
    let log = std::fs::File::create(folder.path().join("log"))?;
    // The orphan keeps the handler's output open, and outlives it by more than one round of reaping.
    let handler = "user=(sleep 1.5; echo ended >> orphans) & exit 7";
    let mut command = Command::new("unshare");
    command
        .args(["--pid", "--fork", "--kill-child"])
        .arg(tidings()?)
        .args(["agent", "--data-dir", "data", "--http", "127.0.0.1:0"])
        .args(["--gossip", "127.0.0.1:0", "--serf-rpc", "off"])
        .args(["--event-handler", handler])
        .current_dir(folder.path())
        .stdout(log.try_clone()?)
        .stderr(log);
    let mut unshare = KillOnDrop(command.spawn()?);
    let listening: serde_json::Value = await_value("the agent", || {
        serde_json::from_str(&read("data/listening.json")).ok()
    })?;
    assert_eq!(listening["pid"], 1);
    let agent = *children(unshare.0.id()).first().context("no agent")?;
    let address = listening["http"].as_str().context("no address")?.parse()?;
    for name in ["a", "b"] {
        let fired = request(address, "PUT", &format!("/v1/event/fire/{name}"), &[], b"")?;
        assert_eq!(fired.status, 200, "{}", fired.text());
    }
    await_value("the orphans", || {
        (read("orphans").lines().count() == 2).then_some(())
    })?;
    await_value("no zombies", || children(agent).is_empty().then_some(()))?;
    let failure = await_value("the handler's failure", || {
        let log = read("log");
        let line = log.lines().find(|line| line.contains("Error invoking"))?;
        Some(line.to_owned())
    })?;
    assert!(failure.contains("status 7"), "{failure}");

    let agent = rustix::process::Pid::from_raw(i32::try_from(agent)?).context("no process")?;
    rustix::process::kill_process(agent, Signal::TERM)?;
    assert!(tidings_interop::process::wait(&mut unshare.0)?.success());
    Ok(())
}
