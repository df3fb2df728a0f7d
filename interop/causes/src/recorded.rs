//! Reads incidents that were recorded in a Kubernetes cluster.
//!
//! | file | contents |
//! | --- | --- |
//! | `base.json.gz` | the `time` and the `objects` at the start of every incident |
//! | `NAME.ndjson.gz` | the lines of all watches, each with its `step` and `time` |
//! | `NAME.json` | the `fault`, its `reason`, the `cause` or null, and Alertmanager's `notification` |
//!
//! An event is the right answer if it is about the cause's object or one of its ReplicaSets, and is of the cause's step.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidings_encoding::Timestamp;
use tidings_faults::{Incident, Input, Message, Micros, Outage};

use crate::case::{Case, Set};

/// How long the tracker goes on after the alert, which is the last message.
const AFTER_ALERT: Micros = 120_000_000;

#[derive(Deserialize)]
struct Base {
    time: Timestamp,
    objects: Vec<Value>,
}

#[derive(Deserialize)]
struct Line {
    step: u32,
    time: Timestamp,
    r#type: String,
    object: Value,
}

#[derive(Deserialize)]
struct Label {
    fault: String,
    reason: String,
    cause: Option<LabelledCause>,
    notification: Value,
}

#[derive(Deserialize)]
struct LabelledCause {
    kind: String,
    namespace: String,
    name: String,
    step: u32,
}

/// The recordings with these names, or else all of the folder.
pub fn cases(folder: &Path, names: &[String], has_secrets: bool) -> Result<Vec<Case>> {
    let base = read_values::<Base>(&folder.join("base.json.gz"))?.pop();
    let mut base = base.context("base.json.gz is empty")?;
    base.objects.sort_by_key(ownership_depth);
    let (base, mut names) = (Arc::new(base), names.to_vec());
    if names.is_empty() {
        for entry in fs::read_dir(folder)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            names.extend(name.strip_suffix(".json").map(String::from));
        }
        names.sort();
    }
    let case = |name: String| {
        let label = read_values::<Label>(&folder.join(format!("{name}.json")))?.pop();
        let label = label.with_context(|| format!("{name}.json is empty"))?;
        let (base, path) = (Arc::clone(&base), folder.join(format!("{name}.ndjson.gz")));
        Ok(Case {
            group: format!("recorded: {}", label.fault),
            name,
            set: Set::Recordings,
            has_cause: label.cause.is_some(),
            incident: Box::new(move || incident(&base, read_values(&path)?, &label, has_secrets)),
        })
    };
    names.into_iter().map(case).collect()
}

/// The JSON values of a file, which is compressed if its name ends in `.gz`.
fn read_values<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let read = || -> Result<Vec<T>> {
        let (mut file, mut text) = (File::open(path)?, String::new());
        match path.extension().is_some_and(|it| it == "gz") {
            true => MultiGzDecoder::new(file).read_to_string(&mut text),
            false => file.read_to_string(&mut text),
        }?;
        let values = serde_json::Deserializer::from_str(&text).into_iter();
        Ok(values.collect::<Result<_, _>>()?)
    };
    read().with_context(|| format!("cannot read {}", path.display()))
}

/// Sorts owners before their objects, for which a follower would wait.
pub fn ownership_depth(object: &Value) -> u8 {
    match object["kind"].as_str() {
        Some("Event") => 3,
        Some("Pod") => 2,
        _ => u8::from(object["metadata"]["ownerReferences"].is_array()),
    }
}

fn incident(base: &Base, lines: Vec<Line>, label: &Label, has_secrets: bool) -> Result<Incident> {
    let right = (label.cause.as_ref()).map_or(Vec::new(), |cause| cause.marks(&lines));
    let message = |time: Timestamp, input| Message::new(time.as_unix_micros(), input);
    let input = |object, is_deleted, is_listed| Input::Kubernetes {
        object,
        is_deleted,
        is_listed,
    };
    let is_followed = |object: &Value| has_secrets || object["kind"] != "Secret";
    let listed = base.objects.iter().filter(|it| is_followed(it));
    let listed = listed.map(|it| message(base.time, input(it.clone(), false, true)));
    let (mut messages, mut now): (Vec<_>, _) = (listed.collect(), base.time);
    for (at, line) in lines.into_iter().enumerate() {
        now = now.max(line.time);
        if is_followed(&line.object) {
            messages.push(Message {
                is_cause: right.get(at) == Some(&true),
                ..message(now, input(line.object, line.r#type == "DELETED", false))
            });
        }
    }
    let fired = Timestamp::deserialize(&label.notification["alerts"][0]["startsAt"])?;
    let alert = Input::Delivery {
        preset: "alertmanager",
        headers: Vec::new(),
        body: label.notification.clone(),
    };
    messages.push(Message {
        is_question: true,
        ..message(now.max(fired), alert)
    });
    let alerted = now.max(fired).as_unix_micros();
    let fault = Outage {
        alerts: vec![messages.len() - 1],
        began: base.time.as_unix_micros(),
        due: Some(alerted),
        incidents_max: 1,
        ..Outage::default()
    };
    Ok(Incident {
        story: label.reason.clone(),
        messages,
        aftermath: Vec::new(),
        end: alerted + AFTER_ALERT,
        outages: vec![fault],
        events_max: None,
    })
}

impl LabelledCause {
    /// For each line, whether its events are right answers.
    fn marks(&self, lines: &[Line]) -> Vec<bool> {
        // The label of a custom resource has its group too, as its topic does.
        let own_kind = self.kind.split('.').next().unwrap_or_default();
        let is_owner = |it: &Value| it["kind"] == own_kind && it["name"] == self.name;
        let is_owned = |it: &&Value| {
            let owners = it["metadata"]["ownerReferences"].as_array();
            it["kind"] == "ReplicaSet" && owners.is_some_and(|it| it.iter().any(is_owner))
        };
        let replica_sets = lines.iter().map(|it| &it.object).filter(is_owned);
        let replica_sets: Vec<_> = replica_sets.map(|it| &it["metadata"]["name"]).collect();
        let is_right = |Line { step, object, .. }: &Line| {
            let (metadata, regarding) = (&object["metadata"], &object["involvedObject"]);
            let (kind, name) = match object["kind"] == "Event" {
                true => (&regarding["kind"], &regarding["name"]),
                false => (&object["kind"], &metadata["name"]),
            };
            let is_about = (*kind == own_kind && *name == self.name)
                || (*kind == "ReplicaSet" && replica_sets.contains(&name));
            let has_namespace =
                self.namespace.is_empty() || metadata["namespace"] == self.namespace;
            *step == self.step && is_about && has_namespace
        };
        lines.iter().map(is_right).collect()
    }
}
