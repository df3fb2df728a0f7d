//! Writes an incident by hand, minute by minute.

use serde_json::{Value, json};
use tidings_api_types::history::Cause;
use tidings_causes::Diagnosis;
use tidings_encoding::Timestamp;
use tidings_faults::{Incident, Input, Message};

use crate::incidents::track;
use crate::replay::Replay;

/// 2026-05-05, at midnight.
const START: i64 = 1_777_939_200_000_000;

/// The time of so many minutes after the start, in microseconds.
pub fn minute(count: i64) -> i64 {
    START + count * 60_000_000
}

#[derive(Default)]
pub struct Script {
    messages: Vec<Message>,
    minute: i64,
    second: i64,
}

impl Script {
    /// Later messages arrive so many minutes after the start. Objects of minute 0 are listed.
    pub fn at(&mut self, minute: i64) -> &mut Script {
        self.at_second(minute, 0)
    }

    pub fn at_second(&mut self, minute: i64, second: i64) -> &mut Script {
        (self.minute, self.second) = (minute, second);
        self
    }

    pub fn now(&self) -> Timestamp {
        Timestamp::from_unix_micros(
            minute(self.minute) + self.second * 1_000_000 + self.messages.len() as i64,
        )
    }

    pub fn send(&mut self, input: Input) -> &mut Script {
        let time = self.now().as_unix_micros();
        self.messages.push(Message::new(time, input));
        self
    }

    pub fn put(&mut self, mut object: Value) -> &mut Script {
        if object["kind"] == "Pod" && object["metadata"]["creationTimestamp"].is_null() {
            object["metadata"]["creationTimestamp"] = json!(self.now());
        }
        self.send(Input::Kubernetes {
            object,
            is_deleted: false,
            is_listed: self.minute == 0,
        })
    }

    pub fn delete(&mut self, object: Value) -> &mut Script {
        self.send(Input::Kubernetes {
            object,
            is_deleted: true,
            is_listed: false,
        })
    }

    pub fn publish(&mut self, event: Value) -> &mut Script {
        self.send(Input::Published {
            event,
            is_entry: false,
        })
    }

    pub fn alert(&mut self, mut labels: Value) -> &mut Script {
        labels["alertname"] = "HighErrorRate".into();
        labels["namespace"] = "shop".into();
        let body =
            json!({ "alerts": [{ "status": "firing", "labels": labels, "startsAt": self.now() }] });
        self.send(Input::Delivery {
            preset: "alertmanager",
            headers: Vec::new(),
            body,
        })
    }

    /// The question will be about the last message so far.
    pub fn asked(&mut self) -> &mut Script {
        self.messages.last_mut().unwrap().is_question = true;
        self
    }

    pub fn replay(&self) -> Replay {
        Replay::of(&Incident {
            messages: self.messages.clone(),
            ..Incident::default()
        })
        .unwrap()
    }

    /// The last version of each incident that the tracker has written until a minute.
    pub fn incidents_at(&self, end: i64) -> Vec<tidings_api_types::incidents::Incident> {
        let incidents = track(&self.replay(), minute(end)).unwrap().incidents;
        incidents
            .into_values()
            .filter_map(|mut it| Some(it.pop()?.incident))
            .collect()
    }

    /// The titles of those incidents. That of an ended one says so.
    pub fn titles_at(&self, end: i64) -> Vec<String> {
        let incidents = self.incidents_at(end).into_iter();
        incidents
            .map(|it| {
                if it.is_open() {
                    it.title
                } else {
                    format!("ended: {}", it.title)
                }
            })
            .collect()
    }

    pub fn answer(&self) -> Diagnosis {
        self.replay().diagnose().unwrap()
    }

    /// The answer about the object of the asked event, at the current minute.
    pub fn answer_about_object(&self) -> Diagnosis {
        self.replay().diagnose_at(Some(self.now())).unwrap()
    }

    /// A Deployment with these variables, and its Service.
    pub fn application(&mut self, name: &str, variables: Value) -> &mut Script {
        self.put(deployment(name, "1", json!({ "env": variables })))
            .put(service(name, name))
    }
}

/// The confidence of a cause, and its path with the relations.
pub fn outline(cause: &Cause) -> String {
    let steps = cause.path.iter().map(|it| {
        let relation = it.relation.as_ref().map(|it| format!(" -{it}-> "));
        format!(
            "{} {}{}",
            it.kind,
            it.object.name,
            relation.unwrap_or_default()
        )
    });
    format!("{}: {}", cause.confidence, steps.collect::<String>())
}

pub fn object(api_version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = api_version.into();
    fields["kind"] = kind.into();
    fields["metadata"]["name"] = name.into();
    fields["metadata"]["namespace"] = "shop".into();
    fields
}

pub fn deployment(name: &str, version: &str, mut container: Value) -> Value {
    container["name"] = "app".into();
    container["image"] = format!("{name}:{version}").into();
    container["ports"] = json!([{ "containerPort": 80 }]);
    let template =
        json!({ "metadata": { "labels": { "app": name } }, "spec": { "containers": [container] } });
    object(
        "apps/v1",
        "Deployment",
        name,
        json!({ "spec": { "replicas": 2, "template": template } }),
    )
}

pub fn service(name: &str, selected: &str) -> Value {
    object(
        "v1",
        "Service",
        name,
        json!({ "spec": { "selector": { "app": selected }, "ports": [{ "port": 80 }] } }),
    )
}

/// A ready Pod, or one whose container has exited with these last lines.
pub fn pod(deployment: &str, name: &str, last_lines: Option<&str>) -> Value {
    let state = match last_lines {
        Some(message) => {
            json!({ "terminated": { "exitCode": 1, "reason": "Error", "message": message } })
        }
        None => json!({ "running": {} }),
    };
    let ready =
        json!({ "type": "Ready", "status": if last_lines.is_none() { "True" } else { "False" } });
    let status = json!({ "phase": "Running", "conditions": [ready], "containerStatuses": [{ "name": "app", "state": state }] });
    let owner = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": deployment });
    object(
        "v1",
        "Pod",
        name,
        json!({ "metadata": { "ownerReferences": [owner] }, "spec": { "containers": [{ "name": "app" }] }, "status": status }),
    )
}

pub fn calls(host: &str) -> Value {
    json!([{ "name": "UPSTREAM", "value": format!("http://{host}:80") }])
}
