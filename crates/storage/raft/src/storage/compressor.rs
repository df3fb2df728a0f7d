use std::{ops::Range, sync::Arc, time::Duration};

use openraft::Raft;
use parking_lot::Mutex;
use tidings_encoding::Index;
use tidings_platform::Priority;
use tidings_store::{HistoryFiles, SegmentInfo, StoreError};
use tidings_timeline::HistoryReader as _;
use tokio::time;

use super::{
    compressions::{Compressions, Pace},
    machine::{Machine, MachineShared},
};
use crate::{engine::type_config::TypeConfig, error::error_chain, status::CompressionStatus};

/// How often to look for segments to compress.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after a failure. The segment stays plain and readable meanwhile.
const COMPRESSION_RETRY_DELAY: Duration = Duration::from_secs(30);
/// If more segments wait, and their number does not fall, the compressor uses the fast level.
const BACKLOG_SEGMENTS_MAX: usize = 2;

/// Compresses the older segments of this server's history.
///
/// It takes only segments that a snapshot covers. A start writes all later frames again as plain lines, and must not
/// need more disk space than they had.
pub(crate) struct Compressor {
    pub raft: Raft<TypeConfig, Machine>,
    pub machine: Arc<MachineShared>,
    pub compressions: Arc<Compressions>,
    pub state: Arc<CompressorState>,
}

/// What the compressor shares with the status.
#[derive(Debug)]
pub(crate) struct CompressorState {
    /// Size of the newest lines that stay plain; `None` if this server does not compress.
    plain_bytes: Option<u64>,
    failure: Mutex<Option<String>>,
}

impl CompressorState {
    pub fn new(plain_bytes: Option<u64>) -> CompressorState {
        CompressorState {
            plain_bytes,
            failure: Mutex::default(),
        }
    }

    pub fn status(&self, files: &HistoryFiles, segments: &[SegmentInfo]) -> CompressionStatus {
        let backlog = |bytes| files.older_plain_segments(bytes).len();
        let read = files.read_bytes();
        CompressionStatus {
            enabled: self.plain_bytes.is_some(),
            segments: segments.iter().filter(|it| it.compressed).count(),
            plain_bytes: segments.iter().map(|it| it.bytes).sum(),
            backlog_segments: self.plain_bytes.map_or(0, backlog),
            failure: self.failure.lock().clone(),
            read_plain_bytes: read.plain,
            read_compressed_bytes: read.compressed,
        }
    }

    /// Shows a failure in the status, and logs it unless it is already there.
    fn report(&self, error: &StoreError) {
        let error = error_chain(error);
        if self.failure.lock().replace(error.clone()).as_ref() != Some(&error) {
            tracing::warn!(%error, "cannot compress a segment of the history; it stays plain until a retry succeeds");
        }
    }
}

impl Compressor {
    /// Never returns.
    pub async fn run(self) {
        let Some(plain_bytes) = self.state.plain_bytes else {
            return std::future::pending().await;
        };
        loop {
            time::sleep(CHECK_INTERVAL).await;
            match self.compress_older_segments(plain_bytes).await {
                true => *self.state.failure.lock() = None,
                false => time::sleep(COMPRESSION_RETRY_DELAY).await,
            }
        }
    }

    /// Compresses the segments that are due, oldest first. Returns whether none has failed.
    async fn compress_older_segments(&self, plain_bytes: u64) -> bool {
        let (mut from, mut previous_backlog, mut succeeded) = (Index::ZERO, usize::MAX, true);
        loop {
            self.compressions.remove_unused().await;
            // An installed snapshot replaces the history.
            let files = self.machine.history.lock().reader();
            let mut due = files.older_plain_segments(plain_bytes);
            due.retain(|frames| frames.start >= from);
            let Some(frames) = due.first() else {
                return succeeded;
            };
            if frames.end.previous() > self.machine.snapshot_frame() {
                self.request_snapshot().await;
                return succeeded;
            }
            let pace = Pace {
                priority: self.priority(&files, &due),
                is_fast: due.len() > BACKLOG_SEGMENTS_MAX && due.len() >= previous_backlog,
            };
            (from, previous_backlog) = (frames.end, due.len());
            match self.compressions.replace(files, frames.start, pace).await {
                // Retention has removed the segment, or it is not synced yet.
                Ok(()) | Err(StoreError::NotSealed { .. }) => {}
                Err(error) => {
                    if std::mem::replace(&mut succeeded, false) {
                        self.state.report(&error);
                    }
                    // Other segments would fail in the same way.
                    if error.is_disk_full() {
                        return false;
                    }
                }
            }
        }
    }

    async fn request_snapshot(&self) {
        let machine = &self.machine;
        if machine.is_snapshot_cheap() && machine.has_room_for_snapshot() {
            // After an error the engine has stopped, which `Maintenance` reports.
            let _ = self.raft.trigger().snapshot().await;
        }
    }

    /// Idle time, unless the segments that wait take more space than the disk has left.
    fn priority(&self, files: &HistoryFiles, due: &[Range<Index>]) -> Priority {
        let mut segments = files.segments();
        segments.retain(|it| due.binary_search_by_key(&it.first, |due| due.start).is_ok());
        match segments.iter().map(|it| it.bytes).sum::<u64>() > self.machine.space.free() {
            true => Priority::Normal,
            false => Priority::Idle,
        }
    }
}
