//! Objects of Kubernetes with the status that its controllers and kubelets write.

use serde_json::{Value, json};
use tidings_encoding::Timestamp;

use super::script::{deployment, minute, object};

pub fn time(at: i64) -> Timestamp {
    Timestamp::from_unix_micros(minute(at))
}

pub fn condition(name: &str, status: &str, reason: &str, at: i64) -> Value {
    json!({ "type": name, "status": status, "reason": reason, "message": format!("because of {reason}"), "lastTransitionTime": time(at) })
}

pub fn owned_by(mut object: Value, owner: &Value) -> Value {
    let reference = json!({ "apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["metadata"]["name"], "controller": true });
    object["metadata"]["ownerReferences"] = json!([reference]);
    object["metadata"]["namespace"] = owner["metadata"]["namespace"].clone();
    object
}

/// A workload that was created a day before the start, with its ready and its desired Pods.
pub fn workload(kind: &str, name: &str, version: &str, ready: u32, desired: u32) -> Value {
    let mut workload = deployment(name, version, json!({}));
    (workload["kind"], workload["spec"]["replicas"]) = (json!(kind), json!(desired));
    workload["metadata"]["creationTimestamp"] = json!(time(-1_440));
    workload["status"] = json!({ "replicas": desired, "updatedReplicas": desired, "readyReplicas": ready, "availableReplicas": ready });
    workload
}

/// A Pod on `node-1` that was created at a minute, and is ready.
pub fn ready_pod(name: &str, owner: &Value, created: i64) -> Value {
    let running = json!({ "running": { "startedAt": time(created) } });
    let fields = json!({
        "metadata": { "creationTimestamp": time(created), "uid": format!("{name}-{created}"), "labels": { "controller-revision-hash": "a" } },
        "spec": { "nodeName": "node-1", "containers": [{ "name": "app", "image": "app:1" }] },
        "status": {
            "phase": "Running", "startTime": time(created), "conditions": [condition("Ready", "True", "", created)],
            "containerStatuses": [{ "name": "app", "ready": true, "restartCount": 0, "state": running }],
        },
    });
    owned_by(object("v1", "Pod", name, fields), owner)
}

/// The same Pod without its readiness.
pub fn unready(mut pod: Value) -> Value {
    pod["status"]["conditions"][0]["status"] = json!("False");
    pod["status"]["containerStatuses"][0]["ready"] = json!(false);
    pod
}

pub fn waiting(pod: Value, reason: &str, message: &str) -> Value {
    let mut pod = unready(pod);
    pod["status"]["phase"] = json!("Pending");
    pod["status"]["containerStatuses"][0]["state"] =
        json!({ "waiting": { "reason": reason, "message": message } });
    pod
}

/// The same Pod after its container has exited at a minute.
pub fn exited(pod: Value, code: u8, at: i64) -> Value {
    let mut pod = unready(pod);
    let reason = if code == 0 { "Completed" } else { "Error" };
    let terminated = json!({ "exitCode": code, "reason": reason, "startedAt": time(at), "finishedAt": time(at) });
    pod["status"]["containerStatuses"][0]["state"] = json!({ "terminated": terminated });
    pod
}

/// The same for a Pod whose container is not restarted.
pub fn ended(pod: Value, code: u8, at: i64) -> Value {
    let mut pod = exited(pod, code, at);
    pod["spec"]["restartPolicy"] = json!("Never");
    pod["status"]["phase"] = json!(if code == 0 { "Succeeded" } else { "Failed" });
    pod
}

pub fn job(name: &str, outcome: Option<&str>, at: i64) -> Value {
    let conditions =
        Vec::from_iter(outcome.map(|it| condition(it, "True", "BackoffLimitExceeded", at)));
    let template = json!({ "spec": { "restartPolicy": "Never", "containers": [{ "name": "app", "image": "app:1" }] } });
    let status = json!({ "active": u8::from(outcome.is_none()), "conditions": conditions });
    let fields = json!({ "metadata": { "creationTimestamp": time(at - 1) }, "spec": { "template": template }, "status": status });
    object("batch/v1", "Job", name, fields)
}

/// A node that was created at a minute, with the status of its condition `Ready`.
pub fn node(name: &str, zone: &str, created: i64, ready: &str, at: i64) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node", "spec": {},
        "metadata": { "name": name, "creationTimestamp": time(created), "labels": { "topology.kubernetes.io/zone": zone } },
        "status": { "conditions": [condition("Ready", ready, "KubeletStatus", at)] },
    })
}

/// An Event of the type `Warning`.
pub fn warning(about: &Value, reason: &str, message: &str, at: i64) -> Value {
    let metadata = &about["metadata"];
    let involved = json!({ "apiVersion": about["apiVersion"], "kind": about["kind"], "name": metadata["name"], "namespace": metadata["namespace"], "uid": metadata["uid"] });
    let fields = json!({ "involvedObject": involved, "type": "Warning", "reason": reason, "message": message, "count": 1, "lastTimestamp": time(at) });
    object(
        "v1",
        "Event",
        &format!("{}.{at}", metadata["name"].as_str().unwrap()),
        fields,
    )
}

/// A custom resource that was created a day before the start.
pub fn custom(api_version: &str, kind: &str, name: &str, status: Value) -> Value {
    let fields =
        json!({ "metadata": { "creationTimestamp": time(-1_440) }, "spec": {}, "status": status });
    object(api_version, kind, name, fields)
}

pub fn endpoints(service: &str, is_ready: bool) -> Value {
    let endpoints = Vec::from_iter(
        is_ready.then(|| json!({ "addresses": ["192.0.2.1"], "conditions": { "ready": true } })),
    );
    let metadata = json!({ "labels": { "kubernetes.io/service-name": service } });
    let slice = object(
        "discovery.k8s.io/v1",
        "EndpointSlice",
        &format!("{service}-a"),
        json!({ "metadata": metadata, "endpoints": endpoints }),
    );
    owned_by(slice, &super::script::service(service, service))
}
