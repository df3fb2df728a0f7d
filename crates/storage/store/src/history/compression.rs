//! Replacing the two files of a plain segment by one compressed file, and back.
//!
//! ```text
//! N.ndjson.zst.tmp   written, synced, read back and checked
//! N.ndjson.zst       renamed, folder synced: from here on this file counts
//!                    readers change to it
//! N.ndjson           removed, folder synced
//! N.idx              removed
//! ```
//! A start that finds both forms checks the compressed file, and removes the plain ones. Readers that have a plain file
//! open finish with it. Those that no longer find it try again.

use std::fmt;
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_encoding::Index;
use tidings_platform::Priority;
use tidings_platform::fs::{self, File};
use tracing::info;

use super::digest::SegmentDigest;
use super::export::SegmentExport;
use super::index_file::encode_index;
use super::reader::HistoryFiles;
use crate::compressed::{CompressedSegment, SegmentEncoder, Verification};
use crate::disk;
use crate::error::StoreError;
use crate::layout::DiskName;

/// Compressed bytes that one step reads back, which takes about 3 ms.
const CHECKED_BYTES: u64 = 256 * 1024;
/// The disk gets the file in parts of this size. A sync of the log would wait behind a sync of the whole file.
const WRITE_BACK_BYTES: u64 = 128 * 1024;

/// Compresses a sealed segment in steps, and then replaces its plain files. Calls block on disk I/O. It computes with
/// [`Priority::Idle`] until [`SegmentCompression::hurry`] is called.
///
/// The data directory must have [the format for it](crate::DataDir::allow_compressed_history). Dropping an unfinished
/// compression removes its file.
pub struct SegmentCompression {
    files: Arc<HistoryFiles>,
    digest: SegmentDigest,
    /// The history's generation when the compression began.
    generation: u64,
    temporary: PathBuf,
    free_bytes_min: u64,
    priority: Priority,
    /// Size of the part of the file that the system has begun to write.
    written_back: u64,
    phase: Phase,
}

enum Phase {
    Writing(Box<SegmentExport>, File),
    Checking(Box<CompressedSegment>, Verification),
    /// The file of this size is synced and checked.
    Prepared(u64),
    Ended,
}

impl HistoryFiles {
    /// The frames of each plain, sealed segment that at least `recent_bytes` of newer lines follow, oldest first.
    #[must_use]
    pub fn older_plain_segments(&self, recent_bytes: u64) -> Vec<Range<Index>> {
        self.with_table(|table| {
            let (mut older, mut newer_bytes) = (Vec::new(), table.active.bytes);
            for segment in table.sealed.iter().rev() {
                if newer_bytes >= recent_bytes && segment.compressed_bytes.is_none() {
                    older.push(Index(segment.first)..Index(segment.next()));
                }
                newer_bytes += segment.bytes;
            }
            older.reverse();
            older
        })
    }
}

impl SegmentCompression {
    /// Begins to compress the segment that begins at `first`. It fails instead of leaving less than `free_bytes_min` on
    /// the disk. The caller runs one compression of a segment at a time.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotSealed`] unless the segment is plain, sealed and synced. [`StoreError::Damaged`] and
    /// [`StoreError::Io`].
    pub fn begin(
        files: Arc<HistoryFiles>,
        first: Index,
        free_bytes_min: u64,
    ) -> Result<Self, StoreError> {
        let generation = *files.generation();
        let is_plain = (files.sealed(first.get())).is_some_and(|it| it.compressed_bytes.is_none());
        let Some(generation) = generation.filter(|_| is_plain && !files.is_growing(first.get()))
        else {
            return Err(StoreError::NotSealed { first: first.get() });
        };
        let mut export = files.export_segment(first)?;
        let temporary = disk::temporary_path(&files.path(DiskName::HistoryCompressed(first.get())));
        let file = disk::create(&temporary).map_err(StoreError::io("create", &temporary))?;
        export.target.clone_from(&temporary);
        Ok(Self {
            files,
            digest: export.digest(),
            generation,
            temporary,
            free_bytes_min,
            priority: Priority::Idle,
            written_back: 0,
            phase: Phase::Writing(Box::new(export), file),
        })
    }

    /// As [`SegmentExport::prefer_speed`].
    pub fn prefer_speed(&mut self) {
        if let Phase::Writing(export, _) = &mut self.phase {
            export.prefer_speed();
        }
    }

    /// Lets the remaining steps compete with other threads.
    pub fn hurry(&mut self) {
        self.priority = Priority::Normal;
    }

    /// Whether the history still has the segment, with the lines that it had at the beginning.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.check_generation().is_ok() && self.files.sealed(self.digest.first.get()).is_some()
    }

    /// Whether the compressed file is complete, and the next step replaces the plain ones.
    #[must_use]
    pub fn is_prepared(&self) -> bool {
        matches!(self.phase, Phase::Prepared(_))
    }

    /// Begins to copy the compressed file. `None` unless that is prepared, current and readable.
    #[must_use]
    pub fn export(&self) -> Option<SegmentExport> {
        if !self.is_prepared() || !self.is_current() {
            return None;
        }
        let encoder = SegmentEncoder::copying(Arc::new(self.open_written().ok()?));
        Some(SegmentExport::new(encoder, self.temporary.clone()))
    }

    /// The cache is not that of the history, whose readers must not wait for the idle thread.
    fn open_written(&self) -> Result<CompressedSegment, StoreError> {
        CompressedSegment::open_file(&self.temporary, self.digest.first.get(), Arc::default())
    }

    /// Does the next part of the work, which takes about 3 ms of CPU time. Returns `false` once the compressed file has
    /// replaced the plain ones.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotSealed`] when the segment was removed or changed meanwhile, [`StoreError::Damaged`] and
    /// [`StoreError::Io`]. The segment stays readable, and the compression has ended.
    pub fn step(&mut self) -> Result<bool, StoreError> {
        let stepped = self.check_generation().and_then(|()| self.continue_phase());
        // A rewrite removes the unfinished file, which has erased bytes.
        stepped.or_else(|error| self.check_generation().and(Err(error)))
    }

    fn check_generation(&self) -> Result<(), StoreError> {
        let first = self.digest.first.get();
        match *self.files.generation() == Some(self.generation) {
            true => Ok(()),
            false => Err(StoreError::NotSealed { first }),
        }
    }

    fn continue_phase(&mut self) -> Result<bool, StoreError> {
        let temporary = &self.temporary;
        self.phase = match std::mem::replace(&mut self.phase, Phase::Ended) {
            Phase::Writing(mut export, mut file) => {
                disk::check_free_space(temporary, self.free_bytes_min)?;
                export.set_priority(self.priority);
                if export.step(&mut file)? {
                    let end = export.encoder.written_bytes();
                    if end - self.written_back >= WRITE_BACK_BYTES {
                        fs::begin_writing(&file, self.written_back..end);
                        self.written_back = end;
                    }
                    Phase::Writing(export, file)
                } else {
                    export.finish(&[], &mut file)?;
                    file.sync_all().map_err(StoreError::io("sync", temporary))?;
                    let written = self.open_written()?;
                    let check =
                        Verification::begin(&written, false).map_err(|it| it.in_file(temporary))?;
                    Phase::Checking(Box::new(written), check)
                }
            }
            Phase::Checking(written, mut check) => {
                let checked = check.step(&written, CHECKED_BYTES, self.priority, &mut |_| {});
                if checked.map_err(|error| error.in_file(temporary))? {
                    Phase::Checking(written, check)
                } else {
                    Phase::Prepared(written.size())
                }
            }
            Phase::Prepared(bytes) => {
                self.replace_plain_files(bytes)?;
                Phase::Ended
            }
            Phase::Ended => Phase::Ended,
        };
        Ok(!matches!(self.phase, Phase::Ended))
    }

    fn replace_plain_files(&self, bytes: u64) -> Result<(), StoreError> {
        let (files, first) = (&self.files, self.digest.first.get());
        // Retention and truncation wait meanwhile. Appends and readers do not.
        let generation = files.generation();
        if *generation != Some(self.generation) || files.sealed(first).is_none() {
            return Err(StoreError::NotSealed { first });
        }
        let path = files.path(DiskName::HistoryCompressed(first));
        fs::rename(&self.temporary, path).map_err(StoreError::io("rename", &self.temporary))?;
        // Before anything can fail, so that truncation knows about the file.
        files.set_compressed_bytes(first, Some(bytes));
        let removed = remove_plain_files(files.dir(), first);
        files.drop_cached(first);
        removed?;
        info!(
            first,
            bytes = self.digest.bytes,
            compressed_bytes = bytes,
            "history segment compressed"
        );
        Ok(())
    }
}

impl fmt::Debug for SegmentCompression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentCompression")
            .field(&self.temporary)
            .finish()
    }
}

impl Drop for SegmentCompression {
    fn drop(&mut self) {
        // Not fatal: the next start removes unfinished files.
        let _ = disk::remove_file(&self.temporary);
    }
}

/// Removes the plain files of a segment that has a compressed file, after that file's name is durable.
pub(crate) fn remove_plain_files(dir: &Path, first: u64) -> Result<(), StoreError> {
    for name in [DiskName::HistoryLines(first), DiskName::HistoryIndex(first)] {
        disk::sync_dir(dir)?;
        disk::remove_file_gradually(&dir.join(name.file_name()))?;
    }
    Ok(())
}

/// Writes the plain files of a compressed segment, so that it can be shortened. The caller then removes the compressed
/// file with [`remove_compressed_file`]; until then, that file counts.
pub(super) fn write_plain_files(dir: &Path, first: u64) -> Result<(), StoreError> {
    let path = |name: DiskName| dir.join(name.file_name());
    let source = path(DiskName::HistoryCompressed(first));
    let segment = CompressedSegment::open_file(&source, first, Arc::default())?;
    let entries = segment.verified_entries(false, &mut |_| {});
    let entries = entries.map_err(|error| error.in_file(&source))?;
    let index = encode_index(first, &entries, Some(segment.digest().footer()));
    disk::replace(&path(DiskName::HistoryIndex(first)), &[&index])?;
    disk::replace_with(&path(DiskName::HistoryLines(first)), |mut file| {
        let mut written = Ok(());
        let read = segment.verify(false, &mut |lines| {
            if written.is_ok() {
                written = file.write_all(lines);
            }
        });
        written.and(read.map_err(io::Error::other))
    })?;
    Ok(())
}

/// Removes the compressed file of a segment that has plain files, durably.
pub(super) fn remove_compressed_file(dir: &Path, first: u64) -> Result<(), StoreError> {
    disk::remove_file(&dir.join(DiskName::HistoryCompressed(first).file_name()))?;
    disk::sync_dir(dir)
}
