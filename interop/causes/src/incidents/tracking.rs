//! Runs the tracker as a leader does, in the time of the story.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use tidings_api_types::incidents::{Incident, OPENED, SOURCE, TOPIC};
use tidings_encoding::{FrameView, Index, Severity, Timestamp};
use tidings_faults::Micros;
use tidings_history::{Limit, Past};
use tidings_incidents::{Inflow, Input, Report, Tracker};
use tidings_timeline::Stamper;

use crate::memory_history::MemoryHistory;
use crate::replay::{Replay, SOURCES};
use crate::timeline::Timeline;

pub const SECOND: Micros = 1_000_000;
const STEP: Micros = 5 * SECOND;
/// Some stories have an alert that fires for half a day. To save time, steps are rare while no message arrives.
const QUIET_AFTER: Micros = 600 * SECOND;
const QUIET_STEP: Micros = 60 * SECOND;
/// So long after the last message, an idle tracker still takes those rare steps: it finds failures without events in them.
const IDLE_AFTER: Micros = 1_200 * SECOND;
/// How often the follower of Kubernetes saves its position.
const CURSOR_INTERVAL: Micros = 60 * SECOND;

/// One event of the topic `Incident`.
pub struct Version {
    pub time: Micros,
    pub is_opening: bool,
    pub incident: Incident,
}

/// What the tracker has written.
#[derive(Default)]
pub struct Tracked {
    /// The versions of each incident, in the order of their numbers.
    pub incidents: BTreeMap<u64, Vec<Version>>,
    /// For each frame, the position of its message. The tracker's own frames have none.
    pub origins: Vec<Option<usize>>,
    pub report: Report,
}

/// A timeline that receives the commands of a replay, and its tracker.
pub struct Leader<'a> {
    replay: &'a Replay,
    /// The number of the replay's commands that the timeline has.
    applied: usize,
    pub timeline: Timeline,
    history: Arc<MemoryHistory>,
    past: Past,
    inflow: Arc<Inflow>,
    pub tracker: Tracker,
    stamper: Stamper,
    next_step: Micros,
    next_cursor: Micros,
    last_message: Micros,
    last_step: Micros,
    /// Whether a warning or an error has arrived since the last step.
    has_news: bool,
    pub tracked: Tracked,
}

/// Applies the commands of a replay to a new timeline, whose tracker runs from the first message until `end`.
pub fn track(replay: &Replay, end: Micros) -> Result<Tracked> {
    let mut leader = Leader::new(replay);
    leader.follow_until(end)?;
    Ok(leader.tracked)
}

fn step_after(time: Micros) -> Micros {
    (time / STEP + 1) * STEP
}

impl Tracked {
    /// The position of the message that a frame stems from.
    pub fn origin(&self, frame: Index) -> Option<usize> {
        *self.origins.get(frame.get().checked_sub(1)? as usize)?
    }
}

impl<'a> Leader<'a> {
    pub fn new(replay: &'a Replay) -> Leader<'a> {
        let start = replay.stored.first();
        let start = start.map_or(0, |(_, batch)| batch.time.as_unix_micros());
        let (history, inflow) = (Arc::new(MemoryHistory::new(&[])), Arc::<Inflow>::default());
        Leader {
            replay,
            applied: 0,
            timeline: Timeline::new(),
            past: Past::new(Arc::<MemoryHistory>::clone(&history)),
            history,
            tracker: Tracker::new(SOURCES, Arc::clone(&inflow)),
            inflow,
            stamper: Stamper::new("server-1", SOURCE, 2),
            next_step: start + 1,
            next_cursor: start,
            last_message: start,
            last_step: start,
            has_news: true,
            tracked: Tracked::default(),
        }
    }

    /// Applies the commands up to a time, and runs the tracker's steps between them.
    pub fn follow_until(&mut self, end: Micros) -> Result<()> {
        let pending = self.replay.stored[self.applied..].iter();
        for (message, batch) in pending.take_while(|it| it.1.time.as_unix_micros() <= end) {
            let time = batch.time.as_unix_micros();
            self.run_until(time)?;
            self.timeline.apply_batch(batch)?;
            self.read_frames(Some(*message), batch.time)?;
            (self.applied, self.last_message) = (self.applied + 1, time);
            self.next_step = self.next_step.min(step_after(time));
        }
        self.run_until(end)?;
        self.tracked.report = self.tracker.report();
        Ok(())
    }

    /// Applies the commands up to a time without any step. Then another server becomes the leader.
    #[cfg(test)]
    pub fn elect_at(&mut self, end: Micros) -> Result<()> {
        let pending = self.replay.stored[self.applied..].iter();
        for (message, batch) in pending.take_while(|it| it.1.time.as_unix_micros() <= end) {
            self.timeline.apply_batch(batch)?;
            self.read_frames(Some(*message), batch.time)?;
            self.applied += 1;
        }
        self.inflow = Arc::default();
        self.tracker = Tracker::new(SOURCES, Arc::clone(&self.inflow));
        (self.next_step, self.last_message, self.has_news) = (end + 1, end, true);
        Ok(())
    }

    /// Changes the timeline at a time, as a request to the API does.
    #[cfg(test)]
    pub fn change_at(
        &mut self,
        time: Micros,
        change: impl FnOnce(&mut Timeline) -> Result<()>,
    ) -> Result<()> {
        self.follow_until(time)?;
        let now = Timestamp::from_unix_micros(time);
        self.timeline.stamper.set_time(now);
        change(&mut self.timeline)?;
        (self.next_step, self.last_message, self.has_news) = (step_after(time), time, true);
        self.read_frames(None, now)
    }

    fn run_until(&mut self, end: Micros) -> Result<()> {
        while self.next_step <= end {
            let now = self.next_step;
            if !std::mem::take(&mut self.has_news) && self.tracker.is_idle() {
                let due = self.last_step + QUIET_STEP;
                if now - self.last_message >= IDLE_AFTER || due > end {
                    self.next_step = step_after(end);
                    break;
                } else if due > now {
                    self.next_step = due;
                    continue;
                }
            }
            self.last_step = now;
            self.step(Timestamp::from_unix_micros(now))?;
            self.next_step = match now - self.last_message < QUIET_AFTER {
                true => step_after(now),
                false => now + QUIET_STEP,
            };
        }
        Ok(())
    }

    fn step(&mut self, now: Timestamp) -> Result<()> {
        self.timeline.stamper.set_time(now);
        self.stamper.set_time(now);
        if now.as_unix_micros() >= self.next_cursor {
            self.next_cursor = now.as_unix_micros() + CURSOR_INTERVAL;
            self.replay.write_cursor(&mut self.timeline)?;
        }
        let input = Input {
            past: &self.past,
            view: &self.timeline.machine.view(),
            rules: &self.replay.rules,
            limit: &Limit::none(),
        };
        if let Some(commands) = self.tracker.step(input, &mut self.stamper)? {
            self.timeline.apply(commands)?;
        }
        self.read_frames(None, now)
    }

    /// Moves the new frames into the history, and shows their warnings and errors to the tracker.
    fn read_frames(&mut self, message: Option<usize>, time: Timestamp) -> Result<()> {
        for line in std::mem::take(&mut self.timeline.lines) {
            self.history.push(&line, time);
            self.tracked.origins.push(message);
            for event in FrameView::parse_stored(&line)?.events() {
                let severity = self.replay.rules.severity(event);
                if severity >= Severity::Warning {
                    self.inflow.note(event, severity);
                    self.has_news = true;
                }
                if message.is_none() && event.topic() == TOPIC {
                    let incident: Incident = serde_json::from_str(event.payload())?;
                    let versions = self.tracked.incidents.entry(incident.id).or_default();
                    versions.push(Version {
                        time: time.as_unix_micros(),
                        is_opening: event.type_() == OPENED,
                        incident,
                    });
                }
            }
        }
        Ok(())
    }
}
