//! Decides what the lines and lists of a cluster mean, without clock and I/O.
//!
//! A watch asks the tracker where to start. Without a valid position, the tracker requests a list, and answers with the
//! version of that list. So a kind is either watched or listed, never both.

mod followed;
mod health;
mod owner_directory;
mod owner_kinds;
mod owner_wait;
mod repeats;
mod reset;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_encoding::Timestamp;
use tidings_source::{
    ALL, Change, Continuity, Differences, FollowerState, Listing, MissedObject, ObjectState, Part,
    SharedStatus, Tracker, WatchState,
};
use tidings_timeline::StateView;
use tokio::sync::{mpsc, watch};

use crate::change::{Action, refine};
use crate::kind::{DELETED, POD_TOPIC};
use crate::kind_sets::Defaults;
use crate::last_lines::UnreadRuns;
use crate::model::Kubernetes;
use crate::payload::event_type::uid_of;
use crate::payload::json::lossy_text;
use crate::payload::lineage::Lineage;
use crate::payload::record::Record;
use crate::position::{Position, Progress};
use crate::update::{Discovery, Ending, Opening, Start, Update, WatchUpdate};
use crate::watch::Watch;
use followed::{Output, Phase};
pub(crate) use health::describe;
use health::{Notice, notice};
use owner_directory::OwnerDirectory;
use owner_kinds::OwnerKinds;
use owner_wait::OwnerWait;
use reset::Reset;
use watches::Watches;

type Follower = FollowerState<Kubernetes>;

pub(crate) struct KubernetesTracker {
    watches: Watches,
    /// The positions after the changes that are queued or wait for their owners.
    received: Progress,
    waiting: OwnerWait,
    unread_runs: UnreadRuns,
    /// See [`Notes::values_key`](crate::model::Notes::values_key).
    pub(crate) values_key: [u8; 16],
    pub(crate) defaults: Defaults,
    owner_kinds: OwnerKinds,
    /// Why some kinds are not found.
    unknown_kinds: Vec<String>,
    /// Why some optional kinds have no watch.
    discovery_hints: Vec<String>,
    /// The namespaces whose entries are not updated, for lack of permission.
    pub(crate) hidden_namespaces: BTreeSet<String>,
    /// Whether a permission has changed since they were determined.
    are_permissions_changed: bool,
    /// Set once the cluster no longer continues the stored positions. The next comparison starts over.
    reset: Option<Reset>,
    /// The time of the latest update or tick.
    now: Timestamp,
    status: SharedStatus,
}

impl KubernetesTracker {
    /// The watches to list now, each with the channel for its failure.
    pub(crate) fn to_list(&self) -> Vec<(Watch, mpsc::Sender<Update>)> {
        match self.reset {
            Some(_) => Vec::new(),
            None => self.watches.to_list(self.now),
        }
    }

    /// The topics of the custom kinds that own Pods.
    pub(crate) fn owner_kinds(&self) -> watch::Receiver<BTreeSet<String>> {
        self.owner_kinds.subscribe()
    }

    fn parts(&mut self) -> (&mut Watches, Output<'_>) {
        let out = Output {
            received: &mut self.received,
            waiting: &mut self.waiting,
            now: self.now,
        };
        (&mut self.watches, out)
    }

    /// Handles that the phase of a watch has changed.
    fn refresh(&mut self, follower: &Follower) {
        self.waiting.patience = self.watches.patience();
        health::show(
            follower,
            self.watches.all.values(),
            &self.unknown_kinds,
            &self.hidden_namespaces,
            &self.discovery_hints,
        );
    }

    fn on_discovered(&mut self, follower: &mut Follower, discovery: Discovery) {
        self.watches.add(discovery.watches, self.now);
        self.unknown_kinds = discovery.problems;
        self.discovery_hints = discovery.hints;
        if discovery.is_complete {
            // The cursor must not grow with each change of the configuration.
            let unused = self
                .received
                .watches
                .extract_if(.., |part, _| !self.watches.covers(part));
            for (part, _) in unused {
                follower.dismiss_gap(&part);
                follower.push(Change::bookmark((Arc::new(part), None), String::new()));
            }
        }
    }

    /// Returns whether the phase of the watch has changed.
    fn on_watch_update(
        &mut self,
        follower: &mut Follower,
        watch: &Watch,
        update: WatchUpdate,
    ) -> bool {
        let (watches, mut out) = self.parts();
        let followed = watches.get(watch);
        match update {
            WatchUpdate::Changed(action, record) => {
                let was_silent = followed.silences > 0;
                if !followed.on_change(action, record, &mut out) {
                    follower.status.update(|it| it.repeated += 1);
                }
                return was_silent;
            }
            WatchUpdate::ListedEvent {
                record,
                list_version,
            } => {
                let stored_until = follower.cursor.notes.events_stored_until;
                followed.on_listed_event(record, &list_version, stored_until, &mut out);
                return false;
            }
            WatchUpdate::Bookmark(version) => followed.advance(None, &version, &mut out),
            WatchUpdate::EventsListed(version) => {
                followed.on_listed(version, &mut out);
                followed.phase = Phase::Opening;
            }
            WatchUpdate::Skipped(cause) => {
                follower.status.update(|it| it.rejected += 1);
                let sentence = format!("skipped an object of {watch}: {cause}");
                notice(follower, Notice::SkippedObject, &sentence, out.now);
            }
            WatchUpdate::Throttled(cause) => followed.failure = Some(Ending::Failed(cause)),
            WatchUpdate::Opening(opening) => self.on_opening(follower, watch, opening),
            WatchUpdate::Opened => {
                followed.phase = Phase::Open;
                let was_forbidden = followed.failure.take() == Some(Ending::Forbidden);
                self.are_permissions_changed |= was_forbidden || watch.is_substitute;
            }
            WatchUpdate::Ended(ending) => self.on_ended(follower, watch, ending),
        }
        true
    }

    fn on_opening(&mut self, follower: &mut Follower, watch: &Watch, opening: Opening) {
        self.reset = Reset::find(&self.received, follower, watch, &opening, self.now);
        let (is_reset, now) = (self.reset.is_some(), self.now);
        let (watches, mut out) = self.parts();
        if is_reset {
            watches.get(watch).phase = Phase::Waiting(opening);
            return;
        }
        if !watch.is_substitute {
            watches.remove_substitute(watch, &mut out);
        }
        watches.open(watch, opening, follower, &mut out);
        if watches.get(watch).is_pending() {
            // The pages of its list must not overtake these changes.
            self.waiting
                .flush(follower, now, |part| part.topic() == watch.part.topic());
        }
    }

    fn on_ended(&mut self, follower: &mut Follower, watch: &Watch, ending: Ending) {
        follower.status.update(|it| it.streams_ended += 1);
        if let Ending::Silent(after) = &ending {
            let sentence = format!(
                "the watch of {watch} was silent, and was reopened after {} s",
                after.as_secs()
            );
            notice(follower, Notice::SilentWatch, &sentence, self.now);
        }
        let (watches, mut out) = self.parts();
        let followed = watches.get(watch);
        let is_forbidden = ending == Ending::Forbidden;
        let is_changed = is_forbidden && followed.failure != Some(Ending::Forbidden);
        if is_forbidden && watch.is_substitute {
            // The watch of all namespaces reports the missing permission.
            let was_working = !matches!(followed.phase, Phase::Starting);
            watches.remove_substitute(watch, &mut out);
            self.are_permissions_changed |= was_working;
            return;
        }
        followed.on_ended(ending, &mut out);
        self.are_permissions_changed |= is_changed;
    }
}

/// Its watches end with it.
impl Drop for KubernetesTracker {
    fn drop(&mut self) {
        self.status.update(health::show_no_watches);
    }
}

impl Tracker<Kubernetes> for KubernetesTracker {
    type Update = Update;

    fn new(follower: &Follower, state: &StateView) -> KubernetesTracker {
        KubernetesTracker {
            watches: Watches::default(),
            received: follower.cursor.stored.clone(),
            waiting: OwnerWait::new(OwnerDirectory::new(state.clone())),
            unread_runs: UnreadRuns::new(follower, state),
            values_key: follower.cursor.notes.values_key,
            defaults: Defaults {
                have_related: follower.cursor.notes.defaults_have_related,
                have_custom: follower.cursor.notes.defaults_have_custom,
            },
            owner_kinds: OwnerKinds::new(follower.cursor.notes.owner_kinds.clone()),
            unknown_kinds: Vec::new(),
            discovery_hints: Vec::new(),
            hidden_namespaces: BTreeSet::new(),
            are_permissions_changed: false,
            reset: None,
            now: Timestamp::default(),
            status: follower.status.clone(),
        }
    }

    fn on_update(
        &mut self,
        follower: &mut Follower,
        update: Update,
        now: Timestamp,
    ) -> Option<WatchState> {
        self.now = now;
        let is_changed = match update {
            // These come from the new cluster, which is listed after the reset.
            _ if self.reset.is_some() => false,
            Update::Started { address } => {
                follower.status.update(|it| it.address = address);
                self.refresh(follower);
                // No list has to wait for a watch, because the watch of a listed kind is closed.
                return Some(WatchState::Settled);
            }
            Update::Discovered(discovery) => {
                self.on_discovered(follower, discovery);
                true
            }
            Update::Watch(watch, update) => self.on_watch_update(follower, &watch, update),
            Update::LastLines(update) => {
                let directory = &self.waiting.directory;
                let find_pod =
                    |namespace: &str, name: &str| directory.find([POD_TOPIC, namespace, name]);
                self.unread_runs.on_update(update, follower, find_pod);
                false
            }
            Update::Lines(watch, updates) => {
                for update in updates {
                    self.on_update(follower, Update::Watch(watch.clone(), update), now);
                }
                return None;
            }
        };
        if is_changed {
            self.refresh(follower);
        }
        self.waiting.release(follower, now);
        None
    }

    fn on_tick(&mut self, follower: &mut Follower, state: &StateView, now: Timestamp) {
        self.now = now;
        self.waiting.directory.set_state(state.clone());
        let saved_kinds = &mut follower.cursor.notes.owner_kinds;
        follower.is_cursor_unsaved |= self.owner_kinds.save_in(saved_kinds);
        if self.reset.is_some() {
            follower.needs_comparison = true;
            return;
        }
        let (watches, mut out) = self.parts();
        for followed in watches.all.values_mut() {
            followed.release_repeats_if_due(&mut out);
        }
        watches.start_event_lists(&out);
        self.unread_runs.request_logs();
        self.waiting.release(follower, now);
        follower.needs_comparison |= !self.to_list().is_empty();
        if std::mem::take(&mut self.are_permissions_changed) {
            let hidden = health::hidden_namespaces(follower, self.watches.all.values(), state);
            // The result of a comparison brings them to the status.
            follower.needs_comparison |= hidden != self.hidden_namespaces;
            self.hidden_namespaces = hidden;
            self.refresh(follower);
        }
    }

    fn refine(
        &mut self,
        change: &mut Change<Kubernetes>,
        previous: Option<(&String, &str)>,
        steps: &mut Vec<Change<Kubernetes>>,
    ) -> bool {
        if let (ObjectState::Deleted(_) | ObjectState::DeletedSilently, Some((_, previous))) =
            (&change.object, previous)
        {
            let name = [&*change.topic, &change.namespace, &change.key];
            self.waiting
                .directory
                .add_deleted(name, Lineage::of_payload(previous));
        }
        let is_stored = refine(change, previous, &self.waiting.directory, steps);
        if is_stored {
            if let ObjectState::Exists(payload) = &change.object {
                self.owner_kinds.notice(&change.topic, &lossy_text(payload));
            }
            self.waiting.directory.add_proposed(change);
            self.unread_runs
                .on_proposed(change, previous.map(|(_, it)| it));
        }
        is_stored
    }

    fn record(&self, _follower: &Follower) -> Option<(String, Vec<u8>)> {
        Some(self.unread_runs.record())
    }

    fn take_record_change(&mut self) -> bool {
        self.unread_runs.take_record_change()
    }

    fn advance(
        &self,
        progress: &mut Progress,
        (part, position): &(Arc<Part>, Option<Position>),
    ) -> bool {
        progress.set(part, position.as_ref());
        position.as_ref().is_some_and(|it| !it.expired)
    }

    fn check_continuity(
        &mut self,
        follower: &mut Follower,
        _lists: &[Listing<Kubernetes>],
        state: &StateView,
    ) -> Continuity {
        let Some(reset) = self.reset.take() else {
            return Continuity::Intact {
                undone: BTreeMap::new(),
            };
        };
        reset.apply(follower, state);
        *self = KubernetesTracker::new(follower, state);
        self.received = Progress::default();
        Continuity::Reset
    }

    fn on_compared(
        &mut self,
        follower: &mut Follower,
        lists: &[Listing<Kubernetes>],
        differences: &Differences<Kubernetes>,
    ) {
        let (watches, mut out) = self.parts();
        for list in lists {
            let all = list.all_namespaces.as_ref().map(|version| (ALL, version));
            let one = list
                .namespaces
                .first_key_value()
                .map(|(namespace, version)| (namespace.as_str(), version));
            let Some((namespace, version)) = all.or(one) else {
                continue;
            };
            let part = Part::new(&list.kind.topic, namespace);
            // A page with a changed object has reported the gap already.
            if differences.topics_with_deletions.contains(part.topic())
                && let Some(gap) = follower.take_gap(part.topic())
            {
                follower.report(gap);
            }
            follower.dismiss_gap(&part);
            if let Some(followed) = watches.all.get_mut(&part).filter(|it| it.is_pending())
                && let Phase::Waiting(opening) =
                    std::mem::replace(&mut followed.phase, Phase::Opening)
            {
                followed.on_listed(version.clone(), &mut out);
                let _ = opening.reply.send(Start::After(version.clone()));
            }
        }
        self.refresh(follower);
        self.waiting.release(follower, self.now);
    }

    fn add_missed(
        &mut self,
        follower: &mut Follower,
        missed: MissedObject<Kubernetes>,
        json: &[u8],
    ) -> Result<(), serde_json::Error> {
        let MissedObject {
            kind,
            namespace,
            key,
            version,
            ..
        } = missed;
        let parts = [namespace.as_str(), ALL].map(|it| Part::new(&kind.topic, it));
        let Some(followed) = parts.iter().find_map(|it| self.watches.all.get(it)) else {
            return Ok(());
        };
        let watch = followed.watch.clone();
        let action = if followed.is_first_list {
            Action::Listed
        } else {
            Action::Modified
        };
        let on_timeline = follower.scope.timeline_namespace(&namespace);
        let record = Record::of_listed(namespace, key, version, json);
        // An erasure can remove the stored UID.
        let is_replaced =
            |stored: &str| uid_of(stored).is_set() && uid_of(stored) != uid_of(&record.payload);
        if self
            .waiting
            .directory
            .read_stored([&kind.topic, &on_timeline, &record.name], is_replaced)
            == Some(true)
        {
            follower.push(Change {
                position: None,
                version: String::new(),
                topic: kind.topic.to_string(),
                event_type: DELETED.to_owned(),
                key: record.name.clone(),
                namespace: on_timeline,
                filter_keys: None,
                object: ObjectState::DeletedSilently,
                undone: None,
                unstored: String::new(),
            });
        }
        self.parts().1.push(&watch, Some((action, record)), None);
        self.waiting.release(follower, self.now);
        Ok(())
    }
}
