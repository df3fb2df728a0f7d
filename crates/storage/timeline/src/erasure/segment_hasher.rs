//! The two digests of a segment.

use std::sync::Arc;

use ring::digest::{Context, SHA256};
use tidings_encoding::{DigestFilter, Index};
use tidings_platform::Priority;

use super::edit::{LineDigest, digest_bytes};
use super::records::{ErasedSegment, Erasures, SegmentEdits};
use crate::history_reader::{HistoryError, HistoryReader};
use crate::state::StateView;

/// Stands for an erased frame whose line is not the recorded one. No known line has this digest.
const UNEXPECTED_LINE: LineDigest = LineDigest([0; 32]);

/// Computes both digests of a segment step by step.
///
/// They are those of the original segment only if it has had no erasure. Otherwise the state has them:
/// [`Erasures::recorded_segment`].
#[derive(Clone)]
pub struct SegmentHasher {
    first: Index,
    next: Index,
    last: Index,
    edits: Arc<SegmentEdits>,
    priority: Priority,
    lines: Context,
    frames: Context,
}

impl SegmentHasher {
    /// Begins with the frame `first`, and ends with `last`.
    pub fn new(first: Index, last: Index) -> SegmentHasher {
        SegmentHasher::with_edits(first, last, SegmentEdits::default())
    }

    /// As [`new`](SegmentHasher::new), but in `frames_digest` an erased frame counts with the digest of its original
    /// line. So that digest is the original one exactly if these erasures are the only changes.
    ///
    /// This applies only to a whole segment. The original digest of fewer lines would let a reader of only those test
    /// guesses of the erased text.
    pub fn in_state(state: &StateView, first: Index, last: Index) -> SegmentHasher {
        let erasures = Erasures::of(state);
        let segment = erasures.recorded_segment(first, last);
        let edits = segment.map(|segment| erasures.edits(&segment));
        SegmentHasher::with_edits(first, last, edits.unwrap_or_default())
    }

    fn with_edits(first: Index, last: Index, edits: SegmentEdits) -> SegmentHasher {
        SegmentHasher {
            first,
            next: first,
            last,
            edits: Arc::new(edits),
            priority: Priority::Normal,
            lines: Context::new(&SHA256),
            frames: Context::new(&SHA256),
        }
    }

    /// Sets the priority with which [`read`](SegmentHasher::read) computes.
    #[must_use]
    pub fn with_priority(self, priority: Priority) -> SegmentHasher {
        SegmentHasher { priority, ..self }
    }

    /// Adds whole lines, which continue the previous ones. Ignores those after the last frame.
    pub fn push(&mut self, lines: &[u8]) {
        let mut start = 0;
        for newline in memchr::memchr_iter(b'\n', lines) {
            if self.next > self.last {
                break;
            }
            let present = LineDigest::of(&lines[start..=newline]);
            let counted = match self.edits.digests(self.next) {
                None => present,
                Some((before, after)) if after == present => before,
                Some(_) => UNEXPECTED_LINE,
            };
            self.frames.update(&counted.0);
            (start, self.next) = (newline + 1, self.next.next());
        }
        self.lines.update(&lines[..start]);
    }

    /// The digests, once the last frame was added.
    pub fn result(&self) -> Option<ErasedSegment> {
        (self.next > self.last).then(|| ErasedSegment {
            first: self.first,
            last: self.last,
            lines_digest: digest_bytes(self.lines.clone().finish()),
            frames_digest: digest_bytes(self.frames.clone().finish()),
        })
    }

    /// Reads about `bytes_max` further bytes, and returns the [`result`](SegmentHasher::result). Blocks.
    ///
    /// # Errors
    /// As [`HistoryReader::read`]; [`HistoryError::Gap`] also if the history ends before the last frame.
    pub fn read(
        &mut self,
        history: &dyn HistoryReader,
        bytes_max: usize,
    ) -> Result<Option<ErasedSegment>, HistoryError> {
        let from = self.next;
        if from <= self.last {
            let lines = history.read(from, bytes_max, &DigestFilter::All)?.bytes;
            let before = self.clone();
            *self = self.priority.compute(lines.len(), move || {
                let mut after = before.clone();
                after.push(&lines);
                after
            });
            if self.next == from {
                let oldest = history.oldest();
                return Err(HistoryError::Gap { oldest });
            }
        }
        Ok(self.result())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Edit, ErasureId, FrameErasure};
    use sha2::{Digest as _, Sha256};

    fn hash(parts: &[&str], edits: &SegmentEdits) -> ErasedSegment {
        let mut hasher = SegmentHasher::with_edits(Index(4), Index(6), edits.clone());
        for part in parts {
            assert_eq!(hasher.result(), None);
            hasher.push(part.as_bytes());
        }
        hasher.result().unwrap()
    }

    /// Heads depend on these values: they must never change.
    #[test]
    fn digests_are_those_of_the_lines_and_of_their_digests() {
        let found = hash(&["a\n", "b\nc\nlater\n"], &SegmentEdits::default());
        assert_eq!(found.lines_digest[..], Sha256::digest("a\nb\nc\n")[..]);
        let digests = ["a\n", "b\n", "c\n"].map(Sha256::digest).concat();
        assert_eq!(found.frames_digest[..], Sha256::digest(digests)[..]);
    }

    #[test]
    fn frames_digest_stays_the_same_only_with_exactly_the_recorded_erasure() {
        let mut edits = SegmentEdits::default();
        let original = hash(&["a\nb\nc\n"], &edits).frames_digest;
        let edit = Edit {
            start: 0,
            bytes: 1,
            replacement: "-".to_owned(),
        };
        let erasure = FrameErasure::new(Index(5), b"b\n", vec![edit]).unwrap();
        edits.frames.insert(Index(5), vec![(ErasureId(9), erasure)]);
        let is_same = |lines| hash(&[lines], &edits).frames_digest == original;
        let lines = ["a\n-\nc\n", "a\nb\nc\n", "a\nx\nc\n", "a\n-\nx\n"];
        assert_eq!(lines.map(is_same), [true, false, false, false]);
    }
}
