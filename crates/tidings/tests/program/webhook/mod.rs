//! Webhooks of real agents that are killed during delivery, and inboxes.

pub mod inboxes;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::Value;

use crate::real_agent;
use crate::real_agent::cluster::Cluster;
use crate::real_agent::{Agent, describe, eventually};

/// How many events may be repeated after a crash: up to a thousand before the progress is recorded, and those that are
/// in flight.
const REPEATS_MAX: usize = 2_000;

/// A receiver that accepts all events, and records their numbers in order of arrival.
#[derive(Clone)]
struct Receiver {
    url: String,
    received: Arc<Mutex<Vec<u64>>>,
}

impl Receiver {
    fn start() -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let receiver = Receiver {
            url: format!("http://{}/listen", listener.local_addr().unwrap()),
            received: Arc::default(),
        };
        let received = Arc::clone(&receiver.received);
        // The thread ends with the test process.
        thread::spawn(move || {
            for socket in listener.incoming().map_while(Result::ok) {
                let received = Arc::clone(&received);
                thread::spawn(move || receive_all(socket, &received));
            }
        });
        receiver
    }

    fn newest(&self) -> u64 {
        self.received.lock().unwrap().last().copied().unwrap_or(0)
    }

    fn wait_for(&self, number: u64) {
        eventually(&format!("event {number}"), || {
            (self.newest() >= number).then_some(())
        });
    }

    /// Checks that all events arrived in order, with at most one repeated range per crash.
    fn check(&self, last: u64, crashes: usize) {
        let received = self.received.lock().unwrap();
        let mut before = 0;
        let mut steps_back = 0;
        for &number in received.iter() {
            if number != before + 1 {
                assert!(number <= before, "{number} came after {before}");
                assert!(
                    (before - number) < REPEATS_MAX as u64,
                    "from {before} to {number}"
                );
                steps_back += 1;
            }
            before = number;
        }
        assert_eq!(before, last);
        assert!(steps_back <= crashes, "{steps_back} steps back");
    }
}

impl Receiver {
    /// Checks that each event first arrived after all earlier ones of the timeline. Their numbers can have another order
    /// there, if the leader changed while they were published. The number of repeated ranges is not limited, because a
    /// busy machine may move the webhook between servers several times.
    fn check_all(&self, server: &Agent, last: usize) {
        let count = last.to_string();
        let stream = [
            "stream",
            "--topic",
            "T",
            "--from",
            "beginning",
            "--output",
            "json",
            "--count",
        ];
        let timeline = server.ok(&[&stream[..], &[&count]].concat());
        let numbers = timeline.lines().flat_map(|line| {
            let frame: Value = serde_json::from_str(line).unwrap();
            let events = frame["Events"].as_array().unwrap().clone();
            events
                .into_iter()
                .map(|event| event["Payload"]["n"].as_u64().unwrap())
        });
        let positions: BTreeMap<u64, usize> = numbers.zip(1..).collect();
        assert_eq!(positions.len(), last);
        let received = self.received.lock().unwrap();
        let (mut newest, mut before) = (0, 0);
        for number in received.iter() {
            let position = positions[number];
            assert!(position <= newest + 1, "{position} came after {newest}");
            assert!(
                before <= position + REPEATS_MAX,
                "from {before} to {position}"
            );
            newest = newest.max(position);
            before = position;
        }
        assert_eq!(newest, last);
    }
}

fn receive_all(socket: TcpStream, received: &Mutex<Vec<u64>>) {
    let mut socket = BufReader::new(socket);
    loop {
        let mut length = 0;
        loop {
            let mut line = String::new();
            if socket.read_line(&mut line).unwrap_or(0) == 0 {
                return;
            }
            let line = line.trim().to_ascii_lowercase();
            if let Some(value) = line.strip_prefix("content-length: ") {
                length = value.parse().unwrap();
            }
            if line.is_empty() {
                break;
            }
        }
        let mut body = vec![0; length];
        if socket.read_exact(&mut body).is_err() {
            return;
        }
        let event: Value = serde_json::from_slice(&body).unwrap();
        // A test event has no number.
        if let Some(number) = event["Payload"]["n"].as_u64() {
            received.lock().unwrap().push(number);
        }
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        if socket.get_mut().write_all(answer).is_err() {
            return;
        }
    }
}

fn publish(agent: &Agent, numbers: std::ops::RangeInclusive<u64>) {
    let lines: String = numbers
        .map(|n| format!("{{\"Topic\":\"T\",\"Type\":\"A\",\"Payload\":{{\"n\":{n}}}}}\n"))
        .collect();
    let published = agent.run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(published.status.success(), "{}", describe(&published));
}

#[test]
#[ignore = "not quick"]
fn g7_killed_agent_resumes_webhook_delivery() {
    let dir = tempfile::tempdir().unwrap();
    let mut agent = Agent::start(dir.path());
    let receiver = Receiver::start();
    let added = agent.ok(&[
        "webhook",
        "add",
        &receiver.url,
        "--name",
        "w",
        "--topic",
        "T",
    ]);
    assert!(added.starts_with("w is delivering\n"), "{added}");
    publish(&agent, 1..=5_000);
    for number in [500, 3_500] {
        receiver.wait_for(number);
        agent = agent.crash_and_restart();
    }
    receiver.wait_for(5_000);
    receiver.check(5_000, 2);
    eventually("the list to show no lag", || {
        let list = agent.ok(&["webhook", "list", "--output", "json"]);
        let list: Value = serde_json::from_str(&list).unwrap();
        (list["Webhooks"][0]["Lag"] == 0).then_some(())
    });
    agent.ok(&["webhook", "del", &receiver.url]);
    assert!(!agent.run(&["webhook", "show", "w"]).status.success());
}

/// The position of the server that currently sends to a webhook.
fn sender(cluster: &Cluster, webhook: &str) -> usize {
    eventually("a server to send", || {
        let deliveries = cluster.servers[0].ok(&["deliveries", "--output", "json"]);
        let deliveries: Value = serde_json::from_str(&deliveries).unwrap();
        let mut all = deliveries["Deliveries"].as_array().unwrap().iter();
        let one = all.find(|one| one["Name"] == webhook).unwrap();
        // The name appears with the first recorded progress, up to a second after the first event.
        let name = one["Server"].as_str()?;
        let is_it = |server: &Agent| server.data_dir().ends_with(name);
        cluster.servers.iter().position(is_it)
    })
}

#[test]
#[ignore = "not quick"]
fn g7_another_server_resumes_webhook_delivery() {
    let mut cluster = Cluster::of_three();
    let receiver = Receiver::start();
    let add = [
        "webhook",
        "add",
        &receiver.url,
        "--name",
        "w",
        "--topic",
        "T",
    ];
    cluster.servers[0].ok(&add);
    publish(&cluster.servers[1], 1..=3_000);
    receiver.wait_for(300);
    let sends = sender(&cluster, "w");
    // The drop kills the server.
    drop(cluster.servers.remove(sends));
    cluster.leader();
    publish(&cluster.servers[0], 3_001..=3_100);
    receiver.wait_for(3_100);
    receiver.check_all(&cluster.servers[0], 3_100);
}

#[test]
#[ignore = "not quick"]
fn g7_servers_share_webhooks_and_take_over() {
    let mut cluster = Cluster::of_three();
    let receivers: Vec<Receiver> = (0..12).map(|_| Receiver::start()).collect();
    for (number, receiver) in receivers.iter().enumerate() {
        let name = format!("w{number}");
        let add = [
            "webhook",
            "add",
            &receiver.url,
            "--name",
            &name,
            "--topic",
            "T",
        ];
        cluster.servers[number % 3].ok(&add);
    }
    let tested = cluster.servers[0].ok(&["webhook", "test", "w0", "--output", "json"]);
    let tested: Value = serde_json::from_str(&tested).unwrap();
    let mut nodes: Vec<&str> = tested["Servers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["Node"].as_str().unwrap())
        .collect();
    nodes.sort_unstable();
    assert_eq!(nodes, ["s1", "s2", "s3"], "each of them has tried");

    publish(&cluster.servers[0], 1..=200);
    receivers.iter().for_each(|receiver| receiver.wait_for(200));
    let senders: BTreeSet<usize> = (0..12)
        .map(|number| sender(&cluster, &format!("w{number}")))
        .collect();
    assert!(senders.len() > 1, "one server sends everything");
    let leader = cluster.leader();
    let killed = senders.into_iter().find(|it| *it != leader).unwrap();
    drop(cluster.servers.remove(killed));
    publish(&cluster.servers[0], 201..=400);
    for receiver in &receivers {
        receiver.wait_for(400);
        receiver.check_all(&cluster.servers[0], 400);
    }
}

/// Handlers and programs that receive events get the variables that scripts use, but no setting and no secret of the
/// agent.
#[test]
fn started_programs_do_not_get_the_agents_secrets() {
    use std::os::unix::fs::PermissionsExt as _;

    let dir = tempfile::tempdir().unwrap();
    let (by_handler, by_webhook) = (dir.path().join("handler"), dir.path().join("webhook"));
    let program = dir.path().join("program");
    let script = format!(
        "#!/bin/sh\nenv > {0}.part; mv {0}.part {0}; exec cat > /dev/null\n",
        by_webhook.display()
    );
    std::fs::write(&program, script).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let (program, handler) = (program.display().to_string(), by_handler.display());
    let handler = format!("topic:T=env > {handler}.part; mv {handler}.part {handler}");
    let agent = Agent::spawn_with_variables(
        &dir.path().join("data"),
        &["--dev", "--http", "127.0.0.1:0", "--gossip", "127.0.0.1:0"],
        &[
            ("TIDINGS_SERF_EVENT_HANDLERS", &handler),
            ("TIDINGS_SERF_RPC_ADDR", "127.0.0.1:0"),
            ("TIDINGS_SERF_RPC_AUTH", "SECRET-1"),
            ("TIDINGS_NOMAD_TOKEN", "SECRET-2"),
            ("TIDINGS_TOKEN", "SECRET-3"),
            ("TIDINGS_DELIVERY_EXEC", &program),
            ("CREDENTIALS_DIRECTORY", "/run/credentials/SECRET-4"),
            ("TIDINGS_ADDR", "http://127.0.0.1:1"),
            ("SERF_RPC_AUTH", "for scripts"),
            ("HTTP_PROXY", "http://proxy.example"),
        ],
    );
    let agent = agent.unwrap();
    agent.wait_until_ready();
    agent.ok(&["webhook", "add", &format!("exec:{program}"), "--name", "w"]);
    agent.ok(&["publish", "T", "t"]);
    for (path, own) in [
        (by_handler, "TIDINGS_TOPIC=T"),
        (by_webhook, "TIDINGS_WEBHOOK=w"),
    ] {
        let text = eventually("the program to run", || std::fs::read_to_string(&path).ok());
        let has = |line: &str| text.lines().any(|it| it == line);
        assert!(has(own), "{text}");
        assert!(has("TIDINGS_ADDR=http://127.0.0.1:1"), "{text}");
        assert!(has("SERF_RPC_AUTH=for scripts"), "{text}");
        assert!(has("HTTP_PROXY=http://proxy.example"), "{text}");
        assert!(text.contains("PATH="), "{text}");
        assert!(!text.contains("SECRET"), "{text}");
        assert!(!text.contains("TIDINGS_SERF"), "{text}");
    }
}

const DEV_FLAGS: [&str; 7] = [
    "--dev",
    "--http",
    "127.0.0.1:0",
    "--gossip",
    "127.0.0.1:0",
    "--serf-rpc",
    "127.0.0.1:0",
];

/// Starts an agent with these variables.
fn agent_with(dir: &tempfile::TempDir, variables: &[(&str, &str)]) -> Result<Agent, String> {
    let agent = Agent::spawn_with_variables(&dir.path().join("data"), &DEV_FLAGS, variables)?;
    agent.wait_until_ready();
    Ok(agent)
}

/// Answers all requests with status 200 and this body. Returns its URL, and the first line of each request.
fn answering(body: &'static str) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Arc::<Mutex<Vec<String>>>::default();
    let received = Arc::clone(&requests);
    thread::spawn(move || {
        for socket in listener.incoming().map_while(Result::ok) {
            let mut lines = BufReader::new(&socket).lines().map_while(Result::ok);
            received.lock().unwrap().extend(lines.next());
            lines.find(String::is_empty);
            let length = body.len();
            let _ = write!(
                &socket,
                "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
            );
            // Closing with unread bytes would reset the connection.
            lines.for_each(drop);
        }
    });
    (url, requests)
}

#[test]
#[ignore = "not quick"]
fn proxy_of_the_environment_is_used_or_reported() {
    let dir = tempfile::tempdir().unwrap();
    let (proxy, proxied) = answering("");
    let (receiver, direct) = answering("");
    let variable = ("http_proxy", &*proxy);
    let agent = agent_with(&dir, &[variable]).unwrap();
    assert!(
        agent.log().contains("http_proxy is set, but"),
        "{}",
        agent.log()
    );
    agent.ok(&["webhook", "add", &receiver, "--name", "w", "--topic", "T"]);
    agent.ok(&["webhook", "test", "w"]);
    agent.stop();

    let setting = ("TIDINGS_DELIVERY_PROXY", "environment");
    let agent = agent_with(&dir, &[variable, setting, ("NO_PROXY", "other.test")]).unwrap();
    assert!(!agent.log().contains("is set, but"), "{}", agent.log());
    agent.ok(&["webhook", "test", "w"]);
    agent.stop();
    assert_eq!(*direct.lock().unwrap(), ["POST / HTTP/1.1"]);
    assert_eq!(
        *proxied.lock().unwrap(),
        [format!("POST {receiver}/ HTTP/1.1")]
    );

    let invalid = agent_with(
        &dir,
        &[("HTTPS_PROXY", "socks5://me:hush@127.0.0.1:1"), setting],
    );
    let error = invalid.err().unwrap();
    assert!(
        error.contains("HTTPS_PROXY must be") && !error.contains("hush"),
        "{error}"
    );
}

#[test]
#[ignore = "not quick"]
fn webhooks_follow_changes_of_the_systems_ca_certificates() {
    let [dir, other_dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).display().to_string();
    for name in ["old", "new"] {
        let mut init = real_agent::tidings();
        init.args([
            "tls",
            "init",
            "--dir",
            &path(name),
            "--server",
            "s=127.0.0.1",
        ]);
        assert!(real_agent::output(&mut init).status.success());
    }
    let tls = [
        ("TIDINGS_HTTP_TLS_CERT", &*path("new/s/cert.pem")),
        ("TIDINGS_HTTP_TLS_KEY", &*path("new/s/key.pem")),
    ];
    let receiver = Agent::spawn_with_variables(other_dir.path(), &DEV_FLAGS, &tls).unwrap();
    let agent = agent_with(&dir, &[("SSL_CERT_FILE", &path("old/ca.pem"))]).unwrap();
    let url = format!("https://{}/", receiver.listen_address("http"));
    agent.ok(&["webhook", "add", &url, "--name", "w", "--topic", "T"]);
    let test = || {
        let tested = agent.run(&["webhook", "test", "w", "--output", "json"]);
        serde_json::from_slice::<Value>(&tested.stdout).unwrap()
    };
    let untrusted = test();
    assert!(
        untrusted["Error"].to_string().contains("certificate"),
        "{untrusted}"
    );
    std::fs::copy(path("new/ca.pem"), path("old/ca.pem")).unwrap();
    eventually("a response of the receiver", || test()["Status"].as_u64());
}
