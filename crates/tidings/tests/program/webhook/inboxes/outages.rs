//! Deliveries while leaders change and servers are away.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use super::sender::{
    HMAC, MAPPING, add, deliver, file, is_in_files, json_of, metric, names, notification, result,
    signed, wait_for_empty_spool, with_current_keys,
};
use crate::real_agent::cluster::Cluster;
use crate::real_agent::{Agent, eventually};

/// Starts a relay of this server, with further settings.
pub fn relay(data_dir: &Path, server: &str, variables: &[(&str, &str)]) -> Agent {
    let variables = [variables, &[("TIDINGS_RELAY_SERVERS", server)]].concat();
    let flags = ["--http", "127.0.0.1:0", "--node", "r1"];
    Agent::spawn_with_variables(data_dir, &flags, &variables).unwrap()
}

fn backup(name: impl std::fmt::Display) -> Vec<u8> {
    format!(r#"{{"name":"{name}"}}"#).into_bytes()
}

#[test]
#[ignore = "not quick"]
fn killed_leader_fails_no_request_and_repeats_no_event() {
    let mut cluster = Cluster::of_three();
    let mapping = file(
        cluster.servers[0].data_dir().parent().unwrap(),
        "m.toml",
        MAPPING,
    );
    let secret = add(
        &cluster.servers[0],
        "in",
        &[&HMAC[..], &["--mapping", &mapping]].concat(),
    );
    // A server needs the leader until it knows the inbox. Then it opens its spool.
    for server in &cluster.servers {
        wait_for_empty_spool(server, "");
    }
    let leader = cluster.leader();
    let mut leader = cluster.servers.remove(leader);
    let (sent, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
    let is_killed = AtomicBool::new(false);
    let wait_for = |number| {
        eventually("more deliveries", || {
            (sent.load(Ordering::SeqCst) >= number).then_some(())
        });
    };
    thread::scope(|scope| {
        for server in &cluster.servers {
            scope.spawn(|| {
                while !stop.load(Ordering::SeqCst) && sent.load(Ordering::SeqCst) < 900 {
                    // The second half of the deliveries is for the time after the kill.
                    if sent.load(Ordering::SeqCst) >= 450 {
                        eventually("the leader to be killed", || {
                            is_killed.load(Ordering::SeqCst).then_some(())
                        });
                    }
                    let body = backup(sent.fetch_add(1, Ordering::SeqCst));
                    result(signed(&server.address, "in", &secret, &[], &body));
                }
            });
        }
        wait_for(20);
        leader.kill();
        let sent_before = sent.load(Ordering::SeqCst);
        is_killed.store(true, Ordering::SeqCst);
        wait_for(sent_before + 20);
        stop.store(true, Ordering::SeqCst);
    });
    let mut expected: Vec<_> = (0..sent.into_inner())
        .map(|it| format!("Done {it}"))
        .collect();
    expected.sort();
    cluster
        .servers
        .iter()
        .for_each(|it| wait_for_empty_spool(it, ""));
    let mut stored = names(&cluster.servers[cluster.leader()], "", "Backup");
    stored.sort();
    assert_eq!(stored, expected);

    // Each server lists the deliveries of both.
    for (server, other) in [(0, 1), (1, 0)].map(|(a, b)| (&cluster.servers[a], &cluster.servers[b]))
    {
        let (_, accepted) = signed(&other.address, "in", &secret, &[], &backup(&other.address));
        eventually("the other server's delivery", || {
            let last = json_of(server, &["inbox", "deliveries", "in"]);
            (last["Deliveries"][0]["Id"] == accepted["Id"]).then_some(())
        });
    }
}

#[test]
#[ignore = "not quick"]
fn server_without_a_majority_keeps_deliveries_on_its_disk() {
    let mut cluster = Cluster::of_three();
    let secret = add(cluster.server("s1"), "am", &["--from", "alertmanager"]);
    let send = |agent: &Agent, is_firing| {
        result(deliver(
            &agent.address,
            "am",
            &secret,
            &notification(&[("Down", is_firing)]),
        ))
    };
    eventually("the server to know the inbox", || {
        metric(cluster.server("s1"), "", "tidings_inbox_spool_deliveries ")
    });
    let addresses = |it: Agent| (it.address.clone(), it.peer.clone().unwrap());
    let [second, _] = ["s2", "s3"].map(|name| addresses(cluster.take(name)));
    for is_firing in [true, true, false] {
        assert_eq!(send(cluster.server("s1"), is_firing), "spooled");
    }
    // It cannot know that there is no such secret.
    assert_eq!(
        deliver(&cluster.server("s1").address, "am", "wrong", "{}").0,
        503
    );

    let first = addresses(cluster.take("s1"));
    cluster.start_again("s1", &first.0, &first.1);
    assert_eq!(send(cluster.server("s1"), false), "spooled");
    cluster.start_again("s2", &second.0, &second.1);
    wait_for_empty_spool(cluster.server("s1"), "");
    let stored = names(&cluster.servers[cluster.leader()], "", "Alert");
    assert_eq!(
        stored,
        ["AlertFiring am/Down/f0", "AlertResolved am/Down/f0"]
    );
}

#[test]
#[ignore = "not quick"]
fn alerts_that_several_senders_repeat_at_several_servers_fire_and_resolve_once() {
    // No ID is remembered for long.
    let cluster = Cluster::of_three_with("[timeline]\ndedupe_age = \"1s\"\n");
    let secret = add(&cluster.servers[0], "am", &["--from", "alertmanager"]);
    let alerts: Vec<String> = (0..10).map(|it| format!("A{it}")).collect();
    // The last round has late repeats of the first.
    for is_firing in [true, false, true] {
        let group: Vec<_> = alerts.iter().map(|name| (&**name, is_firing)).collect();
        let body = notification(&group);
        thread::scope(|scope| {
            for server in cluster.servers.iter().chain(&cluster.servers) {
                scope.spawn(|| {
                    for _ in 0..3 {
                        result(deliver(&server.address, "am", &secret, &body));
                    }
                });
            }
        });
        cluster
            .servers
            .iter()
            .for_each(|it| wait_for_empty_spool(it, ""));
    }
    let leader = &cluster.servers[cluster.leader()];
    let mut stored = names(leader, "", "Alert");
    stored.sort();
    let of_type = |kind| {
        alerts
            .iter()
            .map(move |name| format!("Alert{kind} am/{name}/f0"))
    };
    assert_eq!(
        stored,
        of_type("Firing")
            .chain(of_type("Resolved"))
            .collect::<Vec<_>>()
    );
    assert_eq!(
        leader.ok(&["state", "list", "Alert", "--output", "json"]),
        ""
    );
}

#[test]
#[ignore = "not quick"]
fn relay_with_a_full_spool_answers_503_and_one_without_inboxes_gets_no_keys() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Agent::start(&dir.path().join("server"));
    let secret = add(&server, "in", &[]);
    let start = |name, variable| relay(&dir.path().join(name), &server.address, &[variable]);
    let small = start("small", ("TIDINGS_SPOOL_BYTES_MAX", "4MiB"));
    let disabled = start("disabled", ("TIDINGS_INBOXES_ENABLED", "false"));
    small.wait_until_ready();
    let first = with_current_keys(|| deliver(&small.address, "in", &secret, "first"));
    result(first);
    assert_eq!(deliver(&disabled.address, "in", &secret, "first").0, 404);
    assert!(!disabled.data_dir().join("inboxes").exists());

    server.kill();
    let send = |text: &str| deliver(&small.address, "in", &secret, &text.repeat(2_000_000));
    assert_eq!(result(send("a")), "spooled");
    assert_eq!(send("b").0, 503);
}

#[test]
#[ignore = "not quick"]
fn relay_authenticates_and_keeps_deliveries_without_servers_also_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let (server_dir, relay_dir) = (dir.path().join("server"), dir.path().join("relay"));
    let mut server = Agent::start(&server_dir);
    let mut agent = relay(&relay_dir, &server.address, &[]);
    agent.wait_until_ready();
    let mapping = file(dir.path(), "m.toml", MAPPING);
    let token = add(&agent, "am", &["--from", "alertmanager"]);
    let added = json_of(
        &agent,
        &[&["inbox", "add", "in", "--mapping", &mapping], &HMAC[..]].concat(),
    );
    assert_eq!(
        added["Url"],
        format!("http://{}/v1/inbox/in", agent.address)
    );
    let secret = added["Secret"].as_str().unwrap();
    let send = |agent: &Agent, body: &[u8]| result(signed(&agent.address, "in", secret, &[], body));
    let alert = |agent: &Agent, is_firing| {
        result(deliver(
            &agent.address,
            "am",
            &token,
            &notification(&[("Down", is_firing)]),
        ))
    };
    let before = with_current_keys(|| signed(&agent.address, "in", secret, &[], &backup("before")));
    result(before);
    let forged = with_current_keys(|| signed(&agent.address, "in", "wrong", &[], b"{}"));
    assert_eq!(forged.0, 401);
    eventually("the relay's refusal to be listed", || {
        let last = json_of(&server, &["inbox", "deliveries", "in"]);
        let newest = &last["Deliveries"][0];
        (newest["Result"] == "refused" && newest["Node"] == "r1").then_some(())
    });

    server.kill();
    assert_eq!(
        [send(&agent, &backup("away")), alert(&agent, true)],
        ["spooled"; 2]
    );
    agent.kill();
    let agent = relay(&relay_dir, &server.address, &[]);
    let large = format!(r#"{{"name":"large","log":"{}"}}"#, "x".repeat(3 << 20));
    for body in [
        &backup("away")[..],
        &backup("restarted"),
        b"{}",
        large.as_bytes(),
    ] {
        assert_eq!(send(&agent, body), "spooled");
    }
    assert_eq!([alert(&agent, true), alert(&agent, false)], ["spooled"; 2]);
    assert_eq!(
        signed(&agent.address, "in", "wrong", &[], &backup("forged")).0,
        503
    );
    assert!(!is_in_files(&relay_dir, &token));
    assert!(!is_in_files(&relay_dir.join("inboxes/spool"), secret));

    let server = Agent::start_at(&server_dir, &server.address);
    wait_for_empty_spool(&agent, "");
    let expected = ["before", "away", "restarted", "large"].map(|it| format!("Done {it}"));
    assert_eq!(names(&server, "", "Backup"), expected);
    assert_eq!(
        names(&server, "", "Alert"),
        ["AlertFiring am/Down/f0", "AlertResolved am/Down/f0"]
    );
    assert_eq!(json_of(&agent, &["inbox", "get", "in"])["Failed"], 1);
}
