//! Decides whether the failures of an object last.

use std::collections::{BTreeMap, VecDeque};

use tidings_cause_rules::{ObjectId, Sign, Vital, VitalState, after, seconds_between};
use tidings_encoding::Timestamp;

use super::trouble::{RUN_NEWS_TIME, START_TIME_MAX, Trouble};
use crate::failure::{EventRef, Failure, HOUR, Kind, Lines, MINUTE, Subject, cut};

/// So many failures repeat: of one instance in the longer time, and of all instances of an object in the shorter.
const REPEATS: usize = 3;
/// The same for evictions, each of which takes long to build up.
const REPEATS_OF_EVICTIONS: usize = 2;
const REPEAT_TIME_OF_SLOT: i64 = 30 * MINUTE;
const REPEAT_TIME_OF_OBJECT: i64 = 10 * MINUTE;
/// An instance that fails in the same way within this time continues the failure of one that is gone.
const HANDOVER_TIME: i64 = 30;
/// Failures closer than this are one stumble, such as crashes while a dependency starts.
const REPEAT_SPAN_MIN: i64 = 45;
/// The longest wait for the next of repeated failures.
const QUIET_TIME_MAX: i64 = 15 * MINUTE;
/// Failures in this time after a stop belong to it.
const SHUTDOWN_TIME: i64 = 30;
/// Failing instances, recent failures, and nodes that are remembered for one object.
const SLOTS_MAX: usize = 200;
const MISHAPS_MAX: usize = 32;
const NODES_MAX: usize = 8;

/// What the events of one object have said.
#[derive(Debug, Default)]
pub(super) struct Vitals {
    /// The instances that fail now.
    troubles: BTreeMap<String, Trouble>,
    /// The failures of the last hour that can repeat, with their slots.
    mishaps: VecDeque<(Timestamp, String)>,
    /// The most specific recent failure.
    worst: Option<(Sign, EventRef, Timestamp)>,
    nodes: Vec<ObjectId>,
    /// When the last trouble ended, or the last failure happened.
    changed: Timestamp,
    stopped: Option<Timestamp>,
    /// Whether its shutdown was announced, and it has not worked since.
    is_retired: bool,
    /// What the most specific failure has said about itself.
    message: String,
    is_of_node: bool,
    is_unresponsive: bool,
    /// When a failure happened that needs no repeat.
    fatal: Option<Timestamp>,
    /// The start and the end of the failures that have lasted.
    lasted: Option<(Timestamp, Option<Timestamp>)>,
    /// The last trouble whose instance is gone without having worked, and when.
    abandoned: Option<(Trouble, Timestamp)>,
    pub(super) lines: Option<Lines>,
}

impl Vitals {
    /// For an object that an open incident has: any failure continues that.
    pub(super) fn lasting_since(since: Timestamp) -> Vitals {
        Vitals {
            lasted: Some((since, None)),
            ..Vitals::default()
        }
    }

    pub(super) fn apply(&mut self, vital: Vital, event: EventRef, time: Timestamp) {
        let known = self.troubles.get(&vital.slot);
        let ages = known.and_then(|it| Some(vital.started?.cmp(&it.created?)));
        if ages.is_some_and(|it| it.is_lt()) {
            return;
        }
        let count = self.troubles.len();
        match vital.state {
            VitalState::Fails(sign) | VitalState::Stumbles(sign) | VitalState::GaveUp(sign) => {
                let is_stopping = self
                    .stopped
                    .is_some_and(|it| seconds_between(it, time) <= SHUTDOWN_TIME);
                if !is_stopping && !self.is_retired {
                    self.fail(sign, vital, event, time);
                }
                return;
            }
            // A later run that is only under way says nothing yet.
            VitalState::Gone
                if known.is_some_and(|it| it.is_final) && ages.is_some_and(|it| it.is_gt()) => {}
            VitalState::Works => {
                if self
                    .troubles
                    .remove(&vital.slot)
                    .is_some_and(|it| it.is_of_first_start(time))
                {
                    self.mishaps.retain(|(_, slot)| *slot != vital.slot);
                }
                self.is_retired = false;
            }
            VitalState::Discarded => {
                if let Some(run) = self.troubles.get_mut(&vital.slot) {
                    run.expires = after(run.since, RUN_NEWS_TIME);
                }
            }
            VitalState::Gone => self.abandon(&vital.slot, time),
            VitalState::Starts => {
                if let Some(trouble) = self
                    .troubles
                    .get_mut(&vital.slot)
                    .filter(|it| it.sign < Sign::ProbeFailure)
                {
                    trouble.restarted.get_or_insert(time);
                    trouble.created = vital.started.or(trouble.created);
                }
            }
            VitalState::Recovered | VitalState::Repaired => {
                self.troubles
                    .retain(|slot, _| !slot.starts_with(&vital.slot));
                if vital.state == VitalState::Repaired {
                    self.mishaps
                        .retain(|(_, slot)| !slot.starts_with(&vital.slot));
                }
            }
            VitalState::Retired => {
                self.troubles.clear();
                (self.is_retired, self.changed) = (true, self.changed.max(time));
            }
            VitalState::Stopped => {
                self.is_retired = false;
                self.troubles.clear();
                self.mishaps.clear();
                self.stopped = Some(time);
            }
            VitalState::Unchanged => {}
        }
        if self.troubles.len() < count {
            self.changed = self.changed.max(time);
        }
    }

    /// A further rollout replaces a failing instance, which does not end the failure of the workload.
    fn abandon(&mut self, slot: &str, time: Timestamp) {
        let removed = self.troubles.remove(slot);
        if removed.is_some() {
            // It will not crash again, so nothing waits for that.
            self.mishaps.retain(|(_, other)| other != slot);
        }
        if let Some(gone) = removed
            .filter(|it| it.sign < Sign::ProbeFailure && it.restarted.is_none() && !it.is_final)
        {
            for it in self.troubles.values_mut().filter(|it| it.sign == gone.sign) {
                it.since = it.since.min(gone.since);
            }
            self.abandoned = Some((gone, time));
        }
    }

    fn fail(&mut self, sign: Sign, vital: Vital, event: EventRef, time: Timestamp) {
        let time = vital.since.map_or(time, |it| it.min(time));
        let is_reported = !self.is_unreported();
        let is_first = !is_reported && self.troubles.is_empty() && self.mishaps.is_empty();
        // The failure of an instance that has been replaced says nothing about this one, unless it was evicted or preempted.
        let is_own = sign < Sign::ProbeFailure
            && self.troubles.is_empty()
            && self.mishaps.iter().all(|(_, it)| *it != vital.slot);
        let replaces_worst = self
            .worst
            .as_ref()
            .is_none_or(|(worst, _, at)| match is_reported {
                true => {
                    sign < *worst && *worst >= Sign::ProbeFailure
                        || *worst == Sign::NodeLost && sign != *worst
                }
                false => {
                    is_first
                        || (is_own && *worst > Sign::Evicted)
                        || sign <= *worst
                        || *worst == Sign::NodeLost
                        || seconds_between(*at, time) > START_TIME_MAX
                }
            });
        if replaces_worst {
            let earlier = self.worst.replace((sign, event, time));
            if is_first || !vital.message.is_empty() || earlier.is_none_or(|(it, ..)| it != sign) {
                self.message = cut(&vital.message);
            }
        }
        if is_first {
            (self.nodes, self.is_unresponsive) = (Vec::new(), false);
        }
        self.is_of_node = sign == Sign::Down && vital.slot.is_empty();
        self.is_unresponsive |= vital.is_unresponsive;
        self.changed = self.changed.max(time);
        if let Some(node) = (vital.node.clone())
            .filter(|it| !self.nodes.contains(it) && self.nodes.len() < NODES_MAX)
        {
            self.nodes.push(node);
        }
        let known = self.troubles.get(&vital.slot);
        let is_momentary = matches!(vital.state, VitalState::Stumbles(_));
        let can_repeat = match sign {
            Sign::Down | Sign::Crash | Sign::OutOfMemory | Sign::StartFailure | Sign::Evicted => {
                true
            }
            Sign::NodeLost | Sign::Unschedulable => false,
            _ => is_momentary,
        };
        let is_final = matches!(vital.state, VitalState::GaveUp(_));
        if can_repeat
            && !is_final
            && vital.excused_until <= Some(time)
            && known.is_none_or(|it| it.restarted.is_some() || it.sign >= Sign::ProbeFailure)
        {
            self.mishaps.push_back((time, vital.slot.clone()));
            self.mishaps
                .drain(..self.mishaps.len().saturating_sub(MISHAPS_MAX));
        }
        if is_momentary {
            if sign == Sign::RolloutStuck {
                self.fatal = Some(time);
            } else if !vital.slot.is_empty() {
                self.troubles.remove(&vital.slot);
            }
        } else if known.is_some() || self.troubles.len() < SLOTS_MAX {
            let continued = self.abandoned.as_ref().filter(|(it, gone)| {
                it.sign == sign && seconds_between(*gone, time) <= HANDOVER_TIME
            });
            let since = continued.map_or(time, |(it, _)| it.since.min(time));
            // An instance without a health check works for a moment between its crashes.
            let mut own = self.mishaps.iter().filter(|(_, slot)| *slot == vital.slot);
            let first = own.find(|(at, _)| seconds_between(*at, time) <= START_TIME_MAX);
            let first = first.map_or(time, |(at, _)| *at);
            let trouble = self.troubles.entry(vital.slot.clone());
            let trouble = trouble.or_insert_with(|| Trouble::new(sign, &vital, since));
            trouble.update(sign, vital, first, time);
        }
    }

    /// Whether an instance is known to fail.
    pub(super) fn has_trouble(&self, slot: &str) -> bool {
        self.troubles.contains_key(slot)
    }

    /// Ends the troubles whose entry no longer shows them. A deletion that only a list has found names no owner, so no
    /// event ends them.
    pub(super) fn end_troubles(&mut self, is_over: impl Fn(&ObjectId) -> bool, now: Timestamp) {
        let count = self.troubles.len();
        self.troubles
            .retain(|_, it| !it.entry.as_ref().is_some_and(&is_over));
        if self.troubles.len() < count {
            self.changed = self.changed.max(now);
        }
    }

    /// Whether further events of the object can change anything without a new failure.
    pub(super) fn needs_events(&self) -> bool {
        !self.troubles.is_empty() || self.is_retired
    }

    /// Whether no failure is known to last at present.
    pub(super) fn is_unreported(&self) -> bool {
        self.lasted.is_none_or(|(_, end)| end.is_some())
    }

    /// Whether only a new failure can change anything.
    pub(super) fn is_calm(&self) -> bool {
        self.troubles.is_empty() && self.is_unreported()
    }

    /// Whether it no longer matters for later failures.
    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        self.is_calm() && seconds_between(self.changed, now) > HOUR
    }

    /// Decides at a time of the history, and after each of its events.
    pub(super) fn judge(&mut self, now: Timestamp) {
        self.troubles.retain(|_, it| now < it.expires);
        self.mishaps
            .retain(|(time, _)| seconds_between(*time, now) <= HOUR);
        let mut troubles = self
            .troubles
            .values()
            .filter(|it| it.sign != Sign::NodeLost);
        match self.lasted {
            Some((since, None)) => {
                if troubles.next().is_none() && now >= self.quiet_until() {
                    self.lasted = Some((since, Some(self.changed.max(since))));
                }
            }
            earlier => {
                let over = earlier.and_then(|(_, end)| end).unwrap_or(Timestamp::MIN);
                let open = troubles.filter(|it| it.lasts(now)).map(|it| it.since);
                let fatal = self.fatal.filter(|it| *it > over);
                if let Some(since) = open.chain(self.repeats_since(over)).chain(fatal).min() {
                    // The restarts that have led to it belong to it.
                    let restarts = self.mishaps.iter().map(|(time, _)| *time);
                    let earliest = over.max(after(since, -REPEAT_TIME_OF_OBJECT));
                    self.lasted = Some((
                        restarts
                            .filter(|it| *it > earliest)
                            .fold(since, Timestamp::min),
                        None,
                    ));
                }
            }
        }
    }

    /// The first of repeated failures, if the last one is after `over`.
    fn repeats_since(&self, over: Timestamp) -> Option<Timestamp> {
        let (last, slot) = self.mishaps.back().filter(|(time, _)| *time > over)?;
        let needed = match self.worst {
            Some((Sign::Evicted, ..)) => REPEATS_OF_EVICTIONS,
            _ => REPEATS,
        };
        let repeats = |time: i64, slot: Option<&String>| {
            let recent = self
                .mishaps
                .iter()
                .filter(|it| seconds_between(it.0, *last) <= time);
            let times: Vec<_> = recent
                .filter(|it| slot.is_none_or(|slot| it.1 == *slot))
                .map(|it| it.0)
                .collect();
            (times.len() >= needed && seconds_between(times[0], *last) >= REPEAT_SPAN_MIN)
                .then(|| times[0])
        };
        repeats(REPEAT_TIME_OF_SLOT, Some(slot)).or_else(|| repeats(REPEAT_TIME_OF_OBJECT, None))
    }

    /// Repeated failures are over when the next one is overdue.
    fn quiet_until(&self) -> Timestamp {
        let Some((last, slot)) = self.mishaps.back() else {
            return Timestamp::MIN;
        };
        let mut earlier = self.mishaps.iter().rev().skip(1);
        let before = earlier.clone().find(|it| it.1 == *slot).or(earlier.next());
        let pause = before.map_or(0, |it| seconds_between(it.0, *last));
        after(*last, (2 * pause).min(QUIET_TIME_MAX))
    }

    /// The failure that lasts or has lasted, or else a loss that counts only with its node.
    pub(super) fn failure(&self, object: &ObjectId) -> Option<Failure> {
        let (sign, event, time) = self.worst.clone()?;
        let is_loss = matches!(sign, Sign::NodeLost | Sign::Evicted);
        let lasted = self
            .lasted
            .filter(|(_, end)| !is_loss || end.is_none_or(|it| it >= time));
        let loss = is_loss.then(|| (time, self.troubles.is_empty().then_some(self.changed)));
        let (since, ended) = lasted.or(loss)?;
        Some(Failure {
            ended,
            nodes: self.nodes.clone(),
            message: self.message.clone(),
            is_of_node: self.is_of_node,
            is_unresponsive: self.is_unresponsive,
            is_minor: lasted.is_none(),
            lines: self.lines.clone(),
            ..Failure::new(
                Subject::Object(object.clone()),
                Kind::Sign(sign),
                since,
                event,
            )
        })
    }
}
