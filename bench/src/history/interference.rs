//! How much expensive questions delay publishers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow};

use super::asking::Frames;
use super::questions::Question;
use crate::growth::publishing::{percentile_ms, publish};

/// Clients that ask at the same time.
const ASKERS: usize = 4;
/// The pause between two events.
const PAUSE: Duration = Duration::from_millis(5);

/// The 99th percentile of publishing `events` events, in milliseconds: alone, and while expensive questions run.
pub fn measure(frames: Frames, questions: &[Question], events: usize) -> Result<[f64; 2]> {
    let p99 = || {
        let delays = publish(frames.address, PAUSE, |_| 0, |count| count >= events)?;
        percentile_ms(delays.iter(), 99)
    };
    let alone = p99()?;
    let is_done = &AtomicBool::new(false);
    let expensive = questions.iter().filter(|question| question.is_expensive);
    std::thread::scope(|scope| {
        let ask = |question: &Question| -> Result<()> {
            while !is_done.load(Ordering::Relaxed) {
                frames.ask(&question.request)?;
            }
            Ok(())
        };
        let askers = expensive.cycle().take(ASKERS);
        let askers: Vec<_> = askers
            .map(|question| scope.spawn(move || ask(question)))
            .collect();
        let beside_questions = p99();
        is_done.store(true, Ordering::Relaxed);
        for asker in askers {
            asker
                .join()
                .map_err(|_| anyhow!("a thread that asks questions panicked"))??;
        }
        Ok([alone, beside_questions?])
    })
}
