//! The routes of Nomad that programs for its event stream read.

use serde_json::{Value, json};

use crate::access::{OWN, create_token, guarded_server, rule, send};
use crate::support::Server;

/// Stores an object as the follower of Nomad does, and returns the index.
async fn put(server: &Server, topic: &str, namespace: &str, key: &str, mut object: Value) -> u64 {
    object["ID"] = key.into();
    let target = format!("/v1/state/{topic}/{key}?namespace={namespace}");
    let stored = send(server, OWN, "PUT", &target, &json!({ topic: object })).await;
    stored["Index"].as_u64().unwrap()
}

async fn get(server: &Server, token: &str, target: &str) -> Value {
    send(server, token, "GET", target, &Value::Null).await
}

async fn team(server: &Server, namespace: &str) -> String {
    let policy = json!({ "Rules": [rule(namespace, &["read"])] });
    create_token(server, &policy).await.1
}

/// The IDs in a list, or the status of an error.
async fn ids(server: &Server, token: &str, target: &str) -> String {
    let headers = [("x-nomad-token", token)];
    let response = server.request("GET", target, &headers, b"").await;
    if response.status != 200 {
        return response.status.to_string();
    }
    let objects = match response.json() {
        Value::Array(objects) => objects,
        object => vec![object],
    };
    let ids = objects.iter().map(|object| object["ID"].as_str().unwrap());
    ids.collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn nomad_programs_find_the_newest_index() {
    let server = guarded_server().await;
    let token = team(&server, "default").await;
    put(&server, "Job", "default", "web", json!({})).await;
    let newest = put(&server, "Allocation", "other", "a1", json!({})).await;
    for token in [OWN, &token] {
        let agent = get(&server, token, "/v1/agent/self").await;
        assert_eq!(agent["stats"]["raft"]["last_log_index"], newest.to_string());
        let headers = [("x-nomad-token", token)];
        let jobs = server.request("GET", "/v1/jobs", &headers, b"").await;
        assert_eq!(jobs.header("x-nomad-index"), Some(&*newest.to_string()));
    }
}

#[tokio::test]
async fn nomad_routes_return_the_objects_that_the_token_may_read() {
    let server = guarded_server().await;
    let shop = team(&server, "shop").await;
    for (namespace, job, allocation) in [
        ("shop", "web", "b1"),
        ("shop", "web/2", "a2"),
        ("bank", "web", "c3"),
    ] {
        put(&server, "Job", namespace, job, json!({})).await;
        let fields = json!({ "JobID": job, "EvalID": format!("e{allocation}"), "DeploymentID": "d", "Name": "web" });
        put(&server, "Allocation", namespace, allocation, fields).await;
        for (topic, prefix) in [("Evaluation", "e"), ("Deployment", "d")] {
            let key = format!("{prefix}{allocation}");
            put(&server, topic, namespace, &key, json!({ "JobID": job })).await;
        }
    }
    // An entry of a program that uses the topic for something else.
    let target = "/v1/state/Job/other?namespace=shop";
    send(&server, OWN, "PUT", target, &json!({ "Job": 7 })).await;
    for (target, of_team, of_all) in [
        ("/v1/jobs", "403", ""),
        ("/v1/jobs?namespace=*", "web web/2", "web web web/2"),
        ("/v1/jobs?namespace=shop&prefix=web/", "web/2", "web/2"),
        ("/v1/job/web%2F2?namespace=shop", "web/2", "web/2"),
        ("/v1/job/web?namespace=bank", "403", "web"),
        ("/v1/job/we?namespace=shop", "404", "404"),
        ("/v1/job/web/allocations?namespace=shop", "b1", "b1"),
        ("/v1/job/web%2F2/allocations?namespace=shop", "a2", "a2"),
        ("/v1/job/web/evaluations?namespace=*", "eb1", "eb1 ec3"),
        ("/v1/job/web/deployments?namespace=shop", "db1", "db1"),
        ("/v1/allocations?namespace=*", "b1 a2", "b1 a2 c3"),
        ("/v1/allocation/c3", "404", "c3"),
        ("/v1/allocation/b1", "b1", "b1"),
        ("/v1/evaluations?namespace=*&prefix=ec", "", "ec3"),
        ("/v1/evaluation/ec3", "404", "ec3"),
        ("/v1/evaluation/ea2/allocations", "a2", "a2"),
        ("/v1/deployment/allocations/d", "b1 a2", "b1 a2 c3"),
        ("/v1/jobs?namespace=shop&filter=Stop", "400", "400"),
        ("/v1/jobs?namespace=shop&reverse=true", "400", "400"),
    ] {
        assert_eq!(ids(&server, &shop, target).await, of_team, "{target}");
        assert_eq!(ids(&server, OWN, target).await, of_all, "{target}");
    }
}

#[tokio::test]
async fn jobs_and_services_have_the_forms_of_nomad() {
    let server = guarded_server().await;
    let job = json!({ "ID": "cron", "Status": "running", "Periodic": { "Spec": "@daily" }, "TaskGroups": [] });
    put(&server, "Job", "default", "cron", job.clone()).await;
    assert_eq!(
        get(&server, OWN, "/v1/jobs").await,
        json!([{ "ID": "cron", "Status": "running", "Periodic": true, "ParameterizedJob": false }])
    );
    let versions = get(&server, OWN, "/v1/job/cron/versions").await;
    assert_eq!(versions["Versions"], json!([job]));
    let headers = [("x-nomad-token", OWN)];
    let missing = server.request("GET", "/v1/job/none", &headers, b"").await;
    assert_eq!(&missing.body[..], b"job not found");

    for (id, tags) in [
        ("1", json!(["a", "b"])),
        ("2", json!(["b", "c"])),
        ("3", Value::Null),
    ] {
        let service = json!({ "ServiceName": "web", "Tags": tags });
        put(&server, "Service", "default", id, service).await;
    }
    assert_eq!(
        get(&server, OWN, "/v1/services").await,
        json!([{ "Namespace": "default", "Services": [{ "ServiceName": "web", "Tags": ["a", "b", "c"] }] }])
    );
    assert_eq!(ids(&server, OWN, "/v1/service/web").await, "1 2 3");
    let target = "/v1/service/web?filter=Tags+contains+%22c%22";
    assert_eq!(ids(&server, OWN, target).await, "2");
}

#[tokio::test]
async fn nomad_lists_wait_for_a_change() {
    let server = guarded_server().await;
    let team = team(&server, "default").await;
    for (token, job) in [(OWN, "a"), (&*team, "b")] {
        let index = put(&server, "Job", "default", "other", json!({})).await;
        let target = format!("/v1/jobs?prefix={job}&index={index}");
        let change = async {
            while get(&server, OWN, "/v1/status").await["Http"]["BlockingQueries"] != 1 {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
            put(&server, "Job", "default", job, json!({})).await
        };
        let (listed, _) = tokio::join!(ids(&server, token, &target), change);
        assert_eq!(listed, job);
    }
}
