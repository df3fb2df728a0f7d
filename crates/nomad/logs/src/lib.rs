//! Collects the logs of the Nomad tasks on a node.
//!
//! ```text
//!   event stream ─┐               ┌─▶ VectorOutput: configures Vector, which reads the logs
//!                 ├─▶ Collector ──┤
//!   lists ────────┘               └─▶ Shipper: reads the logs itself ─▶ Loki, …
//! ```
//!
//! Events provide changes immediately. Lists provide changes that the events missed, a few seconds later and without a
//! lost line. `tidings-vector-config` decides which tasks are collected, and for how long.
//! `last_lines` also publishes the end of the output of each task that fails.
//!
//! The collector reads and writes files most of the time, so it needs a separate thread and runtime.
//!
//! # Invariants
//!
//! - Only generated files are changed or removed.
//! - A line counts as shipped when the target has accepted it. Until then it stays in its file.
//! - Finding and opening log files never waits for the target (`direct/tails/finder.rs`). A file is given up only with
//!   a record in `Gaps`.
//! - The time and the end of a line are saved before it is sent (`Growth`), so a copy after a crash equals the
//!   original.
//! - Lines are published only for a task whose job is known to include its logs.
//! - A failed run is published once, or counted as dropped. One file has the handled runs and the waiting events, and
//!   the event's `Id` depends only on the run.

mod clock;
mod collector;
mod config;
mod data_lock;
pub mod direct;
mod error;
mod health_server;
mod last_lines;
mod line_time;
mod log_files;
mod new_files;
mod node_tasks;
mod publisher;
mod read_progress;
mod released;
mod saved_state;
mod sidecar;
mod state_file;
mod status;
mod status_writer;
mod vector;
mod watch;

pub use collector::Collector;
pub use config::{Config, Imported, Layout, LogLevel, TimeSpan, import};
pub use direct::{Gap, GapSource, Loss, LossReason};
pub use error::Error;
pub use last_lines::{LastLinesConfig, LastLinesStatus};
pub use publisher::GapPublisher;
pub use sidecar::Sidecar;
pub use status::{CollectorStatus, RetainedAllocation, RunState};
pub use vector::{FileChange, OutDir, Plan};
