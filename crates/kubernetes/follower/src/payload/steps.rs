//! Turns a new version of an object into its events. A workload can have several: after an interruption, one version can
//! show the start of a rollout and its end.

use tidings_encoding::fields_of;
use tidings_kubernetes_kinds::{Description, Kinds, Role};
use xxhash_rust::xxh3::xxh3_64;

use super::edit::{EDIT_FIELDS, Edit};
use super::event_type::{ROLLOUT_STARTED, UPDATED, event_type};
use super::json::Json;
use super::judge::NO_ENDPOINTS;
use super::status::{Rollout, Status};

/// `Type` of the events of a first list. The objects have existed before, so they are no news.
pub(crate) const LISTED: &str = "Listed";
/// Number of earlier templates to which a return is recognized. It is Kubernetes' default `revisionHistoryLimit`.
const EARLIER_TEMPLATES_MAX: usize = 10;

const DEPLOYMENT_TOPIC: &str = "KubeDeployment";
/// The reasons of a Deployment's condition `Progressing` after a rollout.
const ROLLOUT_COMPLETE: &str = "NewReplicaSetAvailable";
const ROLLOUT_FAILED: &str = "ProgressDeadlineExceeded";

/// One event of a version.
pub(crate) struct Step {
    pub(crate) event_type: &'static str,
    /// `None` if it is the version's own payload.
    pub(crate) payload: Option<String>,
}

/// The events of a new version: at least one. Its payload may be that of the last step of an earlier call.
pub(crate) fn steps(edit: &Edit<'_>, is_listed: bool) -> Vec<Step> {
    let (topic, previous, current) = (edit.topic, edit.previous, edit.current);
    let own_type = match is_listed {
        true => LISTED,
        false => event_type(edit),
    };
    let kind = Kinds::built_in().of(topic);
    let is_workload = kind.has_rollouts || matches!(kind.role, Role::Replicas | Role::Job);
    let Some(mut status) = is_workload.then(|| Status::of_payload(current)).flatten() else {
        return vec![Step {
            event_type: own_type,
            payload: None,
        }];
    };
    let mut before = previous.and_then(Status::of_payload).unwrap_or_default();
    let has_started = own_type == ROLLOUT_STARTED;
    status.rollout = before.rollout.take();
    if let Some(previous) = previous.filter(|_| has_started) {
        start_rollout(status.rollout.get_or_insert_default(), previous, current);
    }
    // A Deployment's own status shows an outage, also for its ReplicaSets.
    let is_owned_set =
        kind.role == Role::Replicas && Json(current).split_at_object().0.get("Owners").is_set();
    let is_corrected = previous.is_some()
        && topic != DEPLOYMENT_TOPIC
        && !is_owned_set
        && detect_outage(kind, &before, &mut status);

    let outcome = match &*status.state {
        state if is_listed || state == before.state => None,
        "ReplicaFailure" => Some("ReplicaFailure"),
        "Failed" if kind.role == Role::Job => Some("Failed"),
        "Completed" => Some("Completed"),
        _ => None,
    };
    let progress = (topic == DEPLOYMENT_TOPIC && !is_listed && !has_started)
        .then(|| new_progress(previous, current));
    let is_open = status.rollout.as_ref().is_some_and(|it| it.open);
    let end = progress.flatten().or(match &*status.state {
        "Available" | "ScaledToZero" if is_open => Some("RolloutCompleted"),
        "Failed" if is_open => Some("RolloutFailed"),
        _ => None,
    });

    let step = |event_type, status: &Status| Step {
        event_type,
        payload: (is_corrected || status.rollout.is_some()).then(|| status.replace_in(current)),
    };
    let own_type = Some(own_type).filter(|it| *it != UPDATED || outcome.or(end).is_none());
    let mut steps: Vec<_> = (own_type.into_iter().chain(outcome))
        .map(|it| step(it, &status))
        .collect();
    if let Some(end) = end {
        if let Some(rollout) = &mut status.rollout {
            rollout.open = false;
        }
        steps.push(step(end, &status));
    }
    steps
}

/// The payload with which the open rollout of a stored payload is cancelled. `None` if it has none.
pub(crate) fn cancel_rollout(topic: &str, stored: &str) -> Option<String> {
    let mut status =
        (Kinds::built_in().of(topic).has_rollouts).then(|| Status::of_payload(stored))??;
    status.rollout.as_mut().filter(|it| it.open)?.open = false;
    Some(without_event_fields(&status.replace_in(stored)))
}

/// The stored payload of an EndpointSlice, with the status of an empty one.
pub(crate) fn without_endpoints(stored: &str) -> String {
    without_event_fields(
        &Status::new(NO_ENDPOINTS)
            .with_counts(0, 0)
            .replace_in(stored),
    )
}

/// A payload without the fields that describe its event, so that another event can have it.
pub(crate) fn without_event_fields(payload: &str) -> String {
    let fields = fields_of(payload).filter(|(name, _)| {
        !matches!(&**name, "OriginDigest" | "Reconciled") && !EDIT_FIELDS.contains(&&**name)
    });
    let fields: Vec<_> = fields
        .map(|(name, value)| format!("\"{name}\":{value}"))
        .collect();
    format!("{{{}}}", fields.join(","))
}

fn start_rollout(rollout: &mut Rollout, previous: &str, current: &str) {
    let [old, new] = [previous, current].map(|payload| {
        let template = Json(payload).open("Object").open("spec").get("template");
        format!("{:016x}", xxh3_64(template.0.as_bytes()))
    });
    let earlier = &mut rollout.earlier_templates;
    (rollout.open, rollout.rollback) = (true, earlier.contains(&new));
    earlier.retain(|it| *it != new);
    earlier.push(old);
    earlier.drain(..earlier.len().saturating_sub(EARLIER_TEMPLATES_MAX));
}

/// The end that a Deployment's condition `Progressing` newly reports, also for its first Pods and after a failure.
fn new_progress(previous: Option<&str>, current: &str) -> Option<&'static str> {
    let [old, new] = [previous.unwrap_or_default(), current].map(|payload| {
        let conditions = Json(payload)
            .open("Object")
            .open("status")
            .get("conditions");
        conditions.condition("Progressing").get("reason")
    });
    match &*new.text() {
        _ if old == new => None,
        ROLLOUT_COMPLETE if previous.is_some() => Some("RolloutCompleted"),
        ROLLOUT_FAILED => Some("RolloutFailed"),
        _ => None,
    }
}

/// A workload without a ready Pod is unavailable if it had one, and otherwise still starts. Returns whether this applies.
fn detect_outage(kind: &Description, before: &Status, status: &mut Status) -> bool {
    let has_no_pod = status.ready == Some(0) && status.desired > Some(0);
    if !has_no_pod || !matches!(&*status.state, "Progressing" | "Unavailable") {
        return false;
    }
    let was_up = before.ready > Some(0) || matches!(&*before.state, "Unavailable" | "Degraded");
    // A rollout cannot replace a single Pod without a pause.
    let is_replacing =
        status.desired == Some(1) && status.rollout.as_ref().is_some_and(|it| it.open);
    let state = if was_up && !is_replacing {
        "Unavailable"
    } else {
        "Progressing"
    };
    if let Some(verdict) = kind.meaning_of(state) {
        (status.state, status.symptom) = (verdict.state, verdict.symptom);
        status.health = Some(verdict.health);
    }
    true
}
