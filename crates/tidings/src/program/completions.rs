//! `tidings completions`: prints a completion script for a shell.

use clap::{Args, Command};
use clap_complete::Shell;

use crate::terminal::output;

/// The arguments of `tidings completions`.
#[derive(Args, Debug)]
pub struct CompletionsArgs {
    /// The shell that runs the script
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

pub fn run(args: &CompletionsArgs, mut command: Command) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "tidings", &mut script);
    output::print(&String::from_utf8_lossy(&script))
}
