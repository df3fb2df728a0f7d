//! The indexes of one server, which the indexer maintains and questions read.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::cache::SectionCache;
use super::part::{Part, Parts};
use super::reader::PartReader;

/// The indexes of the active segment get this share of the memory; the cache gets the rest.
const ACTIVE_SHARE: u64 = 8;

/// Where the indexes are, and how large they may be.
#[derive(Clone, Debug)]
pub struct IndexConfig {
    /// The data directory. The indexes have a folder of their own in it.
    pub data_dir: PathBuf,
    /// Memory for the parts of indexes that questions use.
    pub memory_bytes: u64,
    /// The largest size of a segment's index, in percent of the segment.
    pub percent_max: u64,
}

/// The state of the indexes, for status and metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexStatus {
    /// Size of the index files.
    pub file_bytes: u64,
    /// Memory of the cache and of the active segment's indexes.
    pub memory_bytes: u64,
    /// Size of the history that has no index yet, which every question reads.
    pub unindexed_bytes: u64,
    /// Size of the history whose index has no dictionary, because it would be too large.
    pub without_words_bytes: u64,
    /// Index files that were found damaged since the start.
    pub damaged_files: u64,
    /// Why the last attempt to build an index failed. `None` if it succeeded.
    pub failure: Option<String>,
}

/// The current parts, and the cache of their sections.
pub struct Indexes {
    pub(super) config: IndexConfig,
    cache: SectionCache,
    current: Mutex<Current>,
}

#[derive(Default)]
struct Current {
    parts: Parts,
    status: IndexStatus,
    last_question: Option<Instant>,
}

impl IndexConfig {
    /// The default of [`memory_bytes`](Self::memory_bytes). It holds the columns and keys of ten million events.
    pub const MEMORY_BYTES_DEFAULT: u64 = 64 << 20;

    /// The default sizes.
    pub fn new(data_dir: impl Into<PathBuf>) -> IndexConfig {
        IndexConfig {
            data_dir: data_dir.into(),
            memory_bytes: IndexConfig::MEMORY_BYTES_DEFAULT,
            percent_max: 5,
        }
    }

    pub(super) fn active_memory_bytes(&self) -> u64 {
        self.memory_bytes / ACTIVE_SHARE
    }
}

impl Indexes {
    pub(super) fn new(config: IndexConfig) -> Indexes {
        Indexes {
            cache: SectionCache::new(config.memory_bytes - config.active_memory_bytes()),
            config,
            current: Mutex::default(),
        }
    }

    /// The state as of the indexer's last round.
    pub fn status(&self) -> IndexStatus {
        let mut status = self.current.lock().status.clone();
        status.memory_bytes += self.cache.bytes();
        status
    }

    /// Returns the current parts, and records the time of the question, so that the indexer covers the active segment.
    pub(crate) fn parts_for_question(&self) -> Parts {
        let mut current = self.current.lock();
        current.last_question = Some(Instant::now());
        current.parts.clone()
    }

    pub(crate) fn reader(&self, part: Arc<Part>) -> PartReader<'_> {
        PartReader {
            part,
            cache: &self.cache,
        }
    }

    pub(super) fn had_question_within(&self, time: Duration) -> bool {
        (self.current.lock().last_question).is_some_and(|last| last.elapsed() < time)
    }

    pub(super) fn publish(&self, parts: Parts, status: IndexStatus) {
        let mut current = self.current.lock();
        (current.parts, current.status) = (parts, status);
    }
}

impl fmt::Debug for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Indexes")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}
