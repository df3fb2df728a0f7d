//! Detects that a Service has lost its last ready endpoint. Its endpoints can be spread over several EndpointSlices.

use tidings_source::{Change, ObjectName, ObjectState};

use crate::kind::{DELETED, ENDPOINT_SLICE_TOPIC, NAMESPACE_TOPIC, SERVICE_TOPIC};
use crate::model::Kubernetes;
use crate::payload::json::Json;
use crate::payload::judge::{HAS_ENDPOINTS, NO_ENDPOINTS};
use crate::payload::lineage::Lineage;
use crate::payload::steps::{LISTED, without_endpoints};

const ENDPOINTS_LOST: &str = "EndpointsLost";
/// The API server shortens the name of a Service to this length when it generates that of a slice.
const GENERATED_PREFIX_BYTES_MAX: usize = 58;

/// The objects as they are after all earlier changes. Namespaces are those on the timeline.
pub(crate) trait Objects {
    /// The name and the payload of each object whose name begins with `prefix`.
    fn with_prefix(&self, topic: &str, namespace: &str, prefix: &str) -> Vec<(String, String)>;

    /// The payload of an object.
    fn get(&self, topic: &str, namespace: &str, name: &str) -> Option<String>;

    /// Whether an object with this name was deleted recently.
    fn was_deleted(&self, topic: &str, namespace: &str, name: &str) -> bool;
}

pub(crate) fn object_name(topic: &str, namespace: &str, name: &str) -> ObjectName {
    (topic.to_owned(), namespace.to_owned(), name.to_owned())
}

/// Gives the change of a slice the type `EndpointsLost` if it takes the last ready endpoint from a Service that remains.
/// A deletion keeps its type, and gets a step before it.
pub(crate) fn detect_loss(
    change: &mut Change<Kubernetes>,
    (digest, stored): (&String, &str),
    objects: &dyn Objects,
    earlier: &mut Vec<Change<Kubernetes>>,
) {
    if change.topic != ENDPOINT_SLICE_TOPIC || !has_state(stored, HAS_ENDPOINTS) {
        return;
    }
    match &change.object {
        ObjectState::Exists(payload) if change.event_type != LISTED => {
            let payload = std::str::from_utf8(payload).unwrap_or_default();
            if has_state(payload, NO_ENDPOINTS) && is_last_slice(change, stored, objects) {
                ENDPOINTS_LOST.clone_into(&mut change.event_type);
            }
        }
        // A list is left out, because that of the Services may be yet to come.
        ObjectState::Deleted(_)
            if change.event_type == DELETED && is_last_slice(change, stored, objects) =>
        {
            earlier.push(Change {
                version: digest.clone(),
                event_type: ENDPOINTS_LOST.to_owned(),
                object: ObjectState::Exists(without_endpoints(stored).into()),
                ..change.clone()
            });
        }
        _ => {}
    }
}

/// Whether the Service of a slice remains, and has no other slice with a ready endpoint.
fn is_last_slice(change: &Change<Kubernetes>, stored: &str, objects: &dyn Objects) -> bool {
    let Some(service) = service_of(stored) else {
        return false;
    };
    let namespace = &change.namespace;
    let remains = match objects.get(SERVICE_TOPIC, namespace, &service) {
        Some(payload) => !has_state(&payload, "Terminating"),
        // Services may not be followed. Then the deletion of a slice most likely follows that of its Service.
        None => {
            matches!(change.object, ObjectState::Exists(_))
                && !objects.was_deleted(SERVICE_TOPIC, namespace, &service)
        }
    };
    let (cluster, name) = namespace.rsplit_once('/').unwrap_or(("", namespace));
    let is_namespace_ending = (objects.get(NAMESPACE_TOPIC, cluster, name))
        .is_some_and(|it| has_state(&it, "Terminating"));
    if !remains || is_namespace_ending {
        return false;
    }
    let prefix = &service[..service.floor_char_boundary(GENERATED_PREFIX_BYTES_MAX)];
    let prefix = if change.key.starts_with(prefix) {
        prefix
    } else {
        ""
    };
    let slices = objects.with_prefix(ENDPOINT_SLICE_TOPIC, namespace, prefix);
    !slices.iter().any(|(name, payload)| {
        *name != change.key
            && has_state(payload, HAS_ENDPOINTS)
            && service_of(payload).as_ref() == Some(&service)
    })
}

fn service_of(payload: &str) -> Option<String> {
    Some(Lineage::of_payload(payload).service()?.to_owned())
}

fn has_state(payload: &str, state: &str) -> bool {
    let (start, _) = Json(payload).split_at_object();
    start.open("Status").get("State").is(state)
}
