//! An agent without a timeline of its own: it spools events until a server accepts them, and shares streams
//! from servers among its subscribers.
//!
//! ```text
//!                 ┌─────────────────────── Relay ───────────────────────┐
//!  publish ──────▶│ spool ──▶ transport ══ numbered, in order, once ════│══▶ any server
//!                 │   └─ on disk, bounded; 202 after the flush          │
//!  read, change ─▶│ forward ────────────────────────────────────────────│──▶ any server
//!  subscribe ◀────│ subscription ◀── ring ◀── shared stream, per topics │◀══ any server
//!                 │       └───────── a catch-up stream while behind ◀───│◀── any server
//!                 └─────────────────────────────────────────────────────┘
//! ```
//!
//! `tidings-api` serves the same HTTP API for a relay as for a server.
//!
//! # Invariants
//!
//! - A subscription is a position in a shared ring. If the ring has evicted frames that it needs, it catches up over
//!   its own stream from a server.
//! - A ring drops its frames when a heartbeat has another `ErasureVersion`. No frame after that heartbeat has the
//!   erased bytes.

mod config;
mod failure;
mod frame_ring;
mod relay;
mod report;
mod servers;
mod shared_streams;
mod subscription;
mod subscriptions;
mod topics;
mod transport;

pub use config::{FindServers, RelayConfig};
pub use relay::{Relay, RelayError};
pub use servers::NewAccess;
pub use tidings_spool::SpoolError;
