use crate::described_api::{Answer, DescribedApi};
use crate::support::openapi;
use serde_json::json;

use crate::support::{Server, metric};

#[tokio::test]
async fn status_reports_timeline_and_connections() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 3);
    let mut stream = server.follow("/v1/event/stream", &[]).await;
    stream.indexes(3).await;
    let response = server.get("/v1/status").await;
    assert_eq!(response.header("content-type"), Some("application/json"));
    let status = response.json();
    assert_eq!(
        (&status["Node"], &status["Role"], &status["Ready"]),
        (&json!("n1"), &json!("leader"), &json!(true))
    );
    assert_eq!(status["Timeline"]["Oldest"], 1);
    assert_eq!(status["Timeline"]["Newest"], 3);
    assert_eq!(status["Http"]["Streams"], 1);
    assert_eq!(status["Http"]["Connections"], 2);
    assert!(status["Settings"]["segment_bytes"].is_number());
    assert!(status["Version"].is_string());
}

#[tokio::test]
async fn snapshots_count_as_stream_bytes() {
    let server = Server::start().await;
    for key in ["a", "b"] {
        let target = format!("/v1/state/Volume/{key}");
        server.request("PUT", &target, &[], b"{}").await;
    }
    let before = metric(&server, "tidings_stream_bytes_total").await;
    let mut connection = server.follow("/v1/event/stream?from=snapshot", &[]).await;
    let frames = connection.frames(3).await;
    assert_eq!(frames[2]["Marker"], "SnapshotEnd");
    assert!(metric(&server, "tidings_stream_bytes_total").await > before + 200);
}

#[tokio::test]
async fn readiness_reports_why_not_ready() {
    let server = Server::start().await;
    assert_eq!(
        server.get("/v1/health/live").await.json(),
        json!({"Live": true})
    );
    assert_eq!(
        server.get("/v1/health/ready").await.json(),
        json!({"Ready": true})
    );
    server.timeline.set_not_ready(Some("the disk is full"));
    assert_eq!(server.get("/v1/health/live").await.status, 200);
    let response = server.get("/v1/health/ready").await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "not_ready")
    );
    assert_eq!(response.message(), "the disk is full");
    assert_eq!(
        server.get("/v1/status").await.json()["NotReady"],
        "the disk is full"
    );
}

#[tokio::test]
async fn metrics_are_in_prometheus_format() {
    let server = Server::start().await;
    server.post(r#"{"Topic":"Job","Type":"A"}"#).await;
    server.get("/nowhere").await;
    let response = server.get("/v1/metrics").await;
    assert!(
        response
            .header("content-type")
            .unwrap()
            .starts_with("text/plain; version=0.0.4")
    );
    let text = response.text();
    for line in [
        "tidings_published_transactions_total 1",
        "tidings_publish_seconds_count 1",
        "tidings_http_errors_total{class=\"4xx\"} 1",
        "tidings_timeline_newest_index 1",
        "tidings_ready 1",
        "tidings_streams{kind=\"lines\"} 0",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}");
    }
    let mut families: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("# TYPE"))
        .collect();
    let count = families.len();
    families.sort_unstable();
    families.dedup();
    assert_eq!(families.len(), count, "each metric has one TYPE line");
}

/// Every response in these tests passes this check.
#[test]
fn check_of_responses_rejects_what_the_openapi_document_lacks() {
    let api = DescribedApi::new(openapi());
    let check = |status, body: &str| {
        api.check(&Answer {
            method: "DELETE",
            target: "/v1/state/Job/web",
            status,
            content_type: Some("application/json"),
            body: body.as_bytes(),
        })
    };
    let error = |code| format!(r#"{{"Error":{{"Code":"{code}","Message":"m"}}}}"#);
    assert_eq!(check(200, r#"{"Index":1}"#), Ok(()));
    assert_eq!(check(404, &error("no_entry")), Ok(()));
    for (status, body, fault) in [
        (
            200,
            r#"{"Index":1,"Further":2}"#,
            "'Further' was unexpected",
        ),
        (200, "{}", "is a required property"),
        (404, &error("no_such_code"), "/Error/Code"),
        (418, &error("no_entry"), "status 418 is not described"),
    ] {
        let found = check(status, body).unwrap_err();
        assert!(found.contains(fault), "{found}");
    }
}

#[tokio::test]
async fn openapi_has_the_running_version() {
    let server = Server::with(|config| config.version = String::from("9.9.9")).await;
    let description = server.get("/v1/openapi.json").await.json();
    assert_eq!(description["info"]["version"], "9.9.9");
    assert_eq!(description["openapi"], "3.1.0");
}
