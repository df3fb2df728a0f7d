use std::borrow::Cow;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::{Map, Value, json};
use tidings_event::{EventError, Index};
use tidings_timeline::Rejection;

use crate::backend::timeline::{ProposeFailure, ReadFailure};
use crate::backend::upstream::UpstreamFailure;

/// `Retry-After` while a disk is full: an operator has to free space.
const DISK_FULL_RETRY: Duration = Duration::from_secs(30);
/// `Retry-After` while a relay cannot write to its spool: servers have to return, or space has to be freed.
const SPOOL_RETRY: Duration = Duration::from_secs(10);
/// `Retry-After` while the server is overloaded, has no leader or is stopping.
const UNAVAILABLE_RETRY: Duration = Duration::from_secs(1);

/// Longest text of a client that an error message repeats, in characters.
const EXCERPT_CHARS_MAX: usize = 64;

/// An error response: a status, a code for programs, and a sentence that says what is wrong and how to
/// correct it.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) code: Cow<'static, str>,
    pub(crate) message: String,
    /// How long the client should wait before it tries again. Only for temporary errors.
    pub(crate) retry_after: Option<Duration>,
    /// Why a credential was refused, if the client must not know it. Only the log has it.
    reason: Option<Box<str>>,
    /// Boxed, so that results stay small.
    details: Box<Map<String, Value>>,
}

impl ApiError {
    pub(crate) fn new(
        status: StatusCode,
        code: impl Into<Cow<'static, str>>,
        message: impl Into<String>,
    ) -> ApiError {
        ApiError {
            status,
            code: code.into(),
            message: message.into(),
            retry_after: None,
            reason: None,
            details: Box::default(),
        }
    }

    pub(crate) fn bad_request(code: &'static str, message: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, code, message)
    }

    /// 503 for a condition that should soon pass.
    pub(crate) fn unavailable(
        code: impl Into<Cow<'static, str>>,
        message: impl Into<String>,
    ) -> ApiError {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, code, message)
            .with_retry_after(UNAVAILABLE_RETRY)
    }

    pub(crate) fn internal(message: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", message)
    }

    /// Adds a field for programs, next to `Code` and `Message`.
    pub(crate) fn with(mut self, name: &str, value: impl Into<Value>) -> ApiError {
        self.details.insert(String::from(name), value.into());
        self
    }

    pub(crate) fn with_retry_after(mut self, wait: Duration) -> ApiError {
        self.retry_after = Some(wait);
        self
    }

    pub(crate) fn overloaded(message: impl Into<String>) -> ApiError {
        ApiError::unavailable("overloaded", message)
    }

    pub(crate) fn is_overload(&self) -> bool {
        self.code == "overloaded"
    }

    /// All incomplete request bodies together have reached their limit.
    pub(crate) fn bodies_overloaded() -> ApiError {
        ApiError::overloaded("the server is receiving too many requests: send this one again later")
    }

    pub(crate) fn too_many_streams(limit: u64) -> ApiError {
        ApiError::unavailable(
            "too_many_streams",
            format!(
                "{limit} streams are open, which is the limit: try again later, or raise stream.streams_max"
            ),
        )
    }

    pub(crate) fn stopping() -> ApiError {
        ApiError::unavailable(
            "stopping",
            "the server is stopping: send the request again, or to another server",
        )
    }

    /// The caller may not do this. Hides why, as Nomad does.
    pub(crate) fn permission_denied() -> ApiError {
        ApiError::new(
            StatusCode::FORBIDDEN,
            "permission_denied",
            "Permission denied",
        )
    }

    /// The caller may not do this, and may know why.
    pub(crate) fn permission_denied_with(reason: &str) -> ApiError {
        let message = format!("Permission denied: {reason}");
        ApiError::new(StatusCode::FORBIDDEN, "permission_denied", message)
    }

    /// Adds the reason for the log. It must not contain a secret.
    pub(crate) fn because(mut self, reason: impl Into<Box<str>>) -> ApiError {
        self.reason = Some(reason.into());
        self
    }

    /// What the log says about the error.
    pub(crate) fn reason(&self) -> &str {
        self.reason.as_deref().unwrap_or(&self.message)
    }

    /// Whether a credential was checked and refused, rather than not checked.
    pub(crate) fn is_denial(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    /// The body, or one line of it, takes too long to arrive.
    pub(crate) fn body_timeout(message: String) -> ApiError {
        ApiError::new(StatusCode::REQUEST_TIMEOUT, "body_timeout", message)
    }

    pub(crate) fn body_too_large(limit: usize) -> ApiError {
        ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "transaction_too_large",
            format!(
                "the request's body has more than {limit} bytes: split it, or stream it as application/x-ndjson"
            ),
        )
    }

    /// A strict subscriber asks for an index beyond the next one: it knows another timeline, or this one from
    /// before a reset.
    pub(crate) fn index_ahead(wanted: Index, newest: Index) -> ApiError {
        ApiError::new(
            StatusCode::CONFLICT,
            "index_ahead",
            format!("index {wanted} does not exist: the newest is {newest}, so the index is of another timeline or from before a reset; begin with the newest, or with from=snapshot"),
        )
        .with("Newest", newest.get())
    }

    /// Retention has removed the frame.
    pub(crate) fn index_gone(wanted: Index, oldest: Index) -> ApiError {
        ApiError::new(
            StatusCode::GONE,
            "index_gone",
            format!("index {wanted} is no longer retained: begin with the oldest, {oldest}, or with from=snapshot"),
        )
        .with("Oldest", oldest.get())
    }

    /// This server lacks the frame and cannot find out whether it exists.
    pub(crate) fn index_behind(wanted: Index, failure: &ReadFailure) -> ApiError {
        ApiError::unavailable(
            "behind",
            format!(
                "this server does not have index {wanted} yet and cannot check whether it exists ({failure}): try again later, or ask another server"
            ),
        )
    }

    /// `{"Error":{…}}`.
    pub(crate) fn to_json(&self) -> Value {
        let mut error = Map::new();
        error.insert(String::from("Code"), json!(self.code));
        error.insert(String::from("Message"), json!(self.message));
        error.extend(Map::clone(&self.details));
        json!({ "Error": error })
    }
}

/// The beginning of a text that a client sent, for an error message.
pub(crate) fn excerpt(text: &str) -> String {
    text.chars().take(EXCERPT_CHARS_MAX).collect()
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut body = self.to_json().to_string();
        body.push('\n');
        let mut response = (
            self.status,
            [(header::CONTENT_TYPE, "application/json")],
            body,
        )
            .into_response();
        set_retry_after(response.headers_mut(), self.retry_after);
        response
    }
}

fn set_retry_after(headers: &mut HeaderMap, wait: Option<Duration>) {
    if let Some(wait) = wait {
        // In whole seconds, rounded up. At least 1, because 0 allows an immediate retry.
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds.max(1)));
    }
}

impl From<EventError> for ApiError {
    fn from(error: EventError) -> ApiError {
        let status = if error.is_size() {
            StatusCode::PAYLOAD_TOO_LARGE
        } else {
            StatusCode::BAD_REQUEST
        };
        ApiError::new(status, error.code(), error.to_string())
    }
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> ApiError {
        let status = match rejection {
            Rejection::NoEntry => StatusCode::NOT_FOUND,
            Rejection::CasMismatch { .. }
            | Rejection::PartlyDuplicate { .. }
            | Rejection::SequenceGap { .. }
            | Rejection::EpochTooOld { .. }
            | Rejection::EpochInFuture { .. } => StatusCode::CONFLICT,
            Rejection::TooManyPublishers { .. } | Rejection::TooManyRecords { .. } => {
                StatusCode::INSUFFICIENT_STORAGE
            }
        };
        let error = ApiError::new(status, rejection.code(), rejection.to_string());
        match rejection {
            Rejection::CasMismatch { current, .. } => error.with("ModifyIndex", current),
            Rejection::PartlyDuplicate { index } => error.with("Index", index.get()),
            Rejection::SequenceGap { expected, .. } => error.with("Expected", expected),
            Rejection::TooManyPublishers { .. } => error.with_retry_after(DISK_FULL_RETRY),
            Rejection::NoEntry
            | Rejection::EpochTooOld { .. }
            | Rejection::EpochInFuture { .. }
            | Rejection::TooManyRecords { .. } => error,
        }
    }
}

impl From<ProposeFailure> for ApiError {
    fn from(failure: ProposeFailure) -> ApiError {
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        let (status, wait) = match failure {
            ProposeFailure::Overloaded { retry_after } => (unavailable, Some(retry_after)),
            ProposeFailure::DiskFull { .. } => {
                (StatusCode::INSUFFICIENT_STORAGE, Some(DISK_FULL_RETRY))
            }
            ProposeFailure::StateFull { .. } => (StatusCode::INSUFFICIENT_STORAGE, None),
            ProposeFailure::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, None),
            ProposeFailure::NoLeader | ProposeFailure::Unknown => {
                (unavailable, Some(UNAVAILABLE_RETRY))
            }
            ProposeFailure::SpoolFull { .. } => {
                (StatusCode::INSUFFICIENT_STORAGE, Some(SPOOL_RETRY))
            }
            ProposeFailure::SpoolFailed { .. } => (unavailable, Some(SPOOL_RETRY)),
            ProposeFailure::Stopped => return ApiError::stopping(),
        };
        let error = ApiError::new(status, failure.code(), failure.to_string());
        match wait {
            Some(wait) => error.with_retry_after(wait),
            None => error,
        }
    }
}

impl From<UpstreamFailure> for ApiError {
    fn from(failure: UpstreamFailure) -> ApiError {
        let message = failure.to_string();
        match failure {
            UpstreamFailure::Rejected {
                status,
                code,
                retry_after,
                ..
            } => ApiError {
                retry_after,
                ..ApiError::new(status, code, message)
            },
            UpstreamFailure::NoServer { .. } => ApiError::unavailable("no_server", message),
            UpstreamFailure::Unknown { .. } => {
                ApiError::new(StatusCode::GATEWAY_TIMEOUT, "outcome_unknown", message)
            }
        }
    }
}

/// An error response in Nomad's form: a status and plain text.
#[derive(Clone, Debug)]
pub(crate) struct TextError {
    status: StatusCode,
    text: String,
    retry_after: Option<Duration>,
}

impl From<ApiError> for TextError {
    fn from(error: ApiError) -> TextError {
        TextError {
            status: error.status,
            text: error.message,
            retry_after: error.retry_after,
        }
    }
}

impl IntoResponse for TextError {
    fn into_response(self) -> Response {
        // A string has the content type `text/plain; charset=utf-8`, as in Nomad.
        let mut response = (self.status, self.text).into_response();
        set_retry_after(response.headers_mut(), self.retry_after);
        response
    }
}
