//! Writing a compressed segment.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidings_encoding::{Digest, FrameView, Index, Timestamp};
use tidings_platform::Priority;
use zstd::bulk::Compressor;
use zstd::zstd_safe::CParameter;

use super::error::SegmentError;
use super::segment::CompressedSegment;
use super::source::{ByteSource, read_exact};
use super::table::{SectionId, Table, length, skippable_header};
use crate::history::digest::{SegmentDigest, index_crc};
use crate::history::index_file::IndexEntry;
use crate::history::recovery::{check_line, recover_lines};

/// Size of the lines of a block, unless one line is longer. A question reads this much at once, and a subscriber twice
/// as much. Half the size would need 15 % more disk space; twice the size would double the time to read one event.
pub(crate) const BLOCK_BYTES_MAX: u64 = 240 * 1024;
/// For events of 1.4 KB, the usual level yields 110 bytes in 7.5 µs, and the fast one 122 bytes in 1.3 µs.
const LEVEL: i32 = 7;
const FAST_LEVEL: i32 = 1;
/// Without shorter matches, events take 5 % less space and decompress 10 % faster.
const MATCH_BYTES_MIN: u32 = 7;
/// The usual level would clear and search a table that is four times as large. That takes a third more time, and saves
/// 0.1 % of the space.
const HASH_TABLE_BITS: u32 = 17;
/// Blocks that one step copies from a compressed segment.
const COPIED_BLOCKS: usize = 64;

/// Writes a compressed segment in steps.
pub(crate) struct SegmentEncoder {
    input: Input,
    output: CompressedOutput,
}

/// Writes the parts of a compressed segment, in the order of its format.
pub(crate) struct CompressedOutput {
    /// What was written so far.
    table: Table,
    level: i32,
    priority: Priority,
    /// A compressor of that level between two uses.
    compressor: Arc<Mutex<Option<Compressor<'static>>>>,
}

#[derive(Clone)]
enum Input {
    Plain {
        lines: Arc<dyn ByteSource>,
        entries: Arc<[IndexEntry]>,
    },
    Compressed(Arc<CompressedSegment>),
}

impl SegmentEncoder {
    /// Compresses the lines of a plain segment, and checks each of them against its entry.
    pub(crate) fn compressing(
        digest: SegmentDigest,
        lines: Arc<dyn ByteSource>,
        entries: Arc<[IndexEntry]>,
    ) -> Self {
        Self::new(digest, Input::Plain { lines, entries })
    }

    /// Copies the blocks of a compressed segment, and checks their CRCs.
    pub(crate) fn copying(segment: Arc<CompressedSegment>) -> Self {
        Self::new(segment.digest(), Input::Compressed(segment))
    }

    fn new(digest: SegmentDigest, input: Input) -> Self {
        let output = CompressedOutput::new(digest);
        Self { input, output }
    }

    pub(crate) fn digest(&self) -> SegmentDigest {
        self.output.table.digest
    }

    /// Compresses the remaining blocks with the fast level.
    pub(crate) fn prefer_speed(&mut self) {
        if self.output.level != FAST_LEVEL {
            (self.output.level, self.output.compressor) = (FAST_LEVEL, Arc::default());
        }
    }

    pub(crate) fn set_priority(&mut self, priority: Priority) {
        self.output.priority = priority;
    }

    /// Size of the output so far.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.output.table.end()
    }

    /// Writes the next blocks. Returns `false` if there were none left.
    pub(crate) fn step(&mut self, out: &mut dyn Write) -> Result<bool, SegmentError> {
        if self.output.table.next_line().0 == self.output.table.digest.next().get() {
            return Ok(false);
        }
        match self.input.clone() {
            Input::Plain { lines, entries } => self.compress_block(&*lines, &entries, out)?,
            Input::Compressed(segment) => self.copy_blocks(&segment, out)?,
        }
        Ok(true)
    }

    /// Writes the remaining blocks, all sections and the table. Returns the size of the compressed segment.
    pub(crate) fn finish(
        mut self,
        sections: &[(SectionId, &[u8])],
        out: &mut dyn Write,
    ) -> Result<u64, SegmentError> {
        while self.step(out)? {}
        match self.input.clone() {
            Input::Plain { entries, .. } => self.output.write_entries(&entries, out)?,
            Input::Compressed(segment) => {
                for id in [SectionId::DIGESTS, SectionId::CHECKSUMS] {
                    let bytes = segment.read_section(id)?.unwrap_or_default();
                    self.output.write_section(id, &bytes, out)?;
                }
            }
        }
        let digest = self.digest();
        self.output.finish(digest, sections, out)
    }

    fn compress_block(
        &mut self,
        source: &dyn ByteSource,
        entries: &[IndexEntry],
        out: &mut dyn Write,
    ) -> Result<(), SegmentError> {
        let (digest, (first, start)) = (self.output.table.digest, self.output.table.next_line());
        let rest = &entries[(first - digest.first.get()) as usize..];
        let end_of = |at: usize| rest.get(at + 1).map_or(digest.bytes, |it| it.offset.into());
        let further = (1..rest.len()).take_while(|at| end_of(*at) - start <= BLOCK_BYTES_MAX);
        let count = 1 + further.count();
        let lines = read_exact(source, start..end_of(count - 1))?;
        let mut digests = Digest::EMPTY;
        for (at, entry) in rest[..count].iter().enumerate() {
            let (offset, frame) = (u64::from(entry.offset), first + at as u64);
            let line = &lines[(offset - start) as usize..(end_of(at) - start) as usize];
            check_line(line, entry, frame, false)
                .map_err(|what| SegmentError::damaged(offset, format!("frame {frame}: {what}")))?;
            digests.0 |= entry.digest.0;
        }
        self.output.write_block(&lines, count, digests, out)
    }

    fn copy_blocks(
        &mut self,
        segment: &CompressedSegment,
        out: &mut dyn Write,
    ) -> Result<(), SegmentError> {
        let rest = &segment.table.blocks[self.output.table.blocks.len()..];
        let blocks = &rest[..rest.len().min(COPIED_BLOCKS)];
        for (block, stored) in blocks.iter().zip(segment.read_frames(blocks)?) {
            out.write_all(&stored).map_err(SegmentError::Write)?;
            let sizes = [&block.stored, &block.lines, &block.frames].map(length);
            self.output
                .table
                .push_block(sizes, block.crc, block.digests);
        }
        Ok(())
    }
}

impl CompressedOutput {
    /// Only the first frame of `digest` counts.
    pub(crate) fn new(digest: SegmentDigest) -> Self {
        Self {
            table: Table::new(digest),
            level: LEVEL,
            priority: Priority::Normal,
            compressor: Arc::default(),
        }
    }

    /// Writes the lines of the next `count` frames. `digests` is the union of their digests.
    pub(crate) fn write_block(
        &mut self,
        lines: &[u8],
        count: usize,
        digests: Digest,
        out: &mut dyn Write,
    ) -> Result<(), SegmentError> {
        let stored = self.compress(lines)?;
        out.write_all(&stored).map_err(SegmentError::Write)?;
        let sizes = [stored.len(), lines.len(), count].map(|size| size as u64);
        (self.table).push_block(sizes, crc32fast::hash(&stored), digests);
        Ok(())
    }

    /// Writes the sections with the digests and the checksums of all frames.
    pub(crate) fn write_entries(
        &mut self,
        entries: &[IndexEntry],
        out: &mut dyn Write,
    ) -> Result<(), SegmentError> {
        let digests = entries.iter().flat_map(|it| it.digest.0.to_le_bytes());
        let digests = self.compress(&digests.collect::<Vec<u8>>())?;
        self.write_section(SectionId::DIGESTS, &digests, out)?;
        let checksums = entries.iter().flat_map(|it| it.crc.to_le_bytes());
        self.write_section(SectionId::CHECKSUMS, &checksums.collect::<Vec<u8>>(), out)
    }

    /// Writes further sections, and the table with the digest of all lines. Returns the size of the compressed segment.
    pub(crate) fn finish(
        mut self,
        digest: SegmentDigest,
        sections: &[(SectionId, &[u8])],
        out: &mut dyn Write,
    ) -> Result<u64, SegmentError> {
        for (id, bytes) in sections {
            self.write_section(*id, bytes, out)?;
        }
        self.table.digest = digest;
        let table = self.table.encode();
        out.write_all(&table).map_err(SegmentError::Write)?;
        Ok(self.table.end() + table.len() as u64)
    }

    /// Makes one zstd frame.
    fn compress(&self, bytes: &[u8]) -> Result<Vec<u8>, SegmentError> {
        let (level, unused) = (self.level, Arc::clone(&self.compressor));
        let bytes = bytes.to_vec();
        let compressed = self.priority.compute(bytes.len(), move || {
            let compressor = unused.lock().take();
            let mut compressor = compressor.map_or_else(|| new_compressor(level), Ok)?;
            let compressed = compressor.compress(&bytes);
            *unused.lock() = Some(compressor);
            compressed
        });
        compressed.map_err(SegmentError::Write)
    }

    fn write_section(
        &mut self,
        id: SectionId,
        bytes: &[u8],
        out: &mut dyn Write,
    ) -> Result<(), SegmentError> {
        let size = u32::try_from(bytes.len()).ok();
        let Some(size) = size.filter(|_| self.table.section(id).is_none()) else {
            let what = format!("section {} exists already, or has 4 GiB or more", id.0);
            return Err(SegmentError::Write(io::Error::other(what)));
        };
        out.write_all(&skippable_header(size.into()))
            .and_then(|()| out.write_all(bytes))
            .map_err(SegmentError::Write)?;
        self.table.push_section(id, size, crc32fast::hash(bytes));
        Ok(())
    }
}

fn new_compressor(level: i32) -> io::Result<Compressor<'static>> {
    let mut compressor = Compressor::new(level)?;
    if level == LEVEL {
        compressor.set_parameter(CParameter::HashLog(HASH_TABLE_BITS))?;
    }
    compressor.set_parameter(CParameter::MinMatch(MATCH_BYTES_MIN))?;
    // So that `zstd -t` and query engines detect damage, too.
    compressor.set_parameter(CParameter::ChecksumFlag(true))?;
    Ok(compressor)
}

/// Compresses a segment that is in memory, with these further sections. The times are those at which its first and its
/// last frame were recorded.
///
/// # Errors
///
/// [`SegmentError::Damaged`] unless `lines` are one or more frames with consecutive indexes.
pub fn compress_lines(
    lines: &[u8],
    first_time: Timestamp,
    last_time: Timestamp,
    sections: &[(SectionId, &[u8])],
) -> Result<Vec<u8>, SegmentError> {
    let first_line = &lines[..memchr::memchr(b'\n', lines).map_or(0, |newline| newline + 1)];
    let first = FrameView::parse(first_line)
        .map_err(|error| SegmentError::damaged(0, format!("the line is not a frame ({error})")))?;
    let first = first.index().get();
    let recovered = recover_lines(first, &[], &mut &lines[..]).map_err(SegmentError::Read)?;
    if let Some(what) = recovered.fault {
        return Err(SegmentError::damaged(recovered.bytes, what));
    }
    let digest = SegmentDigest {
        first: Index(first),
        count: recovered.entries.len() as u64,
        bytes: recovered.bytes,
        index_crc: index_crc(first, &recovered.entries),
        first_time,
        last_time,
    };
    let (lines, mut out) = (Arc::new(Bytes::copy_from_slice(lines)), Vec::new());
    SegmentEncoder::compressing(digest, lines, recovered.entries.into())
        .finish(sections, &mut out)?;
    Ok(out)
}
