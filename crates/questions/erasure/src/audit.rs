//! The events that an erasure adds to the audit log.

use serde_json::Value;
use tidings_encoding::{EventError, EventView, Limits, NewEvent};
use tidings_timeline::{CommandGroup, ErasureId, Stamper};

const TOPIC: &str = "Audit";

/// Who begins an erasure, and why. Its index is the ID of the erasure.
pub(crate) const STARTED: &str = "ErasureStarted";
/// The indexes that one step has erased.
pub(crate) const ERASED: &str = "EventsErased";
/// The totals, at the end of the search.
pub(crate) const SEARCHED: &str = "ErasureSearched";

/// Whether this is one of the events above.
pub(crate) fn is_about_erasure(event: &EventView<'_>) -> bool {
    event.topic_escaped() == TOPIC && [STARTED, ERASED, SEARCHED].contains(&event.type_escaped())
}

/// Adds an event whose key is the ID of the erasure, and whose filter key is the accessor ID of its author.
pub(crate) fn publish(
    r#type: &str,
    (id, accessor): (Option<ErasureId>, &str),
    payload: &Value,
    stamper: &mut Stamper,
    group: &mut CommandGroup,
) -> Result<(), EventError> {
    let payload = serde_json::value::to_raw_value(payload).expect("a value is JSON");
    let event = NewEvent {
        topic: TOPIC.into(),
        r#type: r#type.into(),
        key: id.map(|id| id.to_string()).unwrap_or_default().into(),
        namespace: "".into(),
        filter_keys: (!accessor.is_empty()).then(|| vec![accessor.into()]),
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: payload.into(),
    };
    // Lower limits for publishers must not prevent an erasure.
    group.publish(&[event], stamper, &Limits::default())
}
