//! The arguments of `tidings verify`.

use std::path::PathBuf;

use clap::Args;

use crate::terminal::output::Format;

/// The arguments of `tidings verify`.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// Data directory to check; its agent must be stopped
    #[arg(long, value_name = "DIR", required_unless_present_any = ["cluster", "head", "against"])]
    pub data_dir: Option<PathBuf>,
    /// Configuration of the server, with which --data-dir also checks the archived history (repeatable)
    #[arg(long, value_name = "FILE|DIR", requires = "data_dir")]
    pub config: Vec<PathBuf>,
    /// Compare the histories of all servers line by line, and report the first frame that differs
    #[arg(long, conflicts_with = "data_dir")]
    pub cluster: bool,
    /// Print the head, a digest of the whole history; keep it elsewhere to check later that the history was not changed
    #[arg(long, conflicts_with_all = ["cluster", "against"])]
    pub head: bool,
    /// Seal the newest part of the history first, so that the head covers all events until now
    #[arg(long, requires = "head", conflicts_with = "data_dir")]
    pub seal: bool,
    /// Check that the history is the same as when --head printed this file
    #[arg(long, value_name = "FILE", conflicts_with = "cluster")]
    pub against: Option<PathBuf>,
    /// Compare only the digests that servers recorded with their lines, without reading the lines
    #[arg(long, conflicts_with = "data_dir")]
    pub quick: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}
