use serde_json::{Value, json};

use crate::support::{Server, metric};

async fn put(server: &Server, target: &str, webhook: Value) -> (u16, Value) {
    let body = webhook.to_string();
    let response = server.request("PUT", target, &[], body.as_bytes()).await;
    (response.status, response.json())
}

#[tokio::test]
async fn webhook_is_added_changed_and_removed_without_showing_secrets() {
    let server = Server::start().await;
    let secret = |key: &str| format!("whsec_{}", key.repeat(8));
    let webhook =
        json!({ "Url": "http://127.0.0.1:1/a", "BearerToken": "hush", "Secret": secret("hush") });
    let (status, shown) = put(&server, "/v1/webhooks/w?new=true", webhook.clone()).await;
    assert_eq!(status, 200, "{shown}");
    assert_eq!(shown["State"], "delivering");
    let (status, refused) = put(&server, "/v1/webhooks/w?new=true", webhook).await;
    assert_eq!(
        (status, &refused["Error"]["Code"]),
        (409, &json!("webhook_exists"))
    );
    let (status, refused) = put(&server, "/v1/webhooks/x", json!({ "Url": "no" })).await;
    assert_eq!(
        (status, &refused["Error"]["Code"]),
        (400, &json!("webhook_invalid"))
    );
    let invalid = json!({ "Secret": "hush" });
    let (status, refused) = put(&server, "/v1/webhooks/w", invalid).await;
    let message = refused["Error"]["Message"].as_str().unwrap();
    assert!(
        status == 400 && message.contains("whsec_") && message.contains("--generate-secret"),
        "{refused}"
    );
    let replaced = json!({ "Secret": secret("HUSH"), "KeepOldSecretS": 60 });
    let (status, shown) = put(&server, "/v1/webhooks/w", replaced).await;
    assert!(
        status == 200 && shown["OldSecretUntil"].is_string(),
        "{shown}"
    );

    // The URL identifies the webhook too.
    let by_url = "/v1/webhooks/http%3A%2F%2F127.0.0.1%3A1%2Fa";
    let (status, _) = put(
        &server,
        by_url,
        json!({ "Topics": ["Volume"], "Secret": null }),
    )
    .await;
    assert_eq!(status, 200);
    let response = server.get("/v1/webhooks").await;
    assert!(!response.text().contains("hush"));
    let shown = &response.json()["Webhooks"];
    assert_eq!(shown[0]["Topics"], json!(["Volume"]));
    assert_eq!(
        (&shown[0]["BearerToken"], &shown[0]["Secret"]),
        (&json!("(set)"), &Value::Null)
    );
    assert_eq!(server.get("/v1/webhooks/w").await.json(), shown[0]);
    let status = server.get("/v1/status").await.json();
    assert_eq!(status["Webhooks"]["Count"], 1);
    let lag = "tidings_webhook_lag_frames{webhook=\"w\"}";
    assert_eq!(metric(&server, lag).await, 0);

    for expected in [200, 404] {
        let response = server.request("DELETE", "/v1/webhooks/w", &[], b"").await;
        assert_eq!(response.status, expected);
    }
    assert_eq!(server.get("/v1/webhooks/w").await.code(), "no_webhook");
}

#[tokio::test]
async fn paused_webhook_appears_in_deliveries() {
    let server = Server::start().await;
    let webhook =
        json!({ "Url": "http://127.0.0.1:1/a", "Headers": { "X-Key": "hush" }, "Batch": 7 });
    assert_eq!(put(&server, "/v1/webhooks/w", webhook).await.0, 200);
    let (_, shown) = put(&server, "/v1/webhooks/w", json!({ "Paused": true })).await;
    assert_eq!(
        (&shown["State"], &shown["Batch"]),
        (&json!("paused"), &json!(7))
    );
    assert_eq!(shown["Headers"], json!({ "x-key": "(set)" }));
    let response = server.get("/v1/deliveries").await.json();
    let delivery = &response["Deliveries"][0];
    assert_eq!(
        (&delivery["Name"], &delivery["State"]),
        (&json!("w"), &json!("paused"))
    );
    assert_eq!(delivery["Breaker"], "closed");
    assert_eq!(
        metric(&server, "tidings_webhook_paused{webhook=\"w\"}").await,
        1
    );

    let dead = server.get("/v1/webhooks/w/dead").await.json();
    assert_eq!(dead, json!({ "DeadLetters": [], "Lost": 0 }));
    let retry = |target: &'static str| server.request("POST", target, &[], b"");
    let none = retry("/v1/webhooks/w/dead/retry").await;
    assert_eq!(none.json(), json!({ "Events": 0 }));
    let attempts = server.get("/v1/webhooks/w/attempts?failed=true").await;
    assert_eq!(attempts.json(), json!({ "Attempts": [] }));
    let attempt = server.get("/v1/webhooks/w/attempts/3").await;
    assert_eq!((attempt.status, attempt.code()), (404, "no_attempt".into()));
    let resent = retry("/v1/webhooks/w/attempts/3/resend").await;
    assert_eq!((resent.status, resent.code()), (404, "no_attempt".into()));
    let unknown = retry("/v1/webhooks/w/dead/retry?id=3").await;
    assert_eq!(
        (unknown.status, unknown.code()),
        (404, "no_dead_letter".into())
    );
}

/// Clients that know no pages get the whole list, in pieces if it is long.
#[tokio::test]
#[ignore = "not quick"]
async fn webhooks_are_listed_in_pages_or_as_a_whole() {
    let server = Server::start().await;
    assert_eq!(
        server.get("/v1/webhooks").await.json(),
        json!({ "Webhooks": [] })
    );
    // Together more than one piece.
    let filter = format!("Key != '{}'", "x".repeat(1_900));
    let names: Vec<String> = (0..150).map(|n| format!("w{n:03}")).collect();
    for name in &names {
        let webhook = json!({ "Url": "http://127.0.0.1:1/", "Filter": filter, "Paused": true });
        let (status, _) = put(&server, &format!("/v1/webhooks/{name}"), webhook).await;
        assert_eq!(status, 200);
    }
    for (path, property) in [
        ("/v1/webhooks", "Webhooks"),
        ("/v1/deliveries", "Deliveries"),
    ] {
        let all = server.get(path).await;
        let names_in = |list: &Value| -> Vec<String> {
            let items = list[property].as_array().unwrap().iter();
            items
                .map(|item| item["Name"].as_str().unwrap().to_owned())
                .collect()
        };
        assert_eq!(names_in(&all.json()), names);
        let (mut paged, mut token) = (Vec::new(), String::new());
        loop {
            let page = server
                .get(&format!("{path}?per_page=70&next_token={token}"))
                .await;
            paged.extend(names_in(&page.json()));
            match page.header("x-nomad-nexttoken") {
                Some(next) => token = next.to_owned(),
                None => break,
            }
            assert_eq!(paged.len() % 70, 0);
        }
        assert_eq!(paged, names);
    }
    for (query, code) in [
        ("per_page=x", "per_page_invalid"),
        ("next_token=%25", "next_token_invalid"),
    ] {
        let refused = server.get(&format!("/v1/webhooks?{query}")).await;
        assert_eq!((refused.status, &*refused.code()), (400, code));
    }
}
