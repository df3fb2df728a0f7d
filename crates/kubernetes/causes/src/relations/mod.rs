//! What an object depends on.
//!
//! An object that has no symptoms of its own, such as a quota, matters only if it has changed. So the rules look for
//! those among the day's changes, which are few, and not in the whole state.

mod custom;
mod policies;
mod scheduling;
mod traffic;
mod versions;
mod workload;

use tidings_cause_rules::{
    Edge, Json, ObjectId, Place, Record, Relation, World, cluster_of, edges_over_time,
};

pub(crate) use custom::owned_workloads;
pub(crate) use policies::namespace_labels;
pub(crate) use scheduling::scheduling_edges;
pub(crate) use traffic::{entrances, guessed_calls};
pub(crate) use workload::{CLUSTER_DNS, calls_of, released_by};

use crate::kinds::{
    ACCOUNT, AUTOSCALER, BINDING, CLAIM, CLUSTER_BINDING, CLUSTER_ROLE, CONFIG_MAP, HELM_RELEASE,
    ROLE, ROUTES, SECRET, SERVICE, STORAGE_CLASS, VOLUME, is_custom, is_workload,
};
use crate::spec::{object, scale_target, spec};
use versions::edge_while;

pub(crate) fn edges(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let over_time =
        |edges_of: &dyn Fn(&Record) -> Vec<Edge>| edges_over_time(&world.history(id), edges_of);
    let refers = |to: ObjectId| (!to.key.is_empty()).then(|| Edge::new(Relation::Ref, to));
    match &*id.topic {
        topic if is_workload(topic) => {
            [workload::edges(id, world), policies::edges(id, world)].concat()
        }
        topic if ROUTES.contains(&topic) => over_time(&traffic::backend_edges),
        SERVICE => traffic::service_edges(id, world),
        ACCOUNT => permission_edges(id, world),
        BINDING | CLUSTER_BINDING => {
            over_time(&|it| vec![Edge::new(Relation::Rbac, role_of(it)).leaf()])
        }
        AUTOSCALER => over_time(&|it| {
            vec![Edge {
                strength: 0.5,
                ..Edge::new(Relation::Manage, scale_target(it))
            }]
        }),
        CLAIM => over_time(&|it| {
            let targets = [(VOLUME, "volumeName"), (STORAGE_CLASS, "storageClassName")];
            targets
                .into_iter()
                .filter_map(|(topic, field)| refers(id.in_cluster(topic, spec(it)[field].text())))
                .collect()
        }),
        VOLUME => over_time(&|it| {
            let paths = ["glusterfs", "nfs", "hostPath"].map(|kind| spec(it)[kind]["path"].text());
            paths
                .into_iter()
                .filter(|it| !it.is_empty())
                .flat_map(|it| world.volumes(it))
                .filter_map(refers)
                .collect()
        }),
        // Earlier versions of tidings stored no references of a release.
        HELM_RELEASE => over_time(&|it| {
            let topic = |kind: &str| if kind == "Secret" { SECRET } else { CONFIG_MAP };
            let values = spec(it)["valuesFrom"].items().iter();
            values
                .filter_map(|it| refers(id.sibling(topic(it["kind"].text()), it["name"].text())))
                .collect()
        }),
        topic if is_custom(topic) => custom::edges(id, world),
        _ => Vec::new(),
    }
}

fn role_of(binding: &Record) -> ObjectId {
    let role = &object(binding)["roleRef"];
    match role["kind"].text() {
        "Role" => binding.id.sibling(ROLE, role["name"].text()),
        _ if binding.id.topic == CLUSTER_BINDING => {
            binding.id.sibling(CLUSTER_ROLE, role["name"].text())
        }
        _ => binding.id.in_cluster(CLUSTER_ROLE, role["name"].text()),
    }
}

/// Whether a version of a binding names a ServiceAccount.
pub(crate) fn binds(binding: &Record, account: &ObjectId) -> bool {
    object(binding)["subjects"].items().iter().any(|it| {
        let namespace = it["namespace"]
            .as_str()
            .unwrap_or(binding.id.own_namespace());
        it["kind"] == "ServiceAccount"
            && it["name"] == *account.key
            && namespace == account.own_namespace()
    })
}

/// The bindings of an account, if any binding or role has changed.
fn permission_edges(account: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let (here, cluster) = (
        Place::Namespace(&account.namespace),
        Place::Namespace(cluster_of(&account.namespace)),
    );
    let kinds = [
        (ROLE, here),
        (BINDING, here),
        (CLUSTER_ROLE, cluster),
        (CLUSTER_BINDING, cluster),
    ];
    if kinds
        .iter()
        .all(|(topic, place)| world.changed(topic, *place, &[]).is_empty())
    {
        return Vec::new();
    }
    let name = format!("\"name\":\"{}\"", account.key);
    let of_kind = |(topic, place)| {
        [
            world.containing(topic, place, &name).to_vec(),
            world.changed(topic, place, &[&name, "subjects"]),
        ]
        .concat()
    };
    let mut bindings: Vec<_> = [(BINDING, here), (CLUSTER_BINDING, cluster)]
        .into_iter()
        .flat_map(of_kind)
        .collect();
    bindings.sort();
    bindings.dedup();
    bindings
        .iter()
        .flat_map(|it| edge_while(Relation::Rbac, it, world, |version| binds(version, account)))
        .collect()
}
