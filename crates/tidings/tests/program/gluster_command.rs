//! The command `gluster-eventsapi`, with real agents and a receiver of webhook requests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::real_agent::cluster::Cluster;
use crate::real_agent::{Agent, describe, output};

/// Timeout of a request. A correct build needs much less.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A received request: its header `Authorization` and its body.
type Post = (String, String);

/// Runs GlusterFS's command, and returns its exit code and its output.
fn eventsapi(agent: &Agent, args: &[&str]) -> (i32, String) {
    let mut command = agent.client(args);
    let output = output(command.arg0("gluster-eventsapi"));
    let code = output.status.code().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (code, String::from_utf8(printed).unwrap())
}

/// Starts a receiver that accepts all requests until the test process ends.
fn receiver() -> (String, Receiver<Post>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/listen", listener.local_addr().unwrap());
    let (sender, posts) = channel();
    thread::spawn(move || {
        for socket in listener.incoming().map_while(Result::ok) {
            let sender = sender.clone();
            thread::spawn(move || receive_all(socket, &sender));
        }
    });
    (url, posts)
}

fn receive_all(socket: TcpStream, posts: &Sender<Post>) {
    let mut socket = BufReader::new(socket);
    loop {
        let (mut length, mut authorization) = (0, String::new());
        loop {
            let mut line = String::new();
            if socket.read_line(&mut line).unwrap_or(0) == 0 {
                return;
            }
            match line.trim().split_once(": ") {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.parse().unwrap();
                }
                Some((name, value)) if name.eq_ignore_ascii_case("authorization") => {
                    value.clone_into(&mut authorization);
                }
                None if line.trim().is_empty() => break,
                _ => {}
            }
        }
        let mut body = vec![0; length];
        if socket.read_exact(&mut body).is_err() {
            return;
        }
        let body = String::from_utf8(body).unwrap();
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        let is_answered = socket.get_mut().write_all(answer).is_ok();
        if posts.send((authorization, body)).is_err() || !is_answered {
            return;
        }
    }
}

#[test]
#[ignore = "not quick"]
fn gluster_verbs_manage_webhooks() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--dev", "--node", "n1", "--http", "127.0.0.1:0"];
    let flags = [&flags[..], &["--gluster-udp", "127.0.0.1:0"]].concat();
    let agent = Agent::spawn(dir.path(), &flags).unwrap();
    agent.wait_until_ready();
    let (url, posts) = receiver();
    let healthy = "{\"output\": [{\"node\": \"n1\", \"node_status\": \"UP\", \"sync_status\": \"OK\", \"error\": \"\"}], \"error\": \"\"}\n";

    let added = eventsapi(&agent, &["webhook-add", &url, "-t", "TOKEN", "--json"]);
    assert_eq!(added, (0, healthy.to_owned()));
    let again = eventsapi(&agent, &["webhook-add", &url]);
    assert_eq!(again, (5, "Webhook already exists\n".to_owned()));
    let unknown = eventsapi(&agent, &["webhook-del", "http://nosuch/", "--json"]);
    let sentence = "{\"output\": \"\", \"error\": \"Webhook does not exists\"}\n";
    assert_eq!(unknown, (6, sentence.to_owned()));

    let (code, printed) = eventsapi(&agent, &["webhook-test", &url]);
    assert_eq!(code, 0, "{printed}");
    let (authorization, _) = posts.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(authorization, "Bearer TOKEN");

    let status = agent.status();
    let daemon = UdpSocket::bind("127.0.0.1:0").unwrap();
    let listen_address = status["Gluster"]["Udp"][0].as_str().unwrap();
    daemon
        .send_to(b"1795318671 3 name=gv1;force=0", listen_address)
        .unwrap();
    let (authorization, body) = posts.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(authorization, "Bearer TOKEN");
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(body["event"], "VOLUME_START");
    assert_eq!(body["message"]["name"], "gv1");

    // The original command fails here.
    let (code, printed) = eventsapi(&agent, &["status", "--json"]);
    let printed: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!(code, 0);
    assert_eq!(printed["output"]["webhooks"][0], *url);
    assert_eq!(printed["output"]["data"][0]["glustereventsd_status"], "OK");

    let changed = eventsapi(&agent, &["webhook-mod", &url, "-s", "SECRET", "--json"]);
    assert_eq!(changed, (0, healthy.to_owned()));
    let shown = agent.ok(&["webhook", "show", &url, "--output", "json"]);
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert!(!shown["Secret"].is_null() && !shown["BearerToken"].is_null());

    let (code, printed) = eventsapi(&agent, &["config-set", "port", "1"]);
    assert!(code == 1 && printed.contains("--gluster-udp"), "{printed}");

    // A test uses the given credentials, works for unknown URLs too, and stores nothing.
    let other = format!("{url}/other");
    for tested in [&url, &other] {
        let (code, printed) = eventsapi(&agent, &["webhook-test", tested, "-t", "TRIED"]);
        assert_eq!(code, 0, "{printed}");
        let (authorization, _) = posts.recv_timeout(TIMEOUT).unwrap();
        assert_eq!(authorization, "Bearer TRIED");
    }
    let (_, printed) = eventsapi(&agent, &["status"]);
    assert!(!printed.contains(&other), "{printed}");

    agent.ok(&["gluster", "webhook-del", &url]);
    let (_, printed) = eventsapi(&agent, &["status"]);
    assert!(printed.starts_with("Webhooks: None\n\n+--"), "{printed}");
}

#[test]
#[ignore = "not quick"]
fn gluster_verbs_change_settings() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--dev", "--node", "n1", "--http", "127.0.0.1:0"];
    let flags = [&flags[..], &["--gluster-udp", "127.0.0.1:0"]].concat();
    let agent = Agent::spawn(dir.path(), &flags).unwrap();
    agent.wait_until_ready();
    let shown = eventsapi(&agent, &["config-get", "--name", "log-level", "--json"]);
    let all = "{\"output\": {\"log-level\": \"INFO\"}, \"error\": \"\"}\n";
    assert_eq!(shown, (0, all.to_owned()));

    let same = "Config value not changed. Same config\n";
    let default = "Config value not reset. Already set to default value\n";
    for (args, code, expected) in [
        (&["config-set", "log-level", "DEBUG"][..], 0, "SYNC STATUS"),
        (&["config-set", "log-level", "DEBUG"], 2, same),
        (
            &["config-set", "log-level", "BOGUS"],
            1,
            "log-level must be",
        ),
        (
            &["config-set", "disable-events-log", "no"],
            0,
            "SYNC STATUS",
        ),
        (
            &["config-set", "disable-events-log", "no"],
            0,
            "SYNC STATUS",
        ),
        (&["config-get"], 0, "| disable-events-log | False |"),
        (&["config-get"], 0, "|     log-level      | DEBUG |"),
        (&["config-set", "nosuch", "1"], 7, "Invalid Config item\n"),
        (
            &["config-get", "--name", "nosuch"],
            7,
            "Invalid Config item\n",
        ),
        (&["config-reset", "nosuch"], 2, default),
        (&["config-reset", "port"], 2, default),
        (&["config-reset", "all"], 0, "SYNC STATUS"),
        (&["config-reset", "all"], 2, default),
    ] {
        let (ended, found) = eventsapi(&agent, args);
        let is_right = ended == code && found.contains(expected);
        assert!(is_right, "{args:?}: {ended} {found}");
    }

    eventsapi(&agent, &["config-set", "disable-events-log", "false"]);
    let deadline = Instant::now() + TIMEOUT;
    while !agent.log().contains("VOLUME_START") {
        assert!(Instant::now() < deadline, "{}", agent.log());
        send_until_counted(&agent, b"7 3 name=gv1;force=0", "Recorded");
    }
}

/// Sends an event repeatedly until a counter grows, because settings reach an agent with a delay.
fn send_until_counted(agent: &Agent, datagram: &[u8], count: &str) {
    let status = agent.status();
    let listen_address = status["Gluster"]["Udp"][0].as_str().unwrap();
    let daemon = UdpSocket::bind("127.0.0.1:0").unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while agent.status()["Gluster"][count] == status["Gluster"][count] {
        assert!(Instant::now() < deadline, "{}", agent.status());
        daemon.send_to(datagram, listen_address).unwrap();
        thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "not quick"]
fn relay_applies_the_disabled_events_of_its_servers() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--dev", "--node", "n1", "--http", "127.0.0.1:0"];
    let server = Agent::spawn(&dir.path().join("server"), &flags).unwrap();
    server.wait_until_ready();
    let config = dir.path().join("agent.toml");
    let text = format!("[relay]\nservers = [{:?}]\n", server.address);
    std::fs::write(&config, text).unwrap();
    let flags = ["--node", "a1", "--http", "127.0.0.1:0", "--config"];
    let others = [config.to_str().unwrap(), "--gluster-udp", "127.0.0.1:0"];
    let data_dir = dir.path().join("agent");
    let agent = Agent::spawn(&data_dir, &[&flags[..], &others].concat()).unwrap();
    agent.wait_until_ready();

    let printed = agent.ok(&["gluster", "disable", "Volume.*"]);
    assert_eq!(printed, "Disabled: VOLUME_*\n");
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "HeldBack");
    server.ok(&["gluster", "enable", "Volume.*"]);
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "Recorded");
}

#[test]
#[ignore = "not quick"]
fn disabled_events_are_counted_but_not_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--dev", "--node", "n1", "--http", "127.0.0.1:0"];
    let flags = [&flags[..], &["--gluster-udp", "127.0.0.1:0"]].concat();
    let agent = Agent::spawn(dir.path(), &flags).unwrap();
    agent.wait_until_ready();
    let printed = agent.ok(&["gluster", "disable", "Client.*", "Volume:gv1"]);
    assert_eq!(printed, "Disabled: CLIENT_*, Volume:gv1\n");
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "HeldBack");
    send_until_counted(&agent, b"7 3 name=gv2;force=0", "Recorded");
    let (code, printed) = eventsapi(&agent, &["enable", "Volume.*"]);
    assert!(
        code == 1 && printed.contains("CLIENT_*, Volume:gv1"),
        "{printed}"
    );
    let printed = agent.ok(&["gluster", "enable", "CLIENT_*", "Volume:gv1"]);
    assert_eq!(printed, "Disabled: None\n");
    send_until_counted(&agent, b"7 4 name=gv1;force=0", "Recorded");

    let events = ["stream", "--topic", "Gluster", "--from", "beginning"];
    let events = agent.ok(&[&events[..], &["--count", "1", "--output", "json"]].concat());
    assert!(events.contains("EventsDisabled"), "{events}");
}

/// Starts an agent that receives GlusterFS's events.
fn start_agent(dir: &std::path::Path) -> Agent {
    let flags = ["--dev", "--node", "n1", "--http", "127.0.0.1:0"];
    let flags = [&flags[..], &["--gluster-udp", "127.0.0.1:0"]].concat();
    let agent = Agent::spawn(dir, &flags).unwrap();
    agent.wait_until_ready();
    agent
}

#[test]
#[ignore = "not quick"]
fn gluster_listeners_stop_and_start_on_all_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_agent(dir.path());
    let address = agent.status()["Gluster"]["Udp"][0].clone();
    let healthy = "{\"output\": [{\"node\": \"n1\", \"node_status\": \"UP\", \"glustereventsd_status\": \"OK\", \"error\": \"\"}], \"error\": \"\"}\n";
    assert_eq!(
        eventsapi(&agent, &["stop", "--json"]),
        (0, healthy.to_owned())
    );
    // Another program occupies the address now, so the agent cannot listen and reports that.
    let other = UdpSocket::bind(address.as_str().unwrap()).unwrap();
    let (_, printed) = eventsapi(&agent, &["status"]);
    assert!(printed.contains("NOT OK: stopped"), "{printed}");
    thread::scope(|scope| {
        let start = scope.spawn(|| eventsapi(&agent, &["start", "--json"]));
        let deadline = Instant::now() + TIMEOUT;
        while agent.status()["Gluster"]["Problem"].is_null() {
            assert!(Instant::now() < deadline, "{}", agent.status());
            thread::sleep(Duration::from_millis(20));
        }
        drop(other);
        assert_eq!(start.join().unwrap(), (0, healthy.to_owned()));
    });
    assert_eq!(agent.status()["Gluster"]["Udp"][0], address);
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "Recorded");
    let restarted = eventsapi(&agent, &["restart", "--json"]);
    assert_eq!(restarted, (0, healthy.to_owned()));
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "Recorded");

    let events = ["stream", "--topic", "Gluster", "--from", "beginning"];
    let events = agent.ok(&[&events[..], &["--count", "3", "--output", "json"]].concat());
    let events = ["EventsStopped", "EventsStarted", "EventsRestarted"].map(|it| events.find(it));
    assert!(events[0].is_some() && events.is_sorted(), "{events:?}");
}

#[test]
#[ignore = "not quick"]
fn rate_limited_events_are_counted_on_the_timeline() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_agent(dir.path());
    let (code, printed) = eventsapi(&agent, &["limit", "VOLUME_*", "1/s", "--json"]);
    let limited = "{\"output\": {\"limits\":{\"VOLUME_*\":\"1/s\"}}, \"error\": \"\"}\n";
    assert_eq!((code, &*printed), (0, limited));
    send_until_counted(&agent, b"7 3 name=gv1;force=0", "HeldBack");
    let events = [
        "stream",
        "--topic",
        "Gluster:VOLUME_*",
        "--from",
        "beginning",
    ];
    let events = agent.ok(&[&events[..], &["--count", "2", "--output", "json"]].concat());
    let began = events.find("FloodBegan").expect(&events);
    let ended = events.find("FloodEnded").expect(&events);
    assert!(
        began < ended && events.contains("\"HeldBack\":"),
        "{events}"
    );
    let printed = agent.ok(&["gluster", "limit", "VOLUME_*", "off"]);
    assert_eq!(printed, "Limits: None\n");
}

#[test]
#[ignore = "not quick"]
fn tagged_events_are_found_by_tag() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_agent(dir.path());
    agent.ok(&["gluster", "tag", "*:gv1", "billing"]);
    let stream_args = ["stream", "--topic", "*:billing", "--from", "beginning"];
    let stream_args = [&stream_args[..], &["--count", "1", "--output", "json"]].concat();
    thread::scope(|scope| {
        let events = scope.spawn(|| agent.ok(&stream_args));
        while !events.is_finished() {
            send_until_counted(&agent, b"7 3 name=gv1;force=0", "Recorded");
        }
        let events = events.join().unwrap();
        assert!(events.contains("VOLUME_START"), "{events}");
    });
    let printed = agent.ok(&["gluster", "tag", "*:gv1"]);
    assert_eq!(printed, "Tags: None\n");
}

/// Also covers `sync` and `reload`.
#[test]
#[ignore = "not quick"]
fn gluster_status_names_the_node_that_is_down() {
    let mut cluster = Cluster::of_three();
    let healthy = cluster.servers[0].run(&["gluster", "sync"]);
    assert_eq!(healthy.status.code(), Some(0), "{}", describe(&healthy));
    drop(cluster.take("s3"));
    cluster.leader();
    let agent = cluster.server("s1");
    let (code, printed) = eventsapi(
        agent,
        &["webhook-add", "http://127.0.0.1:9/listen", "--json"],
    );
    let answer: Value = serde_json::from_str(&printed).unwrap();
    let rows = answer["output"].as_array().expect(&printed);
    let events = |field: &str| -> Vec<&str> {
        let events = rows.iter().map(|row| row[field].as_str().unwrap());
        events.collect()
    };
    assert_eq!(events("node"), ["s1", "s2", "s3"]);
    assert_eq!(events("node_status"), ["UP", "UP", "DOWN"]);
    assert_eq!(events("sync_status"), ["OK", "OK", "NOT OK"]);
    assert_eq!(code, 4);
    // The agents run, but are not configured to listen.
    let (code, printed) = eventsapi(agent, &["status"]);
    assert_eq!(code, 0);
    assert_eq!(
        printed.matches("NOT OK: does not listen").count(),
        2,
        "{printed}"
    );
}
