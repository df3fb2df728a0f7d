//! `history`: what questions about the past cost, beside ClickHouse and DuckDB, and with a longer history.
//!
//! ```text
//! events ─► tidings ─► its segments ─► Parquet files (DuckDB) ─► table (ClickHouse)
//!    └─► survey ─► questions ─► each of the three answers ─► equal? ─► report
//! ```

pub mod asking;
mod derived_fields;
pub mod events;
mod interference;
pub mod loaded_agent;
pub mod peers;
pub mod question_options;
pub mod questions;
mod report;
pub mod settling;
mod survey;
pub mod timing;
pub mod web_page;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::data_folder::Disk;
use crate::median::median;
use crate::page::Page;
use crate::process::stop_servers_on_signals;
use events::Events;
use loaded_agent::{Launcher, LoadedAgent};
use peers::{Engine, Peers};
use question_options::{QUICK_EVENTS, QuestionOptions};
use report::{Answers, Figures};
use settling::{await_idle, await_indexes};

/// Options of `history`.
#[derive(Args, Debug)]
pub struct Options {
    /// Number of invented events. Each further number is another history, whose answers are compared with the first
    /// [default: 1000000]
    #[arg(long, value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(QUICK_EVENTS..))]
    events: Vec<u64>,

    /// Publish the lines of this file instead; they must include Nomad's allocations. Repeat it for further histories
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with = "events",
        requires = "word"
    )]
    events_file: Vec<PathBuf>,

    /// Run only these measurements [default: all]
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Workload>,

    /// Options that `archive` has too.
    #[command(flatten)]
    shared: QuestionOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// CPU time of each question, and the agent's memory
    Questions,
    /// CPU time and memory for building the indexes of the first history again
    Indexing,
    /// Delay of publishers while four expensive questions about the first history run
    Publishing,
}

impl Options {
    fn has(&self, workload: Workload) -> bool {
        self.only.is_empty() || self.only.contains(&workload)
    }

    fn histories(&self) -> Vec<Events> {
        let files = self.events_file.iter().cloned().map(Events::File);
        let mut all: Vec<Events> = files
            .chain(self.events.iter().copied().map(Events::Invented))
            .collect();
        if all.is_empty() {
            all.push(self.shared.default_events());
        }
        all
    }
}

/// Measures each history, and prints the tables. Fails if the systems give different answers.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let needs_peers = !options.shared.alone && options.has(Workload::Questions);
    let peers = needs_peers
        .then(|| Peers::find(options.shared.python_path.as_ref()))
        .transpose()?;
    let temporary = options.shared.run.data_folder(Disk::Required)?;
    let parent = std::path::absolute(options.shared.keep.as_deref().unwrap_or(temporary.path()))?;
    let launcher = Launcher {
        program: &options.shared.run.tidings()?,
        scratch: &temporary.path().join("agent"),
        is_quick: options.shared.run.quick,
    };
    let mut histories = Vec::new();
    for events in options.histories() {
        eprintln!("history {}", events.name());
        let history = History {
            options,
            launcher,
            folder: &parent.join(format!("history-{}", events.name())),
            events: &events,
            is_first: histories.is_empty(),
        };
        histories.push(history.measure(peers.as_ref().filter(|_| history.is_first))?);
    }
    let mut page = Page::new(options.shared.markdown);
    page.rounds(&options.shared.run);
    report::render(&mut page, &histories);
    println!("{}", page.text.trim_end());

    let mut status = ExitCode::SUCCESS;
    for answers in &histories[0].answers {
        for (engine, peer) in Engine::ALL.iter().zip(&answers.peers) {
            if let Some(difference) = peer
                .as_ref()
                .and_then(|peer| answers.tidings.difference(peer))
            {
                eprintln!(
                    "{}: tidings and {engine:?} disagree: {difference}",
                    answers.question.name
                );
                status = ExitCode::FAILURE;
            }
        }
    }
    Ok(status)
}

/// The measurements of one history.
struct History<'a> {
    options: &'a Options,
    launcher: Launcher<'a>,
    folder: &'a Path,
    events: &'a Events,
    is_first: bool,
}

impl History<'_> {
    fn measure(&self, peers: Option<&Peers>) -> Result<Figures> {
        let mut figures = Figures::default();
        let mut agent = self.launcher.start(self.folder, self.events)?;
        if let Some(peers) = peers {
            let (folder, segments) = (self.folder.join("peers"), self.folder.join("data/history"));
            peers.load(&folder, &segments, &agent)?;
        }
        eprintln!("  waiting for the indexes");
        if self.is_first && self.options.has(Workload::Indexing) {
            agent = self.restart(agent, true)?;
            await_indexes(agent.address)?;
            figures.indexing = Some((
                agent.server.cpu_time()?.as_secs_f64(),
                agent.server.peak_bytes()?,
            ));
        }
        await_indexes(agent.address)?;
        // Neither the memory nor the background work of publishing and indexing counts for the questions.
        agent = self.restart(agent, false)?;
        figures.index_bytes = await_indexes(agent.address)?;
        figures.history_bytes = agent.contents.history_bytes as f64;
        await_idle(&agent.server)?;
        figures.events = agent.count_events()?;

        if self.options.has(Workload::Questions) {
            self.ask(&agent, peers, &mut figures)?;
        }
        if self.is_first && self.options.has(Workload::Publishing) {
            figures.publishing = Some(self.publish(&agent)?);
        }
        agent.server.stop()?;
        Ok(figures)
    }

    fn restart(&self, mut agent: LoadedAgent, removes_indexes: bool) -> Result<LoadedAgent> {
        agent.server.stop()?;
        drop(agent);
        let indexes = self.folder.join("data/index");
        if removes_indexes && indexes.exists() {
            std::fs::remove_dir_all(indexes)?;
        }
        self.launcher.start(self.folder, self.events)
    }

    fn ask(&self, agent: &LoadedAgent, peers: Option<&Peers>, figures: &mut Figures) -> Result<()> {
        let effort = self.options.shared.effort();
        for question in self.options.shared.questions(agent) {
            let tidings = agent.measure(&question, effort)?;
            figures.answers.push(Answers {
                question,
                tidings,
                peers: Vec::new(),
            });
        }
        figures.answering_bytes = Some(agent.server.peak_bytes()?);

        let Some(peers) = peers else {
            return Ok(());
        };
        let folder = self.folder.join("peers");
        for engine in Engine::ALL {
            eprintln!("  asking {engine:?}");
            figures.peer_versions.push(peers.version(engine, &folder)?);
            let queries: Vec<_> = figures
                .answers
                .iter()
                .map(|answers| &*answers.question.queries[engine as usize])
                .collect();
            let timed = peers.ask(engine, &folder, &queries, effort)?;
            for (answers, timed) in figures.answers.iter_mut().zip(timed) {
                answers.peers.push(timed);
            }
        }
        Ok(())
    }

    fn publish(&self, agent: &LoadedAgent) -> Result<[f64; 2]> {
        eprintln!("  publishing beside questions");
        let events = if self.options.shared.run.quick {
            100
        } else {
            2_000
        };
        let questions = self.options.shared.questions(agent);
        let round = |_| interference::measure(agent.frames()?, &questions, events);
        let rounds: Vec<[f64; 2]> = (0..self.options.shared.run.rounds())
            .map(round)
            .collect::<Result<_>>()?;
        Ok([0, 1].map(|at| median(rounds.iter().map(|round| round[at])).unwrap_or(f64::NAN)))
    }
}
