//! What the commands print can be typed again, and means the same.

use serde_json::{Value, json};

use crate::real_agent::{Agent, describe, output};

/// Central European Time, as a rule that needs no database of time zones.
const ZONE: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

fn ask(agent: &Agent, args: &[&str]) -> String {
    let output = output(agent.client(args).env("TZ", ZONE));
    assert!(output.status.success(), "{args:?}: {}", describe(&output));
    String::from_utf8(output.stdout).unwrap()
}

fn publish(agent: &Agent, events: impl IntoIterator<Item = Value>) {
    let lines: String = events.into_iter().map(|it| format!("{it}\n")).collect();
    let output = agent.run_with_input(&["publish", "--ndjson", "-"], &lines);
    assert!(output.status.success(), "{}", describe(&output));
}

#[test]
fn title_times_and_paths_of_a_difference_can_be_typed() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    // The clock shows 02:30 at both times.
    let version = |(time, count)| {
        json!({ "Topic": "Plan", "Type": "Put", "Key": "a b\u{200d}", "Namespace": "ops", "Time": time,
            "Payload": { "Groups": [{ "Name": "my app", "Count": count }] } })
    };
    publish(
        &agent,
        [
            ("2020-10-25T00:30:00.5Z", 1),
            ("2020-10-25T01:30:00.000001Z", 2),
        ]
        .map(version),
    );
    let text = ask(&agent, &["diff", "Plan:a b\u{200d}", "--namespace", "ops"]);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(ask(&agent, &["diff", lines[0]]), text);

    let path = lines[4]
        .strip_prefix("~ ")
        .unwrap()
        .split_once(": ")
        .unwrap()
        .0;
    let [from, since] = [1, 2].map(|at| lines[at].split("  ").nth(1).unwrap());
    assert_eq!(
        ask(&agent, &["diff", lines[0], "--from", from, "--to", since]),
        text
    );
    let args = [
        "count",
        "Plan",
        "--namespace",
        "ops",
        "--by",
        path,
        "--since",
        since,
        "--output",
        "json",
    ];
    let counts: Value = serde_json::from_str(&ask(&agent, &args)).unwrap();
    assert_eq!(
        counts["Groups"],
        json!([{ "Values": [2], "Count": 1 }]),
        "{text}"
    );
}

#[test]
#[ignore = "not quick"]
fn object_is_found_by_its_kind() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    for (topic, key) in [
        ("KubeDeployment", "web"),
        ("KubeJob", "a@b"),
        ("Job", "a@b"),
    ] {
        agent.ok(&[
            "state",
            "put",
            topic,
            key,
            r#"{"n":1}"#,
            "--namespace",
            "shop",
        ]);
    }
    let pod = json!({ "Topic": "KubePod", "Type": "Seen", "Key": "web-1", "Namespace": "shop",
        "FilterKeys": ["deployment/web"] });
    publish(&agent, [pod]);
    let in_shop = |args: &[&str]| ask(&agent, &[args, &["--namespace", "shop"]].concat());
    for (name, title) in [
        ("deployment/web", "KubeDeployment:web"),
        ("deployments.apps/web", "KubeDeployment:web"),
        ("deploy/web", "KubeDeployment:web"),
        ("Deployment:web", "KubeDeployment:web"),
        ("pod/web-1", "KubePod:web-1"),
        ("Job:a@b", "Job:a@b"),
    ] {
        for verb in ["diff", "explain"] {
            let text = in_shop(&[verb, name]);
            assert!(
                text.starts_with(&format!("{title} in shop")),
                "{verb} {name}: {text}"
            );
        }
    }
    let entry = in_shop(&["state", "get", "KubeDeployment", "web"]);
    assert_eq!(ask(&agent, &["state", "get", "deployment/web@shop"]), entry);
    assert!(in_shop(&["history", "deployment/web"]).contains("web-1@shop"));
    for (args, remedy) in [
        (["diff", "job/a@b in shop"], "use Job:a@b or KubeJob:a@b"),
        (["diff", "deployment/web"], r#"it exists in ["shop"]"#),
        (
            ["history", "Deployment:web@shop"],
            "KubeDeployment:web --namespace shop",
        ),
    ] {
        let said = String::from_utf8(agent.run(&args).stderr).unwrap();
        assert!(said.contains(remedy), "{args:?}: {said}");
    }
}

#[test]
fn days_begin_at_local_midnight_across_daylight_saving() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let times = [
        "2020-10-24T23:30:00+02:00",
        "2020-10-25T23:30:00+01:00",
        "2020-10-27T00:00:00+01:00",
    ];
    publish(
        &agent,
        times.map(|time| json!({ "Topic": "Backup", "Type": "Done", "Time": time })),
    );
    let text = ask(&agent, &["count", "Backup", "--step", "1d"]);
    let expected = [
        "2020-10-23T22:00:00Z      1",
        "2020-10-24T22:00:00Z      1",
        "2020-10-25T23:00:00Z      0",
        "2020-10-26T23:00:00Z      1",
    ];
    assert_eq!(text.lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn flags_and_fields_accept_the_same_durations() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    agent.ok(&["publish", "Note", "Seen", "--retry", "1m30s"]);
    agent.ok(&["explain", "1", "--window", "1h30m"]);
    agent.ok(&["count", "--since", "2y", "--step", "2w"]);
    for args in [["count", "--step", "24M"], ["history", "--since", "24mo"]] {
        assert!(
            describe(&agent.run(&args)).contains("such as 2y"),
            "{args:?}"
        );
    }
}
