use memchr::memchr;
use regex::bytes::Regex;

/// Splits the text of a log file into messages: single lines, or lines with their continuation lines.
pub(super) struct Splitter<'a> {
    /// Longer messages are cut into pieces.
    pub(super) bytes_max: usize,
    /// Matches the first line of a message. `None`: each line is a message.
    pub(super) start: Option<&'a Regex>,
}

/// A message at the beginning of a text, or its first part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Piece {
    /// Its length without the last line feed.
    pub(super) length: usize,
    /// Where the next piece begins.
    pub(super) next: usize,
    /// Whether the next piece continues it.
    pub(super) is_cut: bool,
}

impl Splitter<'_> {
    /// The first piece of a text. `None` if it depends on what follows the text, unless `is_end` says that nothing does.
    #[inline]
    pub(super) fn first(&self, text: &[u8], is_end: bool) -> Option<Piece> {
        if text.is_empty() {
            return None;
        }
        let line_end = |from: usize| memchr(b'\n', &text[from..]).map_or(text.len(), |n| from + n);
        let mut end = line_end(0);
        if let Some(start) = self.start {
            while end <= self.bytes_max && end < text.len() {
                let next_end = line_end(end + 1);
                let line = &text[end + 1..next_end];
                let is_whole = next_end < text.len() || is_end;
                if !is_whole && line.len() <= self.bytes_max {
                    return None;
                }
                if end + 1 == text.len() || start.is_match(line) {
                    break;
                }
                end = next_end;
            }
        }
        if end == text.len() && !is_end && end <= self.bytes_max {
            return None;
        }
        let length = piece_length(&text[..end], self.bytes_max);
        let is_cut = length < end;
        let next = match is_cut {
            true => length,
            false => (end + 1).min(text.len()),
        };
        Some(Piece {
            length,
            next,
            is_cut,
        })
    }
}

/// Length of the longest prefix of a line that does not exceed the limit, nor ends within a character.
fn piece_length(line: &[u8], bytes_max: usize) -> usize {
    // The target receives each invalid byte as a character of three bytes.
    let invalid_bytes_max = (bytes_max / 3).max(1);
    if line.len() <= invalid_bytes_max {
        return line.len();
    }
    let piece = &line[..line.len().min(bytes_max)];
    match std::str::from_utf8(piece) {
        Ok(_) => piece.len(),
        Err(error) if error.error_len().is_none() && piece.len() < line.len() => {
            error.valid_up_to().max(1)
        }
        Err(_) => invalid_bytes_max,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn piece_of_line_is_short_for_the_target() {
        assert_eq!(piece_length(b"abc", 3), 3);
        assert_eq!(piece_length(b"abcd", 3), 3);
        assert_eq!(piece_length("aaü".as_bytes(), 3), 2);
        assert_eq!(piece_length("ü".as_bytes(), 1), 1);
        assert_eq!(piece_length(b"a\xffbcdefgh", 6), 2);
    }

    fn pieces(splitter: &Splitter<'_>, mut text: &str, is_end: bool) -> Vec<String> {
        let mut pieces = Vec::new();
        while let Some(piece) = splitter.first(text.as_bytes(), is_end) {
            let mark = if piece.is_cut { "…" } else { "" };
            pieces.push(format!("{}{mark}", &text[..piece.length]));
            text = &text[piece.next..];
        }
        pieces
    }

    #[test]
    fn message_waits_for_the_start_of_the_next_one() {
        let start = Regex::new("^[A-Z]").unwrap();
        let splitter = Splitter {
            bytes_max: 8,
            start: Some(&start),
        };
        let text = " x\nA\n b\n\nC\n 1234567\n d\nE\n f";
        let complete = [" x", "A\n b\n", "C\n 12345…", "67\n d"];
        assert_eq!(pieces(&splitter, text, false), complete);
        assert_eq!(pieces(&splitter, text, true)[4..], ["E\n f"]);
        assert!(pieces(&splitter, "A\n b\n", false).is_empty());
        assert_eq!(pieces(&splitter, "A\n b\n", true), ["A\n b"]);
    }
}
