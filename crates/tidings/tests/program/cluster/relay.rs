//! A relay and its servers, as processes that are killed repeatedly.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tidings_client::{Client, ClientConfig, From, StreamEvent, StreamRequest, Transaction, Url};

use crate::real_agent::{Agent, eventually};

/// How often a process is killed.
const KILLS: usize = 8;

/// How long all processes run in between.
const RUN_TIME: Duration = Duration::from_millis(600);

fn url(address: &str) -> Url {
    ClientConfig::parse_address(address).unwrap()
}

/// A client without retries.
fn client(address: &str) -> Client {
    Client::new(ClientConfig {
        addresses: vec![url(address)],
        retry_time: Duration::ZERO,
        retry_delay: Duration::from_millis(10),
        retry_delay_max: Duration::from_millis(100),
        learn_servers_every: None,
        heartbeat: Duration::from_secs(4),
        ..ClientConfig::default()
    })
    .unwrap()
}

/// Starts a relay that soon spools an event for which its servers do not answer.
fn relay(data_dir: &Path, http: &str, servers: &[&str]) -> Agent {
    start_relay(data_dir, http, servers, "1s")
}

/// Starts a relay that waits for its server, even on a busy machine.
fn patient_relay(data_dir: &Path, server: &Agent) -> Agent {
    start_relay(data_dir, "127.0.0.1:0", &[&server.address], "60s")
}

/// Retries while the relay's port is still in use after a kill.
fn start_relay(data_dir: &Path, http: &str, servers: &[&str], answer_within: &str) -> Agent {
    let config = data_dir.with_extension("toml");
    let text = format!("[relay]\nservers = {servers:?}\nanswer_within = {answer_within:?}\n");
    std::fs::write(&config, text).unwrap();
    let config = config.to_str().unwrap();
    eventually("the agent to start", || {
        let flags = ["--http", http, "--config", config, "--node", "a1"];
        Agent::spawn(data_dir, &flags).ok()
    })
}

/// Number of events that must be acknowledged between two kills.
const ANSWERS_PER_RUN: usize = 15;

/// Controls a running [`publish`].
#[derive(Default)]
struct Publishing {
    stop: AtomicBool,
    /// Number of acknowledged events.
    answered: AtomicUsize,
}

impl Publishing {
    /// Lets all processes run for a while.
    fn run(&self) {
        let enough = self.answered.load(Ordering::SeqCst) + ANSWERS_PER_RUN;
        std::thread::sleep(RUN_TIME);
        eventually("more acknowledged events", || {
            (self.answered.load(Ordering::SeqCst) >= enough).then_some(())
        });
    }
}

/// Publishes the keys 1, 2, … without ids and without retries until it is stopped. Returns the acknowledged keys.
async fn publish(client: Client, publishing: Arc<Publishing>) -> Vec<u64> {
    let mut answered = Vec::new();
    for number in 1.. {
        if publishing.stop.load(Ordering::SeqCst) {
            break;
        }
        let line = format!(r#"{{"Events":[{{"Topic":"T","Type":"t","Key":"{number}"}}]}}"#);
        match client
            .publish(&Transaction::from_line(line.into(), 1))
            .await
        {
            Ok(_) => {
                answered.push(number);
                publishing.answered.fetch_add(1, Ordering::SeqCst);
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    answered
}

/// Follows the timeline until it has as many frames as `until` says. Returns their keys in order.
async fn stream_args(client: Client, mut until: tokio::sync::watch::Receiver<u64>) -> Vec<u64> {
    let mut stream = client.stream(StreamRequest {
        from: From::Beginning,
        ..StreamRequest::default()
    });
    let mut keys = Vec::new();
    loop {
        let last = *until.borrow_and_update();
        if keys.len() as u64 >= last {
            return keys;
        }
        tokio::select! {
            event = stream.next() => if let StreamEvent::Frame(line) = event.unwrap().unwrap() {
                let frame = line.decode().unwrap();
                assert_eq!(frame.index.get(), keys.len() as u64 + 1, "contiguous");
                keys.push(frame.events[0].key.parse().unwrap());
            },
            changed = until.changed() => changed.unwrap(),
        }
    }
}

#[test]
#[ignore = "not quick"]
fn g5_killed_relays_and_servers_keep_acknowledged_events_once() {
    let data = tempfile::tempdir().unwrap();
    let mut server = Agent::start(&data.path().join("server"));
    let mut agent = relay(
        &data.path().join("agent"),
        "127.0.0.1:0",
        &[&server.address],
    );
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let control = Arc::new(Publishing::default());
    let (count, counted) = tokio::sync::watch::channel(u64::MAX);
    let publishing = runtime.spawn(publish(client(&agent.address), Arc::clone(&control)));
    let following = runtime.spawn(stream_args(client(&agent.address), counted));
    for kill in 0..KILLS {
        control.run();
        match kill % 2 {
            0 => {
                agent.kill();
                let address = agent.address.clone();
                agent = relay(
                    agent.data_dir().to_owned().as_path(),
                    &address,
                    &[&server.address],
                );
            }
            _ => server = server.crash_and_restart(),
        }
    }
    control.run();
    control.stop.store(true, Ordering::SeqCst);
    let answered = runtime.block_on(publishing).unwrap();
    let keys = all_followed(&runtime, &agent, &count, following);
    check_once_in_order(&answered, &keys);
    assert_eq!(agent.status()["Spool"]["InDoubt"], 0);
}

/// Waits until the spool is empty and all frames have arrived through the relay. Returns their keys.
fn all_followed(
    runtime: &tokio::runtime::Runtime,
    agent: &Agent,
    count: &tokio::sync::watch::Sender<u64>,
    following: tokio::task::JoinHandle<Vec<u64>>,
) -> Vec<u64> {
    eventually("the spool to be sent", || {
        let status = agent.status();
        (status["Spool"]["Transactions"] == 0).then_some(())
    });
    let newest = agent.status()["Timeline"]["Newest"].as_u64().unwrap();
    count.send(newest).unwrap();
    let waited = async { tokio::time::timeout(Duration::from_secs(60), following).await };
    runtime.block_on(waited).expect("waited too long").unwrap()
}

/// Checks that all acknowledged events arrived, once and in order.
fn check_once_in_order(answered: &[u64], keys: &[u64]) {
    assert!(
        answered.len() > 100,
        "only {} were answered",
        answered.len()
    );
    let there: BTreeSet<u64> = keys.iter().copied().collect();
    assert_eq!(there.len(), keys.len(), "something is there twice");
    assert!(keys.is_sorted(), "something is out of order");
    let missing: Vec<&u64> = answered.iter().filter(|key| !there.contains(key)).collect();
    assert!(missing.is_empty(), "answered and not there: {missing:?}");
}

#[test]
fn relay_spools_events_while_no_server_answers() {
    let data = tempfile::tempdir().unwrap();
    let flags = ["--http", "127.0.0.1:0", "--join", "127.0.0.1:1"];
    let agent = Agent::spawn(&data.path().join("agent"), &flags).unwrap();
    let text = agent.ok(&["publish", "T", "t"]);
    assert!(text.starts_with("spooled"), "{text}");
    let status = agent.status();
    assert_eq!(
        (&status["Role"], &status["Ready"]),
        (&"agent".into(), &false.into())
    );
    assert_eq!(status["Spool"]["Transactions"], 1);
    let reason = status["Relay"]["NotReached"].as_str().unwrap();
    assert!(reason.contains("127.0.0.1:1"), "{reason}");
    agent.stop();
}

#[test]
#[ignore = "not quick"]
fn relay_shows_its_role_and_rejects_server_data() {
    let data = tempfile::tempdir().unwrap();
    let server = Agent::start(&data.path().join("server"));
    let relay_dir = data.path().join("agent");
    let agent = patient_relay(&relay_dir, &server);
    let text = agent.ok(&["publish", "T", "t"]);
    assert_eq!(text, "published at index 1\n");
    assert_eq!(agent.ok(&["count", "--since", "1h"]), "1\n");
    for verb in ["history", "stream"] {
        assert!(agent.ok(&[verb, "--until", "now"]).contains(" T t"));
        assert_eq!(
            agent.ok(&[verb, "--until", "now", "--severity", "error"]),
            ""
        );
    }
    let status = agent.ok(&["status"]);
    assert!(
        status.contains("spool") && status.contains("relay"),
        "{status}"
    );
    assert!(
        !status.contains("settings") && !status.contains("servers"),
        "the status of a relay shows fields of a server: {status}"
    );
    let status = agent.status();
    assert_eq!(
        (&status["Role"], &status["Relay"]["Reached"]),
        (&"agent".into(), &true.into())
    );
    assert_eq!(status["Timeline"]["Newest"], 1);
    agent.stop();
    let agent = relay(&relay_dir, "127.0.0.1:0", &[&server.address]);
    agent.wait_until_ready();
    let mut server = server;
    server.kill();
    let text = agent.ok(&["publish", "T", "t"]);
    assert!(text.starts_with("spooled"), "{text}");
    agent.stop();
    let config = data.path().join("agent.toml");
    let flags = [
        "--http",
        "127.0.0.1:0",
        "--config",
        config.to_str().unwrap(),
    ];
    let refused = Agent::spawn(&data.path().join("server"), &flags)
        .err()
        .unwrap();
    assert!(refused.contains("start it with --server"), "{refused}");
}

#[test]
#[ignore = "not quick"]
fn diff_and_earlier_state_work_through_a_relay() {
    let data = tempfile::tempdir().unwrap();
    let [server_dir, relay_dir] = ["server", "relay"].map(|name| data.path().join(name));
    for dir in [&server_dir, &relay_dir] {
        std::fs::create_dir(dir).unwrap();
    }
    let server = Agent::start(&server_dir);
    let relay = patient_relay(&relay_dir, &server);
    relay.wait_until_ready();
    let json = |args: &[&str]| -> serde_json::Value {
        serde_json::from_str(&relay.ok(&[args, &["--output", "json"]].concat())).unwrap()
    };
    let put = |value| json(&["state", "put", "Job", "web", value])["Index"].to_string();
    let first = put(r#"{"MemoryMB":512,"Status":"running"}"#);
    let time = json(&["state", "get", "Job", "web"])["Time"]
        .as_str()
        .unwrap()
        .to_owned();
    put(r#"{"MemoryMB":1.10,"Status":"pending"}"#);
    put(r#"{"MemoryMB":1.10,"Status":"running"}"#);

    let text = relay.ok(&["diff", "Job:web"]);
    assert!(
        text.contains("~ MemoryMB: 512 → 1.10\nHidden: 1 change"),
        "{text}"
    );
    for subject in [
        "Job:web",
        &json(&["state", "get", "Job", "web"])["ModifyIndex"].to_string(),
    ] {
        let text = relay.ok(&["explain", subject]);
        assert!(text.contains("~ MemoryMB: 512 → 1.1"), "{text}");
    }
    let line = relay.ok(&["diff", "Job:web", "--from", &time, "--output", "json"]);
    assert!(
        line.contains(r#""Old":512,"New":1.10}],"Hidden":0"#),
        "{line}"
    );
    assert_eq!(
        json(&["diff", "Job:web", "--all"])["Changes"][0]["Path"],
        "Status"
    );

    relay.ok(&["publish", "Job", "Noted", "--key", "web", "--payload", "{}"]);
    let noted = json(&["publish", "Job", "Noted", "--key", "web"])["Index"].to_string();
    relay.ok(&["state", "delete", "Job", "web"]);
    assert!(
        relay
            .ok(&["diff", "Job:web"])
            .contains("EntryDeleted  (deleted)")
    );
    for (at, memory) in [(&first, 512.0), (&time, 512.0), (&noted, 1.1)] {
        let entry = json(&["state", "get", "Job", "web", "--at", at]);
        assert_eq!(entry["Payload"]["MemoryMB"], memory, "{at}");
        assert_eq!(json(&["state", "list", "Job", "--at", at]), entry);
    }
    for (args, expected) in [
        (
            &["state", "get", "Job", "web", "--at", "0"][..],
            "there was no entry Job web",
        ),
        (
            &["state", "list", "Job", "--at", "yesterday"],
            "the history begins with index 1",
        ),
        (
            &["diff", "Job:web", "--namespace", "ops"],
            r#"it exists in ["default"]"#,
        ),
    ] {
        let output = relay.run(args);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && error.contains(expected),
            "{error}"
        );
    }
}
