//! Selects the log files of Nomad tasks, decides how long each task stays in the configuration, and generates Vector's
//! configuration for them.
//!
//! ```text
//!   Allocation ──CollectionRules──▶ tasks ──▶ Tracker ──▶ Generator ──▶ files for Vector
//!                                               ▲
//!                             ReadProgress ─────┘  removes a task after its last line was read
//! ```
//!
//! This crate does no I/O: callers pass the time and the state of files as arguments. The same tasks produce the same
//! bytes.
//!
//! Anyone who may submit a job chooses the names of jobs, groups and tasks. The generated files therefore escape them
//! for every syntax that Vector applies: TOML or YAML, VRL, glob patterns, and its own `$VARIABLES` and `SECRET[…]`.
//!
//! # Invariants
//!
//! - Names of jobs, groups and tasks are escaped for every syntax, and the same tasks produce the same bytes.
//! - A finished task is removed only after its last line was read and its delay is over.

mod checkpoints;
mod component;
mod component_id;
mod files;
mod generator;
mod interpolation;
mod log_files;
mod per_task;
mod quote;
mod rules;
mod stream;
mod table;
mod task;
mod task_settings;
mod time;
mod tracker;

pub use checkpoints::{CheckpointsError, Position, parse_checkpoints};
pub use component_id::component_id;
pub use generator::{ConfigFormat, Files, Generator, Layout, TableKind};
pub use log_files::{LogFile, logs_dir};
pub use quote::quote;
pub use rules::{CollectionRules, OptionalField, TaskSelection};
pub use stream::Stream;
pub use task::{NodeInfo, Task, TaskKey};
pub use task_settings::{Multiline, TaskSettings};
pub use time::Time;
pub use tracker::{ReadProgress, RetentionReason, TrackedAllocation, Tracker};
