//! Prints text in the formats of Serf's command.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _, Write as _};

use anyhow::bail;
use serde::Serialize;
use tidings_gossip::Name;

use crate::terminal::printable::printable;

/// Prints one or more lines. Text from other nodes can contain any bytes: they are escaped on a terminal, and
/// unchanged elsewhere.
pub fn print_line(text: impl AsRef<[u8]>) -> io::Result<()> {
    let text = text.as_ref();
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        out.write_all(printable_text(&String::from_utf8_lossy(text)).as_bytes())?;
    } else {
        out.write_all(text)?;
    }
    out.write_all(b"\n")?;
    out.flush()
}

/// Text of another node that is a part of a line, such as a name. On a terminal, newlines and tabs in it are escaped
/// too, because what follows them would look like a line or column of ours.
pub fn foreign(text: &str) -> Cow<'_, str> {
    if io::stdout().is_terminal() {
        printable(text)
    } else {
        text.into()
    }
}

/// Like [`foreign`], for text that can contain invalid UTF-8.
pub fn foreign_bytes(text: &[u8]) -> Cow<'_, [u8]> {
    if io::stdout().is_terminal() {
        let text = String::from_utf8_lossy(text);
        Cow::Owned(printable(&text).into_owned().into_bytes())
    } else {
        text.into()
    }
}

/// Text of another node that ends a line and can have several lines itself. On a terminal, they are indented, which
/// tells them from lines of ours.
pub fn foreign_lines(text: &[u8]) -> Cow<'_, [u8]> {
    if io::stdout().is_terminal() {
        let text = String::from_utf8_lossy(text);
        Cow::Owned(text.replace('\n', "\n    ").into_bytes())
    } else {
        text.into()
    }
}

/// Escapes everything that a terminal would interpret, except newlines and tabs.
fn printable_text(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for piece in text.split_inclusive(['\n', '\t']) {
        let line = piece.trim_end_matches(['\n', '\t']);
        escaped.push_str(&printable(line));
        escaped.push_str(&piece[line.len()..]);
    }
    escaped
}

/// Names and their values as text.
pub fn texts<'a>(
    pairs: impl IntoIterator<Item = (&'a Name, &'a Name)>,
) -> BTreeMap<String, String> {
    let text = |(key, value): (&Name, &Name)| (key.to_string(), value.to_string());
    pairs.into_iter().map(text).collect()
}

/// Aligns the cells of rows in columns, two spaces apart.
pub fn columns(rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = Vec::new();
    for row in rows {
        widths.resize(widths.len().max(row.len()), 0);
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |row: &Vec<String>| {
        let mut line = String::new();
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            if column + 1 == row.len() {
                line.push_str(cell);
            } else {
                let _ = write!(line, "{cell:width$}  ");
            }
        }
        line
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// A value with a text format and a JSON format.
pub trait Printable: Serialize {
    /// The value as text.
    fn text(&self) -> String;

    /// The value in the named format, without surrounding white space.
    fn in_format(&self, format: &str) -> anyhow::Result<String> {
        let text = match format {
            "text" => self.text(),
            "json" => json(self)?,
            other => bail!("Encoding error: Invalid output format {other:?}"),
        };
        Ok(text.trim().to_owned())
    }
}

/// Indented JSON with the escapes of Go's `encoding/json`, which include characters that are special in HTML.
pub fn json(value: &(impl Serialize + ?Sized)) -> serde_json::Result<String> {
    let plain = serde_json::to_string_pretty(value)?;
    let mut text = String::with_capacity(plain.len());
    for character in plain.chars() {
        // These characters only occur within strings.
        if matches!(character, '<' | '>' | '&' | '\u{2028}' | '\u{2029}') {
            let _ = write!(text, "\\u{:04x}", u32::from(character));
        } else {
            text.push(character);
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn all_columns_but_the_last_are_padded() {
        let rows = [&["a", "1", "x"][..], &["é é", "22", ""], &["b"]];
        let rows = rows.map(|row| row.iter().map(ToString::to_string).collect());
        assert_eq!(columns(&rows), "a    1   x\né é  22  \nb");
        assert_eq!(columns(&[]), "");
    }

    #[test]
    fn json_escapes_match_go() {
        let value = BTreeMap::from([("a<b>&", Some("\u{2028}\t\"")), ("c", None)]);
        assert_eq!(
            json(&value).unwrap(),
            "{\n  \"a\\u003cb\\u003e\\u0026\": \"\\u2028\\t\\\"\",\n  \"c\": null\n}"
        );
    }

    #[test]
    fn terminal_output_keeps_only_newlines_and_tabs() {
        assert_eq!(printable_text("a\tb\u{1b}[2J\nc\n"), "a\tb\\u{1b}[2J\nc\n");
    }
}
