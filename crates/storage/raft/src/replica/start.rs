use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use futures_util::future::BoxFuture;
use openraft::{Config, Raft, RaftMetrics, SnapshotPolicy, async_runtime::WatchReceiver};
use parking_lot::Mutex;
use tidings_encoding::Index;
use tidings_store::{
    DataDir, History, HistoryConfig, RaftLog, RaftLogConfig, SnapshotStore, StoreError,
    VerifyOnStart,
};
use tidings_timeline::{Settings, StateMachine};
use tokio::{runtime::Handle, sync::Semaphore, task::JoinSet};

use super::{
    maintenance::Maintenance,
    running::{RunningReplica, Tasks},
};
use crate::{
    archiving::{self, ArchiveContext, ArchiveProgress},
    config::{PeersConfig, ReplicaConfig, VerifyHistory},
    data_dir::{identity, space::DiskSpace},
    engine::{
        codec,
        type_config::{Peer, TypeConfig},
    },
    erasing::{self, ErasingProgress, ErasingServer},
    error::{OpenError, error_chain},
    fault::Fault,
    history_chain::ChainExtender,
    peers::{
        Formation, Forwarder, IdentityWriter, LeaderTasks, Leadership, Links, LocalServer, Network,
        PeerService, RemovalDetector, SnapshotReceiver, accept_connections,
    },
    proposing::{
        batch_clock::BatchClock,
        proposer::{Proposer, ProposerCounters},
        queue::Queue,
        state_limit::StateLimit,
    },
    released::{
        ClusterSupport,
        data_format::{choose_history_compression, choose_log_compression},
    },
    retention_policy::RetentionCoordinator,
    storage::{
        compressions::Compressions,
        compressor::{Compressor, CompressorState},
        log::Log,
        machine::{Machine, MachineFiles, MachineShared, SavedSnapshot},
        purger,
        tiers::archive_reader,
    },
};

/// How long a start waits for a leader. A server without peers becomes leader at once.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(30);

/// Appends of up to this size, some dozens of events, are synced directly on the calling worker thread. That blocks the
/// worker for one sync, but costs no thread switches. For more events, it saves time to prepare the next entry meanwhile.
const DIRECT_BYTES_MAX: usize = 16 << 10;

/// Milliseconds between a leader's heartbeats, and without one until an election.
///
/// An election starts only after several lost heartbeats. openraft's timer runs five times per heartbeat
/// interval, which causes the CPU usage of an idle server.
const HEARTBEAT_MS: u64 = 150;
const ELECTION_MS_MIN: u64 = 450;
const ELECTION_MS_MAX: u64 = 750;

/// Entries in one message to a Raft follower. A full entry has about 1 MiB.
const ENTRIES_PER_MESSAGE_MAX: u64 = 16;

/// Bytes of groups in one entry: the size limit of a log record, less the headers of record and batch.
const ENTRY_BYTES_MAX: usize = RaftLog::RECORD_BYTES_MAX - (1 << 20);

/// Opens the files, brings the state up to date, and starts the tasks. Blocks on the disk, so it must not
/// run on a worker thread.
///
/// Subscribers are notified on `runtime`.
pub(crate) fn start(
    config: ReplicaConfig,
    peers: Option<PeersConfig>,
    runtime: Handle,
) -> BoxFuture<'static, Result<RunningReplica, OpenError>> {
    // Boxed, so that the engine is compiled once, in this crate. An `async fn` is compiled in each crate that awaits
    // it, and the profile `release` optimises the crate of the program for size.
    Box::pin(open_and_start(config, peers, runtime))
}

async fn open_and_start(
    config: ReplicaConfig,
    peers: Option<PeersConfig>,
    runtime: Handle,
) -> Result<RunningReplica, OpenError> {
    let config = &config;
    validate(config)?;
    let fault = Fault::new();
    // With peers, a direct sync would block the engine's task and delay heartbeats.
    let direct_bytes_max = match peers {
        Some(_) => 0,
        None => DIRECT_BYTES_MAX,
    };
    let files = OpenFiles::open(config, direct_bytes_max, &fault)?;
    let (first_start, compresses_history) = (files.first_start, files.compresses_history);
    let (data_dir, mut machine) = files.into_machine(config, runtime.clone(), &fault)?;
    let machine_ended = machine.end_signal();
    let shared = machine.shared();
    if compresses_history {
        let incoming = &mut shared.partial_snapshot.lock().incoming;
        incoming.enable_compression(config.disk.plain_history_bytes);
    }
    match peers {
        Some(_) => shared.stop_on_damage(),
        None => shared.log.evict_applied_entries(),
    }

    let entries_kept = match peers {
        // `purger` does it instead of the engine.
        Some(_) => u64::MAX,
        None => config.disk.log_entries_kept,
    };
    let engine = Arc::new(engine_config(entries_kept)?);
    let links = match &peers {
        Some(peers) => Some(links(config, peers, &shared)?),
        None => None,
    };
    let formation = match &links {
        Some(links) => {
            let formation = Formation::new(links.local().clone(), config.data_dir.clone())?;
            Some(Arc::new(formation))
        }
        None => None,
    };
    let log = shared.log.clone();
    let raft = Raft::new(config.node_id, engine, Network(links.clone()), log, machine).await;
    let raft = raft.map_err(|error| engine_error(&fault, &error))?;

    if first_start && peers.is_none() {
        let server = Peer {
            name: config.node_name.clone(),
            ..Peer::default()
        };
        let alone = BTreeMap::from([(config.node_id, server)]);
        raft.initialize(alone)
            .await
            .map_err(|error| engine_error(&fault, &error))?;
        tracing::info!(node = config.node_id, "first start: a cluster of one");
    }
    let ready = async {
        shared.log.wait_flushed().await;
        // With peers, the log is still empty at the first start.
        if shared.log.is_durable() {
            identity::record_node_id(&config.data_dir, config.node_id)?;
        }
        elect_if_only_voter(&raft, config.node_id, first_start, &fault).await?;
        // With peers, this server may not have found a leader yet. The engine has already applied the
        // entries that were known to be committed.
        if peers.is_none() {
            wait_until_ready(&raft, config.node_id, &fault).await?;
        }
        check_history(config, &shared)
    };
    if let Err(error) = ready.await {
        // Stop all writes before the directory is unlocked.
        let _ = raft.shutdown().await;
        shared.log.store().close();
        return Err(error);
    }

    let support = ClusterSupport {
        machine: shared.clone(),
        local: links.as_ref().map(|links| links.local().clone()),
        allow_downgrade: config.allow_downgrade,
    };
    support.warn_if_downgrade_is_impossible();

    let queue = Arc::new(Queue::new(config.queue.clone()));
    let in_flight = Arc::new(Semaphore::new(config.queue.in_flight_max));
    let counters = Arc::new(ProposerCounters::default());
    let state_limit = Arc::new(StateLimit::new(config.queue.state_bytes_max));
    let stopping = Arc::new(Mutex::new(false));
    let proposer = Proposer {
        raft: raft.clone(),
        queue: queue.clone(),
        machine: shared.clone(),
        clock: BatchClock::new(config.clock.clone()),
        fault: fault.clone(),
        counters: counters.clone(),
        in_flight: in_flight.clone(),
        unflushed: Arc::new(Semaphore::new(config.queue.unflushed_max)),
        unflushed_max: u32::try_from(config.queue.unflushed_max).unwrap_or(u32::MAX),
        previous_groups: 1,
        space: shared.space.clone(),
        state_limit: state_limit.clone(),
    };
    let retention = RetentionCoordinator::new(config, raft.clone(), shared.clone(), queue.clone());
    let retention = Arc::new(retention);
    let maintenance = Maintenance {
        raft: raft.clone(),
        links: links.clone(),
        machine: shared.clone(),
        queue: queue.clone(),
        disk: config.disk.clone(),
        has_bucket: config.archive.is_some(),
        retention: retention.clone(),
        clock: config.clock.clone(),
        space: shared.space.clone(),
        state_limit: state_limit.clone(),
        fault: fault.clone(),
        stopping: stopping.clone(),
    };
    let chain_extender = ChainExtender {
        raft: raft.clone(),
        machine: shared.clone(),
        queue: queue.clone(),
        clock: config.clock.clone(),
        hashed: None,
    };
    let plain_bytes = compresses_history.then_some(config.disk.plain_history_bytes);
    let compressor_state = Arc::new(CompressorState::new(plain_bytes));
    let compressions = Arc::new(Compressions::new(compresses_history, shared.space.clone()));
    let compressor = Compressor {
        raft: raft.clone(),
        machine: shared.clone(),
        compressions: compressions.clone(),
        state: compressor_state.clone(),
    };
    let archive_progress = Arc::new(ArchiveProgress::new(config.archive.as_ref()));
    let archive_context = ArchiveContext {
        raft: raft.clone(),
        machine: shared.clone(),
        queue: queue.clone(),
        clock: config.clock.clone(),
        has_peers: links.is_some(),
        config: config.archive.clone(),
        compressions,
        retention: retention.clone(),
        detach: config.detach_archive.clone(),
        support: support.clone(),
        progress: archive_progress.clone(),
        data_dir: config.data_dir.clone(),
        is_format_marked: AtomicBool::new(false),
    };
    let receiver = (links.as_ref())
        .map(|it| Arc::new(SnapshotReceiver::new(it.local().clone(), raft.clone())));
    let (forwarder, peers) = links
        .zip(formation.zip(receiver.clone()))
        .map(|(links, (formation, receiver))| {
            let context = PeerContext {
                raft: raft.clone(),
                machine: shared.clone(),
                queue: queue.clone(),
                fault: fault.clone(),
                formation,
                receiver,
                retention: retention.clone(),
                support: support.clone(),
            };
            start_peers(config, links, context)
        })
        .unzip();
    let erasing_progress = Arc::new(ErasingProgress::default());
    let erasing_server = ErasingServer {
        node_id: config.node_id,
        raft: raft.clone(),
        machine: shared.clone(),
        queue: queue.clone(),
        forwarder: forwarder.clone(),
        receiver,
        hooks: [
            &config.erasure_hooks[..],
            &[archiving::guard_caches(&shared)],
        ]
        .concat(),
        data_dir: config.data_dir.clone(),
        interval: erasing::CHECK_INTERVAL.min(config.disk.retention_interval),
        progress: erasing_progress.clone(),
    };
    let kept_for_peers = peers
        .is_some()
        .then_some(config.disk.log_entries_kept_for_peers);
    let purger = purger::run(raft.clone(), kept_for_peers);
    let (coordinator, to_leader) = (retention.clone(), forwarder.clone());
    let tasks = Tasks {
        proposer: tokio::spawn(proposer.run()),
        maintenance: tokio::spawn(async move {
            tokio::select! {
                () = maintenance.run() => {}
                () = coordinator.run(to_leader) => {}
                () = chain_extender.run() => {}
                () = compressor.run() => {}
                () = purger => {}
                () = erasing::run(erasing_server) => {}
                () = archiving::run(archive_context) => {}
            }
        }),
        peers: peers.unwrap_or_default(),
        machine_ended,
        data_dir,
        runtime,
    };
    Ok(RunningReplica {
        node_id: config.node_id,
        node_name: config.node_name.clone(),
        clock: config.clock.clone(),
        in_flight_max: config.queue.in_flight_max,
        answer_wait_max: config.queue.answer_wait_max,
        raft,
        machine: shared,
        queue,
        in_flight,
        counters,
        state_limit,
        compressor: compressor_state,
        erasing: erasing_progress,
        archive_progress,
        retention,
        support,
        fault,
        stopping,
        forwarder,
        caught_up: AtomicBool::new(false),
        started: tokio::time::Instant::now(),
        is_state_confirmed: AtomicBool::new(first_start),
        tasks: Mutex::new(Some(tasks)),
    })
}

/// What the tasks of a replica with peers need.
struct PeerContext {
    raft: Raft<TypeConfig, Machine>,
    machine: Arc<MachineShared>,
    queue: Arc<Queue>,
    fault: Fault,
    formation: Arc<Formation>,
    receiver: Arc<SnapshotReceiver>,
    retention: Arc<RetentionCoordinator>,
    support: ClusterSupport,
}

fn links(
    config: &ReplicaConfig,
    peers: &PeersConfig,
    machine: &Arc<MachineShared>,
) -> Result<Arc<Links>, OpenError> {
    let stored_timeline = identity::stored_timeline(&config.data_dir)?;
    let mut local = LocalServer::new(config, peers, stored_timeline, machine.clone());
    local.replaced_timeline = identity::replaced_timeline(&config.data_dir)?;
    Ok(Arc::new(Links::new(Arc::new(local))))
}

/// Starts the tasks that accept connections, contact other servers, and do the leader's work.
fn start_peers(
    config: &ReplicaConfig,
    links: Arc<Links>,
    context: PeerContext,
) -> (Forwarder, JoinSet<()>) {
    let PeerContext {
        raft,
        machine,
        queue,
        fault,
        formation,
        receiver,
        retention,
        support,
    } = context;
    let local = links.local().clone();
    local.set_metrics(raft.metrics());
    let leadership = Arc::new(Leadership {
        local: local.clone(),
        raft: raft.clone(),
        membership_change: Default::default(),
    });
    let service = PeerService {
        local: local.clone(),
        leadership: leadership.clone(),
        raft: raft.clone(),
        queue: queue.clone(),
        formation: formation.clone(),
        receiver: receiver.clone(),
    };
    let removal_detector = RemovalDetector {
        links: links.clone(),
        raft: raft.clone(),
        queue: queue.clone(),
        formation: formation.clone(),
        fault,
        data_dir: config.data_dir.clone(),
    };
    let identity_writer = IdentityWriter {
        local: local.clone(),
        data_dir: config.data_dir.clone(),
    };
    let leader_tasks = LeaderTasks {
        leadership: leadership.clone(),
        raft: raft.clone(),
        machine,
        queue,
        retention,
        support,
    };
    let mut tasks = JoinSet::new();
    tasks.spawn(accept_connections(Arc::new(service)));
    tasks.spawn(formation.run(raft));
    tasks.spawn(identity_writer.run());
    tasks.spawn(receiver.discard_abandoned());
    tasks.spawn(leader_tasks.run());
    tasks.spawn(removal_detector.run());
    let forwarder = Forwarder {
        local,
        links,
        leadership,
        answer_wait_max: config.queue.answer_wait_max,
        retry_after: config.queue.retry_after,
    };
    (forwarder, tasks)
}

fn validate(config: &ReplicaConfig) -> Result<(), OpenError> {
    let queue = &config.queue;
    let numbers = [
        ("queue.groups_max", queue.groups_max),
        ("queue.bytes_max", queue.bytes_max),
        ("queue.group_bytes_max", queue.group_bytes_max),
        ("queue.batch_bytes_max", queue.batch_bytes_max),
        ("queue.batch_groups_max", queue.batch_groups_max),
        ("queue.in_flight_max", queue.in_flight_max),
        ("queue.unflushed_max", queue.unflushed_max),
    ];
    for (setting, number) in numbers {
        if number == 0 || number > Semaphore::MAX_PERMITS {
            let found = number.to_string();
            return Err(OpenError::InvalidSetting {
                setting,
                expected: "at least 1",
                found,
            });
        }
    }
    let sizes = [
        ("queue.group_bytes_max", queue.group_bytes_max),
        ("queue.batch_bytes_max", queue.batch_bytes_max),
    ];
    for (setting, bytes) in sizes {
        if bytes > ENTRY_BYTES_MAX {
            return Err(OpenError::InvalidSetting {
                setting,
                expected: "at most 255 MiB, the limit of a log entry: lower the limit of a transaction or of a batch",
                found: format!("{bytes} bytes"),
            });
        }
    }
    if config.disk.retention_interval.is_zero() {
        let found = "0 s".to_owned();
        let setting = "disk.retention_interval";
        return Err(OpenError::InvalidSetting {
            setting,
            expected: "longer than 0",
            found,
        });
    }
    Ok(())
}

fn engine_config(entries_kept: u64) -> Result<Config, OpenError> {
    let config = Config {
        cluster_name: "tidings".to_owned(),
        heartbeat_interval: HEARTBEAT_MS,
        election_timeout_min: ELECTION_MS_MIN,
        election_timeout_max: ELECTION_MS_MAX,
        max_payload_entries: ENTRIES_PER_MESSAGE_MAX,
        // `Maintenance` triggers snapshots by log size instead.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: entries_kept,
        enable_pre_vote: Some(true),
        // A restarted leader must be elected again. Its first entry then commits all earlier entries.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map_err(|error| OpenError::Engine {
        reason: error_chain(&error),
    })
}

/// The opened files of a data directory, and the state from the snapshot.
pub(crate) struct OpenFiles {
    data_dir: DataDir,
    pub log: Log,
    /// Whether the log has never contained anything.
    pub first_start: bool,
    compresses_history: bool,
    history: History,
    snapshots: SnapshotStore,
    pub snapshot: Option<SavedSnapshot>,
    timeline: StateMachine,
}

impl OpenFiles {
    /// Opens all files. The history is last, because opening it can modify it to match the log and the
    /// snapshot, which must be verified before.
    pub fn open(
        config: &ReplicaConfig,
        direct_bytes_max: usize,
        fault: &Fault,
    ) -> Result<OpenFiles, OpenError> {
        let path = &config.data_dir;
        let store = |source: StoreError| OpenError::Store {
            path: path.clone(),
            source,
        };
        let data_dir = DataDir::open(path).map_err(store)?;
        identity::check_owner(path, config.node_id)?;
        let snapshots = SnapshotStore::open(&data_dir.snapshots()).map_err(store)?;
        // Not the configured settings: all servers must start from the same state.
        let mut timeline = StateMachine::new(Settings::default());
        let mut snapshot = None;
        if let Some(found) = snapshots.latest().map_err(store)? {
            let head = codec::decode_snapshot_head(&found.meta)
                .map_err(|source| OpenError::unreadable("snapshot's header", source))?;
            timeline = StateMachine::restore_from(&mut found.state.reader()).map_err(|source| {
                OpenError::Unreadable {
                    what: "snapshot's state",
                    source: source.into(),
                }
            })?;
            let state = found.state;
            snapshot = Some(SavedSnapshot { head, state });
        }
        // `Log` caches the newest entries in decoded form, so the store does not need a cache.
        let log_config = RaftLogConfig {
            segment_bytes: config.disk.log_segment_bytes,
            cache_bytes: 0,
            direct_bytes_max,
            ..RaftLogConfig::default()
        };
        let (log, state) = RaftLog::open(&data_dir.raft(), log_config).map_err(store)?;
        let log = Log::new(log, state, fault.clone())
            .map_err(|source| OpenError::unreadable("log", source))?;
        let first_start = identity::check_data_dir(path, config.node_id, log.is_new())?;
        let covered = last_covered_entry(snapshot.as_ref());
        if let Some(purged) = log.purged().filter(|purged| Some(purged.index) > covered) {
            return Err(OpenError::LogGap {
                purged: purged.index,
                covered,
            });
        }
        let verify = match config.verify {
            VerifyHistory::All => VerifyOnStart::All,
            VerifyHistory::Tail => VerifyOnStart::Tail,
        };
        let durable_to = snapshot
            .as_ref()
            .map_or(Index::ZERO, |saved| saved.head.frame);
        let history_config = HistoryConfig {
            verify,
            durable_to: Some(durable_to),
        };
        let (history, _) = History::open(&data_dir.history(), history_config).map_err(store)?;
        let compresses_history =
            choose_history_compression(config, &data_dir, log.is_new()).map_err(store)?;
        if choose_log_compression(config, &data_dir, log.is_new()).map_err(store)? {
            log.store().enable_compression();
        }
        Ok(OpenFiles {
            data_dir,
            log,
            first_start,
            compresses_history,
            history,
            snapshots,
            snapshot,
            timeline,
        })
    }

    /// Creates the machine in the state of the snapshot, and cuts the history to the same frame. Applying
    /// the log then extends both.
    pub fn into_machine(
        self,
        config: &ReplicaConfig,
        runtime: Handle,
        fault: &Fault,
    ) -> Result<(DataDir, Machine), OpenError> {
        let OpenFiles {
            data_dir,
            log,
            mut history,
            snapshots,
            snapshot,
            timeline,
            ..
        } = self;
        let frame = snapshot
            .as_ref()
            .map_or(Index::ZERO, |saved| saved.head.frame);
        history
            .truncate_after(frame)
            .map_err(|source| OpenError::Store {
                path: config.data_dir.clone(),
                source,
            })?;
        let space = DiskSpace::new(
            log.store().clone(),
            config.disk.free_space.clone(),
            config.disk.free_reserve,
        );
        let files = MachineFiles {
            data_dir: data_dir.path().to_owned(),
            history_dir: data_dir.history(),
            history,
            snapshots,
            log,
            archive: archive_reader(
                config.archive.as_ref(),
                data_dir.path(),
                config.disk.free_reserve,
            ),
            broker_config: config.broker.clone(),
            runtime,
            space,
            fault: fault.clone(),
        };
        Ok((data_dir, Machine::new(timeline, snapshot, files)))
    }
}

/// Returns the last log entry that a snapshot includes.
fn last_covered_entry(snapshot: Option<&SavedSnapshot>) -> Option<u64> {
    snapshot
        .and_then(|saved| saved.head.last)
        .map(|last| last.index)
}

/// Checks that the history has all frames that should exist according to the state.
fn check_history(config: &ReplicaConfig, machine: &MachineShared) -> Result<(), OpenError> {
    machine.check_oldest().map_err(|source| OpenError::Store {
        path: config.data_dir.clone(),
        source,
    })
}

/// Starts an election at once if this server is the only voter, instead of waiting for the timeout.
async fn elect_if_only_voter(
    raft: &Raft<TypeConfig, Machine>,
    node_id: u64,
    first_start: bool,
    fault: &Fault,
) -> Result<(), OpenError> {
    let alone = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.voter_ids().eq([node_id])
    };
    // Initializing the cluster at the first start already triggers an election.
    if alone && !first_start {
        raft.trigger()
            .elect(false)
            .await
            .map_err(|error| engine_error(fault, &error))?;
    }
    Ok(())
}

/// Waits until this server is the leader and has applied the whole log. Fails at once if there are other
/// voters, because without peers there can be no leader.
async fn wait_until_ready(
    raft: &Raft<TypeConfig, Machine>,
    node_id: u64,
    fault: &Fault,
) -> Result<(), OpenError> {
    let others_vote = |metrics: &RaftMetrics<TypeConfig>| {
        let mut voters = metrics.membership_config.voter_ids();
        voters.any(|id| id != node_id)
    };
    let wait = raft.wait(Some(LEADER_WAIT_MAX));
    let led = wait.metrics(
        |metrics| {
            metrics.current_leader.is_some()
                || metrics.running_state.is_err()
                || others_vote(metrics)
        },
        "a leader is elected",
    );
    let led = led.await;
    if let Ok(metrics) = &led
        && others_vote(metrics)
    {
        return Err(OpenError::NeedsPeers {
            members: metrics.membership_config.voter_ids().collect(),
        });
    }
    if let Err(error) = led {
        if let Some(reason) = fault.reason() {
            return Err(OpenError::Engine {
                reason: reason.to_string(),
            });
        }
        tracing::debug!(%error, "no leader");
        let members = raft
            .metrics()
            .borrow_watched()
            .membership_config
            .voter_ids()
            .collect();
        return Err(OpenError::NoLeader {
            waited: LEADER_WAIT_MAX,
            members,
        });
    }
    // Without a time limit: the machine logs its progress.
    let wait = raft.wait(None);
    let applied = wait.metrics(
        |metrics| {
            metrics.running_state.is_err()
                || (metrics.current_leader.is_some()
                    && metrics.last_applied.map(|last| last.index) >= metrics.last_log_index)
        },
        "the log is applied",
    );
    let metrics = applied.await.map_err(|error| engine_error(fault, &error))?;
    metrics
        .running_state
        .map_err(|error| engine_error(fault, &error))
}

/// Prefers the reason from `fault`, which names the file, to the engine's error.
fn engine_error(fault: &Fault, error: &dyn std::error::Error) -> OpenError {
    let reason = match fault.reason() {
        Some(reason) => reason.to_string(),
        None => error_chain(error),
    };
    OpenError::Engine { reason }
}
