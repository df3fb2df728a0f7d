//! `tidings agent --dev --demo`.

use std::path::Path;

use serde_json::Value;
use tidings_generator::incident;

use crate::real_agent::{Agent, describe, eventually, output, tidings};

const DEMO: [&str; 6] = [
    "--dev",
    "--http",
    "127.0.0.1:0",
    "--demo",
    "--demo-events",
    "2000",
];

/// Also returns the number of events that it has reported.
fn filled_agent(data: &Path, flags: &[&str]) -> (Agent, u64) {
    let agent = Agent::spawn(data, &[&DEMO, flags].concat()).unwrap();
    let stored = eventually("the day to be stored", || {
        assert!(
            !agent.log().contains("the demo has stopped"),
            "{}",
            agent.log()
        );
        let printed = agent.printed();
        let (_, rest) = printed.split_once("demo: stored ")?;
        rest.split_once(' ')?.0.parse().ok()
    });
    (agent, stored)
}

fn refusal(flags: &[&str], variables: &[(&str, &str)]) -> String {
    let mut command = tidings();
    let result = output(
        command
            .arg("agent")
            .args(flags)
            .envs(variables.iter().copied()),
    );
    assert!(!result.status.success(), "{}", describe(&result));
    String::from_utf8(result.stderr).unwrap()
}

#[test]
#[ignore = "not quick"]
fn demo_has_its_failures_their_causes_and_earlier_states() {
    let data = tempfile::tempdir().unwrap();
    let (agent, stored) = filled_agent(data.path(), &["--demo-until", "2026-03-04T12:00:00Z"]);
    assert!((1_900..2_200).contains(&stored), "{stored}");
    let ask = |args: &[&str]| agent.ok(&[args, &["--namespace", incident::NAMESPACE]].concat());

    let failures = ask(&["history", "Allocation:checkout", "--severity", "error"]);
    assert!(failures.contains("out of memory"), "{failures}");
    assert!(failures.contains(incident::NODE), "{failures}");
    let lines = ask(&["history", "TaskOutput:checkout", "--output", "json"]);
    assert!(lines.contains(incident::LAST_LINE), "{lines}");

    let memory_at = |time: &str| {
        let entry = ask(&[
            "state",
            "get",
            "Job",
            incident::JOB,
            "--at",
            time,
            "--output",
            "json",
        ]);
        let entry: Value = serde_json::from_str(&entry).unwrap();
        let task = &entry["Payload"]["Job"]["TaskGroups"][0]["Tasks"][0];
        task["Resources"][incident::CHANGED_FIELD].clone()
    };
    assert_eq!(
        memory_at("2026-03-04T11:39:59Z"),
        incident::MEMORY_MB_BEFORE
    );
    assert_eq!(memory_at("2026-03-04T11:40:00Z"), incident::MEMORY_MB_AFTER);
    let changed = ask(&["diff", "Job:checkout"]);
    assert!(changed.contains(incident::CHANGED_FIELD), "{changed}");

    // The newest error of each selection: an allocation, and the alerts of both incidents.
    for (topic, key, cause) in [
        ("Allocation", incident::JOB, ("Job", incident::JOB)),
        ("Alert", incident::JOB, ("Job", incident::JOB)),
        (
            "Alert",
            incident::CALLER,
            ("KubeService", incident::DEPENDENCY),
        ),
    ] {
        let selection = format!("{topic}:{key}");
        let errors = ask(&[
            "history",
            &selection,
            "--severity",
            "error",
            "--output",
            "json",
        ]);
        let errors = errors
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let index = errors.filter_map(|it| it["Index"].as_u64()).max().unwrap();
        let answer = agent.ok(&["explain", &index.to_string(), "--output", "json"]);
        let first = &serde_json::from_str::<Value>(&answer).unwrap()["Causes"][0];
        let event = &first["Event"];
        assert_eq!(
            [&event["Topic"], &event["Key"]],
            [cause.0, cause.1],
            "{answer}"
        );
        assert_eq!(first["Confidence"], "high", "{answer}");
        match key {
            incident::JOB => assert_eq!(first["Fields"][0]["New"], incident::MEMORY_MB_AFTER),
            _ => assert_eq!(first["ChangedBy"][0], incident::EDITOR),
        }
    }
}

#[test]
#[ignore = "not quick"]
fn live_demo_stops_cleanly() {
    let data = tempfile::tempdir().unwrap();
    filled_agent(data.path(), &[]).0.stop();
}

#[test]
fn demo_refuses_every_timeline_that_is_not_new_and_its_own() {
    let data = tempfile::tempdir().unwrap();
    let folder = data.path().to_str().unwrap();
    assert!(refusal(&["--demo", "--data-dir", folder], &[]).contains("--dev"));
    let configured = refusal(&DEMO, &[("TIDINGS_NODE_DATA_DIR", folder)]);
    assert!(configured.contains("node.data_dir"), "{configured}");
    assert_eq!(data.path().read_dir().unwrap().count(), 0);

    let real = Agent::start(data.path());
    let joined = refusal(&[&DEMO[..], &["--join", &real.address]].concat(), &[]);
    assert!(joined.contains("peers.join"), "{joined}");
    let relayed = refusal(&DEMO, &[("TIDINGS_RELAY_SERVERS", &real.address)]);
    assert!(relayed.contains("relay.servers"), "{relayed}");
    real.stop();
    let used = refusal(&[&DEMO[..], &["--data-dir", folder]].concat(), &[]);
    assert!(used.contains("has the data of an agent"), "{used}");
}

#[test]
fn demo_refuses_a_configured_archive_and_configured_scripts() {
    let archive = tempfile::tempdir().unwrap();
    std::fs::write(archive.path().join("tidings-archive"), "").unwrap();
    let url = archive.path().to_str().unwrap();
    for (variable, value, setting) in [
        ("TIDINGS_ARCHIVE_URL", url, "archive.url"),
        (
            "TIDINGS_SERF_EVENT_HANDLERS",
            "topic:Job=true",
            "serf.event_handlers",
        ),
    ] {
        let refused = refusal(&DEMO, &[(variable, value)]);
        assert!(
            refused.contains(&format!("invents events, and {setting}")),
            "{refused}"
        );
    }
    assert_eq!(archive.path().read_dir().unwrap().count(), 1);
}
