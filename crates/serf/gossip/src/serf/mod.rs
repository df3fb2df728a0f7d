//! Serf: user events, queries, leave intents and network coordinates on top of memberlist.
//!
//! ```text
//!  Input ─▶ Swim ─▶ outputs ─┬─▶ datagrams, streams: executed by the driver
//!                            └─▶ messages, states, member events ─▶ SerfDelegate ─▶ events, members
//! ```
//!
//! - [`Serf`]: the state machine of a node
//! - [`Roster`]: members with their Serf status, such as leaving, left or failed
//! - `event_buffer`: deduplicates user events
//! - `reliable_events`: reliable, ordered events between tidings nodes. Serf agents do not take part
//! - `clock`: Lamport clocks, which order events, queries and member status changes
//! - [`UserEventCoalescer`], [`MemberEventCoalescer`]: combine frequent events
//! - `coordinate`: network coordinates, which estimate round-trip times to other members
//! - [`Snapshot`]: the file from which an agent rejoins its pool after a restart

mod clock;
mod coalesce;
mod coordinate;
mod delegate;
mod event_buffer;
mod io;
mod machine;
mod query;
mod query_buffer;
mod reliable_events;
mod roster;
mod snapshot;

pub use coalesce::{MemberEventCoalescer, UserEventCoalescer};
pub use coordinate::distance;
pub use delegate::QUEUE_MAX;
pub use io::{
    EventError, QUERY_BYTES_MAX, RESPONSE_BYTES_MAX, ReceivedQuery, SerfCommand, SerfConfig,
    SerfConfigError, SerfCounters, SerfOutput, SerfTiming,
};
pub use machine::{ConvergedPool, Serf};
pub use query::{QueryError, QueryParams, RespondError};
pub use roster::{MemberChange, Roster, RosterEvent, SerfMember};
pub use snapshot::{Snapshot, SnapshotLine};
