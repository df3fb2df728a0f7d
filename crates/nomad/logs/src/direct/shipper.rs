use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidings_error_chain::error_chain;
use tidings_rare_warning::warn_rarely;
use tidings_vector_config::{NodeInfo, Task};
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use tracing::{info, warn};

use super::batch::Batch;
use super::config::DirectConfig;
use super::http::{Retry, SendResult, Unstored};
use super::positions::Positions;
use super::sink::Sink;
use super::tails::{LogTails, TIMESTAMP_AGE_MAX};
use crate::collector::now;
use crate::{Config, Error};

/// Interval of the search for new log files.
const FIND_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of the checks for new lines, if there were none.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the positions are saved. After a crash, the lines since then are sent again.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval at which the positions in deleted files are removed.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);
/// First and longest delay before refused lines are sent again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(250);
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// How many times the target may refuse a request before the lines of each file are sent alone.
const REFUSALS_MAX: u32 = 4;
/// After this many accepted requests, a size that was reduced is doubled, up to the configured one.
const REQUESTS_BEFORE_RAISE: u32 = 64;
/// Shortest length to which lines are cut because the target rejects them as too large, in bytes.
const LINE_BYTES_MIN: usize = 1 << 10;

/// A task whose logs are shipped.
#[derive(Clone, Debug)]
pub struct ShippedTask {
    /// The task.
    pub task: Task,
    /// Whether the task has ended, so that its log files are complete.
    pub ended: bool,
}

/// Status of the shipper, as part of the collector's status. The JSON field names are released.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShipperStatus {
    /// Log files that are being read.
    pub files: usize,
    /// Lines that the target accepted.
    pub lines: u64,
    /// Size of the lines in accepted batches, in bytes.
    pub bytes: u64,
    /// Lines that the target rejected. They are not sent again.
    #[serde(rename = "refused")]
    pub rejected: u64,
    /// Unread bytes in log files.
    #[serde(rename = "behind")]
    pub pending_bytes: u64,
    /// Bytes in files that were deleted before they were read.
    #[serde(rename = "lost")]
    pub lost_bytes: u64,
    /// The latest error of the target. Empty if it has accepted a batch since.
    pub error: String,
    /// Since when the target has accepted no line, in Unix milliseconds. 0 if it accepts them.
    pub failing_since: u64,
    /// Log files whose lines the target refuses, while it accepts others.
    pub refused_files: usize,
}

/// Reads the log files of tasks, and sends their lines to a target.
pub struct Shipper {
    config: DirectConfig,
    data_dir: PathBuf,
    tails: LogTails,
    sink: Sink,
    batch: Batch,
    /// Largest request, in bytes. Smaller than the configured size after the target has rejected one as too large.
    batch_bytes_max: usize,
    /// Number of requests that the target has accepted with this size.
    accepted_requests: u32,
    /// Number of requests since the target has stored a line.
    failures: u32,
    /// Number of refusals of the current batch.
    refusals: u32,
    /// When the current batch was read.
    read_at: Instant,
    /// When the latest request ended, and the delay until the next one.
    sent_at: Instant,
    delay: Duration,
    /// Why the target refuses the lines of some files.
    refusal: String,
    positions: Positions,
    status: Arc<Mutex<ShipperStatus>>,
    /// How long the shipper continues to send lines after a request to stop.
    stop_timeout: Duration,
}

/// A shipper that runs in a separate thread.
pub struct RunningShipper {
    /// The tasks whose logs are shipped.
    pub tasks: watch::Sender<Vec<ShippedTask>>,
    /// How far the target has accepted their logs.
    pub positions: Positions,
    status: Arc<Mutex<ShipperStatus>>,
    stop: oneshot::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

impl Shipper {
    /// Loads the saved positions.
    ///
    /// # Errors
    /// If the configuration of the target is invalid.
    pub fn new(direct: &DirectConfig, config: &Config) -> Result<Shipper, Error> {
        Ok(Shipper {
            config: direct.clone(),
            data_dir: config.data_dir.clone(),
            tails: LogTails::new(direct, config.alloc_dir.clone(), &config.fields),
            sink: Sink::new(direct)?,
            batch: Batch::new(direct),
            batch_bytes_max: direct.batch_bytes,
            accepted_requests: 0,
            failures: 0,
            refusals: 0,
            read_at: Instant::now(),
            sent_at: Instant::now(),
            delay: Duration::ZERO,
            refusal: String::new(),
            positions: Positions::load(&config.data_dir),
            status: Arc::default(),
            stop_timeout: Duration::ZERO,
        })
    }

    /// Sends all lines before it stops, for at most the configured time. By default, unread lines stay in their files until
    /// the next start.
    pub(crate) fn finish_before_stop(&mut self) {
        self.stop_timeout = self.config.stop_timeout.0;
    }

    /// Starts a thread for the shipper.
    pub fn start(self, node: &NodeInfo) -> RunningShipper {
        info!(node = node.name, "shipping logs without Vector");
        let (tasks, task_updates) = watch::channel(Vec::new());
        let (stop, stop_requested) = oneshot::channel();
        let (ended, stopped) = oneshot::channel();
        let running = RunningShipper {
            tasks,
            positions: self.positions.clone(),
            status: self.status.clone(),
            stop,
            stopped,
        };
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            match runtime {
                Ok(runtime) => runtime.block_on(self.run(task_updates, stop_requested)),
                Err(error) => warn!(%error, "cannot start the log shipper"),
            }
            // This fails if the receiver was dropped.
            let _ = ended.send(());
        });
        running
    }

    /// Ships logs until `stop` completes.
    pub async fn run(
        mut self,
        tasks: watch::Receiver<Vec<ShippedTask>>,
        stop: oneshot::Receiver<()>,
    ) {
        let is_stopping = AtomicBool::new(false);
        let stop_timeout = self.stop_timeout;
        let stopped = async {
            // An error means that the sender was dropped.
            let _ = stop.await;
            is_stopping.store(true, Ordering::Relaxed);
            sleep(stop_timeout).await;
        };
        tokio::select! {
            biased;
            () = stopped => {}
            () = self.ship(tasks, &is_stopping) => {}
        }
        self.save();
    }

    /// Returns when `is_stopping` is set and all lines were sent.
    async fn ship(
        &mut self,
        mut tasks: watch::Receiver<Vec<ShippedTask>>,
        is_stopping: &AtomicBool,
    ) {
        let mut find_at = Instant::now();
        let mut save_at = Instant::now() + SAVE_INTERVAL;
        let mut clean_up_at = Instant::now();
        loop {
            self.tails.is_stopping = is_stopping.load(Ordering::Relaxed);
            // Search even while the target does not respond, because Nomad deletes old files. An open file stays readable.
            if tasks.has_changed().unwrap_or(false) || find_at <= Instant::now() {
                if self.batch.line_count() == 0 {
                    self.tails.remove_finished();
                }
                self.tails
                    .find_files(&tasks.borrow_and_update(), &self.positions, &self.batch);
                find_at = Instant::now() + FIND_INTERVAL;
            }
            if clean_up_at <= Instant::now() {
                self.positions
                    .remove_deleted(|path| self.tails.contains(path));
                clean_up_at = Instant::now() + CLEANUP_INTERVAL;
            }
            if save_at <= Instant::now() {
                self.save();
                save_at = Instant::now() + SAVE_INTERVAL;
            }
            if self.is_due() && self.fill_batch() {
                self.send_batch().await;
                continue;
            }
            if self.tails.is_stopping && self.batch.line_count() == 0 && self.tails.is_finished() {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the delay after a failure is over. It is short while the shipper stops, because little time is left.
    fn is_due(&self) -> bool {
        let delay = match self.tails.is_stopping {
            true => self.delay.min(RETRY_DELAY),
            false => self.delay,
        };
        self.sent_at.elapsed() >= delay
    }

    /// Reads lines unless the batch has some that must be sent again. Returns whether it has any.
    fn fill_batch(&mut self) -> bool {
        if self.batch.line_count() > 0 {
            return true;
        }
        // The target may accept the configured sizes again.
        if self.accepted_requests >= REQUESTS_BEFORE_RAISE {
            self.accepted_requests = 0;
            self.batch_bytes_max = self
                .batch_bytes_max
                .saturating_mul(2)
                .min(self.config.batch_bytes);
            let line_bytes = self.tails.line_bytes_max.saturating_mul(2);
            self.tails.line_bytes_max = line_bytes.min(self.config.line_bytes_max());
        }
        self.batch.bytes_max = self.batch_bytes_max;
        self.tails.fill(&mut self.batch);
        self.batch.finish();
        self.refusals = 0;
        self.read_at = Instant::now();
        self.batch.line_count() > 0
    }

    /// Sends the batch once. Afterwards, it is empty unless it must be sent again as it is. Lines that the target did not
    /// store are read again.
    async fn send_batch(&mut self) {
        let result = self.sink.send(&mut self.batch).await;
        self.sent_at = Instant::now();
        self.delay = Duration::ZERO;
        match result {
            SendResult::Stored(unstored) => {
                if !self.handle_stored(&unstored) {
                    self.handle_failure(&unstored.reason);
                }
            }
            SendResult::TooLarge => self.reduce_size(),
            SendResult::LinesTooLong(max) => self.cut_lines(max),
            SendResult::MetadataRefused => {
                warn!(
                    "Loki does not accept structured metadata, so lines have only the fields in `labels`; set \
                     allow_structured_metadata = true in Loki's limits_config, and restart this program"
                );
                self.batch.omit_metadata();
                self.read_again();
            }
            SendResult::Retry(retry) => {
                self.handle_failure(&retry.reason);
                if !self.handle_refusal(&retry) && self.read_at.elapsed() < TIMESTAMP_AGE_MAX {
                    return;
                }
                self.read_again();
            }
        }
        self.batch.clear();
    }

    /// After several refusals, sends the lines of each file alone, because those of one file may be the cause. Returns
    /// whether this is so.
    fn handle_refusal(&mut self, retry: &Retry) -> bool {
        self.refusals += u32::from(retry.is_refused);
        let refusals_max = match self.tails.is_refused_batch {
            true => 1,
            false => REFUSALS_MAX,
        };
        if self.refusals < refusals_max {
            if let Some(after) = retry.after {
                self.delay = after.clamp(RETRY_DELAY, RETRY_DELAY_MAX);
            }
            return false;
        }
        self.refusal.clone_from(&retry.reason);
        let is_alone = self.batch.parts.len() == 1;
        for part in &self.batch.parts {
            self.tails
                .delay(&part.path, self.batch.body.len(), is_alone);
        }
        true
    }

    /// Advances the positions of the stored and the rejected lines. Returns whether there were any.
    fn handle_stored(&mut self, unstored: &Unstored) -> bool {
        let (mut lines, mut bytes, mut rejected) = (0, 0, unstored.rejected_unnamed);
        let is_before = |end: usize| move |line: &usize| *line < end;
        for (at, part) in self.batch.parts.iter().enumerate() {
            let all = self.batch.lines_of(at);
            let next = unstored.waiting.partition_point(is_before(all.start));
            let waiting = unstored.waiting.get(next).filter(|line| **line < all.end);
            let done = all.start..waiting.copied().unwrap_or(all.end);
            rejected += (unstored.rejected.partition_point(is_before(done.end))
                - unstored.rejected.partition_point(is_before(done.start)))
                as u64;
            lines += done.len() as u64;
            bytes += self.batch.bytes_of(done.clone());
            if !done.is_empty() {
                if let Some((previous, end)) = &part.previous {
                    self.positions.set(previous, *end);
                }
                self.positions
                    .set(&part.path, self.batch.end_of(done.end - 1));
            }
            match waiting {
                None => self.tails.resume(&part.path),
                Some(_) => {
                    self.tails.rewind(&self.batch, at, &self.positions);
                    self.tails.delay(&part.path, self.batch.body.len(), true);
                    self.refusal.clone_from(&unstored.reason);
                }
            }
        }
        if rejected > 0 {
            warn!(
                refused = rejected,
                why = unstored.reason,
                "the target rejected lines; they are not sent again"
            );
        }
        let mut status = self.status.lock();
        status.lines += lines.saturating_sub(rejected);
        status.bytes += bytes;
        status.rejected += rejected;
        if lines == 0 {
            return false;
        }
        self.failures = 0;
        self.accepted_requests += 1;
        status.failing_since = 0;
        status.refused_files = self.tails.refused_files();
        let reason = match status.refused_files {
            0 => &unstored.reason,
            _ => &self.refusal,
        };
        status.error.clone_from(reason);
        true
    }

    /// Reports a failure, and delays the next request.
    fn handle_failure(&mut self, reason: &str) {
        warn_rarely!(reason, why = reason, "cannot send logs; retrying");
        let factor = 2_u32.saturating_pow(self.failures);
        self.delay = RETRY_DELAY.saturating_mul(factor).min(RETRY_DELAY_MAX);
        self.failures = self.failures.saturating_add(1);
        let mut status = self.status.lock();
        reason.clone_into(&mut status.error);
        if status.failing_since == 0 {
            status.failing_since = now().0;
        }
    }

    /// Reads the lines of the batch again.
    fn read_again(&mut self) {
        for part in 0..self.batch.parts.len() {
            self.tails.rewind(&self.batch, part, &self.positions);
        }
    }

    /// Sends smaller requests for a while, and cuts lines that are too large for one.
    fn reduce_size(&mut self) {
        self.accepted_requests = 0;
        let bytes = self.batch.body.len();
        if self.batch.line_count() > 1 {
            self.batch_bytes_max = self.batch_bytes_max.min(bytes) / 2;
        } else if bytes > LINE_BYTES_MIN {
            self.tails.line_bytes_max = self.tails.line_bytes_max.min(bytes) / 2;
        } else {
            self.handle_stored(&Unstored {
                rejected: vec![0],
                reason: "a single line exceeds the target's size limit".to_owned(),
                ..Unstored::default()
            });
            return;
        }
        self.read_again();
    }

    /// Sends the lines again that the target has discarded because they are longer than `max` bytes, in shorter pieces.
    fn cut_lines(&mut self, max: usize) {
        let waiting = match max < self.tails.line_bytes_max {
            true => self.batch.longer_than(max),
            false => Vec::new(),
        };
        let reason = format!("the target discards lines over {max} bytes");
        let rejected_unnamed = u64::from(waiting.is_empty());
        self.handle_stored(&Unstored {
            waiting,
            rejected_unnamed,
            reason,
            ..Unstored::default()
        });
        if rejected_unnamed == 0 {
            warn!(
                max,
                "the target discards long lines; cutting them from now on"
            );
            self.config.max_line_bytes = Some(max);
            self.tails.line_bytes_max = max;
            for part in &self.batch.parts {
                self.tails.resume(&part.path);
            }
        }
    }

    fn save(&mut self) {
        // Make the accepted lines durable before the positions, so that a crash cannot lose lines.
        let synced = self.sink.sync().map_err(|error| error_chain(&error));
        let saved = synced.and_then(|()| {
            self.positions
                .save(&self.data_dir)
                .map_err(|error| error_chain(&error))
        });
        if let Err(error) = saved {
            warn!(
                error,
                "cannot save the positions in log files; lines are sent again after a restart"
            );
        }
        let mut status = self.status.lock();
        status.files = self.tails.len();
        status.pending_bytes = self.tails.pending_bytes();
        status.lost_bytes = self.tails.lost_bytes;
        status.refused_files = self.tails.refused_files();
    }
}

impl RunningShipper {
    /// The current status.
    pub fn status(&self) -> ShipperStatus {
        self.status.lock().clone()
    }

    /// Saves the positions and stops the thread.
    pub async fn stop(self) {
        // This fails if the shipper has stopped already.
        let _ = self.stop.send(());
        let _ = self.stopped.await;
    }
}
