//! The limit on concurrent questions about the history.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{ApiError, ApiResult};

/// A question that may take longer than this counts as long. Short ones never wait for long ones.
const SHORT_TIME_MAX: Duration = Duration::from_secs(1);
/// Concurrent questions of each kind. Each needs up to about 20 MiB, and most need less than one.
const SHORT_QUESTIONS_MAX: usize = 4;
const LONG_QUESTIONS_MAX: usize = 6;
/// Concurrent questions that read the archive. They leave the other slots, so a slow archive delays only them.
pub(crate) const ARCHIVE_QUESTIONS_MAX: usize = 16;
/// How long a question waits for one of these slots, while it still has its first slot.
const ARCHIVE_WAIT_MAX: Duration = Duration::from_millis(250);
/// How long a question waits for others to end.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Limits how many questions run at the same time.
#[derive(Debug)]
pub(crate) struct QuestionSlots {
    short: Arc<Semaphore>,
    long: Arc<Semaphore>,
    archive: Arc<Semaphore>,
}

impl Default for QuestionSlots {
    fn default() -> QuestionSlots {
        QuestionSlots {
            short: Arc::new(Semaphore::new(SHORT_QUESTIONS_MAX)),
            long: Arc::new(Semaphore::new(LONG_QUESTIONS_MAX)),
            archive: Arc::new(Semaphore::new(ARCHIVE_QUESTIONS_MAX)),
        }
    }
}

impl QuestionSlots {
    /// Waits briefly for a slot for a question that reads the archive.
    pub(crate) async fn acquire_for_archive(&self) -> Option<OwnedSemaphorePermit> {
        let slot = Arc::clone(&self.archive).acquire_owned();
        tokio::time::timeout(ARCHIVE_WAIT_MAX, slot)
            .await
            .ok()?
            .ok()
    }

    /// Waits for a slot for a question that may take `time_max`.
    pub(crate) async fn acquire(&self, time_max: Duration) -> ApiResult<OwnedSemaphorePermit> {
        let slots = match time_max <= SHORT_TIME_MAX {
            true => &self.short,
            false => &self.long,
        };
        match tokio::time::timeout(WAIT_MAX, Arc::clone(slots).acquire_owned()).await {
            Ok(Ok(slot)) => Ok(slot),
            // The semaphores are never closed.
            Ok(Err(_)) | Err(_) => Err(ApiError::overloaded(
                "too many questions about the history are running: ask again later, or ask another server",
            )),
        }
    }
}
