//! Finds the objects that a label, a service's name or a host name means.

use std::net::Ipv4Addr;
use std::rc::Rc;

use serde_json::Value;
use tidings_cause_rules::{Json, Name, NameKind, ObjectId, Place, Record, World, cluster_of};
use tidings_kubernetes_kinds::Role;

use crate::health::workload_of;
use crate::kinds::{
    AUTOSCALER, CLAIM, INGRESS, NODE, POD, QUOTA, ROUTES, SERVICE, is_watched, is_workload,
    kind_of, servers, topics_with,
};
use crate::selector::has_all;
use crate::spec::{containers, pod_labels, spec, template};

/// Maximum number of workloads that are compared with a selector or a name.
const CANDIDATES_MAX: usize = 64;
/// The labels from which OpenTelemetry and most dashboards take the name of a service.
const NAME_LABELS: [&str; 6] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/component",
    "app",
    "k8s-app",
    "service",
];

pub(crate) fn find(name: Name<'_>, world: &dyn World) -> Vec<ObjectId> {
    let named = |topics: &[&str]| {
        topics
            .iter()
            .flat_map(|it| world.named(it, name.place, name.text))
            .collect::<Vec<_>>()
    };
    match name.kind {
        NameKind::Label("pod") => {
            let events = world.events(&[&format!("{POD}:{}", name.text)], name.place, 1);
            let stored = || world.history(named(&[POD]).first()?).near(world.now());
            events
                .first()
                .cloned()
                .or_else(stored)
                .map(|it| workload_of(&it))
                .into_iter()
                .collect()
        }
        NameKind::Label("node") => {
            let cluster = match name.place {
                Place::Namespace(namespace) => Place::Namespace(cluster_of(namespace)),
                place => place,
            };
            match name.text.parse::<Ipv4Addr>() {
                Ok(address) => world
                    .containing(NODE, cluster, &format!("\"address\":\"{address}\""))
                    .to_vec(),
                Err(_) => world.named(NODE, cluster, name.text),
            }
        }
        NameKind::Label("jobname") => {
            let jobs = named(&["KubeJob"]);
            jobs.iter()
                .filter_map(|it| world.history(it).near(world.now()))
                .map(|it| workload_of(&it))
                .collect()
        }
        NameKind::Label("hpa") => named(&[AUTOSCALER]),
        NameKind::Label(label) => {
            let topics = servers().chain(topics_with(Role::Release)).chain([
                "KubeCronJob",
                AUTOSCALER,
                CLAIM,
                INGRESS,
                QUOTA,
            ]);
            named(
                &topics
                    .filter(|it| kind_of(it).eq_ignore_ascii_case(label))
                    .collect::<Vec<_>>(),
            )
        }
        NameKind::Service => {
            let behind = |service: &ObjectId| {
                let versions = world.history(service);
                let selected = versions
                    .versions()
                    .into_iter()
                    .flat_map(|(it, _)| selected_by(it, world));
                let mut ids: Vec<_> = selected.chain([service.clone()]).collect();
                ids.dedup();
                ids
            };
            let ways: [&dyn Fn() -> Vec<ObjectId>; 4] = [
                &|| named(&Vec::from_iter(servers())),
                &|| named(&[SERVICE]).iter().flat_map(behind).collect(),
                &|| by_service_name(name, world),
                &|| named(&["KubeCronJob"]),
            ];
            ways.iter()
                .map(|it| it())
                .find(|it| !it.is_empty())
                .unwrap_or_default()
        }
        NameKind::Similar => {
            let similar = |topic| world.with_key(topic, name.place, &|key| name.resembles(key));
            let mut found: Vec<_> = servers().chain([SERVICE]).flat_map(similar).collect();
            found.sort_by_key(|it| it.key.len());
            match found.first() {
                Some(it) => find(
                    Name {
                        text: &it.key,
                        kind: NameKind::Service,
                        place: Place::Namespace(&it.namespace),
                    },
                    world,
                ),
                None => named(&Vec::from_iter(topics_with(Role::Release))),
            }
        }
        NameKind::Site => ROUTES
            .iter()
            .flat_map(|it| {
                world
                    .containing(it, name.place, &format!("\"{}\"", name.text))
                    .to_vec()
            })
            .collect(),
        NameKind::HostOf(caller) if caller.topic.starts_with("Kube") => {
            service_of_host(name.text, caller, world)
                .into_iter()
                .collect()
        }
        NameKind::HostOf(caller) if caller.topic.is_empty() => world.named(
            SERVICE,
            name.place,
            name.text.split('.').next().unwrap_or_default(),
        ),
        NameKind::HostOf(_) | NameKind::Volume => Vec::new(),
    }
}

/// The workloads that have a name in their labels, or report it to OpenTelemetry.
fn by_service_name(name: Name<'_>, world: &dyn World) -> Vec<ObjectId> {
    let has_name = |workload: &Record| {
        let variables = containers(workload).flat_map(|it| it["env"].items());
        let mut values = variables
            .filter(|it| {
                it["name"].text().contains("SERVICE") || it["name"].text().starts_with("OTEL_")
            })
            .map(|it| it["value"].text());
        values.any(|it| {
            it == name.text
                || it
                    .split(',')
                    .any(|it| it.trim().strip_prefix("service.name=") == Some(name.text))
        }) || template(workload)["metadata"]["annotations"]["resource.opentelemetry.io/service.name"]
            == name.text
    };
    let has_label = |workload: &Record| {
        NAME_LABELS
            .iter()
            .any(|it| pod_labels(workload)[*it] == name.text)
    };
    let ids = servers()
        .flat_map(|it| world.containing(it, name.place, name.text).to_vec())
        .take(CANDIDATES_MAX);
    let workloads: Vec<_> = ids
        .filter_map(|it| world.history(&it).near(world.now()))
        .collect();
    let having = |test: &dyn Fn(&Record) -> bool| {
        workloads
            .iter()
            .filter(|it| test(it))
            .map(|it| it.id.clone())
            .collect::<Vec<_>>()
    };
    Some(having(&has_label))
        .filter(|it| !it.is_empty())
        .unwrap_or_else(|| having(&has_name))
}

/// The Services that the cluster's DNS would try for a host, whether they exist or not.
pub(crate) fn service_names(host: &str, caller: &ObjectId) -> Vec<ObjectId> {
    let inner = host
        .split_once(".svc.")
        .map_or(host.trim_end_matches(".svc"), |(inner, _)| inner);
    let service = |name: &str, namespace: &str| {
        ObjectId::new(SERVICE, &caller.other_namespace(namespace), name)
    };
    match inner.split('.').collect::<Vec<_>>()[..] {
        [name] => vec![service(name, "")],
        // The first label can also name a Pod of a StatefulSet.
        [name, namespace] => vec![service(name, namespace), service(namespace, "")],
        [_, name, namespace] => vec![service(name, namespace)],
        _ => Vec::new(),
    }
}

/// The Service that a host means for a caller. Without Services on the timeline, the workload with that name.
pub(crate) fn service_of_host(
    host: &str,
    caller: &ObjectId,
    world: &dyn World,
) -> Option<ObjectId> {
    if host.parse::<Ipv4Addr>().is_ok() {
        let services = world.containing(
            SERVICE,
            Place::Cluster(cluster_of(&caller.namespace)),
            &format!("\"clusterIP\":\"{host}\""),
        );
        return services.first().cloned();
    }
    let names = service_names(host, caller);
    let existing = |topic: &str, it: &ObjectId| {
        world
            .named(topic, Place::Namespace(&it.namespace), &it.key)
            .pop()
    };
    let workload = |it: &ObjectId| {
        servers()
            .find_map(|topic| existing(topic, it))
            .filter(|_| is_watched(SERVICE, it, world) != Some(true))
    };
    let found = names
        .iter()
        .find_map(|it| existing(SERVICE, it))
        .or_else(|| names.iter().find_map(workload));
    if found.is_none()
        && host.contains(".svc")
        && names
            .first()
            .is_some_and(|it| !world.may_read(SERVICE, &it.namespace))
    {
        world.note_denied();
    }
    found
}

/// The workloads whose Pods a version of a Service selects, at any time.
pub(crate) fn selected_by(service: &Record, world: &dyn World) -> Vec<ObjectId> {
    let selector = &spec(service)["selector"];
    let is_selected = |id: &ObjectId| {
        world
            .history(id)
            .versions()
            .iter()
            .any(|(it, _)| has_all(selector, pod_labels(it)))
    };
    // Searching a large namespace for each Service would take most of a question's time. A canary has a similar name.
    let (place, name) = (Place::Namespace(&service.id.namespace), &service.id.key);
    let similar = servers()
        .flat_map(|it| world.with_key(it, place, &|key| key.starts_with(name)))
        .take(CANDIDATES_MAX);
    let selected: Vec<_> = similar
        .filter(|it| selector.members().next().is_some() && is_selected(it))
        .collect();
    if !selected.is_empty() {
        return selected;
    }
    let mut selected = candidates(selector, &service.id, world);
    selected.retain(is_selected);
    if selected.is_empty() {
        selected.extend(operator_behind(selector, &service.id, world));
    }
    selected
}

/// The custom resource that creates the selected Pods itself, and so has no template.
fn operator_behind(selector: &Value, service: &ObjectId, world: &dyn World) -> Option<ObjectId> {
    let (name, value) = selector.members().max_by_key(|(_, it)| it.text().len())?;
    let pods = world.containing(
        POD,
        Place::Namespace(&service.namespace),
        &format!("\"{name}\":{value}"),
    );
    let mut pods = pods
        .iter()
        .take(CANDIDATES_MAX)
        .filter_map(|it| world.current(it));
    let pod = pods.find(|it| has_all(selector, pod_labels(it)))?;
    Some(workload_of(&pod)).filter(|it| !is_workload(&it.topic))
}

/// The versions of the workloads that a selector matches at the time of the question.
pub(crate) fn selected_now(
    selector: &Value,
    service: &ObjectId,
    world: &dyn World,
) -> Vec<Rc<Record>> {
    let workloads = candidates(selector, service, world)
        .into_iter()
        .filter_map(|it| world.history(&it).near(world.now()));
    workloads
        .filter(|it| has_all(selector, pod_labels(it)))
        .collect()
}

/// The workloads that can have the labels of a Service's selector.
fn candidates(selector: &Value, service: &ObjectId, world: &dyn World) -> Vec<ObjectId> {
    // Labels such as `part-of` are common, and the one that resembles the Service's name is not.
    let resemblance = |value: &str| {
        (
            service.key == value,
            service.key.contains(value) || value.contains(&service.key),
            value.len(),
        )
    };
    let Some((name, value)) = selector
        .members()
        .max_by_key(|(_, it)| resemblance(it.text()))
    else {
        return Vec::new();
    };
    let place = Place::Namespace(&service.namespace);
    let mut ids: Vec<_> = servers()
        .flat_map(|it| world.named(it, place, &service.key))
        .collect();
    let others = servers().flat_map(|it| {
        world
            .containing(it, place, &format!("\"{name}\":{value}"))
            .to_vec()
    });
    ids.extend(
        others
            .filter(|it| it.key != service.key)
            .take(CANDIDATES_MAX),
    );
    ids
}
