//! The part of [`Replica`] that concerns the archive.

use std::sync::Arc;

use tidings_archive::{ArchiveStatus, ReaderStats};
use tidings_timeline::SearchIndexSource;

use super::Replica;

impl Replica {
    /// The state of the archive. `None` if neither this server nor the timeline has one.
    pub fn archive_status(&self) -> Option<ArchiveStatus> {
        self.inner.archive_progress.status(&self.inner.machine)
    }

    /// The counters of this server's reads from the archive.
    pub fn archive_reader_stats(&self) -> ReaderStats {
        self.inner.machine.tiers.archive.stats()
    }

    /// From now on, uploads include the search index of each segment. Only the first call has an effect.
    pub fn archive_search_indexes(&self, source: Arc<dyn SearchIndexSource>) {
        self.inner
            .machine
            .tiers
            .search_indexes
            .get_or_init(|| source);
    }
}
