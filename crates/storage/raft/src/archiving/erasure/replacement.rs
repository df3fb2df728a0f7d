//! Gives a segment an object without its erased bytes.

use std::time::Duration;

use tidings_archive::{ArchiveConfig, ArchivedSegment, Catalog, Manifest, Obstacle, OldCopy};
use tidings_encoding::Index;
use tidings_timeline::{StateView, TimelineId};
use tokio::time;

use super::deletion::Deleter;
use crate::archiving::{
    cleaner::has_same_events,
    context::{ArchiveContext, is_intact, read_intact, request, was_uploaded},
    error::ArchiveError,
    object::{SegmentObject, find_replacement, list_objects_of, upload_manifest},
};
use crate::storage::compressions::Pace;

/// Time for the other servers to apply a replacement before the old object is deleted. Engines that read the folder
/// find both objects meanwhile.
const DELETION_DELAY: Duration = Duration::from_millis(200);

/// Replaces the object of the segment that begins at `first` unless it has all erasures, and deletes its other objects.
pub(super) async fn erase_segment(
    deleter: &mut Deleter<'_>,
    timeline: TimelineId,
    first: Index,
) -> Result<(), ArchiveError> {
    let state = deleter.context.confirmed_state().await?;
    let Some(entry) = Catalog::of(&state).find(first).filter(was_uploaded) else {
        return Ok(());
    };
    let version = entry.erasures(&state).version();
    let name = entry.manifest_name();
    let manifest = request(deleter.config, move |bucket| Manifest::read(bucket, &name)).await?;
    // The versions of another timeline mean nothing here.
    let is_erased =
        entry.timeline == timeline && manifest.is_some_and(|it| it.erasure_version >= version);
    let current = match is_erased {
        true => Some(entry),
        false => replace(deleter, timeline, &state, entry).await?,
    };
    let Some(current) = current else {
        return deleter
            .record(&entry.object_name(), Some(Obstacle::Unreadable))
            .await;
    };
    deleter.forget(&current.object_name()).await?;
    delete_second_copies(deleter, timeline, current, version).await
}

/// Returns the entry whose object has all erasures of `state`. `None` if neither the bucket nor this server has the lines.
async fn replace(
    deleter: &mut Deleter<'_>,
    timeline: TimelineId,
    state: &StateView,
    old: ArchivedSegment,
) -> Result<Option<ArchivedSegment>, ArchiveError> {
    let (context, config) = (deleter.context, deleter.config);
    let local = context.machine.history.lock().segments();
    let stored = read_intact(config, &old).await?;
    let is_stored = stored.is_some();
    let object = match stored {
        Some(bytes) => {
            let _lent = context
                .machine
                .tiers
                .archive
                .lend_object(&old, bytes.clone());
            SegmentObject::erase(context, timeline, old.segment(), bytes, state).await?
        }
        None if local.iter().any(|it| it.first == old.first) => {
            SegmentObject::encode(context, timeline, old.segment(), Pace::FASTEST).await?
        }
        None => return Ok(None),
    };
    let new = object.segment;
    if is_stored && new.digest == old.digest {
        if old.timeline == timeline {
            upload_manifest(config, old, object.erasure_version).await?;
        }
        return Ok(Some(old));
    }
    object.upload(config).await?;
    upload_manifest(config, new, object.erasure_version).await?;
    if new == old {
        return Ok(Some(old));
    }
    // The commands of a group can fail one by one, and the catalog must not forget a name that has no record.
    deleter.record(&old.object_name(), None).await?;
    replace_entry(context, old, new).await?;
    time::sleep(DELETION_DELAY.min(config.check_interval)).await;
    deleter
        .delete_replaced(timeline, &old.object_name(), new)
        .await?;
    Ok(Some(new))
}

async fn replace_entry(
    context: &ArchiveContext,
    old: ArchivedSegment,
    new: ArchivedSegment,
) -> Result<(), ArchiveError> {
    let catalog = context.catalog();
    if catalog.find(old.first) != Some(old) {
        return Err(ArchiveError::Interrupted);
    }
    let mut group = catalog.fenced_group();
    catalog.replace(&mut group, new)?;
    context.propose(group).await?;
    let (object, replaced) = (new.object_name(), old.object_name());
    tracing::info!(
        object,
        replaced,
        "archived segment replaced after an erasure"
    );
    Ok(())
}

/// On the leader, gives an inherited segment whose object is lost the replacement from an erasure in the earlier timeline.
/// So a snapshot file from before that erasure stays usable.
pub(in crate::archiving) async fn adopt_replacement(
    context: &ArchiveContext,
    config: &ArchiveConfig,
    first: Index,
) -> Result<(), ArchiveError> {
    let (Some(timeline), Some(lost)) = (context.led_timeline(), context.catalog().find(first))
    else {
        return Ok(());
    };
    if lost.timeline == timeline {
        return Ok(());
    }
    let Some(Manifest { segment, .. }) = find_replacement(config, lost).await? else {
        return Ok(());
    };
    if is_intact(config, &lost).await? || !is_intact(config, &segment).await? {
        return Ok(());
    }
    if context.erasure_version(first..lost.end) > 0 {
        // It may lack this timeline's own erasures. With this record, the next sweep applies them.
        let deleter = Deleter::new(context, config);
        (deleter.record(&segment.object_name(), Some(Obstacle::Unreadable))).await?;
    }
    replace_entry(context, lost, segment).await
}

/// Deletes the other objects of a segment whose entry has the erasures up to `version`.
///
/// An object that was listed while that was the latest version can never become the entry, because every later entry has
/// further erasures. So a deletion does no harm, however late it arrives.
async fn delete_second_copies(
    deleter: &mut Deleter<'_>,
    timeline: TimelineId,
    entry: ArchivedSegment,
    version: u64,
) -> Result<(), ArchiveError> {
    let in_own_folder = ArchivedSegment { timeline, ..entry };
    let mut names = list_objects_of(deleter.config, in_own_folder).await?;
    names.retain(|name| *name != entry.object_name());
    if names.is_empty() {
        return Ok(());
    }
    let state = deleter.context.confirmed_state().await?;
    let is_latest = entry.erasures(&state).version() == version;
    if !is_latest || Catalog::of(&state).find(entry.first) != Some(entry) {
        // The work for the later erasure lists them again.
        return Ok(());
    }
    for name in names {
        let known = OldCopy::find(&state, &name).and_then(|it| it.obstacle);
        if known.is_some_and(|it| it != Obstacle::Versioned) {
            continue;
        }
        let (state, object) = (state.clone(), name.clone());
        let is_copy = request(deleter.config, move |bucket| {
            has_same_events(bucket, &state, &entry, &object)
        });
        if is_copy.await? {
            deleter.record(&name, None).await?;
            deleter.delete(timeline, &name).await?;
        } else {
            deleter.keep(&name, Obstacle::OtherCluster).await?;
        }
    }
    Ok(())
}
