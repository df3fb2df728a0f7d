use std::sync::Arc;

use tidings_timeline::Turns;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};

/// Concurrent reads of history pages and rates; further requests wait. Each keeps a core or a disk busy
/// for some milliseconds, which publishers and subscribers need too.
const HISTORY_READS_MAX: usize = 2;
/// Concurrent lists of the state and sorts of it for a stream's snapshot; further ones wait. Most take microseconds, but
/// each can keep a core busy.
const STATE_READS_MAX: usize = 4;
/// Concurrent digests of the history. Each keeps a disk busy.
pub(crate) const DIGESTS_MAX: usize = 2;
/// Concurrent snapshot downloads. Each retains files that retention wants to remove.
pub(crate) const SNAPSHOT_SAVES_MAX: usize = 2;
/// Concurrent snapshot restores. Each has a whole state in memory.
const SNAPSHOT_RESTORES_MAX: usize = 1;

/// Limits on how many expensive requests run at the same time.
#[derive(Debug)]
pub(crate) struct Permits {
    pub(crate) history_reads: BlockingWork,
    pub(crate) state_reads: BlockingWork,
    /// Streams that filter snapshots or send old frames.
    pub(crate) stream_turns: Turns,
    pub(crate) digests: Arc<Semaphore>,
    pub(crate) snapshot_saves: Arc<Semaphore>,
    pub(crate) snapshot_restores: Arc<Semaphore>,
}

/// Runs a limited number of jobs on threads that may block.
#[derive(Debug)]
pub(crate) struct BlockingWork(Arc<Semaphore>);

impl BlockingWork {
    fn new(jobs_max: usize) -> BlockingWork {
        BlockingWork(Arc::new(Semaphore::new(jobs_max)))
    }

    /// Waits until fewer jobs run than the limit, and runs this one.
    ///
    /// # Errors
    /// The job has panicked, or the runtime is stopping.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        // The job holds the permit, because it continues when its client disconnects.
        spawn_blocking(move || {
            let _permit = permit;
            job()
        })
        .await
    }
}

impl Permits {
    pub(crate) fn new() -> Permits {
        Permits {
            history_reads: BlockingWork::new(HISTORY_READS_MAX),
            state_reads: BlockingWork::new(STATE_READS_MAX),
            stream_turns: Turns::default(),
            digests: Arc::new(Semaphore::new(DIGESTS_MAX)),
            snapshot_saves: Arc::new(Semaphore::new(SNAPSHOT_SAVES_MAX)),
            snapshot_restores: Arc::new(Semaphore::new(SNAPSHOT_RESTORES_MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn job_of_a_disconnected_client_counts_until_it_ends() {
        let work = BlockingWork::new(1);
        let (finish, finished) = std::sync::mpsc::channel::<()>();
        assert!(work.run(move || finished.recv()).now_or_never().is_none());
        assert_eq!(work.0.available_permits(), 0);
        drop(finish);
        assert_eq!(work.run(|| 7).await.unwrap(), 7);
    }
}
