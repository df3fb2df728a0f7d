use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use tidings_access::{POLICY_PREFIX, access_records, policy_teams};
use tidings_encoding::{DigestFilter, EventView, FrameView, FrameWalk, Index, Severity, Timestamp};
use tidings_filter::Filter;
use tidings_history::{Limit, Past, Question};
use tidings_pacing::warn_rarely;
use tidings_rules::Rules;
use tidings_text::error_chain::error_chain;
use tidings_timeline::{
    Broker, CommandGroup, Erasures, FrameBatch, HistoryError, RecordKind, StateView,
};

use crate::archive_search::ArchiveSearch;
use crate::event_totals::EventTotals;
use crate::failure_observer::FailureObserver;
use crate::report::Report;
use crate::running_counter::RunningCounter;
use crate::source::CounterSource;
use crate::stored_counter::{RECORD_PREFIX, StoredCounter, version_of};
use crate::tally::GroupCounts;

/// How long a step counts, and how long it searches the history. Reports wait for the step.
const STEP_TIME_MAX: Duration = Duration::from_millis(100);
/// Bytes of frames that are read at once.
const READ_BYTES: usize = 256 << 10;
/// How many of the frames that a server receives while it joins its cluster can be new events.
const JOIN_FRAMES_MAX: u64 = 100_000;
/// How long counts stay current without the leader's confirmation, so that an election leaves no gap in the metrics.
const CURRENT_FOR: Duration = Duration::from_secs(30);

/// What is left to do after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Nothing, except searches of the archive.
    Done,
    /// Frames wait to be counted.
    Counting,
    /// A counter still searches the local history.
    Searching,
    /// The history is unreadable, or counting has not begun.
    Failed,
}

/// All counts of a server, and how far it has counted.
pub(crate) struct Counting {
    /// The last frame that was counted.
    position: Index,
    /// When the server started.
    started: Timestamp,
    /// The newest frame when a leader first confirmed the state. Up to it, frames can be from before the start: a server
    /// replays its log, and catches up with the others. `None` until then.
    joined: Option<Index>,
    /// When all events of the cluster had last been counted.
    current_at: Option<Instant>,
    missed_frames: u64,
    totals: EventTotals,
    counters: Vec<RunningCounter>,
    groups: GroupCounts,
    /// Those of the source. Each step sets them before it counts.
    rules: Rules,
    /// The records that `counters` reflect.
    records: Option<(RecordKind, [RecordKind; 4])>,
    /// The policies whose teams `totals` knows.
    policies: RecordKind,
    in_archive: ArchiveSearch,
    pub observer: Option<FailureObserver>,
}

impl Default for Counting {
    fn default() -> Counting {
        Counting::after(Index::ZERO)
    }
}

impl Counting {
    pub fn after(start: Index) -> Counting {
        Counting {
            position: start,
            started: now(),
            joined: None,
            current_at: None,
            missed_frames: 0,
            totals: EventTotals::default(),
            counters: Vec::new(),
            groups: GroupCounts::default(),
            rules: Rules::none(),
            records: None,
            policies: RecordKind::default(),
            in_archive: ArchiveSearch::default(),
            observer: None,
        }
    }

    /// Begins to count, once a leader has confirmed that `newest` is the newest frame.
    pub fn begin(&mut self, newest: Index) {
        if self.joined.is_none() {
            self.joined = Some(newest);
            let earliest = Index(newest.get().saturating_sub(JOIN_FRAMES_MAX));
            self.position = self.position.clamp(earliest, newest);
        }
    }

    /// Notes that the counts are current, if they include this newest frame of the cluster. Returns whether they do.
    pub fn mark_current(&mut self, newest: Index) -> bool {
        let is_current = self.position >= newest;
        if is_current {
            self.current_at = Some(Instant::now());
        }
        is_current
    }

    pub fn has_counters(&self) -> bool {
        !self.counters.is_empty()
    }

    pub fn is_searching(&self) -> bool {
        self.counters.iter().any(|it| it.search_turns().is_some())
    }

    /// Counts new frames, and then searches the history, each for a limited time. Blocks.
    pub fn step(&mut self, source: &dyn CounterSource) -> Progress {
        if self.joined.is_none() {
            return Progress::Failed;
        }
        let (view, now) = (source.state(), now());
        self.update_counters(&view, source.rules(), now);
        self.merge_checkpoints();
        // A counter that a later frame needs is not in this view, so counting ends with the view.
        let progress = self.count_until(&source.broker(), &view, now);
        self.merge_checkpoints();
        self.follow_erasures(&source.state());
        if progress != Progress::Done {
            return progress;
        }
        let past = source.past();
        // Local frames come first. Only one counter at a time searches the archive.
        let order = |it: &RunningCounter| {
            (
                it.searches_archive(&past),
                !it.waits_for_archive(),
                it.search_turns(),
            )
        };
        let searching = self.counters.iter_mut();
        let searching = searching.filter(|it| it.search_turns().is_some());
        if let Some(counter) = searching.min_by_key(|it| order(it)) {
            let limit = Limit::new(STEP_TIME_MAX);
            counter.search(&past, &limit, now, &mut self.groups);
        }
        let searches_locally =
            |it: &RunningCounter| it.search_turns().is_some() && !it.searches_archive(&past);
        match self.counters.iter().any(searches_locally) {
            true => Progress::Searching,
            false => Progress::Done,
        }
    }

    /// The commands for the checkpoints that are due, if this server is the leader.
    pub fn checkpoints(&mut self, source: &dyn CounterSource, is_last: bool) -> Vec<CommandGroup> {
        let position = self.position;
        let is_due = |it: &RunningCounter| it.has_unsaved_changes(position, is_last);
        if !self.counters.iter().any(is_due) || !source.is_leader() {
            return Vec::new();
        }
        let (view, counters) = (source.state(), self.counters.iter_mut());
        let commands = counters.filter_map(|it| it.checkpoint_command(&view, position, is_last));
        commands.collect()
    }

    /// Makes all checkpoints due, because the last ones may not have been written.
    pub fn forget_checkpoints(&mut self) {
        let counters = self.counters.iter_mut();
        counters.for_each(RunningCounter::forget_checkpoint);
    }

    /// All numbers. `newest` is the newest frame of this server.
    pub fn report(&self, newest: Index) -> Report {
        Report {
            has_begun: self.joined.is_some(),
            is_current: self.current_at.is_some_and(|at| at.elapsed() < CURRENT_FOR),
            lag_frames: newest.get().saturating_sub(self.position.get()),
            missed_frames: self.missed_frames,
            kinds: self.totals.report(),
            overflow: self.totals.overflow,
            counters: self.counters.iter().map(RunningCounter::report).collect(),
        }
    }

    /// Starts, changes and removes counters, after their records, their owners' access or the rules have changed.
    fn update_counters(&mut self, view: &StateView, rules: Rules, now: Timestamp) {
        let records = Some((view.record_kind(RECORD_PREFIX), access_records(view)));
        let has_same_rules = rules.id() == self.rules.id();
        let has_expired = |counter: &RunningCounter| {
            let owner = counter.owner();
            owner.problem.is_none() && owner.expires.is_some_and(|expires| expires <= now)
        };
        if has_same_rules && records == self.records && !self.counters.iter().any(has_expired) {
            return;
        }
        (self.rules, self.records) = (rules, records);
        let running = self.counters.drain(..);
        let mut running: BTreeMap<_, _> = running.map(|it| (it.stored.name.clone(), it)).collect();
        for stored in StoredCounter::all(view) {
            let (version, owner) = (version_of(view, &stored.name), stored.owner(view, now));
            self.counters.push(match running.remove(&stored.name) {
                Some(same)
                    if has_same_rules && same.version == version && *same.owner() == owner =>
                {
                    same
                }
                before => {
                    let context = (view, &self.rules, self.position);
                    RunningCounter::start(stored, version, owner, before, context)
                }
            });
        }
        self.count_groups();
        let policies = view.record_kind(POLICY_PREFIX);
        if std::mem::replace(&mut self.policies, policies) != policies {
            self.totals.set_teams(policy_teams(view));
        }
        let is_watched = |topic: &str| self.counters.iter().any(|it| it.watches(topic));
        self.totals.update_shortcuts(&self.rules, is_watched);
    }

    fn count_groups(&mut self) {
        self.groups = GroupCounts::default();
        for counter in &mut self.counters {
            counter.count_groups(&mut self.groups);
        }
    }

    fn follow_erasures(&mut self, view: &StateView) {
        let (version, mut has_changed) = (Erasures::of(view).version(), false);
        for counter in &mut self.counters {
            has_changed |= counter.follow_erasures(version, self.position);
        }
        if has_changed {
            self.count_groups();
        }
    }

    fn merge_checkpoints(&mut self) {
        for counter in &mut self.counters {
            counter.merge_checkpoint(self.position, &mut self.groups);
        }
    }

    /// Counts the frames up to the newest of `view`: from memory, or from disk if they are no longer there.
    fn count_until(&mut self, broker: &Broker, view: &StateView, now: Timestamp) -> Progress {
        let began = Instant::now();
        while self.position < view.index {
            if began.elapsed() >= STEP_TIME_MAX {
                return Progress::Counting;
            }
            let before = self.position;
            match broker.batches(before.next(), READ_BYTES) {
                Some(batches) => {
                    for batch in batches {
                        self.count_batch(&batch, view.index, now);
                    }
                }
                None => self.count_from_disk(broker, view, now),
            }
            if self.position == before {
                return Progress::Failed;
            }
            // A thread that publishers wait for would otherwise get this core only after a time slice.
            std::thread::yield_now();
        }
        Progress::Done
    }

    fn count_batch(&mut self, batch: &FrameBatch, newest: Index, now: Timestamp) {
        let Some(first) = batch.ordinal(self.position.next()) else {
            return;
        };
        let has_single_events = batch.routes.iter().map(|it| it.0).eq(0..batch.len());
        let may_shortcut = has_single_events && self.joined.is_some_and(|it| it <= self.position);
        let may_state_severity = may_shortcut && Rules::may_state_severity(&batch.bytes);
        for ordinal in first..batch.len() {
            if self.position >= newest {
                return;
            }
            let line = &batch.bytes[batch.start(ordinal)..batch.ends[ordinal] as usize];
            let is_plain = may_shortcut && !(may_state_severity && Rules::may_state_severity(line));
            match is_plain.then(|| self.totals.add_by_names(line)).flatten() {
                None => self.count_line(line, now),
                Some(Severity::Info) => {}
                Some(severity) => self.observe_line(line, severity),
            }
            self.position = self.position.next();
        }
    }

    fn count_from_disk(&mut self, broker: &Broker, view: &StateView, now: Timestamp) {
        let from = self.position.next();
        let history = broker.history();
        if (history.oldest()..history.oldest_local()).contains(&from) {
            return self.count_from_archive(&Past::new(history), view, now);
        }
        let error = match history.read(from, READ_BYTES, &DigestFilter::All) {
            Ok(read) => {
                let mut start = 0;
                for end in memchr::memchr_iter(b'\n', &read.bytes) {
                    if self.position < view.index {
                        self.count_line(&read.bytes[start..=end], now);
                        self.position = self.position.next();
                    }
                    start = end + 1;
                }
                return;
            }
            Err(error) => error,
        };
        let skipped_to = match &error {
            HistoryError::Gap { oldest } => oldest.previous(),
            HistoryError::Damaged { index, .. } => from.max(*index),
            HistoryError::Read { .. } | HistoryError::Archive { .. } => self.position,
        };
        let skipped_to = skipped_to.clamp(self.position, view.index);
        // Frames from before the start would not have counted.
        let counted_from = self.position.max(self.joined.unwrap_or_default());
        self.missed_frames += skipped_to.get().saturating_sub(counted_from.get());
        self.position = skipped_to;
        for counter in &mut self.counters {
            counter.reload_checkpoint(view);
        }
        if skipped_to > counted_from || !matches!(error, HistoryError::Gap { .. }) {
            let error = error_chain(&error);
            warn_rarely!((), error, "cannot read frames to count their events");
        }
    }

    /// Counts frames that have left this server's disk, without waiting for the archive.
    fn count_from_archive(&mut self, past: &Past, view: &StateView, now: Timestamp) {
        let last = past.history().oldest_local().previous().min(view.index);
        // The archive had these frames before this server joined its cluster, so they are not new.
        let last_old = last.min(self.joined.unwrap_or_default());
        if self.position < last_old {
            self.position = last_old;
            return (self.counters.iter_mut()).for_each(|it| it.reload_checkpoint(view));
        }
        let question = Question {
            frames: self.position.next()..last.next(),
            ..Question::new(Filter::everything(self.rules.clone()))
        };
        // The reader of the archive logs a failure, and the next poll repeats the read.
        if let Some(Ok(page)) = self.in_archive.poll(past, question)
            && page.searched.frames.start == self.position.next()
        {
            for line in &page.lines {
                self.count_line(line, now);
                self.position = self.position.next();
            }
        }
    }

    fn observe(&self, event: &EventView<'_>, severity: Severity) {
        if let Some(observer) = &self.observer
            && severity > Severity::Info
            && !event.is_about_incident()
        {
            observer(event, severity);
        }
    }

    /// Passes on the only event of a line, which was counted without being parsed.
    fn observe_line(&self, line: &[u8], severity: Severity) {
        if self.observer.is_some()
            && let Ok(Some(event)) = FrameWalk::of_stored(line).and_then(|mut it| it.next_event())
        {
            self.observe(&event, severity);
        }
    }

    fn count_line(&mut self, line: &[u8], now: Timestamp) {
        let Ok(frame) = FrameView::parse_stored(line) else {
            self.missed_frames += 1;
            return;
        };
        let may_be_old = self.joined.is_none_or(|joined| frame.index() <= joined);
        for event in frame.events() {
            let is_new = !may_be_old || event.time() >= self.started;
            if is_new {
                let is_watched = |topic: &str| self.counters.iter().any(|it| it.watches(topic));
                let severity = self.rules.severity(event);
                self.totals.add(event, severity, &self.rules, is_watched);
                self.observe(event, severity);
            }
            for counter in &mut self.counters {
                counter.add(event, is_new, now, &mut self.groups);
            }
        }
    }
}

fn now() -> Timestamp {
    Timestamp::from(SystemTime::now())
}

#[cfg(test)]
mod tests;
