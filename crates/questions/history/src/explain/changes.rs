//! What changed before an event, or in some objects.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::time::Duration;

use tidings_api_types::history::{ChangeRelation, ObjectName, PrecedingChange, PrecedingChanges};
use tidings_encoding::{EventView, Timestamp};
use tidings_filter::{Attribute, Condition, Needle, TopicSet};
use tidings_rules::Relation;

use super::explainer::{Explainer, only_changes};
use super::names::{
    is_by_name, is_open, is_same, names_namespace, object_in_cluster, own_object, related_objects,
};
use super::stored_event::StoredEvent;
use crate::clusters::ClusterScope;
use crate::moment::MomentError;
use crate::past::scan_events;
use crate::question::{Order, Question};

/// Size of the listed events from which further ones are only counted.
const EVENTS_BYTES_MAX: usize = 4 << 20;
/// The newest changes of a window that are all examined and counted. Of older ones, only those are read that can be listed.
const COUNTED_CHANGES_MAX: usize = 5_000;
/// Older changes are read in batches of this size. What a batch finds narrows the search of the next one.
const BATCH_CHANGES: usize = 200;

/// Where an event happened.
struct Place<'a> {
    /// Its own object first.
    objects: Vec<Relation<'a>>,
    node: Cow<'a, str>,
    cluster: ClusterScope<'a>,
}

/// Finds the changes that are closest to an event.
struct ChangeSearch<'a> {
    explainer: &'a Explainer<'a>,
    event: &'a EventView<'a>,
    place: Place<'a>,
    /// Whether changes after the event count.
    has_later: bool,
    count_max: usize,
    /// By relation, time and the order in which they were found.
    closest: BTreeMap<(ChangeRelation, Reverse<Timestamp>, u64), (String, StoredEvent)>,
    found: u64,
    /// Whether the limit has ended a scan.
    is_cut: bool,
}

impl Explainer<'_> {
    /// The changes of an event's objects, node and namespace during `window` before it: the `count_max` closest ones.
    /// With `at`, the window ends at that time instead, and the event can be among the changes.
    ///
    /// # Errors
    /// The limit is reached, or the history cannot be read.
    pub fn changes_before(
        &self,
        event: &StoredEvent,
        at: Option<Timestamp>,
        window: Duration,
        count_max: usize,
    ) -> Result<PrecedingChanges, MomentError> {
        self.changes_before_counting(event, at, window, count_max, COUNTED_CHANGES_MAX)
    }

    /// The same, with another number in place of [`COUNTED_CHANGES_MAX`].
    pub(crate) fn changes_before_counting(
        &self,
        event: &StoredEvent,
        at: Option<Timestamp>,
        window: Duration,
        count_max: usize,
        counted_max: usize,
    ) -> Result<PrecedingChanges, MomentError> {
        let event = &event.view();
        let until = at.unwrap_or(event.time());
        let none = PrecedingChanges::none(until, window);
        let mut question = only_changes(self.question(TopicSet::everything()));
        // By time and not by index, because a webhook can report a change after its consequences.
        question.times = none.since..Timestamp::from_unix_micros(until.as_unix_micros() + 1);
        let mut search = ChangeSearch {
            explainer: self,
            event,
            place: Place::of(event, self),
            has_later: at.is_some(),
            count_max,
            closest: BTreeMap::new(),
            found: 0,
            is_cut: false,
        };
        let all = ChangeRelation::Object..=ChangeRelation::Cluster;
        let has_older = search.scan(&mut question, &all, counted_max)?;
        if has_older {
            search.add_older(&question)?;
        }
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for ((relation, ..), (via, change)) in search.closest {
            changes.push(self.with_fields(&change, relation, via)?);
            bytes += change.bytes();
            if bytes > EVENTS_BYTES_MAX {
                break;
            }
        }
        Ok(PrecedingChanges {
            omitted: search.found - changes.len() as u64,
            changes,
            more_omitted: has_older,
            more: search.is_cut || self.limit.is_reached(),
            ..none
        })
    }

    /// The first `count_max` changes of these objects and of what belongs to them, oldest first, and whether those are all.
    ///
    /// # Errors
    /// The history cannot be read.
    pub fn changes_of(
        &self,
        objects: &[&ObjectName],
        times: Range<Timestamp>,
        count_max: usize,
    ) -> Result<(Vec<PrecedingChange>, bool), MomentError> {
        let objects = Vec::from_iter(objects.iter().map(|it| Relation {
            topic: it.topic.as_str().into(),
            namespace: it.namespace.as_str().into(),
            key: it.key.as_str().into(),
            name: it.name.as_str().into(),
            is_about: false,
        }));
        let mut question = only_changes(self.question(TopicSet::everything()));
        (question.times, question.order) = (times, Order::OldestFirst);
        let (mut found, mut has_further) = (Vec::new(), false);
        let searched = self.past.scan(&question, self.limit, |change| {
            let mut changed = related_objects(change, self.rules);
            changed.push(own_object(change, self.rules));
            let is_changed = |object: &&Relation<'_>| changed.iter().any(|it| is_same(object, it));
            if let Some(object) = objects.iter().find(is_changed) {
                if found.len() == count_max {
                    has_further = true;
                    return ControlFlow::Break(());
                }
                found.push((StoredEvent::of(change), object.name.to_string()));
            }
            ControlFlow::Continue(())
        })?;
        let changes = (found.into_iter())
            .map(|(change, via)| self.with_fields(&change, ChangeRelation::Object, via))
            .collect::<Result<_, _>>()?;
        Ok((changes, searched.is_complete && !has_further))
    }

    fn with_fields(
        &self,
        change: &StoredEvent,
        relation: ChangeRelation,
        via: String,
    ) -> Result<PrecedingChange, MomentError> {
        // When the time is over, the changes are still worth more than an error.
        let fields = match self.changed_fields(&change.view()) {
            Err(MomentError::TimeLimit) => Default::default(),
            fields => fields?,
        };
        Ok(PrecedingChange {
            event: change.with_summary(self.rules),
            relation: relation.into(),
            via,
            fields: fields.first,
            more_fields: fields.further,
            previous: fields.previous,
        })
    }
}

impl ChangeSearch<'_> {
    /// Adds those changes of a question that are closer than the farthest one so far.
    fn add_older(&mut self, older: &Question) -> Result<(), MomentError> {
        use ChangeRelation::{Cluster, Namespace, Node, Object};
        for relations in [Object..=Object, Node..=Node, Namespace..=Cluster] {
            let (mut question, mut has_further) = (older.clone(), true);
            while has_further && !self.is_cut {
                let is_full = self.closest.len() == self.count_max;
                match self.closest.last_key_value().filter(|_| is_full) {
                    Some(((farthest, ..), _)) if farthest < relations.start() => break,
                    Some(((farthest, time, _), _)) if farthest == relations.start() => {
                        question.times.start = time.0;
                    }
                    _ => {}
                }
                has_further = self.scan(&mut question, &relations, BATCH_CHANGES)?;
            }
        }
        Ok(())
    }

    /// Adds the changes with these relations. If it ends after about `examined_max` changes, it returns true, and leaves
    /// the other frames in the question.
    fn scan(
        &mut self,
        question: &mut Question,
        relations: &RangeInclusive<ChangeRelation>,
        examined_max: usize,
    ) -> Result<bool, MomentError> {
        let mut walk = self.explainer.past.walk(question, self.explainer.limit);
        if let Some(condition) = self.place.condition_for(relations) {
            walk = walk.narrowed(condition).with_relations();
        }
        let (mut examined, mut frame, mut rest_end) = (0, None, None);
        let searched = scan_events(walk, question, |change| {
            if frame.replace(change.index()) != Some(change.index()) && examined >= examined_max {
                rest_end = Some(change.index().next());
                return ControlFlow::Break(());
            }
            examined += 1;
            self.add(change, relations);
            ControlFlow::Continue(())
        })?;
        self.is_cut |= rest_end.is_none() && !searched.is_complete;
        question.frames.end = rest_end.unwrap_or(question.frames.start);
        Ok(rest_end.is_some())
    }

    fn add(&mut self, change: &EventView<'_>, relations: &RangeInclusive<ChangeRelation>) {
        let event = self.event;
        let is_earlier = self.has_later
            || ((change.time(), change.index()) <= (event.time(), event.index())
                && (change.index(), change.id()) != (event.index(), event.id()));
        if is_earlier
            && let Some((relation, via)) =
                self.place.relation_to(&Place::of(change, self.explainer))
            && relations.contains(&relation)
        {
            self.found += 1;
            let rank = (relation, Reverse(change.time()), self.found);
            self.closest.insert(rank, (via, StoredEvent::of(change)));
            if self.closest.len() > self.count_max {
                self.closest.pop_last();
            }
        }
    }
}

impl<'a> Place<'a> {
    fn of(event: &EventView<'a>, explainer: &Explainer<'a>) -> Place<'a> {
        let (rules, cluster) = (
            explainer.rules,
            ClusterScope::of_event(event, explainer.view, explainer.rules),
        );
        let mut objects = related_objects(event, rules);
        objects.insert(0, object_in_cluster(event, &cluster, rules));
        Place {
            objects,
            node: rules.node(event),
            cluster,
        }
    }

    /// What the index has of each change with one of these relations. `None` if it can be any change.
    fn condition_for(&self, relations: &RangeInclusive<ChangeRelation>) -> Option<Condition> {
        let word = |text: &str| Condition::Text(Needle::whole(text));
        let mut any = Vec::new();
        match (*relations.start(), *relations.end()) {
            (_, end @ (ChangeRelation::Object | ChangeRelation::Node)) => {
                for object in self.objects.iter().filter(|it| !it.key.is_empty()) {
                    any.extend(
                        [&object.key, &object.name].map(|it| Condition::Key(it.to_string())),
                    );
                    // A name also means the objects that have it as their subject.
                    any.extend(is_by_name(object).then(|| word(&object.key)));
                }
                if end == ChangeRelation::Node && !self.node.is_empty() {
                    any.push(Condition::Is(Attribute::Node, self.node.to_string()));
                }
            }
            (ChangeRelation::Namespace, _) => {
                let mut of_cluster = vec!["", Relation::ANY_NAMESPACE, self.cluster.name()];
                for namespace in self.namespaces() {
                    // Either side may have the name of its cluster before the namespace.
                    any.extend(namespace.rsplit('/').next().map(word));
                    of_cluster.extend(namespace.match_indices('/').map(|(at, _)| &namespace[..at]));
                }
                let is_namespace = |it: &str| Condition::Is(Attribute::Namespace, it.to_owned());
                any.extend(of_cluster.into_iter().map(is_namespace));
            }
            _ => return None,
        }
        Some(Condition::Any(any))
    }

    fn namespaces(&self) -> impl Iterator<Item = &str> {
        let namespaces = self.objects.iter().map(|it| &*it.namespace);
        namespaces.filter(|it| !is_open(it) && !self.cluster.is_cluster_wide())
    }

    /// What this place has in common with that of a change, and its name.
    fn relation_to(&self, change: &Place<'_>) -> Option<(ChangeRelation, String)> {
        if !self.cluster.overlaps(&change.cluster) {
            return None;
        }
        let is_shared =
            |object: &&Relation<'_>| change.objects.iter().any(|it| is_same(object, it));
        let (nodes, objects): (Vec<_>, Vec<_>) = self
            .objects
            .iter()
            .filter(is_shared)
            .partition(|it| it.name == self.node);
        if let Some(object) = objects.first() {
            return Some((ChangeRelation::Object, object.name.to_string()));
        }
        if !nodes.is_empty() || (!self.node.is_empty() && self.node == change.node) {
            return Some((ChangeRelation::Node, self.node.to_string()));
        }
        let is_shared = |theirs: &&str| {
            self.namespaces()
                .any(|ours| names_namespace(ours, theirs) || names_namespace(theirs, ours))
        };
        // The objects of a named cluster that have no namespace have the cluster's name instead.
        let is_own_cluster = |theirs: &str| {
            let is_prefix = |ours: &str| {
                ours.strip_prefix(theirs)
                    .is_some_and(|rest| rest.starts_with('/'))
            };
            theirs.is_empty() || theirs == self.cluster.name() || self.namespaces().any(is_prefix)
        };
        let is_of_cluster = match change.cluster.is_cluster_wide() {
            true => is_own_cluster(change.cluster.name()),
            false => change.namespaces().all(is_own_cluster),
        };
        // Another node is not a cause, even if its event has this namespace.
        let is_other_node = !change.node.is_empty() && change.objects[0].name == change.node;
        match change.namespaces().find(is_shared) {
            _ if is_other_node => None,
            Some(namespace) => Some((ChangeRelation::Namespace, namespace.to_owned())),
            None if change.node.is_empty() && is_of_cluster => {
                Some((ChangeRelation::Cluster, String::new()))
            }
            None => None,
        }
    }
}
