//! Programs written for Nomad's event stream, with the address of an agent that follows Nomad.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_interop::{Agent, AgentOptions, GoClient, PythonClient, recorded_frames, tidings};

use crate::simulated_nomad::Nomad;

/// How long the agent may take to record all events.
const FOLLOWED_MAX: Duration = Duration::from_secs(60);

/// Size of a job that is larger than any transaction of a client.
const LARGE_JOB_BYTES: usize = 9 << 20;

/// An agent that follows a scripted Nomad with recorded events.
struct FollowedNomad {
    agent: Agent,
    /// ID and status of each recorded deployment.
    deployments: Vec<String>,
    _nomad: Nomad,
    _runtime: tokio::runtime::Runtime,
}

impl FollowedNomad {
    fn start() -> Result<FollowedNomad> {
        let runtime = tokio::runtime::Runtime::new()?;
        let nomad = runtime.block_on(Nomad::start());
        let recorded = recorded_frames("event-stream.ndjson")?;
        let frames: Vec<Value> = recorded
            .iter()
            .map(|frame| serde_json::from_str(&frame.text))
            .collect::<Result<_, _>>()?;
        let events = || {
            frames
                .iter()
                .filter_map(|frame| frame["Events"].as_array())
                .flatten()
        };
        let deployments = events()
            .filter(|event| event["Topic"] == "Deployment")
            .map(|event| {
                let deployment = &event["Payload"]["Deployment"];
                format!(
                    "{} {}",
                    deployment["ID"].as_str().unwrap(),
                    deployment["Status"].as_str().unwrap()
                )
            })
            .collect();
        nomad.replay(&frames);
        let agent = Agent::start_with(AgentOptions {
            config: format!(
                "[nomad]\naddresses = [\"{}\"]\n[delivery]\nallow = [\"127.0.0.0/8\"]\n",
                nomad.address
            ),
            ..AgentOptions::default()
        })?;
        let count = events().count() as u64;
        let begun = Instant::now();
        while recorded_count(&agent)? < count {
            ensure!(begun.elapsed() < FOLLOWED_MAX, "{}", agent.log());
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(FollowedNomad {
            agent,
            deployments,
            _nomad: nomad,
            _runtime: runtime,
        })
    }
}

fn recorded_count(agent: &Agent) -> Result<u64> {
    let status = agent.get_json("/v1/status")?;
    status["Nomad"][0]["Recorded"]
        .as_u64()
        .context("the status has no Nomad cluster")
}

#[test]
fn several_nomad_clusters_are_recorded_and_reported_separately() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let (only, berlin) = runtime.block_on(async { (Nomad::start().await, Nomad::start().await) });
    only.set_allocation("aa-1", "web", "server", "running");
    // Larger than a client may publish.
    let fields = json!({ "Meta": "x".repeat(LARGE_JOB_BYTES) });
    only.put_object("Job", Some("JobRegistered"), "default", "long", fields);
    berlin.set_allocation("aa-1", "web", "server", "failed");
    let agent = Agent::start_with(AgentOptions {
        config: format!(
            "[nomad]\naddresses = [\"{}\"]\n[nomad.clusters.berlin]\naddresses = [\"{}\"]\n",
            only.address, berlin.address
        ),
        ..AgentOptions::default()
    })?;
    let begun = Instant::now();
    while agent
        .get_json("/v1/state/Allocation/aa-1?namespace=berlin/default")
        .is_err()
        || agent.get_json("/v1/state/Allocation/aa-1").is_err()
    {
        ensure!(begun.elapsed() < FOLLOWED_MAX, "{}", agent.log());
        std::thread::sleep(Duration::from_millis(50));
    }
    let mut jobs = agent.stream("/v1/event/stream?topic=Job&index=1")?;
    let job: Value = serde_json::from_str(&jobs.next_frame_text()?)?;
    let text = &job["Events"][0]["Payload"]["Job"]["Meta"];
    assert_eq!(text.as_str().map(str::len), Some(LARGE_JOB_BYTES));
    let status = Command::new(tidings()?)
        .arg("status")
        .env("TIDINGS_ADDR", agent.url())
        .output()?;
    let status = String::from_utf8(status.stdout)?;
    let titles: Vec<&str> = status
        .lines()
        .filter(|it| it.starts_with("nomad"))
        .collect();
    assert_eq!(titles, ["nomad", "nomad berlin"], "{status}");
    let metrics = agent.request("GET", "/v1/metrics", &[], b"")?;
    let metrics = String::from_utf8(metrics.body)?;
    for line in [
        "tidings_nomad_follows 1",
        "tidings_nomad_follows{cluster=\"berlin\"} 1",
    ] {
        assert!(metrics.lines().any(|it| it == line), "{metrics}");
    }
    Ok(())
}

#[test]
fn nomad_clients_read_followed_events() -> Result<()> {
    let followed = FollowedNomad::start()?;
    let count = followed.deployments.len().to_string();
    let flags = [
        "-topic",
        "Deployment",
        "-index",
        "1",
        "-count",
        &count,
        "deployments",
    ];
    let lines = GoClient::start(&followed.agent, &[], &flags)?
        .finish()?
        .success()?;
    assert_eq!(lines, followed.deployments);

    let arguments = [
        "--topics",
        r#"["Deployment"]"#,
        "--index",
        "1",
        "--count",
        &count,
    ];
    let frames = PythonClient::start(&followed.agent, &arguments)?
        .finish()?
        .success()?;
    let mut deployments = Vec::new();
    for frame in &frames {
        let frame: Value = serde_json::from_str(frame)?;
        for event in frame["Events"].as_array().into_iter().flatten() {
            let deployment = &event["Payload"]["Deployment"];
            deployments.push(format!(
                "{} {}",
                deployment["ID"].as_str().unwrap_or_default(),
                deployment["Status"].as_str().unwrap_or_default()
            ));
        }
    }
    assert_eq!(deployments, followed.deployments);
    Ok(())
}

/// Starts a server that accepts messages like Slack's incoming webhooks. Returns its URL, and the texts that it gets.
fn slack_webhook() -> Result<(String, mpsc::Receiver<String>)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/services/T000/B000/XXXX", listener.local_addr()?);
    let (sender, texts) = mpsc::channel();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let sender = sender.clone();
            std::thread::spawn(move || accept_messages(&socket, &sender));
        }
    });
    Ok((url, texts))
}

fn accept_messages(mut socket: &TcpStream, texts: &mpsc::Sender<String>) -> Result<()> {
    let mut reader = BufReader::new(socket);
    loop {
        let mut length = 0;
        loop {
            let mut line = String::new();
            ensure!(reader.read_line(&mut line)? > 0, "the connection is closed");
            let line = line.trim().to_ascii_lowercase();
            if let Some(value) = line.strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
            if line.is_empty() {
                break;
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let message: Value = serde_json::from_slice(&body)?;
        texts.send(message["text"].as_str().context("no text")?.to_owned())?;
        socket.write_all(
            b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 2\r\n\r\nok",
        )?;
    }
}

#[test]
fn nomad_deployments_are_posted_as_slack_messages() -> Result<()> {
    let followed = FollowedNomad::start()?;
    let (url, texts) = slack_webhook()?;
    // The command in docs/guides/nomad.md, with `--from beginning`, since the events are already recorded.
    let added = Command::new(tidings()?)
        .args([
            "webhook", "add", &url, "--name", "deploys", "--format", "slack",
        ])
        .args([
            "--topic",
            "Deployment",
            "--namespace",
            "*",
            "--from",
            "beginning",
        ])
        .env("TIDINGS_ADDR", followed.agent.url())
        .output()?;
    ensure!(
        added.status.success(),
        "{}",
        String::from_utf8_lossy(&added.stderr)
    );
    for deployment in &followed.deployments {
        let text = texts
            .recv_timeout(FOLLOWED_MAX)
            .with_context(|| followed.agent.log())?;
        let status = deployment.split(' ').nth(1).unwrap();
        let labels = ["\u{1f534} Error: ", "\u{1f7e1} Warning: "];
        let without_label = labels.iter().find_map(|label| text.strip_prefix(label));
        assert!(
            (without_label.unwrap_or(&text))
                .starts_with(&format!("**Deployment of web: {status}**")),
            "{text}"
        );
    }
    Ok(())
}
