//! Selects from the events the keys and values that the questions ask for.

use std::collections::{BTreeSet, HashMap};

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Only the first events are surveyed, so that a longer history gets questions of the same kind.
const EVENTS_MAX: usize = 1_000_000;
/// Events that "newest 100 of a rare key" asks for.
pub const NEWEST: usize = 100;
/// Events of the allocation that is asked for.
const ALLOCATION_EVENTS: usize = 4;
/// About this many of the surveyed events match a filter.
const FILTER_MATCHES: usize = 6;

/// What the questions ask for.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Subjects {
    /// The rarest key with [`NEWEST`] events, or else the most frequent one.
    pub rare_key: String,
    pub busiest_key: String,
    pub allocation: String,
    /// A job with a few failed allocations.
    pub failing_job: String,
    /// Only a few allocations were placed within this time.
    pub allocation_time_max: u64,
    /// The latest `Time`, in seconds since 1970.
    pub last_second: i64,
}

#[derive(Default)]
pub struct Survey {
    events: usize,
    events_by_key: HashMap<String, usize>,
    allocations: BTreeSet<String>,
    failures_by_job: HashMap<String, usize>,
    /// The shortest ones, ascending.
    allocation_times: Vec<u64>,
    last_second: i64,
}

/// An event, or a transaction with `Events`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Line {
    events: Vec<Line>,
    key: String,
    filter_keys: Option<Vec<String>>,
    time: String,
    payload: Option<Payload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Payload {
    allocation: Option<Allocation>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Allocation {
    #[serde(rename = "JobID")]
    job: String,
    client_status: String,
    metrics: Option<Metrics>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Metrics {
    allocation_time: u64,
}

impl Survey {
    /// Notes the events of a line. Lines of other shapes are published too, but no question is about them.
    pub fn add(&mut self, line: &str) {
        if self.events < EVENTS_MAX
            && let Ok(line) = serde_json::from_str(line)
        {
            self.add_line(line);
        }
    }

    fn add_line(&mut self, line: Line) {
        if !line.events.is_empty() {
            return line
                .events
                .into_iter()
                .for_each(|event| self.add_line(event));
        }
        self.events += 1;
        // The server gives an event without a time the present one.
        let time = line.time.parse().unwrap_or_else(|_| Timestamp::now());
        self.last_second = self.last_second.max(time.as_second());
        if let Some(allocation) = line.payload.and_then(|payload| payload.allocation) {
            self.allocations.insert(line.key.clone());
            if allocation.client_status == "failed" {
                *self.failures_by_job.entry(allocation.job).or_default() += 1;
            }
            self.allocation_times
                .extend(allocation.metrics.map(|metrics| metrics.allocation_time));
            self.allocation_times.sort_unstable();
            self.allocation_times.truncate(FILTER_MATCHES);
        }
        let mut keys = line.filter_keys.unwrap_or_default();
        if !line.key.is_empty() && !keys.contains(&line.key) {
            keys.push(line.key);
        }
        for key in keys {
            *self.events_by_key.entry(key).or_default() += 1;
        }
    }

    pub fn subjects(&self) -> Result<Subjects> {
        self.select().context(
            "the questions need events of Nomad's allocations, with Metrics, and some that failed: use more events, or another file",
        )
    }

    fn select(&self) -> Option<Subjects> {
        let keys = self.events_by_key.iter();
        let (rare_key, _) =
            keys.min_by_key(|(key, count)| (**count < NEWEST, count.abs_diff(NEWEST), *key))?;
        let (busiest_key, _) = self
            .events_by_key
            .iter()
            .max_by_key(|(key, count)| (**count, *key))?;
        let events = |key: &String| self.events_by_key.get(key).copied().unwrap_or_default();
        let allocations = self.allocations.iter();
        let allocation = allocations.min_by_key(|key| events(key).abs_diff(ALLOCATION_EVENTS))?;
        let jobs = self.failures_by_job.iter();
        let (job, _) = jobs.min_by_key(|(job, count)| (count.abs_diff(FILTER_MATCHES), *job))?;
        Some(Subjects {
            rare_key: rare_key.clone(),
            busiest_key: busiest_key.clone(),
            last_second: self.last_second,
            allocation: allocation.clone(),
            failing_job: job.clone(),
            allocation_time_max: *self.allocation_times.last()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_are_selected_from_events_and_transactions() {
        let mut survey = Survey::default();
        for (key, events) in [("too-rare", 99), ("rare", 105), ("busy", 300)] {
            (0..events).for_each(|_| {
                survey.add(&format!(
                    r#"{{"Key":"{key}","Time":"1970-01-01T00:00:07Z","Payload":{{}}}}"#
                ))
            });
        }
        assert!(survey.subjects().is_err());
        for (key, job, events) in [("a", "once", 1), ("b", "often", 4), ("c", "often", 3)] {
            let event = format!(
                r#"{{"Key":"{key}","Time":"1970-01-01T00:01:00Z","Payload":{{"Allocation":{{"JobID":"{job}","ClientStatus":"failed","Metrics":{{"AllocationTime":{events}}}}}}}}}"#
            );
            survey.add(&format!(
                r#"{{"Events":[{}]}}"#,
                vec![event; events].join(",")
            ));
        }
        let expected = Subjects {
            rare_key: "rare".to_owned(),
            busiest_key: "busy".to_owned(),
            last_second: 60,
            allocation: "b".to_owned(),
            failing_job: "often".to_owned(),
            allocation_time_max: 4,
        };
        assert_eq!(survey.subjects().unwrap(), expected);
    }
}
