//! `cargo xtask causes`: measures how often tidings names the cause of an incident, and opens exactly one.
//!
//! ```text
//! tidings-faults ─┐
//!                 ├─▶ Incident ──▶ Replay: the sources' code, the state machine ──▶ diagnose ──▶ Verdict ──▶ Score
//! recordings ─────┘                   └─▶ its commands, with the tracker's ──▶ incidents::Verdict ──▶ Score
//! ```
//!
//! Everything runs in this process, without an agent, and with the times of the incident.

mod case;
mod details;
mod incidents;
mod memory_history;
mod real;
mod recorded;
mod replay;
mod score;
#[cfg(test)]
mod tests;
mod timeline;
mod verdict;

use std::collections::BTreeMap;
use std::num::NonZero;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use tidings_faults::Scale;

use crate::case::{Case, Set};
use crate::details::Details;
use crate::replay::Replay;
use crate::score::Report;
use crate::verdict::Verdict;

/// Replays incidents with known causes, and fails if tidings names too few causes or opens the wrong incidents.
#[derive(Parser)]
#[command(name = "cargo xtask causes")]
struct Args {
    /// Each seed has one incident of every fault with a cause. Develop on seeds below 1000, and report others
    #[arg(long, value_name = "A..B", default_value = "2000..2010", value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// Only faults whose name or source contains this text
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Replay the recordings in this folder, instead of invented incidents
    #[arg(long, value_name = "DIR", conflicts_with = "seeds")]
    recorded: Option<PathBuf>,
    /// Score these recordings of live clusters, instead of invented incidents
    #[arg(long, value_name = "DIR", num_args = 1.., conflicts_with_all = ["seeds", "recorded"])]
    real: Vec<PathBuf>,
    /// Only the recordings with these names
    #[arg(value_name = "NAME", requires = "recorded")]
    names: Vec<String>,
    /// Also follow the Secrets of recordings
    #[arg(long, requires = "recorded")]
    all_kinds: bool,
    /// Score only the ranked causes, or only the tracker of incidents
    #[arg(long)]
    part: Option<Part>,
    /// Only this set of stories
    #[arg(long, conflicts_with = "recorded")]
    set: Option<Set>,
    /// Shorten the days of noise to three hours, and the storms to a twentieth
    #[arg(long)]
    brief: bool,
    #[command(flatten)]
    details: Details,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Causes,
    Incidents,
}

/// The verdicts on a case, and what to print about it.
#[derive(Default)]
struct Judgement {
    causes: Option<Verdict>,
    incidents: Option<incidents::Verdict>,
    text: String,
}

fn parse_seeds(text: &str) -> Result<Range<u64>> {
    let number = |it: &str| {
        let seed = it.parse::<u32>().map(u64::from);
        seed.context("use a seed such as 7, or a range such as 0..100")
    };
    match text.split_once("..") {
        Some((start, end)) => Ok(number(start)?..number(end)?),
        None => Ok(number(text)?..number(text)? + 1),
    }
}

fn main() -> Result<ExitCode> {
    let args = Args::parse();
    if !args.real.is_empty() {
        let mut meets_goals = true;
        for folder in &args.real {
            for score in real::score(folder)? {
                println!("{score}");
                meets_goals &= score.missed_goals().is_empty();
            }
        }
        return Ok(ExitCode::from(u8::from(!meets_goals)));
    }
    let mut cases = match &args.recorded {
        Some(folder) => recorded::cases(folder, &args.names, args.all_kinds)?,
        None => {
            let scale = if args.brief {
                Scale::Brief
            } else {
                Scale::Full
            };
            let mut cases = case::invented(&tidings_faults::catalogue(), args.seeds.clone());
            cases.extend(case::stories(
                &tidings_faults::stories(),
                args.seeds.clone(),
                scale,
            ));
            cases
        }
    };
    let only = args.only.as_deref().unwrap_or_default();
    cases.retain(|case| case.group.contains(only) && args.set.is_none_or(|it| it == case.set));
    cases.retain(|case| case.has_question() || args.part != Some(Part::Causes));
    ensure!(!cases.is_empty(), "no incident matches these options");

    let (mut report, mut errors) = (Report::default(), 0);
    let mut tracking = incidents::Report::default();
    judge_all(&cases, &args, |case, result| match result {
        Ok(judgement) => {
            print!("{}", judgement.text);
            if let Some(verdict) = judgement.causes {
                report.add(&case.group, &verdict);
            }
            if let Some(verdict) = judgement.incidents {
                tracking.add(case, verdict);
            }
        }
        Err(error) => {
            eprintln!("cannot replay {case}: {error:#}");
            errors += 1;
        }
    });
    print!("{report}{tracking}");
    ensure!(errors == 0, "{errors} incidents could not be replayed");
    let meets_goals =
        report.total().missed_goals().is_empty() && tracking.missed_goals().is_empty();
    Ok(match meets_goals {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// Judges the cases on all processors, and passes on the results in the order of the cases.
fn judge_all(cases: &[Case], args: &Args, mut each: impl FnMut(&Case, Result<Judgement>)) {
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    let (next, (sender, results)) = (&AtomicUsize::new(0), mpsc::sync_channel(threads));
    thread::scope(|scope| {
        for sender in vec![sender; threads] {
            scope.spawn(move || {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(case) = cases.get(at) else { break };
                    if sender.send((at, judge(case, args))).is_err() {
                        break;
                    }
                }
            });
        }
        let (mut early, mut due) = (BTreeMap::new(), 0);
        for (at, result) in results {
            early.insert(at, result);
            while let Some(result) = early.remove(&due) {
                each(&cases[due], result);
                due += 1;
            }
        }
    });
}

fn judge(case: &Case, args: &Args) -> Result<Judgement> {
    let judged = || {
        let (incident, details) = ((case.incident)()?, &args.details);
        let (mut replay, mut judgement) = (Replay::of(&incident)?, Judgement::default());
        if case.has_question() && args.part != Some(Part::Incidents) {
            let diagnosis = replay.diagnose()?;
            let causes = case.has_cause.then_some(&*replay.causes);
            let verdict = Verdict::new(&diagnosis, causes)?;
            judgement.text =
                details.describe(case, &incident.story, &replay, &diagnosis, &verdict)?;
            judgement.causes = Some(verdict);
        }
        if args.part != Some(Part::Causes) {
            replay.receive(&incident.aftermath)?;
            let tracked = incidents::track(&replay, incident.end)?;
            let verdict = incidents::Verdict::new(case.set, &incident, &tracked)?;
            judgement.text += &incidents::describe(details, case, &incident, &tracked, &verdict)?;
            judgement.incidents = Some(verdict);
        }
        Ok(judgement)
    };
    // The message of a panic does not name the seed.
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(judged));
    result.ok().context("it panicked, see above")?
}
