//! What people say about an incident.

use serde::{Deserialize, Serialize};
use tidings_encoding::{Index, Timestamp};

use crate::Extensible;

/// A note, a verdict on a cause, or a mute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct Remark {
    /// What it does.
    #[cfg_attr(test, schemars(with = "RemarkKind"))]
    pub kind: Extensible<RemarkKind>,
    /// When it was made.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub time: Timestamp,
    /// The name of the caller's token; may be empty.
    pub author: String,
    /// The note, or the reason; may be empty.
    pub text: String,
    /// The index of the confirmed or rejected cause's event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub cause: Option<Index>,
    /// The end of a mute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DateTime>"))]
    pub until: Option<Timestamp>,
    /// The namespace whose team sees it too. Absent if it appears only in the whole incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// A remark to add.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct NewRemark {
    /// What it does.
    pub kind: RemarkKind,
    /// The note, or for other kinds an optional reason. At most 2,000 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// With confirm and reject: the index of the cause's event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub cause: Option<Index>,
    /// With mute: its duration, such as `4h` or `2d`. At most 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub r#for: Option<String>,
}

impl NewRemark {
    /// A remark without a cause and a duration.
    pub fn new(kind: RemarkKind, text: impl Into<String>) -> NewRemark {
        NewRemark {
            kind,
            text: text.into(),
            cause: None,
            r#for: None,
        }
    }
}

/// What a remark does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RemarkKind {
    /// It adds a text.
    Note,
    /// It says that a cause is right. That cause stays the first.
    Confirm,
    /// It says that a cause is wrong. That cause is no longer listed.
    Reject,
    /// It mutes the incident until a time.
    Mute,
    /// It ends a mute.
    Unmute,
}
