//! Which failures of a Pod count, and how soon.

use std::rc::Rc;

use serde_json::Value;
use tidings_cause_rules::{
    Json, ObjectId, Place, Record, Sign, Vital, VitalState, World, has_any, seconds_between,
};
use tidings_encoding::{EventView, Timestamp};
use tidings_kubernetes_kinds::Role;

use super::workload;
use crate::health::workload_of;
use crate::kinds::{NODE, POD, role_of};
use crate::spec::{condition, containers, created, object, spec};

/// Pods of a workload that are compared with one of them.
const SIBLINGS_MAX: usize = 10;
/// A Pod that has become ready later than so many seconds after its creation has been ready before.
const START_TIME_MAX: i64 = 600;
/// A Pod whose readiness has changed later than this after its start has been ready.
const FIRST_REPORT_TIME: i64 = 10;
/// A Pod that crashes within this time after its creation has not run for long.
const YOUNG_TIME: i64 = 300;

/// How long a Pod may wait without any failure: for its init containers and probes, and for a large image.
const WAIT_TIME_MAX: i64 = 5 * 60;
const PULL_TIME_MAX: i64 = 15 * 60;
/// How long a Pod may remain after the end of its grace period.
const TERMINATION_TIME_MAX: i64 = 2 * 60;
/// Pods in each of those states that are examined.
const LINGERING_MAX: usize = 2_000;

/// What registries and kubelets say about an image that a retry will not bring.
const MISSING_IMAGE: [&str; 6] = [
    "not found",
    "manifest unknown",
    "does not exist",
    "access denied",
    "InvalidImageName",
    "ErrImageNeverPull",
];
/// What the kubelet says about a probe without a response.
const TIMEOUTS: [&str; 4] = [
    "deadline exceeded",
    "Client.Timeout",
    "i/o timeout",
    "timed out",
];
/// What the kubelet says when it evicts a Pod. Autoscalers report their drains with the same reason.
const KUBELET_EVICTIONS: [&str; 3] = ["exceed", "was low on resource", "had condition"];
/// The labels that name the version of a Pod's template.
const REVISION_LABELS: [&str; 3] = [
    "pod-template-hash",
    "controller-revision-hash",
    "rollouts-pod-template-hash",
];

/// A version of a Pod.
pub(super) struct Pod(pub(super) Rc<Record>);

/// For the Pod's own event.
pub(super) fn judge(event: &EventView<'_>, vital: &mut Vital, world: &dyn World) {
    let (VitalState::Fails(sign) | VitalState::Stumbles(sign)) = vital.state else {
        return;
    };
    let pod = Pod(Record::of(event));
    let failure = pod.failures().last().unwrap_or(&Value::Null);
    let has_exited = matches!(
        failure["Type"].text(),
        "ContainerCrashed" | "ContainerOOMKilled"
    );
    let is_loss = matches!(sign, Sign::Evicted | Sign::Preempted | Sign::NodeLost);
    if pod.was_shut_down()
        || (pod.is_attempt(&vital.object) && (pod.has_ended() || has_exited || is_loss))
    {
        vital.state = VitalState::Gone;
    } else if pod.has_ended() {
        // Kubernetes keeps a failed Pod. Its workload has failed only if the replacement Pods fail too.
        let is_new = pod.failures().iter().any(|it| it["Type"] == *event.type_());
        vital.state = if is_new {
            VitalState::Stumbles(sign)
        } else {
            VitalState::Gone
        };
    } else {
        vital.entry = world.current(&pod.0.id).map(|it| it.id.clone());
        vital.is_urgent = match sign {
            Sign::ImagePull => ["Message", "Reason"]
                .iter()
                .any(|it| has_any(failure[*it].text(), &MISSING_IMAGE)),
            _ if has_exited => {
                failure["Restarts"].as_i64() >= Some(1)
                    && pod.age(event.time()) < YOUNG_TIME
                    && workload::has_new_version(&vital.object, event.time(), world)
            }
            _ => failure["Reason"] == "CreateContainerConfigError",
        };
    }
}

/// An Event tells why a Pod is not ready. About any other Pod, it is late or reports a failed attempt that was repeated.
pub(super) fn of_event(
    pod: &Pod,
    sign: Sign,
    message: &str,
    vital: &mut Vital,
    world: &dyn World,
) -> VitalState {
    vital.started = created(&pod.0);
    match (pod.state(), sign) {
        // If its container ends in time, the Pod has succeeded, and only the Event reports that the kubelet has evicted it.
        (_, Sign::Evicted)
            if has_any(message, &KUBELET_EVICTIONS) && !pod.is_attempt(&vital.object) =>
        {
            VitalState::Stumbles(sign)
        }
        // The Pod's own event reports these.
        (_, Sign::Evicted | Sign::Preempted) => VitalState::Unchanged,
        (_, Sign::NodeLost) if pod.is_attempt(&vital.object) => VitalState::Gone,
        // That probe says how long a start may take. After that time, the kubelet kills the container.
        (_, Sign::ProbeFailure) if message.starts_with("Startup probe") => VitalState::Unchanged,
        ("Pending" | "NotReady", Sign::ProbeFailure) => {
            let siblings = Pod::of_workload(&vital.object, world);
            if pod.is_standby(&siblings, &vital.object) {
                return VitalState::Unchanged;
            }
            vital.entry = Some(pod.0.id.clone());
            vital.start_seconds = start_seconds(&siblings);
            vital.is_unresponsive = has_any(message, &TIMEOUTS);
            vital.is_urgent = pod.has_lost_readiness()
                && workload::status_of(&vital.object, world).ready == Some(0);
            VitalState::Fails(sign)
        }
        ("Pending" | "NotReady", _) => {
            vital.entry = Some(pod.0.id.clone());
            vital.is_urgent = sign == Sign::MissingReference && !message.contains("failed to sync");
            VitalState::Fails(sign)
        }
        (_, Sign::NodeLost) => VitalState::Stumbles(sign),
        _ => VitalState::Unchanged,
    }
}

/// The Pods that neither start nor end, and whose workload lacks them.
pub(super) fn lingering(world: &dyn World) -> Vec<(Pod, Vital)> {
    let marks = [
        "\"State\":\"Pending\"",
        "\"State\":\"NotReady\"",
        "\"deletionTimestamp\"",
    ];
    let lists = marks.map(|it| world.containing(POD, Place::Anywhere, it));
    let ids = lists.iter().flat_map(|it| it.iter().take(LINGERING_MAX));
    let judge = |pod: Pod| {
        let workload = workload_of(&pod.0);
        let (sign, since) = pod.overdue(&workload, world)?;
        let node = pod.0.id.in_cluster(NODE, spec(&pod.0)["nodeName"].text());
        // The node's own failure explains that.
        if workload::status_of(&node, world).state == "NotReady" {
            return None;
        }
        let vital = Vital {
            slot: pod.0.id.key.clone(),
            started: created(&pod.0),
            since: Some(since),
            node: Some(node),
            entry: Some(pod.0.id.clone()),
            ..Vital::new(workload, VitalState::Fails(sign))
        };
        Some((pod, vital))
    };
    ids.filter_map(|it| judge(Pod(world.current(it)?)))
        .collect()
}

/// The longest time that one of these Pods has needed from its creation until it was ready.
fn start_seconds(pods: &[Pod]) -> Option<i64> {
    let times = pods
        .iter()
        .filter_map(|pod| Some(pod.age(pod.ready_since()?)));
    times.filter(|it| (0..=START_TIME_MAX).contains(it)).max()
}

impl Pod {
    /// Some of the current Pods of a workload.
    fn of_workload(workload: &ObjectId, world: &dyn World) -> Vec<Pod> {
        let (prefix, place) = (
            format!("{}-", workload.key),
            Place::Namespace(&workload.namespace),
        );
        let named = world.with_key(POD, place, &|it| it.starts_with(&prefix));
        let pods = named
            .iter()
            .take(SIBLINGS_MAX)
            .filter_map(|it| world.current(it));
        pods.filter(|it| workload_of(it) == *workload)
            .map(Pod)
            .collect()
    }

    fn state(&self) -> &str {
        self.0.json()["Status"]["State"].text()
    }

    fn status(&self) -> &Value {
        &object(&self.0)["status"]
    }

    /// The latest is the last.
    fn failures(&self) -> &[Value] {
        self.0.json()["Status"]["Failures"].items()
    }

    fn age(&self, time: Timestamp) -> i64 {
        created(&self.0).map_or(0, |it| seconds_between(it, time))
    }

    fn has_ended(&self) -> bool {
        matches!(self.status()["phase"].text(), "Failed" | "Succeeded")
    }

    /// Whether it runs once, as a Job's Pod, a build or a step of a workflow does.
    fn is_attempt(&self, workload: &ObjectId) -> bool {
        matches!(role_of(&workload.topic), Role::Job | Role::Schedule)
            || spec(&self.0)["restartPolicy"] == "Never"
    }

    /// Whether the kubelet has ended it before an orderly shutdown of its node.
    fn was_shut_down(&self) -> bool {
        let disruption = condition(object(&self.0), "DisruptionTarget");
        matches!(
            self.status()["reason"].text(),
            "Terminated" | "NodeShutdown" | "Shutdown"
        ) || disruption["message"].text().contains("node shutdown")
    }

    fn readiness_changed(&self) -> Option<Timestamp> {
        condition(object(&self.0), "Ready")["lastTransitionTime"]
            .text()
            .parse()
            .ok()
    }

    fn ready_since(&self) -> Option<Timestamp> {
        self.readiness_changed()
            .filter(|_| condition(object(&self.0), "Ready")["status"] == "True")
    }

    /// For a Pod that is not ready: whether it has been.
    fn has_been_ready(&self) -> bool {
        let started = self.status()["startTime"]
            .text()
            .parse()
            .ok()
            .or(created(&self.0));
        let times = started.zip(self.readiness_changed());
        times
            .is_some_and(|(started, changed)| seconds_between(started, changed) > FIRST_REPORT_TIME)
    }

    /// Whether its containers have been ready since their last start.
    fn has_lost_readiness(&self) -> bool {
        let containers = self.status()["containerStatuses"].items().iter();
        let starts = containers.map(|it| {
            it["state"]["running"]["startedAt"]
                .text()
                .parse::<Timestamp>()
                .ok()
        });
        let latest = starts.max().flatten();
        self.has_been_ready() && latest.is_some() && latest < self.readiness_changed()
    }

    fn revision(&self) -> Option<&str> {
        let labels = &object(&self.0)["metadata"]["labels"];
        REVISION_LABELS.iter().find_map(|it| labels[*it].as_str())
    }

    /// Whether it is unready by design, because only a leader passes the probe. It runs without a failure, and a Pod of
    /// the same version has become ready under the same conditions, or is the only ready one of a StatefulSet.
    fn is_standby(&self, siblings: &[Pod], workload: &ObjectId) -> bool {
        let alike = siblings
            .iter()
            .filter(|it| self.revision().is_some() && it.revision() == self.revision());
        let ready: Vec<_> = alike.filter_map(Pod::ready_since).collect();
        self.state() == "NotReady"
            && self.failures().is_empty()
            && !self.has_been_ready()
            && (ready.iter().any(|it| self.age(*it) > -START_TIME_MAX)
                || (ready.len() == 1 && workload.topic == "KubeStatefulSet"))
    }

    /// What is wrong with a Pod that has no failure, and since when.
    fn overdue(&self, workload: &ObjectId, world: &dyn World) -> Option<(Sign, Timestamp)> {
        let now = world.now();
        if self.is_attempt(workload) || spec(&self.0)["nodeName"].is_null() {
            return None;
        }
        if let Ok(deadline) = object(&self.0)["metadata"]["deletionTimestamp"]
            .text()
            .parse()
        {
            let status = workload::status_of(workload, world);
            let is_stuck = seconds_between(deadline, now) > TERMINATION_TIME_MAX
                && status.ready < status.desired;
            return (is_stuck && *workload != self.0.id).then_some((Sign::Terminating, deadline));
        }
        if self.state() == "NotReady" && self.has_been_ready() {
            return self
                .has_lost_readiness()
                .then_some((Sign::NotReady, self.readiness_changed()?));
        }
        let since = self.status()["startTime"]
            .text()
            .parse()
            .ok()
            .or(created(&self.0))?;
        let waited = seconds_between(since, now);
        if waited < WAIT_TIME_MAX {
            return None;
        }
        let statuses = |name: &str| self.status()[name].items().iter();
        let is_running = |container: &Value| container["state"]["running"].is_object();
        let has_startup_probe = containers(&self.0).any(|it| it["startupProbe"].is_object());
        let siblings = Pod::of_workload(workload, world);
        let allowed = match self.state() {
            "NotReady"
                if has_startup_probe
                    && statuses("containerStatuses").any(|it| it["started"] == false) =>
            {
                return None;
            }
            "NotReady" if self.is_standby(&siblings, workload) => return None,
            "Pending" if !statuses("initContainerStatuses").any(is_running) => PULL_TIME_MAX,
            _ => start_seconds(&siblings).map_or(0, |it| 2 * it),
        };
        (waited >= allowed).then_some((Sign::NotReady, since))
    }
}
