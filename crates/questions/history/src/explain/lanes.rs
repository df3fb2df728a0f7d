//! Turns the events of objects into spans of their states.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use tidings_api_types::history::{Lane, LaneRelation, Lanes, ObjectName, Span, Tone};
use tidings_encoding::{EventView, FrameView, Index, Severity, Timestamp};
use tidings_rules::{AppliedRules, ObjectStatus, Phase, Rules};
use tidings_timeline::{HistoryError, HistoryReader};

use super::explainer::Explainer;
use super::names::shown_name;
use super::stored_event::StoredEvent;
use crate::entry_effect::Effect;
use crate::lines::split_lines;
use crate::{Order, Question};

/// How many events a question turns into spans.
const EVENTS_MAX: usize = 50_000;
/// How many of them may be before the range. They are needed for the states at its start.
const EARLIER_EVENTS_MAX: usize = 5_000;
/// Maximum number of spans of a lane.
const SPANS_MAX: usize = 200;
/// Size of one read of the events whose sentences are needed.
const READ_BYTES: usize = 240 << 10;

/// The state after a deletion, unless a rule names one.
pub(super) const DELETED: &str = "deleted";

/// Collects the events of objects, newest first.
pub(super) struct LaneCollector<'a> {
    rules: &'a Rules,
    times: Range<Timestamp>,
    /// By topic, namespace, key and instance, with a newline after each.
    lanes: HashMap<String, Draft, RandomState>,
    /// Avoids an allocation for each event.
    address: String,
    events: usize,
    earlier_events: usize,
    /// Whether a limit has left out spans.
    is_cut: bool,
}

struct Draft {
    object: ObjectName,
    node: String,
    relation: LaneRelation,
    /// Newest first.
    starts: Vec<Start>,
    /// Whether the state at the start of the range is known, so that older events do not matter.
    is_complete: bool,
    /// Whether its newest event has put an entry of the state.
    is_entry: bool,
}

/// The start of a span.
struct Start {
    state: String,
    tone: Tone,
    is_end: bool,
    is_deletion: bool,
    time: Timestamp,
    index: Index,
    id: String,
    /// Empty if it is yet to be read from the history. Most spans are left out, so that saves much time.
    sentence: String,
}

impl Explainer<'_> {
    /// The states of the objects whose events match a question, during its times.
    ///
    /// # Errors
    /// The history cannot be read.
    pub fn lanes(&self, question: Question, lanes_max: usize) -> Result<Lanes, HistoryError> {
        let mut lanes = LaneCollector::new(self.rules, question.times.clone());
        let question = Question {
            times: Timestamp::MIN..question.times.end,
            order: Order::NewestFirst,
            ..question
        };
        let searched = self.past.scan(&question, self.limit, |it| {
            lanes.add(it, &self.rules.apply_to(it), LaneRelation::Own)
        })?;
        lanes.finish(self.past.history(), lanes_max, searched.is_complete)
    }
}

impl<'a> LaneCollector<'a> {
    pub(super) fn new(rules: &'a Rules, times: Range<Timestamp>) -> LaneCollector<'a> {
        LaneCollector {
            rules,
            times,
            lanes: HashMap::default(),
            address: String::new(),
            events: 0,
            earlier_events: 0,
            is_cut: false,
        }
    }

    /// Adds an event of the history that is older than the previous one. Breaks at the limit on events.
    pub(super) fn add(
        &mut self,
        event: &EventView<'_>,
        applied: &AppliedRules<'_>,
        relation: LaneRelation,
    ) -> ControlFlow<()> {
        self.add_start(event, applied, relation, String::new());
        self.events += 1;
        self.earlier_events += usize::from(event.time() < self.times.start);
        match self.events < EVENTS_MAX && self.earlier_events < EARLIER_EVENTS_MAX {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    }

    /// Adds the last event of an entry, which the history may have lost.
    pub(super) fn add_entry(
        &mut self,
        event: &EventView<'_>,
        applied: &AppliedRules<'_>,
        relation: LaneRelation,
    ) {
        if event.time() < self.times.end && self.lanes.len() < EVENTS_MAX {
            self.add_start(
                event,
                applied,
                relation,
                self.rules.describe(event).sentence,
            );
        }
    }

    fn add_start(
        &mut self,
        event: &EventView<'_>,
        applied: &AppliedRules<'_>,
        relation: LaneRelation,
        sentence: String,
    ) {
        let effect = Effect::of(event);
        let is_deletion = effect == Some(Effect::Deleted);
        let ObjectStatus {
            state,
            phase,
            instance,
        } = match applied.status() {
            Some(status) if !is_deletion || status.phase == Phase::Ended => status,
            status if is_deletion => ObjectStatus {
                state: DELETED.into(),
                phase: Phase::Ended,
                instance: status.map(|it| it.instance).unwrap_or_default(),
            },
            _ => return,
        };
        self.address.clear();
        for part in [
            event.topic_escaped(),
            event.namespace_escaped(),
            event.key_escaped(),
            &instance,
        ] {
            self.address.extend([part, "\n"]);
        }
        let lane = self.lanes.entry_ref(&*self.address).or_insert_with(|| {
            let mut object = shown_name(event, self.rules);
            if !instance.is_empty() {
                object.name = format!("{} ({instance})", object.name);
            }
            let node = applied.node().into_owned();
            Draft {
                object,
                node,
                relation,
                starts: Vec::new(),
                is_complete: false,
                is_entry: !is_deletion && effect.is_some(),
            }
        });
        if lane.is_complete {
            return;
        }
        let start = Start {
            state: state.into_owned(),
            tone: tone_of(applied.severity(), phase),
            is_end: phase == Phase::Ended,
            is_deletion,
            time: event.time(),
            index: event.index(),
            id: event.id().into_owned(),
            sentence,
        };
        // The deletion of an object that has ended long before is of no interest.
        lane.starts.pop_if(|later| {
            (&later.state, later.tone) == (&start.state, start.tone)
                || (later.is_deletion && start.is_end)
        });
        let is_full = lane.starts.len() + 1 == SPANS_MAX;
        self.is_cut |= is_full;
        lane.is_complete = is_full || start.time < self.times.start;
        if !(start.is_end && start.time < self.times.start) {
            lane.starts.push(start);
        }
    }

    /// Ends the lanes of entries for which `deletion_of` finds a later deletion. Without a payload, that has no relations,
    /// so it was not among the added events.
    pub(super) fn end_deleted<E>(
        &mut self,
        deletion_of: impl Fn(&ObjectName) -> Result<Option<StoredEvent>, E>,
    ) -> Result<(), E> {
        for lane in self.lanes.values_mut() {
            if !lane.is_entry || lane.starts.first().is_none_or(|it| it.is_end) {
                continue;
            }
            let Some(deletion) = deletion_of(&lane.object)? else {
                continue;
            };
            let event = deletion.view();
            if event.time() < self.times.start {
                lane.starts.clear();
            } else if event.time() < self.times.end {
                let start = Start {
                    state: DELETED.to_owned(),
                    tone: Tone::Ended,
                    is_end: true,
                    is_deletion: true,
                    time: event.time(),
                    index: event.index(),
                    id: event.id().into_owned(),
                    sentence: String::new(),
                };
                lane.starts.insert(0, start);
            }
        }
        Ok(())
    }

    /// The `lanes_max` most important lanes. `has_all_events` is false if older events were not added.
    pub(super) fn finish(
        self,
        history: &dyn HistoryReader,
        lanes_max: usize,
        has_all_events: bool,
    ) -> Result<Lanes, HistoryError> {
        let drafts = self.lanes.into_values();
        let mut drafts: Vec<_> = drafts
            .filter(|it| it.starts.iter().any(|start| !start.is_deletion))
            .collect();
        drafts.sort_by_cached_key(Draft::importance);
        let omitted_lanes = drafts.len().saturating_sub(lanes_max) as u64;
        drafts.truncate(lanes_max);
        drafts.sort_by_cached_key(|it| {
            let first = it.starts.last().map(|start| (start.time, start.index));
            (
                it.relation,
                it.object.topic.clone(),
                first,
                it.object.name.clone(),
            )
        });
        read_sentences(&mut drafts, history, self.rules)?;
        Ok(Lanes {
            lanes: drafts.into_iter().map(Draft::into_lane).collect(),
            omitted_lanes,
            more: self.is_cut || !has_all_events,
        })
    }
}

impl Draft {
    /// Sorts the most important lane first: the object's own, then those that have not ended, failures, and recent ones.
    fn importance(&self) -> impl Ord + use<> {
        let worst = self.starts.iter().map(|it| it.tone.max(Tone::Busy)).max();
        let newest = self
            .starts
            .first()
            .map(|it| (!it.is_end, it.time, it.index));
        let is_own = self.relation == LaneRelation::Own;
        let is_active = newest.is_some_and(|(is_active, ..)| is_active);
        (
            Reverse((is_own, is_active && worst > Some(Tone::Busy), worst, newest)),
            self.object.key.clone(),
        )
    }

    fn into_lane(self) -> Lane {
        let mut next: Option<Timestamp> = None;
        let spans = self.starts.into_iter().map(|start| {
            // The clocks of publishers can differ.
            let since = next.map_or(start.time, |next| start.time.min(next));
            let until = next.replace(since);
            Span {
                state: start.state,
                tone: start.tone.into(),
                since,
                until: if start.is_end { Some(since) } else { until },
                index: start.index,
                id: start.id,
                sentence: start.sentence,
            }
        });
        let mut spans: Vec<_> = spans.collect();
        spans.reverse();
        Lane {
            object: self.object,
            node: self.node,
            relation: self.relation.into(),
            spans,
        }
    }
}

pub(super) fn tone_of(severity: Severity, phase: Phase) -> Tone {
    match (severity, phase) {
        (Severity::Error, _) => Tone::Error,
        (Severity::Warning, _) => Tone::Warning,
        (Severity::Info, Phase::Busy) => Tone::Busy,
        (Severity::Info, Phase::Steady) => Tone::Good,
        (Severity::Info, Phase::Ended) => Tone::Ended,
    }
}

/// Fills in the missing sentences, as far as the history still has their events.
fn read_sentences(
    lanes: &mut [Draft],
    history: &dyn HistoryReader,
    rules: &Rules,
) -> Result<(), HistoryError> {
    let starts = lanes.iter_mut().flat_map(|lane| &mut lane.starts);
    let starts = starts.filter(|it| it.sentence.is_empty() && it.index >= history.oldest());
    let mut wanted: BTreeMap<_, _> = starts.map(|it| ((it.index, it.id.clone()), it)).collect();
    let mut frames: Vec<Index> = wanted.keys().map(|(index, _)| *index).collect();
    frames.dedup();
    let mut rest = &frames[..];
    while !rest.is_empty() {
        let (lines, count) = match history.read_stored(rest, READ_BYTES) {
            Ok((_, 0)) | Err(HistoryError::Gap { .. }) => break,
            read => read?,
        };
        for frame in split_lines(&lines, Order::OldestFirst).flat_map(FrameView::parse_stored) {
            for event in frame.events() {
                if let Some(start) = wanted.remove(&(event.index(), event.id().into_owned())) {
                    start.sentence = rules.sentence(event).unwrap_or_default();
                }
            }
        }
        rest = &rest[count..];
    }
    Ok(())
}
