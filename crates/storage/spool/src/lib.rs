//! Stores events on disk until a server accepts them, and sends them to the timeline exactly once and in order.
//!
//! ```text
//!  publisher ──▶ Outbox ──▶ spool ──▶ forwarder ══ numbered, in order ══▶ ServerConnector: any server
//!                  │          └─ on disk, bounded                                │
//!                  └── answered by the timeline, or "spooled" after a flush ◀────┘
//! ```
//!
//! The caller provides the [`ServerConnector`] and the clock. Disk access and randomness come from
//! `tidings-platform`, so that a simulation can replace them.
//!
//! # Invariants
//!
//! - The spool sends transactions in the order of submission, and never reuses a sequence number: each start begins a
//!   new epoch.
//! - A file whose records are all acknowledged is deleted within seconds, because no erasure reaches it.
//! - A publisher gets its response from the timeline, or after a sync.

mod answer;
mod config;
mod connector;
mod directory;
mod forwarder;
mod outbox;
mod queue;
mod reachability;
mod record;
mod sender;
mod spool;
mod writer;

pub use answer::{Answer, OutcomeUnknown, SubmitError};
pub use config::{Clock, REJECTED_BYTES_MAX, SpoolConfig};
pub use connector::{
    AnswerStream, ConnectionClosed, SequenceStart, ServerConnector, ServersUnavailable,
    TransactionSink,
};
pub use directory::{REJECTED_FILE, SpoolError};
pub use forwarder::ForwardCounts;
pub use outbox::Outbox;
pub use reachability::{Reachability, ServerReachability};
pub use spool::SpoolStatus;
