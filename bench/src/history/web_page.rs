//! `page`: how long each view of the demo's incident takes to appear in Chromium.
//!
//! `web/browser/timing.js` walks through the views, and measures inside the browser.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde::Deserialize;
use xtask::workspace::Workspace;

use super::settling::{await_idle, await_indexes};
use crate::agent;
use crate::data_folder::Disk;
use crate::median::median;
use crate::page::Page;
use crate::process::{SUPERVISED, Server, stop_servers_on_signals};
use crate::run_options::RunOptions;

const EVENTS: u64 = 300_000;
const QUICK_EVENTS: u64 = 10_000;
/// The time within which each view should appear.
const GOAL_MS: f64 = 300.0;
/// How long the agent may take to store the day.
const STORE_LIMIT: Duration = Duration::from_secs(600);
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Options of `page`.
#[derive(Args, Debug)]
pub struct Options {
    /// Number of events of the day [default: 300000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(QUICK_EVENTS..))]
    events: Option<u64>,

    /// Print the table as Markdown
    #[arg(long)]
    markdown: bool,

    /// Options of every measurement.
    #[command(flatten)]
    run: RunOptions,
}

/// What the browser measured for one view, in each round.
#[derive(Debug, Deserialize)]
struct Timing {
    view: String,
    ms: Vec<f64>,
}

/// Measures the views, and prints the table.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let workspace = Workspace::find()?;
    let node = xtask::tools::browser(&workspace).context("cannot install Node.js and Chromium")?;
    let folder = options.run.data_folder(Disk::Required)?;
    let usual = if options.run.quick {
        QUICK_EVENTS
    } else {
        EVENTS
    };
    let events = options.events.unwrap_or(usual);
    let (_server, address) = start_demo(
        &options.run.tidings()?,
        &folder.path().join("agent"),
        events,
    )?;

    let output = Command::new(std::env::current_exe().context("find this program")?)
        .args([SUPERVISED, &std::process::id().to_string()])
        .arg(node)
        .args(["browser/timing.js", &options.run.rounds().to_string()])
        .current_dir(workspace.path("web"))
        .env("TIDINGS_ADDR", format!("http://{address}"))
        .stderr(Stdio::inherit())
        .output()
        .context("run Node.js")?;
    ensure!(
        output.status.success(),
        "the browser did not get through the views: see above"
    );
    let timings: Vec<Timing> =
        serde_json::from_slice(&output.stdout).context("read the browser's times")?;

    let mut page = Page::new(options.markdown);
    page.rounds(&options.run);
    page.heading(&format!("Views of an incident among {events} events"));
    let head = [
        "view",
        "median, ms",
        "slowest, ms",
        &format!("within {GOAL_MS} ms"),
    ]
    .map(str::to_owned);
    page.table(&head, &timings.iter().map(Timing::row).collect::<Vec<_>>());
    println!("{}", page.text.trim_end());
    Ok(ExitCode::SUCCESS)
}

/// Starts an agent with the demo's day, and waits until it has stored and indexed it.
fn start_demo(program: &Path, folder: &Path, events: u64) -> Result<(Server, SocketAddr)> {
    eprintln!("  storing the day");
    let arguments = [
        "--dev",
        "--demo",
        "--demo-until",
        "now",
        "--demo-events",
        &events.to_string(),
    ]
    .map(Into::into);
    let (mut server, listening) = agent::launch(program, folder, &arguments)?;
    let started = Instant::now();
    while !fs::read_to_string(folder.join("output.log"))?.contains("demo: stored ") {
        let exit = server.exit_report();
        ensure!(
            exit.is_empty() && started.elapsed() < STORE_LIMIT,
            "the agent did not store the demo's day{exit}"
        );
        std::thread::sleep(POLL_PAUSE);
    }
    await_indexes(listening.http)?;
    await_idle(&server)?;
    Ok((server, listening.http))
}

impl Timing {
    fn row(&self) -> Vec<String> {
        let median = median(self.ms.iter().copied()).unwrap_or(f64::NAN);
        let slowest = self.ms.iter().copied().fold(f64::NAN, f64::max);
        let verdict = if median <= GOAL_MS { "yes" } else { "no" };
        vec![
            self.view.clone(),
            format!("{median:.0}"),
            format!("{slowest:.0}"),
            verdict.to_owned(),
        ]
    }
}
