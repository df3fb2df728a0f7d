//! Reads the parts of objects that several rules need.

use serde_json::Value;
use tidings_cause_rules::{Address, Json, ObjectId, Record, find_addresses};
use tidings_encoding::Timestamp;
use tidings_kubernetes_kinds::Kinds;

use crate::kinds::{ACCOUNT, CLAIM, CONFIG_MAP, PRIORITY_CLASS, SECRET, SERVICE};

/// An autoscaler writes as one of these.
const AUTOSCALERS: [&str; 3] = ["kube-controller-manager", "keda", "k3s"];

/// An object that a Pod needs.
pub(crate) struct Reference {
    pub(crate) id: ObjectId,
    /// Where it is mounted. Empty if it is not.
    pub(crate) paths: Vec<String>,
    pub(crate) is_optional: bool,
}

/// Where a route sends requests.
#[derive(Debug, PartialEq)]
pub(crate) struct Backend {
    pub(crate) service: ObjectId,
    /// A number or a name; `null` if the route names none.
    pub(crate) port: Value,
    /// What selects the requests, as JSON.
    pub(crate) requests: String,
}

pub(crate) fn object(record: &Record) -> &Value {
    &record.json()["Object"]
}

pub(crate) fn spec(record: &Record) -> &Value {
    &object(record)["spec"]
}

/// The metadata and the spec of a workload's Pods.
pub(crate) fn template(record: &Record) -> &Value {
    let path = &Kinds::built_in().of(&record.id.topic).pod_spec;
    let steps = path[..path.len() - 1].iter();
    steps.fold(object(record), |value, step| &value[step])
}

pub(crate) fn created(record: &Record) -> Option<Timestamp> {
    let time = object(record)["metadata"]["creationTimestamp"].text();
    time.parse().ok()
}

/// The condition of this type in the status of an object, or null.
pub(crate) fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"].items().iter();
    conditions
        .find(|it| it["type"] == name)
        .unwrap_or(&Value::Null)
}

pub(crate) fn pod_labels(record: &Record) -> &Value {
    &template(record)["metadata"]["labels"]
}

pub(crate) fn containers(record: &Record) -> impl Iterator<Item = &Value> {
    let pod = &template(record)["spec"];
    pod["containers"]
        .items()
        .iter()
        .chain(pod["initContainers"].items())
}

/// The number of the container port with this number or name.
pub(crate) fn container_port(record: &Record, port: &Value) -> Option<u64> {
    let mut ports = containers(record).flat_map(|it| it["ports"].items());
    ports.find(|it| it["containerPort"] == *port || it["name"] == *port)?["containerPort"].as_u64()
}

/// The port on the Pods to which a port of a Service leads.
pub(crate) fn target_port(port: &Value) -> &Value {
    port.get("targetPort").unwrap_or(&port["port"])
}

pub(crate) fn references(record: &Record) -> Vec<Reference> {
    let (pod, mut all) = (&template(record)["spec"], Vec::new());
    let mut add = |topic: &str, source: &Value, name: &str, paths: &[String]| {
        let id = record.id.sibling(topic, source[name].text());
        let reference = Reference {
            id,
            paths: paths.to_vec(),
            is_optional: source["optional"] == true,
        };
        // Every Pod mounts this ConfigMap, and the follower does not store it.
        all.extend((!matches!(&*reference.id.key, "" | "kube-root-ca.crt")).then_some(reference));
    };
    for volume in pod["volumes"].items() {
        let mounts = containers(record)
            .flat_map(|it| it["volumeMounts"].items())
            .filter(|it| it["name"] == volume["name"]);
        let paths: Vec<_> = mounts.map(|it| it["mountPath"].plain()).collect();
        for source in volume["projected"]["sources"]
            .items()
            .iter()
            .chain([volume])
        {
            add(CONFIG_MAP, &source["configMap"], "name", &paths);
            add(SECRET, &source["secret"], "name", &paths);
            add(SECRET, &source["secret"], "secretName", &paths);
            add(CLAIM, &source["persistentVolumeClaim"], "claimName", &paths);
        }
    }
    for container in containers(record) {
        for source in container["envFrom"].items() {
            add(CONFIG_MAP, &source["configMapRef"], "name", &[]);
            add(SECRET, &source["secretRef"], "name", &[]);
        }
        for variable in container["env"].items() {
            add(
                CONFIG_MAP,
                &variable["valueFrom"]["configMapKeyRef"],
                "name",
                &[],
            );
            add(SECRET, &variable["valueFrom"]["secretKeyRef"], "name", &[]);
        }
    }
    pod["imagePullSecrets"]
        .items()
        .iter()
        .for_each(|it| add(SECRET, it, "name", &[]));
    let account = pod["serviceAccountName"].as_str().unwrap_or("default");
    let class = Some(pod["priorityClassName"].text()).filter(|it| !it.is_empty());
    let ids = [record.id.sibling(ACCOUNT, account)]
        .into_iter()
        .chain(class.map(|it| record.id.in_cluster(PRIORITY_CLASS, it)));
    all.extend(ids.map(|id| Reference {
        id,
        paths: Vec::new(),
        is_optional: false,
    }));
    all
}

/// The keys of a ConfigMap or a Secret that a workload reads. `None` if it reads all.
pub(crate) fn used_keys(workload: &Record, name: &str) -> Option<Vec<String>> {
    let pod = &template(workload)["spec"];
    let is_it = |it: &&Value| it["name"] == name || it["secretName"] == name;
    let of = |kinds: [&str; 2]| {
        kinds
            .into_iter()
            .flat_map(|it| pod.all_named(it))
            .filter(is_it)
            .collect::<Vec<_>>()
    };
    let (single, volumes) = (
        of(["configMapKeyRef", "secretKeyRef"]),
        of(["configMap", "secret"]),
    );
    let reads_all = !of(["configMapRef", "secretRef"]).is_empty()
        || volumes.iter().any(|it| it["items"].items().is_empty());
    let keys = single
        .into_iter()
        .chain(volumes.iter().flat_map(|it| it["items"].items()));
    Some(keys.map(|it| it["key"].plain()).collect::<Vec<_>>())
        .filter(|it| !reads_all && !it.is_empty())
}

/// The addresses in the variables and arguments of a workload, or in the data of a ConfigMap.
pub(crate) fn addresses(record: &Record) -> Vec<Address> {
    let stored = record.json()["Addresses"].items().iter();
    let mut found: Vec<Address> = stored
        .filter_map(|it| serde_json::from_value(it.clone()).ok())
        .collect();
    // Earlier versions stored no addresses, but some values.
    if found.is_empty() {
        let variables = containers(record)
            .flat_map(|it| it["env"].items())
            .map(|it| (it["name"].text(), &it["value"]));
        for (name, value) in variables.chain(object(record)["data"].members()) {
            find_addresses(name, value.text(), &mut found);
        }
    }
    found
}

/// The backends of an Ingress, a route of the Gateway API, or a VirtualService.
pub(crate) fn backends(route: &Record) -> Vec<Backend> {
    let (spec, mut all) = (spec(route), Vec::new());
    let mut add = |name: &Value, namespace: &str, port: &Value, requests: String| {
        let port = port
            .get("number")
            .or(port.get("name"))
            .unwrap_or(port)
            .clone();
        let service = ObjectId::new(SERVICE, &route.id.other_namespace(namespace), name.text());
        all.extend((!service.key.is_empty()).then_some(Backend {
            service,
            port,
            requests,
        }));
    };
    let default = [
        (String::new(), &spec["defaultBackend"]),
        (String::new(), &spec["backend"]),
    ];
    let paths = spec["rules"].items().iter().flat_map(|rule| {
        rule["http"]["paths"].items().iter().map(|it| {
            (
                format!("{}{}", rule["host"].text(), it["path"].text()),
                &it["backend"],
            )
        })
    });
    for (requests, backend) in paths.chain(default) {
        add(
            &backend["service"]["name"],
            "",
            &backend["service"]["port"],
            requests.clone(),
        );
        add(
            &backend["serviceName"],
            "",
            &backend["servicePort"],
            requests,
        );
    }
    for rule in spec["rules"].items() {
        for it in rule["backendRefs"].items() {
            add(
                &it["name"],
                it["namespace"].text(),
                &it["port"],
                rule["matches"].plain(),
            );
        }
    }
    for rule in ["http", "tcp", "tls"]
        .into_iter()
        .flat_map(|it| spec[it].items())
    {
        for destination in rule.all_named("destination") {
            let mut labels = destination["host"].text().split('.');
            let name = labels.next().unwrap_or_default().into();
            add(
                &name,
                labels.next().unwrap_or_default(),
                &destination["port"],
                rule["match"].plain(),
            );
        }
    }
    all
}

pub(crate) fn scale_target(autoscaler: &Record) -> ObjectId {
    let target = &spec(autoscaler)["scaleTargetRef"];
    autoscaler.id.sibling(
        &format!("Kube{}", target["kind"].text()),
        target["name"].text(),
    )
}

/// Whether an autoscaler has made a change.
pub(crate) fn is_automatic(change: &Record) -> bool {
    change.event_type == "Scaled"
        && change.json()["ChangedBy"]
            .items()
            .iter()
            .any(|it| AUTOSCALERS.contains(&it.text()))
}
