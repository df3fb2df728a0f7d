use serde_json::json;

use crate::support::Server;

#[tokio::test]
async fn head_covers_all_frames_once_the_newest_segment_is_sealed() {
    let server = Server::start().await;
    for (method, target) in [
        ("GET", "/v1/history/head"),
        ("GET", "/v1/history/chain"),
        // An empty segment cannot be sealed.
        ("POST", "/v1/history/head"),
    ] {
        let response = server.request(method, target, &[], b"").await;
        assert_eq!(
            (response.status, response.code().as_str()),
            (404, "history_not_sealed"),
            "{method} {target}"
        );
    }
    server.timeline.create(7);
    server.timeline.publish_many("Job", 10);
    let sealed = server.request("POST", "/v1/history/head", &[], b"").await;
    assert_eq!(sealed.json()["Index"], 10);
    assert_eq!(sealed.json()["First"], 1);
    let groups = server.timeline.groups();
    let again = server.request("POST", "/v1/history/head", &[], b"").await;
    assert_eq!(again.json(), sealed.json());
    assert_eq!(server.timeline.groups(), groups, "nothing to seal");

    server.timeline.publish_many("Job", 1);
    assert_eq!(server.get("/v1/history/head").await.json(), sealed.json());
    let chain = server.get("/v1/history/chain").await.json();
    assert_eq!(chain["Links"].as_array().unwrap().len(), 2);
    assert_eq!(chain["Links"][1]["Chain"], sealed.json()["Chain"]);
    let rest = server.get("/v1/history/chain?from=11").await.json();
    assert_eq!(rest["Links"], json!([]));
    let invalid = server.get("/v1/history/chain?from=x").await;
    assert_eq!(
        (invalid.status, invalid.code().as_str()),
        (400, "index_invalid")
    );
}
