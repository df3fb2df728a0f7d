//! What a description says about one version of an object.

use serde::{Deserialize, Serialize};

/// The state of an object, and what it means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// One word, as `kubectl get` would show it.
    pub state: String,
    /// What the state means.
    pub health: Health,
    /// Set if the state opens an incident when it lasts.
    pub symptom: Option<Symptom>,
    /// Whether the object's controller has given up, so that the failure cannot heal by itself.
    pub is_final: bool,
    /// The reason, in the words of the controller.
    pub message: String,
    /// The ready and the desired instances, if the kind counts them.
    pub counts: Option<(i64, i64)>,
}

/// What a state means. Stored: only add variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// It works.
    Healthy,
    /// It is on its way to another state.
    Progressing,
    /// It works in part.
    Degraded,
    /// It does not work.
    Failing,
    /// It has ended with a failure.
    Failed,
    /// It has done its work, or is not meant to run.
    Ended,
    /// No description knows the state.
    Unknown,
}

/// How an object fails. Stored: only add variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    /// Its controller reports a failure.
    Failure,
    /// A node does not work.
    Down,
    /// A node evicts Pods for lack of resources.
    Pressure,
    /// Its Pods cannot be created.
    CreationRefused,
    /// A volume does not work.
    StorageFailure,
    /// An autoscaler is at its maximum.
    AtMaximum,
    /// None of its instances is ready.
    Unavailable,
    /// A rollout has failed.
    RolloutFailed,
}
