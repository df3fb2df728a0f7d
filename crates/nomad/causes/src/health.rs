//! The symptoms in allocations, evaluations, deployments, nodes and last lines.

use std::borrow::Cow;

use serde_json::Value;
use tidings_cause_rules::{Health, Json, ObjectId, Observation, Sign, has_any};
use tidings_encoding::{EventView, Timestamp, fields_of, items_of, string_of, text_from_field};

use crate::job::{JOB, NODE};

/// Large fields of objects that are not decoded, because that would take most of the time. Only `TaskStates` tells
/// something about health, and [`task_failure`] reads it as text.
const SKIPPED_FIELDS: [&str; 8] = [
    "AllocatedResources",
    "Job",
    "Metrics",
    "NetworkStatus",
    "Resources",
    "TaskGroups",
    "TaskResources",
    "TaskStates",
];

pub(crate) fn selectors(id: &ObjectId) -> Vec<String> {
    match &*id.topic {
        JOB => ["Allocation", "Evaluation", "Deployment", "TaskOutput"]
            .map(|it| format!("{it}:{}", id.key))
            .into(),
        NODE => vec![format!("{NODE}:{}", id.key)],
        _ => Vec::new(),
    }
}

pub(crate) fn observe(event: &EventView<'_>) -> Option<Observation> {
    observe_payload(event, &decode_payload(event.payload())?)
}

/// A payload without the [`SKIPPED_FIELDS`] of its object.
pub(crate) fn decode_payload(payload: &str) -> Option<Value> {
    fn object_of<'a>(
        fields: impl Iterator<Item = (Cow<'a, str>, &'a str)>,
        decode: impl Fn(&str) -> Option<Value>,
    ) -> Option<Value> {
        let fields = fields.map(|(name, json)| Some((name.into_owned(), decode(json)?)));
        fields.collect::<Option<_>>().map(Value::Object)
    }
    let decode = |json: &str| serde_json::from_str(json).ok();
    object_of(fields_of(payload), |json| match json.starts_with('{') {
        true => {
            let kept = fields_of(json).filter(|(name, _)| !SKIPPED_FIELDS.contains(&&**name));
            object_of(kept, decode)
        }
        false => decode(json),
    })
}

pub(crate) fn observe_payload(event: &EventView<'_>, payload: &Value) -> Option<Observation> {
    let id = ObjectId::of(event);
    let object = payload.get(&id.topic)?;
    let job = id.sibling(JOB, object["JobID"].text());
    let instance = |health, text: &str| Observation {
        instance: id.key.clone(),
        started: object["CreateTime"]
            .as_i64()
            .map(|it| Timestamp::from_unix_micros(it / 1_000)),
        node: object["NodeID"].as_str().map(|it| job.in_cluster(NODE, it)),
        ..Observation::new(job.clone(), health, text)
    };
    match (&*id.topic, object["Status"].text()) {
        ("Allocation", _) if payload["Deleted"] == true => Some(instance(Health::Ended, "")),
        ("Allocation", _) => {
            let (health, text) = of_allocation(object, task_failure(event.payload()));
            Some(instance(health, &text))
        }
        ("TaskOutput", _) => {
            let lines = ["Stdout", "Stderr"]
                .into_iter()
                .flat_map(|it| object[it].items().iter().chain([&object[it]]));
            Some(instance(
                Health::Unknown,
                &lines.map(Json::text).collect::<Vec<_>>().join("\n"),
            ))
        }
        ("Evaluation", status)
            if status != "canceled" && object["FailedTGAllocs"].members().next().is_some() =>
        {
            let text: String = object["FailedTGAllocs"]
                .members()
                .map(|(_, it)| why_unplaced(it))
                .collect();
            Some(Observation::new(
                job,
                Health::Failing(Sign::Unschedulable),
                &text,
            ))
        }
        ("Evaluation", "complete") if object["TriggeredBy"] == "queued-allocs" => {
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
fn task_failure(payload: &str) -> Option<(Sign, String)> {
    fn text_of<'a>(object: &'a str, name: &str) -> Cow<'a, str> {
        let field = fields_of(object).find(|(it, _)| it == name);
        field
            .and_then(|(_, json)| string_of(json))
            .unwrap_or_default()
    }
    let tasks = text_from_field(text_from_field(payload, "Allocation")?, "TaskStates")?;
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
        since_start
            .filter_map(|it| serde_json::from_str::<Value>(it).ok())
            .find_map(|it| failure_of(&it))
    });
    failures.min()
}

fn of_allocation(allocation: &Value, failure: Option<(Sign, String)>) -> (Health, String) {
    let (sign, text) = failure.map_or((None, String::new()), |(sign, text)| (Some(sign), text));
    let health = match (allocation["ClientStatus"].text(), sign) {
        ("lost" | "unknown", _) => Health::Failed(Sign::NodeLost),
        _ if allocation["DesiredStatus"] == "evict" => Health::Failed(Sign::Preempted),
        ("complete", _) => Health::Ended,
        _ if allocation["DesiredStatus"] == "stop" => Health::Ended,
        ("failed", sign) => Health::Failed(sign.unwrap_or(Sign::Crash)),
        (_, Some(sign)) => Health::Failed(sign),
        _ if allocation["DeploymentStatus"]["Healthy"] == false => {
            Health::Failing(Sign::ProbeFailure)
        }
        ("running", _) => Health::Healthy,
        _ => Health::Starting,
    };
    (health, text)
}

/// The failure that an event of a task reports.
fn failure_of(event: &Value) -> Option<(Sign, String)> {
    let message = event["DisplayMessage"].text();
    let sign = match event["Type"].text() {
        "Terminated" if event["Details"]["oom_killed"] == "true" || message.contains("OOM") => {
            Sign::OutOfMemory
        }
        "Terminated" if matches!(event["ExitCode"].as_i64(), Some(126 | 127)) => Sign::StartFailure,
        "Terminated" if event["ExitCode"] != 0 => Sign::Crash,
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
            let payload = json!({ "Allocation": { "ID": "a", "TaskStates": { "web": task } } });
            let expected = is_failure.then(|| (Sign::Crash, "Exit Code: 1".to_owned()));
            assert_eq!(task_failure(&payload.to_string()), expected, "{payload}");
        }
    }

    #[test]
    fn decoded_payload_lacks_only_the_skipped_fields_of_its_object() {
        let mut payload = json!({
            "Deleted": true,
            "Job": { "Stop": true, "TaskGroups": [], "Meta": { "Metrics": { "Job": "\"" } } },
        });
        let decoded = decode_payload(&payload.to_string());
        payload["Job"].as_object_mut().unwrap().remove("TaskGroups");
        assert_eq!(decoded, Some(payload));
    }
}
