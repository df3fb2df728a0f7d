//! Servers that are down, and `tidings server recover` after the loss of a majority.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};

use crate::cluster::servers::servers;
use crate::real_agent::cluster::{Cluster, history, server_flags};
use crate::real_agent::{Agent, describe, event_lines, eventually, output, tidings};

/// Small segments, and the smallest log that triggers a snapshot.
const SMALL: &str = "[store]\nsegment_bytes = \"1MiB\"\nsnapshot_log_bytes = \"1MiB\"\n";
const HINT: &str = "tidings server recover";
const NAMES: [&str; 3] = ["s1", "s2", "s3"];

fn recover(data_dir: &Path, flags: &[&str]) -> Output {
    let mut command = tidings();
    command.args(["server", "recover", "--data-dir"]);
    output(command.arg(data_dir).args(flags))
}

fn assert_fails(output: &Output, reason: &str) {
    let printed = describe(output);
    assert!(!output.status.success(), "{printed}");
    assert!(printed.contains(reason), "{printed}");
}

fn await_log(agent: &Agent, text: &str) {
    eventually(text, || agent.log().contains(text).then_some(()));
}

/// Kills a server, and returns its HTTP and peer addresses.
fn kill(cluster: &mut Cluster, name: &str) -> (String, String) {
    let server = cluster.take(name);
    (server.address.clone(), server.peer.clone().unwrap())
}

/// The names of the servers, the leader's first.
fn leader_first(cluster: &Cluster) -> [&'static str; 3] {
    let mut names = NAMES;
    names.swap(0, cluster.leader());
    names
}

fn history_text(data_dir: &Path) -> String {
    let bytes = history(data_dir).into_iter().flat_map(|(_, bytes)| bytes);
    String::from_utf8(bytes.collect()).unwrap()
}

/// Also: old servers that return cannot join or change the new cluster.
#[test]
#[ignore = "not quick"]
fn surviving_server_is_recovered_and_grows_to_three() {
    let mut cluster = Cluster::of_three_with(SMALL);
    let [name, lost @ ..] = leader_first(&cluster);
    let (survivor, data_dir) = (cluster.server(name), cluster.data_dir(name));
    let published =
        survivor.run_with_input(&["publish", "--ndjson", "-"], &event_lines(1..=10_000));
    assert!(published.status.success(), "{}", describe(&published));
    survivor.ok(&["state", "put", "Config", "limits", r#"{"max":7}"#]);
    let old_timeline = survivor.status()["Timeline"]["Id"].clone();
    let url = format!("http://{}", survivor.address);
    let flags = ["--node", "relay", "--http", "127.0.0.1:0"];
    let variables = [("TIDINGS_RELAY_SERVERS", url.as_str())];
    let relay =
        Agent::spawn_with_variables(&cluster.data_dir("relay"), &flags, &variables).unwrap();
    relay.ok(&["publish", "Deploy", "Done", "--key", "before"]);
    eventually("the relay's event", || {
        history_text(&data_dir).contains("before").then_some(())
    });
    cluster.check_one_history();
    let before = history_text(&data_dir);

    for name in lost {
        kill(&mut cluster, name);
    }
    // The leader may still write this event to its log, but cannot commit it.
    relay.ok(&["publish", "Deploy", "Done", "--key", "spooled"]);
    let survivor = cluster.server(name);
    await_log(survivor, HINT);
    assert_fails(&survivor.run(&["server", "remove", lost[0]]), HINT);
    assert_fails(&survivor.run(&["status", "--ready"]), HINT);

    let (http, peer) = kill(&mut cluster, name);
    // After a restart, it is not the leader.
    cluster.start_again(name, &http, &peer);
    eventually("the hint", || {
        let ready = cluster.server(name).run(&["status", "--ready"]);
        describe(&ready).contains(HINT).then_some(())
    });
    kill(&mut cluster, name);
    // As under systemd, if the test may change the owner.
    let _ = std::os::unix::fs::chown(&data_dir, Some(65_534), None);
    let recovered = recover(&data_dir, &["--yes", "--output", "json"]);
    assert!(recovered.status.success(), "{}", describe(&recovered));
    let recovered: Value = serde_json::from_slice(&recovered.stdout).unwrap();
    let mut removed = lost;
    removed.sort_unstable();
    assert_eq!(recovered["Removed"], json!(removed));
    assert_ne!(recovered["Timeline"], old_timeline);
    let owner = |path: &Path| path.metadata().unwrap().uid();
    assert_eq!(owner(&data_dir.join("timeline")), owner(&data_dir));
    let verified = output(tidings().args(["verify", "--data-dir"]).arg(&data_dir));
    assert!(verified.status.success(), "{}", describe(&verified));
    assert_fails(&recover(&data_dir, &["--yes"]), "already the only server");

    cluster.start_again(name, &http, &peer);
    let survivor = cluster.server(name);
    survivor.wait_until_ready();
    assert_eq!(survivor.status()["Timeline"]["Id"], recovered["Timeline"]);
    assert!(
        survivor
            .ok(&["state", "get", "Config", "limits"])
            .contains('7')
    );
    relay.ok(&["publish", "Deploy", "Done", "--key", "after"]);
    let after = eventually("the relay's spool", || {
        Some(history_text(&data_dir)).filter(|text| text.contains("\"after\""))
    });
    assert!(after.starts_with(&before));
    assert_eq!(after.matches("\"spooled\"").count(), 1);

    // The old servers return with their data.
    let returned = lost.map(|name| {
        let mut flags = server_flags(name);
        flags.extend(["--join".to_owned(), peer.clone()]);
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        (name, Agent::spawn(&cluster.data_dir(name), &flags))
    });
    for (name, started) in returned {
        // It may have stopped before the test saw it listen.
        let log = started.map_or_else(|log| log, Agent::wait_for_failure);
        assert!(log.contains("cluster that was recovered"), "{log}");
        assert!(log.contains("empty data directory"), "{log}");
        assert_fails(&recover(&cluster.data_dir(name), &["--yes"]), "was removed");
        assert!(history_text(&cluster.data_dir(name)).starts_with(&before));
        std::fs::remove_dir_all(cluster.data_dir(name)).unwrap();
    }
    assert_eq!(servers(cluster.server(name)).len(), 1);

    for name in lost {
        cluster.add(name, &["--bootstrap-expect", "3"]);
    }
    cluster.wait_until_ready();
    for server in &cluster.servers {
        eventually("three voters", || {
            let servers = servers(server);
            let voters = servers.iter().filter(|server| server["Role"] == "voter");
            (voters.count() == 3).then_some(())
        });
    }
    cluster.check_one_history();
    cluster.take(name).stop();
    cluster.servers[0].ok(&["publish", "Deploy", "Done", "--key", "last"]);
    cluster.check_one_history();
}

/// There is no recovery while the cluster runs, or without confirmation.
#[test]
#[ignore = "not quick"]
fn recovery_is_rejected_while_it_could_harm() {
    let mut cluster = Cluster::of_three();
    cluster.servers[0].ok(&["publish", "Deploy", "Done"]);
    cluster.check_one_history();
    let data_dir = cluster.data_dir("s3");
    assert_fails(&recover(&data_dir, &["--yes"]), "in use by");
    let (http, peer) = kill(&mut cluster, "s3");
    assert_fails(
        &recover(&data_dir, &["--yes"]),
        "s1 still accepts connections",
    );
    assert_fails(&recover(&data_dir, &["--force"]), "with --yes");
    let mistyped = cluster.data_dir("s33");
    assert_fails(&recover(&mistyped, &["--yes"]), "not a data directory");
    assert!(!mistyped.exists());
    let plan = describe(&recover(&data_dir, &["--dry-run"]));
    assert!(plan.contains("a recovery removes s1, s2"), "{plan}");

    cluster.start_again("s3", &http, &peer);
    cluster.wait_until_ready();
    cluster.server("s3").ok(&["publish", "Deploy", "Done"]);
    cluster.check_one_history();
}

#[test]
#[ignore = "not quick"]
fn dead_server_is_logged_once_and_again_when_it_is_back() {
    let mut cluster = Cluster::of_three();
    let [leader, dead, _] = leader_first(&cluster);
    let (http, peer) = kill(&mut cluster, dead);
    for server in &cluster.servers {
        await_log(server, "cannot reach a server");
    }
    // Long enough for dozens of heartbeats and another round of greetings.
    eventually("a long silence", || {
        let leader = cluster.server(leader);
        leader.ok(&["publish", "Deploy", "Done"]);
        let servers = servers(leader);
        let dead = servers.iter().find(|server| server["Name"] == dead)?;
        let silence = dead["LastContactMs"].as_u64();
        silence.is_none_or(|millis| millis > 11_000).then_some(())
    });
    for server in &cluster.servers {
        let log = server.log();
        let is_about_it =
            |line: &&str| line.contains("cannot reach a server") && line.contains(&peer);
        assert_eq!(log.lines().filter(is_about_it).count(), 1, "{log}");
        // A busy machine can cause a few others.
        let warnings = log
            .matches("WARN openraft")
            .chain(log.matches("WARN tidings_raft"));
        assert!(warnings.count() < 8, "{log}");
    }
    cluster.start_again(dead, &http, &peer);
    await_log(cluster.server(leader), "a server responds again");
}

#[test]
fn unreachable_nomad_and_servers_of_a_relay_are_logged_once() {
    let dir = tempfile::tempdir().unwrap();
    let start = |name: &str, variable| {
        let flags = ["--http", "127.0.0.1:0"];
        // Nothing listens at this privileged port.
        let variables = [
            (variable, "http://127.0.0.1:1"),
            ("TIDINGS_LOG_LEVEL", "debug"),
        ];
        Agent::spawn_with_variables(&dir.path().join(name), &flags, &variables).unwrap()
    };
    let relay = start("relay", "TIDINGS_RELAY_SERVERS");
    relay.ok(&["publish", "Deploy", "Done"]);
    let server = start("server", "TIDINGS_NOMAD_ADDRESSES");
    let failure = "cannot read Nomad's event stream";
    eventually("several attempts", || {
        (server.log().matches(failure).count() > 3).then_some(())
    });
    let warnings = |agent: &Agent, text: &str| {
        let log = agent.log();
        let lines = log.lines().filter(|line| line.contains(text));
        lines.filter(|line| line.contains("WARN")).count()
    };
    assert_eq!(warnings(&server, failure), 1, "{}", server.log());
    // Checking a server and sending to it fail with different words.
    let logged = warnings(&relay, "cannot reach a server");
    assert!((1..=2).contains(&logged), "{}", relay.log());
}
