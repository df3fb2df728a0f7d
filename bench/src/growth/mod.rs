//! `growth`: how an agent does with ten times the usual number of entries, webhooks, subscribers and frames, and what
//! single operations cost among many entries, webhooks, event types and tokens.

mod large_agent;
pub mod publishing;
mod registrations;
mod requests;
mod sizes;
mod snapshots;
mod state;
mod subscribers;
mod tokens;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::data_folder::Disk;
use crate::median::median;
use crate::page::Page;
use crate::process::stop_servers_on_signals;
use crate::run_options::RunOptions;
use sizes::{Kind, Sizes, Table};

/// Options of `growth`.
#[derive(Args, Debug)]
pub struct Options {
    /// Kinds of data in the table [default: all]
    #[arg(long, value_delimiter = ',', value_enum)]
    kinds: Vec<Kind>,

    /// Run these measurements of single operations instead of the table
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Workload>,

    /// The usual sizes.
    #[command(flatten)]
    sizes: Sizes,

    /// Print the table as Markdown
    #[arg(long)]
    markdown: bool,

    /// Options of every measurement.
    #[command(flatten)]
    run: RunOptions,
}

/// Measurements of single operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Memory for the entries of the state, while the agent runs and when it starts again
    State,
    /// Delay of publishers while snapshots of the state are saved
    Snapshots,
    /// CPU time for adding webhooks, and the memory for listing large ones
    Webhooks,
    /// CPU time for registering event types while events are published
    Types,
    /// CPU time for checking the tokens of requests
    Tokens,
}

impl Options {
    /// By how much the sizes are divided.
    fn scale(&self) -> u32 {
        if self.run.quick { 100 } else { 1 }
    }
}

/// A figure: its label, its unit and its value.
type Figure = (&'static str, &'static str, f64);

/// Runs the selected measurements, and prints a table.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let program = options.run.tidings()?;
    let data = options.run.data_folder(Disk::Required)?;
    match options.only.is_empty() {
        true => compare_sizes(options, &program, data.path()),
        false => measure_operations(options, &program, data.path()),
    }
}

fn compare_sizes(options: &Options, program: &Path, folder: &Path) -> Result<ExitCode> {
    let kinds = match options.kinds.is_empty() {
        true => &Kind::ALL[..],
        false => &options.kinds,
    };
    let scale = options.scale();
    let sizes = Sizes {
        entries: options.sizes.entries / scale,
        webhooks: options.sizes.webhooks / scale,
        subscribers: options.sizes.subscribers / scale,
        frames: options.sizes.frames / scale,
    };
    let (mut table, mut status) = (Table::default(), ExitCode::SUCCESS);
    for round in 1..=options.run.rounds() {
        eprintln!("round {round} of {}", options.run.rounds());
        for kind in kinds {
            let folder = folder.join("growth");
            // The other kinds are measured nevertheless.
            if let Err(error) = sizes::measure(program, &folder, *kind, &sizes, &mut table) {
                eprintln!("  failed: {error:#}");
                status = ExitCode::FAILURE;
            }
        }
    }
    let mut page = Page::new(options.markdown);
    page.rounds(&options.run);
    table.render(&mut page);
    println!("{}", page.text);
    Ok(status)
}

fn measure_operations(options: &Options, program: &Path, folder: &Path) -> Result<ExitCode> {
    let rounds = options.run.rounds();
    let mut values: BTreeMap<usize, (Figure, Vec<f64>)> = BTreeMap::new();
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        let figures = measure(options, program, folder)?;
        for (at, figure) in figures.into_iter().enumerate() {
            let (_, all) = values.entry(at).or_insert((figure, Vec::new()));
            all.push(figure.2);
        }
    }
    let rows: Vec<Vec<String>> = values
        .into_values()
        .filter_map(|((label, unit, _), all)| {
            let found = median(all.into_iter())?;
            Some(vec![label.to_owned(), format!("{found:.1} {unit}")])
        })
        .collect();
    let mut page = Page::new(options.markdown);
    page.rounds(&options.run);
    page.table(&["", "found"].map(str::to_owned), &rows);
    println!("{}", page.text);
    Ok(ExitCode::SUCCESS)
}

fn measure(options: &Options, program: &Path, folder: &Path) -> Result<Vec<Figure>> {
    let is_chosen = |workload| options.only.contains(&workload);
    let scale = options.scale();
    let entries = options.sizes.entries / scale;
    let mut figures = Vec::new();
    if is_chosen(Workload::State) {
        figures.extend(state::measure(program, &folder.join("state"), entries)?);
    }
    if is_chosen(Workload::Snapshots) {
        let folder = folder.join("snapshots");
        figures.extend(snapshots::measure(program, &folder, entries)?);
    }
    if is_chosen(Workload::Webhooks) {
        let folder = folder.join("webhooks");
        figures.extend(registrations::measure(
            program,
            &folder,
            registrations::Kind::Webhook,
            10_000 / scale,
        )?);
        figures.extend(registrations::measure_list(
            program,
            &folder,
            5_000 / scale,
        )?);
    }
    if is_chosen(Workload::Types) {
        let folder = folder.join("types");
        figures.extend(registrations::measure(
            program,
            &folder,
            registrations::Kind::EventType,
            4_000 / scale,
        )?);
    }
    if is_chosen(Workload::Tokens) {
        let folder = folder.join("tokens");
        figures.extend(tokens::measure(program, &folder, 10_000 / scale)?);
    }
    Ok(figures)
}
