//! Verifies the objects of a timeline.

use std::sync::Arc;

use serde::Serialize;
use tidings_archive::{Bucket, names};
use tidings_error_chain::error_chain;
use tidings_event::Index;
use tidings_timeline::{StateView, TimelineId};

use crate::encryption::SnapshotSecret;
use crate::error::{BackupError, blocking};
use crate::expected::Expected;
use crate::snapshot_name::SnapshotName;
use crate::snapshot_object::download;
use crate::survey::{FrameRange, ObjectFault, Survey};

/// How much of the archive is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckDepth {
    /// The names and sizes of objects, and the newest snapshot.
    Listing,
    /// Every byte of every segment and snapshot.
    Content,
}

/// The result of a check.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ArchiveCheck {
    /// The frames that the archive should have.
    pub frames: Option<FrameRange>,
    /// Number of their segments.
    pub segments: u64,
    /// Size of their objects.
    pub bytes: u64,
    /// Number of intact snapshots that were read.
    pub snapshots: u64,
    /// Missing and damaged objects.
    pub faults: Vec<ObjectFault>,
    /// Findings that lose no data.
    pub notes: Vec<ObjectFault>,
}

/// Checks that the bucket alone has all that a restore of this timeline needs. `progress` receives the size of each
/// segment that was read. Without retention, missing oldest segments are a fault too.
///
/// # Errors
/// If a request fails for another reason than a missing object.
pub async fn check_timeline(
    bucket: &Arc<dyn Bucket>,
    timeline: TimelineId,
    secret: Option<&SnapshotSecret>,
    depth: CheckDepth,
    has_retention: bool,
    progress: impl Fn(u64) + Send + 'static,
) -> Result<ArchiveCheck, BackupError> {
    let list = move |bucket: &dyn Bucket| Ok(SnapshotName::list(bucket, timeline)?);
    let snapshots = blocking(bucket, list).await?;
    let mut check = ArchiveCheck::default();
    let finding = |name: &str, what: String| ObjectFault {
        object: bucket.address_of(name),
        frames: None,
        what,
    };
    let folder = names::snapshots_folder(timeline);
    if snapshots.is_empty() {
        let what = "there is no snapshot, so a restore has no tokens, webhooks or other records";
        check.notes.push(finding(&folder, what.to_owned()));
    }
    let (mut expected, mut encrypted) = (None, 0);
    let count = match depth {
        CheckDepth::Listing => 1,
        CheckDepth::Content => usize::MAX,
    };
    for name in snapshots.into_iter().rev().take(count) {
        let what = match download(bucket, name, secret).await {
            Ok((state, _)) => {
                check.snapshots += 1;
                let view = state.machine.view();
                expected.get_or_insert_with(|| Expected::of(timeline, &view, depth.read_from()));
                continue;
            }
            Err(BackupError::KeyNeeded { .. }) => {
                encrypted += 1;
                continue;
            }
            // The leader has deleted it meanwhile.
            Err(BackupError::Bucket(error)) if error.is_lost_object() => continue,
            Err(BackupError::Snapshot { source, .. }) => error_chain(&*source),
            Err(BackupError::MisnamedSnapshot { .. }) => "it does not match its name".to_owned(),
            Err(error) => return Err(error),
        };
        check.faults.push(finding(&name.object_name(), what));
    }
    if encrypted > 0 {
        let what = format!("encrypted snapshots were not checked ({encrypted}); add --key-file");
        check.notes.push(finding(&folder, what));
    }
    blocking(bucket, move |bucket| {
        let expected = match expected {
            Some(expected) => expected,
            None => Expected::without_state(bucket, timeline, depth.read_from())?,
        };
        check.add_segments(bucket, &expected, has_retention, &progress)
    })
    .await
}

/// Checks every byte of the segments that the catalog of a server's state lists. Blocks.
///
/// # Errors
/// As [`check_timeline`].
pub fn check_catalog(
    bucket: &dyn Bucket,
    state: &StateView,
    progress: &dyn Fn(u64),
) -> Result<ArchiveCheck, BackupError> {
    let Some(timeline) = state.timeline else {
        return Ok(ArchiveCheck::default());
    };
    let expected = Expected {
        is_exact: true,
        ..Expected::of(timeline, state, CheckDepth::Content.read_from())
    };
    ArchiveCheck::default().add_segments(bucket, &expected, false, progress)
}

impl CheckDepth {
    fn read_from(self) -> Index {
        match self {
            CheckDepth::Listing => Index(u64::MAX),
            CheckDepth::Content => Index::ZERO,
        }
    }
}

impl ArchiveCheck {
    fn add_segments(
        mut self,
        bucket: &dyn Bucket,
        expected: &Expected,
        has_retention: bool,
        progress: &dyn Fn(u64),
    ) -> Result<ArchiveCheck, BackupError> {
        let mut survey = Survey::run(bucket, expected, &mut |segment, _| {
            progress(segment.object_bytes);
            Ok(())
        })?;
        survey.check_expired(bucket, expected, has_retention);
        self.frames = survey.frames();
        self.segments = survey.segments.len() as u64;
        self.bytes = survey.segments.iter().map(|it| it.object_bytes).sum();
        self.faults.extend(survey.faults);
        self.notes.extend(survey.notes);
        if let Some(FrameRange { first, last }) = survey.expired {
            self.notes.push(ObjectFault {
                object: bucket.address_of(&names::events_folder(expected.timeline)),
                frames: None,
                what: format!(
                    "frames {first} to {last} were deleted with their manifests since the snapshot, as retention does"
                ),
            });
        }
        Ok(self)
    }
}
