//! `TIMELINE/timeline.json`, which tells people and engines in which folders the history of a timeline is.

use serde::{Deserialize, Serialize};
use tidings_archive::{ArchivedSegment, Bucket, BucketErrorKind, Successor, timeline_text};
use tidings_event::Index;
use tidings_timeline::TimelineId;

use crate::error::BackupError;

/// The version of the archive's layout.
const FORMAT: u32 = 1;

/// Describes the folder of a timeline.
// Stored as JSON: only add optional fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TimelineManifest {
    /// The version of the archive's layout.
    pub format: u32,
    /// The timeline.
    #[serde(with = "timeline_text")]
    pub timeline: TimelineId,
    /// Its frames that are in the folders of earlier timelines, oldest first.
    pub inherited: Vec<Inherited>,
}

/// Frames that a timeline has in common with an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Inherited {
    /// The earlier timeline, whose folder has the objects.
    #[serde(with = "timeline_text")]
    pub timeline: TimelineId,
    /// The first frame.
    pub first: Index,
    /// The last frame. Later ones in that folder belong only to the earlier timeline.
    pub last: Index,
}

impl TimelineManifest {
    /// The manifest of a timeline with these segments, oldest first.
    pub(crate) fn new(
        timeline: TimelineId,
        segments: impl Iterator<Item = ArchivedSegment>,
    ) -> TimelineManifest {
        let mut inherited: Vec<Inherited> = Vec::new();
        for segment in segments.take_while(|segment| segment.timeline != timeline) {
            let last = segment.end.previous();
            match inherited.last_mut() {
                Some(range) if range.timeline == segment.timeline => range.last = last,
                _ => inherited.push(Inherited {
                    timeline: segment.timeline,
                    first: segment.first,
                    last,
                }),
            }
        }
        TimelineManifest {
            format: FORMAT,
            timeline,
            inherited,
        }
    }

    /// The frames that a timeline has inherited, according to its stored manifest. None without a manifest.
    pub(crate) fn read_inherited(
        bucket: &dyn Bucket,
        timeline: TimelineId,
    ) -> Result<Vec<Inherited>, BackupError> {
        let name = object_name(timeline);
        let json = match bucket.get(&name) {
            Err(error) if error.kind == BucketErrorKind::NotFound => return Ok(Vec::new()),
            read => read?,
        };
        match serde_json::from_slice::<TimelineManifest>(&json) {
            Ok(manifest) => Ok(manifest.inherited),
            Err(error) => Err(BackupError::Invalid {
                object: bucket.address_of(&name),
                what: error.to_string(),
            }),
        }
    }

    /// Stores the manifest. Before that, protects the inherited objects from the retention of their own timelines, and
    /// releases those that it no longer needs.
    pub(crate) fn write(&self, bucket: &dyn Bucket) -> Result<(), BackupError> {
        for range in &self.inherited {
            let successor = Successor {
                timeline: self.timeline,
                first: range.first,
                last: range.last,
            };
            let name = Successor::object_name(range.timeline, self.timeline);
            bucket.put(&name, json_line(&successor).into())?;
        }
        let before = match TimelineManifest::read_inherited(bucket, self.timeline) {
            Err(BackupError::Invalid { .. }) => Vec::new(),
            read => read?,
        };
        for Inherited { timeline, .. } in before {
            if self.inherited.iter().all(|it| it.timeline != timeline) {
                bucket.delete(&Successor::object_name(timeline, self.timeline))?;
            }
        }
        Ok(bucket.put(&object_name(self.timeline), json_line(self).into())?)
    }
}

fn object_name(timeline: TimelineId) -> String {
    format!("{timeline}/timeline.json")
}

fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("manifests are plain texts and numbers") + "\n"
}
