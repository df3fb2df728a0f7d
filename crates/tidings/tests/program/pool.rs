//! Agents in a pool: how they discover each other, and what the timeline records about the pool.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::real_agent::cluster::history;
use crate::real_agent::{Agent, eventually};

/// Servers and agents of one pool, by name.
struct Pool {
    dir: TempDir,
    agents: BTreeMap<String, Agent>,
}

/// Type, key and id of an event.
type RecordedEvent = (String, String, String);

impl Pool {
    /// Three servers, each of which knows only the gossip address of one member.
    fn of_three_servers() -> Pool {
        let mut pool = Pool {
            dir: tempfile::tempdir().unwrap(),
            agents: BTreeMap::new(),
        };
        for name in ["s1", "s2", "s3"] {
            pool.start(
                name,
                &[
                    "--server",
                    "--peer",
                    "127.0.0.1:0",
                    "--bootstrap-expect",
                    "3",
                ],
            );
        }
        pool.wait_until_ready();
        pool
    }

    /// Starts an agent that knows only the gossip address of the first one.
    fn start(&mut self, name: &str, flags: &[&str]) {
        let config = self.dir.path().join("tidings.toml");
        // This profile detects failures faster.
        std::fs::write(&config, "[serf]\nprofile = \"local\"\n").unwrap();
        let config = config.display().to_string();
        let mut all = vec!["--node", name, "--config", &config, "--serf-rpc", "off"];
        for flag in ["--http", "--gossip"] {
            if !flags.contains(&flag) {
                all.extend([flag, "127.0.0.1:0"]);
            }
        }
        all.extend(flags);
        let known = self
            .agents
            .values()
            .next()
            .map(|agent| agent.listen_address("gossip"));
        if let Some(known) = &known {
            all.extend(["--join", known]);
        }
        let data_dir = self.dir.path().join(name);
        // Another process may briefly use a port of an agent that is restarted.
        let agent = eventually("the addresses to be free", || {
            match Agent::spawn(&data_dir, &all) {
                Ok(agent) => Some(agent),
                Err(printed) if printed.contains("cannot listen on") => None,
                Err(printed) => panic!("{name} ended: {printed}"),
            }
        });
        self.agents.insert(name.to_owned(), agent);
    }

    fn wait_until_ready(&self) {
        self.agents.values().for_each(Agent::wait_until_ready);
    }

    fn leader(&self) -> String {
        eventually("a leader", || {
            let mut agents = self.agents.iter();
            let leader = agents.find(|(_, agent)| agent.status()["Role"] == "leader");
            leader.map(|(name, _)| name.clone())
        })
    }

    /// The events of the pool on this server's timeline.
    fn recorded_events(&self, server: &str) -> Vec<RecordedEvent> {
        recorded_events(self.agents[server].data_dir())
    }

    /// Waits until this server's timeline contains an event.
    fn wait_for(&self, server: &str, kind: &str, key: &str) {
        eventually(&format!("{kind} of {key} at {server}"), || {
            (count_events(&self.recorded_events(server), kind, key) > 0).then_some(())
        });
    }
}

fn recorded_events(data_dir: &Path) -> Vec<RecordedEvent> {
    let mut events = Vec::new();
    for (_, bytes) in history(data_dir) {
        // The last line may be incomplete.
        for line in bytes.split_inclusive(|&byte| byte == b'\n') {
            let Ok(frame) = serde_json::from_slice::<Value>(line) else {
                continue;
            };
            for event in frame["Events"].as_array().unwrap() {
                let text = |name: &str| event[name].as_str().unwrap().to_owned();
                if event["Source"] == "serf" {
                    events.push((text("Type"), text("Key"), text("Id")));
                }
            }
        }
    }
    events
}

fn count_events(events: &[RecordedEvent], kind: &str, key: &str) -> usize {
    let those = events
        .iter()
        .filter(|event| event.0 == kind && event.1 == key);
    those.count()
}

/// Checks that each change of a member is recorded once: a member joins before it leaves or fails, and no event repeats.
/// On a busy machine, a member may wrongly count as failed and then join again.
fn check_members(events: &[RecordedEvent]) {
    let mut last = BTreeMap::new();
    for (kind, key, _) in events {
        if !["MemberJoined", "MemberLeft", "MemberFailed"].contains(&kind.as_str()) {
            continue;
        }
        let before = last.insert(key, kind);
        assert_ne!(before, Some(kind), "{key}: {events:#?}");
        assert!(
            before.is_some() || kind == "MemberJoined",
            "{key}: {events:#?}"
        );
    }
}

/// Sends a user event to all members, and returns its id.
fn fire_event(agent: &Agent, name: &str) -> String {
    let mut socket = TcpStream::connect(&agent.address).unwrap();
    let request = format!(
        "PUT /v1/event/fire/{name} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\nConnection: close\r\n\r\nnow"
    );
    socket.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 200"), "{answer}");
    let event: Value = serde_json::from_str(body).unwrap();
    event["ID"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "not quick"]
fn g6_joining_one_member_records_every_pool_event_once() {
    let mut pool = Pool::of_three_servers();
    // A relay, which finds the servers through the pool.
    pool.start("a1", &[]);
    pool.agents["a1"].wait_until_ready();
    let ids: Vec<String> = ["s1", "s2", "s3", "a1"]
        .iter()
        .map(|name| fire_event(&pool.agents[*name], &format!("from-{name}")))
        .collect();
    for name in ["s1", "s2", "s3", "a1"] {
        pool.wait_for("s1", "UserEvent", &format!("from-{name}"));
        pool.wait_for("s1", "MemberJoined", name);
    }
    // The relay leaves, then one server.
    pool.agents.remove("a1").unwrap().stop();
    pool.wait_for("s1", "MemberLeft", "a1");
    let leader = pool.leader();
    let mut others = ["s1", "s2", "s3"]
        .into_iter()
        .filter(|name| *name != leader);
    let (gone, stays) = (others.next().unwrap(), others.next().unwrap());
    pool.agents.remove(gone).unwrap().stop();
    pool.wait_for(stays, "MemberLeft", gone);
    fire_event(&pool.agents[stays], "last");
    pool.wait_for(stays, "UserEvent", "last");

    let events = pool.recorded_events(stays);
    check_members(&events);
    for (name, id) in ["s1", "s2", "s3", "a1"].iter().zip(&ids) {
        let event = ("UserEvent".to_owned(), format!("from-{name}"), id.clone());
        let times = events.iter().filter(|recorded| **recorded == event).count();
        assert_eq!(times, 1, "{events:#?}");
    }
    assert_eq!(
        events.iter().filter(|event| event.0 == "UserEvent").count(),
        5,
        "{events:#?}"
    );
}

#[test]
#[ignore = "not quick"]
fn g6_leader_crash_loses_and_repeats_no_pool_event() {
    let mut pool = Pool::of_three_servers();
    let leader = pool.leader();
    let stays = ["s1", "s2", "s3"]
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    for number in 0..20 {
        fire_event(&pool.agents[stays], &format!("before-{number}"));
    }
    pool.agents.remove(&leader).unwrap().kill();
    for number in 0..20 {
        fire_event(&pool.agents[stays], &format!("after-{number}"));
    }
    pool.wait_for(stays, "MemberFailed", &leader);
    for when in ["before", "after"] {
        for number in 0..20 {
            pool.wait_for(stays, "UserEvent", &format!("{when}-{number}"));
        }
    }
    fire_event(&pool.agents[stays], "last");
    pool.wait_for(stays, "UserEvent", "last");
    let events = pool.recorded_events(stays);
    assert_eq!(
        events.iter().filter(|event| event.0 == "UserEvent").count(),
        41,
        "{events:#?}"
    );
    check_members(&events);
}

#[test]
#[ignore = "not quick"]
fn g6_pool_events_without_quorum_are_recorded_later() {
    let mut pool = Pool::of_three_servers();
    let flags = ["http", "peer", "gossip"];
    let addresses = ["s2", "s3"].map(|name| {
        let agent = &pool.agents[name];
        (name, flags.map(|what| agent.listen_address(what)))
    });
    for name in ["s2", "s3"] {
        pool.agents.remove(name).unwrap().kill();
    }
    // Gossip reaches the members without a quorum.
    for number in 0..5 {
        fire_event(&pool.agents["s1"], &format!("alone-{number}"));
    }
    for (name, [http, peer, gossip]) in &addresses {
        let flags = [
            "--server", "--http", http, "--peer", peer, "--gossip", gossip,
        ];
        pool.start(name, &flags);
    }
    pool.wait_until_ready();
    for number in 0..5 {
        pool.wait_for("s1", "UserEvent", &format!("alone-{number}"));
    }
    fire_event(&pool.agents["s2"], "last");
    pool.wait_for("s1", "UserEvent", "last");
    let events = pool.recorded_events("s1");
    let keys = events.iter().filter(|event| event.0 == "UserEvent");
    let mut keys: Vec<&str> = keys.map(|event| event.1.as_str()).collect();
    // The order in which the events reach the recorder is not defined.
    keys.sort_unstable();
    let expected = [
        "alone-0", "alone-1", "alone-2", "alone-3", "alone-4", "last",
    ];
    assert_eq!(keys, expected);
}

#[test]
#[ignore = "not quick"]
fn joining_a_peer_address_also_joins_the_pool() {
    let mut pool = Pool::of_three_servers();
    let peer = pool.agents["s1"].listen_address("peer");
    pool.start(
        "s4",
        &["--server", "--peer", "127.0.0.1:0", "--join", &peer],
    );
    pool.start("a1", &["--join", &peer]);
    pool.wait_until_ready();
    for name in ["s4", "a1"] {
        pool.wait_for("s1", "MemberJoined", name);
    }
    // A relay sends user events by gossip only.
    fire_event(&pool.agents["a1"], "hello");
    pool.wait_for("s4", "UserEvent", "hello");
}

#[test]
#[ignore = "not quick"]
fn identical_user_events_stay_distinct_across_restarts() {
    let mut pool = Pool {
        dir: tempfile::tempdir().unwrap(),
        agents: BTreeMap::new(),
    };
    let recorded = |pool: &Pool, times: usize| {
        eventually("the event to be recorded again", || {
            (count_events(&pool.recorded_events("s1"), "UserEvent", "deploy") >= times)
                .then_some(())
        });
    };
    for round in 0..3 {
        pool.start("s1", &[]);
        pool.wait_until_ready();
        fire_event(&pool.agents["s1"], "deploy");
        recorded(&pool, round + 1);
        let mut agent = pool.agents.remove("s1").unwrap();
        match round {
            0 => agent.stop(),
            _ => agent.kill(),
        }
    }
    assert_eq!(
        count_events(
            &recorded_events(&pool.dir.path().join("s1")),
            "UserEvent",
            "deploy"
        ),
        3
    );
}

#[test]
fn event_handlers_run_on_pool_and_timeline_events() {
    let mut pool = Pool {
        dir: tempfile::tempdir().unwrap(),
        agents: BTreeMap::new(),
    };
    let file = |name: &str| pool.dir.path().join(name);
    let (event, job) = (file("event"), file("job"));
    // The rename makes the complete file visible at once.
    let script = |filter: &str, to: &Path| {
        let to = to.display();
        format!("{filter}=cat > {to}.new && mv {to}.new {to}")
    };
    let handlers = [
        script("user:deploy", &event),
        script("topic:Job", &job),
        "user=exit 3".to_owned(),
    ];
    let flags: Vec<&str> = handlers
        .iter()
        .flat_map(|handler| ["--event-handler", handler])
        .collect();
    pool.start("s1", &flags);
    pool.wait_until_ready();
    let agent = &pool.agents["s1"];
    fire_event(agent, "deploy");
    let given = eventually("the script for the event", || {
        std::fs::read_to_string(&event).ok()
    });
    assert_eq!(given, "now\n");
    // Handlers only run on events after their start.
    let given = eventually("the script for the topic", || {
        agent.ok(&["publish", "Job", "JobRegistered", "--key", "web"]);
        std::fs::read_to_string(&job).ok()
    });
    let given: Value = serde_json::from_str(&given).unwrap();
    assert_eq!(
        (&given["Type"], &given["Key"]),
        (&"JobRegistered".into(), &"web".into())
    );
    eventually("the failure to be shown", || {
        let status = agent.ok(&["status"]);
        status
            .contains("user=exit 3: 1 run, 1 failed")
            .then_some(())
    });
}

#[test]
#[ignore = "not quick"]
fn pool_events_during_server_downtime_are_recorded_later() {
    let mut pool = Pool {
        dir: tempfile::tempdir().unwrap(),
        agents: BTreeMap::new(),
    };
    let begin = [
        "--server",
        "--peer",
        "127.0.0.1:0",
        "--bootstrap-expect",
        "1",
    ];
    pool.start("s1", &begin);
    pool.start("a1", &[]);
    pool.wait_until_ready();
    fire_event(&pool.agents["a1"], "first");
    pool.wait_for("s1", "UserEvent", "first");
    for (round, name) in ["second", "third"].into_iter().enumerate() {
        let mut server = pool.agents.remove("s1").unwrap();
        let [http, peer, gossip] =
            ["http", "peer", "gossip"].map(|what| server.listen_address(what));
        match round {
            0 => server.stop(),
            _ => server.kill(),
        }
        fire_event(&pool.agents["a1"], name);
        let flags = [
            "--server", "--http", &http, "--peer", &peer, "--gossip", &gossip,
        ];
        pool.start("s1", &flags);
        pool.wait_for("s1", "UserEvent", name);
    }
    let events = pool.recorded_events("s1");
    assert_eq!(
        events.iter().filter(|event| event.0 == "UserEvent").count(),
        3,
        "{events:#?}"
    );
}
