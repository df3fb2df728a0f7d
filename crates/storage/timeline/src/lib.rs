//! The replicated state machine of the timeline, and the broker that sends its frames to subscribers.
//!
//! ```text
//! CommandGroup ─┐                     ┌─▶ outcomes ──▶ callers
//! CommandGroup ─┼─▶ Batch ─▶ StateMachine
//! CommandGroup ─┘   (one log entry)   └─▶ FrameBatch ─▶ history on disk
//!                                                    └▶ Broker ─▶ Subscription …
//! ```
//!
//! [`StateMachine::apply`] is a pure function of the previous state and the batch: times and ids are part
//! of the commands, and nothing depends on a clock, randomness, or the order of a hash map. So the same
//! batches give the same bytes on every server.
//!
//! The [`Broker`] keeps the newest frames in memory, within a byte limit, and reads older ones through
//! [`HistoryReader`], which `tidings-store` implements on files. Tasks that write to the timeline use
//! [`TimelineReplica`], which `tidings-raft` implements.
//!
//! `shares/` keeps one team from using up a shared limit. `Team::may_take` decides about stored things, and
//! `FairSemaphore` about what requests use while they run.
//!
//! # Invariants
//!
//! - `StateMachine::apply` depends only on the log entries. Times and IDs are part of the commands, so all servers
//!   produce the same bytes.
//! - The generated `Id` of an event shows whether the event changed the state, and no publisher can imitate that mark
//!   (`docs/decisions/2026-12-26-marking-changes-in-ids.md`).
//! - Indexes are 1, 2, 3 … Every frame has one, and nothing else does.
//! - The memory ring has a byte limit, whatever subscribers do. A subscription is a position, not a queue. Its list of
//!   matching frames is bounded too; when that overflows, the subscription scans all frames.
//! - `ErasedHistory` applies erasures to every line that is read from a file or an object, rewritten or not. The ring
//!   drops the touched frames before the frames of the erasure's own entry are announced.
//! - Every reader of frames or entries works in turns (`Turn`): one poll processes a bounded number of bytes, whether
//!   they match or not.
//! - Commands and snapshots are stored formats. A change may only append fields and variants to them.
//! - Event IDs and report keys are unique within a namespace. In a timeline of a released version they are unique
//!   globally, until the leader proposes the command that switches this. It does so when all servers can apply that
//!   command.
//! - Several nodes' reports of one occurrence become one event; two reports of one node never do (`reports.rs`).
//! - A team may use at most as much of a shared limit as is still free. The server that accepts a change checks that;
//!   the state machine never does.
//! - A timeline has an ID. Without it, a subscriber could not distinguish a timeline that was started anew from a
//!   server that is behind.

mod broker;
mod capability;
mod commands;
mod dedupe;
mod erased_entries;
mod erasure;
mod frame_batch;
mod history_reader;
mod publisher_sequences;
mod records;
mod released;
mod replay;
mod replica;
mod reports;
mod search_index;
mod settings;
mod shares;
mod snapshots;
mod state;
mod state_machine;
mod timeline_id;

pub use broker::{
    Broker, BrokerConfig, BrokerStats, FrameChunk, Subscription, SubscriptionError, Turn, Turns,
};
pub use capability::{
    ARCHIVE_RECORD, Capability, INCIDENT_TRACKING_RECORD, ServerVersions, Unsupported,
};
pub use commands::batch::{Batch, BatchError};
pub use commands::command::{CommandGroup, EncodedCommands, EntryChange};
pub use commands::command_check::{CommandsError, check_commands};
pub use commands::outcome::{Outcome, Rejection};
pub use commands::payload_editor::PayloadEditor;
pub use commands::stamper::Stamper;
pub use erasure::{
    CHAIN_PREFIX, ERASED_MEMBER, ERASURE_PREFIX, Edit, Erased, ErasedFrames, ErasedHistory,
    ErasedSegment, ErasureHolder, ErasureId, Erasures, EventTest, FrameErasure, LineDigest,
    MARKER_BEGINNING, QuotingRecords, Recipient, RecordEdit, SegmentEdits, SegmentHasher,
    StateErasure, apply_edits, chain_end, chain_has_passed,
};
pub use frame_batch::{FrameBatch, Routes};
pub use history_reader::{
    ArchiveFailure, ArchivedSegment, HistoryError, HistoryRead, HistoryReadBackwards,
    HistoryReader, Segment,
};
pub use publisher_sequences::SequenceNumber;
pub use records::{
    RECORD_NAME_BYTES_MAX, RECORD_VALUE_BYTES_MAX, RECORDS_MAX, Record, RecordChange, RecordError,
    RecordKind,
};
pub use replay::ReplayError;
pub use replica::{Member, MemberRole, ProposeError, SharedReplica, TimelineReplica};
pub use reports::{REPORT_WINDOW_S, Report};
pub use search_index::{SearchIndex, SearchIndexSource};
pub use settings::{RetentionSettings, Settings};
pub use shares::{FairPermit, FairSemaphore, Team};
pub use snapshots::snapshot::CapturedState;
pub use snapshots::snapshot_format::RestoreError;
pub use state::{Entry, EntryName, StateGrowth, StateView};
pub use state_machine::{Applied, ApplyError, StateMachine};
pub use timeline_id::TimelineId;
