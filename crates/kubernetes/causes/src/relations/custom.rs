//! What a custom resource refers to, and what it owns.

use tidings_cause_rules::{Edge, Json, ObjectId, Place, Record, Relation, World, edges_over_time};

use super::workload;
use crate::health::workload_of;
use crate::kinds::{POD, is_custom, servers};
use crate::status::Header;

/// Maximum number of objects that are compared with a custom resource.
const OWNED_MAX: usize = 32;

pub(super) fn edges(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let mut edges = edges_over_time(&world.history(id), |version| {
        let used = version.json()["Uses"].items().iter();
        let used = used.map(|it| locate(id, it["Topic"].text(), it["Name"].text(), world));
        let references = used.map(|it| Edge::new(Relation::Ref, it));
        references.chain(owner_edges(version, world)).collect()
    });
    // Its operator writes the Pods itself, so only a Pod shows what they need.
    let is_own = |pod: &ObjectId| world.current(pod).is_some_and(|it| workload_of(&it) == *id);
    if let Some(pod) = owned_by(id, POD, world).into_iter().find(is_own) {
        edges.extend(workload::edges(&pod, world));
    }
    edges
}

/// The custom resources whose operator writes an object.
pub(super) fn owner_edges(version: &Record, world: &dyn World) -> Vec<Edge> {
    let header = Header::of(&version.payload);
    let owners = header.custom_owners(&version.id);
    let owners = owners.map(|it| locate(&version.id, &it.topic, &it.key, world));
    owners
        .map(|it| Edge::new(Relation::Manage, it).leaf())
        .collect()
}

/// The workloads of a custom resource, which fails if they do.
pub(crate) fn owned_workloads(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let topics = servers().filter(|_| is_custom(&id.topic));
    let owned = topics.flat_map(|it| owned_by(id, it, world));
    owned.map(|it| Edge::new(Relation::Manage, it)).collect()
}

fn owned_by(owner: &ObjectId, topic: &str, world: &dyn World) -> Vec<ObjectId> {
    let kind = tidings_kubernetes_kinds::kind_of(&owner.topic);
    let reference = format!(
        "\"Topic\":\"{}\",\"Kind\":\"{kind}\",\"Name\":\"{}\"",
        owner.topic, owner.key
    );
    let owned = world.containing(topic, Place::Namespace(&owner.namespace), &reference);
    owned.iter().take(OWNED_MAX).cloned().collect()
}

/// A reference does not say whether its kind has namespaces.
fn locate(near: &ObjectId, topic: &str, name: &str, world: &dyn World) -> ObjectId {
    let cluster_wide = near.in_cluster(topic, name);
    match world.current(&cluster_wide) {
        Some(_) => cluster_wide,
        None => near.sibling(topic, name),
    }
}
