//! A history in memory, with segments, that counts the frames that are read.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tidings_event::{DigestFilter, Index, Timestamp};
use tidings_timeline::{HistoryError, HistoryRead, HistoryReader, Segment};

#[derive(Default)]
pub(super) struct MemoryHistory {
    frames: Mutex<Frames>,
    read_frames: AtomicUsize,
}

#[derive(Default)]
struct Frames {
    lines: Vec<Vec<u8>>,
    /// The number of lines that retention has removed.
    removed: usize,
    /// The number of lines at the end of each retained sealed segment.
    seals: Vec<usize>,
}

impl MemoryHistory {
    /// Adds a frame. Each event is a JSON object without its index.
    pub(super) fn push(&self, events: &[String]) {
        let lines = &mut self.frames.lock().lines;
        let index = lines.len() + 1;
        let with_index = |event: &String| format!("{{\"Index\":{index},{}", &event[1..]);
        let events: Vec<String> = events.iter().map(with_index).collect();
        lines.push(format!("{{\"Index\":{index},\"Events\":[{}]}}\n", events.join(",")).into());
    }

    pub(super) fn seal(&self) {
        let mut frames = self.frames.lock();
        let end = frames.lines.len();
        frames.seals.push(end);
    }

    pub(super) fn remove_segments(&self, count: usize) {
        let mut frames = self.frames.lock();
        for _ in 0..count {
            frames.removed = frames.seals.remove(0);
        }
    }

    pub(super) fn clear(&self) {
        *self.frames.lock() = Frames::default();
    }

    pub(super) fn retained_lines(&self) -> Vec<Vec<u8>> {
        let frames = self.frames.lock();
        frames.lines[frames.removed..].to_vec()
    }

    /// The number of frames that were read since the last call.
    pub(super) fn take_read_frames(&self) -> usize {
        self.read_frames.swap(0, Ordering::Relaxed)
    }
}

impl HistoryReader for MemoryHistory {
    fn oldest(&self) -> Index {
        Index(self.frames.lock().removed as u64 + 1)
    }

    fn newest(&self) -> Index {
        Index(self.frames.lock().lines.len() as u64)
    }

    fn read(&self, from: Index, _: usize, _: &DigestFilter) -> Result<HistoryRead, HistoryError> {
        let oldest = self.oldest();
        if from < oldest {
            return Err(HistoryError::Gap { oldest });
        }
        let line = self
            .frames
            .lock()
            .lines
            .get(from.get() as usize - 1)
            .cloned();
        self.read_frames.fetch_add(1, Ordering::Relaxed);
        Ok(HistoryRead {
            next: if line.is_some() { from.next() } else { from },
            bytes: line.unwrap_or_default().into(),
            other_namespaces: true,
        })
    }

    fn read_backwards(
        &self,
        before: Index,
        bytes_max: usize,
        want: &DigestFilter,
    ) -> Result<tidings_timeline::HistoryReadBackwards, HistoryError> {
        // Reads across the borders of parts.
        let first = Index(before.get().saturating_sub(3))
            .max(self.oldest())
            .min(before.previous());
        let lines = (first.get()..before.get())
            .map(|index| Ok(self.read(Index(index), bytes_max, want)?.bytes));
        let bytes = lines
            .collect::<Result<Vec<_>, HistoryError>>()?
            .concat()
            .into();
        Ok(tidings_timeline::HistoryReadBackwards { bytes, first })
    }

    fn segments(&self) -> Vec<Segment> {
        let frames = self.frames.lock();
        let starts = [frames.removed].into_iter().chain(frames.seals.clone());
        let ends = frames.seals.iter().copied().chain([frames.lines.len()]);
        let segment = |(start, end): (usize, usize)| Segment {
            first: Index(start as u64 + 1),
            end: Index(end as u64 + 1),
            bytes: frames.lines[start..end]
                .iter()
                .map(|line| line.len() as u64)
                .sum(),
            first_time: Timestamp::default(),
            last_time: Timestamp::default(),
            is_sealed: frames.seals.contains(&end),
        };
        starts
            .zip(ends)
            .filter(|(start, end)| start < end)
            .map(segment)
            .collect()
    }
}
