//! Decides which of Nomad's events to store, and when events may have been missed.
//!
//! ```text
//!   streams opened ──▶ a frame from before the interruption ──▶ no event was missed
//!                 └──▶ only later frames, or none ──▶ list all objects ──compare──▶ gap, missed changes, deletions
//! ```
//!
//! A Nomad server buffers 100 frames, may lose them when it restarts, and does not report skipped frames. So reopened
//! streams are complete only if they repeat a received frame. Otherwise, their events wait for a comparison, so that the
//! missed changes are stored first.

use std::collections::{BTreeMap, BTreeSet};

use tidings_event::{EventError, FrameView, Index, Limits, Timestamp};
use tidings_timeline::{
    CommandGroup, Entry, EntryChange, Outcome, RECORD_VALUE_BYTES_MAX, RecordChange, Rejection,
    Stamper, StateView,
};
use tracing::warn;

use crate::change::{Change, ObjectName, ObjectState, Origin, current_origin};
use crate::change_queue::ChangeQueue;
use crate::coverage::{CoverageRecord, Part};
use crate::cursor::{Cursor, Progress, StreamPosition};
use crate::gap::{Gap, GapReason};
use crate::object_kind::SCALING_EVENT;
use crate::status::SharedStatus;
use crate::{ObjectKind, Scope};

mod comparison;
mod streams;

pub use comparison::{Comparison, MissedObject};
use streams::OpenStreams;

/// Maximum number of changes in a proposal. This suffices to amortize a disk write.
const CHANGES_MAX: usize = 512;
/// Size at which a proposal is full, in bytes. The last change may exceed it by its whole size.
pub const GROUP_BYTES_MAX: usize = 1 << 20;
/// Maximum number of deleted objects to remember: those that were missing in a list, and those that were deleted since
/// the lists were requested. Beyond this, a deleted object may reappear until the next comparison.
const DELETED_OBJECTS_MAX: usize = 100_000;

/// Maximum number of scaled jobs to remember. Beyond this, the next comparison finds their scaling events.
const SCALED_JOBS_MAX: usize = 10_000;

/// The decisions of a follower, without clock and I/O. See the module.
#[derive(Debug, Default)]
pub struct Follower {
    scope: Scope,
    /// The stored events and the suspected gaps. Its `follower_id` is that of this follower.
    cursor: Cursor,
    /// The version of the cursor's record when this follower started.
    record_version: u64,
    /// Whether another follower is active.
    is_replaced: bool,
    /// The events that were received.
    received: Progress,
    /// The latest streams. `None` before the first, and after a follower of an earlier version.
    coverage: Option<CoverageRecord>,
    /// The parts of `coverage`.
    streamed: BTreeSet<Part>,
    streams: OpenStreams,
    /// Why the next streams may have a gap. `None` before the first ones.
    interruption: Option<GapReason>,
    /// A gap whose event is not on the timeline yet.
    unreported: Option<Gap>,
    /// Whether the records must be written even without a change to store.
    is_cursor_unsaved: bool,
    is_coverage_unsaved: bool,
    /// Whether events may have been missed.
    needs_comparison: bool,
    /// Whether the queue waits for a comparison, which may find earlier changes.
    awaits_comparison: bool,
    /// Raft index from which the queue waits for missed objects that are still being read.
    unread_index: Option<u64>,
    /// Whether the last comparison found older objects than the timeline has.
    suspects_restore: bool,
    /// Whether any streamed object had a time of its own.
    has_object_times: bool,
    queue: ChangeQueue,
    proposal: Option<Proposal>,
    /// Objects that were missing in a list, with the list's index.
    silently_deleted: BTreeMap<ObjectName, u64>,
    /// Objects that were deleted while lists are read, which may still contain them, with the index of the deletion.
    deleted: BTreeMap<ObjectName, u64>,
    /// Namespaces and IDs of jobs that were scaled since [`Follower::take_scaled_jobs`].
    scaled_jobs: BTreeSet<(String, String)>,
    /// Index of the timeline when the lists were requested. They may lack later changes.
    listing_index: Index,
    /// The time of that request, and the latest event before it.
    listing_time: Timestamp,
    received_before_listing: StreamPosition,
    status: SharedStatus,
}

/// A proposal without an outcome yet. Its commands are the gap's event, the changes, and the records.
#[derive(Debug, Default)]
struct Proposal {
    gap: Option<Gap>,
    /// The changes, and whether each has a command.
    changes: Vec<(Change, bool)>,
    has_coverage: bool,
    /// The time that it stores in the cursor.
    time: Option<Timestamp>,
}

impl Follower {
    /// Continues at the recorded cursor. `id` must be unique among all followers. The follower that writes its ID to the
    /// record replaces the previous one, whose proposals are rejected from then on.
    pub fn new(scope: Scope, status: SharedStatus, id: u64, state: &StateView) -> Follower {
        let (recorded, record_version) = Cursor::read(state, &scope.cursor_record());
        // Earlier versions do not update this record.
        let coverage = (state.record(&scope.coverage_record()))
            .filter(|_| recorded.stored.shared.is_some())
            .and_then(|record| serde_json::from_slice::<CoverageRecord>(&record.value).ok());
        status.update(|it| it.index = recorded.stored.last.index);
        Follower {
            scope,
            received: recorded.stored.clone(),
            cursor: Cursor {
                follower_id: id,
                ..recorded
            },
            record_version,
            streamed: (coverage.iter().flat_map(|it| it.coverage.parts())).collect(),
            coverage,
            needs_comparison: true,
            status,
            ..Follower::default()
        }
    }

    /// Whether another follower was active since this one started. This one's state is outdated then.
    pub fn is_replaced(&self) -> bool {
        self.is_replaced
    }

    /// Requests a comparison, because events were missed.
    pub fn request_comparison(&mut self) {
        self.needs_comparison = true;
    }

    /// Whether all objects must be listed and compared.
    pub fn needs_comparison(&self) -> bool {
        self.needs_comparison
    }

    /// Whether the queue is full. Do not call [`receive`](Follower::receive) until a proposal has completed.
    pub fn is_full(&self) -> bool {
        self.queue.is_full()
    }

    /// Whether queued changes wait for earlier ones, which a comparison may find.
    pub(crate) fn is_waiting(&self) -> bool {
        self.awaits_comparison || self.unread_index.is_some()
    }

    /// Stores the queued changes without waiting for earlier ones any longer.
    pub(crate) fn stop_waiting(&mut self) {
        self.awaits_comparison = false;
        self.unread_index = None;
    }

    /// Handles that all missed objects before `next` were added. `None`: all were.
    pub(crate) fn on_objects_read(&mut self, next: Option<&MissedObject>) {
        self.unread_index = self.unread_index.and(next.map(|it| it.modify_index));
    }

    /// The jobs that were scaled since the last call. The event stream does not contain their scaling events: read the
    /// returned objects, and pass each to [`add_missed`](Follower::add_missed).
    pub fn take_scaled_jobs(&mut self) -> Vec<MissedObject> {
        let kind = ObjectKind::of(SCALING_EVENT);
        let jobs = std::mem::take(&mut self.scaled_jobs).into_iter();
        let objects = jobs.zip(kind.into_iter().cycle());
        objects
            .map(|((namespace, key), kind)| MissedObject {
                kind,
                namespace,
                key,
                modify_index: 0,
                json: None,
                undone: None,
            })
            .collect()
    }

    /// Returns the commands to propose now. Pass their outcomes to
    /// [`complete_proposal`](Follower::complete_proposal). Until then, this returns `None`.
    pub fn propose(
        &mut self,
        state: &StateView,
        stamper: &mut Stamper,
        limits: &Limits,
    ) -> Option<CommandGroup> {
        if self.proposal.is_some() {
            return None;
        }
        let record = self.scope.cursor_record();
        let (recorded, version) = Cursor::read(state, &record);
        if version != self.record_version && recorded.follower_id != self.cursor.follower_id {
            self.is_replaced = true;
            return None;
        }
        // Another follower may have stored and deleted an object since this one proposed it. The fence rejects such a
        // proposal, so the object does not reappear. A condition on the entry alone would accept it.
        let mut group = CommandGroup::fenced(&record, version);
        let mut proposal = Proposal {
            gap: self.unreported.take(),
            has_coverage: std::mem::take(&mut self.is_coverage_unsaved),
            ..Proposal::default()
        };
        if let Some(gap) = &proposal.gap
            && let Err(error) = group.publish(&[gap.to_event(&self.scope)], stamper, limits)
        {
            warn!(%error, "cannot store the event of a gap on the timeline");
            self.status.update(|it| it.rejected += 1);
            proposal.gap = None;
        }
        let end = match (self.queue.is_full(), self.awaits_comparison) {
            (true, _) => u64::MAX,
            (false, true) => 0,
            (false, false) => self.unread_index.unwrap_or(u64::MAX),
        };
        // A group changes each entry once: a command is conditional on the entry's current version.
        let mut names = BTreeSet::new();
        while group.len() < CHANGES_MAX
            && group.bytes_len() < GROUP_BYTES_MAX
            && let Some(change) =
                (self.queue).pop_if(|it| it.index < end && names.insert(it.name()))
        {
            let has_command = self.push(&change, state, stamper, limits, &mut group);
            proposal.changes.push((change, has_command));
        }
        let is_unsaved = std::mem::take(&mut self.is_cursor_unsaved) || proposal.has_coverage;
        // Changes without a command still move the cursor, and return the caller here for the next ones.
        if group.is_empty() && !is_unsaved && !self.moves_on(&proposal) {
            return None;
        }
        self.push_records(&mut proposal, stamper.time(), &mut group);
        self.proposal = Some(proposal);
        Some(group)
    }

    /// Whether a proposal has events of the stream, or further changes are queued behind it.
    fn moves_on(&self, proposal: &Proposal) -> bool {
        let mut changes = proposal.changes.iter();
        changes.any(|(change, _)| change.position.is_some() || !self.queue.is_empty())
    }

    /// Adds the commands that store the position after the proposal's changes.
    fn push_records(&mut self, proposal: &mut Proposal, now: Timestamp, group: &mut CommandGroup) {
        let mut put = |name: String, value: Option<Vec<u8>>| {
            let change = RecordChange {
                name: &name,
                cas: None,
            };
            let pushed = group.change_record(change, value.as_deref());
            debug_assert!(pushed.is_ok(), "name and value are short");
        };
        if proposal.has_coverage {
            // With thousands of namespaces, the next follower starts without it, as after an earlier version.
            let json = serde_json::to_vec(&self.coverage).ok();
            let json = json.filter(|json| json.len() <= RECORD_VALUE_BYTES_MAX);
            put(self.scope.coverage_record(), Some(json.unwrap_or_default()));
        }
        let mut cursor = self.cursor.clone();
        cursor.stored.shared = Some(cursor.stored.shared());
        let mut newest = Vec::new();
        for (change, _) in &proposal.changes {
            if let Some(position) = &change.position {
                cursor.stored.advance(position, &self.streamed);
                if position.overall == cursor.stored.last {
                    newest.push(change);
                }
            }
        }
        // A gap begins at this time, so it must not be too late. The current time is, if the stream lags.
        let own_time = newest.iter().rev().find_map(|change| change.time(0));
        self.has_object_times |= own_time.is_some();
        proposal.time = match self.has_object_times {
            true => own_time.map(|time| time.min(now)),
            false => newest.last().map(|_| now),
        };
        cursor.time = cursor.time.max(proposal.time);
        put(self.scope.cursor_record(), Some(cursor.into_json()));
    }

    /// Adds the command for a change, unless the timeline has the change already. Returns whether it did.
    fn push(
        &mut self,
        change: &Change,
        state: &StateView,
        stamper: &mut Stamper,
        limits: &Limits,
        group: &mut CommandGroup,
    ) -> bool {
        let entry = state.entry(&change.topic, &change.namespace, &change.key);
        let known = entry.and_then(|entry| current_origin(entry, self.cursor.reset_index));
        let replaces = change.undone.is_some() && change.undone == entry.map(|it| it.modify_index);
        if !replaces && self.is_known(change, entry.is_some(), known) {
            self.status.update(|it| it.repeated += 1);
            self.suspect_late_event(change, known, stamper.time());
            return false;
        }
        let time = match change.position {
            Some(_) => None,
            None => change.time(known.map_or(0, |known| known.index)),
        };
        // Nomad's clock may be ahead.
        let time = time.filter(|time| *time < stamper.time());
        let pushed = push_change(change, time, entry.map(|it| &**it), stamper, limits, group);
        let pushed = match pushed {
            Err(EventError::EventTooLarge { bytes, limit }) => {
                warn!(
                    topic = change.topic,
                    key = change.key,
                    bytes,
                    limit,
                    "a Nomad object exceeds the size limit for events; its event is stored without the object"
                );
                self.status.update(|it| it.too_large += 1);
                let short = change.without_object(bytes);
                push_change(&short, time, entry.map(|it| &**it), stamper, limits, group)
            }
            pushed => pushed,
        };
        match pushed {
            Ok(()) => true,
            Err(error) => {
                warn!(topic = change.topic, key = change.key, %error, "cannot store an event of Nomad on the timeline");
                self.status.update(|it| it.rejected += 1);
                false
            }
        }
    }

    /// Suspects a gap if an event is dropped because a comparison has stored a later version of its object.
    fn suspect_late_event(&mut self, change: &Change, known: Option<Origin>, now: Timestamp) {
        let (Some(position), Some(known)) = (&change.position, known) else {
            return;
        };
        if known.reconciled && known.index > change.index.max(self.cursor.reported_index) {
            let from_index = change.index.saturating_sub(1);
            let from = change.time(from_index).or(self.cursor.time);
            self.suspect(Gap {
                to_index: Some(known.index),
                parts: [position.part.clone()].into(),
                is_open: false,
                ..Gap::new(GapReason::StreamLate, from_index, from, now)
            });
            self.needs_comparison = true;
        }
    }

    /// Whether the timeline has this change, or a newer one of the same object.
    fn is_known(&self, change: &Change, has_entry: bool, known: Option<Origin>) -> bool {
        let name = change.name();
        if change.position.is_none() {
            let deleted = self.deleted.get(&name);
            return match change.object {
                // The stream has reported the deletion, or a newer change, since the list was read.
                ObjectState::DeletedSilently => {
                    !has_entry || known.is_some_and(|known| known.index > change.index)
                }
                _ => {
                    known.is_some_and(|known| known.index >= change.index)
                        || deleted.is_some_and(|index| *index >= change.index)
                }
            };
        }
        let deleted = self.silently_deleted.get(&name);
        // The list was newer than the stream.
        deleted.is_some_and(|index| change.index <= *index)
            || known.is_some_and(|known| {
                known.index > change.index || (known.reconciled && known.index == change.index)
            })
    }

    /// Handles the outcomes of the last proposal, one for each command. `None` if it was not applied.
    pub fn complete_proposal(&mut self, outcomes: Option<Vec<Outcome>>) {
        let Some(proposal) = self.proposal.take() else {
            return;
        };
        let Some(mut outcomes) = outcomes else {
            self.unreported = proposal.gap;
            self.is_cursor_unsaved = true;
            self.is_coverage_unsaved |= proposal.has_coverage;
            self.requeue(proposal.changes);
            return;
        };
        let record = outcomes.pop();
        if let Some(Outcome::Rejected(rejection)) = &record
            && matches!(**rejection, Rejection::CasMismatch { .. })
        {
            self.is_replaced = true;
            return;
        }
        let mut outcomes = outcomes.into_iter();
        if proposal.gap.is_some() {
            outcomes.next();
            self.status.update(|it| it.gaps += 1);
        }
        self.cursor.time = self.cursor.time.max(proposal.time);
        let mut retried = Vec::new();
        for (change, has_command) in proposal.changes {
            if let Some(position) = &change.position {
                self.cursor.stored.advance(position, &self.streamed);
            }
            let outcome = has_command.then(|| outcomes.next()).flatten();
            match outcome {
                Some(Outcome::Rejected(rejection))
                    if matches!(*rejection, Rejection::CasMismatch { .. }) =>
                {
                    retried.push((change, has_command));
                }
                Some(Outcome::Rejected(_)) => self.status.update(|it| it.repeated += 1),
                Some(_) => {
                    self.status.update(|it| match change.position {
                        Some(_) => it.recorded += 1,
                        None => it.reconciled += 1,
                    });
                    let deleted = match change.object {
                        ObjectState::Exists(_) => continue,
                        ObjectState::Deleted(_) => &mut self.deleted,
                        ObjectState::DeletedSilently => &mut self.silently_deleted,
                    };
                    if deleted.len() < DELETED_OBJECTS_MAX {
                        let name = (change.topic, change.namespace, change.key);
                        deleted.insert(name, change.index);
                    }
                }
                None => {}
            }
        }
        self.requeue(retried);
        let index = self.cursor.stored.last.index;
        self.status.update(|it| it.index = index);
    }

    fn requeue(&mut self, changes: Vec<(Change, bool)>) {
        for (change, _) in changes.into_iter().rev() {
            self.queue.push_front(change);
        }
    }
}

fn push_change(
    change: &Change,
    time: Option<Timestamp>,
    entry: Option<&Entry>,
    stamper: &mut Stamper,
    limits: &Limits,
    group: &mut CommandGroup,
) -> Result<(), EventError> {
    let line = entry.map(Entry::line);
    let previous = line.as_ref().and_then(|line| FrameView::parse(line).ok());
    let Some(mut event) = change.to_event(previous.as_ref()) else {
        return Err(EventError::NoEvents);
    };
    event.time = time;
    if event.key.is_empty() || (entry.is_none() && matches!(change.object, ObjectState::Deleted(_)))
    {
        // There is no entry to change, but the timeline must have the event.
        return group.publish(&[event], stamper, limits);
    }
    let entry_change = EntryChange {
        cas: Some(entry.map_or(Index::ZERO, |entry| entry.modify_index)),
        event: &event,
    };
    match change.object {
        ObjectState::Exists(_) => group.put_entry(entry_change, stamper, limits),
        ObjectState::Deleted(_) | ObjectState::DeletedSilently => {
            group.delete_entry(entry_change, stamper, limits)
        }
    }
}
