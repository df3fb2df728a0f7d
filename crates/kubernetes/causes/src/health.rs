//! The symptoms in Pods, workloads, Nodes and Events.

use serde::Deserialize;
use serde_json::Value;
use tidings_cause_rules::{Health, ObjectId, Observation, Record, Sign, has_any};
use tidings_encoding::{EventView, Timestamp};
use tidings_kubernetes_kinds::{self as kinds, Role};

use crate::kinds::{
    AUTOSCALER, CLAIM, ENDPOINT_SLICE, EVENT, NODE, POD, SERVICE, is_custom, kind_of, role_of,
};
use crate::status::{Header, Reference, Status, workload_among};

const OUTPUT: &str = "KubeContainerOutput";

/// The parts of a payload that concern health. Decoding only these is several times faster than decoding all.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Payload {
    regarding: Option<Reference>,
    owners: Vec<Reference>,
    node_name: String,
    status: Status,
    lines: Vec<String>,
    object: Object,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: Metadata,
    /// Of an Event.
    message: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    creation_timestamp: Option<Timestamp>,
}

/// The workload that an object belongs to, or the object itself.
pub(crate) fn workload_of(record: &Record) -> ObjectId {
    workload_among(&Header::of(&record.payload).owners, record.id.clone())
}

pub(crate) fn selectors(id: &ObjectId) -> Vec<String> {
    match &*id.topic {
        NODE => vec![format!("{NODE}:{}", id.key)],
        topic
            if role_of(topic).is_workload()
                || (is_custom(topic) && role_of(topic) != Role::Configuration)
                || [SERVICE, CLAIM, AUTOSCALER].contains(&topic) =>
        {
            vec![format!(
                "*:{}/{}",
                kind_of(topic).to_ascii_lowercase(),
                id.key
            )]
        }
        _ => Vec::new(),
    }
}

pub(crate) fn observe(event: &EventView<'_>) -> Option<Observation> {
    let payload: Payload = serde_json::from_str(event.payload()).ok()?;
    let (id, event_type) = (ObjectId::of(event), &*event.type_());
    let Status { state, message, .. } = &payload.status;
    let is_gone = matches!(event_type, "Deleted" | "Unselected");
    let (role, meaning) = (role_of(&id.topic), payload.status.meaning(&id.topic));
    let sign = match (&*id.topic, &**state) {
        (POD, _) => return Some(payload.of_pod(id, event_type, event.time())),
        (EVENT, _) => return payload.of_event(&id, event_type),
        (OUTPUT, _) => {
            let pod = payload.instance(id.sibling(POD, &id.key), Health::Unknown);
            return Some(Observation {
                text: payload.lines.join("\n"),
                ..pod
            });
        }
        (ENDPOINT_SLICE, _) => {
            let service = id.sibling(SERVICE, &payload.owners.first()?.name);
            let health = match (event_type, &**state) {
                ("EndpointsLost", _) => Health::Failing(Sign::Unavailable),
                (_, "Ready") if !is_gone => Health::Healthy,
                _ => return None,
            };
            return Some(Observation::new(service, health, ""));
        }
        (SERVICE, _) => return None,
        _ if is_gone => None,
        (CLAIM, "Pending") => return Some(Observation::new(id, Health::Starting, "")),
        // A Deployment repeats what its ReplicaSets report.
        _ if role == Role::Replicas && !payload.owners.is_empty() => return None,
        _ if role == Role::Job => {
            let failure = Observation::new(payload.workload(id), Health::Failed(Sign::Crash), "");
            return meaning.sign.map(|_| failure);
        }
        // Its controller has not decided yet, as at each retry.
        _ if matches!(role, Role::Resource | Role::Release)
            && is_custom(&id.topic)
            && matches!(
                meaning.health,
                Some(kinds::Health::Progressing | kinds::Health::Unknown)
            ) =>
        {
            return Some(Observation::new(id, Health::Unknown, ""));
        }
        _ if event_type == "RolloutFailed" => meaning.sign.or(Some(Sign::RolloutStuck)),
        _ => meaning.sign,
    };
    let text = if matches!(sign, Some(Sign::CreationRefused | Sign::ReleaseFailure)) {
        message
    } else {
        ""
    };
    Some(Observation::new(
        id,
        sign.map_or(Health::Healthy, Health::Failing),
        text,
    ))
}

impl Payload {
    fn workload(&self, own: ObjectId) -> ObjectId {
        workload_among(&self.owners, own)
    }

    fn instance(&self, pod: ObjectId, health: Health) -> Observation {
        let node = (!self.node_name.is_empty()).then(|| pod.in_cluster(NODE, &self.node_name));
        Observation {
            instance: pod.key.clone(),
            node,
            ..Observation::new(self.workload(pod), health, "")
        }
    }

    fn of_pod(&self, id: ObjectId, event_type: &str, time: Timestamp) -> Observation {
        let Status {
            state,
            message,
            failures,
            ..
        } = &self.status;
        let latest = failures
            .iter()
            .rev()
            .find(|it| it.r#type == event_type)
            .or(failures.last());
        let failure = latest.map(|it| match (&*it.r#type, &*it.reason) {
            ("Evicted", "PreemptionByScheduler") => Sign::Preempted,
            ("Evicted", "DeletionByTaintManager" | "DeletionByPodGC") => Sign::NodeLost,
            ("Evicted", _) => Sign::Evicted,
            ("ContainerOOMKilled", _) => Sign::OutOfMemory,
            ("ImagePullFailed", _) => Sign::ImagePull,
            ("ContainerStartFailed", _)
                if has_any(&it.message, &["not found", "couldn't find key"])
                    && it.reason == "CreateContainerConfigError" =>
            {
                Sign::MissingReference
            }
            ("ContainerStartFailed" | "Failed", _) => Sign::StartFailure,
            _ if matches!(it.exit_code, 126..=128) => Sign::StartFailure,
            _ => Sign::Crash,
        });
        let is_new = latest.is_some_and(|it| it.r#type == event_type);
        let health = match (&**state, failure) {
            // A drain is routine, unless the new Pod fails.
            _ if is_new && latest.is_some_and(|it| it.reason == "EvictionByEvictionAPI") => {
                Health::Ended
            }
            (_, Some(sign @ (Sign::Preempted | Sign::NodeLost | Sign::Evicted))) if is_new => {
                Health::Failed(sign)
            }
            (_, Some(Sign::Preempted | Sign::NodeLost | Sign::Evicted))
            | ("Terminating" | "Completed", _) => Health::Ended,
            _ if matches!(event_type, "Deleted" | "Unselected") => Health::Ended,
            ("Running", Some(sign)) if is_new => Health::Failed(sign),
            ("Running", _) => Health::Healthy,
            ("Unschedulable", _) => Health::Failing(Sign::Unschedulable),
            ("Pending" | "NotReady", _) if !is_new => Health::Starting,
            (_, Some(sign)) => Health::Failing(sign),
            (_, None) => Health::Starting,
        };
        let mut text = if state == "Unschedulable" {
            message.clone()
        } else {
            String::new()
        };
        for failure in failures
            .iter()
            .filter(|it| !it.message.to_lowercase().starts_with("back-off"))
        {
            text.extend(["\n", failure.output.as_str().unwrap_or(&failure.message)]);
        }
        let started = if event_type == "Created" {
            Some(time)
        } else {
            None
        };
        // The time of the first event is more exact, and independent of the cluster's clock.
        let created = self.object.metadata.creation_timestamp;
        Observation {
            started: started.or(created),
            text,
            ..self.instance(id, health)
        }
    }

    fn of_event(&self, id: &ObjectId, reason: &str) -> Option<Observation> {
        let regarding = self.regarding.as_ref()?;
        let about = if regarding.topic == NODE {
            id.in_cluster(NODE, &regarding.name)
        } else {
            id.sibling(&regarding.topic, &regarding.name)
        };
        let message = self.object.message.as_str().unwrap_or_default();
        let (sign, text) = match reason {
            "FailedScheduling" => (Sign::Unschedulable, message),
            "FailedCreate" => (Sign::CreationRefused, message),
            "FailedMount" if has_any(message, &["not found", "non-existent"]) => {
                (Sign::MissingReference, message)
            }
            "FailedMount" | "FailedAttachVolume" | "FailedMapVolume" | "ProvisioningFailed"
            | "FailedBinding" => (Sign::StorageFailure, message),
            "FailedCreatePodSandBox" => (Sign::StartFailure, message),
            "Preempted" => (Sign::Preempted, ""),
            "Evicted" => (Sign::Evicted, message),
            "NodeNotReady" if about.topic == POD => (Sign::NodeLost, ""),
            // Its message is about the Pod's own port, and would read like a failed call.
            "Unhealthy" => (Sign::ProbeFailure, ""),
            "Killing" if message.contains("probe") => (Sign::ProbeFailure, ""),
            "UpgradeFailed"
            | "InstallFailed"
            | "ValuesError"
            | "ReconciliationFailed"
            | "BuildFailed" => (Sign::ReleaseFailure, message),
            _ if about.topic == POD => {
                let text = if matches!(reason, "Failed" | "FailedToRetrieveImagePullSecret") {
                    message
                } else {
                    ""
                };
                return Some(Observation {
                    text: text.to_owned(),
                    ..self.instance(about, Health::Unknown)
                });
            }
            _ => return Some(Observation::new(self.workload(about), Health::Unknown, "")),
        };
        let observation = match &*about.topic {
            POD => self.instance(about, Health::Failed(sign)),
            _ => Observation::new(self.workload(about), Health::Failed(sign), ""),
        };
        Some(Observation {
            text: text.to_owned(),
            ..observation
        })
    }
}
