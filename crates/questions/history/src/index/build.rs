//! Reads frames of the history, and builds their index.

use std::io;

use bytes::Bytes;
use thiserror::Error;
use tidings_encoding::{FrameError, Index};
use tidings_rules::Rules;
use tidings_timeline::{HistoryError, HistoryReader, Segment};

use super::builder::PartBuilder;
use super::draft::Draft;
use super::file::FileError;
use crate::background::yield_core;
use crate::lines::split_lines;
use crate::question::Order;

/// Size of a read, which takes about a millisecond to index.
const READ_BYTES: usize = 120 << 10;
const READ_FRAMES_MAX: u64 = 1_024;
/// Other threads get the core after each piece of this size, which takes about a tenth of a millisecond.
const PIECE_BYTES: u64 = 16 << 10;

#[derive(Debug, Error)]
pub(super) enum BuildError {
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error("a frame of the history is invalid")]
    Frame(#[from] FrameError),
    #[error("cannot write the file")]
    Write(#[from] io::Error),
    #[error("the new file is unusable")]
    Unusable(#[from] FileError),
    #[error("frames were erased meanwhile")]
    Erased,
    #[error("the agent stops")]
    Stopped,
}

/// Builds parts of one segment.
pub(super) struct Build<'a> {
    pub(super) history: &'a dyn HistoryReader,
    pub(super) rules: &'a Rules,
    pub(super) segment: Segment,
    /// Of the segment, before its first line is read.
    pub(super) erasure_version: u64,
    /// Called with the next frame before each read.
    pub(super) before_read: &'a mut dyn FnMut(Index) -> Result<(), BuildError>,
}

impl Build<'_> {
    /// Completes a draft that begins with the sealed segment, and returns the content of its index file.
    pub(super) fn file(mut self, mut draft: Draft) -> Result<Bytes, BuildError> {
        loop {
            self.fill(&mut draft.open)?;
            draft.close_part(self.rules);
            if draft.end() >= self.segment.end {
                return Ok(draft.into_file(self.segment, self.erasure_version)?);
            }
        }
    }

    /// Adds the segment's further frames to a part until it is full.
    pub(super) fn fill(&mut self, builder: &mut PartBuilder) -> Result<(), BuildError> {
        while builder.header().frames.end < self.segment.end && !builder.is_full() {
            let next = builder.header().frames.end;
            (self.before_read)(next)?;
            let end = self.segment.end.get().min(next.get() + READ_FRAMES_MAX);
            let wanted: Vec<Index> = (next.get()..end).map(Index).collect();
            let (lines, count) = self.history.read_stored(&wanted, READ_BYTES)?;
            if count == 0 {
                let oldest = self.history.oldest();
                return Err(HistoryError::Gap { oldest }.into());
            }
            if erasure_version_of(self.history, &self.segment) != self.erasure_version {
                return Err(BuildError::Erased);
            }
            for line in split_lines(&lines, Order::OldestFirst) {
                if builder.is_full() {
                    break;
                }
                let piece = builder.header().bytes / PIECE_BYTES;
                builder.push(line, self.rules)?;
                if builder.header().bytes / PIECE_BYTES != piece {
                    yield_core();
                }
            }
        }
        Ok(())
    }
}

/// The version of the latest erasure in a segment; 0 if it has had none.
pub(super) fn erasure_version_of(history: &dyn HistoryReader, segment: &Segment) -> u64 {
    history.erasure_version(segment.first..segment.end)
}
