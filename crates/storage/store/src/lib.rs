//! The data directory: the Raft log, the history that is streamed, and snapshots of the state.
//!
//! This crate uses files and threads: no network, no clock except to cache and to measure, and
//! nothing of the consensus engine. Three stores share one data directory ([`DataDir`]):
//!
//! - [`RaftLog`] makes proposals durable. One flusher thread syncs many of them at once (group
//!   commit).
//! - [`History`] keeps frames as the exact lines that subscribers receive. It is written without
//!   syncing; frames that a power failure loses are applied again from the Raft log.
//! - [`SnapshotStore`] keeps the newest snapshots of the state machine.
//!
//! [`SegmentCompression`] replaces an older segment of the history by a compressed file. [`CompressedSegment`] reads
//! that format from any [`ByteSource`], so also from the archive.
//!
//! [`SegmentRewrite`] replaces a segment by one without its erased bytes.
//!
//! [`IncomingSnapshot`] receives the files of another server, which replace all of this.
//!
//! [`ReadOnlyDir`] reads all of this on a disk that has no free space.
//!
//! Opening a store repairs everything that a crash can leave behind. Any other inconsistency is
//! damage: opening fails and changes nothing, and [`verify()`] reports what is wrong.
//!
//! # Invariants
//!
//! - The callback of an append runs after the sync that covers it, in order.
//! - After a failed write or sync, the log accepts nothing more, because it is unknown what is on disk.
//! - Only an incomplete end of the newest file is removed. Any other damage is an error with file, offset and the
//!   command that helps.
//! - The directory has data format 2 before the first compressed record is written, format 3 before the first
//!   compressed segment, and format 4 before the first rewritten one.
//! - Each line is checked against its CRC, or that of its compressed block, before it is sent.
//! - `zstd -dc` restores a segment byte for byte. Digests, sizes for retention, transfers and snapshot files describe
//!   the plain lines.
//! - The plain files of a segment are removed only after its compressed file was synced and read back. If both exist,
//!   the store uses the compressed one.
//! - Only `SegmentRewrite` changes a sealed segment. A read or a start sees either all old files of the segment or all
//!   new ones. A pin or a compression that began before the rewrite fails.

mod checked_file;
mod compressed;
mod data_dir;
mod disk;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod history;
mod incoming;
mod layout;
mod lru_cache;
mod raft_log;
mod read_only;
mod segment_copy;
mod snapshots;
mod stored_state;
mod verify;

pub use self::compressed::{
    ByteSource, CompressedSegment, FileSource, SectionId, SegmentCache, SegmentError, Verification,
    compress_lines,
};
pub use self::data_dir::DataDir;
pub use self::error::StoreError;
pub use self::history::{
    ErasedRead, History, HistoryConfig, HistoryFiles, HistoryReport, HistoryTruncation,
    PendingSeal, PinnedHistory, ReadBytes, SegmentCompression, SegmentDigest, SegmentExport,
    SegmentInfo, SegmentRewrite, UnsyncedFiles, VerifyOnStart,
};
pub use self::incoming::{
    IncomingError, IncomingFile, IncomingSnapshot, MissingFile, OFFER_SEGMENTS_MAX, SnapshotOffer,
};
pub use self::lru_cache::LruCache;
pub use self::raft_log::{
    AppendCallback, LogId, LogRecord, RaftLog, RaftLogConfig, RaftLogState, RaftLogStats, TornTail,
};
pub use self::read_only::ReadOnlyDir;
pub use self::segment_copy::SegmentCopy;
pub use self::snapshots::{Snapshot, SnapshotStore};
pub use self::stored_state::{StateReader, StoredState};
pub use self::verify::{Fault, VerifyProgress, VerifyReport, verify};
