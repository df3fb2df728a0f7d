//! Checking every byte of a compressed segment.

use std::sync::Arc;

use bytes::Bytes;
use tidings_encoding::Digest;
use tidings_platform::Priority;

use super::cache::SegmentCache;
use super::error::SegmentError;
use super::segment::{CompressedSegment, check_section, damaged_block, split_lines};
use super::source::read_exact;
use super::table::{Block, SKIPPABLE_HEADER_BYTES, SectionId, Table, length, skippable_header};
use crate::disk::{u32_at, u64_at};
use crate::history::digest::index_crc;
use crate::history::index_file::IndexEntry;
use crate::history::recovery::check_line;

/// Size of one request while a whole segment is checked at once.
const REQUEST_BYTES: u64 = 1024 * 1024;

/// Checks a segment in steps. It bypasses the caches, so that it reads what the source has now.
pub struct Verification {
    checker: Arc<BlockChecker>,
    /// Position of the next block.
    next: usize,
    /// The entries of the lines that were checked.
    entries: Vec<IndexEntry>,
}

/// Compares blocks with the sections of their segment.
struct BlockChecker {
    /// The segment's first frame.
    first: u64,
    parse: bool,
    digests: Bytes,
    checksums: Bytes,
    cache: Arc<SegmentCache>,
}

impl CompressedSegment {
    /// Reads every byte, and checks all checksums. With `parse`, also checks that each line is a frame with the
    /// expected index and digest. `each` receives all lines in order, a block at a time.
    ///
    /// # Errors
    ///
    /// [`SegmentError::Read`] and [`SegmentError::Damaged`].
    pub fn verify(&self, parse: bool, each: &mut dyn FnMut(&[u8])) -> Result<(), SegmentError> {
        self.verified_entries(parse, each).map(drop)
    }

    /// As [`CompressedSegment::verify`]. Returns the entries of the plain segment's index.
    pub(crate) fn verified_entries(
        &self,
        parse: bool,
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<Vec<IndexEntry>, SegmentError> {
        let mut verification = Verification::begin(self, parse)?;
        let each = &mut |lines: Bytes| each(&lines);
        while verification.step(self, REQUEST_BYTES, Priority::Normal, each)? {}
        Ok(verification.entries)
    }
}

impl Verification {
    /// Checks the table and the sections. `parse` is as for [`CompressedSegment::verify`].
    ///
    /// # Errors
    ///
    /// [`SegmentError::Read`] and [`SegmentError::Damaged`].
    pub fn begin(segment: &CompressedSegment, parse: bool) -> Result<Self, SegmentError> {
        let table = &segment.table;
        if Table::read(&*segment.source)? != *table {
            return Err(SegmentError::damaged(table.end(), "the table has changed"));
        }
        let (mut digests, mut checksums) = (Bytes::new(), Bytes::new());
        for section in &table.sections {
            let start = section.stored.start - SKIPPABLE_HEADER_BYTES;
            let mut bytes = read_exact(&*segment.source, start..section.stored.end)?;
            let header = bytes.split_to(SKIPPABLE_HEADER_BYTES as usize);
            if header[..] != skippable_header(length(&section.stored)) {
                let what = format!("section {} has an invalid header", section.id.0);
                return Err(SegmentError::damaged(start, what));
            }
            check_section(section, &bytes)?;
            if table.section(SectionId::DIGESTS) == Some(section) {
                digests = segment.decode_digests(&bytes)?;
            } else if table.section(SectionId::CHECKSUMS) == Some(section) {
                checksums = bytes;
            }
        }
        Ok(Self {
            checker: Arc::new(BlockChecker {
                first: table.digest.first.get(),
                parse,
                digests,
                checksums,
                cache: Arc::clone(&segment.cache),
            }),
            next: 0,
            entries: Vec::with_capacity(table.digest.count as usize),
        })
    }

    /// Checks the next blocks, with about `stored_bytes` compressed bytes. Returns `false` once everything is checked.
    /// With [`Priority::Idle`], the segment must have a cache of its own.
    ///
    /// # Errors
    ///
    /// [`SegmentError::Read`] and [`SegmentError::Damaged`].
    pub fn step(
        &mut self,
        segment: &CompressedSegment,
        stored_bytes: u64,
        priority: Priority,
        each: &mut dyn FnMut(Bytes),
    ) -> Result<bool, SegmentError> {
        let table = &segment.table;
        let rest = &table.blocks[self.next..];
        let Some(first) = rest.first() else {
            let digest = &table.digest;
            if index_crc(digest.first.get(), &self.entries) != digest.index_crc {
                let what = "the checksum over the entries of all frames does not match";
                return Err(SegmentError::damaged(table.end(), what));
            }
            return Ok(false);
        };
        let end = first.stored.start + stored_bytes;
        let blocks = &rest[..rest.partition_point(|it| it.stored.end <= end).max(1)];
        for (block, frame) in blocks.iter().zip(segment.read_frames(blocks)?) {
            let (checker, block) = (Arc::clone(&self.checker), block.clone());
            let checked = priority.compute(block.bytes(), move || checker.check(&block, &frame));
            let (lines, entries) = checked?;
            self.entries.extend(entries);
            each(lines);
        }
        self.next += blocks.len();
        Ok(true)
    }
}

impl BlockChecker {
    /// Returns the lines in the zstd frame of a block, and their entries.
    fn check(
        &self,
        block: &Block,
        stored: &[u8],
    ) -> Result<(Bytes, Vec<IndexEntry>), SegmentError> {
        let mut buffer = self.cache.buffers.take(block.bytes());
        // Unlike a reader, this checks zstd's own checksum too.
        let decompressed = self.cache.decompress(stored, buffer.as_mut());
        decompressed.map_err(|error| damaged_block(block, error))?;
        let decoded = split_lines(block, buffer.into_bytes())?;
        let (mut digests, mut entries) = (Digest::EMPTY, Vec::with_capacity(decoded.offsets.len()));
        for (at, frame) in block.frames.clone().enumerate() {
            let ordinal = (frame - self.first) as usize;
            let entry = IndexEntry {
                offset: block.lines.start as u32 + decoded.offsets[at],
                crc: u32_at(&self.checksums, 4 * ordinal),
                digest: Digest(u64_at(&self.digests, 8 * ordinal)),
            };
            check_line(decoded.line(at), &entry, frame, self.parse)
                .map_err(|what| damaged_block(block, format!("frame {frame}: {what}")))?;
            digests.0 |= entry.digest.0;
            entries.push(entry);
        }
        match digests == block.digests {
            true => Ok((decoded.lines, entries)),
            false => Err(damaged_block(block, "its digest in the table is wrong")),
        }
    }
}
