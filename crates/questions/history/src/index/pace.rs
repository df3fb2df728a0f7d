//! Keeps the indexer, and other work in the background, out of the way of publishers.
//!
//! The indexer keeps up with publishers as long as the machine has room for both. If it has not, the server is
//! *saturated*: the indexer would fall behind anyway, so it leaves nearly all of the time to publishers. On a busy server,
//! it makes up for that slowly, unless a question or an upload needs the index.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use tidings_encoding::Index;

use super::indexes::Indexes;
use crate::background::CORES;

/// How often the load is measured.
const SAMPLE_TIME: Duration = Duration::from_millis(100);
/// The rate of frames is a moving average over about this many seconds. After a slow sync, publishers catch up at several
/// times their rate, which must not count as saturation.
const RATE_SECONDS: f64 = 0.5;
/// From this many new frames a second on, publishers count as active.
const ACTIVE_FRAMES_PER_SECOND: f64 = 200.0;
/// From this many on, the indexer needs a large part of a core.
const STORM_FRAMES_PER_SECOND: f64 = 5_000.0;
/// With active publishers, the server counts as busy if its other threads use this much of a core.
const BUSY_CORES: f64 = 0.3;
/// The server counts as busy or saturated for this long after the last such measurement. A slow sync can stall all
/// publishers for a moment, and working without pauses during each stall would multiply the indexer's share.
const BUSY_TIME_MIN: Duration = Duration::from_secs(1);
/// The share of all cores that the server can count on. Other programs, such as publishers, need the rest.
const USABLE_SHARE: f64 = 0.7;
/// However busy the server is, the indexer keeps up if that takes at most this much of a core.
const INDEXER_CORES: f64 = 0.6;
/// The same while there are questions, each of which would otherwise read all new frames.
const INDEXER_CORES_WITH_QUESTIONS: f64 = 0.9;
/// While the server is busy and the index is not needed, the indexer may use this many times what the new frames take.
/// The reserve covers the writing of files, and the time in which other threads have its core.
const KEEPING_UP_FACTOR: f64 = 1.5;
/// It may then also use this much of a core for its backlog.
const CATCHING_UP_CORES: f64 = 0.05;
/// After a question, further ones are expected for this long.
const QUESTIONS_TIME: Duration = Duration::from_secs(60);
/// The indexer's time for a frame is the mean of about this many.
const MEASURED_FRAMES: u64 = 100_000;
/// While the server is saturated, background work pauses this many times as long as it works.
const PAUSE_FACTOR: u32 = 60;
/// The same while an upload waits for an index. The archive must keep up with the publishers, or the disk fills.
const PAUSE_FACTOR_FOR_UPLOAD: u32 = 1;
/// The same for other work than the indexer's while the server is only busy.
const PAUSE_FACTOR_WHILE_BUSY: u32 = 2;

/// The agent stops, and so must the work.
#[derive(Debug)]
pub struct Stopped;

/// Measures the server's load, and pauses the thread that has created it.
#[derive(Debug)]
pub struct Pace {
    /// Disconnects when the thread must stop.
    stop: Receiver<()>,
    indexes: Arc<Indexes>,
    sample: Sample,
    has_publishers: bool,
    mean_frame_rate: f64,
    busy_until: Instant,
    /// The thread's CPU time up to which it has paused.
    paid: Duration,
    /// Frames that the thread has indexed lately, and their CPU time.
    indexed: (u64, Duration),
}

#[derive(Debug)]
struct Sample {
    time: Instant,
    newest: Index,
    /// CPU time of the other threads.
    others: Duration,
}

/// How many cores the parts of a server need.
#[derive(Clone, Copy, Debug)]
struct Demand {
    /// To keep up with the publishers.
    indexer: f64,
    others: f64,
}

impl Pace {
    /// Begins to measure. Pauses end when `stop` disconnects.
    pub fn new(stop: Receiver<()>, indexes: Arc<Indexes>) -> Pace {
        Pace {
            stop,
            sample: Sample::take(&indexes),
            indexes,
            has_publishers: false,
            mean_frame_rate: 0.0,
            busy_until: Instant::now(),
            paid: cpu_time(ClockId::ThreadCPUTime),
            indexed: (0, Duration::ZERO),
        }
    }

    pub(super) fn has_publishers(&self) -> bool {
        self.has_publishers
    }

    pub(super) fn has_questions(&self) -> bool {
        self.indexes.had_question_within(QUESTIONS_TIME)
    }

    /// Called by the indexer after each piece of work, with the frames that it has indexed. Pauses if the server is
    /// saturated, or if it is busy and the index is not needed.
    pub(super) fn pause(&mut self, frames: u64) -> Result<(), Stopped> {
        let used = self.take_used();
        if frames > 0 {
            let (count, time) = (self.indexed.0 + frames, self.indexed.1 + used);
            let divisor = if count > MEASURED_FRAMES { 2 } else { 1 };
            self.indexed = (count / u64::from(divisor), time / divisor);
        }
        let factor = match self.indexes.awaited() {
            Some(_) => PAUSE_FACTOR_FOR_UPLOAD,
            None => PAUSE_FACTOR,
        };
        self.wait_while(used * factor, |pace, _| pace.indexes.is_saturated())?;
        let pause = used.mul_f64(busy_pause_factor(self.indexer_demand()));
        self.wait_while(pause, |pace, _| {
            pace.is_busy() && !pace.has_questions() && pace.indexes.awaited().is_none()
        })
    }

    /// Called after each piece of other work, which has a deadline. Pauses if the server is busy, and as long as the
    /// indexer if it is saturated, but at most for `pause_max`.
    ///
    /// # Errors
    /// The thread must stop.
    pub fn pause_at_most(&mut self, pause_max: Duration) -> Result<(), Stopped> {
        let used = self.take_used();
        self.wait_while((used * PAUSE_FACTOR).min(pause_max), |pace, waited| {
            pace.indexes.is_saturated()
                || (pace.is_busy() && waited < used * PAUSE_FACTOR_WHILE_BUSY)
        })
    }

    fn is_busy(&self) -> bool {
        Instant::now() < self.busy_until
    }

    /// How many cores the indexer needs to keep up with the publishers.
    fn indexer_demand(&self) -> f64 {
        let (count, time) = self.indexed;
        self.mean_frame_rate * time.as_secs_f64() / count.max(1) as f64
    }

    /// The thread's CPU time since the last call.
    fn take_used(&mut self) -> Duration {
        let total = cpu_time(ClockId::ThreadCPUTime);
        total.saturating_sub(std::mem::replace(&mut self.paid, total))
    }

    /// Waits at most for `time_max`. `must_wait` gets the time so far.
    fn wait_while(
        &mut self,
        time_max: Duration,
        must_wait: impl Fn(&Pace, Duration) -> bool,
    ) -> Result<(), Stopped> {
        self.wait(Duration::ZERO)?;
        let mut waited = Duration::ZERO;
        while waited < time_max && must_wait(self, waited) {
            self.wait((time_max - waited).min(SAMPLE_TIME))?;
            waited += SAMPLE_TIME;
        }
        Ok(())
    }

    pub(super) fn wait(&mut self, time: Duration) -> Result<(), Stopped> {
        if self.stop.recv_timeout(time) != Err(RecvTimeoutError::Timeout) {
            return Err(Stopped);
        }
        if self.sample.time.elapsed() >= SAMPLE_TIME {
            self.measure();
        }
        Ok(())
    }

    fn measure(&mut self) {
        let before = std::mem::replace(&mut self.sample, Sample::take(&self.indexes));
        let seconds = (self.sample.time - before.time).as_secs_f64();
        let frames = self.sample.newest.get().saturating_sub(before.newest.get());
        let frame_rate = frames as f64 / seconds;
        let others = self.sample.others.saturating_sub(before.others);
        self.mean_frame_rate = next_mean(self.mean_frame_rate, frame_rate, seconds);
        let demand = Demand {
            indexer: self.indexer_demand(),
            others: others.as_secs_f64() / seconds,
        };
        self.has_publishers = frame_rate >= ACTIVE_FRAMES_PER_SECOND;
        if self.mean_frame_rate >= STORM_FRAMES_PER_SECOND {
            self.indexes.set_storm(self.sample.time + BUSY_TIME_MIN);
        }
        if self.has_publishers && demand.others >= BUSY_CORES {
            self.busy_until = self.sample.time + BUSY_TIME_MIN;
            if demand.saturates(*CORES, self.has_questions()) {
                self.indexes.set_saturated(self.busy_until);
            }
        }
    }
}

impl Demand {
    fn saturates(self, cores: usize, has_questions: bool) -> bool {
        let granted = match has_questions {
            true => INDEXER_CORES_WITH_QUESTIONS,
            false => INDEXER_CORES,
        };
        self.indexer > granted.max(USABLE_SHARE * cores as f64 - self.others)
    }
}

impl Sample {
    fn take(indexes: &Indexes) -> Sample {
        let own = cpu_time(ClockId::ThreadCPUTime);
        Sample {
            time: Instant::now(),
            newest: indexes.history.newest(),
            others: cpu_time(ClockId::ProcessCPUTime).saturating_sub(own),
        }
    }
}

/// How many times as long as it works the indexer pauses on a busy server, if new frames take this many cores.
fn busy_pause_factor(demand: f64) -> f64 {
    let cores = KEEPING_UP_FACTOR * demand + CATCHING_UP_CORES;
    (1.0 / cores - 1.0).max(0.0)
}

/// The moving average after a sample of so many seconds.
fn next_mean(mean: f64, sample: f64, seconds: f64) -> f64 {
    sample + (mean - sample) * (-seconds / RATE_SECONDS).exp()
}

fn cpu_time(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catching_up_after_a_stall_hardly_raises_the_mean_rate() {
        let after_stall = next_mean(20_000.0, 0.0, 0.3);
        assert!(next_mean(after_stall, 80_000.0, 0.1) < 24_000.0);
        assert!(next_mean(0.0, 100_000.0, 0.4) > 50_000.0);
    }

    #[test]
    fn indexer_of_a_busy_server_keeps_up_but_catches_up_slowly() {
        let cores = |demand| 1.0 / (1.0 + busy_pause_factor(demand));
        for demand in [0.0, 0.01, 0.1, 0.5, 0.9] {
            assert!(cores(demand) > demand + 0.04, "{demand}");
        }
        assert!(cores(0.01) < 0.1);
    }

    #[test]
    fn server_is_saturated_only_without_room_for_the_indexer() {
        for (indexer, others, cores, has_questions, expected) in [
            (0.25, 1.7, 2, false, false),
            (0.7, 0.6, 2, false, false),
            (0.7, 1.3, 2, false, true),
            (0.7, 1.3, 2, true, false),
            (1.0, 1.3, 2, true, true),
            (1.5, 3.0, 8, false, false),
        ] {
            let demand = Demand { indexer, others };
            assert_eq!(
                demand.saturates(cores, has_questions),
                expected,
                "{demand:?}"
            );
        }
    }
}
