//! Splits a byte stream into lines of limited length.

use bytes::{Bytes, BytesMut};

use crate::error::ClientError;

/// Default limit of a line's length in bytes. It protects the client's memory from a faulty peer. Frames are
/// smaller: the agent limits transactions to 4 MiB by default, and a line of its history to this value.
pub const LINE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Accepts bytes and returns complete lines without their line feed. An incomplete last line is never returned: its
/// connection broke before the agent had sent all of it.
#[derive(Debug)]
pub(crate) struct LineSplitter {
    buffer: BytesMut,
    /// Bytes of `buffer` without a line feed, so that a long line is searched only once.
    scanned: usize,
    limit: usize,
}

/// A line exceeds the limit.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineTooLong {
    pub(crate) limit: usize,
}

impl From<LineTooLong> for ClientError {
    fn from(LineTooLong { limit }: LineTooLong) -> ClientError {
        ClientError::LineTooLong { limit }
    }
}

impl LineSplitter {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            buffer: BytesMut::new(),
            scanned: 0,
            limit,
        }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete line, or `None` until more bytes arrive.
    pub(crate) fn next_line(&mut self) -> Result<Option<Bytes>, LineTooLong> {
        let Some(found) = memchr::memchr(b'\n', &self.buffer[self.scanned..]) else {
            self.scanned = self.buffer.len();
            return if self.scanned > self.limit {
                Err(LineTooLong { limit: self.limit })
            } else {
                Ok(None)
            };
        };
        let length = self.scanned + found;
        self.scanned = 0;
        if length > self.limit {
            return Err(LineTooLong { limit: self.limit });
        }
        let mut line = self.buffer.split_to(length + 1);
        line.truncate(length);
        Ok(Some(line.freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_do_not_depend_on_chunk_boundaries() {
        let text = b"{}\n\n{\"Index\":1}\nrest";
        for step in 1..=text.len() {
            let mut splitter = LineSplitter::new(64);
            let mut lines = Vec::new();
            for piece in text.chunks(step) {
                splitter.push(piece);
                while let Some(line) = splitter.next_line().unwrap() {
                    lines.push(line);
                }
            }
            assert_eq!(lines, ["{}", "", "{\"Index\":1}"]);
        }
    }

    #[test]
    fn too_long_line_is_an_error() {
        let mut splitter = LineSplitter::new(8);
        splitter.push(b"12345678");
        assert_eq!(splitter.next_line(), Ok(None));
        splitter.push(b"9");
        assert_eq!(splitter.next_line(), Err(LineTooLong { limit: 8 }));

        let mut whole = LineSplitter::new(8);
        whole.push(b"123456789\n");
        assert_eq!(whole.next_line(), Err(LineTooLong { limit: 8 }));
    }
}
