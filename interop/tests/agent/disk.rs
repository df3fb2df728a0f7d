//! Full disks and damaged files.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_interop::cluster::wait_for;
use tidings_interop::{
    Agent, AgentOptions, Response, Tmpfs, process, restartable_address, tidings,
};

fn event(number: usize) -> String {
    json!({ "Events": [{ "Topic": "Disk", "Type": "Written", "Key": number.to_string(),
                         "Id": format!("disk-{number}"), "Payload": { "Text": "x".repeat(4_000) } }] })
    .to_string()
}

fn publish(agent: &Agent, number: usize) -> Result<Response> {
    agent.request(
        "POST",
        "/v1/events",
        &[("Content-Type", "application/json")],
        event(number).as_bytes(),
    )
}

/// Publishes until the agent rejects an event. Returns the numbers of the acknowledged events, and the rejection.
fn publish_until_rejected(
    agent: &Agent,
    first: usize,
    most: usize,
) -> Result<(Vec<usize>, Response)> {
    let mut acknowledged = Vec::new();
    for number in first..first + most {
        let answer = publish(agent, number)?;
        if answer.status != 200 {
            return Ok((acknowledged, answer));
        }
        acknowledged.push(number);
    }
    anyhow::bail!("the agent accepted {most} events on a full disk")
}

/// Retries an event until the agent accepts it.
fn publish_when_possible(agent: &Agent, number: usize) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let answer = publish(agent, number)?;
        if answer.status == 200 {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "the disk has space again, but the agent answers: {}",
            answer.text()
        );
        thread::sleep(Duration::from_millis(100));
    }
}

/// The numbers of the events on the timeline, in order.
fn numbers(agent: &Agent, last: usize) -> Result<Vec<usize>> {
    let mut stream = agent.stream("/v1/event/stream?from=beginning")?;
    let mut numbers = Vec::new();
    while numbers.last() != Some(&last) {
        let frame: Value = stream.next_frame()?;
        let key = frame["Events"][0]["Key"]
            .as_str()
            .context("an event has no key")?;
        numbers.push(key.parse()?);
    }
    Ok(numbers)
}

#[test]
fn g2_agent_with_full_disk_rejects_new_events_and_keeps_old() -> Result<()> {
    let disk = Tmpfs::mount(256)?;
    let mut agent = Agent::start_with(AgentOptions {
        config: "[store]\nreserve_bytes = \"16MiB\"\n".into(),
        data_dir: Some(disk.path().join("data")),
        ..AgentOptions::default()
    })?;
    let mut acknowledged: Vec<usize> = (0..100).collect();
    for number in &acknowledged {
        assert_eq!(publish(&agent, *number)?.status, 200);
    }

    disk.fill(1 << 20)?;
    // The agent caches the free space briefly. A fast publisher could use up the rest meanwhile.
    wait_for("the agent to notice the full disk", || {
        let ready = agent.request("GET", "/v1/health/ready", &[], b"")?;
        Ok(ready.text().contains("the disk is full").then_some(()))
    })?;
    let (more, rejection) = publish_until_rejected(&agent, 100, 10_000)?;
    acknowledged.extend(more);
    assert_eq!(rejection.error_code()?, "disk_full", "{}", rejection.text());
    assert!(
        (500..600).contains(&rejection.status),
        "{}",
        rejection.status
    );

    // The agent still serves subscribers.
    let last = acknowledged
        .last()
        .copied()
        .context("nothing was acknowledged")?;
    assert_eq!(numbers(&agent, last)?, acknowledged);

    disk.free()?;
    publish_when_possible(&agent, 1_000_000)?;
    acknowledged.push(1_000_000);
    assert_eq!(numbers(&agent, 1_000_000)?, acknowledged);

    agent.kill()?;
    agent.restart()?;
    assert_eq!(numbers(&agent, 1_000_000)?, acknowledged);
    Ok(())
}

#[test]
fn agent_that_waits_for_space_uses_a_renewed_token() -> Result<()> {
    let (old, new) = ("old-0123456789abcdef", "new-0123456789abcdef");
    let disk = Tmpfs::mount(160)?;
    let mut agent = Agent::start_with(AgentOptions {
        config: "[store]\nreserve_bytes = \"16MiB\"\n".into(),
        data_dir: Some(disk.path().join("data")),
        http: Some(restartable_address()),
        token: Some(old.into()),
        ..AgentOptions::default()
    })?;
    agent.kill()?;
    disk.fill(0)?;
    agent.restart_in_place()?;
    let serving = "the disk is full: this agent serves";
    agent.await_log(serving, 1)?;
    agent.write_token(new)?;
    agent.await_log(serving, 2)?;
    for (token, status) in [(old, 403), (new, 200)] {
        let header = [("X-Nomad-Token", token)];
        let answer = tidings_interop::request(agent.address(), "GET", "/v1/state", &header, b"")?;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    Ok(())
}

#[test]
fn g2_agent_starts_on_a_full_disk_and_accepts_events_once_there_is_space() -> Result<()> {
    let disk = Tmpfs::mount(160)?;
    let mut agent = Agent::start_with(AgentOptions {
        config: "[store]\nreserve_bytes = \"16MiB\"\nsegment_bytes = \"1MiB\"\n".into(),
        data_dir: Some(disk.path().join("data")),
        http: Some(restartable_address()),
        ..AgentOptions::default()
    })?;
    let mut acknowledged: Vec<usize> = (0..1_000).collect();
    for number in &acknowledged {
        assert_eq!(publish(&agent, *number)?.status, 200);
    }
    agent.kill()?;
    disk.fill(0)?;
    agent.restart_in_place()?;
    assert_eq!(numbers(&agent, 999)?, acknowledged);
    let rejection = publish(&agent, 1_000)?;
    assert_eq!(rejection.error_code()?, "disk_full", "{}", rejection.text());
    let ready = agent.request("GET", "/v1/health/ready", &[], b"")?;
    assert_eq!(ready.status, 503);
    assert!(
        ready.text().contains("the disk is full"),
        "{}",
        ready.text()
    );

    disk.free()?;
    let deadline = Instant::now() + Duration::from_secs(60);
    // The agent closes its port for a moment.
    while !publish(&agent, 1_000).is_ok_and(|answer| answer.status == 200) {
        ensure!(
            Instant::now() < deadline,
            "the agent accepts no events\n{}",
            agent.log_tail()
        );
        thread::sleep(Duration::from_millis(100));
    }
    acknowledged.push(1_000);
    assert_eq!(numbers(&agent, 1_000)?, acknowledged);
    Ok(())
}

#[test]
fn shorter_retention_frees_space_on_a_full_disk() -> Result<()> {
    let disk = Tmpfs::mount(96)?;
    let config = "[store]\nreserve_bytes = \"16MiB\"\nsegment_bytes = \"1MiB\"\n";
    let agent = Agent::start_with(AgentOptions {
        config: config.into(),
        data_dir: Some(disk.path().join("data")),
        ..AgentOptions::default()
    })?;
    // The disk contains only the agent's own data.
    let (acknowledged, rejection) = publish_until_rejected(&agent, 0, 100_000)?;
    assert_eq!(rejection.error_code()?, "disk_full", "{}", rejection.text());
    agent.reload(&format!("{config}[retention]\nframes = 1000\n"))?;
    agent.await_log("a shorter retention is pending", 1)?;
    let id = &agent.get_json("/v1/retention")?["Pending"]["Id"];
    let confirmed = agent.request("POST", &format!("/v1/retention/{id}/confirm"), &[], b"")?;
    assert_eq!(confirmed.status, 200, "{}", confirmed.text());
    publish_when_possible(&agent, 1_000_000)?;
    let found = numbers(&agent, 1_000_000)?;
    ensure!(
        found.len() < acknowledged.len(),
        "all {} frames are still on the timeline",
        found.len()
    );
    Ok(())
}

#[test]
fn g2_disk_that_fills_during_writes_loses_no_acknowledged_event() -> Result<()> {
    let disk = Tmpfs::mount(256)?;
    let mut agent = Agent::start_with(AgentOptions {
        config: "[store]\nreserve_bytes = \"16MiB\"\n".into(),
        data_dir: Some(disk.path().join("data")),
        ..AgentOptions::default()
    })?;
    // Acknowledge at least one event before the disk begins to fill up.
    assert_eq!(publish(&agent, 0)?.status, 200);
    let mut acknowledged = thread::scope(|scope| -> Result<Vec<usize>> {
        let publishing = scope.spawn(|| {
            let mut acknowledged = vec![0];
            for number in 1..1_000_000 {
                match publish(&agent, number) {
                    Ok(answer) if answer.status == 200 => acknowledged.push(number),
                    // The agent has rejected the event or exited. Only acknowledged events count.
                    Ok(_) | Err(_) => break,
                }
            }
            acknowledged
        });
        // Another program takes all free space while the agent writes.
        while !publishing.is_finished() {
            disk.fill(0)?;
        }
        publishing
            .join()
            .map_err(|_| anyhow::anyhow!("the publisher panicked"))
    })?;
    disk.free()?;
    agent.kill()?;
    agent.restart()?;
    publish_when_possible(&agent, 1_000_000)?;
    acknowledged.push(1_000_000);
    let found = numbers(&agent, 1_000_000)?;
    // One more event may be on the timeline: the last one, whose publisher got no response.
    let lost: Vec<_> = acknowledged
        .iter()
        .filter(|number| !found.contains(number))
        .collect();
    ensure!(lost.is_empty(), "acknowledged events are lost: {lost:?}");
    ensure!(
        found.is_sorted_by(|a, b| a < b),
        "events are out of order or repeated: {found:?}"
    );
    Ok(())
}

/// Paths of the history segments, oldest first.
fn segments(data_dir: &Path) -> Result<Vec<PathBuf>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(data_dir.join("history"))? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "ndjson")
        {
            segments.push(path);
        }
    }
    segments.sort();
    Ok(segments)
}

/// Flips a bit in the middle of a file. Returns its offset.
fn flip_bit(path: &Path) -> Result<u64> {
    let file = File::options().read(true).write(true).open(path)?;
    let offset = file.metadata()?.len() / 2;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    byte[0] ^= 0x04;
    file.write_all_at(&byte, offset)?;
    Ok(offset)
}

/// Runs `tidings verify`. Returns whether it succeeded, and its output.
fn verify(data_dir: &Path) -> Result<(bool, String)> {
    let output = process::output(
        Command::new(tidings()?)
            .args(["verify", "--data-dir"])
            .arg(data_dir),
    )?;
    let text = [output.stdout, output.stderr].concat();
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    ))
}

/// Whether a message contains a number that is close to this offset.
fn names_offset_near(message: &str, offset: u64) -> bool {
    /// An event has about 4,000 bytes, and the message names the beginning of its line.
    const DISTANCE_MAX: u64 = 5_000;
    let numbers = message.split(|c: char| !c.is_ascii_digit());
    numbers
        .filter_map(|number| number.parse::<u64>().ok())
        .any(|number| number.abs_diff(offset) <= DISTANCE_MAX)
}

/// Damages the first or last segment of a stopped agent. `tidings verify` and the agent must report where.
fn check_damaged_segment(config: &str, is_first: bool) -> Result<()> {
    let mut agent = Agent::start_with(AgentOptions {
        config: config.into(),
        ..AgentOptions::default()
    })?;
    for number in 0..1_200 {
        assert_eq!(publish(&agent, number)?.status, 200);
    }
    agent.stop()?;
    let (is_valid, output) = verify(agent.data_dir())?;
    ensure!(is_valid, "verify reports a fault in valid files: {output}");

    let segments = segments(agent.data_dir())?;
    let damaged = if is_first {
        segments.first()
    } else {
        segments.last()
    };
    let damaged = damaged.context("there is no segment")?;
    let name = damaged
        .file_name()
        .and_then(|name| name.to_str())
        .context("a segment has no name")?;
    let offset = flip_bit(damaged)?;

    let (is_valid, output) = verify(agent.data_dir())?;
    ensure!(!is_valid, "verify does not detect the flipped bit");
    let log = agent.restart_expecting_failure()?;
    ensure!(
        log.contains("tidings verify"),
        "the log does not suggest a command: {log}"
    );
    for message in [output, log] {
        ensure!(
            message.contains(name) && names_offset_near(&message, offset),
            "the message does not name {name} and an offset near {offset}: {message}"
        );
    }
    Ok(())
}

#[test]
fn agent_with_damaged_newest_segment_does_not_start() -> Result<()> {
    check_damaged_segment("", false)
}

#[test]
fn agent_with_damaged_sealed_segment_does_not_start() -> Result<()> {
    check_damaged_segment(
        "[store]\nsegment_bytes = \"1MiB\"\nverify_on_start = \"all\"\n",
        true,
    )
}
