//! The durable timeline, which Raft replicates to all servers of a cluster.
//!
//! ```text
//!            ┌─────── Replica (a handle that is cheap to clone) ──┐
//! propose ──▶│ queue ─▶ proposer ─▶ engine ─▶ Log ─▶ disk         │──▶ outcomes
//!            │                        │ committed                 │
//!            │                        └▶ Machine ─▶ History, view, Broker
//!            └────────────────────────────────────────────────────┘
//! ```
//!
//! [`Replica::open`] opens a data directory, applies its log, and provides what the API needs: methods to
//! [propose](Replica::propose) groups of commands, the [state](Replica::state) and the
//! [broker](Replica::broker). Queued groups are batched: one log entry, one write and one sync.
//! The consensus engine is openraft. No openraft type is public here, and `engine` defines all encodings
//! on disk.
//!
//! [`Replica::open_with_peers`] opens a server of a cluster. The module `peers` discovers the other
//! servers, replicates to them and forwards commands to the leader.
//!
//! The proposer, the engine and the state machine run as tasks on the caller's runtime, so that a single
//! event needs no thread switch between queue, disk and response.
//!
//! - `peers/` forms the cluster, adds servers, forwards commands and transfers snapshots.
//! - `snapshot_file/` saves and restores the timeline as one file.
//! - `history_chain/` adds the digest of each sealed segment to a chain, which later proves that the history was not
//!   changed. A second chain, over the digests of single lines, proves the frames next to erased ones.
//! - `retention_policy/` makes each setting that deletes data one value of the whole cluster.
//! - `erasing/` removes erased bytes from the files of each server. Higher layers add an `ErasureHook` for their files.
//! - `archiving/` moves segments to the archive. The leader seals, uploads and deletes, and each server removes its own
//!   files. `tidings-archive` lists the invariants.
//!
//! # Invariants
//!
//! - A segment is rewritten only when the server has no snapshot from before the erasure. A server reports an erasure
//!   as done only after all removals are durable.
//! - If the greeting of another server shows that this server has missed an erasure, this server serves no events until
//!   it has caught up (`replica/missed_erasures.rs`).
//! - A frame is readable in the history before the broker announces it, and announced before its publisher gets the
//!   response.
//! - A snapshot counts only when the history up to its index is on disk. The log entries that could restore that
//!   history are deleted afterwards.
//! - A link of the chain has the digests that its segment had before any erasure. If the given head includes the chain
//!   of frames, `verify` reports every changed frame: it lists the frame as erased, or it fails. No record can hide the
//!   change.
//! - `Compressor` takes only segments that a snapshot covers, so a start needs no space to decompress any.
//! - Data from another server replaces local files only when all of it has arrived and every line was checked. The
//!   creation of one file decides whether the old or the new data is valid after a crash.
//! - With TLS between servers, an agent's certificate only gives access to the list of servers.
//! - Messages from other servers use memory as their bytes arrive, not as announced, from one budget for all
//!   connections. Small messages have a reserve (`peers/wire/memory_budget.rs`).
//! - A recovery (`docs/operating/recovery.md`) from one server (`recovery.rs`) takes effect with a single snapshot, and
//!   gives the timeline a new ID.
//! - A restore changes nothing before the whole file was read and checked. After that, it only proposes commands.
//! - The leader checks the size limit of the state before it proposes commands. Servers with other limits, or of
//!   earlier versions, apply the same log.
//! - A state is never serialized as a whole in memory. A snapshot is written from a captured state while further
//!   entries are applied.
//! - Decisions that concern all servers (sealing segments, retention, settings, time) are part of the log.
//! - A server has its own setting of the retention, and the cluster has a recorded one. The server deletes only what
//!   both allow. The recorded value becomes shorter only after a day or after a confirmation, unless the change deletes
//!   nothing.
//! - One save of the history runs at a time, so a slow disk occupies one thread.
//! - The uploader and the compressor share one compression of each segment. A file that was compressed in advance is
//!   used only while the history still has the same lines.

mod archiving;
mod config;
mod data_dir;
mod engine;
mod erasing;
mod error;
mod fault;
mod history_chain;
mod peers;
mod proposing;
mod read_only;
mod recovery;
mod released;
mod replica;
mod retention_policy;
mod snapshot_file;
mod status;
mod storage;
#[cfg(test)]
mod store_suite;
mod transport;

pub use config::{
    Clock, DiskLimits, HistoryCompression, LogCompression, PeersConfig, PeersLimits, QueueLimits,
    ReplicaConfig, VerifyHistory,
};
pub use data_dir::identity::{stored_node_id, stored_timeline};
pub use data_dir::rebuild::{SetAside, set_aside};
pub use data_dir::space::FreeSpaceProbe;
pub use erasing::hook::ErasureHook;
pub use error::{OpenError, RECOVERY_HINT};
pub use history_chain::{ChainLink, FrameChain, HistoryChain, LinesHasher};
pub use peers::{DiscoverError, ServerInfo, discover};
pub use proposing::leader_wait::LeaderWait;
pub use proposing::queue::Submitted;
pub use proposing::state_limit::RECORDS_RESERVE_DIVISOR;
pub use read_only::{DirectoryLock, ReadOnlyTimeline};
pub use recovery::{FormerServer, Recovered, Recovery, RecoveryError};
pub use replica::members::{ChangeError, ReadError};
pub use replica::{Replica, missed_erasures::MissedErasure};
pub use retention_policy::{
    PendingRetention, RetentionLoss, RetentionReport, RetentionValue, SettingReport,
};
pub use snapshot_file::{
    RestoreScope, Restored, SaveHistory, SavedState, SnapshotFileError, SnapshotInfo,
    create_cluster_from_snapshot, create_cluster_inspecting_state, snapshot_inspect,
    snapshot_inspect_state, snapshot_with_changed_records, snapshot_without_history,
};
pub use status::{CompressionStatus, ErasingStatus, PeersStatus, ReplicaStatus, Role, WaitsFor};
pub use tidings_timeline::{Member, MemberRole, ProposeError};
pub use transport::stream::{PeerStream, TcpTransport, Transport};
pub use transport::tls::{PeersTls, TlsError};
