//! Decides when events of Nomad may have been missed, and recognizes a recreated or restored cluster.
//!
//! ```text
//!   streams opened ──▶ a frame from before the interruption ──▶ no event was missed
//!                 └──▶ only later frames, or none ──▶ list all objects ──compare──▶ gap, missed changes, deletions
//! ```
//!
//! A Nomad server buffers 100 frames, may lose them when it restarts, and does not report skipped frames. So reopened
//! streams are complete only if they repeat a received frame. Otherwise, their events wait for a comparison, so that the
//! missed changes are stored first.

use std::collections::BTreeMap;

use tidings_encoding::{Index, Timestamp};
use tidings_source::{
    Change, Continuity, Cursor, Differences, FollowerState, FollowerStatus, Gap, GapReason,
    KnownChange, Listing, Listings, MissedObject, ObjectName, Origin, Tracker, WatchState,
    known_objects,
};
use tidings_timeline::{RECORD_VALUE_BYTES_MAX, StateView};

use crate::change::missed_change;
use crate::coverage::CoverageRecord;
use crate::gap::is_possible;
use crate::model::{Nomad, object_index};
use crate::object_kind::{Absence, ObjectKind, SCALING_EVENT};
use crate::open_streams::Streams;
use crate::polling::check_history::CheckHistories;
use crate::polling::variables::{ListedVariable, VARIABLE_TOPIC};
use crate::progress::{EventPosition, Progress, StreamPosition};
use crate::scaling;
use crate::stream::StreamUpdate;

/// Topics whose keys are random, so that a recreated cluster has none of the previous ones.
const TOPICS_WITH_RANDOM_KEYS: [&str; 3] = ["Allocation", "Deployment", "Evaluation"];

/// The decisions that are specific to Nomad.
#[derive(Debug, Default)]
pub struct NomadTracker {
    pub(crate) streams: Streams,
    pub(crate) checks: CheckHistories,
    /// Whether the streams are open, or none is needed.
    is_settled: bool,
    /// Whether the last comparison found older objects than the timeline has.
    suspects_restore: bool,
    /// The latest event when the lists were requested.
    received_before_listing: StreamPosition,
}

/// Signs in the lists that Nomad has lost changes.
#[derive(Default)]
struct Losses {
    /// Entries that are newer than the listed object, with their index on the timeline.
    undone: BTreeMap<ObjectName, Index>,
    /// Whether Nomad lacks a change that was stored since the last reported restore.
    has_lost_changes: bool,
    /// Whether Nomad has an object that only the same cluster can have.
    is_same_cluster: bool,
    /// The highest origin index among the entries.
    newest: u64,
}

impl Tracker<Nomad> for NomadTracker {
    type Update = StreamUpdate;

    fn new(follower: &FollowerState<Nomad>, state: &StateView) -> NomadTracker {
        NomadTracker {
            streams: Streams::new(follower, state),
            checks: CheckHistories::new(follower, state),
            ..NomadTracker::default()
        }
    }

    fn on_update(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        update: StreamUpdate,
        now: Timestamp,
    ) -> Option<WatchState> {
        let watch = match update {
            StreamUpdate::Opening(coverage, reply) => {
                let _ = reply.send(self.streams.start_index(&coverage));
                None
            }
            StreamUpdate::Opened(coverage, index) => {
                self.streams.on_opened(follower, coverage, index, now);
                Some(WatchState::Unsettled)
            }
            StreamUpdate::Frame(frame) => {
                self.streams.on_frame(follower, frame);
                None
            }
            StreamUpdate::Settled => {
                self.streams.on_settled(follower);
                Some(WatchState::Settled)
            }
            StreamUpdate::FrameSkipped => {
                self.streams.on_frame_skipped(follower, now);
                Some(WatchState::Skipped)
            }
            StreamUpdate::Closed => Some(WatchState::Unsettled),
            StreamUpdate::Refused => {
                self.streams.on_refused();
                Some(WatchState::Settled)
            }
            StreamUpdate::Checks(allocation, results) => {
                self.checks.received.insert(allocation, results);
                None
            }
            StreamUpdate::Variable(variable) => {
                self.on_variable(follower, variable);
                None
            }
            // Only a comparison knows whether the token could read it.
            StreamUpdate::VariableMissing => {
                follower.needs_comparison = true;
                None
            }
        };
        self.is_settled = watch.map_or(self.is_settled, |it| it != WatchState::Unsettled);
        watch
    }

    fn on_tick(&mut self, follower: &mut FollowerState<Nomad>, state: &StateView, now: Timestamp) {
        let index = self.streams.complete_index(follower);
        self.checks.on_tick(follower, state, index, now);
    }

    fn advance(&self, progress: &mut Progress, position: &EventPosition) -> bool {
        progress.advance(position, &self.streams.streamed);
        position.overall == progress.last
    }

    fn check_continuity(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        lists: &[Listing<Nomad>],
        state: &StateView,
    ) -> Continuity {
        let newest = newest_index(lists);
        let losses = find_losses(follower, lists, state);
        let has_fallen = newest < losses.newest;
        if has_fallen && !losses.is_same_cluster {
            self.report_reset(follower, GapReason::IndexesRestarted, newest);
            follower.cursor.reset_index = state.index.get();
            return self.start_over(follower);
        }
        let suspected_restore = std::mem::take(&mut self.suspects_restore);
        if !has_fallen && !losses.has_lost_changes {
            let undone = losses.undone;
            return Continuity::Intact { undone };
        }
        // A single list can be older than an event: Nomad publishes a change before its leader serves it.
        self.suspects_restore = !suspected_restore;
        if suspected_restore {
            self.report_reset(follower, GapReason::SnapshotRestored, newest);
            follower.cursor.notes.restore_index = state.index.get();
            // The indexes restart as well if the snapshot was restored to a new cluster.
            if has_fallen && self.streams.received.last == self.received_before_listing {
                return self.start_over(follower);
            }
        }
        Continuity::Unclear
    }

    /// Reports the suspected gaps in which events can have been missed as one event, and dismisses the others.
    fn on_compared(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        lists: &[Listing<Nomad>],
        differences: &Differences<Nomad>,
    ) {
        let (streams, newest) = (&self.streams, newest_index(lists));
        let unlisted = follower.status.read().unlisted_topics;
        let is_unexplained = |topic: &str| {
            differences.has_missed(topic)
                || (unlisted.iter().any(|it| it == topic)
                    && streams.streamed.iter().any(|it| it.topic() == topic))
        };
        let gaps = std::mem::take(&mut follower.cursor.gaps);
        let is_first = follower.cursor.notes.reported_index == 0;
        let is_idle = streams.complete_index(follower) == 0
            || (gaps.iter()).any(|gap| gap.parts.is_empty() && gap.to_index.is_none());
        follower.is_cursor_unsaved |=
            (is_first && streams.interruption.is_some()) || !gaps.is_empty();
        let gaps = gaps.into_iter();
        let possible = gaps.filter(|gap| is_possible(gap, lists, is_unexplained));
        let gap = possible.reduce(Gap::merge);
        if is_first || gap.is_some() {
            follower.cursor.notes.reported_index = newest;
        }
        if is_idle {
            follower.cursor.notes.checked_index = newest;
            follower.cursor.time = Some(follower.listing_time);
        }
        if let Some(gap) = gap {
            report(follower, gap, newest);
        }
    }

    /// For scaling events, `json` is the status of their job, which contains all recent ones.
    fn add_missed(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        missed: MissedObject<Nomad>,
        json: &[u8],
    ) -> Result<(), serde_json::Error> {
        let namespace = follower.scope.timeline_namespace(&missed.namespace);
        let mut add = |index: u64, json: &[u8]| {
            let (namespace, key) = (namespace.clone(), missed.key.clone());
            let change = missed_change(missed.kind, namespace, key, index, json);
            let undone = missed.undone.filter(|_| index >= missed.version);
            change.map(|change| follower.push(Change { undone, ..change }))
        };
        if missed.kind.topic != SCALING_EVENT {
            return add(missed.version, json);
        }
        let events = scaling::events(json)?;
        (events.iter()).try_for_each(|event| add(event.index, event.json.as_bytes()))
    }

    fn is_listed_after(
        &self,
        follower: &FollowerState<Nomad>,
        kind: &&'static ObjectKind,
        list_index: &u64,
        change: KnownChange<'_, Nomad>,
    ) -> bool {
        match change.stored_at {
            Some(at) if at.get() <= follower.cursor.notes.restore_index => true,
            // Only for the entries that it knew, the lister has asked whether their objects are merely hidden.
            Some(at) if kind.absence != Absence::Deleted && at > follower.listing_index => false,
            Some(_) if kind.has_rising_index => change.version <= list_index,
            Some(at) => at <= follower.listing_index,
            None => {
                kind.has_rising_index
                    && *change.version <= self.received_before_listing.index.min(*list_index)
                    // Otherwise, the list may lack the object because the token may not read it.
                    && kind.absence == Absence::Deleted
            }
        }
    }

    fn on_listing(&mut self) {
        self.received_before_listing = self.streams.received.last;
    }

    /// The streams are about to be reopened if there is a new namespace, and then deliver its events.
    fn is_watch_behind(&self, lists: &Listings<Nomad>) -> bool {
        self.streams.coverage.as_ref().is_some_and(|record| {
            let streamed = &record.coverage.namespaces;
            !lists.namespaces.iter().all(|it| streamed.contains_key(it))
        })
    }

    /// Suspects a gap if an event is dropped because a comparison has stored a later version of its object.
    fn on_dropped(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        change: &Change<Nomad>,
        known: &Origin<Nomad>,
        now: Timestamp,
    ) {
        if let Some(position) = &change.position
            && known.reconciled
            && known.version > change.version.max(follower.cursor.notes.reported_index)
        {
            let from_index = change.version.saturating_sub(1);
            let from = change.time(Some(&from_index)).or(follower.cursor.time);
            follower.suspect(Gap {
                to_index: Some(known.version),
                parts: [position.part.clone()].into(),
                is_open: false,
                ..Gap::new(GapReason::StreamLate, from_index, from, now)
            });
            follower.needs_comparison = true;
        }
    }

    /// With too many parts for a record, all of them continue at the latest event.
    fn encode(mut cursor: Cursor<Nomad>) -> Vec<u8> {
        cursor.stored.shared = Some(cursor.stored.shared());
        let json = cursor.to_json();
        if json.len() <= RECORD_VALUE_BYTES_MAX {
            return json;
        }
        cursor.stored.shared = Some(cursor.stored.last);
        cursor.stored.parts.clear();
        for gap in &mut cursor.gaps {
            gap.parts.clear();
        }
        cursor.to_json()
    }

    fn record(&self, follower: &FollowerState<Nomad>) -> Option<(String, Vec<u8>)> {
        // With thousands of namespaces, the next follower starts without it, as after an earlier version.
        let json = serde_json::to_vec(&self.streams.coverage).ok();
        let json = json.filter(|json| json.len() <= RECORD_VALUE_BYTES_MAX);
        Some((
            CoverageRecord::name(&follower.scope),
            json.unwrap_or_default(),
        ))
    }

    fn show_progress(progress: &Progress, status: &mut FollowerStatus) {
        status.set_detail("OriginIndex", progress.last.index);
    }
}

impl NomadTracker {
    /// Leaves the change to a comparison while events may be missing, because it can be the evidence of a gap.
    fn on_variable(&self, follower: &mut FollowerState<Nomad>, variable: ListedVariable) {
        let is_complete = self.is_settled && follower.cursor.gaps.is_empty();
        let namespace = follower.scope.timeline_namespace(&variable.namespace);
        let kind = ObjectKind::of(VARIABLE_TOPIC).filter(|_| is_complete);
        match kind.map(|it| {
            missed_change(
                it,
                namespace,
                variable.path,
                variable.modify_index,
                &variable.json,
            )
        }) {
            Some(Ok(change)) => follower.push(change),
            _ => follower.needs_comparison = true,
        }
    }

    /// Reports that Nomad has lost changes. This also explains all suspected gaps.
    fn report_reset(&self, follower: &mut FollowerState<Nomad>, reason: GapReason, newest: u64) {
        let (from_index, from) = (self.streams.complete_index(follower), follower.cursor.time);
        let gap = Gap::new(reason, from_index, from, follower.listing_time);
        let suspected = std::mem::take(&mut follower.cursor.gaps).into_iter();
        report(follower, suspected.fold(gap, Gap::merge), newest);
        follower.cursor.notes.reported_index = newest;
        if !self.streams.has_frame() {
            follower.cursor.notes.checked_index = newest;
        }
    }

    /// Forgets all positions in the stream.
    fn start_over(&mut self, follower: &mut FollowerState<Nomad>) -> Continuity {
        follower.cursor.notes.checked_index = 0;
        follower.cursor.notes.reported_index = 0;
        self.streams.received = Progress::default();
        self.streams.coverage = None;
        Continuity::Reset
    }
}

/// The highest index of any list.
fn newest_index(lists: &[Listing<Nomad>]) -> u64 {
    let indexes = lists.iter().flat_map(|list| list.namespaces.values());
    indexes.max().copied().unwrap_or(0)
}

fn report(follower: &mut FollowerState<Nomad>, mut gap: Gap, newest: u64) {
    gap.to_index.get_or_insert(newest);
    follower.report(gap);
}

fn find_losses(
    follower: &FollowerState<Nomad>,
    lists: &[Listing<Nomad>],
    state: &StateView,
) -> Losses {
    let mut found = Losses::default();
    for list in lists {
        let kind = list.kind;
        for (namespace, entry, known) in known_objects::<Nomad>(state, &follower.scope, &kind) {
            let is_old = entry.modify_index.get() <= follower.cursor.reset_index;
            let is_before_restore = entry.modify_index.get() <= follower.cursor.notes.restore_index;
            let was_listed_later = entry.modify_index <= follower.listing_index;
            let must_be_in_index =
                !is_old && !is_before_restore && was_listed_later && kind.has_rising_index;
            if must_be_in_index {
                found.newest = found.newest.max(known.version);
            }
            let Some(&index) = list.namespaces.get(namespace) else {
                // The token may not list this namespace, so its objects may still exist.
                continue;
            };
            let name = (namespace.to_owned(), entry.name.key.to_string());
            let Some(listed) = list.objects.get(&name) else {
                found.has_lost_changes |= must_be_in_index && known.version > index;
                continue;
            };
            found.is_same_cluster |= !is_old && TOPICS_WITH_RANDOM_KEYS.contains(&kind.topic);
            // Some events have a higher index than their object.
            let is_undone = listed.version.is_some_and(|listed| {
                listed < known.version && object_index(entry, kind, &known) > listed
            });
            found.has_lost_changes |= is_undone && must_be_in_index;
            if is_undone && is_before_restore && !is_old {
                let name = (
                    kind.topic.to_owned(),
                    entry.name.namespace.to_string(),
                    name.1,
                );
                found.undone.insert(name, entry.modify_index);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_released_versions_is_read_and_keeps_its_fields() {
        let released = r#"{"Since":3,"Index":70,"Count":2,"Follower":18446744073709551615}"#;
        let cursor: Cursor<Nomad> = serde_json::from_str(released).unwrap();
        let position = StreamPosition {
            index: 70,
            count: 2,
        };
        assert_eq!((cursor.reset_index, cursor.stored.shared()), (3, position));
        let written: serde_json::Value =
            serde_json::from_slice(&NomadTracker::encode(cursor)).unwrap();
        let released: BTreeMap<String, u64> = serde_json::from_str(released).unwrap();
        for (name, value) in released {
            assert_eq!(written[&name], value);
        }
    }

    #[test]
    fn record_with_all_fields_keeps_its_bytes() {
        let stored = concat!(
            r#"{"Since":3,"Index":70,"Count":2,"Shared":{"Index":70,"Count":0},"#,
            r#""Parts":{"Job/default":{"Index":70,"Count":2}},"Follower":18446744073709551615,"#,
            r#""Time":"2026-01-02T03:04:05.000006Z","RestoreIndex":4,"CheckedIndex":5,"ReportedIndex":6,"#,
            r#""Gaps":[{"Reason":"stream_late","From":null,"To":"2026-01-02T03:04:06.000000Z","FromIndex":7,"#,
            r#""ToIndex":8,"Parts":["Node/"],"IsOpen":false,"NeedsEvidence":true}]}"#,
        );
        let written = NomadTracker::encode(serde_json::from_str(stored).unwrap());
        assert_eq!(String::from_utf8(written).unwrap(), stored);
    }
}
