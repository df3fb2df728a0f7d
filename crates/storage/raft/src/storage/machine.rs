use std::{
    fmt,
    io::{self, Write},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use futures_util::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
    type_config::alias::{SnapshotMetaOf, SnapshotOf},
};
use parking_lot::Mutex;
use tidings_archive::{ArchiveReader, Catalog};
use tidings_encoding::{Index, Timestamp};
use tidings_store::{
    History, HistoryConfig, IncomingError, IncomingSnapshot, PendingSeal, PinnedHistory,
    SnapshotStore, StoreError, StoredState, VerifyOnStart,
};
use tidings_timeline::{
    Applied, ApplyError, Batch, Broker, BrokerConfig, CapturedState, Outcome, RestoreError,
    Settings, StateMachine, StateView, TimelineId,
};
use tokio::{
    runtime::Handle,
    sync::{oneshot, watch},
    time::Instant,
};

use super::{
    log::Log, partial_snapshot::PartialSnapshot, save_schedule::SaveSchedule, tiers::Tiers,
};
use crate::{
    data_dir::{rebuild, space::DiskSpace},
    engine::{
        codec::{self, SnapshotHead},
        type_config::{EntryId, LogEntry, Outcomes, StoredMembers, TypeConfig},
    },
    error::error_chain,
    fault::Fault,
};

/// Space that a snapshot needs in addition to its state: the header, and file system overhead.
const SNAPSHOT_OVERHEAD_BYTES: u64 = 1024 * 1024;

/// Size from which the state of a stopped server is freed in the background. Freeing takes 2 ms for each mebibyte.
const LARGE_STATE_BYTES: u64 = 16 << 20;

/// A state up to this size is saved whenever compression or eviction needs a snapshot. A larger one waits until the log
/// has grown by the difference, so that snapshots do not cause most of the writes.
const SMALL_STATE_BYTES: u64 = 64 << 20;

/// How often the progress of re-applying the log is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The Raft state machine: applies log entries to the timeline.
///
/// ```text
/// entry ─▶ StateMachine::apply ─▶ History::append ─▶ Broker::append ─▶ view ─▶ outcomes
/// ```
///
/// **Invariant:** the order is fixed. Subscribers can read every frame that they are notified of, and the
/// view contains a change before its caller gets the outcome.
pub(crate) struct Machine {
    timeline: StateMachine,
    applied: Option<EntryId>,
    members: StoredMembers,
    shared: Arc<MachineShared>,
    replay: Option<Replay>,
    /// Dropped with the machine, which notifies the receiver of [`Machine::end_signal`].
    drop_signal: Option<oneshot::Sender<()>>,
}

/// The part of the machine that other tasks access.
pub(crate) struct MachineShared {
    pub view: ArcSwap<StateView>,
    pub applied: watch::Sender<Index>,
    pub broker: ArcSwap<Broker>,
    broker_config: BrokerConfig,
    runtime: Handle,
    /// Locked briefly for one operation, never across an await.
    pub history: Mutex<History>,
    pub tiers: Tiers,
    pub snapshots: SnapshotStore,
    last_snapshot: Mutex<Option<SavedSnapshot>>,
    /// The entry that gave the timeline its archive; 0 unless this process has applied it.
    attached_at: AtomicU64,
    pub log: Log,
    pub fault: Fault,
    pub frames_applied: AtomicU64,
    pub space: DiskSpace,
    /// Time of the newest applied batch, in microseconds.
    newest_time: AtomicI64,
    save_schedule: Arc<SaveSchedule>,
    snapshot_in_progress: AtomicBool,
    /// Space needed for a postponed snapshot; 0 if none is postponed.
    postponed_snapshot_bytes: AtomicU64,
    /// Held while a snapshot is written or installed, because both can happen at the same time.
    snapshot_lock: Mutex<()>,
    history_dir: PathBuf,
    data_dir: PathBuf,
    /// Whether this server stops when it finds a damaged file. Set if other servers have a copy.
    stops_on_damage: AtomicBool,
    /// The received part of a snapshot that the leader is sending.
    pub partial_snapshot: Mutex<PartialSnapshot>,
    /// Bytes of snapshots and history that were sent to other servers, and received from them.
    pub snapshot_bytes_sent: AtomicU64,
    pub snapshot_bytes_received: AtomicU64,
}

/// Progress of re-applying the log entries after the snapshot.
struct Replay {
    last: u64,
    next_report: Instant,
}

/// A snapshot on this server's disk.
#[derive(Clone, Debug)]
pub(crate) struct SavedSnapshot {
    pub head: SnapshotHead,
    pub state: StoredState,
}

/// A snapshot as servers exchange it: the state, and the last frame that it includes.
///
/// It does not contain the history. The history's segments are copied as files.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotState {
    pub frame: Index,
    /// `None` in place of a snapshot that could not be made.
    pub state: Option<StoredState>,
    /// Set if the leader's history has also been received and is ready to be installed.
    pub prepared: Option<Arc<PreparedState>>,
}

/// A leader's decoded state, whose history has been received and verified.
pub(crate) struct PreparedState(Mutex<Option<StateMachine>>);

impl PreparedState {
    pub fn new(timeline: StateMachine) -> PreparedState {
        PreparedState(Mutex::new(Some(timeline)))
    }
}

impl fmt::Debug for PreparedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PreparedState")
    }
}

/// What a machine needs in addition to the state.
pub(crate) struct MachineFiles {
    pub data_dir: PathBuf,
    pub history_dir: PathBuf,
    pub history: History,
    pub archive: Arc<ArchiveReader>,
    pub snapshots: SnapshotStore,
    pub log: Log,
    pub broker_config: BrokerConfig,
    /// The runtime for background tasks: notifying subscribers and completing segments.
    pub runtime: Handle,
    pub space: DiskSpace,
    pub fault: Fault,
}

impl MachineShared {
    fn new(view: Arc<StateView>, snapshot: Option<SavedSnapshot>, files: MachineFiles) -> Self {
        let MachineFiles {
            data_dir,
            history_dir,
            history,
            archive,
            snapshots,
            log,
            broker_config,
            runtime,
            space,
            fault,
        } = files;
        let tiers = Tiers::new(history.reader(), &view, archive);
        let broker = Broker::new(tiers.reader.clone(), view.index, broker_config.clone());
        runtime.spawn(broker.clone().run_wakeups(tokio::time::sleep));
        MachineShared {
            applied: watch::Sender::new(view.index),
            view: ArcSwap::new(view),
            broker: ArcSwap::new(broker),
            broker_config,
            runtime,
            history: Mutex::new(history),
            tiers,
            snapshots,
            last_snapshot: Mutex::new(snapshot),
            log,
            fault,
            frames_applied: AtomicU64::new(0),
            space,
            newest_time: AtomicI64::new(Timestamp::MIN.as_unix_micros()),
            save_schedule: Arc::default(),
            snapshot_in_progress: AtomicBool::new(false),
            postponed_snapshot_bytes: AtomicU64::new(0),
            snapshot_lock: Mutex::default(),
            partial_snapshot: Mutex::new(PartialSnapshot::new(IncomingSnapshot::new(&data_dir))),
            history_dir,
            data_dir,
            attached_at: AtomicU64::new(0),
            stops_on_damage: AtomicBool::new(false),
            snapshot_bytes_sent: AtomicU64::new(0),
            snapshot_bytes_received: AtomicU64::new(0),
        }
    }

    /// Time of the newest batch that was applied since the start.
    pub fn newest_time(&self) -> Timestamp {
        Timestamp::from_unix_micros(self.newest_time.load(Ordering::Relaxed))
    }

    /// Whether the disk has space for a postponed snapshot. `true` if none is postponed.
    pub fn has_room_for_snapshot(&self) -> bool {
        let needs = self.postponed_snapshot_bytes.load(Ordering::Relaxed);
        needs == 0 || self.space.free() >= needs
    }

    /// Postpones a snapshot with a state of about `state_bytes` if the disk lacks space for it. Returns whether
    /// it did. Until then the log is not truncated. If that fills the disk, only publishing stops.
    fn postpone_if_disk_full(&self, state_bytes: u64) -> bool {
        let (free, needs) = (self.space.free(), state_bytes + SNAPSHOT_OVERHEAD_BYTES);
        if free >= needs {
            self.postponed_snapshot_bytes.store(0, Ordering::Relaxed);
            return false;
        }
        self.postpone_snapshot(needs, free);
        true
    }

    fn postpone_snapshot(&self, needs: u64, free: u64) {
        tracing::warn!(
            free,
            needs,
            "no disk space for a snapshot: postponed; free some space or shorten retention, which removes nothing that \
             still waits for an archive"
        );
        self.postponed_snapshot_bytes
            .store(needs, Ordering::Relaxed);
    }

    /// The last frame that the newest snapshot includes.
    pub fn snapshot_frame(&self) -> Index {
        self.last_snapshot
            .lock()
            .as_ref()
            .map_or(Index::ZERO, |saved| saved.head.frame)
    }

    /// Size of the state in the newest snapshot.
    pub fn snapshot_bytes(&self) -> u64 {
        let saved = self.last_snapshot.lock();
        saved.as_ref().map_or(0, |saved| saved.state.bytes())
    }

    /// Whether a snapshot now writes little more than the log has since the last one.
    pub fn is_snapshot_cheap(&self) -> bool {
        self.log.bytes_since_snapshot() + SMALL_STATE_BYTES >= self.snapshot_bytes()
    }

    /// Whether a snapshot up to this entry has the record of the archive, if the timeline has one. A server that
    /// starts from an earlier snapshot would take missing segments for expired ones.
    pub fn includes_attachment(&self, last: Option<EntryId>) -> bool {
        last.is_some_and(|it| it.index >= self.attached_at.load(Ordering::Acquire))
    }

    /// Archived segments before this frame may leave the disk. A start writes all later frames again.
    pub fn evictable_end(&self) -> Index {
        let saved = self.last_snapshot.lock();
        let saved = (saved.as_ref()).filter(|it| self.includes_attachment(it.head.last));
        saved.map_or(Index::ZERO, |it| it.head.frame.next())
    }

    /// Checks that the local history has all retained frames that the archive does not have.
    pub fn check_oldest(&self) -> Result<(), StoreError> {
        let (oldest, archived_end) = (self.view.load().oldest, self.tiers.catalog().next_frame());
        let mut history = self.history.lock();
        history.check_oldest_with_archive(oldest, archived_end)
    }

    /// Removes the local segments before `frame`, which the archive has, and returns their number. Blocks. Does nothing
    /// unless the replica `is_running` once the files are locked.
    pub fn evict_before(
        &self,
        frame: Index,
        is_running: impl FnOnce() -> bool,
    ) -> Result<usize, StoreError> {
        // While a snapshot is installed, the names of the old history's files belong to the new one.
        let _installing = self.snapshot_lock.lock();
        let mut history = self.history.lock();
        if !is_running() {
            return Ok(0);
        }
        let remove_files = history.evict_before(frame);
        // Publishing must not wait for the disk.
        drop(history);
        remove_files()
    }

    /// Removes all snapshots but the newest. Blocks. Returns `false` after a fault: it is unknown then which one counts.
    pub fn remove_older_snapshots(&self) -> Result<bool, StoreError> {
        let _writing = self.snapshot_lock.lock();
        let newest = (self.last_snapshot.lock().as_ref()).and_then(|it| it.head.last);
        match newest.filter(|_| self.fault.reason().is_none()) {
            Some(last) => self.snapshots.remove_others(last.index).map(|()| true),
            None => Ok(false),
        }
    }

    /// Replaces the broker by one that continues after `newest`. This ends all subscriptions; subscribers
    /// reconnect and learn which frames they missed.
    fn replace_broker(&self, newest: Index) {
        let broker = Broker::new(
            self.tiers.reader.clone(),
            newest,
            self.broker_config.clone(),
        );
        self.runtime
            .spawn(broker.clone().run_wakeups(tokio::time::sleep));
        self.broker.swap(broker).close();
    }

    /// From now on, this server stops when a reader finds a damaged file. A server without peers must not
    /// do that: stopping would make its intact files unavailable, too.
    pub fn stop_on_damage(self: &Arc<Self>) {
        self.stops_on_damage.store(true, Ordering::Relaxed);
        self.watch_damage();
    }

    fn watch_damage(self: &Arc<Self>) {
        let machine = Arc::downgrade(self);
        self.history
            .lock()
            .reader()
            .set_damage_callback(move |what| {
                if let Some(machine) = machine.upgrade() {
                    machine.report_damage(what);
                }
            });
    }

    /// Stops this server, and records the reason for the next start.
    pub fn report_damage(&self, what: &str) {
        if let Err(error) = rebuild::record_damage(&self.data_dir, what) {
            tracing::warn!(error = %error_chain(&error), "cannot record the damage");
        }
        self.fault.raise(format!(
            "this server has damaged files: {what}; run `tidings rebuild --data-dir {}` and start it \
             again to copy everything from the other servers",
            tidings_text::notation::shell_word(self.data_dir.display())
        ));
    }

    /// Plans to [save](MachineShared::save) what was applied, on another thread. Entries that are applied meanwhile
    /// are included.
    fn save_soon(self: &Arc<Self>) {
        if !self.save_schedule.plan() {
            return;
        }
        let (machine, schedule) = (Arc::downgrade(self), self.save_schedule.clone());
        self.runtime.spawn(async move {
            let _saving = schedule.wait_until_due().await;
            if let Some(machine) = machine.upgrade() {
                let runtime = machine.runtime.clone();
                let saved = tidings_platform::spawn_blocking_on(&runtime, move || {
                    machine.save_schedule.begin();
                    machine.save();
                });
                // A save reports its failures as faults.
                let _ = saved.await;
            }
        });
    }

    /// Writes the applied frames to their files, and saves the commit position. After a crash, the Raft log contains
    /// what is missing there.
    pub fn save(&self) {
        let unsynced = self.history.lock().unsynced();
        if let Err(error) = unsynced.write() {
            let error = error_chain(&error);
            self.fault
                .raise(format!("cannot write the history: {error}"));
        }
        if let Err(error) = self.log.save_progress() {
            let error = error_chain(&error);
            self.fault
                .raise(format!("cannot save the commit position: {error}"));
        }
    }

    /// Writes a sealed segment to disk without blocking the application of further entries.
    fn sync_segment_in_background(&self, pending: Arc<PendingSeal>) {
        let fault = self.fault.clone();
        tidings_platform::spawn_blocking_on(&self.runtime, move || {
            if let Err(error) = pending.complete() {
                fault.raise(format!(
                    "cannot complete a history segment: {}",
                    error_chain(&error)
                ));
            }
        });
    }

    /// Returns an error after a fault, because it is then unknown which part of the history is on disk.
    fn check_no_fault(&self) -> Result<(), SnapshotError> {
        match self.fault.reason() {
            Some(reason) => Err(SnapshotError::AfterFault { reason }),
            None => Ok(()),
        }
    }

    /// Writes a snapshot. Blocks until the snapshot and the history before it are on disk. Returns the newest
    /// snapshot.
    fn write_snapshot(
        &self,
        head: &SnapshotHead,
        write_state: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<SavedSnapshot, SnapshotError> {
        let _writing = self.snapshot_lock.lock();
        self.check_no_fault()?;
        if let Some(newer) = self.last_snapshot.lock().clone()
            && newer.head.last > head.last
        {
            // The leader's snapshot was installed meanwhile. It replaced this one's history.
            return Ok(newer);
        }
        // Sync the history first, because the log entries before a snapshot cannot restore it any
        // more. Sync without the lock, so that new frames can be appended meanwhile.
        let unsynced = self.history.lock().unsynced();
        unsynced.sync()?;
        self.check_no_fault()?;
        let index = head.last.map_or(0, |last| last.index);
        let meta = codec::encode_snapshot_head(head)?;
        let state = self
            .snapshots
            .write(index, head.frame, &meta, write_state)
            .map_err(|error| match error.is_disk_full() {
                true => SnapshotError::DiskFull(error),
                false => SnapshotError::Store(error),
            })?;
        let head = head.clone();
        let saved = SavedSnapshot { head, state };
        *self.last_snapshot.lock() = Some(saved.clone());
        Ok(saved)
    }

    /// Replaces this server's history and state by the leader's. Blocks.
    fn install(
        self: &Arc<Self>,
        head: &SnapshotHead,
        state: &StoredState,
    ) -> Result<(), SnapshotError> {
        let _writing = self.snapshot_lock.lock();
        self.check_no_fault()?;
        let index = head.last.map_or(0, |last| last.index);
        let meta = codec::encode_snapshot_head(head)?;
        // Pinned segments of the old history must not delete files of the new one when they are released.
        self.history.lock().abandon()?;
        let state = self
            .partial_snapshot
            .lock()
            .incoming
            .install(index, &meta, |output| state.copy_to(output))?;
        self.snapshots.remove_old()?;
        let config = HistoryConfig {
            verify: VerifyOnStart::Tail,
            durable_to: Some(head.frame),
        };
        let (mut history, _) = History::open(&self.history_dir, config)?;
        history.truncate_after(head.frame)?;
        if let Some(newest) = history.segments().last() {
            let time = newest.last_time.as_unix_micros();
            self.newest_time.fetch_max(time, Ordering::Relaxed);
        }
        *self.history.lock() = history;
        if self.stops_on_damage.load(Ordering::Relaxed) {
            self.watch_damage();
        }
        let head = head.clone();
        *self.last_snapshot.lock() = Some(SavedSnapshot { head, state });
        self.log.reset_bytes_since_snapshot();
        Ok(())
    }
}

impl Drop for MachineShared {
    /// A process that exits need not wait until millions of entries are freed one by one.
    fn drop(&mut self) {
        let view = self.view.load_full();
        if view.bytes >= LARGE_STATE_BYTES {
            // The other thread must have the last reference.
            self.view
                .store(StateMachine::new(Settings::default()).view());
            tidings_platform::spawn_blocking_on(&self.runtime, move || drop(view));
        }
    }
}

/// Why a log entry could not be applied.
#[derive(Debug, thiserror::Error)]
enum ApplyFailure {
    #[error("cannot apply the log")]
    Timeline(#[from] ApplyError),
    #[error("cannot write the history")]
    History(#[from] StoreError),
}

/// Why a snapshot could not be written or read.
#[derive(Debug, thiserror::Error)]
enum SnapshotError {
    #[error("cannot write or read a snapshot file")]
    Store(#[from] StoreError),
    #[error("the timeline has failed: {reason}")]
    AfterFault { reason: Arc<str> },
    /// Previous snapshots are unchanged.
    #[error("no disk space for a snapshot")]
    DiskFull(#[source] StoreError),
    #[error("cannot encode the snapshot's header")]
    Head(#[from] codec::CodecError),
    #[error("cannot install the files that the leader sent")]
    Incoming(#[from] IncomingError),
    #[error("cannot decode the state")]
    State(#[from] RestoreError),
    #[error("the snapshot has no state, or it is already installed")]
    NoState,
}

impl Machine {
    /// Creates a machine that continues after `start`. The history must end where `timeline` does.
    pub fn new(
        timeline: StateMachine,
        start: Option<SavedSnapshot>,
        files: MachineFiles,
    ) -> Machine {
        let replay = files.log.last().map(|last| Replay {
            last: last.index,
            next_report: Instant::now() + PROGRESS_INTERVAL,
        });
        Machine {
            applied: start.as_ref().and_then(|saved| saved.head.last),
            members: start
                .as_ref()
                .map(|saved| saved.head.members.clone())
                .unwrap_or_default(),
            shared: Arc::new(MachineShared::new(timeline.view(), start, files)),
            timeline,
            replay,
            drop_signal: None,
        }
    }

    /// Returns a receiver that fails when the machine is dropped.
    pub fn end_signal(&mut self) -> oneshot::Receiver<()> {
        let (drop_signal, ended) = oneshot::channel();
        self.drop_signal = Some(drop_signal);
        ended
    }

    /// Returns the part that other tasks access.
    pub fn shared(&self) -> Arc<MachineShared> {
        self.shared.clone()
    }

    /// Captures the current state and pins the history up to it: its files stay until they are released.
    pub fn capture(&self) -> (SnapshotHead, CapturedState, PinnedHistory) {
        let head = self.head();
        let history = self.shared.history.lock().pin(head.frame);
        (head, self.timeline.capture(), history)
    }

    /// The index of the last applied entry, and the state after it.
    pub fn applied_state_view(&self) -> (u64, Arc<StateView>) {
        (self.applied.map_or(0, |it| it.index), self.timeline.view())
    }

    /// Applies an entry while no engine runs.
    pub fn apply_offline(&mut self, entry: LogEntry) -> io::Result<()> {
        self.apply_entry(entry).map(drop).map_err(io::Error::other)
    }

    /// Saves the state as the snapshot of a new timeline with other members. Blocks. No engine may run.
    pub fn save_fork(&mut self, timeline: TimelineId, members: StoredMembers) -> io::Result<()> {
        self.timeline.fork(timeline);
        self.applied = *members.log_id();
        self.members = members;
        let state = self.timeline.capture();
        let saved = self
            .shared
            .write_snapshot(&self.head(), |output| state.write_to(output));
        saved.map(drop).map_err(io::Error::other)
    }

    fn head(&self) -> SnapshotHead {
        SnapshotHead {
            last: self.applied,
            members: self.members.clone(),
            frame: self.timeline.index(),
        }
    }

    fn apply_entry(&mut self, entry: LogEntry) -> Result<Outcomes, ApplyFailure> {
        self.shared.log.record_applied(&entry);
        let outcomes = match entry.payload {
            EntryPayload::Blank => Outcomes(Vec::new()),
            EntryPayload::Normal(proposal) => {
                let was_attached = Catalog::is_attached(&self.shared.view.load());
                let outcomes = self.apply_batch(&proposal.batch)?;
                if !was_attached && Catalog::is_attached(&self.shared.view.load()) {
                    (self.shared.attached_at).store(entry.log_id.index, Ordering::Release);
                }
                Outcomes(outcomes)
            }
            EntryPayload::Membership(members) => {
                self.members = StoredMembers::new(Some(entry.log_id), members);
                Outcomes(Vec::new())
            }
        };
        self.shared.save_soon();
        self.applied = Some(entry.log_id);
        self.report_replay(entry.log_id.index);
        Ok(outcomes)
    }

    fn apply_batch(&mut self, batch: &Batch) -> Result<Vec<Outcome>, ApplyFailure> {
        let Applied {
            outcomes,
            frames,
            seal_segment,
            drop_frames_before,
        } = self.timeline.apply(batch)?;
        let shared = &self.shared;
        if frames.is_some() || seal_segment || drop_frames_before.is_some() {
            let mut history = shared.history.lock();
            if let Some(frames) = &frames {
                history.append(frames)?;
                shared.save_schedule.add_bytes(frames.bytes.len());
            }
            if seal_segment && let Some(pending) = history.seal()? {
                shared.sync_segment_in_background(pending);
            }
            if let Some(oldest) = drop_frames_before {
                history.retain_from(oldest)?;
            }
        }
        let view = self.timeline.view();
        // Before the frames: a subscriber that sees the event about an erasure can no longer read the erased bytes.
        if let Some(last) = shared.tiers.update(&view) {
            shared.broker.load().forget_erased(last);
        }
        if let Some(frames) = frames {
            shared
                .frames_applied
                .fetch_add(frames.len() as u64, Ordering::Relaxed);
            shared.broker.load().append(frames);
        }
        shared
            .newest_time
            .fetch_max(batch.time.as_unix_micros(), Ordering::Relaxed);
        shared.view.store(view);
        Ok(outcomes)
    }

    /// Notifies blocking queries of the newest applied frame.
    fn publish_applied(&self) {
        let index = self.timeline.index();
        self.shared.applied.send_if_modified(|applied| {
            let changed = *applied != index;
            *applied = index;
            changed
        });
    }

    fn report_replay(&mut self, index: u64) {
        let Some(replay) = &mut self.replay else {
            return;
        };
        let last = replay.last;
        if index >= last {
            tracing::info!(
                entries = last,
                frame = self.timeline.index().get(),
                "log applied"
            );
            self.replay = None;
        } else if Instant::now() >= replay.next_report {
            replay.next_report = Instant::now() + PROGRESS_INTERVAL;
            tracing::info!(entry = index, last, "applying the log");
        }
    }
}

// === impl RaftStateMachine ===

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotState;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<EntryId>, StoredMembers), io::Error> {
        Ok((self.applied, self.members.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let outcomes = match self.apply_entry(entry) {
                Ok(outcomes) => outcomes,
                Err(error) => {
                    // State and history differ now. Only a restart makes them consistent.
                    self.shared.fault.raise(error_chain(&error));
                    return Err(io::Error::other(error));
                }
            };
            self.publish_applied();
            if let Some(responder) = responder {
                responder.send(outcomes);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        if self
            .shared
            .snapshot_in_progress
            .swap(true, Ordering::AcqRel)
            && !force
        {
            return None;
        }
        let builder = self.get_snapshot_builder().await;
        if !force && self.shared.postpone_if_disk_full(builder.state_bytes) {
            self.shared
                .snapshot_in_progress
                .store(false, Ordering::Release);
            return None;
        }
        Some(builder)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let state = self.timeline.capture();
        SnapshotBuilder {
            head: self.head(),
            state_bytes: state.approximate_bytes(),
            state: Some(state),
            log_bytes: self.shared.log.bytes_since_snapshot(),
            shared: self.shared.clone(),
        }
    }

    /// Replaces the state by the leader's, and the history by the received one.
    ///
    /// If no history was received, cuts this server's history after the snapshot's last frame, which it
    /// must contain.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotState,
    ) -> Result<(), io::Error> {
        let head = SnapshotHead {
            last: meta.last_log_id,
            members: meta.last_membership.clone(),
            frame: snapshot.frame,
        };
        let shared = self.shared.clone();
        // Subscribers reconnect and then read the new history.
        shared.broker.load().close();
        let installed = tidings_platform::spawn_blocking({
            let head = head.clone();
            move || {
                let state = snapshot.state.ok_or(SnapshotError::NoState)?;
                match snapshot.prepared {
                    Some(prepared) => {
                        let timeline = prepared.0.lock().take();
                        let timeline = timeline.ok_or(SnapshotError::NoState)?;
                        shared.install(&head, &state)?;
                        Ok(timeline)
                    }
                    None => {
                        let timeline = StateMachine::restore_from(&mut state.reader())?;
                        shared.history.lock().truncate_after(head.frame)?;
                        shared.write_snapshot(&head, |output| state.copy_to(output))?;
                        Ok(timeline)
                    }
                }
            }
        });
        let installed: Result<_, SnapshotError> = installed.await.map_err(io::Error::other)?;
        let timeline = match installed {
            Ok(timeline) => timeline,
            Err(error) => {
                self.shared.fault.raise(format!(
                    "cannot install a snapshot: {}",
                    error_chain(&error)
                ));
                return Err(io::Error::other(error));
            }
        };
        self.timeline = timeline;
        self.applied = head.last;
        self.members = head.members;
        let (view, files) = (self.timeline.view(), self.shared.history.lock().reader());
        self.shared.tiers.replace(&view, files);
        self.shared.replace_broker(head.frame);
        self.shared.view.store(view);
        self.publish_applied();
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotState>>, io::Error> {
        Ok(self
            .shared
            .last_snapshot
            .lock()
            .clone()
            .map(engine_snapshot))
    }
}

pub(crate) fn engine_snapshot(saved: SavedSnapshot) -> SnapshotOf<TypeConfig, SnapshotState> {
    let SavedSnapshot { head, state } = saved;
    to_engine(head, Some(state))
}

fn to_engine(
    head: SnapshotHead,
    state: Option<StoredState>,
) -> SnapshotOf<TypeConfig, SnapshotState> {
    SnapshotOf::<TypeConfig, SnapshotState> {
        meta: SnapshotMetaOf::<TypeConfig> {
            last_log_id: head.last,
            last_membership: head.members,
        },
        snapshot: SnapshotState {
            frame: head.frame,
            state,
            prepared: None,
        },
    }
}

// === impl SnapshotBuilder ===

/// Captures the state at one entry, to write it while further entries are applied.
pub(crate) struct SnapshotBuilder {
    head: SnapshotHead,
    /// `None` once it is being written.
    state: Option<CapturedState>,
    state_bytes: u64,
    /// Log size that the snapshot covers.
    log_bytes: u64,
    shared: Arc<MachineShared>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotState;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotState>, io::Error> {
        let Some(state) = self.state.take() else {
            return Ok(self.previous_snapshot());
        };
        let written = tidings_platform::spawn_blocking({
            let (shared, head) = (self.shared.clone(), self.head.clone());
            // Also releases the state on that thread, which takes long if many entries have changed meanwhile.
            move || shared.write_snapshot(&head, move |output| state.write_to(output))
        });
        let written = written.await.map_err(io::Error::other)?;
        self.shared
            .snapshot_in_progress
            .store(false, Ordering::Release);
        let saved = match written {
            Ok(saved) => saved,
            Err(SnapshotError::DiskFull(error)) => {
                tracing::warn!(error = %error_chain(&error), "the disk is full");
                let needs = self.state_bytes + SNAPSHOT_OVERHEAD_BYTES;
                // The measured free space was not sufficient, so require more than is free now.
                let free = self.shared.space.free();
                self.shared
                    .postpone_snapshot(needs.max(free.saturating_add(1)), free);
                return Ok(self.previous_snapshot());
            }
            Err(error) => {
                self.shared
                    .fault
                    .raise(format!("cannot make a snapshot: {}", error_chain(&error)));
                return Err(io::Error::other(error));
            }
        };
        if saved.head.last == self.head.last {
            self.shared
                .log
                .subtract_bytes_since_snapshot(self.log_bytes);
        }
        Ok(engine_snapshot(saved))
    }
}

impl SnapshotBuilder {
    /// The previous snapshot.
    ///
    /// openraft stops when a builder fails. If the builder returns an older snapshot instead, nothing
    /// changes and the log is not truncated.
    fn previous_snapshot(&self) -> SnapshotOf<TypeConfig, SnapshotState> {
        if let Some(saved) = self.shared.last_snapshot.lock().clone() {
            return engine_snapshot(saved);
        }
        let none = SnapshotHead {
            last: None,
            members: StoredMembers::default(),
            frame: Index::ZERO,
        };
        to_engine(none, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data_dir::space::FreeSpaceProbe, replica::start::OpenFiles, store_suite::test_config,
    };

    #[tokio::test]
    async fn snapshot_fails_after_a_fault() {
        let dir = tempfile::tempdir().unwrap();
        let config = test_config(dir.path());
        let fault = Fault::new();
        let files = OpenFiles::open(&config, 0, &fault).unwrap();
        let (_data_dir, mut machine) = files
            .into_machine(&config, Handle::current(), &fault)
            .unwrap();
        let mut builder = machine.get_snapshot_builder().await;
        fault.raise("a segment was not completed".to_owned());
        let error = builder.build_snapshot().await.unwrap_err();
        assert!(error.to_string().contains("not completed"), "{error}");
        assert!(machine.get_current_snapshot().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn snapshot_is_postponed_when_disk_fills_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = test_config(dir.path());
        config.disk.free_space = Some(FreeSpaceProbe::new(|| 1 << 40));
        let fault = Fault::new();
        let files = OpenFiles::open(&config, 0, &fault).unwrap();
        let (_data_dir, mut machine) = files
            .into_machine(&config, Handle::current(), &fault)
            .unwrap();
        let unfinished = dir.path().join("snapshots/00000000000000000000.snap.tmp");
        std::os::unix::fs::symlink("/dev/full", &unfinished).unwrap();
        let mut builder = machine.try_create_snapshot_builder(false).await.unwrap();
        let built = builder.build_snapshot().await.unwrap();
        assert_eq!(built.meta.last_log_id, None, "no new snapshot");
        assert_eq!(fault.reason(), None);
        assert!(!machine.shared.has_room_for_snapshot());
        assert!(machine.get_current_snapshot().await.unwrap().is_none());

        // The disk has space again.
        let mut builder = machine.try_create_snapshot_builder(false).await.unwrap();
        builder.build_snapshot().await.unwrap();
        assert!(machine.shared.has_room_for_snapshot());
        assert!(machine.get_current_snapshot().await.unwrap().is_some());
    }
}
