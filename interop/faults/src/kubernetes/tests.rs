use std::collections::BTreeSet;

use serde_json::Value;

use super::faults;
use crate::incident::{Incident, Input, Message};

/// Seeds per fault. `TIDINGS_FAULT_SEEDS` asks for more after a change to the model.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("TIDINGS_FAULT_SEEDS").map_or(1, |count| count.parse().unwrap())
}

fn invent(name: &str, seed: u64) -> Incident {
    (faults()
        .into_iter()
        .find(|fault| fault.name == name)
        .unwrap()
        .invent)(seed)
}

fn object_of(message: &Message) -> Option<&Value> {
    match &message.input {
        Input::Kubernetes { object, .. } => Some(object),
        _ => None,
    }
}

/// What Kubernetes reports of a fault, in an Event or a status.
const SYMPTOMS: [(&str, &str); 24] = [
    ("missing image", "ImagePullBackOff"),
    ("missing registry credentials", "no basic auth credentials"),
    ("bad command", "CrashLoopBackOff"),
    ("memory limit too low", "OOMKilled"),
    ("requests too high", "Insufficient"),
    ("storage limit exceeded", "Evicted"),
    ("wrong liveness probe", "failed liveness probe"),
    (
        "crashing or hanging init container",
        "ContainersNotInitialized",
    ),
    (
        "impossible placement",
        "didn't match Pod's node affinity/selector",
    ),
    (
        "anti-affinity deadlock",
        "didn't match pod anti-affinity rules",
    ),
    ("bad configuration", "CrashLoopBackOff"),
    ("missing Secret", "CreateContainerConfigError"),
    ("missing ServiceAccount", "error looking up service account"),
    ("missing claim", "persistentvolumeclaim"),
    (
        "unbindable claim",
        "unbound immediate PersistentVolumeClaims",
    ),
    ("exhausted quota", "exceeded quota"),
    ("stricter Pod security", "violates PodSecurity"),
    ("unreachable admission webhook", "failed calling webhook"),
    ("webhook lowers limits", "OOMKilled"),
    ("cordoned or tainted node", "FailedScheduling"),
    ("kubelet stops", "NodeNotReady"),
    ("preemption", "Preempted"),
    ("occupied host port", "didn't have free ports"),
    ("wrong autoscaler target", "TooManyReplicas"),
];

#[test]
#[ignore = "not quick"]
fn incidents_have_one_question_after_their_cause_and_symptom() {
    for (fault, seed) in faults()
        .into_iter()
        .flat_map(|fault| seeds().map(move |seed| (fault, seed)))
    {
        let incident = (fault.invent)(seed);
        let (messages, context) = (
            &incident.messages,
            format!("{}, seed {seed}:\n{}", fault.name, incident.story),
        );
        assert!(
            messages.is_sorted_by_key(|message| message.time),
            "{context}"
        );
        assert_eq!(
            messages
                .iter()
                .filter(|message| message.is_question)
                .count(),
            1,
            "{context}"
        );
        let cause = messages.iter().rposition(|message| message.is_cause);
        assert_eq!(cause.is_some(), fault.has_cause, "{context}");
        assert!(
            cause < messages.iter().position(|message| message.is_question),
            "{context}"
        );
        assert!(
            (4..=12).contains(&incident.story.matches("harmless:").count()),
            "{context}"
        );
        let before = messages.iter().take_while(|message| !message.is_cause);
        let is_blocked = |object: &Value| {
            ["FailedScheduling", "FailedCreate", "FailedMount", "Failed"]
                .iter()
                .any(|reason| object["reason"] == *reason)
        };
        assert!(
            !before.filter_map(object_of).any(is_blocked),
            "a harmless change does harm in {context}"
        );
        if let Some((_, symptom)) = SYMPTOMS.iter().find(|(name, _)| *name == fault.name) {
            assert!(
                messages[cause.unwrap()..]
                    .iter()
                    .filter_map(object_of)
                    .any(|object| object.to_string().contains(symptom)),
                "no {symptom} in {context}"
            );
        }
    }
}

#[test]
fn seed_determines_the_incident() {
    let text = |seed| format!("{:?}", invent("wrong selector", seed));
    let first = text(1);
    assert!(first == text(1));
    assert!(first != text(2));
}

#[test]
fn deleted_service_loses_its_slice() {
    let incident = invent("deleted Service", 1);
    let deleted = incident
        .messages
        .iter()
        .skip_while(|message| !message.is_cause)
        .filter_map(|message| match &message.input {
            Input::Kubernetes {
                object,
                is_deleted: true,
                ..
            } => object["kind"].as_str(),
            _ => None,
        });
    assert_eq!(
        deleted
            .filter(|kind| *kind != "Pod")
            .take(2)
            .collect::<Vec<_>>(),
        ["Service", "EndpointSlice"]
    );
}

/// The catalogue has 47 rows with a cause and one without. Two bad versions and nine unrecorded causes are additions.
#[test]
fn catalogue_is_complete_and_a_sixth_has_no_cause() {
    let faults = faults();
    let names: BTreeSet<&str> = faults.iter().map(|fault| fault.name).collect();
    assert_eq!(names.len(), 48 + 2 + 9);
    assert_eq!(
        faults.iter().filter(|fault| !fault.has_cause).count(),
        faults.len().div_ceil(6)
    );
    assert!(SYMPTOMS.iter().all(|(name, _)| names.contains(name)));
}
