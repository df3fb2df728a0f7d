//! Valid JSON that common parsers reject. One such value would end every client that reads the timeline:
//! it cannot skip the frame, and gets it again after each reconnect.
//!
//! | value | rejected by |
//! | --- | --- |
//! | a number beyond the range of a 64-bit float, such as `1e999` | Go, serde |
//! | a number with thousands of digits | Python (4,300), Jackson (1,000) |
//! | half of a surrogate pair, such as `"\ud800"` | serde, and Python when it prints the text |
//!
//! New payloads with such values are rejected. Earlier versions accepted them, so the broker replaces these
//! values in the frames that it sends; the stored frames do not change.

use std::ops::Range;

use super::blocks::{BLOCK_BYTES, bits_where, block_of};
use crate::EventError;
use crate::error::beginning;

/// Maximum length of a number in a payload, in characters.
pub const NUMBER_BYTES_MAX: usize = 1_000;

/// Checks that common parsers can read `json`, which must be valid JSON.
///
/// # Errors
/// [`EventError::PayloadNumber`] and [`EventError::PayloadSurrogate`].
pub fn check_readable(json: &str) -> Result<(), EventError> {
    if !may_be_unreadable(json.as_bytes()) {
        return Ok(());
    }
    let Some(found) = Search::new(json.as_bytes()).next() else {
        return Ok(());
    };
    let beginning = beginning(json.get(found.range).unwrap_or_default());
    Err(match found.is_number {
        true => EventError::PayloadNumber { beginning },
        false => EventError::PayloadSurrogate { escape: beginning },
    })
}

/// Replaces the values in valid JSON that common parsers reject: a number by the same digits as a string,
/// half of a surrogate pair by U+FFFD. `None` if there are no such values.
pub fn make_readable(json: &[u8]) -> Option<Vec<u8>> {
    if !may_be_unreadable(json) {
        return None;
    }
    let mut search = Search::new(json).peekable();
    search.peek()?;
    let mut out = Vec::with_capacity(json.len() + 64);
    let mut copied = 0;
    for Unreadable { range, is_number } in search {
        out.extend_from_slice(&json[copied..range.start]);
        copied = range.end;
        match is_number {
            true => out.extend_from_slice(&[b"\"", &json[range], b"\""].concat()),
            false => out.extend_from_slice(b"\\ufffd"),
        }
    }
    out.extend_from_slice(&json[copied..]);
    Some(out)
}

/// Whether a closer look is necessary. Fast, because every frame is checked.
fn may_be_unreadable(json: &[u8]) -> bool {
    // The blocks overlap, so that one of them has the first five bytes of each exponent.
    const STEP: usize = BLOCK_BYTES - 4;
    let has_odd_number = (0..json.len()).step_by(STEP).any(|start| {
        let mut padded = None;
        let block = block_of(&json[start..], &mut padded);
        let digits = bits_where(block, |byte| byte.wrapping_sub(b'0') < 10);
        let letters = bits_where(block, |byte| byte | 0x20 == b'e');
        // The third byte is a digit or a sign.
        let mut exponents = digits & letters >> 1 & digits >> 3 & digits >> 4;
        while exponents != 0 {
            if is_long_exponent(&json[start + exponents.trailing_zeros() as usize..]) {
                return true;
            }
            exponents &= exponents - 1;
        }
        // Without such an exponent, a number beyond the largest float has 200 digits before its point, and a number that
        // is too long has more on one side of it. Those fill a block.
        digits == u64::MAX
    });
    has_odd_number || memchr::memchr_iter(b'\\', json).any(|at| surrogate(&json[at..]).is_some())
}

/// Whether a digit and an exponent of three or more digits begin here, and end a value. In UUIDs and hexadecimal
/// digests, which most payloads have, a letter, a hyphen or a quote follows them.
fn is_long_exponent(rest: &[u8]) -> bool {
    let ([b'0'..=b'9', b'e' | b'E', b'+' | b'-', rest @ ..]
    | [b'0'..=b'9', b'e' | b'E', rest @ ..]) = rest
    else {
        return false;
    };
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    digits >= 3 && matches!(rest.get(digits), None | Some(b',' | b'}' | b']' | ..=b' '))
}

fn is_of_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')
}

/// A value that common parsers reject: a number, or the escape sequence of half of a surrogate pair.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Unreadable {
    range: Range<usize>,
    is_number: bool,
}

/// Finds all values that common parsers reject.
struct Search<'a> {
    json: &'a [u8],
    at: usize,
    in_string: bool,
}

impl Search<'_> {
    fn new(json: &[u8]) -> Search<'_> {
        Search {
            json,
            at: 0,
            in_string: false,
        }
    }

    /// Continues after `bytes` bytes, and returns their range.
    fn skip(&mut self, bytes: usize) -> Range<usize> {
        let start = self.at;
        self.at += bytes;
        start..self.at
    }

    /// Searches the string at the current position up to its end.
    fn next_in_string(&mut self) -> Option<Unreadable> {
        while let Some(rest) = self.json.get(self.at..)
            && let Some(found) = memchr::memchr2(b'"', b'\\', rest)
        {
            self.at += found;
            let rest = &rest[found..];
            if rest[0] == b'"' {
                self.skip(1);
                self.in_string = false;
                return None;
            }
            let following = surrogate(rest.get(6..).unwrap_or_default());
            match (surrogate(rest), following) {
                (None, _) => self.skip(2),
                (Some(Surrogate::High), Some(Surrogate::Low)) => self.skip(12),
                (Some(_), _) => {
                    return Some(Unreadable {
                        range: self.skip(6),
                        is_number: false,
                    });
                }
            };
        }
        self.at = self.json.len();
        None
    }
}

impl Iterator for Search<'_> {
    type Item = Unreadable;

    fn next(&mut self) -> Option<Unreadable> {
        while self.at < self.json.len() {
            if self.in_string {
                match self.next_in_string() {
                    None => continue,
                    found => return found,
                }
            }
            match self.json[self.at] {
                b'-' | b'0'..=b'9' => {
                    let rest = self.json[self.at..].iter();
                    let bytes = rest.take_while(|&&byte| is_of_number(byte)).count();
                    let range = self.skip(bytes);
                    if !is_readable_number(&self.json[range.clone()]) {
                        return Some(Unreadable {
                            range,
                            is_number: true,
                        });
                    }
                }
                byte => {
                    self.in_string = byte == b'"';
                    self.skip(1);
                }
            }
        }
        None
    }
}

fn is_readable_number(number: &[u8]) -> bool {
    if number.len() > NUMBER_BYTES_MAX {
        return false;
    }
    let number = std::str::from_utf8(number).ok();
    let number = number.and_then(|number| number.parse::<f64>().ok());
    // Other texts are not valid JSON, which is not for this function to judge.
    number.is_none_or(f64::is_finite)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Surrogate {
    High,
    Low,
}

/// The surrogate whose escape sequence, such as `\ud83d`, begins here.
fn surrogate(rest: &[u8]) -> Option<Surrogate> {
    match rest {
        [b'\\', b'u', b'd' | b'D', digit, _, _, ..] => match digit {
            b'8' | b'9' | b'a' | b'b' | b'A' | b'B' => Some(Surrogate::High),
            b'c'..=b'f' | b'C'..=b'F' => Some(Surrogate::Low),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn mended(json: &str) -> String {
        let mended = make_readable(json.as_bytes());
        assert_eq!(mended.is_some(), check_readable(json).is_err(), "{json}");
        mended.map_or_else(|| json.to_owned(), |json| String::from_utf8(json).unwrap())
    }

    #[test]
    fn only_unreadable_values_are_replaced() {
        let digits = |count| "9".repeat(count);
        for (value, readable) in [
            ("1e308", "1e308"),
            ("-1.5E-999999", "-1.5E-999999"),
            (&digits(308), &digits(308)),
            ("1e309", "\"1e309\""),
            ("-1E+999999", "\"-1E+999999\""),
            (&digits(309), &format!("\"{}\"", digits(309))),
            (
                &format!("{}e99", digits(290)),
                &format!("\"{}e99\"", digits(290)),
            ),
            (&format!("0.{}", digits(998)), &format!("0.{}", digits(998))),
            (
                &format!("0.{}", digits(999)),
                &format!("\"0.{}\"", digits(999)),
            ),
            (r#""\ud83d\ude00""#, r#""\ud83d\ude00""#),
            (r#""a\ud83d""#, r#""a\ufffd""#),
            (r#""\uDE00\uD83D\\""#, r#""\ufffd\ufffd\\""#),
            (r#""\ud83d\ud83d\ude00""#, r#""\ufffd\ud83d\ude00""#),
            (r#""\\ud83d 1e999 \"1e999""#, r#""\\ud83d 1e999 \"1e999""#),
        ] {
            let json = |value: &str| format!("{{\"a\":[{value},1],\"b\":{value}}}");
            assert_eq!(mended(&json(value)), json(readable));
            serde_json::from_str::<Value>(&json(readable)).unwrap();
        }
    }

    #[test]
    fn long_number_is_found_at_any_place() {
        for at in 0..=BLOCK_BYTES {
            let json = format!("{{\"{}\":{}}}", "x".repeat(at), "9".repeat(309));
            assert!(check_readable(&json).is_err(), "{at}");
        }
    }

    #[test]
    fn large_exponent_is_found_at_any_place() {
        for (at, number) in (0..=100).flat_map(|at| ["1e999", "1E+999"].map(|it| (at, it))) {
            let json = format!("{{\"{}\":{number}}}", "e".repeat(at));
            assert!(check_readable(&json).is_err(), "{at} {number}");
            let json = format!("[{number},\"{}\"]", "e".repeat(at));
            assert!(check_readable(&json).is_err(), "{at} {number}");
        }
    }

    #[test]
    fn hexadecimal_texts_need_no_closer_look() {
        let json = r#"{"uid":"0b7e3105-2c4d-4e80-8f55-000000001e999","digest":"91e234af"}"#;
        assert!(!may_be_unreadable(json.as_bytes()));
    }

    proptest! {
        #[test]
        fn quick_check_misses_nothing_that_the_search_finds(
            values in proptest::collection::vec(r#"[ \n]?([1-9]([eE][+-]?[0-9]{1,4})?|"[0-9e, ]{0,40}")[ \t\r]?"#, 1..5),
        ) {
            let (list, object) = (values.join(","), values.join(",\"a\":"));
            for json in [format!("[{list}]"), format!("{{\"a\":{object}}}"), values[0].clone()] {
                let is_found = Search::new(json.as_bytes()).next().is_some();
                prop_assert_eq!(check_readable(&json).is_err(), is_found, "{}", json);
            }
        }

        /// Whatever serde accepts stays as it is, and it accepts everything else afterwards.
        #[test]
        fn mended_json_is_readable(
            texts in proptest::collection::vec("(\\\\u[dD][89a-fA-F0][0-9a-f]{2}|\\\\\\\\|\\\\\"|[a-z1e])*", 0..4),
            numbers in proptest::collection::vec("-?[1-9][0-9]{0,20}(\\.[0-9]{1,9})?([eE][+-]?[0-9]{1,4})?", 0..4),
        ) {
            let texts = texts.iter().map(|text| format!("\"{text}\""));
            let json = format!("[{}]", texts.chain(numbers).collect::<Vec<_>>().join(","));
            let is_readable = serde_json::from_str::<Value>(&json).is_ok();
            prop_assert_eq!(check_readable(&json).is_ok(), is_readable, "{}", json);
            serde_json::from_str::<Value>(&mended(&json)).unwrap();
        }
    }
}
