//! What particular controllers rewrite constantly, or repeat from other objects.

use serde_json::Value;
use tidings_kubernetes_kinds::Kinds;
use xxhash_rust::xxh3::xxh3_64;

use super::json::Json;
use super::quota::is_exhausted;

const KUSTOMIZATION_TOPIC: &str = "KubeKustomization.kustomize.toolkit.fluxcd.io";

/// ConfigMaps that controllers copy into each namespace, or in which they keep their own state.
const IGNORED_CONFIG_MAPS: [&str; 8] = [
    "kube-root-ca.crt",
    "openshift-service-ca.crt",
    "istio-ca-root-cert",
    "cluster-autoscaler-status",
    "cluster-kubestore",
    "clustermetrics",
    "gke-common-webhook-heartbeat",
    "datadogtoken",
];

/// Whether an object is never stored.
pub(super) fn is_ignored(topic: &str, object: Json<'_>) -> bool {
    if topic != "KubeConfigMap" {
        return false;
    }
    let [name, labels, annotations] =
        object
            .get("metadata")
            .pick(["name", "labels", "annotations"]);
    // The cluster autoscaler's ConfigMap can have another name. Flink writes each checkpoint to one.
    IGNORED_CONFIG_MAPS.contains(&&*name.text())
        || annotations
            .get("cluster-autoscaler.kubernetes.io/last-updated")
            .is_set()
        || labels.get("configmap-type").is("high-availability")
}

/// Whether a version only shows that Flux checks an applied revision again, as it does at each interval. The next
/// version has the result.
pub(super) fn is_routine_check(topic: &str, object: Json<'_>) -> bool {
    if topic != KUSTOMIZATION_TOPIC {
        return false;
    }
    let Ok(object) = serde_json::from_str::<Value>(object.0) else {
        return false;
    };
    let (metadata, status) = (&object["metadata"], &object["status"]);
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "Unknown")
        && status["observedGeneration"] == metadata["generation"]
        && status["lastAttemptedRevision"] == status["lastAppliedRevision"]
        && metadata["deletionTimestamp"].is_null()
}

/// The object without the heartbeats that its kind's description names. `None` if there are none.
pub(super) fn without_heartbeats(topic: &str, object: Json<'_>) -> Option<String> {
    let heartbeats = &Kinds::built_in().of(topic).heartbeats;
    heartbeats.first()?;
    let mut object: Value = serde_json::from_str(object.0).ok()?;
    retain(&mut object, "/status", |name, _| {
        heartbeats.iter().all(|it| it != name)
    });
    Some(object.to_string())
}

/// The object without the noise of its kind. `None` if the kind has none.
pub(super) fn without_noise(topic: &str, object: Json<'_>) -> Option<String> {
    let trim: fn(&mut Value) = match topic {
        "KubeEndpointSlice" => trim_endpoint_slice,
        "KubeEndpoints" => trim_lock,
        "KubeConfigMap" if object.0.contains("\"optime\"") => trim_lock,
        "KubeHorizontalPodAutoscaler" => trim_autoscaler,
        "KubeResourceQuota" => trim_quota,
        "KubeClusterRole" => trim_cluster_role,
        "KubeValidatingWebhookConfiguration" | "KubeMutatingWebhookConfiguration" => trim_webhooks,
        "KubeHelmChart.helm.cattle.io" => |it| abbreviate(it, "/spec/chartContent"),
        "KubeApplication.argoproj.io" => trim_application,
        KUSTOMIZATION_TOPIC => trim_kustomization,
        _ if topic.ends_with(".toolkit.fluxcd.io") => trim_flux,
        _ => return None,
    };
    let mut object: Value = serde_json::from_str(object.0).ok()?;
    trim(&mut object);
    let annotations = object["metadata"]["annotations"].as_object();
    if annotations.is_some_and(|it| it.is_empty()) {
        remove(&mut object, "/metadata", &["annotations"]);
    }
    Some(object.to_string())
}

/// The controller copies the labels from the Service, and all but the name from each Pod.
fn trim_endpoint_slice(slice: &mut Value) {
    let manager = &slice["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"];
    if *manager != "endpointslice-controller.k8s.io" {
        return;
    }
    remove(
        slice,
        "/metadata",
        &["annotations", "generateName", "generation"],
    );
    keep(slice, "/metadata/labels", &["kubernetes.io/service-name"]);
    for endpoint in items(slice, "/endpoints") {
        if endpoint.get("targetRef").is_some() {
            keep(endpoint, "", &["conditions", "targetRef"]);
            keep(endpoint, "/targetRef", &["name"]);
        }
        retain(endpoint, "/conditions", |name, value| {
            name == "ready" || (name == "terminating" && *value == true)
        });
    }
}

/// Patroni notes the position of PostgreSQL's log in its lock.
fn trim_lock(lock: &mut Value) {
    let trigger_time = "endpoints.kubernetes.io/last-change-trigger-time";
    remove(
        lock,
        "/metadata/annotations",
        &["optime", "slots", trigger_time],
    );
}

/// The controller measures every 15 s, and the reasons of the healthy conditions follow the load. `autoscaling/v1` has
/// the metrics and the conditions in annotations.
fn trim_autoscaler(autoscaler: &mut Value) {
    let annotations = [
        "autoscaling.alpha.kubernetes.io/current-metrics",
        "autoscaling.alpha.kubernetes.io/conditions",
    ];
    remove(autoscaler, "/metadata/annotations", &annotations);
    remove(
        autoscaler,
        "/status",
        &["currentMetrics", "currentCPUUtilizationPercentage"],
    );
    retain_conditions(autoscaler, |it| {
        (it["status"] == "True") == (it["type"] == "ScalingLimited")
    });
}

/// Its status has the usage, which each Pod changes, and a copy of the limits. Only the exhausted resources remain.
fn trim_quota(quota: &mut Value) {
    let status = quota["status"].clone();
    for part in ["/status/hard", "/status/used"] {
        retain(quota, part, |name, _| {
            let [used, hard] =
                ["used", "hard"].map(|it| status[it][name].as_str().unwrap_or_default());
            is_exhausted(used, hard)
        });
    }
    if (quota["status"]["used"].as_object()).is_none_or(|it| it.is_empty()) {
        remove(quota, "", &["status"]);
    }
}

/// The rules of an aggregated role are copies of those of other roles.
fn trim_cluster_role(role: &mut Value) {
    if role["aggregationRule"].is_object() {
        remove(role, "", &["rules"]);
    }
}

fn trim_webhooks(configuration: &mut Value) {
    for webhook in items(configuration, "/webhooks") {
        abbreviate(webhook, "/clientConfig/caBundle");
    }
}

/// Argo CD compares an application every few minutes. Its status repeats the source many times, and the health of each
/// resource.
fn trim_application(application: &mut Value) {
    let annotations = [
        "argocd.argoproj.io/refresh",
        "notified.notifications.argoproj.io",
    ];
    remove(application, "/metadata/annotations", &annotations);
    // The status is no subresource, so each comparison raises the generation.
    remove(application, "/metadata", &["generation"]);
    remove(
        application,
        "/status",
        &["reconciledAt", "observedAt", "history"],
    );
    remove(application, "/status/health", &["lastTransitionTime"]);
    remove(application, "/status/sync", &["comparedTo"]);
    remove(
        application,
        "/status/operationState/syncResult",
        &["resources", "source", "sources"],
    );
    for resource in items(application, "/status/resources") {
        keep(resource, "", &["group", "kind", "namespace", "name"]);
    }
    remove_condition_times(application);
}

/// Webhooks and `flux reconcile` request a reconciliation with a time, which the controller then acknowledges.
fn trim_flux(object: &mut Value) {
    retain(object, "/metadata/annotations", |name, _| {
        !name.starts_with("reconcile.fluxcd.io/")
    });
    retain(object, "/status", |name, _| {
        !name.starts_with("lastHandled")
    });
}

/// Each reconciliation counts itself, renews the conditions, and notes the duration of the health check. The objects of
/// the inventory name their Kustomization in labels.
fn trim_kustomization(kustomization: &mut Value) {
    trim_flux(kustomization);
    remove(kustomization, "/status", &["history", "inventory"]);
    retain_conditions(kustomization, |it| {
        it["type"] != "Reconciling" && (it["type"] != "Healthy" || it["status"] == "False")
    });
    remove_condition_times(kustomization);
}

fn remove_condition_times(object: &mut Value) {
    for condition in items(object, "/status/conditions") {
        remove(condition, "", &["lastTransitionTime"]);
    }
}

fn retain_conditions(object: &mut Value, is_kept: impl Fn(&Value) -> bool) {
    if let Some(Value::Array(conditions)) = object.pointer_mut("/status/conditions") {
        conditions.retain(is_kept);
    }
}

/// Replaces a long text that cannot be guessed by its length and digest, which still show a change.
fn abbreviate(object: &mut Value, pointer: &str) {
    if let Some(Value::String(text)) = object.pointer_mut(pointer) {
        *text = format!("({} bytes, {:016x})", text.len(), xxh3_64(text.as_bytes()));
    }
}

fn items<'a>(object: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    match object.pointer_mut(pointer) {
        Some(Value::Array(items)) => items,
        _ => &mut [],
    }
}

fn remove(object: &mut Value, pointer: &str, names: &[&str]) {
    retain(object, pointer, |name, _| !names.contains(&name));
}

fn keep(object: &mut Value, pointer: &str, names: &[&str]) {
    retain(object, pointer, |name, _| names.contains(&name));
}

fn retain(object: &mut Value, pointer: &str, is_kept: impl Fn(&str, &Value) -> bool) {
    if let Some(Value::Object(fields)) = object.pointer_mut(pointer) {
        fields.retain(|name, value| is_kept(name, value));
    }
}
