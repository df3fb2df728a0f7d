//! Keeps long questions and the indexer from delaying publishers.
//!
//! A low priority is not enough: the kernel lets a thread finish its time slice, which is longer than a publisher's
//! request. So both also yield their core often, and long questions take turns on all cores but one. They yield only
//! between pieces of work, when they hold no lock. The scheduler's idle class would stop them anywhere, and on a busy
//! machine publishers would then wait for their locks.

use std::cell::Cell;
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// On a core that another thread keeps busy, the indexer gets a quarter of the time. With less, it would fall behind beside
/// long questions, which would make those longer still.
pub(crate) const INDEXER_NICENESS: i32 = 5;
/// A question gets a third of such a core, because a client is waiting for the response.
pub(crate) const QUESTION_NICENESS: i32 = 3;
/// During a storm, the indexer comes first. If it fell behind, each question would have to read more new frames, and
/// would leave it even less time.
pub(crate) const QUESTION_NICENESS_IN_STORM: i32 = INDEXER_NICENESS + 3;
/// After this time, a question moves to the background. Most are answered earlier.
const FOREGROUND_TIME: Duration = Duration::from_millis(5);
/// The same while long questions use all cores but one. Their clients send a request for each page.
const FOREGROUND_TIME_UNDER_LOAD: Duration = Duration::from_micros(300);
/// How long a question runs before the next one does.
const TURN_TIME: Duration = Duration::from_millis(4);
/// A thread that keeps a yielded core for this long does not just handle a request.
const YIELD_TIME_MAX: Duration = Duration::from_millis(2);
/// After that, only the priorities divide the core for this long. Linux charges each yield like a whole time slice, so a
/// thread that kept yielding to such a thread would hardly advance.
const UNYIELDING_TIME: Duration = Duration::from_millis(100);

/// The cores that this process may use.
pub(crate) static CORES: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));
static TURNS: LazyLock<Turns> = LazyLock::new(|| Turns::new(CORES.saturating_sub(1).max(1) as u64));

/// A semaphore that admits threads in the order of their arrival.
struct Turns {
    tickets: Mutex<Tickets>,
    changed: Condvar,
}

struct Tickets {
    next: u64,
    /// Tickets below this one may run.
    admitted: u64,
}

/// The permission to use a core, until it is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    began: Instant,
}

impl Turns {
    fn new(at_once: u64) -> Turns {
        Turns {
            tickets: Mutex::new(Tickets {
                next: 0,
                admitted: at_once,
            }),
            changed: Condvar::new(),
        }
    }

    fn acquire(&self) {
        let mut tickets = self.tickets.lock();
        let ticket = tickets.next;
        tickets.next += 1;
        (self.changed).wait_while(&mut tickets, |tickets| ticket >= tickets.admitted);
    }

    fn are_all_taken(&self) -> bool {
        let tickets = self.tickets.lock();
        tickets.next >= tickets.admitted
    }

    fn release(&self) {
        self.tickets.lock().admitted += 1;
        self.changed.notify_all();
    }
}

impl Turn {
    /// Whether a question that has run for this long must move to the background.
    pub(crate) fn is_needed_after(time: Duration) -> bool {
        time >= FOREGROUND_TIME || (time >= FOREGROUND_TIME_UNDER_LOAD && TURNS.are_all_taken())
    }

    /// Lowers the priority of the calling thread, once, and waits for a turn.
    pub(crate) fn take_first(niceness: i32) -> Turn {
        thread_local! {
            static IS_LOWERED: Cell<bool> = const { Cell::new(false) };
        }
        if !IS_LOWERED.replace(true) {
            lower_priority(niceness);
        }
        TURNS.acquire();
        Turn {
            began: Instant::now(),
        }
    }

    /// Lets threads run that wait for this core. If the turn is over, waits until the other questions have had theirs.
    pub(crate) fn renew(&mut self) {
        yield_core();
        if self.began.elapsed() >= TURN_TIME {
            TURNS.release();
            TURNS.acquire();
            self.began = Instant::now();
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        TURNS.release();
    }
}

/// Lets threads run that wait for the core of the calling thread, unless they keep it busy.
pub(crate) fn yield_core() {
    thread_local! {
        static UNYIELDING_UNTIL: Cell<Option<Instant>> = const { Cell::new(None) };
    }
    let began = Instant::now();
    if UNYIELDING_UNTIL.get().is_none_or(|until| began >= until) {
        thread::yield_now();
        if began.elapsed() >= YIELD_TIME_MAX {
            UNYIELDING_UNTIL.set(Some(Instant::now() + UNYIELDING_TIME));
        }
    }
}

/// Lowers the priority of the calling thread, which cannot be undone. Only Linux has priorities for single threads.
pub(crate) fn lower_priority(niceness: i32) {
    if cfg!(target_os = "linux") {
        // If this fails, the work merely competes with publishers.
        let _ = rustix::process::nice(niceness);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[test]
    fn every_thread_gets_its_turns_and_only_two_run_at_once() {
        let (turns, running) = (Turns::new(2), AtomicU32::new(0));
        thread::scope(|scope| {
            for _ in 0..6 {
                scope.spawn(|| {
                    for _ in 0..20 {
                        turns.acquire();
                        let others = running.fetch_add(1, Ordering::SeqCst);
                        thread::yield_now();
                        running.fetch_sub(1, Ordering::SeqCst);
                        turns.release();
                        assert!(others < 2);
                    }
                });
            }
        });
    }
}
