//! Runs openraft's test suite for storage implementations on real files.

use std::{fmt::Debug, io, ops::RangeBounds, path::Path};

use futures_util::Stream;
use openraft::{
    LogState, OptionalSend, RaftLogReader, StorageError,
    storage::{IOFlushed, RaftLogStorage},
    testing::log::{StoreBuilder, Suite},
};
use tempfile::TempDir;
use tidings_encoding::Timestamp;
use tidings_store::LogId;
use tokio::runtime::Handle;

use crate::{
    config::{ReplicaConfig, VerifyHistory},
    engine::type_config::{Ballot, EntryId, LogEntry, TypeConfig},
    fault::Fault,
    replica::start::OpenFiles,
    storage::{log::Log, machine::Machine},
};

struct OnDisk;

/// Configuration of server 0 with this data directory.
pub(crate) fn test_config(data_dir: &Path) -> ReplicaConfig {
    ReplicaConfig {
        verify: VerifyHistory::All,
        ..ReplicaConfig::new(data_dir.to_path_buf(), 0, || Timestamp::from_unix_micros(0))
    }
}

/// Keeps the temporary directory while a test uses the store.
struct Guard {
    _dir: TempDir,
    _data_dir: tidings_store::DataDir,
}

/// A log that also accepts entries that begin after a gap.
///
/// The engine starts a log at entry 0, or after the entries of a snapshot, which it purges first. The store
/// enforces that. Some cases of the suite start later without purging, so this wrapper purges for them.
struct LogStartingLate(Log);

impl RaftLogReader<TypeConfig> for LogStartingLate {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        self.0.try_get_log_entries(range).await
    }

    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<LogEntry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.0.entries_stream(range).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        self.0.limited_get_log_entries(start, end).await
    }

    async fn read_vote(&mut self) -> Result<Option<Ballot>, io::Error> {
        self.0.read_vote().await
    }
}

impl RaftLogStorage<TypeConfig> for LogStartingLate {
    type LogReader = LogStartingLate;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        self.0.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogStartingLate {
        LogStartingLate(self.0.clone())
    }

    async fn save_vote(&mut self, ballot: &Ballot) -> Result<(), io::Error> {
        self.0.save_vote(ballot).await
    }

    async fn save_committed(&mut self, committed: Option<EntryId>) -> Result<(), io::Error> {
        self.0.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Result<Option<EntryId>, io::Error> {
        self.0.read_committed().await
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
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        let first = entries.first().map_or(0, |entry| entry.log_id.index);
        if first > 1 && self.0.last().is_none() {
            let before = LogId {
                index: first - 1,
                term: 0,
                leader: vec![0; 8],
            };
            self.0.store().purge_to(before).map_err(io::Error::other)?;
        }
        self.0.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<EntryId>) -> Result<(), io::Error> {
        self.0.truncate_after(last).await
    }

    async fn purge(&mut self, upto: EntryId) -> Result<(), io::Error> {
        self.0.purge(upto).await
    }
}

impl StoreBuilder<TypeConfig, LogStartingLate, Machine, Guard> for OnDisk {
    async fn build(&self) -> Result<(Guard, LogStartingLate, Machine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let config = test_config(dir.path());
        let fault = Fault::new();
        let files = OpenFiles::open(&config, 0, &fault).unwrap();
        let log = files.log.clone();
        let (data_dir, machine) = files
            .into_machine(&config, Handle::current(), &fault)
            .unwrap();
        let guard = Guard {
            _dir: dir,
            _data_dir: data_dir,
        };
        Ok((guard, LogStartingLate(log), machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "not quick"]
async fn storage_passes_openraft_test_suite() {
    Suite::test_all(OnDisk).await.unwrap();
}
