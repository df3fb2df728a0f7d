//! Questions about the past: `history`, `count`, and `stream` with a range of time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tidings_encoding::Timestamp;

use crate::real_agent::{Agent, describe, event_lines, eventually, finish, output, tidings, wait};

/// Central European Time, as a rule that needs no database of time zones.
const ZONE: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

fn publish(agent: &Agent, lines: &str) {
    let output = agent.run_with_input(&["publish", "--ndjson", "-"], lines);
    assert!(output.status.success(), "{}", describe(&output));
}

/// An agent with the allocations `a` to `f`. In [`ZONE`], their times are an hour later. `e` and `f` were published
/// late, and `c` and `d` are one transaction.
fn agent_with_allocations(data: &Path) -> Agent {
    let allocation = |key: &str, time: &str, status: &str, node: &str| {
        json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Key": key, "Time": format!("2020-01-10T{time}:00Z"),
            "Payload": { "Allocation": { "ID": key, "Name": format!("web.{key}[0]"), "JobID": "web", "NodeName": node,
                "ClientStatus": status, "DesiredStatus": "run" }, "size": "7" } })
    };
    let lines = [
        allocation("a", "10:00", "running", "n1"),
        allocation("b", "13:00", "failed", "n2"),
        json!({ "Events": [allocation("c", "13:10", "running", "n1"), allocation("d", "13:30", "failed", "n2")] }),
        allocation("e", "09:00", "failed", "n1"),
        allocation("f", "13:20", "running", "n2"),
    ];
    let agent = Agent::start(data);
    publish(&agent, &lines.map(|line| format!("{line}\n")).concat());
    agent
}

/// Standard output and standard error of a command that must succeed.
fn ask(agent: &Agent, args: &[&str]) -> (String, String) {
    let output = output(agent.client(args).env("TZ", ZONE));
    assert!(output.status.success(), "{args:?}: {}", describe(&output));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (text(output.stdout), text(output.stderr))
}

/// The keys of the events or frames that a command prints as JSON.
fn keys(agent: &Agent, args: &[&str]) -> String {
    let (lines, _) = ask(agent, &[args, &["--output", "json"]].concat());
    let values = lines.lines().map(|it| serde_json::from_str(it).unwrap());
    let events = values.flat_map(|value: Value| match value["Events"].as_array() {
        Some(events) => events.clone(),
        None => vec![value],
    });
    events
        .map(|event| event["Key"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "not quick"]
fn history_and_stream_select_exactly_and_end() {
    let data = tempfile::tempdir().unwrap();
    let agent = agent_with_allocations(data.path());
    let range = ["--since", "2020-01-10 14:00", "--until", "14:30"];
    for (args, expected) in [
        (&[][..], "abcdef"),
        (&["--newest-first"], "fedcba"),
        (&["--limit", "3"], "def"),
        (&["--limit", "3", "--newest-first"], "fed"),
        (&["--first", "3"], "abc"),
        (&["Allocation:b"], "b"),
        (&["--severity", "error"], "bde"),
        (&["--search", "node:n1"], "ace"),
        (&range, "bcf"),
    ] {
        assert_eq!(
            keys(&agent, &[&["history"], args].concat()),
            expected,
            "{args:?}"
        );
    }
    for (args, expected) in [
        (&range[..], "bcf"),
        (&["--until", "2020-01-10 12:00"], "ae"),
        (&["--until", "now", "--severity", "error"], "bde"),
        (&["--until", "2019-01-01 00:00"], ""),
    ] {
        assert_eq!(
            keys(&agent, &[&["stream"], args].concat()),
            expected,
            "{args:?}"
        );
    }
    let (text, _) = ask(&agent, &[&["stream"], &range[..]].concat());
    assert_eq!(text.lines().count(), 3, "{text}");

    let (line, notes) = ask(&agent, &["history", "Allocation:b"]);
    let start = "     2 2020-01-10T13:00:00.000000Z error   Allocation AllocationUpdated b n2 Allocation web.b[0]: failed";
    assert!(line.starts_with(start) && notes.is_empty(), "{line}{notes}");

    let backwards = agent.run(&["history", "--since", "1h", "--until", "2h"]);
    assert_eq!(backwards.status.code(), Some(2));
    assert!(describe(&backwards).contains("is not before --until"));
}

#[test]
fn sentences_come_from_registered_rules() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let rules = [
        "--severity",
        "error",
        "--title",
        "Backup of {{ Payload.db }}: failed",
    ];
    agent.ok(&[&["catalog", "register", "Backup", "Ended"], &rules[..]].concat());
    agent.ok(&[
        "publish",
        "Backup",
        "Ended",
        "--payload",
        r#"{"db":"orders"}"#,
    ]);
    for verb in ["history", "stream"] {
        let line = agent.ok(&[verb, "--severity", "error", "--until", "now"]);
        assert!(line.ends_with(" Backup of orders: failed\n"), "{line}");
    }
}

#[test]
fn count_groups_by_fields_and_steps() {
    let data = tempfile::tempdir().unwrap();
    let agent = agent_with_allocations(data.path());
    let count = |args: &[&str]| ask(&agent, &[&["count"], args].concat());
    assert_eq!(count(&[]).0, "6\n");
    assert_eq!(count(&["Absent"]).0, "0\n");
    assert_eq!(
        count(&[
            "--severity",
            "error",
            "--by",
            "node,Payload.Allocation.JobID"
        ])
        .0,
        "NODE  Payload.Allocation.JobID  COUNT\nn2    web                           2\nn1    web                           1\n"
    );
    let (top, note) = count(&["--severity", "error", "--by", "node", "--top", "1"]);
    assert_eq!(top, "NODE  COUNT\nn2        2\n");
    assert_eq!(note, "note: 1 event is in other groups; 3 in all\n");
    let range = ["--since", "2020-01-10 10:00", "--until", "18:00"];
    assert_eq!(
        count(&[&range[..], &["--step", "2h"]].concat()).0,
        "TIME                  COUNT\n2020-01-10T09:00:00Z      2\n2020-01-10T11:00:00Z      0\n\
         2020-01-10T13:00:00Z      4\n2020-01-10T15:00:00Z      0\n"
    );
    let (days, _) = count(&[
        "--step",
        "1d",
        "--since",
        "2020-01-01 00:00",
        "--output",
        "json",
    ]);
    let days: Value = serde_json::from_str(&days).unwrap();
    let local_day = json!([{ "Time": "2020-01-09T23:00:00.000000Z", "Count": 6 }]);
    assert_eq!(days["Groups"][0]["Steps"], local_day);
}

#[test]
fn empty_answers_are_explained() {
    let data = tempfile::tempdir().unwrap();
    let agent = agent_with_allocations(&data.path().join("agent"));
    agent.ok(&["publish", "Job", "Registered", "--namespace", "ops"]);
    for verb in ["history", "count"] {
        let (_, notes) = ask(&agent, &[verb, "--since", "2021-07-01 14:30"]);
        assert!(
            notes.contains("no events match since 2021-07-01 14:30:00 CEST"),
            "{notes}"
        );
        assert!(notes.contains("add --namespace ops"), "{notes}");
        let (_, notes) = ask(&agent, &[verb, "--filter", "Payload.size > 5"]);
        assert!(
            notes.contains("warning: ") && notes.contains("string"),
            "{notes}"
        );
    }
    let notes = data.path().join("notes");
    let mut stream = agent.client(&["stream", "--filter", "Payload.size > 5"]);
    let file = std::fs::File::create(&notes).unwrap();
    let mut stream = stream.stderr(file).spawn().unwrap();
    eventually("the warning about the filter", || {
        let notes = std::fs::read_to_string(&notes).unwrap();
        (notes.contains("warning: ") && notes.contains("string")).then_some(())
    });
    stream.kill().unwrap();
    stream.wait().unwrap();
}

#[test]
#[ignore = "not quick"]
fn range_before_the_retained_history_is_reported() {
    let data = tempfile::tempdir().unwrap();
    let variables = [
        ("TIDINGS_STORE_SEGMENT_BYTES", "1MiB"),
        ("TIDINGS_RETENTION_FRAMES", "10"),
    ];
    let flags = ["--dev", "--http", "127.0.0.1:0"];
    let agent = Agent::spawn_with_variables(data.path(), &flags, &variables).unwrap();
    agent.wait_until_ready();
    let event = json!({ "Topic": "T", "Type": "t", "Payload": { "text": "x".repeat(50_000) } });
    for _ in 0..3 {
        publish(&agent, &format!("{event}\n").repeat(25));
    }
    eventually("retention", || {
        std::thread::sleep(Duration::from_millis(200));
        let (_, notes) = ask(&agent, &["history", "--since", "1h", "--limit", "1"]);
        notes
            .contains("earlier events are no longer retained")
            .then_some(())
    });
}

#[test]
fn stream_ends_when_until_has_passed() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let until = Timestamp::from(SystemTime::now() + Duration::from_secs(1));
    let event = |key, time: &str| json!({ "Topic": "T", "Type": "t", "Key": key, "Time": time });
    let lines = [
        event("early", "2020-01-01T00:00:00Z"),
        event("late", &until.to_string()),
    ];
    publish(&agent, &format!("{}\n{}\n", lines[0], lines[1]));
    assert_eq!(
        keys(&agent, &["stream", "--until", &until.to_string()]),
        "early"
    );
    assert!(Timestamp::from(SystemTime::now()) >= until);
}

#[test]
#[ignore = "not quick"]
fn long_history_is_complete_and_ends_with_its_pipe_or_ctrl_c() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    publish(&agent, &event_lines(0..2500));
    let expected: String = (400..2500).map(|key| key.to_string()).collect();
    assert_eq!(keys(&agent, &["history", "--limit", "2100"]), expected);

    // The output is larger than the buffer of a pipe.
    let start = || {
        let mut history = agent
            .client(&["history", "--output", "json"])
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(history.stdout.take().unwrap());
        lines.read_line(&mut String::new()).unwrap();
        (history, lines)
    };
    let (history, lines) = start();
    drop(lines);
    let ended = finish(history);
    assert!(
        ended.status.success() && ended.stderr.is_empty(),
        "{}",
        describe(&ended)
    );
    let (mut history, _unread) = start();
    kill_process(Pid::from_child(&history), Signal::INT).unwrap();
    assert_eq!(wait(&mut history).code(), Some(1));
    assert!(describe(&finish(history)).contains("the answer is incomplete"));
}

#[test]
fn older_agent_is_reported_instead_of_a_wrong_answer() {
    // It ignores all parameters, and has no route for counts.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let frame = r#"{"Index":1,"Events":[{"Index":1,"Topic":"Job","Type":"JobRegistered","Key":"web","Payload":{"Job":{"ID":"web","Name":"web","Status":"running"}}}]}"#;
            let page = format!(r#"{{"Oldest":1,"Newest":1,"From":1,"To":1,"Frames":[{frame}]}}"#);
            let (status, body) = match head.split([' ', '?']).nth(1) {
                Some("/v1/history") => ("200 OK", page.as_str()),
                Some("/v1/event/stream") => ("200 OK", frame),
                _ => (
                    "404 Not Found",
                    r#"{"Error":{"Code":"not_found","Message":"no such path"}}"#,
                ),
            };
            let _ = write!(
                socket,
                "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}\n"
            );
        }
    });
    let run = |args: &[&str]| output(tidings().args(["--addr", &address]).args(args));
    for args in [
        &["history", "--since", "1h"][..],
        &["history", "--search", "word:OOM"],
        &["history", "--changes"],
        &["count"],
        &["stream", "--severity", "error"],
        &["stream", "--until", "1h"],
        &["stream", "--search", "severity:error"],
    ] {
        let ended = run(args);
        let is_reported = describe(&ended).contains("its version is too old");
        assert!(
            is_reported && ended.stdout.is_empty(),
            "{args:?}: {}",
            describe(&ended)
        );
        assert_eq!(ended.status.code(), Some(1));
    }
    for args in [
        &["history"][..],
        &["stream", "--since", "1h", "--count", "1"],
    ] {
        let ended = run(args);
        let has_sentence = describe(&ended).contains("Job web: running");
        assert!(
            has_sentence && ended.status.success(),
            "{args:?}: {}",
            describe(&ended)
        );
    }
}

#[test]
fn changes_show_a_rollout_as_one_line_that_a_flag_opens() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let event = |second: u64, kind: &str, r#type: &str, key: &str| {
        let event = json!({ "Topic": format!("Kube{kind}"), "Type": r#type, "Key": key, "Namespace": "shop",
            "Time": format!("2020-01-10T10:00:{second:02}Z"), "Payload": { "Object": { "kind": kind } },
            "FilterKeys": if kind == "ConfigMap" { json!([]) } else { json!(["deployment/web"]) } });
        format!("{event}\n")
    };
    let lines = [
        event(0, "Pod", "Created", "a"),
        event(1, "Deployment", "RolloutStarted", "web"),
        event(2, "Pod", "ContainerCrashed", "b"),
        event(3, "ConfigMap", "Changed", "c"),
        event(26, "Deployment", "RolloutCompleted", "web"),
        event(27, "Pod", "Deleted", "a"),
    ];
    publish(&agent, &lines.concat());
    let changes = ["history", "--changes", "--namespace", "shop"];
    assert_eq!(keys(&agent, &changes), "webc");
    let (text, hint) = ask(&agent, &changes);
    let sentence = "Deployment web: rollout started → completed after 25s · 3 events, 1 warning\n";
    assert!(
        text.lines().count() == 2 && text.contains(sentence),
        "{text}"
    );
    let (json, _) = ask(
        &agent,
        &[&changes[..], &["--first", "1", "--output", "json"]].concat(),
    );
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["Rollout"]["Outcome"], "completed");
    assert_eq!(
        json["Summary"]["Sentence"],
        "Deployment web: rollout started"
    );

    let opening: Vec<_> = hint.split('`').nth(1).unwrap().split(' ').skip(1).collect();
    for (arguments, expected) in [
        (&[][..], "webbweb"),
        (&["--limit", "2"], "bweb"),
        (&["--filter", "Key == 'a' || Key == 'b'"], "b"),
    ] {
        assert_eq!(
            keys(&agent, &[&opening[..], arguments].concat()),
            expected,
            "{arguments:?}"
        );
    }
    let refused = agent.run(&[
        "history",
        "--rollout",
        &(json["Index"].as_u64().unwrap() + 1).to_string(),
    ]);
    assert!(
        describe(&refused).contains("began no rollout"),
        "{}",
        describe(&refused)
    );
}

#[test]
fn event_without_rules_has_the_same_sentence_in_each_command() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let payload = json!({ "attempt": 3, "error": { "message": "refused\n\tat Pay.run" }, "msg": "cannot pay" });
    let event =
        json!({ "Topic": "Request", "Type": "Failed", "Key": "invoicing", "Payload": payload });
    publish(&agent, &format!("{event}\n"));
    let found = agent.ok(&["history", "Request", "--output", "json"]);
    let found: serde_json::Value = serde_json::from_str(&found).unwrap();
    let index = found["Index"].to_string();
    for args in [
        &["history", "Request"][..],
        &["history", "--search", "\"invoicing: cannot pay\""],
        &["stream", "Request", "--from", &index, "--count", "1"],
        &["explain", &index],
        &["explain", "Request:invoicing"],
    ] {
        let text = agent.ok(args);
        assert!(
            text.contains("Request Failed invoicing: cannot pay: refused\n"),
            "{args:?}: {text}"
        );
    }
}

#[test]
fn explanation_of_an_object_begins_with_its_health_and_separates_what_it_uses() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let event = |kind: &str, key: &str, payload| {
        let event = json!({ "Topic": format!("Kube{kind}"), "Type": "Updated", "Key": key, "Payload": payload });
        format!("{event}\n")
    };
    let deployment = json!({ "Status": { "State": "Unavailable", "Ready": 0, "Desired": 3 },
        "Uses": [{ "Topic": "KubeConfigMap", "Name": "settings" }] });
    let lines = [
        event("ConfigMap", "settings", json!({})),
        event("Deployment", "web", deployment),
    ];
    publish(&agent, &lines.concat());
    let text = agent.ok(&["explain", "KubeDeployment:web"]);
    assert_eq!(
        text.lines().nth(1),
        Some("       ✗ failing: 0 of 3 Pods are ready"),
        "{text}"
    );
    assert!(
        text.contains("Uses\n       KubeConfigMap:settings") && !text.contains("Belongs to"),
        "{text}"
    );
}
