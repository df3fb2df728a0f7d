//! Snapshot files, saved from and restored to servers as processes.

mod archive;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use crate::real_agent::cluster::{Cluster, history, server_flags};
use crate::real_agent::{Agent, describe, event_lines, eventually, keeps_owner, output, tidings};

/// Small segments, so that little data fills several.
const SMALL_SEGMENTS: &str = "[store]\nsegment_bytes = \"1MiB\"\n";

/// A path as an argument.
fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn newest(agent: &Agent) -> u64 {
    agent.status()["Timeline"]["Newest"].as_u64().unwrap()
}

/// Uploads a snapshot, and returns the response with its headers.
fn post(address: &str, body: &[u8]) -> String {
    let mut socket = TcpStream::connect(address).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    let head = format!(
        "POST /v1/snapshot HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    socket.write_all(head.as_bytes()).unwrap();
    socket.write_all(body).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

/// The payload of an entry; `None` if it does not exist.
fn entry(agent: &Agent, key: &str) -> Option<Value> {
    let got = agent.run(&["state", "get", "Config", key, "--output", "json"]);
    let entry: Value = serde_json::from_slice(&got.stdout).ok()?;
    Some(entry["Payload"].clone())
}

fn put(agent: &Agent, key: &str, payload: &str) {
    agent.ok(&["state", "put", "Config", key, payload]);
}

#[test]
fn restore_can_be_repeated_right_after_a_broken_upload() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(dir.path());
    let mut sockets = [(); 40].map(|()| TcpStream::connect(&agent.address).unwrap());
    for socket in &mut sockets {
        let broken = "POST /v1/snapshot HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nno chunk\r\n";
        socket.write_all(broken.as_bytes()).unwrap();
        let mut status = [0; 12];
        socket.read_exact(&mut status).unwrap();
        assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 400");
    }
}

/// G1, G3: a restore has the same result on all servers, continues the indexes and notifies subscribers. A damaged file
/// changes nothing.
#[test]
#[ignore = "not quick"]
fn g3_restore_is_identical_on_all_servers_and_announced() {
    let mut cluster = Cluster::of_three_with(SMALL_SEGMENTS);
    let leader = cluster.leader();
    let asked = |n: usize| (leader + n) % 3;
    let lines = event_lines(1..=9000);
    let printed = cluster.servers[0].run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(printed.status.success(), "{}", describe(&printed));
    for (key, payload) in [
        ("a", r#"{"n":1}"#),
        ("b", r#"{"n":2}"#),
        ("c", r#"{"n":3}"#),
    ] {
        put(&cluster.servers[leader], key, payload);
    }

    // Save from a Raft follower.
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("t.snap");
    let follower = &cluster.servers[asked(1)];
    let printed = follower.ok(&["snapshot", "save", text(&file), "--consistent"]);
    assert!(
        printed.contains("3 entries, frames 1 to 9,003"),
        "{printed}"
    );
    let mode = std::fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    let again = follower.run(&["snapshot", "save", text(&file)]);
    assert_eq!(again.status.code(), Some(2), "{}", describe(&again));
    follower.ok(&["snapshot", "save", text(&file), "--consistent", "--force"]);
    let printed = output(tidings().args(["snapshot", "inspect", text(&file), "--json"]));
    assert!(printed.status.success(), "{}", describe(&printed));
    let info: Value = serde_json::from_slice(&printed.stdout).unwrap();
    assert_eq!(info["Newest"], 9003);
    assert_eq!(info["Oldest"], 1);
    assert_eq!(info["Entries"], 3);
    assert_eq!(info["Servers"].as_array().unwrap().len(), 3);
    assert!(info["Segments"].as_u64() > Some(1), "{info}");
    eventually("the files to be as large as the snapshot says", || {
        let bytes: usize = history(follower.data_dir()).iter().map(|f| f.1.len()).sum();
        (info["HistoryBytes"] == bytes).then_some(())
    });

    // Change one entry, delete one and add one.
    put(&cluster.servers[leader], "a", r#"{"n":9}"#);
    cluster.servers[leader].ok(&["state", "delete", "Config", "b"]);
    put(&cluster.servers[leader], "d", r#"{"n":4}"#);
    cluster.servers[leader].ok(&["publish", "Deploy", "Done"]);
    let before = newest(&cluster.servers[leader]);
    assert_eq!(before, 9007);

    // Both the client and the server reject a damaged file.
    let whole = std::fs::read(&file).unwrap();
    let damaged = dir.path().join("damaged.snap");
    let server = &cluster.servers[asked(2)];
    let mut changed = whole.clone();
    let at = changed.len() - 1000;
    changed[at] ^= 1;
    for (bytes, code) in [
        (&whole[..whole.len() - 1], "snapshot_damaged"),
        (&changed[..], "snapshot_damaged"),
        (b"{\"Index\":1}\n", "not_a_snapshot"),
    ] {
        std::fs::write(&damaged, bytes).unwrap();
        let refused = server.run(&["snapshot", "restore", text(&damaged), "--yes"]);
        assert_eq!(refused.status.code(), Some(1), "{}", describe(&refused));
        let printed = describe(&refused);
        assert!(
            printed.contains("use another copy") || printed.contains("tidings snapshot save"),
            "{printed}"
        );
        let answer = post(&server.address, bytes);
        assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
        assert!(answer.contains(code), "{answer}");
    }
    let unasked = server.run(&["snapshot", "restore", text(&file)]);
    assert_eq!(unasked.status.code(), Some(2), "{}", describe(&unasked));
    assert!(
        describe(&unasked).contains("--yes"),
        "{}",
        describe(&unasked)
    );
    assert_eq!(newest(server), before, "nothing has changed");

    // Both streams begin at an index, because they may connect after the restore.
    let mut announcements = cluster.servers[asked(1)].start_stream(&[
        "stream", "--topic", "Timeline", "--from", "9008", "--output", "json",
    ]);
    let mut entries = cluster.servers[leader].start_stream(&[
        "stream", "--topic", "Config", "--from", "9008", "--output", "json",
    ]);
    let printed = server.ok(&[
        "snapshot",
        "restore",
        text(&file),
        "--yes",
        "--output",
        "json",
    ]);
    let restored: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!(restored["Written"], 2, "{restored}");
    assert_eq!(restored["Removed"], 1, "{restored}");
    assert_eq!(restored["Index"], before + 4, "{restored}");
    let line: Value = serde_json::from_str(&announcements.take(1)[0]).unwrap();
    assert_eq!(line["Index"], restored["Index"]);
    let event = &line["Events"][0];
    assert_eq!(event["Type"], "StateRestored", "{event}");
    assert_eq!(event["Payload"]["Newest"], 9003, "{event}");
    let changes: Vec<(String, String)> = entries
        .take(3)
        .iter()
        .map(|line| {
            let frame: Value = serde_json::from_str(line).unwrap();
            let text = |name: &str| frame["Events"][0][name].as_str().unwrap().to_owned();
            (text("Key"), text("Type"))
        })
        .collect();
    let change = |key: &str, kind: &str| (key.to_owned(), kind.to_owned());
    assert_eq!(
        changes,
        [
            // Removals come first, because they make room for the others.
            change("d", "RemovedByRestore"),
            change("a", "EntryPut"),
            change("b", "EntryPut")
        ]
    );

    // Restore again through a relay, and with plain HTTP: nothing is left to change.
    let peer = cluster.servers[0].peer.clone().unwrap();
    let flags = ["--http", "127.0.0.1:0", "--node", "a1", "--join", &peer];
    let agent = Agent::spawn(&cluster.data_dir("a1"), &flags).unwrap();
    agent.wait_until_ready();
    let through = dir.path().join("through.snap");
    agent.ok(&["snapshot", "save", text(&through)]);
    let printed = agent.ok(&[
        "snapshot",
        "restore",
        text(&through),
        "-y",
        "--output",
        "json",
    ]);
    let nothing: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!(nothing["Written"], 0, "{nothing}");
    assert_eq!(nothing["Removed"], 0, "{nothing}");
    for address in [&server.address, &agent.address] {
        let answer = post(address, &whole);
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        assert!(answer.contains(r#""Written":0,"Removed":0,"#), "{answer}");
    }

    cluster.check_one_history();
    for server in &cluster.servers {
        let now = ["a", "b", "c", "d"].map(|key| entry(server, key));
        let n = |n: u64| Some(serde_json::json!({ "n": n }));
        assert_eq!(now, [n(1), n(2), n(3), None]);
    }
    let all = history(cluster.servers[0].data_dir());
    let lines: Vec<&[u8]> = all
        .iter()
        .flat_map(|(_, bytes)| bytes.split_inclusive(|&byte| byte == b'\n'))
        .collect();
    assert_eq!(lines.len() as u64, before + 7);
    for (n, line) in lines.iter().enumerate() {
        let begin = format!("{{\"Index\":{},", n + 1);
        assert!(line.starts_with(begin.as_bytes()), "frame {}", n + 1);
    }
    let verified = cluster.servers[0].ok(&["verify", "--cluster"]);
    assert!(
        verified.contains("ok: 3 servers have the same frames 1 to 9,014"),
        "{verified}"
    );
    drop(agent);
    let last = cluster.take("s3");
    last.stop();
}

#[test]
#[ignore = "not quick"]
fn new_cluster_starts_from_a_snapshot_file() {
    let mut cluster = Cluster::of_three();
    put(&cluster.servers[0], "limits", r#"{"max":7}"#);
    cluster.servers[1].ok(&["publish", "Deploy", "Started", "--key", "before"]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("t.snap");
    cluster.servers[2].ok(&["snapshot", "save", text(&file), "--consistent"]);
    let timeline = cluster.servers[0].status()["Timeline"]["Id"].clone();
    cluster.servers[1].ok(&["publish", "Deploy", "Done", "--key", "lost"]);
    for server in &mut cluster.servers {
        server.kill();
    }

    let found = |data_dir: &Path, extra: &[&str]| {
        let mut command = tidings();
        command.args([
            "snapshot",
            "restore",
            text(&file),
            "--data-dir",
            text(data_dir),
        ]);
        output(command.args(extra))
    };
    // An existing data directory is not overwritten.
    let refused = found(&cluster.data_dir("s1"), &["--node", "s1"]);
    assert_eq!(refused.status.code(), Some(1), "{}", describe(&refused));
    assert!(
        describe(&refused).contains("empty data directory"),
        "{}",
        describe(&refused)
    );
    let new = dir.path().join("n1");
    let refused = found(&new, &["--addr", "h:1"]);
    assert_eq!(refused.status.code(), Some(2), "{}", describe(&refused));
    let done = keeps_owner(&new, || found(&new, &["--node", "n1"]));
    let printed = describe(&done);
    assert!(
        printed.contains("next: start the agent with this data directory"),
        "{printed}"
    );

    let flags = |name: &str, join: &[&str]| {
        let mut flags = server_flags(name);
        for peer in join {
            flags.extend(["--join".to_owned(), (*peer).to_owned()]);
        }
        flags
    };
    let start = |name: &str, flags: Vec<String>| {
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let server = Agent::spawn(&dir.path().join(name), &flags).unwrap();
        server.wait_until_ready();
        server
    };
    let first = start("n1", flags("n1", &[]));
    assert_eq!(newest(&first), 2);
    let peer = first.peer.clone().unwrap();
    let second = start("n2", flags("n2", &[&peer]));
    let third = start("n3", flags("n3", &[&peer]));
    let servers = [first, second, third];
    for server in &servers {
        assert_eq!(entry(server, "limits"), Some(serde_json::json!({"max": 7})));
    }
    servers[2].ok(&["publish", "Deploy", "Done", "--key", "after"]);
    let seen = servers[1].ok(&["stream", "--from", "beginning", "--count", "3"]);
    assert!(seen.contains("before") && seen.contains("after"), "{seen}");
    assert!(!seen.contains("lost"), "{seen}");
    let anew = servers[0].status()["Timeline"]["Id"].clone();
    assert!(anew.is_string() && anew != timeline, "{anew} {timeline}");
    // The servers exchange their addresses for clients shortly after they are ready.
    eventually("all servers to have the same", || {
        let verified = describe(&servers[0].run(&["verify", "--cluster"]));
        verified
            .contains("ok: 3 servers have the same frames 1 to 3")
            .then_some(())
    });
}

/// A snapshot contains the whole timeline, so it needs the token.
#[test]
fn snapshots_require_the_token() {
    let dir = tempfile::tempdir().unwrap();
    let secret = "0123456789abcdef0123456789abcdef";
    let token = dir.path().join("token");
    std::fs::write(&token, secret).unwrap();
    std::fs::set_permissions(&token, std::fs::Permissions::from_mode(0o600)).unwrap();
    let config = dir.path().join("tidings.toml");
    std::fs::write(
        &config,
        format!("[http]\ntoken_file = {:?}\n", text(&token)),
    )
    .unwrap();
    let flags = ["--dev", "--http", "127.0.0.1:0", "--config", text(&config)];
    let agent = Agent::spawn(&dir.path().join("data"), &flags).unwrap();
    let file = dir.path().join("t.snap");
    let run = |args: &[&str], token: Option<&str>| {
        let mut command = agent.client(args);
        if let Some(token) = token {
            command.env("TIDINGS_TOKEN", token);
        }
        output(&mut command)
    };
    let published = run(&["state", "put", "Config", "limits", "{}"], Some(secret));
    assert!(published.status.success(), "{}", describe(&published));
    for wrong in [None, Some("0123456789abcdef0123456789abcdeg")] {
        let refused = run(&["snapshot", "save", text(&file)], wrong);
        assert_eq!(refused.status.code(), Some(1), "{}", describe(&refused));
        assert!(
            describe(&refused).contains("TIDINGS_TOKEN"),
            "{}",
            describe(&refused)
        );
        assert!(!file.exists());
    }
    let saved = run(&["snapshot", "save", text(&file)], Some(secret));
    assert!(saved.status.success(), "{}", describe(&saved));
    for wrong in [None, Some("0123456789abcdef0123456789abcdeg")] {
        let refused = run(&["snapshot", "restore", text(&file), "--yes"], wrong);
        assert_eq!(refused.status.code(), Some(1), "{}", describe(&refused));
        assert!(
            describe(&refused).contains("TIDINGS_TOKEN"),
            "{}",
            describe(&refused)
        );
    }
    let restored = run(&["snapshot", "restore", text(&file), "--yes"], Some(secret));
    assert!(restored.status.success(), "{}", describe(&restored));
    assert!(
        describe(&restored).contains("marks the end"),
        "{}",
        describe(&restored)
    );
}

#[test]
#[ignore = "not quick"]
fn secrets_in_snapshots_are_encrypted_or_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&dir.path().join("data"));
    let url = "http://127.0.0.1:1/HUSH";
    agent.ok(&[
        "webhook",
        "add",
        url,
        "--name",
        "w",
        "--bearer-token",
        "HUSH",
    ]);
    agent.ok(&["webhook", "add", "file:/srv/events", "--name", "log"]);
    let secret = "HUSH".repeat(10);
    agent.ok(&["app", "add", "importer", "--secret", &secret]);
    let key = dir.path().join("key");
    std::fs::write(&key, "0123456789abcdef\n").unwrap();
    let save = |name: &str, options: &[&str]| {
        let path = dir.path().join(name);
        let printed = agent.ok(&[&["snapshot", "save", text(&path)], options].concat());
        assert_eq!(printed.contains("contains the secrets"), options.is_empty());
        let bytes = std::fs::read(&path).unwrap();
        (path, bytes.windows(4).any(|bytes| bytes == b"HUSH"))
    };
    assert!(
        save("plain.snap", &[]).1,
        "the test looks for the wrong text"
    );

    let (encrypted, is_readable) = save("encrypted.snap", &["--key-file", text(&key)]);
    assert!(!is_readable);
    let inspect = ["snapshot", "inspect", text(&encrypted)];
    let refused = agent.run(&inspect);
    assert!(!refused.status.success() && describe(&refused).contains("--key-file"));
    let with_key = ["--key-file", text(&key)];
    let info = agent.ok(&[&inspect[..], &with_key].concat());
    assert!(info.contains("complete"), "{info}");
    let restore = ["snapshot", "restore", text(&encrypted), "--yes"];
    agent.ok(&[&restore[..], &with_key].concat());

    let (without, is_readable) = save("without.snap", &["--without-secrets"]);
    assert!(!is_readable);
    agent.stop();
    let new = dir.path().join("new");
    let created = output(tidings().args([
        "snapshot",
        "restore",
        text(&without),
        "--data-dir",
        text(&new),
        "--node",
        "n1",
    ]));
    assert!(created.status.success(), "{}", describe(&created));
    let flags = server_flags("n1");
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let server = Agent::spawn(&new, &flags).unwrap();
    server.wait_until_ready();
    let shown = |name: &str| -> Value {
        let shown = server.ok(&["webhook", "show", name, "--output", "json"]);
        serde_json::from_str(&shown).unwrap()
    };
    let webhook = shown("w");
    assert_eq!(webhook["State"], "paused", "{webhook}");
    let warning = webhook["Warning"].as_str().unwrap();
    assert!(warning.contains("snapshot without secrets"), "{warning}");
    assert_ne!(shown("log")["State"], "paused");
    server.ok(&["webhook", "mod", "w", "--url", url, "--bearer-token", "new"]);
    server.ok(&["webhook", "resume", "w"]);
    assert_eq!(shown("w")["Warning"], Value::Null);
    assert!(!server.ok(&["app", "list"]).contains("importer"));
}
