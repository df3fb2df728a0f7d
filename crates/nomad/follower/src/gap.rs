//! Periods in which events may have been missed, and the event that reports them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_event::{NewEvent, Timestamp};

use crate::change::EVENT_SOURCE;
use crate::coverage::{ALL, Part, streamed_topics};
use crate::{Listing, Scope};

/// Why events may have been missed. If gaps coincide, the first of their reasons is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapReason {
    IndexesRestarted,
    SnapshotRestored,
    FollowerAway,
    PermissionDenied,
    StreamInterrupted,
    FrameTooLarge,
    StreamExtended,
    StreamLate,
}

impl GapReason {
    fn message(self) -> &'static str {
        match self {
            GapReason::IndexesRestarted => {
                "Nomad's indexes restarted, because the cluster was recreated or restored from a snapshot."
            }
            GapReason::SnapshotRestored => {
                "Nomad was restored from a snapshot, which undid changes without events."
            }
            GapReason::FollowerAway => {
                "No tidings server followed Nomad, and Nomad no longer has the events of that time."
            }
            GapReason::PermissionDenied => {
                "Nomad did not let the token read the events, and no longer has them."
            }
            GapReason::StreamInterrupted => {
                "The event stream was interrupted, and Nomad's buffer overran or was emptied before it continued."
            }
            GapReason::FrameTooLarge => "A frame of Nomad's event stream exceeded the size limit.",
            GapReason::StreamExtended => {
                "A namespace or topic became readable, and Nomad no longer has its earlier events."
            }
            GapReason::StreamLate => {
                "The event stream delivered changes only after a comparison had stored newer ones."
            }
        }
    }
}

/// A period in which events may have been missed. Stored in the cursor: only add fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Gap {
    pub reason: GapReason,
    /// `None` if it is unknown.
    pub from: Option<Timestamp>,
    pub to: Timestamp,
    /// Raft index up to which no event is missing.
    pub from_index: u64,
    /// Raft index of the first frame after the gap. `None` if none has arrived.
    pub to_index: Option<u64>,
    /// The parts concerned. Empty: all.
    pub parts: BTreeSet<Part>,
    /// Whether the open streams may still send the events.
    pub is_open: bool,
    /// Whether no earlier frame is known that could disprove the gap. Then it counts only if an object has existed before
    /// its end, and was changed after its beginning.
    #[serde(default)]
    pub needs_evidence: bool,
}

impl Gap {
    /// A gap in all parts, which the open streams may still fill.
    pub(crate) fn new(
        reason: GapReason,
        from_index: u64,
        from: Option<Timestamp>,
        to: Timestamp,
    ) -> Gap {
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

    /// Handles a frame of the open streams. Returns whether the gap remains: a server's buffer has no holes, so after a
    /// frame from before the gap, it sends all later ones.
    pub(crate) fn remains_after(&mut self, index: u64) -> bool {
        if !self.is_open {
            return true;
        }
        if self.reason != GapReason::FrameTooLarge && index <= self.from_index + 1 {
            return false;
        }
        if index > self.from_index {
            self.to_index = Some(self.to_index.map_or(index, |known| known.min(index)));
        }
        true
    }

    /// Whether the gap concerns this topic in any namespace.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.parts.is_empty() || self.parts.iter().any(|part| part.topic() == topic)
    }

    /// Whether an event can have been missed, according to lists that were read after the gap. `is_unexplained` tells
    /// whether a topic has changes that no event has reported, or no list.
    pub(crate) fn is_possible(
        &self,
        lists: &[Listing],
        is_unexplained: impl Fn(&str) -> bool,
    ) -> bool {
        let mut lists = lists.iter().filter(|list| list.kind.is_streamed);
        if self.needs_evidence {
            let end = self.to_index.unwrap_or(u64::MAX);
            return lists.any(|list| {
                list.objects.iter().any(|((namespace, _), object)| {
                    let created = match object.create_index {
                        0 => object.modify_index,
                        index => index,
                    };
                    let part = || Part::new(list.kind.topic, namespace);
                    (created < end && object.modify_index > self.from_index)
                        && (self.parts.is_empty() || self.parts.contains(&part()))
                })
            });
        }
        // The index of a list is that of the latest change of its kind.
        let has_changed = |list: &Listing| list.indexes.values().any(|it| *it > self.from_index);
        self.to_index.is_some()
            || lists.any(|list| self.has_topic(list.kind.topic) && has_changed(list))
            || streamed_topics().any(|it| self.has_topic(it) && is_unexplained(it))
    }

    /// The smallest gap that contains both.
    pub(crate) fn merge(mut self, other: Gap) -> Gap {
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
    pub(crate) fn to_event(&self, scope: &Scope) -> NewEvent<'static> {
        let mut fields = json!({
            "Source": EVENT_SOURCE,
            "To": self.to,
            "Reason": self.reason,
            "Message": self.reason.message(),
            "FromIndex": self.from_index,
            "ToIndex": self.to_index,
        });
        if let Some(from) = self.from {
            // Nomad's clock may be ahead.
            fields["From"] = json!(from.min(self.to));
        }
        let mut namespaces: BTreeSet<&str> = self.parts.iter().map(Part::namespace).collect();
        if self.parts.is_empty() && scope.namespace != ALL {
            namespaces.insert(&scope.namespace);
        }
        if !self.parts.is_empty() {
            let topics = self.parts.iter().map(Part::topic).filter(|it| *it != ALL);
            fields["Topics"] = json!(topics.collect::<BTreeSet<_>>());
            let named = namespaces.iter().filter(|name| !name.is_empty());
            fields["Namespaces"] = named.map(|it| scope.timeline_namespace(it)).collect();
        }
        let only = namespaces.first().filter(|_| namespaces.len() == 1);
        NewEvent {
            topic: Cow::Borrowed("Tidings"),
            r#type: Cow::Borrowed("GapDetected"),
            key: match scope.name.as_str() {
                "" => Cow::Borrowed(EVENT_SOURCE),
                name => Cow::Owned(name.to_owned()),
            },
            namespace: Cow::Owned(scope.timeline_namespace(only.unwrap_or(&""))),
            filter_keys: None,
            id: None,
            time: None,
            node: None,
            source: Some(Cow::Borrowed(EVENT_SOURCE)),
            report_key: None,
            payload: Cow::Owned(
                to_raw_value(&json!({ "Gap": fields })).expect("all keys are strings"),
            ),
        }
    }
}
