//! Keeps what a lost cluster needs outside of it.
//!
//! ```text
//! TIMELINE/events/, manifests/   the history; `tidings-raft` uploads it
//! TIMELINE/snapshots/            the state, regularly                     SnapshotTask
//! TIMELINE/timeline.json         its frames, and the folders they are in  TimelineManifest
//! ```
//!
//! [`RestorePlan`] creates the data directory of a new cluster from these objects, and [`check_timeline`] verifies
//! them. Snapshots are [encrypted](Encryption) or [without secrets](commands_without_secrets), in the archive as in
//! the files of `tidings snapshot save`.
//!
//! `survey.rs` compares a catalog with the bucket, for restores and for checks. `expiry.rs` separates expired frames
//! from lost ones.
//!
//! # Invariants
//!
//! - A snapshot is uploaded only after all frames that its state includes. A restore replays the later frames, so its
//!   entries match its history.
//! - If a segment has several objects, a restore uses only those with the latest erasure. The archive reports an
//!   erasure as done only after it has deleted the snapshots from before it, or has named those that it cannot delete.
//! - With a key, no snapshot is stored unencrypted; without one, none has a secret.
//! - Frames that a restore cannot find stay in the catalog, so readers fail there. Only the oldest ones can be dropped.
//! - Missing frames count as expired only if the leader has recorded that in `timeline.json`, or the configured
//!   retention deletes segments of that age or position.
//! - A bucket that refuses to replace or delete objects still gets new snapshots.
//! - A timeline deletes no segment in the folder of another timeline. In its own folder, it deletes none that a
//!   restored timeline still reads.

mod check;
mod chunk_reader;
mod encryption;
mod error;
mod expected;
mod expiry;
mod inventory;
mod listing;
mod released;
mod restore;
mod secrets;
mod snapshot_name;
mod snapshot_object;
mod snapshot_task;
mod survey;
mod timeline_manifest;

pub use check::{ArchiveCheck, CheckDepth, check_catalog, check_timeline};
pub use encryption::{Encryption, KeyError, SnapshotReader, SnapshotSecret};
pub use error::BackupError;
pub use expiry::ConfiguredRetention;
pub use listing::{TimelineSummary, only_timeline, summarize, timelines};
pub use restore::{RestorePlan, SnapshotChoice};
pub use secrets::{HIDING_KEY_RECORD, commands_without_secrets};
pub use snapshot_name::SnapshotName;
pub use snapshot_object::open_snapshot;
pub use snapshot_task::{SnapshotConfig, SnapshotFailure, SnapshotTask};
pub use survey::{FrameRange, ObjectFault};
pub use timeline_manifest::{Inherited, TimelineManifest};
