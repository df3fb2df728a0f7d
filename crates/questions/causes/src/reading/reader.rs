//! The versions of objects, for the rules of the sources.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use memchr::memmem::Finder;
use serde_json::Value;
use tidings_api_types::history::BlindSpotKind;
use tidings_api_types::incidents;
use tidings_cause_rules::{
    Change, Name, NameKind, ObjectHistory, ObjectId, Place, Record, SourceRules, World, after,
};
use tidings_encoding::{Index, Timestamp};
use tidings_filter::{Filter, TopicSet};
use tidings_history::{Explainer, StoredEvent, visible_entry};
use tidings_timeline::{Entry, EntryName};

use super::cache::{Cache, cached};
use super::changes::{ChangeReader, Selection, version_before};
use super::scanner::{DAY, LATER, Scan, Scanner};

/// The rules of the sources that a program knows.
pub type Sources = &'static [&'static dyn SourceRules];

/// The timeline around one question.
pub(crate) struct Reader<'a> {
    pub(crate) scanner: Scanner<'a>,
    pub(crate) sources: Sources,
    now: Timestamp,
    visible: Filter,
    changes: ChangeReader,
    entries: Cache<String, [Arc<Entry>]>,
    histories: Cache<ObjectId, ObjectHistory>,
    current: Cache<ObjectId, Option<Rc<Record>>>,
    ids: Cache<String, [ObjectId]>,
    records: Cache<String, [Rc<Record>]>,
    cursors: Cache<String, Value>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(
        explainer: &'a Explainer<'a>,
        sources: Sources,
        now: Timestamp,
    ) -> Reader<'a> {
        Reader {
            scanner: Scanner::new(explainer),
            sources,
            now,
            visible: explainer.question_in(TopicSet::everything(), "*").filter,
            changes: ChangeReader::new(now),
            entries: Cache::default(),
            histories: Cache::default(),
            current: Cache::default(),
            ids: Cache::default(),
            records: Cache::default(),
            cursors: Cache::default(),
        }
    }

    pub(crate) fn explainer(&self) -> &'a Explainer<'a> {
        self.scanner.explainer
    }

    /// From so many seconds before the question to so many after it.
    pub(crate) fn around(&self, before: i64, later: i64) -> Range<Timestamp> {
        after(self.now, -before)..after(self.now, later)
    }

    pub(crate) fn source_of(&self, topic: &str) -> Option<&'static dyn SourceRules> {
        self.sources.iter().copied().find(|it| it.has_topic(topic))
    }

    /// The objects of all sources that a name means.
    pub(crate) fn find(&self, name: Name<'_>) -> Vec<ObjectId> {
        let sources = self.sources.iter().filter(|_| !name.text.is_empty());
        sources.flat_map(|it| it.find(name, self)).collect()
    }

    /// The kind and the name of an object, for people.
    pub(crate) fn describe(&self, id: &ObjectId) -> (String, String) {
        match self.source_of(&id.topic) {
            Some(source) => source.describe(id, self),
            None if id.topic.is_empty() => ("service".to_owned(), id.key.clone()),
            None => (id.topic.clone(), id.key.clone()),
        }
    }

    /// Lets an object have the versions of its events even if they were only published, and so left no entry.
    pub(crate) fn read_also_without_entry(&self, id: &ObjectId) {
        if !self.history(id).is_known() {
            let history = ObjectHistory {
                unchanged: None,
                changes: self.read_changes(id),
            };
            self.histories
                .borrow_mut()
                .insert(id.clone(), Rc::new(history));
        }
    }

    pub(crate) fn current_event(&self, id: &ObjectId) -> Option<StoredEvent> {
        let view = self.explainer().view;
        visible_entry(
            view.entry(&id.topic, &id.namespace, &id.key)?,
            &self.visible,
        )
    }

    /// A search in the events that no source has rules for.
    pub(crate) fn other_events(&self, times: Range<Timestamp>, count_max: usize) -> Scan<'static> {
        let names = self.sources.iter().map(|it| it.name());
        let sources: Vec<_> = names.chain([incidents::SOURCE]).collect();
        Scan::new(&[], Place::Anywhere, times, count_max).without("source", &sources)
    }

    fn selection<'s>(&self, topic: &'s str, place: Place<'s>) -> Selection<'s> {
        Selection {
            topic,
            source: self.source_of(topic),
            place,
        }
    }

    fn has_entries_of(&self, topic: &str) -> bool {
        self.explainer().view.topic_index(topic) > Index::ZERO
    }

    /// A slice is several times faster to search than the state's tree.
    fn entries(&self, topic: &str, place: Place<'_>) -> Rc<[Arc<Entry>]> {
        cached(&self.entries, format!("{topic} {place:?}"), || {
            let only = match place {
                Place::Namespace(name) => Some(name),
                Place::Cluster(_) | Place::Anywhere => None,
            };
            let from = EntryName {
                topic: topic.into(),
                namespace: only.unwrap_or_default().into(),
                key: "".into(),
            };
            let entries = self.explainer().view.list_from(from);
            let of_topic = entries.take_while(|it| {
                *it.name.topic == *topic && only.is_none_or(|name| *it.name.namespace == *name)
            });
            of_topic
                .filter(|it| place.has(&it.name.namespace))
                .cloned()
                .collect()
        })
    }

    /// The visible objects of the state whose entry meets a condition.
    fn select(
        &self,
        topic: &str,
        place: Place<'_>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Vec<ObjectId> {
        self.entries(topic, place)
            .iter()
            .filter(|it| is_wanted(it))
            .filter_map(|it| self.visible_id(it))
            .collect()
    }

    fn visible_id(&self, entry: &Entry) -> Option<ObjectId> {
        let is_visible =
            self.explainer().grants.is_unlimited() || visible_entry(entry, &self.visible).is_some();
        is_visible.then(|| ObjectId::new(&entry.name.topic, &entry.name.namespace, &entry.name.key))
    }

    /// The objects that were deleted since the start of the searched time.
    fn deleted(&self, topic: &str, place: Place<'_>) -> Rc<[ObjectId]> {
        if !self.has_entries_of(topic) {
            return Rc::default();
        }
        cached(&self.ids, format!("deleted {topic} {place:?}"), || {
            self.changes
                .deleted(&self.selection(topic, place), &self.scanner)
        })
    }

    fn read_changes(&self, id: &ObjectId) -> Vec<Change> {
        self.changes.of_object(
            id,
            &self.selection(&id.topic, Place::Namespace(&id.namespace)),
            &self.scanner,
        )
    }

    fn read_history(&self, id: &ObjectId) -> ObjectHistory {
        let entry = self
            .explainer()
            .view
            .entry(&id.topic, &id.namespace, &id.key);
        if entry.is_none()
            && !self
                .deleted(&id.topic, Place::Namespace(&id.namespace))
                .contains(id)
        {
            return ObjectHistory::default();
        }
        let times = self.around(DAY, LATER);
        let is_quiet = entry.is_some_and(|it| it.time < times.start);
        let changes = if is_quiet {
            Vec::new()
        } else {
            self.read_changes(id)
        };
        let current = || Some(Record::of(&visible_entry(entry?, &self.visible)?.view()));
        let unchanged = match entry {
            _ if !changes.is_empty() => None,
            Some(entry) if entry.time < times.end => current(),
            _ => {
                version_before(id, Index(u64::MAX), self.now, &self.scanner).unwrap_or_else(|| {
                    // The history has lost the version of that time, unless the object is newer.
                    current().filter(|_| {
                        entry.is_some_and(|it| {
                            it.create_index < self.explainer().past.history().oldest()
                        })
                    })
                })
            }
        };
        ObjectHistory { unchanged, changes }
    }
}

impl World for Reader<'_> {
    fn now(&self) -> Timestamp {
        self.now
    }

    fn history(&self, id: &ObjectId) -> Rc<ObjectHistory> {
        cached(&self.histories, id.clone(), || {
            Rc::new(self.read_history(id))
        })
    }

    fn current(&self, id: &ObjectId) -> Option<Rc<Record>> {
        let read = || Some(Record::of(&self.current_event(id)?.view()));
        Option::clone(&cached(&self.current, id.clone(), || Rc::new(read())))
    }

    fn containing(&self, topic: &str, place: Place<'_>, text: &str) -> Rc<[ObjectId]> {
        cached(
            &self.ids,
            format!("containing {topic} {place:?} {text}"),
            || {
                let finder = Finder::new(text);
                self.select(topic, place, |it| finder.find(it.body()).is_some())
                    .into()
            },
        )
    }

    fn with_key(
        &self,
        topic: &str,
        place: Place<'_>,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Vec<ObjectId> {
        self.select(topic, place, |it| is_wanted(&it.name.key))
    }

    fn named(&self, topic: &str, place: Place<'_>, key: &str) -> Vec<ObjectId> {
        let mut ids = match place {
            Place::Namespace(namespace) => Vec::from_iter(
                self.explainer()
                    .view
                    .entry(topic, namespace, key)
                    .and_then(|it| self.visible_id(it)),
            ),
            _ => self.select(topic, place, |it| *it.name.key == *key),
        };
        if ids.is_empty() {
            ids.extend(
                self.deleted(topic, place)
                    .iter()
                    .filter(|it| it.key == key)
                    .cloned(),
            );
            ids.dedup();
        }
        ids
    }

    fn changes_since(&self, topic: &str, place: Place<'_>, since: Timestamp) -> Rc<[Rc<Record>]> {
        if !self.has_entries_of(topic) {
            return Rc::default();
        }
        let times = since.max(after(self.now, -DAY))..after(self.now, 1);
        cached(
            &self.records,
            format!("changes {topic} {place:?} {times:?}"),
            || {
                self.changes
                    .of_topic(&self.selection(topic, place), &times, &self.scanner)
            },
        )
    }

    fn events(&self, selectors: &[&str], place: Place<'_>, count_max: usize) -> Rc<[Rc<Record>]> {
        cached(
            &self.records,
            format!("events {selectors:?} {place:?} {count_max}"),
            || {
                let mut records = Vec::new();
                let scan = Scan::new(selectors, place, self.around(DAY, LATER), count_max);
                self.scanner
                    .scan(scan, |event| records.push(Record::of(event)));
                records.into()
            },
        )
    }

    fn earlier_events(&self, topic: &str, types: &[&str], count_max: usize) -> Rc<[Rc<Record>]> {
        cached(&self.records, format!("earlier {topic} {types:?}"), || {
            let (mut records, selectors) = (Vec::new(), [topic]);
            let scan = Scan::new(
                &selectors,
                Place::Anywhere,
                self.around(30 * DAY, 0),
                count_max,
            );
            self.scanner.scan(scan.with("type", types), |event| {
                records.push(Record::of(event))
            });
            records.into()
        })
    }

    fn volumes(&self, path: &str) -> Vec<ObjectId> {
        self.find(Name {
            text: path,
            kind: NameKind::Volume,
            place: Place::Anywhere,
        })
    }

    fn cursor(&self, source: &str, cluster: &str) -> Rc<Value> {
        let name = format!("{source}/cursor/{cluster}");
        let record = self.explainer().view.record(name.trim_end_matches('/'));
        cached(&self.cursors, name, || {
            Rc::new(
                record
                    .and_then(|it| serde_json::from_slice(&it.value).ok())
                    .unwrap_or_default(),
            )
        })
    }

    fn may_read(&self, topic: &str, namespace: &str) -> bool {
        self.visible.shows_topic(namespace, topic) == Some(true)
    }

    fn note_denied(&self) {
        let sentence = "This token may not read everything that the failing service depends on.";
        self.scanner
            .note(BlindSpotKind::Denied, sentence.to_owned());
    }

    fn note_not_followed(&self, sentence: String) {
        self.scanner.note(BlindSpotKind::NotFollowed, sentence);
    }
}
