//! Ends a question when its time is over or its client has left.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// After this time, a question in the background gives way to other threads. Most are answered earlier.
const FOREGROUND_TIME: Duration = Duration::from_millis(5);
/// Niceness of threads in the background. On a busy core they get a tenth of the time.
const BACKGROUND_NICENESS: i32 = 10;

/// How long a question may run. Clones are cancelled together.
#[derive(Clone, Debug)]
pub struct Limit {
    began: Instant,
    time_max: Duration,
    is_cancelled: Arc<AtomicBool>,
    /// Whether the thread has lowered its priority. `None` if it must not.
    is_in_background: Option<Arc<AtomicBool>>,
}

impl Limit {
    /// Ends a question after this time.
    pub fn new(time_max: Duration) -> Limit {
        Limit {
            began: Instant::now(),
            time_max,
            is_cancelled: Arc::default(),
            is_in_background: None,
        }
    }

    /// Never ends a question, unless it is cancelled.
    pub fn none() -> Limit {
        Limit::new(Duration::MAX)
    }

    /// Lets a long question lower the priority of its thread. That cannot be undone, so the thread must end with the
    /// question.
    pub fn on_own_thread(self) -> Limit {
        Limit {
            is_in_background: Some(Arc::default()),
            ..self
        }
    }

    /// A limit for a further step, which ends after `time_max` from now or when this one is cancelled.
    pub fn renewed(&self, time_max: Duration) -> Limit {
        Limit {
            time_max: self.began.elapsed().saturating_add(time_max),
            ..self.clone()
        }
    }

    /// Ends the question now.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Whether the question must end.
    pub fn is_reached(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed) || self.began.elapsed() >= self.time_max
    }

    /// Lets waiting threads run if the question is long. Called between reads.
    pub(crate) fn give_way(&self) {
        if let Some(is_in_background) = &self.is_in_background
            && self.began.elapsed() >= FOREGROUND_TIME
            && !is_in_background.swap(true, Ordering::Relaxed)
        {
            move_thread_to_background();
        }
    }
}

/// Lowers the priority of the calling thread. Only Linux has priorities for single threads.
pub(crate) fn move_thread_to_background() {
    if cfg!(target_os = "linux") {
        // On Linux, this changes only the calling thread. If it fails, the work merely competes with publishers.
        let _ = rustix::process::nice(BACKGROUND_NICENESS);
    }
}
