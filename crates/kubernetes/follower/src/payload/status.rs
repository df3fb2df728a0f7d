use serde::{Deserialize, Serialize};
use tidings_kubernetes_kinds::{Health, Symptom, Verdict};

use super::json::{Json, first_bytes_on_one_line};

/// Maximum length of a message in a status. The object has the whole message.
pub(super) const MESSAGE_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a state or a reason.
pub(super) const WORD_BYTES_MAX: usize = 128;

/// The field `Status` of a payload: what `kubectl get` shows about an object, in the same form for all kinds.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Status {
    /// One word, such as `Running` or `CrashLoopBackOff`.
    pub(super) state: String,
    /// What the state means, according to the description of the kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) health: Option<Health>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) symptom: Option<Symptom>,
    /// Whether the failure cannot heal by itself.
    #[serde(rename = "Final", skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_final: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) message: String,
    /// Ready containers or replicas, or successful Pods of a Job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ready: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) desired: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) failures: Vec<Failure>,
    /// Passed on from each version of a workload to the next, after its first rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rollout: Option<Rollout>,
}

/// The latest rollout of a workload.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Rollout {
    /// Whether the event of its end is yet to come.
    pub(super) open: bool,
    /// Whether it returns to an earlier template.
    pub(super) rollback: bool,
    /// The digests of the templates before the current one, oldest first.
    pub(super) earlier_templates: Vec<String>,
}

/// The failure of a whole Pod, or the latest failure of one of its containers.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Failure {
    #[serde(rename = "Type")]
    pub(super) kind: FailureKind,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) container: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) reason: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) message: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) image: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) exit_code: Option<i64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) finished_at: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restarts: Option<i64>,
    /// Of a container that ran out of memory.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) memory_limit: String,
    /// The whole termination message of a container. The kubelet limits it to 4 KiB.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) output: String,
}

/// Its name is the `Type` of the event that first has the failure. Of several new ones, the first in this order is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum FailureKind {
    Evicted,
    Failed,
    #[serde(rename = "ContainerOOMKilled")]
    ContainerOomKilled,
    ContainerCrashed,
    ImagePullFailed,
    ContainerStartFailed,
}

impl Status {
    pub(super) fn new(state: &str) -> Status {
        Status {
            state: state.to_owned(),
            ..Status::default()
        }
    }

    /// The status in a payload, if it has one.
    pub(super) fn of_payload(payload: &str) -> Option<Status> {
        serde_json::from_str(Json(payload).get("Status").0).ok()
    }

    /// A payload that has a status, with this one instead.
    pub(super) fn replace_in(&self, payload: &str) -> String {
        let old = Json(payload).get("Status").0;
        let start = old.as_ptr().addr() - payload.as_ptr().addr();
        let new = serde_json::to_string(self).expect("plain data is always JSON");
        [&payload[..start], &new, &payload[start + old.len()..]].concat()
    }

    /// A state with the `message` of a condition or of a container's state.
    pub(super) fn with_message(state: &str, cause: Json<'_>) -> Status {
        Status {
            message: cause.get("message").line(MESSAGE_BYTES_MAX),
            ..Status::new(state)
        }
    }

    pub(super) fn with_counts(self, ready: i64, desired: i64) -> Status {
        Status {
            ready: Some(ready),
            desired: Some(desired),
            ..self
        }
    }
}

impl From<Verdict> for Status {
    fn from(verdict: Verdict) -> Status {
        let (ready, desired) = verdict.counts.unzip();
        Status {
            state: first_bytes_on_one_line(&verdict.state, WORD_BYTES_MAX),
            health: Some(verdict.health),
            symptom: verdict.symptom,
            is_final: verdict.is_final,
            message: first_bytes_on_one_line(&verdict.message, MESSAGE_BYTES_MAX),
            ready,
            desired,
            ..Status::default()
        }
    }
}

impl Failure {
    /// A failure with the `reason` and the `message` of `cause`.
    pub(super) fn new(kind: FailureKind, cause: Json<'_>) -> Failure {
        let [reason, message] = cause.pick(["reason", "message"]);
        Failure {
            kind,
            container: String::new(),
            reason: reason.line(WORD_BYTES_MAX),
            message: message.line(MESSAGE_BYTES_MAX),
            image: String::new(),
            exit_code: None,
            finished_at: String::new(),
            restarts: None,
            memory_limit: String::new(),
            output: String::new(),
        }
    }

    /// Whether two versions of a Pod describe the same failure. A crash moves from `state` to `lastState`, and a failed
    /// pull alternates between two reasons.
    pub(super) fn is_same(&self, other: &Failure) -> bool {
        (self.kind, &self.container, &self.image, &self.finished_at)
            == (
                other.kind,
                &other.container,
                &other.image,
                &other.finished_at,
            )
    }
}

impl FailureKind {
    pub(super) fn event_type(self) -> &'static str {
        match self {
            FailureKind::Evicted => "Evicted",
            FailureKind::Failed => "Failed",
            FailureKind::ContainerOomKilled => "ContainerOOMKilled",
            FailureKind::ContainerCrashed => "ContainerCrashed",
            FailureKind::ImagePullFailed => "ImagePullFailed",
            FailureKind::ContainerStartFailed => "ContainerStartFailed",
        }
    }
}
