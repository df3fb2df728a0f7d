//! The smaller questions that tracking incidents needs beside the ranking.

use std::fmt;
use std::ops::Range;

use tidings_api_types::history::ObjectName;
use tidings_api_types::incidents::EndingChange;
use tidings_cause_rules::{Change, ChangeKind, ObjectId, Place, Record, Sign, Vital, World, after};
use tidings_encoding::{EventView, Severity, Timestamp};
use tidings_history::{Explainer, MomentError, StoredEvent};

use crate::reading::naming::objects_of;
use crate::reading::{MINUTE, Reader, Scan, Sources};
use crate::writer::fields;

/// Any risky change of a related object can have ended a trouble this long before its end. An alert ends minutes after
/// its condition.
const MEND_TIME: i64 = 10 * MINUTE;
/// The same for a change of the object that has caused it.
const ROLLBACK_TIME: i64 = 60 * MINUTE;
/// Events of an application's object that are read.
const EVENTS_MAX: usize = 50;
/// Working nodes that are compared with those that are down.
const OTHER_NODES_MAX: usize = 200;

/// Reads the timeline at one moment, as far as the explainer's caller may. It caches its answers, and all calls block.
pub struct Examiner<'a> {
    reader: Reader<'a>,
}

/// The objects whose change can have ended a trouble.
#[derive(Debug, Default)]
pub struct Suspects {
    /// The object whose change has caused it, and the path of the changed field.
    pub cause: Option<(ObjectId, String)>,
    /// Those that failed, and those between them and the cause.
    pub others: Vec<ObjectId>,
}

impl<'a> Examiner<'a> {
    /// Reads nothing yet.
    pub fn new(explainer: &'a Explainer<'a>, sources: Sources, now: Timestamp) -> Examiner<'a> {
        Examiner {
            reader: Reader::new(explainer, sources, now),
        }
    }

    /// The explainer that it reads with.
    pub fn explainer(&self) -> &'a Explainer<'a> {
        self.reader.explainer()
    }

    /// The moment.
    pub fn now(&self) -> Timestamp {
        self.reader.now()
    }

    /// Whether a source with rules has sent the event.
    pub fn is_of_source(&self, event: &EventView<'_>) -> bool {
        let source = self.reader.source_of(&event.topic());
        source.is_some_and(|it| it.name() == event.source())
    }

    /// What an event of a source means for incidents.
    pub fn vital(&self, event: &EventView<'_>) -> Option<Vital> {
        self.reader
            .source_of(&event.topic())?
            .vital(event, &self.reader)
    }

    /// The failures of all sources that no event reports.
    pub fn lingering(&self) -> Vec<Vital> {
        let sources = self.reader.sources.iter();
        sources.flat_map(|it| it.lingering(&self.reader)).collect()
    }

    /// The event that has written an entry of the state.
    pub fn current_event(&self, id: &ObjectId) -> Option<StoredEvent> {
        self.reader.current_event(id)
    }

    /// Such as "50 of 500 nodes are down, all in zone b". The nodes are of one cluster.
    pub fn outage_of_nodes(&self, nodes: &[ObjectId]) -> Option<String> {
        let (first, reader) = (nodes.first()?, &self.reader);
        let source = reader.source_of(&first.topic)?;
        let traits = |node: &ObjectId| reader.current(node).map(|it| source.traits(&it));
        let all = reader.containing(&first.topic, Place::Namespace(&first.namespace), "");
        let failed: Vec<_> = nodes.iter().filter_map(traits).collect();
        let others = all
            .iter()
            .filter(|it| !nodes.contains(it))
            .take(OTHER_NODES_MAX);
        let others: Vec<_> = others.filter_map(traits).collect();
        let is_common =
            |name: &String, nodes: &[Vec<String>]| nodes.iter().all(|it| it.contains(name));
        let mut shared = failed.first().into_iter().flatten();
        let shared = shared.find(|it| is_common(it, &failed) && !is_common(it, &others));
        let shared = shared.map(|it| format!(", all {it}")).unwrap_or_default();
        let total = all.len().max(nodes.len());
        Some(format!("{} of {total} nodes are down{shared}", nodes.len()))
    }

    /// Selects the events that have a [`Vital`] of an object. A key that ends in `/*` is a prefix.
    pub fn vital_selectors(&self, id: &ObjectId) -> Vec<String> {
        let source = self.reader.source_of(&id.topic);
        source
            .map(|it| it.vital_selectors(id, &self.reader))
            .unwrap_or_default()
    }

    /// The topic from which the authors of a topic's changes can come.
    pub fn authors_topic(&self, topic: &str) -> Option<&'static str> {
        self.reader.source_of(topic)?.authors_topic()
    }

    /// The objects that an alert or an application's failure is about.
    pub fn objects_of(&self, event: &EventView<'_>) -> Vec<ObjectId> {
        let payload = serde_json::from_str(event.payload()).unwrap_or_default();
        objects_of(event, &payload, true, &self.reader)
    }

    /// An object with its name for people.
    pub fn object_name(&self, id: &ObjectId) -> ObjectName {
        self.reader.object_name(id)
    }

    /// Such as "Deployment web crashes.", or with the name of an alert "Deployment web has the alert HighErrorRate."
    pub fn symptom(&self, id: &ObjectId, sign: Sign, alert: Option<&str>) -> String {
        self.reader.symptom(id, sign, alert)
    }

    /// The change after which a trouble ended. A change of the field that has caused it comes first.
    ///
    /// # Errors
    /// The history cannot be read.
    pub fn ending_change(
        &self,
        suspects: &Suspects,
        trouble: Range<Timestamp>,
    ) -> Result<Option<EndingChange>, MomentError> {
        let (cause, path) = suspects
            .cause
            .as_ref()
            .map(|(id, path)| (id, &**path))
            .unzip();
        let (path, mut candidates) = (path.unwrap_or_default(), Vec::new());
        for id in cause.into_iter().chain(&suspects.others) {
            let is_cause = Some(id) == cause;
            for change in self.changes(id, is_cause) {
                let time = change.record.time;
                let is_rollback = is_cause
                    && (change.kind != ChangeKind::Edited
                        || path.is_empty()
                        || change.fields.iter().any(|it| it.path == path));
                let age_max = if is_rollback {
                    ROLLBACK_TIME
                } else {
                    MEND_TIME
                };
                // Sources report with some delay.
                let is_in_time = time > trouble.start
                    && (after(trouble.end, -age_max)..after(trouble.end, 5)).contains(&time);
                if is_in_time && (is_rollback || self.has_effects(&change)) {
                    candidates.push(((is_rollback, time), change));
                }
            }
        }
        let best = candidates.into_iter().max_by_key(|(rank, _)| *rank);
        self.reader.scanner.finish()?;
        let Some((_, change)) = best else {
            return Ok(None);
        };
        let explainer = self.explainer();
        let event = explainer.find_event(change.record.index, Some(&change.record.event_id))?;
        Ok(event.map(|event| EndingChange {
            event: event.with_summary(explainer.rules),
            fields: fields(&change, path).0,
            changed_by: self.reader.authors(&change, &event),
        }))
    }

    fn changes(&self, id: &ObjectId, is_cause: bool) -> Vec<Change> {
        match self.reader.source_of(&id.topic) {
            Some(source) => source.changes(id, &self.reader),
            None if is_cause => self.application_changes(id),
            None => Vec::new(),
        }
    }

    /// The events of an application's object, such as a feature flag, except its failures.
    fn application_changes(&self, id: &ObjectId) -> Vec<Change> {
        let (selector, mut changes) = (format!("{}:{}", id.topic, id.key), Vec::new());
        let (selectors, times) = ([&*selector], self.reader.around(ROLLBACK_TIME, MINUTE));
        let scan = Scan::new(
            &selectors,
            Place::Namespace(&id.namespace),
            times,
            EVENTS_MAX,
        );
        self.reader.scanner.scan(scan, |event| {
            if self.explainer().rules.severity(event) == Severity::Info {
                changes.push(Change {
                    kind: ChangeKind::Edited,
                    record: Record::of(event),
                    before: None,
                    fields: Vec::new(),
                });
            }
        });
        changes
    }

    fn has_effects(&self, change: &Change) -> bool {
        let source = self.reader.source_of(&change.record.id.topic);
        change.kind != ChangeKind::Edited
            || source.is_some_and(|it| !it.effects(change, None, &self.reader).is_empty())
    }
}

impl fmt::Debug for Examiner<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Examiner").finish_non_exhaustive()
    }
}
