//! Collects the logs of the Nomad tasks on a node.
//!
//! ```text
//!   event stream ─┐               ┌─▶ OutDir: configuration for Vector, which reads the logs
//!                 ├─▶ Collector ──┤
//!   lists ────────┘               └─▶ Shipper: reads the logs itself ─▶ Loki, …
//! ```
//!
//! Events provide changes immediately. Lists provide changes that the events missed, a few seconds later and without a
//! lost line. `tidings-vector-config` decides which tasks are collected, and for how long.
//! `last_lines` also publishes the end of the output of each task that fails.
//!
//! The collector reads and writes files most of the time, so it needs a separate thread and runtime.

mod collector;
mod config;
mod data_lock;
pub mod direct;
mod error;
mod gaps;
mod health_server;
mod held_files;
mod ignored_settings;
mod import;
mod last_lines;
mod log_links;
mod new_files;
mod out_dir;
mod read_progress;
mod saved_state;
mod sidecar;
mod status;
mod status_writer;
mod templates;
mod vector;
mod vector_stall;
mod watch;

pub use collector::{Collector, Plan};
pub use config::{Config, Layout, LogLevel, TimeSpan};
pub use error::Error;
pub use gaps::{Gap, GapPublisher, GapSource, Loss, LossReason};
pub use import::{Imported, import};
pub use last_lines::{LastLinesConfig, LastLinesStatus};
pub use out_dir::{FileChange, OutDir};
pub use sidecar::Sidecar;
pub use status::{CollectorStatus, RetainedAllocation, RunState};
