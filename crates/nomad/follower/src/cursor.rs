use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidings_event::Timestamp;
use tidings_timeline::{RECORD_VALUE_BYTES_MAX, StateView};

use crate::coverage::Part;
use crate::gap::Gap;

/// Position of an event in Nomad's event stream. Several events can have the same index, and all servers send them in
/// the same order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StreamPosition {
    /// Raft index in Nomad; 0 before the first event.
    pub index: u64,
    /// Number of the event among those with this index, starting at 1.
    pub count: u64,
}

/// Where an event is in the streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventPosition {
    pub part: Part,
    /// Its position among the events of its part, which does not depend on the other requested parts.
    pub in_part: StreamPosition,
    /// Its position among all events.
    pub overall: StreamPosition,
    /// Whether one stream has all parts, so that no part has a further event with a lower index.
    pub is_ordered: bool,
}

/// The events that were received, or stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Progress {
    /// The latest event. Earlier versions store only this.
    #[serde(flatten)]
    pub last: StreamPosition,
    /// The position of the streamed parts that are not in `parts`. `None` in the record of an earlier version.
    #[serde(default)]
    pub shared: Option<StreamPosition>,
    /// The parts that are ahead of `shared`, or behind it.
    #[serde(default)]
    pub parts: BTreeMap<Part, StreamPosition>,
}

/// How far a cluster was followed. Stored in a record: only add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Cursor {
    /// Index of the timeline when Nomad's indexes last restarted; 0 if never. Up to it, the origin indexes of entries
    /// belong to the previous cluster.
    #[serde(rename = "Since")]
    pub reset_index: u64,
    /// The stored events.
    #[serde(flatten)]
    pub stored: Progress,
    /// Random ID of the follower that wrote the record. It shows whether another follower was active since.
    #[serde(rename = "Follower", default)]
    pub follower_id: u64,
    /// When the last stored event happened.
    #[serde(default)]
    pub time: Option<Timestamp>,
    /// Index of the timeline when the last restore of a Nomad snapshot was reported; 0 if never.
    #[serde(default)]
    pub restore_index: u64,
    /// Raft index up to which a comparison has checked an idle stream. No later gap begins before it.
    #[serde(default)]
    pub checked_index: u64,
    /// Raft index of the first comparison, or of the last one that reported a gap.
    #[serde(default)]
    pub reported_index: u64,
    /// Suspected gaps, which the next comparison reports or dismisses.
    #[serde(default)]
    pub gaps: Vec<Gap>,
}

impl Cursor {
    /// Reads a record. Returns the cursor and the record's version.
    pub(crate) fn read(state: &StateView, record: &str) -> (Cursor, u64) {
        let Some(record) = state.record(record) else {
            return (Cursor::default(), 0);
        };
        // Treat an invalid record as a missing one: the comparison finds the events that the timeline already has.
        let cursor = serde_json::from_slice(&record.value).unwrap_or_default();
        (cursor, record.version)
    }

    /// The value of the record. With too many parts for a record, all of them continue at the latest event.
    pub(crate) fn into_json(mut self) -> Vec<u8> {
        let encode = |cursor: &Cursor| serde_json::to_vec(cursor).expect("all keys are strings");
        let json = encode(&self);
        if json.len() <= RECORD_VALUE_BYTES_MAX {
            return json;
        }
        self.stored.shared = Some(self.stored.last);
        self.stored.parts.clear();
        for gap in &mut self.gaps {
            gap.parts.clear();
        }
        encode(&self)
    }
}

impl Progress {
    /// The position of the streamed parts that have none of their own.
    pub(crate) fn shared(&self) -> StreamPosition {
        self.shared.unwrap_or(self.last)
    }

    /// Moves past an event. `streamed` are the parts that the streams have.
    pub(crate) fn advance(&mut self, event: &EventPosition, streamed: &BTreeSet<Part>) {
        let index = event.overall.index;
        let mut shared = self.shared();
        if event.is_ordered && index > shared.index {
            shared = StreamPosition { index, count: 0 };
            self.parts
                .retain(|part, position| position.index >= index || !streamed.contains(part));
        }
        self.shared = Some(shared);
        self.last = self.last.max(event.overall);
        let position = self.parts.entry(event.part.clone()).or_default();
        *position = event.in_part.max(*position);
    }
}

impl StreamPosition {
    /// The position of the next event, which has this index.
    pub(crate) fn next(self, index: u64) -> StreamPosition {
        let count = if index == self.index { self.count } else { 0 };
        StreamPosition {
            index,
            count: count + 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_released_versions_is_read_and_keeps_its_fields() {
        let released = r#"{"Since":3,"Index":70,"Count":2,"Follower":18446744073709551615}"#;
        let cursor: Cursor = serde_json::from_str(released).unwrap();
        let position = StreamPosition {
            index: 70,
            count: 2,
        };
        assert_eq!((cursor.reset_index, cursor.stored.shared()), (3, position));
        let written: serde_json::Value = serde_json::from_slice(&cursor.into_json()).unwrap();
        let released: BTreeMap<String, u64> = serde_json::from_str(released).unwrap();
        for (name, value) in released {
            assert_eq!(written[&name], value);
        }
    }
}
