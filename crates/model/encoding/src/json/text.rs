//! Writes text into a frame's line: as an escaped string, or as minified JSON.

use crate::EventError;
use crate::json::skip::{end_of_string, has_space_between_tokens, opening_brackets};

/// Appends `text` as a JSON string with its quotes.
///
/// Escapes only what JSON requires, and always in the same way, so that equal texts are equal bytes:
/// filters compare bytes without unescaping.
pub fn push_json_string(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    push_escaped(text, out);
    out.push(b'"');
}

/// Appends `text` escaped, without quotes.
pub(crate) fn push_escaped(text: &str, out: &mut Vec<u8>) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    let bytes = text.as_bytes();
    if is_plain(text) {
        out.extend_from_slice(bytes);
        return;
    }
    let mut plain_from = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        if byte >= 0x20 && byte != b'"' && byte != b'\\' {
            continue;
        }
        out.extend_from_slice(&bytes[plain_from..at]);
        plain_from = at + 1;
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0x08 => out.extend_from_slice(b"\\b"),
            0x0c => out.extend_from_slice(b"\\f"),
            _ => out.extend_from_slice(&[
                b'\\',
                b'u',
                b'0',
                b'0',
                HEX[usize::from(byte >> 4)],
                HEX[usize::from(byte & 15)],
            ]),
        }
    }
    out.extend_from_slice(&bytes[plain_from..]);
}

/// Whether the text needs no escaping. Checks every byte without branches, which for names and keys is
/// faster than stopping early.
#[inline]
pub fn is_plain(text: &str) -> bool {
    let special = text.bytes().fold(false, |special, byte| {
        special | (byte < 0x20) | (byte == b'"') | (byte == b'\\')
    });
    !special
}

/// `text` escaped, without quotes.
pub fn escaped(text: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    push_escaped(text, &mut out);
    out
}

/// The inverse of [`escaped`].
pub fn unescaped(escaped: &[u8]) -> String {
    serde_json::from_slice(&[b"\"", escaped, b"\""].concat()).unwrap_or_default()
}

/// Whether valid JSON may have escape sequences that [`push_json_string`] does not write.
#[inline]
pub fn may_have_optional_escapes(json: &[u8]) -> bool {
    memchr::memchr_iter(b'\\', json).any(|at| matches!(json.get(at + 1), Some(b'u' | b'/')))
}

/// Whether valid JSON may contain `canonical`, which is escaped as by [`push_json_string`], with other escape sequences.
pub fn may_escape_differently(json: &[u8], canonical: &[u8]) -> bool {
    memchr::memchr_iter(b'\\', json).any(|at| match json[at + 1..] {
        [b'/', ..] => canonical.contains(&b'/'),
        [b'u', b'0', b'0', high @ b'0'..=b'7', low, ..] => {
            let low = char::from(low).to_digit(16).unwrap_or_default() as u8;
            canonical.contains(&((high - b'0') * 16 + low)) || canonical.contains(&b'\\')
        }
        [b'u', ..] => !canonical.is_ascii(),
        _ => false,
    })
}

/// Valid JSON with only those escape sequences that [`push_json_string`] writes: `"\u00fc\/"` becomes `"ü/"`.
pub fn without_optional_escapes(json: &str) -> Vec<u8> {
    let bytes = json.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let (mut copied, mut at) = (0, 0);
    while let Some(found) = memchr::memchr(b'\\', bytes.get(at..).unwrap_or_default()) {
        at += found;
        let length = match &bytes[at + 1..] {
            [b'/', ..] => 1,
            // Two surrogates are one character.
            [
                b'u',
                b'd' | b'D',
                b'8'..=b'9' | b'a'..=b'b' | b'A'..=b'B',
                _,
                _,
                b'\\',
                b'u',
                ..,
            ] => 11,
            [b'u', ..] => 5,
            _ => {
                at += 2;
                continue;
            }
        };
        let end = at + 1 + length;
        let escape = json.get(at..end).unwrap_or_default();
        // Half of a surrogate pair stays as it is.
        if let Ok(text) = serde_json::from_str::<String>(&format!("\"{escape}\"")) {
            out.extend_from_slice(&bytes[copied..at]);
            push_escaped(&text, &mut out);
            copied = end;
        }
        at = end;
    }
    out.extend_from_slice(bytes.get(copied..).unwrap_or_default());
    out
}

/// Appends valid JSON without the white space between its tokens; all other bytes stay unchanged.
///
/// # Errors
/// [`EventError::PayloadDepth`] when arrays and objects are nested deeper than `depth_max`; `out`
/// then ends with part of the text.
pub fn push_minified(json: &str, depth_max: usize, out: &mut Vec<u8>) -> Result<(), EventError> {
    let bytes = json.as_bytes();
    // Most payloads are small and already minified.
    if opening_brackets(bytes) <= depth_max && !has_space_between_tokens(bytes) {
        out.extend_from_slice(bytes);
        return Ok(());
    }
    minify_tokens(bytes, depth_max, out)
}

/// As [`push_minified`], token by token.
fn minify_tokens(bytes: &[u8], depth_max: usize, out: &mut Vec<u8>) -> Result<(), EventError> {
    let mut depth = 0_usize;
    let mut keep_from = 0;
    let mut at = 0;
    while at < bytes.len() {
        match bytes[at] {
            b'"' => at = end_of_string(bytes, at),
            b'{' | b'[' => {
                depth += 1;
                if depth > depth_max {
                    return Err(EventError::PayloadDepth { limit: depth_max });
                }
                at += 1;
            }
            b'}' | b']' => {
                depth = depth.saturating_sub(1);
                at += 1;
            }
            b' ' | b'\n' | b'\r' | b'\t' => {
                out.extend_from_slice(&bytes[keep_from..at]);
                at += 1;
                keep_from = at;
            }
            _ => at += 1,
        }
    }
    out.extend_from_slice(&bytes[keep_from..]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn minifying_keeps_strings_and_numbers() {
        let mut out = Vec::new();
        push_minified(
            " { \"a b\" : [ 1.0 , 1e+21, \"x \\\" y\" ] }\n",
            8,
            &mut out,
        )
        .unwrap();
        assert_eq!(out, br#"{"a b":[1.0,1e+21,"x \" y"]}"#);
    }

    #[test]
    fn json_deeper_than_the_limit_is_rejected() {
        let nested = |n: usize| "[".repeat(n) + &"]".repeat(n);
        assert!(push_minified(&nested(8), 8, &mut Vec::new()).is_ok());
        assert!(push_minified(&nested(9), 8, &mut Vec::new()).is_err());
    }

    #[test]
    fn only_necessary_escapes_stay() {
        for (json, expected) in [
            (r#"{"a\/b":"\u00fc\u0022\u0041"}"#, r#"{"a/b":"ü\"A"}"#),
            (
                r#"["\\u0041\n\u000a","\uD83D\uDE00"]"#,
                r#"["\\u0041\n\n","😀"]"#,
            ),
            (
                r#"["\ud83d","\ud83d\u0041"]"#,
                r#"["\ud83d","\ud83d\u0041"]"#,
            ),
        ] {
            let found = without_optional_escapes(json);
            assert_eq!(String::from_utf8(found).unwrap(), expected);
        }
    }

    /// Valid JSON, whose strings have brackets, spaces and escapes at any place of a block.
    fn json() -> impl Strategy<Value = String> {
        let text = r#"[a {\[\]"\\ü]{0,6}|[a {\[]{0,80}"#;
        let leaf = text.prop_map(|text| serde_json::to_string(&text).unwrap());
        leaf.prop_recursive(5, 30, 4, |inner| {
            let space = prop_oneof![12 => Just(String::new()), 1 => "[ \n\r\t]"];
            (prop::collection::vec(inner, 0..4), space, any::<bool>()).prop_map(
                |(items, space, is_object)| match is_object {
                    true => format!(r#"{{"k":{space}[{}]}}"#, items.join(",")),
                    false => format!("[{}{space}]", items.join(",")),
                },
            )
        })
    }

    proptest! {
        #[test]
        fn minifying_in_blocks_equals_minifying_by_tokens(json in json(), depth_max in prop_oneof![0..8_usize, Just(1_000)]) {
            let (mut fast, mut plain) = (Vec::new(), Vec::new());
            let is_ok = minify_tokens(json.as_bytes(), depth_max, &mut plain).is_ok();
            prop_assert_eq!(push_minified(&json, depth_max, &mut fast).is_ok(), is_ok);
            prop_assert_eq!(&fast, &plain);
            if is_ok {
                prop_assert_eq!(has_space_between_tokens(json.as_bytes()), plain.len() < json.len());
            }
        }

        #[test]
        fn strings_are_escaped_like_serde_json_does(text in any::<String>()) {
            let mut ours = Vec::new();
            push_json_string(&text, &mut ours);
            prop_assert_eq!(&ours, &serde_json::to_vec(&text).unwrap());
            prop_assert_eq!(end_of_string(&ours, 0), ours.len());
        }
    }
}
