//! Copies the changes of another system, the upstream, to the timeline: each exactly once, or with an event about a gap.
//!
//! ```text
//!  watch ── updates ──▶ ┌──────────┐ ── propose ──▶ timeline: entries, and a record with the cursor
//!                       │ Follower │                    │
//!  lists ── compare ──▶ └──────────┘ ◀── outcomes ──────┘
//! ```
//!
//! [`Follower`] makes the decisions, without I/O, and [`FollowerTask`] runs it on the leader. Each proposal contains events
//! and the cursor, so the next leader continues exactly after the last stored event. A source implements three traits:
//!
//! | trait | describes |
//! | --- | --- |
//! | [`Model`] | the upstream's data: kinds, positions, and which of two versions is newer |
//! | [`Tracker`] | what the updates of a watch mean, and how to recognize a gap or a reset; without I/O |
//! | [`Source`] | how to watch from a cursor, and how to list |
//!
//! Its section of the configuration implements [`SourceConfig`], from which the agent gets the [`Instances`] to run.
//!
//! `tests/conformance/watch_source.rs` is a small, complete source, and `tests/conformance/suite.rs` has the scenarios
//! that every source must pass.
//!
//! # Invariants
//!
//! - One log entry contains events and the cursor after them, so the next leader continues exactly there.
//! - Commands carry the version of the cursor's record (`CommandGroup::fenced`). Once another follower has written it,
//!   late commands of the previous one are rejected.
//! - A suspected gap is stored in the cursor's record. The log entry that has the event about the gap also removes it
//!   from that record, so each gap is reported once.
//! - An object counts as deleted only if a complete list covers its namespace. Pages of a list are stored at once, but
//!   delete nothing.
//! - A source with opaque versions closes the watch of a kind while it lists that kind.
//! - A bookmark is stored in the same log entry as the change before it.
//! - If `refine` splits a change into several events, one log entry has all of them.

mod change;
mod config;
mod cursor;
mod follower;
mod gap;
mod gap_reason;
mod instances;
mod leader_loop;
mod listing;
mod metrics;
mod model;
mod origin;
mod scope;
mod status;
mod task;

pub use change::{Change, ObjectName, ObjectState};
pub use config::{Host, SourceConfig};
pub use cursor::Cursor;
pub use follower::{
    Comparison, Continuity, Differences, Follower, FollowerState, GROUP_BYTES_MAX, KnownChange,
    Tracker, WatchState,
};
pub use gap::{Gap, Part};
pub use gap_reason::GapReason;
pub use instances::Instances;
pub use leader_loop::{ProposalResult, Proposer, run_proposer};
pub use listing::{ListedObject, Listing, Listings, MissedObject, UpstreamError};
pub use metrics::SourceMetric;
pub use model::{Kind, Model, Version};
pub use origin::{Origin, known_objects};
pub use scope::{ALL, Scope};
pub use status::{FollowerStatus, SharedStatus};
pub use task::{FollowerTask, ListRequest, ObjectRead, Settings, Source};
