//! The client libraries in `sdk/`: their own tests and those that they share, with the real agent.

mod drivers;
mod failover;
mod proxy;
pub mod script;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_interop::cluster::{Cluster, ClusterOptions};
use tidings_interop::{RunningProgram, path_from_env, process, tidings};

/// Number of events between two kills.
const EVENTS_PER_STEP: usize = 5;

fn sdk(language: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../sdk")
        .join(language)
}

/// Runs a program that starts agents itself. Returns its standard error.
fn run(command: &mut Command) -> Result<String> {
    let output = command
        .env("TIDINGS_BIN", tidings()?)
        .output()
        .with_context(|| format!("cannot run {command:?}"))?;
    ensure!(
        output.status.success(),
        "{}\n{}\n{}\nfrom {command:?}",
        output.status,
        String::from_utf8_lossy(&output.stderr),
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}

/// The tests run plain, and with the sanitizers for memory and threads.
#[test]
fn c_library_passes_its_tests() -> Result<()> {
    let build = tempfile::tempdir()?;
    let build = format!("BUILD={}", build.path().display());
    run(Command::new(path_from_env("TIDINGS_MAKE")?)
        .arg("-C")
        .arg(sdk("c"))
        .args([&build, "all", "test"]))?;
    Ok(())
}

/// Python warns about sockets that were not closed.
/// They include questions about the past with a team's token, through a relay, and to older agents.
#[test]
fn python_package_passes_its_tests() -> Result<()> {
    let stderr = run(Command::new(path_from_env("TIDINGS_PYTHON")?)
        .args(["-B", "-X", "dev", "-m", "unittest", "discover", "-s"])
        .arg(sdk("python").join("tests")))?;
    ensure!(!stderr.contains("ResourceWarning"), "{stderr}");
    Ok(())
}

/// The tests run with the race detector.
/// They include questions about the past with a team's token, through a relay, and to older agents.
#[test]
fn go_module_passes_its_tests() -> Result<()> {
    run(Command::new(path_from_env("TIDINGS_GO")?)
        .args(["test", "-race", "-count=1", "./..."])
        .current_dir(sdk("go")))?;
    Ok(())
}

/// The tests need the packages of `web/`, which `cargo xtask interop` installs.
/// They include TLS, and questions about the past.
#[test]
fn typescript_package_passes_its_tests() -> Result<()> {
    run(Command::new(path_from_env("TIDINGS_NODE")?)
        .args(["--test", "--test-force-exit"])
        .args(["client", "past", "package"].map(|name| format!("test/{name}.test.js")))
        .current_dir(sdk("typescript")))?;
    Ok(())
}

/// Starts a subscriber that prints frames, with these servers only.
fn subscriber(command: &mut Command, addresses: &str) -> Result<RunningProgram> {
    RunningProgram::start(command.env("TIDINGS_ADDR", addresses))
}

/// Reads printed frames up to the event with the key `last`. Returns all keys.
fn keys_up_to(subscriber: &mut RunningProgram, last: usize) -> Result<Vec<usize>> {
    let mut keys = Vec::new();
    while keys.last() != Some(&last) {
        let line = subscriber.next_line_within(process::PROGRAM_TIMEOUT)?;
        let frame: Value = serde_json::from_str(&line.context("no further frame arrived")?)?;
        for event in frame["Events"].as_array().context("no events")? {
            keys.push(event["Key"].as_str().context("no key")?.parse()?);
        }
    }
    Ok(keys)
}

/// Every server is killed once, so each subscriber must switch to another one.
#[test]
fn subscribers_of_every_library_continue_at_another_server() -> Result<()> {
    let build = tempfile::tempdir()?;
    let follow = build.path().join("follow");
    run(Command::new(path_from_env("TIDINGS_GO")?)
        .args(["build", "-o"])
        .arg(&follow)
        .arg("./examples/follow")
        .current_dir(sdk("go")))?;
    let mut cluster = Cluster::start(ClusterOptions {
        relays: 0,
        ..ClusterOptions::default()
    })?;
    let addresses = cluster.server_addresses();
    let addresses: Vec<String> = addresses.iter().map(|it| format!("http://{it}")).collect();
    let addresses = addresses.join(",");
    let python = sdk("python");
    let mut subscribers = [
        subscriber(
            Command::new(path_from_env("TIDINGS_PYTHON")?)
                .args(["-B".as_ref(), python.join("examples/follow.py").as_os_str()])
                .env("PYTHONPATH", python.join("src"))
                .arg("Test"),
            &addresses,
        )?,
        subscriber(Command::new(&follow).arg("Test"), &addresses)?,
        subscriber(
            Command::new(path_from_env("TIDINGS_NODE")?)
                .arg(sdk("typescript").join("examples/follow.js"))
                .arg("Test"),
            &addresses,
        )?,
        subscriber(
            Command::new(tidings()?)
                .args(["stream", "--topic", "Test", "--from", "beginning"])
                .args(["--output", "json"]),
            &addresses,
        )?,
    ];

    let mut published = 0;
    let mut publish_and_compare = || -> Result<()> {
        let keys = published + 1..published + 1 + EVENTS_PER_STEP;
        for key in keys.clone() {
            run(Command::new(tidings()?)
                .args(["publish", "Test", "Told", "--key", &key.to_string()])
                .env("TIDINGS_ADDR", &addresses))?;
        }
        published += EVENTS_PER_STEP;
        for subscriber in &mut subscribers {
            let received = keys_up_to(subscriber, published)?;
            ensure!(
                received.iter().copied().eq(keys.clone()),
                "received {received:?} instead of {keys:?}"
            );
        }
        Ok(())
    };
    publish_and_compare()?;
    for server in 0..cluster.servers.len() {
        cluster.servers[server].kill()?;
        publish_and_compare()?;
        cluster.servers[server].restart_in_place()?;
        cluster.servers[server].await_ready()?;
    }
    Ok(())
}
