//! Splits texts into tokens, and the text that a question looks for into pieces of tokens.
//!
//! A token is a longest run of letters, digits, `-`, `_` and `.`, in lower case. So a name such as `billing-api-7`, a
//! UUID or an IP address is one token, and every part of it is found in the dictionary.

use std::borrow::Cow;
use std::ops::Range;

use tidings_encoding::{BLOCK_BYTES, bits_where};
use tidings_filter::{Needle, fold_case};

/// A number with this many digits is not indexed. Times and counters would make up most of the dictionary.
const LONG_NUMBER_DIGITS: usize = 6;

/// A part of a needle that lies within one token.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::index) struct Piece<'a> {
    pub(in crate::index) text: &'a [u8],
    /// Whether no letter or digit precedes it in the token.
    pub(in crate::index) begins_word: bool,
    /// Whether no letter or digit follows it in the token.
    pub(in crate::index) ends_word: bool,
}

/// Calls `each` with the place of each token of a text.
#[inline(always)]
pub(in crate::index) fn for_each_token(text: &str, mut each: impl FnMut(Range<usize>)) {
    let (blocks, rest) = text.as_bytes().as_chunks();
    // Its zeros end the last token.
    let mut last = [0; BLOCK_BYTES];
    last[..rest.len()].copy_from_slice(rest);
    // The start of a token that continues in the next block.
    let mut open = None;
    for (number, block) in blocks.iter().chain([&last]).enumerate() {
        let place_of = |bits: u64| number * BLOCK_BYTES + bits.trailing_zeros() as usize;
        let bits = bits_where(block, is_of_token);
        let mut borders = bits ^ (bits << 1 | u64::from(open.is_some()));
        while borders != 0 {
            let start = open.take().unwrap_or_else(|| {
                let start = place_of(borders);
                borders &= borders - 1;
                start
            });
            if borders == 0 {
                open = Some(start);
                break;
            }
            each(start..place_of(borders));
            borders &= borders - 1;
        }
    }
}

/// A token as the dictionary has it, except that ASCII letters can still be in upper case. `None` if it is left out.
pub(in crate::index) fn indexed_form(token: &str) -> Option<Cow<'_, str>> {
    match token.is_ascii() {
        true => (!is_long_number(token.as_bytes())).then_some(token.into()),
        false => Some(fold_case(token).collect()),
    }
}

/// The pieces of a needle that are in the dictionary if an event has the needle.
pub(in crate::index) fn pieces(needle: &Needle) -> Vec<Piece<'_>> {
    let text = needle.text.as_bytes();
    let mut pieces = Vec::new();
    let mut start = 0;
    for piece in text.split(|byte| !is_of_token(*byte)) {
        let end = start + piece.len();
        // In a payload, a control character is an escape sequence that ends with a letter or digit.
        let follows_escape = start > 0 && text[start - 1].is_ascii_control();
        if !may_be_in_number(piece) {
            pieces.push(Piece {
                text: piece,
                begins_word: if start == 0 {
                    needle.begins_word
                } else {
                    !follows_escape
                },
                ends_word: end < text.len() || needle.ends_word,
            });
        }
        start = end + 1;
    }
    // A long piece usually rules out the most.
    pieces.sort_by_key(|piece| std::cmp::Reverse(piece.text.len()));
    pieces
}

/// Whether a token belongs to the dictionary of codes: hexadecimal IDs, addresses and short numbers. A
/// search for an ordinary word skips them.
pub(in crate::index) fn is_code(token: &[u8]) -> bool {
    let is_of_code = |byte: &u8| byte.is_ascii_hexdigit() | matches!(byte, b'-' | b'.');
    token.iter().all(is_of_code)
}

#[inline(always)]
fn is_of_token(byte: u8) -> bool {
    let is_letter = (byte | 0x20).wrapping_sub(b'a') < 26;
    let is_digit = byte.wrapping_sub(b'0') < 10;
    is_letter | is_digit | (byte == b'-') | (byte == b'.') | (byte == b'_') | (byte >= 0x80)
}

fn is_long_number(token: &[u8]) -> bool {
    let digits = || token.iter().filter(|byte| byte.is_ascii_digit()).count();
    token.len() >= LONG_NUMBER_DIGITS && may_be_in_number(token) && digits() >= LONG_NUMBER_DIGITS
}

/// Whether the text can be a part of a number such as `-1.25`, or of the seconds of a time such as `47.123456Z`.
fn may_be_in_number(text: &[u8]) -> bool {
    fn without_digits(text: &[u8]) -> &[u8] {
        &text[text.iter().take_while(|it| it.is_ascii_digit()).count()..]
    }
    let rest = without_digits(text.strip_prefix(b"-").unwrap_or(text));
    let rest = without_digits(rest.strip_prefix(b".").unwrap_or(rest));
    matches!(rest, [] | [b'z' | b'Z'])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn tokens_equal_those_of_a_plain_split(
            text in r#"([a-zA-Z_.\-İKΣς]{0,70}|[0-9.]{0,9}Z?|[ -~]{0,9}| · ){0,12}"#,
        ) {
            let mut tokens = Vec::new();
            for_each_token(&text, |it| tokens.extend(indexed_form(&text[it])));
            let tokens: Vec<_> = tokens.iter().map(|it| it.to_ascii_lowercase()).collect();
            let folded: String = fold_case(&text).collect();
            let ends_token = |it: char| it.is_ascii() && !it.is_alphanumeric() && !"-_.".contains(it);
            let plain = folded.split(ends_token);
            let plain = plain.filter(|it| !it.is_empty() && !is_long_number(it.as_bytes()));
            prop_assert_eq!(tokens, plain.collect::<Vec<_>>());
        }
    }
}
