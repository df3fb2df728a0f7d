//! Runs the indexer of a server's history, and reports its state.

use std::io;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};
use tidings_api::{ApiShared, Metric, StatusSource};
use tidings_history::{IndexConfig, Indexer, Indexes};
use tidings_raft::Replica;

use crate::config::Config;

/// Starts the indexer, and lets the API use and report its indexes.
pub(crate) fn start_indexer(
    replica: &Replica,
    config: &Config,
    data_dir: &Path,
    shared: ApiShared,
) -> io::Result<(Indexer, ApiShared)> {
    let index = IndexConfig {
        memory_bytes: config.store.index_memory_bytes,
        ..IndexConfig::new(data_dir)
    };
    let rules = shared.current_rules(&replica.clone().into());
    let indexer = Indexer::start(replica.broker().history(), index, rules)?;
    replica.archive_search_indexes(indexer.indexes());
    let shared = shared
        .with_indexes(indexer.indexes())
        .with_status_source(Arc::new(IndexReport(indexer.indexes())));
    Ok((indexer, shared))
}

struct IndexReport(Arc<Indexes>);

impl StatusSource for IndexReport {
    fn name(&self) -> &'static str {
        "HistoryIndex"
    }

    fn status_section(&self) -> Value {
        let status = self.0.status();
        json!({
            "Bytes": status.file_bytes,
            "MemoryBytes": status.memory_bytes,
            "UnindexedBytes": status.unindexed_bytes,
            "WithoutWordsBytes": status.without_words_bytes,
            "DamagedFiles": status.damaged_files,
            "Failure": status.failure,
        })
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
