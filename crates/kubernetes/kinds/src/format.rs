//! A file of descriptions, as it is written.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::verdict::{Health, Symptom};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    pub(crate) kind: Vec<WrittenKind>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrittenKind {
    /// Such as `Deployment` or `Rollout.argoproj.io`. `*.GROUP` stands for the other kinds of a group.
    pub(crate) names: Vec<String>,
    /// The resources that the word `custom` in `kubernetes.kinds` includes.
    #[serde(default)]
    pub(crate) follow: Vec<String>,
    /// An earlier kind, whose states and counts apply after this one's.
    pub(crate) like: Option<String>,
    #[serde(default)]
    pub(crate) role: Role,
    pub(crate) pod_template: Option<String>,
    #[serde(default)]
    pub(crate) has_rollouts: bool,
    pub(crate) ready: Option<String>,
    pub(crate) desired: Option<String>,
    pub(crate) rolling_out: Option<String>,
    #[serde(default)]
    pub(crate) state: Vec<WrittenState>,
    #[serde(default)]
    pub(crate) reference: Vec<WrittenReference>,
    #[serde(default)]
    pub(crate) fields: BTreeMap<String, FieldMeaning>,
    #[serde(default)]
    pub(crate) heartbeats: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrittenState {
    #[serde(rename = "if")]
    pub(crate) condition: Option<String>,
    pub(crate) name: String,
    pub(crate) health: Health,
    pub(crate) symptom: Option<Symptom>,
    #[serde(default, rename = "final")]
    pub(crate) is_final: bool,
    pub(crate) message: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrittenReference {
    #[serde(rename = "if")]
    pub(crate) condition: Option<String>,
    pub(crate) kind: String,
    pub(crate) name: String,
}

/// What the objects of a kind do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Its controller makes it true, and may create workloads or Pods for that.
    #[default]
    Resource,
    /// It keeps Pods running, which can serve requests.
    Server,
    /// It keeps the Pods of one version of a server running.
    Replicas,
    /// It runs Pods until they succeed.
    Job,
    /// It starts jobs again and again.
    Schedule,
    /// It is a Pod.
    Pod,
    /// It is one run of a pipeline, which can fail on purpose.
    Run,
    /// It installs other objects.
    Release,
    /// It only configures something else.
    Configuration,
}

/// What the change of a field can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FieldMeaning {
    /// It selects the version of a program.
    Image,
    /// It is a number of instances.
    Replicas,
    /// It is a setting of a program.
    Setting,
    /// It has the requests and limits of Pods.
    Resources,
    /// It decides on which nodes Pods run.
    Placement,
    /// It describes volumes.
    Storage,
    /// It cannot break anything.
    Harmless,
}

impl Role {
    /// Whether its objects have a Pod template of Kubernetes' own format, or are Pods.
    pub fn is_workload(self) -> bool {
        matches!(
            self,
            Role::Server | Role::Replicas | Role::Job | Role::Schedule | Role::Pod
        )
    }
}
