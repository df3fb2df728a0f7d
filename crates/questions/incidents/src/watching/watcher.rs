//! Passes events to the watches of objects, alerts and rates.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use tidings_access::RESERVED_TOPICS;
use tidings_api_types::incidents::Incident;
use tidings_cause_rules::{ObjectId, after};
use tidings_causes::{ALERT_TOPIC, Examiner};
use tidings_encoding::{EventView, Index, Severity, Timestamp};
use tidings_filter::{Filter, NamespaceSet, TopicSet};
use tidings_history::{MomentError, Question, StoredEvent, first_frame_at, visible_entry};

use super::alerts::Alerts;
use super::objects::Objects;
use super::rates::{KnownTimes, Rates};
use crate::failure::{Failure, MINUTE, Subject, id_of};
use crate::inflow::{Batch, Inflow};

/// How far a new leader looks back in the history. The state has what has failed for longer.
const LOOK_BACK_TIME: i64 = 30 * MINUTE;
/// The same in frames, for a timeline with a storm.
const LOOK_BACK_FRAMES_MAX: u64 = 1_000_000;
/// How often the state is searched for what neither starts nor ends.
const COMPARE_INTERVAL: i64 = MINUTE;
/// A step reads so many frames at once, and further ones only within this time.
const WINDOW_FRAMES: u64 = 25_000;
const READ_TIME_MAX: Duration = Duration::from_secs(2);
/// The same while publishers saturate the server, so that the tracker costs them little.
const SATURATED_READ_TIME_MAX: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Watcher {
    objects: Objects,
    alerts: Alerts,
    rates: Rates,
    /// The alerts that have fired since the last step.
    new_alerts: Vec<StoredEvent>,
    /// The time up to which the objects are judged.
    judged: Timestamp,
    /// When they were last compared with the state.
    compared: Option<Timestamp>,
    /// The frames that the last step has left unread.
    pub(crate) frames_behind: u64,
    dropped: u64,
}

/// Selects events as [`TopicSet`] does, and also by the prefix of a key.
struct Selection<'a> {
    exact: TopicSet,
    /// Each with its topic.
    prefixes: Vec<(&'a str, &'a str)>,
    /// At least the selected events.
    wider: TopicSet,
}

impl Watcher {
    /// Finds what fails now: in the state, in the latest history, and among the objects of the open incidents.
    pub(crate) fn start<'a>(
        open: impl Iterator<Item = &'a Incident>,
        inflow: &Inflow,
        examiner: &Examiner<'_>,
    ) -> Result<Watcher, MomentError> {
        let (explainer, mut watcher) = (examiner.explainer(), Watcher::default());
        let (history, view, rules) = (explainer.past.history(), explainer.view, explainer.rules);
        let end = inflow.restart(|| history.newest()).next();
        let from = first_frame_at(history, after(examiner.now(), -LOOK_BACK_TIME))?;
        let from = from.clamp(Index(end.get().saturating_sub(LOOK_BACK_FRAMES_MAX)), end);

        let mut alerts_from = from;
        for incident in open {
            let firing = incident.alerts.iter().filter(|it| it.ended.is_none());
            let published = firing.filter(|it| {
                view.entry(ALERT_TOPIC, &it.alert.namespace, &it.alert.key)
                    .is_none()
            });
            alerts_from = published.map(|it| it.index).fold(alerts_from, Index::min);
            let is_of_alert = |index| incident.alerts.iter().any(|it| it.index == index);
            for it in incident
                .objects
                .iter()
                .filter(|it| it.ended.is_none() && !is_of_alert(it.index))
            {
                let id = id_of(&it.object);
                let has_entry = view.entry(&id.topic, &id.namespace, &id.key).is_some();
                watcher.objects.resume(
                    &id,
                    it.since,
                    if has_entry { from } else { from.min(it.index) },
                    examiner,
                );
            }
        }
        watcher.alerts.watch(alerts_from);
        watcher.read_state(from, examiner);

        let mut question =
            Question::new(Filter::everything(rules.clone()).at_least(Severity::Warning));
        question.frames = from..end;
        let mut batch = Batch::default();
        explainer
            .past
            .scan_routinely(&question, explainer.limit, |event| {
                batch.note(event, rules.severity(event));
                ControlFlow::Continue(())
            })?;
        watcher.add(batch, examiner);
        Ok(watcher)
    }

    /// Watches the objects with failing entries, and applies their entries from before the frame `from`.
    fn read_state(&mut self, from: Index, examiner: &Examiner<'_>) {
        let (view, rules) = (examiner.explainer().view, examiner.explainer().rules);
        let mut entries = view.entries_by_index();
        entries.retain(|it| it.modify_index < from);
        let failures = Filter::everything(rules.clone()).at_least(Severity::Warning);
        for event in entries.iter().filter_map(|it| visible_entry(it, &failures)) {
            if event.view().topic() == ALERT_TOPIC {
                self.alerts
                    .apply(&event.view(), true, true, rules, examiner.now());
            } else if let Some(vital) = examiner.vital(&event.view()) {
                self.dropped += u64::from(!self.objects.watch(&vital.object, from, examiner));
            }
        }
        let selectors: BTreeSet<String> =
            self.objects.wanted().map(|(it, _)| it.to_owned()).collect();
        if let Some(selection) = Selection::new(&selectors) {
            let filter = Filter::new(
                selection.wider.clone(),
                NamespaceSet::All,
                None,
                rules.clone(),
            );
            let exact = Filter::new(
                selection.exact.clone(),
                NamespaceSet::All,
                None,
                rules.clone(),
            );
            for event in entries.iter().filter_map(|it| visible_entry(it, &filter)) {
                if exact.matches(&event.view()) || selection.has_prefix(&event.view()) {
                    self.objects.apply(&event.view(), true, examiner);
                }
            }
        }
    }

    /// Begins to watch what has had a warning or an error.
    pub(crate) fn add(&mut self, batch: Batch, examiner: &Examiner<'_>) {
        self.dropped += batch.dropped;
        let mut objects = BTreeMap::<ObjectId, Index>::new();
        for topic in batch.topics.into_values() {
            let first = topic.all.event.view();
            if first.topic() == ALERT_TOPIC {
                // Another namespace can have an earlier alert.
                objects
                    .entry(ObjectId::new(ALERT_TOPIC, "", ""))
                    .and_modify(|it| *it = topic.all.first.min(*it))
                    .or_insert(topic.all.first);
                self.new_alerts
                    .extend(topic.keys.into_values().map(|it| it.event));
                continue;
            }
            let is_of_application =
                !examiner.is_of_source(&first) && !RESERVED_TOPICS.contains(&&*first.topic());
            let mut has_objects = false;
            for noted in topic.keys.values() {
                let event = noted.event.view();
                if let Some(vital) = examiner.vital(&event) {
                    objects
                        .entry(vital.object)
                        .and_modify(|it| *it = noted.first.min(*it))
                        .or_insert(noted.first);
                    has_objects = true;
                } else if is_of_application && !event.key().is_empty() {
                    self.rates.add(ObjectId::of(&event), noted, examiner);
                }
            }
            if has_objects {
                self.dropped += topic.unlisted;
            } else if is_of_application {
                self.rates.add(
                    ObjectId::new(&first.topic(), &first.namespace(), ""),
                    &topic.all,
                    examiner,
                );
            }
        }
        for (object, from) in objects {
            match &*object.topic {
                ALERT_TOPIC => self.alerts.watch(from),
                _ => self.dropped += u64::from(!self.objects.watch(&object, from, examiner)),
            }
        }
    }

    /// Reads the new events of the objects and alerts that it watches, as far as its time allows, and decides.
    pub(crate) fn read(
        &mut self,
        frames_max: Option<u64>,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        let (explainer, now, began) = (examiner.explainer(), examiner.now(), Instant::now());
        let end = explainer.view.index.next();
        let alerts = self.alerts.wanted().map(|from| (ALERT_TOPIC, from));
        let wanted = self.objects.wanted().chain(alerts);
        let (selectors, starts): (BTreeSet<_>, Vec<_>) =
            wanted.map(|(it, from)| (it.to_owned(), from)).unzip();
        let mut next = end;
        if let Some((selection, from)) = Selection::new(&selectors).zip(starts.into_iter().min()) {
            next = from.min(end);
            let mut has_time = true;
            while next < end && has_time {
                let window = next..end.min(Index(next.get() + frames_max.unwrap_or(WINDOW_FRAMES)));
                next = window.end;
                self.read_frames(window, &selection, examiner)?;
                let time_max = match explainer.past.is_saturated() {
                    true => SATURATED_READ_TIME_MAX,
                    false => READ_TIME_MAX,
                };
                has_time = frames_max.is_none() && began.elapsed() < time_max;
            }
        }
        self.frames_behind = end.get() - next.get();
        let (new_alerts, is_current) = (std::mem::take(&mut self.new_alerts), next == end);
        match is_current {
            true => self.judged = now,
            // An alert must not wait for the frames before it.
            false => new_alerts
                .iter()
                .for_each(|it| self.apply_alert(&it.view(), examiner)),
        }
        if is_current
            && self
                .compared
                .is_none_or(|it| after(it, COMPARE_INTERVAL) <= now)
        {
            self.compared = Some(now);
            self.dropped += self.objects.compare_with_state(next, examiner);
        }
        self.objects.judge(next, is_current, self.judged);
        self.alerts.judge(next, is_current, now);
        Ok(())
    }

    fn read_frames(
        &mut self,
        frames: Range<Index>,
        selection: &Selection<'_>,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        let explainer = examiner.explainer();
        let filter = |topics: &TopicSet| {
            Filter::new(
                topics.clone(),
                NamespaceSet::All,
                None,
                explainer.rules.clone(),
            )
        };
        let (mut question, exact) = (
            Question::new(filter(&selection.wider)),
            filter(&selection.exact),
        );
        question.frames = frames;
        let searched = explainer
            .past
            .scan_routinely(&question, explainer.limit, |event| {
                self.judged = self.judged.max(event.time().min(examiner.now()));
                if event.topic_escaped() == ALERT_TOPIC {
                    self.apply_alert(event, examiner);
                } else if selection.prefixes.is_empty()
                    || exact.matches(event)
                    || selection.has_prefix(event)
                {
                    self.objects.apply(event, false, examiner);
                }
                ControlFlow::Continue(())
            })?;
        searched
            .is_complete
            .then_some(())
            .ok_or(MomentError::TimeLimit)
    }

    fn apply_alert(&mut self, event: &EventView<'_>, examiner: &Examiner<'_>) {
        let explainer = examiner.explainer();
        let entry = explainer
            .view
            .entry(ALERT_TOPIC, &event.namespace(), &event.key());
        if self.alerts.wanted().is_some() {
            self.alerts.apply(
                event,
                false,
                entry.is_some(),
                explainer.rules,
                examiner.now(),
            );
        }
    }

    /// Compares the errors of applications with their past.
    pub(crate) fn judge_rates(
        &mut self,
        known: KnownTimes<'_>,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        self.rates.judge(known, examiner)
    }

    /// What fails, and what has failed a short time ago. An object that fails in two ways is one failure.
    pub(crate) fn failures(&self, examiner: &Examiner<'_>) -> BTreeMap<Subject, Failure> {
        let mut failures = BTreeMap::<Subject, Failure>::new();
        // What has failed up to the frames that it has read can be long over, so it opens no incident yet.
        let objects = self.objects.failures().map(|it| Failure {
            is_minor: it.is_minor || self.frames_behind > 0,
            ..it
        });
        let all = objects
            .chain(self.rates.failures())
            .chain(self.alerts.failures(examiner.now()));
        let weight = |it: &Failure| (!it.is_minor, it.ended.is_none(), it.ended);
        for failure in all {
            if failures
                .get(&failure.subject)
                .is_none_or(|known| weight(known) < weight(&failure))
            {
                failures.insert(failure.subject.clone(), failure);
            }
        }
        failures
    }

    pub(crate) fn len(&self) -> usize {
        self.objects.len() + self.alerts.len() + self.rates.len()
    }

    /// Warnings and errors that it has not examined.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped + self.alerts.dropped
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.objects.is_idle() && self.alerts.wanted().is_none() && self.rates.is_idle()
    }
}

impl<'a> Selection<'a> {
    /// `None` without selectors, which would select everything.
    fn new(selectors: &'a BTreeSet<String>) -> Option<Selection<'a>> {
        let prefix_of = |it: &'a str| {
            it.strip_suffix('*')
                .filter(|it| it.ends_with('/'))?
                .split_once(':')
        };
        let all = || selectors.iter().map(String::as_str);
        (!selectors.is_empty()).then(|| Selection {
            exact: TopicSet::parse(all()),
            prefixes: all().filter_map(prefix_of).collect(),
            wider: TopicSet::parse(all().map(|it| prefix_of(it).map_or(it, |(topic, _)| topic))),
        })
    }

    fn has_prefix(&self, event: &EventView<'_>) -> bool {
        let has_key = |prefix: &str| {
            event.key().starts_with(prefix)
                || event.filter_keys().iter().any(|it| it.starts_with(prefix))
        };
        self.prefixes
            .iter()
            .any(|(topic, prefix)| event.topic() == *topic && has_key(prefix))
    }
}
