//! Ships logs without Vector.
//!
//! ```text
//!   log files ──LogTails──▶ Batch ──Sink──▶ Loki, Elasticsearch, a file or standard output
//!                  ▲                 │
//!                  └── Positions ◀───┘  advance when the target accepts the batch
//! ```
//!
//! Every line is delivered at least once. There is only one batch and one read buffer: if the target is slow, lines stay
//! in their files and need no memory.

mod batch;
mod config;
mod http;
mod json;
mod positions;
mod shipper;
mod sink;
mod tails;
mod time_text;

pub use config::{DirectConfig, Target};
pub use positions::Positions;
pub use shipper::{RunningShipper, ShippedTask, Shipper, ShipperStatus};
