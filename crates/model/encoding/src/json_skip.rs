//! Finds the ends of JSON strings, objects and lists, many bytes at a time.

/// Objects and lists are skipped in blocks of this size, with one bit for each byte.
const BLOCK_BYTES: usize = 64;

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
            let rest = &self.bytes[self.at..];
            let mut padded;
            let block = match rest.first_chunk() {
                Some(block) => block,
                None => {
                    padded = [0; BLOCK_BYTES];
                    padded[..rest.len()].copy_from_slice(rest);
                    &padded
                }
            };
            let length = BLOCK_BYTES.min(limit - self.at);
            let (quotes, marks) = classify(block, opening, closing);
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

/// One bit for each quote, and one for each bracket or backslash. Written so that the compiler uses vector instructions.
#[inline(always)]
fn classify(block: &[u8; BLOCK_BYTES], opening: u8, closing: u8) -> (u64, u64) {
    let (mut quotes, mut marks) = ([0; BLOCK_BYTES], [0; BLOCK_BYTES]);
    // In tests, which are not optimised, an iterator would take several times as long.
    let mut at = 0;
    while at < BLOCK_BYTES {
        let byte = block[at];
        quotes[at] = (byte == b'"') as u8;
        marks[at] = ((byte == opening) | (byte == closing) | (byte == b'\\')) as u8;
        at += 1;
    }
    (bits_of(&quotes), bits_of(&marks))
}

/// Packs bytes that are 0 or 1 into bits.
#[inline(always)]
pub fn bits_of(flags: &[u8; BLOCK_BYTES]) -> u64 {
    /// Moves the lowest bits of eight bytes into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut bits = 0;
    for (at, word) in flags.as_chunks::<8>().0.iter().enumerate() {
        bits |= (u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56) << (8 * at);
    }
    bits
}

/// Sets each bit if an odd number of bits up to it is set.
#[inline(always)]
fn running_parity(mut bits: u64) -> u64 {
    for shift in [1, 2, 4, 8, 16, 32] {
        bits ^= bits << shift;
    }
    bits
}
