//! What looks like a failure in Kubernetes, but has ended, has healed, or is intended. Each test also shows the nearest
//! situation that does need an incident.

use serde_json::{Value, json};

use super::kubernetes_objects::{
    condition, custom, ended, endpoints, exited, job, node, owned_by, ready_pod, time, unready,
    waiting, warning, workload,
};
use super::script::{Script, calls, object, service};

/// The minute at which something happens.
const NOW: i64 = 120;
const NONE: [&str; 0] = [];

#[test]
fn failed_steps_of_a_pipeline_and_pods_that_ended_long_ago_are_history() {
    let run = custom("tekton.dev/v1", "TaskRun", "test", json!({}));
    let mut debugger = ended(ready_pod("debugger", &run, -40_000), 1, -40_000);
    debugger["metadata"]["ownerReferences"] = Value::Null;
    let mut script = Script::default();
    script.put(debugger);
    for step in 0..4 {
        script.at(NOW + step).put(ended(
            ready_pod(&format!("test-{step}"), &run, NOW),
            1,
            NOW + step,
        ));
    }
    assert_eq!(script.titles_at(NOW + 10), NONE);
    script.put(job("migrate", Some("Failed"), NOW + 3));
    assert_eq!(script.titles_at(NOW + 10).len(), 1);
}

#[test]
fn rejected_pod_is_history_once_it_is_replaced() {
    let web = workload("Deployment", "web", "1", 1, 1);
    let mut rejected = ready_pod("web-a", &web, -60);
    let mut script = Script::default();
    script.put(web.clone()).put(rejected.clone());
    rejected["status"] =
        json!({ "phase": "Failed", "reason": "NodeAffinity", "message": "Pod was rejected" });
    script
        .at(NOW)
        .put(rejected)
        .put(ready_pod("web-b", &web, NOW));
    assert_eq!(script.titles_at(NOW + 10), NONE);
    script.put(exited(ready_pod("web-b", &web, NOW), 1, NOW));
    assert_eq!(script.titles_at(NOW + 10), ["Deployment web crashes"]);
}

#[test]
fn failed_run_is_history_once_the_next_has_succeeded() {
    let schedule = object(
        "batch/v1",
        "CronJob",
        "report",
        json!({ "spec": { "schedule": "* * * * *" } }),
    );
    let mut script = Script::default();
    script.put(schedule.clone());
    let failed = owned_by(job("report-1", Some("Failed"), NOW), &schedule);
    script
        .at(NOW)
        .put(failed.clone())
        .put(ended(ready_pod("report-1-a", &failed, NOW), 127, NOW));
    assert_eq!(script.titles_at(NOW + 10).len(), 1);
    script.at_second(NOW, 30).put(owned_by(
        job("report-2", Some("Complete"), NOW + 1),
        &schedule,
    ));
    assert_eq!(script.titles_at(NOW + 10), NONE);
}

#[test]
fn pods_that_wait_briefly_for_an_address_have_healed() {
    let web = workload("Deployment", "web", "1", 3, 3);
    let mut script = Script::default();
    script.put(web.clone());
    for at in NOW..NOW + 4 {
        let pod = ready_pod(&format!("web-{at}"), &web, at);
        script
            .at(at)
            .put(waiting(pod.clone(), "ContainerCreating", ""));
        script.put(warning(
            &pod,
            "FailedCreatePodSandBox",
            "failed to assign an IP address to container",
            at,
        ));
        if at < NOW + 3 {
            script.at_second(at, 13).put(pod);
        }
    }
    assert_eq!(script.titles_at(NOW + 4), NONE);
    assert_eq!(
        script.titles_at(NOW + 10).len(),
        1,
        "the last one never starts"
    );
}

#[test]
fn crashes_during_an_installation_need_longer_than_later_ones() {
    for (is_installed, expected) in [(true, 0), (false, 1)] {
        let mut script = Script::default();
        script.put(node("node-1", "a", -60, "True", -60));
        let workloads = ["api", "database"].map(|name| {
            let mut it = workload("Deployment", name, "1", u32::from(name != "api"), 1);
            it["metadata"]["creationTimestamp"] = json!(time(if is_installed { NOW } else { -60 }));
            script.at(NOW).put(it.clone());
            it
        });
        let pod = ready_pod("api-a", &workloads[0], NOW);
        script.put(exited(pod.clone(), 1, NOW));
        script.at_second(NOW + 2, 40).put(pod);
        for name in ["api", "database"] {
            script.put(workload("Deployment", name, "1", 1, 1));
        }
        assert_eq!(script.titles_at(NOW + 10).len(), expected);
    }
}

#[test]
fn scaling_to_zero_is_intended() {
    for (desired, expected) in [(0, 0), (1, 1)] {
        let mut script = Script::default();
        script
            .put(workload("Deployment", "images", "1", 1, 1))
            .put(service("images", "images"))
            .put(endpoints("images", true));
        script.application("web", calls("images"));
        script
            .at(NOW)
            .put(workload("Deployment", "images", "1", 0, desired))
            .put(endpoints("images", false));
        assert_eq!(script.titles_at(NOW + 10).len(), expected);
    }
}

#[test]
fn node_may_take_minutes_to_join_and_may_announce_its_shutdown() {
    let mut script = Script::default();
    script
        .put(node("spot", "a", -60, "True", -60))
        .put(node("old", "a", -60, "True", -60));
    script.at(NOW).put(node("new", "a", NOW, "False", NOW));
    let mut spot = node("spot", "a", -60, "False", NOW);
    spot["status"]["conditions"][0]["message"] = json!("node is shutting down");
    script.put(spot);
    script
        .at(NOW + 1)
        .put(node("spot", "a", -60, "Unknown", NOW + 1));
    script
        .at(NOW + 3)
        .put(node("new", "a", NOW, "True", NOW + 3));
    assert_eq!(script.titles_at(NOW + 8), NONE);
    script.put(node("old", "a", -60, "Unknown", NOW + 3));
    assert_eq!(script.titles_at(NOW + 8), ["Node old is down"]);
}

#[test]
fn standby_that_has_never_been_ready_is_intended_while_its_leader_serves() {
    for (has_leader, expected) in [(true, 0), (false, 1)] {
        let vault = workload("StatefulSet", "vault", "1", u32::from(has_leader), 2);
        let (leader, standby) = (
            ready_pod("vault-0", &vault, -600),
            unready(ready_pod("vault-1", &vault, -600)),
        );
        let mut script = Script::default();
        script
            .put(vault)
            .put(if has_leader { leader } else { unready(leader) })
            .put(standby.clone());
        for at in 1..10 {
            script.at(at).put(warning(
                &standby,
                "Unhealthy",
                "Readiness probe failed: statuscode: 429",
                at,
            ));
        }
        assert_eq!(script.titles_at(10).len(), expected);
    }
}

#[test]
fn operator_that_works_on_its_resource_has_not_failed() {
    for (reason, expected) in [("Upgrading", 0), ("BackendUnreachable", 1)] {
        let cache = |status, reason, at| {
            custom(
                "example.com/v1",
                "Cache",
                "sessions",
                json!({ "conditions": [condition("Ready", status, reason, at)] }),
            )
        };
        let mut script = Script::default();
        script
            .put(cache("True", "", -60))
            .at(NOW)
            .put(cache("False", reason, NOW));
        assert_eq!(script.titles_at(NOW + 10).len(), expected);
    }
}

#[test]
fn annotation_that_is_stamped_with_the_time_is_no_change() {
    let annotated = |value: String, at| {
        let mut node = node("node-1", "a", -60, "True", -60);
        node["metadata"]["annotations"] = json!({ "example.com/handshake": value });
        let fields =
            json!({ "f:metadata": { "f:annotations": { "f:example.com/handshake": {} } } });
        node["metadata"]["managedFields"] =
            json!([{ "manager": "scheduler", "time": time(at), "fieldsV1": fields }]);
        node
    };
    let mut script = Script::default();
    for at in 0..10 {
        script
            .at(at)
            .put(annotated(format!("Requesting_{}", time(at)), at));
    }
    let replay = script
        .at(30)
        .put(annotated("Disabled".to_owned(), 30))
        .replay();
    let events = replay.frames().filter_map(|it| replay.event(it).ok());
    assert_eq!(events.filter(|it| it.type_() == "Changed").count(), 1);
}
