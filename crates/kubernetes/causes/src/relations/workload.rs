//! What a workload refers to and calls, and what manages it.

use tidings_cause_rules::{
    Address, Edge, Json, ObjectId, Place, Record, Relation, World, cluster_of, edges_over_time,
};
use tidings_kubernetes_kinds::Role;

use super::custom::owner_edges;
use super::versions::edge_while;
use crate::health::workload_of;
use crate::kinds::{
    APPLICATION, AUTOSCALER, CLAIM, CONFIG_MAP, HELM_RELEASE, KUSTOMIZATION, NODE, POD, SECRET,
    SERVICE, role_of, servers,
};
use crate::names::service_of_host;
use crate::spec::{
    Reference, addresses, containers, object, references, scale_target, spec, template, used_keys,
};

/// The annotation in which users name further dependencies.
const DEPENDS_ON: &str = "tidings/depends-on";
/// The ConfigMaps of the cluster's DNS, in `kube-system`.
pub(crate) const CLUSTER_DNS: [&str; 4] =
    ["coredns", "coredns-custom", "kube-dns", "node-local-dns"];
/// Maximum number of failed nodes whose Pods are looked up, and of a StatefulSet's claims.
const NODES_MAX: usize = 4;
const CLAIMS_MAX: u64 = 8;
/// Maximum number of workloads that are compared with a release.
const RELEASED_MAX: usize = 32;

/// The Services that a version of a workload names, each with the address.
pub(crate) fn calls_of(workload: &Record, world: &dyn World) -> Vec<(ObjectId, Address)> {
    let mut all = addresses(workload);
    for reference in references(workload)
        .iter()
        .filter(|it| it.id.topic == CONFIG_MAP)
    {
        let (history, keys) = (
            world.history(&reference.id),
            used_keys(workload, &reference.id.key),
        );
        let of_versions = history
            .versions()
            .into_iter()
            .flat_map(|(version, _)| addresses(version));
        all.extend(
            of_versions.filter(|it| keys.as_ref().is_none_or(|keys| keys.contains(&it.place))),
        );
    }
    let declared = [object(workload), template(workload)]
        .map(|it| it["metadata"]["annotations"][DEPENDS_ON].text());
    for name in declared
        .into_iter()
        .flat_map(|it| it.split([',', ' ']))
        .filter(|it| !it.is_empty())
    {
        let host = name
            .split_once('/')
            .map_or(name.to_owned(), |(namespace, name)| {
                format!("{name}.{namespace}.svc")
            });
        all.push(Address {
            host,
            port: None,
            place: String::new(),
        });
    }
    all.sort_by(|one, other| (&one.host, one.port).cmp(&(&other.host, other.port)));
    all.dedup();
    all.into_iter()
        .filter_map(|it| Some((service_of_host(&it.host, &workload.id, world)?, it)))
        .collect()
}

pub(super) fn edges(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let mut edges = edges_over_time(&world.history(id), |version| {
        let calls = calls_of(version, world)
            .into_iter()
            .map(|(to, it)| Edge::call(to, &it.host, &it.place));
        calls
            .chain(reference_edges(version, world))
            .chain(release_edges(version, world))
            .chain(owner_edges(version, world))
            .collect()
    });
    let system = id.other_namespace("kube-system");
    if edges.iter().any(|it| it.relation == Relation::Call) {
        let files = CLUSTER_DNS
            .map(|it| Edge::new(Relation::Scope, ObjectId::new(CONFIG_MAP, &system, it)).leaf());
        edges.extend(
            files
                .into_iter()
                .filter(|it| !world.history(&it.to).changes.is_empty()),
        );
        let resolvers = world
            .named(SERVICE, Place::Namespace(&system), "kube-dns")
            .into_iter();
        edges.extend(resolvers.map(|it| Edge {
            strength: 0.3,
            ..Edge::new(Relation::Call, it)
        }));
    }
    let here = Place::Namespace(&id.namespace);
    let mut autoscalers = world.named(AUTOSCALER, here, &id.key);
    if autoscalers.is_empty() {
        autoscalers = world
            .containing(AUTOSCALER, here, &format!("\"name\":\"{}\"", id.key))
            .to_vec();
    }
    let scales = |it: &ObjectId| {
        edge_while(Relation::Manage, it, world, |version| {
            scale_target(version) == *id
        })
    };
    edges.extend(
        autoscalers
            .iter()
            .filter(|it| !world.history(it).changes.is_empty())
            .filter_map(scales)
            .map(Edge::leaf),
    );
    // The Pods of a failed node can be silent.
    let failed = world.containing(
        NODE,
        Place::Namespace(cluster_of(&id.namespace)),
        "\"State\":\"NotReady\"",
    );
    for node in failed.iter().take(NODES_MAX) {
        let pods = world.containing(
            POD,
            Place::Namespace(&id.namespace),
            &format!("\"NodeName\":\"{}\"", node.key),
        );
        let is_own = |pod: &ObjectId| {
            world
                .history(pod)
                .near(world.now())
                .is_some_and(|it| workload_of(&it) == *id)
        };
        let has_pod = pods
            .iter()
            .filter(|it| it.key.starts_with(&id.key))
            .any(is_own);
        edges.extend(has_pod.then(|| Edge::new(Relation::Node, node.clone()).leaf()));
    }
    edges
}

fn reference_edges(workload: &Record, world: &dyn World) -> Vec<Edge> {
    let edge = |it: Reference| Edge {
        is_read_at_start: it.paths.is_empty() && [CONFIG_MAP, SECRET].contains(&&*it.id.topic),
        terms: it.paths,
        ..Edge::new(Relation::Ref, it.id)
    };
    let mut edges: Vec<_> = references(workload).into_iter().map(edge).collect();
    for claim in spec(workload)["volumeClaimTemplates"].items() {
        let ordinals = 0..spec(workload)["replicas"]
            .as_u64()
            .unwrap_or(1)
            .min(CLAIMS_MAX);
        let names = ordinals.map(|it| {
            format!(
                "{}-{}-{it}",
                claim["metadata"]["name"].text(),
                workload.id.key
            )
        });
        edges.extend(names.map(|it| Edge::new(Relation::Ref, workload.id.sibling(CLAIM, &it))));
    }
    for volume in template(workload)["spec"]["volumes"].items() {
        let mounts = containers(workload)
            .flat_map(|it| it["volumeMounts"].items())
            .filter(|it| it["name"] == volume["name"]);
        let terms: Vec<_> = mounts.map(|it| it["mountPath"].plain()).collect();
        let paths = ["glusterfs", "nfs", "hostPath"].map(|kind| volume[kind]["path"].text());
        let shared = paths
            .into_iter()
            .filter(|it| !it.is_empty())
            .flat_map(|it| world.volumes(it));
        edges.extend(shared.map(|it| Edge {
            terms: terms.clone(),
            ..Edge::new(Relation::Ref, it)
        }));
    }
    edges
}

/// The workloads of a release, which fails if they do.
pub(crate) fn released_by(release: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let (cluster, name) = (
        Place::Cluster(cluster_of(&release.namespace)),
        format!("\"{}", release.key),
    );
    let topics = servers().filter(|_| role_of(&release.topic) == Role::Release);
    let named = topics
        .flat_map(|it| world.containing(it, cluster, &name).to_vec())
        .take(RELEASED_MAX);
    let is_its = |id: &ObjectId| {
        world
            .history(id)
            .near(world.now())
            .is_some_and(|it| release_edges(&it, world).iter().any(|it| it.to == *release))
    };
    named
        .filter(is_its)
        .map(|it| Edge::new(Relation::Manage, it))
        .collect()
}

/// The releases of Flux and Argo CD mark their objects.
fn release_edges(workload: &Record, world: &dyn World) -> Vec<Edge> {
    let metadata = &object(workload)["metadata"];
    let label = |name: &str| metadata["labels"][name].text();
    let flux = [(HELM_RELEASE, "helm"), (KUSTOMIZATION, "kustomize")].map(|(topic, group)| {
        let namespace = workload
            .id
            .other_namespace(label(&format!("{group}.toolkit.fluxcd.io/namespace")));
        ObjectId::new(
            topic,
            &namespace,
            label(&format!("{group}.toolkit.fluxcd.io/name")),
        )
    });
    let tracked = metadata["annotations"]["argocd.argoproj.io/tracking-id"]
        .text()
        .split(':')
        .next();
    let names = tracked
        .into_iter()
        .chain([label("argocd.argoproj.io/instance")])
        .filter(|it| !it.is_empty());
    let argo = names.flat_map(|it| {
        world.named(
            APPLICATION,
            Place::Cluster(cluster_of(&workload.id.namespace)),
            it,
        )
    });
    flux.into_iter()
        .chain(argo)
        .filter(|it| !it.key.is_empty())
        .map(|it| Edge::new(Relation::Manage, it))
        .collect()
}
