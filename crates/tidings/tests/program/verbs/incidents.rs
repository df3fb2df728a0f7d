//! `tidings incident`, with an incident that the agent has opened itself.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::real_agent::{Agent, describe, eventually, wait};

/// Lowers the memory of the job `checkout`, and fires a critical alert about it.
fn break_checkout(agent: &Agent) {
    let in_shop = |args: &[&str]| agent.ok(&[args, &["--namespace", "shop"]].concat());
    for (version, memory) in [(1, 512), (2, 128)] {
        let task = json!({ "Name": "server", "Resources": { "MemoryMB": memory } });
        let job = json!({ "Job": { "ID": "checkout", "Name": "checkout", "Status": "running", "Version": version,
            "TaskGroups": [{ "Name": "app", "Tasks": [task] }] } });
        let job = job.to_string();
        in_shop(&[
            "state",
            "put",
            "Job",
            "checkout",
            "--type",
            "JobRegistered",
            &job,
        ]);
    }
    let labels = json!({ "alertname": "OOMKilled", "severity": "critical", "service": "checkout" });
    let alert = json!({ "Labels": labels }).to_string();
    in_shop(&[
        "publish",
        "Alert",
        "AlertFiring",
        "--key",
        "checkout",
        "--payload",
        &alert,
    ]);
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

#[test]
#[ignore = "not quick"]
fn incident_is_listed_watched_remarked_on_and_written_as_a_postmortem() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let incident = |args: &[&str]| agent.ok(&[&["incident"], args].concat());
    assert_eq!(incident(&["list"]), "There are no incidents.\n");
    break_checkout(&agent);
    let listed = eventually("the incident", || {
        Some(incident(&["list"])).filter(|it| it.contains("NUMBER"))
    });
    assert_has(&listed, &["✗ open", "shop", "Likely cause: ", "MemoryMB"]);
    assert_eq!(
        incident(&["list", "--namespace", "billing"]),
        "There are no incidents in the namespace billing.\n"
    );
    assert_has(
        &incident(&["show", "#1"]),
        &[
            "Cause 1, ",
            "MemoryMB: 512 → 128",
            "Job checkout has the alert OOMKilled",
        ],
    );

    let mut watch = agent.start_stream(&["incident", "watch"]);
    assert_has(&watch.take(1)[0], &["#1  open ", "Likely cause: "]);
    for (args, printed, watched) in [
        (&["note", "1", "Rolling back"][..], "added", "Rolling back"),
        (&["confirm", "1"], "MemoryMB", "confirmed"),
        (&["mute", "1", "--for", "2d"], "until", "Muted until"),
        (&["unmute", "1"], "unmuted", "Unmuted"),
    ] {
        assert_has(&incident(args), &[printed]);
        assert_has(&watch.take(1)[0], &["#1  remark ", watched]);
    }
    watch.signal(Signal::INT);
    assert!(wait(&mut watch.child).success());

    assert_has(
        &incident(&["show", "1", "--output", "markdown"]),
        &[
            "# Incident 1: ",
            "- **Changed field:** `Job.TaskGroups[app].Tasks[server].Resources.MemoryMB: 512 → 128`",
            "| Confirmed cause: ",
            "| Incident opened: ",
            "| Muted for 2d",
            "> Rolling back",
        ],
    );
    incident(&["reject", "1"]);
    let shown: Value = serde_json::from_str(&incident(&["show", "1", "--output", "json"])).unwrap();
    assert_eq!(shown["Causes"], json!([]));
    for (args, remedy) in [
        (["incident", "confirm", "1"], "tidings incident note 1"),
        (["incident", "show", "2"], "tidings incident list"),
    ] {
        let refused = agent.run(&args);
        assert_eq!(refused.status.code(), Some(1));
        assert_has(&describe(&refused), &[remedy]);
    }
}
