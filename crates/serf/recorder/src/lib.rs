//! Records the events and the member changes of a Serf pool on the timeline, each once.
//!
//! [`Recorder`] decides what to record. It does no I/O: time and input are arguments. Each server runs one in a
//! [`RecorderTask`], which connects it to the pool and to the timeline.
//!
//! On the timeline, a user event has the topic `UserEvent` and its name as the key. A member is an entry of the
//! topic `Member` with its name as the key.
//!
//! # Invariants
//!
//! - A repeated proposal changes nothing: events have an ID, and members are written with compare-and-set.

mod commands;
mod event_format;
mod event_id;
mod expiring_multiset;
mod member;
mod recorded;
mod recorder;
mod task;

pub use commands::{push_command, timeline_event};
pub use event_format::{MEMBER_TOPIC, SOURCE, USER_EVENT_TOPIC, USER_EVENT_TYPE};
pub use event_id::{EventId, InvalidEventId};
pub use member::{Member, MemberEntry, MemberEvent};
pub use recorded::{RecordedChange, recorded_changes};
pub use recorder::{
    ActiveRecorder, MEMBER_CHANGE_TTL, Proposal, ProposedChange, RECORDED_CHANGE_TTL, Recorder,
    RecorderCounters, RecorderLimits, TAKEOVER_DELAY,
};
pub use task::{RecorderConfig, RecorderStatus, RecorderTask};
