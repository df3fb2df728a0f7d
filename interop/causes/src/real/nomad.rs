//! Turns the recorded stream, variables and checks of a cluster into what a follower stores.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};
use tidings_encoding::Timestamp;
use tidings_faults::{Input, Message, Micros};
use tidings_nomad_follower::{CHECK_INTERVAL, CheckHistory, CheckResults, CheckedAllocation};
use tidings_source::ObjectState;

#[derive(Deserialize)]
pub struct Line {
    time: Timestamp,
    #[serde(flatten)]
    content: Content,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Content {
    Event {
        event: Value,
    },
    Variable {
        variable: Value,
        deleted: bool,
    },
    /// The results of an allocation's checks, which remain until its next such line.
    Checks {
        allocation: String,
        checks: CheckResults,
    },
}

/// A running allocation.
#[derive(Default)]
struct Allocation {
    names: CheckedAllocation,
    is_marked_unhealthy: bool,
    results: CheckResults,
    history: CheckHistory,
}

#[derive(Default)]
struct Cluster {
    allocations: BTreeMap<String, Allocation>,
    /// The index of the latest event.
    index: u64,
}

/// The lines before `started` become the follower's first comparison.
pub fn messages(
    mut lines: Vec<Line>,
    started: Timestamp,
    ended: Timestamp,
) -> Result<Vec<Message>> {
    lines.sort_by_key(|it| it.time);
    let mut lines = lines.into_iter().peekable();
    let (mut cluster, mut existing) = (Cluster::default(), BTreeMap::new());
    while let Some(line) = lines.next_if(|it| it.time < started) {
        if let Some(event) = cluster.receive(line.content) {
            let name = ["Topic", "Namespace", "Key"].map(|it| event[it].to_string());
            match event["Payload"]["Deleted"] == true || event["Type"] == "ServiceDeregistration" {
                true => existing.remove(&name),
                false => existing.insert(name, event),
            };
        }
    }
    let mut existing: Vec<Value> = existing.into_values().collect();
    existing.sort_by_key(|it| it["Index"].as_u64());
    let message =
        |time: Micros, event, is_listed| Message::new(time, Input::Nomad { event, is_listed });
    let mut messages: Vec<_> = existing
        .into_iter()
        .map(|it| message(started.as_unix_micros(), it, true))
        .collect();
    let rounds = started.as_unix_micros()..ended.as_unix_micros();
    for round in rounds.step_by(CHECK_INTERVAL.as_micros().try_into()?) {
        while let Some(line) = lines.next_if(|it| it.time.as_unix_micros() <= round) {
            let event = cluster.receive(line.content);
            messages.extend(event.map(|it| message(line.time.as_unix_micros(), it, false)));
        }
        messages.extend(
            cluster
                .ask_for_checks()?
                .into_iter()
                .map(|it| message(round, it, false)),
        );
    }
    Ok(messages)
}

impl Cluster {
    /// Returns the event that a line is.
    fn receive(&mut self, content: Content) -> Option<Value> {
        match content {
            Content::Event { event } => {
                self.index = event["Index"].as_u64().unwrap_or(self.index);
                if event["Topic"] == "Allocation" {
                    self.update(&event["Payload"]["Allocation"]);
                }
                Some(event)
            }
            Content::Variable { variable, deleted } => Some(json!({
                "Topic": "Variable", "Type": "VariableUpdated", "Key": variable["Path"], "Namespace": variable["Namespace"],
                "Index": variable["ModifyIndex"], "Payload": { "Metadata": variable, "Deleted": deleted },
            })),
            Content::Checks { allocation, checks } => {
                self.allocations.get_mut(&allocation)?.results = checks;
                None
            }
        }
    }

    fn update(&mut self, allocation: &Value) {
        let text = |name: &str| allocation[name].as_str().unwrap_or_default().to_owned();
        if !matches!(&*text("ClientStatus"), "running" | "pending") {
            self.allocations.remove(&text("ID"));
            return;
        }
        let known = self.allocations.entry(text("ID")).or_default();
        known.is_marked_unhealthy = allocation["DeploymentStatus"]["Healthy"] == false;
        known.names = CheckedAllocation {
            namespace: text("Namespace"),
            id: text("ID"),
            job_id: text("JobID"),
            node_id: text("NodeID"),
        };
    }

    /// The events that the follower makes of one round.
    fn ask_for_checks(&mut self) -> Result<Vec<Value>> {
        let mut events = Vec::new();
        for it in self.allocations.values_mut() {
            let change = it
                .history
                .observe(&it.names, it.results.clone(), self.index, || {
                    it.is_marked_unhealthy
                });
            if let Some(change) = change
                && let ObjectState::Exists(payload) = &change.object
            {
                events.push(json!({
                    "Topic": change.topic, "Type": change.event_type, "Key": change.key, "Namespace": change.namespace,
                    "FilterKeys": change.filter_keys, "Index": change.version, "Payload": serde_json::from_slice::<Value>(payload)?,
                }));
            }
        }
        Ok(events)
    }
}
