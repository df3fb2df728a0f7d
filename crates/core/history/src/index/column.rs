//! One number for each event of a part.

use bytes::Bytes;
use fixedbitset::FixedBitSet;
use tidings_event::Index;

/// Numbers of equal width: 0, 1, 2, 4 or 8 bytes, little-endian. The default has only zeros.
#[derive(Clone, Debug, Default)]
pub(crate) struct Column {
    width: usize,
    bytes: Bytes,
}

/// The frame of each event.
#[derive(Debug)]
pub(crate) struct FrameColumn {
    pub(super) first: Index,
    pub(super) events: usize,
    /// How many more events than frames precede each event.
    pub(super) surplus: Column,
}

impl Column {
    /// Encodes numbers in the least width that fits all.
    pub(super) fn encode(numbers: impl Iterator<Item = u64> + Clone) -> Vec<u8> {
        let width = match numbers.clone().max().unwrap_or(0) {
            0 => 0,
            1..=0xff => 1,
            0x100..=0xffff => 2,
            0x1_0000..=0xffff_ffff => 4,
            _ => 8,
        };
        let mut bytes = Vec::new();
        numbers.for_each(|number| bytes.extend_from_slice(&number.to_le_bytes()[..width]));
        bytes
    }

    pub(super) fn new(bytes: Bytes, events: usize) -> Column {
        Column {
            width: bytes.len() / events.max(1),
            bytes,
        }
    }

    #[inline]
    pub(crate) fn get(&self, event: usize) -> u64 {
        match self.width {
            0 => 0,
            1 => u64::from(self.bytes[event]),
            2 => u64::from(u16::from_le_bytes(self.bytes.as_chunks().0[event])),
            4 => u64::from(u32::from_le_bytes(self.bytes.as_chunks().0[event])),
            _ => u64::from_le_bytes(self.bytes.as_chunks().0[event]),
        }
    }
}

impl FrameColumn {
    fn frame_of(&self, event: usize) -> Index {
        Index(self.first.get() + event as u64 - self.surplus.get(event))
    }

    /// The first event of this frame or a later one; the number of events if there is none.
    pub(crate) fn first_event(&self, frame: Index) -> usize {
        let (mut low, mut high) = (0, self.events);
        while low < high {
            let middle = low + (high - low) / 2;
            match self.frame_of(middle) < frame {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }

    /// The frames of these events, in ascending order.
    pub(crate) fn frames_of(&self, events: &FixedBitSet) -> Vec<Index> {
        let mut frames: Vec<Index> = events.ones().map(|it| self.frame_of(it)).collect();
        frames.dedup();
        frames
    }

    /// Removes all events of frames that have several.
    pub(crate) fn remove_frames(&self, events: &mut FixedBitSet, frames: &[Index]) {
        if self.surplus.width > 0 {
            for frame in frames {
                events.remove_range(self.first_event(*frame)..self.first_event(frame.next()));
            }
        }
    }
}
