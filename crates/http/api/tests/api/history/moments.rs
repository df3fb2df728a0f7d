//! Questions about earlier moments: the state with `at`, and the differences between versions.

use serde_json::{Value, json};

use crate::access::{OWN, create_token, guarded_server, rule, send};
use crate::support::{Response, Server};

async fn put(server: &Server, name: &str, payload: &str) {
    let target = format!("/v1/state/{name}");
    let response = server
        .request("PUT", &target, &[], payload.as_bytes())
        .await;
    assert_eq!(response.status, 200, "{}", response.text());
}

async fn delete(server: &Server, name: &str) {
    let target = format!("/v1/state/{name}");
    assert_eq!(
        server.request("DELETE", &target, &[], b"").await.status,
        200
    );
}

/// Each entry as `KEY=n`.
fn listed(response: &Response) -> Vec<String> {
    assert_eq!(response.status, 200, "{}", response.text());
    let text = |it: &Value| format!("{}={}", it["Key"].as_str().unwrap(), it["Payload"]["n"]);
    response
        .json()
        .as_array()
        .unwrap()
        .iter()
        .map(text)
        .collect()
}

fn refusal(response: &Response) -> String {
    format!("{} {}", response.status, response.code())
}

#[tokio::test]
async fn entry_at_an_index_ignores_events_that_were_only_published() {
    let server = Server::start().await;
    put(&server, "T/a?type=EntryDeleted", r#"{"n":1.10}"#).await;
    let first = server.get("/v1/history").await.json()["Frames"][0]["Events"][0].clone();
    put(&server, "T/a", r#"{"n":2}"#).await;
    // An exact copy of the first change, and an event that looks like a deletion.
    server.post(&first.to_string()).await;
    server
        .post(r#"{"Topic":"T","Type":"EntryDeleted","Key":"a"}"#)
        .await;
    delete(&server, "T/a?type=EntryPut").await;
    let copy = &server.get("/v1/history").await.json()["Frames"][2]["Events"][0];
    assert_eq!(copy["Id"], first["Id"]);

    let response = server.get("/v1/state/T/a?at=1").await;
    assert!(response.text().contains(r#""Payload":{"n":1.10}"#));
    assert_eq!(response.json()["Time"], first["Time"]);
    for at in ["2", "3", "4"] {
        let response = server.get(&format!("/v1/state/T/a?at={at}")).await;
        let entry = response.json();
        assert_eq!(
            (&entry["CreateIndex"], &entry["ModifyIndex"]),
            (&json!(1), &json!(2))
        );
        assert_eq!(response.header("x-tidings-at"), Some(at));
    }
    for at in ["0", "5"] {
        let response = server.get(&format!("/v1/state/T/a?at={at}")).await;
        assert_eq!(refusal(&response), "404 no_entry");
        assert_eq!(response.header("x-tidings-at"), Some(at));
    }
    let time = first["Time"].as_str().unwrap();
    let response = server.get(&format!("/v1/state/T?at={time}")).await;
    assert_eq!(listed(&response), ["a=1.1"]);
    assert_eq!(response.header("x-tidings-at"), Some("1"));
    for (target, expected) in [
        ("/v1/state/T/a?at=6", "409 index_ahead"),
        ("/v1/state/T/a?at=soon", "400 time_invalid"),
        ("/v1/state/T/a?at=", "400 moment_invalid"),
        ("/v1/state/T?at=1&index=1", "400 moment_invalid"),
        ("/v1/state?at=1", "400 moment_invalid"),
        ("/v1/state/T/a?at=1&namespace=*", "400 namespace_invalid"),
        ("/v1/state/T?at=1&next_token=x", "400 next_token_invalid"),
    ] {
        assert_eq!(refusal(&server.get(target).await), expected, "{target}");
    }
}

#[tokio::test]
async fn pages_of_an_earlier_state_stay_at_their_moment() {
    let server = Server::start().await;
    for (key, n) in [("1", 1), ("2", 2), ("3", 3), ("4", 4), ("x", 5)] {
        put(&server, &format!("T/{key}"), &format!(r#"{{"n":{n}}}"#)).await;
    }
    let (mut pages, mut token) = (Vec::new(), String::new());
    loop {
        let response = server
            .get(&format!("/v1/state/T?at=now&per_page=2&next_token={token}"))
            .await;
        pages.push(listed(&response).join(" "));
        let Some(next) = response.header("x-nomad-nexttoken") else {
            break;
        };
        token = next.to_owned();
        delete(&server, &format!("T/{}", pages.len() + 2)).await;
        put(&server, "T/x", r#"{"n":0}"#).await;
        put(&server, "T/new", r#"{"n":0}"#).await;
    }
    assert_eq!(pages, ["1=1 2=2", "3=3 4=4", "x=5"]);
    let filtered = server
        .get("/v1/state/T?at=5&filter=Payload.n%3E2&per_page=2")
        .await;
    assert_eq!(listed(&filtered), ["3=3", "4=4"]);
    assert!(listed(&server.get("/v1/state/T?at=5&severity=error").await).is_empty());
    let described = server.get("/v1/state/T?at=5&summary=true").await.json();
    assert_eq!(described[4]["Summary"]["Subject"], "x");
    assert_eq!(
        server.get("/v1/state/T/x?at=5&summary=true").await.json(),
        described[4]
    );
    assert_eq!(
        listed(&server.get("/v1/state/T?at=5&prefix=x").await),
        ["x=5"]
    );
}

#[tokio::test]
async fn versions_that_left_the_history_are_reported() {
    let server = Server::start().await;
    put(&server, "T/same", r#"{"n":1}"#).await;
    put(&server, "T/a%2Cb", r#"{"n":1}"#).await;
    server.timeline.publish_many("Other", 2);
    put(&server, "T/a%2Cb", r#"{"n":2}"#).await;
    put(&server, "T/brief", r#"{"n":1}"#).await;
    delete(&server, "T/brief").await;
    server.timeline.retain(4);

    for target in [
        "T/a%2Cb?at=4",
        "T/a%2Cb?at=2",
        "T?at=4",
        "T?at=2&partial=true",
        "T?at=2020-01-01",
    ] {
        let response = server.get(&format!("/v1/state/{target}")).await;
        assert_eq!(refusal(&response), "410 history_too_short", "{target}");
        assert!(response.message().contains("begins with index 4 at 2023-"));
    }
    assert_eq!(
        server.get("/v1/state/T/same?at=1").await.json()["ModifyIndex"],
        1
    );
    let partial = server.get("/v1/state/T?at=4&partial=true").await;
    assert_eq!(listed(&partial), ["same=1"]);
    assert_eq!(partial.header("x-tidings-unknown"), Some("1"));
    assert_eq!(
        partial.header("x-tidings-unknown-keys"),
        Some("default/a%2Cb")
    );
    let complete = server.get("/v1/state/T?at=6").await;
    assert_eq!(listed(&complete), ["a,b=2", "brief=1", "same=1"]);
    let response = server.get("/v1/history/diff?topic=T:a,b&from=4").await;
    assert_eq!(refusal(&response), "410 history_too_short");
}

#[tokio::test]
async fn event_of_an_earlier_version_that_may_be_a_change_is_reported() {
    let server = Server::start().await;
    put(&server, "T/a", r#"{"n":1}"#).await;
    let unmarked = r#"{"Topic":"T","Type":"Grown","Key":"a","Id":"0000000001ABCDEFGHJKMNPQRS","Time":"1970-01-01T00:00:00.001Z","Payload":{}}"#;
    server.post(unmarked).await;
    assert_eq!(
        server.get("/v1/state/T/a?at=2").await.json()["ModifyIndex"],
        1
    );
    put(&server, "T/a", r#"{"n":2}"#).await;
    let response = server.get("/v1/state/T/a?at=2").await;
    assert_eq!(refusal(&response), "409 history_ambiguous");
    assert_eq!(response.json()["Error"]["Index"], 2);
}

#[tokio::test]
async fn put_succeeds_when_another_one_creates_the_entry_first() {
    let server = Server::start().await;
    put(&server, "T/a", r#"{"n":1}"#).await;
    // The server's copy of the state lacks the entry, as on a follower that is behind.
    server.timeline.hide_entries(true);
    put(&server, "T/a", r#"{"n":2}"#).await;
    server.timeline.hide_entries(false);
    assert_eq!(listed(&server.get("/v1/state/T").await), ["a=2"]);
    assert_eq!(listed(&server.get("/v1/state/T?at=1").await), ["a=1"]);
}

#[tokio::test]
async fn diff_skips_versions_that_only_changed_by_themselves() {
    let server = Server::start().await;
    for (minute, memory, status) in [
        (1, 512, "running"),
        (2, 128, "pending"),
        (3, 128, "running"),
    ] {
        let tasks = json!([{ "Name": "server", "Resources": { "MemoryMB": memory } }]);
        let job = json!({ "ModifyIndex": minute, "Status": status, "TaskGroups": [{ "Name": "app", "Tasks": tasks }] });
        let time = format!("2026-01-01T10:0{minute}:00Z");
        let event = json!({ "Topic": "Job", "Type": "JobRegistered", "Key": "web", "Time": time, "Payload": { "Job": job } });
        server.post(&event.to_string()).await;
    }
    server
        .post(r#"{"Topic":"Job","Type":"X","Key":"api","FilterKeys":["web","blue"]}"#)
        .await;
    let diff = async |query: &str| server.get(&format!("/v1/history/diff?{query}")).await;
    let version = |index: u64| json!({ "Index": index, "Time": format!("2026-01-01T10:0{index}:00.000000Z"), "Type": "JobRegistered" });
    let changes = json!([{ "Path": "Job.TaskGroups[app].Tasks[server].Resources.MemoryMB", "Change": "changed", "Old": 512, "New": 128 }]);
    assert_eq!(
        diff("topic=Job:web").await.json(),
        json!({ "Topic": "Job", "Namespace": "default", "Key": "web", "From": version(1), "To": version(2), "Changes": changes, "Hidden": 2 })
    );
    let all = diff("topic=Job:web&all=true").await.json();
    assert_eq!(
        (&all["From"], &all["Changes"][1]["Path"]),
        (&version(2), &json!("Job.Status"))
    );
    let by_time = diff("topic=Job:web&from=2026-01-01+11:01&tz=%2B01:00")
        .await
        .json();
    assert_eq!(
        (&by_time["From"], &by_time["To"]),
        (&version(1), &version(3))
    );
    let first = diff("topic=Job:web&to=1").await.json();
    assert_eq!(
        (&first["From"], &first["Changes"]),
        (&Value::Null, &json!([]))
    );
    assert_eq!(
        diff("topic=Job:web&from=0").await.json()["Changes"][0]["Change"],
        "added"
    );

    for (query, expected, advice) in [
        (
            "topic=Job:web&namespace=ops",
            "404 no_object",
            r#"exists in ["default"]"#,
        ),
        ("topic=Job:blue", "404 no_object", "FilterKeys"),
        ("topic=Job:Web", "404 no_object", "check the topic"),
        ("topic=Job:web&to=0", "404 no_object", "did not exist yet"),
        ("topic=Job:web&to=9", "409 index_ahead", "the newest is 4"),
        ("topic=Job", "400 topic_invalid", "Job:web"),
    ] {
        let response = diff(query).await;
        assert_eq!(refusal(&response), expected, "{query}");
        assert!(
            response.message().contains(advice),
            "{}",
            response.message()
        );
    }
}

#[tokio::test]
async fn diff_shows_a_deletion() {
    let server = Server::start().await;
    put(&server, "T/a", r#"{"n":null}"#).await;
    delete(&server, "T/a?type=Dropped").await;
    let diff = server.get("/v1/history/diff?topic=T:a").await.json();
    assert_eq!(diff["To"]["Deleted"], true);
    assert_eq!(
        diff["Changes"],
        json!([{ "Path": "n", "Change": "removed", "Old": null }])
    );
}

#[tokio::test]
async fn earlier_moments_show_only_what_the_token_may_read() {
    let server = guarded_server().await;
    let (_, token) = create_token(&server, &json!({ "Rules": [rule("a", &["read"])] })).await;
    let mut at = Value::Null;
    for name in ["own?namespace=a", "other?namespace=b"] {
        let target = format!("/v1/state/T/{name}");
        at = send(&server, OWN, "PUT", &target, &json!({})).await["Index"].clone();
    }
    send(
        &server,
        OWN,
        "DELETE",
        "/v1/state/T/other?namespace=b",
        &Value::Null,
    )
    .await;
    let get = async |target: String| send(&server, &token, "GET", &target, &Value::Null).await;
    let list = get(format!("/v1/state/T?namespace=*&at={at}")).await;
    assert_eq!((&list[0]["Key"], &list[1]), (&json!("own"), &Value::Null));
    assert_eq!(
        get(format!("/v1/state/T/other?namespace=b&at={at}")).await["status"],
        403
    );
    for (query, status) in [("own&namespace=a", 200), ("other&namespace=b", 403)] {
        assert_eq!(
            get(format!("/v1/history/diff?topic=T:{query}")).await["status"],
            status
        );
    }
    let hidden = get("/v1/history/diff?topic=T:other&namespace=a".to_owned()).await;
    assert_eq!(hidden["Error"]["Namespaces"], json!([]));
}
