//! Loads the sections of one part.

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use tidings_error_chain::error_chain;
use tidings_event::Rules;
use tracing::warn;

use super::cache::SectionCache;
use super::column::{Column, FrameColumn};
use super::file::{FileError, read_extent};
use super::part::{Part, Section, Storage, Unusable, version_of};
use super::shapes::Shapes;

/// How many times larger decoded lists of short texts are than their sections.
const DECODED_FACTOR: u64 = 5;

/// A part, and the cache for its sections.
pub(crate) struct PartReader<'a> {
    pub(super) part: Arc<Part>,
    pub(super) cache: &'a SectionCache,
}

impl PartReader<'_> {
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
    pub(crate) fn has_rules(&self, rules: &Rules) -> Result<bool, Unusable> {
        let agreeing = &self.part.agreeing_rules;
        if agreeing.load(Ordering::Relaxed) == version_of(rules) {
            return Ok(true);
        }
        let agree = self.shapes()?.shapes.iter().all(|it| it.has_rules(rules));
        if agree {
            agreeing.store(version_of(rules), Ordering::Relaxed);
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
        let key = (self.part.id, section);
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
        let key = (self.part.id, section);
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

    fn load(&self, section: Section) -> Result<Bytes, Unusable> {
        match &self.part.storage {
            Storage::Memory(sections) => sections[section as usize].clone().ok_or(Unusable),
            Storage::File(..) if self.part.is_damaged() => Err(Unusable),
            Storage::File(path, extents) => {
                let extent = extents[section as usize].ok_or(Unusable)?;
                let file = File::open(&**path).map_err(FileError::from);
                (file.and_then(|file| read_extent(&file, extent))).map_err(|it| self.damaged(&it))
            }
        }
    }

    fn damaged(&self, error: &FileError) -> Unusable {
        let was_known = self.part.is_damaged.swap(true, Ordering::Relaxed);
        // Retention removes files while questions use them.
        let is_removed =
            matches!(error, FileError::Io(it) if it.kind() == std::io::ErrorKind::NotFound);
        if let (Storage::File(path, _), false) = (&self.part.storage, was_known || is_removed) {
            let (path, error) = (path.display(), error_chain(error));
            warn!(%path, %error, "an index of the history is damaged; questions are slower until it is built again");
        }
        Unusable
    }
}
