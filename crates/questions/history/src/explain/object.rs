//! One object over time: its lanes and its versions.

use std::ops::{ControlFlow, Range};

use memchr::memmem::Finder;
use tidings_api_types::history::{LaneRelation, Lanes, ObjectHistory, ObjectName, Revision};
use tidings_encoding::{EventView, Index, Timestamp, push_json_string};
use tidings_filter::TopicSet;
use tidings_rules::{AppliedRules, Relation};

use super::explainer::{Explainer, only_changes, visible_entry};
use super::health::{HealthCollector, Verdict};
use super::lanes::LaneCollector;
use super::names::{is_by_name, is_same, object_in_cluster, own_object, shown_name};
use super::stored_event::StoredEvent;
use crate::clusters::ClusterScope;
use crate::entry_effect::Effect;
use crate::moment::{MomentError, scan_completely};

/// Maximum number of versions.
const VERSIONS_MAX: usize = 50;
/// How many events of an object without changes, or of a run, are examined for states.
const STATE_EVENTS_MAX: usize = 2_000;

/// Asks for the states and versions of an object.
#[derive(Clone, Debug)]
pub struct ObjectQuestion {
    /// The object's topic.
    pub topic: String,
    /// The object's namespace, or `*` for that of the newest event. An object without one is found in every namespace of its cluster.
    pub namespace: String,
    /// The object's key.
    pub key: String,
    /// The range of the lanes. The versions end with it.
    pub times: Range<Timestamp>,
    /// Maximum number of lanes.
    pub lanes_max: usize,
}

impl Explainer<'_> {
    /// The states and versions of an object, and the states of what belongs to it. `None` if the caller sees no such object.
    ///
    /// # Errors
    /// The limit is reached, or the history cannot be read.
    pub fn object(&self, question: &ObjectQuestion) -> Result<Option<ObjectHistory>, MomentError> {
        let Some(last) =
            self.newest_event_of(&question.topic, &question.namespace, &question.key)?
        else {
            return Ok(None);
        };
        let object = own_object(&last.view(), self.rules);
        let cluster = ClusterScope::of_event(&last.view(), self.view, self.rules);
        let uses = self.rules.traits(&last.view()).uses;
        let mut owners = self.rules.relations(&last.view());
        owners.retain(|it| !uses.contains(it));
        let mut owners = self.resolve(&owners, &cluster)?;
        owners.retain(|it| (&it.topic, &it.key) != (&question.topic, &question.key));
        let (mut versions, more_versions) = self.versions(&object, question.times.end)?;
        if versions.is_empty() && last.view().time() < question.times.end {
            versions.push(last.clone());
        }
        let versions = versions.iter().map(|it| self.revision(&it.view()));
        let name = shown_name(&last.view(), self.rules);
        let (lanes, mut verdict) = self.lanes_of(&last.view(), &cluster, question)?;
        let incident = self.incident_of(&name, &owners, question.times.end, &mut verdict);
        Ok(Some(ObjectHistory {
            object: name,
            owners,
            uses: self.resolve(&uses, &cluster)?,
            health: verdict.map(Verdict::into_health),
            incident,
            versions: versions.collect::<Result<_, _>>()?,
            more_versions,
            lanes,
        }))
    }

    /// The newest event of an object that is named as in an [`ObjectQuestion`].
    ///
    /// # Errors
    /// The limit is reached, or the history cannot be read.
    pub fn newest_event_of(
        &self,
        topic: &str,
        namespace: &str,
        key: &str,
    ) -> Result<Option<StoredEvent>, MomentError> {
        let asked = ClusterScope::of_namespace(namespace, self.view, self.rules);
        self.find_object(&object_at(topic, namespace, key), &asked)
    }

    /// The lanes, and the health at their end.
    fn lanes_of(
        &self,
        last: &EventView<'_>,
        cluster: &ClusterScope<'_>,
        question: &ObjectQuestion,
    ) -> Result<(Lanes, Option<Verdict>), MomentError> {
        let (object, until) = (own_object(last, self.rules), question.times.end);
        let mut lanes = LaneCollector::new(self.rules, question.times.clone());
        let mut health = HealthCollector::new(self.rules, &object, until);
        let is_complete = self.scan_related(
            last,
            cluster,
            until,
            |event, applied, relation, is_entry| {
                health.add(event, applied, relation);
                if is_entry {
                    lanes.add_entry(event, applied, relation);
                    return ControlFlow::Continue(());
                }
                lanes.add(event, applied, relation)
            },
        )?;
        lanes.end_deleted(|object| self.deletion_of(object))?;
        health.retire_deleted(|object| self.deletion_of(object))?;
        let latest_run = health
            .latest_run()
            .map(|run| self.health_of_run(run, cluster, until));
        let verdict = health.finish(latest_run.transpose()?.flatten());
        let lanes = lanes.finish(self.past.history(), question.lanes_max, is_complete)?;
        Ok((lanes, verdict))
    }

    /// The instances of a run need not name the object that has started it, so they are searched separately.
    fn health_of_run(
        &self,
        run: &ObjectName,
        cluster: &ClusterScope<'_>,
        until: Timestamp,
    ) -> Result<Option<Verdict>, MomentError> {
        let object = object_at(&run.topic, &run.namespace, &run.key);
        let Some(last) = self.last_event(&object, Index(u64::MAX))? else {
            return Ok(None);
        };
        let mut health = HealthCollector::new(self.rules, &object, until);
        let mut events = 0;
        self.scan_related(
            &last.view(),
            cluster,
            until,
            |event, applied, relation, _| {
                health.add(event, applied, relation);
                events += 1;
                match events < STATE_EVENTS_MAX {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            },
        )?;
        health.retire_deleted(|object| self.deletion_of(object))?;
        Ok(health.finish(None))
    }

    /// Passes on the events before `until` that are of an object or relate to it, newest first, until `each` breaks. The
    /// last events of older entries follow, with `true`. Returns whether the history was searched completely.
    fn scan_related(
        &self,
        last: &EventView<'_>,
        cluster: &ClusterScope<'_>,
        until: Timestamp,
        mut each: impl FnMut(&EventView<'_>, &AppliedRules<'_>, LaneRelation, bool) -> ControlFlow<()>,
    ) -> Result<bool, MomentError> {
        let object = &own_object(last, self.rules);
        let in_cluster = object_in_cluster(last, cluster, self.rules);
        let mut pass = |event: &EventView<'_>, is_entry| {
            let applied = &self.rules.apply_to(event);
            let relation = match is_of(event, object) {
                true => Some(LaneRelation::Own),
                false => lane_relation(applied, &in_cluster)
                    .filter(|_| cluster.includes(event, self.view, self.rules)),
            };
            relation.map_or(ControlFlow::Continue(()), |it| {
                each(event, applied, it, is_entry)
            })
        };
        let mut events = self.question(TopicSet::everything());
        events.times.end = until;
        let keys = [&*object.key, &*object.name];
        let searched = self.scan_keys(&events, &keys, |event| pass(event, false))?;
        // An allocation can run for longer than the history lasts.
        let finders = keys.map(|key| {
            let mut json = Vec::new();
            push_json_string(key, &mut json);
            Finder::new(&json[1..json.len() - 1]).into_owned()
        });
        let entries = (searched.frames.start > Index::FIRST).then(|| self.view.entries());
        let entries = entries.into_iter().flatten().filter(|entry| {
            entry.modify_index < searched.frames.start
                && finders.iter().any(|it| it.find(entry.body()).is_some())
        });
        for event in entries.filter_map(|entry| visible_entry(entry, &events.filter)) {
            let _ = pass(&event.view(), true);
        }
        Ok(searched.is_complete)
    }

    /// The last event of an object, if that has deleted its entry.
    fn deletion_of(&self, object: &ObjectName) -> Result<Option<StoredEvent>, MomentError> {
        let ObjectName {
            topic,
            namespace,
            key,
            ..
        } = object;
        if self.view.entry(topic, namespace, key).is_some() {
            return Ok(None);
        }
        let last = self.last_event(&object_at(topic, namespace, key), Index(u64::MAX))?;
        Ok(last.filter(|it| Effect::of(&it.view()) == Some(Effect::Deleted)))
    }

    /// The newest versions before a time, and whether there are more.
    fn versions(
        &self,
        object: &Relation<'_>,
        until: Timestamp,
    ) -> Result<(Vec<StoredEvent>, bool), MomentError> {
        let mut question = self.question_about(object);
        question.times.end = until;
        let mut versions = Vec::new();
        let next = |is_done| {
            if is_done {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let mut has_more = scan_completely(
            self.past,
            &only_changes(question.clone()),
            self.limit,
            |event| {
                versions.extend(is_of(event, object).then(|| StoredEvent::of(event)));
                next(versions.len() > VERSIONS_MAX)
            },
        )?;
        if versions.is_empty() {
            let (mut later, mut events) = (None, 0);
            has_more = scan_completely(self.past, &question, self.limit, |event| {
                if is_of(event, object) {
                    let status = self.rules.status(event);
                    let state = status.map(|it| {
                        (
                            it.state.into_owned(),
                            self.rules.severity(event),
                            Effect::of(event) == Some(Effect::Deleted),
                        )
                    });
                    // The first event with a state stands for the following ones.
                    versions.pop_if(|_| state.is_some() && state == later);
                    versions.push(StoredEvent::of(event));
                    (later, events) = (state, events + 1);
                }
                next(versions.len() > VERSIONS_MAX || events == STATE_EVENTS_MAX)
            })?;
        }
        versions.truncate(VERSIONS_MAX);
        Ok((versions, has_more))
    }

    fn revision(&self, event: &EventView<'_>) -> Result<Revision, MomentError> {
        let (fields, summary) = (self.changed_fields(event)?, self.rules.describe(event));
        Ok(Revision {
            index: event.index(),
            id: event.id().into_owned(),
            time: event.time(),
            r#type: event.type_().into_owned(),
            sentence: summary.sentence,
            severity: summary.severity,
            change: summary.is_change,
            deleted: Effect::of(event) == Some(Effect::Deleted),
            fields: fields.first,
            more_fields: fields.further,
            previous: fields.previous,
        })
    }
}

fn lane_relation(event: &AppliedRules<'_>, object: &Relation<'_>) -> Option<LaneRelation> {
    let relations = event.relations();
    let relation = relations.iter().find(|it| is_same(it, object))?;
    Some(match is_by_name(relation) {
        true => LaneRelation::Name,
        false => LaneRelation::Member,
    })
}

fn is_of(event: &EventView<'_>, object: &Relation<'_>) -> bool {
    event.key() == object.key
        && event.topic() == object.topic
        && event.namespace() == object.namespace
}

fn object_at<'a>(topic: &'a str, namespace: &'a str, key: &'a str) -> Relation<'a> {
    Relation {
        topic: topic.into(),
        namespace: namespace.into(),
        key: key.into(),
        name: key.into(),
        is_about: false,
    }
}
