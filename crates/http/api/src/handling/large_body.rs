//! Keeps the work on large bodies from delaying other requests.
//!
//! To validate a megabyte of JSON, an agent can need to build a tree of a hundred megabytes. With two cores, it has only
//! one thread that serves requests. So another thread takes over the other requests meanwhile. The work itself stays on
//! its thread, because it borrows from the body.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::{block_in_place, yield_now};

/// For a smaller body, the switch of threads would cost more than other requests gain.
const LARGE_BYTES_MIN: usize = 256 << 10;
/// Threads that work on large bodies at the same time. Further work delays other requests.
const THREADS_MAX: usize = 16;

static THREADS: Semaphore = Semaphore::const_new(THREADS_MAX);

tokio::task_local! {
    /// The size of the body that the current request has read.
    static BODY_BYTES: Cell<usize>;
}

/// Works on a body, or on a part of it, that has this size. If that is large, another thread serves requests meanwhile.
pub fn work_on_body<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let has_threads =
        || Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread);
    if bytes >= LARGE_BYTES_MIN
        && has_threads()
        && let Ok(_thread) = THREADS.try_acquire()
    {
        return block_in_place(work);
    }
    work()
}

/// Runs the handler of a request. Each of its steps after [`note_body`] counts as [work on that body](work_on_body).
pub(crate) fn run_handler<F: Future>(mut handler: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let steps =
        poll_fn(move |cx| work_on_body(BODY_BYTES.with(Cell::get), || handler.as_mut().poll(cx)));
    BODY_BYTES.scope(Cell::new(0), steps)
}

/// Notes that the current request has read a body of this size.
pub(crate) async fn note_body(bytes: usize) {
    if bytes >= LARGE_BYTES_MIN && BODY_BYTES.try_with(|it| it.set(bytes)).is_ok() {
        // The current step has begun as that of a small request.
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    /// Whether another task runs while a handler computes for up to `time`, after it has read a body.
    async fn serves_others(bytes: usize, time: Duration) -> bool {
        let handler = async move {
            note_body(bytes).await;
            let (sender, receiver) = mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            receiver.recv_timeout(time).is_ok()
        };
        let request = tokio::spawn(async { run_handler(pin!(handler)).await });
        request.await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn only_worker_serves_others_during_the_work_on_a_large_body() {
        assert!(serves_others(LARGE_BYTES_MIN, Duration::from_secs(60)).await);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn small_body_causes_no_switch_of_threads() {
        assert!(!serves_others(LARGE_BYTES_MIN - 1, Duration::from_millis(20)).await);
    }

    #[tokio::test]
    async fn runtime_without_workers_does_the_work_itself() {
        assert!(!serves_others(LARGE_BYTES_MIN, Duration::ZERO).await);
    }
}
