use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::value::RawValue;
use tidings_encoding::{EventView, Index, NewEvent, Payload, Timestamp};

use crate::model::{Kind, Model, Version};
use crate::origin::RECONCILED;

/// Third field of a payload, if the object was deleted without an event from the upstream.
const DELETED: &str = "\"Deleted\":true";

/// Topic, namespace on the timeline and key of an object.
pub type ObjectName = (String, String, String);

/// A change of an object in the upstream that belongs on the timeline.
///
/// The object becomes an entry of the state with the same topic, namespace and key. Its payload starts with the
/// version, followed by `Reconciled` if a comparison found the change.
#[derive(Clone, Debug, PartialEq)]
pub struct Change<M: Model> {
    /// Position in the watch. `None` if a comparison found the change.
    pub position: Option<M::Position>,
    /// The version after the change.
    pub version: M::Version,
    /// `Topic` of the event.
    pub topic: String,
    /// `Type` of the event.
    pub event_type: String,
    /// `Key` of the event. Without one, the event changes no entry.
    pub key: String,
    /// The namespace on the timeline.
    pub namespace: String,
    /// `FilterKeys` of the event.
    pub filter_keys: Option<Vec<String>>,
    /// The object after the change.
    pub object: ObjectState,
    /// Index on the timeline of a newer version, which this one replaces because the upstream was restored.
    pub undone: Option<Index>,
    /// Data that [`Tracker::refine`](crate::Tracker::refine) needs, and that the timeline does not get.
    pub unstored: String,
}

/// The object after a change.
#[derive(Clone, Debug, PartialEq)]
pub enum ObjectState {
    /// It exists. This is the event's payload: a JSON object, or `null`.
    Exists(Bytes),
    /// The upstream reported its deletion with this payload.
    Deleted(Bytes),
    /// It is missing in a list. The upstream did not report the deletion.
    DeletedSilently,
    /// The change is about an object, but changes no entry.
    Occurred {
        /// The event's payload: a JSON object.
        payload: Bytes,
        /// When it happened. `None`: now.
        time: Option<Timestamp>,
    },
    /// There is no object and no event. Only the cursor moves.
    Bookmark,
}

impl<M: Model> Change<M> {
    /// Creates a change that moves the cursor to `position` after the changes that were queued before it.
    pub fn bookmark(position: M::Position, version: M::Version) -> Change<M> {
        Change {
            position: Some(position),
            undone: None,
            unstored: String::new(),
            version,
            topic: String::new(),
            event_type: String::new(),
            key: String::new(),
            namespace: String::new(),
            filter_keys: None,
            object: ObjectState::Bookmark,
        }
    }

    /// Creates the change for an object that is missing in a list.
    pub(crate) fn silent_deletion(
        kind: &M::Kind,
        namespace: String,
        key: String,
        version: M::Version,
    ) -> Change<M> {
        Change {
            position: None,
            undone: None,
            unstored: String::new(),
            version,
            topic: kind.topic().to_owned(),
            event_type: kind.deletion_type().to_owned(),
            key,
            namespace,
            filter_keys: None,
            object: ObjectState::DeletedSilently,
        }
    }

    pub(crate) fn name(&self) -> ObjectName {
        (self.topic.clone(), self.namespace.clone(), self.key.clone())
    }

    pub(crate) fn index(&self) -> Option<u64> {
        self.version.index()
    }

    pub(crate) fn is_bookmark(&self) -> bool {
        matches!(self.object, ObjectState::Bookmark)
    }

    /// Whether it writes or deletes an entry of the state.
    pub(crate) fn changes_entry(&self) -> bool {
        !self.is_bookmark() && !matches!(self.object, ObjectState::Occurred { .. })
    }

    /// The payload that it writes to its entry.
    pub(crate) fn written_payload(&self) -> Option<&str> {
        match &self.object {
            ObjectState::Exists(payload) => std::str::from_utf8(payload).ok(),
            _ => None,
        }
    }

    /// Makes it an event that leaves its entry unchanged, because that has a later version.
    pub(crate) fn supersede(&mut self) {
        if let ObjectState::Exists(payload) = &self.object {
            let payload = payload.clone();
            self.object = ObjectState::Occurred {
                payload,
                time: None,
            };
        }
    }

    /// When the change happened, if the object has that time. `previous` is the previous known version.
    pub fn time(&self, previous: Option<&M::Version>) -> Option<Timestamp> {
        let (ObjectState::Exists(payload), None) = (&self.object, self.undone) else {
            return None;
        };
        M::change_time(&self.topic, payload, previous)
    }

    /// Approximate memory use.
    pub(crate) fn bytes(&self) -> usize {
        let payload = match &self.object {
            ObjectState::Exists(payload)
            | ObjectState::Deleted(payload)
            | ObjectState::Occurred { payload, .. } => payload.len(),
            ObjectState::DeletedSilently | ObjectState::Bookmark => 0,
        };
        payload + self.unstored.len() + self.key.len() + 256
    }

    /// Creates the event for the timeline. `previous` is the current entry. `None` if the payload is not UTF-8, or if
    /// a silent deletion has no previous entry.
    pub(crate) fn to_event<'a>(&'a self, previous: Option<&EventView<'a>>) -> Option<NewEvent<'a>> {
        let version = serde_json::to_string(&self.version).ok()?;
        let mut marks = vec![format!("{{\"{}\":{version}", M::Version::FIELD)];
        if self.position.is_none() {
            marks.push(RECONCILED.to_owned());
        }
        let fields = match &self.object {
            ObjectState::Exists(payload)
            | ObjectState::Deleted(payload)
            | ObjectState::Occurred { payload, .. } => {
                let payload = std::str::from_utf8(payload).ok()?.trim();
                // `null` becomes an object without further fields.
                Cow::Borrowed(payload.strip_prefix('{').unwrap_or("}").trim_start())
            }
            ObjectState::DeletedSilently => {
                marks.push(DELETED.to_owned());
                let omitted = [&[M::Version::FIELD], M::EVENT_FIELDS].concat();
                Cow::Owned(original_fields(previous?.payload(), &omitted)?)
            }
            ObjectState::Bookmark => return None,
        };
        let filter_keys = match self.object {
            ObjectState::DeletedSilently => {
                let previous = previous.filter(|previous| !previous.has_null_filter_keys());
                previous.map(|previous| previous.filter_keys())
            }
            _ => self
                .filter_keys
                .as_ref()
                .map(|keys| keys.iter().map(Cow::from).collect()),
        };
        Some(NewEvent {
            topic: Cow::Borrowed(&self.topic),
            r#type: Cow::Borrowed(&self.event_type),
            key: Cow::Borrowed(&self.key),
            namespace: Cow::Borrowed(&self.namespace),
            filter_keys,
            id: None,
            time: None,
            node: None,
            source: Some(Cow::Borrowed(M::ID)),
            report_key: None,
            payload: Payload::from(payload(&marks, &fields)?),
        })
    }

    /// The same change without its object, which has `bytes` and exceeds the limit for events.
    pub(crate) fn without_object(&self, bytes: usize) -> Change<M> {
        let note = Bytes::from(format!("{{\"TooLarge\":{bytes}}}"));
        let object = match self.object {
            ObjectState::Exists(_) => ObjectState::Exists(note),
            ObjectState::Occurred { time, .. } => ObjectState::Occurred {
                payload: note,
                time,
            },
            _ => ObjectState::Deleted(note),
        };
        Change {
            object,
            ..self.clone()
        }
    }
}

/// Joins the added fields and the upstream's fields. `fields` is its payload without its opening brace.
fn payload(marks: &[String], fields: &str) -> Option<Box<RawValue>> {
    let comma = if fields.starts_with('}') { "" } else { "," };
    RawValue::from_string([&marks.join(","), comma, fields].concat()).ok()
}

/// The upstream's fields of a stored payload, without its opening brace. An upstream's own field `Deleted` is removed
/// too, because it is `false` for an existing object.
fn original_fields(payload: &str, omitted: &[&str]) -> Option<String> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(payload).ok()?;
    for mark in omitted.iter().chain(&["Reconciled", "Deleted"]) {
        fields.remove(*mark);
    }
    let mut text = serde_json::to_string(&fields).ok()?;
    text.remove(0);
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn original_fields_omit_added_ones() {
        for (payload, fields) in [
            (
                r#"{"OriginIndex":7,"Job":{"ID":"a"}}"#,
                r#""Job":{"ID":"a"}}"#,
            ),
            (
                r#"{"OriginIndex":7,"Reconciled":true,"Node":{}}"#,
                r#""Node":{}}"#,
            ),
            (
                r#"{"OriginIndex":7,"Metadata":{"Path":"a"},"Deleted":false}"#,
                r#""Metadata":{"Path":"a"}}"#,
            ),
            (r#"{"OriginIndex":7}"#, "}"),
        ] {
            assert_eq!(
                original_fields(payload, &["OriginIndex"]).as_deref(),
                Some(fields)
            );
        }
    }
}
