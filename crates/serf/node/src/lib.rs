//! A member of a Serf pool: runs the protocol on real sockets.
//!
//! ```text
//!   UDP, TCP ◀─▶ node ──┬─▶ Subscription ─▶ event handlers   scripts, as in Serf agents
//!                ▲      ├─▶ Subscription ─▶ rpc              the `serf` command and other clients
//!                │      └─▶ Subscription ─▶ recorder         writes events to the timeline
//!                └── Pool ◀── rpc, event handlers, agent
//! ```
//!
//! The protocol itself is in `tidings-gossip`, which has no sockets and no clock. This crate drives it. A [`Pool`] is
//! the handle of a running node: it sends requests to the node and subscribes to events.
//!
//! # Invariants
//!
//! - One task owns the sockets. It never waits for disks, name resolution, subscribers or peers.

mod config;
mod counter_log;
mod discovery;
mod event_filter;
mod join_targets;
mod keyring_file;
mod keys;
mod list_members;
mod node;
mod pool;
mod rejoin;
mod reports;
mod requests;
mod snapshot;
mod sockets;
mod start;
mod streams;
mod subscribers;

pub use config::{DEFAULT_PORT, EVENT_BYTES_LIMIT, InitialSubscribers, PoolConfig, StartError};
pub use discovery::Discovery;
pub use event_filter::{EventFilter, EventFilterError};
pub use join_targets::JoinOutcome;
pub use pool::{Pool, PoolEvent, PoolQuery, PoolStopped, Subscription, SubscriptionMode};
pub use reports::{
    KeyOperation, KeysError, KeysReport, NodeCounters, PoolStats, QueryReplies, QueryReply,
    StopReason,
};
pub use sockets::PoolSockets;
