//! What the follower notices, names in its status, and survives.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::cluster::{
    Cluster, assert_outline, event, notice, object, outline, until_event, until_healthy,
    until_position, until_problem,
};
use crate::suite::{NEVER, Upstream as _, until};

#[tokio::test]
async fn position_in_the_future_is_noticed_and_is_one_gap() {
    let (cluster, timeline) = Cluster::with_kinds(&["basic"]).await;
    cluster.put("shop", "kept", 1);
    let saved = cluster.server.script(|it| it.revision());
    cluster.put("shop", "lost", 1);
    let follower = cluster.follow(&timeline, 10).await;
    until_event(&timeline, "Listed lost").await;
    cluster.server.script(|it| it.restore(saved));
    until_event(&timeline, "Deleted lost").await;
    cluster.put("shop", "kept", 2);
    let expected = [
        "Listed kept",
        "Listed lost",
        "GapDetected kubernetes",
        "Deleted lost",
        "Updated kept",
    ];
    assert_outline(&timeline, &expected).await;
    assert_eq!(timeline.gap_reasons().await, ["snapshot_restored"]);
    assert!(notice(&follower, "FuturePosition").contains("is in the future: the cluster is at 2"));
}

#[tokio::test]
async fn recreated_cluster_is_noticed_although_its_versions_are_higher() {
    let (mut cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    // The cluster must not be replaced between the check of its identity and the request for the next watch.
    cluster.config.watch_timeout = NEVER;
    cluster.put("shop", "old", 1);
    let follower = cluster.follow(&timeline, 1).await;
    until_event(&timeline, "Listed old").await;
    cluster.recreate();
    (1..=5).for_each(|number| cluster.put("shop", "new", number));
    assert_outline(
        &timeline,
        &[
            "Listed old",
            "GapDetected kubernetes",
            "Listed new",
            "Deleted old",
        ],
    )
    .await;
    assert!(notice(&follower, "Recreated").contains("from cluster-1 to cluster-2"));
}

#[tokio::test]
#[ignore = "not quick"]
async fn silent_watch_is_noticed_and_is_a_problem_if_it_recurs() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    cluster.server.script(|it| it.silences_watches = true);
    let follower = cluster.follow(&timeline, 1).await;
    until_problem(&follower, "cannot follow pods: watches stay silent").await;
    assert!(notice(&follower, "SilentWatch").contains("the watch of pods was silent"));
    cluster.server.script(|it| it.silences_watches = false);
    cluster.put("shop", "web", 1);
    assert_outline(&timeline, &["Created web"]).await;
    until_healthy(&follower).await;
}

#[tokio::test]
async fn forbidden_kind_is_named_and_does_not_stop_the_others() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods", "jobs"]).await;
    let follower = cluster.follow(&timeline, 2).await;
    cluster
        .server
        .script(|it| it.forbidden_kinds.insert("Job".to_owned()));
    until_problem(&follower, "may not list and watch jobs.batch;").await;
    assert_eq!(follower.status().read().unstreamed, ["jobs.batch"]);
    cluster.server.put(&object("Job", "shop", "missed"));
    cluster.put("shop", "web", 1);
    assert_outline(&timeline, &["Created web"]).await;

    cluster.forget_changes();
    cluster.server.script(|it| it.forbidden_kinds.clear());
    assert_outline(
        &timeline,
        &["Created web", "GapDetected kubernetes", "Created missed"],
    )
    .await;
    assert_eq!(timeline.gap_reasons().await, ["permission_denied"]);
    until_healthy(&follower).await;
}

#[tokio::test]
async fn role_in_one_namespace_suffices() {
    let (mut cluster, timeline) = Cluster::with_kinds(&["basic"]).await;
    cluster.config.namespaces = vec!["shop".to_owned()];
    cluster
        .server
        .script(|it| it.only_namespace = Some("shop".to_owned()));
    let follower = cluster.follow(&timeline, 8).await;
    cluster.put("team", "db", 1);
    cluster.put("shop", "web", 1);
    // Watches have no common order, and an Event waits only briefly for its Pod.
    until_event(&timeline, "Created web").await;
    cluster.server.put(&event("Started", "web", 1));
    assert_outline(&timeline, &["Created web", "Started web"]).await;
    assert_eq!(follower.status().read().problem, "");
}

#[tokio::test]
async fn account_without_a_cluster_role_follows_its_own_namespace() {
    let (cluster, timeline) = Cluster::with_kinds(&["basic"]).await;
    cluster.deny_team(true);
    cluster.put("default", "web", 1);
    let follower = cluster.follow(&timeline, 8).await;
    assert_outline(&timeline, &["Listed web"]).await;
    until_problem(&follower, "follows what it may read in default").await;
}

#[tokio::test]
async fn cluster_role_that_arrives_just_after_a_denial_covers_all_namespaces_without_a_gap() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    cluster.put("shop", "web", 1);
    cluster
        .server
        .script(|it| it.kinds_forbidden_once.insert("Pod".to_owned()));
    let follower = cluster.start_follower(&timeline);
    assert_outline(&timeline, &["Listed web"]).await;
    until_healthy(&follower).await;
}

#[tokio::test]
async fn invalid_lines_are_reported_and_do_not_stop_the_watch() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods", "events"]).await;
    let follower = cluster.follow(&timeline, 2).await;
    for line in [
        r#"{"type":"ADDED","object":{"metadata":"#,
        r#"{"type":"ADDED","object":{"metadata":{"resourceVersion":"$VERSION"}}}"#,
        r#"{"type":"UNKNOWN","object":{}}"#,
        r#"{"type":"ADDED","object":{"metadata":{"name":"odd","namespace":"shop","ownerReferences":7,"resourceVersion":"$VERSION"},"status":[1]}}"#,
    ] {
        cluster.server.script(|it| it.send_line("Pod", line));
    }
    until_event(&timeline, "Created odd").await;
    let mut large = event("Large", "odd", 1);
    (large["message"], large["reason"]) = (json!("x".repeat(1_000_000)), json!("Two\nlines"));
    cluster.server.put(&large);
    let events = assert_outline(&timeline, &["Created odd", "Two lines odd"]).await;
    assert!(events[1].to_string().len() < 40_000);
    let status = follower.status().read();
    assert_eq!(
        (status.rejected, status.too_large, &*status.problem),
        (3, 1, "")
    );
    assert!(notice(&follower, "SkippedObject").contains("skipped an object of pods"));
}

#[tokio::test]
async fn error_in_a_watch_is_a_problem_until_the_position_can_continue() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    let follower = cluster.follow(&timeline, 1).await;
    let error = r#"{"type":"ERROR","object":{"code":500,"message":"etcd is down"}}"#;
    cluster.server.script(|it| it.send_line("Pod", error));
    until_problem(&follower, "etcd is down").await;
    cluster.forget_changes();
    until("a second list", || cluster.lists_of("Pod") == 2).await;
    until_healthy(&follower).await;
    assert_eq!(outline(&timeline.events().await), [""; 0]);
}

#[tokio::test]
async fn lines_that_arrive_together_with_an_error_are_stored_in_order() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    let follower = cluster.follow(&timeline, 1).await;
    let names: Vec<_> = (0..300).map(|it| format!("p{it}")).collect();
    cluster.server.script(|it| {
        for (number, name) in names.iter().enumerate() {
            let metadata =
                json!({ "name": name, "namespace": "shop", "resourceVersion": "$VERSION" });
            let pod = json!({ "metadata": metadata, "spec": "x".repeat(number * 37 % 2_000) });
            it.send_line(
                "Pod",
                &json!({ "type": "ADDED", "object": pod }).to_string(),
            );
        }
        it.send_line(
            "Pod",
            r#"{"type":"ERROR","object":{"code":500,"message":"etcd is down"}}"#,
        );
    });
    until_problem(&follower, "etcd is down").await;
    let expected: Vec<_> = names.iter().map(|it| format!("Created {it}")).collect();
    assert_outline(
        &timeline,
        &expected.iter().map(String::as_str).collect::<Vec<_>>(),
    )
    .await;
}

#[tokio::test]
async fn bookmark_moves_the_position_so_that_no_list_is_needed() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    let follower = cluster.follow(&timeline, 1).await;
    let bookmark = r#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"$VERSION"},"spec":{"containers":null}}}"#;
    cluster.server.script(|it| it.send_line("Pod", bookmark));
    until_position(&timeline, 2).await;
    follower.stop().await;
    cluster.forget_changes();
    let _follower = cluster.follow(&timeline, 1).await;
    cluster.put("shop", "web", 1);
    assert_outline(&timeline, &["Created web"]).await;
    assert_eq!(cluster.lists_of("Pod"), 1);
}

#[tokio::test]
async fn unreachable_api_server_is_a_problem() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods", "jobs"]).await;
    let follower = cluster.follow(&timeline, 2).await;
    drop(cluster);
    until_problem(&follower, "cannot follow jobs.batch, pods: cannot reach").await;
    assert_eq!(follower.status().read().streams, 0);
}

/// `deploy/monitoring/alerts.yml` uses these names.
#[tokio::test]
async fn metrics_show_problems_gaps_and_skipped_objects() {
    let (mut cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    // An invalid line has no version, so each further watch would receive and count it again.
    cluster.config.watch_timeout = NEVER;
    let instances = cluster.instances(NEVER);
    let _follower = timeline.follow(&instances).await;
    let is_one = |name: &str| {
        instances
            .metric_families()
            .iter()
            .any(|it| it.name == name && it.values[0].1 == 1)
    };
    cluster.server.script(|it| it.send_line("Pod", "{"));
    until("the skipped line", || {
        is_one("tidings_kubernetes_refused_total")
    })
    .await;
    cluster.put("shop", "missed", 1);
    cluster.forget_changes();
    until("the gap", || is_one("tidings_kubernetes_gaps_total")).await;
    cluster
        .server
        .script(|it| it.forbidden_kinds.insert("Pod".to_owned()));
    cluster.server.script(|it| it.close_watches());
    until("the problem", || is_one("tidings_kubernetes_problem")).await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn throttled_list_is_a_problem_and_continues_at_its_page_after_the_delay() {
    let (cluster, timeline) = Cluster::with_kinds(&["pods"]).await;
    for name in ["a", "b", "c"] {
        cluster.put("shop", name, 1);
    }
    // Longer than the client waits by itself.
    let delay = Duration::from_secs(11);
    cluster
        .server
        .script(|it| it.throttles_page = Some(delay.as_secs()));
    let started = Instant::now();
    let follower = cluster.start_follower(&timeline);
    until_problem(&follower, "status 429").await;
    assert_outline(&timeline, &["Listed a", "Listed b", "Listed c"]).await;
    assert!(started.elapsed() >= delay);
    assert_eq!(cluster.lists_of("Pod"), 1);
    until_healthy(&follower).await;
}
