//! A part of the index, and the list of all parts.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidings_event::{Index, Rules};

/// The sections of a part. Their order is part of the file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Section {
    Shapes,
    ShapeColumn,
    TimeColumn,
    FrameColumn,
    NodeNames,
    NodeColumn,
    KeyHashes,
    KeyPostings,
    Words,
    WordPostings,
    Trigrams,
    Codes,
    CodePostings,
    Ids,
}

/// One value for each [`Section`]. `None` if it was left out to keep the index small.
pub(super) type BySection<T> = [Option<T>; Section::Ids as usize + 1];

/// What is known about a part without loading a section.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PartHeader {
    pub(super) frames: Range<Index>,
    pub(super) events: u32,
    /// Size of its lines.
    pub(super) bytes: u64,
    /// The earliest and the latest `Time` of its events, in microseconds since 1970.
    pub(super) micros: (i64, i64),
    /// Whether `make_readable` changes none of its lines, so that readers can skip that check.
    pub(super) is_readable: bool,
    /// The [`version_of`] the rules that gave severities, nodes and sentences.
    pub(super) rules: u64,
}

/// Where a section is in its file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Extent {
    pub(super) offset: u64,
    pub(super) bytes: u32,
    pub(super) crc: u32,
}

/// Where the sections of a part are.
#[derive(Debug)]
pub(super) enum Storage {
    Memory(BySection<Bytes>),
    File(Arc<PathBuf>, BySection<Extent>),
}

/// The index of consecutive frames.
#[derive(Debug)]
pub(crate) struct Part {
    /// Unique in this process; names the part in the cache.
    pub(super) id: u64,
    pub(super) header: PartHeader,
    pub(super) storage: Storage,
    /// The last rules that were found to agree with the part's for all its events.
    pub(super) agreeing_rules: AtomicU64,
    /// Set by the question that finds the damage. The indexer then builds the part again.
    pub(super) is_damaged: AtomicBool,
}

/// A section that a question needs is absent or damaged, so the question reads the frames instead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unusable;

/// All parts at one moment, in ascending order and without overlaps.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parts(pub(super) Arc<[Arc<Part>]>);

impl Part {
    pub(super) fn new(header: PartHeader, storage: Storage) -> Arc<Part> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Part {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            agreeing_rules: AtomicU64::new(header.rules),
            header,
            storage,
            is_damaged: AtomicBool::new(false),
        })
    }

    pub(super) fn has(&self, section: Section) -> bool {
        match &self.storage {
            Storage::Memory(sections) => sections[section as usize].is_some(),
            Storage::File(_, sections) => sections[section as usize].is_some(),
        }
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// The size of its sections.
    pub(super) fn index_bytes(&self) -> u64 {
        match &self.storage {
            Storage::Memory(sections) => sections.iter().flatten().map(|it| it.len() as u64).sum(),
            Storage::File(_, sections) => sections.iter().flatten().map(|it| it.bytes as u64).sum(),
        }
    }
}

/// A number that changes with any rule: a registered one, or a built-in one after an upgrade.
pub(super) fn version_of(rules: &Rules) -> u64 {
    rules.id() ^ rules.fingerprint("", "")
}

impl Parts {
    /// The part that has this frame, and its frames. Without one, the frames between the neighbouring parts.
    pub(crate) fn around(&self, frame: Index) -> (Range<Index>, Option<Arc<Part>>) {
        let at = (self.0).partition_point(|part| part.header.frames.end <= frame);
        match self.0.get(at) {
            Some(part) if part.header.frames.start <= frame => {
                (part.header.frames.clone(), Some(Arc::clone(part)))
            }
            next => {
                let previous = self.0[..at].last();
                let start = previous.map_or(Index::ZERO, |part| part.header.frames.end);
                let end = next.map_or(Index(u64::MAX), |part| part.header.frames.start);
                (start..end, None)
            }
        }
    }
}
