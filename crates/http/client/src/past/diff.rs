//! Compares two versions of an object.

use std::time::Duration;

use tidings_api_types::ErrorCode;
use tidings_api_types::history::Diff;

use crate::error::ClientError;
use crate::past::moment::{Moment, search_time};
use crate::transport::client::{Client, ServerClient};

/// Selects an object and two of its versions: by default, the last two that differ in a shown field.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiffRequest {
    /// The object's topic.
    pub topic: String,
    /// The object's key.
    pub key: String,
    /// The object's namespace. `None` selects the client's.
    pub namespace: Option<String>,
    /// When the old version was current.
    pub from: Option<Moment>,
    /// When the new version was current.
    pub to: Option<Moment>,
    /// Also shows fields that change by themselves: indexes, timestamps and status.
    pub all: bool,
    /// How long the agent may search: by default 30 seconds, and at most 5 minutes.
    pub timeout: Option<Duration>,
}

impl DiffRequest {
    /// Asks for the last change of an object.
    pub fn new(topic: impl Into<String>, key: impl Into<String>) -> DiffRequest {
        DiffRequest {
            topic: topic.into(),
            key: key.into(),
            namespace: None,
            from: None,
            to: None,
            all: false,
            timeout: None,
        }
    }
}

impl Client {
    /// Compares two versions of an object.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_object`, or with `history_too_short` if retention has removed a version.
    pub async fn diff(&self, request: &DiffRequest) -> Result<Diff, ClientError> {
        let object = format!("{}:{}", request.topic, request.key);
        let [from, to] = [request.from, request.to].map(|it| it.map(|it| it.to_string()));
        let (time, timeout) = search_time(request.timeout);
        let mut query = self.namespace_query(request.namespace.as_deref());
        query.extend([("topic", object.as_str()), ("timeout", timeout.as_str())]);
        query.extend(from.as_deref().map(|from| ("from", from)));
        query.extend(to.as_deref().map(|to| ("to", to)));
        query.extend(request.all.then_some(("all", "true")));
        let query = &query;
        let ask = |server: ServerClient| async move {
            match server.read(&["v1", "history", "diff"], query, time).await {
                Err(error) if error.error_code() == Some(ErrorCode::NoSuchPath) => {
                    Err(server.unsupported("comparing versions"))
                }
                answer => Ok(answer?.1),
            }
        };
        self.try_servers(ask).await
    }
}
