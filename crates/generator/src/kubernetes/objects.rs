//! Objects as an apiserver returns them. Times are texts in RFC 3339.

use xxhash_rust::xxh3::xxh3_64;

use crate::random::Random;

/// The API version, kind and name of an object.
pub(crate) type Name<'a> = (&'a str, &'a str, &'a str);

/// One version of a Deployment, or the template of a Job.
#[derive(Clone)]
pub(crate) struct Workload {
    pub namespace: &'static str,
    pub name: String,
    pub revision: u32,
    pub image: String,
    pub replicas: usize,
}

/// How far a rollout has come.
#[derive(Clone, Copy)]
pub(crate) enum Progress {
    Started,
    Complete,
    Failed,
}

/// The stage in the life of a Pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Unscheduled,
    Starting,
    WithoutImage,
    Running,
    Succeeded,
    OutOfMemory,
}

/// A Pod of a ReplicaSet or a Job.
#[derive(Clone)]
pub(crate) struct Pod {
    pub workload: Workload,
    pub name: String,
    /// The API version, kind and name of its owner.
    pub owner: (&'static str, &'static str, String),
    pub node: String,
}

/// The same name gives the same UID.
fn uid(name: &str) -> String {
    Random::new(xxh3_64(name.as_bytes())).uuid()
}

/// `fields` follow the metadata.
pub(crate) fn object(
    namespace: &str,
    name: Name<'_>,
    owner: Option<Name<'_>>,
    fields: &str,
) -> String {
    let (version, kind, name) = name;
    let mut metadata = format!(
        r#""name":"{name}","uid":"{}","resourceVersion":"1""#,
        uid(name)
    );
    if !namespace.is_empty() {
        metadata += &format!(r#","namespace":"{namespace}""#);
    }
    if let Some((version, kind, name)) = owner {
        metadata += &format!(
            r#","ownerReferences":[{{"apiVersion":"{version}","kind":"{kind}","name":"{name}","uid":"{}","controller":true}}]"#,
            uid(name)
        );
    }
    format!(r#"{{"kind":"{kind}","apiVersion":"{version}","metadata":{{{metadata}}},{fields}}}"#)
}

/// An Event. Kubernetes' own reasons decide its type.
pub(crate) fn event(
    namespace: &str,
    about: Name<'_>,
    reason: &str,
    message: &str,
    count: u32,
    time: &str,
) -> String {
    let (version, kind, name) = about;
    let severity = match reason {
        "Failed" => "Warning",
        _ => "Normal",
    };
    let fields = format!(
        r#""involvedObject":{{"apiVersion":"{version}","kind":"{kind}","namespace":"{namespace}","name":"{name}","uid":"{}"}},"reason":"{reason}","message":"{message}","count":{count},"lastTimestamp":"{time}","type":"{severity}""#,
        uid(name)
    );
    let own_name = format!("{name}.{:016x}", xxh3_64(message.as_bytes()));
    object(namespace, ("v1", "Event", &own_name), None, &fields)
}

impl Workload {
    fn containers(&self) -> String {
        format!(
            r#""containers":[{{"name":"app","image":"{}","env":[{{"name":"DATABASE_URL","value":"postgres://db"}}],"resources":{{"limits":{{"memory":"512Mi"}},"requests":{{"cpu":"250m","memory":"512Mi"}}}}}}]"#,
            self.image
        )
    }

    /// The field `template` of a spec.
    pub fn template(&self) -> String {
        let (name, containers) = (&self.name, self.containers());
        format!(
            r#""template":{{"metadata":{{"labels":{{"app":"{name}"}}}},"spec":{{{containers}}}}}"#
        )
    }

    pub fn deployment(&self, progress: Progress) -> String {
        let (replicas, set) = (self.replicas, self.replica_set_name());
        let (updated, status, reason, message) = match progress {
            Progress::Started => (0, "True", "ReplicaSetUpdated", "is progressing"),
            Progress::Complete => (
                replicas,
                "True",
                "NewReplicaSetAvailable",
                "has successfully progressed",
            ),
            Progress::Failed => (
                1,
                "False",
                "ProgressDeadlineExceeded",
                "has timed out progressing",
            ),
        };
        let fields = format!(
            r#""spec":{{"replicas":{replicas},{}}},"status":{{"replicas":{replicas},"updatedReplicas":{updated},"readyReplicas":{replicas},"conditions":[{{"type":"Progressing","status":"{status}","reason":"{reason}","message":"ReplicaSet \"{set}\" {message}."}}]}}"#,
            self.template()
        );
        object(
            self.namespace,
            ("apps/v1", "Deployment", &self.name),
            None,
            &fields,
        )
    }

    pub fn replica_set_name(&self) -> String {
        let hash = xxh3_64(format!("{} {}", self.revision, self.image).as_bytes());
        format!("{}-{:09x}", self.name, hash >> 28)
    }

    pub fn replica_set(&self, replicas: usize) -> String {
        let fields = format!(
            r#""spec":{{"replicas":{replicas},{}}},"status":{{"replicas":{replicas},"readyReplicas":{replicas}}}"#,
            self.template()
        );
        let (name, owner) = (
            self.replica_set_name(),
            ("apps/v1", "Deployment", &*self.name),
        );
        object(
            self.namespace,
            ("apps/v1", "ReplicaSet", &name),
            Some(owner),
            &fields,
        )
    }
}

impl Pod {
    pub fn at(&self, stage: Stage, time: &str) -> String {
        let ended = |code, reason| {
            format!(
                r#""terminated":{{"exitCode":{code},"reason":"{reason}","finishedAt":"{time}"}}"#
            )
        };
        let waiting = |reason| format!(r#""waiting":{{"reason":"{reason}"}}"#);
        let (phase, state) = match stage {
            Stage::Unscheduled | Stage::Starting => ("Pending", waiting("ContainerCreating")),
            Stage::WithoutImage => ("Pending", waiting("ImagePullBackOff")),
            Stage::Running => ("Running", format!(r#""running":{{"startedAt":"{time}"}}"#)),
            Stage::Succeeded => ("Succeeded", ended(0, "Completed")),
            Stage::OutOfMemory => ("Failed", ended(137, "OOMKilled")),
        };
        let (workload, is_ready) = (&self.workload, stage == Stage::Running);
        let (containers, ready) = (
            workload.containers(),
            if is_ready { "True" } else { "False" },
        );
        let fields = match stage {
            Stage::Unscheduled => {
                format!(r#""spec":{{{containers}}},"status":{{"phase":"{phase}"}}"#)
            }
            _ => format!(
                r#""spec":{{{containers},"nodeName":"{}"}},"status":{{"phase":"{phase}","conditions":[{{"type":"Ready","status":"{ready}"}}],"containerStatuses":[{{"name":"app","image":"{}","ready":{is_ready},"restartCount":0,"state":{{{state}}}}}]}}"#,
                self.node, workload.image
            ),
        };
        let owner = (self.owner.0, self.owner.1, &*self.owner.2);
        object(
            workload.namespace,
            ("v1", "Pod", &self.name),
            Some(owner),
            &fields,
        )
    }
}
