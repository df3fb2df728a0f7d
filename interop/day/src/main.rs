//! `cargo xtask day`: a day in a cluster, as a test.
//!
//! ```text
//!  publishers ──▶ three servers and a relay ◀── users: streams, history, counts, diffs, state, webhooks, erasures
//!      │                     ▲                      │
//!      ▼          monitor: health, memory           ▼
//!    model ◀──────────────────────────────── compare every answer
//! ```
//!
//! The history moves through its three tiers meanwhile: plain, compressed, and archived in a directory.
//! The run fails if an answer differs from the model, no user reads one of the tiers, a request hangs, or an agent
//! needs more memory than `docs/operating/sizing.md` plans.
//!
//! The report shows the longest health check, and other delays. With `--judge-speed`, the run is a benchmark for an idle
//! machine, and also fails if one of them exceeds its goal.
//!
//! The seed determines the events and what each user asks for, but not the timing. To test a new kind of request, add
//! a file to `users/` and a row to its `ACTIONS`.

mod alert_sender;
mod cluster;
mod day;
mod model;
mod monitor;
mod publisher;
mod query;
mod receiver;
mod tiers;
mod users;
mod wire;

use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Parser;
use tidings_generator::{Random, Team};

use crate::day::Day;

/// Threads that use the cluster at the same time.
const USERS: usize = 10;
/// Restarts of servers, evenly spread over the events.
const RESTARTS: u64 = 3;
/// Interval of the lines that show the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// Runs three servers and a relay, publishes for two teams, and compares every answer with a model.
#[derive(Parser)]
#[command(name = "cargo xtask day")]
struct Arguments {
    /// Number of events
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    events: u64,
    /// Spread the events over at least this many seconds
    #[arg(long, default_value_t = 120)]
    seconds: u64,
    /// Determines the events and the requests
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Benchmark for an idle machine: fail if a health check takes over 1 s, a revoked token works for over 2 s, or a
    /// greedy team delays another by 15 s
    #[arg(long)]
    judge_speed: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("the day with seed {} failed: {error:#}", arguments.seed);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let began = Instant::now();
    let duration_min = Duration::from_secs(arguments.seconds);
    let day = &Day::start(arguments.events, duration_min, arguments.judge_speed)?;
    let mut random = Random::new(arguments.seed);
    thread::scope(|scope| {
        for agent in 0..cluster::AGENTS {
            scope.spawn(move || day.attempt("monitor", || monitor::watch(day, agent)));
        }
        let mut workers = Vec::new();
        let mut spawn = |name: &'static str, work: Box<dyn FnOnce(Random) -> Result<()> + Send>| {
            let random = random.fork();
            workers.push(scope.spawn(move || day.attempt(name, || work(random))));
        };
        spawn(
            "large bodies",
            Box::new(|random| users::large_bodies::send(day, random)),
        );
        for team in Team::ALL {
            let publish = move |random| publisher::publish(day, team, random);
            spawn("publisher", Box::new(publish));
        }
        for _ in 0..USERS {
            spawn("user", Box::new(|random| users::act(day, random)));
        }
        spawn(
            "greedy team",
            Box::new(|random| users::greedy::take_everything(day, random)),
        );
        spawn(
            "erasure",
            Box::new(|random| users::erasures::erase(day, random)),
        );
        spawn("restart", Box::new(|random| restart_servers(day, random)));
        let mut reported = Instant::now();
        while workers.iter().any(|worker| !worker.is_finished()) {
            thread::sleep(Duration::from_millis(100));
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                let seconds = began.elapsed().as_secs();
                println!("{seconds:>5} s: {} events", day.published());
            }
        }
        day.attempt("at the end", || read_every_tier(day));
        day.end();
    });
    print!("{}", day.report());
    day.result()?;
    let missing = users::never_compared(day);
    ensure!(missing.is_empty(), "never compared: {missing:?}");
    day.cluster.stop()?;
    let (events, seconds) = (day.published(), began.elapsed().as_secs());
    println!("{events} events in {seconds} s; every answer was right");
    Ok(())
}

fn read_every_tier(day: &Day) -> Result<()> {
    for (tier, bytes) in tiers::measure_reads(&day.cluster, || users::read_everything(day))? {
        day.note_peak(format!("last reads of {tier} segments, KiB"), bytes >> 10);
    }
    Ok(())
}

/// Stops the leader, later kills the leader, and then stops any server. Each starts again at once.
fn restart_servers(day: &Day, mut random: Random) -> Result<()> {
    for restart in 1..=RESTARTS {
        while day.published() < day.events * restart / (RESTARTS + 1) {
            if day.is_over() {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(100));
        }
        let kills = restart % 2 == 0;
        let server = match restart {
            1 | 2 => day.cluster.leader()?,
            _ => random.below(cluster::SERVERS),
        };
        day.cluster.restart(server, kills)?;
        day.count("restarts", 0);
    }
    Ok(())
}
