//! Asks tidings a question, and follows its responses to the end.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::questions::Request;
use crate::agent::get_text_within;

/// The most frames that a page can have.
const PAGE_FRAMES_MAX: usize = 1_000;
/// Longer than the server works on one request.
const RESPONSE_LIMIT: Duration = Duration::from_secs(120);

/// A response of `/v1/history` or `/v1/history/count`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    from: u64,
    to: u64,
    more: bool,
    #[serde(default)]
    frames: Vec<Frame>,
    #[serde(default)]
    groups: Vec<Group>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Frame {
    index: u64,
    events: Vec<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Group {
    values: Vec<Value>,
    count: u64,
    steps: Option<Vec<Step>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Step {
    time: String,
    count: u64,
}

/// The frames that questions are about.
#[derive(Clone, Copy)]
pub struct Frames {
    pub address: SocketAddr,
    /// The index after the last one, if the agent has later frames.
    pub end: Option<u64>,
}

impl Frames {
    /// Returns the rows of the answer.
    pub fn ask(self, request: &Request) -> Result<Vec<String>> {
        match request {
            Request::Events(parameters, limit) => self.events(parameters, *limit),
            Request::Count(parameters) => self.count(parameters),
        }
    }

    fn events(self, parameters: &str, limit: usize) -> Result<Vec<String>> {
        let (mut rows, mut before) = (Vec::new(), self.end);
        loop {
            let frames = (limit - rows.len()).min(PAGE_FRAMES_MAX);
            let page = self.get(&format!("/v1/history?{parameters}&limit={frames}"), before)?;
            for frame in page.frames.iter().rev() {
                rows.extend(frame.events.iter().map(|_| frame.index.to_string()));
            }
            rows.truncate(limit);
            if !page.more || rows.len() == limit {
                return Ok(rows);
            }
            ensure!(before != Some(page.from), "a page has searched no frame");
            before = Some(page.from);
        }
    }

    fn count(self, parameters: &str) -> Result<Vec<String>> {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        let mut after = String::new();
        loop {
            let part = self.get(&format!("/v1/history/count?{parameters}{after}"), self.end)?;
            for group in part.groups {
                // An absent value is empty, as in ClickHouse.
                let values = group
                    .values
                    .iter()
                    .map(|value| value.as_str().unwrap_or_default());
                let values = values.collect::<Vec<_>>().join(" ");
                let Some(steps) = group.steps else {
                    *counts.entry(values).or_default() += group.count;
                    continue;
                };
                for step in steps {
                    let hour = step.time.parse::<Timestamp>()?.as_second() / 3_600;
                    *counts.entry(format!("{values} {hour}")).or_default() += step.count;
                }
            }
            if !part.more {
                let rows = counts
                    .iter()
                    .map(|(group, count)| format!("{group} {count}"));
                return Ok(rows.collect());
            }
            ensure!(part.to >= part.from, "a count has searched no frame");
            after = format!("&after={}", part.to);
        }
    }

    fn get(self, target: &str, before: Option<u64>) -> Result<Response> {
        let before = before
            .map(|index| format!("&before={index}"))
            .unwrap_or_default();
        let target = format!("{target}&namespace=*{before}");
        Ok(serde_json::from_str(&get_text_within(
            self.address,
            &target,
            RESPONSE_LIMIT,
        )?)?)
    }
}
