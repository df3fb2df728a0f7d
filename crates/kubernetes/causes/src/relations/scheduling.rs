//! The Nodes that could run a Pod, and the workloads that compete for them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tidings_cause_rules::{
    Edge, Json, ObjectId, Place, Record, Relation, Sign, World, after, cluster_of, has_any,
};
use tidings_encoding::Timestamp;

use super::versions::edge_while;
use crate::kinds::{NODE, PRIORITY_CLASS, servers};
use crate::selector::can_run_on;
use crate::spec::{containers, is_automatic, object, template};

/// How long before the first failure another workload can have taken the room, in seconds.
const PEER_TIME: i64 = 60 * 60;
/// Maximum number of Nodes and of other workloads that are examined.
const NODES_MAX: usize = 64;
const PEERS_MAX: usize = 12;
/// Parts of the paths by which a workload claims room.
const CLAIMING_PATHS: [&str; 7] = [
    "replicas",
    "resources",
    "priority",
    "ports",
    "nodeSelector",
    "affinity",
    "tolerations",
];

pub(crate) fn scheduling_edges(
    id: &ObjectId,
    signs: &[Sign],
    onset: Timestamp,
    world: &dyn World,
) -> Vec<Edge> {
    let concerns_nodes = signs
        .iter()
        .any(|it| matches!(it, Sign::Unschedulable | Sign::Preempted | Sign::Evicted));
    let Some(workload) = world
        .history(id)
        .near(onset)
        .filter(|_| concerns_nodes && id.topic != NODE)
    else {
        return Vec::new();
    };
    let (pod, cluster) = (&template(&workload)["spec"], cluster_of(&id.namespace));
    let (cluster_wide, everywhere) = (Place::Namespace(cluster), Place::Cluster(cluster));
    let failed = world.containing(NODE, cluster_wide, "\"State\":\"NotReady\"");
    let nodes = world
        .changed(NODE, cluster_wide, &[])
        .into_iter()
        .chain(failed.iter().cloned())
        .take(NODES_MAX);
    let mut edges: Vec<_> = nodes
        .filter_map(|it| {
            edge_while(Relation::Node, &it, world, |node| {
                can_run_on(pod, object(node))
            })
        })
        .collect();
    edges.extend(
        world
            .changed(PRIORITY_CLASS, cluster_wide, &[])
            .into_iter()
            .map(|it| Edge::new(Relation::Peer, it)),
    );

    let host_ports = containers(&workload)
        .flat_map(|it| it["ports"].items())
        .filter_map(|it| it["hostPort"].as_u64());
    let mut peers = Vec::new();
    for port in host_ports {
        peers.extend(servers().flat_map(|it| {
            world
                .containing(it, everywhere, &format!("\"hostPort\":{port}"))
                .to_vec()
        }));
    }
    let all_nodes = world.containing(NODE, cluster_wide, "");
    let all_nodes = all_nodes
        .iter()
        .take(NODES_MAX)
        .filter_map(|it| world.history(it).near(onset));
    let usable: Vec<_> = all_nodes.filter(|it| can_run_on(pod, object(it))).collect();
    let competes = |peer: &Record| {
        usable.is_empty()
            || usable
                .iter()
                .any(|it| can_run_on(&template(peer)["spec"], object(it)))
    };
    let changes = servers().chain(["KubeJob"]).flat_map(|it| {
        world
            .changes_since(it, everywhere, after(onset, -PEER_TIME))
            .to_vec()
    });
    let mut claims: Vec<_> = changes
        .filter(|it| {
            it.time <= after(onset, 5) && it.id != *id && may_claim_room(it) && competes(it)
        })
        .collect();
    claims.sort_by_key(|it| Reverse((it.payload.contains("priorityClassName"), it.time)));
    peers.extend(claims.iter().map(|it| it.id.clone()));
    let mut known = BTreeSet::from([id.clone()]);
    let peers = peers
        .into_iter()
        .filter(|it| known.insert(it.clone()))
        .take(PEERS_MAX);
    edges.extend(peers.map(|it| Edge::new(Relation::Peer, it)));
    edges.into_iter().map(Edge::leaf).collect()
}

/// Tells from the event alone. Most changes in a large cluster are new images, and small steps of autoscalers.
fn may_claim_room(change: &Record) -> bool {
    let paths = change.json()["ChangedPaths"].items();
    let has_priority = !template(change)["spec"]["priorityClassName"].is_null();
    change.event_type != "Deleted"
        && (has_priority || !is_automatic(change))
        && (paths.is_empty() || paths.iter().any(|it| has_any(it.text(), &CLAIMING_PATHS)))
}
