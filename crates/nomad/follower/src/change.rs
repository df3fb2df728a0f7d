use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidings_event::{FrameView, Index, NamespaceSet, NewEvent, Timestamp};
use tidings_nomad_client::Event;
use tidings_timeline::{Entry, StateView};

use crate::cursor::EventPosition;
use crate::{ObjectKind, Scope};

/// The `Source` of events from Nomad.
pub(crate) const EVENT_SOURCE: &str = "nomad";

/// Every payload starts with this field and the index in Nomad.
const ORIGIN_INDEX: &str = "{\"OriginIndex\":";
/// Second field, if a comparison found the change.
const RECONCILED: &str = "\"Reconciled\":true";
/// Third field, if the object was deleted without an event from Nomad.
const DELETED: &str = "\"Deleted\":true";

/// Topic, namespace on the timeline and key of an object.
pub(crate) type ObjectName = (String, String, String);

/// A change of an object in Nomad that belongs on the timeline.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Change {
    /// Position in the event stream. `None` if a comparison found the change.
    pub position: Option<EventPosition>,
    /// Raft index in Nomad.
    pub index: u64,
    pub topic: String,
    pub event_type: String,
    pub key: String,
    pub namespace: String,
    pub filter_keys: Option<Vec<String>>,
    pub object: ObjectState,
    /// Index on the timeline of a newer version, which this one replaces because Nomad was restored from a snapshot.
    pub undone: Option<Index>,
}

/// The object after the change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ObjectState {
    /// It exists. This is the event's payload: a JSON object, or `null`.
    Exists(Bytes),
    /// Nomad reported its deletion with this payload.
    Deleted(Bytes),
    /// It is missing in Nomad's list. Nomad did not report the deletion.
    DeletedSilently,
}

/// Where an entry of the timeline came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// Raft index in Nomad.
    pub index: u64,
    /// Whether a comparison found the change.
    pub reconciled: bool,
}

/// The origin of an entry. `None` if it is not from Nomad.
pub(crate) fn origin(entry: &Entry) -> Option<Origin> {
    let line = entry.line();
    let frame = FrameView::parse(&line).ok()?;
    let event = frame.events().first()?;
    (event.source() == EVENT_SOURCE).then_some(())?;
    let rest = event.payload().strip_prefix(ORIGIN_INDEX)?;
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    Some(Origin {
        index: rest[..digits].parse().ok()?,
        reconciled: rest[digits..]
            .strip_prefix(',')
            .is_some_and(|rest| rest.starts_with(RECONCILED)),
    })
}

/// The origin of an entry. `None` if its index belongs to a previous cluster.
pub(crate) fn current_origin(entry: &Entry, reset_index: u64) -> Option<Origin> {
    match entry.modify_index.get() <= reset_index {
        true => None,
        false => origin(entry),
    }
}

/// The `ModifyIndex` of the object in an entry. 0 if it is unknown.
pub(crate) fn object_index(entry: &Entry, kind: &ObjectKind, origin: Origin) -> u64 {
    if origin.reconciled {
        return origin.index;
    }
    let line = entry.line();
    let version = FrameView::parse(&line)
        .ok()
        .and_then(|frame| ObjectVersion::parse(frame.events().first()?.payload().as_bytes(), kind));
    version.map_or(0, |version| version.modify_index)
}

/// The fields that tell when an object was changed, whatever its kind.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ObjectVersion {
    modify_index: u64,
    /// Nanoseconds since 1970, or RFC 3339 in objects for access control.
    #[serde(alias = "Time")]
    modify_time: serde_json::Value,
    /// The index and the time in nanoseconds of a job's version.
    job_modify_index: u64,
    submit_time: i64,
    /// The latest status of a node, in seconds.
    status_updated_at: i64,
}

impl ObjectVersion {
    fn parse(payload: &[u8], kind: &ObjectKind) -> Option<ObjectVersion> {
        let fields: BTreeMap<&str, &RawValue> = serde_json::from_slice(payload).ok()?;
        serde_json::from_str(fields.get(kind.payload_field)?.get()).ok()
    }
}

/// The entries for objects of this kind that come from this cluster, with their namespace in Nomad.
pub(crate) fn known_objects<'a>(
    state: &'a StateView,
    scope: &'a Scope,
    kind: &'a ObjectKind,
) -> impl Iterator<Item = (&'a str, &'a Arc<Entry>, Origin)> {
    let entries = state.list(kind.topic, &NamespaceSet::All, "");
    entries.filter_map(|entry| {
        let namespace = scope.nomad_namespace(kind, &entry.name.namespace)?;
        Some((namespace, entry, origin(entry)?))
    })
}

impl Change {
    /// Converts an event of the stream.
    pub fn from_event(event: Event, position: EventPosition, scope: &Scope) -> Change {
        let mut filter_keys = event.filter_keys.clone();
        if matches!(event.topic.as_str(), "Allocation" | "Service")
            && let Some(node_id) = node_id(&event)
        {
            filter_keys.get_or_insert_default().push(node_id);
        }
        let object = match is_deletion(&event) {
            true => ObjectState::Deleted(event.payload.clone()),
            false => ObjectState::Exists(event.payload.clone()),
        };
        Change {
            index: position.overall.index,
            position: Some(position),
            undone: None,
            key: match event.key.is_empty() {
                // Nomad omits the key when a host volume is deleted.
                true => volume_id(&event).unwrap_or_default(),
                false => event.key,
            },
            topic: event.topic,
            event_type: event.event_type,
            namespace: scope.timeline_namespace(&event.namespace),
            filter_keys,
            object,
        }
    }

    /// Creates the change for an object that the stream did not report. `json` is the object.
    pub fn from_object(
        kind: &ObjectKind,
        namespace: String,
        key: String,
        index: u64,
        json: &[u8],
    ) -> Result<Change, serde_json::Error> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json)?;
        let filter_keys = kind.filter_key_fields.iter();
        let filter_keys: Vec<_> = filter_keys.map(|name| text_field(&fields, name)).collect();
        let mut payload = format!("{{\"{}\":", kind.payload_field).into_bytes();
        payload.extend_from_slice(json);
        payload.push(b'}');
        Ok(Change {
            position: None,
            undone: None,
            index,
            topic: kind.topic.to_owned(),
            event_type: kind.update_type.to_owned(),
            key,
            namespace,
            filter_keys: (!filter_keys.is_empty()).then_some(filter_keys),
            object: ObjectState::Exists(payload.into()),
        })
    }

    /// Creates the change for an object that is missing in Nomad's list.
    pub fn silent_deletion(
        kind: &ObjectKind,
        namespace: String,
        key: String,
        index: u64,
    ) -> Change {
        Change {
            position: None,
            undone: None,
            index,
            topic: kind.topic.to_owned(),
            event_type: kind.deletion_type.to_owned(),
            key,
            namespace,
            filter_keys: None,
            object: ObjectState::DeletedSilently,
        }
    }

    pub fn name(&self) -> ObjectName {
        (self.topic.clone(), self.namespace.clone(), self.key.clone())
    }

    /// When the change happened, if the object tells. `previous_index` is the Raft index of the previous known change.
    pub fn time(&self, previous_index: u64) -> Option<Timestamp> {
        let (ObjectState::Exists(payload), None) = (&self.object, self.undone) else {
            return None;
        };
        let version = ObjectVersion::parse(payload, ObjectKind::of(&self.topic)?)?;
        let micros = match &version.modify_time {
            serde_json::Value::String(text) => text.parse::<Timestamp>().ok()?.as_unix_micros(),
            serde_json::Value::Number(nanos) => nanos.as_i64()? / 1_000,
            // A job has no time for a change of its status.
            _ if version.job_modify_index > previous_index => version.submit_time / 1_000,
            _ => version.status_updated_at.saturating_mul(1_000_000),
        };
        (micros > 0).then(|| Timestamp::from_unix_micros(micros))
    }

    /// Approximate memory use.
    pub fn bytes(&self) -> usize {
        let payload = match &self.object {
            ObjectState::Exists(payload) | ObjectState::Deleted(payload) => payload.len(),
            ObjectState::DeletedSilently => 0,
        };
        payload + self.key.len() + 256
    }

    /// Creates the event for the timeline. `previous` is the current entry. `None` if the payload is not UTF-8, or if
    /// a silent deletion has no previous entry.
    pub fn to_event<'a>(&'a self, previous: Option<&'a FrameView<'a>>) -> Option<NewEvent<'a>> {
        let previous = previous.and_then(|frame| frame.events().first());
        let mut marks = vec![format!("{ORIGIN_INDEX}{}", self.index)];
        if self.position.is_none() {
            marks.push(RECONCILED.to_owned());
        }
        let fields = match &self.object {
            ObjectState::Exists(payload) | ObjectState::Deleted(payload) => {
                let payload = std::str::from_utf8(payload).ok()?.trim();
                // `null` becomes an object without further fields.
                Cow::Borrowed(payload.strip_prefix('{').unwrap_or("}").trim_start())
            }
            ObjectState::DeletedSilently => {
                marks.push(DELETED.to_owned());
                Cow::Owned(original_fields(previous?.payload())?)
            }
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
            source: Some(Cow::Borrowed(EVENT_SOURCE)),
            report_key: None,
            payload: Cow::Owned(payload(&marks, &fields)?),
        })
    }

    /// The same change without its object, which has `bytes` and exceeds the limit for events.
    pub fn without_object(&self, bytes: usize) -> Change {
        let note = Bytes::from(format!("{{\"TooLarge\":{bytes}}}"));
        let object = match self.object {
            ObjectState::Exists(_) => ObjectState::Exists(note),
            _ => ObjectState::Deleted(note),
        };
        Change {
            object,
            ..self.clone()
        }
    }
}

/// The text in a field, or in a field of another, such as `Target.Job`. Empty if there is none.
fn text_field(fields: &BTreeMap<String, &RawValue>, name: &str) -> String {
    let (name, inner) = name.split_once('.').unwrap_or((name, ""));
    let value = fields.get(name).map_or("null", |value| value.get());
    match inner {
        "" => serde_json::from_str(value).unwrap_or_default(),
        inner => text_field(&serde_json::from_str(value).unwrap_or_default(), inner),
    }
}

/// Joins the added fields and Nomad's fields. `fields` is Nomad's payload without its opening brace.
fn payload(marks: &[String], fields: &str) -> Option<Box<RawValue>> {
    let comma = if fields.starts_with('}') { "" } else { "," };
    RawValue::from_string(format!("{}{comma}{fields}", marks.join(","))).ok()
}

/// Nomad's fields of a stored payload, without its opening brace. Events of variables always have a field `Deleted`,
/// which is `false` for an existing variable.
fn original_fields(payload: &str) -> Option<String> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(payload).ok()?;
    for mark in ["OriginIndex", "Reconciled", "Deleted"] {
        fields.remove(mark);
    }
    let mut text = serde_json::to_string(&fields).ok()?;
    text.remove(0);
    Some(text)
}

/// Whether the event reports the deletion of its object.
fn is_deletion(event: &Event) -> bool {
    #[derive(Default, Deserialize)]
    struct Payload {
        #[serde(rename = "Deleted", default)]
        deleted: bool,
    }
    match (event.topic.as_str(), event.event_type.as_str()) {
        // A stopped job still exists. Since 1.11.3, `Deleted` marks the event of a purge.
        ("Job" | "Variable", _) => {
            serde_json::from_slice::<Option<Payload>>(&event.payload)
                .ok()
                .flatten()
                .unwrap_or_default()
                .deleted
        }
        ("Service", "ServiceDeregistration") | ("CSIVolume", "CSIVolumeDeregistered") => true,
        (topic, event_type) => event_type.strip_prefix(topic) == Some("Deleted"),
    }
}

#[derive(Deserialize)]
struct ObjectIds {
    #[serde(rename = "ID", default)]
    id: String,
    #[serde(rename = "NodeID", default)]
    node_id: String,
}

fn node_id(event: &Event) -> Option<String> {
    let object = event.object::<ObjectIds>(&event.topic).ok().flatten()?;
    Some(object.node_id).filter(|id| !id.is_empty())
}

fn volume_id(event: &Event) -> Option<String> {
    let object = event.object::<ObjectIds>("Volume").ok().flatten()?;
    Some(object.id)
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
            assert_eq!(original_fields(payload).as_deref(), Some(fields));
        }
    }
}
