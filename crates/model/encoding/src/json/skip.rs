//! Finds the ends of JSON strings, objects and lists, many bytes at a time.

use super::blocks::{BLOCK_BYTES, bits_where, block_of};

/// Up to this length, a string is read in words of eight bytes. A call of `memchr` is only faster for longer ones.
const SHORT_STRING_BYTES: usize = 64;

/// The offset after the closing quote of the string that opens at `open`; the end of `bytes` if the
/// string is not closed.
#[inline(always)]
pub fn end_of_string(bytes: &[u8], open: usize) -> usize {
    scan_string(bytes, open + 1).0
}

/// From an offset inside a string: the offset after its closing quote, and whether there are escape sequences on the way.
#[inline(always)]
pub(crate) fn scan_string(bytes: &[u8], from: usize) -> (usize, bool) {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut at = from;
    while at < from + SHORT_STRING_BYTES
        && let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk::<8>)
    {
        let word = u64::from_le_bytes(*word);
        // Only the lowest bit of the result is reliable: the subtraction borrows from the bytes after a match.
        let equal = |byte: u8| {
            let difference = word ^ (ONES * u64::from(byte));
            difference.wrapping_sub(ONES) & !difference & (ONES << 7)
        };
        let found = equal(b'"') | equal(b'\\');
        if found != 0 {
            at += found.trailing_zeros() as usize / 8;
            if bytes[at] == b'"' {
                return (at + 1, false);
            }
            break;
        }
        at += 8;
    }
    scan_long_string(bytes, at)
}

fn scan_long_string(bytes: &[u8], mut at: usize) -> (usize, bool) {
    let mut has_escapes = false;
    while let Some(found) = memchr::memchr2(b'"', b'\\', bytes.get(at..).unwrap_or_default()) {
        at += found;
        if bytes[at] == b'"' {
            return (at + 1, has_escapes);
        }
        has_escapes = true;
        at += 2;
    }
    (bytes.len(), has_escapes)
}

/// The offset after the object or list that opens at `open`. `None` if it is not closed.
pub(crate) fn end_of_container(bytes: &[u8], open: usize) -> Option<usize> {
    ContainerScan::new(bytes, open).advance(bytes.len())
}

/// Follows the nesting inside an object or a list.
///
/// Only quotes and its own kind of brackets matter: an object cannot end inside a list, nor a list inside an object.
pub struct ContainerScan<'a> {
    bytes: &'a [u8],
    is_object: bool,
    at: usize,
    depth: usize,
    /// All ones if `at` is inside a string.
    in_string: u64,
}

impl<'a> ContainerScan<'a> {
    /// Begins inside the object or list that opens at `open`.
    #[inline]
    pub fn new(bytes: &'a [u8], open: usize) -> ContainerScan<'a> {
        ContainerScan {
            bytes,
            is_object: bytes.get(open) == Some(&b'{'),
            at: open + 1,
            depth: 1,
            in_string: 0,
        }
    }

    /// Whether the scan has stopped at this offset, outside of strings and of inner containers of the same kind.
    #[inline]
    pub fn is_outermost_at(&self, at: usize) -> bool {
        self.at == at && self.depth == 1 && self.in_string == 0
    }

    /// Reads up to `limit`, or up to the end of a string that crosses it. Returns the offset after the container if it ends
    /// before.
    #[inline(always)]
    pub fn advance(&mut self, limit: usize) -> Option<usize> {
        let [opening, closing] = *(if self.is_object { b"{}" } else { b"[]" });
        'blocks: while self.at < limit {
            let mut padded = None;
            let block = block_of(&self.bytes[self.at..], &mut padded);
            let length = BLOCK_BYTES.min(limit - self.at);
            let (quotes, marks) = classify(block, |byte| (byte == opening) | (byte == closing));
            let mut marks = marks & (u64::MAX >> (BLOCK_BYTES - length));
            let in_strings = running_parity(quotes) ^ self.in_string;
            while marks != 0 {
                let at = marks.trailing_zeros() as usize;
                marks &= marks - 1;
                let byte = block[at];
                if (in_strings >> at) & 1 == 0 {
                    self.depth += usize::from(byte == opening);
                    self.depth -= usize::from(byte == closing);
                    if self.depth == 0 {
                        return Some(self.at + at + 1);
                    }
                } else if byte == b'\\' {
                    // The next quote may be escaped, so the remaining bits are not reliable.
                    self.at = scan_long_string(self.bytes, self.at + at).0;
                    self.in_string = 0;
                    continue 'blocks;
                }
            }
            self.in_string = ((in_strings >> (length - 1)) & 1).wrapping_neg();
            self.at += length;
        }
        None
    }
}

/// Whether valid JSON has white space between its tokens.
pub(crate) fn has_space_between_tokens(json: &[u8]) -> bool {
    let (mut start, mut in_string) = (0, 0);
    'blocks: while start < json.len() {
        let mut padded = None;
        let block = block_of(&json[start..], &mut padded);
        // Valid JSON has no other bytes up to the space than white space. The padding is not among them.
        let (quotes, mut marks) = classify(block, |byte| byte.wrapping_sub(1) < b' ');
        let in_strings = running_parity(quotes) ^ in_string;
        while marks != 0 {
            let at = marks.trailing_zeros() as usize;
            marks &= marks - 1;
            if (in_strings >> at) & 1 == 0 {
                return true;
            }
            if block[at] == b'\\' {
                // The next quote may be escaped, so the remaining bits are not reliable.
                (start, in_string) = (scan_long_string(json, start + at).0, 0);
                continue 'blocks;
            }
        }
        in_string = (in_strings >> (BLOCK_BYTES - 1)).wrapping_neg();
        start += BLOCK_BYTES;
    }
    false
}

/// The number of `{` and `[`, also of those in strings. JSON is never nested deeper than that.
pub(crate) fn opening_brackets(json: &[u8]) -> usize {
    // With sums that fit into a byte, the compiler uses vector instructions.
    let count = |part: &[u8]| {
        let add = |sum: u8, byte: &u8| sum.wrapping_add(u8::from(byte | 0x20 == b'{'));
        usize::from(part.iter().fold(0, add))
    };
    json.chunks(2 * BLOCK_BYTES).map(count).sum()
}

/// One bit for each quote, and one for each mark or backslash.
#[inline(always)]
fn classify(block: &[u8; BLOCK_BYTES], is_mark: impl Fn(u8) -> bool) -> (u64, u64) {
    let marks = bits_where(block, |byte| is_mark(byte) | (byte == b'\\'));
    (bits_where(block, |byte| byte == b'"'), marks)
}

/// Sets each bit if an odd number of bits up to it is set.
#[inline(always)]
fn running_parity(mut bits: u64) -> u64 {
    for shift in [1, 2, 4, 8, 16, 32] {
        bits ^= bits << shift;
    }
    bits
}
