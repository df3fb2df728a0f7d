//! The input and the output of a mapping.

use std::borrow::Cow;

use http::HeaderMap;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidings_encoding::{NewEvent, Payload, Timestamp};

/// The `Source` of all events of inboxes.
pub const SOURCE: &str = "inbox";

/// One authentic request of a sender.
#[derive(Clone, Copy, Debug)]
pub struct Delivery<'a> {
    /// Name of the inbox.
    pub inbox: &'a str,
    /// The request's headers.
    pub headers: &'a HeaderMap,
    /// The body, decompressed.
    pub body: &'a [u8],
    /// When it was first received, also if it is mapped later.
    pub received: Timestamp,
}

/// An event that a body has become. It is within the limits.
#[derive(Clone, Debug)]
pub struct MappedEvent {
    /// Kind of object that the event is about.
    pub topic: String,
    /// What happened.
    pub r#type: String,
    /// The namespace that the mapping names. `None`: that of the inbox.
    pub namespace: Option<String>,
    /// Name of the object; may be empty.
    pub key: String,
    /// Further keys by which subscribers can filter.
    pub filter_keys: Vec<String>,
    /// The same in each repeat of the delivery. `None` if the sender gives no identity.
    pub id: Option<String>,
    /// The sender's time, or else that of the receipt.
    pub time: Timestamp,
    /// The node that the event is about; may be empty.
    pub node: String,
    /// An object.
    pub payload: Box<RawValue>,
    /// Whether parts of the payload were left out.
    pub is_reduced: bool,
    /// Set for things that fire and resolve. [`decide`](crate::decide) then chooses what to store.
    pub state: Option<StateChange>,
}

/// What a notification reports about an alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    /// False if it has resolved.
    pub is_firing: bool,
    /// When it began to fire, if the sender reports that.
    pub since: Option<Timestamp>,
    /// Whether the event has the sender's time, which is the same in each repeat.
    pub has_time: bool,
    /// If it differs from that of the firing alert, the entry is written again. May be empty.
    pub level: String,
    /// `None` if it fires until the sender resolves it.
    pub expiry: Option<Expiry>,
}

/// The end of an alert that its sender no longer repeats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Expiry {
    /// Seconds after the last notification.
    pub after_s: u64,
    /// Type of the event that ends it.
    pub r#type: String,
}

impl MappedEvent {
    /// An estimate of the memory that it uses.
    pub(crate) fn memory_bytes(&self) -> usize {
        let names = [&self.topic, &self.r#type, &self.key, &self.node];
        let texts = names
            .into_iter()
            .chain(&self.namespace)
            .chain(&self.id)
            .chain(&self.filter_keys);
        let texts = texts.map(|text| size_of::<String>() + text.capacity());
        size_of::<MappedEvent>() + self.payload.get().len() + texts.sum::<usize>()
    }

    /// The event to publish. `namespace` is that of the inbox. For a change of an entry, remove its `id`.
    pub fn to_new_event<'a>(&'a self, namespace: &'a str) -> NewEvent<'a> {
        let filter_keys = self.filter_keys.iter().map(Cow::from);
        NewEvent {
            topic: Cow::from(&self.topic),
            r#type: Cow::from(&self.r#type),
            key: Cow::from(&self.key),
            namespace: self.namespace.as_deref().unwrap_or(namespace).into(),
            filter_keys: (!self.filter_keys.is_empty()).then(|| filter_keys.collect()),
            id: self.id.as_ref().map(Cow::from),
            time: Some(self.time),
            node: Some(Cow::from(&self.node)),
            source: Some(SOURCE.into()),
            report_key: None,
            payload: Payload::from(&*self.payload),
        }
    }
}
