//! Evaluates NetworkPolicies before and after a change, for the calls that the configuration shows.
//!
//! Policies add up: a Pod that any policy selects for a direction accepts what any of those policies allows.

use std::rc::Rc;

use serde_json::Value;
use tidings_cause_rules::{
    Aspect, ChangeKind, Effect, Json, ObjectId, Place, Record, Risk, World, after, cluster_of,
    is_telemetry,
};

use super::subject::Subject;
use crate::kinds::{CONFIG_MAP, NETWORK_POLICY, SERVICE, servers};
use crate::names::selected_now;
use crate::relations::{calls_of, entrances, namespace_labels};
use crate::selector::selects;
use crate::spec::{container_port, pod_labels, spec, target_port};

/// Maximum number of policies in a namespace, and of possible callers, that are evaluated.
const POLICIES_MAX: usize = 256;
const CALLERS_MAX: usize = 32;
const DNS_PORT: u64 = 53;

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Ingress,
    Egress,
}

/// A workload that calls another, and the ports on the Pods of that one. Empty if they are unknown.
struct Call {
    from: Rc<Record>,
    to: Rc<Record>,
    ports: Vec<u64>,
}

pub(super) fn effects(subject: &Subject<'_>) -> Vec<Effect> {
    let (change, world) = (subject.change, subject.world);
    let selected = subject
        .used
        .and_then(|it| world.history(it.user).near(change.record.time));
    let Some(selected) =
        selected.filter(|_| subject.kind() != ChangeKind::Edited || !subject.leaves().is_empty())
    else {
        return Vec::new();
    };
    let others = world.containing(
        NETWORK_POLICY,
        Place::Namespace(&change.record.id.namespace),
        "",
    );
    let others = others
        .iter()
        .filter(|it| **it != change.record.id)
        .take(POLICIES_MAX);
    // Policies that are applied together arrive within seconds.
    let others: Vec<_> = others
        .filter_map(|it| world.history(it).at(after(change.record.time, 30)))
        .collect();
    let [before, now] = [change.before.as_ref(), change.after()]
        .map(|own| others.iter().chain(own).cloned().collect::<Vec<_>>());
    let is_lost = |direction, allows: &dyn Fn(&Value) -> bool| {
        permits(&before, &selected, direction, allows)
            && !permits(&now, &selected, direction, allows)
    };
    let blocks = |call: &Call, direction| {
        let (peer, field) = if direction == Direction::Ingress {
            (&call.from, "from")
        } else {
            (&call.to, "to")
        };
        is_lost(direction, &|rule| {
            has_peer(&rule[field], peer, &selected.id, world)
                && has_port(&rule["ports"], &call.ports, &call.to)
        })
    };
    let (outgoing, incoming) = (calls_from(&selected, world), calls_to(&selected, world));
    let (effect, name) = (
        subject.whole(Aspect::Traffic, Risk::Routine),
        &selected.id.key,
    );
    let blocked = outgoing
        .iter()
        .filter(|it| blocks(it, Direction::Egress))
        .chain(incoming.iter().filter(|it| blocks(it, Direction::Ingress)));
    let of_call = |call: &Call| Effect {
        victim: Some(call.from.id.clone()),
        ..effect.clone().breaking(format!(
            "It blocks the calls from {} to {}.",
            call.from.id.key, call.to.id.key
        ))
    };
    let mut effects: Vec<_> = blocked.map(of_call).collect();
    let only_some_enter = is_lost(Direction::Ingress, &|rule| {
        rule["from"]
            .items()
            .iter()
            .any(|it| it["podSelector"].is_null())
            || rule["from"].items().is_empty()
    });
    effects.push(match () {
        () if is_lost(Direction::Ingress, &|_| true) => {
            effect.breaking(format!("It blocks all requests to {name}."))
        }
        () if !outgoing.is_empty()
            && is_lost(Direction::Egress, &|rule| {
                has_port(&rule["ports"], &[DNS_PORT], &selected)
            }) =>
        {
            effect.breaking(format!("It blocks the DNS queries of {name}."))
        }
        () if is_lost(Direction::Egress, &|_| true) => Effect {
            risk: Risk::Risky,
            ..effect
        },
        // Its callers are unknown, or come through a gateway.
        () if only_some_enter && (incoming.is_empty() || has_route(&selected.id, world)) => {
            Effect {
                risk: Risk::Risky,
                ..effect
            }
        }
        () => effect,
    });
    // The effect for a certain call says more, and the last of equal ones counts.
    effects.reverse();
    effects
}

/// Whether the policies let a workload's traffic pass, if `allows` tells which rules cover it.
fn permits(
    policies: &[Rc<Record>],
    workload: &Record,
    direction: Direction,
    allows: &dyn Fn(&Value) -> bool,
) -> bool {
    let (kind, field) = if direction == Direction::Ingress {
        ("Ingress", "ingress")
    } else {
        ("Egress", "egress")
    };
    let applies = |spec: &&Value| {
        let by_default = spec["policyTypes"].is_null()
            && (direction == Direction::Ingress || !spec[field].is_null());
        (by_default || spec["policyTypes"].items().iter().any(|it| it == kind))
            && selects(&spec["podSelector"], pod_labels(workload))
    };
    let applying: Vec<_> = policies.iter().map(|it| spec(it)).filter(applies).collect();
    applying.is_empty() || applying.iter().flat_map(|it| it[field].items()).any(allows)
}

fn has_peer(peers: &Value, peer: &Record, policy_near: &ObjectId, world: &dyn World) -> bool {
    let matches = |it: &Value| match it.get("namespaceSelector") {
        _ if it.get("ipBlock").is_some() => it["ipBlock"]["cidr"].text().ends_with("/0"),
        Some(selector) => {
            selects(selector, &namespace_labels(&peer.id, world))
                && selects(&it["podSelector"], pod_labels(peer))
        }
        None => {
            peer.id.namespace == policy_near.namespace
                && selects(&it["podSelector"], pod_labels(peer))
        }
    };
    peers.items().is_empty() || peers.items().iter().any(matches)
}

fn has_port(allowed: &Value, ports: &[u64], target: &Record) -> bool {
    let covers = |it: &Value| match it["port"]
        .as_u64()
        .or_else(|| container_port(target, &it["port"]))
    {
        Some(first) => ports
            .iter()
            .any(|port| (first..=it["endPort"].as_u64().unwrap_or(first)).contains(port)),
        None => it["port"].is_null(),
    };
    allowed.items().is_empty() || ports.is_empty() || allowed.items().iter().any(covers)
}

fn has_route(workload: &ObjectId, world: &dyn World) -> bool {
    entrances(workload, world)
        .iter()
        .any(|it| it.to.topic == SERVICE && !entrances(&it.to, world).is_empty())
}

fn calls_from(caller: &Rc<Record>, world: &dyn World) -> Vec<Call> {
    let mut calls = Vec::new();
    for (id, address) in calls_of(caller, world) {
        let is_needed = !is_telemetry(&address.host, &address.place);
        let Some(service) = world
            .history(&id)
            .near(world.now())
            .filter(|_| is_needed && id.topic == SERVICE)
        else {
            continue;
        };
        for to in selected_now(&spec(&service)["selector"], &id, world) {
            let used = spec(&service)["ports"]
                .items()
                .iter()
                .filter(|it| address.port.is_none_or(|port| it["port"] == port))
                .map(target_port);
            let ports = used
                .filter_map(|it| it.as_u64().or_else(|| container_port(&to, it)))
                .collect();
            calls.push(Call {
                from: Rc::clone(caller),
                to,
                ports,
            });
        }
    }
    calls
}

/// The callers name one of its Services, in their own fields or in a ConfigMap.
fn calls_to(callee: &Rc<Record>, world: &dyn World) -> Vec<Call> {
    let cluster = Place::Cluster(cluster_of(&callee.id.namespace));
    let mut callers = Vec::new();
    for service in entrances(&callee.id, world) {
        let host = format!("\"Host\":\"{}", service.to.key);
        callers.extend(servers().flat_map(|it| world.containing(it, cluster, &host).to_vec()));
        for file in world
            .containing(CONFIG_MAP, cluster, &host)
            .iter()
            .take(CALLERS_MAX)
        {
            let (place, name) = (
                Place::Namespace(&file.namespace),
                format!("\"{}\"", file.key),
            );
            callers.extend(servers().flat_map(|it| world.containing(it, place, &name).to_vec()));
        }
    }
    callers.sort();
    callers.dedup();
    let callers = callers
        .iter()
        .filter(|it| **it != callee.id && !is_telemetry(&it.key, ""))
        .take(CALLERS_MAX)
        .filter_map(|it| world.history(it).near(world.now()));
    callers
        .flat_map(|it| calls_from(&it, world))
        .filter(|it| it.to.id == callee.id)
        .collect()
}
