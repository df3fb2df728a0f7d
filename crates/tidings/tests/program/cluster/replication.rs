//! Servers that share one timeline, as processes.

use serde_json::Value;

use crate::real_agent::cluster::{Cluster, server_flags};
use crate::real_agent::{Agent, describe, eventually};

fn flags(all: &[String]) -> Vec<&str> {
    all.iter().map(String::as_str).collect()
}

/// G1, G2: every server accepts events, all store the same bytes, and the cluster survives the loss of its leader.
#[test]
#[ignore = "not quick"]
fn three_servers_share_one_timeline_and_survive_the_leader() {
    let mut cluster = Cluster::of_three();
    let first = cluster.servers[0].printed();
    assert!(
        first.contains("waiting for 2 more servers: 1 of 3 here (s1)"),
        "{first}"
    );
    let mut indexes = Vec::new();
    for (n, server) in cluster.servers.iter().enumerate() {
        let printed = server.ok(&[
            "publish",
            "Deploy",
            "Started",
            "--key",
            &format!("k{n}"),
            "--output",
            "json",
        ]);
        let answer: Value = serde_json::from_str(&printed).unwrap();
        indexes.push(answer["Index"].as_u64().unwrap());
    }
    assert!(indexes.is_sorted_by(|a, b| a < b), "{indexes:?}");
    cluster.check_one_history();

    let leader = cluster.leader();
    eventually("the leader to print that it is ready", || {
        let printed = cluster.servers[leader].printed();
        printed
            .contains("ready: 3 servers store the timeline")
            .then_some(())
    });
    let stopped = cluster.servers.remove(leader);
    stopped.stop();
    cluster.leader();
    for server in &cluster.servers {
        server.ok(&["publish", "Deploy", "Done"]);
    }
    cluster.check_one_history();
}

#[test]
#[ignore = "not quick"]
fn killed_leader_is_replaced_before_the_election_timeout() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    // The drop kills the server.
    drop(cluster.servers.remove(leader));
    cluster.leader();
    eventually("a server to notice the end of the process", || {
        let mut logs = cluster.servers.iter().map(Agent::log);
        let is_noticed = logs.any(|log| log.contains("the leader's process has ended"));
        is_noticed.then_some(())
    });
    cluster.servers[0].ok(&["publish", "Deploy", "Done"]);
    cluster.check_one_history();
}

#[test]
#[ignore = "not quick"]
fn single_server_becomes_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    // Without --server, as most timelines begin.
    let alone = Agent::start(&dir.path().join("s1"));
    alone.ok(&["publish", "Deploy", "Started", "--key", "before"]);
    alone.stop();

    let data = dir.path().join("s1");
    let first = Agent::spawn(&data, &flags(&server_flags("s1"))).unwrap();
    first.wait_until_ready();
    let mut joining = server_flags("s2");
    joining.extend(["--join".to_owned(), first.peer.clone().unwrap()]);
    let second = Agent::spawn(&dir.path().join("s2"), &flags(&joining)).unwrap();
    second.wait_until_ready();
    second.ok(&["publish", "Deploy", "Done", "--key", "after"]);
    let seen = second.ok(&["stream", "--from", "beginning", "--count", "2"]);
    assert!(seen.contains("before") && seen.contains("after"), "{seen}");

    eventually("the second server to have a vote", || {
        (second.status()["Role"] == "follower").then_some(())
    });

    // Not the other way round: a server of a cluster cannot become a single one again.
    second.stop();
    first.stop();
    let printed = match Agent::spawn(&data, &["--http", "127.0.0.1:0", "--node", "s1"]) {
        Ok(_) => panic!("a timeline of two servers was opened by one"),
        Err(printed) => printed,
    };
    assert!(printed.contains("start it with --server"), "{printed}");
}

#[test]
fn server_without_peers_or_bootstrap_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let refused = |flags: &[&str]| match Agent::spawn(dir.path(), flags) {
        Ok(_) => panic!("{flags:?} was taken"),
        Err(printed) => printed,
    };
    let printed = refused(&flags(&server_flags("s1")));
    assert!(printed.contains("--bootstrap-expect"), "{printed}");
    let printed = refused(&[
        "--dev",
        "--server",
        "--bootstrap-expect",
        "1",
        "--peer",
        "0.0.0.0:0",
    ]);
    assert!(printed.contains("peers.advertise"), "{printed}");
    let printed = refused(&["--dev", "--server", "--join", "nobody"]);
    assert!(printed.contains("hosts with their ports"), "{printed}");
}

#[test]
#[ignore = "not quick"]
fn server_reports_which_peers_it_waits_for() {
    let dir = tempfile::tempdir().unwrap();
    let mut flagged = server_flags("s1");
    flagged.extend(["--bootstrap-expect", "3"].map(str::to_owned));
    let server = Agent::spawn(dir.path(), &flags(&flagged)).unwrap();
    let status = server.status();
    assert_eq!(status["Ready"], false);
    assert_eq!(
        status["NotReady"],
        "waiting for 2 more servers: 1 of 3 here (s1)"
    );
    let printed = server.run(&["publish", "T", "t"]);
    assert!(!printed.status.success(), "{}", describe(&printed));
}
