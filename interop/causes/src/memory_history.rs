//! A history in memory.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tidings_encoding::{Digest, DigestFilter, FrameView, Index, Timestamp};
use tidings_timeline::{HistoryError, HistoryRead, HistoryReadBackwards, HistoryReader};

/// All frames from the first one on.
pub struct MemoryHistory(Mutex<Frames>);

struct Frames {
    bytes: Vec<u8>,
    /// Where each line begins, and where the last one ends.
    bounds: Vec<usize>,
    /// With these, reads skip frames as those of a server do.
    digests: Vec<Digest>,
    /// When each pushed frame was recorded.
    times: Vec<Timestamp>,
}

impl MemoryHistory {
    pub fn new(lines: &[Bytes]) -> MemoryHistory {
        let mut bounds = vec![0];
        for line in lines {
            bounds.push(bounds[bounds.len() - 1] + line.len());
        }
        let (bytes, times) = (lines.concat(), Vec::new());
        MemoryHistory(Mutex::new(Frames {
            bytes,
            bounds,
            digests: lines.iter().map(|it| digest_of(it)).collect(),
            times,
        }))
    }

    pub fn push(&self, line: &[u8], time: Timestamp) {
        let frames = &mut *self.frames();
        frames.bytes.extend_from_slice(line);
        frames.bounds.push(frames.bytes.len());
        frames.digests.push(digest_of(line));
        frames.times.push(time);
    }

    fn frames(&self) -> MutexGuard<'_, Frames> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Frames {
    /// The number of frames before this one.
    fn position(&self, frame: Index) -> usize {
        (frame.get().saturating_sub(1) as usize).min(self.bounds.len() - 1)
    }

    fn lines(&self, start: usize, end: usize, want: &DigestFilter) -> Bytes {
        let wanted = (start..end).filter(|at| want.may_match(self.digests[*at]));
        let lines: Vec<_> = wanted
            .map(|at| &self.bytes[self.bounds[at]..self.bounds[at + 1]])
            .collect();
        lines.concat().into()
    }
}

fn digest_of(line: &[u8]) -> Digest {
    FrameView::parse_stored(line).map_or(Digest(u64::MAX), |it| it.digest())
}

impl HistoryReader for MemoryHistory {
    fn oldest(&self) -> Index {
        Index::FIRST
    }

    fn newest(&self) -> Index {
        Index(self.frames().bounds.len() as u64 - 1)
    }

    fn recorded_since(&self, time: Timestamp) -> Index {
        Index(self.frames().times.partition_point(|it| *it < time) as u64 + 1)
    }

    fn read(
        &self,
        from: Index,
        bytes_max: usize,
        want: &DigestFilter,
    ) -> Result<HistoryRead, HistoryError> {
        let frames = self.frames();
        let start = frames.position(from);
        let limit = frames.bounds[start].saturating_add(bytes_max.max(1));
        let end = frames.bounds.partition_point(|it| *it < limit);
        let end = end.min(frames.bounds.len() - 1);
        Ok(HistoryRead {
            bytes: frames.lines(start, end, want),
            next: from.max(Index(end as u64 + 1)),
            other_namespaces: true,
        })
    }

    fn read_backwards(
        &self,
        before: Index,
        bytes_max: usize,
        want: &DigestFilter,
    ) -> Result<HistoryReadBackwards, HistoryError> {
        let frames = self.frames();
        let (end, oldest) = (frames.position(before), self.oldest());
        let last = end.checked_sub(1).ok_or(HistoryError::Gap { oldest })?;
        let limit = frames.bounds[end].saturating_sub(bytes_max);
        let start = frames.bounds.partition_point(|it| *it < limit).min(last);
        Ok(HistoryReadBackwards {
            bytes: frames.lines(start, end, want),
            first: Index(start as u64 + 1),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_return_whole_lines_and_at_least_one() {
        let history = MemoryHistory::new(&["a\n", "bbb\n", "cc\n"].map(Bytes::from));
        let all = &DigestFilter::All;
        for (from, bytes_max, lines, next) in [
            (1, 1, "a\n", 2),
            (1, 3, "a\nbbb\n", 3),
            (2, usize::MAX, "bbb\ncc\n", 4),
            (4, 9, "", 4),
        ] {
            let read = history.read(Index(from), bytes_max, all).unwrap();
            assert_eq!((read.bytes, read.next), (lines.into(), Index(next)));
        }
        for (before, bytes_max, lines, first) in [(9, 1, "cc\n", 3), (3, 6, "a\nbbb\n", 1)] {
            let read = history.read_backwards(Index(before), bytes_max, all);
            let read = read.unwrap();
            assert_eq!((read.bytes, read.first), (lines.into(), Index(first)));
        }
        assert!(history.read_backwards(Index::FIRST, 9, all).is_err());
    }
}
