//! Ends a question when its time is over or its client has left.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::background::{QUESTION_NICENESS, QUESTION_NICENESS_IN_STORM, Turn};
use crate::index::Indexes;

/// How long a question may run. Clones are cancelled together.
#[derive(Clone, Debug)]
pub struct Limit {
    began: Instant,
    time_max: Duration,
    searched_bytes_min: usize,
    is_cancelled: Arc<AtomicBool>,
    /// Set if the question may move to the background. Has a turn once it is there.
    turn: Option<Arc<Mutex<Option<Turn>>>>,
    /// Its niceness in the background.
    niceness: i32,
}

impl Limit {
    /// Ends a question after this time.
    pub fn new(time_max: Duration) -> Limit {
        Limit {
            began: Instant::now(),
            time_max,
            searched_bytes_min: 0,
            is_cancelled: Arc::default(),
            turn: None,
            niceness: QUESTION_NICENESS,
        }
    }

    /// Never ends a question, unless it is cancelled.
    pub fn none() -> Limit {
        Limit::new(Duration::MAX)
    }

    /// Lets a long question move to the background. That lowers the priority of its thread for good, so the thread must
    /// end with the question.
    pub fn on_own_thread(self) -> Limit {
        Limit {
            turn: Some(Arc::default()),
            ..self
        }
    }

    /// If events arrive at a high rate, the question runs in the background only with the time that the indexer leaves.
    pub fn giving_way_to(mut self, indexes: Option<&Indexes>) -> Limit {
        if indexes.is_some_and(Indexes::follows_storm) {
            self.niceness = QUESTION_NICENESS_IN_STORM;
        }
        self
    }

    /// A limit for a further step, which ends after `time_max` from now or when this one is cancelled.
    pub fn renewed(&self, time_max: Duration) -> Limit {
        Limit {
            time_max: self.began.elapsed().saturating_add(time_max),
            ..self.clone()
        }
    }

    /// Lets a search cover this much of the history even if its time is over, so that answers about a short history do
    /// not depend on the machine's load.
    pub fn searching_at_least(&self, searched_bytes_min: usize) -> Limit {
        Limit {
            searched_bytes_min,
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

    /// Whether a search that has covered this much must end.
    pub(crate) fn ends_search(&self, searched_bytes: usize) -> bool {
        match searched_bytes < self.searched_bytes_min {
            true => self.is_cancelled.load(Ordering::Relaxed),
            false => self.is_reached(),
        }
    }

    /// Lets other long questions run while this one waits for the archive. It takes a turn again after the read.
    pub fn release_turn(&self) {
        if let Some(turn) = &self.turn {
            *turn.lock() = None;
        }
    }

    /// Lets other threads run if the question is long. Called between reads.
    pub(crate) fn yield_if_long(&self) {
        let Some(turn) = &self.turn else { return };
        match &mut *turn.lock() {
            Some(turn) => turn.renew(),
            none if Turn::is_needed_after(self.began.elapsed()) => {
                *none = Some(Turn::take_first(self.niceness))
            }
            None => {}
        }
    }
}
