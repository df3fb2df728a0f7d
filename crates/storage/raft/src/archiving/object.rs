//! Turns a sealed segment into a checked object in the bucket.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tidings_archive::{
    ArchiveConfig, ArchivedSegment, Catalog, Manifest, ObjectCheck, SegmentErasures, names,
};
use tidings_store::{
    CompressedSegment, SectionId, SegmentDigest, SegmentError, StoreError, compress_lines,
};
use tidings_timeline::{SearchIndex, Segment, SegmentEdits, StateView, TimelineId};
use tokio::time::{self, Instant};

use super::{
    context::{ArchiveContext, blocking, check_bucket, request},
    error::ArchiveError,
};
use crate::storage::compressions::Pace;

/// How long an upload waits for the segment's search index. Questions must read all of an object without one.
const SEARCH_INDEX_WAIT_MAX: Duration = Duration::from_secs(300);
/// How often it asks for the index meanwhile.
const SEARCH_INDEX_INTERVAL: Duration = Duration::from_millis(100);

/// The checked bytes of an object.
pub(super) struct SegmentObject {
    pub segment: ArchivedSegment,
    /// See [`Manifest::erasure_version`].
    pub erasure_version: u64,
    bytes: Bytes,
}

impl SegmentObject {
    /// Compresses a local segment with its erasures and its search index, and checks the result.
    pub async fn encode(
        context: &ArchiveContext,
        timeline: TimelineId,
        local: Segment,
        pace: Pace,
    ) -> Result<SegmentObject, ArchiveError> {
        let index = match context.erasure_version(local.first..local.end) {
            0 => search_index(context, local).await?,
            _ => None,
        };
        let files = context.machine.history.lock().reader();
        let (first, compressions) = (local.first, Arc::clone(&context.compressions));
        let mut export = blocking(move || compressions.export(&files, first)).await??;
        export.set_priority(pace.priority);
        if pace.is_fast {
            export.prefer_speed();
        }
        let expected = export.digest();
        let compressed = run_steps((export, Vec::new()), |(export, bytes)| {
            Ok::<_, StoreError>((!export.step(bytes)?).then_some(()))
        });
        let ((export, mut bytes), compressed) = compressed.await?;
        compressed?;
        let finished = blocking(move || {
            let section = index.as_deref().map(|it| (SectionId::SEARCH_INDEX, it));
            let size = export.finish(section.as_slice(), &mut bytes);
            size.map(|_| Bytes::from(bytes))
        });
        let bytes = finished.await??;
        // This state has all erasures that the file has, so lines without a version are the original ones.
        let state = context.machine.view.load_full();
        if SegmentErasures::of(&state, first..local.end).version() > 0 {
            return SegmentObject::erase(context, timeline, local, bytes, &state).await;
        }
        let segment = check(timeline, bytes.clone(), Some(expected), pace).await?;
        Ok(SegmentObject {
            segment: segment.map_err(|source| ArchiveError::Compressed { first, source })?,
            erasure_version: 0,
            bytes,
        })
    }

    /// Applies the erasures of `state` to a compressed segment, adds a new search index, and checks the result.
    pub async fn erase(
        context: &ArchiveContext,
        timeline: TimelineId,
        segment: Segment,
        compressed: Bytes,
        state: &StateView,
    ) -> Result<SegmentObject, ArchiveError> {
        let first = segment.first;
        let invalid = |source| ArchiveError::Compressed { first, source };
        let erasures = SegmentErasures::of(state, first..segment.end);
        let (erasure_version, edits) = (erasures.version(), erasures.edits());
        let lines = blocking(move || erased_lines(compressed, &edits)).await?;
        let lines = lines.map_err(invalid)?;
        let bytes = lines.len() as u64;
        let index = search_index(context, Segment { bytes, ..segment }).await?;
        let bytes = blocking(move || {
            let section = index.as_deref().map(|it| (SectionId::SEARCH_INDEX, it));
            let (first_time, last_time) = (segment.first_time, segment.last_time);
            compress_lines(&lines, first_time, last_time, section.as_slice())
        });
        let bytes = Bytes::from(bytes.await?.map_err(invalid)?);
        let segment = check(timeline, bytes.clone(), None, Pace::IDLE).await?;
        Ok(SegmentObject {
            segment: segment.map_err(invalid)?,
            erasure_version,
            bytes,
        })
    }

    /// Reads an object that another upload of the same segment has left. `None` unless it is intact, and has the same
    /// lines.
    pub async fn read_equivalent(
        &self,
        config: &ArchiveConfig,
        name: &str,
        pace: Pace,
    ) -> Result<Option<ArchivedSegment>, ArchiveError> {
        let requested = name.to_owned();
        let bytes = request(config, move |bucket| match bucket.get(&requested) {
            Err(error) if error.is_lost_object() => Ok(Bytes::new()),
            read => read,
        });
        let bytes = bytes.await?;
        let found = match bytes == self.bytes {
            true => Some(self.segment),
            false => check(self.segment.timeline, bytes, None, pace).await?.ok(),
        };
        Ok(found.filter(|it| it.digest == self.segment.digest && it.object_name() == name))
    }

    /// Uploads the object, reads it back, and compares all bytes.
    pub async fn upload(&self, config: &ArchiveConfig) -> Result<(), ArchiveError> {
        put_and_compare(config, self.segment.object_name(), self.bytes.clone()).await
    }
}

/// All lines of a compressed segment, after these edits. Blocks.
fn erased_lines(compressed: Bytes, edits: &SegmentEdits) -> Result<Vec<u8>, SegmentError> {
    let segment = CompressedSegment::open(Arc::new(compressed), Arc::default())?;
    let mut next = segment.digest().first;
    let mut lines = Vec::with_capacity(segment.digest().bytes as usize);
    segment.verify(false, &mut |block| {
        for line in block.split_inclusive(|&byte| byte == b'\n') {
            lines.extend_from_slice(edits.apply(next, line).as_deref().unwrap_or(line));
            next = next.next();
        }
    })?;
    Ok(lines)
}

/// The names of the objects in the bucket that are copies of this segment.
pub(super) async fn list_objects_of(
    config: &ArchiveConfig,
    segment: ArchivedSegment,
) -> Result<Vec<String>, ArchiveError> {
    let (earliest, latest) = (segment.earliest_event, segment.latest_event);
    let folder = names::dates_folder(segment.timeline, earliest, latest);
    let objects = request(config, move |bucket| bucket.list(&folder)).await?;
    let is_copy = |name: &String| {
        names::parse_segment_name(name).is_some_and(|(first, _)| first == segment.first)
    };
    let found = objects.into_iter().map(|object| object.name);
    Ok(found.filter(is_copy).collect())
}

/// The manifest of the other object of this segment that has the latest erasure. A server that is behind, or cut off,
/// learns of an erasure only in this way.
pub(super) async fn find_replacement(
    config: &ArchiveConfig,
    segment: ArchivedSegment,
) -> Result<Option<Manifest>, ArchiveError> {
    let objects = list_objects_of(config, segment).await?;
    request(config, move |bucket| {
        let mut manifests = Vec::new();
        let parsed = objects.iter().map(|it| names::parse_segment_name(it));
        for (first, tag) in parsed.flatten().filter(|(_, tag)| *tag != segment.tag) {
            let name = names::manifest(segment.timeline, first, tag);
            manifests.extend(Manifest::read(bucket, &name)?);
        }
        manifests.retain(|it| it.erasure_version > 0 && it.segment.end == segment.end);
        Ok(manifests.into_iter().max_by_key(|it| it.erasure_version))
    })
    .await
}

/// Uploads a missing or damaged object again if this server produces the same bytes, as it usually does.
pub(super) async fn repair_object(
    context: &ArchiveContext,
    config: &ArchiveConfig,
    catalog: &Catalog,
    timeline: TimelineId,
    archived: ArchivedSegment,
) -> Result<(), ArchiveError> {
    let state = context.machine.view.load_full();
    let erasures = archived.erasures(&state);
    if context.catalog().find(archived.first) != Some(archived) || erasures.are_pending() {
        // The archive's retention has just removed it, or an erasure replaces it.
        return Err(ArchiveError::Interrupted);
    }
    check_bucket(config, catalog, timeline).await?;
    let version = erasures.version();
    let is_later = |manifest: Manifest| manifest.erasure_version > version;
    if (find_replacement(config, archived).await?).is_some_and(is_later) {
        return Err(ArchiveError::Interrupted);
    }
    let object = config.bucket.address_of(&archived.object_name());
    for pace in [Pace::IDLE, Pace::FASTEST] {
        let copy = SegmentObject::encode(context, timeline, archived.segment(), pace).await;
        if let Some(copy) = copy.ok().filter(|copy| copy.segment == archived) {
            copy.upload(config).await?;
            if (find_replacement(config, archived).await?).is_some_and(is_later) {
                // The leader may have deleted the object before this upload arrived.
                request(config, move |bucket| bucket.delete(&archived.object_name())).await?;
                return Err(ArchiveError::Interrupted);
            }
            tracing::warn!(object, "an archived object was lost: uploaded it again");
            return upload_manifest(config, archived, copy.erasure_version).await;
        }
    }
    Err(ArchiveError::LostObject { object })
}

/// Writes the manifest of an object that was read back, and reads that back too.
pub(super) async fn upload_manifest(
    config: &ArchiveConfig,
    segment: ArchivedSegment,
    erasure_version: u64,
) -> Result<(), ArchiveError> {
    let manifest = Manifest {
        segment,
        erasure_version,
    };
    put_and_compare(config, segment.manifest_name(), manifest.to_bytes()).await
}

async fn put_and_compare(
    config: &ArchiveConfig,
    name: String,
    bytes: Bytes,
) -> Result<(), ArchiveError> {
    let object = config.bucket.address_of(&name);
    let is_equal = request(config, move |bucket| {
        bucket.put(&name, bytes.clone())?;
        Ok(bucket.get(&name)? == bytes)
    });
    match is_equal.await? {
        true => Ok(()),
        false => Err(ArchiveError::ReadBack { object }),
    }
}

/// Checks all bytes of an object, and that it has the `expected` lines.
async fn check(
    timeline: TimelineId,
    bytes: Bytes,
    expected: Option<SegmentDigest>,
    pace: Pace,
) -> Result<Result<ArchivedSegment, SegmentError>, ArchiveError> {
    let check = match blocking(move || ObjectCheck::start(timeline, bytes, pace.priority)).await? {
        Ok(check) if expected.is_none_or(|expected| expected == check.digest()) => check,
        Ok(_) => {
            let what = "it describes other lines than the segment has".to_owned();
            return Ok(Err(SegmentError::Damaged { offset: 0, what }));
        }
        Err(error) => return Ok(Err(error)),
    };
    Ok(run_steps(check, ObjectCheck::step).await?.1)
}

/// Calls `step` on threads that may block, until it returns a value or an error.
async fn run_steps<S, T, E>(
    mut state: S,
    step: fn(&mut S) -> Result<Option<T>, E>,
) -> Result<(S, Result<T, E>), ArchiveError>
where
    S: Send + 'static,
    T: Send + 'static,
    E: Send + 'static,
{
    loop {
        let stepped = blocking(move || (step(&mut state), state));
        let (result, continued) = stepped.await?;
        state = continued;
        if let Some(result) = result.transpose() {
            return Ok((state, result));
        }
    }
}

/// The search index of a segment. `None` if there is none in time.
async fn search_index(
    context: &ArchiveContext,
    segment: Segment,
) -> Result<Option<Bytes>, ArchiveError> {
    let Some(source) = context.machine.tiers.search_indexes.get() else {
        return Ok(None);
    };
    let started = Instant::now();
    loop {
        let source = Arc::clone(source);
        match blocking(move || source.search_index(&segment)).await? {
            SearchIndex::Ready(index) => return Ok(Some(index)),
            // On a full disk, the indexer may have no room before this upload frees some.
            SearchIndex::Pending
                if started.elapsed() < SEARCH_INDEX_WAIT_MAX
                    && !context.machine.space.is_below_reserve() =>
            {
                time::sleep(SEARCH_INDEX_INTERVAL).await;
            }
            SearchIndex::Pending | SearchIndex::Failed => {
                let first = segment.first;
                tracing::warn!(%first, "archiving a segment without a search index: questions must read all of it");
                return Ok(None);
            }
        }
    }
}
