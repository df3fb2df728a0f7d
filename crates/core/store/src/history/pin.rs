//! Copying the history to another server: digests of its segments up to one frame, and pins that
//! keep their files while they are read.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidings_event::{Index, Timestamp};
use tidings_platform::fs::{File, FileExt as _};
use tracing::warn;

use super::growing::GrowingSegment;
use super::index_file::{Footer, IndexEntry, encode_header};
use super::reader::{HistoryFiles, SealedSegment};
use super::segments::{SegmentFiles, read_footer};
use super::{PendingSeal, recovery, remove_segment_files};
use crate::disk;
use crate::error::StoreError;
use crate::layout::DiskName;

/// The content of one segment in a few numbers, to compare it with another server's.
///
/// Two segments of one timeline with the same `first`, `count`, `bytes` and `index_crc` have the
/// same lines: the checksum covers the offset, checksum and digest of each line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentDigest {
    /// Its first frame.
    pub first: Index,
    /// Number of frames; at least one.
    pub count: u64,
    /// Size of its lines.
    pub bytes: u64,
    /// CRC-32 of its index's header and entries.
    pub index_crc: u32,
    /// When its first frame was made; may differ between servers.
    pub first_time: Timestamp,
    /// When its last frame was made; may differ between servers.
    pub last_time: Timestamp,
}

impl SegmentDigest {
    /// Index of the frame that follows.
    #[must_use]
    pub fn next(&self) -> Index {
        Index(self.first.get().saturating_add(self.count))
    }

    /// The footer of a sealed segment with this content.
    pub(crate) fn footer(&self) -> Footer {
        Footer {
            count: self.count,
            bytes: self.bytes,
            first_time: self.first_time,
            last_time: self.last_time,
            index_crc: self.index_crc,
        }
    }

    /// Whether a sealed segment with this footer has the same lines.
    pub(crate) fn matches_footer(&self, footer: &Footer) -> bool {
        (self.count, self.bytes, self.index_crc) == (footer.count, footer.bytes, footer.index_crc)
    }
}

/// CRC-32 of an index's header and entries.
pub(crate) fn index_crc(first: u64, entries: &[IndexEntry]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&encode_header(first));
    let mut raw = Vec::with_capacity(super::index_file::ENTRY_BYTES);
    for entry in entries {
        raw.clear();
        entry.encode(&mut raw);
        crc.update(&raw);
    }
    crc.finalize()
}

/// Counts the readers of a history's files, and keeps the files that retention removes meanwhile.
#[derive(Debug, Default)]
pub(crate) struct Pins {
    state: Mutex<PinState>,
}

#[derive(Debug, Default)]
struct PinState {
    readers: usize,
    /// Segments to delete once there are no readers.
    deferred: Vec<u64>,
    /// Another history has replaced this one in the folder, so nothing is deleted any more.
    abandoned: bool,
}

impl Pins {
    pub(super) fn take(self: &Arc<Self>) -> Pin {
        self.state.lock().readers += 1;
        Pin {
            pins: Arc::clone(self),
        }
    }

    /// Defers the removal of a segment if there are readers. Returns whether it did.
    pub(crate) fn defer_removal(&self, first: u64) -> bool {
        let mut state = self.state.lock();
        if state.readers > 0 {
            state.deferred.push(first);
        }
        state.readers > 0
    }

    /// Cancels all deferred removals: another history has replaced this one in the folder.
    pub(crate) fn abandon(&self) {
        let mut state = self.state.lock();
        state.abandoned = true;
        state.deferred.clear();
    }
}

/// One reader of the history's files.
#[derive(Debug)]
pub(super) struct Pin {
    pins: Arc<Pins>,
}

impl Pin {
    /// Removes the reader. Returns the segments to delete now.
    fn release(&self) -> Vec<u64> {
        let mut state = self.pins.state.lock();
        state.readers -= 1;
        if state.readers > 0 || state.abandoned {
            return Vec::new();
        }
        std::mem::take(&mut state.deferred)
    }
}

/// All segments up to one frame. Their files exist until this value is dropped, which may delete
/// them.
#[derive(Debug)]
pub struct PinnedHistory {
    dir: PathBuf,
    to: u64,
    sealed: Vec<SealedSegment>,
    pending: Vec<Arc<PendingSeal>>,
    /// The part of the active segment that belongs to the pinned history.
    active: Option<SegmentDigest>,
    /// The files of that segment.
    growing: Arc<GrowingSegment>,
    /// The file that was read last.
    open: Mutex<Option<(Index, Arc<File>)>>,
    pin: Pin,
}

impl PinnedHistory {
    pub(super) fn new(
        dir: &Path,
        files: &HistoryFiles,
        pending: &[Arc<PendingSeal>],
        growing: &Arc<GrowingSegment>,
        pin: Pin,
        to: Index,
    ) -> Self {
        let (sealed, active) = files.with_table(|table| {
            let within = table.sealed.iter().take_while(|s| s.first <= to.get());
            let active = &table.active;
            let count = active.entries.len().min(
                usize::try_from((to.get() + 1).saturating_sub(active.first)).unwrap_or(usize::MAX),
            );
            let digest = (count > 0).then(|| SegmentDigest {
                first: Index(active.first),
                count: count as u64,
                bytes: active
                    .entries
                    .get(count)
                    .map_or(active.bytes, |next| u64::from(next.offset)),
                index_crc: index_crc(active.first, &active.entries[..count]),
                first_time: active.first_time,
                last_time: active.last_time,
            });
            (within.copied().collect(), digest)
        });
        Self {
            dir: dir.to_owned(),
            to: to.get(),
            sealed,
            pending: pending.to_vec(),
            active,
            growing: Arc::clone(growing),
            open: Mutex::default(),
            pin,
        }
    }

    /// The digest of each segment, up to the pinned frame. Reads a little of each index file.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`], [`StoreError::Missing`] and [`StoreError::Io`].
    pub fn digests(&self) -> Result<Vec<SegmentDigest>, StoreError> {
        let mut digests = Vec::with_capacity(self.sealed.len() + 1);
        for segment in &self.sealed {
            digests.push(self.digest(segment)?);
        }
        digests.extend(self.active);
        Ok(digests)
    }

    fn digest(&self, segment: &SealedSegment) -> Result<SegmentDigest, StoreError> {
        let path = self.path(DiskName::HistoryIndex(segment.first));
        self.complete(Index(segment.first))?;
        let mut digest = SegmentDigest {
            first: Index(segment.first),
            count: segment.count,
            bytes: segment.bytes,
            index_crc: 0,
            first_time: segment.first_time,
            last_time: segment.last_time,
        };
        if segment.next() <= self.to + 1 {
            digest.index_crc = read_footer(&path)?.index_crc;
            return Ok(digest);
        }
        let (entries, _) = recovery::load_index(&path, segment.first)?;
        let count = (self.to + 1 - segment.first) as usize;
        let Some(next) = entries.get(count) else {
            return Err(StoreError::damaged(
                &path,
                0,
                "the index has fewer frames than its segment",
            ));
        };
        digest.count = count as u64;
        digest.bytes = u64::from(next.offset);
        digest.index_crc = index_crc(segment.first, &entries[..count]);
        Ok(digest)
    }

    /// Waits until the files of a sealed segment are complete: its footer and its last lines may not be written yet.
    fn complete(&self, first: Index) -> Result<(), StoreError> {
        let pending = self.pending.iter().find(|it| it.first == first.get());
        pending.map_or(Ok(()), |pending| pending.complete())
    }

    /// Checks the lines of a sealed segment against its index before they are sent, so that the
    /// receiver does not get damaged lines. The active segment needs no check: its lines were
    /// checked when they were written.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`], [`StoreError::Missing`] and [`StoreError::Io`].
    pub fn check(&self, first: Index) -> Result<(), StoreError> {
        if !self.sealed.iter().any(|s| s.first == first.get()) {
            return Ok(());
        }
        self.complete(first)?;
        let pair = SegmentFiles {
            first: first.get(),
            lines: self.path(DiskName::HistoryLines(first.get())),
            index: self.path(DiskName::HistoryIndex(first.get())),
        };
        let (entries, footer) = recovery::load_index(&pair.index, pair.first)?;
        let (lines, bytes) = (&pair.lines, footer.bytes);
        recovery::check_lines(lines, pair.first, &entries, bytes, false, &mut |_| {})
    }

    /// Reads `bytes` bytes of a segment's lines.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`], also when the file is too short.
    pub fn read(&self, first: Index, offset: u64, bytes: usize) -> Result<Bytes, StoreError> {
        let path = self.path(DiskName::HistoryLines(first.get()));
        if self.active.is_some_and(|active| active.first == first) {
            let mut buffer = vec![0; bytes];
            self.growing
                .read_exact_at(&mut buffer, offset)
                .map_err(StoreError::io("read", &path))?;
            return Ok(buffer.into());
        }
        let known = self.open.lock().clone();
        let file = match known {
            Some((open, file)) if open == first => file,
            _ => {
                self.complete(first)?;
                let file = Arc::new(File::open(&path).map_err(StoreError::io("open", &path))?);
                *self.open.lock() = Some((first, Arc::clone(&file)));
                file
            }
        };
        let mut buffer = vec![0; bytes];
        file.read_exact_at(&mut buffer, offset)
            .map_err(StoreError::io("read", &path))?;
        Ok(buffer.into())
    }

    fn path(&self, name: DiskName) -> PathBuf {
        self.dir.join(name.file_name())
    }
}

impl Drop for PinnedHistory {
    fn drop(&mut self) {
        let deferred = self.pin.release();
        let removed = deferred
            .iter()
            .try_for_each(|&first| remove_segment_files(&self.dir, first))
            .and_then(|()| match deferred.is_empty() {
                true => Ok(()),
                false => disk::sync_dir(&self.dir),
            });
        if let Err(error) = removed {
            // Not fatal: the next start finds the files, and retention deletes them then.
            warn!(%error, "cannot delete history segments that are no longer in use");
        }
    }
}
