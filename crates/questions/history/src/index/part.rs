//! A part of the index, and the list of all parts.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidings_encoding::Index;
use tidings_timeline::{ArchivedSegment, HistoryReader};

/// Number of the sections among which a [`Layout::Compact`] part divides its keys, and its filter of codes. A question
/// about one key reads one of them.
pub(super) const SHARDS: u8 = 16;
/// Number of the sections of a [`Layout::Plain`] part that versions before 1.0.0 know.
pub(super) const PLAIN_SECTIONS: usize = 14;
/// Number of the fields that have a [`Section::Values`].
pub(super) const VALUE_SECTIONS: u8 = 4;

/// The format of a part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Layout {
    /// For plain segments. Earlier versions of tidings read it.
    #[default]
    Plain,
    /// For compressed and archived segments, where each read is expensive. Its sections are compressed, it has shards,
    /// and its postings are more precise.
    Compact,
}

/// The sections of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// In place of `KeyHashes` and `KeyPostings`.
    KeyShard(u8),
    CodeGrams(u8),
    Values(u8),
}

/// A value for each [`Section`] that a part has. Some are left out to keep the index small.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct BySection<T>(pub(super) Vec<Option<T>>);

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
    /// The version of the rules that gave severities, nodes and sentences.
    pub(super) rules: u64,
    /// Files have it in their trailer.
    #[serde(skip)]
    pub(super) layout: Layout,
    /// Of its segment when it was built. Files have it after their directory.
    #[serde(skip)]
    pub(super) erasure_version: u64,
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
    Archive(ArchivedSegment, BySection<Extent>),
}

/// The index of consecutive frames.
#[derive(Debug)]
pub(crate) struct Part {
    /// Unique in this process; names the part in the cache.
    pub(super) id: u64,
    /// The ID of the first of the parts that have replaced each other. They share their columns of payload fields.
    pub(super) origin: AtomicU64,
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

impl Section {
    /// Its place in a directory. Part of the file format.
    pub(super) fn slot(self) -> usize {
        match self {
            Section::Shapes => 0,
            Section::ShapeColumn => 1,
            Section::TimeColumn => 2,
            Section::FrameColumn => 3,
            Section::NodeNames => 4,
            Section::NodeColumn => 5,
            Section::KeyHashes => 6,
            Section::KeyPostings => 7,
            Section::Words => 8,
            Section::WordPostings => 9,
            Section::Trigrams => 10,
            Section::Codes => 11,
            Section::CodePostings => 12,
            Section::Ids => 13,
            Section::KeyShard(shard) => PLAIN_SECTIONS + usize::from(shard),
            Section::CodeGrams(shard) => PLAIN_SECTIONS + usize::from(SHARDS + shard),
            Section::Values(field) => PLAIN_SECTIONS + usize::from(2 * SHARDS + field),
        }
    }
}

impl<T> BySection<T> {
    pub(super) fn new() -> BySection<T> {
        BySection(Vec::new())
    }

    pub(super) fn get(&self, section: Section) -> Option<&T> {
        self.0.get(section.slot())?.as_ref()
    }

    pub(super) fn get_mut(&mut self, section: Section) -> &mut Option<T> {
        let length = self.0.len().max(section.slot() + 1);
        self.0.resize_with(length, || None);
        &mut self.0[section.slot()]
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }
}

impl Part {
    pub(super) fn new(header: PartHeader, storage: Storage) -> Arc<Part> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        Arc::new(Part {
            id,
            origin: AtomicU64::new(id),
            agreeing_rules: AtomicU64::new(header.rules),
            header,
            storage,
            is_damaged: AtomicBool::new(false),
        })
    }

    /// Takes over the origin of the part that it replaces, which begins with the same events.
    pub(super) fn inherit_origin(&self, replaced: &[Arc<Part>]) {
        let start_of = |it: &Part| (it.header.frames.start, it.header.erasure_version);
        if let Some(part) = replaced.iter().find(|it| start_of(it) == start_of(self)) {
            (self.origin).store(part.origin.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    pub(super) fn has(&self, section: Section) -> bool {
        match &self.storage {
            Storage::Memory(sections) => sections.get(section).is_some(),
            Storage::File(_, extents) | Storage::Archive(_, extents) => {
                extents.get(section).is_some()
            }
        }
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    /// Whether frames of its segment were erased after it was built.
    pub(crate) fn precedes_erasure(&self, history: &dyn HistoryReader) -> bool {
        let current = history.erasure_version(self.header.frames.clone());
        // A cluster that was restored from an earlier snapshot does not know the erasures of its archive.
        current != 0 && current != self.header.erasure_version
    }

    /// The size of its sections.
    pub(super) fn index_bytes(&self) -> u64 {
        match &self.storage {
            Storage::Memory(sections) => sections.values().map(|it| it.len() as u64).sum(),
            Storage::File(_, extents) | Storage::Archive(_, extents) => {
                extents.values().map(|it| it.bytes as u64).sum()
            }
        }
    }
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
