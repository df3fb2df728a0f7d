//! Events that several nodes report, and registered event types, with real agents.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpStream, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::real_agent::{Agent, describe, eventually, output, tidings};

const SCHEMA: &str = r#"{"type":"object","required":["db"],"properties":{"db":{"type":"string"}}}"#;

/// How long to wait until a datagram is counted. The kernel may drop one even on loopback, under load.
const DATAGRAM_TIMEOUT: Duration = Duration::from_secs(10);

/// Well within the time in which reports of several nodes count as the same event.
const REPORTS_WITHIN: Duration = Duration::from_secs(20);

/// Starts a relay that receives events of GlusterFS's daemons.
fn relay(directory: &Path, node: &str, server: &Agent) -> Agent {
    let config = directory.join(format!("{node}.toml"));
    let servers = format!("[relay]\nservers = [\"{}\"]\n", server.address);
    std::fs::write(&config, servers).unwrap();
    let flags = ["--http", "127.0.0.1:0", "--gluster-udp", "127.0.0.1:0"];
    let flags = [
        &flags[..],
        &["--node", node, "--config", config.to_str().unwrap()],
    ]
    .concat();
    Agent::spawn(&directory.join(node), &flags).unwrap()
}

fn received(agent: &Agent) -> u64 {
    agent.status()["Gluster"]["Received"].as_u64().unwrap()
}

/// Sends an event to an agent, as GlusterFS's daemons do.
fn send_datagram(agent: &Agent, datagram: &str) {
    let listening = std::fs::read(agent.data_dir().join("listening.json")).unwrap();
    let listening: Value = serde_json::from_slice(&listening).unwrap();
    let to = listening["gluster"][0].as_str().unwrap();
    let before = received(agent);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    eventually("the datagram to be received", || {
        socket.send_to(datagram.as_bytes(), to).unwrap();
        let sent = Instant::now();
        while sent.elapsed() < DATAGRAM_TIMEOUT {
            if received(agent) > before {
                return Some(());
            }
        }
        None
    });
}

/// The names of the nodes that reported an event.
fn reporters(agent: &Agent, index: &str) -> Vec<String> {
    let printed = agent.run(&["reporters", index, "--output", "json"]);
    let printed: Value = serde_json::from_slice(&printed.stdout).unwrap_or_default();
    let reporters = printed["Reporters"].as_array().into_iter().flatten();
    let nodes = reporters.map(|report| report["Node"].as_str().unwrap().to_owned());
    nodes.collect()
}

#[test]
#[ignore = "not quick"]
fn event_seen_by_several_nodes_is_recorded_once() {
    let data = tempfile::tempdir().unwrap();
    let flags = ["--dev", "--http", "127.0.0.1:0", "--node", "n1"];
    let flags = [&flags[..], &["--gluster-udp", "127.0.0.1:0"]].concat();
    let server = Agent::spawn(&data.path().join("n1"), &flags).unwrap();
    server.wait_until_ready();
    let others = ["n2", "n3"].map(|node| relay(data.path(), node, &server));
    // All nodes report the loss of a peer, then one of them reports it again. If the machine is so slow that the
    // reports are too far apart, repeat this with another peer.
    let lost = (0..100).find_map(|number| {
        let began = Instant::now();
        let lost = format!("lost{number}");
        for agent in [&server, &others[0], &others[1], &others[0]] {
            send_datagram(
                agent,
                &format!("1795318671 71 peer={lost};uuid=7;state=Peer in Cluster"),
            );
        }
        (began.elapsed() < REPORTS_WITHIN).then_some(lost)
    });
    let topic = format!("Peer:{}", lost.unwrap());
    let stream_args = [
        "stream",
        "--topic",
        &topic,
        "--from",
        "beginning",
        "--output",
        "json",
    ];
    let lines = server
        .start_stream(&[&stream_args[..], &["--count", "2"]].concat())
        .take(2);
    for (line, by) in lines.iter().zip([&["n1", "n2", "n3"][..], &["n2"]]) {
        let frame: Value = serde_json::from_str(line).unwrap();
        let index = frame["Index"].to_string();
        eventually("all nodes to be reporters of the event", || {
            let mut nodes = reporters(&server, &index);
            nodes.sort_unstable();
            (nodes == by).then_some(())
        });
        // A relay forwards the request to the servers.
        assert_eq!(reporters(&others[1], &index).len(), by.len());
    }

    // Only the affected node can report a lost brick, so the event has no list of reporters.
    send_datagram(&others[1], "1795318671 77 peer=n3;volume=gv1;brick=/b1");
    let stream_args = [
        "stream",
        "--topic",
        "Brick",
        "--from",
        "beginning",
        "--output",
        "json",
    ];
    let lines = server
        .start_stream(&[&stream_args[..], &["--count", "1"]].concat())
        .take(1);
    let frame: Value = serde_json::from_str(&lines[0]).unwrap();
    assert_eq!(frame["Events"][0]["Node"], "n3");
    let nobody = server.run(&["reporters", &frame["Index"].to_string()]);
    assert!(
        describe(&nobody).contains("no_reporters"),
        "{}",
        describe(&nobody)
    );
}

#[test]
#[ignore = "not quick"]
fn registered_schema_is_enforced_on_every_input() {
    let data = tempfile::tempdir().unwrap();
    let server = Agent::start(&data.path().join("n1"));
    let agent = relay(data.path(), "n2", &server);
    let register = ["catalog", "register", "Backup", "Done", SCHEMA, "--check"];
    let register = [&register[..], &["--means", "A backup is safe."]].concat();
    assert!(agent.ok(&register).contains("are checked"));

    let publish = |agent: &Agent, payload: &str| {
        agent.run(&["publish", "Backup", "Done", "--payload", payload])
    };
    let refused = publish(&server, r#"{"db":7}"#);
    let printed = describe(&refused);
    assert!(!refused.status.success(), "{printed}");
    assert!(
        printed.contains("at /db") && printed.contains("is not of type \"string\""),
        "{printed}"
    );
    assert!(publish(&server, r#"{"db":"orders"}"#).status.success());
    // The relay learns the schema within half a minute; until then, the servers mark invalid events.
    eventually("the relay to check the schema", || {
        let refused = publish(&agent, "{}");
        describe(&refused)
            .contains("\"db\" is a required property")
            .then_some(())
    });
    let socket = agent.data_dir().join("events.sock");
    let emitted =
        output(
            tidings()
                .env("TIDINGS_SOCKET", &socket)
                .args(["emit", "Backup.Done", "size=7"]),
        );
    assert!(
        describe(&emitted).contains("required property"),
        "{}",
        describe(&emitted)
    );

    let found = server.ok(&["catalog", "backup", "--json"]);
    let found: Value = serde_json::from_str(&found).unwrap();
    let schema: Value = serde_json::from_str(SCHEMA).unwrap();
    assert_eq!(
        found,
        json!([{ "name": "Done", "topic": "Backup", "means": "A backup is safe.", "schema": schema, "check": true }])
    );
    server.ok(&["catalog", "remove", "Backup", "Done"]);
    assert!(publish(&server, "{}").status.success());
    let wrong = server.run(&[
        "catalog",
        "register",
        "Backup",
        "Done",
        r#"{"type":"objekt"}"#,
    ]);
    assert!(
        describe(&wrong).contains("at /type"),
        "{}",
        describe(&wrong)
    );
}

/// Opens a stream, and returns a function that reads the `Summary` of the next event.
fn follow_summaries(agent: &Agent, query: &str) -> impl FnMut() -> Value + use<> {
    let address = agent.address.trim_start_matches("http://");
    let mut socket = TcpStream::connect(address).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    let target = format!("/v1/event/stream?summary=true&{query}");
    write!(socket, "GET {target} HTTP/1.1\r\nHost: {address}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "HTTP/1.1 200 OK");
    move || {
        let line = lines.find(|line| line.starts_with("{\"Index\"")).unwrap();
        serde_json::from_str::<Value>(&line).unwrap()["Events"][0]["Summary"].take()
    }
}

#[test]
#[ignore = "not quick"]
fn relays_and_webhooks_use_stated_severities_and_registered_rules() {
    let data = tempfile::tempdir().unwrap();
    let out = data.path().join("out");
    std::fs::create_dir(&out).unwrap();
    let flags = ["--dev", "--http", "127.0.0.1:0", "--node", "n1"];
    let variables = [("TIDINGS_DELIVERY_FILES", out.to_str().unwrap())];
    let server = Agent::spawn_with_variables(&data.path().join("n1"), &flags, &variables).unwrap();
    server.wait_until_ready();
    let agent = relay(data.path(), "n2", &server);
    let words = |agent: &Agent, words: &str| agent.ok(&words.split(' ').collect::<Vec<_>>());
    let chat = out.join("chat");
    let add = "--name chat --format slack --severity error";
    words(
        &agent,
        &format!("webhook add file:{} {add}", chat.display()),
    );
    assert!(words(&server, "webhook get chat").contains("error"));
    let expect_messages = |expected: &[&str]| {
        let lines = eventually("the messages", || {
            let lines = std::fs::read_to_string(&chat).ok()?;
            (lines.matches('\n').count() >= expected.len()).then_some(lines)
        });
        let messages = lines
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let titles = messages.map(|it| {
            it["text"]
                .as_str()
                .unwrap()
                .lines()
                .next()
                .unwrap()
                .to_owned()
        });
        assert_eq!(titles.collect::<Vec<_>>(), expected);
    };

    words(&server, "publish Disk Checked");
    words(&server, "publish Disk Filling --key sda --severity warning");
    let socket = agent.data_dir().join("events.sock");
    let emit = |name| {
        agent.run(&[
            "emit",
            name,
            "--severity",
            "error",
            "--socket",
            socket.to_str().unwrap(),
        ])
    };
    assert!(emit("Disk.Full=sdb").status.success());
    assert!(describe(&emit("Volume.Start=gv1")).contains("leave out --severity"));
    let full = "\u{1f534} Error: **Full** sdb (Disk, n2)";
    expect_messages(&[full]);

    // The webhook and the relay are running when the rules arrive.
    let register = [
        "catalog",
        "register",
        "Backup",
        "Failed",
        "--severity",
        "error",
        "--node",
        "{{ Payload.host }}",
    ];
    server.ok(&[
        &register[..],
        &[
            "--title",
            "Backup of {{ Payload.db }}",
            "--subject",
            "{{ Payload.db }}",
        ],
    ]
    .concat());
    assert!(words(&agent, "catalog backup").contains("title        Backup of {{ Payload.db }}"));
    let mut errors = follow_summaries(&agent, "from=beginning&severity=error");
    let mut warnings = follow_summaries(&agent, "from=beginning&severity=warning");
    assert_eq!(errors()["Subject"], "sdb");
    assert_eq!(
        [warnings(), warnings()].map(|it| it["Subject"].clone()),
        ["sda", "sdb"]
    );
    words(&server, "publish Disk Checked");
    words(&server, "publish Disk Filling --key sdc --severity warning");
    words(
        &server,
        r#"publish Backup Failed --payload {"db":"orders","host":"db1"}"#,
    );
    assert_eq!(
        errors(),
        json!({ "Sentence": "Backup of orders", "Title": "Backup of orders", "Details": [],
            "Severity": "error", "Subject": "orders", "Node": "db1" })
    );
    assert_eq!(
        [warnings(), warnings()].map(|it| it["Subject"].clone()),
        ["sdc", "orders"]
    );
    let backup = "\u{1f534} Error: **Backup of orders**";
    expect_messages(&[full, backup]);

    words(&server, "webhook mod chat --severity info");
    let webhook: Value =
        serde_json::from_str(&words(&server, "webhook get chat --output json")).unwrap();
    assert_eq!(webhook.get("Severity"), Some(&Value::Null));
    let invalid = server.run(&[
        "catalog",
        "register",
        "A",
        "B",
        "--rules",
        r#"{"severity":"bad"}"#,
    ]);
    assert!(
        describe(&invalid).contains("at /severity"),
        "{}",
        describe(&invalid)
    );
}
