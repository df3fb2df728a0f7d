//! One number for each event of a part.

use bytes::Bytes;
use fixedbitset::FixedBitSet;
use tidings_encoding::Index;

/// Loops over many events decode columns in chunks of this size, which is that of a word of a bit set.
const CHUNK_EVENTS: usize = usize::BITS as usize;

/// The numbers of a chunk.
pub(crate) type Decoded = [u64; CHUNK_EVENTS];

/// Consecutive events, of which a set has at least one.
#[derive(Clone, Copy)]
pub(crate) struct Chunk {
    /// The number of its word in bit sets.
    pub(super) word: usize,
    bits: usize,
}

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

/// Evaluates `$body` with the numbers of a column as arrays of its width, so that each width gets a loop of its own.
/// Evaluates `$zeros` if the width is 0.
macro_rules! with_numbers {
    ($column:expr, |$numbers:ident| $body:expr, $zeros:expr) => {
        with_numbers!($column, |$numbers| $body, $zeros, [1, 2, 4, 8])
    };
    ($column:expr, |$numbers:ident| $body:expr, $zeros:expr, [$($width:literal),*]) => {
        match $column.width {
            $($width => {
                let $numbers = $column.bytes.as_chunks::<$width>().0;
                $body
            })*
            _ => $zeros,
        }
    };
}

impl Column {
    /// A buffer for [`decode`](Self::decode).
    pub(crate) const ZEROS: Decoded = [0; CHUNK_EVENTS];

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

    pub(crate) fn get(&self, event: usize) -> u64 {
        with_numbers!(self, |numbers| widen(&numbers[event]), 0)
    }

    /// Writes the numbers of all events of a chunk to `decoded`, which has zeros or another chunk of this column.
    pub(super) fn decode(&self, chunk: Chunk, decoded: &mut Decoded) {
        with_numbers!(
            self,
            |numbers| for (wide, number) in decoded.iter_mut().zip(&numbers[chunk.first_event()..])
            {
                *wide = widen(number);
            },
            {}
        );
    }

    /// Writes the result of `map` for the number of each of these events to `results`.
    #[inline]
    pub(crate) fn gather(
        &self,
        events: &[u32],
        results: &mut [u32],
        mut map: impl FnMut(u64) -> u32,
    ) {
        with_numbers!(
            self,
            |numbers| for (result, event) in results.iter_mut().zip(events) {
                *result = map(widen(&numbers[*event as usize]));
            },
            results.fill(map(0))
        );
    }

    /// The bits 0 and 32 of the result of `map` for each event of a chunk, as two words of bit sets. Its other bits must be
    /// 0, so that one addition collects both.
    #[inline]
    pub(super) fn two_bits_of(&self, chunk: Chunk, map: impl Fn(u64) -> u64) -> [usize; 2] {
        let mut words = [0_usize; 2];
        let mut add = |both: u64, at: usize| {
            words[0] |= (both as u32 as usize) << at;
            words[1] |= ((both >> 32) as usize) << at;
        };
        with_numbers!(
            self,
            |numbers| match numbers[chunk.first_event()..].first_chunk::<CHUNK_EVENTS>() {
                Some(numbers) if chunk.bits == usize::MAX => {
                    for (at, half) in numbers.as_chunks::<32>().0.iter().enumerate() {
                        let mut both = 0;
                        for number in half.iter().rev() {
                            both = 2 * both + map(widen(number));
                        }
                        add(both, 32 * at);
                    }
                }
                _ => {
                    for at in chunk.places() {
                        add(map(widen(&numbers[chunk.first_event() + at])), at);
                    }
                }
            },
            chunk.places().for_each(|at| add(map(0), at))
        );
        words
    }
}

/// Avoids a copy into a buffer, because reading that as a wider number would stall the processor.
#[inline]
fn widen<const WIDTH: usize>(number: &[u8; WIDTH]) -> u64 {
    match number[..] {
        [a] => a.into(),
        [a, b] => u16::from_le_bytes([a, b]).into(),
        [a, b, c, d] => u32::from_le_bytes([a, b, c, d]).into(),
        _ => number.first_chunk().map_or(0, |it| u64::from_le_bytes(*it)),
    }
}

impl Chunk {
    /// The chunks that have events of a set.
    pub(crate) fn all_of(events: &FixedBitSet) -> impl Iterator<Item = Chunk> {
        let words = events.as_slice().iter().enumerate();
        (words.filter(|(_, bits)| **bits != 0)).map(|(word, &bits)| Chunk { word, bits })
    }

    /// The places in this chunk of the set's events.
    #[inline]
    pub(crate) fn places(self) -> impl Iterator<Item = usize> {
        let mut bits = self.bits;
        std::iter::from_fn(move || {
            let place = (bits != 0).then(|| bits.trailing_zeros() as usize % CHUNK_EVENTS)?;
            bits &= bits - 1;
            Some(place)
        })
    }

    /// Appends the numbers of the set's events.
    #[inline]
    pub(crate) fn push_events(self, events: &mut Vec<u32>) {
        let first = self.first_event() as u32;
        match self.bits == usize::MAX {
            true => events.extend(first..first + CHUNK_EVENTS as u32),
            false => self.places().for_each(|at| events.push(first + at as u32)),
        }
    }

    pub(super) fn first_event(self) -> usize {
        self.word * CHUNK_EVENTS
    }

    /// The word with those of the set's events for whose place `is_wanted` is true.
    #[inline]
    pub(super) fn retain(self, mut is_wanted: impl FnMut(usize) -> bool) -> usize {
        (self.places()).fold(0, |bits, place| {
            bits | usize::from(is_wanted(place)) << place
        })
    }
}

impl FrameColumn {
    fn frame_of(&self, event: usize) -> Index {
        Index(self.first.get() + event as u64 - self.surplus.get(event))
    }

    /// The first event of this frame or a later one; the number of events if there is none.
    pub(crate) fn first_event(&self, frame: Index) -> usize {
        // Each frame has at least one event, and the last event has the largest surplus.
        let frames = frame.get().saturating_sub(self.first.get());
        let surplus_max = (self.events.checked_sub(1)).map_or(0, |last| self.surplus.get(last));
        let within = |event: u64| event.min(self.events as u64) as usize;
        let (mut low, mut high) = (within(frames), within(frames.saturating_add(surplus_max)));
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
        let mut frames = Vec::with_capacity(events.count_ones(..));
        let mut surplus = Column::ZEROS;
        for chunk in Chunk::all_of(events) {
            let first = self.first.get() + chunk.first_event() as u64;
            self.surplus.decode(chunk, &mut surplus);
            frames.extend(
                chunk
                    .places()
                    .map(|at| Index(first + at as u64 - surplus[at])),
            );
        }
        frames.dedup();
        frames
    }
}
