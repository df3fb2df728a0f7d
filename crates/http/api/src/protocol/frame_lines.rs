//! Frames as they are stored and sent: lines of JSON that begin with the index.

/// Splits lines and removes their newlines.
pub(crate) fn split_lines(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = lines;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let end = memchr::memchr(b'\n', rest).unwrap_or(rest.len());
        let line = &rest[..end];
        rest = rest.get(end + 1..).unwrap_or_default();
        Some(line)
    })
}

/// The digits of a frame's index; `None` for a line that is not a frame.
pub(crate) fn index_digits(line: &[u8]) -> Option<&[u8]> {
    let rest = line.strip_prefix(b"{\"Index\":")?;
    let end = rest.iter().position(|byte| !byte.is_ascii_digit())?;
    (end > 0).then(|| &rest[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_and_their_index_is_parsed() {
        let lines: Vec<&[u8]> = split_lines(b"{\"Index\":47,\"Events\":[]}\n{}\nx").collect();
        assert_eq!(lines, [&b"{\"Index\":47,\"Events\":[]}"[..], b"{}", b"x"]);
        assert_eq!(index_digits(lines[0]), Some(&b"47"[..]));
        assert_eq!(index_digits(lines[1]), None);
    }
}
