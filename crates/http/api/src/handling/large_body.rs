//! Keeps the work on large bodies from delaying other requests.
//!
//! To validate a megabyte of JSON, an agent can need to build a tree of a hundred megabytes. With two cores, it has only
//! one thread that serves requests. So another thread takes over the other requests meanwhile. The work itself stays on
//! its thread, because it borrows from the body. These threads take turns, as a dozen of them would leave the one that
//! serves requests only a small part of a core.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::{block_in_place, yield_now};

/// For a smaller body, the switch of threads would cost more than other requests gain.
const LARGE_BYTES_MIN: usize = 256 << 10;
/// Bodies of this size have turns of their own, so that ordinary batches do not wait for them.
const HUGE_BYTES_MIN: usize = 2 << 20;
/// Threads that work on large bodies, or wait for their turn. Further work delays other requests.
const THREADS_MAX: usize = 64;

static THREADS: Semaphore = Semaphore::const_new(THREADS_MAX);
static LARGE_TURNS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(turns_max()));
static HUGE_TURNS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(turns_max()));

tokio::task_local! {
    /// The size of the body that the current request has read.
    static BODY_BYTES: Cell<usize>;
    /// Set during a turn, so that the work on a part of a body does not wait for a second one.
    static HAS_TURN: ();
}

/// As many as there are threads that serve requests.
fn turns_max() -> usize {
    available_parallelism().map_or(1, |cores| (cores.get() - 1).max(1))
}

/// Works on a body, or on a part of it, that has this size. If that is large, another thread serves requests meanwhile.
pub fn work_on_body<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let has_threads =
        || Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread);
    if bytes >= LARGE_BYTES_MIN
        && has_threads()
        && HAS_TURN.try_get().is_err()
        && let Ok(_thread) = THREADS.try_acquire()
    {
        let turns = match bytes < HUGE_BYTES_MIN {
            true => &LARGE_TURNS,
            false => &HUGE_TURNS,
        };
        return block_in_place(|| {
            let _turn = Handle::current().block_on(turns.acquire());
            HAS_TURN.sync_scope((), work)
        });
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
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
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

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn huge_bodies_take_turns_and_their_parts_need_no_second_one() {
        static WORKING: AtomicUsize = AtomicUsize::new(0);
        let part = || {
            let working = WORKING.fetch_add(1, SeqCst) + 1;
            std::thread::sleep(Duration::from_millis(5));
            WORKING.fetch_sub(1, SeqCst);
            working
        };
        let whole = move || work_on_body(HUGE_BYTES_MIN, part);
        let request = |_| tokio::spawn(async move { work_on_body(HUGE_BYTES_MIN, whole) });
        for request in Vec::from_iter((0..THREADS_MAX / 2).map(request)) {
            assert!(request.await.unwrap() <= turns_max());
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn large_body_does_not_wait_for_huge_ones() {
        let turns = u32::try_from(turns_max()).unwrap();
        let _taken = HUGE_TURNS.acquire_many(turns).await.unwrap();
        assert!(serves_others(HUGE_BYTES_MIN - 1, Duration::from_secs(60)).await);
    }

    #[tokio::test]
    async fn runtime_without_workers_does_the_work_itself() {
        assert!(!serves_others(LARGE_BYTES_MIN, Duration::ZERO).await);
    }
}
