//! Which events of Nomad open and end incidents.

use serde_json::{Value, json};
use tidings_faults::Input;

use super::kubernetes_objects::time;
use super::script::{Script, minute};

/// The minute at which something happens.
const NOW: i64 = 120;

impl Script {
    fn nomad(&mut self, topic: &str, kind: &str, key: &str, object: Value) -> &mut Script {
        let event = json!({
            "Topic": topic, "Type": kind, "Key": key, "Namespace": "shop", "FilterKeys": ["api"],
            "Index": self.now().as_unix_micros(), "Payload": { topic: object },
        });
        self.send(Input::Nomad {
            event,
            is_listed: false,
        })
    }

    fn job(&mut self, count: u32) -> &mut Script {
        let job = json!({ "ID": "api", "Name": "api", "Type": "service", "Version": 3, "TaskGroups": [{ "Name": "api", "Count": count }] });
        self.nomad("Job", "JobRegistered", "api", job)
    }

    /// The only allocation, whose task has these events.
    fn task(&mut self, status: &str, events: Value, is_healthy: bool) -> &mut Script {
        let state = if status == "failed" { "dead" } else { status };
        let task = json!({ "State": state, "Events": events, "StartedAt": time(0) });
        let allocation = json!({
            "ID": "a1", "JobID": "api", "Name": "api.api[0]", "TaskGroup": "api", "ClientStatus": status, "DesiredStatus": "run",
            "CreateTime": minute(0) * 1_000, "TaskStates": { "api": task }, "DeploymentStatus": { "Healthy": is_healthy },
        });
        self.nomad("Allocation", "AllocationUpdated", "a1", allocation)
    }

    fn runs(&mut self) -> &mut Script {
        self.task("running", json!([{ "Type": "Started" }]), true)
    }

    fn checks(&mut self, status: &str) -> &mut Script {
        let check =
            json!({ "Check": "ready", "Service": "api", "Status": status, "StatusCode": 500 });
        let kind = if status == "failure" {
            "ChecksFailed"
        } else {
            "ChecksPassed"
        };
        self.nomad(
            "AllocationChecks",
            kind,
            "a1",
            json!({ "ID": "a1", "JobID": "api", "Checks": [check] }),
        )
    }
}

fn running_job() -> Script {
    let mut script = Script::default();
    script.job(1).runs();
    script
}

fn terminated(code: u8) -> Value {
    json!({ "Type": "Terminated", "ExitCode": code })
}

fn restarting(reason: &str) -> Value {
    json!({ "Type": "Restarting", "RestartReason": reason })
}

#[test]
fn restart_counts_whatever_its_exit_code_unless_nomad_has_asked_for_it() {
    let signaled = |message| json!({ "Type": "Restart Signaled", "DisplayMessage": message });
    for (events, expected) in [
        (
            json!([terminated(0), restarting("Restart within policy")]),
            &["Job api crashes"][..],
        ),
        (
            json!([
                signaled("Template with change_mode restart re-rendered"),
                terminated(130),
                restarting("")
            ]),
            &[],
        ),
        (
            json!([
                signaled("healthcheck: check \"ready\" unhealthy"),
                terminated(130),
                restarting("Restart within policy")
            ]),
            &["Job api fails its health checks"],
        ),
    ] {
        let mut script = running_job();
        for at in NOW..NOW + 4 {
            script
                .at(at)
                .task("pending", events.clone(), true)
                .at_second(at, 15)
                .runs();
        }
        assert_eq!(script.titles_at(NOW + 4), expected);
    }
}

#[test]
fn short_wait_for_a_template_does_not_name_a_later_crash() {
    let missing = json!([{ "Type": "Template", "DisplayMessage": "Missing: nomad.var.block(nomad/jobs/api)" }]);
    let mut script = running_job();
    script
        .at(NOW)
        .task("pending", missing, true)
        .at_second(NOW, 3)
        .runs();
    script.at(NOW + 1).task(
        "pending",
        json!([terminated(1), restarting("Restart within policy")]),
        true,
    );
    assert_eq!(script.titles_at(NOW + 5), ["Job api crashes"]);
}

#[test]
fn failed_allocation_is_history_once_its_job_no_longer_asks_for_it() {
    let mut script = running_job();
    script.at(NOW).task("failed", json!([terminated(1)]), true);
    assert_eq!(script.titles_at(NOW + 10), ["Job api crashes"]);
    script.at(NOW + 10).job(0);
    assert_eq!(script.titles_at(NOW + 16), ["ended: Job api crashes"]);
}

#[test]
fn checks_open_and_end_an_incident() {
    let mut script = running_job();
    script
        .at(NOW)
        .checks("failure")
        .at(NOW + 5)
        .runs()
        .at(NOW + 10)
        .checks("success");
    assert_eq!(
        script.titles_at(NOW + 1),
        ["Job api fails its health checks"]
    );
    assert_eq!(
        script.titles_at(NOW + 9),
        ["Job api fails its health checks"]
    );
    assert_eq!(
        script.titles_at(NOW + 13),
        ["ended: Job api fails its health checks"]
    );
}

#[test]
fn incident_ends_with_passing_checks_although_the_deployment_stays_failed() {
    let started = json!([{ "Type": "Started" }]);
    let mut script = running_job();
    script.at(NOW).task("running", started.clone(), false);
    script.nomad(
        "Deployment",
        "DeploymentStatusUpdate",
        "d1",
        json!({ "ID": "d1", "JobID": "api", "Status": "failed" }),
    );
    assert!(script.incidents_at(NOW + 10)[0].is_open());
    script
        .at(NOW + 10)
        .checks("success")
        .at(NOW + 11)
        .task("running", started, false);
    let [incident] = &script.incidents_at(NOW + 20)[..] else {
        panic!()
    };
    assert!(!incident.is_open());
}
