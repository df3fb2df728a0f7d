//! The leader's task that adds sealed segments to the archive, oldest first.

use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use tidings_archive::{ArchiveConfig, ArchivedSegment, Catalog};
use tidings_encoding::Index;
use tidings_platform::Priority;
use tidings_store::StoreError;
use tidings_timeline::{Capability, HistoryReader, Segment, TimelineId};
use tokio::time;

use super::{
    cleaner::delete_unrecorded,
    context::{ArchiveContext, check_bucket},
    error::ArchiveError,
    object::{SegmentObject, list_objects_of, upload_manifest},
    progress::{Step, Task},
};
use crate::{error::error_chain, storage::compressions::Pace};

/// With more waiting segments than this, idle time is not enough, and the uploader competes with publishers.
const IDLE_BACKLOG_MAX: usize = 2;
/// With more than this, it also uses the fast level of compression.
const SMALL_OBJECTS_BACKLOG_MAX: usize = 8;

pub(super) struct Uploader<'a> {
    context: &'a ArchiveContext,
    config: &'a ArchiveConfig,
    /// The object of an upload that has failed. A retry sends the same bytes to the same name.
    pending: Option<SegmentObject>,
    /// The term and the end of this server's last upload. No earlier leader has begun the segment after it.
    recorded: Option<(u64, Index)>,
}

impl<'a> Uploader<'a> {
    pub fn new(context: &'a ArchiveContext, config: &'a ArchiveConfig) -> Uploader<'a> {
        Uploader {
            context,
            config,
            pending: None,
            recorded: None,
        }
    }

    /// Never returns.
    pub async fn run(mut self) {
        let mut schedule = self.context.schedule(Task::Upload, self.config);
        // The agent provides the search indexes just after it has opened the replica.
        time::sleep(self.config.check_interval).await;
        loop {
            let result = self.step().await;
            schedule.wait_after(result).await;
        }
    }

    async fn step(&mut self) -> Result<Step, ArchiveError> {
        let context = self.context;
        let Some(timeline) = context.led_timeline() else {
            self.pending = None;
            return Ok(Step::Idle);
        };
        let catalog = context.catalog();
        if catalog.location().is_some() && self.backlog(&catalog).is_empty() {
            return Ok(Step::Idle);
        }
        let catalog = context.confirmed_catalog().await?;
        check_bucket(self.config, &catalog, timeline).await?;
        if catalog.location().is_none() {
            self.attach(&catalog).await?;
            return Ok(Step::Worked);
        }
        let backlog = self.backlog(&catalog);
        let Some(&local) = backlog.first() else {
            return Ok(Step::Idle);
        };
        let frame = catalog.next_frame();
        if local.first > frame || catalog.end().is_some_and(|end| end != local.first) {
            return Err(ArchiveError::MissingSegment { frame });
        }
        catalog.check_room(1)?;
        let pace = if backlog.len() > SMALL_OBJECTS_BACKLOG_MAX || context.is_disk_short() {
            Pace::FASTEST
        } else if backlog.len() > IDLE_BACKLOG_MAX {
            Pace {
                priority: Priority::Normal,
                is_fast: false,
            }
        } else {
            Pace::IDLE
        };
        let object = match self.pending.take() {
            Some(object) if object.segment.first == local.first && self.is_current(&object) => {
                object
            }
            _ => {
                let files = context.machine.history.lock().reader();
                context.compressions.prepare(files, local, pace).await;
                let encoded = SegmentObject::encode(context, timeline, local, pace).await;
                encoded.inspect_err(|error| self.stop_on_damage(error))?
            }
        };
        let archived = self.archive(&object, pace).await;
        if archived.is_err() {
            self.pending = Some(object);
        }
        archived.map(|()| Step::Worked)
    }

    /// Stops a server with peers whose segment is damaged, as a read of it does. The next leader has an intact copy.
    fn stop_on_damage(&self, error: &ArchiveError) {
        if let ArchiveError::Local(damage @ StoreError::Damaged { .. }) = error
            && self.context.has_peers
        {
            self.context.machine.report_damage(&error_chain(damage));
        }
    }

    /// The sealed segments that the catalog does not have, oldest first.
    fn backlog(&self, catalog: &Catalog) -> Vec<Segment> {
        let files = self.context.machine.history.lock().reader();
        let mut segments = files.segments();
        segments.retain(|segment| segment.is_sealed && segment.end > catalog.next_frame());
        segments
    }

    /// Records that the timeline has an archive. A leader of an earlier version would ignore that record.
    async fn attach(&self, catalog: &Catalog) -> Result<(), ArchiveError> {
        self.context.support.check(Capability::Archive)?;
        let (mut group, location) = (catalog.fenced_group(), self.config.bucket.location());
        // A cluster that was created from a snapshot without its history has never had the older frames.
        let files = self.context.machine.history.lock().reader();
        group.drop_frames_before(files.oldest());
        Catalog::attach(&mut group, location)?;
        self.context.propose(group).await?;
        tracing::info!(location, "the timeline has an archive from now on");
        Ok(())
    }

    /// Puts a segment into the bucket and into the catalog. Reuses an intact object that an earlier attempt has left,
    /// so that engines do not find the segment twice.
    async fn archive(&mut self, object: &SegmentObject, pace: Pace) -> Result<(), ArchiveError> {
        let (context, config) = (self.context, self.config);
        let term = context.raft.metrics().borrow_watched().current_term;
        let leftovers = match self.recorded == Some((term, object.segment.first)) {
            true => Vec::new(),
            false => list_objects_of(config, object.segment).await?,
        };
        let mut adopted = None;
        for name in &leftovers {
            adopted = object.read_equivalent(config, name, pace).await?;
            if adopted.is_some() {
                break;
            }
        }
        // Compressing takes a while, and another leader may be uploading the segment by now. After an erasure,
        // the bytes must not reach a bucket that may keep them.
        let next_frame = context.confirmed_catalog().await?.next_frame();
        if next_frame >= object.segment.end || !self.is_current(object) {
            return Err(ArchiveError::Interrupted);
        }
        if adopted.is_none() {
            object.upload(config).await?;
        }
        let segment = adopted.unwrap_or(object.segment);
        upload_manifest(config, segment, object.erasure_version).await?;
        let recorded = self.record(segment).await;
        self.recorded = recorded.is_ok().then_some((term, segment.end));
        // Also if another leader was faster, in which case this server's object is the redundant one.
        // An object with erasures can equal a later replacement, so only the task for erasures deletes those.
        if object.erasure_version == 0 {
            let mut names = leftovers;
            names.push(segment.object_name());
            self.delete_redundant(segment.timeline, names).await;
        }
        recorded
    }

    /// Whether an object has all erasures of its segment.
    fn is_current(&self, object: &SegmentObject) -> bool {
        let frames = object.segment.first..object.segment.end;
        self.context.erasure_version(frames) == object.erasure_version
    }

    async fn record(&self, segment: ArchivedSegment) -> Result<(), ArchiveError> {
        let catalog = self.context.catalog();
        if catalog.location().is_none() || catalog.next_frame() >= segment.end {
            return Err(ArchiveError::Interrupted);
        }
        let mut group = catalog.fenced_group();
        catalog.append(&mut group, &[segment])?;
        self.context.propose(group).await?;
        let uploaded = &self.context.progress.uploaded_segments;
        uploaded.fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            object = segment.object_name(),
            last = segment.end.previous().get(),
            bytes = segment.object_bytes,
            "history segment archived"
        );
        Ok(())
    }

    async fn delete_redundant(&self, timeline: TimelineId, names: Vec<String>) {
        let state = self.context.machine.view.load_full();
        if let Err(error) = delete_unrecorded(self.config, state, timeline, names).await {
            let error = error_chain(&error);
            tracing::warn!(%error, "cannot delete a second object of a segment; the next sweep tries again");
        }
    }
}
