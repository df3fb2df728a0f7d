//! What is known about a timeline before its objects are listed.

use tidings_archive::{ArchivedSegment, Bucket, Catalog};
use tidings_event::Index;
use tidings_timeline::{StateView, TimelineId};

use crate::error::BackupError;
use crate::snapshot_name::SnapshotName;
use crate::timeline_manifest::{Inherited, TimelineManifest};

/// The segments that a bucket should have.
pub(crate) struct Expected {
    pub timeline: TimelineId,
    pub inherited: Vec<Inherited>,
    /// The retained segments of a catalog.
    pub segments: Vec<ArchivedSegment>,
    /// The frame after them. `None`: the history begins with the oldest object.
    pub end: Option<Index>,
    /// The archive has had all frames up to this one.
    pub newest: Index,
    /// Whether the catalog is that of a server, which needs exactly these segments. Otherwise, older ones may have
    /// expired, and newer ones may follow.
    pub is_exact: bool,
    /// The objects with this frame or later ones are downloaded and checked. The others are only listed.
    pub read_from: Index,
}

impl Expected {
    /// What the catalog of a state describes.
    pub fn of(timeline: TimelineId, state: &StateView, read_from: Index) -> Expected {
        let catalog = Catalog::of(state);
        Expected {
            timeline,
            inherited: TimelineManifest::new(timeline, catalog.segments()).inherited,
            segments: catalog.segments().collect(),
            end: Some(catalog.next_frame()),
            newest: state.index,
            is_exact: false,
            read_from,
        }
    }

    /// What the manifest of a timeline describes. Blocks.
    pub fn without_state(
        bucket: &dyn Bucket,
        timeline: TimelineId,
        read_from: Index,
    ) -> Result<Expected, BackupError> {
        let inherited = TimelineManifest::read_inherited(bucket, timeline)?;
        let snapshots = SnapshotName::list(bucket, timeline)?;
        Ok(Expected {
            timeline,
            end: inherited.first().map(|range| range.first),
            inherited,
            segments: Vec::new(),
            newest: snapshots.last().map_or(Index::ZERO, |it| it.frame),
            is_exact: false,
            read_from,
        })
    }
}
