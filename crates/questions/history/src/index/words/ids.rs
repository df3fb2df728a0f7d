//! The generated IDs of events, which are ULIDs. A search matches them, but as tokens they would fill the dictionary.
//!
//! Each event has one byte with the number of low bytes in which its ID differs from the previous one, and then these
//! bytes. IDs of one request differ only at their end.

use tidings_filter::Needle;
use ulid::{ULID_LEN, Ulid};

/// In place of a number of bytes, for an event whose ID is no ULID.
const NO_ULID: u8 = 0xff;
/// The characters of a ULID, in lower case. Each stands for five bits.
const ALPHABET: &[u8] = b"0123456789abcdefghjkmnpqrstvwxyz";

#[derive(Default)]
pub(in crate::index) struct IdWriter {
    bytes: Vec<u8>,
    previous: u128,
    has_ulid: bool,
}

/// A needle as bits of a ULID.
pub(in crate::index) struct IdPattern {
    bits: u128,
    chars: usize,
}

impl IdWriter {
    /// Adds the ID of the next event. Returns false if it is no ULID.
    pub(in crate::index) fn push(&mut self, id: &str) -> bool {
        // The first character has only three bits.
        let ulid = Ulid::from_string(id)
            .ok()
            .filter(|_| id.starts_with(|it| it <= '7'));
        let Some(Ulid(id)) = ulid else {
            self.bytes.push(NO_ULID);
            return false;
        };
        let differing = (128 - (id ^ self.previous).leading_zeros()).div_ceil(8) as usize;
        self.bytes.push(differing as u8);
        self.bytes.extend_from_slice(&id.to_le_bytes()[..differing]);
        (self.previous, self.has_ulid) = (id, true);
        true
    }

    pub(in crate::index) fn section(&self) -> Vec<u8> {
        if self.has_ulid {
            self.bytes.clone()
        } else {
            Vec::new()
        }
    }
}

impl IdPattern {
    /// `None` if no ULID can have the needle.
    pub(in crate::index) fn of(needle: &Needle) -> Option<IdPattern> {
        let chars = needle.text.len();
        if chars > ULID_LEN || (needle.begins_word && needle.ends_word && chars < ULID_LEN) {
            return None;
        }
        let digit = |byte| ALPHABET.iter().position(|it| *it == byte);
        let mut bytes = needle.text.bytes();
        let bits = bytes.try_fold(0, |bits, byte| Some(bits << 5 | digit(byte)? as u128))?;
        Some(IdPattern { bits, chars })
    }

    /// Calls `each` for the events whose ID has the pattern.
    pub(in crate::index) fn find(&self, mut section: &[u8], mut each: impl FnMut(usize)) {
        let mask = u128::MAX >> 128_usize.saturating_sub(5 * self.chars).min(127);
        let places = ULID_LEN + 1 - self.chars.max(1);
        let (mut id, mut event) = ([0; 16], 0);
        // One bit for each place, from the end, at which the ID has the pattern. The first ID follows zeros.
        let mut found: u32 = if self.bits == 0 { (1 << places) - 1 } else { 0 };
        while let Some(&differing) = section.split_off_first() {
            if differing != NO_ULID {
                let low = section
                    .split_off(..usize::from(differing))
                    .unwrap_or_default();
                id[..low.len()].copy_from_slice(low);
                let changed = places.min((8 * low.len()).div_ceil(5));
                found = found >> changed << changed;
                let mut rest = u128::from_le_bytes(id);
                for place in 0..changed {
                    found |= u32::from(rest & mask == self.bits) << place;
                    rest >>= 5;
                }
                if found != 0 {
                    each(event);
                } else if !self.may_match_with_other_last_byte(u128::from_le_bytes(id), mask) {
                    // Most IDs differ from the previous one only there.
                    let pairs = section.as_chunks().0.iter();
                    let skipped = pairs.take_while(|[differing, _]| *differing == 1).count();
                    section = &section[2 * skipped..];
                    event += skipped;
                }
            }
            event += 1;
        }
    }

    /// Whether a change of its last byte can give an ID the pattern. That byte is part of the last two characters.
    fn may_match_with_other_last_byte(&self, id: u128, mask: u128) -> bool {
        [0, 5]
            .into_iter()
            .any(|shift| (id >> shift ^ self.bits) & mask & !(0xff >> shift) == 0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pattern_finds_the_ids_that_contain_its_text(
            first: u128,
            steps in prop::collection::vec(prop_oneof![9 => 0..3_u128, 1 => 0..5_000_u128], 1..300),
            chosen: prop::sample::Index,
            from_end in 0..4_usize,
            length in 1..10_usize,
        ) {
            let next = |id: &mut u128, step: &u128| {
                *id = id.wrapping_add(*step);
                Some(Ulid(*id).to_string())
            };
            let ids: Vec<String> = steps.iter().scan(first, next).collect();
            let mut writer = IdWriter::default();
            ids.iter().for_each(|id| assert!(writer.push(id)));
            let text = &chosen.get(&ids)[ULID_LEN - from_end - length..][..length];
            let mut found = Vec::new();
            let pattern = IdPattern::of(&Needle::part(text)).unwrap();
            pattern.find(&writer.section(), |event| found.push(event));
            let expected: Vec<_> = (0..ids.len()).filter(|at| ids[*at].contains(text)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
