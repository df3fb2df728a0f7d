use serde_json::{Value, json};

use crate::support::Server;

const SETTINGS: &str = "/v1/gluster/settings";

async fn put(server: &Server, change: Value) -> (u16, Value) {
    let body = change.to_string();
    let response = server.request("PUT", SETTINGS, &[], body.as_bytes()).await;
    (response.status, response.json())
}

#[tokio::test]
async fn changed_gluster_settings_are_stored_and_published() {
    let server = Server::start().await;
    let plain = json!({ "LogLevel": "INFO", "DisableEventsLog": true, "Disabled": [] });
    assert_eq!(server.get(SETTINGS).await.json(), plain);

    let (status, changed) = put(&server, json!({ "Disable": ["Volume.*", "*:gv1"] })).await;
    assert_eq!(
        (status, &changed["Disabled"]),
        (200, &json!(["*:gv1", "VOLUME_*"]))
    );
    let (status, changed) = put(&server, json!({ "Enable": ["*:gv1"], "LogLevel": "ERROR" })).await;
    assert_eq!(status, 200, "{changed}");
    assert_eq!(changed["Disabled"], json!(["VOLUME_*"]));
    assert_eq!(server.get(SETTINGS).await.json(), changed);

    let topic = "/v1/event/stream?topic=Gluster&index=1";
    let published = server.follow(topic, &[]).await.frames(2).await;
    let published = |frame: usize, event: usize| {
        let event = &published[frame]["Events"][event];
        (event["Type"].clone(), event["Key"].clone())
    };
    assert_eq!(
        published(0, 0),
        (json!("EventsDisabled"), json!("VOLUME_*"))
    );
    assert_eq!(published(0, 1), (json!("EventsDisabled"), json!("*:gv1")));
    assert_eq!(published(1, 0), (json!("EventsEnabled"), json!("*:gv1")));

    for wrong in [
        json!({ "Disable": ["VOLUMES"] }),
        json!({ "LogLevel": "BOGUS" }),
        json!({ "Port": 1 }),
    ] {
        let (status, refused) = put(&server, wrong).await;
        assert_eq!(
            (status, &refused["Error"]["Code"]),
            (400, &json!("gluster_settings_invalid"))
        );
    }
}
