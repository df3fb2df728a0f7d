//! `storm`: how fast the web page and `explain` get their answers while events pour in, and whether the index, the
//! archive and the tracker of incidents keep up.
//!
//! ```text
//! load ── events ──▶ agent ◀── questions ── visitor ── claims ──▶ published: are they true? ──▶ report
//!                      └── status ──▶ backlogs ────────────────────────────────────────────────────┘
//! ```

mod backlogs;
mod load;
mod published;
mod report;
mod visitor;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use clap::Args;

use crate::agent;
use crate::data_folder::Disk;
use crate::history::events::Events;
use crate::page::Page;
use crate::process::{Server, stop_servers_on_signals};
use crate::run_options::RunOptions;
use load::Load;
use published::Published;
use visitor::Visitor;

const RATE: u32 = 20_000;
const SECONDS: u32 = 300;
const QUICK_RATE: u32 = 1_000;
const QUICK_SECONDS: u32 = 3;
/// A quick run seals and archives segments too.
const QUICK_CONFIG: &str = "store.segment_bytes = \"1MiB\"\n";

/// Options of `storm`.
#[derive(Args, Debug)]
pub struct Options {
    /// Events a second [default: 20000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(200..))]
    rate: Option<u32>,

    /// How long the storm lasts. All its events must stay within the last ten minutes [default: 300]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(3..=480))]
    seconds: Option<u32>,

    /// Publish the lines of this file, again and again, instead of invented events
    #[arg(long, value_name = "FILE")]
    events_file: Option<PathBuf>,

    /// Print the tables as Markdown
    #[arg(long)]
    markdown: bool,

    /// Options of every measurement.
    #[command(flatten)]
    run: RunOptions,
}

/// Runs one storm, and prints the tables. Fails if an answer is wrong or incomplete.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let (rate, seconds) = match options.run.quick {
        true => (QUICK_RATE, QUICK_SECONDS),
        false => (RATE, SECONDS),
    };
    let (rate, seconds) = (
        options.rate.unwrap_or(rate),
        options.seconds.unwrap_or(seconds),
    );
    let invented = Events::Invented(u64::from(rate) * u64::from(seconds));
    let events = options.events_file.clone().map_or(invented, Events::File);
    let folder = options.run.data_folder(Disk::Required)?;
    let (mut server, address) = start(&options.run, folder.path())?;

    eprintln!("  publishing {rate} events a second for {seconds} s");
    let began = Instant::now();
    let time = began..began + Duration::from_secs(seconds.into());
    let load = Load {
        events: &events,
        rate,
        time: time.clone(),
    };
    let (sent, visits, samples) = thread::scope(|scope| {
        let sent = scope.spawn(|| load.publish(address));
        let visits = scope.spawn(|| Ok(Visitor::new(address).visit(&time)));
        let samples = backlogs::watch(&server, address, &time);
        anyhow::Ok((join(sent)?, join(visits)?, samples?))
    })?;
    let published = Published::new(&sent, address)?;
    let mut failures = visits.failures;
    failures.extend(
        visits
            .claims
            .iter()
            .filter_map(|it| published.check(it).err()),
    );
    let peak_bytes = server.peak_bytes()?;
    server.stop()?;

    let mut page = Page::new(options.markdown);
    if options.run.quick {
        page.rounds(&options.run);
    }
    report::publishing(&mut page, &load, &sent, peak_bytes);
    report::questions(&mut page, &visits.timings);
    report::backlogs(&mut page, &samples, rate);
    println!("{}", page.text.trim_end());
    for failure in &failures {
        eprintln!("{failure:#}");
    }
    Ok(ExitCode::from(u8::from(!failures.is_empty())))
}

/// Starts an agent with the default settings, and a directory as its archive.
fn start(run: &RunOptions, folder: &Path) -> Result<(Server, SocketAddr)> {
    let (archive, config) = (folder.join("archive"), folder.join("tidings.toml"));
    fs::create_dir(&archive)?;
    fs::write(archive.join("tidings-archive"), "")?;
    let quick = if run.quick { QUICK_CONFIG } else { "" };
    fs::write(&config, format!("archive.url = {archive:?}\n{quick}"))?;
    let arguments = ["--dev".into(), "--config".into(), config.into()];
    let (mut server, listening) =
        agent::launch(&run.tidings()?, &folder.join("agent"), &arguments)?;
    server.await_ready(|| agent::get(listening.http, "/v1/health/ready").ok())?;
    Ok((server, listening.http))
}

fn join<T>(thread: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a thread panicked"))?
}
