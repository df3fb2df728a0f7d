//! Numbered lists of ascending numbers: the blocks that have a token, or the events that have a key.
//!
//! ```text
//!  list 0 │ list 1 │ … │ offset of every 32nd list, 4 bytes each │ number of offsets, 4 bytes
//! ```
//! A list consists of runs of consecutive numbers. A run is a varint with its distance from the end of the previous run
//! and two flags, and a further varint if it has more than one number.

use std::ops::Range;

/// Finding a list skips fewer than this many others.
pub(super) const STRIDE: usize = 32;
const IS_LAST: u32 = 1;
const IS_LONG: u32 = 2;

/// Writes lists one after the other.
#[derive(Default)]
pub(super) struct PostingsWriter {
    bytes: Vec<u8>,
    offsets: Vec<u32>,
    lists: usize,
}

impl PostingsWriter {
    pub(super) fn lists(&self) -> usize {
        self.lists
    }

    /// Adds a list of at least one number.
    pub(super) fn push(&mut self, numbers: impl Iterator<Item = u32>) {
        let mut numbers = numbers.peekable();
        self.push_runs(std::iter::from_fn(|| {
            let start = numbers.next()?;
            let mut end = start + 1;
            while numbers.next_if_eq(&end).is_some() {
                end += 1;
            }
            Some(start..end)
        }));
    }

    /// Adds a list of at least one run.
    pub(super) fn push_runs(&mut self, runs: impl Iterator<Item = Range<u32>>) {
        if self.lists.is_multiple_of(STRIDE) {
            self.offsets.push(self.bytes.len() as u32);
        }
        self.lists += 1;
        let mut runs = runs.peekable();
        let mut previous_end = 0;
        while let Some(Range { start, end }) = runs.next() {
            let is_long = end - start > 1;
            let flags = u32::from(runs.peek().is_none()) * IS_LAST + u32::from(is_long) * IS_LONG;
            push_varint(&mut self.bytes, (start - previous_end) << 2 | flags);
            if is_long {
                push_varint(&mut self.bytes, end - start);
            }
            previous_end = end;
        }
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        push_table(&mut self.bytes, &self.offsets);
        self.bytes
    }
}

/// Calls `each` for the runs of one list.
pub(super) fn read_list(postings: &[u8], list: usize, mut each: impl FnMut(Range<usize>)) {
    let (lists, offsets) = split_table(postings);
    let mut rest = &lists[u32::from_le_bytes(offsets[list / STRIDE]) as usize..];
    for _ in 0..list % STRIDE {
        take_list(&mut rest, |_| {});
    }
    take_list(&mut rest, &mut each);
}

fn take_list(rest: &mut &[u8], mut each: impl FnMut(Range<usize>)) {
    let mut end = 0;
    while !rest.is_empty() {
        let head = take_varint(rest);
        let start = end + (head >> 2) as usize;
        end = start
            + if head & IS_LONG == 0 {
                1
            } else {
                take_varint(rest) as usize
            };
        each(start..end);
        if head & IS_LAST != 0 {
            break;
        }
    }
}

/// Appends numbers, and then how many they are.
pub(super) fn push_table(bytes: &mut Vec<u8>, numbers: &[u32]) {
    let all = numbers.iter().copied().chain([numbers.len() as u32]);
    bytes.extend(all.flat_map(u32::to_le_bytes));
}

/// The bytes before a table that [`push_table`] has appended, and its numbers.
pub(super) fn split_table(bytes: &[u8]) -> (&[u8], &[[u8; 4]]) {
    let (bytes, count) = bytes.split_last_chunk().unwrap_or((&[], &[0; 4]));
    let (before, table) = bytes.split_at(bytes.len() - 4 * u32::from_le_bytes(*count) as usize);
    (before, table.as_chunks().0)
}

pub(super) fn push_varint(bytes: &mut Vec<u8>, mut number: u32) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

pub(super) fn take_varint(rest: &mut &[u8]) -> u32 {
    let (mut number, mut shift) = (0, 0);
    while let Some(byte) = rest.split_off_first() {
        number |= u32::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            break;
        }
        shift += 7;
    }
    number
}
