//! Periods in which events may have been missed, and the event that reports them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_encoding::{NewEvent, Payload, Timestamp};

use crate::gap_reason::GapReason;
use crate::model::Model;
use crate::scope::{ALL, Scope};

/// The events of one topic in one namespace, as `topic/namespace`. Either can be [`ALL`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Part(String);

impl Part {
    /// `namespace` is the name in the upstream.
    pub fn new(topic: &str, namespace: &str) -> Part {
        Part([topic, namespace].join("/"))
    }

    /// Its topic.
    pub fn topic(&self) -> &str {
        self.0.split_once('/').map_or("", |(topic, _)| topic)
    }

    /// Empty for objects without a namespace.
    pub fn namespace(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, name)| name)
    }
}

/// A period in which events may have been missed. Stored in the cursor: only add fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Gap {
    /// Its cause.
    pub reason: GapReason,
    /// Its beginning. `None` if that is unknown.
    pub from: Option<Timestamp>,
    /// Its end.
    pub to: Timestamp,
    /// Index of the upstream up to which no event is missing. 0 if versions are opaque.
    pub from_index: u64,
    /// Index of the first change after the gap. `None` if none has arrived, or if versions are opaque.
    pub to_index: Option<u64>,
    /// The parts concerned. Empty: all.
    pub parts: BTreeSet<Part>,
    /// Whether the open streams may still send the events.
    pub is_open: bool,
    /// Whether no earlier event is known that could disprove the gap. Then it counts only if an object has existed before
    /// its end, and was changed after its beginning.
    #[serde(default)]
    pub needs_evidence: bool,
}

impl Gap {
    /// A gap in all parts, which the open streams may still fill.
    pub fn new(reason: GapReason, from_index: u64, from: Option<Timestamp>, to: Timestamp) -> Gap {
        Gap {
            reason,
            from,
            to,
            from_index,
            to_index: None,
            parts: BTreeSet::new(),
            is_open: true,
            needs_evidence: reason == GapReason::StreamExtended,
        }
    }

    /// Whether the gap concerns this topic in any namespace.
    pub fn has_topic(&self, topic: &str) -> bool {
        self.parts.is_empty() || self.parts.iter().any(|part| part.topic() == topic)
    }

    /// The smallest gap that contains both.
    #[must_use]
    pub fn merge(mut self, other: Gap) -> Gap {
        match self.parts.is_empty() || other.parts.is_empty() {
            true => self.parts.clear(),
            false => self.parts.extend(other.parts),
        }
        Gap {
            reason: self.reason.min(other.reason),
            from: self.from.into_iter().chain(other.from).min(),
            to: self.to.max(other.to),
            from_index: self.from_index.min(other.from_index),
            to_index: self.to_index.max(other.to_index),
            parts: self.parts,
            is_open: false,
            needs_evidence: self.needs_evidence && other.needs_evidence,
        }
    }

    /// The event that reports the gap.
    pub(crate) fn to_event<M: Model>(&self, scope: &Scope) -> NewEvent<'static> {
        let message = M::gap_message(self.reason);
        let mut fields = json!({
            "Source": M::ID,
            "To": self.to,
            "Reason": self.reason,
            "Message": message.map_or_else(|| self.reason.message(M::NAME), str::to_owned),
        });
        if let Some(to_index) = self.to_index {
            fields["FromIndex"] = json!(self.from_index);
            fields["ToIndex"] = json!(to_index);
        }
        if let Some(from) = self.from {
            // The upstream's clock may be ahead.
            fields["From"] = json!(from.min(self.to));
        }
        let mut namespaces: BTreeSet<&str> = self.parts.iter().map(Part::namespace).collect();
        if self.parts.is_empty() && scope.namespace != ALL {
            namespaces.insert(&scope.namespace);
        }
        if !self.parts.is_empty() {
            let topics = self.parts.iter().map(Part::topic).filter(|it| *it != ALL);
            fields["Topics"] = json!(topics.collect::<BTreeSet<_>>());
        }
        if namespaces.contains(ALL) {
            namespaces.clear();
        } else if !self.parts.is_empty() {
            let named = namespaces.iter().filter(|name| !name.is_empty());
            fields["Namespaces"] = named.map(|it| scope.timeline_namespace(it)).collect();
        }
        let only = namespaces.first().filter(|_| namespaces.len() == 1);
        NewEvent {
            topic: Cow::Borrowed("Tidings"),
            r#type: Cow::Borrowed("GapDetected"),
            key: match scope.name.as_str() {
                "" => Cow::Borrowed(M::ID),
                name => Cow::Owned(name.to_owned()),
            },
            namespace: Cow::Owned(scope.timeline_namespace(only.unwrap_or(&""))),
            filter_keys: None,
            id: None,
            time: None,
            node: None,
            source: Some(Cow::Borrowed(M::ID)),
            report_key: None,
            payload: Payload::from(
                to_raw_value(&json!({ "Gap": fields })).expect("all keys are strings"),
            ),
        }
    }
}
