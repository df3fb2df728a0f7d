//! The replica as the archive's tasks use it.

use std::{
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use openraft::{Raft, ReadPolicy};
use tidings_archive::{
    ArchiveConfig, ArchivedSegment, Bucket, BucketError, Catalog, DigestPrefix, SegmentErasures,
    names,
};
use tidings_encoding::Index;
use tidings_timeline::{CommandGroup, Outcome, Rejection, StateView, TimelineId};

use super::{
    error::ArchiveError,
    progress::{ArchiveProgress, Schedule, Step, Task},
};
use crate::{
    config::Clock,
    engine::type_config::TypeConfig,
    proposing::queue::Queue,
    released::{ClusterSupport, data_format::exclude_versions_without_archive},
    retention_policy::{RetentionCoordinator, Setting},
    storage::{
        compressions::Compressions,
        machine::{Machine, MachineShared},
    },
};

/// A bucket is the timeline's archive if it has the oldest object, or one of this many newest objects or manifests.
const PROBED_OBJECTS_MAX: usize = 4;
/// How often a server without a bucket looks whether the timeline has an archive.
const NO_BUCKET_INTERVAL: Duration = Duration::from_secs(1);

/// What all tasks of the archive need.
pub(crate) struct ArchiveContext {
    pub raft: Raft<TypeConfig, Machine>,
    pub machine: Arc<MachineShared>,
    pub queue: Arc<Queue>,
    pub clock: Clock,
    pub has_peers: bool,
    pub config: Option<ArchiveConfig>,
    pub compressions: Arc<Compressions>,
    pub retention: Arc<RetentionCoordinator>,
    /// See [`ReplicaConfig::detach_archive`](crate::ReplicaConfig::detach_archive).
    pub detach: Option<String>,
    pub support: ClusterSupport,
    pub progress: Arc<ArchiveProgress>,
    pub data_dir: PathBuf,
    /// Whether the data directory is known to have the format that earlier versions reject.
    pub is_format_marked: AtomicBool,
}

impl ArchiveContext {
    pub(super) fn schedule(&self, task: Task, config: &ArchiveConfig) -> Schedule<'_> {
        self.progress
            .schedule(task, config.check_interval, config.retry_delay_max)
    }

    pub(super) fn catalog(&self) -> Catalog {
        self.machine.tiers.catalog()
    }

    /// The timeline's ID, if it exists and this server is its leader.
    pub(super) fn led_timeline(&self) -> Option<TimelineId> {
        let timeline = self.machine.view.load().timeline;
        timeline.filter(|_| self.raft.is_leader())
    }

    /// The catalog with all changes of earlier leaders, once a majority has confirmed this one.
    pub(super) async fn confirmed_catalog(&self) -> Result<Catalog, ArchiveError> {
        self.confirmed_state().await?;
        Ok(self.catalog())
    }

    /// The state with all changes of earlier leaders, once a majority has confirmed this one.
    pub(super) async fn confirmed_state(&self) -> Result<Arc<StateView>, ArchiveError> {
        let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
        confirmed.map_err(|_| ArchiveError::Interrupted)?;
        Ok(self.machine.view.load_full())
    }

    /// The version of the latest erasure in these frames; 0 without one.
    pub(super) fn erasure_version(&self, frames: Range<Index>) -> u64 {
        SegmentErasures::of(&self.machine.view.load(), frames).version()
    }

    /// Records and applies commands, also while the disk is full.
    pub(super) async fn propose(&self, group: CommandGroup) -> Result<(), ArchiveError> {
        let outcomes = self.queue.propose(group).await?;
        let rejection = outcomes.into_iter().find_map(|outcome| match outcome {
            Outcome::Rejected(rejection) => Some(rejection),
            _ => None,
        });
        match rejection {
            None => Ok(()),
            Some(rejection) if matches!(*rejection, Rejection::CasMismatch { .. }) => {
                Err(ArchiveError::Interrupted)
            }
            Some(rejection) => Err(ArchiveError::Rejected(rejection)),
        }
    }

    /// Whether the disk is close to the point at which publishers are rejected.
    pub(super) fn is_disk_short(&self) -> bool {
        self.machine.space.is_short()
    }

    /// Gives the data directory the format that earlier versions reject, once the timeline has an archive.
    pub(super) async fn require_current_version(&self) -> Result<(), ArchiveError> {
        if !self.is_format_marked.load(Ordering::Relaxed) && self.catalog().location().is_some() {
            let data_dir = self.data_dir.clone();
            blocking(move || exclude_versions_without_archive(&data_dir)).await??;
            self.is_format_marked.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// The only task of a server without a bucket.
    pub(super) async fn run_without_bucket(&self) {
        let interval = NO_BUCKET_INTERVAL;
        let mut schedule = self.progress.schedule(Task::Upload, interval, interval);
        loop {
            schedule.wait_after(self.detach_or_warn().await).await;
        }
    }

    async fn detach_or_warn(&self) -> Result<Step, ArchiveError> {
        let Some(location) = self.catalog().location().map(str::to_owned) else {
            return Ok(Step::Idle);
        };
        self.require_current_version().await?;
        let Some(given) = self.detach.clone() else {
            return Err(ArchiveError::NoBucket { location });
        };
        if given.trim_end_matches('/') != location.trim_end_matches('/') {
            return Err(ArchiveError::DetachMismatch { given, location });
        }
        let is_in_effect = || self.retention.limit(Setting::Detach).is_some();
        if !is_in_effect() {
            return Err(ArchiveError::DetachPending { location });
        }
        if !self.raft.is_leader() {
            return Ok(Step::Idle);
        }
        let catalog = self.confirmed_catalog().await?;
        if catalog.location() == Some(location.as_str()) && is_in_effect() {
            self.propose(catalog.detach()?).await?;
            let oldest = catalog.next_frame();
            tracing::warn!(location, %oldest, "archive detached: its objects stay, and the timeline begins after them");
        }
        Ok(Step::Idle)
    }
}

/// Runs `work` on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ArchiveError> {
    let done = tidings_platform::spawn_blocking(work).await;
    done.map_err(|error| match error.is_cancelled() {
        true => ArchiveError::Interrupted,
        false => ArchiveError::Panic(error),
    })
}

/// Runs requests to the bucket on a thread that may block.
pub(super) async fn request<T: Send + 'static>(
    config: &ArchiveConfig,
    requests: impl FnOnce(&dyn Bucket) -> Result<T, BucketError> + Send + 'static,
) -> Result<T, ArchiveError> {
    let bucket = config.bucket.clone();
    Ok(blocking(move || requests(&*bucket)).await??)
}

/// False for the entry with which a restore has marked frames that the bucket lacked.
pub(super) fn was_uploaded(segment: &ArchivedSegment) -> bool {
    segment.object_bytes > 0
}

/// Whether the bucket has the object of a segment, up to its last byte.
pub(super) async fn has_object(
    config: &ArchiveConfig,
    segment: &ArchivedSegment,
) -> Result<bool, ArchiveError> {
    if !was_uploaded(segment) {
        return Ok(false);
    }
    let (name, end) = (segment.object_name(), segment.object_bytes);
    request(config, move |bucket| {
        match bucket.get_range(&name, end - 1..end) {
            Err(error) if error.is_lost_object() => Ok(false),
            read => read.map(|_| true),
        }
    })
    .await
}

/// Whether the bucket has the object of a segment with exactly the bytes that were uploaded. Reads all of them.
pub(super) async fn is_intact(
    config: &ArchiveConfig,
    segment: &ArchivedSegment,
) -> Result<bool, ArchiveError> {
    Ok(read_intact(config, segment).await?.is_some())
}

/// The object of a segment. `None` unless it has exactly the bytes that were uploaded.
pub(super) async fn read_intact(
    config: &ArchiveConfig,
    segment: &ArchivedSegment,
) -> Result<Option<Bytes>, ArchiveError> {
    if !was_uploaded(segment) {
        return Ok(None);
    }
    let (name, tag) = (segment.object_name(), segment.tag);
    request(config, move |bucket| {
        // The damage may be that of one response.
        for _ in 0..2 {
            match bucket.get(&name) {
                Ok(bytes) if DigestPrefix::of(&bytes) == tag => return Ok(Some(bytes)),
                Ok(_) => {}
                Err(error) if error.is_lost_object() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    })
    .await
}

/// Checks that the bucket answers, and that it is the one that the catalog describes. Its address proves neither:
/// servers can reach one storage under different addresses, and different directories under one path.
pub(super) async fn check_bucket(
    config: &ArchiveConfig,
    catalog: &Catalog,
    timeline: TimelineId,
) -> Result<(), ArchiveError> {
    let newest = catalog.newest_segments().filter(was_uploaded);
    let newest: Vec<_> = newest.take(PROBED_OBJECTS_MAX).collect();
    for segment in &newest {
        if has_object(config, segment).await? {
            return Ok(());
        }
    }
    // Lost objects must stop neither uploads nor their own repair.
    if let Some(oldest) = catalog.segments().find(was_uploaded)
        && has_object(config, &oldest).await?
    {
        return Ok(());
    }
    for name in newest.iter().map(ArchivedSegment::manifest_name) {
        match request(config, move |bucket| bucket.get(&name)).await {
            Err(ArchiveError::Bucket(error)) if error.is_lost_object() => {}
            read => return read.map(drop),
        }
    }
    if let Some(segment) = newest.first() {
        return Err(ArchiveError::OtherBucket {
            object: config.bucket.address_of(&segment.object_name()),
            location: catalog.location().unwrap_or_default().to_owned(),
        });
    }
    let folder = names::events_folder(timeline);
    request(config, move |bucket| bucket.list_folders(&folder).map(drop)).await
}
