//! Failures in Kubernetes that must be noticed, soon, and as one incident each.

use serde_json::{Value, json};
use tidings_api_types::incidents::Incident;

use super::kubernetes_objects::{
    condition, custom, endpoints, exited, job, node, owned_by, ready_pod, time, waiting, warning,
    workload,
};
use super::script::{Script, service};

/// The minute of the fault.
const NOW: i64 = 120;

/// The topic and the key of the first cause.
fn cause_of(incident: &Incident) -> String {
    let event: Value = serde_json::from_str(incident.causes[0].event.get()).unwrap();
    format!(
        "{} {}",
        event["Topic"].as_str().unwrap(),
        event["Key"].as_str().unwrap()
    )
}

#[test]
fn custom_resources_that_report_a_failure_open_incidents_that_end_with_it() {
    let ready = |status, reason| json!({ "conditions": [condition("Ready", status, reason, NOW)] });
    let phase = |phase| json!({ "phase": phase, "message": "because of the analysis", "replicas": 1, "readyReplicas": 1 });
    for (api_version, kind, works, fails) in [
        (
            "argoproj.io/v1alpha1",
            "Rollout",
            phase("Healthy"),
            phase("Degraded"),
        ),
        (
            "cert-manager.io/v1",
            "Certificate",
            ready("True", "Ready"),
            ready("False", "Expired"),
        ),
        (
            "example.com/v1",
            "Cache",
            ready("True", "Ready"),
            ready("False", "DiskFull"),
        ),
    ] {
        let resource = |status: &Value| custom(api_version, kind, "checkout", status.clone());
        let mut script = Script::default();
        script.put(resource(&works)).at(NOW).put(resource(&fails));
        script.at(NOW + 10).put(resource(&works));
        let [incident] = &script.incidents_at(NOW + 9)[..] else {
            panic!("{kind}")
        };
        assert!(
            incident.is_open() && incident.title.starts_with(&format!("{kind} checkout ")),
            "{}",
            incident.title
        );
        assert!(
            incident.objects[0].message.contains("because of"),
            "{}",
            incident.objects[0].message
        );
        assert!(!script.incidents_at(NOW + 15)[0].is_open(), "{kind}");
    }
}

#[test]
fn pods_of_an_unknown_operator_belong_to_its_resource_whose_edit_explains_them() {
    let cache = |version: &str| {
        let mut cache = custom("example.com/v1", "Cache", "sessions", json!({}));
        cache["spec"]["version"] = json!(version);
        cache
    };
    let mut script = Script::default();
    script
        .put(cache("7"))
        .put(ready_pod("sessions-0", &cache("7"), -60));
    script
        .at(NOW)
        .put(cache("8"))
        .delete(ready_pod("sessions-0", &cache("7"), -60));
    script
        .at_second(NOW, 5)
        .put(exited(ready_pod("sessions-0", &cache("8"), NOW), 1, NOW));
    let [incident] = &script.incidents_at(NOW + 5)[..] else {
        panic!()
    };
    assert_eq!(incident.title, "Cache sessions crashes");
    assert_eq!(cause_of(incident), "KubeCache.example.com sessions");
}

#[test]
fn pod_that_is_stuck_without_any_event_is_noticed() {
    let queue = workload("StatefulSet", "queue", "1", 0, 1);
    let mut terminating = ready_pod("queue-0", &queue, -60);
    terminating["metadata"]["deletionTimestamp"] = json!(time(NOW));
    let mut initializing = waiting(ready_pod("queue-0", &queue, NOW), "PodInitializing", "");
    initializing["status"]["initContainerStatuses"] =
        json!([{ "name": "wait", "state": { "running": { "startedAt": time(NOW) } } }]);
    let queue = workload("StatefulSet", "queue", "1", 2, 3);
    for (pod, title) in [
        (
            terminating,
            "StatefulSet queue has a Pod that does not terminate",
        ),
        (initializing, "StatefulSet queue is not ready"),
    ] {
        let mut script = Script::default();
        script
            .put(workload("StatefulSet", "queue", "1", 3, 3))
            .at(NOW)
            .put(queue.clone())
            .put(pod.clone());
        assert!(script.titles_at(NOW + 1).is_empty());
        assert_eq!(script.titles_at(NOW + 9), [title]);
        script.at(NOW + 10).delete(pod);
        assert_eq!(script.titles_at(NOW + 15), [format!("ended: {title}")]);
    }
}

#[test]
fn second_eviction_is_a_failure() {
    let web = workload("Deployment", "web", "1", 1, 1);
    let mut script = Script::default();
    script.put(web.clone());
    for (at, expected) in [(NOW, 0), (NOW + 5, 1)] {
        let mut pod = ready_pod(&format!("web-{at}"), &web, at - 4);
        script.at(at - 4).put(pod.clone());
        pod["status"] = json!({ "phase": "Failed", "reason": "Evicted", "message": "Pod ephemeral local storage usage exceeds the limit" });
        script.at(at).put(pod);
        assert_eq!(script.titles_at(at + 1).len(), expected);
    }
}

#[test]
fn evictions_count_even_if_the_pods_end_in_time_unless_an_autoscaler_drains_them() {
    for (message, expected) in [
        ("The node was low on resource: memory.", 1),
        ("Evicted pod: Underutilized", 0),
    ] {
        let web = workload("Deployment", "web", "1", 1, 1);
        let mut script = Script::default();
        script.put(web.clone());
        for at in [NOW, NOW + 5] {
            let mut pod = ready_pod(&format!("web-{at}"), &web, at - 4);
            script.at(at - 4).put(pod.clone());
            script.at(at).put(warning(&pod, "Evicted", message, at));
            pod["status"] = json!({ "phase": "Succeeded" });
            script.put(pod);
        }
        assert_eq!(script.titles_at(NOW + 6).len(), expected, "{message}");
    }
}

#[test]
fn failed_job_has_its_incident_even_if_it_is_deleted_at_once() {
    let failed = job("migrate", Some("Failed"), NOW);
    let mut script = Script::default();
    script
        .put(service("web", "web"))
        .at(NOW - 1)
        .put(job("migrate", None, NOW));
    script
        .at(NOW)
        .put(failed.clone())
        .at_second(NOW, 2)
        .delete(failed);
    assert_eq!(script.titles_at(NOW + 5).len(), 1);
}

#[test]
fn service_that_has_had_no_endpoints_since_before_the_start_is_noticed() {
    let mut script = Script::default();
    script
        .put(workload("Deployment", "web", "1", 1, 1))
        .put(service("web", "wep"))
        .put(endpoints("web", false));
    assert_eq!(script.titles_at(5).len(), 1);
}

#[test]
fn nodes_that_fail_together_are_one_incident_that_says_what_they_share() {
    let nodes = |zone: &'static str, ready: &'static str| {
        (0..4).map(move |it| node(&format!("{zone}-{it}"), zone, -60, ready, NOW))
    };
    let mut script = Script::default();
    for node in nodes("a", "True").chain(nodes("b", "True")) {
        script.put(node);
    }
    for (second, node) in (0..).step_by(5).zip(nodes("b", "Unknown")) {
        script.at_second(NOW, second).put(node);
    }
    assert_eq!(
        script.titles_at(NOW + 5),
        ["4 of 8 nodes are down, all in zone b"]
    );
}

#[test]
fn flux_release_and_its_workload_are_one_incident() {
    let release = |status, reason| {
        let status = json!({ "conditions": [condition("Ready", status, reason, NOW)] });
        custom("helm.toolkit.fluxcd.io/v2", "HelmRelease", "shop", status)
    };
    let web = |version| {
        let mut web = workload("Deployment", "web", version, 1, 1);
        web["metadata"]["labels"] = json!({ "helm.toolkit.fluxcd.io/name": "shop", "helm.toolkit.fluxcd.io/namespace": "shop" });
        web
    };
    let mut script = Script::default();
    script
        .put(release("True", "UpgradeSucceeded"))
        .put(web("1"));
    script
        .at(NOW)
        .put(web("2"))
        .put(exited(ready_pod("web-b", &web("2"), NOW), 1, NOW));
    script.at(NOW + 5).put(release("False", "UpgradeFailed"));
    let [incident] = &script.incidents_at(NOW + 10)[..] else {
        panic!()
    };
    assert_eq!(incident.objects.len(), 2);
}

#[test]
fn bad_release_after_a_repair_is_a_new_incident() {
    let web = |version| workload("Deployment", "web", version, 1, 1);
    let mut script = Script::default();
    script.put(web("1")).put(ready_pod("web-1", &web("1"), -60));
    for (version, at) in [("2", NOW), ("3", NOW + 10)] {
        let pod = exited(
            ready_pod(&format!("web-{version}"), &web(version), at),
            1,
            at,
        );
        script.at(at).put(web(version)).put(pod.clone());
        script.at(at + 5).delete(pod).put(web("1"));
    }
    assert_eq!(
        script.titles_at(NOW + 20),
        ["ended: Deployment web crashes"; 2]
    );
}

#[test]
fn many_failures_in_other_namespaces_leave_an_outage_its_own_incident() {
    let web = |namespace: &str, version| {
        let mut web = workload("Deployment", "web", version, 1, 1);
        web["metadata"]["namespace"] = json!(namespace);
        web
    };
    let previews = Vec::from_iter((0..30).map(|it| web(&format!("preview-{it}"), "1")));
    let mut script = Script::default();
    for it in previews.iter().chain([&web("shop", "1")]) {
        script.put(it.clone());
    }
    for it in &previews {
        script
            .at(NOW)
            .put(exited(ready_pod("web-a", it, -60), 1, NOW));
    }
    script.at(NOW + 3).put(web("shop", "2")).put(exited(
        ready_pod("web-b", &web("shop", "2"), NOW + 3),
        1,
        NOW + 3,
    ));
    let mut incidents = script.incidents_at(NOW + 8);
    incidents.retain(|it| it.objects.iter().any(|it| it.object.namespace == "shop"));
    assert_eq!((incidents.len(), incidents[0].objects.len()), (1, 1));
    assert_eq!(cause_of(&incidents[0]), "KubeDeployment web");
}

#[test]
fn image_that_does_not_exist_needs_less_time_than_a_registry_that_does_not_answer() {
    for (message, expected) in [("web:2: not found", 1), ("dial tcp: i/o timeout", 0)] {
        let web = workload("Deployment", "web", "2", 1, 1);
        let pod = owned_by(
            waiting(ready_pod("web-b", &web, NOW), "ErrImagePull", message),
            &web,
        );
        let mut script = Script::default();
        script
            .put(workload("Deployment", "web", "1", 1, 1))
            .at(NOW)
            .put(web)
            .put(pod);
        assert_eq!(script.titles_at(NOW + 1).len(), expected, "{message}");
        assert_eq!(script.titles_at(NOW + 3).len(), 1, "{message}");
    }
}
