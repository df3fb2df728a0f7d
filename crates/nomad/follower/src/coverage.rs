//! Which namespaces and topics the event streams have.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidings_event::Timestamp;
use tidings_nomad_client::Namespaces;

use crate::cursor::StreamPosition;
use crate::{OBJECT_KINDS, ObjectKind};

/// Stands for all namespaces, and in a [`Part`] for all topics that have no [`ObjectKind`].
pub(crate) const ALL: &str = "*";

/// The events of one topic in one namespace, as `topic/namespace`. A token may read all of them or none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Part(String);

impl Part {
    pub(crate) fn new(topic: &str, namespace: &str) -> Part {
        let topic = ObjectKind::of(topic).map_or(ALL, |kind| kind.topic);
        Part([topic, namespace].join("/"))
    }

    pub(crate) fn topic(&self) -> &str {
        self.0.split_once('/').map_or("", |(topic, _)| topic)
    }

    /// Empty for objects without a namespace.
    pub(crate) fn namespace(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, name)| name)
    }
}

/// The request for one event stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Subscription {
    /// A name, or `*`.
    pub namespace: String,
    /// Empty: all.
    pub topics: Vec<String>,
}

/// Event streams that are read together. No part is in two of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Coverage {
    pub subscriptions: Vec<Subscription>,
    /// The followed namespaces that the token could list before the streams were opened.
    pub namespaces: Namespaces,
}

impl Coverage {
    /// The parts that the streams have.
    pub(crate) fn parts(&self) -> BTreeSet<Part> {
        let mut parts = BTreeSet::new();
        for Subscription { namespace, topics } in &self.subscriptions {
            let namespaces: Vec<&String> = match namespace == ALL {
                true => self.namespaces.keys().collect(),
                false => vec![namespace],
            };
            let topics: Vec<&str> = match topics.is_empty() {
                true => streamed_topics().chain([ALL]).collect(),
                false => topics.iter().map(String::as_str).collect(),
            };
            for topic in topics {
                let kind = ObjectKind::of(topic);
                if kind.is_none_or(|kind| kind.is_namespaced) {
                    parts.extend(namespaces.iter().map(|name| Part::new(topic, name)));
                }
                if kind.is_none_or(|kind| !kind.is_namespaced) {
                    parts.insert(Part::new(topic, ""));
                }
            }
        }
        parts
    }
}

/// The known topics of Nomad's event stream.
pub(crate) fn streamed_topics<'a>() -> impl Iterator<Item = &'a str> {
    let kinds = OBJECT_KINDS.iter().filter(|kind| kind.is_streamed);
    kinds.map(|kind| kind.topic)
}

/// The coverage of the latest streams. Stored in a record whenever it changes: only add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CoverageRecord {
    pub coverage: Coverage,
    /// Raft index of the latest event before this coverage began.
    pub index: u64,
    /// When it began.
    pub time: Timestamp,
    /// Parts that earlier streams had.
    pub lost: BTreeMap<Part, LostPart>,
}

/// A part that the token may no longer read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct LostPart {
    /// Its last event.
    pub position: StreamPosition,
    /// Raft index up to which it is complete.
    pub index: u64,
    /// The time of that index.
    pub time: Option<Timestamp>,
}
