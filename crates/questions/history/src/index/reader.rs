//! Loads the sections of one part.

use std::cell::OnceCell;
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use tidings_rules::Rules;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{ArchivedSegment, HistoryError, HistoryReader};
use tracing::warn;

use super::cache::{Key, SectionCache};
use super::column::{Column, FrameColumn};
use super::file::{FileError, read_extent, read_range};
use super::part::{Part, Section, Storage, Unusable};
use super::shapes::Shapes;

/// How many times larger decoded lists of short texts are than their sections.
const DECODED_FACTOR: u64 = 5;

/// A part, and the cache for its sections.
pub(crate) struct PartReader<'a> {
    pub(super) part: Arc<Part>,
    pub(super) cache: &'a SectionCache,
    pub(super) history: &'a dyn HistoryReader,
    pub(super) archive_failure: OnceCell<HistoryError>,
}

impl PartReader<'_> {
    /// Why the archive has not returned a section. Reading the frames instead would fail too, or download all of them.
    pub(crate) fn archive_failure(&self) -> Option<&HistoryError> {
        self.archive_failure.get()
    }

    /// Whether readers can skip `make_readable` for the part's lines.
    pub(crate) fn is_readable(&self) -> bool {
        self.part.header.is_readable
    }

    /// The seconds since 1970 in which its events happened.
    pub(crate) fn seconds(&self) -> Range<i64> {
        let (earliest, latest) = self.part.header.micros;
        earliest.div_euclid(1_000_000)..latest.div_euclid(1_000_000) + 1
    }

    /// Whether its severities, nodes and sentences are those that these rules give.
    pub(super) fn has_rules(&self, rules: &Rules) -> Result<bool, Unusable> {
        let agreeing = &self.part.agreeing_rules;
        if agreeing.load(Ordering::Relaxed) == rules.version() {
            return Ok(true);
        }
        let agree = self.shapes()?.shapes.iter().all(|it| it.has_rules(rules));
        if agree {
            agreeing.store(rules.version(), Ordering::Relaxed);
        }
        Ok(agree)
    }

    pub(crate) fn shapes(&self) -> Result<Arc<Shapes>, Unusable> {
        self.decoded(Section::Shapes)
    }

    pub(crate) fn node_names(&self) -> Result<Arc<Vec<String>>, Unusable> {
        self.decoded(Section::NodeNames)
    }

    /// The number of each event's shape.
    pub(crate) fn shape_column(&self) -> Result<Column, Unusable> {
        self.column(Section::ShapeColumn)
    }

    /// The number of each event's node.
    pub(crate) fn node_column(&self) -> Result<Column, Unusable> {
        self.column(Section::NodeColumn)
    }

    /// The second of each event, counted from the first of [`seconds`](Self::seconds).
    pub(crate) fn time_column(&self) -> Result<Column, Unusable> {
        self.column(Section::TimeColumn)
    }

    pub(crate) fn frames(&self) -> Result<FrameColumn, Unusable> {
        Ok(FrameColumn {
            first: self.part.header.frames.start,
            events: self.events(),
            surplus: self.column(Section::FrameColumn)?,
        })
    }

    pub(super) fn events(&self) -> usize {
        self.part.header.events as usize
    }

    pub(super) fn section(&self, section: Section) -> Result<Bytes, Unusable> {
        if matches!(self.part.storage, Storage::Memory(_)) {
            return self.load(section);
        }
        let key = Key::Section(self.part.id, section.slot());
        if let Some(bytes) = self.cache.get::<Bytes>(key) {
            return Ok(Bytes::clone(&bytes));
        }
        let bytes = self.load(section)?;
        (self.cache).insert(key, Arc::new(bytes.clone()), bytes.len() as u64);
        Ok(bytes)
    }

    fn column(&self, section: Section) -> Result<Column, Unusable> {
        Ok(Column::new(self.section(section)?, self.events()))
    }

    fn decoded<T>(&self, section: Section) -> Result<Arc<T>, Unusable>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let key = Key::Section(self.part.id, section.slot());
        if let Some(value) = self.cache.get(key) {
            return Ok(value);
        }
        let bytes = self.load(section)?;
        let value = postcard::from_bytes(&bytes).map_err(|_| self.damaged(&FileError::Format))?;
        let value = Arc::new(value);
        let memory = DECODED_FACTOR * bytes.len() as u64;
        self.cache.insert(key, Arc::clone(&value) as _, memory);
        Ok(value)
    }

    pub(super) fn load(&self, section: Section) -> Result<Bytes, Unusable> {
        let stored = match &self.part.storage {
            Storage::Memory(sections) => return sections.get(section).cloned().ok_or(Unusable),
            _ if self.part.is_damaged() || self.archive_failure().is_some() => {
                return Err(Unusable);
            }
            Storage::File(path, extents) => read_extent(
                &|range| read_range(&File::open(&**path)?, range),
                *extents.get(section).ok_or(Unusable)?,
            ),
            Storage::Archive(segment, extents) => read_extent(
                &|range| Ok(self.history.read_search_index(segment, range)?),
                *extents.get(section).ok_or(Unusable)?,
            ),
        };
        match stored.and_then(|stored| self.part.header.layout.decode(stored)) {
            Ok(bytes) => Ok(bytes),
            Err(FileError::Archive(error)) => {
                self.archive_failure.get_or_init(|| error);
                Err(Unusable)
            }
            Err(error) => Err(self.damaged(&error)),
        }
    }

    pub(super) fn damaged(&self, error: &FileError) -> Unusable {
        let was_known = self.part.is_damaged.swap(true, Ordering::Relaxed);
        // Retention removes files while questions use them.
        let is_removed =
            matches!(error, FileError::Io(it) if it.kind() == std::io::ErrorKind::NotFound);
        match &self.part.storage {
            _ if was_known || is_removed => {}
            Storage::Memory(_) => {}
            Storage::File(path, _) => {
                let (path, error) = (path.display(), error_chain(error));
                warn!(%path, %error, "an index of the history is damaged; questions are slower until it is built again");
            }
            Storage::Archive(segment, _) => warn_of_archived_index(segment, error),
        }
        Unusable
    }
}

pub(super) fn warn_of_archived_index(segment: &ArchivedSegment, error: &FileError) {
    let (first, error) = (segment.frames.start, error_chain(error));
    warn!(%first, %error, "the index of an archived segment is unusable, so questions download the segment; run `tidings archive verify`");
}
