//! The measurements, and their goals.

use std::fs;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use super::findings::Findings;
use super::publishing::SteadyLoad;
use super::replay::replay;
use super::status::ArchiveStatus;
use super::tiers::{COMPRESSED, REPEATS, Tier, Tiers};
use crate::bound::Bound;
use crate::growth::publishing::percentile_ms;
use crate::history::loaded_agent::PLAIN;
use crate::history::peers::{Engine, Peers};
use crate::history::question_options::QuestionOptions;
use crate::history::settling::{Metrics, await_idle, await_progress};
use crate::median::median;
use crate::page::count;

const EVENT_BYTES: Bound = Bound::AtMost(150.0);
/// The rate of a replay, relative to that of plain segments.
const COMPRESSED_REPLAY: Bound = Bound::AtLeast(0.6);
const ARCHIVED_REPLAY: Bound = Bound::AtLeast(0.4);
/// The CPU time of a question, relative to that of ClickHouse.
const QUESTION_TIME: Bound = Bound::AtMost(1.0);
/// The p99 of publishing, relative to that without compression and archive.
const PUBLISHING_DELAY: Bound = Bound::AtMost(1.5);
/// What a lookup reads, in percent of the archive's bytes.
const LOOKUP_PERCENT: Bound = Bound::AtMost(3.0);
/// Start and memory with the longer archive, relative to those with the shorter one.
const GROWTH: Bound = Bound::AtMost(1.2);

/// A start takes so little time that one in each round would mostly measure noise.
const STARTS_PER_ROUND: u16 = 5;

/// How publishing is measured.
struct Pace {
    /// Events a second.
    rate: usize,
    /// Long enough to seal the first segment.
    warm_up: Duration,
    duration: Duration,
}

const PACE: Pace = Pace {
    rate: 10_000,
    warm_up: Duration::from_secs(6),
    duration: Duration::from_secs(15),
};
const QUICK_PACE: Pace = Pace {
    rate: 3_000,
    warm_up: Duration::ZERO,
    duration: Duration::from_millis(500),
};

pub struct Measurements<'a> {
    pub tiers: Tiers<'a>,
    pub options: &'a QuestionOptions,
    /// How often the longer archive has the events.
    pub times: u16,
    pub findings: Findings,
}

impl Measurements<'_> {
    pub fn size(&mut self) -> Result<()> {
        let mut agent = self.tiers.start(Tier::Compressed)?;
        let events = agent.count_events()? as f64;
        agent.server.stop()?;
        let plain = agent.contents.history_bytes as f64 / events;
        drop(agent);
        self.findings.add(
            "an event, plain, without the search index",
            format!("{plain:.0} bytes"),
        );

        let data = self.tiers.folder(Tier::Compressed).join("data");
        let segments = folder_bytes(&data.join("history"))? / events;
        let index = folder_bytes(&data.join("index"))? / events;
        let bytes = segments + index;
        let found = format!("{bytes:.0} bytes, {index:.0} of them the search index");
        self.findings
            .judge("an event, compressed", found, bytes, EVENT_BYTES, "bytes");

        let mut agent = self.tiers.start(Tier::Archived(1))?;
        let bytes = ArchiveStatus::fetch(agent.address)?.bytes as f64 / events;
        self.findings.judge(
            "an event, archived",
            format!("{bytes:.0} bytes"),
            bytes,
            EVENT_BYTES,
            "bytes",
        );
        agent.server.stop()
    }

    pub fn replay(&mut self) -> Result<()> {
        let tiers = [Tier::Plain, Tier::Compressed, Tier::Archived(1)];
        let [plain, compressed, archived] = in_turns(self.options.run.rounds(), tiers, |tier| {
            let mut agent = self.tiers.start(tier)?;
            let frames = agent.contents.newest_index;
            // This fills the page cache. The cache of the archive stays empty.
            if !matches!(tier, Tier::Archived(_)) {
                replay(agent.address, frames)?;
            }
            let cpu_before = agent.server.cpu_time()?;
            let seconds = replay(agent.address, frames)?.as_secs_f64();
            let cpu = agent.server.cpu_time()? - cpu_before;
            agent.server.stop()?;
            Ok([
                frames as f64 / seconds,
                cpu.as_secs_f64() * 1e6 / frames as f64,
            ])
        })?;
        let text =
            |[rate, cpu]: [f64; 2]| format!("{cpu:.2} µs of CPU a frame, {} frames/s", count(rate));
        self.findings.add("replay, plain", text(plain));
        for (label, figures, goal) in [
            ("replay, compressed", compressed, COMPRESSED_REPLAY),
            ("replay, archived", archived, ARCHIVED_REPLAY),
        ] {
            self.findings
                .compare(label, text(figures), figures[0] / plain[0], goal);
        }
        Ok(())
    }

    /// Fails if the answers differ from those of ClickHouse.
    pub fn questions(&mut self) -> Result<()> {
        let effort = self.options.effort();
        let mut agent = self.tiers.start(Tier::Compressed)?;
        let mut questions = self.options.questions(&agent);
        questions.retain(|question| !question.is_expensive);
        let answers = questions
            .iter()
            .map(|question| agent.measure(question, effort));
        let answers = answers.collect::<Result<Vec<_>>>()?;
        if self.options.alone {
            agent.server.stop()?;
            for (question, answer) in questions.iter().zip(&answers) {
                self.findings.add(
                    &question.name,
                    format!("{} CPU ms", count(answer.median_ms())),
                );
            }
            return Ok(());
        }

        let peers = Peers::find(self.options.python_path.as_ref())?;
        let plain = self.tiers.folder(Tier::Plain);
        let folder = plain.join("peers");
        peers.load(&folder, &plain.join("data/history"), &agent)?;
        agent.server.stop()?;
        let queries = questions
            .iter()
            .map(|question| &*question.queries[Engine::ClickHouse as usize]);
        let others = peers.ask(
            Engine::ClickHouse,
            &folder,
            &queries.collect::<Vec<_>>(),
            effort,
        )?;
        for ((question, answer), other) in
            questions.iter().zip(&answers).zip(others.iter().flatten())
        {
            if let Some(difference) = answer.difference(other) {
                bail!(
                    "{}: tidings and ClickHouse disagree: {difference}",
                    question.name
                );
            }
            let (own, other) = (answer.median_ms(), other.median_ms());
            let found = format!("{} CPU ms, ClickHouse {}", count(own), count(other));
            self.findings
                .compare(&question.name, found, own / other, QUESTION_TIME);
        }
        Ok(())
    }

    pub fn publishing(&mut self) -> Result<()> {
        let pace = if self.options.run.quick {
            QUICK_PACE
        } else {
            PACE
        };
        let load = SteadyLoad::new(self.tiers.events, pace.rate)?;
        let [alone, beside] = in_turns(self.options.run.rounds(), [false, true], |has_tiers| {
            self.publish(&load, &pace, has_tiers)
        })?;
        let text = |[p50, p99, ..]: [f64; 4]| format!("p50 {p50:.2} ms, p99 {p99:.2} ms");
        self.findings.add(
            &format!("publishing {} events/s", count(pace.rate as f64)),
            text(alone),
        );
        let label = "the same while compressing and uploading";
        self.findings
            .compare(label, text(beside), beside[1] / alone[1], PUBLISHING_DELAY);
        let [.., archived, waiting] = beside;
        self.findings.add(
            "segments at its end",
            format!("{archived} archived, {waiting} waiting"),
        );
        Ok(())
    }

    /// Publishes to a new agent. Returns the p50 and the p99, and the segments that are archived and that wait.
    fn publish(&self, load: &SteadyLoad, pace: &Pace, has_tiers: bool) -> Result<[f64; 4]> {
        const PREFIX: &str = "publishing";
        let Tiers {
            launcher, storage, ..
        } = self.tiers;
        let settings = match has_tiers {
            true => [COMPRESSED, REPEATS, &storage.settings(PREFIX)].concat(),
            false => [PLAIN, REPEATS].concat(),
        };
        if !launcher.is_quick {
            // Otherwise the files of earlier measurements would delay the agent's flushes.
            rustix::fs::sync();
        }
        let (server, address) = launcher.launch(&launcher.scratch.join("data"), &settings)?;
        let begin = Instant::now() + pace.warm_up;
        let (delays, [archived, waiting]) = load.run(address, || {
            std::thread::sleep(pace.warm_up + pace.duration);
            match has_tiers {
                true => await_both_tiers(address),
                false => Ok([0.0; 2]),
            }
        })?;
        drop(server);
        storage.delete(PREFIX)?;
        let percentile =
            |percent| percentile_ms(delays.iter().filter(|(due, _)| *due >= begin), percent);
        Ok([percentile(50)?, percentile(99)?, archived, waiting])
    }

    /// Fails if the longer archive gives fewer rows than it has.
    pub fn lookups(&mut self) -> Result<()> {
        let mut agent = self.tiers.start(Tier::Compressed)?;
        let mut lookups = Vec::new();
        for question in self.options.questions(&agent) {
            if question.is_lookup {
                let rows = agent.frames()?.ask(&question.request)?;
                question.check(&rows)?;
                let rows = (rows.len() * usize::from(self.times)).min(question.request.rows_max());
                lookups.push((question, rows));
            }
        }
        agent.server.stop()?;
        drop(agent);

        for (question, expected) in lookups {
            let mut agent = self.tiers.start(Tier::Archived(self.times))?;
            let (frames, before) = (agent.frames()?, ArchiveStatus::fetch(agent.address)?);
            let started = Instant::now();
            let rows = frames
                .ask(&question.request)
                .with_context(|| question.name.clone())?
                .len();
            let ms = started.elapsed().as_secs_f64() * 1e3;
            let after = ArchiveStatus::fetch(agent.address)?;
            agent.server.stop()?;
            ensure!(
                rows == expected,
                "{}: {rows} rows instead of {expected}",
                question.name
            );
            let percent =
                100.0 * (after.read_bytes - before.read_bytes) as f64 / after.bytes as f64;
            let found = format!(
                "{percent:.2} % of {} MB, in {} requests and {ms:.0} ms",
                after.bytes / 1_000_000,
                after.requests - before.requests
            );
            let label = format!(
                "{}, in {} archived frames",
                question.name,
                count(agent.contents.newest_index as f64)
            );
            self.findings
                .judge(&label, found, percent, LOOKUP_PERCENT, "%");
        }
        Ok(())
    }

    pub fn start(&mut self) -> Result<()> {
        let run = &self.options.run;
        let starts = if run.quick {
            1
        } else {
            run.rounds() * STARTS_PER_ROUND
        };
        let tiers = [Tier::Archived(1), Tier::Archived(self.times)];
        let [short, long] = in_turns(starts, tiers, |tier| {
            let contents = self.tiers.prepare(tier)?;
            let started = Instant::now();
            let mut agent = self.tiers.launch(tier, contents)?;
            let ms = started.elapsed().as_secs_f64() * 1e3;
            await_idle(&agent.server)?;
            let mebibytes = agent.server.peak_bytes()? as f64 / f64::from(1 << 20);
            let status = ArchiveStatus::fetch(agent.address)?;
            agent.server.stop()?;
            Ok([ms, mebibytes, status.segments as f64])
        })?;
        for (at, name, unit) in [(0, "start", "ms"), (1, "memory", "MiB")] {
            let label = |figures: [f64; 3]| format!("{name} with {} archived segments", figures[2]);
            let text = |figures: [f64; 3]| format!("{:.0} {unit}", figures[at]);
            self.findings.add(&label(short), text(short));
            self.findings
                .compare(&label(long), text(long), long[at] / short[at], GROWTH);
        }
        Ok(())
    }
}

/// Measures each variant once in each round, so that a change of the machine's speed affects all alike. Returns the
/// medians of the figures of each variant.
fn in_turns<V: Copy, const VARIANTS: usize, const FIGURES: usize>(
    rounds: u16,
    variants: [V; VARIANTS],
    measure: impl Fn(V) -> Result<[f64; FIGURES]>,
) -> Result<[[f64; FIGURES]; VARIANTS]> {
    let mut results = variants.map(|_| Vec::new());
    for _ in 0..rounds {
        for (variant, results) in variants.iter().zip(&mut results) {
            results.push(measure(*variant)?);
        }
    }
    Ok(results.map(|rounds| {
        std::array::from_fn(|at| {
            median(rounds.iter().map(|figures| figures[at])).unwrap_or(f64::NAN)
        })
    }))
}

/// Waits until the agent has compressed a segment and archived one: otherwise a measurement would show the cost of
/// neither. Returns the segments that are archived, and those that wait.
fn await_both_tiers(address: SocketAddr) -> Result<[f64; 2]> {
    await_progress("the work beside publishing", || {
        let compressed = Metrics::fetch(address)?.get("tidings_history_compressed_segments")?;
        let status = ArchiveStatus::fetch(address)?;
        Ok(match (compressed > 0.0, status.segments > 0) {
            (true, true) => {
                ControlFlow::Break([status.segments as f64, status.backlog_segments as f64])
            }
            (false, _) => ControlFlow::Continue("no segment is compressed".to_owned()),
            (_, false) => ControlFlow::Continue(status.progress()),
        })
    })
}

/// The size of the files in a folder.
fn folder_bytes(folder: &Path) -> Result<f64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))? {
        bytes += entry?.metadata()?.len();
    }
    Ok(bytes as f64)
}
