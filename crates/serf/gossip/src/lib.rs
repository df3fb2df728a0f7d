//! memberlist and Serf as pure state machines: no sockets, no clock, no tasks.
//!
//! ```text
//!  datagrams, streams, timers, commands ─▶ handle(now, input) ─▶ datagrams, streams, events
//!                                                └─▶ next_deadline()
//! ```
//!
//! - [`swim`]: memberlist, which tracks members by failure detection and gossip
//! - [`serf`]: what Serf adds, such as user events, queries, Lamport clocks and network coordinates
//! - [`wire`]: the messages of both protocols, compatible with the original Go programs. The length of all input
//!   is limited before memory is allocated for it. Invalid input is a [`wire::WireError`]
//!
//! A driver owns the sockets and the clock. A simulator runs thousands of the same state machines in one
//! process. All randomness comes from the [`SeededRng`] that the caller passes in.
//!
//! # Invariants
//!
//! - Messages have exactly the bytes that Serf agents send, and every encoding that they accept is accepted.
//! - Every length, depth, count and decompressed size is checked before memory is allocated for it.
//! - A node refutes every report that it is suspect or dead, and no incarnation that others send can prevent that.
//! - Tidings' own extension (`serf/reliable_events`) does not affect Serf agents. Nodes announce it in bytes after
//!   their tags, which Serf agents ignore and pass on.

#[doc(hidden)]
pub mod fuzzing;
mod name;
mod rng;
pub mod serf;
pub mod swim;
mod time;
pub mod wire;

pub use name::Name;
pub use rng::SeededRng;
pub use time::Time;
