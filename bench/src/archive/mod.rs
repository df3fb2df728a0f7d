//! `archive`: what compressed and archived segments cost, beside plain ones.
//!
//! ```text
//! events ─► plain ─copy─► compressed ─copy─► archived in SeaweedFS      tiers.rs
//!    └─ several times ─────────────────────► a longer archive
//! ```

mod findings;
mod measurements;
mod publishing;
mod replay;
mod status;
mod storage;
mod tiers;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, ValueEnum};
use tidings_interop::StorageProgram;

use crate::data_folder::Disk;
use crate::history::events::Events;
use crate::history::loaded_agent::Launcher;
use crate::history::question_options::{QUICK_EVENTS, QuestionOptions};
use crate::page::Page;
use crate::process::stop_servers_on_signals;
use findings::Findings;
use measurements::Measurements;
use storage::Storage;
use tiers::Tiers;

const TIMES: u16 = 10;
const QUICK_TIMES: u16 = 2;

/// Options of `archive`.
#[derive(Args, Debug)]
pub struct Options {
    /// Number of invented events [default: 1000000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(QUICK_EVENTS..))]
    events: Option<u64>,

    /// Publish the lines of this file instead; they must include Nomad's allocations
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with = "events",
        requires = "word"
    )]
    events_file: Option<PathBuf>,

    /// How often the longer archive has the events; the goals are for 10 [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(2..))]
    times: Option<u16>,

    /// Run only these measurements, in this order [default: all]
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Workload>,

    /// The program `weed` of SeaweedFS, or with --quick `garage` [default: install it under target/]
    #[arg(long, value_name = "PROGRAM")]
    storage: Option<PathBuf>,

    /// Options that `history` has too.
    #[command(flatten)]
    shared: QuestionOptions,
}

/// The last two need the longer archive, which takes most of the time.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Workload {
    /// Bytes an event with all indexes, on disk and in the bucket
    Size,
    /// A stream from the beginning: of plain, compressed and archived segments
    Replay,
    /// CPU time of the questions that indexes answer, on compressed segments, beside ClickHouse
    Questions,
    /// Delay of publishers while the agent compresses and uploads
    Publishing,
    /// Bytes that a rare key or word reads from the longer archive, with an empty cache
    Lookups,
    /// Time to start and memory with the longer archive
    Start,
}

/// Runs each workload, even if an earlier one fails, and prints the table.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let (shared, run) = (&options.shared, &options.shared.run);
    let program = run.tidings()?;
    let temporary = run.data_folder(Disk::Required)?;
    // SeaweedFS delays uploads for about 15 seconds after its start.
    let kind = match run.quick {
        true => StorageProgram::Garage,
        false => StorageProgram::SeaweedFs,
    };
    let storage = Storage::start(kind, options.storage.as_deref(), temporary.path())?;
    let file = options.events_file.clone().map(Events::File);
    let events = file.or(options.events.map(Events::Invented));
    let events = events.unwrap_or_else(|| shared.default_events());
    let tiers = Tiers {
        launcher: Launcher {
            program: &program,
            scratch: &temporary.path().join("agent"),
            is_quick: run.quick,
        },
        storage: &storage,
        events: &events,
        parent: &std::path::absolute(shared.keep.as_deref().unwrap_or(temporary.path()))?,
        is_kept: shared.keep.is_some(),
    };
    let mut measurements = Measurements {
        tiers,
        options: shared,
        times: options
            .times
            .unwrap_or(if run.quick { QUICK_TIMES } else { TIMES }),
        findings: Findings::default(),
    };
    let workloads = match options.only.is_empty() {
        true => Workload::value_variants(),
        false => options.only.as_slice(),
    };
    let mut status = ExitCode::SUCCESS;
    for workload in workloads {
        let result = match workload {
            Workload::Size => measurements.size(),
            Workload::Replay => measurements.replay(),
            Workload::Questions => measurements.questions(),
            Workload::Publishing => measurements.publishing(),
            Workload::Lookups => measurements.lookups(),
            Workload::Start => measurements.start(),
        };
        if let Err(error) = result {
            eprintln!("{workload:?} failed: {error:#}");
            status = ExitCode::FAILURE;
        }
    }
    let mut page = Page::new(shared.markdown);
    page.rounds(run);
    measurements.findings.render(&mut page);
    println!("{}", page.text.trim_end());
    Ok(status)
}
