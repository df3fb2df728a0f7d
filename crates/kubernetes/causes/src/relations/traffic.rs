//! The way of requests: gateways, routes, Services, and the workloads behind them.

use tidings_cause_rules::{
    Edge, Json, ObjectId, Place, Record, Relation, Sign, World, after, cluster_of, edges_over_time,
    has_any, is_telemetry,
};
use tidings_encoding::Timestamp;

use super::versions::edge_while;
use super::workload::calls_of;
use crate::kinds::{
    AUTHORIZATION_POLICY, DESTINATION_RULE, ENDPOINT_SLICE, GATEWAY, GATEWAY_LABEL, NETWORK_POLICY,
    ROUTES, SECRET, SERVICE, VIRTUAL_SERVICE, is_workload, servers,
};
use crate::names::{selected_by, service_names, service_of_host};
use crate::selector::{has_all, selects};
use crate::spec::{backends, pod_labels, spec};

/// Maximum number of Services and routes that are compared with one object.
const CANDIDATES_MAX: usize = 64;
/// In a namespace with more Services, only those without endpoints or with a change in this time are guessed.
const GUESSES_MAX: usize = 32;
const GUESS_TIME: i64 = 45 * 60;
/// Maximum number of proxies of one route.
const PROXIES_MAX: usize = 4;

pub(super) fn service_edges(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let mut edges = edges_over_time(&world.history(id), |version| {
        let alias = spec(version)["externalName"]
            .as_str()
            .and_then(|it| service_of_host(it, id, world));
        let workloads = selected_by(version, world)
            .into_iter()
            .map(|it| Edge::new(Relation::Select, it));
        workloads
            .chain(alias.map(|it| Edge::new(Relation::Route, it)))
            .collect()
    });
    // A mesh also routes the calls between services.
    for topic in [VIRTUAL_SERVICE, DESTINATION_RULE] {
        let is_for = |rule: &Record| {
            let mut hosts = spec(rule)["hosts"]
                .items()
                .iter()
                .chain([&spec(rule)["host"]]);
            hosts.any(|it| service_names(it.text(), &rule.id).first() == Some(id))
        };
        let rules = world.changed(topic, Place::Cluster(cluster_of(&id.namespace)), &[&id.key]);
        edges.extend(
            rules
                .iter()
                .filter_map(|it| edge_while(Relation::Route, it, world, is_for))
                .map(Edge::leaf),
        );
    }
    edges
}

/// Programs also have addresses in their code and in Secrets. So a failing workload may call the Services of its namespace.
pub(crate) fn guessed_calls(
    id: &ObjectId,
    signs: &[Sign],
    onset: Timestamp,
    world: &dyn World,
) -> Vec<Edge> {
    let may_need_others = signs.iter().any(|it| {
        matches!(
            it,
            Sign::Errors | Sign::Latency | Sign::Crash | Sign::NotReady | Sign::ProbeFailure
        )
    });
    let Some(workload) = world
        .history(id)
        .near(onset)
        .filter(|_| may_need_others && is_workload(&id.topic))
    else {
        return Vec::new();
    };
    let place = Place::Namespace(&id.namespace);
    let mut services = world.containing(SERVICE, place, "").to_vec();
    let changed = world.changes_since(SERVICE, place, after(onset, -GUESS_TIME));
    if services.len() > GUESSES_MAX {
        let empty = world.containing(ENDPOINT_SLICE, place, "\"State\":\"NoEndpoints\"");
        let slices = empty
            .iter()
            .take(GUESSES_MAX)
            .filter_map(|it| world.history(it).near(onset));
        services = slices
            .map(|it| id.sibling(SERVICE, it.json()["Owners"][0]["Name"].text()))
            .collect();
    }
    services.extend(changed.iter().take(GUESSES_MAX).map(|it| it.id.clone()));
    let own = services_of(id, world);
    services.retain(|service| {
        own.iter().all(|it| it.to != *service) && !is_telemetry(&service.key, "")
    });
    let shows_calls = calls_of(&workload, world)
        .iter()
        .any(|(_, it)| !is_telemetry(&it.host, &it.place));
    let strength = if shows_calls { 0.06 } else { 0.3 };
    // A NetworkPolicy that admits the workload by its labels shows a call too.
    let policies = world.containing(NETWORK_POLICY, place, "");
    let policies = policies
        .iter()
        .take(CANDIDATES_MAX)
        .filter_map(|it| world.history(it).near(onset));
    let names_it = |peer: &serde_json::Value| {
        peer["podSelector"].members().next().is_some()
            && selects(&peer["podSelector"], pod_labels(&workload))
    };
    let admitting: Vec<_> = policies
        .filter(|it| {
            spec(it)["ingress"]
                .all_named("from")
                .into_iter()
                .flat_map(Json::items)
                .any(names_it)
        })
        .collect();
    let is_admitted = |service: &ObjectId| {
        let selects_its_pods = |service: &Record| {
            admitting.iter().any(|it| {
                spec(it)["podSelector"].members().next().is_some()
                    && selects(&spec(it)["podSelector"], &spec(service)["selector"])
            })
        };
        !admitting.is_empty()
            && world
                .history(service)
                .versions()
                .iter()
                .any(|(it, _)| selects_its_pods(it))
    };
    let edge = |it: ObjectId| match is_admitted(&it) {
        true => Edge {
            strength: 0.8,
            ..Edge::new(Relation::Call, it)
        },
        false => Edge {
            strength,
            is_guess: true,
            ..Edge::new(Relation::Call, it)
        },
    };
    services.into_iter().map(edge).collect()
}

/// For a route that is itself the subject of a question.
pub(super) fn backend_edges(route: &Record) -> Vec<Edge> {
    backends(route)
        .into_iter()
        .map(|it| Edge::new(Relation::Call, it.service))
        .collect()
}

pub(crate) fn entrances(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    match &*id.topic {
        topic if is_workload(topic) => {
            [services_of(id, world), routes_served_by(id, world)].concat()
        }
        SERVICE => routes_to(id, world),
        topic if ROUTES.contains(&topic) => {
            [gateways_of(id, world), controllers_of(id, world)].concat()
        }
        _ => Vec::new(),
    }
}

fn services_of(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let (history, place) = (world.history(id), Place::Namespace(&id.namespace));
    let versions = history.versions();
    let mut services = [
        world.named(SERVICE, place, &id.key),
        world.changed(SERVICE, place, &["spec.selector"]),
    ]
    .concat();
    for (name, value) in versions
        .first()
        .into_iter()
        .flat_map(|(it, _)| pod_labels(it).members())
    {
        let pair = format!("\"{name}\":{value}");
        let having = [
            world.containing(SERVICE, place, &pair).to_vec(),
            world.changed(SERVICE, place, &[&pair]),
        ]
        .concat();
        // A label that most Services have selects none alone.
        services.extend(
            Some(having)
                .filter(|it| it.len() <= CANDIDATES_MAX)
                .into_iter()
                .flatten(),
        );
    }
    services.sort();
    services.dedup();
    let selects_it = |service: &Record| {
        let selector = &spec(service)["selector"];
        selector.members().next().is_some()
            && versions
                .iter()
                .any(|(it, _)| has_all(selector, pod_labels(it)))
    };
    services
        .iter()
        .filter_map(|it| edge_while(Relation::Select, it, world, selects_it))
        .collect()
}

fn routes_to(service: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let place = Place::Namespace(&service.namespace);
    let of_topic = |topic| {
        [
            world
                .containing(topic, place, &format!("\"{}", service.key))
                .to_vec(),
            world.changed(topic, place, &[]),
        ]
        .concat()
    };
    let routes = ROUTES
        .into_iter()
        .flat_map(|topic| of_topic(topic).into_iter().take(CANDIDATES_MAX));
    let leads_here = |route: &Record| backends(route).iter().any(|it| it.service == *service);
    routes
        .filter_map(|it| edge_while(Relation::Route, &it, world, leads_here))
        .map(Edge::leaf)
        .collect()
}

/// The gateways and certificates of a route, and the changed policies of gateways.
fn gateways_of(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let mut edges = edges_over_time(&world.history(id), |route| {
        let gateway = |it: &serde_json::Value| {
            ObjectId::new(
                GATEWAY,
                &id.other_namespace(it["namespace"].text()),
                it["name"].text(),
            )
        };
        let gateways = spec(route)["parentRefs"]
            .items()
            .iter()
            .map(|it| Edge::new(Relation::Route, gateway(it)));
        let secrets = spec(route)["tls"]
            .items()
            .iter()
            .map(|it| Edge::new(Relation::Ref, id.sibling(SECRET, it["secretName"].text())));
        gateways.chain(secrets).collect()
    });
    let is_of_gateway = |policy: &Record| {
        let targets = ["targetRef", "targetRefs", "selector"]
            .map(|it| spec(policy)[it].plain().to_lowercase());
        targets
            .iter()
            .any(|it| has_any(it, &["gateway", "ingress"]))
    };
    let policies = world.changed(
        AUTHORIZATION_POLICY,
        Place::Cluster(cluster_of(&id.namespace)),
        &[],
    );
    edges.extend(
        policies
            .iter()
            .filter_map(|it| edge_while(Relation::Route, it, world, is_of_gateway)),
    );
    edges.into_iter().map(Edge::leaf).collect()
}

/// The proxies that serve a route. An ingress controller has the name of its class in its own.
fn controllers_of(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let Some(route) = world.history(id).near(world.now()) else {
        return Vec::new();
    };
    let (class, cluster) = (
        spec(&route)["ingressClassName"].text(),
        Place::Cluster(cluster_of(&id.namespace)),
    );
    let is_controller = |key: &str| {
        !class.is_empty() && key.contains(class) && (key.contains("ingress") || key == class)
    };
    let mut proxies: Vec<_> = servers()
        .flat_map(|it| world.with_key(it, cluster, &is_controller))
        .collect();
    for parent in spec(&route)["parentRefs"].items() {
        let (namespace, label) = (
            id.other_namespace(parent["namespace"].text()),
            format!("\"{GATEWAY_LABEL}\":{}", parent["name"]),
        );
        proxies.extend(servers().flat_map(|it| {
            world
                .containing(it, Place::Namespace(&namespace), &label)
                .to_vec()
        }));
    }
    proxies
        .into_iter()
        .take(PROXIES_MAX)
        .map(|it| Edge {
            strength: 0.4,
            ..Edge::new(Relation::Route, it)
        })
        .collect()
}

/// The routes of the Gateway that a workload implements.
fn routes_served_by(id: &ObjectId, world: &dyn World) -> Vec<Edge> {
    let Some(gateway) = world
        .history(id)
        .near(world.now())
        .and_then(|it| pod_labels(&it).get(GATEWAY_LABEL).cloned())
    else {
        return Vec::new();
    };
    let (cluster, name) = (
        Place::Cluster(cluster_of(&id.namespace)),
        format!("\"name\":{gateway}"),
    );
    let routes = ROUTES
        .iter()
        .flat_map(|it| world.containing(it, cluster, &name).to_vec())
        .take(CANDIDATES_MAX);
    let is_attached = |route: &Record| {
        spec(route)["parentRefs"]
            .items()
            .iter()
            .any(|it| it["name"] == gateway)
    };
    routes
        .filter_map(|it| edge_while(Relation::Route, &it, world, is_attached))
        .collect()
}
