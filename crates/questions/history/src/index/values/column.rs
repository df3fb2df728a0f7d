//! What the cache keeps of one field of one part.

use fixedbitset::FixedBitSet;
use tidings_filter::GroupField;

use super::texts::Texts;

/// The values of some events.
#[derive(Clone)]
pub(super) struct ValueColumn {
    pub(super) field: GroupField,
    /// As [`GroupField::push_value`] writes them. A value can have several numbers.
    pub(super) values: Texts,
    /// The number of each known event's value.
    pub(super) numbers: Vec<u16>,
    pub(super) known: FixedBitSet,
    /// The topics that were looked up in the index's section.
    pub(super) loaded_topics: FixedBitSet,
}

impl ValueColumn {
    pub(super) fn new(field: GroupField) -> ValueColumn {
        ValueColumn {
            field,
            values: Texts::default(),
            numbers: Vec::new(),
            known: FixedBitSet::new(),
            loaded_topics: FixedBitSet::new(),
        }
    }

    /// Makes room for the events of a part, which can have grown.
    pub(super) fn grow(&mut self, events: usize) {
        if self.numbers.len() < events {
            self.numbers.reserve_exact(events - self.numbers.len());
            self.numbers.resize(events, 0);
            self.known.grow(events);
        }
    }

    pub(super) fn set(&mut self, event: usize, number: u16) {
        self.numbers[event] = number;
        self.known.insert(event);
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        let of_events = size_of_val(&self.numbers[..]) + size_of_val(self.known.as_slice());
        (size_of::<ValueColumn>() + self.values.memory_bytes() + of_events) as u64
    }
}
