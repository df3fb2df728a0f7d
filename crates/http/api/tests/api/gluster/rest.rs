//! `/v1/listen`: messages from servers of GlusterFS.

use serde_json::{Value, json};

use crate::support::Server;

const NODE_ID: &str = "1b8c85d3-ea42-4e5b-a85b-946c2832593e";

/// A message as `glustereventsd` posts it, byte for byte.
pub fn message(event: &str, volume: &str) -> String {
    format!(
        r#"{{"event": "{event}", "message": {{"force": false, "name": "{volume}"}}, "nodeid": "{NODE_ID}", "ts": 1795318736}}"#
    )
}

/// Posts a message to `/v1/listen`; returns the status and the response.
pub async fn listen(server: &Server, body: &str) -> (u16, Value) {
    let headers = [("content-type", "application/json")];
    let response = server.request("POST", "/v1/listen", &headers, body.as_bytes());
    let response = response.await;
    (response.status, response.json())
}

#[tokio::test]
async fn repeated_gluster_message_is_published_once() {
    let server = Server::start().await;
    let started = message("VOLUME_START", "gv1");
    assert_eq!(listen(&server, &started).await, (200, json!({"Index": 1})));
    let again = (200, json!({"Index": 1, "Duplicate": true}));
    assert_eq!(listen(&server, &started).await, again);
    let stopped = message("VOLUME_STOP", "gv1");
    assert_eq!(listen(&server, &stopped).await, (200, json!({"Index": 2})));

    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    let event = &connection.frames(2).await[0]["Events"][0];
    assert_eq!(event["Topic"], "Volume");
    assert_eq!(event["Type"], "VOLUME_START");
    assert_eq!(event["Key"], "gv1");
    assert_eq!(event["Source"], "gluster");
    assert_eq!(event["Payload"]["NodeId"], NODE_ID);
    assert_eq!(
        event["Payload"]["Attributes"],
        json!({"force": false, "name": "gv1"})
    );
}

#[tokio::test]
async fn reports_of_several_servers_become_one_event() {
    let server = Server::start().await;
    let lost = |node: &str| {
        format!(
            r#"{{"event": "PEER_DISCONNECT", "message": {{"peer": "n3", "state": "Peer in Cluster", "uuid": "7"}}, "nodeid": "{node}", "ts": 1795318736}}"#
        )
    };
    assert_eq!(
        listen(&server, &lost("a")).await,
        (200, json!({"Index": 1}))
    );
    let joined = (200, json!({"Index": 1, "Duplicate": true}));
    for node in ["b", "b", "a"] {
        assert_eq!(listen(&server, &lost(node)).await, joined);
    }
    let reported = server.get("/v1/events/1/reporters").await.json();
    let reporters = reported["Reporters"].as_array().unwrap().iter();
    let nodes: Vec<&Value> = reporters.map(|report| &report["Node"]).collect();
    assert_eq!(nodes, ["a", "b"]);
}

#[tokio::test]
async fn webhook_test_publishes_nothing_and_unknown_events_are_rejected() {
    let server = Server::start().await;
    assert_eq!(listen(&server, "").await, (200, json!({"Test": true})));
    let (status, response) = listen(&server, &message("VOLUME_PAINT", "gv1")).await;
    assert_eq!(status, 400);
    assert!(response.to_string().contains("no event"), "{response}");
    let (status, response) = listen(&server, &message("VOLUME_START", "gv1")).await;
    assert_eq!((status, response), (200, json!({"Index": 1})));
}
