use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tidings_nomad_client::{Allocation, ClientStatus};
use tidings_vector_config::{CollectionRules, NodeInfo, Task, Tracker};
use tracing::warn;

use crate::clock::now;
use crate::config::{Config, ignored_settings};
use crate::direct::{GapSource, Gaps, Loss, Positions, ShippedTask};
use crate::last_lines::LastLines;
use crate::read_progress::{LogReader, ProgressChecker};
use crate::status::{CollectorStatus, JOB_PROBLEMS_MAX, RetainedAllocation};

/// The tasks of the node, as Nomad's lists and events report them.
pub(crate) struct NodeTasks {
    config: Config,
    rules: CollectionRules,
    status: Arc<Mutex<CollectorStatus>>,
    pub(crate) node: NodeInfo,
    pub(crate) tracker: Tracker,
    /// IDs of the allocations that had a lower index in the last list than before.
    outdated: BTreeSet<String>,
    /// Whether all allocations were listed since the start.
    pub(crate) is_listed: bool,
    /// When the previous run last listed the allocations, in Unix milliseconds.
    last_run_listed_at: u64,
    /// The directory for allocations in the configuration of the Nomad agent, if it is known.
    pub(crate) nomad_alloc_dir: Option<PathBuf>,
    /// Only while the shipper runs.
    pub(crate) gaps: Option<Gaps>,
    /// Only while the collector runs.
    pub(crate) last_lines: Option<LastLines>,
}

impl NodeTasks {
    pub(crate) fn new(
        config: &Config,
        tracker: Tracker,
        status: Arc<Mutex<CollectorStatus>>,
    ) -> NodeTasks {
        NodeTasks {
            config: config.clone(),
            rules: config.rules(),
            status,
            node: NodeInfo {
                id: config.node_id.clone().unwrap_or_default(),
                ..NodeInfo::default()
            },
            tracker,
            outdated: BTreeSet::new(),
            is_listed: false,
            last_run_listed_at: CollectorStatus::load(&config.data_dir)
                .map_or(0, |it| it.listed_at),
            nomad_alloc_dir: None,
            gaps: None,
            last_lines: None,
        }
    }

    /// An index above that of every known allocation.
    pub(crate) fn next_index(&self) -> u64 {
        let known = self.tracker.allocations().values();
        known.map(|it| it.modify_index).max().unwrap_or_default() + 1
    }

    /// Applies a list of all allocations. Returns whether the tasks have changed.
    pub(crate) fn handle_list(&mut self, list: &[Allocation], index: u64) -> bool {
        // A list can be older than an event that arrived before it. But if the next list has an old version of the same
        // allocation as well, the cluster was restored from a snapshot, so that its indexes start over. The index of the
        // list itself reveals nothing: it falls when Nomad deletes the latest allocation.
        let known = self.tracker.allocations();
        let is_outdated = |it: &&Allocation| {
            let known = known.get(&it.id);
            known.is_some_and(|known| it.modify_index < known.modify_index)
        };
        let outdated = list.iter().filter(is_outdated);
        let outdated = outdated.map(|it| it.id.clone()).collect();
        let before = std::mem::replace(&mut self.outdated, outdated);
        if !self.outdated.is_disjoint(&before) {
            warn!(
                index,
                "Nomad's indexes restarted: the cluster was restored from a snapshot"
            );
            self.tracker.reset_indexes();
        }
        let mut changed = false;
        for allocation in list {
            changed |= self.update_allocation(allocation);
        }
        let ids: BTreeSet<_> = list
            .iter()
            .map(|allocation| allocation.id.clone())
            .collect();
        self.tracker.mark_unlisted(&ids, index, now());
        self.check_alloc_dir(list);
        self.is_listed = true;
        let mut status = self.status.lock();
        status.listed_at = now().0;
        (status.nomad_error, status.nomad_failing_since) = (String::new(), 0);
        self.count_tasks(&mut status);
        changed
    }

    /// Checks whether the configured directory contains the running allocations.
    fn check_alloc_dir(&self, list: &[Allocation]) {
        let dir = &self.config.alloc_dir;
        let running = || {
            let running = |it: &&Allocation| it.client_status == ClientStatus::Running;
            list.iter().filter(running)
        };
        let is_missing = |allocation: &Allocation| !dir.join(&allocation.id).is_dir();
        let mut problem = match dir.is_dir() {
            false => "does not exist",
            true if running().next().is_some() && running().all(is_missing) => {
                "contains none of the running allocations"
            }
            true => "",
        }
        .to_owned();
        if !problem.is_empty() {
            let nomad = self.nomad_alloc_dir.as_ref().filter(|nomad| *nomad != dir);
            let remedy = match nomad {
                Some(nomad) => format!("set alloc_dir to {}", nomad.display()),
                None => "set alloc_dir to Nomad's data_dir, followed by /alloc".to_owned(),
            };
            problem = format!("cannot find logs: {} {problem}; {remedy}", dir.display());
        }
        let mut status = self.status.lock();
        if status.alloc_dir_error != problem {
            if !problem.is_empty() {
                warn!("{problem}");
            }
            status.alloc_dir_error = problem;
        }
    }

    /// Returns whether the tasks have changed.
    pub(crate) fn update_allocation(&mut self, allocation: &Allocation) -> bool {
        let known = self.tracker.allocations().get(&allocation.id);
        let is_first = known.is_none_or(|it| it.is_outdated);
        let was_ended = known.is_some_and(|it| it.ended_at.is_some());
        let (changed, mut problems) =
            self.tracker
                .update(allocation, &self.rules, &self.node, now());
        if let Some(tracked) = self.tracker.allocations().get(&allocation.id) {
            let tasks = tracked.tasks.iter().filter(|task| task.collected);
            for task in tasks.filter(|_| changed || is_first) {
                problems.extend(ignored_settings(task, &self.config));
                if is_first && !was_ended && tracked.ended_at.is_some() {
                    self.record_missed_task(allocation, task);
                }
            }
        }
        if let Some(last_lines) = &mut self.last_lines {
            last_lines.observe(allocation, &self.tracker, now().0);
        }
        let mut status = self.status.lock();
        for problem in problems {
            let problem = format!("{}: {problem}", allocation.job_id);
            if !status.job_problems.contains(&problem) {
                warn!(problem, "a job has invalid settings for logs");
                status.job_problems.push(problem);
            }
        }
        let surplus = status.job_problems.len().saturating_sub(JOB_PROBLEMS_MAX);
        status.job_problems.drain(..surplus);
        changed
    }

    /// Records a loss if an ended task started after the previous run, and Nomad has already deleted its directory.
    fn record_missed_task(&self, allocation: &Allocation, task: &Task) {
        let started_at = allocation.task_started_at(&task.key.task);
        let started_at = started_at.and_then(|it| it.parse::<jiff::Timestamp>().ok());
        let started_at = started_at.and_then(|it| u64::try_from(it.as_millisecond()).ok());
        let dir = &self.config.alloc_dir;
        if let Some(gaps) = &self.gaps
            && started_at > Some(self.last_run_listed_at.max(gaps.watching_since()))
            && dir.is_dir()
            && !dir.join(&allocation.id).exists()
        {
            for stream in task.settings.streams() {
                let source = GapSource::new(&task.fields, stream.name());
                gaps.record(&source, vec![Loss::unseen(1, started_at, None)]);
            }
        }
    }

    fn count_tasks(&self, status: &mut CollectorStatus) {
        status.allocations = self.tracker.allocations().len();
        status.collected = self.tracker.tasks().filter(|task| task.collected).count();
    }

    /// Removes the finished tasks whose log files were read. Returns whether it removed any.
    pub(crate) fn remove_finished(&mut self, positions: Option<&Positions>) -> bool {
        let (delay, quiet) = (self.config.remove_delay.0, self.config.quiet.0);
        let reader = match (positions, &self.config.vector_data_dir) {
            (Some(positions), _) => LogReader::Shipper(positions),
            (None, Some(data_dir)) => LogReader::Vector(data_dir, self.config.layout),
            (None, None) => LogReader::Unknown,
        };
        let mut checker = ProgressChecker::new(&self.config.alloc_dir, reader);
        let mut retained = Vec::new();
        let tracker = &mut self.tracker;
        let changed = tracker.remove_finished(now(), delay, quiet, |id, tracked| {
            let progress = checker.check(id, tracked);
            if let Some(reason) = tracked.retention_reason(progress, now(), delay, quiet) {
                let reason = serde_json::to_value(reason).unwrap_or_default();
                let first = tracked.tasks.first();
                let job = first.and_then(|task| task.fields.get("job_name")?.as_str());
                retained.push(RetainedAllocation {
                    alloc_id: id.to_owned(),
                    job: job.unwrap_or_default().to_owned(),
                    reason: reason.as_str().unwrap_or_default().to_owned(),
                });
            }
            progress
        });
        let mut status = self.status.lock();
        self.count_tasks(&mut status);
        status.retained = retained;
        changed
    }

    pub(crate) fn shipped_tasks(&self) -> Vec<ShippedTask> {
        let all = self.tracker.allocations().values();
        let tasks = all.flat_map(|known| {
            let has_ended = |task: &Task| {
                known.ended_at.is_some() || known.stopped_tasks.contains(&task.key.task)
            };
            known.tasks.iter().map(move |task| (task, has_ended(task)))
        });
        let collected = tasks.filter(|(task, _)| task.collected);
        collected
            .map(|(task, ended)| ShippedTask {
                task: Task::clone(task),
                ended,
            })
            .collect()
    }
}
