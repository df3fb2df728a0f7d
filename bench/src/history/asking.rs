//! Asks tidings a question, and follows its responses to the end.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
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

/// A response of `/v1/history/facets`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Facets {
    facets: Vec<Facet>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Facet {
    exact: bool,
    values: Vec<FacetValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct FacetValue {
    value: Value,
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
            Request::Count(parameters) => self.count(parameters, usize::MAX),
            Request::Largest(parameters, limit) => {
                self.count(&format!("{parameters}&top={limit}"), *limit)
            }
            Request::Facets(parameters) => self.facets(parameters),
        }
    }

    fn events(self, parameters: &str, limit: usize) -> Result<Vec<String>> {
        let (mut rows, mut before) = (Vec::new(), self.end);
        loop {
            let frames = (limit - rows.len()).min(PAGE_FRAMES_MAX);
            let page: Response =
                self.get(&format!("/v1/history?{parameters}&limit={frames}"), before)?;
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

    fn count(self, parameters: &str, limit: usize) -> Result<Vec<String>> {
        let mut counts: BTreeMap<Vec<String>, u64> = BTreeMap::new();
        let mut after = String::new();
        loop {
            let part: Response =
                self.get(&format!("/v1/history/count?{parameters}{after}"), self.end)?;
            for group in part.groups {
                let values: Vec<_> = group.values.iter().map(text_of).collect();
                let Some(steps) = group.steps else {
                    *counts.entry(values).or_default() += group.count;
                    continue;
                };
                for step in steps {
                    let second = step.time.parse::<Timestamp>()?.as_second().to_string();
                    *counts.entry([&values[..], &[second]].concat()).or_default() += step.count;
                }
            }
            if !part.more {
                let mut counts: Vec<_> = counts.into_iter().collect();
                counts.sort_by_key(|(_, count)| Reverse(*count));
                let row = |(values, count): (_, u64)| {
                    [values, vec![count.to_string()]].concat().join(" ")
                };
                return Ok(counts.into_iter().take(limit).map(row).collect());
            }
            ensure!(part.to >= part.from, "a count has searched no frame");
            after = format!("&after={}", part.to);
        }
    }

    fn facets(self, parameters: &str) -> Result<Vec<String>> {
        let Facets { facets } = self.get(&format!("/v1/history/facets?{parameters}"), self.end)?;
        ensure!(
            facets.iter().all(|facet| facet.exact),
            "a facet is incomplete"
        );
        let values = facets.iter().flat_map(|facet| &facet.values);
        Ok(values
            .map(|it| format!("{} {}", text_of(&it.value), it.count))
            .collect())
    }

    fn get<T: DeserializeOwned>(self, target: &str, before: Option<u64>) -> Result<T> {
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

/// A value of a group as ClickHouse prints it. An absent one is empty.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
