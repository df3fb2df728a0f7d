//! Compares two versions of an object.

use std::time::Duration;

use reqwest::Method;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use tidings_api_types::ErrorCode;
use tidings_event::{Index, Timestamp};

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

/// The differences between two versions of an object.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct Diff {
    /// The object's topic.
    pub topic: String,
    /// The object's namespace.
    pub namespace: String,
    /// The object's key.
    pub key: String,
    /// The old version; `None` if there is none.
    pub from: Option<ObjectVersion>,
    /// The new version.
    pub to: ObjectVersion,
    /// The values that differ.
    pub changes: Vec<FieldChange>,
    /// Number of changes in fields that change by themselves.
    pub hidden: u64,
    /// Number of changes beyond the agent's limit.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub omitted: u64,
}

/// An event with the topic, namespace and key of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct ObjectVersion {
    /// The event's index.
    pub index: Index,
    /// The event's time.
    pub time: Timestamp,
    /// The event's type.
    #[serde(rename = "Type")]
    pub r#type: String,
    /// Whether the event deleted the object, which then has no fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
}

/// A value that differs between two versions.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[non_exhaustive]
pub struct FieldChange {
    /// Such as `Job.TaskGroups[app].Count`.
    pub path: String,
    /// What happened to the value.
    pub change: ChangeKind,
    /// The old value; `None` if it was added.
    #[serde(
        default,
        deserialize_with = "keep_null",
        skip_serializing_if = "Option::is_none"
    )]
    pub old: Option<Box<RawValue>>,
    /// The new value; `None` if it was removed.
    #[serde(
        default,
        deserialize_with = "keep_null",
        skip_serializing_if = "Option::is_none"
    )]
    pub new: Option<Box<RawValue>>,
}

/// What happened to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ChangeKind {
    /// Only the new version has it.
    Added,
    /// Only the old version has it.
    Removed,
    /// Both versions have it.
    Changed,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Reads `null` as a value, and not as a missing one.
fn keep_null<'de, D: Deserializer<'de>>(json: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(json).map(Some)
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
            let url = server.url(&["v1", "history", "diff"], query);
            match server
                .exchange(server.request(Method::GET, url), time)
                .await
            {
                Ok((_, body)) => server.decode(&body),
                Err(error) if error.error_code() == Some(ErrorCode::NoSuchPath) => {
                    Err(ClientError::Unsupported {
                        address: server.address().to_owned(),
                        feature: "comparing versions",
                    })
                }
                Err(error) => Err(error),
            }
        };
        self.try_servers(ask).await
    }
}
