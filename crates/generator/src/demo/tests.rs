use std::collections::HashMap;

use serde_json::Value;

use super::day::{DAY, HOUR};
use super::{Action, Day, Step, demo_steps};
use crate::incident;

const END: i64 = 1_796_126_400_000_000;

fn day(events: u64, seed: u64) -> impl Iterator<Item = Step> {
    demo_steps(Day::new(END, events), seed).take_while(|step| step.time <= END)
}

fn payload(step: &Step) -> Value {
    serde_json::from_str(&step.payload).unwrap_or_else(|error| panic!("{error}: {step:?}"))
}

#[test]
#[ignore = "not quick"]
fn day_has_about_the_requested_number_of_events() {
    for events in [3_000, 30_000] {
        let count = day(events, 1).count() as u64;
        assert!(count.abs_diff(events) < events / 20, "{count} of {events}");
    }
}

#[test]
fn seed_determines_the_events() {
    assert!(day(3_000, 1).eq(day(3_000, 1)));
    assert!(day(3_000, 1).ne(day(3_000, 2)));
}

#[test]
#[ignore = "not quick"]
fn times_ascend_beyond_the_end_and_only_existing_entries_are_deleted() {
    let steps = demo_steps(Day::new(END, 20_000), 1);
    let (mut time, mut entries) = (END - DAY, HashMap::new());
    for step in steps.take_while(|step| step.time < END + DAY) {
        assert!(step.time >= time, "{step:?}");
        time = step.time;
        let index = payload(&step)["OriginIndex"].as_u64();
        let name = (step.topic, step.namespace.clone(), step.key.clone());
        match step.action {
            Action::Put => assert!(entries.insert(name, index).flatten() <= index, "{step:?}"),
            Action::Delete => assert!(entries.remove(&name).is_some(), "{step:?}"),
            Action::Publish => {}
        }
    }
    assert!(time > END + DAY - HOUR);
    assert!(entries.len() < 2_000, "{} entries remain", entries.len());
}

#[test]
#[ignore = "not quick"]
fn incident_is_the_only_failed_allocation_of_the_last_two_hours() {
    for events in [1_000, 30_000] {
        let recent = day(events, 1).filter(|step| step.time > END - 2 * HOUR);
        let recent: Vec<Value> = recent.map(|step| payload(&step)).collect();
        let has_failed = |it: &&Value| {
            let status = &it["Allocation"]["ClientStatus"];
            (status == "failed" || status == "lost") && it["Deleted"] != true
        };
        let failed: Vec<&Value> = recent.iter().filter(has_failed).collect();
        assert_eq!(failed.len(), 1);
        let failed = &failed[0]["Allocation"];
        assert_eq!(failed["JobID"], incident::JOB);
        assert_eq!(failed["NodeName"], incident::NODE);
        assert_eq!(failed["Resources"]["MemoryMB"], incident::MEMORY_MB_AFTER);

        let output = recent.iter().map(|it| &it["TaskOutput"]);
        let output: Vec<&Value> = output.filter(|it| it.is_object()).collect();
        assert_eq!(output.len(), 3);
        assert_eq!(output[2]["AllocationID"], failed["ID"]);
        let lines = output[2]["Stderr"].as_str().unwrap();
        assert!(lines.ends_with(incident::LAST_LINE), "{lines}");
    }
}

#[test]
#[ignore = "not quick"]
fn kubernetes_has_rollouts_and_jobs_but_no_failure_near_the_incident() {
    let steps = day(30_000, 1).filter(|step| step.source == "kubernetes");
    let steps: Vec<Step> = steps.collect();
    for kind in [
        "RolloutStarted",
        "RolloutCompleted",
        "Completed",
        "Scheduled",
    ] {
        assert!(steps.iter().any(|step| step.kind == kind), "{kind}");
    }
    let is_failure = |step: &&Step| step.kind.ends_with("Failed") || step.kind.ends_with("Killed");
    let latest = steps.iter().filter(is_failure).map(|step| step.time).max();
    assert!(
        latest.is_some_and(|time| time < END - 2 * HOUR),
        "{latest:?}"
    );
}
