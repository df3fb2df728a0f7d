//! What surrounds one event: its objects, links and last lines, and the changes before it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidings_encoding::{Index, Timestamp};

use super::causes::{BlindSpot, Cause, Symptom};
use super::diff::FieldChange;
use super::object::ObjectName;
use crate::Extensible;

/// An event, and where to look next.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct EventContext {
    /// The event, with its `Summary`.
    #[cfg_attr(test, schemars(with = "crate::events::schemas::Event"))]
    pub event: Box<RawValue>,
    /// The object that it is about, and those that this belongs to. Only objects with events that the caller may read.
    pub objects: Vec<ObjectName>,
    /// From its rules, and from the server's configuration.
    pub links: Vec<Link>,
    /// Events with `Summary.Output` of its object or of what belongs to that, within 15 minutes, the nearest first.
    #[cfg_attr(
        test,
        schemars(with = "Vec<crate::events::schemas::Event>", length(max = 5))
    )]
    pub last_lines: Vec<Box<RawValue>>,
}

/// A page of another tool about an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct Link {
    /// What to show.
    pub name: String,
    /// Always with `http` or `https`.
    pub url: String,
}

/// The likely causes of an event, and the changes that preceded it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct PrecedingChanges {
    /// The start of the window.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub since: Timestamp,
    /// The event's time, or the parameter `at`.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub until: Timestamp,
    /// The closest relation first, and then the newest.
    pub changes: Vec<PrecedingChange>,
    /// Number of changes beyond `limit`.
    pub omitted: u64,
    /// Whether `Omitted` is only a lower bound, because the window has more than 5,000 changes. `Changes` still has the
    /// closest ones of the whole window.
    #[serde(default)]
    pub more_omitted: bool,
    /// Whether the time was over before the whole window was searched.
    pub more: bool,
    /// The likely causes of the last day, the best first. Empty if no recorded change explains the event. Absent in
    /// the answers of earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub causes: Option<Vec<Cause>>,
    /// The failures that belong to the trouble, the earliest first.
    #[serde(default)]
    pub symptoms: Vec<Symptom>,
    /// What tidings could not see.
    #[serde(default)]
    pub blind_spots: Vec<BlindSpot>,
}

impl PrecedingChanges {
    /// An answer without changes and causes, for the `window` before a time.
    pub fn none(until: Timestamp, window: Duration) -> PrecedingChanges {
        let window = i64::try_from(window.as_micros()).unwrap_or(i64::MAX);
        PrecedingChanges {
            since: Timestamp::from_unix_micros(until.as_unix_micros().saturating_sub(window)),
            until,
            changes: Vec::new(),
            omitted: 0,
            more_omitted: false,
            more: false,
            causes: None,
            symptoms: Vec::new(),
            blind_spots: Vec::new(),
        }
    }
}

/// A change that preceded an event.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct PrecedingChange {
    /// The change, with its `Summary`.
    #[cfg_attr(test, schemars(with = "crate::events::schemas::Event"))]
    pub event: Box<RawValue>,
    /// What both events have in common.
    #[cfg_attr(test, schemars(with = "ChangeRelation"))]
    pub relation: Extensible<ChangeRelation>,
    /// The name of that object, node or namespace.
    pub via: String,
    /// The first fields that differ from the previous event of the object, except those that change by themselves.
    #[cfg_attr(test, schemars(length(max = 8)))]
    pub fields: Vec<FieldChange>,
    /// Number of further fields.
    pub more_fields: u64,
    /// The index of that previous event. Absent if nothing was compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub previous: Option<Index>,
}

/// What a change and a later event have in common, the closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChangeRelation {
    /// An object, such as a job.
    Object,
    /// The node.
    Node,
    /// The namespace.
    Namespace,
    /// The change concerns the whole cluster: it has neither a namespace nor a node.
    Cluster,
}
