//! Waits for fast, repeated answers without letting the thread sleep.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::LazyLock;
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::task::yield_now;

/// How long to poll before the thread may sleep. Putting a processor to sleep and waking it takes 20 to
/// 100 µs, which is longer than another program on the same machine needs to answer.
const BUSY_POLL_MAX: Duration = Duration::from_micros(200);

/// The program that answers needs a processor too.
static HAS_SPARE_PROCESSOR: LazyLock<bool> =
    LazyLock::new(|| std::thread::available_parallelism().is_ok_and(|count| count.get() > 1));

/// Waits repeatedly for the same peer, and polls only while its answers come fast enough.
///
/// Other tasks are not blocked: they run between two polls.
#[derive(Clone, Copy, Debug, Default)]
pub struct BusyPoll {
    /// Whether the last wait was shorter than [`BUSY_POLL_MAX`].
    was_short: bool,
}

impl BusyPoll {
    /// Waits for the future. If the last wait was short, polls at first instead of sleeping.
    pub async fn wait<F: Future>(&mut self, future: F) -> F::Output {
        let begun = Instant::now();
        let mut future = pin!(future);
        while self.was_short && *HAS_SPARE_PROCESSOR && begun.elapsed() < BUSY_POLL_MAX {
            let look = poll_fn(|context| Poll::Ready(future.as_mut().poll(context)));
            if let Poll::Ready(output) = look.await {
                return output;
            }
            yield_now().await;
        }
        let output = future.await;
        self.was_short = begun.elapsed() < BUSY_POLL_MAX;
        output
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test]
    async fn busy_polls_only_after_a_short_wait() {
        let mut poll = BusyPoll::default();
        // On a busy machine, the thread can be preempted even during a wait that ends at once.
        for _ in 0..1_000 {
            assert_eq!(poll.wait(async { 1 }).await, 1);
            if poll.was_short {
                break;
            }
        }
        assert!(poll.was_short);

        let (sender, mut receiver) = mpsc::channel(1);
        let other = tokio::spawn(async move { sender.send(2).await });
        assert_eq!(poll.wait(receiver.recv()).await, Some(2));
        other.await.unwrap().unwrap();

        poll.wait(sleep(20 * BUSY_POLL_MAX)).await;
        assert!(!poll.was_short);
    }
}
