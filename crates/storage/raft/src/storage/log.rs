use std::{
    collections::VecDeque,
    error::Error,
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use futures_util::{Stream, stream};
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use tidings_store::{LogRecord, RaftLog, RaftLogState, StoreError};
use tokio::sync::Notify;

use crate::{
    engine::{
        codec::{self, CodecError},
        record,
        type_config::{Ballot, EntryId, LogEntry, Payload, TypeConfig},
    },
    error::error_chain,
    fault::Fault,
};

/// Bytes of the newest entries that are also kept in memory.
///
/// An entry is read again shortly after it was written: to apply it, and to send it to followers.
const CACHE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Bytes of entries in one message to a Raft follower. A larger entry is sent alone.
const MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes of entries in one read from disk.
const READ_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The Raft log: all entries on disk, the newest ones also in memory.
///
/// Clones share the same log.
#[derive(Clone)]
pub(crate) struct Log {
    shared: Arc<Shared>,
}

struct Shared {
    store: RaftLog,
    cache: Mutex<LogCache>,
    progress: Mutex<Progress>,
    fault: Fault,
    /// Appends that are not on disk yet.
    unflushed: AtomicUsize,
    /// Notified when `unflushed` becomes 0.
    flushed: Notify,
    /// Size of the entries that were applied since the last snapshot, before compression.
    bytes_since_snapshot: AtomicU64,
    bytes_appended: AtomicU64,
}

/// Log metadata and the newest entries, kept in memory to avoid disk reads.
struct LogCache {
    /// The first entry in the log.
    first: Option<u64>,
    purged: Option<EntryId>,
    last: Option<EntryId>,
    ballot: Option<Ballot>,
    /// Decoded consecutive entries, the last of which is `last`.
    recent: VecDeque<LogEntry>,
    recent_bytes: usize,
    /// Whether entries stay in `recent` after they were applied.
    keeps_applied: bool,
}

/// How far the log is committed and flushed.
///
/// **Invariant:** the saved commit position is never beyond what is on disk, because the next start
/// relies on the entries up to it being there. The engine can commit entries that a majority has but this
/// disk has not.
#[derive(Debug, Default)]
struct Progress {
    committed: Option<EntryId>,
    flushed: Option<EntryId>,
    /// The commit position in the file.
    saved: Option<EntryId>,
}

/// First and last entry of the log, for the status.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogRange {
    pub first: Option<u64>,
    pub last: Option<u64>,
}

impl Log {
    /// Wraps `store`; `state` is what opening it returned.
    pub fn new(store: RaftLog, state: RaftLogState, fault: Fault) -> Result<Log, CodecError> {
        let purged = state
            .purged
            .as_ref()
            .map(codec::from_store_log_id)
            .transpose()?;
        let last = state
            .last
            .as_ref()
            .map(codec::from_store_log_id)
            .transpose()?;
        let ballot = store
            .vote()
            .map(|bytes| codec::decode_ballot(&bytes))
            .transpose()?;
        let committed = store
            .committed()
            .as_ref()
            .map(codec::from_store_log_id)
            .transpose()?;
        let first = state.first.as_ref().map(|first| first.index);
        let progress = Progress {
            committed,
            flushed: last,
            saved: committed,
        };
        let cache = LogCache {
            first,
            purged,
            last,
            ballot,
            recent: VecDeque::new(),
            recent_bytes: 0,
            keeps_applied: true,
        };
        Ok(Log {
            shared: Arc::new(Shared {
                store,
                cache: Mutex::new(cache),
                progress: Mutex::new(progress),
                fault,
                unflushed: AtomicUsize::new(0),
                flushed: Notify::new(),
                bytes_since_snapshot: AtomicU64::new(0),
                bytes_appended: AtomicU64::new(0),
            }),
        })
    }

    /// Whether the log has never contained an entry or a vote.
    pub fn is_new(&self) -> bool {
        let cache = self.shared.cache.lock();
        cache.last.is_none() && cache.ballot.is_none()
    }

    /// Whether an entry or a vote is on disk. The first entry is in memory before that, so a crash can still lose it.
    pub fn is_durable(&self) -> bool {
        let has_ballot = self.shared.cache.lock().ballot.is_some();
        has_ballot || self.shared.progress.lock().flushed.is_some()
    }

    /// The last entry.
    pub fn last(&self) -> Option<EntryId> {
        self.shared.cache.lock().last
    }

    /// The newest term that this server knows.
    pub fn term(&self) -> u64 {
        let cache = self.shared.cache.lock();
        let voted = cache.ballot.as_ref().map(|ballot| ballot.leader_id.term);
        let written = cache.last.map(|last| last.leader_id.term);
        voted.max(written).unwrap_or(0)
    }

    /// The last entry that was purged.
    pub fn purged(&self) -> Option<EntryId> {
        self.shared.cache.lock().purged
    }

    pub fn range(&self) -> LogRange {
        let cache = self.shared.cache.lock();
        let last = cache.first.and(cache.last).map(|last| last.index);
        LogRange {
            first: cache.first,
            last,
        }
    }

    pub fn store(&self) -> &RaftLog {
        &self.shared.store
    }

    /// Bytes of entries applied since the last snapshot: what a start would apply again.
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.shared.bytes_since_snapshot.load(Ordering::Relaxed)
    }

    /// From now on, entries leave the cache when they are applied. Only Raft followers would need them later.
    pub fn evict_applied_entries(&self) {
        self.shared.cache.lock().keeps_applied = false;
    }

    /// Counts an entry that is being applied.
    pub fn record_applied(&self, entry: &LogEntry) {
        let mut cache = self.shared.cache.lock();
        if !cache.keeps_applied {
            cache.evict_up_to(entry.log_id.index);
        }
        self.shared
            .bytes_since_snapshot
            .fetch_add(record::memory_bytes(entry) as u64, Ordering::Relaxed);
    }

    /// Begins to count anew, after the leader's snapshot was installed.
    pub fn reset_bytes_since_snapshot(&self) {
        self.shared.bytes_since_snapshot.store(0, Ordering::Relaxed);
    }

    /// Subtracts the entries that a new snapshot covers.
    pub fn subtract_bytes_since_snapshot(&self, bytes: u64) {
        // The leader's snapshot may have reset the count meanwhile.
        let subtract = |count: u64| count.saturating_sub(bytes);
        let count = &self.shared.bytes_since_snapshot;
        count.update(Ordering::Relaxed, Ordering::Relaxed, subtract);
    }

    /// Bytes of entries appended since the start.
    pub fn bytes_appended(&self) -> u64 {
        self.shared.bytes_appended.load(Ordering::Relaxed)
    }

    /// Saves the commit position. It only makes the next start faster, so this need not happen for each entry.
    pub fn save_progress(&self) -> Result<(), StoreError> {
        self.shared.save_progress()
    }

    /// Runs `work`, which blocks on the disk, on a thread for blocking work.
    async fn run_blocking<T, F>(&self, what: &'static str, work: F) -> io::Result<T>
    where
        T: Send + 'static,
        F: FnOnce(&RaftLog) -> Result<T, StoreError> + Send + 'static,
    {
        let shared = self.shared.clone();
        let done = tidings_platform::spawn_blocking(move || work(&shared.store)).await;
        match done {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(self.raise_fault(what, error)),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Raises a fault with the cause, before the engine stops because of the returned error.
    fn raise_fault(
        &self,
        what: &'static str,
        error: impl Error + Send + Sync + 'static,
    ) -> io::Error {
        self.shared
            .fault
            .raise(format!("{what}: {}", error_chain(&error)));
        io::Error::other(error)
    }

    /// Waits until all appended entries are on disk.
    pub async fn wait_flushed(&self) {
        loop {
            let flushed = self.shared.flushed.notified();
            tokio::pin!(flushed);
            flushed.as_mut().enable();
            if self.shared.unflushed.load(Ordering::Acquire) == 0 {
                return;
            }
            flushed.await;
        }
    }

    /// Reads the entries in `start..end` that the log contains. Returns at least one entry if there are
    /// any, and about [`READ_BYTES_MAX`] if they are read from disk.
    pub async fn read(&self, mut start: u64, mut end: u64) -> io::Result<Vec<LogEntry>> {
        {
            let cache = self.shared.cache.lock();
            let Some(first) = cache.first else {
                return Ok(Vec::new());
            };
            start = start.max(first);
            end = end.min(cache.last.map_or(0, |last| last.index + 1));
            if start >= end {
                return Ok(Vec::new());
            }
            if let Some(recent) = cache.recent(start, end) {
                return Ok(recent);
            }
        }
        let records = self
            .run_blocking("cannot read the log", move |store| {
                read_available(store, start, end)
            })
            .await?;
        let entries: Result<Vec<_>, _> = records.into_iter().map(record::decode_entry).collect();
        entries.map_err(|error| self.raise_fault("cannot read the log", error))
    }
}

/// Reads the records of `start..end` that still exist. The log may be purged or truncated concurrently,
/// which is not an error.
fn read_available(
    store: &RaftLog,
    mut start: u64,
    mut end: u64,
) -> Result<Vec<LogRecord>, StoreError> {
    while start < end {
        match store.read_limited(start..end, READ_BYTES_MAX) {
            // Retry only if the range shrinks. Otherwise the error is real.
            Err(StoreError::NotInLog {
                first, end: behind, ..
            }) if start < first || behind < end => {
                start = start.max(first);
                end = end.min(behind);
            }
            read => return read,
        }
    }
    Ok(Vec::new())
}

impl Shared {
    /// Saves the commit position, limited to what is on disk.
    fn save_progress(&self) -> Result<(), StoreError> {
        let mut progress = self.progress.lock();
        let (Some(committed), Some(flushed)) = (progress.committed, progress.flushed) else {
            return Ok(());
        };
        // All entries before a committed one are committed.
        let both = match committed.index <= flushed.index {
            true => committed,
            false => flushed,
        };
        if progress.saved == Some(both) {
            return Ok(());
        }
        // Not synced: the saved position only makes the next start faster.
        self.store.save_committed(&codec::to_store_log_id(&both))?;
        progress.saved = Some(both);
        Ok(())
    }
}

// === impl LogCache ===

impl LogCache {
    /// Returns the entries `start..end` if all of them are in memory.
    fn recent(&self, start: u64, end: u64) -> Option<Vec<LogEntry>> {
        let first = self.recent.front()?.log_id.index;
        if start < first {
            return None;
        }
        let range = (start - first) as usize..(end - first) as usize;
        Some(self.recent.range(range).cloned().collect())
    }

    fn push(&mut self, entry: LogEntry) {
        self.first.get_or_insert(entry.log_id.index);
        self.last = Some(entry.log_id);
        self.recent_bytes += record::memory_bytes(&entry);
        self.recent.push_back(entry);
    }

    /// Evicts the oldest entries until the cache fits its limit.
    fn trim(&mut self) {
        while self.recent_bytes > CACHE_BYTES_MAX {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.recent.pop_front() {
            self.recent_bytes -= record::memory_bytes(&entry);
        }
    }

    fn truncate(&mut self, last: Option<EntryId>) {
        let end = last.map_or(0, |last| last.index + 1);
        if self.last.is_some_and(|last| last.index < end) {
            // There is nothing to truncate.
            return;
        }
        while self
            .recent
            .back()
            .is_some_and(|entry| entry.log_id.index >= end)
        {
            if let Some(entry) = self.recent.pop_back() {
                self.recent_bytes -= record::memory_bytes(&entry);
            }
        }
        self.last = last.or(self.purged);
        self.first = self.first.filter(|&first| first < end);
    }

    fn evict_up_to(&mut self, index: u64) {
        let is_evicted = |entry: &LogEntry| entry.log_id.index <= index;
        while self.recent.front().is_some_and(is_evicted) {
            self.pop_front();
        }
    }

    fn purge(&mut self, upto: EntryId) {
        self.evict_up_to(upto.index);
        self.purged = Some(upto);
        if self.last.is_none_or(|last| last.index <= upto.index) {
            self.last = Some(upto);
            self.first = None;
        }
        self.first = self.first.map(|first| first.max(upto.index + 1));
    }
}

/// Truncates the entries to what fits into one message to a Raft follower, but keeps at least one.
fn truncate_to_message(mut entries: Vec<LogEntry>) -> Vec<LogEntry> {
    let mut bytes = 0;
    let fit = entries.iter().take_while(|entry| {
        let before = bytes;
        bytes += record::memory_bytes(entry);
        before == 0 || bytes <= MESSAGE_BYTES_MAX
    });
    let count = fit.count();
    entries.truncate(count);
    entries
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&before) => before + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&last) => last + 1,
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

// === impl RaftLogReader ===

impl RaftLogReader<TypeConfig> for Log {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let (mut start, end) = bounds(&range);
        let mut entries = Vec::new();
        loop {
            let more = self.read(start, end).await?;
            let Some(last) = more.last() else {
                return Ok(entries);
            };
            start = last.log_id.index + 1;
            entries.extend(more);
        }
    }

    /// Reads in steps, because a restart applies the whole log since the snapshot in one stream.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<LogEntry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        let state = (self.clone(), start, Vec::new().into_iter());
        stream::try_unfold(state, move |(log, mut start, mut ready)| async move {
            let mut next = ready.next();
            if next.is_none() {
                let more = log.read(start, end).await?;
                start = more.last().map_or(start, |last| last.log_id.index + 1);
                ready = more.into_iter();
                next = ready.next();
            }
            Ok(next.map(|entry| (entry, (log, start, ready))))
        })
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let entries = self.read(start, end).await?;
        // The caller assumes that the first returned entry is `start`.
        match entries.first() {
            Some(first) if first.log_id.index == start => Ok(truncate_to_message(entries)),
            _ => Ok(Vec::new()),
        }
    }

    async fn read_vote(&mut self) -> Result<Option<Ballot>, io::Error> {
        Ok(self.shared.cache.lock().ballot)
    }
}

// === impl RaftLogStorage ===

impl RaftLogStorage<TypeConfig> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let cache = self.shared.cache.lock();
        Ok(LogState {
            last_purged_log_id: cache.purged,
            last_log_id: cache.last,
        })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, ballot: &Ballot) -> Result<(), io::Error> {
        // The engine relies on writes completing in the order of its calls.
        self.wait_flushed().await;
        let bytes = codec::encode_ballot(ballot);
        self.run_blocking("cannot save the vote", move |store| store.save_vote(&bytes))
            .await?;
        self.shared.cache.lock().ballot = Some(*ballot);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<EntryId>) -> Result<(), io::Error> {
        if committed.is_none() {
            return Ok(());
        }
        // The file is written later: see `Log::save_progress`.
        self.shared.progress.lock().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<EntryId>, io::Error> {
        Ok(self.shared.progress.lock().saved)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut records = Vec::new();
        let mut last = None;
        let mut permits = Vec::new();
        let mut bytes = 0;
        {
            let mut cache = self.shared.cache.lock();
            for entry in entries {
                records.push(record::encode_entry(&entry).map_err(io::Error::other)?);
                bytes += record::memory_bytes(&entry);
                if let Payload::Normal(proposal) = &entry.payload {
                    permits.extend(proposal.take_permit());
                }
                last = Some(entry.log_id);
                cache.push(entry);
            }
            cache.trim();
        }
        self.shared
            .bytes_appended
            .fetch_add(bytes as u64, Ordering::Relaxed);
        self.shared.unflushed.fetch_add(1, Ordering::AcqRel);

        let shared = self.shared.clone();
        let done = Box::new(move |result: io::Result<()>| {
            match &result {
                Ok(()) => {
                    let mut progress = shared.progress.lock();
                    progress.flushed = last.or(progress.flushed);
                }
                Err(error) => shared
                    .fault
                    .raise(format!("cannot write the log: {}", error_chain(error))),
            }
            callback.io_completed(result);
            drop(permits);
            if shared.unflushed.fetch_sub(1, Ordering::AcqRel) == 1 {
                shared.flushed.notify_waiters();
            }
        });
        self.shared.store.append(records, done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<EntryId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |last| last.index + 1);
        self.run_blocking("cannot truncate the log", move |store| {
            store.truncate_from(from)
        })
        .await?;
        let mut cache = self.shared.cache.lock();
        cache.truncate(last);
        // `truncate_from` has flushed the remaining entries.
        self.shared.progress.lock().flushed = cache.last;
        Ok(())
    }

    async fn purge(&mut self, upto: EntryId) -> Result<(), io::Error> {
        let id = codec::to_store_log_id(&upto);
        self.run_blocking("cannot purge the log", move |store| store.purge_to(id))
            .await?;
        self.shared.cache.lock().purge(upto);
        let mut progress = self.shared.progress.lock();
        if progress.flushed < Some(upto) {
            progress.flushed = Some(upto);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidings_encoding::Timestamp;
    use tidings_store::RaftLogConfig;
    use tidings_timeline::Batch;

    use super::*;
    use crate::engine::type_config::{LeaderId, Proposal};

    fn id(index: u64) -> EntryId {
        let leader_id = LeaderId {
            term: 1,
            node_id: 7,
        };
        EntryId { leader_id, index }
    }

    /// A small entry.
    fn entry(index: u64) -> LogEntry {
        let batch = Batch {
            time: Timestamp::from_unix_micros(0),
            groups: vec![Bytes::from_static(b"x")],
        };
        LogEntry {
            log_id: id(index),
            payload: Payload::Normal(Proposal::stored(batch)),
        }
    }

    fn open(dir: &std::path::Path) -> Log {
        let (store, state) = RaftLog::open(dir, RaftLogConfig::default()).unwrap();
        Log::new(store, state, Fault::new()).unwrap()
    }

    async fn append(log: &mut Log, indexes: std::ops::Range<u64>) {
        log.append(indexes.map(entry), IOFlushed::noop())
            .await
            .unwrap();
    }

    #[test]
    fn message_has_entries_up_to_size_limit_or_one() {
        let sized = |bytes: usize| LogEntry {
            log_id: id(1),
            payload: Payload::Normal(Proposal::stored(Batch {
                time: Timestamp::from_unix_micros(0),
                groups: vec![vec![0; bytes].into()],
            })),
        };
        let half = MESSAGE_BYTES_MAX / 2 - 1000;
        let count = |sizes: &[usize]| {
            let entries = sizes.iter().map(|&bytes| sized(bytes)).collect();
            truncate_to_message(entries).len()
        };
        assert_eq!(count(&[1, 1, 1]), 3);
        assert_eq!(count(&[half, half, half]), 2);
        assert_eq!(count(&[2 * MESSAGE_BYTES_MAX, 1]), 1);
        assert_eq!(count(&[]), 0);
    }

    #[tokio::test]
    async fn first_entry_is_durable_only_after_its_flush() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        // As between the start of an append and its end.
        log.shared.cache.lock().push(entry(0));
        assert!(!log.is_new() && !log.is_durable());
        log.shared.cache.lock().truncate(None);
        append(&mut log, 0..1).await;
        log.wait_flushed().await;
        assert!(log.is_durable());
    }

    #[tokio::test]
    async fn saved_committed_entry_is_always_on_disk() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 0..3).await;
        log.wait_flushed().await;
        // A majority has committed entries that are not on this disk yet.
        log.save_committed(Some(id(5))).await.unwrap();
        log.save_progress().unwrap();
        assert_eq!(log.read_committed().await.unwrap(), Some(id(2)));
        let stored = log.store().committed().map(|id| id.index);
        assert_eq!(stored, Some(2));
        append(&mut log, 3..7).await;
        log.wait_flushed().await;
        log.save_progress().unwrap();
        assert_eq!(log.read_committed().await.unwrap(), Some(id(5)));
        assert_eq!(log.store().committed().map(|id| id.index), Some(5));
    }

    #[tokio::test]
    async fn read_during_purge_returns_remaining_entries() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 0..10).await;
        log.wait_flushed().await;
        // The store has changed, but the cache does not know it yet.
        log.store()
            .purge_to(codec::to_store_log_id(&id(3)))
            .unwrap();
        log.store().truncate_from(8).unwrap();
        log.shared.cache.lock().recent.clear();
        let found = log.read(0, 10).await.unwrap();
        let indexes: Vec<u64> = found.iter().map(|entry| entry.log_id.index).collect();
        assert_eq!(indexes, [4, 5, 6, 7]);
        assert!(log.read(0, 4).await.unwrap().is_empty());
        assert_eq!(log.shared.fault.reason(), None);
        let late = log.limited_get_log_entries(2, 10).await.unwrap();
        assert!(late.is_empty(), "the requested first entry is gone");
        assert_eq!(log.limited_get_log_entries(4, 6).await.unwrap().len(), 2);
    }
}
