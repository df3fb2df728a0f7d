//! A Service without endpoints is a failure, unless that is intended or nothing needs the Service.

use std::rc::Rc;

use serde_json::Value;
use tidings_cause_rules::{
    Json, ObjectId, Place, Record, Sign, Vital, VitalState, World, cluster_of, seconds_between,
};
use tidings_encoding::EventView;

use super::workload::end_of_installation;
use crate::kinds::{CONFIG_MAP, ENDPOINT_SLICE, ROUTES, SERVICE, servers};
use crate::names::service_names;
use crate::selector::has_all;
use crate::spec::{addresses, backends, created, pod_labels, spec};
use crate::status::Header;

/// How long a new Service may wait for its workload.
const WAIT_TIME_MAX: i64 = 4 * 60;
/// Slices without endpoints that are examined, and objects that are compared with each Service.
const SLICES_MAX: usize = 1_000;
const CANDIDATES_MAX: usize = 64;

pub(super) fn of_slice(event: &EventView<'_>, header: &Header, world: &dyn World) -> Option<Vital> {
    let service = ObjectId::of(event).sibling(SERVICE, &header.owners.first()?.name);
    let state = match (&*event.type_(), &*header.status.state) {
        ("Deleted" | "Unselected", _) => return None,
        (_, "Ready") => VitalState::Works,
        // If a caller needs it, the caller's failure opens the incident.
        _ if is_scaled_to_zero(&service, world) => VitalState::Gone,
        ("EndpointsLost", _) => VitalState::Fails(Sign::Unavailable),
        _ => return None,
    };
    Some(Vital {
        excused_until: (state != VitalState::Works)
            .then(|| end_of_installation(&service, world))
            .flatten(),
        ..Vital::new(service, state)
    })
}

/// The needed Services whose selector matches nothing. If it matches a workload, that reports its own failure.
pub(super) fn without_endpoints(world: &dyn World) -> Vec<Vital> {
    let judge = |slice: Rc<Record>| {
        let header = Header::of(&slice.payload);
        let service = world.current(&slice.id.sibling(SERVICE, &header.owners.first()?.name))?;
        let is_failure = header.status.desired == Some(0)
            && spec(&service)["selector"].members().next().is_some()
            && created(&service).is_none_or(|it| seconds_between(it, world.now()) > WAIT_TIME_MAX)
            && selected(&service, world).is_empty()
            && !has_ready_slice(&service.id, world)
            && is_needed(&service.id, world);
        is_failure.then(|| Vital {
            since: Some(slice.time),
            entry: Some(slice.id.clone()),
            ..Vital::new(service.id.clone(), VitalState::Fails(Sign::Unavailable))
        })
    };
    let empty = world.containing(ENDPOINT_SLICE, Place::Anywhere, "\"State\":\"NoEndpoints\"");
    empty
        .iter()
        .take(SLICES_MAX)
        .filter_map(|it| judge(world.current(it)?))
        .collect()
}

/// The current objects of these topics that contain a text.
fn containing<'a>(
    topics: impl IntoIterator<Item = &'a str>,
    place: Place<'_>,
    text: &str,
    world: &dyn World,
) -> Vec<Rc<Record>> {
    let ids = topics
        .into_iter()
        .flat_map(|it| world.containing(it, place, text).to_vec());
    ids.take(CANDIDATES_MAX)
        .filter_map(|it| world.current(&it))
        .collect()
}

/// The workloads whose Pods a Service selects.
fn selected(service: &Record, world: &dyn World) -> Vec<Rc<Record>> {
    // Controllers add these labels to each Pod, so no template has them.
    let is_of_template = |name: &str| !name.ends_with("-hash") && !name.ends_with("/pod-name");
    let labels = spec(service)["selector"]
        .members()
        .filter(|(name, _)| is_of_template(name));
    let selector: Value = labels.map(|(name, value)| (name, value.clone())).collect();
    let likeness = |(_, value): &(&str, &Value)| (**value == *service.id.key, value.text().len());
    let Some((name, value)) = selector.members().max_by_key(likeness) else {
        return Vec::new();
    };
    let (place, pair) = (
        Place::Namespace(&service.id.namespace),
        format!("\"{name}\":{value}"),
    );
    let mut workloads = containing(servers(), place, &pair, world);
    workloads.retain(|it| has_all(&selector, pod_labels(it)));
    workloads
}

fn wants_pods(workload: &Record) -> bool {
    spec(workload)["replicas"] != 0
}

fn is_scaled_to_zero(service: &ObjectId, world: &dyn World) -> bool {
    let workloads = world
        .current(service)
        .map(|it| selected(&it, world))
        .unwrap_or_default();
    !workloads.is_empty() && !workloads.iter().any(|it| wants_pods(it))
}

fn has_ready_slice(service: &ObjectId, world: &dyn World) -> bool {
    let (place, name) = (
        Place::Namespace(&service.namespace),
        format!("\"Name\":\"{}\"", service.key),
    );
    let slices = containing([ENDPOINT_SLICE], place, &name, world);
    slices
        .iter()
        .any(|it| Header::of(&it.payload).status.state == "Ready")
}

/// Whether a route leads to a Service, or a running workload has its name or its address.
fn is_needed(service: &ObjectId, world: &dyn World) -> bool {
    let (cluster, key) = (Place::Cluster(cluster_of(&service.namespace)), &service.key);
    let leads_to_it = |route: &Rc<Record>| backends(route).iter().any(|it| it.service == *service);
    let names_it = |object: &Rc<Record>| {
        let mut hosts = addresses(object).into_iter();
        hosts.any(|it| service_names(&it.host, &object.id).first() == Some(service))
    };
    let is_in_use = |object: &Rc<Record>| match &*object.id.topic {
        CONFIG_MAP => {
            let used = format!("\"Topic\":\"{CONFIG_MAP}\",\"Name\":\"{}\"", object.id.key);
            let users = containing(
                servers(),
                Place::Namespace(&object.id.namespace),
                &used,
                world,
            );
            users.iter().any(|it| wants_pods(it))
        }
        _ => wants_pods(object),
    };
    let mut namesakes = servers().filter_map(|it| world.current(&service.sibling(it, key)));
    let hosts = [
        (
            Place::Namespace(&service.namespace),
            format!("\"Host\":\"{key}\""),
        ),
        (
            cluster,
            format!("\"Host\":\"{key}.{}", service.own_namespace()),
        ),
    ];
    let mut callers = hosts
        .iter()
        .flat_map(|(place, host)| containing(servers().chain([CONFIG_MAP]), *place, host, world));
    namesakes.any(|it| wants_pods(&it))
        || containing(ROUTES, cluster, &format!("\"{key}\""), world)
            .iter()
            .any(leads_to_it)
        || callers.any(|it| names_it(&it) && is_in_use(&it))
}
