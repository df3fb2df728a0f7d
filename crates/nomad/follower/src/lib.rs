//! The source for Nomad: copies the events of a cluster to the timeline, and adds changes that Nomad did not report.
//!
//! `tidings_source` runs it on the leader, and stores its events together with the cursor. This crate watches Nomad's
//! event streams, lists its objects, and decides when events may have been missed ([`NomadTracker`]).
//!
//! Each object of Nomad becomes an entry of the state with the same topic, namespace and key. Its payload is Nomad's
//! payload with one more field, `OriginIndex`: the Raft index in Nomad. A change that only a comparison found, because
//! Nomad did not report it or the stream had a gap, has the field `Reconciled` as well. An event `GapDetected`
//! precedes the changes of a gap.
//!
//! # Invariants
//!
//! - A reopened stream is known to be complete only if it sends a frame from before the interruption. Otherwise, its
//!   events wait until the follower has listed all objects and compared them with the state.
//! - Each topic of each namespace is in one stream (`plan.rs`) and has a position of its own, so other streams neither
//!   repeat nor skip its events.
//! - An object counts as deleted only if the token could read it if it existed.

mod change;
mod command_variables;
mod coverage;
mod follower_config;
mod gap;
mod listing;
mod model;
mod object_kind;
mod open_streams;
mod plan;
mod polling;
mod progress;
mod scaling;
mod section;
mod source;
mod stall;
mod stream;
mod tracker;

pub use command_variables::VariablesError;
pub use follower_config::FollowerConfig;
pub use model::Nomad;
pub use object_kind::{Absence, OBJECT_KINDS, ObjectKind};
pub use polling::check_history::CheckHistory;
pub use polling::checks::{CHECK_INTERVAL, CheckResult, CheckResults, CheckedAllocation};
pub use polling::variables::ListedVariable;
pub use section::{NomadConfig, SECTION};
pub use source::instances;
pub use stream::StreamUpdate;
pub use tidings_source::Scope;
pub use tracker::NomadTracker;
