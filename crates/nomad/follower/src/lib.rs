//! Copies the events of a Nomad cluster to the timeline, each exactly once, and adds changes that Nomad did not report.
//!
//! ```text
//!  event stream ── receive ──▶ ┌──────────┐ ── propose ──▶ timeline: entries, and a record with the cursor
//!                              │ Follower │                    │
//!  lists ───────── compare ──▶ └──────────┘ ◀── outcomes ──────┘
//! ```
//!
//! [`Follower`] makes the decisions, without I/O; [`FollowerTask`] runs it on the leader. Each proposal contains events
//! and the cursor, so the next leader continues exactly after the last stored event.
//!
//! Each object of Nomad becomes an entry of the state with the same topic, namespace and key. Its payload is Nomad's
//! payload with one more field, `OriginIndex`: the Raft index in Nomad. A change that only a comparison found, because
//! Nomad did not report it or the stream had a gap, has the field `Reconciled` as well. An event `GapDetected`
//! precedes the changes of a gap.

mod change;
mod change_queue;
mod coverage;
mod cursor;
mod follower;
mod gap;
mod listing;
mod object_kind;
mod plan;
mod scaling;
mod schedule;
mod scope;
mod stall;
mod status;
mod stream;
mod task;

pub use follower::{Comparison, Follower, GROUP_BYTES_MAX, MissedObject};
pub use listing::{ListedObject, Listing};
pub use object_kind::{Absence, OBJECT_KINDS, ObjectKind};
pub use scope::Scope;
pub use status::{FollowerStatus, SharedStatus};
pub use task::{FollowerConfig, FollowerTask};
