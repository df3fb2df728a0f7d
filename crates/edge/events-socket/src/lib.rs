//! The local socket, at which programs on this machine publish events.
//!
//! ```text
//! program ──line──▶ connection ──commands──▶ EventSink: the timeline, or an agent's spool
//!         ◀──ok 4711──     └─ stops reading while too many events are unanswered
//! ```
//!
//! Each line gets a one-line response, in order. `docs/guides/events-socket.md` describes the protocol.
//!
//! # Invariants
//!
//! - The response is `ok` only when the event is on a disk. While too many events are unanswered, the connection is not
//!   read.

mod config;
mod connection;
mod counters;
mod line;
mod response;
mod sink;
mod socket;
mod socket_file;

pub use config::SocketConfig;
pub use counters::{SocketCounters, SocketCounts};
pub use sink::{Accepted, EventSink, NotAccepted, Rejection, Submitted};
pub use socket::EventsSocket;
pub use socket_file::BindError;
