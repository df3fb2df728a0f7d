//! Positions in Nomad's event streams, as the cursor stores them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidings_source::Part;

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
pub struct EventPosition {
    pub(crate) part: Part,
    /// Its position among the events of its part, which does not depend on the other requested parts.
    pub(crate) in_part: StreamPosition,
    /// Its position among all events.
    pub(crate) overall: StreamPosition,
    /// Whether one stream has all parts, so that no part has a further event with a lower index.
    pub(crate) is_ordered: bool,
}

/// The events that were received, or stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Progress {
    /// The latest event. Earlier versions store only this.
    #[serde(flatten)]
    pub(crate) last: StreamPosition,
    /// The position of the streamed parts that are not in `parts`. `None` in the record of an earlier version.
    #[serde(default)]
    pub(crate) shared: Option<StreamPosition>,
    /// The parts that are ahead of `shared`, or behind it.
    #[serde(default)]
    pub(crate) parts: BTreeMap<Part, StreamPosition>,
}

/// What comparisons have established. Stored in the cursor: only add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Checks {
    /// Index of the timeline when the last restore of a Nomad snapshot was reported; 0 if never.
    pub(crate) restore_index: u64,
    /// Raft index up to which a comparison has checked an idle stream. No later gap begins before it.
    pub(crate) checked_index: u64,
    /// Raft index of the first comparison, or of the last one that reported a gap.
    pub(crate) reported_index: u64,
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
