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
pub(super) struct IdWriter {
    bytes: Vec<u8>,
    previous: u128,
    has_ulid: bool,
}

/// A needle as bits of a ULID.
pub(super) struct IdPattern {
    bits: u128,
    chars: usize,
}

impl IdWriter {
    /// Adds the ID of the next event. Returns false if it is no ULID.
    pub(super) fn push(&mut self, id: &str) -> bool {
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

    pub(super) fn section(&self) -> Vec<u8> {
        if self.has_ulid {
            self.bytes.clone()
        } else {
            Vec::new()
        }
    }
}

impl IdPattern {
    /// `None` if no ULID can have the needle.
    pub(super) fn of(needle: &Needle) -> Option<IdPattern> {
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
    pub(super) fn find(&self, mut section: &[u8], mut each: impl FnMut(usize)) {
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
                }
            }
            event += 1;
        }
    }
}
