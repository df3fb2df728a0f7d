//! Ships logs without Vector.
//!
//! ```text
//!   log files ──LogTails──▶ Batch ──Sink──▶ a log server (`targets/`), a file or standard output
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
mod line_time;
mod positions;
mod send_result;
mod shipper;
mod sink;
mod tails;
mod targets;
mod time_text;

pub use config::{DirectConfig, Target};
pub(crate) use line_time::LineTime;
pub use positions::Positions;
pub(crate) use shipper::ShipperProbe;
pub use shipper::{RunningShipper, ShippedTask, Shipper, ShipperStatus};
