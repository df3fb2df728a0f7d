//! Numbered texts in one buffer.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Longer values are in no column. This bounds what the groups of one part add to a count.
const TEXT_BYTES_MAX: usize = 256;
/// Size of all values of a column.
const BYTES_MAX: usize = 4 << 20;

/// At most as many texts as a `u16` can number.
#[derive(Clone, Default)]
pub(super) struct Texts {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

/// Finds the texts that it has added to a [`Texts`].
#[derive(Default)]
pub(super) struct Numbering {
    hasher: RandomState,
    numbers: HashTable<u16>,
    /// Consecutive events often have the same value.
    last: Option<u16>,
}

impl Texts {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.capacity() + size_of::<u32>() * self.ends.capacity()
    }

    pub(super) fn get(&self, number: u16) -> &[u8] {
        let start = (number.checked_sub(1)).map_or(0, |it| self.ends[usize::from(it)]);
        &self.bytes[start as usize..self.ends[usize::from(number)] as usize]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|number| self.get(number as u16))
    }

    /// Adds a text, and returns its number. `None` if it exceeds a limit.
    pub(super) fn push(&mut self, text: &[u8]) -> Option<u16> {
        let fits = text.len() <= TEXT_BYTES_MAX && self.bytes.len() + text.len() <= BYTES_MAX;
        let number = u16::try_from(self.len()).ok().filter(|_| fits)?;
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len() as u32);
        Some(number)
    }
}

impl Numbering {
    /// The number of a text, which is added if it is new. `None` if it exceeds a limit.
    pub(super) fn number_of(&mut self, text: &[u8], texts: &mut Texts) -> Option<u16> {
        if self.last.is_some_and(|last| texts.get(last) == text) {
            return self.last;
        }
        let hash = self.hasher.hash_one(text);
        let known = self.numbers.find(hash, |it| texts.get(*it) == text);
        self.last = known.copied().or_else(|| {
            let number = texts.push(text)?;
            let hash_of = |it: &u16| self.hasher.hash_one(texts.get(*it));
            self.numbers.insert_unique(hash, number, hash_of);
            Some(number)
        });
        self.last
    }
}
