use std::collections::VecDeque;
use std::fs;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidings_error_chain::error_chain;
use tidings_rare_warning::warn_rarely;
use tokio::time::timeout;
use tracing::warn;
use xxhash_rust::xxh3::xxh3_128;

use crate::collector::now;
use crate::direct::ShipperStatus;
use crate::out_dir::replace_file;

/// Most gaps that are kept for publishing. Older ones remain in the totals and in the log.
const GAPS_MAX: usize = 256;
/// How many gaps the status shows.
const SHOWN_GAPS_MAX: usize = 5;
/// Shortest time between two events for one stream and reason, in milliseconds. The losses in between become one event.
const EVENT_INTERVAL_MS: u64 = 30_000;
/// Time limit for publishing one event.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(15);

/// Publishes an event, given as JSON, to a timeline. It has an `Id`, so a retry is safe. The error is a sentence.
pub type GapPublisher =
    Arc<dyn Fn(String) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// Calls the publisher with a time limit.
pub(crate) async fn publish_in_time(publisher: &GapPublisher, event: String) -> Result<(), String> {
    let published = timeout(PUBLISH_TIMEOUT, publisher(event)).await;
    published.unwrap_or_else(|_| Err("no response in time".to_owned()))
}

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

/// All losses of lines, also those of earlier runs. Clones share them.
#[derive(Clone)]
pub(crate) struct Gaps {
    path: PathBuf,
    state: Arc<Mutex<State>>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct State {
    /// When a shipper first used this data directory, in Unix milliseconds. Earlier deletions are not losses.
    watching_since: u64,
    files: u64,
    bytes: u64,
    /// Latest last.
    entries: VecDeque<Entry>,
    /// Why the latest event could not be published.
    #[serde(skip)]
    error: String,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    gap: Gap,
    /// When its event is published, in Unix milliseconds.
    due_at: u64,
    /// Whether the timeline may have its event, so that it must not change.
    is_sent: bool,
    is_published: bool,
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

    fn add(&mut self, other: &Loss) {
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
    fn event(&self) -> String {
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

impl Gaps {
    pub(crate) fn load(data_dir: &Path) -> Gaps {
        let path = data_dir.join("gaps.json");
        let state = fs::read(&path).ok().and_then(|bytes| {
            let state = serde_json::from_slice(&bytes);
            let report = |error: &_| warn!(path = %path.display(), %error, "cannot read the earlier losses of lines");
            state.inspect_err(report).ok()
        });
        let state = state.unwrap_or_else(|| State {
            watching_since: now().0,
            ..State::default()
        });
        Gaps {
            path,
            state: Arc::new(Mutex::new(state)),
        }
    }

    pub(crate) fn save(&self) {
        let state = self.state.lock();
        let bytes = serde_json::to_vec(&*state).expect("all map keys are strings");
        if let Err(error) = replace_file(&self.path, &bytes) {
            let error = error_chain(&error);
            warn_rarely!(error, error, "cannot save the losses of lines");
        }
    }

    /// When a shipper first used this data directory, in Unix milliseconds.
    pub(crate) fn watching_since(&self) -> u64 {
        self.state.lock().watching_since
    }

    /// Counts, logs and saves losses of a stream.
    pub(crate) fn record(&self, source: &GapSource, mut losses: Vec<Loss>) {
        losses.dedup_by(|next, first| {
            let is_same = next.reason == first.reason;
            if is_same {
                first.add(next);
            }
            is_same
        });
        let mut state = self.state.lock();
        for loss in losses {
            warn!(
                job = source.job,
                alloc_id = source.alloc_id,
                task = source.task,
                stream = source.stream,
                files = loss.files,
                bytes = loss.bytes,
                why = loss.message(),
                "lines of a task are lost"
            );
            state.files = state.files.saturating_add(loss.files);
            state.bytes = state.bytes.saturating_add(loss.bytes);
            let now = now().0;
            let mut entries = state.entries.iter_mut();
            let latest =
                entries.rfind(|it| it.gap.source == *source && it.gap.loss.reason == loss.reason);
            let due_at = match latest {
                Some(latest) if !latest.is_sent && latest.due_at > now => {
                    latest.gap.loss.add(&loss);
                    continue;
                }
                Some(latest) => now.max(latest.due_at.min(now) + EVENT_INTERVAL_MS),
                None => now,
            };
            let source = source.clone();
            state.entries.push_back(Entry {
                gap: Gap { source, loss },
                due_at,
                is_sent: false,
                is_published: false,
            });
            if state.entries.len() > GAPS_MAX {
                state.entries.pop_front();
            }
        }
        drop(state);
        self.save();
    }

    /// Adds the losses to a status.
    pub(crate) fn report(&self, status: &mut ShipperStatus) {
        let state = self.state.lock();
        let hidden = state.entries.len().saturating_sub(SHOWN_GAPS_MAX);
        let latest = state.entries.iter().skip(hidden);
        status.gaps = latest.map(|it| it.gap.clone()).collect();
        (status.lost_files, status.lost_bytes) = (state.files, state.bytes);
        status.gap_event_error.clone_from(&state.error);
    }

    /// Publishes the gaps that are due at `time`, in Unix milliseconds. A gap that fails is retried by the next call.
    pub(crate) async fn publish(&self, publisher: &GapPublisher, time: u64) {
        let due: Vec<_> = {
            let mut state = self.state.lock();
            let entries = state.entries.iter_mut();
            let due = entries.filter(|it| !it.is_published && it.due_at <= time);
            let send = |entry: &mut Entry| {
                entry.is_sent = true;
                entry.gap.clone()
            };
            due.map(send).collect()
        };
        // A token may lack the permission for one namespace only, so a failure does not stop the others.
        let mut failure = String::new();
        for gap in due {
            match publish_in_time(publisher, gap.event()).await {
                Ok(()) => {
                    let mut state = self.state.lock();
                    for entry in state.entries.iter_mut().filter(|it| it.gap == gap) {
                        entry.is_published = true;
                    }
                    drop(state);
                    self.save();
                }
                Err(error) => {
                    warn_rarely!(
                        error,
                        error,
                        "cannot publish an event about lost lines; retrying"
                    );
                    self.state.lock().error.clone_from(&error);
                    failure = error;
                }
            }
        }
        self.state.lock().error = failure;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn losses_in_quick_succession_are_merged_and_published_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let gaps = Gaps::load(folder.path());
        for time in [1000, 2000, 3000] {
            let loss = Loss::unseen(2, Some(time), Some(time + 500));
            gaps.record(&GapSource::default(), vec![loss]);
        }
        let failing: GapPublisher = Arc::new(|_| Box::pin(async { Err("no leader".to_owned()) }));
        gaps.publish(&failing, now().0).await;
        assert_eq!(gaps.state.lock().error, "no leader");

        let events = Arc::new(Mutex::new(Vec::new()));
        let received = events.clone();
        let publisher: GapPublisher = Arc::new(move |event| {
            let event: Value = serde_json::from_str(&event).unwrap();
            received.lock().push(event["Payload"]["Gap"].clone());
            Box::pin(async { Ok(()) })
        });
        for _ in 0..2 {
            Gaps::load(folder.path())
                .publish(&publisher, u64::MAX)
                .await;
        }
        let events = events.lock();
        let extent = |gap: &Value| json!([gap["Files"], gap["From"], gap["To"]]);
        assert_eq!(
            events.iter().map(extent).collect::<Vec<_>>(),
            [
                json!([2, "1970-01-01T00:00:01.000Z", "1970-01-01T00:00:01.500Z"]),
                json!([4, "1970-01-01T00:00:02.000Z", "1970-01-01T00:00:03.500Z"]),
            ]
        );
        assert_eq!(Gaps::load(folder.path()).state.lock().files, 6);
    }
}
