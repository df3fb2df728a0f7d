//! The thread that builds the indexes, and removes those of removed segments.

use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fmt, io};

use tidings_rules::CurrentRules;
use tidings_timeline::HistoryReader;

use super::indexes::{IndexConfig, Indexes};
use super::maintenance::Maintenance;
use super::pace::{Pace, Stopped};
use super::prefiller::Prefiller;
use crate::background::{INDEXER_NICENESS, lower_priority};

/// How often an idle indexer looks for new frames.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// The same while there are publishers and questions. Each question reads the frames of about this time.
const SHORT_ROUND_INTERVAL: Duration = Duration::from_millis(200);

/// Maintains the indexes of a history until it is dropped.
pub struct Indexer {
    indexes: Arc<Indexes>,
    /// Dropping the sender stops the thread.
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Indexer {
    /// Starts the thread.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(
        history: Arc<dyn HistoryReader>,
        config: IndexConfig,
        rules: Arc<dyn CurrentRules>,
    ) -> io::Result<Indexer> {
        let indexes = Indexes::new(config, Arc::clone(&history), Arc::downgrade(&rules));
        let indexes = Arc::new(indexes);
        let (stop, stopped) = mpsc::channel();
        let shared = Arc::clone(&indexes);
        let thread = thread::Builder::new()
            .name("indexer".into())
            .spawn(move || {
                lower_priority(INDEXER_NICENESS);
                let pace = Pace::new(stopped, Arc::clone(&shared));
                let Err(Stopped) = run(&*history, &shared, &*rules, pace);
            })?;
        Ok(Indexer {
            indexes,
            thread: Some((stop, thread)),
        })
    }

    /// The indexes, for questions.
    pub fn indexes(&self) -> Arc<Indexes> {
        Arc::clone(&self.indexes)
    }
}

fn run(
    history: &dyn HistoryReader,
    indexes: &Indexes,
    rules: &dyn CurrentRules,
    mut pace: Pace,
) -> Result<std::convert::Infallible, Stopped> {
    let mut maintenance = Maintenance::new(history, indexes);
    let mut prefiller = Prefiller::default();
    // When the active segment has its next turn. It would otherwise always have work, and older segments would get none.
    let mut due = Instant::now();
    loop {
        let is_due = Instant::now() >= due;
        if is_due {
            due = Instant::now()
                + match pace.has_publishers() && pace.has_questions() {
                    true => SHORT_ROUND_INTERVAL,
                    false => ROUND_INTERVAL,
                };
        }
        let with_active = is_due && !indexes.is_saturated();
        let mut pause = |frames| pace.pause(frames);
        let has_worked = maintenance.step(&rules.current(), with_active, &mut pause)?;
        let mut may_read = || pace.pause(0).map(|()| !pace.has_publishers());
        if !has_worked && !prefiller.step(history, indexes, &rules.current(), &mut may_read)? {
            pace.wait(due.saturating_duration_since(Instant::now()))?;
        }
    }
}

impl Drop for Indexer {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // A panic of the thread was printed when it happened.
            let _ = thread.join();
        }
    }
}

impl fmt::Debug for Indexer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Indexer").finish_non_exhaustive()
    }
}
