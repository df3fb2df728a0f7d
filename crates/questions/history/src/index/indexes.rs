//! The indexes of one server, which the indexer maintains and questions read.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};
use std::{fmt, fs, io};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tidings_encoding::{Index, Timestamp};
use tidings_filter::GroupField;
use tidings_rules::CurrentRules;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{
    ArchivedSegment, HistoryError, HistoryReader, SearchIndex, SearchIndexSource, Segment,
};
use tracing::warn;

use super::build::{Build, BuildError, erasure_version_of};
use super::cache::{Key, SectionCache};
use super::draft::Draft;
use super::file::{self, Directory, FOLDER, FileError};
use super::part::{Layout, Part, Parts, Storage};
use super::reader::{PartReader, warn_of_archived_index};
use super::values::AskedFields;

/// The index of the active segment is extended when that has grown by this much. Questions read the rest.
pub(super) const ACTIVE_BYTES_MIN: u64 = 512 << 10;
/// The indexes of the active segment get this share of the memory; the cache gets the rest.
const ACTIVE_SHARE: u64 = 8;

/// Memory of the header and the extents of an archived part.
const ARCHIVED_PART_BYTES: u64 = 1_500;
/// The uploader counts as waiting for this long after it has asked for an index that was not ready.
const UPLOAD_WAIT_TIME: Duration = Duration::from_secs(10);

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
    /// How long the oldest of these frames have waited for the indexer. Less than 512 KiB of a segment do not count.
    pub lag: Duration,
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
    pub(super) history: Arc<dyn HistoryReader>,
    /// Weak, because the rules refer to the replica, which has these indexes for its uploads.
    rules: Weak<dyn CurrentRules>,
    /// Held while a file is checked against the erasures and then written or removed.
    files: Mutex<()>,
    pub(super) asked_fields: Mutex<AskedFields>,
}

#[derive(Default)]
struct Current {
    parts: Parts,
    status: IndexStatus,
    last_question: Option<Instant>,
    /// By the first frame of a sealed segment. Absent while the indexer has work for it.
    outcomes: BTreeMap<Index, Outcome>,
    /// By the first frame of a segment.
    coverage: BTreeMap<Index, Coverage>,
    saturated_until: Option<Instant>,
    storm_until: Option<Instant>,
    has_uploader: bool,
    /// The first frame of the segment whose index the uploader has last missed, and when.
    awaited: Option<(Index, Instant)>,
}

/// How much of a segment has a current index.
#[derive(Clone, Copy, Debug)]
pub(super) struct Coverage {
    pub(super) bytes: u64,
    /// When that was last all of it but less than [`ACTIVE_BYTES_MIN`].
    pub(super) complete_at: Timestamp,
}

/// The result of building the index that the archive stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Built,
    Failed,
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
    pub(super) fn new(
        config: IndexConfig,
        history: Arc<dyn HistoryReader>,
        rules: Weak<dyn CurrentRules>,
    ) -> Indexes {
        Indexes {
            cache: SectionCache::new(config.memory_bytes - config.active_memory_bytes()),
            config,
            current: Mutex::default(),
            history,
            rules,
            files: Mutex::default(),
            asked_fields: Mutex::default(),
        }
    }

    /// The state of the indexes. It includes the frames that have arrived since the indexer's last round.
    pub fn status(&self) -> IndexStatus {
        let (segments, cached_bytes) = (self.history.segments(), self.cache.bytes());
        let (current, now) = (self.current.lock(), now().as_unix_micros());
        let mut status = current.status.clone();
        status.memory_bytes += cached_bytes;
        for segment in segments {
            let coverage = current.coverage.get(&segment.first);
            let bytes = (segment.bytes).saturating_sub(coverage.map_or(0, |it| it.bytes));
            status.unindexed_bytes += bytes;
            if bytes >= ACTIVE_BYTES_MIN {
                let since = coverage.map_or(segment.first_time, |it| it.complete_at);
                let micros = u64::try_from(now - since.as_unix_micros()).unwrap_or_default();
                status.lag = status.lag.max(Duration::from_micros(micros));
            }
        }
        status
    }

    /// Whether publishers leave so little of the machine that the indexer cannot keep up, and has made way for them.
    pub(crate) fn is_saturated(&self) -> bool {
        (self.current.lock().saturated_until).is_some_and(|until| Instant::now() < until)
    }

    /// Whether events arrive at a high rate, and the indexer tries to keep up.
    pub(crate) fn follows_storm(&self) -> bool {
        let storm_until = self.current.lock().storm_until;
        storm_until.is_some_and(|until| Instant::now() < until) && !self.is_saturated()
    }

    pub(super) fn set_storm(&self, until: Instant) {
        self.current.lock().storm_until = Some(until);
    }

    pub(super) fn set_saturated(&self, until: Instant) {
        self.current.lock().saturated_until = Some(until);
    }

    /// Removes the indexes that were built before an erasure in their segment from the disk, and empties the cache. The
    /// indexer builds new ones, and cannot write an outdated one afterwards. Blocks.
    ///
    /// # Errors
    /// A file cannot be removed.
    pub fn remove_erased(&self) -> io::Result<()> {
        let (history, folder) = (&*self.history, self.config.data_dir.join(FOLDER));
        {
            let mut current = self.current.lock();
            let parts = current.parts.0.iter().cloned();
            current.parts = Parts(parts.filter(|it| !it.precedes_erasure(history)).collect());
        }
        self.cache.clear();
        self.asked_fields.lock().clear();
        let _files = self.lock_files();
        if !folder.is_dir() {
            return Ok(());
        }
        let in_folder = |error: io::Error| {
            io::Error::new(error.kind(), format!("{}: {error}", folder.display()))
        };
        for entry in fs::read_dir(&folder).map_err(in_folder)? {
            let path = entry.map_err(in_folder)?.path();
            let is_touched = (file::first_frame_of(&path))
                .is_some_and(|first| history.erasure_version(first..first.next()) != 0);
            let is_current = || {
                file::open(&path)
                    .is_ok_and(|(_, parts)| !parts.iter().any(|it| it.precedes_erasure(history)))
            };
            if is_touched
                && !is_current()
                && let Err(error) = fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                return Err(in_folder(error));
            }
        }
        (fs::File::open(&folder).and_then(|it| it.sync_all())).map_err(in_folder)
    }

    pub(super) fn lock_files(&self) -> MutexGuard<'_, ()> {
        self.files.lock()
    }

    /// Lets the indexer hurry for a while, because further questions will probably follow.
    pub(crate) fn record_question(&self) {
        self.current.lock().last_question = Some(Instant::now());
    }

    pub(crate) fn local_parts(&self) -> Parts {
        self.current.lock().parts.clone()
    }

    pub(crate) fn record_asked(&self, field: &GroupField) {
        self.asked_fields.lock().record(field);
    }

    pub(crate) fn reader<'a>(
        &'a self,
        part: Arc<Part>,
        history: &'a dyn HistoryReader,
    ) -> PartReader<'a> {
        PartReader {
            part,
            cache: &self.cache,
            history,
            archive_failure: OnceCell::new(),
        }
    }

    /// The parts of an archived segment; none if its index is absent or unusable. Only the cache keeps them, so memory
    /// does not grow with the archive. Blocks.
    pub(crate) fn archived_parts(
        &self,
        segment: &ArchivedSegment,
        history: &dyn HistoryReader,
    ) -> Result<Parts, HistoryError> {
        if segment.search_index_bytes == 0 {
            return Ok(Parts::default());
        }
        let key = Key::Directory(segment.id);
        if let Some(parts) = self.cache.get::<Parts>(key) {
            return Ok(Parts::clone(&parts));
        }
        let directory = Directory::read(segment.search_index_bytes, &|range| {
            Ok(history.read_search_index(segment, range)?)
        });
        let directory = directory.and_then(|it| {
            let is_of_segment = (it.segment.first..it.segment.end) == segment.frames;
            is_of_segment.then_some(it).ok_or(FileError::Format)
        });
        let parts = match directory {
            Ok(directory) => directory.into_parts(|it| Storage::Archive(segment.clone(), it)),
            Err(FileError::Archive(error)) => return Err(error),
            Err(error) => {
                warn_of_archived_index(segment, &error);
                Vec::new()
            }
        };
        let memory = parts.len() as u64 * ARCHIVED_PART_BYTES;
        let parts = Parts(parts.into());
        self.cache.insert(key, Arc::new(parts.clone()), memory);
        Ok(parts)
    }

    /// Whether an index was requested for the archive since the start.
    pub(super) fn has_uploader(&self) -> bool {
        self.current.lock().has_uploader
    }

    /// The first frame of the segment whose upload waits for its index.
    pub(super) fn awaited(&self) -> Option<Index> {
        let (first, time) = self.current.lock().awaited?;
        (time.elapsed() < UPLOAD_WAIT_TIME).then_some(first)
    }

    /// The file of a segment, if it is intact. Otherwise the indexer builds it again.
    fn read_file(&self, segment: &Segment) -> Option<Bytes> {
        let path = file::path_of(&self.config.data_dir.join(FOLDER), segment.first);
        let index = fs::read(path).ok().map(Bytes::from).filter(|index| {
            let identity = |it: &Segment| (it.first, it.end, it.bytes);
            Directory::verify(index).is_ok_and(|it| identity(&it.segment) == identity(segment))
        });
        if index.is_none() {
            let mut current = self.current.lock();
            current.outcomes.remove(&segment.first);
            if let (_, Some(part)) = current.parts.around(segment.first) {
                part.is_damaged.store(true, Ordering::Relaxed);
            }
        }
        index
    }

    /// Builds the index of a segment with erased frames. The indexer cannot: the segment may be only in the archive.
    fn build_erased(&self, segment: Segment, erasure_version: u64) -> SearchIndex {
        let Some(rules) = self.rules.upgrade() else {
            return SearchIndex::Failed;
        };
        let rules = rules.current();
        let draft = Draft::new(
            segment.first,
            &rules,
            Layout::Compact,
            self.config.percent_max,
        );
        let build = Build {
            history: &*self.history,
            rules: &rules,
            segment,
            erasure_version,
            before_read: &mut |_| Ok(()),
        };
        match build.file(draft) {
            Ok(index) => SearchIndex::Ready(index),
            Err(BuildError::Erased) => SearchIndex::Pending,
            Err(error) => {
                let (first, error) = (segment.first, error_chain(&error));
                warn!(%first, %error, "cannot build the index of an erased segment");
                SearchIndex::Failed
            }
        }
    }

    pub(super) fn had_question_within(&self, time: Duration) -> bool {
        (self.current.lock().last_question).is_some_and(|last| last.elapsed() < time)
    }

    pub(super) fn publish(
        &self,
        parts: Parts,
        outcomes: BTreeMap<Index, Outcome>,
        coverage: BTreeMap<Index, Coverage>,
        status: IndexStatus,
    ) {
        let mut current = self.current.lock();
        (current.parts, current.outcomes, current.status) = (parts, outcomes, status);
        current.coverage = coverage;
    }
}

impl SearchIndexSource for Indexes {
    fn search_index(&self, segment: &Segment) -> SearchIndex {
        let erasure_version = erasure_version_of(&*self.history, segment);
        if erasure_version != 0 {
            return self.build_erased(*segment, erasure_version);
        }
        let outcome = {
            let mut current = self.current.lock();
            current.has_uploader = true;
            current.outcomes.get(&segment.first).copied()
        };
        let index = match outcome {
            Some(Outcome::Failed) => return SearchIndex::Failed,
            Some(Outcome::Built) => self.read_file(segment),
            None => None,
        };
        if index.is_none() {
            self.current.lock().awaited = Some((segment.first, Instant::now()));
        }
        index.map_or(SearchIndex::Pending, SearchIndex::Ready)
    }
}

pub(super) fn now() -> Timestamp {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Timestamp::from_unix_micros(since_1970.as_micros() as i64)
}

impl fmt::Debug for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Indexes")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}
