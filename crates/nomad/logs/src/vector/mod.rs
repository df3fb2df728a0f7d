//! Writes the configuration with which Vector reads the logs, and watches Vector's progress.

mod command;
mod held_files;
mod log_links;
mod out_dir;
mod output;
mod stall;
mod templates;

pub use out_dir::{FileChange, OutDir};
pub use output::Plan;
pub(crate) use output::VectorOutput;
