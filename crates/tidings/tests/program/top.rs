//! `tidings top`, `history` and `count` in a pseudo-terminal, with a real agent.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::json;

use crate::real_agent::{Agent, describe, event_lines, output, tidings};
use crate::terminal::Terminal;

fn top(agent: &Agent, rows: u16, columns: u16) -> Terminal {
    Terminal::start(&agent.client(&["top"]), rows, columns)
}

#[test]
#[ignore = "not quick"]
fn top_shows_live_events_and_handles_keys() {
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    agent.ok(&[
        "publish",
        "Deploy",
        "Started",
        "--key",
        "web",
        "--payload",
        r#"{"version":7}"#,
    ]);
    let mut top = top(&agent, 30, 120);
    top.wait_for("live");
    top.wait_for(r#"{"version":7}"#);
    // New events and rates appear automatically.
    agent.ok(&["publish", "Volume", "Created", "--key", "gv1"]);
    top.wait_for("gv1");
    top.wait_until("a rate of both topics", |screen| {
        let is_rate = |topic| {
            screen
                .lines()
                .any(|line| line.starts_with(topic) && line.contains("/s"))
        };
        is_rate("Deploy") && is_rate("Volume")
    });

    // A pause keeps the list, and counts the new frames.
    top.press(" ");
    top.wait_for("paused");
    agent.ok(&["publish", "Volume", "Deleted", "--key", "gv2"]);
    top.wait_for("paused, 1 new");
    assert!(!top.text().contains("gv2"), "{}", top.text());
    top.press(" ");
    top.wait_for("gv2");

    // Expand the third event.
    top.press("jj\r");
    top.wait_for("\"version\": 7");
    top.press("\u{1b}");

    top.press("tDeploy\r");
    top.wait_until("filtered", |screen| {
        screen.contains("web") && !screen.contains("gv")
    });
    top.press("/Payload.version > 7\r");
    top.wait_for("no matching events yet");
    top.press("/ >\r");
    // The error message of the agent.
    top.wait_for("filter");
    top.press("/\u{15}\r");
    top.wait_for("web");

    top.press("3");
    top.wait_for("leader");
    top.press("4");
    top.wait_for("There are no webhooks");
    top.press("2");
    top.wait_for("this cluster has no pool");
    top.press("1");

    top.resize(12, 50);
    top.wait_until("drawn anew", |screen| {
        let lines: Vec<&str> = screen.lines().collect();
        lines.len() == 12 && lines[11].starts_with("q quit")
    });
    top.press("q");
    assert!(top.wait().success());
    top.assert_restored();
}

#[test]
#[ignore = "not quick"]
fn top_marks_only_failures_cuts_long_text_and_searches() {
    const RED: u8 = 1;
    const YELLOW: u8 = 3;
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    let allocation = |name: &str, status: &str| {
        json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Key": name,
            "Payload": { "Allocation": { "Name": name, "ClientStatus": status } } })
    };
    let output = json!({ "Task": "main", "AllocationName": "db", "Stderr": "first\n\u{1b}[31mno space left" });
    let events = [
        allocation("web", "failed"),
        allocation("cache", "running"),
        allocation(&"long".repeat(30), "running"),
        json!({ "Topic": "TaskOutput", "Type": "TaskFailed", "Key": "db", "Payload": { "TaskOutput": output } }),
    ];
    let lines = events.map(|event| format!("{event}\n")).concat();
    let published = agent.run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(published.status.success(), "{}", describe(&published));

    let mut top = top(&agent, 40, 80);
    top.wait_for("✗ Allocation web: failed");
    top.wait_for("… Allocation");
    top.press("\r");
    top.wait_for("  no space left");
    assert_eq!(top.text_in_color(RED), ["✗ Allocation web: failed"]);
    assert!(
        top.text_in_color(YELLOW)
            .contains(&"! Last lines of main in db".to_owned())
    );

    top.press("s\"cache: running\" -failed\r");
    top.wait_until("found", |screen| {
        screen.contains("Allocation cache") && !screen.contains("web")
    });
    top.press("s\u{15}\re");
    top.wait_until("only errors", |screen| {
        screen.contains("web: failed") && !screen.contains("cache")
    });
}

#[test]
fn signals_restore_the_terminal() {
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    for signal in [Signal::TERM, Signal::INT, Signal::HUP] {
        let mut top = top(&agent, 24, 80);
        top.wait_for("live");
        top.signal(signal);
        assert!(top.wait().success(), "{signal:?}");
        top.assert_restored();
    }
}

#[test]
fn top_shows_lost_connection_and_catches_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut agent = Agent::start(folder.path());
    let top = top(&agent, 24, 120);
    top.wait_for("live");
    agent.kill();
    top.wait_for("cannot connect");
    let agent = agent.crash_and_restart();
    agent.ok(&["publish", "Back", "Again", "--key", "user\u{202e}txt.exe"]);
    top.wait_for("live");
    // Special characters are escaped.
    top.wait_for("user\\u{202e}txt.exe");
}

#[test]
fn top_without_terminal_or_agent_fails_with_hint() {
    let piped = output(tidings().arg("top"));
    assert_eq!(piped.status.code(), Some(2), "{}", describe(&piped));
    assert!(
        describe(&piped).contains("tidings stream"),
        "{}",
        describe(&piped)
    );
    let mut command = tidings();
    command.args(["top", "--addr", "127.0.0.1:1"]);
    let mut top = Terminal::start(&command, 24, 100);
    assert_eq!(top.wait().code(), Some(1));
    top.wait_for("is an agent running");
    top.assert_restored();
}

#[test]
#[ignore = "not quick"]
fn terminal_views_find_and_mark_an_old_failure() {
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    let failure = r#"{"Topic":"Allocation","Type":"AllocationUpdated","Key":"a1","Payload":{"Allocation":{"Name":"web.app[0]","NodeName":"worker-17","ClientStatus":"failed"}}}"#;
    let lines = format!("{failure}\n{}", event_lines(0..1500));
    let published = agent.run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(published.status.success(), "{}", describe(&published));
    for args in [
        &["top", "--severity", "error"][..],
        &["top", "--search", "worker-17"],
        &["history", "--severity", "error"],
        &["stream", "--from", "beginning", "--severity", "warning"],
    ] {
        let terminal = Terminal::start(&agent.client(args), 20, 160);
        terminal.wait_for("✗ Allocation web.app[0]: failed");
        assert!(!terminal.text().contains("Counted"), "{}", terminal.text());
    }
    let count = Terminal::start(&agent.client(&["count", "--by", "topic"]), 20, 80);
    count.wait_for("Count       1,500  █████");
    count.wait_for("Allocation      1  ▏");
}

#[test]
fn long_questions_show_progress_until_ctrl_c() {
    // Each response says that half of the history has been searched.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let body = r#"{"Oldest":1,"Newest":10,"From":1,"To":5,"More":true,"Frames":[],"Total":0,"Groups":[]}"#;
        for mut socket in listener.incoming().flatten() {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            std::thread::sleep(std::time::Duration::from_millis(50));
            let _ = write!(socket, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{body}");
        }
    });
    for verb in ["history", "count"] {
        let mut terminal = Terminal::start(tidings().args(["--addr", &address, verb]), 10, 100);
        terminal.wait_for("50%");
        terminal.signal(Signal::INT);
        assert_eq!(terminal.wait().code(), Some(1));
        terminal.wait_for("the answer is incomplete");
        assert!(!terminal.text().contains("50%"), "{}", terminal.text());
    }
}
