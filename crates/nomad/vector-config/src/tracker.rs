use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_nomad_client::{Allocation, ClientStatus};

use crate::{CollectionRules, NodeInfo, Task, Time};

/// Decides how long the tasks of each allocation stay in the configuration.
///
/// ```text
///   active ──ended, or missing in Nomad's list──▶ ended ──delay is over and last line was read──▶ removed
/// ```
///
/// The collector stores it as JSON, and loads it after a restart. So the JSON field names must not change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tracker {
    allocations: BTreeMap<String, TrackedAllocation>,
    /// IDs of the allocations that were removed here. Nomad lists them for hours.
    #[serde(rename = "read_out", default)]
    removed: BTreeSet<String>,
}

/// An allocation and its tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedAllocation {
    /// The tasks.
    pub tasks: Vec<Task>,
    /// Raft index of the latest known change.
    pub modify_index: u64,
    /// When the collector noticed that no task runs any more.
    #[serde(rename = "ended")]
    pub ended_at: Option<Time>,
    /// Whether Nomad's list lacks it.
    #[serde(rename = "forgotten")]
    pub is_unlisted: bool,
    /// When the collector noticed that the files were deleted.
    #[serde(rename = "gone", default)]
    pub files_deleted_at: Option<Time>,
    /// Whether the job is known. Events omit it.
    #[serde(rename = "complete")]
    pub has_job: bool,
    /// Whether the rules may have changed since the tasks were selected, because the collector has restarted.
    #[serde(skip_serializing, default = "after_restart")]
    pub is_outdated: bool,
    /// Number of consecutive lists that lack it.
    #[serde(skip)]
    pub absences: u32,
    /// Names of the tasks that have ended or wait for a start, while others may run.
    #[serde(skip)]
    pub stopped_tasks: Vec<String>,
}

fn after_restart() -> bool {
    true
}

/// How far the log files of an allocation were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadProgress {
    /// Completely.
    Complete,
    /// This many bytes are unread.
    Pending(u64),
    /// Only a line without a line feed is unread. Vector reads it after the file was deleted.
    PartialLine,
    /// The reader's position is unknown. The files have not changed for this time.
    Unchanged(Duration),
    /// There are no log files.
    NoFiles,
}

/// Why an allocation is still in the configuration. The serialized names are part of the collector's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RetentionReason {
    /// It is running or pending.
    #[serde(rename = "lives")]
    Active,
    /// It ended less than the configured delay ago.
    JustEnded,
    /// Its logs have unread lines.
    Unread,
    /// Its last line has no line feed. Vector reads it after the file was deleted.
    #[serde(rename = "half_a_line")]
    PartialLine,
    /// Nomad no longer lists it, but its files still exist.
    FilesExist,
    /// Its files were just deleted, and the reader may not have noticed it yet.
    #[serde(rename = "just_gone")]
    FilesJustDeleted,
}

/// How long a reader may take to notice that a file was deleted. Vector checks idle files every 10 s, and searches for
/// files every second.
const DELETION_NOTICE_MAX: Duration = Duration::from_secs(25);

/// After this many consecutive lists without an allocation, it was deleted. A single list can be older than the event
/// that reported the allocation.
const ABSENCES_MAX: u32 = 2;

impl Tracker {
    /// Updates an allocation from an event or a list. Returns whether its tasks changed, and the invalid settings in its
    /// job.
    pub fn update(
        &mut self,
        allocation: &Allocation,
        rules: &CollectionRules,
        node: &NodeInfo,
        now: Time,
    ) -> (bool, Vec<String>) {
        let has_job = allocation.job.is_some();
        let known = self.allocations.get_mut(&allocation.id);
        let ended_at = has_ended(allocation).then_some(now);
        if let Some(known) = known {
            known.is_unlisted = false;
            known.absences = 0;
            // Lists and events can arrive in the wrong order. Ignore an old one, unless it adds the job.
            let adds_job = has_job && (!known.has_job || known.is_outdated);
            if allocation.modify_index <= known.modify_index && !adds_job {
                return (false, Vec::new());
            }
            if allocation.modify_index >= known.modify_index {
                known.modify_index = allocation.modify_index;
                known.ended_at = ended_at.map(|now| known.ended_at.unwrap_or(now));
                known.stopped_tasks = allocation.stopped_tasks();
            }
            // Without the job, the settings of the tasks are unknown. Keep those from the job.
            if known.has_job && !has_job && known.tasks.len() >= allocation.task_names().len() {
                return (false, Vec::new());
            }
            let selection = rules.select(allocation, node);
            let changed = known.tasks != selection.tasks;
            known.tasks = selection.tasks;
            known.has_job |= has_job;
            known.is_outdated &= !has_job;
            return (changed, selection.problems);
        }
        if self.removed.contains(&allocation.id) {
            if ended_at.is_some() {
                return (false, Vec::new());
            }
            // The allocation runs again, because its node was lost and has reconnected.
            self.removed.remove(&allocation.id);
        }
        let selection = rules.select(allocation, node);
        let tracked = TrackedAllocation {
            tasks: selection.tasks,
            modify_index: allocation.modify_index,
            ended_at,
            is_unlisted: false,
            files_deleted_at: None,
            has_job,
            is_outdated: false,
            absences: 0,
            stopped_tasks: allocation.stopped_tasks(),
        };
        self.allocations.insert(allocation.id.clone(), tracked);
        (true, selection.problems)
    }

    /// Marks the allocations that are missing in a complete list, because Nomad does not report deletions. `index` is the
    /// list's Raft index. Allocations that are newer must be missing in the next list as well: the index is that of the
    /// latest listed allocation, so it falls when Nomad deletes that one.
    pub fn mark_unlisted(&mut self, ids: &BTreeSet<String>, index: u64, now: Time) {
        self.removed.retain(|id| ids.contains(id));
        for (id, known) in &mut self.allocations {
            if ids.contains(id) {
                continue;
            }
            known.absences += 1;
            if known.modify_index <= index || known.absences >= ABSENCES_MAX {
                known.is_unlisted = true;
                known.ended_at.get_or_insert(now);
            }
        }
    }

    /// Accepts any index from the next update. Call this if the cluster was recreated or restored from a snapshot.
    pub fn reset_indexes(&mut self) {
        for known in self.allocations.values_mut() {
            known.modify_index = 0;
        }
    }

    /// Removes the allocations that are no longer needed, and returns whether there were any. Calls `progress` for each
    /// allocation that ended at least `delay` ago. `quiet` is how long files must be unchanged to count as read if the
    /// reader's position is unknown.
    pub fn remove_finished(
        &mut self,
        now: Time,
        delay: Duration,
        quiet: Duration,
        mut progress: impl FnMut(&str, &TrackedAllocation) -> ReadProgress,
    ) -> bool {
        let before = self.allocations.len();
        self.allocations.retain(|id, known| {
            let Some(ended_at) = known.ended_at else {
                return true;
            };
            if now.since(ended_at) < delay {
                return true;
            }
            let progress = progress(id, known);
            known.files_deleted_at = match progress {
                ReadProgress::NoFiles => known.files_deleted_at.or(Some(now)),
                _ => None,
            };
            let reason = known.retention_reason(progress, now, delay, quiet);
            if reason.is_none() {
                self.removed.insert(id.clone());
            }
            reason.is_some()
        });
        self.allocations.len() != before
    }

    /// All tasks, sorted by allocation.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.allocations.values().flat_map(|known| &known.tasks)
    }

    /// All allocations by ID.
    pub fn allocations(&self) -> &BTreeMap<String, TrackedAllocation> {
        &self.allocations
    }
}

impl TrackedAllocation {
    /// Why the allocation must stay in the configuration. `None` if it can be removed.
    pub fn retention_reason(
        &self,
        progress: ReadProgress,
        now: Time,
        delay: Duration,
        quiet: Duration,
    ) -> Option<RetentionReason> {
        let Some(ended_at) = self.ended_at else {
            return Some(RetentionReason::Active);
        };
        if now.since(ended_at) < delay {
            return Some(RetentionReason::JustEnded);
        }
        match progress {
            ReadProgress::NoFiles => {
                let is_noticed = self
                    .files_deleted_at
                    .is_some_and(|deleted_at| now.since(deleted_at) >= DELETION_NOTICE_MAX);
                (!is_noticed).then_some(RetentionReason::FilesJustDeleted)
            }
            _ if self.is_unlisted => Some(RetentionReason::FilesExist),
            ReadProgress::Complete => None,
            ReadProgress::Pending(_) => Some(RetentionReason::Unread),
            ReadProgress::PartialLine => Some(RetentionReason::PartialLine),
            ReadProgress::Unchanged(since) => (since < quiet).then_some(RetentionReason::Unread),
        }
    }
}

/// Whether no task runs any more. The tasks of a stopped allocation can run until their shutdown delay is over.
fn has_ended(allocation: &Allocation) -> bool {
    let stopped = allocation.desired_status != "run" && !allocation.desired_status.is_empty();
    allocation.client_status.is_terminal()
        // Stopped before its node started it. The node never reports a status.
        || (stopped && allocation.client_status == ClientStatus::Pending)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_secs(60);
    const QUIET: Duration = Duration::from_secs(30);

    fn allocation(id: &str, index: u64, status: &str) -> Allocation {
        serde_json::from_value(serde_json::json!({
            "ID": id, "JobID": "web", "TaskGroup": "g", "ModifyIndex": index, "ClientStatus": status,
            "DesiredStatus": "run", "TaskStates": {"t": {}}, "Job": {"ID": "web"},
        }))
        .unwrap()
    }

    fn update(tracker: &mut Tracker, allocation: &Allocation, now: u64) -> bool {
        let rules = CollectionRules::default();
        tracker
            .update(allocation, &rules, &NodeInfo::default(), Time(now * 1000))
            .0
    }

    fn remove_finished(tracker: &mut Tracker, now: u64, progress: ReadProgress) -> bool {
        tracker.remove_finished(Time(now * 1000), DELAY, QUIET, |_, _| progress)
    }

    #[test]
    fn task_stays_until_its_last_line_is_read() {
        let mut tracker = Tracker::default();
        assert!(update(&mut tracker, &allocation("a", 1, "running"), 0));
        assert!(!remove_finished(&mut tracker, 1000, ReadProgress::Complete));
        assert!(!update(&mut tracker, &allocation("a", 2, "complete"), 1000));
        assert!(!remove_finished(&mut tracker, 1059, ReadProgress::Complete));
        assert!(!remove_finished(
            &mut tracker,
            5000,
            ReadProgress::Pending(7)
        ));
        assert!(!remove_finished(
            &mut tracker,
            5000,
            ReadProgress::PartialLine
        ));
        assert!(!remove_finished(
            &mut tracker,
            5000,
            ReadProgress::Unchanged(Duration::from_secs(29))
        ));
        assert!(remove_finished(
            &mut tracker.clone(),
            5000,
            ReadProgress::Unchanged(QUIET)
        ));
        assert!(remove_finished(&mut tracker, 5000, ReadProgress::Complete));
        assert_eq!(tracker.tasks().count(), 0);
    }

    #[test]
    fn removed_allocation_returns_only_if_it_runs_again() {
        let mut tracker = Tracker::default();
        update(&mut tracker, &allocation("a", 2, "complete"), 0);
        assert!(remove_finished(&mut tracker, 100, ReadProgress::Complete));
        let listed = ["a".to_owned()].into();
        for index in [3, 4] {
            assert!(!update(&mut tracker, &allocation("a", 2, "complete"), 101));
            tracker.mark_unlisted(&listed, index, Time(101_000));
        }
        assert_eq!(tracker.tasks().count(), 0);
        // The allocation's node was lost and has reconnected.
        assert!(update(&mut tracker, &allocation("a", 5, "running"), 102));
        assert_eq!(tracker.tasks().count(), 1);
    }

    #[test]
    fn partial_line_keeps_task_until_files_are_deleted() {
        let mut tracker = Tracker::default();
        update(&mut tracker, &allocation("a", 2, "failed"), 0);
        assert!(!remove_finished(
            &mut tracker,
            500,
            ReadProgress::PartialLine
        ));
        assert!(!remove_finished(&mut tracker, 501, ReadProgress::NoFiles));
        assert!(!remove_finished(&mut tracker, 510, ReadProgress::NoFiles));
        assert!(remove_finished(&mut tracker, 530, ReadProgress::NoFiles));
    }

    #[test]
    fn unlisted_allocation_stays_while_its_files_exist() {
        let mut tracker = Tracker::default();
        update(&mut tracker, &allocation("a", 5, "running"), 0);
        update(&mut tracker, &allocation("new", 9, "running"), 0);
        tracker.mark_unlisted(&Default::default(), 7, Time(1000));
        assert!(!remove_finished(&mut tracker, 500, ReadProgress::Complete));
        remove_finished(&mut tracker, 501, ReadProgress::NoFiles);
        assert!(remove_finished(&mut tracker, 600, ReadProgress::NoFiles));
        // This allocation is newer than the list.
        let left: Vec<_> = tracker.allocations().keys().cloned().collect();
        assert_eq!(left, ["new"]);
        // But the next list lacks it too, although its index is lower than that of the allocation.
        assert!(!tracker.allocations()["new"].is_unlisted);
        tracker.mark_unlisted(&Default::default(), 7, Time(2000));
        assert!(tracker.allocations()["new"].is_unlisted);
    }

    #[test]
    fn old_update_is_ignored_until_indexes_are_reset() {
        let mut tracker = Tracker::default();
        update(&mut tracker, &allocation("a", 7, "complete"), 0);
        update(&mut tracker, &allocation("a", 6, "running"), 1);
        assert!(tracker.allocations()["a"].ended_at.is_some());
        // The Raft index of a recreated cluster starts at 1.
        tracker.reset_indexes();
        update(&mut tracker, &allocation("a", 2, "running"), 2);
        assert!(tracker.allocations()["a"].ended_at.is_none());
    }

    #[test]
    fn job_from_list_completes_event_and_outlives_next_one() {
        let mut tracker = Tracker::default();
        let mut event = allocation("a", 7, "pending");
        event.job = None;
        update(&mut tracker, &event, 0);
        assert!(!tracker.allocations()["a"].has_job);
        let mut whole = allocation("a", 7, "pending");
        whole
            .job
            .as_mut()
            .unwrap()
            .meta
            .insert("logs_enabled".into(), "false".into());
        assert!(update(&mut tracker, &whole, 1));
        assert!(!tracker.tasks().next().unwrap().collected);
        event.modify_index = 8;
        assert!(!update(&mut tracker, &event, 2));
        assert!(!tracker.tasks().next().unwrap().collected);
    }

    #[test]
    fn changed_rules_apply_to_known_tasks_after_restart() {
        let mut tracker = Tracker::default();
        update(&mut tracker, &allocation("a", 7, "running"), 3);
        let saved = serde_json::to_vec(&tracker).unwrap();
        let mut again: Tracker = serde_json::from_slice(&saved).unwrap();
        assert_eq!(again.tasks().count(), 1);
        assert!(again.tasks().eq(tracker.tasks()));
        let rules = CollectionRules {
            jobs: vec!["!web".into()],
            ..CollectionRules::default()
        };
        let mut update = |allocation: &Allocation| {
            let node = NodeInfo::default();
            again.update(allocation, &rules, &node, Time(4000)).0
        };
        // An event does not contain the job, which the rules need.
        let mut event = allocation("a", 8, "running");
        event.job = None;
        assert!(!update(&event));
        assert!(update(&allocation("a", 8, "running")));
        assert!(!update(&allocation("a", 8, "running")));
        assert!(!again.tasks().next().unwrap().collected);
    }
}
