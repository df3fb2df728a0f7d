//! [`Replica`], the handle of a running server, with its start and its background tasks.

mod archive;
mod maintenance;
pub(crate) mod members;
pub(crate) mod missed_erasures;
pub(crate) mod retention;
mod running;
mod settings;
pub(crate) mod start;
mod successor;
mod timeline_replica;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use openraft::{Raft, ServerState, async_runtime::WatchReceiver};
use tidings_encoding::{Index, Timestamp};
use tidings_store::StoreError;
use tidings_timeline::{
    Broker, CommandGroup, EncodedCommands, Outcome, Stamper, StateView, TimelineId,
};
use tokio::{
    runtime::Handle,
    sync::{oneshot, watch},
    time,
};

use crate::{
    config::{PeersConfig, ReplicaConfig},
    data_dir::{identity, rebuild},
    engine::type_config::TypeConfig,
    error::{OpenError, ProposeError, error_chain},
    peers::{Forwarder, LocalServer},
    proposing::{
        leader_wait::LeaderWait,
        queue::{QueuedGroup, Submitted},
    },
    replica::{
        running::{DRAIN_WAIT_MAX, RunningReplica, Tasks},
        start::start,
        successor::transfer_leadership,
    },
    status::{ReplicaStatus, Role, WaitsFor},
    storage::machine::{Machine, MachineShared},
};

/// How long a shutdown waits for a new leader. After that, the other servers must hold an election.
const LEADERSHIP_TRANSFER_WAIT_MAX: Duration = Duration::from_secs(3);
/// How long to wait for a snapshot. If a shutdown makes none, the next start re-applies more of the log.
const SNAPSHOT_WAIT_MAX: Duration = Duration::from_secs(60);
/// Log entries that may still be unapplied when a starting server reports that it has caught up.
const LAG_ENTRIES_MAX: u64 = 64;
/// How long to wait for a requested snapshot before requesting it again.
const SNAPSHOT_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The timeline on this server. This is a handle: clones are cheap and share the same replica.
///
/// Its tasks run on the runtime that opened it, so that a single event needs no thread switch between its
/// connection, the disk and the subscribers. The tasks end with [`Replica::shutdown`], or when the last
/// handle is dropped. Dropping loses no acknowledged events, but makes the next start slower.
#[derive(Clone)]
pub struct Replica {
    inner: Arc<RunningReplica>,
}

impl Replica {
    /// Opens a data directory, and returns once its whole log is applied.
    ///
    /// An empty directory becomes a cluster of this server alone. A directory that belongs to a larger
    /// cluster is rejected, because without peers there can be no leader.
    ///
    /// # Errors
    ///
    /// When the files are damaged or belong to another server, or when no leader is elected.
    pub async fn open(config: ReplicaConfig) -> Result<Replica, OpenError> {
        let archived_dir = config.archive.is_some().then(|| config.data_dir.clone());
        let replica = Replica::start(config, None).await?;
        replica.count_ids_per_namespace().await;
        replica.inner.retention.reconcile(None).await;
        replica.create_timeline().await;
        if let Some(data_dir) = archived_dir {
            replica.record_timeline(data_dir).await;
        }
        Ok(replica)
    }

    /// Opens a data directory as a server of a cluster.
    ///
    /// Returns before the other servers are found; [`Replica::ready`] waits for that. The server's ID comes
    /// from its data directory, where the first start stores a random one; `config.node_id` is ignored.
    /// Settings are proposed when this server becomes leader for the first time. After
    /// [`set_aside`](crate::set_aside) this server replaces the previous owner of the directory.
    ///
    /// # Errors
    ///
    /// When the files are damaged.
    pub async fn open_with_peers(
        mut config: ReplicaConfig,
        mut peers: PeersConfig,
    ) -> Result<Replica, OpenError> {
        let data_dir = config.data_dir.clone();
        let ids = tidings_platform::spawn_blocking(move || {
            rebuild::check_undamaged(&data_dir)?;
            let id = identity::load_or_create_node_id(&data_dir)?;
            Ok((id, identity::replaced_node_id(&data_dir)?))
        });
        let (id, replaces) = ids.await.unwrap_or_else(|error| {
            Err(OpenError::Engine {
                reason: format!("opening ended with a panic ({error})"),
            })
        })?;
        config.node_id = id;
        // The old ID is still in use if setting the files aside was interrupted.
        peers.replaces = peers.replaces.or(replaces).filter(|&old| old != id);
        Replica::start(config, Some(peers)).await
    }

    async fn start(
        config: ReplicaConfig,
        peers: Option<PeersConfig>,
    ) -> Result<Replica, OpenError> {
        let runtime = Handle::current();
        // Opening blocks on files, so it must not run on a worker thread.
        let starting = start(config, peers, runtime.clone());
        let started = tidings_platform::spawn_blocking_future(&runtime, starting);
        let started = started.await.unwrap_or_else(|error| {
            Err(OpenError::Engine {
                reason: format!("opening ended with a panic ({error})"),
            })
        });
        Ok(Replica {
            inner: Arc::new(started?),
        })
    }

    /// Waits until the cluster has a leader and the timeline exists, and until this server has applied the
    /// log that it had at that moment. Returns at once without peers.
    pub async fn ready(&self) {
        let mut metrics = self.inner.raft.metrics();
        loop {
            let (has_leader, last) = {
                let metrics = metrics.borrow_watched();
                (metrics.current_leader.is_some(), metrics.last_log_index)
            };
            let applied = metrics.borrow_watched().last_applied.map(|id| id.index);
            if has_leader && applied >= last && self.state().timeline.is_some() {
                return;
            }
            // The engine has stopped, so the server will not become ready.
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns what this server waits for before it can serve; `None` once it can.
    pub fn waits_for(&self) -> Option<WaitsFor> {
        let local = self
            .inner
            .forwarder
            .as_ref()
            .map(|forwarder| &forwarder.local);
        if let Some(waits_for) = local.and_then(|local| local.waits_for()) {
            return Some(waits_for);
        }
        let (has_leader, last, applied) = {
            let metrics = self.inner.raft.metrics();
            let metrics = metrics.borrow_watched();
            let applied = metrics.last_applied.map_or(0, |id| id.index);
            let last = metrics.last_log_index.unwrap_or(0);
            (metrics.current_leader.is_some(), last, applied)
        };
        if !has_leader {
            let lacks_majority =
                local.is_some_and(|local| local.lacks_majority.load(Ordering::Relaxed));
            return Some(match lacks_majority {
                true => WaitsFor::Majority,
                false => WaitsFor::Leader,
            });
        }
        if self.state().timeline.is_none() {
            return Some(WaitsFor::Timeline);
        }
        // Under load, there are always a few entries that are not applied yet.
        let caught_up = &self.inner.caught_up;
        if !caught_up.load(Ordering::Relaxed) && applied.saturating_add(LAG_ENTRIES_MAX) < last {
            return Some(WaitsFor::Log { applied, last });
        }
        caught_up.store(true, Ordering::Relaxed);
        None
    }

    /// Creates the timeline's ID, if this server is the leader and there is none yet.
    async fn create_timeline(&self) {
        if !self.inner.raft.is_leader() || self.state().timeline.is_some() {
            return;
        }
        let timeline = TimelineId(tidings_platform::ulid().0);
        let mut group = CommandGroup::new();
        group.create_timeline(timeline);
        match self.propose_using_reserve(group).await {
            Ok(_) => tracing::info!(%timeline, "timeline created"),
            Err(error) => {
                tracing::warn!(%error, "cannot create the timeline; the next start tries again")
            }
        }
    }

    /// Makes event IDs count per namespace, if that is due.
    async fn count_ids_per_namespace(&self) {
        let Some(group) = self.inner.support.ids_per_namespace_command() else {
            return;
        };
        if let Err(error) = self.propose_using_reserve(group).await {
            tracing::warn!(%error, "cannot make event IDs count per namespace; the next start tries again");
        }
    }

    /// Changes the memory limit of the state, which applies while this server is the leader.
    pub fn set_state_bytes_max(&self, bytes_max: u64) {
        self.inner.state_limit.set_bytes_max(bytes_max);
    }

    /// The memory limit of the state, which applies while this server is the leader.
    pub fn state_bytes_max(&self) -> u64 {
        self.inner.state_limit.bytes_max()
    }

    /// Like [`Replica::propose`], but also accepted while less than the reserved disk space is free.
    async fn propose_using_reserve(
        &self,
        group: CommandGroup,
    ) -> Result<Vec<Outcome>, ProposeError> {
        self.enqueue(group.into(), true).await?.await
    }

    /// Records the commands of a group in their order. When this returns, they are durable and applied.
    /// Returns one outcome for each command.
    ///
    /// Groups that one caller proposes without waiting for the outcomes keep their order, if their futures
    /// are first polled in that order.
    ///
    /// # Errors
    ///
    /// [`ProposeError`] documents for each variant whether the commands may have been recorded.
    pub async fn propose(&self, group: CommandGroup) -> Result<Vec<Outcome>, ProposeError> {
        self.submit(group).await?.await
    }

    /// Like [`Replica::propose`], but in two steps: when this returns, the position of the group in the
    /// order is fixed. The returned future resolves to the outcomes.
    ///
    /// # Errors
    ///
    /// When the group is rejected. Nothing was recorded then.
    pub async fn submit(
        &self,
        group: impl Into<EncodedCommands>,
    ) -> Result<Submitted, ProposeError> {
        self.enqueue(group.into(), false).await
    }

    async fn enqueue(
        &self,
        group: EncodedCommands,
        may_use_reserve: bool,
    ) -> Result<Submitted, ProposeError> {
        let waits = !group.is_empty();
        if let Some(forwarder) = &self.inner.forwarder
            && waits
            && !self.inner.raft.is_leader()
        {
            let (bytes_len, commands) = (group.bytes_len(), group.len());
            let bytes = group.clone().into_bytes();
            let leader_wait = LeaderWait::start();
            loop {
                self.inner.queue.check_accepts(bytes_len)?;
                let submitted = forwarder.submit(commands, bytes.clone(), may_use_reserve);
                match submitted.await {
                    // No server has received the group, so another attempt cannot duplicate it.
                    Err(ProposeError::NotLeader { .. }) if leader_wait.may_retry() => {
                        leader_wait.pause().await;
                    }
                    submitted => return submitted,
                }
                if self.inner.raft.is_leader() {
                    break;
                }
            }
        }
        let (answer, answered) = oneshot::channel();
        let answer_wait_max = self.inner.answer_wait_max;
        if waits {
            let commands = group.len();
            let group = QueuedGroup {
                commands,
                may_use_reserve,
                bytes: group.into_bytes(),
                answer,
            };
            self.inner.queue.push(group).await?;
        }
        Ok(Box::pin(async move {
            if !waits {
                return Ok(Vec::new());
            }
            match time::timeout(answer_wait_max, answered).await {
                Ok(Ok(outcomes)) => outcomes,
                // The time limit passed, or the engine stopped without an outcome.
                Err(_) | Ok(Err(_)) => Err(ProposeError::Unknown { leader: None }),
            }
        }))
    }

    /// Returns the state after the last applied entry.
    pub fn state(&self) -> Arc<StateView> {
        self.inner.machine.view.load_full()
    }

    /// Returns the broker, which serves subscriptions to frames.
    ///
    /// When a snapshot from the leader replaces the state, this broker is closed and replaced by a new one.
    /// Subscribers must then call this again.
    pub fn broker(&self) -> Arc<Broker> {
        self.inner.machine.broker.load_full()
    }

    /// Watches the index of the newest applied frame.
    pub fn applied(&self) -> watch::Receiver<Index> {
        self.inner.machine.applied.subscribe()
    }

    /// Waits for a fatal error and returns its description. The process should then exit.
    pub async fn fatal(&self) -> Arc<str> {
        self.inner.fault.raised().await
    }

    pub(crate) fn raft(&self) -> &Raft<TypeConfig, Machine> {
        &self.inner.raft
    }

    pub(crate) fn machine(&self) -> &MachineShared {
        &self.inner.machine
    }

    pub(crate) fn node_name(&self) -> &str {
        &self.inner.node_name
    }

    /// Returns the time of this server's clock.
    pub fn now(&self) -> Timestamp {
        (self.inner.clock)()
    }

    /// Creates a stamper for events that this server itself creates.
    pub(crate) fn stamper(&self) -> Stamper {
        let seed =
            u128::from(tidings_platform::random()) << 64 | u128::from(tidings_platform::random());
        let mut stamper = Stamper::new(self.node_name(), "tidings", seed);
        stamper.set_time(self.now());
        stamper
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.inner.node_id
    }

    /// Returns the forwarder to the leader, if this server has peers.
    pub(crate) fn forwarder(&self) -> Option<&Forwarder> {
        self.inner.forwarder.as_ref()
    }

    /// Returns this server's view of itself and its peers, if it has peers.
    pub(crate) fn local_server(&self) -> Option<&Arc<LocalServer>> {
        self.inner
            .forwarder
            .as_ref()
            .map(|forwarder| &forwarder.local)
    }

    /// Replaces the addresses in [`PeersConfig::join`], for a caller that discovers servers at runtime. Has
    /// no effect on servers that are already known: this server keeps contacting them.
    pub fn set_join_addresses(&self, addresses: Vec<String>) {
        if let Some(local) = self.local_server() {
            local.set_join_addresses(addresses);
        }
    }

    /// Whether this server is the leader, which accepts commands.
    pub fn is_leader(&self) -> bool {
        self.inner.raft.is_leader()
    }

    /// Returns the current status.
    pub fn status(&self) -> ReplicaStatus {
        let RunningReplica {
            machine, counters, ..
        } = &*self.inner;
        let (segments, files) = {
            let history = machine.history.lock();
            (history.segments(), history.reader())
        };
        let frames_oldest = machine.tiers.reader.oldest();
        let log = machine.log.range();
        let depth = self.inner.queue.depth();
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        // Before the metrics are borrowed, because these calls borrow them, too.
        let (waits_for, members) = (self.waits_for(), self.members());
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let role = match metrics.state {
            _ if metrics.running_state.is_err() => Role::Stopped,
            ServerState::Leader => Role::Leader,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Learner => Role::Learner,
            ServerState::Shutdown => Role::Stopped,
        };
        ReplicaStatus {
            node_id: self.inner.node_id,
            role,
            term: metrics.current_term,
            leader: metrics.current_leader,
            members,
            log_first: log.first,
            log_last: log.last,
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            snapshot: metrics.snapshot.map(|id| id.index),
            snapshot_frame: machine.snapshot_frame(),
            frames_oldest,
            frames_newest: machine.view.load().index,
            history_segments: segments.len(),
            history_bytes: segments.iter().map(|segment| segment.disk_bytes).sum(),
            compression: self.inner.compressor.status(&files, &segments),
            erasing: self.inner.erasing.status(&machine.view.load(), &files),
            queue_groups: depth.groups,
            queue_bytes: depth.bytes,
            in_flight: self.inner.in_flight_max - self.inner.in_flight.available_permits(),
            batches: read(&counters.batches),
            groups: read(&counters.groups),
            commands: read(&counters.commands),
            command_bytes: read(&counters.bytes),
            frames_applied: read(&machine.frames_applied),
            log_bytes: machine.log.bytes_appended(),
            log_bytes_since_snapshot: machine.log.bytes_since_snapshot(),
            snapshot_bytes_sent: read(&machine.snapshot_bytes_sent),
            snapshot_bytes_received: read(&machine.snapshot_bytes_received),
            rejected_disk_full: read(&counters.rejected_disk_full),
            state_bytes: machine.view.load().bytes,
            state_bytes_max: self.state_bytes_max(),
            disk_free: machine.space.free(),
            disk_reserve: machine.space.reserve(),
            damaged: self.inner.fault.reason().map(|reason| reason.to_string()),
            waits_for,
            peers: self.local_server().map(|local| local.stats()),
        }
    }

    /// Makes a snapshot now and removes the log before it. Returns `false` if there is none within a minute,
    /// the disk lacks space for it, or the replica has stopped.
    pub async fn snapshot(&self) -> bool {
        let raft = &self.inner.raft;
        let Some(applied) = raft.metrics().borrow_watched().last_applied else {
            return true;
        };
        let give_up = time::Instant::now() + SNAPSHOT_WAIT_MAX;
        while time::Instant::now() < give_up {
            if !self.inner.machine.has_room_for_snapshot() {
                return false;
            }
            // Requested again, because a snapshot that was already in progress may end before `applied`.
            if raft.trigger().snapshot().await.is_err() {
                return false;
            }
            let wait = raft.wait(Some(SNAPSHOT_RETRY_INTERVAL));
            let made = wait.metrics(
                |metrics| metrics.snapshot >= Some(applied) || metrics.running_state.is_err(),
                "snapshot made",
            );
            if let Ok(metrics) = made.await {
                return metrics.snapshot >= Some(applied);
            }
        }
        false
    }

    /// Transfers leadership to the voter with the most complete log, if this server is the leader and there
    /// is another voter.
    ///
    /// A server that is about to stop calls this while it still accepts requests, and forwards them to the
    /// new leader. [`Replica::shutdown`] does the same.
    pub async fn step_down(&self) {
        let Some(forwarder) = &self.inner.forwarder else {
            return;
        };
        let raft = &self.inner.raft;
        let node_id = self.inner.node_id;
        // Finish the entries in flight, and propose nothing until there is a new leader. Otherwise callers
        // might not learn the outcome.
        let all = u32::try_from(self.inner.in_flight_max).unwrap_or(u32::MAX);
        let idle = time::timeout(
            LEADERSHIP_TRANSFER_WAIT_MAX,
            self.inner.in_flight.acquire_many(all),
        );
        let _idle = match raft.is_leader() {
            true => idle.await.ok(),
            false => None,
        };
        let Some(successor) = transfer_leadership(raft, &forwarder.links).await else {
            return;
        };
        let wait = raft.wait(Some(LEADERSHIP_TRANSFER_WAIT_MAX));
        let led = wait.metrics(
            |metrics| {
                metrics
                    .current_leader
                    .is_some_and(|leader| leader != node_id)
            },
            "another server is the leader",
        );
        match led.await {
            Ok(_) => tracing::info!(successor, "leadership transferred"),
            Err(_) => tracing::warn!(successor, "stopping before there is a new leader"),
        }
    }

    /// Waits until the whole history is on disk. Blocks. The newest frames are written a moment after their publishers
    /// got the response; until then, only the Raft log has them.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn sync_history(&self) -> Result<(), StoreError> {
        let unsynced = self.inner.machine.history.lock().unsynced();
        unsynced.sync()
    }

    /// Shuts the replica down: rejects new commands, finishes the entries in flight, makes a snapshot if
    /// there are new frames, and unlocks the data directory. Further calls return at once.
    pub async fn shutdown(&self) {
        let Some(Tasks {
            proposer,
            maintenance,
            mut peers,
            machine_ended,
            data_dir,
            ..
        }) = self.inner.tasks.lock().take()
        else {
            return;
        };
        self.inner.queue.close("shutting down".into());
        let drained = async {
            // Ignore a panic of the proposer: there is nothing in flight then.
            let _ = proposer.await;
            let all = u32::try_from(self.inner.in_flight_max).unwrap_or(u32::MAX);
            self.inner.in_flight.acquire_many(all).await.is_ok()
        };
        if time::timeout(DRAIN_WAIT_MAX, drained).await.is_err() {
            tracing::warn!("stopping before all entries in flight were answered");
        }
        self.step_down().await;
        if self.inner.fault.reason().is_none() {
            let new_frames = self.state().index > self.inner.machine.snapshot_frame();
            if new_frames && !self.snapshot().await {
                tracing::warn!(
                    "no snapshot at shutdown; the next start re-applies more of the log"
                );
            }
        }
        *self.inner.stopping.lock() = true;
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(error = %error_chain(&error), "the consensus engine did not stop cleanly");
        }
        self.broker().close();
        maintenance.abort();
        peers.shutdown().await;
        // The engine drops the state machine after it has applied the current entries.
        if time::timeout(DRAIN_WAIT_MAX, machine_ended).await.is_err() {
            tracing::warn!("stopping before the state machine ended");
        }
        let machine = self.inner.machine.clone();
        let ended = tidings_platform::spawn_blocking(move || {
            machine.save();
            let synced = machine.history.lock().sync();
            machine.history.lock().reader().stop_compressions();
            // Closing waits for threads that may still prepare log segments. Unlock the directory after that.
            machine.log.store().close();
            drop(data_dir);
            synced
        });
        match ended.await {
            Ok(Ok(())) => tracing::info!("timeline closed"),
            Ok(Err(error)) => tracing::warn!(error = %error_chain(&error), "history not synced"),
            Err(error) => tracing::warn!(%error, "history not synced"),
        }
    }
}
