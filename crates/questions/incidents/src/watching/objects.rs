//! Follows the objects of sources that have had a warning or an error.

use std::collections::{BTreeMap, BTreeSet};

use tidings_cause_rules::{ObjectId, Vital, VitalState};
use tidings_causes::Examiner;
use tidings_encoding::{EventView, Index, Timestamp};
use tidings_history::StoredEvent;

use super::vitals::Vitals;
use crate::failure::{EventRef, Failure, LINES_MAX, Lines, cut};

/// Objects that are watched at once.
const OBJECTS_MAX: usize = 20_000;

#[derive(Debug, Default)]
pub(super) struct Objects {
    watches: BTreeMap<ObjectId, Watch>,
}

#[derive(Debug)]
struct Watch {
    vitals: Vitals,
    selectors: Vec<String>,
    /// The first frame that it has not seen, unless it needs no events.
    next: Index,
    /// Whether it has a failure in that frame or a later one.
    has_news: bool,
}

impl Objects {
    /// Watches an object from a frame on. Returns false if there is no room.
    pub(super) fn watch(
        &mut self,
        object: &ObjectId,
        from: Index,
        examiner: &Examiner<'_>,
    ) -> bool {
        if let Some(watch) = self.watches.get_mut(object) {
            if !watch.is_active() {
                watch.next = watch.next.max(from);
            }
            watch.has_news = true;
            return true;
        }
        let has_room = self.watches.len() < OBJECTS_MAX;
        if has_room {
            let selectors = examiner.vital_selectors(object);
            let watch = Watch {
                vitals: Vitals::default(),
                selectors,
                next: from,
                has_news: true,
            };
            self.watches.insert(object.clone(), watch);
        }
        has_room
    }

    /// Watches an object that an open incident has.
    pub(super) fn resume(
        &mut self,
        object: &ObjectId,
        since: Timestamp,
        from: Index,
        examiner: &Examiner<'_>,
    ) {
        self.watch(object, from, examiner);
        if let Some(watch) = self.watches.get_mut(object) {
            (watch.vitals, watch.next) = (Vitals::lasting_since(since), watch.next.min(from));
        }
    }

    /// The selectors of the events that it needs, each with the first frame.
    pub(super) fn wanted(&self) -> impl Iterator<Item = (&str, Index)> {
        let active = self.watches.values().filter(|it| it.is_active());
        active.flat_map(|watch| watch.selectors.iter().map(|it| (&**it, watch.next)))
    }

    /// Applies an event of the history. With `is_entry`, it is an older one from the state.
    pub(super) fn apply(&mut self, event: &EventView<'_>, is_entry: bool, examiner: &Examiner<'_>) {
        let Some(vital) = examiner.vital(event) else {
            return;
        };
        let Some(watch) = self.watches.get_mut(&vital.object) else {
            return;
        };
        if !watch.is_active() || (event.index() < watch.next) != is_entry {
            return;
        }
        let time = event.time().min(examiner.now());
        if let Some(lines) = lines_of(event, &vital, examiner) {
            watch.vitals.lines = Some(lines);
        }
        // The state has only the last event of each instance, which tells nothing about the time before it.
        if !is_entry && watch.vitals.is_unreported() {
            watch.vitals.judge(time);
        }
        watch.vitals.apply(vital, EventRef::of(event), time);
    }

    /// Compares what it knows with the state, whose last frame is before `next`. Returns the number of failures for which
    /// there is no room.
    pub(super) fn compare_with_state(&mut self, next: Index, examiner: &Examiner<'_>) -> u64 {
        let (now, lingering) = (examiner.now(), examiner.lingering());
        let confirmed: BTreeSet<_> = lingering.iter().filter_map(|it| it.entry.clone()).collect();
        let is_over = |entry: &ObjectId| {
            let is_healthy = |event: StoredEvent| {
                let state = examiner.vital(&event.view()).map(|it| it.state);
                matches!(state, Some(VitalState::Works | VitalState::Gone))
            };
            !confirmed.contains(entry) && examiner.current_event(entry).is_none_or(is_healthy)
        };
        for watch in self.watches.values_mut() {
            watch.vitals.end_troubles(is_over, now);
        }
        let mut dropped = 0;
        for vital in lingering {
            let event = vital
                .entry
                .as_ref()
                .and_then(|it| examiner.current_event(it));
            dropped += u64::from(!self.watch(&vital.object, next, examiner));
            if let Some((watch, event)) = self.watches.get_mut(&vital.object).zip(event)
                && !watch.vitals.has_trouble(&vital.slot)
            {
                watch.vitals.apply(vital, EventRef::of(&event.view()), now);
            }
        }
        dropped
    }

    /// Decides, after all events before the frame `next`. Unless `is_current`, later frames wait.
    pub(super) fn judge(&mut self, next: Index, is_current: bool, now: Timestamp) {
        for watch in self.watches.values_mut() {
            if watch.is_active() {
                watch.has_news &= watch.next >= next || !is_current;
                watch.next = watch.next.max(next);
            }
            watch.vitals.judge(now);
        }
        self.watches
            .retain(|_, it| it.has_news || !it.vitals.is_over(now));
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = Failure> {
        self.watches
            .iter()
            .filter_map(|(object, it)| it.vitals.failure(object))
    }

    pub(super) fn len(&self) -> usize {
        self.watches.len()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.watches
            .values()
            .all(|it| !it.has_news && it.vitals.is_calm())
    }
}

impl Watch {
    fn is_active(&self) -> bool {
        self.has_news || self.vitals.needs_events()
    }
}

fn lines_of(event: &EventView<'_>, vital: &Vital, examiner: &Examiner<'_>) -> Option<Lines> {
    let rules = examiner.explainer().rules;
    if vital.state == VitalState::Works || !rules.has_output(event) {
        return None;
    }
    let outputs = rules.describe(event).output;
    // Each stream gets its share, so a busy stdout does not push out stderr.
    let share = LINES_MAX / outputs.len().max(1);
    let last_of = |text: &str| {
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(share)..]
            .iter()
            .map(|it| cut(it))
            .collect::<Vec<_>>()
    };
    let lines: Vec<_> = outputs.iter().flat_map(|it| last_of(&it.text)).collect();
    (!lines.is_empty()).then(|| Lines {
        event: EventRef::of(event),
        lines,
    })
}
