use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_telemetry::prometheus::Exposition;
use tidings_text::go_format::GoDuration;

use crate::Error;
use crate::data_lock::DataLock;
use crate::direct::ShipperStatus;
use crate::last_lines::LastLinesStatus;
use crate::state_file::replace_file;

/// Status of the collector, for `tidings logs status`, `/health` and `/metrics`. The JSON field names are released.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CollectorStatus {
    /// When this was saved, in Unix milliseconds.
    #[serde(rename = "at")]
    pub saved_at: u64,
    /// Whether the collector runs.
    pub state: RunState,
    /// The error that ended the collector. Empty if there was none.
    pub exit_error: String,
    /// ID of the node.
    pub node_id: String,
    /// Whether an event stream is open.
    #[serde(rename = "events_flow")]
    pub is_streaming: bool,
    /// When the latest list was received, in Unix milliseconds; 0 before the first.
    pub listed_at: u64,
    /// Tracked allocations.
    pub allocations: usize,
    /// Tasks whose logs are collected.
    pub collected: usize,
    /// How many times the configuration was written.
    pub generations: u64,
    /// Time from the latest change to the written configuration, in milliseconds.
    pub last_change_ms: u64,
    /// Failed requests to Nomad.
    pub nomad_errors: u64,
    /// Why the latest list of allocations failed. Empty if it succeeded.
    pub nomad_error: String,
    /// Since when lists have failed, in Unix milliseconds; 0 if they succeed.
    pub nomad_failing_since: u64,
    /// Log files that are kept open so that their inodes are not reused.
    pub files_held: usize,
    /// Why the latest configuration could not be written. Empty if it was.
    pub write_error: String,
    /// Sources in the configuration that Vector has not created for a minute.
    pub unread_sources: usize,
    /// Whether Vector has read nothing for a minute, although there are unread lines.
    #[serde(rename = "vector_stalled")]
    pub is_vector_stalled: bool,
    /// Why the log files cannot be found. Empty if they can.
    pub alloc_dir_error: String,
    /// Invalid settings in jobs, latest last.
    #[serde(rename = "problems")]
    pub job_problems: Vec<String>,
    /// Allocations that are still in the configuration, and why.
    #[serde(rename = "staying")]
    pub retained: Vec<RetainedAllocation>,
    /// Status of the shipper. `None` if Vector reads the logs.
    pub direct: Option<ShipperStatus>,
    /// `None` unless the last lines of failed tasks are published.
    pub last_lines: Option<LastLinesStatus>,
}

/// Whether a collector runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunState {
    /// An earlier version saved the status, so only its age reveals the end of the collector.
    #[default]
    Unknown,
    /// It runs.
    Running,
    /// It was stopped, or has ended with an error.
    Stopped,
    /// It has ended without saving its status.
    Killed,
}

/// An allocation that is still in the configuration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RetainedAllocation {
    /// ID.
    pub alloc_id: String,
    /// Name of the job.
    pub job: String,
    /// The serialized `RetentionReason`, such as `unread`.
    #[serde(rename = "why")]
    pub reason: String,
}

/// Maximum number of job problems to keep.
pub(crate) const JOB_PROBLEMS_MAX: usize = 20;
/// How long the target or Nomad may fail before the collector counts as unhealthy. This covers the first four retries.
const FAILURE_MS_MAX: u64 = 5000;
/// How long the collector counts as unhealthy after the target has rejected all lines, unless it stores one.
const REJECTION_MS: u64 = 60_000;
/// How old the status of a working collector can be. It saves one at least every five seconds.
const STATUS_AGE_MS_MAX: u64 = 20_000;
/// How old the latest list may be if no event stream is open.
const LIST_AGE_MS_MAX: u64 = 120_000;

/// The length of an outage, which can be days: `7s`, `26h3m10s`.
fn whole_seconds(millis: u64) -> GoDuration {
    GoDuration(Duration::from_secs(millis / 1000))
}

impl ShipperStatus {
    /// Why lines do not arrive. `None` if they do, or if they are late for a short time only.
    fn problem(&self, now_ms: u64) -> Option<String> {
        let failing_ms = match self.failing_since {
            0 => 0,
            since => now_ms.saturating_sub(since),
        };
        match self.refused_files {
            _ if failing_ms > FAILURE_MS_MAX => Some(format!(
                "the target has accepted no lines for {}: {}",
                whole_seconds(failing_ms),
                self.error
            )),
            _ if !self.file_error.is_empty() => Some(self.file_error.clone()),
            0 if self.all_rejected_at > 0 && now_ms < self.all_rejected_at + REJECTION_MS => {
                Some(format!("the target rejects all lines: {}", self.error))
            }
            0 => None,
            files => Some(format!(
                "the target refuses the lines of {files} log files: {}",
                self.error
            )),
        }
    }
}

impl CollectorStatus {
    fn path(data_dir: &Path) -> PathBuf {
        data_dir.join("status.json")
    }

    /// Loads the status that a collector saved.
    ///
    /// # Errors
    /// If there is none.
    pub fn load(data_dir: &Path) -> Result<CollectorStatus, Error> {
        let path = CollectorStatus::path(data_dir);
        let was_free = DataLock::is_free(data_dir);
        let bytes = fs::read(&path).map_err(Error::file("read", &path))?;
        let status = serde_json::from_slice::<CollectorStatus>(&bytes);
        let mut status = status.map_err(|error| Error::file("read", &path)(error.into()))?;
        // A collector may have started or stopped meanwhile.
        if status.state == RunState::Running && was_free && DataLock::is_free(data_dir) {
            status.state = RunState::Killed;
        }
        Ok(status)
    }

    /// Whether the collector has ended.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, RunState::Stopped | RunState::Killed)
    }

    pub(crate) fn record_nomad_error(&mut self, error: String, now_ms: u64) {
        self.nomad_errors += 1;
        self.nomad_error = error;
        if self.nomad_failing_since == 0 {
            self.nomad_failing_since = now_ms;
        }
    }

    pub(crate) fn save(&self, data_dir: &Path) -> Result<(), Error> {
        let bytes = serde_json::to_vec_pretty(self).expect("all map keys are strings");
        replace_file(&CollectorStatus::path(data_dir), &bytes)
    }

    /// Why the collector is unhealthy. `None` if it is healthy.
    pub fn problem(&self, now_ms: u64) -> Option<String> {
        let age = now_ms.saturating_sub(self.saved_at);
        if self.has_ended() {
            let how = match (self.state, self.exit_error.as_str()) {
                (RunState::Killed, _) => "it was killed or has crashed".to_owned(),
                (_, "") => "it was stopped".to_owned(),
                (_, error) => error.to_owned(),
            };
            return Some(format!("the collector is not running: {how}"));
        }
        if age > STATUS_AGE_MS_MAX {
            return Some(format!(
                "the collector has not saved its status for {}: it hangs, has ended, or cannot write to its data directory",
                whole_seconds(age)
            ));
        }
        for error in [&self.write_error, &self.alloc_dir_error] {
            if !error.is_empty() {
                return Some(error.clone());
            }
        }
        if let Some(problem) = self.direct.as_ref().and_then(|it| it.problem(now_ms)) {
            return Some(problem);
        }
        if self.unread_sources > 0 {
            return Some(format!(
                "Vector does not read {} of its sources: it does not run, or rejects its configuration; see its log",
                self.unread_sources
            ));
        }
        if self.is_vector_stalled {
            let problem = "Vector has read no waiting line for a minute: it does not run, or its sinks accept nothing; see its log";
            return Some(problem.to_owned());
        }
        let since = now_ms.saturating_sub(self.listed_at);
        let is_failing = self.nomad_failing_since > 0
            && now_ms.saturating_sub(self.nomad_failing_since) > FAILURE_MS_MAX;
        match self.listed_at {
            _ if is_failing => Some(format!("cannot list the allocations: {}", self.nomad_error)),
            0 => Some("no response from Nomad since the start".to_owned()),
            _ if since > LIST_AGE_MS_MAX && !self.is_streaming => Some(format!(
                "no response from Nomad for {}",
                whole_seconds(since)
            )),
            _ => self.last_lines.as_ref()?.problem(now_ms),
        }
    }

    /// The metrics in the text format of Prometheus.
    pub fn metrics(&self, now_ms: u64) -> String {
        let mut text = Exposition::default();
        let listed = now_ms.saturating_sub(self.listed_at) as f64 / 1000.0;
        text.gauge(
            "tidings_logs_healthy",
            "Whether the collector is healthy.",
            u8::from(self.problem(now_ms).is_none()),
        );
        text.gauge(
            "tidings_logs_events_flow",
            "Whether an event stream is open.",
            u8::from(self.is_streaming),
        );
        text.gauge(
            "tidings_logs_listed_seconds_ago",
            "Time since the latest list of allocations.",
            listed,
        );
        text.gauge(
            "tidings_logs_allocations",
            "Tracked allocations.",
            self.allocations,
        );
        text.gauge(
            "tidings_logs_tasks_collected",
            "Tasks whose logs are collected.",
            self.collected,
        );
        text.counter(
            "tidings_logs_generations_total",
            "Written configurations.",
            self.generations,
        );
        text.gauge(
            "tidings_logs_last_change_seconds",
            "Time from the latest change to the written configuration.",
            self.last_change_ms as f64 / 1000.0,
        );
        text.counter(
            "tidings_logs_nomad_errors_total",
            "Failed requests to Nomad.",
            self.nomad_errors,
        );
        text.gauge(
            "tidings_logs_files_held",
            "Log files that are kept open so that their inodes are not reused.",
            self.files_held,
        );
        text.gauge(
            "tidings_logs_unread_sources",
            "Sources in the configuration that Vector has not created for a minute.",
            self.unread_sources,
        );
        if let Some(direct) = &self.direct {
            text.counter(
                "tidings_logs_shipped_lines_total",
                "Lines that the target accepted.",
                direct.lines,
            );
            text.counter(
                "tidings_logs_shipped_bytes_total",
                "Size of the shipped lines.",
                direct.bytes,
            );
            text.counter(
                "tidings_logs_refused_lines_total",
                "Lines that the target rejected.",
                direct.rejected,
            );
            text.gauge(
                "tidings_logs_refused_files",
                "Log files whose lines the target refuses, while it accepts others.",
                direct.refused_files,
            );
            text.gauge(
                "tidings_logs_behind_bytes",
                "Bytes in log files that the target has not accepted yet.",
                direct.pending_bytes,
            );
            text.counter(
                "tidings_logs_lost_bytes_total",
                "Bytes that are known to be lost. The size of files that were never seen is unknown.",
                direct.lost_bytes,
            );
            text.counter(
                "tidings_logs_lost_files_total",
                "Log files that are lost wholly or in part.",
                direct.lost_files,
            );
            text.gauge(
                "tidings_logs_deleted_bytes",
                "Size of the deleted log files that are kept open for the target.",
                direct.deleted_bytes,
            );
        }
        if let Some(last_lines) = &self.last_lines {
            last_lines.write_metrics(&mut text);
        }
        text.into_text()
    }
}
