//! The thread that writes the Raft log, with group commit.
//!
//! ```text
//! append ─▶ queue ─▶ take all ─▶ write (one call) ─▶ fdatasync ─▶ call all `done` in order
//!                       ▲                                                    │
//!                       └──────── appends made meanwhile form the next batch ┘
//! ```
//!
//! The first failed write or sync poisons the log. After a failed `fsync` the kernel may have
//! dropped the dirty pages and may report success the next time, so the flusher does not retry:
//! callers get the error, and the next start finds out what is on disk.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidings_platform::Instant;
use tidings_platform::fs::{self, File, FileExt as _};
use tracing::{debug, error};

use super::RaftLogConfig;
use super::block_writer::BlockWriter;
use super::compression::Compressor;
use super::preallocation::{ExtendResult, FIRST_FILL_BYTES, Preallocator, fill};
use super::record::{LogId, LogRecord, SEGMENT_HEADER_BYTES, encode_segment_header};
use super::recovery::Segment;
use super::shared::{AppendCallback, Op, Shared, Update};
use crate::checked_file::{self, Kind};
use crate::disk::{self, BLOCK_BYTES};
use crate::error::StoreError;
use crate::layout::DiskName;

/// A payload part up to this size is copied next to its header: cheaper than a slice of its own.
const COPY_BYTES_MAX: usize = 1024;

/// Writes the log. It is locked by the flusher thread while it works, or by a caller that appends a
/// little to an idle log and so avoids two thread switches.
pub(crate) struct Flusher {
    shared: Arc<Shared>,
    dir: PathBuf,
    config: RaftLogConfig,
    preallocator: Preallocator,
    active: Option<ActiveSegment>,
    /// The generation of the next segment: higher than in any file of this log.
    next_generation: u32,
    /// A copy of the shared value, because each record needs it.
    retired_before: u32,
    /// `None` while records are not compressed.
    compressor: Option<Compressor>,
}

/// The segment that is being written.
struct ActiveSegment {
    file: Arc<File>,
    path: PathBuf,
    first: u64,
    generation: u32,
    /// Where the next record is written; everything before it is on disk.
    end: u64,
    /// End of the preallocated blocks, which were written or reserved before. A multiple of the block
    /// size if there is a block writer.
    filled: u64,
    /// Writes with direct I/O; `None` where that is not possible.
    blocks: Option<BlockWriter>,
}

/// Encoded records for one segment that are not written yet.
#[derive(Default)]
struct StagedRecords {
    /// Headers and small payload parts.
    copied: Vec<u8>,
    pieces: Vec<Piece>,
    offsets: Vec<u32>,
    bytes: u64,
}

enum Piece {
    /// A range of `copied`.
    Copied(Range<usize>),
    /// A payload part, shared.
    Shared(Bytes),
}

/// The flusher thread: writes whatever is queued, until the log is closed and its queue is empty.
pub(crate) fn run(flusher: &Mutex<Flusher>, shared: Arc<Shared>) {
    let ended = FlusherEndGuard(shared);
    while ended.0.wait_for_ops() {
        flusher.lock().work();
    }
}

/// Operations that were taken from the queue and are not answered yet.
///
/// If some are left when this is dropped, the flusher has panicked. Then it is unknown what is on
/// disk, and the callers get an error instead of waiting for an answer.
struct TakenOps {
    shared: Arc<Shared>,
    ops: VecDeque<Op>,
    /// Appends that are written and synced together.
    group: VecDeque<(Vec<Arc<LogRecord>>, AppendCallback)>,
}

impl Drop for TakenOps {
    fn drop(&mut self) {
        let ops = self.ops.drain(..).filter_map(|op| match op {
            Op::Append { done, .. } => Some(done),
            // Dropping the sender wakes the caller.
            Op::Truncate { .. } | Op::Retire { .. } | Op::Purge { .. } => None,
        });
        let group = self.group.drain(..).map(|(_, done)| done);
        for done in group.chain(ops) {
            self.shared.set_poison("the flusher panicked".to_owned());
            done(Err(io::Error::other(
                "the flusher of the raft log panicked",
            )));
        }
    }
}

/// Reports the end of the flusher thread, even after a panic, so that no caller waits for it.
struct FlusherEndGuard(Arc<Shared>);

impl Drop for FlusherEndGuard {
    fn drop(&mut self) {
        self.0.flusher_ended();
    }
}

impl Flusher {
    pub(crate) fn new(
        shared: Arc<Shared>,
        dir: PathBuf,
        config: RaftLogConfig,
        preallocator: Preallocator,
        spares_generation: u32,
    ) -> Result<Self, StoreError> {
        let (active, next_generation) = {
            let state = shared.state.lock();
            let generation = state
                .segments
                .iter()
                .map(|segment| segment.generation)
                .max()
                .unwrap_or_default();
            (
                state
                    .segments
                    .back()
                    .map(|segment| ActiveSegment::reopen(segment, whole_blocks(&config)))
                    .transpose()?,
                generation.max(spares_generation).saturating_add(1),
            )
        };
        Ok(Self {
            shared,
            dir,
            config,
            preallocator,
            active,
            next_generation,
            retired_before: 0,
            compressor: None,
        })
    }

    pub(crate) fn enable_compression(&mut self) {
        self.compressor.get_or_insert_default();
    }

    /// Writes and syncs everything queued. Any thread that has locked the flusher may call this:
    /// operations leave the queue in order, and only here.
    pub(crate) fn work(&mut self) {
        let mut taken = TakenOps {
            shared: Arc::clone(&self.shared),
            ops: self.shared.take_ops(),
            group: VecDeque::new(),
        };
        while let Some(op) = taken.ops.pop_front() {
            match op {
                Op::Append { records, done } => taken.group.push_back((records, done)),
                Op::Truncate { from, reply } => {
                    self.commit_group(&mut taken);
                    let result = self.run_unless_poisoned(|this| this.truncate(from));
                    // The caller may no longer be waiting.
                    let _ = reply.send(result);
                }
                Op::Retire { reply } => {
                    self.commit_group(&mut taken);
                    let _ = reply.send(self.run_unless_poisoned(Self::retire));
                }
                Op::Purge { upto, reply } => {
                    self.commit_group(&mut taken);
                    let result = self.run_unless_poisoned(|this| this.purge(upto));
                    let _ = reply.send(result);
                }
            }
        }
        self.commit_group(&mut taken);
    }

    /// Ends the thread that preallocates space. Nothing may be written afterwards.
    pub(crate) fn end(&mut self) {
        self.preallocator.end();
    }

    /// Runs `work` unless the log is poisoned, and poisons the log if it fails.
    fn run_unless_poisoned<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if let Some(reason) = self.shared.poison_reason() {
            return Err(StoreError::Poisoned { reason });
        }
        let result = work(self);
        if let Err(failure) = &result {
            let reason = as_io_error(failure).to_string();
            error!(reason, "the raft log failed and accepts no more writes");
            self.shared.set_poison(reason);
        }
        result
    }

    /// Writes and syncs all gathered appends, then answers them in order.
    fn commit_group(&mut self, taken: &mut TakenOps) {
        if taken.group.is_empty() {
            return;
        }
        let result = self.run_unless_poisoned(|this| {
            this.write(taken.group.iter().flat_map(|(records, _)| records))?;
            this.preallocate()
        });
        while let Some((_, done)) = taken.group.pop_front() {
            done(match &result {
                Ok(()) => Ok(()),
                Err(failure) => Err(as_io_error(failure)),
            });
        }
    }

    fn write<'a>(
        &mut self,
        records: impl Iterator<Item = &'a Arc<LogRecord>>,
    ) -> Result<(), StoreError> {
        let mut staged = StagedRecords::default();
        for record in records {
            let compressor = self.compressor.as_mut();
            let compressed = compressor.and_then(|compressor| record.compressed(compressor));
            let record = compressed.as_ref().unwrap_or(record);
            let size = record.encoded_bytes() as u64;
            let full = self.active.as_ref().is_none_or(|active| {
                let at = active.end + staged.bytes;
                at + size > self.config.segment_bytes && at > SEGMENT_HEADER_BYTES as u64
                    || active.generation < self.retired_before
            });
            if full {
                self.flush(&mut staged)?;
                self.begin_segment(record.index, size)?;
            }
            if let Some(active) = &self.active {
                staged.push(record, active);
            }
        }
        self.flush(&mut staged)
    }

    /// Writes and syncs the staged records, then makes them available to readers.
    fn flush(&mut self, staged: &mut StagedRecords) -> Result<(), StoreError> {
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        if staged.bytes == 0 {
            return Ok(());
        }
        active.reserve(staged.bytes, &self.preallocator, &self.config)?;
        let started = Instant::now();
        #[cfg(test)]
        self.shared
            .injected
            .check_write()
            .map_err(StoreError::io("write", &active.path))?;
        match &mut active.blocks {
            Some(blocks) => blocks.write(staged.slices(), staged.bytes as usize, active.end),
            None => staged.write_to(&active.file, active.end, active.filled),
        }
        .map_err(StoreError::io("write", &active.path))?;
        #[cfg(test)]
        self.shared
            .injected
            .check_sync()
            .map_err(StoreError::io("sync", &active.path))?;
        match &active.blocks {
            Some(blocks) => blocks.sync(),
            None => active.file.sync_data(),
        }
        .map_err(StoreError::io("sync", &active.path))?;
        let took = started.elapsed();
        #[cfg(test)]
        let took = self.shared.injected.sync_took(took);
        self.shared.state.lock().sync_policy.record_sync(took);
        self.preallocator.record_flush(staged.bytes);
        active.end += staged.bytes;
        self.shared.update(Update::Flushed {
            offsets: std::mem::take(&mut staged.offsets),
            end: active.end as u32,
        });
        *staged = StagedRecords::default();
        Ok(())
    }

    /// Ends the active segment, whose records are all on disk, and begins one at `first`.
    ///
    /// The header is on disk before the file gets its name, and the name is on disk before any
    /// record. An invalid header is therefore always damage, and only the last segment can have a
    /// torn tail.
    fn begin_segment(&mut self, first: u64, record_bytes: u64) -> Result<(), StoreError> {
        self.wait_for_extension()?;
        let path = self.dir.join(DiskName::RaftSegment(first).file_name());
        let (temporary, filled) = match self.preallocator.take_spare() {
            Some(spare) => spare,
            None => (path.with_extension("tmp"), 0),
        };
        let file = disk::open_or_create(&temporary)?;
        let generation = self.next_generation;
        self.next_generation = generation.checked_add(1).ok_or(StoreError::TooLarge {
            what: "the number of segments",
            bytes: u64::from(generation),
            limit: u64::from(u32::MAX),
        })?;
        let whole_blocks = whole_blocks(&self.config);
        let mut wanted = (SEGMENT_HEADER_BYTES as u64 + record_bytes)
            .max(FIRST_FILL_BYTES.min(self.config.segment_bytes))
            .max(filled);
        if whole_blocks {
            wanted = wanted.next_multiple_of(BLOCK_BYTES);
        }
        let create = || -> io::Result<()> {
            if filled < wanted {
                fill(&file, filled, wanted)?;
            }
            file.write_all_at(&encode_segment_header(generation, first), 0)?;
            file.sync_all()?;
            fs::rename(&temporary, &path)
        };
        create().map_err(StoreError::io("create", &path))?;
        disk::sync_dir(&self.dir)?;
        debug!(path = %path.display(), "raft log segment begun");
        let file = Arc::new(file);
        let end = SEGMENT_HEADER_BYTES as u64;
        self.active = Some(ActiveSegment {
            blocks: ActiveSegment::block_writer(whole_blocks, &path, end)?,
            file: Arc::clone(&file),
            path: path.clone(),
            first,
            generation,
            end,
            filled: wanted,
        });
        self.shared.update(Update::SegmentBegun(Segment {
            first,
            generation,
            file,
            path,
            offsets: Vec::new(),
            end: SEGMENT_HEADER_BYTES as u32,
        }));
        Ok(())
    }

    /// Begins to preallocate more space when half of the existing space is used.
    fn preallocate(&mut self) -> Result<(), StoreError> {
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        active.take_extension(&self.preallocator, false)?;
        let full = self.config.segment_bytes;
        if active.filled < full && active.end > active.filled / 2 {
            let to = (active.filled * 2).min(full);
            self.preallocator
                .begin_extend(&active.path, active.filled, to);
        } else if active.filled >= full && active.end > full / 2 {
            self.preallocator.begin_spare(full);
        }
        Ok(())
    }

    /// Waits until the preallocation thread no longer writes to the active segment.
    fn wait_for_extension(&mut self) -> Result<(), StoreError> {
        match &mut self.active {
            Some(active) => active.take_extension(&self.preallocator, true),
            None => Ok(()),
        }
    }

    /// Removes all records from `from` on, permanently.
    ///
    /// A marker file is written first and removed last, so that the next start can finish a
    /// truncation that a crash interrupted.
    fn truncate(&mut self, from: u64) -> Result<(), StoreError> {
        self.wait_for_extension()?;
        let marker = self.dir.join(DiskName::RaftTruncating.file_name());
        checked_file::write(&marker, Kind::Truncating, &from.to_le_bytes())?;
        let beyond = |segment: &Segment| (segment.first >= from).then(|| segment.path.clone());
        while let Some(path) = self.shared.with_last_segment(beyond).flatten() {
            disk::remove_file(&path)?;
            disk::sync_dir(&self.dir)?;
            self.shared.update(Update::SegmentRemoved);
        }
        let whole_blocks = whole_blocks(&self.config);
        self.active = self
            .shared
            .with_last_segment(|segment| ActiveSegment::reopen(segment, whole_blocks))
            .transpose()?;
        let cut = |segment: &Segment| (segment.next() > from).then(|| segment.span(from, from).0);
        if let Some(cut) = self.shared.with_last_segment(cut).flatten()
            && let Some(active) = &mut self.active
        {
            let end = u64::from(cut);
            disk::write_zeros(&active.file, end, active.end - end)
                .and_then(|()| active.file.sync_data())
                .map_err(StoreError::io("truncate", &active.path))?;
            active.end = end;
            active.blocks = ActiveSegment::block_writer(whole_blocks, &active.path, end)?;
            self.shared.update(Update::Cut { from, end: cut });
        }
        disk::remove_file(&marker)?;
        disk::sync_dir(&self.dir)
    }

    /// Removes the spare segments, and ends the use of all others for new records.
    fn retire(&mut self) -> Result<(), StoreError> {
        self.wait_for_extension()?;
        self.retired_before = self.next_generation;
        self.shared.state.lock().retired_before = self.retired_before;
        self.preallocator.remove_spares()?;
        // A crash may have left it. The next segment gets the same name.
        let empty = |segment: &Segment| segment.offsets.is_empty().then(|| segment.path.clone());
        if let Some(path) = self.shared.with_last_segment(empty).flatten() {
            disk::remove_file(&path)?;
            self.shared.update(Update::SegmentRemoved);
            self.active = None;
        }
        disk::sync_dir(&self.dir)
    }

    /// Purges all records up to `upto`. Removes or recycles segments that contain no others.
    fn purge(&mut self, upto: LogId) -> Result<(), StoreError> {
        self.wait_for_extension()?;
        let marker = self.dir.join(DiskName::RaftPurged.file_name());
        checked_file::write(&marker, Kind::Purged, &upto.encode())?;
        let index = upto.index;
        let removed = self.shared.remove_purged(upto);
        if removed.is_empty() {
            return Ok(());
        }
        for segment in &removed {
            if self
                .active
                .as_ref()
                .is_some_and(|active| active.first == segment.first)
            {
                self.active = None;
            }
            let bytes = segment.file.metadata().map_or(0, |metadata| metadata.len());
            if segment.generation < self.retired_before
                || !self
                    .preallocator
                    .recycle(&segment.path, bytes, self.config.segment_bytes)?
            {
                disk::remove_file(&segment.path)?;
            }
        }
        debug!(index, segments = removed.len(), "raft log purged");
        disk::sync_dir(&self.dir)
    }
}

impl ActiveSegment {
    fn reopen(segment: &Segment, whole_blocks: bool) -> Result<Self, StoreError> {
        let metadata = segment
            .file
            .metadata()
            .map_err(StoreError::io("open", &segment.path))?;
        let mut filled = metadata.len();
        if whole_blocks && filled % BLOCK_BYTES > 0 {
            let to = filled.next_multiple_of(BLOCK_BYTES);
            fill(&segment.file, filled, to).map_err(StoreError::io("extend", &segment.path))?;
            filled = to;
        }
        let end = u64::from(segment.end);
        Ok(Self {
            blocks: Self::block_writer(whole_blocks, &segment.path, end)?,
            file: Arc::clone(&segment.file),
            path: segment.path.clone(),
            first: segment.first,
            generation: segment.generation,
            end,
            filled,
        })
    }

    fn block_writer(
        whole_blocks: bool,
        path: &Path,
        end: u64,
    ) -> Result<Option<BlockWriter>, StoreError> {
        if !whole_blocks {
            return Ok(None);
        }
        BlockWriter::open(path, end).map_err(StoreError::io("open", path))
    }

    /// Takes over the space that was preallocated. If there was no room for it,
    /// [`ActiveSegment::reserve`] tries again when the space is needed.
    ///
    /// # Errors
    ///
    /// When the space was written but not synced: the file also contains records, and it
    /// is unknown which parts of it are on disk.
    fn take_extension(
        &mut self,
        preallocator: &Preallocator,
        wait: bool,
    ) -> Result<(), StoreError> {
        match preallocator.take_extend_result(wait) {
            Some(ExtendResult::Filled(filled)) => {
                self.filled = self.filled.max(filled);
                Ok(())
            }
            Some(ExtendResult::Unsynced(source)) => Err(StoreError::io("sync", &self.path)(source)),
            Some(ExtendResult::NotWritten) | None => Ok(()),
        }
    }

    /// Makes sure that `bytes` more bytes are preallocated, so that no zeros are written over
    /// records later.
    fn reserve(
        &mut self,
        bytes: u64,
        preallocator: &Preallocator,
        config: &RaftLogConfig,
    ) -> Result<(), StoreError> {
        let mut needed = self.end + bytes;
        if self.blocks.is_some() {
            needed = needed.next_multiple_of(BLOCK_BYTES);
        }
        if needed <= self.filled {
            return Ok(());
        }
        self.take_extension(preallocator, true)?;
        if needed > self.filled {
            let to = (self.filled * 2).min(config.segment_bytes).max(needed);
            fill(&self.file, self.filled, to).map_err(StoreError::io("extend", &self.path))?;
            self.filled = to;
        }
        Ok(())
    }
}

impl StagedRecords {
    fn push(&mut self, record: &LogRecord, active: &ActiveSegment) {
        // Offsets fit into 32 bits: the configuration limits segments, and appending limits
        // records.
        self.offsets.push((active.end + self.bytes) as u32);
        self.bytes += record.encoded_bytes() as u64;
        let start = self.copied.len();
        record.encode_header(active.generation, active.end as u32, &mut self.copied);
        self.add_copied(start);
        for part in &record.parts {
            if part.len() <= COPY_BYTES_MAX {
                let start = self.copied.len();
                self.copied.extend_from_slice(part);
                self.add_copied(start);
            } else {
                self.pieces.push(Piece::Shared(part.clone()));
            }
        }
    }

    /// Adds the bytes that were appended to `copied` since `start`, to the last piece if they are
    /// adjacent.
    fn add_copied(&mut self, start: usize) {
        let end = self.copied.len();
        match self.pieces.last_mut() {
            Some(Piece::Copied(range)) if range.end == start => range.end = end,
            _ => self.pieces.push(Piece::Copied(start..end)),
        }
    }

    /// The staged bytes, in order.
    fn slices(&self) -> impl Iterator<Item = &[u8]> {
        self.pieces.iter().map(|piece| match piece {
            Piece::Copied(range) => &self.copied[range.clone()],
            Piece::Shared(part) => &part[..],
        })
    }

    /// Writes the staged bytes at `offset`, and zeros up to the end of the block, as far as space
    /// is preallocated. If a block were written only in part and were not in memory, the kernel
    /// would read the rest of it first.
    fn write_to(&self, file: &File, offset: u64, filled: u64) -> io::Result<()> {
        let mut slices: Vec<IoSlice<'_>> = self.slices().map(IoSlice::new).collect();
        let end = offset + self.bytes;
        let rest_of_block = end.next_multiple_of(BLOCK_BYTES).min(filled) - end;
        slices.push(IoSlice::new(&disk::zero_block()[..rest_of_block as usize]));
        disk::write_all_vectored_at(file, &mut slices, offset)
    }
}

/// Whether a segment consists of whole blocks, as it does with any sensible size.
fn whole_blocks(config: &RaftLogConfig) -> bool {
    config.segment_bytes.is_multiple_of(BLOCK_BYTES)
}

/// A copy of the failure for one of several callers, with the same kind and text.
fn as_io_error(failure: &StoreError) -> io::Error {
    let (kind, text) = match failure {
        StoreError::Io { source, .. } => (source.kind(), format!("{failure}: {source}")),
        other => (io::ErrorKind::Other, other.to_string()),
    };
    io::Error::new(kind, text)
}
