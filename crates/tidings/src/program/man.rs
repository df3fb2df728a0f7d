//! `tidings man`: prints or writes the manual pages.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Command};

use crate::terminal::output;

/// The arguments of `tidings man`.
#[derive(Args, Debug)]
pub struct ManArgs {
    /// Write a page for each command to this directory, and create it if it does not exist
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

pub fn run(args: &ManArgs, command: Command) -> anyhow::Result<()> {
    match &args.out {
        Some(directory) => {
            let failed = || format!("cannot write the manual pages to {}", directory.display());
            std::fs::create_dir_all(directory).with_context(failed)?;
            clap_mangen::generate_to(command, directory).with_context(failed)?;
        }
        None => {
            let mut page = Vec::new();
            clap_mangen::Man::new(command)
                .render(&mut page)
                .context("cannot generate the manual page")?;
            output::print(&String::from_utf8_lossy(&page))?;
        }
    }
    Ok(())
}
