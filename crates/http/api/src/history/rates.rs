use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, PoisonError};
use std::time::SystemTime;

use axum::extract::RawQuery;
use axum::response::Response;
use serde_json::{Map, Value, json};
use tidings_event::{DigestFilter, EventView, Filter, FrameView, Index, Timestamp};
use tidings_go_format::GoDuration;
use tidings_timeline::{HistoryError, HistoryReader};

use super::event_times::Block;
use super::position::first_at;
use super::ranges::read_ranges;
use crate::app::ServerApp;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::filter_parameters::parse_filter;
use crate::freshness::check_has_history;
use crate::query_parameters::QueryParameters;
use crate::response::{json_response, set_no_store, set_timeline_header};
use crate::time_parameters::parse_time;

/// Steps per request.
const STEPS_MAX: i64 = 240;
/// Default length of a step.
const STEP_MICROS: i64 = 60_000_000;
/// Bytes to read per step, about a thousand events. A longer step is sampled.
const STEP_BYTES: usize = 256 << 10;
/// The same for a search for words, which skips most lines.
const FAST_STEP_BYTES: usize = 1 << 20;
/// Number of a step's samples.
const SAMPLES: u64 = 8;
/// Topics that the response names. The empty name sums up the others.
const TOPICS_MAX: usize = 32;

/// `GET /v1/history/rates`.
pub(crate) async fn rates(
    app: ServerApp,
    caller: Caller,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let query = QueryParameters::parse(query.as_deref());
    let span = Span::parse(&query, Timestamp::from(SystemTime::now()))?;
    let filter = parse_filter(&query, &app, &caller).await?;
    check_has_history(&app)?;
    let history = app.timeline.broker().history();
    let (event_times, timeline) = (Arc::clone(&app.event_times), app.state().timeline);
    let count = move || {
        let blocks = {
            let mut times = event_times.lock().unwrap_or_else(PoisonError::into_inner);
            times.find(&*history, timeline, &span.times())?
        };
        span.count(&*history, blocks, &filter)
    };
    let steps = app
        .permits
        .history_reads
        .run(count)
        .await
        .map_err(|_| ApiError::internal("the history could not be read"))?
        .map_err(|error| ApiError::internal(error.to_string()))?;
    let mut response = json_response(&json!({
        "From": Timestamp::from_unix_micros(span.from).to_string(),
        "StepMs": span.step / 1000,
        "Exact": steps.iter().map(|step| step.is_exact).collect::<Vec<_>>(),
        "Topics": by_topic(&steps),
    }));
    set_no_store(response.headers_mut());
    set_timeline_header(response.headers_mut(), app.state().timeline);
    Ok(response)
}

/// A range of equal steps of time, in microseconds since 1970.
#[derive(Clone, Copy, Debug)]
struct Span {
    from: i64,
    step: i64,
    steps: i64,
}

/// The events of one step.
#[derive(Debug, Default)]
struct Step {
    /// Number of events by topic.
    events: BTreeMap<String, f64>,
    /// Whether every event was counted. Otherwise the numbers are an estimate from samples.
    is_exact: bool,
}

impl Span {
    fn parse(query: &QueryParameters<'_>, now: Timestamp) -> Result<Span, ApiError> {
        let time = |name| parse_time(query, name).map(|time| time.map(Timestamp::as_unix_micros));
        let step = match query.get("step") {
            None => STEP_MICROS,
            Some(text) => text
                .parse::<GoDuration>()
                .ok()
                .and_then(|step| i64::try_from(step.0.as_micros()).ok())
                .filter(|step| *step >= 1_000_000)
                .ok_or_else(|| {
                    ApiError::bad_request(
                        "step_invalid",
                        "step is not a duration of at least a second: use, for example, 1m",
                    )
                })?,
        };
        let to = time("to")?.unwrap_or(now.as_unix_micros());
        let from = time("from")?.unwrap_or(to.saturating_sub(step.saturating_mul(60)));
        // Steps begin at multiples of their length, so that later requests return the same ones.
        let from = from.div_euclid(step) * step;
        let steps = to.saturating_sub(from).saturating_add(step - 1) / step;
        if !(1..=STEPS_MAX).contains(&steps) {
            return Err(ApiError::bad_request(
                "range_invalid",
                format!(
                    "from, to and step result in {steps} steps: 1 to {STEPS_MAX} are allowed, so use a longer step or a shorter range"
                ),
            ));
        }
        Ok(Span { from, step, steps })
    }

    /// The time of the beginning of a step, or of the end of the previous one.
    fn edge(self, step: i64) -> Timestamp {
        Timestamp::from_unix_micros(self.from + step * self.step)
    }

    fn times(self) -> Range<Timestamp> {
        self.edge(0)..self.edge(self.steps)
    }

    /// Counts the events of each step, which are in `blocks`. Blocks.
    fn count(
        self,
        history: &dyn HistoryReader,
        blocks: Option<Vec<Block>>,
        filter: &Filter,
    ) -> Result<Vec<Step>, HistoryError> {
        let frames = match blocks {
            Some(blocks) => (0..self.steps)
                .map(|step| StepFrames::new(&blocks, &(self.edge(step)..self.edge(step + 1))))
                .collect(),
            None => self.search(history)?,
        };
        let steps = frames.iter().zip(0..);
        steps
            .map(|(frames, step)| {
                let times = self.edge(step)..self.edge(step + 1);
                Step::count(history, frames, times, filter)
            })
            .collect()
    }

    /// Finds the frames of each step as if times ascended.
    fn search(self, history: &dyn HistoryReader) -> Result<Vec<StepFrames>, HistoryError> {
        let end = history.newest().next();
        let last = first_at(history, self.edge(self.steps), history.oldest(), end)?;
        let mut first = first_at(history, self.edge(0), history.oldest(), last)?;
        let mut steps = Vec::new();
        for step in 1..=self.steps {
            let next = match step == self.steps {
                true => last,
                false => first_at(history, self.edge(step), first, last)?,
            };
            steps.push(StepFrames {
                main: vec![first..next],
                others: Vec::new(),
                is_complete: false,
            });
            first = next;
        }
        Ok(steps)
    }
}

/// The frames that may have events of a step.
struct StepFrames {
    /// Where most of its events are.
    main: Vec<Range<Index>>,
    /// Where a few may be.
    others: Vec<Range<Index>>,
    /// Whether no other frame has any.
    is_complete: bool,
}

impl StepFrames {
    fn new(blocks: &[Block], times: &Range<Timestamp>) -> StepFrames {
        let mut frames = StepFrames {
            main: Vec::new(),
            others: Vec::new(),
            is_complete: true,
        };
        for block in blocks.iter().filter(|block| block.overlaps(times)) {
            let ranges = match block.is_mostly_within(times) {
                true => &mut frames.main,
                false => &mut frames.others,
            };
            match ranges.last_mut() {
                Some(last) if last.end == block.frames.start => last.end = block.frames.end,
                _ => ranges.push(block.frames.clone()),
            }
        }
        frames
    }
}

/// The number of frames in these ranges.
fn count_frames(ranges: &[Range<Index>]) -> u64 {
    let counts = ranges
        .iter()
        .map(|range| range.end.get() - range.start.get());
    counts.sum()
}

/// The rest of these ranges after the first `skipped` frames.
fn skip_frames(ranges: &[Range<Index>], mut skipped: u64) -> Vec<Range<Index>> {
    let mut rest = Vec::new();
    for range in ranges {
        let frames = range.end.get() - range.start.get();
        if skipped < frames {
            rest.push(Index(range.start.get() + skipped)..range.end);
        }
        skipped = skipped.saturating_sub(frames);
    }
    rest
}

impl Step {
    /// Counts the events within `times`, or estimates their number from [`SAMPLES`] samples.
    fn count(
        history: &dyn HistoryReader,
        frames: &StepFrames,
        times: Range<Timestamp>,
        filter: &Filter,
    ) -> Result<Step, HistoryError> {
        let digests = filter.digests();
        let count = |step: &mut Step, frames: &[Range<Index>], bytes_max| {
            step.add_frames(history, frames, bytes_max, &digests, &times, filter)
        };
        let step_bytes = match filter.is_fast() {
            true => FAST_STEP_BYTES,
            false => STEP_BYTES,
        };
        let mut others = Step::default();
        let counted = count(&mut others, &frames.others, step_bytes)?;
        let has_others = counted == count_frames(&frames.others);
        let mut step = Step::default();
        let main = count_frames(&frames.main);
        if count(&mut step, &frames.main, step_bytes)? == main {
            step.is_exact = frames.is_complete && has_others;
        } else {
            step = Step::default();
            let mut read_frames = 0;
            for sample in 0..SAMPLES {
                let rest = skip_frames(&frames.main, main * sample / SAMPLES);
                read_frames += count(&mut step, &rest, step_bytes / SAMPLES as usize)?;
            }
            let scale = main as f64 / read_frames.max(1) as f64;
            step.events.values_mut().for_each(|count| *count *= scale);
        }
        if has_others {
            for (topic, count) in others.events {
                *step.events.entry(topic).or_default() += count;
            }
        }
        Ok(step)
    }

    /// Adds the events of the first `bytes_max` bytes of `frames`. Returns the number of frames that were read.
    fn add_frames(
        &mut self,
        history: &dyn HistoryReader,
        frames: &[Range<Index>],
        bytes_max: usize,
        digests: &DigestFilter,
        times: &Range<Timestamp>,
        filter: &Filter,
    ) -> Result<u64, HistoryError> {
        let wanted =
            |event: &&EventView<'_>| times.contains(&event.time()) && filter.matches(event);
        read_ranges(history, frames, bytes_max, digests, |line| {
            if filter.may_match(line)
                && let Ok(frame) = FrameView::parse(line)
            {
                let events = frame.events().iter().filter(wanted);
                events.for_each(|event| self.add(&event.topic()));
            }
        })
    }

    fn add(&mut self, topic: &str) {
        match self.events.get_mut(topic) {
            Some(count) => *count += 1.0,
            None => {
                self.events.insert(topic.to_owned(), 1.0);
            }
        }
    }
}

/// Maps each topic to its number of events in each step. The empty name sums up all but the most frequent topics.
fn by_topic(steps: &[Step]) -> Value {
    let mut totals: BTreeMap<&str, f64> = BTreeMap::new();
    for (topic, count) in steps.iter().flat_map(|step| &step.events) {
        *totals.entry(topic).or_default() += count;
    }
    let mut frequent: Vec<(&str, f64)> = totals.into_iter().collect();
    frequent.sort_by(|one, other| other.1.total_cmp(&one.1));
    let rest = frequent.split_off(frequent.len().min(TOPICS_MAX));
    let counts = |topics: &[(&str, f64)]| -> Value {
        let of_step = |step: &Step| -> f64 {
            let counts = topics
                .iter()
                .filter_map(|(topic, _)| step.events.get(*topic));
            counts.sum()
        };
        steps
            .iter()
            .map(|step| of_step(step).round() as u64)
            .collect()
    };
    let mut topics = Map::new();
    for topic in &frequent {
        topics.insert(topic.0.to_owned(), counts(std::slice::from_ref(topic)));
    }
    if !rest.is_empty() {
        topics.insert(String::new(), counts(&rest));
    }
    Value::Object(topics)
}
