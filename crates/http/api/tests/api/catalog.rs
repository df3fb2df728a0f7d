//! Registered event types, payload validation, and events that several nodes reported.

use serde_json::{Value, json};

use crate::support::{Response, Server};

const DONE: &str = "/v1/catalog/Backup/Done";

async fn register(server: &Server, registered: &Value) -> Response {
    let body = registered.to_string();
    server.request("PUT", DONE, &[], body.as_bytes()).await
}

fn checked() -> Value {
    json!({ "Means": "A backup is safe.", "Check": true,
        "Schema": { "type": "object", "properties": { "size": { "minimum": 1 } } } })
}

fn event(payload: &Value) -> String {
    json!({ "Topic": "Backup", "Type": "Done", "Payload": payload }).to_string()
}

/// Publishes `body` and returns the lines of the response.
async fn publish(server: &Server, headers: &[(&str, &str)], body: &str) -> Vec<Value> {
    let response = server.request("POST", "/v1/events", headers, body.as_bytes());
    let response = response.await;
    let lines = response.text().lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn payload_that_violates_its_schema_is_rejected_with_location() {
    let server = Server::start().await;
    let wrong = event(&json!({ "size": 0 }));
    assert_eq!(
        server.post(&wrong).await.status,
        200,
        "no schema is registered yet"
    );
    let registered = register(&server, &checked()).await;
    assert_eq!(registered.status, 200, "{}", registered.text());
    assert_eq!(registered.json()["Topic"], "Backup");

    let refused = server.post(&wrong).await;
    assert_eq!((refused.status, &*refused.code()), (400, "payload_misfit"));
    assert!(
        refused
            .text()
            .contains("0 is less than the minimum of 1, at /size"),
        "{}",
        refused.text()
    );
    // The lines after a rejected one are published.
    let lines = format!(
        "{}\n{wrong}\n{}\n",
        event(&json!({})),
        event(&json!({ "size": 1 }))
    );
    let headers = [("content-type", "application/x-ndjson")];
    let responses = publish(&server, &headers, &lines).await;
    assert_eq!(
        (&responses[0]["Index"], &responses[2]["Index"]),
        (&json!(2), &json!(3))
    );
    assert_eq!(responses[1]["Error"]["Code"], "payload_misfit");

    let listed = server.get("/v1/catalog").await.json();
    assert_eq!(listed["Types"][0]["Means"], "A backup is safe.");
    assert_eq!(listed["Gluster"].as_array().unwrap().len(), 142);
    let found = server.get(DONE).await.json();
    assert_eq!(found["Schema"], checked()["Schema"]);
    assert_eq!(server.request("DELETE", DONE, &[], b"").await.status, 200);
    assert_eq!(server.get(DONE).await.code(), "no_type");
    assert_eq!(server.request("DELETE", DONE, &[], b"").await.status, 404);
    assert_eq!(server.post(&wrong).await.status, 200);
}

#[tokio::test]
async fn numbered_event_with_invalid_payload_is_accepted_and_marked() {
    let server = Server::start().await;
    register(&server, &checked()).await;
    let wrong = event(&json!({ "size": 0 }));
    let lines = format!("{wrong}\n{}\n", event(&json!({})));
    // The time of the test timeline. It would reject an epoch that is much older or later.
    let sender = "00000000000000000000000007 1700000000000000 1";
    let headers = [
        ("content-type", "application/x-ndjson"),
        ("x-tidings-sender", sender),
    ];
    let responses = publish(&server, &headers, &lines).await;
    assert_eq!(responses, [json!({ "Index": 1 }), json!({ "Index": 3 })]);
    // A repetition publishes nothing, and does not report the invalid payload again.
    let again = publish(&server, &headers, &lines).await;
    let duplicate = |index| json!({ "Index": index, "Duplicate": true });
    assert_eq!(again, [duplicate(1), duplicate(3)]);
    let headers = [("content-type", "application/json"), headers[1]];
    assert_eq!(publish(&server, &headers, &wrong).await, [duplicate(1)]);

    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    let frames = connection.frames(3).await;
    assert_eq!(frames[0]["Events"][0]["Payload"]["size"], 0);
    let mark = &frames[1]["Events"][0];
    assert_eq!(
        (&mark["Topic"], &mark["Type"]),
        (&json!("Catalog"), &json!("PayloadMisfit"))
    );
    assert_eq!(mark["Payload"]["Place"], "/size");
    assert_eq!(
        server.post(&event(&json!({}))).await.json(),
        json!({ "Index": 4 })
    );
}

#[tokio::test]
async fn report_of_an_invalid_payload_stays_in_the_namespace_of_its_event() {
    let server = Server::start().await;
    register(&server, &checked()).await;
    let mut wrong: Value = serde_json::from_str(&event(&json!({ "size": -4711 }))).unwrap();
    wrong["Namespace"] = json!("shop");
    let headers = [
        ("content-type", "application/json"),
        (
            "x-tidings-sender",
            "00000000000000000000000007 1700000000000000 1",
        ),
    ];
    publish(&server, &headers, &wrong.to_string()).await;
    let mut connection = server
        .follow("/v1/event/stream?index=1&namespace=*", &[])
        .await;
    let report = &connection.frames(2).await[1]["Events"][0];
    assert!(
        report["Payload"]["Problem"].to_string().contains("-4711"),
        "{report}"
    );
    assert_eq!(report["Namespace"], "shop");
}

#[tokio::test]
async fn invalid_type_registrations_are_rejected() {
    let server = Server::start().await;
    for (registered, code) in [
        (json!({ "Check": true }), "schema_missing"),
        (json!({ "Schema": { "type": "objekt" } }), "schema_invalid"),
        (
            json!({ "Schema": { "$ref": "http://127.0.0.1:1/" } }),
            "schema_invalid",
        ),
        (json!({ "Checked": true }), "type_invalid"),
    ] {
        let refused = register(&server, &registered).await;
        assert_eq!(
            (refused.status, &*refused.code()),
            (400, code),
            "{registered}"
        );
    }
    let colon = server
        .request("PUT", "/v1/catalog/a%3Ab/Done", &[], b"{}")
        .await;
    assert_eq!(colon.code(), "field_text");
}

#[tokio::test]
async fn reporters_of_an_event_are_listed() {
    let server = Server::start().await;
    let report = |node: &str, key: &str| {
        json!({ "Topic": "Peer", "Type": "Lost", "Node": node, "ReportKey": key,
            "Time": "2026-12-18T07:00:00Z" })
        .to_string()
    };
    assert_eq!(
        server.post(&report("n1", "n3 is gone")).await.json(),
        json!({ "Index": 1 })
    );
    let joined = server.post(&report("n2", "n3 is gone")).await.json();
    assert_eq!(joined, json!({ "Index": 1, "Duplicate": true }));
    assert_eq!(
        server.post(&report("n1", "n3 is gone")).await.json(),
        json!({ "Index": 2 })
    );
    let reported = server.get("/v1/events/1/reporters").await.json();
    let seen = "2026-12-18T07:00:00.000000Z";
    assert_eq!(
        reported,
        json!({ "Index": 1, "Reporters": [{ "Node": "n1", "Time": seen }, { "Node": "n2", "Time": seen }] })
    );
    assert_eq!(
        server.get("/v1/events/7/reporters").await.code(),
        "no_reporters"
    );
    assert_eq!(
        server.get("/v1/events/x/reporters").await.code(),
        "index_invalid"
    );
    assert_eq!(server.post(&report("n1", "")).await.code(), "field_missing");
    // Frames do not include the ReportKey.
    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    assert!(
        connection.frames(2).await[0]["Events"][0]
            .get("ReportKey")
            .is_none()
    );
}
