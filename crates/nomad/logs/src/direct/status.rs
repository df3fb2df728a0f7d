use serde::{Deserialize, Serialize};

use super::gap::Gap;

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
    /// Bytes in log files that the target has not accepted yet.
    #[serde(rename = "behind")]
    pub pending_bytes: u64,
    /// Size of the deleted files that are kept open for the target.
    pub deleted_bytes: u64,
    /// Bytes that are known to be lost, also in earlier runs. The size of a file that was never seen is unknown.
    #[serde(rename = "lost")]
    pub lost_bytes: u64,
    /// Log files that are lost wholly or in part, also in earlier runs.
    pub lost_files: u64,
    /// The latest losses, latest last.
    pub gaps: Vec<Gap>,
    /// Why an event about a loss is not on the timeline yet. Empty if there is no such problem.
    pub gap_event_error: String,
    /// Why a log file cannot be read, or the progress cannot be saved. Empty if there is no such problem.
    pub file_error: String,
    /// When the target last rejected every line of several requests, in Unix milliseconds. 0 if it has stored one since.
    pub all_rejected_at: u64,
    /// The latest error of the target. Empty if it has accepted a batch since.
    pub error: String,
    /// Since when the target has accepted no line, in Unix milliseconds. 0 if it accepts them.
    pub failing_since: u64,
    /// Log files whose lines the target refuses, while it accepts others.
    pub refused_files: usize,
}
