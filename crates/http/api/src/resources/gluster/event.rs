//! Converts between GlusterFS events and events of the timeline.

use std::borrow::Cow;

use serde_json::value::RawValue;
use tidings_encoding::{DEFAULT_NAMESPACE, EventView, NewEvent, Payload};
use tidings_gluster::GlusterEvent;

/// Converts a GlusterFS event for publishing. `server` is the UUID of the GlusterFS server that received it.
pub fn gluster_event(event: &GlusterEvent, server: &str) -> NewEvent<'static> {
    let filter_keys: Vec<Cow<'static, str>> = event
        .filter_keys()
        .map(|key| Cow::Owned(key.into_owned()))
        .collect();
    NewEvent {
        topic: event.topic().into(),
        r#type: event.name().into(),
        key: event.key().into_owned().into(),
        namespace: DEFAULT_NAMESPACE.into(),
        filter_keys: (!filter_keys.is_empty()).then_some(filter_keys),
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: event.report_key().map(Cow::Owned),
        payload: Payload::from(event.payload(server)),
    }
}

/// The original GlusterFS message of an event; `None` if it is not an event of GlusterFS.
pub(crate) fn gluster_message(event: &EventView<'_>) -> Option<String> {
    let payload: &RawValue = serde_json::from_str(event.payload()).ok()?;
    let (event, node_id) = GlusterEvent::from_payload(payload).ok()?;
    Some(event.message(&node_id))
}
