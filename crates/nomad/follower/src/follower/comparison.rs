//! Compares lists of Nomad's objects with the state, to find changes that the event stream did not report.

use std::collections::BTreeMap;

use tidings_event::{Index, Timestamp};
use tidings_timeline::StateView;
use tracing::warn;

use super::Follower;
use crate::change::{Change, ObjectName, current_origin, known_objects, object_index};
use crate::change_queue::ChangeQueue;
use crate::cursor::Progress;
use crate::gap::{Gap, GapReason};
use crate::object_kind::SCALING_EVENT;
use crate::{Absence, Listing, ObjectKind, scaling};

/// Topics whose keys are random, so that a recreated cluster has none of the previous ones.
const TOPICS_WITH_RANDOM_KEYS: [&str; 3] = ["Allocation", "Deployment", "Evaluation"];

/// The result of a comparison.
#[derive(Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Nomad's indexes restarted. The stream must be read from its beginning.
    ClusterReset,
    /// The timeline lacks the current version of these objects, which are in the order of their changes. Pass each to
    /// [`Follower::add_missed`].
    Missed(Vec<MissedObject>),
}

/// An object whose latest change the event stream did not report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedObject {
    /// Its kind.
    pub kind: &'static ObjectKind,
    /// Its namespace in Nomad. Empty if it has none.
    pub namespace: String,
    /// Its key.
    pub key: String,
    /// Raft index of its latest change.
    pub modify_index: u64,
    /// The JSON of the object. `None` if the list contained only a stub.
    pub json: Option<bytes::Bytes>,
    /// Index on the timeline of a newer version, which the restore of a snapshot has undone.
    pub undone: Option<Index>,
}

/// How the entries of the state differ from the lists.
#[derive(Default)]
struct Differences {
    deletions: Vec<Change>,
    /// Entries that are newer than the listed object, by topic, namespace and key, with their index on the timeline.
    undone: BTreeMap<(&'static str, (String, String)), Index>,
    /// Whether Nomad lacks a change that was stored since the last reported restore.
    has_lost_changes: bool,
    /// Whether Nomad has an object that only the same cluster can have.
    is_same_cluster: bool,
    /// The highest origin index among the entries.
    newest: u64,
}

impl Follower {
    /// Whether the timeline lacks the listed version of an object.
    fn is_missing(
        state: &StateView,
        reset_index: u64,
        (topic, namespace, key): (&str, &str, &str),
        modify_index: u64,
    ) -> bool {
        let entry = state.entry(topic, namespace, key);
        let known = entry.and_then(|entry| current_origin(entry, reset_index));
        known.is_none_or(|known| known.index < modify_index)
    }

    /// Index of the timeline up to which the origin indexes of entries belong to a previous cluster.
    pub fn reset_index(&self) -> u64 {
        self.cursor.reset_index
    }

    /// Call this before the lists for [`compare`](Follower::compare) are requested.
    pub fn start_listing(&mut self, state: &StateView, now: Timestamp) {
        self.deleted.clear();
        self.listing_index = state.index;
        self.listing_time = now;
        self.received_before_listing = self.received.last;
    }

    /// Compares the lists of all kinds with the state. Call this some time after the lists were read, so that the
    /// stream can deliver recent changes first.
    pub fn compare(&mut self, lists: Vec<Listing>, state: &StateView) -> Comparison {
        self.needs_comparison = false;
        let indexes = lists.iter().flat_map(|list| list.indexes.values());
        let newest = indexes.max().copied().unwrap_or(0);
        let differences = self.differences(&lists, state);
        let has_fallen = newest < differences.newest;
        if has_fallen && !differences.is_same_cluster {
            self.report_reset(GapReason::IndexesRestarted, newest);
            self.cursor.reset_index = state.index.get();
            return self.start_over();
        }
        let suspected_restore = std::mem::take(&mut self.suspects_restore);
        if has_fallen || differences.has_lost_changes {
            // A single list can be older than an event: Nomad publishes a change before its leader serves it.
            self.suspects_restore = !suspected_restore;
            self.needs_comparison = true;
            if suspected_restore {
                self.report_reset(GapReason::SnapshotRestored, newest);
                self.cursor.restore_index = state.index.get();
                // The indexes restart as well if the snapshot was restored to a new cluster.
                if has_fallen && self.received.last == self.received_before_listing {
                    return self.start_over();
                }
            }
            self.awaits_comparison = true;
            return Comparison::Missed(Vec::new());
        }
        for change in differences.deletions {
            self.queue.push(change);
        }
        self.queue.sort();
        let queued = self.delete_unlisted_queued(&lists);
        let missed = self.missed(&lists, &differences.undone, &queued, state);
        self.check_gaps(&lists, &missed, newest);
        if std::mem::take(&mut self.awaits_comparison) {
            self.unread_index = missed.first().map(|it| it.modify_index);
        }
        Comparison::Missed(missed)
    }

    fn differences(&self, lists: &[Listing], state: &StateView) -> Differences {
        let mut found = Differences::default();
        for list in lists {
            let kind = list.kind;
            for (namespace, entry, known) in known_objects(state, &self.scope, kind) {
                let is_old = entry.modify_index.get() <= self.cursor.reset_index;
                let is_before_restore = entry.modify_index.get() <= self.cursor.restore_index;
                let was_listed_later = entry.modify_index <= self.listing_index;
                let must_be_in_index =
                    !is_old && !is_before_restore && was_listed_later && kind.has_rising_index;
                if must_be_in_index {
                    found.newest = found.newest.max(known.index);
                }
                let Some(&index) = list.indexes.get(namespace) else {
                    // The token may not list this namespace, so its objects may still exist.
                    continue;
                };
                let name = (namespace.to_owned(), entry.name.key.to_string());
                let Some(listed) = list.objects.get(&name) else {
                    let is_current = match kind.has_rising_index {
                        true => known.index <= index,
                        false => was_listed_later,
                    };
                    if is_old || is_before_restore || is_current {
                        let namespace = entry.name.namespace.to_string();
                        let index = index.max(known.index);
                        let deletion = Change::silent_deletion(kind, namespace, name.1, index);
                        found.deletions.push(deletion);
                    } else {
                        found.has_lost_changes |= must_be_in_index;
                    }
                    continue;
                };
                found.is_same_cluster |= !is_old && TOPICS_WITH_RANDOM_KEYS.contains(&kind.topic);
                // Some events have a higher index than their object.
                let is_undone = (1..known.index).contains(&listed.modify_index)
                    && object_index(entry, kind, known) > listed.modify_index;
                found.has_lost_changes |= is_undone && must_be_in_index;
                if is_undone && is_before_restore && !is_old {
                    found.undone.insert((kind.topic, name), entry.modify_index);
                }
            }
        }
        found.deletions.sort_by_key(|change| change.index);
        found
    }

    /// Deletes the objects of queued events that the lists lack. Returns the index of each object's latest queued event.
    fn delete_unlisted_queued(&mut self, lists: &[Listing]) -> BTreeMap<ObjectName, u64> {
        let changes = self.queue.streamed();
        let queued: BTreeMap<_, _> = changes.map(|it| (it.name(), it.index)).collect();
        for ((topic, namespace, key), queued_index) in &queued {
            if let Some(list) = lists.iter().find(|list| list.kind.topic == topic)
                && list.kind.has_rising_index
                && let Some(in_nomad) = self.scope.nomad_namespace(list.kind, namespace)
                && let Some(&index) = list.indexes.get(in_nomad)
                && *queued_index <= index.min(self.received_before_listing.index)
                // Otherwise, the list may lack the object because the token may not read it.
                && list.kind.absence == Absence::Deleted
                && !(list.objects).contains_key(&(in_nomad.to_owned(), key.clone()))
            {
                let (namespace, key) = (namespace.clone(), key.clone());
                self.queue
                    .push(Change::silent_deletion(list.kind, namespace, key, index));
            }
        }
        queued
    }

    /// The listed objects whose version is neither on the timeline nor in the queue, in Nomad's order.
    fn missed(
        &self,
        lists: &[Listing],
        undone: &BTreeMap<(&'static str, (String, String)), Index>,
        queued: &BTreeMap<ObjectName, u64>,
        state: &StateView,
    ) -> Vec<MissedObject> {
        let mut missed = Vec::new();
        for Listing { kind, objects, .. } in lists {
            // Without an index, the token may not read the object.
            for (name, listed) in objects.iter().filter(|(_, it)| it.modify_index > 0) {
                let undone = undone.get(&(kind.topic, name.clone())).copied();
                let (namespace, key) = (self.scope.timeline_namespace(&name.0), &name.1);
                let entry = (kind.topic, namespace.as_str(), key.as_str());
                let is_missing = undone.is_some()
                    || Follower::is_missing(state, self.reset_index(), entry, listed.modify_index);
                if !is_missing
                    || queued.get(&(kind.topic.to_owned(), namespace, key.clone()))
                        >= Some(&listed.modify_index)
                {
                    continue;
                }
                let object = MissedObject {
                    kind,
                    namespace: name.0.clone(),
                    key: key.clone(),
                    modify_index: listed.modify_index,
                    json: listed.json.clone(),
                    undone,
                };
                missed.push((listed.create_index, object));
            }
        }
        // One change can end a deployment and create the next.
        missed.sort_by_key(|(create_index, object)| (object.modify_index, *create_index));
        missed.into_iter().map(|(_, object)| object).collect()
    }

    /// Reports the suspected gaps in which events can have been missed as one event, and dismisses the others.
    fn check_gaps(&mut self, lists: &[Listing], missed: &[MissedObject], newest: u64) {
        let unlisted = self.status.read().unlisted_topics;
        let is_unexplained = |topic: &str| {
            missed.iter().any(|it| it.kind.topic == topic)
                || (unlisted.contains(&topic) && self.streamed.iter().any(|it| it.topic() == topic))
        };
        let gaps = std::mem::take(&mut self.cursor.gaps);
        let is_first = self.cursor.reported_index == 0;
        let is_idle = self.complete_index() == 0
            || (gaps.iter()).any(|gap| gap.parts.is_empty() && gap.to_index.is_none());
        self.is_cursor_unsaved |= (is_first && self.interruption.is_some()) || !gaps.is_empty();
        let gaps = gaps.into_iter();
        let possible = gaps.filter(|gap| gap.is_possible(lists, is_unexplained));
        let gap = possible.reduce(Gap::merge);
        if is_first || gap.is_some() {
            self.cursor.reported_index = newest;
        }
        if is_idle {
            self.cursor.checked_index = newest;
            self.cursor.time = Some(self.listing_time);
        }
        if let Some(gap) = gap {
            self.report(gap, newest);
        }
    }

    /// Reports that Nomad has lost changes. This also explains all suspected gaps.
    fn report_reset(&mut self, reason: GapReason, newest: u64) {
        let (from_index, from) = (self.complete_index(), self.cursor.time);
        let gap = Gap::new(reason, from_index, from, self.listing_time);
        let suspected = std::mem::take(&mut self.cursor.gaps).into_iter();
        self.report(suspected.fold(gap, Gap::merge), newest);
        self.cursor.reported_index = newest;
        if self.streams.first_index.is_none() {
            self.cursor.checked_index = newest;
        }
    }

    fn report(&mut self, mut gap: Gap, newest: u64) {
        gap.to_index.get_or_insert(newest);
        warn!(
            reason = ?gap.reason,
            from_index = gap.from_index,
            to_index = gap.to_index,
            "events of Nomad may have been missed; storing the current objects instead"
        );
        self.unreported = self
            .unreported
            .take()
            .into_iter()
            .chain([gap])
            .reduce(Gap::merge);
    }

    /// Forgets all positions in the stream.
    fn start_over(&mut self) -> Comparison {
        self.cursor.stored = Progress::default();
        self.cursor.checked_index = 0;
        self.cursor.reported_index = 0;
        self.received = Progress::default();
        self.coverage = None;
        self.queue = ChangeQueue::default();
        self.silently_deleted.clear();
        self.deleted.clear();
        self.needs_comparison = true;
        Comparison::ClusterReset
    }

    /// Stores the current version of a missed object. `json` is the object. For scaling events, it is the status of their
    /// job, which contains all recent ones.
    ///
    /// # Errors
    /// If `json` is not a JSON object.
    pub fn add_missed(
        &mut self,
        missed: MissedObject,
        json: &[u8],
    ) -> Result<(), serde_json::Error> {
        let namespace = self.scope.timeline_namespace(&missed.namespace);
        let mut add = |index: u64, json: &[u8]| {
            let (namespace, key) = (namespace.clone(), missed.key.clone());
            let change = Change::from_object(missed.kind, namespace, key, index, json);
            let undone = missed.undone.filter(|_| index >= missed.modify_index);
            change.map(|change| self.queue.push(Change { undone, ..change }))
        };
        if missed.kind.topic != SCALING_EVENT {
            return add(missed.modify_index, json);
        }
        let events = scaling::events(json)?;
        (events.iter()).try_for_each(|event| add(event.index, event.json.as_bytes()))
    }
}
