//! The part of the history that is in object storage.
//!
//! A [`Bucket`] has one object for each sealed segment, under the [`names`] that engines can query in place. The
//! [`Catalog`] is part of the replicated state, and lists the objects that were read back and checked.
//! `tidings-raft` uploads and deletes them; `tidings-bucket` implements [`Bucket`] for S3 and for directories.
//!
//! # Invariants
//!
//! - The catalog has a segment only after its object was read back and its manifest was written. Its segments are
//!   consecutive. Only an erasure replaces an entry, and only by an object with further erasures
//!   (`archiving/erasure/`).
//! - An object that still contains erased bytes has a record (`OldCopy`). The record is written before the catalog
//!   drops the object, and removed after the object is deleted. No cache keeps such an object, and no server uploads it
//!   again once the bucket has its replacement.
//! - A server removes a local segment only if the catalog has it, its own snapshot covers it, and the object in its own
//!   bucket has the recorded digest. There are two exceptions. A server that installs the leader's snapshot does not
//!   ask the bucket. A server whose disk is nearly full does not wait for a bucket that fails or denies all reads,
//!   unless it knows that the object is lost. Copies of lost objects are linked into `lost/`.
//! - Once the timeline has an archive, only the archive's retention or `archive.detach` drops old frames, whatever the
//!   leader's configuration says. Servers of versions without an archive are refused.
//! - An object's name contains the digest of its bytes, so no upload replaces a recorded object with other bytes, and
//!   none needs a conditional write.
//! - A timeline deletes only its own objects: expired ones, replaced ones, and second copies of segments whose recorded
//!   object is intact. If a later timeline, which was restored from this one, still reads an expired object, the object
//!   stays. It is noted in `expired/`, so that a later sweep deletes it.
//! - Each server compares the catalog with its bucket after its start, and then daily (`auditor.rs`). An object that
//!   the list of the bucket lacks is only a suspect. It counts as missing when a request for that object confirms it.
//! - The number of requests at a start does not grow with the archive, and the start waits for none of them.
//! - `TieredHistory` (`reader/`) reports a retained frame that it cannot read as an error with the object's name, never
//!   as a gap.
//! - A reader that waits for the archive has no permit, slot or lock that readers of local frames need. Subscriptions,
//!   questions, counters and requests each have a limit of their own.

mod bucket;
mod catalog;
mod config;
mod digest;
mod erasure;
mod manifest;
mod memory_bucket;
pub mod names;
mod object_check;
mod reader;
mod segment;
mod status;
mod successor;

pub use bucket::{Bucket, BucketError, BucketErrorKind, ObjectInfo, Operation};
pub use catalog::{Catalog, CatalogError, CatalogTotals, SEGMENTS_MAX};
pub use config::ArchiveConfig;
pub use digest::{DigestError, DigestPrefix, ObjectTag, Sha256Digest};
pub use erasure::{
    ErasedSnapshot, ErasureWork, Obstacle, OldCopy, SegmentErasures, UnreachableCopies,
    UnreachableCopy, erasure_problem, unreachable_copies,
};
pub use manifest::Manifest;
pub use memory_bucket::{Fault, MemoryBucket, MemoryTraffic};
pub use object_check::ObjectCheck;
pub use reader::{
    ArchiveReader, CurrentCatalog, LentObject, ReaderConfig, ReaderStats, TieredHistory,
};
pub use segment::{ArchivedSegment, timeline_text};
pub use status::ArchiveStatus;
pub use successor::{Successor, successors};
