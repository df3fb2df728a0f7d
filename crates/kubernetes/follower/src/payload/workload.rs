//! Finds the Pod template of any kind, and the objects that it refers to.

use serde::{Deserialize, Serialize};
use tidings_kubernetes_kinds::{Kinds, topic_of};

use super::json::Json;
use crate::kind::{NAME_BYTES_MAX, POD_TOPIC, split_api_version};

/// Maximum number of objects in `Uses`. An event has at most 16 relations, and its owners and its node need some.
const USES_MAX: usize = 12;

const CONFIG_MAP: &str = "KubeConfigMap";
const SECRET: &str = "KubeSecret";
const CLAIM: &str = "KubePersistentVolumeClaim";
const ACCOUNT: &str = "KubeServiceAccount";
/// Every Pod has these, so they say nothing about it.
const UBIQUITOUS: [(&str, &str); 4] = [
    (ACCOUNT, "default"),
    (CONFIG_MAP, "istio-ca-root-cert"),
    (CONFIG_MAP, "kube-root-ca.crt"),
    (CONFIG_MAP, "openshift-service-ca.crt"),
];

/// An object that the Pods of a workload need, in their namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Used {
    topic: String,
    name: String,
}

/// The fields that lead from an object to the spec of its Pods, if it has any.
pub(super) fn pod_spec_path(topic: &str) -> &'static [String] {
    &Kinds::built_in().of(topic).pod_spec
}

/// The fields of the spec of an object's Pods.
pub(super) fn pick_in_pod_spec<'a, const N: usize>(
    topic: &str,
    object: Json<'a>,
    names: [&str; N],
) -> [Json<'a>; N] {
    let path = pod_spec_path(topic);
    let spec = (path[1..].iter()).fold(object.open(&path[0]), |it, name| it.open(name));
    spec.pick(names)
}

/// Whether an owner passes its Pod template on to the object.
pub(super) fn has_workload_owner(object: Json<'_>) -> bool {
    let mut owners = object.open("metadata").get("ownerReferences").items();
    owners.any(|owner| {
        let [api_version, kind] = owner.pick(["apiVersion", "kind"]).map(Json::text);
        let topic = topic_of(split_api_version(&api_version).0, &kind);
        topic != POD_TOPIC && Kinds::built_in().of(&topic).role.is_workload()
    })
}

/// The ConfigMaps, Secrets, claims and service account of a Pod or a workload, and the references of its kind.
pub(super) fn used_objects(topic: &str, object: Json<'_>) -> Vec<Used> {
    let names = [
        "volumes",
        "containers",
        "initContainers",
        "serviceAccountName",
        "imagePullSecrets",
    ];
    let [volumes, containers, init_containers, account, pull_secrets] =
        pick_in_pod_spec(topic, object, names);
    let mut used = Vec::new();
    let mut add = |topic: &str, name: Json<'_>| {
        if !name.is_set() || used.len() == USES_MAX || UBIQUITOUS.contains(&(topic, &*name.text()))
        {
            return;
        }
        let object = Used {
            topic: topic.to_owned(),
            name: name.line(NAME_BYTES_MAX),
        };
        if !object.name.is_empty() && !used.contains(&object) {
            used.push(object);
        }
    };
    for volume in volumes.items() {
        let [config_map, secret, claim, projected] =
            volume.pick(["configMap", "secret", "persistentVolumeClaim", "projected"]);
        add(CONFIG_MAP, config_map.get("name"));
        add(SECRET, secret.get("secretName"));
        add(CLAIM, claim.get("claimName"));
        for source in projected.get("sources").items() {
            let [config_map, secret] = source.pick(["configMap", "secret"]);
            add(CONFIG_MAP, config_map.get("name"));
            add(SECRET, secret.get("name"));
        }
    }
    // Most containers refer to nothing, and a search is faster than reading each variable.
    let lists = [containers, init_containers].into_iter();
    for container in lists
        .filter(|it| it.0.contains("Ref\""))
        .flat_map(Json::items)
    {
        let [sources, variables] = container.pick(["envFrom", "env"]);
        let sources = (sources.items()).map(|it| it.pick(["configMapRef", "secretRef"]));
        let keys = (variables.items()).map(|it| {
            it.open("valueFrom")
                .pick(["configMapKeyRef", "secretKeyRef"])
        });
        for [config_map, secret] in sources.chain(keys) {
            add(CONFIG_MAP, config_map.get("name"));
            add(SECRET, secret.get("name"));
        }
    }
    add(ACCOUNT, account);
    for secret in pull_secrets.items() {
        add(SECRET, secret.get("name"));
    }
    for reference in Kinds::built_in().of(topic).references(object.0) {
        let name = serde_json::Value::from(reference.name).to_string();
        add(&reference.topic, Json(&name));
    }
    used
}
