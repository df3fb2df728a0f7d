//! The life of an incident: its end, new leaders, remarks, and what teams see.

use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use tidings_access::POLICY_PREFIX;
use tidings_api_types::history::FieldChange;
use tidings_api_types::incidents::{
    Incident, Remark, RemarkKind, SOURCE, TEAM_TOPIC, TOPIC, UPDATED,
};
use tidings_encoding::{FrameView, NewEvent, Timestamp};
use tidings_kubernetes_follower::Effect;

use super::script::{Script, deployment, minute, object, pod};
use crate::incidents::Leader;

const DAY: i64 = 1_440;
/// The minute of the faulty change.
const FAULT: i64 = 120;

fn checkout(pool_size: &str) -> Value {
    let variables = json!([{ "name": "POOL_SIZE", "value": pool_size }]);
    deployment("checkout", "1", json!({ "env": variables }))
}

/// A change of `checkout` makes its new Pod crash.
fn broken() -> Script {
    let mut script = Script::default();
    script
        .put(checkout("10"))
        .put(pod("checkout", "checkout-1", None));
    script.at(FAULT).put(checkout("0"));
    script.put(pod(
        "checkout",
        "checkout-2",
        Some("POOL_SIZE must be positive"),
    ));
    script
}

/// The same, until a rollback so many minutes later.
fn repaired_after(minutes: i64) -> Script {
    let mut script = broken();
    script.at(FAULT + minutes).put(checkout("10"));
    script.delete(pod(
        "checkout",
        "checkout-2",
        Some("POOL_SIZE must be positive"),
    ));
    script
}

fn alert(r#type: &str, name: &str) -> Value {
    let labels = json!({ "alertname": name, "severity": "critical" });
    json!({ "Topic": "Alert", "Type": r#type, "Namespace": "shop", "Key": name, "Payload": { "Labels": labels } })
}

/// The number and the kind of update of each version.
fn course(leader: &Leader<'_>) -> Vec<String> {
    let versions = leader.tracked.incidents.values().flatten();
    versions
        .map(|it| format!("{} {}", it.incident.id, it.incident.update.kind))
        .collect()
}

fn entry(leader: &Leader<'_>, topic: &str, namespace: &str) -> Option<Incident> {
    let view = leader.timeline.machine.view();
    let line = view.entry(topic, namespace, "1")?.line();
    serde_json::from_str(FrameView::parse_stored(&line).unwrap().events()[0].payload()).unwrap()
}

fn first(leader: &Leader<'_>) -> Incident {
    entry(leader, TOPIC, "shop").unwrap()
}

fn values(field: &FieldChange) -> [String; 2] {
    [&field.old, &field.new].map(|it| serde_json::from_str(it.as_ref().unwrap().get()).unwrap())
}

/// Adds a remark to the first incident, about its first cause if it is a verdict.
fn remark(leader: &mut Leader<'_>, at: i64, kind: RemarkKind, until: Option<i64>) {
    leader.follow_until(minute(at)).unwrap();
    let mut incident = first(leader);
    let is_verdict = matches!(kind, RemarkKind::Confirm | RemarkKind::Reject);
    incident.add_remark(Remark {
        kind: kind.into(),
        time: Timestamp::from_unix_micros(minute(at)),
        author: "on-call".to_owned(),
        text: String::new(),
        cause: incident
            .causes
            .first()
            .and_then(|it| it.index())
            .filter(|_| is_verdict),
        until: until.map(|it| Timestamp::from_unix_micros(minute(it))),
        namespace: None,
    });
    let event = json!({ "Topic": TOPIC, "Type": UPDATED, "Namespace": "shop", "Key": "1", "Source": SOURCE }).to_string();
    let mut event = NewEvent::parse(event.as_bytes()).unwrap();
    event.payload = to_raw_value(&incident).unwrap().into();
    leader
        .change_at(minute(at), |it| it.store(&event, Effect::Put))
        .unwrap();
}

#[test]
fn incident_opens_with_its_cause_and_last_lines_and_names_the_change_that_ended_it() {
    let replay = repaired_after(20).replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT + 2)).unwrap();
    let open = first(&leader);
    assert_eq!(open.title, "Deployment checkout crashes");
    assert_eq!(
        open.started.as_unix_micros() / 60_000_000,
        minute(FAULT) / 60_000_000
    );
    assert_eq!(values(&open.causes[0].fields[0]), ["10", "0"]);
    assert_eq!(
        open.last_lines.unwrap().lines,
        ["POOL_SIZE must be positive"]
    );

    leader.follow_until(minute(FAULT + 30)).unwrap();
    assert_eq!(course(&leader), ["1 opened", "1 resolved"]);
    let ending = first(&leader).ended_by.unwrap();
    assert_eq!(values(&ending.fields[0]), ["0", "10"]);
}

#[test]
fn incident_stays_open_until_its_alert_is_resolved_too() {
    let mut script = broken();
    let mut about_checkout = [
        alert("AlertFiring", "Errors"),
        alert("AlertResolved", "Errors"),
    ];
    for it in &mut about_checkout {
        it["Payload"]["Labels"]["deployment"] = "checkout".into();
    }
    let [firing, resolved] = about_checkout;
    script.at(FAULT + 5).publish(firing);
    script
        .at(FAULT + 10)
        .delete(pod("checkout", "checkout-2", Some("failed")));
    let replay = script.at(FAULT + 40).publish(resolved).replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT + 39)).unwrap();
    assert!(first(&leader).is_open());
    leader.follow_until(minute(FAULT + 43)).unwrap();
    assert!(!first(&leader).is_open());
    assert_eq!(leader.tracked.incidents.len(), 1);
}

#[test]
fn new_leader_at_any_minute_opens_none_twice_and_misses_none() {
    let replay = repaired_after(50).replay();
    for election in (FAULT - 1..FAULT + 56).step_by(2) {
        let mut leader = Leader::new(&replay);
        leader.follow_until(minute(election)).unwrap();
        leader.elect_at(minute(election + 1)).unwrap();
        leader.follow_until(minute(FAULT + 70)).unwrap();
        assert_eq!(
            course(&leader),
            ["1 opened", "1 resolved"],
            "minute {election}"
        );
        assert!(first(&leader).ended_by.is_some(), "minute {election}");
    }
}

#[test]
fn new_leader_reports_a_failure_that_began_and_ended_while_there_was_none() {
    let replay = repaired_after(5).replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT - 1)).unwrap();
    leader.elect_at(minute(FAULT + 8)).unwrap();
    leader.follow_until(minute(FAULT + 20)).unwrap();
    assert_eq!(course(&leader), ["1 opened", "1 resolved"]);
}

#[test]
fn first_start_announces_what_still_fails_and_nothing_that_is_long_over() {
    let courses = [repaired_after(30), broken()].map(|script| {
        let replay = script.replay();
        let mut leader = Leader::new(&replay);
        leader.elect_at(minute(FAULT + 50)).unwrap();
        leader.follow_until(minute(FAULT + 60)).unwrap();
        course(&leader)
    });
    assert_eq!(courses, [vec![], vec!["1 opened"]]);
}

#[test]
fn alert_that_flaps_for_hours_stays_one_incident_with_few_events() {
    let mut script = Script::default();
    for round in 0..40 {
        script
            .at(FAULT + 12 * round)
            .publish(alert("AlertFiring", "DiskFull"));
        script
            .at(FAULT + 12 * round + 3)
            .publish(alert("AlertResolved", "DiskFull"));
    }
    let replay = script.replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(DAY)).unwrap();
    assert_eq!(leader.tracked.incidents.len(), 1);
    assert!(!first(&leader).is_open());
    assert!(course(&leader).len() <= 10, "{:?}", course(&leader));
}

#[test]
fn muted_failure_causes_no_events_until_the_mute_ends() {
    let mut script = Script::default();
    for hour in [0, 3, 6] {
        script
            .at(FAULT + 60 * hour)
            .publish(alert("AlertFiring", "BackupLate"));
        if hour < 6 {
            script
                .at(FAULT + 60 * hour + 10)
                .publish(alert("AlertResolved", "BackupLate"));
        }
    }
    let (replay, until) = (script.replay(), FAULT + 8 * 60);
    let mut leader = Leader::new(&replay);
    remark(&mut leader, FAULT + 5, RemarkKind::Mute, Some(until));
    leader.follow_until(minute(FAULT + 4 * 60)).unwrap();
    leader.elect_at(minute(FAULT + 4 * 60 + 1)).unwrap();
    leader.follow_until(minute(until - 1)).unwrap();
    assert_eq!(course(&leader), ["1 opened", "1 remark", "1 resolved"]);
    leader.follow_until(minute(until + 2)).unwrap();
    assert_eq!(course(&leader)[3..], ["1 reopened"]);
}

#[test]
fn later_searches_and_leaders_keep_the_verdicts_on_a_cause() {
    for (verdict, is_listed) in [(RemarkKind::Confirm, true), (RemarkKind::Reject, false)] {
        let replay = repaired_after(40).replay();
        let mut leader = Leader::new(&replay);
        remark(&mut leader, FAULT + 3, verdict, None);
        leader.elect_at(minute(FAULT + 4)).unwrap();
        leader.follow_until(minute(FAULT + 50)).unwrap();
        let incident = first(&leader);
        assert!(!incident.is_open());
        let judged = incident.remarks[0].cause;
        assert!(judged.is_some());
        assert_eq!(
            incident.causes.iter().any(|it| it.index() == judged),
            is_listed
        );
    }
}

#[test]
fn part_of_a_team_has_its_own_workloads_but_neither_the_node_nor_other_namespaces() {
    let node = |status: &str| {
        let conditions = json!([{ "type": "Ready", "status": status }]);
        json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "rack-7" }, "status": { "conditions": conditions } })
    };
    let placed = |name: &str, namespace: &str, is_evicted: bool| {
        let mut pod = pod(name, &format!("{name}-1"), None);
        pod["spec"]["nodeName"] = "rack-7".into();
        pod["metadata"]["namespace"] = namespace.into();
        if is_evicted {
            pod["status"] = json!({ "phase": "Failed", "reason": "Evicted" });
        }
        pod
    };
    let mut script = Script::default();
    let workloads = [("checkout", "shop"), ("ledger", "billing")];
    script.put(node("True"));
    for (name, namespace) in workloads {
        let mut workload = object("apps/v1", "Deployment", name, json!({}));
        workload["metadata"]["namespace"] = namespace.into();
        script.put(workload).put(placed(name, namespace, false));
    }
    script.at(FAULT).put(node("Unknown"));
    for (name, namespace) in workloads {
        let mut replacement = pod(name, &format!("{name}-2"), None);
        let condition =
            json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable" });
        replacement["status"] = json!({ "phase": "Pending", "conditions": [condition] });
        replacement["metadata"]["namespace"] = namespace.into();
        script.put(placed(name, namespace, true)).put(replacement);
    }
    let replay = script.replay();
    let mut leader = Leader::new(&replay);
    let policy =
        json!({ "Rules": [{ "Namespace": "shop", "Topic": "*", "Permissions": ["read"] }] })
            .to_string();
    let name = format!("{POLICY_PREFIX}shop");
    leader
        .change_at(minute(1), |it| it.write_record(&name, policy.as_bytes()))
        .unwrap();
    leader.follow_until(minute(FAULT + 5)).unwrap();

    let whole = to_raw_value(&entry(&leader, TOPIC, "").unwrap()).unwrap();
    let part = to_raw_value(&entry(&leader, TEAM_TOPIC, "shop").unwrap()).unwrap();
    let names = ["checkout", "rack-7", "ledger", "billing"];
    assert_eq!(
        names.map(|it| whole.get().contains(it)),
        [true; 4],
        "{whole}"
    );
    assert_eq!(
        names.map(|it| part.get().contains(it)),
        [true, false, false, false],
        "{part}"
    );
    assert!(entry(&leader, TEAM_TOPIC, "billing").is_none());
}

#[test]
fn hundreds_of_unrelated_alerts_at_once_are_few_incidents_that_have_them_all() {
    let mut script = Script::default();
    script.at(FAULT);
    for number in 0..300 {
        script.publish(alert("AlertFiring", &format!("Check{number}")));
    }
    let replay = script.replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT + 10)).unwrap();
    let latest = leader.tracked.incidents.values().filter_map(|it| it.last());
    let alerts: Vec<_> = latest
        .map(|it| it.incident.alerts.len() as u64 + it.incident.more_alerts)
        .collect();
    assert_eq!((alerts.len(), alerts.iter().sum()), (11, 300));
}

#[test]
fn entry_of_a_resolved_incident_is_removed_after_a_month() {
    let replay = repaired_after(20).replay();
    let mut leader = Leader::new(&replay);
    let is_kept = [29, 31].map(|days| {
        leader.change_at(minute(days * DAY), |_| Ok(())).unwrap();
        leader.follow_until(minute(days * DAY + 1)).unwrap();
        entry(&leader, TOPIC, "shop").is_some()
    });
    assert_eq!(is_kept, [true, false]);
}

#[test]
fn leader_that_falls_behind_opens_alerts_at_once_and_misjudges_no_failure() {
    let mut script = broken();
    script.put(pod("search", "search-1", Some("connection reset")));
    for _ in 0..600 {
        script.publish(json!({ "Topic": "Request", "Type": "Served" }));
    }
    // The restart has healed at once, which the tracker reads only minutes later.
    script.put(pod("search", "search-1", None));
    let mut firing = alert("AlertFiring", "DiskFull");
    firing["Payload"]["Labels"]["service"] = "backup".into();
    let replay = script.publish(firing).replay();
    let mut leader = Leader::new(&replay);
    leader.tracker.limit_frames(10);
    let titles = |leader: &Leader<'_>| {
        let latest = leader.tracked.incidents.values().filter_map(|it| it.last());
        latest
            .map(|it| it.incident.title.clone())
            .collect::<Vec<_>>()
    };

    leader.follow_until(minute(FAULT + 3)).unwrap();
    assert!(leader.tracked.report.frames_behind > 0);
    assert_eq!(titles(&leader), ["Service backup has the alert DiskFull"]);

    leader.follow_until(minute(FAULT + 8)).unwrap();
    assert_eq!(leader.tracked.report.frames_behind, 0);
    assert_eq!(titles(&leader)[1..], ["Deployment checkout crashes"]);
    assert!(!leader.tracked.incidents[&2][0].incident.causes.is_empty());
}

#[test]
fn risen_rate_of_errors_has_the_change_before_the_rise_as_its_cause() {
    let error = json!({ "Topic": "Request", "Type": "Failed", "Namespace": "shop", "Key": "checkout", "Payload": { "Severity": "error" } });
    let mut script = Script::default();
    script.put(checkout("10"));
    for usual in (FAULT - 46..FAULT).step_by(4) {
        script.at(usual).publish(error.clone());
    }
    script.at(FAULT).put(deployment("checkout", "2", json!({})));
    for second in (10..200).step_by(2) {
        script.at_second(FAULT, second).publish(error.clone());
    }
    let replay = script.replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT + 2)).unwrap();
    assert_eq!(course(&leader), ["1 opened"]);
    assert!(first(&leader).causes[0].event.get().contains("checkout:2"));
}

#[test]
fn failing_workloads_leave_critical_alerts_their_own_incidents() {
    let mut script = Script::default();
    for number in 0..12 {
        script.put(deployment(&format!("job{number}"), "1", json!({})));
    }
    for number in 0..12 {
        let name = format!("job{number}");
        script
            .at_second(FAULT, 10 * number)
            .put(pod(&name, &format!("{name}-1"), Some("failed")));
    }
    let mut firing = alert("AlertFiring", "DiskFull");
    firing["Payload"]["Labels"]["service"] = "backup".into();
    let replay = script.at(FAULT + 4).publish(firing).replay();
    let mut leader = Leader::new(&replay);
    leader.follow_until(minute(FAULT + 5)).unwrap();
    let (number, last) = leader.tracked.incidents.last_key_value().unwrap();
    assert!(*number > 10);
    assert_eq!(
        last[0].incident.title,
        "Service backup has the alert DiskFull"
    );
}

#[test]
fn imported_failure_opens_an_incident_only_if_it_is_recent() {
    let counts = [10, 600].map(|age| {
let allocation = json!({ "JobID": "web", "Name": "web.app[0]", "ClientStatus": "failed" });
let time = Timestamp::from_unix_micros(minute(DAY - age));
let event = json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Namespace": "shop", "Key": "a1", "FilterKeys": ["web"], "Time": time, "Payload": { "Allocation": allocation } });
let replay = Script::default().at(DAY).publish(event).replay();
let mut leader = Leader::new(&replay);
leader.follow_until(minute(DAY + 3)).unwrap();
leader.tracked.incidents.len()
});
    assert_eq!(counts, [1, 0]);
}
