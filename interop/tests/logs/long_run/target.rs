//! The target of the logs, which has Loki's API, and the lines that it has accepted.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::endpoint::Endpoint;
use super::printer::{self, PRINTER_JOB};
use super::workload::SHORT_JOB_LINES;

pub struct Target {
    pub endpoint: Endpoint,
    /// For each job, the time of each line by its number.
    jobs: BTreeMap<String, BTreeMap<u64, u128>>,
    /// Why the first invalid line was invalid.
    error: Option<String>,
}

impl Target {
    pub fn start() -> Result<Target> {
        Ok(Target {
            endpoint: Endpoint::start()?,
            jobs: BTreeMap::new(),
            error: None,
        })
    }

    fn receive(&mut self) {
        for request in self.endpoint.take_requests() {
            for stream in request.body["streams"].as_array().into_iter().flatten() {
                if let Err(error) = self.add_stream(stream) {
                    let labels = &stream["stream"];
                    self.error.get_or_insert(format!("{labels}: {error:#}"));
                }
            }
        }
    }

    fn add_stream(&mut self, stream: &Value) -> Result<()> {
        let job = stream["stream"]["job_name"].as_str().context("no job")?;
        let times = self.jobs.entry(job.to_owned()).or_default();
        for value in stream["values"].as_array().context("no lines")? {
            let time: u128 = value[0].as_str().context("no time")?.parse()?;
            let text = value[1].as_str().context("no text")?;
            let number = text.trim_end_matches('x').parse();
            let number: u64 = number.with_context(|| format!("no task printed {text:?}"))?;
            ensure!(
                job != PRINTER_JOB || text == printer::line(number),
                "line {number} has changed: {text:?}"
            );
            // Loki drops a copy only if it has the same time.
            let first = *times.entry(number).or_insert(time);
            ensure!(
                first == time,
                "line {number} arrived with the times {first} and {time}"
            );
        }
        Ok(())
    }

    /// The printer's lines in this range that have not arrived.
    pub fn missing(&mut self, lines: Range<u64>) -> Vec<u64> {
        self.receive();
        let times = self.jobs.entry(PRINTER_JOB.to_owned()).or_default();
        lines.filter(|it| !times.contains_key(it)).collect()
    }

    /// Checks that all of these lines of the printer have arrived.
    pub fn check_arrived(&mut self, lines: Range<u64>) -> Result<()> {
        let missing = self.missing(lines.clone());
        ensure!(
            missing.is_empty(),
            "{} of the lines {lines:?} have not arrived, from {:?} to {:?}",
            missing.len(),
            missing.first(),
            missing.last()
        );
        Ok(())
    }

    /// Checks that all lines of these short jobs have arrived.
    pub fn check_short_jobs(&mut self, jobs: &[String]) -> Result<()> {
        self.receive();
        for job in jobs {
            let count = self.jobs.get(job).map_or(0, BTreeMap::len);
            ensure!(
                count == SHORT_JOB_LINES,
                "{count} of {SHORT_JOB_LINES} lines of {job} have arrived"
            );
        }
        Ok(())
    }

    /// Checks that all lines are unchanged, and that their times have the order in which they were printed.
    pub fn check_contents(&mut self) -> Result<()> {
        self.receive();
        ensure!(self.error.is_none(), "{:?}", self.error);
        for (job, times) in &self.jobs {
            for (one, next) in times.iter().zip(times.iter().skip(1)) {
                ensure!(one.1 < next.1, "{job}: line {next:?} is not after {one:?}");
            }
        }
        Ok(())
    }
}
