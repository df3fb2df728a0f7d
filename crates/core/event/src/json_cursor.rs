//! Reads parts of JSON text without decoding the rest.
//!
//! The text must be valid JSON, as every payload is. For other text the results are meaningless, but nothing panics and
//! every loop ends.

use std::borrow::Cow;

/// Objects and lists are skipped in blocks of this size, with one bit for each byte.
const BLOCK_BYTES: usize = 64;

/// Up to this length, a string is read in words of eight bytes. A call of `memchr` is only faster for longer ones.
const SHORT_STRING_BYTES: usize = 64;

/// A position in JSON text.
///
/// After [`enter`](JsonCursor::enter), [`next_name`](JsonCursor::next_name) and [`next_item`](JsonCursor::next_item)
/// move to a value. The caller must then skip it with [`value`](JsonCursor::value), or enter it and read it to its end.
#[derive(Clone, Debug)]
pub(crate) struct JsonCursor<'a> {
    json: &'a str,
    at: usize,
}

impl<'a> JsonCursor<'a> {
    pub(crate) fn new(json: &'a str) -> JsonCursor<'a> {
        JsonCursor { json, at: 0 }
    }

    /// Moves into the next value if it begins with `bracket`, which is `{` or `[`.
    #[inline]
    pub(crate) fn enter(&mut self, bracket: u8) -> bool {
        self.skip_byte(bracket)
    }

    /// Moves to the value of an object's next field, and returns its name. At the end, leaves the object.
    #[inline]
    pub(crate) fn next_name(&mut self) -> Option<Cow<'a, str>> {
        self.skip_byte(b',');
        if self.peek() != Some(b'"') {
            self.skip_byte(b'}');
            return None;
        }
        let open = self.at;
        let (end, has_escapes) = scan_string(self.json.as_bytes(), open + 1);
        self.at = end;
        self.skip_byte(b':');
        let name = self.json.get(open + 1..end - 1)?;
        Some(match has_escapes {
            true => unescape(name),
            false => Cow::Borrowed(name),
        })
    }

    /// Moves to a list's next item. At the end, leaves the list and returns false.
    #[inline]
    pub(crate) fn next_item(&mut self) -> bool {
        self.skip_byte(b',');
        !self.skip_byte(b']') && self.at < self.json.len()
    }

    /// Skips the next value, and returns its text.
    #[inline]
    pub(crate) fn value(&mut self) -> &'a str {
        let bytes = self.json.as_bytes();
        let first = self.peek();
        let start = self.at;
        self.at = match first {
            None => start,
            Some(b'"') => end_of_string(bytes, start),
            Some(b'{' | b'[') => end_of_container(bytes, start).unwrap_or(bytes.len()),
            Some(_) => {
                let mut rest = bytes[start + 1..].iter();
                let length = rest.position(|byte| matches!(byte, b',' | b'}' | b']' | ..=b' '));
                length.map_or(bytes.len(), |length| start + 1 + length)
            }
        };
        self.json.get(start..self.at).unwrap_or_default()
    }

    /// The text from the position on.
    #[inline]
    pub(crate) fn rest(&self) -> &'a str {
        self.json.get(self.at..).unwrap_or_default()
    }

    /// The next byte that is not white space.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.json.as_bytes().get(self.at)? {
                ..=b' ' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline]
    fn skip_byte(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        if is_next {
            self.at += 1;
        }
        is_next
    }
}

/// The names and value texts of an object's fields; none for other values. Of fields with the same name, decoders use the
/// last.
pub(crate) fn fields_of(json: &str) -> impl Iterator<Item = (Cow<'_, str>, &str)> {
    let mut cursor = JsonCursor::new(json);
    let is_object = cursor.enter(b'{');
    std::iter::from_fn(move || Some((is_object.then(|| cursor.next_name())??, cursor.value())))
}

/// The texts of a list's items; none for other values.
pub(crate) fn items_of(json: &str) -> impl Iterator<Item = &str> {
    let mut cursor = JsonCursor::new(json);
    let is_list = cursor.enter(b'[');
    std::iter::from_fn(move || (is_list && cursor.next_item()).then(|| cursor.value()))
}

/// A name, string, number, boolean or null.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scalar<'a> {
    /// With the quotes of a name or a string.
    pub(crate) json: &'a str,
    pub(crate) is_name: bool,
}

/// The scalars at all depths of a value, in their order.
pub(crate) fn scalars_of(json: &str) -> impl Iterator<Item = Scalar<'_>> {
    let mut cursor = JsonCursor::new(json);
    std::iter::from_fn(move || {
        while matches!(cursor.peek()?, b'{' | b'}' | b'[' | b']' | b',') {
            cursor.at += 1;
        }
        let json = cursor.value();
        let is_name = cursor.skip_byte(b':');
        Some(Scalar { json, is_name })
    })
}

/// The decoded text of a JSON string with its quotes. `None` for other values.
pub(crate) fn string_of(json: &str) -> Option<Cow<'_, str>> {
    Some(unescape(json.strip_prefix('"')?.strip_suffix('"')?))
}

/// Decodes the text between the quotes of a JSON string. Text with an invalid escape sequence is returned unchanged.
pub(crate) fn unescape(escaped: &str) -> Cow<'_, str> {
    if !escaped.as_bytes().contains(&b'\\') {
        return Cow::Borrowed(escaped);
    }
    serde_json::from_str::<String>(&format!("\"{escaped}\""))
        .map_or(Cow::Borrowed(escaped), Cow::Owned)
}

/// The offset after the closing quote of the string that opens at `open`; the end of `bytes` if the
/// string is not closed.
#[inline]
pub(crate) fn end_of_string(bytes: &[u8], open: usize) -> usize {
    scan_string(bytes, open + 1).0
}

/// From an offset inside a string: the offset after its closing quote, and whether there are escape sequences on the way.
#[inline]
fn scan_string(bytes: &[u8], from: usize) -> (usize, bool) {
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
///
/// Only quotes and its own kind of brackets matter: an object cannot end inside a list, nor a list inside an object.
pub(crate) fn end_of_container(bytes: &[u8], open: usize) -> Option<usize> {
    let opening = *bytes.get(open)?;
    let closing = if opening == b'{' { b'}' } else { b']' };
    let mut depth = 1_usize;
    let mut start = open + 1;
    // All ones if the block begins inside a string.
    let mut continued = 0_u64;
    'blocks: while start < bytes.len() {
        let rest = &bytes[start..];
        let mut padded;
        let block = match rest.first_chunk() {
            Some(block) => block,
            None => {
                padded = [0; BLOCK_BYTES];
                padded[..rest.len()].copy_from_slice(rest);
                &padded
            }
        };
        let (quotes, mut marks) = classify(block, opening, closing);
        let in_strings = running_parity(quotes) ^ continued;
        while marks != 0 {
            let at = marks.trailing_zeros() as usize;
            marks &= marks - 1;
            let byte = block[at];
            if (in_strings >> at) & 1 == 0 {
                depth = depth + usize::from(byte == opening) - usize::from(byte == closing);
                if depth == 0 {
                    return Some(start + at + 1);
                }
            } else if byte == b'\\' {
                // The next quote may be escaped, so the remaining bits are not reliable.
                start = scan_long_string(bytes, start + at).0;
                continued = 0;
                continue 'blocks;
            }
        }
        continued = (in_strings >> 63).wrapping_neg();
        start += BLOCK_BYTES;
    }
    None
}

/// One bit for each quote, and one for each bracket or backslash. Written so that the compiler uses vector instructions.
#[inline]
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
#[inline]
fn bits_of(flags: &[u8; BLOCK_BYTES]) -> u64 {
    /// Moves the lowest bits of eight bytes into the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut bits = 0;
    for (at, word) in flags.as_chunks::<8>().0.iter().enumerate() {
        bits |= (u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56) << (8 * at);
    }
    bits
}

/// Sets each bit if an odd number of bits up to it is set.
#[inline]
fn running_parity(mut bits: u64) -> u64 {
    for shift in [1, 2, 4, 8, 16, 32] {
        bits ^= bits << shift;
    }
    bits
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    /// Values whose strings look like JSON and cross the borders of blocks.
    pub(crate) fn value() -> impl Strategy<Value = Value> {
        let scalar = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i32>().prop_map(Value::from),
            r#"[a{}\[\]"\\,:ü]{0,6}"#.prop_map(Value::from),
            r#"[a-z{}\]]{0,150}"?"#.prop_map(Value::from),
        ];
        scalar.prop_recursive(4, 40, 5, |value| {
            prop_oneof![
                vec(value.clone(), 0..5).prop_map(Value::from),
                btree_map(r#"[ab."}]{0,2}"#, value, 0..5).prop_map(Value::from_iter),
            ]
        })
    }

    fn decode(json: &str) -> Value {
        match json.as_bytes()[0] {
            b'{' => fields_of(json)
                .map(|(name, value)| (name, decode(value)))
                .collect(),
            b'[' => items_of(json).map(decode).collect(),
            b'"' => string_of(json).unwrap().into(),
            _ => serde_json::from_str(json).unwrap(),
        }
    }

    proptest! {
        #[test]
        fn cursor_reads_the_same_as_a_decoder(value in value()) {
            prop_assert_eq!(&decode(&format!("{value}")), &value);
            prop_assert_eq!(&decode(&format!("{value:#}")), &value);
        }

        #[test]
        fn g9_cursor_ends_on_any_text(text in r#"[\[{][a{}\[\]"\\,: ü]{0,150}"#) {
            prop_assert!(fields_of(&text).count() + items_of(&text).count() <= text.len());
        }
    }
}
