//! Chooses the `Type` of an object's event, by comparing two payloads.

use tidings_encoding::fields_of;
use tidings_kubernetes_kinds::Kinds;

use super::edit::Edit;
use super::json::Json;
use super::status::Failure;
use crate::kind::{ARGO_APPLICATION_TOPIC, ENDPOINT_SLICE_TOPIC, NODE_TOPIC, POD_TOPIC};

pub(crate) const ROLLOUT_STARTED: &str = "RolloutStarted";
pub(super) const UPDATED: &str = "Updated";

/// The types of the events that name their field managers.
pub(crate) const EDIT_TYPES: [&str; 4] = ["Created", "Changed", "Scaled", ROLLOUT_STARTED];

/// The type of the step to a new version, apart from the outcomes of workloads.
pub(super) fn event_type(edit: &Edit<'_>) -> &'static str {
    let (topic, previous, current) = (edit.topic, edit.previous.map(Json), Json(edit.current));
    if topic == POD_TOPIC {
        let usual = previous.map_or("Created", |_| UPDATED);
        return new_failure(previous.unwrap_or_default(), current).unwrap_or(usual);
    }
    let Some(previous) = previous else {
        return "Created";
    };
    if topic == ENDPOINT_SLICE_TOPIC {
        return UPDATED;
    }
    let payloads = [previous, current];
    let objects = payloads.map(|it| it.split_at_object().1);
    let states = payloads.map(|it| it.get("Status").get("State").text());
    let became = |state: &str| states[0] != state && states[1] == state;
    let specs = objects.map(|it| it.get("spec"));
    match topic {
        NODE_TOPIC if became("NotReady") => return "NotReady",
        NODE_TOPIC
            if states[0] == "NotReady" && !matches!(&*states[1], "NotReady" | "Terminating") =>
        {
            return "Ready";
        }
        _ if Kinds::built_in().of(topic).has_rollouts
            && differ(specs, "template")
            && has_new_spec(objects) =>
        {
            return ROLLOUT_STARTED;
        }
        _ => {}
    }
    // Argo CD removes the request of a sync when it has finished.
    let ignored: &[&str] =
        match topic == ARGO_APPLICATION_TOPIC && !objects[1].get("operation").is_set() {
            true => &["metadata", "spec", "status", "operation"],
            false => &["metadata", "spec", "status"],
        };
    // Controllers write finalizers and owners, so of `metadata` only labels and annotations count.
    if (differ_except(objects, ignored) && !is_hidden_anew(objects, "resourceVersion"))
        || differ(objects.map(|it| it.get("metadata")), "labels")
        || (differ_except(specs, &["replicas", "taints"]) && !is_hidden_anew(objects, "generation"))
        || !chosen_taints(specs[0]).eq(chosen_taints(specs[1]))
    {
        return "Changed";
    }
    if differ(specs, "replicas") {
        return "Scaled";
    }
    if edit.has_edited_annotation() && !is_hidden_anew(objects, "resourceVersion") {
        return "Changed";
    }
    UPDATED
}

/// False if only the text of a spec differs, as after an upgrade of the API server or a change of `env_values`.
fn has_new_spec(objects: [Json<'_>; 2]) -> bool {
    let [old, new] = objects.map(|it| it.open("metadata").get("generation"));
    old != new || !new.is_set()
}

/// Whether two versions that differ have hidden values and the same `counter`. Then the difference comes from a
/// change of the redaction rules, and the object itself is unchanged.
fn is_hidden_anew(objects: [Json<'_>; 2], counter: &str) -> bool {
    let [old, new] = objects.map(|it| it.open("metadata").get(counter));
    old == new
        && new.is_set()
        && new.0 != "\"\""
        && objects.iter().any(|it| it.0.contains("hidden:"))
}

/// The UID of the object in a payload.
pub(crate) fn uid_of(payload: &str) -> Json<'_> {
    Json(payload).open("Object").open("metadata").get("uid")
}

/// The type of the most serious failure that only the current version of a Pod has.
fn new_failure(previous: Json<'_>, current: Json<'_>) -> Option<&'static str> {
    let kinds = new_failures(previous, current)
        .into_iter()
        .map(|it| it.kind);
    kinds.min().map(|kind| kind.event_type())
}

/// The failures that only the current payload of a Pod has.
pub(super) fn new_failures(previous: Json<'_>, current: Json<'_>) -> Vec<Failure> {
    let failures = |payload: Json<'_>| -> Vec<Failure> {
        let failures = payload.open("Status").get("Failures").items();
        failures
            .filter_map(|it| serde_json::from_str(it.0).ok())
            .collect()
    };
    let mut new = failures(current);
    if new.is_empty() {
        return new;
    }
    let known = failures(previous);
    // A Pod that stops shows the run before its last one again.
    let is_earlier = |it: &Failure, known: &Failure| {
        it.container == known.container
            && !it.finished_at.is_empty()
            && it.finished_at < known.finished_at
    };
    new.retain(|it| {
        !known
            .iter()
            .any(|known| known.is_same(it) || is_earlier(it, known))
    });
    new
}

/// The taints of a node, without those that Kubernetes derives from its conditions.
fn chosen_taints(spec: Json<'_>) -> impl Iterator<Item = Json<'_>> {
    spec.get("taints")
        .items()
        .filter(|it| !it.get("key").text().starts_with("node.kubernetes.io/"))
}

fn differ([one, other]: [Json<'_>; 2], field: &str) -> bool {
    one.get(field) != other.get(field)
}

fn differ_except<'a>([one, other]: [Json<'a>; 2], ignored: &[&str]) -> bool {
    let fields =
        |object: Json<'a>| fields_of(object.0).filter(|(name, _)| !ignored.contains(&&**name));
    !fields(one).eq(fields(other))
}
