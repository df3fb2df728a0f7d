//! Finds the segments of a timeline in the bucket, and compares them with a catalog that may be outdated.
//!
//! ```text
//! catalog   ├─ 1 ─┼─ 2 ─┼─ 3 ─┤
//! bucket          ├─ 2 ─┤     ├─ 4 ─┤     ├─ 6 ─┤
//!           expired      fault  newer fault newer
//! ```
//!
//! Retention deletes the oldest segments with their manifests. So a beginning that is missing entirely can have
//! expired, if the archive has a retention. Every other missing frame is a fault.

use std::time::SystemTime;

use bytes::Bytes;
use serde::Serialize;
use tidings_archive::{ArchivedSegment, Bucket, DigestPrefix, names};
use tidings_error_chain::error_chain;
use tidings_event::{Index, Timestamp};
use tidings_timeline::TimelineId;

use crate::error::BackupError;
use crate::expected::Expected;
use crate::inventory::{Inventory, Upload};

const MISSING: &str = "the object does not exist";

/// Consecutive frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct FrameRange {
    /// The first frame.
    pub first: Index,
    /// The last frame.
    pub last: Index,
}

/// An object that is missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ObjectFault {
    /// Its name with the bucket's location. A pattern if the name is unknown.
    pub object: String,
    /// The frames that cannot be read because of that.
    pub frames: Option<FrameRange>,
    /// What is wrong.
    #[serde(rename = "Fault")]
    pub what: String,
}

/// The segments of a timeline in the bucket.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// Consecutive segments, also those with faults.
    pub segments: Vec<ArchivedSegment>,
    pub faults: Vec<ObjectFault>,
    /// Faults that lose no frames.
    pub notes: Vec<ObjectFault>,
    /// Expected frames that retention has removed.
    pub expired: Option<FrameRange>,
    /// Size of the downloaded objects.
    pub read_bytes: u64,
}

/// Receives each object that was downloaded and is intact, oldest first.
pub(crate) type Visit<'a> = &'a mut dyn FnMut(&ArchivedSegment, Bytes) -> Result<(), BackupError>;

/// A segment, its upload, and its object if that was downloaded.
type Described<'a> = (ArchivedSegment, &'a Upload, Option<Bytes>);
/// The name and the fault of an object that has no manifest.
type Unusable = (String, String);

struct Surveyor<'a> {
    bucket: &'a dyn Bucket,
    expected: &'a Expected,
    visit: Visit<'a>,
    found: Survey,
}

impl FrameRange {
    pub(crate) fn until(first: Index, end: Index) -> FrameRange {
        let last = end.previous();
        FrameRange { first, last }
    }
}

impl Survey {
    /// Lists and checks the objects. Blocks.
    pub fn run(
        bucket: &dyn Bucket,
        expected: &Expected,
        visit: Visit<'_>,
    ) -> Result<Survey, BackupError> {
        let inventory = Inventory::list(bucket, expected.timeline, &expected.inherited)?;
        let mut surveyor = Surveyor {
            bucket,
            expected,
            visit,
            found: Survey::default(),
        };
        for segment in &expected.segments {
            surveyor.add_known(*segment, inventory.find(segment))?;
        }
        if !expected.is_exact {
            surveyor.add_newer(&inventory)?;
        }
        Ok(surveyor.found)
    }

    /// Turns the missing oldest frames into a fault, unless retention explains them.
    pub fn check_expired(&mut self, bucket: &dyn Bucket, expected: &Expected, has_retention: bool) {
        let is_explained = has_retention && !self.segments.is_empty();
        let Some(frames) = self.expired.take_if(|_| !is_explained) else {
            return;
        };
        let mut inherited = expected.inherited.iter();
        let owner = inherited.find(|range| frames.first <= range.last);
        let timeline = owner.map_or(expected.timeline, |range| range.timeline);
        let what = match has_retention {
            true => "all segments are gone",
            false => {
                "the oldest segments are gone, and this configuration has no retention for the archive"
            }
        };
        self.faults.push(ObjectFault {
            object: bucket.address_of(&names::events_folder(timeline)),
            frames: Some(frames),
            what: what.to_owned(),
        });
    }

    /// The frames of all segments.
    pub fn frames(&self) -> Option<FrameRange> {
        let (first, last) = (self.segments.first()?, self.segments.last()?);
        Some(FrameRange::until(first.first, last.end))
    }
}

impl Surveyor<'_> {
    /// Adds a segment that a catalog or a manifest describes.
    fn add_known(
        &mut self,
        segment: ArchivedSegment,
        upload: Option<&Upload>,
    ) -> Result<(), BackupError> {
        let frames = FrameRange::until(segment.first, segment.end);
        if upload.is_none() && self.expire(frames) {
            return Ok(());
        }
        let fault = match upload.and_then(|upload| upload.object.as_ref()) {
            None => Some(MISSING.to_owned()),
            Some(object) if object.bytes != segment.object_bytes => Some(format!(
                "it has {} bytes instead of {}",
                object.bytes, segment.object_bytes
            )),
            Some(_) if segment.end <= self.expected.read_from => None,
            Some(object) => match self.download(segment.timeline, &object.name)? {
                Ok((found, bytes)) if found == segment => {
                    (self.visit)(&segment, bytes)?;
                    None
                }
                Ok(_) => Some("it differs from its recorded description".to_owned()),
                Err(what) => Some(what),
            },
        };
        match fault {
            Some(what) => self.add_fault(&segment.object_name(), frames, what),
            None if upload.is_some_and(|it| it.manifest.is_none()) => self.note_manifest(&segment),
            None => {}
        }
        self.found.segments.push(segment);
        Ok(())
    }

    /// Adds the segments after the catalog.
    fn add_newer(&mut self, inventory: &Inventory) -> Result<(), BackupError> {
        let mut next = self.expected.end;
        // The last object that was neither intact nor described by a manifest.
        let mut unusable: Option<Unusable> = None;
        for (first, uploads) in inventory.segments_from(next.unwrap_or(Index::FIRST)) {
            let from = *next.get_or_insert(first);
            if first < from {
                continue;
            }
            match self.describe(&uploads)? {
                Err(fault) => unusable = Some(fault),
                Ok((segment, upload, bytes)) => {
                    self.add_hole(from, first, segment.first_time, unusable.take());
                    match bytes {
                        None => self.add_known(segment, Some(upload))?,
                        Some(bytes) => {
                            (self.visit)(&segment, bytes)?;
                            if upload.read_manifest(self.bucket)? != Some(segment) {
                                self.note_manifest(&segment);
                            }
                            self.found.segments.push(segment);
                        }
                    }
                    next = Some(segment.end);
                }
            }
        }
        let end = self.expected.newest.next();
        match (next.filter(|&next| next < end), unusable) {
            (Some(next), unusable) => {
                let time = self.found.segments.last().map(|it| it.last_time);
                self.add_hole(next, end, time.unwrap_or_default(), unusable);
            }
            // Without a manifest, its upload was never confirmed.
            (None, Some((name, what))) => self.found.notes.push(ObjectFault {
                object: self.bucket.address_of(&name),
                frames: None,
                what: format!("{what}; it has no manifest, so its upload did not finish"),
            }),
            (None, None) => {}
        }
        Ok(())
    }

    /// Describes a segment by one of its uploads. Prefers an intact object to a manifest.
    fn describe<'u>(
        &mut self,
        uploads: &[&'u Upload],
    ) -> Result<Result<Described<'u>, Unusable>, BackupError> {
        let mut fault = (String::new(), MISSING.to_owned());
        let mut described = None;
        for &upload in uploads {
            let manifest = upload.read_manifest(self.bucket)?;
            described = described.or(manifest.map(|segment| (segment, upload, None)));
            let Some(object) = &upload.object else {
                fault.0 = upload.manifest.clone().unwrap_or_default();
                continue;
            };
            if let Some(segment) = manifest.filter(|it| it.end <= self.expected.read_from) {
                return Ok(Ok((segment, upload, None)));
            }
            match self.download(upload.timeline, &object.name)? {
                Ok((segment, bytes)) => return Ok(Ok((segment, upload, Some(bytes)))),
                Err(what) => fault = (object.name.clone(), what),
            }
        }
        Ok(described.ok_or(fault))
    }

    /// Downloads and checks an object. The inner error is its fault.
    fn download(
        &mut self,
        timeline: TimelineId,
        name: &str,
    ) -> Result<Result<(ArchivedSegment, Bytes), String>, BackupError> {
        let bytes = match self.bucket.get(name) {
            Err(error) if error.is_lost_object() => return Ok(Err(error.kind.to_string())),
            read => read?,
        };
        self.found.read_bytes += bytes.len() as u64;
        Ok(match ArchivedSegment::describe(timeline, &bytes) {
            Ok(segment) if segment.object_name() == name => Ok((segment, bytes)),
            Ok(_) => Err("its content does not match its name".to_owned()),
            Err(error) => Err(error_chain(&error)),
        })
    }

    /// Adds the frames before `end` that neither an object nor a manifest describes. They get an entry in the catalog,
    /// so that readers fail there instead of skipping them.
    fn add_hole(
        &mut self,
        first: Index,
        end: Index,
        last_time: Timestamp,
        unusable: Option<Unusable>,
    ) {
        let frames = FrameRange::until(first, end);
        if first >= end || unusable.is_none() && self.expire(frames) {
            return;
        }
        let mut inherited = self.expected.inherited.iter();
        let owner = inherited.find(|range| first <= range.last);
        let timeline = owner.map_or(self.expected.timeline, |range| range.timeline);
        let (name, what) = unusable.unwrap_or_else(|| {
            let folder = names::events_folder(timeline);
            let pattern = format!("{folder}*/*/{:020}-*", first.get());
            (pattern, format!("{MISSING}, and has no manifest"))
        });
        self.add_fault(&name, frames, what);
        let previous = self.found.segments.last();
        let first_time = previous.map_or(last_time, |it| it.last_time.min(last_time));
        self.found.segments.push(ArchivedSegment {
            timeline,
            first,
            end,
            bytes: 0,
            object_bytes: 0,
            first_time,
            last_time,
            // Unknown, so no question about the past may skip them by time.
            earliest_event: Timestamp::MIN,
            latest_event: Timestamp::from(SystemTime::now()).max(last_time),
            search_index_offset: 0,
            search_index_bytes: 0,
            digest: DigestPrefix([0; 32]),
            tag: DigestPrefix([0; 8]),
        });
    }

    /// Counts frames without any object as expired, if no older ones exist. Returns whether it did.
    fn expire(&mut self, frames: FrameRange) -> bool {
        let is_expired = !self.expected.is_exact && self.found.segments.is_empty();
        if is_expired {
            self.found.expired.get_or_insert(frames).last = frames.last;
        }
        is_expired
    }

    fn add_fault(&mut self, name: &str, frames: FrameRange, what: String) {
        self.found.faults.push(ObjectFault {
            object: self.bucket.address_of(name),
            frames: Some(frames),
            what,
        });
    }

    fn note_manifest(&mut self, segment: &ArchivedSegment) {
        self.found.notes.push(ObjectFault {
            object: self.bucket.address_of(&segment.manifest_name()),
            frames: None,
            what: "the manifest is missing or damaged; no events are lost".to_owned(),
        });
    }
}
