//! An incident. These types are also a stored format.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidings_encoding::{Index, Severity, Timestamp};

use super::remark::{Remark, RemarkKind};
use crate::Extensible;
use crate::history::{BlindSpot, Cause, Confidence, FieldChange, ObjectName};

/// Failures and alerts that belong together.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "PascalCase")]
pub struct Incident {
    /// Its number, which is also the key of its events.
    pub id: u64,
    /// What is broken, such as `Deployment checkout runs out of memory`.
    pub title: String,
    /// Whether it still lasts.
    #[cfg_attr(test, schemars(with = "IncidentStatus"))]
    pub status: Extensible<IncidentStatus>,
    /// `warning` if it has only alerts that are warnings, and otherwise `error`. It stays the same after the end.
    #[cfg_attr(test, schemars(with = "String", extend("enum" = ["warning", "error"])))]
    pub impact: Severity,
    /// When its first failure or alert began.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub started: Timestamp,
    /// When its last object became healthy, or its last alert ended. Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DateTime>"))]
    pub ended: Option<Timestamp>,
    /// What is new in this version.
    pub update: Update,
    /// The objects that fail or have an alert, the earliest first.
    #[cfg_attr(test, schemars(length(max = 100)))]
    pub objects: Vec<AffectedObject>,
    /// Number of further objects.
    pub more_objects: u64,
    /// Its alerts, the earliest first.
    #[cfg_attr(test, schemars(length(max = 50)))]
    pub alerts: Vec<IncidentAlert>,
    /// Number of further alerts.
    pub more_alerts: u64,
    /// The likely causes, the best first, with a confirmed one before all and without rejected ones. Their events have no payload.
    #[cfg_attr(test, schemars(length(max = 5)))]
    pub causes: Vec<Cause>,
    /// What the search for causes could not see.
    pub blind_spots: Vec<BlindSpot>,
    /// What a failed task or container printed last, or an application's latest errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_lines: Option<LastLines>,
    /// The change after which it ended. Absent if no recorded change fits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_by: Option<EndingChange>,
    /// The incident that continues this one, because both turned out to have the same cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merged_into: Option<u64>,
    /// How often it has opened again after an end.
    pub reopened: u32,
    /// What people have said about it, the oldest first.
    #[cfg_attr(test, schemars(length(max = 50)))]
    pub remarks: Vec<Remark>,
    /// Until then, its failures cause no further events and no new incident.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DateTime>"))]
    pub muted_until: Option<Timestamp>,
    /// The only namespace that this version tells about. Absent in the whole incident. If the API has joined several
    /// parts, it has all their namespaces, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part_in: Option<String>,
    /// The topics of all events that it quotes. A token must be able to read them.
    pub topics: Vec<String>,
    /// In a part, the further topics that the whole incident quotes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withheld_topics: Vec<String>,
}

/// Whether an incident still lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum IncidentStatus {
    /// An object fails, or an alert fires.
    Open,
    /// Its objects are healthy and its alerts have ended, or another incident continues it.
    Resolved,
}

/// What is new in a version of an incident.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "PascalCase")]
pub struct Update {
    /// The most important difference from the previous version.
    #[cfg_attr(test, schemars(with = "UpdateKind"))]
    pub kind: Extensible<UpdateKind>,
    /// How many versions tidings has written because the failures changed. The pauses between them grow with it.
    pub count: u32,
}

/// The most important difference between two versions of an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum UpdateKind {
    /// It is new.
    Opened,
    /// It fails again after an end.
    Reopened,
    /// It has become an error.
    Escalated,
    /// It has another first cause.
    Cause,
    /// Objects or alerts have joined it.
    Spread,
    /// Some objects or alerts have recovered, or it has last lines now.
    Details,
    /// It has a new remark, which is the last one.
    Remark,
    /// It has ended.
    Resolved,
    /// Another incident continues it.
    Merged,
}

/// An object that fails, or that an alert is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct AffectedObject {
    /// The object. Its topic is empty for a service that is known only by its name.
    pub object: ObjectName,
    /// A sentence, such as `Deployment catalog runs out of memory.`
    pub message: String,
    /// When that began.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub since: Timestamp,
    /// When it recovered. Absent while it fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DateTime>"))]
    pub ended: Option<Timestamp>,
    /// The index of an event that shows it.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub index: Index,
}

/// An alert of an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct IncidentAlert {
    /// The topic, namespace and key of its events, and its `alertname`.
    pub alert: ObjectName,
    /// The sentence of the event with which it fired.
    pub message: String,
    /// Its severity.
    #[cfg_attr(test, schemars(with = "String", extend("enum" = ["warning", "error"])))]
    pub severity: Severity,
    /// When it began to fire.
    #[cfg_attr(test, schemars(with = "crate::openapi::DateTime"))]
    pub since: Timestamp,
    /// When it ended. Absent while it fires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DateTime>"))]
    pub ended: Option<Timestamp>,
    /// The index of the event with which it fired.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub index: Index,
}

/// The last output of something that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct LastLines {
    /// The affected object that they belong to.
    pub object: ObjectName,
    /// The index of the event that has them.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub index: Index,
    /// The oldest first. Long lines are cut.
    #[cfg_attr(test, schemars(length(max = 20)))]
    pub lines: Vec<String>,
}

/// The change after which an incident ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "PascalCase")]
pub struct EndingChange {
    /// The change with its `Summary`, and without its payload.
    #[cfg_attr(test, schemars(with = "crate::events::schemas::Event"))]
    pub event: Box<RawValue>,
    /// The changed fields.
    #[cfg_attr(test, schemars(length(max = 8)))]
    pub fields: Vec<FieldChange>,
    /// Who made the change, as far as that was recorded.
    pub changed_by: Vec<String>,
}

impl Incident {
    /// Maximum number of remarks of an incident.
    pub const REMARKS_MAX: usize = 50;

    /// Whether it still lasts.
    pub fn is_open(&self) -> bool {
        self.status == IncidentStatus::Open
    }

    /// Whether a mute applies at this time.
    pub fn is_muted(&self, now: Timestamp) -> bool {
        self.muted_until.is_some_and(|until| now < until)
    }

    /// Adds a remark, and applies it to the causes and the mute.
    pub fn add_remark(&mut self, remark: Remark) {
        if remark.kind == RemarkKind::Mute || remark.kind == RemarkKind::Unmute {
            self.muted_until = remark.until;
        }
        self.remarks.push(remark);
        self.update.kind = UpdateKind::Remark.into();
        self.apply_verdicts();
    }

    /// Removes the rejected causes, and moves the confirmed ones to the front.
    pub fn apply_verdicts(&mut self) {
        let mut causes = std::mem::take(&mut self.causes);
        causes.retain(|it| self.verdict(it) != Some(RemarkKind::Reject));
        causes.sort_by_key(|it| self.verdict(it).is_none());
        self.causes = causes;
    }

    /// How sure a cause is: `confirmed`, or such as `high confidence`.
    pub fn certainty(&self, cause: &Cause) -> String {
        match self.verdict(cause) {
            Some(RemarkKind::Confirm) => "confirmed".to_owned(),
            _ => format!("{} confidence", cause.confidence),
        }
    }

    /// What to call its first cause.
    pub fn cause_label(&self, cause: &Cause) -> &'static str {
        match self.verdict(cause) {
            Some(RemarkKind::Confirm) => "Confirmed cause",
            _ if cause.confidence == Confidence::Low => "Possible cause",
            _ => "Likely cause",
        }
    }

    /// The latest confirmation or rejection of a cause.
    pub fn verdict(&self, cause: &Cause) -> Option<RemarkKind> {
        let index = cause.index()?;
        let latest = self.remarks.iter().rfind(|it| it.cause == Some(index))?;
        let mut verdicts = [RemarkKind::Confirm, RemarkKind::Reject].into_iter();
        verdicts.find(|it| latest.kind == *it)
    }
}
