//! Asks the questions of the web page and of `tidings explain`, one after the other.
//!
//! The requests are those of `web/src`; the comment of each question names the files.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::load::RARE_WORD;
use super::published::{Claim, Content};
use crate::agent::get_text_within;
use crate::history::settling::STALL_LIMIT;

/// The pause before each question.
const PAUSE: Duration = Duration::from_millis(100);
/// All namespaces during the last ten minutes.
const SCOPE: &str = "namespace=*&since=10m";
/// The frames of one page of the list.
const PAGE_FRAMES: usize = 200;
/// The topics of the objects that a user opens to see the other instances of a failed one.
const WORKLOAD_TOPICS: [&str; 2] = ["Job", "KubeDeployment"];

/// Sends the requests of a question, and checks the responses.
type Question = fn(&mut Visitor) -> Result<Outcome>;

#[rustfmt::skip]
const QUESTIONS: [(&str, Question); 11] = [
    ("first screen", Visitor::first_screen),
    ("timeline", Visitor::timeline),
    ("chart", Visitor::chart),
    ("alerts in the chart", Visitor::alerts),
    ("facets", Visitor::facets),
    ("search for a rare word", Visitor::search),
    ("chart and facets of that search", Visitor::count_search),
    ("list of errors", Visitor::errors),
    ("explain the newest error", Visitor::explain),
    ("view of its object", |it| it.object(it.object.clone())),
    ("view of its workload", |it| it.object(it.workload.clone())),
];

/// How a question has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Answered,
    /// The answer says that it has reached a limit on the events or spans of lanes.
    Cut,
    /// There is nothing to ask about.
    Skipped,
}

/// The answers to one question.
pub struct Timings {
    pub question: &'static str,
    /// In the order of the storm.
    pub times: Vec<Duration>,
    /// Answers whose lanes have reached a limit.
    pub cut: usize,
}

/// The result of all questions.
pub struct Visits {
    pub timings: Vec<Timings>,
    /// What only the record of the published events can confirm.
    pub claims: Vec<Claim>,
    /// The questions that got an error, or a wrong or incomplete answer.
    pub failures: Vec<anyhow::Error>,
}

/// A user, and what earlier answers have shown.
pub struct Visitor {
    address: SocketAddr,
    /// The newest error, or else the newest event.
    event: Value,
    /// The objects of that event; null if it has none.
    object: Value,
    workload: Value,
    claims: Vec<Claim>,
}

impl Visitor {
    pub fn new(address: SocketAddr) -> Visitor {
        Visitor {
            address,
            event: Value::Null,
            object: Value::Null,
            workload: Value::Null,
            claims: Vec::new(),
        }
    }

    /// Repeats all questions until the time is over.
    pub fn visit(mut self, time: &Range<Instant>) -> Visits {
        let mut timings = Vec::from(QUESTIONS.map(|(question, _)| Timings {
            question,
            times: Vec::new(),
            cut: 0,
        }));
        let mut failures = Vec::new();
        while Instant::now() < time.end {
            for ((name, ask), timings) in QUESTIONS.iter().zip(&mut timings) {
                std::thread::sleep(PAUSE);
                let began = Instant::now();
                let outcome = ask(&mut self).unwrap_or_else(|error| {
                    failures.push(error.context(*name));
                    Outcome::Answered
                });
                if outcome != Outcome::Skipped {
                    timings.times.push(began.elapsed());
                    timings.cut += usize::from(outcome == Outcome::Cut);
                }
            }
        }
        let claims = self.claims;
        Visits {
            timings,
            claims,
            failures,
        }
    }

    /// `incidents/overview.tsx` and `latest-changes.tsx`.
    fn first_screen(&mut self) -> Result<Outcome> {
        self.get("/v1/incidents?status=all&limit=100")?;
        let (_, changes) =
            self.newest("namespace=*&include=change%3Dtrue&since=7d&timeout=1s", 10)?;
        let is_change = |event: &Value| event["Summary"]["Change"] == true;
        ensure!(changes.iter().all(is_change), "an event is no change");
        self.newest(
            "namespace=*&exclude=topic%3DMember&exclude=topic%3DAudit&timeout=1s",
            1,
        )?;
        Ok(Outcome::Answered)
    }

    /// `list/feed.ts`.
    fn timeline(&mut self) -> Result<Outcome> {
        let (newest, events) = self.newest(SCOPE, PAGE_FRAMES)?;
        let expected = (1..=newest).rev().take(PAGE_FRAMES);
        ensure!(
            indexes_of(&events).into_iter().eq(expected),
            "these are not the newest frames"
        );
        self.event = events.into_iter().next().unwrap_or_default();
        Ok(Outcome::Answered)
    }

    /// `chart/series.ts`.
    fn chart(&mut self) -> Result<Outcome> {
        let (newest, total) = self.histogram("")?;
        self.claim(newest, Content::Total(total));
        self.histogram("&include=change%3Dtrue")?;
        Ok(Outcome::Answered)
    }

    /// `chart/alerts.tsx`.
    fn alerts(&mut self) -> Result<Outcome> {
        let lanes = self.get(&format!("/v1/history/spans?{SCOPE}&topic=Alert&limit=500"))?;
        Ok(outcome_of(&lanes))
    }

    /// `facets/facets.tsx`.
    fn facets(&mut self) -> Result<Outcome> {
        let (newest, facets) = self.all_facets("")?;
        for facet in &facets {
            self.claim(newest, Content::Total(number(facet, "Total")?));
        }
        let count_of = |it: &Value| Ok((text(it, "Value").to_owned(), number(it, "Count")?));
        let topics: Result<_> = list(&facets[1], "Values").iter().map(count_of).collect();
        self.claim(newest, Content::Topics(topics?));
        Ok(Outcome::Answered)
    }

    /// `list/feed.ts`, with the filter of `query/filter.ts`.
    fn search(&mut self) -> Result<Outcome> {
        let (newest, events) = self.newest(&format!("{SCOPE}{}", rare_filter()), PAGE_FRAMES)?;
        let indexes = indexes_of(&events).into_iter().rev().collect();
        self.claim(newest, Content::RareIndexes(indexes));
        Ok(Outcome::Answered)
    }

    fn count_search(&mut self) -> Result<Outcome> {
        let (newest, total) = self.histogram(&rare_filter())?;
        self.claim(newest, Content::RareTotal(total));
        let (newest, facets) = self.all_facets(&rare_filter())?;
        self.claim(newest, Content::RareTotal(number(&facets[0], "Total")?));
        Ok(Outcome::Answered)
    }

    /// The list after a click on the facet of errors.
    fn errors(&mut self) -> Result<Outcome> {
        let (_, errors) = self.newest(&format!("{SCOPE}&include=severity%3Derror"), PAGE_FRAMES)?;
        let is_error = |event: &Value| event["Summary"]["Severity"] == "error";
        ensure!(errors.iter().all(is_error), "an event is no error");
        let is_published = |event: &Value| !text(event, "Topic").starts_with("Incident");
        if let Some(error) = errors.into_iter().find(is_published) {
            self.event = error;
        }
        Ok(Outcome::Answered)
    }

    /// `tidings explain INDEX --window 10m`. The page asks the same in `event/explanation.tsx` and `changes-before.tsx`.
    fn explain(&mut self) -> Result<Outcome> {
        if self.event.is_null() {
            return Ok(Outcome::Skipped);
        }
        let index = number(&self.event, "Index")?;
        let context = self.get(&format!("/v1/history/event?index={index}"))?;
        ensure!(context["Event"]["Index"] == index, "this is another event");
        self.causes(&format!("index={index}&window=10m"))?;
        let objects = list(&context, "Objects");
        let is_workload = |it: &&Value| WORKLOAD_TOPICS.contains(&text(it, "Topic"));
        self.object = objects.first().cloned().unwrap_or_default();
        self.workload = objects
            .iter()
            .find(is_workload)
            .cloned()
            .unwrap_or_default();
        Ok(Outcome::Answered)
    }

    /// `object/object.tsx` and `trouble.tsx`.
    fn object(&self, object: Value) -> Result<Outcome> {
        if object.is_null() {
            return Ok(Outcome::Skipped);
        }
        let [topic, key, namespace] = ["Topic", "Key", "Namespace"]
            .map(|it| utf8_percent_encode(text(&object, it), NON_ALPHANUMERIC));
        let name = format!("topic={topic}:{key}&namespace={namespace}");
        let history = self.get(&format!("/v1/history/object?{name}&since=10m"))?;
        ensure!(
            history["Object"]["Key"] == object["Key"],
            "this is another object"
        );
        ensure!(
            !list(&history, "Versions").is_empty(),
            "{name} has no version"
        );
        let mut spans = list(&history, "Lanes")
            .iter()
            .flat_map(|it| list(it, "Spans"));
        if spans.any(|it| matches!(text(it, "Tone"), "error" | "warning")) {
            self.causes(&format!("{name}&only=causes"))?;
        }
        Ok(outcome_of(&history))
    }

    /// The newest index, and the events of the newest `frames_max` matching frames, newest first. The server may end a
    /// page early.
    fn newest(&self, parameters: &str, frames_max: usize) -> Result<(u64, Vec<Value>)> {
        let path = format!("/v1/history?{parameters}&summary=true");
        let mut page = self.get(&format!("{path}&limit={frames_max}"))?;
        let (newest, mut events, mut left) = (number(&page, "Newest")?, Vec::new(), frames_max);
        loop {
            let frames = list(&page, "Frames");
            events.extend(
                frames
                    .iter()
                    .flat_map(|it| list(it, "Events"))
                    .rev()
                    .cloned(),
            );
            left -= frames.len();
            if left == 0 || page["More"] == false {
                return Ok((newest, events));
            }
            page = self.get(&format!("{path}&limit={left}&before={}", page["From"]))?;
        }
    }

    /// The newest index, and the sum of all steps.
    fn histogram(&self, filter: &str) -> Result<(u64, u64)> {
        let count = self.get(&format!(
            "/v1/history/count?{SCOPE}{filter}&by=severity&step=10s"
        ))?;
        ensure!(count["More"] == false, "the count is incomplete");
        let steps = list(&count, "Groups")
            .iter()
            .flat_map(|it| list(it, "Steps"));
        let total: Result<u64> = steps.map(|it| number(it, "Count")).sum();
        Ok((number(&count, "Newest")?, total?))
    }

    /// The newest index, and the five facets.
    fn all_facets(&self, filter: &str) -> Result<(u64, Vec<Value>)> {
        let by = "by=severity,topic,type,namespace,node&top=200";
        let answer = self.get(&format!("/v1/history/facets?{SCOPE}{filter}&{by}"))?;
        let facets = list(&answer, "Facets");
        let exact = facets.iter().filter(|it| it["Exact"] == true);
        ensure!(exact.count() == 5, "a facet is incomplete");
        Ok((number(&answer, "Newest")?, facets.to_vec()))
    }

    fn causes(&self, parameters: &str) -> Result<()> {
        let answer = self.get(&format!("/v1/history/changes?{parameters}"))?;
        let is_unfinished = |spot: &Value| {
            let message = text(spot, "Message");
            message.contains("did not finish") || message.contains("time was over")
        };
        ensure!(
            answer["More"] == false
                && answer["Causes"].is_array()
                && !list(&answer, "BlindSpots").iter().any(is_unfinished),
            "the search for causes and changes is incomplete: {}",
            answer["BlindSpots"]
        );
        Ok(())
    }

    fn claim(&mut self, newest: u64, content: Content) {
        self.claims.push(Claim { newest, content });
    }

    fn get(&self, path: &str) -> Result<Value> {
        let answer = get_text_within(self.address, path, STALL_LIMIT)?;
        Ok(serde_json::from_str(&answer)?)
    }
}

fn rare_filter() -> String {
    format!("&filter=search(%22{RARE_WORD}%22)")
}

fn outcome_of(lanes: &Value) -> Outcome {
    match lanes["More"] == true {
        true => Outcome::Cut,
        false => Outcome::Answered,
    }
}

/// The frames of these events.
fn indexes_of(events: &[Value]) -> Vec<u64> {
    let mut indexes: Vec<_> = events
        .iter()
        .filter_map(|it| it["Index"].as_u64())
        .collect();
    indexes.dedup();
    indexes
}

fn number(object: &Value, field: &str) -> Result<u64> {
    (object[field].as_u64()).with_context(|| format!("the answer has no number {field}"))
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

fn list<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}
