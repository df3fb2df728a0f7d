//! `tidings-bench` (`cargo xtask bench`): measures tidings beside NATS JetStream, Redis Streams and etcd, and beside the
//! limits of the machine.
//!
//! ```text
//! arguments ─► comparison ─► for each round, workload and system:
//!                              systems    start the servers, and speak their protocols without I/O
//!                              workloads  decide which events are sent, and when the measurement ends
//!                              event_loop moves the bytes: one thread, one epoll
//!              └───────────► results ─► targets, report
//! ```
//!
//! `archive`, `causes`, `delivery`, `gossip`, `gluster`, `growth`, `history` and `storm` are subcommands with measurements and
//! reports of their own.

mod agent;
mod archive;
mod arguments;
mod bound;
mod broadcaster;
mod causes;
mod comparison;
mod data_folder;
mod delivery;
mod deployment;
mod event_loop;
mod gluster;
mod gossip;
mod growth;
mod history;
mod inboxes;
mod incidents;
mod kubernetes;
mod machine;
mod measurement;
mod median;
mod page;
mod payload;
mod process;
mod programs;
mod protocol;
mod report;
mod results;
mod run_options;
mod scale;
mod storm;
mod system;
mod systems;
mod targets;
mod tls;
mod webhook_receiver;
mod workload;
mod workloads;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::Parser;

use crate::arguments::{Arguments, Command, Options};
use crate::deployment::Deployment;

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            eprintln!("tidings-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<ExitCode> {
    let words: Vec<OsString> = std::env::args_os().collect();
    if words.get(1).is_some_and(|word| word == process::SUPERVISED) {
        return exec_server(&words[2..]);
    }
    let arguments = Arguments::parse();
    match &arguments.command {
        Some(Command::Bare {
            chunking,
            line_bytes,
            address_file,
        }) => {
            broadcaster::run(*chunking, *line_bytes, address_file)?;
            Ok(ExitCode::SUCCESS)
        }
        Some(Command::Cluster {
            options,
            frames,
            servers,
        }) => {
            let servers = usize::try_from(*servers)?;
            compare(options, Deployment::Cluster { servers }, *frames)
        }
        Some(Command::Archive(options)) => archive::run(options),
        Some(Command::Causes(options)) => causes::run(options),
        Some(Command::Gossip(options)) => gossip::run(options),
        Some(Command::Delivery(options)) => delivery::run(options),
        Some(Command::Gluster(options)) => gluster::run(options),
        Some(Command::Growth(options)) => growth::run(options),
        Some(Command::History(options)) => history::run(options),
        Some(Command::Inboxes(options)) => inboxes::run(options),
        Some(Command::Incidents(options)) => incidents::run(options),
        Some(Command::Kubernetes(options)) => kubernetes::run(options),
        Some(Command::Page(options)) => history::web_page::run(options),
        Some(Command::Storm(options)) => storm::run(options),
        None => compare(&arguments.options, Deployment::Single, None),
    }
}

fn compare(options: &Options, deployment: Deployment, frames: Option<u64>) -> Result<ExitCode> {
    let results = comparison::run(options, deployment, frames)?;
    let report = report::render(&results, options.output)?;
    writeln!(std::io::stdout(), "{}", report.trim_end())?;
    Ok(if results.failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs `supervised <parent's pid> <program> <its arguments>`. Only this program calls it, so the help does not list it.
fn exec_server(words: &[OsString]) -> Result<ExitCode> {
    let [parent, program, arguments @ ..] = words else {
        bail!("{} needs a parent and a program", process::SUPERVISED);
    };
    let parent = parent
        .to_str()
        .and_then(|parent| parent.parse().ok())
        .context("the parent's process ID is not a number")?;
    process::exec_supervised(parent, Path::new(program), arguments)?;
    Ok(ExitCode::SUCCESS)
}
