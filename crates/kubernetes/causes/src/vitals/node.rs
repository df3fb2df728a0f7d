//! Nodes join and leave all the time. Only an unannounced loss is a failure.

use serde_json::Value;
use tidings_cause_rules::{Json, Record, Sign, Vital, VitalState, after, seconds_between};
use tidings_encoding::EventView;

use crate::spec::{condition, created, object};

/// How long a new node can take to become ready. It is Cluster Autoscaler's `max-node-provision-time`.
const JOIN_TIME_MAX: i64 = 15 * 60;
/// A node whose readiness has changed later than this after its creation has been ready.
const FIRST_REPORT_TIME: i64 = 30;

/// The beginnings of the taints with which autoscalers and cloud providers announce a shutdown.
const SHUTDOWN_TAINTS: [&str; 5] = [
    "ToBeDeletedByClusterAutoscaler",
    "aws-node-termination-handler/",
    "cloud.google.com/impending-node-termination",
    "karpenter.sh/disrupt",
    "node.kubernetes.io/out-of-service",
];

/// What nodes that fail together can have in common, with the labels that have it.
const TRAIT_LABELS: [(&str, &str); 7] = [
    ("in zone", "topology.kubernetes.io/zone"),
    ("in pool", "cloud.google.com/gke-nodepool"),
    ("in pool", "eks.amazonaws.com/nodegroup"),
    ("in pool", "karpenter.sh/nodepool"),
    ("in pool", "kubernetes.azure.com/agentpool"),
    ("in region", "topology.kubernetes.io/region"),
    ("of type", "node.kubernetes.io/instance-type"),
];

pub(super) fn judge(event: &EventView<'_>, vital: &mut Vital) {
    let VitalState::Fails(sign) = vital.state else {
        return;
    };
    let record = Record::of(event);
    let (node, ready) = (object(&record), condition(object(&record), "Ready"));
    if ready["message"].text().contains("node is shutting down") {
        // The next version no longer says so, because the kubelet has stopped.
        vital.state = VitalState::Retired;
    } else if is_taken_out(node) {
        vital.state = VitalState::Gone;
    } else if let Some(created) = created(&record).filter(|_| sign == Sign::Down) {
        let changed = ready["lastTransitionTime"]
            .text()
            .parse()
            .unwrap_or(created);
        let has_never_worked =
            ready["status"] == "True" || seconds_between(created, changed) <= FIRST_REPORT_TIME;
        vital.excused_until = has_never_worked.then(|| after(created, JOIN_TIME_MAX));
    }
}

/// Administrators, autoscalers and cloud providers mark a node before they shut it down.
fn is_taken_out(node: &Value) -> bool {
    let mut taints = node["spec"]["taints"]
        .items()
        .iter()
        .map(|it| it["key"].text());
    node["spec"]["unschedulable"] == true
        || !node["metadata"]["deletionTimestamp"].is_null()
        // AKS sets this condition before it preempts a spot node.
        || condition(node, "VMEventScheduled")["status"] == "True"
        || taints.any(|taint| SHUTDOWN_TAINTS.iter().any(|it| taint.starts_with(it)))
}

/// Such as `in zone b`.
pub(crate) fn traits(node: &Record) -> Vec<String> {
    let (labels, info) = (
        &object(node)["metadata"]["labels"],
        &object(node)["status"]["nodeInfo"],
    );
    let labelled = TRAIT_LABELS.map(|(words, label)| (words, &labels[label]));
    let versions = [
        ("with kubelet", &info["kubeletVersion"]),
        ("with kernel", &info["kernelVersion"]),
    ];
    let known = labelled
        .into_iter()
        .chain(versions)
        .filter(|(_, value)| value.is_string());
    known
        .map(|(words, value)| format!("{words} {}", value.shown()))
        .collect()
}
