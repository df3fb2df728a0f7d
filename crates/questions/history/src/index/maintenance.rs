//! Keeps the indexes in line with the segments of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use tidings_encoding::{Index, Timestamp};
use tidings_rules::Rules;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{HistoryError, HistoryReader, Segment};
use tracing::warn;

use super::build::{Build, BuildError, erasure_version_of};
use super::builder::fit_sections;
use super::draft::Draft;
use super::file::{self, FOLDER, FileError};
use super::indexes::{ACTIVE_BYTES_MIN, Coverage, IndexStatus, Indexes, Outcome, now};
use super::pace::Stopped;
use super::part::{Layout, Part, Parts, Section, Storage};

/// The draft of the active segment is dropped when it has not grown for this long, because it takes about 10 MB.
const DRAFT_IDLE_TIME: Duration = Duration::from_secs(2);
/// Each new draft adds a part. The newest ones are joined when together they have this size, so that a question looks at few parts.
const JOINED_BYTES_MIN: u64 = 6 << 20;
/// The largest size of the active segment's parts, in percent of their lines. Small parts repeat the common words.
const ACTIVE_PERCENT_MAX: u64 = 50;
/// After a failure, a segment is left without an index for this long.
const RETRY_TIME: Duration = Duration::from_secs(60);

/// Called between pieces of work, with the number of frames that the last one has indexed.
pub(super) type Pause<'a> = &'a mut dyn FnMut(u64) -> Result<(), Stopped>;

/// The indexer's knowledge of the files and parts.
pub(super) struct Maintenance<'a> {
    history: &'a dyn HistoryReader,
    indexes: &'a Indexes,
    folder: PathBuf,
    /// By their first frame. `None` until the folder was read.
    segments: Option<BTreeMap<Index, IndexedSegment>>,
    damaged_files: u64,
    /// For new files.
    layout: Layout,
    pub(super) draft_idle_time: Duration,
}

struct IndexedSegment {
    segment: Segment,
    /// From its first frame on, without gaps.
    parts: Vec<Arc<Part>>,
    has_file: bool,
    /// The draft that has given the last parts in memory, and when.
    draft: Option<(Draft, Instant)>,
    /// When the index last had nearly all of the segment, or else when the segment began.
    complete_at: Timestamp,
    /// The checksum of the last line of the parts in memory. It changes if the history is replaced.
    last_checksum: Option<u32>,
    /// When and why the last attempt to build its index failed.
    failure: Option<(Instant, String)>,
}

impl IndexedSegment {
    fn has_compact_file(&self) -> bool {
        let is_compact = |part: &Arc<Part>| part.header.layout == Layout::Compact;
        self.has_file && self.parts.first().is_some_and(is_compact)
    }
}

impl<'a> Maintenance<'a> {
    pub(super) fn new(history: &'a dyn HistoryReader, indexes: &'a Indexes) -> Maintenance<'a> {
        Maintenance {
            history,
            indexes,
            folder: indexes.config.data_dir.join(FOLDER),
            segments: None,
            damaged_files: 0,
            layout: Layout::Plain,
            draft_idle_time: DRAFT_IDLE_TIME,
        }
    }

    /// Builds one index, the next that the uploader needs, or else the newest that is missing or outdated.
    /// Returns whether there was one.
    pub(super) fn step(
        &mut self,
        rules: &Rules,
        with_active: bool,
        pause: Pause<'_>,
    ) -> Result<bool, Stopped> {
        let (began, mut segments) = (now(), self.current_segments());
        self.choose_layout(&segments);
        self.drop_drafts(&mut segments, rules);
        self.publish(&mut segments, began, rules);
        let needs_work = |(_, it): &(&Index, &IndexedSegment)| {
            self.needs_work(it, rules) && (with_active || it.segment.is_sealed)
        };
        let awaited =
            (self.indexes.awaited()).and_then(|first| segments.range(first..).find(needs_work));
        let next = awaited.or_else(|| segments.iter().rev().find(needs_work));
        let next = next.map(|(first, _)| *first);
        let next = next.and_then(|first| segments.get_mut(&first));
        let has_work = next.is_some();
        if let Some(indexed) = next {
            let replaced = indexed.parts.clone();
            let built = match indexed.segment.is_sealed {
                true => self.build_file(indexed, rules, pause),
                false => self.extend_active(indexed, rules, pause),
            };
            (indexed.parts.iter()).for_each(|it| it.inherit_origin(&replaced));
            indexed.failure = match built {
                // The next round sees that the segment was erased, removed, or is only in the archive now.
                Ok(())
                | Err(BuildError::Erased | BuildError::History(HistoryError::Gap { .. })) => None,
                Err(BuildError::Stopped) => return Err(Stopped),
                Err(error) => {
                    let path = file::path_of(&self.folder, indexed.segment.first);
                    let failure =
                        format!("cannot build {}: {}", path.display(), error_chain(&error));
                    if indexed.failure.is_none() {
                        warn!(
                            "{failure}; questions about this part of the history are slower until it succeeds"
                        );
                    }
                    Some((Instant::now(), failure))
                }
            };
            self.publish(&mut segments, began, rules);
        }
        self.segments = Some(segments);
        Ok(has_work)
    }

    /// Keeps the layout that earlier versions read until the operator enables compression or the archive.
    fn choose_layout(&mut self, segments: &BTreeMap<Index, IndexedSegment>) {
        let is_compact = |it: &IndexedSegment| {
            it.has_compact_file() || self.history.is_compressed(it.segment.first)
        };
        if self.layout == Layout::Plain
            && (self.indexes.has_uploader() || segments.values().any(is_compact))
        {
            self.layout = Layout::Compact;
        }
    }

    /// Drops the drafts that cannot be continued, or that do not repay their memory.
    fn drop_drafts(&self, segments: &mut BTreeMap<Index, IndexedSegment>, rules: &Rules) {
        for (age, indexed) in segments.values_mut().rev().enumerate() {
            let Some((draft, extended)) = &indexed.draft else {
                continue;
            };
            let is_idle = extended.elapsed() >= self.draft_idle_time
                && (age > 1 || !self.needs_work(indexed, rules));
            if is_idle || !draft.agrees_with(rules, self.layout) {
                indexed.draft = None;
            }
        }
    }

    /// Matches the known indexes with the segments that the history has now.
    fn current_segments(&mut self) -> BTreeMap<Index, IndexedSegment> {
        let is_first_round = self.segments.is_none();
        let mut known = self.segments.take().unwrap_or_default();
        let mut current = BTreeMap::new();
        let mut has_obsolete_files = is_first_round;
        for segment in self.history.segments() {
            let mut indexed = match known.remove(&segment.first) {
                Some(indexed) if self.is_valid(&indexed, &segment) => {
                    IndexedSegment { segment, ..indexed }
                }
                outdated => {
                    has_obsolete_files |= outdated.is_some();
                    self.open(segment)
                }
            };
            if indexed.parts.iter().any(|part| part.is_damaged()) {
                self.damaged_files += 1;
                (indexed.parts, indexed.has_file, indexed.draft) = (Vec::new(), false, None);
            }
            current.insert(segment.first, indexed);
        }
        if has_obsolete_files || !known.is_empty() {
            self.remove_other_files(&current);
        }
        current
    }

    /// Whether the parts still describe the segment.
    fn is_valid(&self, indexed: &IndexedSegment, segment: &Segment) -> bool {
        match indexed.parts.last() {
            Some(last) if last.precedes_erasure(self.history) => false,
            _ if indexed.has_file => indexed.segment == *segment,
            Some(last) => self.last_checksum(last) == indexed.last_checksum,
            None => true,
        }
    }

    fn last_checksum(&self, part: &Part) -> Option<u32> {
        let checksums = self.history.checksums(part.header.frames.end.previous(), 1);
        checksums.ok()?.first().copied()
    }

    /// Uses the file of a segment, if there is one.
    fn open(&mut self, segment: Segment) -> IndexedSegment {
        let parts = match file::open(&file::path_of(&self.folder, segment.first)) {
            Ok((_, parts)) if parts.iter().any(|it| it.precedes_erasure(self.history)) => {
                Vec::new()
            }
            Ok((described, parts)) if described == segment => parts,
            Ok(_) | Err(FileError::Io(_) | FileError::Archive(_)) => Vec::new(),
            Err(FileError::Format | FileError::Checksum { .. }) => {
                self.damaged_files += 1;
                Vec::new()
            }
        };
        IndexedSegment {
            segment,
            has_file: !parts.is_empty(),
            parts,
            draft: None,
            complete_at: segment.first_time,
            last_checksum: None,
            failure: None,
        }
    }

    /// Removes the indexes of removed segments, which have words of their events, and unfinished files.
    fn remove_other_files(&self, segments: &BTreeMap<Index, IndexedSegment>) {
        let used = segments.values().filter(|indexed| indexed.has_file);
        let used: BTreeSet<_> = used
            .map(|it| file::path_of(&self.folder, it.segment.first))
            .collect();
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let path = entry.path();
            let is_ours = path
                .extension()
                .is_some_and(|it| it == "index" || it == "tmp");
            if is_ours
                && !used.contains(&path)
                && let Err(error) = fs::remove_file(&path)
                && error.kind() != io::ErrorKind::NotFound
            {
                warn!(path = %path.display(), %error, "cannot remove an obsolete index; delete the file");
            }
        }
    }

    fn needs_work(&self, indexed: &IndexedSegment, rules: &Rules) -> bool {
        let has_failed =
            (indexed.failure.as_ref()).is_some_and(|(time, _)| time.elapsed() < RETRY_TIME);
        let is_outdated = indexed.parts.iter().any(|it| self.is_outdated(it, rules));
        let is_incomplete = match indexed.segment.is_sealed {
            true if self.layout == Layout::Compact => !indexed.has_compact_file(),
            true => !indexed.has_file,
            false => {
                let memory: u64 = indexed.parts.iter().map(|it| it.index_bytes()).sum();
                let indexed_bytes: u64 = indexed.parts.iter().map(|it| it.header.bytes).sum();
                indexed.segment.bytes >= indexed_bytes + ACTIVE_BYTES_MIN
                    && memory < self.indexes.config.active_memory_bytes()
            }
        };
        !has_failed && (is_outdated || is_incomplete)
    }

    /// Whether rules for the events of a part have changed.
    fn is_outdated(&self, part: &Arc<Part>, rules: &Rules) -> bool {
        let reader = self.indexes.reader(Arc::clone(part), self.history);
        matches!(reader.has_rules(rules), Ok(false))
    }

    fn build_file(
        &self,
        indexed: &mut IndexedSegment,
        rules: &Rules,
        pause: Pause<'_>,
    ) -> Result<(), BuildError> {
        let segment = indexed.segment;
        let erasure_version = erasure_version_of(self.history, &segment);
        let draft = match indexed.draft.take() {
            Some((draft, _)) if draft.first() == segment.first && erasure_version == 0 => draft,
            _ => self.new_draft(segment.first, rules),
        };
        let build = Build {
            history: self.history,
            rules,
            segment,
            erasure_version,
            before_read: &mut self.before_read(draft.end(), pause),
        };
        let index = build.file(draft)?;
        let _files = self.indexes.lock_files();
        if erasure_version_of(self.history, &segment) != erasure_version {
            return Err(BuildError::Erased);
        }
        file::write(&self.folder, segment.first, &index)?;
        indexed.parts = file::open(&file::path_of(&self.folder, segment.first))?.1;
        indexed.has_file = true;
        Ok(())
    }

    /// Indexes the new frames of the active segment in memory.
    fn extend_active(
        &self,
        indexed: &mut IndexedSegment,
        rules: &Rules,
        pause: Pause<'_>,
    ) -> Result<(), BuildError> {
        let (segment, mut parts) = (indexed.segment, indexed.parts.clone());
        let mut draft = match indexed.draft.take() {
            Some((draft, _)) => {
                parts.pop_if(|it| it.header.frames.start == draft.open.header().frames.start);
                draft
            }
            None => {
                parts.truncate(self.kept_parts(&parts, rules));
                let last = parts.last();
                self.new_draft(last.map_or(segment.first, |it| it.header.frames.end), rules)
            }
        };
        let mut build = Build {
            history: self.history,
            rules,
            segment,
            // Only sealed segments are erased.
            erasure_version: 0,
            before_read: &mut self.before_read(draft.end(), pause),
        };
        build.fill(&mut draft.open)?;
        let header = draft.open.header().clone();
        let share = header.bytes * ACTIVE_PERCENT_MAX / 100;
        let sections = fit_sections(draft.open.sections(false), share);
        let part = Part::new(header, Storage::Memory(sections));
        if draft.open.is_full() {
            draft.close_part(rules);
        }
        indexed.last_checksum = self.last_checksum(&part);
        parts.push(part);
        (indexed.parts, indexed.draft) = (parts, Some((draft, Instant::now())));
        Ok(())
    }

    /// How many parts of the active segment a new draft leaves alone.
    fn kept_parts(&self, parts: &[Arc<Part>], rules: &Rules) -> usize {
        let current = parts.iter().take_while(|it| !self.is_outdated(it, rules));
        let current = &parts[..current.count()];
        let sizes = current.iter().rev().map(|it| it.header.bytes);
        let small = sizes.take_while(|bytes| *bytes < JOINED_BYTES_MIN);
        match small.clone().sum::<u64>() >= JOINED_BYTES_MIN {
            true => current.len() - small.count(),
            false => current.len(),
        }
    }

    fn new_draft(&self, first: Index, rules: &Rules) -> Draft {
        Draft::new(first, rules, self.layout, self.indexes.config.percent_max)
    }

    /// For a build that begins with the frame `first`: pauses between its reads, and ends it if its frames have left the disk.
    fn before_read(
        &self,
        first: Index,
        pause: Pause<'_>,
    ) -> impl FnMut(Index) -> Result<(), BuildError> {
        let mut previous = first;
        move |next| {
            let frames = next.get() - std::mem::replace(&mut previous, next).get();
            pause(frames).map_err(|Stopped| BuildError::Stopped)?;
            match self.history.oldest_local() {
                oldest if next < oldest => Err(HistoryError::Gap { oldest }.into()),
                _ => Ok(()),
            }
        }
    }

    /// Hands the parts to questions. The segments are those of the time `seen`.
    fn publish(
        &self,
        segments: &mut BTreeMap<Index, IndexedSegment>,
        seen: Timestamp,
        rules: &Rules,
    ) {
        let mut status = IndexStatus {
            damaged_files: self.damaged_files,
            ..IndexStatus::default()
        };
        let (mut outcomes, mut coverage) = (BTreeMap::new(), BTreeMap::new());
        for indexed in segments.values_mut() {
            if indexed.has_compact_file() {
                outcomes.insert(indexed.segment.first, Outcome::Built);
            } else if indexed.segment.is_sealed && indexed.failure.is_some() {
                outcomes.insert(indexed.segment.first, Outcome::Failed);
            }
            let mut bytes = 0;
            for part in &indexed.parts {
                match indexed.has_file {
                    true => status.file_bytes += part.index_bytes(),
                    false => status.memory_bytes += part.index_bytes(),
                }
                if !self.is_outdated(part, rules) {
                    bytes += part.header.bytes;
                }
                if !part.has(Section::Words) {
                    status.without_words_bytes += part.header.bytes;
                }
            }
            if indexed.segment.bytes < bytes + ACTIVE_BYTES_MIN {
                indexed.complete_at = seen;
            }
            let complete_at = indexed.complete_at;
            coverage.insert(indexed.segment.first, Coverage { bytes, complete_at });
            if let Some((_, failure)) = &indexed.failure {
                status.failure = Some(failure.clone());
            }
        }
        let parts = segments.values().flat_map(|it| it.parts.iter().cloned());
        self.indexes
            .publish(Parts(parts.collect()), outcomes, coverage, status);
    }
}
