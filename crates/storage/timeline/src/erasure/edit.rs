//! The change of one line.

use ring::digest::{Digest, SHA256, digest};
use serde::{Deserialize, Serialize};
use tidings_encoding::Index;

/// How the text begins that stands in the place of erased bytes: `[erased:ID]`.
pub const MARKER_BEGINNING: &str = "[erased:";

/// The member that an erased event's payload gets, with the ID of its latest erasure. It comes last, because sources
/// expect their own members first. Stored in frames: never change it.
pub const ERASED_MEMBER: &str = "Erased";

/// SHA-256 of a frame's line, with its newline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineDigest(pub [u8; 32]);

/// Replaces a range of bytes.
// Stored with postcard: never change the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// Offset of the first byte to remove.
    pub start: u32,
    /// Number of bytes to remove.
    pub bytes: u32,
    /// The text in their place. It never contains a part of the event.
    pub replacement: String,
}

/// What one erasure does to one frame.
// Stored with postcard: never change the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrameErasure {
    /// The frame.
    pub index: Index,
    /// The line that the edits apply to. `apply` ignores any other line, which makes it idempotent.
    pub before: LineDigest,
    /// The line that they produce.
    pub after: LineDigest,
    /// In ascending order, without overlaps.
    pub edits: Vec<Edit>,
}

/// The body of the command that erases parts of entries. It names an entry by its `ModifyIndex`, because its key may be
/// what is erased.
// Stored with postcard: never change the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateErasure {
    /// Edits of the lines of entries, in the order in which they apply. They are those of the entries' frames.
    pub entries: Vec<FrameErasure>,
    /// The events whose reports are forgotten, because they name a node that is erased.
    pub reports: Vec<Index>,
}

impl LineDigest {
    /// The digest of a line.
    pub fn of(line: &[u8]) -> LineDigest {
        LineDigest(digest_bytes(digest(&SHA256, line)))
    }
}

/// The bytes of a SHA-256 digest.
pub(super) fn digest_bytes(digest: Digest) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest.as_ref());
    bytes
}

/// The text after the edits. `None` if they overlap, are out of order, or reach beyond its end.
pub fn apply_edits(text: &[u8], edits: &[Edit]) -> Option<Vec<u8>> {
    let (mut edited, mut copied) = (Vec::with_capacity(text.len()), 0);
    for edit in edits {
        edited.extend_from_slice(text.get(copied..edit.start as usize)?);
        edited.extend_from_slice(edit.replacement.as_bytes());
        copied = edit.start as usize + edit.bytes as usize;
    }
    edited.extend_from_slice(text.get(copied..)?);
    Some(edited)
}

impl FrameErasure {
    /// Describes these edits of a line. `None` as for [`apply_edits`].
    pub fn new(index: Index, line: &[u8], edits: Vec<Edit>) -> Option<FrameErasure> {
        Some(FrameErasure {
            index,
            before: LineDigest::of(line),
            after: LineDigest::of(&apply_edits(line, &edits)?),
            edits,
        })
    }

    /// The erased line. `None` if this is not the line before the erasure, usually because it is erased already.
    pub fn apply(&self, line: &[u8]) -> Option<Vec<u8>> {
        (LineDigest::of(line) == self.before).then(|| apply_edits(line, &self.edits))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(start: u32, bytes: u32) -> Edit {
        let replacement = "-".to_owned();
        Edit {
            start,
            bytes,
            replacement,
        }
    }

    #[test]
    fn erasure_changes_only_the_line_that_it_was_made_for() {
        let erasure = FrameErasure::new(Index(1), b"abcdef\n", vec![edit(1, 2), edit(4, 0)]);
        let erasure = erasure.unwrap();
        let erased = erasure.apply(b"abcdef\n").unwrap();
        assert_eq!(erased, b"a-d-ef\n");
        assert_eq!(LineDigest::of(&erased), erasure.after);
        assert_eq!(erasure.apply(&erased), None);
    }

    #[test]
    fn edits_that_overlap_or_exceed_the_text_are_rejected() {
        assert_eq!(apply_edits(b"abcdef", &[edit(1, 3), edit(2, 1)]), None);
        assert_eq!(apply_edits(b"abcdef", &[edit(5, 2)]), None);
    }
}
