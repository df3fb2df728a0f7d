//! Escapes text from other programs and nodes for a terminal.

use std::borrow::Cow;
use std::fmt::{Display, Write as _};

pub use tidings_agent::{is_interpreted, printable};

/// A value as text, escaped like [`printable`].
pub fn escaped(value: impl Display) -> String {
    printable(&value.to_string()).into_owned()
}

/// A text of several lines, each escaped and with this indentation.
pub fn printable_lines(text: &str, indentation: &str) -> String {
    let line = |line| format!("{indentation}{}\n", printable(line));
    text.lines().map(line).collect()
}

/// Escapes whatever a terminal would interpret in the complete output of a command, except newlines and colors. The
/// escapes are those of JSON, so JSON keeps its meaning.
///
/// Text from others in a table or a sentence must pass [`printable`] before, because a newline in it would look like a
/// row of ours.
pub fn printable_output(text: &str) -> Cow<'_, str> {
    let is_ours = |character: char| matches!(character, '\n' | '\t' | '\u{1b}');
    let mut characters = text.chars();
    if !characters.any(|character| is_interpreted(character) && !is_ours(character))
        && text.split('\u{1b}').skip(1).all(is_color)
    {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for (at, character) in text.char_indices() {
        let is_ours = match character {
            '\u{1b}' => is_color(&text[at + 1..]),
            character => is_ours(character),
        };
        if !is_interpreted(character) || is_ours {
            shown.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            // Writing to a String cannot fail.
            let _ = write!(shown, "\\u{unit:04x}");
        }
    }
    Cow::Owned(shown)
}

/// Whether the text after an escape character sets a color: `[32m`.
fn is_color(rest: &str) -> bool {
    let parameters = rest.strip_prefix('[').and_then(|rest| rest.split_once('m'));
    parameters.is_some_and(|(digits, _)| digits.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_keeps_lines_and_colors_only() {
        let plain = "a\n\u{1b}[32mb\u{1b}[0m\tc\n";
        assert_eq!(printable_output(plain), plain);
        assert_eq!(
            printable_output("{\"a\":\"\u{9b}2J\u{202e}\u{e0041}\"}\n"),
            "{\"a\":\"\\u009b2J\\u202e\\udb40\\udc41\"}\n"
        );
        assert_eq!(
            printable_output("\u{1b}[2J\u{1b}[1m"),
            "\\u001b[2J\u{1b}[1m"
        );
    }
}
