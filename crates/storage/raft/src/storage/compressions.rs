//! Lets the compressor and the archive's uploader share one compression of each segment.
//!
//! The uploader needs a segment as soon as it is sealed, and the compressor only after newer lines have arrived. So the
//! uploader runs the compression up to its last step, and leaves the checked file for the compressor. If both want a
//! segment at the same time, each of them runs the next step.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidings_encoding::Index;
use tidings_platform::{Instant, Priority};
use tidings_store::{HistoryFiles, SegmentCompression, SegmentExport, StoreError};
use tidings_timeline::Segment;

use crate::{data_dir::space::DiskSpace, error::error_chain};

/// Compressing a smaller segment twice takes about as long as syncing a file for it.
const PREPARED_BYTES_MIN: u64 = 1 << 20;
/// Files that wait for the compressor: twice the number of segments that stay plain by default.
const PREPARED_FILES_MAX: usize = 64;
/// How long a file waits. If events arrive more slowly than that requires, the server has time to compress them twice.
const PREPARED_AGE_MAX: Duration = Duration::from_secs(600);

/// How a compression competes with other work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pace {
    pub priority: Priority,
    /// Whether to use the fast level, whose result is larger.
    pub is_fast: bool,
}

impl Pace {
    pub const IDLE: Pace = Pace {
        priority: Priority::Idle,
        is_fast: false,
    };
    pub const FASTEST: Pace = Pace {
        priority: Priority::Normal,
        is_fast: true,
    };
}

/// The compressions that have begun, by the first frame of their segments.
pub(crate) struct Compressions {
    /// Whether this server compresses its history.
    is_enabled: bool,
    space: DiskSpace,
    slots: Mutex<BTreeMap<Index, Arc<Slot>>>,
}

/// A compression is created and dropped only under this lock, because all of one segment use the same file name.
struct Slot {
    compression: Mutex<Option<SegmentCompression>>,
    created: Instant,
}

/// Where a caller stops.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    Prepared,
    Replaced,
}

impl Compressions {
    pub fn new(is_enabled: bool, space: DiskSpace) -> Compressions {
        Compressions {
            is_enabled,
            space,
            slots: Mutex::default(),
        }
    }

    /// Replaces the plain files of the segment that begins at `first`.
    pub async fn replace(
        self: &Arc<Self>,
        files: Arc<HistoryFiles>,
        first: Index,
        pace: Pace,
    ) -> Result<(), StoreError> {
        self.run(files, first, pace, Goal::Replaced).await
    }

    /// Writes the compressed file of a segment in advance, if the compressor may need it.
    pub async fn prepare(self: &Arc<Self>, files: Arc<HistoryFiles>, segment: Segment, pace: Pace) {
        if self.is_enabled
            && segment.bytes >= PREPARED_BYTES_MIN
            && !self.space.is_short()
            && let Err(error) = self.run(files, segment.first, pace, Goal::Prepared).await
        {
            // The export then compresses in memory, and reports a damaged segment.
            tracing::debug!(error = %error_chain(&error), "no compressed file was prepared");
        }
    }

    /// Begins to export a segment, from its prepared file if it has one. Blocks.
    pub fn export(&self, files: &HistoryFiles, first: Index) -> Result<SegmentExport, StoreError> {
        let slot = self.slots.lock().get(&first).cloned();
        let prepared = slot.and_then(|slot| slot.compression.lock().as_ref()?.export());
        prepared.map_or_else(|| files.export_segment(first), Ok)
    }

    /// Removes the files that the compressor will not use, and all of them if the disk is short.
    pub async fn remove_unused(self: &Arc<Self>) {
        if self.slots.try_lock().is_some_and(|slots| slots.is_empty()) {
            return;
        }
        let (this, has_room) = (Arc::clone(self), !self.space.is_short());
        let is_useful = move |slot: &Slot| {
            has_room
                && slot.created.elapsed() < PREPARED_AGE_MAX
                && (slot.compression.lock().as_ref()).is_some_and(SegmentCompression::is_current)
        };
        let remove = move || {
            let mut slots = this.slots.lock();
            slots.retain(|_, slot| Arc::strong_count(slot) > 1 || is_useful(slot));
        };
        // An error means that the runtime is stopping.
        let _ = tidings_platform::spawn_blocking(remove).await;
    }

    async fn run(
        self: &Arc<Self>,
        files: Arc<HistoryFiles>,
        first: Index,
        pace: Pace,
        goal: Goal,
    ) -> Result<(), StoreError> {
        let this = Arc::clone(self);
        let Some(slot) = blocking(move || Ok(this.slot(first, goal))).await? else {
            return Ok(());
        };
        // Compression frees space, so it may use a part of the reserve. The log needs the rest.
        let free_bytes_min = self.space.reserve() / 2;
        loop {
            let (slot, files) = (Arc::clone(&slot), Arc::clone(&files));
            let begin = move || SegmentCompression::begin(files, first, free_bytes_min);
            if !blocking(move || slot.step(begin, pace, goal)).await? {
                return Ok(());
            }
        }
    }

    /// `None` if too many prepared files wait. Blocks while unused ones are removed.
    fn slot(&self, first: Index, goal: Goal) -> Option<Arc<Slot>> {
        let mut slots = self.slots.lock();
        (goal == Goal::Replaced || slots.len() < PREPARED_FILES_MAX).then(|| {
            Arc::clone(slots.entry(first).or_insert_with(|| {
                Arc::new(Slot {
                    compression: Mutex::default(),
                    created: Instant::now(),
                })
            }))
        })
    }
}

impl Slot {
    /// Runs the next step. Returns `false` once the goal is reached. Blocks.
    fn step(
        &self,
        begin: impl FnOnce() -> Result<SegmentCompression, StoreError>,
        pace: Pace,
        goal: Goal,
    ) -> Result<bool, StoreError> {
        let mut stored = self.compression.lock();
        let current = stored.take().filter(SegmentCompression::is_current);
        let mut compression = current.map_or_else(begin, Ok)?;
        if pace.priority == Priority::Normal {
            compression.hurry();
        }
        if pace.is_fast {
            compression.prefer_speed();
        }
        let is_reached = goal == Goal::Prepared && compression.is_prepared();
        if is_reached || compression.step()? {
            *stored = Some(compression);
        }
        Ok(!is_reached && stored.is_some())
    }
}

/// Runs `work` on a thread that may block.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    let ended = tidings_platform::spawn_blocking(work).await;
    ended.unwrap_or_else(|error| {
        Err(StoreError::Io {
            action: "compress",
            path: "the history".into(),
            source: std::io::Error::other(error),
        })
    })
}
