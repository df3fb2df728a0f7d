//! `gluster`: an agent in place of `glustereventsd`, beside the original.
//!
//! ```text
//!  recorded datagrams ──▶ port 55555 ──▶ glustereventsd or tidings ──▶ one webhook
//! ```
//!
//! Gluster's daemons send to a fixed port. So everything runs in namespaces of its own, in which that port is free; this
//! needs root.

mod arrivals;
mod calls;
mod daemon;
mod datagrams;
mod emit;
mod isolation;
mod recorded;
mod report;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use crate::data_folder::Disk;
use crate::process::{free_address, stop_servers_on_signals};
use crate::run_options::RunOptions;
use daemon::{Daemon, DaemonKind, Programs};
use report::Report;

/// Options of `gluster`.
#[derive(Args, Debug)]
pub struct Options {
    /// Run only these workloads
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Workload>,

    /// Measure tidings alone, on a free port: needs neither root nor glustereventsd
    #[arg(long)]
    alone: bool,

    /// Print the table as Markdown
    #[arg(long)]
    markdown: bool,

    /// The glustereventsd program to compare with
    #[arg(
        long,
        value_name = "PROGRAM",
        default_value = "/usr/sbin/glustereventsd"
    )]
    glustereventsd: PathBuf,

    /// Options of every measurement.
    #[command(flatten)]
    run: RunOptions,
}

/// The workloads of `gluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Highest rate of datagrams that a webhook receives without loss or growing delay
    Rate,
    /// Events received of 20,000 datagrams sent back to back
    Burst,
    /// Time from datagram to webhook, and memory of the daemon
    Latency,
    /// Events through the local socket, flushed to disk
    Emit,
    /// Time that a call of `gf_event` takes
    Call,
}

/// Runs the selected workloads, and prints a table.
pub fn run(options: &Options) -> Result<ExitCode> {
    let (kinds, address) = match options.alone {
        true => (&[DaemonKind::Tidings][..], free_address()?),
        false => (&DaemonKind::ALL[..], daemon::GLUSTER_ADDRESS),
    };
    let programs = Programs {
        address,
        tidings: options.run.tidings()?,
        glustereventsd: std::path::absolute(&options.glustereventsd)?,
    };
    ensure!(
        options.alone || programs.glustereventsd.exists(),
        "{} is missing: install Gluster (apt-get install glusterfs-server), or name its daemon with --glustereventsd",
        programs.glustereventsd.display()
    );
    if !options.alone && !isolation::is_isolated() {
        return isolation::rerun_isolated();
    }
    stop_servers_on_signals()?;
    let data = options.run.data_folder(Disk::Required)?;
    let (rounds, quick) = (options.run.rounds(), options.run.quick);
    let is_chosen = |workload| options.only.is_empty() || options.only.contains(&workload);
    let mut report = Report::default();
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        for &kind in kinds {
            let start = || Daemon::start(&programs, kind, data.path());
            if is_chosen(Workload::Latency) {
                datagrams::latency(start()?, quick, &mut report)?;
                if kind == DaemonKind::Tidings {
                    datagrams::paced_flushes(data.path(), &mut report)?;
                    let relay = Daemon::start_relay(&programs, data.path())?;
                    datagrams::relay_memory(relay, quick, &mut report)?;
                }
            }
            if is_chosen(Workload::Burst) {
                datagrams::burst(start()?, quick, &mut report)?;
            }
            if is_chosen(Workload::Rate) {
                datagrams::rate(start, kind, quick, &mut report)?;
            }
        }
        if is_chosen(Workload::Emit) {
            emit::measure(&programs, data.path(), quick, &mut report)?;
        }
        // libglusterfs sends to Gluster's own port.
        if is_chosen(Workload::Call) && !options.alone {
            calls::measure(&programs, data.path(), &mut report)?;
        }
    }
    println!("{}", report.render(&options.run, options.markdown));
    Ok(ExitCode::SUCCESS)
}
