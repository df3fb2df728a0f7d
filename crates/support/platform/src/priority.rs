//! Runs computations in the time that other threads leave.
//!
//! A high niceness does not protect publishers: a thread that wakes up still waits until the running one has used its
//! time slice, which takes longer than a whole request. Only Linux's policy `SCHED_IDLE` gives up the core at once.
//!
//! A thread with that policy hardly runs on a busy machine, and cannot raise its priority again. So it gets only
//! computations that can be repeated, and a caller that has waited too long computes the result itself.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a caller waits for the idle thread.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(20);
/// After such a wait, callers compute on their own threads for this long. So they get about an eighth of a core on a
/// machine without idle time.
const TURN_TIME: Duration = Duration::from_millis(3);
/// A smaller input takes too little time to delay another thread.
const INPUT_BYTES_MIN: usize = 16 << 10;
/// Computations that wait for the idle thread, including those whose callers have given up.
const QUEUED_JOBS_MAX: usize = 16;

/// `None` if the system has no such policy or cannot start the thread, and in a simulation.
static IDLE_THREAD: LazyLock<Option<IdleThread>> = LazyLock::new(|| {
    cfg!(all(target_os = "linux", not(feature = "simulated")))
        .then(|| IdleThread::start(IDLE_WAIT_MAX))
        .flatten()
});

/// Whether a computation competes with other threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Priority {
    /// It runs on the caller's thread.
    #[default]
    Normal,
    /// It runs when a core has nothing else to do, or after a short wait for that.
    Idle,
}

type Job = Box<dyn FnOnce() + Send>;

struct IdleThread {
    jobs: SyncSender<Job>,
    wait_max: Duration,
    /// Until then, callers do not wait.
    turn_end: Mutex<Instant>,
}

impl Priority {
    /// Returns the result of `work`, which reads `input_bytes` and should take at most a few milliseconds. Blocks.
    ///
    /// `work` may run twice, also concurrently, and may be suspended for seconds. So it must have no side effects, do no
    /// I/O, and take no lock that publishers or readers need.
    pub fn compute<T: Send + 'static>(
        self,
        input_bytes: usize,
        work: impl Fn() -> T + Send + Sync + 'static,
    ) -> T {
        if self == Priority::Idle
            && input_bytes >= INPUT_BYTES_MIN
            && let Some(thread) = &*IDLE_THREAD
        {
            return thread.compute(work);
        }
        work()
    }
}

impl IdleThread {
    fn start(wait_max: Duration) -> Option<IdleThread> {
        let (jobs, queue) = mpsc::sync_channel::<Job>(QUEUED_JOBS_MAX);
        let run = move || {
            #[cfg(target_os = "linux")]
            use_idle_policy();
            for job in queue {
                // After a panic the caller repeats the work, and panics too.
                let _ = catch_unwind(AssertUnwindSafe(job));
            }
        };
        let thread = thread::Builder::new().name("idle-time".to_owned());
        thread.spawn(run).ok().map(|_| IdleThread {
            jobs,
            wait_max,
            turn_end: Mutex::new(Instant::now()),
        })
    }

    fn compute<T: Send + 'static>(&self, work: impl Fn() -> T + Send + Sync + 'static) -> T {
        if Instant::now() < *self.turn_end.lock() {
            return work();
        }
        let work = Arc::new(work);
        let (sender, result) = mpsc::sync_channel(1);
        let (wanted, job_sender) = (Arc::downgrade(&work), sender.clone());
        // A full queue means that the machine is busy. `sender` keeps the channel open, so the caller waits then too.
        let _ = self.jobs.try_send(Box::new(move || {
            if let Some(value) = wanted.upgrade().map(|work| work()) {
                // An error means that the caller has given up.
                let _ = job_sender.try_send(value);
            }
        }));
        result.recv_timeout(self.wait_max).unwrap_or_else(|_| {
            *self.turn_end.lock() = Instant::now() + TURN_TIME;
            work()
        })
    }
}

/// Gives the calling thread the policy `SCHED_IDLE`.
#[cfg(target_os = "linux")]
fn use_idle_policy() {
    use thread_priority::{
        NormalThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy,
        set_thread_priority_and_policy, thread_native_id,
    };

    let policy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle);
    // If a sandbox forbids this, the computations merely compete with publishers.
    let _ = set_thread_priority_and_policy(thread_native_id(), ThreadPriority::Min, policy);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn work_runs_with_the_idle_policy() {
        /// From `sched.h`.
        const SCHED_IDLE: &str = "5";
        // The 41st field, which is the 39th after the name: proc_pid_stat(5).
        let policy = || {
            let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            let (_, fields) = stat.rsplit_once(") ").unwrap();
            fields.split(' ').nth(38).unwrap().to_owned()
        };
        let before = policy();
        let thread = IdleThread::start(Duration::from_secs(600)).unwrap();
        assert_eq!(thread.compute(policy), SCHED_IDLE);
        assert_eq!(policy(), before);
    }

    #[test]
    fn caller_computes_while_the_idle_thread_does_not_run() {
        let idle = IdleThread::start(Duration::from_millis(1)).unwrap();
        let (_release, released) = mpsc::channel::<()>();
        let block = move || released.recv().unwrap_or_default();
        idle.jobs.send(Box::new(block)).unwrap();
        for _ in 0..2 * QUEUED_JOBS_MAX {
            *idle.turn_end.lock() = Instant::now();
            let computing = idle.compute(|| thread::current().id());
            assert_eq!(computing, thread::current().id());
        }
    }
}
