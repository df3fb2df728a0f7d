use std::{collections::VecDeque, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use tidings_timeline::{CommandGroup, Outcome};
use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit, oneshot},
    task,
    time::{self, Instant},
};

use crate::{config::QueueLimits, error::ProposeError};

/// How often [`Queue::gather`] lets other tasks run. If there are none, it takes less time than a sync of the disk.
const GATHER_TURNS_MAX: usize = 24;

/// Time after which [`Queue::gather`] ends because other tasks take long turns, such as those that read the history.
const GATHER_TIME_MAX: Duration = Duration::from_millis(2);

/// Size of the queued groups from which they are worth a log entry of their own: preparing more takes longer than a sync
/// of the disk, and can happen at the same time.
const ENTRY_BYTES_GOOD: usize = 128 << 10;

/// Resolves to the outcomes of a submitted group, one for each command.
pub type Submitted = Pin<Box<dyn Future<Output = Result<Vec<Outcome>, ProposeError>> + Send>>;

/// A group that waits to become part of a log entry.
pub(crate) struct QueuedGroup {
    /// Encoded commands.
    pub bytes: Bytes,
    /// Number of commands.
    pub commands: usize,
    /// Whether the group is accepted although the disk has less than the reserved free space: it frees
    /// space, or it is small and the server cannot work without it.
    pub may_use_reserve: bool,
    /// Receives the outcomes.
    pub answer: oneshot::Sender<Result<Vec<Outcome>, ProposeError>>,
}

/// FIFO queue of groups to propose, limited by number and size.
pub(crate) struct Queue {
    limits: QueueLimits,
    state: Mutex<QueueState>,
    /// One permit for each free slot. Forgotten when a group is added, returned when it is removed.
    free_slots: Semaphore,
    /// Notified when the queue [has enough](QueueState::has_enough) groups, or is closed.
    wakeup: Notify,
}

#[derive(Default)]
struct QueueState {
    groups: VecDeque<QueuedGroup>,
    bytes: usize,
    /// How many groups the reader waits for.
    awaited: usize,
    closed: Option<Arc<str>>,
}

impl QueueState {
    /// Whether there are as many groups as the reader waits for, or so large ones that it need not wait.
    fn has_enough(&self) -> bool {
        self.groups.len() >= self.awaited || self.bytes >= ENTRY_BYTES_GOOD
    }
}

/// Number and size of the queued groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueDepth {
    pub groups: usize,
    pub bytes: usize,
}

impl Queue {
    pub fn new(limits: QueueLimits) -> Queue {
        Queue {
            free_slots: Semaphore::new(limits.groups_max),
            limits,
            state: Mutex::default(),
            wakeup: Notify::new(),
        }
    }

    /// Appends `group`. Waits at most `wait_max` for a free slot.
    pub async fn push(&self, group: QueuedGroup) -> Result<(), ProposeError> {
        let bytes = group.bytes.len();
        self.check_accepts(bytes)?;
        // Do not wait for memory: the waiting groups would occupy it, too.
        if self.state.lock().bytes + bytes > self.limits.bytes_max {
            return Err(self.overloaded());
        }
        let slot = match self.free_slots.try_acquire() {
            Ok(slot) => slot,
            Err(_) => self.wait_for_slot().await?,
        };
        let mut state = self.state.lock();
        if let Some(reason) = &state.closed {
            return Err(ProposeError::Stopped {
                reason: reason.clone(),
            });
        }
        if state.bytes + bytes > self.limits.bytes_max {
            return Err(self.overloaded());
        }
        slot.forget();
        let had_enough = state.has_enough();
        state.bytes += bytes;
        state.groups.push_back(group);
        let is_awaited = !had_enough && state.has_enough();
        drop(state);
        if is_awaited {
            self.wakeup.notify_one();
        }
        Ok(())
    }

    /// Proposes commands that this server needs for its own work, also while the disk is nearly full. Returns their
    /// outcomes.
    pub async fn propose(&self, group: CommandGroup) -> Result<Vec<Outcome>, ProposeError> {
        let (answer, answered) = oneshot::channel();
        self.push(QueuedGroup {
            commands: group.len(),
            may_use_reserve: true,
            bytes: group.into_bytes(),
            answer,
        })
        .await?;
        let stopped = |_| ProposeError::Unknown { leader: None };
        answered.await.map_err(stopped)?
    }

    /// Rejects a group that is too large, and every group once the queue is closed.
    pub fn check_accepts(&self, bytes: usize) -> Result<(), ProposeError> {
        if bytes > self.limits.group_bytes_max {
            return Err(ProposeError::TooLarge {
                bytes,
                bytes_max: self.limits.group_bytes_max,
            });
        }
        match &self.state.lock().closed {
            Some(reason) => Err(ProposeError::Stopped {
                reason: reason.clone(),
            }),
            None => Ok(()),
        }
    }

    async fn wait_for_slot(&self) -> Result<SemaphorePermit<'_>, ProposeError> {
        match time::timeout(self.limits.wait_max, self.free_slots.acquire()).await {
            Ok(Ok(slot)) => Ok(slot),
            // Closed. The reason is set before the semaphore closes.
            Ok(Err(_)) => Err(ProposeError::Stopped {
                reason: self.closed_reason(),
            }),
            Err(_) => Err(self.overloaded()),
        }
    }

    fn closed_reason(&self) -> Arc<str> {
        self.state
            .lock()
            .closed
            .clone()
            .unwrap_or_else(|| "shutting down".into())
    }

    fn overloaded(&self) -> ProposeError {
        ProposeError::Overloaded {
            retry_after: self.limits.retry_after,
        }
    }

    /// Waits until the queue contains this many groups, at least one, or large ones. Returns `false` once it is closed and
    /// has fewer. Only one task may wait.
    pub async fn wait_for_groups(&self, count: usize) -> bool {
        loop {
            let woken = self.wakeup.notified();
            {
                let mut state = self.state.lock();
                state.awaited = count;
                if state.has_enough() {
                    return true;
                }
                if state.closed.is_some() {
                    return false;
                }
            }
            woken.await;
        }
    }

    /// Lets the tasks that are ready add their groups first, so that one sync of the disk covers all of them. The
    /// publishers of the previous entry, which had `expected` groups, may have just got its outcomes.
    pub async fn gather(&self, expected: usize) {
        let begun = Instant::now();
        let mut before = 0;
        for _ in 0..GATHER_TURNS_MAX {
            if begun.elapsed() > GATHER_TIME_MAX {
                return;
            }
            {
                let mut state = self.state.lock();
                let queued = state.groups.len();
                if state.bytes >= ENTRY_BYTES_GOOD || (queued >= expected && queued == before) {
                    return;
                }
                before = queued;
                state.awaited = usize::MAX;
            }
            tokio::select! {
                // The groups are large enough.
                () = self.wakeup.notified() => {}
                // The runtime runs all other tasks that are ready, and polls the sockets.
                () = task::yield_now() => {}
            }
        }
    }

    /// Removes as many groups as fit into one entry, but at least one if there is any.
    pub fn take_batch(&self) -> Vec<QueuedGroup> {
        let mut state = self.state.lock();
        let mut bytes = 0;
        let mut count = 0;
        for group in state.groups.iter().take(self.limits.batch_groups_max) {
            if count > 0 && bytes + group.bytes.len() > self.limits.batch_bytes_max {
                break;
            }
            bytes += group.bytes.len();
            count += 1;
        }
        state.bytes -= bytes;
        let taken: Vec<QueuedGroup> = state.groups.drain(..count).collect();
        drop(state);
        self.free_slots.add_permits(count);
        taken
    }

    /// Closes the queue for new groups. [`Queue::take_batch`] still returns the queued ones.
    pub fn close(&self, reason: Arc<str>) {
        self.state.lock().closed.get_or_insert(reason);
        self.free_slots.close();
        self.wakeup.notify_one();
    }

    /// Removes all queued groups and answers their callers with `error`.
    pub fn reject_all(&self, error: &ProposeError) {
        let rejected = {
            let mut state = self.state.lock();
            state.bytes = 0;
            std::mem::take(&mut state.groups)
        };
        self.free_slots.add_permits(rejected.len());
        for group in rejected {
            // The receiver may have been dropped.
            let _ = group.answer.send(Err(error.clone()));
        }
    }

    pub fn depth(&self) -> QueueDepth {
        let state = self.state.lock();
        QueueDepth {
            groups: state.groups.len(),
            bytes: state.bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn limits() -> QueueLimits {
        QueueLimits {
            groups_max: 3,
            bytes_max: 100,
            group_bytes_max: 60,
            wait_max: Duration::from_millis(20),
            batch_bytes_max: 50,
            batch_groups_max: 10,
            ..QueueLimits::default()
        }
    }

    fn group(bytes: usize) -> QueuedGroup {
        let (answer, _) = oneshot::channel();
        QueuedGroup {
            bytes: vec![0; bytes].into(),
            commands: 1,
            may_use_reserve: false,
            answer,
        }
    }

    fn sizes(taken: &[QueuedGroup]) -> Vec<usize> {
        taken.iter().map(|group| group.bytes.len()).collect()
    }

    #[tokio::test]
    async fn batches_keep_order_and_size_limit() {
        let queue = Queue::new(limits());
        for bytes in [20, 20, 20] {
            queue.push(group(bytes)).await.unwrap();
        }
        assert_eq!(sizes(&queue.take_batch()), [20, 20]);
        queue.push(group(60)).await.unwrap();
        assert_eq!(sizes(&queue.take_batch()), [20]);
        assert_eq!(
            sizes(&queue.take_batch()),
            [60],
            "a group above the batch limit"
        );
        assert!(queue.take_batch().is_empty());
        assert_eq!(queue.depth(), QueueDepth::default());
    }

    #[tokio::test]
    async fn full_queue_rejects_groups_and_recovers() {
        let queue = Queue::new(limits());
        assert!(matches!(
            queue.push(group(61)).await,
            Err(ProposeError::TooLarge {
                bytes: 61,
                bytes_max: 60
            })
        ));
        queue.push(group(60)).await.unwrap();
        let full = queue.push(group(41)).await;
        assert!(
            matches!(full, Err(ProposeError::Overloaded { .. })),
            "bytes"
        );
        queue.push(group(1)).await.unwrap();
        queue.push(group(1)).await.unwrap();
        let full = queue.push(group(1)).await;
        assert!(
            matches!(full, Err(ProposeError::Overloaded { .. })),
            "groups"
        );
        assert_eq!(queue.take_batch().len(), 1);
        queue.push(group(1)).await.unwrap();
    }

    #[tokio::test]
    async fn waiting_push_gets_a_freed_slot() {
        let queue = Arc::new(Queue::new(QueueLimits {
            wait_max: Duration::from_secs(60),
            ..limits()
        }));
        for _ in 0..3 {
            queue.push(group(1)).await.unwrap();
        }
        let late = tokio::spawn({
            let queue = queue.clone();
            async move { queue.push(group(2)).await }
        });
        while queue.take_batch().is_empty() {
            tokio::task::yield_now().await;
        }
        late.await.unwrap().unwrap();
        assert_eq!(sizes(&queue.take_batch()), [2]);
    }

    #[tokio::test]
    async fn closed_queue_still_returns_queued_groups() {
        let queue = Queue::new(limits());
        queue.push(group(1)).await.unwrap();
        queue.close("done".into());
        assert!(matches!(
            queue.push(group(1)).await,
            Err(ProposeError::Stopped { .. })
        ));
        assert!(queue.wait_for_groups(1).await);
        assert_eq!(queue.take_batch().len(), 1);
        assert!(!queue.wait_for_groups(1).await);
    }

    #[tokio::test]
    async fn reject_all_answers_every_caller() {
        let queue = Queue::new(limits());
        let (answer, answered) = oneshot::channel();
        queue
            .push(QueuedGroup {
                bytes: Bytes::from_static(b"x"),
                commands: 1,
                may_use_reserve: false,
                answer,
            })
            .await
            .unwrap();
        let error = ProposeError::NotLeader { leader: Some(2) };
        queue.reject_all(&error);
        assert_eq!(answered.await.unwrap().unwrap_err(), error);
        assert_eq!(queue.depth(), QueueDepth::default());
    }
}
