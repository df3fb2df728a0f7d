use serde::{Deserialize, Serialize};

use super::json::Json;

/// Maximum length of a message in a status. The object has the whole message.
pub(super) const MESSAGE_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a state or a reason.
pub(super) const WORD_BYTES_MAX: usize = 128;

/// The field `Status` of a payload: what `kubectl get` shows about an object, in the same form for all kinds.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Status {
    /// One word, such as `Running` or `CrashLoopBackOff`.
    pub(super) state: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) message: String,
    /// Ready containers or replicas, or successful Pods of a Job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ready: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) desired: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) failures: Vec<Failure>,
}

/// The eviction of a Pod, or the latest failure of one of its containers.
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
}

/// Its name is the `Type` of the event that first has the failure. Of several new ones, the first in this order is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum FailureKind {
    Evicted,
    #[serde(rename = "ContainerOOMKilled")]
    ContainerOomKilled,
    ContainerCrashed,
    ImagePullFailed,
}

impl Status {
    pub(super) fn new(state: &str) -> Status {
        Status {
            state: state.to_owned(),
            ..Status::default()
        }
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
            FailureKind::ContainerOomKilled => "ContainerOOMKilled",
            FailureKind::ContainerCrashed => "ContainerCrashed",
            FailureKind::ImagePullFailed => "ImagePullFailed",
        }
    }
}
