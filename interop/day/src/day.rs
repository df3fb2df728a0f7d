//! What the threads of a run share.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Error, Result, ensure};
use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use tidings_generator::{DAY_SECONDS, Team};

use crate::cluster::{Cluster, wait_for};
use crate::model::{Model, Received};
use crate::query::Query;
use crate::receiver::Receiver;

/// Only a hang takes this long, even on a busy machine.
const HANG_TIME: Duration = Duration::from_secs(60);

pub struct Day {
    pub cluster: Cluster,
    pub model: RwLock<Model>,
    pub receiver: Receiver,
    /// The text of each erasure that has begun, by its ID.
    pub erased_texts: RwLock<BTreeMap<u64, String>>,
    /// Number of events that the publishers send.
    pub events: u64,
    /// The publishers take at least this long.
    pub duration_min: Duration,
    /// Time of the first event, in seconds since 1970. The last one is an hour before the run began.
    pub start: u32,
    /// When the cluster was ready.
    pub began: Instant,
    judges_speed: bool,
    published: AtomicU64,
    has_ended: AtomicBool,
    first_failure: Mutex<Option<Error>>,
    /// Answers and their events, by kind.
    counts: Mutex<BTreeMap<String, (u64, u64)>>,
    /// The largest value of each measurement.
    peaks: Mutex<BTreeMap<String, u64>>,
}

impl Day {
    pub fn start(events: u64, duration_min: Duration, judges_speed: bool) -> Result<Day> {
        Ok(Day {
            cluster: Cluster::start(events)?,
            model: RwLock::default(),
            receiver: Receiver::start()?,
            erased_texts: RwLock::default(),
            events,
            duration_min,
            start: now() - DAY_SECONDS - 3_600,
            began: Instant::now(),
            judges_speed,
            published: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
            first_failure: Mutex::default(),
            counts: Mutex::default(),
            peaks: Mutex::default(),
        })
    }

    /// The time limit of a step: its `goal` in a benchmark, and otherwise one that only a hang exceeds.
    pub fn time_limit(&self, goal: Duration) -> Duration {
        if self.judges_speed { goal } else { HANG_TIME }
    }

    /// Runs a part of the day. Its failure ends all other parts.
    pub fn attempt(&self, name: &'static str, work: impl FnOnce() -> Result<()>) {
        if !self.has_ended()
            && let Err(error) = work()
        {
            self.first_failure.lock().get_or_insert(error.context(name));
            self.end();
        }
    }

    pub fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
    }

    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    /// Whether all events are published, or something has failed.
    pub fn is_over(&self) -> bool {
        self.has_ended() || self.published() >= self.events
    }

    /// The first failure. Prints the agents' logs if there is one.
    pub fn result(&self) -> Result<()> {
        let failure = self.first_failure.lock().take();
        failure
            .map_or(Ok(()), Err)
            .inspect_err(|_| eprint!("{}", self.cluster.logs()))
    }

    pub fn published(&self) -> u64 {
        self.published.load(Ordering::SeqCst)
    }

    pub fn add_published(&self, events: usize) {
        self.published.fetch_add(events as u64, Ordering::SeqCst);
    }

    /// Runs a request that adds frames and records them.
    pub fn change(&self, request: impl FnOnce() -> Result<()>) -> Result<()> {
        let number = self.model.write().begin_request();
        request()?;
        self.model.write().end_request(number);
        Ok(())
    }

    /// Waits until the model has every frame that the timeline has now.
    pub fn await_model(&self) -> Result<()> {
        let last = self.model.read().last_request();
        wait_for("the responses to publishers", || {
            ensure!(!self.has_ended(), "the day has ended");
            Ok(self.model.read().has_answered(last).then_some(()))
        })
    }

    /// The events that `caller` must receive of these frames, which exist already.
    pub fn expected(
        &self,
        query: &Query,
        caller: Team,
        indexes: RangeInclusive<u64>,
    ) -> Result<Vec<Received>> {
        self.await_model()?;
        let model = self.model.read();
        let selected = model
            .events(indexes)
            .filter(|(_, fact)| query.selects(caller, fact));
        Ok(selected.map(|(index, fact)| (index, fact.digest)).collect())
    }

    /// The key and the payload that an erased event was published with; `None` if it is not erased.
    pub fn before_erasure(&self, key: &str, payload: &str) -> Option<(String, String)> {
        let texts = self.erased_texts.read();
        texts.iter().find_map(|(id, text)| {
            let start = payload.strip_suffix(&format!(",\"Erased\":{id}}}"))?;
            let restore = |erased: &str| erased.replace(&format!("[erased:{id}]"), text);
            Some((restore(key), restore(start) + "}"))
        })
    }

    /// Counts an answer that was right, and its events.
    pub fn count(&self, kind: &str, events: usize) {
        let mut counts = self.counts.lock();
        let count = counts.entry(kind.to_owned()).or_default();
        *count = (count.0 + 1, count.1 + events as u64);
    }

    /// Events in all answers of this kind.
    pub fn counted_events(&self, kind: &str) -> u64 {
        self.counts.lock().get(kind).map_or(0, |count| count.1)
    }

    pub fn note_peak(&self, name: String, value: u64) {
        let mut peaks = self.peaks.lock();
        let peak = peaks.entry(name).or_default();
        *peak = value.max(*peak);
    }

    pub fn report(&self) -> String {
        let mut report = format!("{:<40}{:>10}{:>12}\n", "compared", "answers", "events");
        for (kind, (answers, events)) in &*self.counts.lock() {
            let _ = writeln!(report, "{kind:<40}{answers:>10}{events:>12}");
        }
        report += "largest\n";
        for (name, peak) in &*self.peaks.lock() {
            let _ = writeln!(report, "{name:<40}{peak:>10}");
        }
        report
    }
}

/// Seconds since 1970.
pub fn now() -> u32 {
    Timestamp::now().as_second() as u32
}
