//! The objects that an object belongs to, which become its filter keys, and those that it uses.

use std::sync::Arc;

use serde::Serialize;
use tidings_kubernetes_kinds::topic_of;
use xxhash_rust::xxh3::xxh3_64;

use super::event_type::uid_of;
use super::json::{Json, OpenObject};
use super::workload::{Used, used_objects};
use crate::kind::{
    ENDPOINT_SLICE_TOPIC, EVENT_TOPIC, NAME_BYTES_MAX, NODE_TOPIC, POD_TOPIC, SERVICE_TOPIC,
    split_api_version,
};

/// Maximum number of owners of one object, with those of its owners. Each has two filter keys.
const OWNERS_MAX: usize = 16;
/// Maximum length of a kind in Kubernetes. The API server does not check it in references.
const KIND_BYTES_MAX: usize = 63;
/// The reasons of Events about a Pod that has no node yet: those of the scheduler, the Cluster Autoscaler and Karpenter.
const BEFORE_SCHEDULING: [&str; 5] = [
    "FailedScheduling",
    "TriggeredScaleUp",
    "NotTriggerScaleUp",
    "FailedScaleUp",
    "Nominated",
];

/// The first fields of a payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Lineage {
    /// Of an Event: the object that it is about. The other fields describe that object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) regarding: Option<Reference>,
    /// Each owner, followed by its own owners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) owners: Vec<Reference>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) node_name: String,
    /// Of an autoscaler: its workload. That is no owner, because the edits of owned objects are no changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    scale_target: Option<Reference>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    uses: Vec<Used>,
    /// Of an object on a node: the hash of its UID.
    #[serde(skip)]
    uid: Option<u64>,
}

/// An object in the same namespace, or without one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Reference {
    pub(crate) topic: String,
    pub(crate) kind: String,
    pub(crate) name: String,
}

impl Reference {
    fn new(group: &str, kind: &str, name: String) -> Reference {
        Reference {
            topic: topic_of(group, kind),
            kind: kind.to_owned(),
            name,
        }
    }

    /// The workload of an autoscaler: Kubernetes' own, the Vertical Pod Autoscaler, or KEDA's.
    fn scaled_by(object: Json<'_>) -> Option<Reference> {
        let field = match &*object.get("kind").text() {
            "HorizontalPodAutoscaler" | "ScaledObject" => "scaleTargetRef",
            "VerticalPodAutoscaler" => "targetRef",
            _ => return None,
        };
        let target = Reference::parse(object.open("spec").get(field))?;
        Some(match target.kind.is_empty() {
            // KEDA's default.
            true => Reference::new("apps", "Deployment", target.name),
            false => target,
        })
    }

    /// Reads an item of `ownerReferences`, or an `involvedObject`.
    fn parse(reference: Json<'_>) -> Option<Reference> {
        let [api_version, kind, name] = reference.pick(["apiVersion", "kind", "name"]);
        let (kind, name) = (kind.line(KIND_BYTES_MAX), name.line(NAME_BYTES_MAX));
        let api_version = api_version.line(NAME_BYTES_MAX);
        (!name.is_empty()).then(|| Reference::new(split_api_version(&api_version).0, &kind, name))
    }
}

impl Lineage {
    /// The lineage of an object or an Event. `find` returns that of another object, if it is known.
    pub(crate) fn of(
        topic: &str,
        object: Json<'_>,
        mut find: impl FnMut(&Reference) -> Option<Arc<Lineage>>,
    ) -> Lineage {
        if topic == EVENT_TOPIC {
            return Lineage::of_event(object, find);
        }
        let metadata = object.open("metadata");
        let mut lineage = Lineage {
            scale_target: Reference::scaled_by(object),
            uses: used_objects(topic, object),
            ..Lineage::default()
        };
        let service = (topic == ENDPOINT_SLICE_TOPIC).then(|| labelled_service(metadata));
        let owners = metadata.get("ownerReferences").items().take(OWNERS_MAX);
        for owner in service
            .flatten()
            .into_iter()
            .chain(owners.filter_map(Reference::parse))
        {
            let above = match find(&owner) {
                Some(known) => known.owners.clone(),
                None => implied_deployment(&owner, metadata).into_iter().collect(),
            };
            for owner in std::iter::once(owner).chain(above) {
                if lineage.owners.len() < OWNERS_MAX && !lineage.owners.contains(&owner) {
                    lineage.owners.push(owner);
                }
            }
        }
        lineage.node_name = match topic {
            POD_TOPIC => object.open("spec").get("nodeName").line(NAME_BYTES_MAX),
            NODE_TOPIC => metadata.get("name").line(NAME_BYTES_MAX),
            _ => String::new(),
        };
        lineage.with_uid(|| metadata.get("uid"))
    }

    fn with_uid<'a>(self, uid: impl FnOnce() -> Json<'a>) -> Lineage {
        let uid = (!self.node_name.is_empty()).then(uid).and_then(hash_of_uid);
        Lineage { uid, ..self }
    }

    fn of_event(event: Json<'_>, find: impl FnOnce(&Reference) -> Option<Arc<Lineage>>) -> Lineage {
        let [involved, source, reason] = event.pick(["involvedObject", "source", "reason"]);
        let regarding = Reference::parse(involved);
        let known = regarding.as_ref().and_then(find);
        let mut lineage = known.map(Arc::unwrap_or_clone).unwrap_or_default();
        // An Event can be read after its Pod has found a node, or after a new Pod has taken the name.
        let uids = lineage.uid.zip(hash_of_uid(involved.get("uid")));
        if BEFORE_SCHEDULING.contains(&&*reason.text()) || uids.is_some_and(|(own, its)| own != its)
        {
            lineage.node_name.clear();
        }
        // The kubelet names its node.
        let host = source.get("host").line(NAME_BYTES_MAX);
        match &regarding {
            Some(node) if node.topic == NODE_TOPIC => lineage.node_name.clone_from(&node.name),
            _ if !host.is_empty() => lineage.node_name = host,
            _ => {}
        }
        Lineage {
            regarding,
            ..lineage
        }
    }

    /// Reads the lineage of an object from its stored payload.
    pub(crate) fn of_payload(payload: &str) -> Lineage {
        let (start, object) = Json(payload).split_at_object();
        let [owners, node_name, uses] = start.pick(["Owners", "NodeName", "Uses"]);
        let reference = |owner: Json<'_>| {
            let [topic, kind, name] = owner
                .pick(["Topic", "Kind", "Name"])
                .map(|it| it.text().into_owned());
            Reference { topic, kind, name }
        };
        let lineage = Lineage {
            regarding: None,
            owners: owners.items().map(reference).collect(),
            node_name: node_name.text().into_owned(),
            scale_target: Reference::scaled_by(object),
            uses: (uses
                .items()
                .filter_map(|it| serde_json::from_str(it.0).ok()))
            .collect(),
            uid: None,
        };
        lineage.with_uid(|| uid_of(payload))
    }

    /// Of an EndpointSlice: the name of its Service.
    pub(crate) fn service(&self) -> Option<&str> {
        let service = self.owners.first().filter(|it| it.topic == SERVICE_TOPIC)?;
        Some(&service.name)
    }

    /// The filter keys of an object with this kind and key: `NAME` and `kind/NAME` for it, its owners, the workload that
    /// it scales, and its node.
    pub(crate) fn filter_keys(&self, kind: &str, key: &str) -> Vec<String> {
        let kind = self.regarding.as_ref().map_or(kind, |it| &it.kind);
        let owners = self
            .owners
            .iter()
            .chain(&self.scale_target)
            .map(|it| (it.kind.as_str(), it.name.as_str()));
        let all = std::iter::once((kind, key))
            .chain(owners)
            .chain([("Node", self.node_name.as_str())]);
        let mut keys = Vec::new();
        for (kind, name) in all.filter(|(_, name)| !name.is_empty()) {
            for filter_key in [
                name.to_owned(),
                format!("{}/{name}", kind.to_ascii_lowercase()),
            ] {
                if filter_key != key && !keys.contains(&filter_key) {
                    keys.push(filter_key);
                }
            }
        }
        keys
    }
}

fn hash_of_uid(uid: Json<'_>) -> Option<u64> {
    uid.is_set().then(|| xxh3_64(uid.0.as_bytes()))
}

/// The Service of an EndpointSlice. Only the slices of Kubernetes' own controller also name it as their owner.
fn labelled_service(metadata: OpenObject<'_>) -> Option<Reference> {
    let name = metadata.open("labels").get("kubernetes.io/service-name");
    let name = name.line(NAME_BYTES_MAX);
    (!name.is_empty()).then(|| Reference::new("", "Service", name))
}

/// The Deployment of a Pod whose ReplicaSet is unknown. A Deployment names a ReplicaSet after itself and this label.
fn implied_deployment(owner: &Reference, metadata: OpenObject<'_>) -> Option<Reference> {
    let hash = metadata.open("labels").get("pod-template-hash").text();
    let name = owner.name.strip_suffix(&*hash)?.strip_suffix('-')?;
    (owner.topic == "KubeReplicaSet").then(|| Reference::new("apps", "Deployment", name.to_owned()))
}
