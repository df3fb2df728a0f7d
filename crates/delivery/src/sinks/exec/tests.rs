use std::path::Path;

use serde_json::json;
use tidings_encoding::Index;

use super::*;
use crate::ApplyChange as _;
use crate::event_position::EventPosition;
use crate::formats::EncodedEvent;
use crate::send_report::SendOutcome;

fn webhook(command: &str, options: serde_json::Value) -> Webhook {
    let change = json!({ "Url": format!("exec:{command}"), "Options": options, "TimeoutS": 60 });
    let change: crate::WebhookChange = serde_json::from_value(change).unwrap();
    change.apply("w", None).unwrap()
}

fn events(bodies: &[&str]) -> Vec<OutgoingEvent> {
    let event = |(number, body): (usize, &&str)| {
        let encoded = EncodedEvent::from(bytes::Bytes::copy_from_slice(body.as_bytes()));
        let mut event = OutgoingEvent::test(body.to_string(), encoded);
        event.position = EventPosition {
            index: Index(number as u64 + 1),
            ordinal: 0,
        };
        event
    };
    bodies.iter().enumerate().map(event).collect()
}

/// Creates an executable shell script.
fn program(dir: &Path, script: &str) -> String {
    use std::os::unix::fs::PermissionsExt as _;
    let path = dir.join("program");
    std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    path.display().to_string()
}

fn paths(dir: &Path) -> AllowedPaths {
    AllowedPaths::new([dir], [])
}

fn error_of(report: &SendReport) -> &str {
    match &report.outcome {
        SendOutcome::Failed { error, .. } => error,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn command_reads_events_as_lines() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("out");
    let cat = program(
        dir.path(),
        "echo \"$TIDINGS_WEBHOOK $1\" >> \"$2\"; exec cat >> \"$2\"",
    );
    let command = format!("{cat} a%20b {}", out.display());
    let mut sink = ExecSink::new(&webhook(&command, json!({})), &paths(dir.path())).unwrap();
    let report = sink.send(&events(&["1", "2"]), 1).await;
    assert_eq!(report, SendReport::accepted(2));
    let report = sink.send(&events(&["3"]), 1).await;
    assert_eq!(report, SendReport::accepted(1));
    drop(sink);
    // The command processes its input after the sink was dropped.
    let written = || std::fs::read_to_string(&out).unwrap();
    while written().lines().count() < 4 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(written(), "w a b\n1\n2\n3\n");
}

#[tokio::test]
async fn events_that_a_command_did_not_read_are_not_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let command = program(dir.path(), "echo no such luck >&2; exit 3");
    let mut sink = ExecSink::new(&webhook(&command, json!({})), &paths(dir.path())).unwrap();
    for attempt in 1..4 {
        let report = sink.send(&events(&["1", "2"]), attempt).await;
        assert_eq!(report.accepted, 0);
        assert!(
            error_of(&report).contains("status: 3: no such luck"),
            "{report:?}"
        );
    }
    assert!(ExecSink::new(&webhook("/bin/true", json!({})), &paths(dir.path())).is_err());
}

#[tokio::test]
async fn command_can_acknowledge_events_by_lines() {
    let dir = tempfile::tempdir().unwrap();
    let command = program(
        dir.path(),
        "while read -r line; do [ \"$line\" = bad ] && exit 1; echo ok; done",
    );
    let webhook = webhook(&command, json!({ "acknowledge": "lines" }));
    let mut sink = ExecSink::new(&webhook, &paths(dir.path())).unwrap();
    let report = sink.send(&events(&["1", "2"]), 1).await;
    assert_eq!(report, SendReport::accepted(2));
    let report = sink.send(&events(&["3", "bad", "4"]), 1).await;
    assert_eq!(report.accepted, 1, "{report:?}");
    assert!(error_of(&report).contains("status: 1"), "{report:?}");
    // Retries send one event at a time.
    let report = sink.send(&events(&["4", "5"]), 2).await;
    assert_eq!(report, SendReport::accepted(1));
}
