//! The symptoms in allocations, evaluations, deployments, nodes and last lines.

use std::borrow::Cow;

use serde_json::Value;
use tidings_cause_rules::{Health, Json, ObjectId, Observation, Sign, has_any};
use tidings_encoding::{EventView, fields_of, items_of, string_of};

use crate::fields::Fields;
use crate::job::{ALLOCATION, CHECKS, JOB, NODE};

pub(crate) fn selectors(id: &ObjectId) -> Vec<String> {
    match &*id.topic {
        JOB => [ALLOCATION, CHECKS, "Evaluation", "Deployment", "TaskOutput"]
            .map(|it| format!("{it}:{}", id.key))
            .into(),
        NODE => vec![format!("{NODE}:{}", id.key)],
        _ => Vec::new(),
    }
}

pub(crate) fn observe(event: &EventView<'_>) -> Option<Observation> {
    let payload = Fields::of(event.payload());
    let object = payload.object(&event.topic())?;
    observe_object(ObjectId::of(event), &object, payload.is_true("Deleted"))
}

/// `object` is the field of the payload that has the name of the topic.
pub(crate) fn observe_object(
    id: ObjectId,
    object: &Fields<'_>,
    is_deleted: bool,
) -> Option<Observation> {
    let job = id.sibling(JOB, &object.text("JobID"));
    let instance = |health, text: &str| Observation {
        instance: id.key.clone(),
        started: object.time("CreateTime"),
        node: object.string("NodeID").map(|it| job.in_cluster(NODE, &it)),
        ..Observation::new(job.clone(), health, text)
    };
    match (&*id.topic, &*object.text("Status")) {
        (ALLOCATION, _) if is_deleted => Some(instance(Health::Ended, "")),
        (CHECKS, _) if is_deleted => None,
        (CHECKS, _) => {
            let checks = object.decode("Checks");
            let outputs: Vec<_> = failing_checks(&checks)
                .map(|it| it["Output"].text())
                .collect();
            let health = if outputs.is_empty() {
                Health::Healthy
            } else {
                Health::Failing(Sign::ProbeFailure)
            };
            Some(instance(health, &outputs.join("\n")))
        }
        (ALLOCATION, _) => {
            let (health, text) = of_allocation(object);
            Some(instance(health, &text))
        }
        ("TaskOutput", _) => {
            let streams = ["Stdout", "Stderr"].map(|it| object.decode(it));
            let lines = streams.iter().flat_map(|it| it.items().iter().chain([it]));
            Some(instance(
                Health::Unknown,
                &lines.map(Json::text).collect::<Vec<_>>().join("\n"),
            ))
        }
        ("Evaluation", status) if status != "canceled" && object.has_members("FailedTGAllocs") => {
            let text: String = object
                .decode("FailedTGAllocs")
                .members()
                .map(|(_, it)| why_unplaced(it))
                .collect();
            Some(Observation::new(
                job,
                Health::Failing(Sign::Unschedulable),
                &text,
            ))
        }
        ("Evaluation", "complete") if object.text("TriggeredBy") == "queued-allocs" => {
            Some(Observation::new(job, Health::Healthy, ""))
        }
        ("Deployment", "failed") => Some(Observation::new(
            job,
            Health::Failed(Sign::RolloutStuck),
            "",
        )),
        ("Deployment", "successful") => Some(Observation::new(job, Health::Healthy, "")),
        (NODE, "down" | "disconnected") => {
            Some(Observation::new(id, Health::Failing(Sign::Down), ""))
        }
        (NODE, _) => Some(Observation::new(id, Health::Healthy, "")),
        _ => None,
    }
}

pub(crate) fn failing_checks(checks: &Value) -> impl Iterator<Item = &Value> {
    checks.items().iter().filter(|it| it["Status"] == "failure")
}

fn why_unplaced(metrics: &Value) -> String {
    let names = |field: &str| {
        metrics[field]
            .members()
            .map(|(name, _)| name)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let mut text = if metrics["NodesEvaluated"] == 0 {
        "no node\n".to_owned()
    } else {
        String::new()
    };
    for (word, names) in [
        ("constraint", names("ConstraintFiltered")),
        ("exhausted", names("DimensionExhausted")),
    ] {
        text.extend((!names.is_empty()).then(|| format!("{word} {names}\n")));
    }
    text
}

/// The last failure of an allocation's task since its start, unless that task runs. Of several, the least.
pub(crate) fn task_failure(allocation: &Fields<'_>) -> Option<(Sign, String)> {
    fn text_of<'a>(object: &'a str, name: &str) -> Cow<'a, str> {
        let field = fields_of(object).find(|(it, _)| it == name);
        field
            .and_then(|(_, json)| string_of(json))
            .unwrap_or_default()
    }
    let tasks = allocation.json("TaskStates")?;
    let failures = fields_of(tasks).filter_map(|(_, task)| {
        let (mut is_troubled, mut events) = (false, "");
        for (name, json) in fields_of(task) {
            match (&*name, json) {
                ("Failed", "true") | ("State", r#""pending""# | r#""dead""#) => is_troubled = true,
                ("Events", _) => events = json,
                _ => {}
            }
        }
        let events: Vec<&str> = is_troubled.then(|| items_of(events).collect())?;
        let since_start =
            (events.into_iter().rev()).take_while(|it| text_of(it, "Type") != "Started");
        let events: Vec<Value> = since_start
            .filter_map(|it| serde_json::from_str(it).ok())
            .collect();
        (0..events.len()).find_map(|at| failure_of(&events[at], &events[at + 1..], &events[..at]))
    });
    failures.min()
}

fn of_allocation(allocation: &Fields<'_>) -> (Health, String) {
    let (failure, desired) = (task_failure(allocation), allocation.text("DesiredStatus"));
    let is_unhealthy = |it: Fields<'_>| it.json("Healthy") == Some("false");
    let (sign, text) = failure.map_or((None, String::new()), |(sign, text)| (Some(sign), text));
    let health = match (&*allocation.text("ClientStatus"), sign) {
        ("lost" | "unknown", _) => Health::Failed(Sign::NodeLost),
        _ if desired == "evict" => Health::Failed(Sign::Preempted),
        ("complete", _) => Health::Ended,
        _ if desired == "stop" => Health::Ended,
        ("failed", sign) => Health::Failed(sign.unwrap_or(Sign::Crash)),
        (_, Some(sign)) => Health::Failed(sign),
        _ if allocation
            .object("DeploymentStatus")
            .is_some_and(is_unhealthy) =>
        {
            Health::Failing(Sign::ProbeFailure)
        }
        ("running", _) => Health::Healthy,
        _ => Health::Starting,
    };
    (health, text)
}

/// The failure that an event of a task reports, given the task's other events since its start.
fn failure_of(event: &Value, earlier: &[Value], later: &[Value]) -> Option<(Sign, String)> {
    let message = event["DisplayMessage"].text();
    let was_told_to_end = || {
        earlier
            .iter()
            .any(|it| matches!(it["Type"].text(), "Restart Signaled" | "Killing"))
    };
    // Nomad gives no reason for a restart that it has asked for.
    let must_run = || {
        later
            .iter()
            .any(|it| !it["RestartReason"].text().is_empty())
    };
    let sign = match event["Type"].text() {
        "Terminated" if event["Details"]["oom_killed"] == "true" || message.contains("OOM") => {
            Sign::OutOfMemory
        }
        "Terminated" if was_told_to_end() => return None,
        "Terminated" if matches!(event["ExitCode"].as_i64(), Some(126 | 127)) => Sign::StartFailure,
        "Terminated" if event["ExitCode"] != 0 || must_run() => Sign::Crash,
        "Driver Failure" if has_any(message, &["pull", "manifest"]) => Sign::ImagePull,
        "Failed Artifact Download" => Sign::ImagePull,
        "Template" if message.contains("Missing") => Sign::MissingReference,
        "Killing" if message.contains("Template failed") => Sign::MissingReference,
        "Restart Signaled" if message.contains("healthcheck") => Sign::ProbeFailure,
        "Disk Resources Exceeded" => Sign::Evicted,
        "Setup Failure" | "Driver Failure" | "Task hook failed"
            if has_any(message, &["volume", "mount"]) && !message.contains("exec") =>
        {
            Sign::StorageFailure
        }
        "Driver Failure" | "Setup Failure" | "Task hook failed" | "Failed Validation" => {
            Sign::StartFailure
        }
        _ => return None,
    };
    Some((sign, message.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failure_of_a_task_counts_until_it_starts_again() {
        let failed =
            json!({ "Type": "Terminated", "ExitCode": 1, "DisplayMessage": "Exit Code: 1" });
        let (started, restarting) = (
            json!({ "Type": "Started" }),
            json!({ "Type": "Restarting" }),
        );
        for (state, events, is_failure) in [
            ("pending", json!([started, failed, restarting]), true),
            ("dead", json!([failed]), true),
            ("dead", json!([failed, started]), false),
            ("running", json!([failed]), false),
            ("pending", Value::Null, false),
        ] {
            let task = json!({ "Events": events, "Failed": false, "State": state });
            let allocation = json!({ "ID": "a", "TaskStates": { "web": task } }).to_string();
            let expected = is_failure.then(|| (Sign::Crash, "Exit Code: 1".to_owned()));
            assert_eq!(
                task_failure(&Fields::of(&allocation)),
                expected,
                "{allocation}"
            );
        }
    }
}
