use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use xxhash_rust::xxh3::xxh3_128;

use crate::clock::now;

/// Lines of a task that never reach the target. The JSON field names are stored and released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Whose lines are lost.
    #[serde(flatten)]
    pub source: GapSource,
    /// How much is lost, and why.
    #[serde(flatten)]
    pub loss: Loss,
}

/// The stream of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GapSource {
    /// Namespace of the job.
    pub namespace: String,
    /// ID of the job.
    pub job: String,
    /// ID of the allocation.
    pub alloc_id: String,
    /// Name of the task.
    pub task: String,
    /// `stdout` or `stderr`.
    pub stream: String,
    /// Name of the node.
    pub node_name: String,
}

/// The extent and the reason of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// Why the lines are lost.
    pub reason: LossReason,
    /// Log files that are lost, wholly or in part.
    pub files: u64,
    /// The bytes that are known to be lost.
    pub bytes: u64,
    /// Whether no further bytes can be lost. The size of a file that was never seen is unknown.
    pub is_exact: bool,
    /// When the first lost line was written, in Unix milliseconds. `None` if it is unknown.
    pub from: Option<u64>,
    /// When the last one was written.
    pub to: u64,
}

/// Why lines are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LossReason {
    /// Nomad deleted files that the collector did not have open.
    FilesDeleted,
    /// The deleted files that waited for the target exceeded their limit.
    BacklogFull,
    /// The collector stopped while deleted files waited for the target.
    CollectorStopped,
    /// A program truncated a file.
    FileTruncated,
}

impl GapSource {
    /// Takes the names from the fields of a task's lines.
    pub(crate) fn new(fields: &Map<String, Value>, stream: &str) -> GapSource {
        let text = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
        GapSource {
            namespace: text("namespace").to_owned(),
            job: text("job_name").to_owned(),
            alloc_id: text("alloc_id").to_owned(),
            task: text("task_name").to_owned(),
            stream: stream.to_owned(),
            node_name: text("node_name").to_owned(),
        }
    }
}

impl Loss {
    /// Files whose size is unknown. `to` is now by default.
    pub(crate) fn unseen(files: u64, from: Option<u64>, to: Option<u64>) -> Loss {
        Loss {
            reason: LossReason::FilesDeleted,
            files,
            bytes: 0,
            is_exact: false,
            from,
            to: to.unwrap_or_else(|| now().0).max(from.unwrap_or(0)),
        }
    }

    pub(super) fn add(&mut self, other: &Loss) {
        self.files = self.files.saturating_add(other.files);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.is_exact &= other.is_exact;
        self.from = self.from.into_iter().chain(other.from).min();
        self.to = self.to.max(other.to);
    }

    /// A sentence that says what is lost and why.
    pub fn message(&self) -> String {
        let files = match self.files {
            1 => "1 log file".to_owned(),
            files => format!("{files} log files"),
        };
        let cause = match self.reason {
            LossReason::FilesDeleted => format!(
                "Nomad deleted {files} while the collector was not running, or before it could read the lines"
            ),
            LossReason::BacklogFull => format!(
                "Nomad deleted {files} that the target had not accepted, beyond the limit max_deleted_bytes"
            ),
            LossReason::CollectorStopped => format!(
                "The collector stopped before the target had accepted {files} that Nomad had deleted"
            ),
            LossReason::FileTruncated => {
                format!("A program truncated {files} before the target had accepted the lines")
            }
        };
        match (self.is_exact, self.bytes) {
            (true, bytes) => format!("{cause}; {bytes} bytes are lost"),
            (false, 0) => format!("{cause}; an unknown number of lines is lost"),
            (false, bytes) => format!("{cause}; at least {bytes} bytes are lost"),
        }
    }
}

impl Gap {
    /// The event `Tidings.GapDetected` as JSON.
    pub(super) fn event(&self) -> String {
        let Gap { source, loss } = self;
        let time = |millis: u64| {
            let time = jiff::Timestamp::from_millisecond(millis as i64);
            format!("{:.3}", time.unwrap_or_default())
        };
        let mut gap = json!({
            "Source": "logs", "To": time(loss.to), "Reason": loss.reason, "Message": loss.message(),
            "JobID": source.job, "AllocationID": source.alloc_id, "Task": source.task, "Stream": source.stream,
            "NodeName": source.node_name, "Files": loss.files,
        });
        if let Some(from) = loss.from {
            gap["From"] = time(from).into();
        }
        if loss.bytes > 0 {
            gap["Bytes"] = loss.bytes.into();
        }
        let id = format!("gap-{:032x}", xxh3_128(gap.to_string().as_bytes()));
        let mut event = json!({
            "Topic": "Tidings", "Type": "GapDetected", "Key": source.alloc_id, "Id": id, "Payload": { "Gap": gap },
        });
        if !source.namespace.is_empty() {
            event["Namespace"] = source.namespace.clone().into();
        }
        if !source.job.is_empty() {
            event["FilterKeys"] = json!([source.job]);
        }
        event.to_string()
    }
}
