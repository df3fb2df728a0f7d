//! Escapes text from other programs and nodes for a terminal.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes all characters that a terminal would interpret instead of showing them: control characters (such as
/// escape sequences and newlines), and characters that reorder or hide text.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.chars().any(is_interpreted) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        match character {
            '\n' => shown.push_str("\\n"),
            '\r' => shown.push_str("\\r"),
            '\t' => shown.push_str("\\t"),
            character if is_interpreted(character) => {
                let _ = write!(shown, "\\u{{{:x}}}", u32::from(character));
            }
            character => shown.push(character),
        }
    }
    Cow::Owned(shown)
}

/// Whether a terminal interprets the character instead of showing it.
pub fn is_interpreted(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            // Zero-width characters, direction marks, embeddings, isolates, separators, the byte order mark, and the
            // tag block: the part of the Unicode category Cf that changes how text looks.
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
                | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_and_invisible_characters_are_escaped() {
        assert_eq!(printable("plain Zürich 東京"), "plain Zürich 東京");
        assert_eq!(
            printable("a\u{1b}]0;title\u{7}b"),
            "a\\u{1b}]0;title\\u{7}b"
        );
        assert_eq!(
            printable("one\r\ntwo\tthree\u{9b}31m"),
            "one\\r\\ntwo\\tthree\\u{9b}31m"
        );
        assert_eq!(printable("user\u{202e}txt.exe"), "user\\u{202e}txt.exe");
    }
}
