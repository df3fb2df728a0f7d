//! The history: frames on disk, stored as the exact lines that subscribers receive.
//!
//! ```text
//! sealed, never changed (synced in the background)     active
//! ┌──────────────┐ ┌──────────────┐ ┌──────────────┐   ┌───────────┐
//! │ 1.ndjson     │ │ 4711.ndjson  │ │ 9302.ndjson  │   │ 15000.nd… │◀─ append, truncate_after
//! │ 1.idx        │ │ 4711.idx     │ │ 9302.idx     │   │ 15000.idx │
//! └──────────────┘ └──────────────┘ └──────────────┘   └───────────┘
//!   ▲ retain_from removes from here      seal moves this border ▲
//! ```
//! Segments are contiguous; each is named by the index of its first frame. The timeline's state
//! machine decides when to seal and what to retain, identically on all servers, so sealed segments
//! are equal everywhere. Each server decides on its own when to replace the two files of a sealed
//! segment by a compressed one ([`SegmentCompression`]). Only an erasure changes its lines
//! ([`SegmentRewrite`]). None of this interrupts readers ([`HistoryFiles`]).

pub(crate) mod buffers;
pub(crate) mod compression;
pub(crate) mod digest;
mod editor;
mod erased_read;
mod export;
mod growing;
pub(crate) mod index_file;
pub(crate) mod oldest;
mod pin;
mod read_back;
mod read_compressed;
mod read_listed;
mod reader;
pub(crate) mod recovery;
mod rewrite;
pub(crate) mod rewrite_files;
pub(crate) mod segments;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tidings_encoding::{Index, Timestamp};
use tidings_platform::Instant;
use tidings_platform::fs::{self, File, FileExt as _};
use tidings_timeline::FrameBatch;
use tracing::{info, warn};

pub use self::compression::SegmentCompression;
use self::compression::{remove_compressed_file, remove_plain_files, write_plain_files};
pub use self::digest::SegmentDigest;
pub use self::erased_read::ErasedRead;
pub use self::export::SegmentExport;
use self::growing::GrowingSegment;
use self::index_file::{Footer, IndexEntry, index_bytes};
pub use self::pin::PinnedHistory;
use self::pin::Pins;
pub(crate) use self::reader::{ActiveSegment, SealedSegment, SegmentTable};
pub use self::reader::{HistoryFiles, ReadBytes};
pub use self::rewrite::SegmentRewrite;
use self::segments::{
    check_follows, count_durable, create_segment, find_segments, history_too_short, is_sealed,
    open_active, open_sealed,
};
use crate::checked_file::{self, Kind};
use crate::disk;
use crate::error::StoreError;
use crate::layout::DiskName;

/// Sealed segments that may be on their way to the disk at the same time. Sealing one more waits
/// for the oldest. With segments of 64 MiB, a disk that is this far behind needs the pause.
const PENDING_SEALS_MAX: usize = 4;
/// Largest size of a segment: offsets in it are 32 bits wide.
pub(crate) const SEGMENT_BYTES_MAX: u64 = u32::MAX as u64;

/// How much [`History::open`] checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum VerifyOnStart {
    /// All lines of the newest segment; sizes, headers and footers of the others.
    #[default]
    Tail,
    /// The checksum of every line and every index.
    All,
}

/// How to open a [`History`].
#[derive(Debug, Clone, Default)]
pub struct HistoryConfig {
    /// How much to check.
    pub verify: VerifyOnStart,
    /// The last frame that the newest snapshot covers; `None` when it is unknown.
    ///
    /// Frames up to here were synced: if one is missing, opening fails and changes nothing. Later
    /// frames can be applied again from the Raft log. Segments that begin later are therefore not
    /// read; [`History::truncate_after`] removes them, or an append or a seal that comes first. With
    /// `None`, all segments but the newest must be whole.
    pub durable_to: Option<Index>,
}

/// Result of [`History::open`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryReport {
    /// The oldest frame; one above the newest when the history is empty.
    pub oldest: Index,
    /// The newest frame; [`Index::ZERO`] when there never was one.
    pub newest: Index,
    /// Number of segments, including the one that is being written.
    pub segments: usize,
    /// Size of all lines.
    pub bytes: u64,
    /// The unfinished end that was cut off the newest segment.
    pub truncation: Option<HistoryTruncation>,
    /// Number of frames whose index entries were missing and were rebuilt from their lines.
    pub reindexed: usize,
}

/// The unfinished end that was cut off the newest segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryTruncation {
    /// The file that was shortened.
    pub path: PathBuf,
    /// Its new length.
    pub offset: u64,
    /// Number of bytes that were cut off.
    pub bytes: u64,
    /// What was wrong with them.
    pub what: String,
}

/// One segment of the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentInfo {
    /// Its first frame.
    pub first: Index,
    /// Its last frame; the one before `first` when the segment is empty.
    pub last: Index,
    /// Size of its lines.
    pub bytes: u64,
    /// Size of the file with its lines: `bytes`, unless it is compressed.
    pub disk_bytes: u64,
    /// Whether it is compressed.
    pub compressed: bool,
    /// When its first frame was made: the time of the batch. After a restart, for a segment that
    /// was not sealed yet, the time in the frame itself.
    pub first_time: Timestamp,
    /// When its last frame was made: the time of the batch. After a restart, for a segment that was
    /// not sealed yet, the time of the last write to its file.
    pub last_time: Timestamp,
    /// Whether it is sealed, which means that only an erasure changes it.
    pub sealed: bool,
    /// The file with its lines.
    pub path: PathBuf,
}

/// The only writer of the history. Calls block on disk I/O, but appending does not wait for a sync.
#[derive(Debug)]
pub struct History {
    dir: PathBuf,
    files: Arc<HistoryFiles>,
    segment: Arc<GrowingSegment>,
    /// Size of the active segment; the next line is written here.
    bytes: u64,
    /// Index of the next frame.
    next: u64,
    /// First frame of the active segment.
    first: u64,
    /// Sealed segments that are not synced yet, oldest first.
    pending: Vec<Arc<PendingSeal>>,
    /// Segments on disk that begin after the durable part. They are removed before the history
    /// changes.
    leftover_segments: Vec<u64>,
    /// Index files without lines. They are removed once it is certain that an interrupted retention
    /// left them.
    orphan_indexes: Vec<PathBuf>,
    /// Whether the file `oldest` existed and matched the segments when the history was opened.
    oldest_verified: bool,
    pins: Arc<Pins>,
}

impl History {
    /// Opens the history in `dir`; creates an empty one that begins at index 1 when there is none.
    ///
    /// Cuts off the end of the newest segment if it is not whole, and rebuilds missing index
    /// entries. Both happen only after all checks have passed.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] and [`StoreError::Missing`] for faults that a crash cannot cause,
    /// [`StoreError::HistoryShort`] when synced frames are missing; opening changes nothing in
    /// these cases. [`StoreError::Io`] for the rest.
    pub fn open(dir: &Path, config: HistoryConfig) -> Result<(Self, HistoryReport), StoreError> {
        disk::create_dir(dir)?;
        rewrite_files::finish(dir)?;
        let (mut found, mut orphan_indexes) = find_segments(dir, true, config.durable_to)?;
        let recorded_oldest = oldest::check(dir, &found, config.durable_to)?;
        let durable_to = config.durable_to.unwrap_or_default();
        let leftover_segments: Vec<u64> = found
            .split_off(count_durable(&found, config.durable_to))
            .iter()
            .map(|pair| pair.first)
            .collect();
        let started = Instant::now();
        let mut sealed: Vec<SealedSegment> = Vec::new();
        let mut active = None;
        let newest = found.len().saturating_sub(1);
        for (position, pair) in found.iter().enumerate() {
            check_follows(pair, sealed.last(), dir)?;
            if position == newest && (!leftover_segments.is_empty() || !is_sealed(pair)) {
                if pair.compressed.is_some() {
                    let next = open_sealed(pair, VerifyOnStart::All)?.next();
                    if next <= durable_to.get() {
                        return Err(history_too_short(dir, next - 1, durable_to));
                    }
                }
                active = Some(pair);
            } else {
                sealed.push(open_sealed(pair, config.verify)?);
                if config.verify == VerifyOnStart::All {
                    info!(segment = position + 1, of = found.len(), elapsed = ?started.elapsed(), "history segment checked");
                }
            }
        }
        let first = match active {
            Some(pair) => pair.first,
            None => sealed.last().map_or(1, SealedSegment::next),
        };
        let mut opened = match active {
            Some(pair) => {
                if pair.compressed.is_some() {
                    write_plain_files(dir, pair.first)?;
                    remove_compressed_file(dir, pair.first)?;
                }
                open_active(pair, durable_to, dir)?
            }
            None if durable_to.get() >= first => {
                return Err(history_too_short(dir, first - 1, durable_to));
            }
            None => create_segment(dir, first)?,
        };
        for pair in found
            .iter()
            .take(sealed.len())
            .filter(|it| it.has_both_forms)
        {
            remove_plain_files(dir, pair.first)?;
        }
        // A crash may have left only the index of the active segment. Its lines were created again
        // under the same name, so the index is in use.
        let of_active = dir.join(DiskName::HistoryIndex(first).file_name());
        orphan_indexes.retain(|path| *path != of_active);
        if recorded_oldest.is_none() {
            let oldest = sealed.first().map_or(first, |segment| segment.first);
            oldest::write(dir, oldest)?;
        }
        let bytes = opened.active.bytes;
        let next = opened.active.next();
        let table = SegmentTable {
            sealed: sealed.into(),
            active: std::mem::take(&mut opened.active),
        };
        let index_end = index_bytes((next - first) as usize);
        let segment = GrowingSegment::new(opened.lines, opened.index, bytes, index_end);
        let segment = Arc::new(segment);
        let files = Arc::new(HistoryFiles::new(dir, table));
        // Without a readable file, all erasures are checked again.
        let erased = checked_file::read_index(&files.path(DiskName::HistoryErased), Kind::Erased);
        (files.erased_version).store(erased.ok().flatten().unwrap_or(0), Ordering::Relaxed);
        files.add_growing(first, Arc::clone(&segment));
        let mut history = Self {
            dir: dir.to_owned(),
            files,
            segment,
            bytes,
            next,
            first,
            pending: Vec::new(),
            leftover_segments,
            orphan_indexes,
            oldest_verified: recorded_oldest.is_some(),
            pins: Arc::default(),
        };
        if recorded_oldest.is_some() {
            history.remove_orphan_indexes()?;
        }
        let segments = history.segments();
        let report = HistoryReport {
            oldest: segments
                .first()
                .map_or(Index(first), |segment| segment.first),
            newest: Index(next - 1),
            segments: segments.len(),
            bytes: segments.iter().map(|segment| segment.bytes).sum(),
            truncation: opened.truncation,
            reindexed: opened.reindexed,
        };
        Ok((history, report))
    }

    /// The reader of this history. It sees frames as soon as [`History::append`] returns.
    #[must_use]
    pub fn reader(&self) -> Arc<HistoryFiles> {
        Arc::clone(&self.files)
    }

    /// The newest frame; [`Index::ZERO`] when there never was one.
    #[must_use]
    pub fn newest(&self) -> Index {
        Index(self.next - 1)
    }

    /// Appends frames that follow the newest one. When this returns, readers see them, but they are
    /// in the files only after [`UnsyncedFiles::write`], and on disk once [`History::sync`] or
    /// [`PendingSeal::complete`] has returned.
    ///
    /// # Errors
    ///
    /// [`StoreError::OutOfOrder`] and [`StoreError::TooLarge`] when the segment would reach 4 GiB;
    /// the history is unchanged then. [`StoreError::Io`] when these or earlier frames cannot be
    /// written; then nothing more can be appended.
    pub fn append(&mut self, batch: &FrameBatch) -> Result<(), StoreError> {
        if batch.is_empty() {
            return Ok(());
        }
        if batch.first.get() != self.next {
            return Err(StoreError::OutOfOrder {
                expected: self.next,
                got: batch.first.get(),
            });
        }
        let bytes_after = self.bytes + batch.bytes.len() as u64;
        if bytes_after > SEGMENT_BYTES_MAX {
            return Err(StoreError::TooLarge {
                what: "a history segment",
                bytes: bytes_after,
                limit: SEGMENT_BYTES_MAX,
            });
        }
        self.remove_leftover_segments()?;
        // A seal keeps its segment open. If the segment were removed first, this thread would have to free its blocks.
        self.pending.retain(|pending| !pending.is_done());
        let entries: Vec<IndexEntry> = (0..batch.len())
            .map(|at| IndexEntry {
                offset: (self.bytes + batch.start(at) as u64) as u32,
                crc: batch.crcs[at],
                digest: batch.digests[at],
            })
            .collect();
        self.segment
            .append(self.bytes, batch.bytes.clone(), &entries)
            .map_err(|source| StoreError::io("write", &self.lines_path())(source))?;
        self.bytes = bytes_after;
        self.next += batch.len() as u64;
        self.files.change_table(|table| {
            let active = &mut table.active;
            if active.entries.is_empty() {
                active.first_time = batch.time;
            }
            active.last_time = batch.time;
            active.entries.extend_from_slice(&entries);
            active.bytes = bytes_after;
        });
        Ok(())
    }

    /// Syncs everything that was appended.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`]: a power failure may lose what was appended since the last sync, and a
    /// later sync that succeeds does not prove otherwise.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.unsynced().sync()?;
        self.pending.clear();
        Ok(())
    }

    /// The files that may have unsynced changes, to be synced on another thread while appending
    /// continues.
    #[must_use]
    pub fn unsynced(&self) -> UnsyncedFiles {
        UnsyncedFiles {
            dir: self.dir.clone(),
            sealed: self.pending.clone(),
            segment: Arc::clone(&self.segment),
            path: self.lines_path(),
        }
    }

    /// Seals the active segment and begins the next one without waiting for the disk. The caller
    /// runs the returned [`PendingSeal::complete`] on another thread; a [`History::sync`] that
    /// comes first does the same. Does nothing when the active segment is empty.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`].
    pub fn seal(&mut self) -> Result<Option<Arc<PendingSeal>>, StoreError> {
        let count = self.next - self.first;
        if count == 0 {
            return Ok(None);
        }
        self.remove_leftover_segments()?;
        self.limit_pending_seals()?;
        let index_path = self.files.path(DiskName::HistoryIndex(self.first));
        let (first_time, last_time, index_crc) = self.files.with_table(|table| {
            (
                table.active.first_time,
                table.active.last_time,
                digest::index_crc(self.first, &table.active.entries),
            )
        });
        let footer = Footer {
            count,
            bytes: self.bytes,
            first_time,
            last_time,
            index_crc,
        };
        let next = create_segment(&self.dir, self.next).inspect_err(|_| {
            // Leave no trace of the failed attempt.
            let _ = self.remove_segment(self.next);
        })?;
        let pending = Arc::new(PendingSeal {
            dir: self.dir.clone(),
            files: Arc::clone(&self.files),
            first: self.first,
            segment: Arc::clone(&self.segment),
            index_path,
            index_end: index_bytes(count as usize),
            footer,
            done: AtomicBool::new(false),
            outcome: Mutex::new(None),
            #[cfg(test)]
            fails: AtomicBool::new(false),
        });
        let sealed = SealedSegment {
            first: self.first,
            count,
            bytes: self.bytes,
            compressed_bytes: None,
            first_time,
            last_time,
        };
        self.files.seal_active(sealed, next.active);
        info!(
            first = self.first,
            last = self.next - 1,
            bytes = self.bytes,
            "history segment sealed"
        );
        self.set_active_segment(next.lines, next.index, self.next, 0);
        self.pending.push(Arc::clone(&pending));
        Ok(Some(pending))
    }

    /// Drops completed seals from the list, and completes the oldest one when there are too many.
    fn limit_pending_seals(&mut self) -> Result<(), StoreError> {
        self.pending.retain(|pending| !pending.is_done());
        if self.pending.len() >= PENDING_SEALS_MAX {
            self.pending[0].complete()?;
            self.pending.remove(0);
        }
        Ok(())
    }

    fn remove_orphan_indexes(&mut self) -> Result<(), StoreError> {
        for path in std::mem::take(&mut self.orphan_indexes) {
            disk::remove_file(&path)?;
        }
        Ok(())
    }

    /// Checks that the history reaches back to `oldest`, the oldest frame that the state retains.
    ///
    /// If opening has verified the beginning of the history against the file `oldest`, that result
    /// counts: the state may lag behind what retention has already removed.
    ///
    /// # Errors
    ///
    /// [`StoreError::Missing`] when the history begins later. [`StoreError::Io`] when the remains
    /// of removed segments cannot be deleted.
    pub fn check_oldest(&mut self, oldest: Index) -> Result<(), StoreError> {
        self.check_oldest_with_archive(oldest, oldest)
    }

    /// As [`History::check_oldest`], but the frames before `archived_end` may be missing, because the archive has them.
    ///
    /// # Errors
    ///
    /// As [`History::check_oldest`].
    pub fn check_oldest_with_archive(
        &mut self,
        oldest: Index,
        archived_end: Index,
    ) -> Result<(), StoreError> {
        let first = self.files.with_table(SegmentTable::oldest);
        let required = oldest.max(archived_end).get();
        if self.oldest_verified || first <= required {
            self.remove_orphan_indexes()?;
            // Finish a removal that a crash interrupted.
            return self.retain_from(oldest);
        }
        Err(oldest::missing_first_segment(&self.dir, required, first))
    }

    /// Pins all segments up to `to`: their files exist until the returned value is dropped, even if
    /// retention removes the segments.
    #[must_use]
    pub fn pin(&self, to: Index) -> PinnedHistory {
        self.pin_from(Index::ZERO, to)
    }

    /// As [`History::pin`], without the sealed segments that end before `from`.
    #[must_use]
    pub fn pin_from(&self, from: Index, to: Index) -> PinnedHistory {
        let pin = self.pins.take();
        PinnedHistory::new(
            &self.dir,
            &self.files,
            &self.pending,
            &self.segment,
            pin,
            from..=to,
        )
    }

    /// Writes what was appended, and stops this value from deleting files, because another history is
    /// about to replace it in the folder.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`].
    pub fn abandon(&self) -> Result<(), StoreError> {
        self.files.stop_compressions();
        self.pins.abandon();
        for pending in &self.pending {
            pending.complete()?;
        }
        self.unsynced().write()
    }

    /// Removes segments that contain only frames before `oldest`; never the active one.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`]; even then, readers no longer see the frames.
    pub fn retain_from(&mut self, oldest: Index) -> Result<(), StoreError> {
        let is_removed = |segment: &SealedSegment| segment.next() <= oldest.get();
        if !(self.files).with_table(|table| table.sealed.front().is_some_and(is_removed)) {
            return Ok(());
        }
        self.evict_before(oldest)().map(drop)
    }

    /// As [`History::retain_from`] in two steps. Readers and pins no longer get the segments. The returned function
    /// removes their files and returns their number; appends can continue meanwhile.
    pub fn evict_before(
        &mut self,
        oldest: Index,
    ) -> impl FnOnce() -> Result<usize, StoreError> + use<> {
        let removed: Vec<_> = self.files.change_table(|table| {
            let count = table.sealed.partition_point(|it| it.next() <= oldest.get());
            table.sealed.drain(..count).collect()
        });
        let (files, pins) = (self.reader(), Arc::clone(&self.pins));
        move || {
            // Wait for a compression that is replacing files. Later ones find that their segment is gone.
            let generation = files.generation();
            // Another history may own the folder now.
            if generation.is_none() || removed.is_empty() {
                return Ok(0);
            }
            oldest::write(files.dir(), files.with_table(SegmentTable::oldest))?;
            for segment in &removed {
                files.drop_cached(segment.first);
                // If it is pinned, dropping the last pin deletes the files.
                if !pins.defer_removal(segment.first) {
                    remove_segment_files(files.dir(), segment.first)?;
                    disk::sync_dir(files.dir())?;
                }
                let (first, bytes) = (segment.first, segment.bytes);
                info!(first, bytes, "history segment removed from the disk");
            }
            Ok(removed.len())
        }
    }

    /// Removes all frames after `last`, so that they can be applied again. If all frames are newer
    /// than `last`, the history becomes empty and continues after `last`.
    ///
    /// # Errors
    ///
    /// [`StoreError::HistoryShort`] when the history ends before `last`; nothing is changed then.
    /// [`StoreError::Io`] and [`StoreError::Damaged`].
    pub fn truncate_after(&mut self, last: Index) -> Result<(), StoreError> {
        let keep_to = last.get().checked_add(1).ok_or(StoreError::OutOfOrder {
            expected: self.next,
            got: last.get(),
        })?;
        if keep_to > self.next {
            return Err(history_too_short(&self.dir, self.next - 1, last));
        }
        self.remove_leftover_segments()?;
        if keep_to == self.next {
            return Ok(());
        }
        // Sealed segments may become active again below, so no compression may replace their files, and no seal may be
        // pending.
        let files = Arc::clone(&self.files);
        let mut generation = files.generation();
        *generation = generation.map(|number| number + 1);
        for pending in std::mem::take(&mut self.pending) {
            pending.complete()?;
        }
        info!(
            from = self.next - 1,
            to = last.get(),
            "truncating the history to the snapshot"
        );
        if keep_to >= self.first {
            return self.cut_active(keep_to);
        }
        // The newest segment first, each removal durable, so that a crash leaves no gap.
        let mut newest = self.first;
        loop {
            let before = self.files.with_table(|table| table.sealed.back().copied());
            let Some(before) = before else {
                return self.replace_only_segment(newest, keep_to);
            };
            // Only a plain segment can become active, or be renamed as the only remaining one.
            let is_only = self.files.with_table(|table| table.sealed.len() == 1);
            let stays = before.first < keep_to || is_only;
            if before.compressed_bytes.is_some() && stays && before.next() != keep_to {
                write_plain_files(&self.dir, before.first)?;
                self.files.set_compressed_bytes(before.first, None);
                remove_compressed_file(&self.dir, before.first)?;
            }
            self.remove_segment(newest)?;
            if before.next() == keep_to {
                return self.begin_segment(keep_to);
            }
            if before.first < keep_to {
                return self.unseal(before, keep_to);
            }
            self.files.change_table(|table| table.sealed.pop_back());
            newest = before.first;
        }
    }

    /// All segments, oldest first; the last one is active.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.files.with_table(|table| {
            let mut segments: Vec<SegmentInfo> = table
                .sealed
                .iter()
                .map(|segment| SegmentInfo {
                    first: Index(segment.first),
                    last: Index(segment.next() - 1),
                    bytes: segment.bytes,
                    disk_bytes: segment.compressed_bytes.unwrap_or(segment.bytes),
                    compressed: segment.compressed_bytes.is_some(),
                    first_time: segment.first_time,
                    last_time: segment.last_time,
                    sealed: true,
                    path: self.files.path(segment.file()),
                })
                .collect();
            let active = &table.active;
            segments.push(SegmentInfo {
                first: Index(active.first),
                last: Index(active.next() - 1),
                bytes: active.bytes,
                disk_bytes: active.bytes,
                compressed: false,
                first_time: active.first_time,
                last_time: active.last_time,
                sealed: false,
                path: self.files.path(DiskName::HistoryLines(active.first)),
            });
            segments
        })
    }

    /// Removes the segments after the durable part, newest first, so that a crash leaves no gap.
    fn remove_leftover_segments(&mut self) -> Result<(), StoreError> {
        while let Some(&first) = self.leftover_segments.last() {
            self.remove_segment(first)?;
            self.leftover_segments.pop();
        }
        Ok(())
    }

    /// Shortens the active segment, so that its next frame is `next`.
    fn cut_active(&mut self, next: u64) -> Result<(), StoreError> {
        let keep = (next - self.first) as usize;
        let bytes = self.files.change_table(|table| {
            let active = &mut table.active;
            if let Some(entry) = active.entries.get(keep) {
                active.bytes = u64::from(entry.offset);
            }
            active.entries.truncate(keep);
            active.bytes
        });
        self.segment
            .truncate(bytes, index_bytes(keep))
            .map_err(StoreError::io("truncate", &self.lines_path()))?;
        self.bytes = bytes;
        self.next = next;
        Ok(())
    }

    /// Makes a sealed segment active again, and keeps only its frames before `next`.
    fn unseal(&mut self, segment: SealedSegment, next: u64) -> Result<(), StoreError> {
        let lines_path = self.files.path(DiskName::HistoryLines(segment.first));
        let index_path = self.files.path(DiskName::HistoryIndex(segment.first));
        let (entries, _) = recovery::load_index(&index_path, segment.first)?;
        let lines = disk::open_existing(&lines_path)?;
        let index = disk::open_existing(&index_path)?;
        // Remove the footer first: lines must never be shorter than a footer says.
        index
            .set_len(index_bytes(entries.len()))
            .and_then(|()| index.sync_all())
            .map_err(StoreError::io("truncate", &index_path))?;
        self.files.drop_cached(segment.first);
        self.files.change_table(|table| {
            table.sealed.pop_back();
            table.active = ActiveSegment {
                first: segment.first,
                entries,
                bytes: segment.bytes,
                first_time: segment.first_time,
                last_time: segment.last_time,
            };
        });
        self.set_active_segment(lines, index, segment.first, segment.bytes);
        self.cut_active(next)
    }

    /// Replaces the only remaining segment, `only`, with an empty one that begins at `first`.
    ///
    /// The file with the lines is renamed and then emptied. After a crash in between, its frames do
    /// not match its name, and the next start cuts them all off. If the file were removed instead,
    /// a crash could leave an empty folder, which looks like a lost history.
    fn replace_only_segment(&mut self, only: u64, first: u64) -> Result<(), StoreError> {
        self.files.drop_cached(only);
        disk::remove_file(&self.files.path(DiskName::HistoryIndex(only)))?;
        disk::sync_dir(&self.dir)?;
        let lines = self.files.path(DiskName::HistoryLines(only));
        fs::rename(&lines, self.files.path(DiskName::HistoryLines(first)))
            .map_err(StoreError::io("rename", &lines))?;
        self.begin_segment(first)
    }

    /// Begins an empty segment at `first`. The caller has removed all later ones.
    fn begin_segment(&mut self, first: u64) -> Result<(), StoreError> {
        let opened = create_segment(&self.dir, first)?;
        self.files.drop_cached(first);
        self.files
            .change_table(|table| table.active = opened.active);
        self.set_active_segment(opened.lines, opened.index, first, 0);
        self.next = first;
        Ok(())
    }

    fn set_active_segment(&mut self, lines: File, index: File, first: u64, bytes: u64) {
        // An index without lines under this name belongs to the active segment now.
        let path = self.files.path(DiskName::HistoryIndex(first));
        self.orphan_indexes.retain(|orphan| *orphan != path);
        let frames = self.files.with_table(|table| table.active.entries.len());
        let segment = GrowingSegment::new(lines, index, bytes, index_bytes(frames));
        self.segment = Arc::new(segment);
        self.files.add_growing(first, Arc::clone(&self.segment));
        self.first = first;
        self.bytes = bytes;
    }

    fn lines_path(&self) -> PathBuf {
        self.files.path(DiskName::HistoryLines(self.first))
    }

    fn remove_segment(&self, first: u64) -> Result<(), StoreError> {
        self.files.drop_cached(first);
        remove_segment_files(&self.dir, first)?;
        disk::sync_dir(&self.dir)
    }
}

impl Drop for History {
    fn drop(&mut self) {
        self.files.stop_compressions();
        if let Err(error) = self.segment.write() {
            // Not fatal: the next start applies these frames again from the raft log.
            warn!(%error, "cannot write the newest frames of the history");
        }
    }
}

/// Deletes the files of a segment, the lines first. An index without lines is recognized as a
/// remainder, but lines without an index would be damage, so the removal of the lines is synced
/// before the index is removed.
fn remove_segment_files(dir: &Path, first: u64) -> Result<(), StoreError> {
    disk::remove_file_gradually(&dir.join(DiskName::HistoryLines(first).file_name()))?;
    disk::remove_file_gradually(&dir.join(DiskName::HistoryCompressed(first).file_name()))?;
    disk::sync_dir(dir)?;
    disk::remove_file(&dir.join(DiskName::HistoryIndex(first).file_name()))
}

/// Files of the history that may have unsynced changes; see [`History::unsynced`].
#[derive(Debug, Clone)]
pub struct UnsyncedFiles {
    dir: PathBuf,
    sealed: Vec<Arc<PendingSeal>>,
    segment: Arc<GrowingSegment>,
    path: PathBuf,
}

impl UnsyncedFiles {
    /// Writes the frames of the active segment to its files, without waiting for the disk.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`], after which nothing more can be appended.
    pub fn write(&self) -> Result<(), StoreError> {
        let written = self.segment.write();
        written.map_err(StoreError::io("write", &self.path))
    }

    /// Syncs everything that was appended to these files before this call. Blocks.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`], as for [`History::sync`].
    pub fn sync(&self) -> Result<(), StoreError> {
        for sealed in &self.sealed {
            sealed.complete()?;
        }
        self.segment
            .sync()
            .map_err(StoreError::io("sync", &self.path))?;
        disk::sync_dir(&self.dir)
    }
}

/// A sealed segment that is not on disk yet; see [`History::seal`].
///
/// The footer is written last, so a segment with a footer has complete lines and a complete index.
/// If a segment without a footer is not the newest one, its seal was interrupted. It is newer than
/// the last snapshot, and is rebuilt from the Raft log.
#[derive(Debug)]
pub struct PendingSeal {
    dir: PathBuf,
    files: Arc<HistoryFiles>,
    first: u64,
    segment: Arc<GrowingSegment>,
    index_path: PathBuf,
    index_end: u64,
    footer: Footer,
    /// Whether the segment is on disk. Can be read while a sync is running.
    done: AtomicBool,
    outcome: Mutex<Option<SealOutcome>>,
    #[cfg(test)]
    fails: AtomicBool,
}

/// Result of completing a seal. A failure is kept as kind and text, to return it again.
type SealOutcome = Result<(), (ErrorKind, String)>;

impl PendingSeal {
    /// Syncs the segment. Blocks. Later calls do nothing and return the same result: a sync that
    /// succeeds after a failed one proves nothing.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`]: a power failure may lose the segment, so no snapshot may depend on it.
    pub fn complete(&self) -> Result<(), StoreError> {
        let mut outcome = self.outcome.lock();
        let outcome = outcome.get_or_insert_with(|| {
            let written = self.write();
            if written.is_ok() {
                self.files.release_sealed(self.first);
                self.done.store(true, Ordering::Release);
            }
            written.map_err(|error| (error.kind(), error.to_string()))
        });
        outcome.clone().map_err(|(kind, text)| {
            StoreError::io("sync", &self.index_path)(std::io::Error::new(kind, text))
        })
    }

    fn write(&self) -> std::io::Result<()> {
        #[cfg(test)]
        if self.fails.load(Ordering::SeqCst) {
            return Err(std::io::Error::other("medium error"));
        }
        self.segment.run(|lines, index| {
            lines.sync_all()?;
            // Synced separately from the footer: a power failure during a sync may keep the end of the
            // written bytes and lose their beginning.
            index.sync_all()?;
            index.write_all_at(&self.footer.encode(), self.index_end)?;
            index.sync_all()
        })?;
        File::open(&self.dir)?.sync_all()
    }

    fn is_done(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use tidings_encoding::{Limits, NewEvent};
    use tidings_timeline::{Batch, CommandGroup, Settings, Stamper, StateMachine};

    use super::*;

    /// A history with one frame in each sealed segment, and the pending seals.
    fn sealed(dir: &Path, frames: u64) -> (History, Vec<Arc<PendingSeal>>) {
        let (mut history, _) = History::open(dir, HistoryConfig::default()).unwrap();
        let mut timeline = StateMachine::new(Settings::default());
        let mut stamper = Stamper::new("n1", "test", 1);
        let seals = (0..frames).map(|_| {
            let event = br#"{"Topic":"Job","Type":"T","Key":"k"}"#;
            let mut group = CommandGroup::new();
            group
                .publish(
                    &[NewEvent::parse(event).unwrap()],
                    &mut stamper,
                    &Limits::default(),
                )
                .unwrap();
            let batch = Batch {
                time: Timestamp::from_unix_micros(0),
                groups: vec![group.into_bytes()],
            };
            let applied = timeline.apply(&batch).unwrap();
            history.append(&applied.frames.unwrap()).unwrap();
            history.seal().unwrap().unwrap()
        });
        let seals = seals.collect();
        (history, seals)
    }

    #[test]
    fn failed_seal_fails_all_later_syncs() {
        let dir = tempfile::tempdir().unwrap();
        let (mut history, seals) = sealed(dir.path(), 1);
        seals[0].fails.store(true, Ordering::SeqCst);
        let error = seals[0].complete().unwrap_err();
        assert!(matches!(error, StoreError::Io { action: "sync", .. }));
        seals[0].fails.store(false, Ordering::SeqCst);
        assert!(seals[0].complete().is_err());
        assert!(history.sync().is_err());
        assert!(history.unsynced().sync().is_err());
    }

    #[test]
    fn number_of_pending_seals_is_limited() {
        let dir = tempfile::tempdir().unwrap();
        let (history, seals) = sealed(dir.path(), PENDING_SEALS_MAX as u64 + 2);
        let done: Vec<bool> = seals.iter().map(|seal| seal.is_done()).collect();
        assert_eq!(done[..3], [true, true, false]);
        assert_eq!(history.pending.len(), PENDING_SEALS_MAX);
        // `is_done` does not wait for a seal that is being completed.
        let _under_way = seals[3].outcome.lock();
        assert!(!seals[3].is_done());
    }
}
