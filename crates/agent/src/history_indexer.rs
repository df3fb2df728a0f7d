//! Runs the indexer of a server's history, and reports its state.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidings_api::{ApiShared, Metric, StatusSource};
use tidings_api_types::status::AgentStatus;
use tidings_api_types::status_sections::HistoryIndexSection;
use tidings_history::{IndexConfig, Indexer, Indexes};
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::roles::Server;

/// A question reads so much history without an index in a fraction of a second.
const UNINDEXED_BYTES_MAX: u64 = 16 << 20;
/// The longest wait for the index, and how often it is checked meanwhile.
const WAIT_MAX: Duration = Duration::from_secs(300);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the indexer, and lets the API use and report its indexes.
pub(crate) fn start_indexer(
    server: &Server,
    config: &Config,
    data_dir: &Path,
    shared: ApiShared,
) -> io::Result<(Indexer, ApiShared)> {
    let replica = &server.replica;
    let index = IndexConfig {
        memory_bytes: config.store.index_memory_bytes,
        ..IndexConfig::new(data_dir)
    };
    let rules = shared.current_rules(&replica.clone().into());
    let indexer = Indexer::start(replica.broker().history(), index, rules)?;
    replica.archive_search_indexes(indexer.indexes());
    let indexes = indexer.indexes();
    (server.index_erasure).set(move |_, _| indexes.remove_erased().map_err(|it| it.to_string()));
    let shared = shared
        .with_indexes(indexer.indexes())
        .with_status_source(Arc::new(IndexReport(indexer.indexes())));
    Ok((indexer, shared))
}

/// Waits until nearly all of the history has an index, the indexer fails, or [`WAIT_MAX`] is over.
pub(crate) async fn wait_for_index(indexes: &Indexes) {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let status = indexes.status();
        let is_indexed = status.unindexed_bytes < UNINDEXED_BYTES_MAX;
        if is_indexed || status.failure.is_some() || Instant::now() >= deadline {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

struct IndexReport(Arc<Indexes>);

impl StatusSource for IndexReport {
    fn add_section(&self, status: &mut AgentStatus) {
        let indexes = self.0.status();
        status.set_section(&HistoryIndexSection {
            bytes: indexes.file_bytes,
            memory_bytes: indexes.memory_bytes,
            unindexed_bytes: indexes.unindexed_bytes,
            lag_seconds: indexes.lag.as_secs(),
            without_words_bytes: indexes.without_words_bytes,
            damaged_files: indexes.damaged_files,
            failure: indexes.failure,
        });
    }

    fn metrics(&self) -> Vec<Metric> {
        let status = self.0.status();
        vec![
            Metric::new(
                "tidings_history_index_bytes",
                "Size of the history's indexes on disk.",
                status.file_bytes,
            ),
            Metric::new(
                "tidings_history_index_memory_bytes",
                "Memory of the history's indexes.",
                status.memory_bytes,
            ),
            Metric::new(
                "tidings_history_unindexed_bytes",
                "Size of the history that has no index yet, which questions have to read.",
                status.unindexed_bytes,
            ),
            Metric::new(
                "tidings_history_index_lag_seconds",
                "How long the oldest events without an index have waited for one.",
                status.lag.as_secs(),
            ),
            Metric::new(
                "tidings_history_index_failing",
                "1 if the last attempt to build an index failed.",
                u64::from(status.failure.is_some()),
            ),
            Metric::new(
                "tidings_history_index_damaged_total",
                "Index files that were damaged, and are built again.",
                status.damaged_files,
            ),
        ]
    }
}
