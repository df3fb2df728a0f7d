//! A sealed segment in the compressed format, for the archive or for the local disk.

use std::fmt;
use std::io::{self, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use tidings_encoding::Index;
use tidings_platform::Priority;

use super::digest::{SegmentDigest, index_crc};
use super::reader::{HistoryFiles, LinesFile, SealedSegment};
use super::recovery::load_index;
use crate::compressed::{ByteSource, SectionId, SegmentEncoder};
use crate::error::StoreError;
use crate::layout::DiskName;

/// Writes a sealed segment in the compressed format, in steps. It keeps the segment's file open, so it can finish after
/// retention has removed the segment. Calls block on disk I/O.
pub struct SegmentExport {
    pub(super) encoder: SegmentEncoder,
    /// The file that is read, and the name of the output in errors.
    source: PathBuf,
    pub(super) target: PathBuf,
}

/// The lines of a plain segment.
struct PlainLines {
    file: LinesFile,
    bytes: u64,
}

impl HistoryFiles {
    /// Begins to export the sealed segment that begins at `first`, whether it is plain or compressed.
    ///
    /// # Errors
    ///
    /// [`StoreError::NotSealed`] if the history has no such segment, [`StoreError::Damaged`] and [`StoreError::Io`].
    pub fn export_segment(&self, first: Index) -> Result<SegmentExport, StoreError> {
        let not_sealed = || StoreError::NotSealed { first: first.get() };
        let export = || {
            let segment = self.sealed(first.get()).ok_or_else(not_sealed)?;
            let encoder = match segment.compressed_bytes {
                Some(_) => SegmentEncoder::copying(self.open_compressed(&segment)?),
                None => self.plain_encoder(&segment)?,
            };
            Ok(SegmentExport::new(encoder, self.path(segment.file())))
        };
        // If retention has removed the segment meanwhile, its files are not missing.
        let exported = self.retry_after_replacement(export);
        exported.map_err(|error| self.sealed(first.get()).map_or_else(not_sealed, |_| error))
    }

    fn plain_encoder(&self, segment: &SealedSegment) -> Result<SegmentEncoder, StoreError> {
        let index = self.path(DiskName::HistoryIndex(segment.first));
        let entries = match self.index_in_memory(segment.first) {
            Some(entries) => entries,
            None => match load_index(&index, segment.first)? {
                (entries, footer)
                    if (footer.count, footer.bytes) == (segment.count, segment.bytes) =>
                {
                    entries.into()
                }
                _ => {
                    return Err(StoreError::damaged(
                        &index,
                        0,
                        "it describes another segment",
                    ));
                }
            },
        };
        let path = self.path(segment.file());
        let lines = PlainLines {
            file: (self.file(segment.first, &path)).map_err(StoreError::io("open", &path))?,
            bytes: segment.bytes,
        };
        let digest = segment.digest(index_crc(segment.first, &entries));
        Ok(SegmentEncoder::compressing(
            digest,
            Arc::new(lines),
            entries,
        ))
    }
}

impl SegmentExport {
    pub(super) fn new(encoder: SegmentEncoder, source: PathBuf) -> Self {
        let target = DiskName::HistoryCompressed(encoder.digest().first.get());
        Self {
            encoder,
            source,
            target: target.file_name().into(),
        }
    }

    /// Describes the plain segment.
    #[must_use]
    pub fn digest(&self) -> SegmentDigest {
        self.encoder.digest()
    }

    /// Compresses six times as fast from now on, with a result that is a tenth larger.
    pub fn prefer_speed(&mut self) {
        self.encoder.prefer_speed();
    }

    /// Sets the priority of the remaining compression, which is [`Priority::Normal`] at first.
    pub fn set_priority(&mut self, priority: Priority) {
        self.encoder.set_priority(priority);
    }

    /// Writes the next part, which takes about 2 ms. Returns `false` when only [`SegmentExport::finish`] remains.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] when the segment differs from its checksums, and [`StoreError::Io`].
    pub fn step(&mut self, out: &mut dyn Write) -> Result<bool, StoreError> {
        let stepped = self.encoder.step(out);
        stepped.map_err(|error| error.in_copy(&self.source, &self.target))
    }

    /// Writes everything that remains, with these further sections. Returns the size of the whole output.
    ///
    /// # Errors
    ///
    /// As [`SegmentExport::step`].
    pub fn finish(
        self,
        sections: &[(SectionId, &[u8])],
        out: &mut dyn Write,
    ) -> Result<u64, StoreError> {
        let finished = self.encoder.finish(sections, out);
        finished.map_err(|error| error.in_copy(&self.source, &self.target))
    }
}

impl fmt::Debug for SegmentExport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentExport").field(&self.source).finish()
    }
}

impl ByteSource for PlainLines {
    fn size(&self) -> u64 {
        self.bytes
    }

    fn read_range(&self, range: Range<u64>) -> io::Result<Bytes> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.file.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes.into())
    }
}
