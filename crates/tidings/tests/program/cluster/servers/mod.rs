//! The verbs for servers, with a cluster of processes.

mod recovery;

use std::fs::OpenOptions;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::real_agent::cluster::{Cluster, history};
use crate::real_agent::{Agent, describe, event_lines, eventually};

fn servers(agent: &Agent) -> Vec<Value> {
    let text = agent.ok(&["server", "list", "--output", "json"]);
    let list: Value = serde_json::from_str(&text).unwrap();
    list["Servers"].as_array().unwrap().clone()
}

fn names(agent: &Agent) -> Vec<String> {
    let mut names: Vec<String> = servers(agent)
        .iter()
        .map(|server| server["Name"].as_str().unwrap().to_owned())
        .collect();
    names.sort();
    names
}

fn role(agent: &Agent, name: &str) -> Option<String> {
    let servers = servers(agent);
    let server = servers.iter().find(|server| server["Name"] == name)?;
    Some(server["Role"].as_str().unwrap().to_owned())
}

#[test]
#[ignore = "not quick"]
fn any_server_lists_all_and_transfers_leadership() {
    let cluster = Cluster::of_three();
    for server in &cluster.servers {
        assert_eq!(names(server), ["s1", "s2", "s3"]);
        for listed in servers(server) {
            let name = listed["Name"].as_str().unwrap();
            assert_eq!(listed["Http"], cluster.server(name).address, "{listed}");
            assert_eq!(listed["Peer"], cluster.server(name).peer.clone().unwrap());
        }
    }
    let table = cluster.servers[0].ok(&["server", "list"]);
    assert_eq!(table.matches("voter").count(), 3, "{table}");
    assert_eq!(table.matches("(leader)").count(), 1, "{table}");
    let status = cluster.servers[0].ok(&["status"]);
    assert!(status.contains("servers\n  NAME"), "{status}");

    let leader = cluster.servers[cluster.leader()].status();
    let next = ["s1", "s2", "s3"]
        .into_iter()
        .find(|name| leader["Node"] != *name)
        .unwrap();
    // The request goes to a Raft follower.
    let follower = cluster.server(next);
    let printed = follower.ok(&["server", "transfer-leader", "--to", next]);
    assert!(!printed.is_empty());
    eventually("it to be the leader", || {
        (follower.status()["Role"] == "leader").then_some(())
    });
    let refused = follower.run(&["server", "transfer-leader", "--to", "s9"]);
    assert_eq!(refused.status.code(), Some(1), "{}", describe(&refused));
    assert!(
        describe(&refused).contains("tidings server list"),
        "{}",
        describe(&refused)
    );
}

#[test]
#[ignore = "not quick"]
fn removed_server_is_replaced_under_the_same_name() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.servers[cluster.leader()].status();
    let dead = ["s1", "s2", "s3"]
        .into_iter()
        .find(|name| leader["Node"] != *name)
        .unwrap();
    cluster.take(dead).kill();
    let alive = &cluster.servers[0];
    alive.ok(&["publish", "Deploy", "Started"]);
    let printed = alive.ok(&["server", "remove", dead]);
    assert_eq!(printed, format!("removed server {dead}\n"));
    assert_eq!(names(alive).len(), 2);

    std::fs::remove_dir_all(cluster.data_dir(dead)).unwrap();
    cluster.add(dead, &[]);
    cluster.server(dead).wait_until_ready();
    for server in &cluster.servers {
        eventually("it to have a vote", || {
            (role(server, dead)? == "voter").then_some(())
        });
    }
    cluster.server(dead).ok(&["publish", "Deploy", "Done"]);
    cluster.check_one_history();
}

#[test]
#[ignore = "not quick"]
fn standby_replaces_a_dead_server() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.servers[cluster.leader()].status();
    let dead = ["s1", "s2", "s3"]
        .into_iter()
        .find(|name| leader["Node"] != *name)
        .unwrap();
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(config.path(), "[server]\nstandby = true\n").unwrap();
    let config = config.path().display().to_string();
    cluster.add("s4", &["--config", &config]);
    cluster.server("s4").wait_until_ready();
    eventually("the standby to be one", || {
        (role(cluster.server("s4"), "s4")? == "standby").then_some(())
    });

    let mut gone = cluster.take(dead);
    gone.kill();
    cluster.server("s4").ok(&["publish", "Deploy", "Started"]);
    let printed = cluster.server("s4").ok(&["server", "remove", dead]);
    assert_eq!(printed, format!("removed server {dead}\n"));
    eventually("it to be gone", || {
        (names(cluster.server("s4")).len() == 3).then_some(())
    });
    let printed = cluster.server("s4").ok(&["server", "promote", "s4"]);
    assert_eq!(printed, "server s4 now has a vote\n");
    for server in &cluster.servers {
        eventually("it to have a vote", || {
            (role(server, "s4")? == "voter").then_some(())
        });
    }
    cluster.server("s4").ok(&["publish", "Deploy", "Done"]);
    cluster.check_one_history();
}

/// Reads a stream of `agent` from `index` on until it ends or contains `text`.
fn stream(agent: &Agent, index: u64, text: &str) -> String {
    let mut socket = TcpStream::connect(&agent.address).unwrap();
    let limit = Some(Duration::from_secs(60));
    socket.set_read_timeout(limit).unwrap();
    let head = format!(
        "GET /v1/event/stream?index={index} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    );
    socket.write_all(head.as_bytes()).unwrap();
    let mut all = Vec::new();
    let mut buffer = [0; 64 << 10];
    while let Ok(length) = socket.read(&mut buffer) {
        all.extend_from_slice(&buffer[..length]);
        if length == 0 || String::from_utf8_lossy(&all).contains(text) {
            break;
        }
    }
    String::from_utf8_lossy(&all).into_owned()
}

/// Number of published events, which fill two segments, and the frame to damage.
const LINES: u64 = 9000;
const DAMAGED_INDEX: u64 = 3001;

/// Changes a byte of a frame on disk while `s2` is stopped, so that the server does not serve it from memory. Returns
/// the beginning of the frame's line.
fn damage_frame(cluster: &mut Cluster) -> String {
    let lines = event_lines(1..=LINES);
    let printed = cluster.servers[0].run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(printed.status.success(), "{}", describe(&printed));
    cluster.check_one_history();
    let stopped = cluster.take("s2");
    stopped.wait_for_first_index();
    let (http, peer) = (stopped.address.clone(), stopped.peer.clone().unwrap());
    let data_dir = stopped.data_dir().to_owned();
    stopped.stop();
    let files = history(&data_dir);
    assert!(files.len() > 1, "the first segment is sealed");
    let begin = format!("{{\"Index\":{DAMAGED_INDEX},");
    let text = String::from_utf8_lossy(&files[0].1).into_owned();
    let at = text.find(&begin).unwrap() + begin.len() + 20;
    let file = OpenOptions::new()
        .write(true)
        .open(data_dir.join("history").join(&files[0].0))
        .unwrap();
    let flipped = files[0].1[at] ^ 1;
    file.write_all_at(&[flipped], at as u64).unwrap();
    cluster.start_again("s2", &http, &peer);
    cluster.server("s2").wait_until_ready();
    begin
}

const SMALL_SEGMENTS: &str = "[store]\nsegment_bytes = \"1MiB\"\n";

/// G1, G2: a comparison of the servers finds a changed byte on one server's disk.
#[test]
#[ignore = "not quick"]
fn g1_verify_cluster_locates_a_damaged_frame() {
    let mut cluster = Cluster::of_three_with(SMALL_SEGMENTS);
    damage_frame(&mut cluster);
    // The recorded checksums have not changed.
    let noted = cluster.server("s1").ok(&["verify", "--cluster", "--quick"]);
    let alike = "ok: 3 servers have the same frames 1 to 9,000";
    assert!(noted.contains(alike), "{noted}");

    let found = cluster
        .server("s1")
        .run(&["verify", "--cluster", "--output", "json"]);
    assert_eq!(found.status.code(), Some(1), "{}", describe(&found));
    let report: Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!(report["FirstDifference"], DAMAGED_INDEX, "{report}");
    assert_eq!(report["Same"], false);
    let server = |at: usize| &report["Servers"][at];
    assert_eq!(server(1)["Name"], "s2");
    let damage = server(1)["Damage"].as_str().unwrap();
    assert!(damage.contains("is damaged at byte"), "{damage}");
    assert_eq!(server(0)["Digest"], server(2)["Digest"]);
    assert_eq!(server(0)["Digest"].as_str().unwrap().len(), 64);
    assert_eq!(server(0)["Damage"], Value::Null);

    // The server stops with a hint. The others have the same history.
    let stopped = cluster.take("s2");
    let printed = stopped.wait_for_failure();
    assert!(printed.contains("tidings rebuild"), "{printed}");
    let rest = cluster.server("s3").run(&["verify", "--cluster"]);
    assert_eq!(rest.status.code(), Some(1), "{}", describe(&rest));
    let text = String::from_utf8_lossy(&rest.stdout).into_owned();
    assert!(text.contains("skipped s2"), "{text}");
    assert!(
        text.contains("incomplete: 2 servers have the same frames"),
        "{text}"
    );
}

/// G2: a server never sends a line that differs from what was written.
#[test]
#[ignore = "not quick"]
fn g2_damaged_line_is_never_served() {
    let mut cluster = Cluster::of_three_with(SMALL_SEGMENTS);
    let begin = damage_frame(&mut cluster);
    let sent = stream(cluster.server("s2"), DAMAGED_INDEX - 10, &begin);
    assert!(!sent.contains(&begin), "{sent}");
    let good = stream(cluster.server("s1"), DAMAGED_INDEX - 10, &begin);
    assert!(good.contains(&begin));
    let printed = cluster.take("s2").wait_for_failure();
    assert!(printed.contains("tidings rebuild"), "{printed}");
}

/// The response to a request, with its headers.
fn request(agent: &Agent, method: &str, target: &str, body: &str) -> String {
    try_request(&agent.address, method, target, body)
        .unwrap_or_else(|error| panic!("{error}\n{}{}", agent.printed(), agent.log()))
}

fn try_request(address: &str, method: &str, target: &str, body: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(address)?;
    let limit = Some(Duration::from_secs(60));
    socket.set_read_timeout(limit)?;
    let request = format!(
        "{method} {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes())?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    Ok(answer)
}

fn header<'a>(answer: &'a str, name: &str) -> &'a str {
    let mut lines = answer.lines().take_while(|line| !line.is_empty());
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    value.unwrap_or_else(|| panic!("no {name} in {answer}"))
}

#[test]
#[ignore = "not quick"]
fn raft_follower_reports_time_since_leader_contact() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.servers.remove(cluster.leader());
    let follower = cluster.servers.remove(0);
    // A consistent read sees everything that another server acknowledged.
    for n in 0..20 {
        let body = format!("{{\"n\":{n}}}");
        let put = request(&leader, "PUT", "/v1/state/Config/limits", &body);
        assert!(put.starts_with("HTTP/1.1 200"), "{put}");
        let got = request(&follower, "GET", "/v1/state/Config/limits?consistent", "");
        assert!(got.contains(&format!("\"Payload\":{body}")), "{got}");
    }
    let silence = |answer: &str| {
        header(answer, "x-nomad-lastcontact")
            .parse::<u64>()
            .unwrap()
    };
    let led = request(&leader, "GET", "/v1/state/Config", "");
    assert_eq!(
        (silence(&led), header(&led, "x-nomad-knownleader")),
        (0, "true")
    );
    let followed = request(&follower, "GET", "/v1/state/Config", "");
    assert_eq!(header(&followed, "x-nomad-knownleader"), "true");
    assert!(silence(&followed) < 2000, "{followed}");
    assert_eq!(
        header(&led, "x-tidings-timeline"),
        header(&followed, "x-tidings-timeline")
    );

    drop((leader, std::mem::take(&mut cluster.servers)));
    let target = "/v1/state/Config/limits";
    eventually("it to notice the loss of the leader", || {
        let answer = request(&follower, "GET", target, "");
        answer.starts_with("HTTP/1.1 503").then_some(())
    });
    let stale = request(&follower, "GET", &format!("{target}?stale"), "");
    assert!(stale.starts_with("HTTP/1.1 200"), "{stale}");
    assert_eq!(header(&stale, "x-nomad-knownleader"), "false");
    assert!(silence(&stale) >= 2000, "{stale}");
    let consistent = request(&follower, "GET", &format!("{target}?consistent"), "");
    assert!(consistent.starts_with("HTTP/1.1 503"), "{consistent}");
    let ready = request(&follower, "GET", "/v1/health/ready", "");
    assert!(ready.starts_with("HTTP/1.1 503"), "{ready}");
}

/// Publishes events one by one until `done` is set. Changes the server if one is unreachable, but never repeats a
/// request that was answered.
fn publish_one_by_one(
    name: usize,
    addresses: Vec<String>,
    done: Arc<AtomicBool>,
) -> thread::JoinHandle<Publisher> {
    thread::spawn(move || {
        let mut publisher = Publisher::default();
        let mut at = name;
        while !done.load(Ordering::SeqCst) {
            let id = format!("{name}-{}", publisher.published);
            let body =
                format!(r#"{{"Events":[{{"Topic":"T","Type":"t","Key":"{id}","Id":"{id}"}}]}}"#);
            match try_request(
                &addresses[at % addresses.len()],
                "POST",
                "/v1/events",
                &body,
            ) {
                Ok(answer) if answer.starts_with("HTTP/1.1 200") => publisher.published += 1,
                Ok(answer) if !answer.is_empty() => {
                    publisher.failed.push(answer);
                    return publisher;
                }
                // The server is unreachable, or closed the connection before it read the request.
                _ => at += 1,
            }
        }
        publisher
    })
}

#[derive(Debug, Default)]
struct Publisher {
    published: u64,
    failed: Vec<String>,
}

/// G2: no publish fails while the servers are restarted one by one.
#[test]
#[ignore = "not quick"]
fn g2_rolling_restart_fails_no_publish() {
    let mut cluster = Cluster::of_three();
    let done = Arc::new(AtomicBool::new(false));
    let servers = cluster.servers.iter();
    let addresses: Vec<String> = servers.map(|server| server.address.clone()).collect();
    let publishers: Vec<_> = (0..3)
        .map(|name| publish_one_by_one(name, addresses.clone(), done.clone()))
        .collect();
    for name in ["s1", "s2", "s3"] {
        let stopping = cluster.take(name);
        let (http, peer) = (stopping.address.clone(), stopping.peer.clone().unwrap());
        stopping.stop();
        cluster.start_again(name, &http, &peer);
        cluster.wait_until_ready();
        cluster.leader();
    }
    done.store(true, Ordering::SeqCst);
    let mut published = 0;
    for publisher in publishers {
        let publisher = publisher.join().unwrap();
        assert!(publisher.failed.is_empty(), "{publisher:?}");
        assert!(publisher.published > 0);
        published += publisher.published;
    }
    cluster.check_one_history();
    let newest = cluster.servers[0].status()["Timeline"]["Newest"].as_u64();
    assert_eq!(newest, Some(published));
}
