use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use serde::Deserialize;
use tidings_error_chain::error_chain;
use tidings_nomad_client::{Allocation, Client, ClientStatus, Config as NomadConfig, Query};
use tidings_pacing::Backoff;
use tidings_rare_warning::warn_rarely;
use tidings_vector_config::{
    CollectionRules, Files, Generator, NodeInfo, OptionalField, ReadProgress, Task, Time, Tracker,
    logs_dir,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, sleep_until, timeout};
use tracing::{info, warn};

use crate::data_lock::DataLock;
use crate::direct::{Positions, RunningShipper, ShippedTask, Shipper, ShipperProbe};
use crate::gaps::{GapPublisher, GapSource, Loss};
use crate::held_files::HeldFiles;
use crate::ignored_settings::ignored_settings;
use crate::last_lines::{LastLines, LastLinesConfig, Outbox};
use crate::log_links::LogLinks;
use crate::out_dir::FileChange;
use crate::read_progress::{LogReader, ProgressChecker, log_files};
use crate::saved_state::SavedState;
use crate::status::{CollectorStatus, JOB_PROBLEMS_MAX, RetainedAllocation};
use crate::status_writer::StatusWriter;
use crate::vector_stall::VectorStall;
use crate::watch::{AllocationUpdate, watch_events, watch_lists};
use crate::{Config, Error, Layout, OutDir, Sidecar, health_server, templates, vector};

/// Maximum number of queued updates. If the queue is full, the event stream is not read, and Nomad buffers the events.
const QUEUED_UPDATES_MAX: usize = 1024;
/// Interval at which new log files are opened.
const NEW_FILES_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two changes that Vector notices as separate ones.
const WATCH_DELAY: Duration = Duration::from_millis(1200);
/// How long Vector may take to create a new source before this counts as a problem.
const SOURCE_DELAY_MAX: Duration = Duration::from_secs(60);
/// Interval at which log files are checked and finished tasks are removed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which the rows of the in-memory table are written again, because Vector loses them when it restarts.
const ROW_REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of concurrent requests for single allocations. Beyond this, new allocations are collected without the
/// settings in their jobs until their next event or the next list.
const CONCURRENT_FETCHES_MAX: usize = 64;
/// Time limit for the request for an allocation.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which events about lost lines are published, and the time for the last ones while the collector stops.
const GAP_INTERVAL: Duration = Duration::from_secs(1);
const LAST_GAPS_TIMEOUT: Duration = Duration::from_millis(500);

/// Collects the logs of the tasks on one node.
pub struct Collector {
    config: Config,
    rules: CollectionRules,
    nomad: Client,
    /// Client for the event stream, which may have another address.
    events: Client,
    node: NodeInfo,
    tracker: Tracker,
    /// IDs of the allocations that had a lower index in the last list than before.
    outdated: BTreeSet<String>,
    out: Option<OutDir>,
    held_files: HeldFiles,
    /// Links for the table layouts.
    links: Option<LogLinks>,
    /// Whether the latest change was postponed except for the table.
    wrote_only_table: bool,
    /// Whether all allocations were listed since the start.
    is_listed: bool,
    /// Sources that Vector has not created yet, with the time at which they were written.
    unread_sources: BTreeMap<String, Instant>,
    vector_stall: VectorStall,
    status: Arc<Mutex<CollectorStatus>>,
    shipper: Option<Shipper>,
    probe: Option<ShipperProbe>,
    gap_publisher: Option<GapPublisher>,
    /// Only while the collector runs.
    last_lines: Option<LastLines>,
    /// When the previous run last listed the allocations, in Unix milliseconds.
    last_run_listed_at: u64,
    sidecar: Option<Sidecar>,
    /// The directory for allocations in the configuration of the Nomad agent, if it is known.
    nomad_alloc_dir: Option<PathBuf>,
    /// Whether the data directory may be older than the setting `listen_insecure`.
    is_early_installation: bool,
}

/// The configuration for the current tasks, and how it differs from the written one.
#[derive(Debug)]
pub struct Plan {
    /// The contents of all files.
    pub files: Files,
    /// The files to write and to remove.
    pub changes: Vec<FileChange>,
    /// Invalid settings in jobs.
    pub problems: Vec<String>,
}

impl Collector {
    /// Loads the saved state. This does not connect to Nomad.
    ///
    /// # Errors
    /// If the configuration is invalid.
    pub fn new(mut config: Config, nomad: NomadConfig) -> Result<Collector, Error> {
        config.make_absolute()?;
        if config.out.is_none() && !config.publishes_events() {
            return Err(Error::Settings(
                "no output is configured: set a directory for Vector's configuration (out), \
                 or a target for the logs ([logs.direct])"
                    .to_owned(),
            ));
        }
        config.check_direct_settings()?;
        if let Some(problem) = config
            .last_lines
            .as_ref()
            .and_then(LastLinesConfig::problem)
        {
            return Err(Error::Settings(problem));
        }
        let saved = SavedState::load(&config.data_dir);
        let events = match &config.events_from {
            None => Client::new(nomad.clone())?,
            Some(address) => Client::new(NomadConfig {
                addresses: vec![address.parse()?],
                ..nomad.clone()
            })?,
        };
        let shipper = config
            .direct
            .as_ref()
            .map(|direct| Shipper::new(direct, &config))
            .transpose()?;
        Ok(Collector {
            rules: config.rules(),
            nomad: Client::new(nomad)?,
            events,
            node: NodeInfo {
                id: config.node_id.clone().unwrap_or_default(),
                ..NodeInfo::default()
            },
            tracker: saved.tracker,
            outdated: BTreeSet::new(),
            out: config.out.clone().map(|out| OutDir::new(out, &saved.files)),
            held_files: HeldFiles::new(),
            links: None,
            wrote_only_table: false,
            is_listed: false,
            unread_sources: BTreeMap::new(),
            vector_stall: VectorStall::default(),
            status: Arc::default(),
            probe: shipper.as_ref().map(Shipper::probe),
            shipper,
            gap_publisher: None,
            last_lines: None,
            last_run_listed_at: CollectorStatus::load(&config.data_dir)
                .map_or(0, |it| it.listed_at),
            sidecar: None,
            nomad_alloc_dir: None,
            is_early_installation: saved.is_early_installation,
            config,
        })
    }

    /// Collects the logs of the other tasks in this task's allocation. This does not use Nomad's API.
    ///
    /// # Errors
    /// Like [`Collector::new`], and if a directory cannot be created.
    pub fn sidecar(mut config: Config, sidecar: Sidecar) -> Result<Collector, Error> {
        if config.last_lines.is_some() {
            let problem = "[logs.last_lines] has no effect with --beside, because only Nomad's API reports failures; \
                           remove it, and set it in a collector of the node";
            return Err(Error::Settings(problem.to_owned()));
        }
        config.alloc_dir = sidecar.alloc_dir(&config.data_dir)?;
        config.own_alloc = None;
        // The variables of a task do not include it.
        config
            .fields
            .retain(|field| *field != OptionalField::JobVersion);
        let mut collector = Collector::new(config, NomadConfig::default())?;
        // Nomad deletes the logs together with the allocation.
        if let Some(shipper) = &mut collector.shipper {
            shipper.finish_before_stop();
        }
        collector.node = sidecar.node.clone();
        collector
            .status
            .lock()
            .job_problems
            .clone_from(&sidecar.problems);
        collector.sidecar = Some(sidecar);
        Ok(collector)
    }

    /// Publishes an event for each loss of lines, and those of `[logs.last_lines]`.
    pub fn publish_gaps(&mut self, publisher: GapPublisher) {
        self.gap_publisher = Some(publisher);
    }

    /// Lists the allocations once, and generates the configuration for them.
    ///
    /// # Errors
    /// If Nomad does not respond.
    pub async fn plan(&mut self) -> Result<Plan, Error> {
        self.find_node().await?;
        let path = format!("/v1/node/{}/allocations", self.node.id);
        let (list, index) = self.nomad.list(&path, &Query::default()).await?;
        self.handle_list(&list, index);
        let files = self.generate_files()?;
        let changes = match &self.out {
            Some(out) => out.changes(&files)?,
            None => Vec::new(),
        };
        let problems = self.status.lock().job_problems.clone();
        Ok(Plan {
            files,
            changes,
            problems,
        })
    }

    /// Validates and writes the configuration, then reloads Vector.
    ///
    /// # Errors
    /// If Vector rejects the configuration, or a file cannot be written.
    pub async fn apply(&mut self, plan: &Plan) -> Result<(), Error> {
        if plan.changes.is_empty() {
            return Ok(());
        }
        if let Some(out) = &mut self.out {
            // Write tables first, because Vector loads them when it validates the configuration.
            let changes = plan.changes.iter().cloned();
            let (tables, others): (Vec<_>, Vec<_>) = changes.partition(|it| it.order() == 0);
            out.write(&plan.files, &tables)?;
            if self.config.check && !others.is_empty() {
                vector::validate(&plan.files, &self.config, out).await?;
            }
            out.write(&plan.files, &others)?;
        }
        if let Some(pid_file) = &self.config.vector_pid_file {
            vector::reload(pid_file);
        }
        self.save()
    }

    /// Collects logs until `stop` completes. Waits for Nomad if it does not respond.
    ///
    /// # Errors
    /// Only for problems that the operator must solve: the listen address is in use, a directory is not writable, or
    /// another collector uses the data directory.
    pub async fn run(mut self, stop: impl Future<Output = ()>) -> Result<(), Error> {
        let _lock = DataLock::acquire(&self.config.data_dir).await?;
        let outbox = self.load_last_lines()?;
        let data_dir = self.config.data_dir.clone();
        let mut writer = StatusWriter::new(self.status.clone(), self.probe.clone(), data_dir);
        writer.write();
        let gaps = self.probe.as_ref().map(|probe| probe.gaps.clone());
        let publisher = self.gap_publisher.clone();
        let publish = async |time: u64| {
            if let (Some(gaps), Some(publisher)) = (&gaps, &publisher) {
                gaps.publish(publisher, time).await;
            }
            if let (Some(outbox), Some(publisher)) = (&outbox, &publisher) {
                outbox.publish(publisher, now().0).await;
            }
        };
        let keep_publishing = async {
            loop {
                sleep(GAP_INTERVAL).await;
                publish(now().0).await;
            }
        };
        let result = tokio::select! {
            result = self.collect(stop) => result,
            never = writer.keep_writing() => never,
            never = keep_publishing => never,
        };
        // The next run publishes the others.
        let _ = timeout(LAST_GAPS_TIMEOUT, publish(u64::MAX)).await;
        if let Some(outbox) = outbox {
            outbox.save();
            self.status.lock().last_lines = Some(outbox.status());
        }
        writer.finish(result.as_ref().err());
        result
    }

    /// Returns the queue of events with last lines, if they are published.
    fn load_last_lines(&mut self) -> Result<Option<Outbox>, Error> {
        let Config {
            alloc_dir,
            data_dir,
            ..
        } = &self.config;
        let Some(config) = self.config.last_lines.clone() else {
            Outbox::remove(data_dir);
            return Ok(None);
        };
        if self.gap_publisher.is_none() {
            let problem =
                "[logs.last_lines] needs a timeline: set gaps_to to the address of a tidings agent";
            return Err(Error::Settings(problem.to_owned()));
        }
        let last_lines = LastLines::load(config, alloc_dir, data_dir, now().0)?;
        Ok(Some(self.last_lines.insert(last_lines).outbox.clone()))
    }

    async fn collect(&mut self, stop: impl Future<Output = ()>) -> Result<(), Error> {
        if let Some(address) = &self.config.listen {
            let is_insecure = self.config.listen_insecure || self.is_early_installation;
            health_server::start(address, is_insecure, self.status.clone()).await?;
        }
        self.save()?;
        if self.needs_links() {
            let config = &self.config;
            self.links = Some(LogLinks::open(&config.data_dir, &config.alloc_dir)?);
        }
        // The tasks of the previous run are shipped even while Nomad does not respond.
        let shipper = self.shipper.take().map(|shipper| shipper.start(&self.node));
        self.update_shipper(shipper.as_ref());
        let result = self.follow_tasks(shipper.as_ref(), stop).await;
        if let Some(last_lines) = &mut self.last_lines {
            last_lines.finish(now().0);
        }
        if let Some(shipper) = shipper {
            self.find_last_tasks();
            self.update_shipper(Some(&shipper));
            shipper.stop().await;
        }
        result.and(self.save())
    }

    /// Keeps the configuration and the shipper's tasks up to date until `stop` completes.
    async fn follow_tasks(
        &mut self,
        shipper: Option<&RunningShipper>,
        stop: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let mut stop = std::pin::pin!(stop);
        if self.sidecar.is_none() {
            tokio::select! {
                () = &mut stop => return Ok(()),
                () = self.wait_for_node() => {}
            }
        }
        let (sender, mut updates) = mpsc::channel(QUEUED_UPDATES_MAX);
        let (streaming, mut is_streaming) = watch::channel(false);
        let _watchers = self.watch_allocations(sender, streaming);

        let mut fetches = JoinSet::new();
        let mut check = interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut new_files = interval(NEW_FILES_INTERVAL);
        new_files.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // When the written configuration became outdated. It starts as outdated, since Vector needs a configuration even
        // if there are no tasks.
        let mut outdated_since = Some(Instant::now());
        let mut next_write = Instant::now();
        let mut refresh_rows_at = Instant::now() + ROW_REFRESH_INTERVAL;
        loop {
            tokio::select! {
                () = &mut stop => break,
                Some(update) = updates.recv() => {
                    // Handle all queued updates before the configuration is written.
                    let mut next = Some(update);
                    while let Some(update) = next {
                        if self.handle_update(update, &mut fetches) {
                            outdated_since.get_or_insert_with(Instant::now);
                        }
                        next = updates.try_recv().ok();
                    }
                    self.update_shipper(shipper);
                }
                Some(Ok(allocation)) = fetches.join_next() => {
                    if self.update_allocation(&allocation) {
                        outdated_since.get_or_insert_with(Instant::now);
                    }
                    self.update_shipper(shipper);
                }
                _ = check.tick() => {
                    if shipper.is_some_and(RunningShipper::has_failed) {
                        return Err(Error::ShipperEnded);
                    }
                    if self.check_files(shipper.map(|shipper| &shipper.positions)) {
                        outdated_since.get_or_insert_with(Instant::now);
                        self.update_shipper(shipper);
                    }
                }
                Ok(()) = is_streaming.changed() => {
                    self.status.lock().is_streaming = *is_streaming.borrow_and_update();
                }
                _ = new_files.tick(), if self.out.is_some() || self.last_lines.is_some() => {
                    if let Some(last_lines) = self.last_lines.as_mut().filter(|_| self.is_listed) {
                        last_lines.advance(&self.tracker, now().0);
                        self.status.lock().last_lines = Some(last_lines.outbox.status());
                    }
                    self.held_files.open_new(now());
                    if let Some(links) = &mut self.links
                        && let Err(error) = links.create_due(Instant::now())
                    {
                        self.status.lock().write_error = error_chain(&error);
                    }
                }
                // Without the list, the configuration would lack tasks, and Vector would deliver their lines without names.
                () = sleep_until(next_write.into()), if outdated_since.is_some() && self.is_listed => {
                    let refreshes_rows = refresh_rows_at <= Instant::now();
                    if refreshes_rows {
                        refresh_rows_at = Instant::now() + ROW_REFRESH_INTERVAL;
                    }
                    let written = self.update_configuration(refreshes_rows).await;
                    let mut status = self.status.lock();
                    next_write = match written {
                        Ok(false) => Instant::now() + self.config.write_interval.0.max(WATCH_DELAY),
                        Ok(true) => {
                            let since = outdated_since.take().map(|since| since.elapsed()).unwrap_or_default();
                            status.last_change_ms = since.as_millis() as u64;
                            status.write_error.clear();
                            Instant::now() + self.config.write_interval.0
                        }
                        Err(error) => {
                            warn!(error = error_chain(&error), "cannot update the configuration; the previous one stays");
                            status.write_error = error_chain(&error);
                            Instant::now() + CHECK_INTERVAL
                        }
                    };
                }
            }
            if refresh_rows_at <= Instant::now() {
                outdated_since.get_or_insert_with(Instant::now);
            }
        }
        Ok(())
    }

    /// Passes new, changed and ended tasks to the shipper.
    fn update_shipper(&self, shipper: Option<&RunningShipper>) {
        if let Some(shipper) = shipper {
            let tasks = self.shipped_tasks();
            if *shipper.tasks.borrow() != tasks {
                shipper.tasks.send_replace(tasks);
            }
        }
    }

    /// Finds the tasks beside this one that started a moment before Nomad stopped the allocation.
    fn find_last_tasks(&mut self) {
        let known = self.tracker.allocations().values();
        let index = known.map(|it| it.modify_index).max().unwrap_or_default();
        let sidecar = self.sidecar.as_ref();
        let found = sidecar.map(|it| it.find_tasks(&self.config.alloc_dir, index + 1));
        if let Some(Ok(found)) = found {
            self.update_allocation(&found);
        }
    }

    /// Starts the tasks that watch the node's allocations. They stop when the returned set is dropped.
    fn watch_allocations(
        &self,
        sender: mpsc::Sender<AllocationUpdate>,
        streaming: watch::Sender<bool>,
    ) -> JoinSet<()> {
        let mut watchers = JoinSet::new();
        if let Some(sidecar) = &self.sidecar {
            // A lower index than before the restart would look like a restored cluster.
            let known = self.tracker.allocations().values();
            let index = known.map(|it| it.modify_index).max().unwrap_or_default() + 1;
            let alloc_dir = self.config.alloc_dir.clone();
            watchers.spawn(sidecar.clone().watch(alloc_dir, index, sender));
            return watchers;
        }
        let (id, every) = (self.node.id.clone(), self.config.refresh.0);
        let is_streaming = streaming.subscribe();
        watchers.spawn(watch_events(
            self.events.clone(),
            self.nomad.clone(),
            id.clone(),
            sender.clone(),
            streaming,
        ));
        watchers.spawn(watch_lists(
            self.nomad.clone(),
            id,
            every,
            sender,
            is_streaming,
        ));
        watchers
    }

    async fn wait_for_node(&mut self) {
        let mut backoff = Backoff::new(Duration::from_millis(250), CHECK_INTERVAL);
        while let Err(error) = self.find_node().await {
            let error = error_chain(&error);
            warn_rarely!(error, error, "cannot reach Nomad; retrying");
            self.status.lock().record_nomad_error(error, now().0);
            sleep(backoff.next_delay()).await;
        }
        info!(
            node = self.node.id,
            name = self.node.name,
            "collecting logs"
        );
    }

    async fn find_node(&mut self) -> Result<(), Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Node {
            #[serde(default)]
            name: String,
            #[serde(default)]
            datacenter: String,
        }
        if self.node.id.is_empty() {
            let node = self.nomad.local_node().await?;
            self.node.id = node.id.ok_or(Error::NoNode)?;
            self.nomad_alloc_dir = node.alloc_dir;
        }
        let path = format!("/v1/node/{}", self.node.id);
        let node = self.nomad.get::<Node>(&path, &Query::default()).await?;
        self.node.name = node.name;
        self.node.datacenter = node.datacenter;
        self.status.lock().node_id.clone_from(&self.node.id);
        Ok(())
    }

    /// Returns whether the configuration must change.
    fn handle_update(
        &mut self,
        update: AllocationUpdate,
        fetches: &mut JoinSet<Allocation>,
    ) -> bool {
        match update {
            AllocationUpdate::Listed(list, index) => self.handle_list(&list, index),
            AllocationUpdate::Changed(allocation) => {
                // Events omit the job with the settings for logs, so each one requests it until a request succeeds.
                let known = self.tracker.allocations().get(&allocation.id);
                if known.is_none_or(|it| !it.has_job) && fetches.len() < CONCURRENT_FETCHES_MAX {
                    fetches.spawn(fetch(self.nomad.clone(), (*allocation).clone()));
                    // A new allocation waits for the response, because its job may exclude its logs.
                    if known.is_none() {
                        return false;
                    }
                }
                self.update_allocation(&allocation)
            }
            AllocationUpdate::StreamOpened => {
                self.status.lock().is_streaming = true;
                false
            }
            AllocationUpdate::Failed(error) => {
                warn_rarely!(error, error, "cannot list the allocations of this node");
                self.status.lock().record_nomad_error(error, now().0);
                false
            }
        }
    }

    fn handle_list(&mut self, list: &[Allocation], index: u64) -> bool {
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

    fn update_allocation(&mut self, allocation: &Allocation) -> bool {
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
        if let Some(ShipperProbe { gaps, .. }) = &self.probe
            && started_at > Some(self.last_run_listed_at.max(gaps.watching_since()))
            && self.shipper.is_none()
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

    /// Checks how far the log files were read, and removes finished tasks. Returns whether it removed any.
    fn check_files(&mut self, positions: Option<&Positions>) -> bool {
        let Config {
            remove_delay,
            quiet,
            ..
        } = self.config;
        let reader = match (positions, &self.config.vector_data_dir) {
            (Some(positions), _) => LogReader::Shipper(positions),
            (None, Some(data_dir)) => LogReader::Vector(data_dir, self.config.layout),
            (None, None) => LogReader::Unknown,
        };
        let mut checker = ProgressChecker::new(&self.config.alloc_dir, reader);
        let mut retained = Vec::new();
        let changed =
            self.tracker
                .remove_finished(now(), remove_delay.0, quiet.0, |id, tracked| {
                    let progress = checker.check(id, tracked);
                    let reason = tracked.retention_reason(progress, now(), remove_delay.0, quiet.0);
                    if let Some(reason) = reason {
                        let reason = serde_json::to_value(reason).unwrap_or_default();
                        let job = tracked
                            .tasks
                            .first()
                            .and_then(|task| task.fields.get("job_name"));
                        retained.push(RetainedAllocation {
                            alloc_id: id.to_owned(),
                            job: job
                                .and_then(|job| job.as_str())
                                .unwrap_or_default()
                                .to_owned(),
                            reason: reason.as_str().unwrap_or_default().to_owned(),
                        });
                    }
                    progress
                });
        if self.out.is_some() {
            let dirs = self
                .tracker
                .allocations()
                .keys()
                .map(|id| logs_dir(&self.config.alloc_dir, id));
            let dirs: Vec<_> = dirs.collect();
            let files = dirs.iter().flat_map(|dir| log_files(dir));
            let files = files.map(|(path, _, metadata)| (path, (metadata.dev(), metadata.ino())));
            self.held_files.update(files, now());
            self.held_files.watch(dirs.into_iter());
            self.check_sources(Instant::now());
        }
        let mut status = self.status.lock();
        status.files_held = self.held_files.len();
        self.count_tasks(&mut status);
        status.retained = retained;
        changed
    }

    /// Checks whether Vector has created the sources in its configuration, and reads them. It may not run, or reject the configuration.
    fn check_sources(&mut self, now: Instant) {
        let (Some(data_dir), Some(generator)) = (&self.config.vector_data_dir, self.generator())
        else {
            return;
        };
        let collected = self.tracker.tasks().filter(|task| task.collected);
        // Vector creates a directory for the positions of each source.
        let missing = collected.map(|task| {
            let [source, _] = generator.components_of(task);
            source
        });
        let missing: BTreeSet<_> = missing
            .filter(|source| !data_dir.join(source).is_dir())
            .collect();
        self.unread_sources
            .retain(|source, _| missing.contains(source));
        for source in missing {
            self.unread_sources.entry(source).or_insert(now);
        }
        let is_late = |since: &&Instant| now.duration_since(**since) > SOURCE_DELAY_MAX;
        let late = self.unread_sources.values().filter(is_late).count();
        let reader = LogReader::Vector(data_dir, self.config.layout);
        let mut checker = ProgressChecker::new(&self.config.alloc_dir, reader);
        let is_stalled = self.vector_stall.check(data_dir, now, || {
            let mut allocations = self.tracker.allocations().iter();
            allocations.any(|(id, it)| matches!(checker.check(id, it), ReadProgress::Pending(_)))
        });
        let mut status = self.status.lock();
        (status.unread_sources, status.is_vector_stalled) = (late, is_stalled);
    }

    /// Writes the configuration if it has changed. `refreshes_rows` writes the rows of the in-memory table in any case.
    /// Returns `false` if another change must follow later.
    async fn update_configuration(&mut self, refreshes_rows: bool) -> Result<bool, Error> {
        let Some(out) = &self.out else {
            self.save()?;
            return Ok(true);
        };
        let files = self.generate_files()?;
        let mut changes = out.changes(&files)?;
        let rows = FileChange::Write("nomad_tasks.ndjson".to_owned());
        if refreshes_rows && files.contains_key("nomad_tasks.ndjson") && !changes.contains(&rows) {
            changes.push(rows);
        }
        // If a table and other files change within a second, Vector reloads only the table.
        let orders: BTreeSet<_> = changes.iter().map(FileChange::order).collect();
        let is_mixed = orders.len() > 1 && !out.generated().is_empty();
        if is_mixed {
            let is_next = |order: &&u8| **order > 0 || !self.wrote_only_table;
            let next = orders.iter().find(is_next).copied();
            changes.retain(|change| Some(change.order()) == next);
            self.wrote_only_table = next == Some(0);
        }
        if !changes.is_empty() {
            let plan = Plan {
                files,
                changes,
                problems: Vec::new(),
            };
            self.apply(&plan).await?;
            self.status.lock().generations += 1;
        }
        if let Some(links) = &mut self.links {
            links.update(self.tracker.tasks(), Instant::now())?;
        }
        Ok(!is_mixed)
    }

    /// Whether Vector reads the logs through links. It cannot do so in a container, which lacks their directory.
    fn needs_links(&self) -> bool {
        self.out.is_some()
            && self.config.layout != Layout::PerTask
            && self.config.alloc_dir_in_vector.is_none()
    }

    /// `None` without an output directory.
    fn generator(&self) -> Option<Generator> {
        let config = &self.config;
        let alloc_dir = config.alloc_dir_in_vector.as_ref();
        Some(Generator {
            alloc_dir: alloc_dir.unwrap_or(&config.alloc_dir).clone(),
            out_dir: self.out.as_ref()?.path().to_owned(),
            layout: config.layout.into(),
            format: config.format,
            with_stream: config.fields.contains(&OptionalField::Stream),
            own_alloc: config.own_alloc.clone(),
            max_line_bytes: config.max_line_bytes,
            // Only a running collector creates the links.
            links_dir: Some(LogLinks::dir(&config.data_dir))
                .filter(|dir| self.needs_links() && dir.is_dir()),
            has_templates: config.templates.is_some(),
        })
    }

    fn generate_files(&self) -> Result<Files, Error> {
        let Some(generator) = self.generator() else {
            return Ok(Files::new());
        };
        let mut files = generator.files(self.tracker.tasks());
        if let Some(dir) = &self.config.templates {
            files.extend(templates::render(dir, &generator, self.tracker.tasks())?);
        }
        Ok(files)
    }

    fn shipped_tasks(&self) -> Vec<ShippedTask> {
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

    fn save(&self) -> Result<(), Error> {
        let saved = SavedState {
            node_id: self.node.id.clone(),
            tracker: self.tracker.clone(),
            files: self.out.as_ref().map(OutDir::generated).unwrap_or_default(),
            is_early_installation: self.is_early_installation,
        };
        saved.save(&self.config.data_dir)
    }
}

/// Fetches an allocation with its job. Returns `event` without the job if Nomad does not respond in time.
async fn fetch(nomad: Client, event: Allocation) -> Allocation {
    let path = format!("/v1/allocation/{}", event.id);
    match timeout(
        FETCH_TIMEOUT,
        nomad.get::<Allocation>(&path, &Query::default()),
    )
    .await
    {
        Ok(Ok(fetched)) if fetched.modify_index >= event.modify_index => fetched,
        // The responding server has not applied the event yet, so take only the job from it.
        Ok(Ok(fetched)) => {
            let mut event = event;
            event.job = fetched.job;
            event
        }
        _ => event,
    }
}

pub(crate) fn now() -> Time {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Time(since.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn source_that_vector_does_not_create_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let config = Config {
            alloc_dir: folder.path().join("alloc"),
            data_dir: folder.path().join("data"),
            out: Some(folder.path().join("out")),
            vector_data_dir: Some(folder.path().join("vector")),
            ..Config::default()
        };
        let mut collector = Collector::new(config, NomadConfig::default()).unwrap();
        let allocation = json!({ "ID": "aa-1", "TaskStates": { "web": {} }, "ModifyIndex": 1 });
        collector.handle_list(&[serde_json::from_value(allocation).unwrap()], 1);
        let begun = Instant::now();
        let mut unread = |seconds| {
            collector.check_sources(begun + Duration::from_secs(seconds));
            collector.status.lock().unread_sources
        };
        assert_eq!((unread(0), unread(59), unread(61)), (0, 0, 1));
        let source = folder.path().join("vector/source_nomad_alloc_aa-1_web");
        std::fs::create_dir_all(source).unwrap();
        assert_eq!(unread(62), 0);
    }
}
