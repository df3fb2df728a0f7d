//! Counts of events in `/v1/metrics`, and `/v1/counters`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde_json::{Value, json};
use tidings_api::{ApiShared, CounterTask, Timeline};
use tidings_timeline::BrokerConfig;

use crate::access::{OWN, create_token, guarded_server, rule, send};
use crate::memory_timeline::MemoryTimeline;
use crate::support::{Server, eventually};

const BACKUPS: &str = r#"tidings_counter_events_total{counter="backups"}"#;
const LAST_BACKUP: &str = r#"tidings_counter_last_event_timestamp_seconds{counter="backups"}"#;

/// The text of `/v1/metrics`.
struct Metrics(String);

impl Metrics {
    async fn of(server: &Server, token: &str) -> Metrics {
        let headers = [("x-nomad-token", token)];
        let response = server.request("GET", "/v1/metrics", &headers, b"").await;
        assert_eq!(response.status, 200);
        Metrics(response.text().to_owned())
    }

    fn value(&self, series: &str) -> Option<f64> {
        let lines = self.0.lines();
        let mut values = lines.filter_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        let value = values.next()?.parse().unwrap();
        assert_eq!(values.next(), None, "{series} is repeated");
        Some(value)
    }

    fn events(&self, namespace: &str, topic: &str, r#type: &str) -> [Option<f64>; 3] {
        ["info", "warning", "error"].map(|severity| {
            self.value(&format!(
                r#"tidings_events_total{{namespace="{namespace}",topic="{topic}",type="{type}",severity="{severity}"}}"#
            ))
        })
    }
}

async fn put(server: &Server, token: &str, name: &str, definition: Value) -> Value {
    let target = format!("/v1/counters/{name}");
    send(server, token, "PUT", &target, &definition).await
}

pub async fn add(server: &Server, token: &str, name: &str, definition: Value) -> Value {
    let added = put(server, token, name, definition).await;
    assert_eq!(added["status"], 200, "{added}");
    added
}

/// Publishes a backup that finished this many seconds after 1970.
fn backup(timeline: &MemoryTimeline, db: Value, second: u8) {
    let time = format!("1970-01-01T00:00:{second:02}Z");
    let event = json!({ "Topic": "Backup", "Type": "Done", "Time": time, "Payload": { "db": db } });
    timeline.publish(&event.to_string());
}

fn group(metric: &str, db: &str) -> String {
    format!(r#"tidings_counter_group_{metric}{{counter="backups",payload_db="{db}"}}"#)
}

fn backups_by_db() -> Value {
    json!({ "Topics": ["Backup"], "Filter": "Type == 'Done'", "By": ["Payload.db"] })
}

async fn start_counting(timeline: &MemoryTimeline) -> (Server, CounterTask) {
    let mut shared = ApiShared::new(tidings_fixtures::rules());
    let task = CounterTask::start(Arc::new(timeline.clone()), None, &mut shared);
    (
        Server::sharing(timeline.clone(), &shared, |_| {}).await,
        task,
    )
}

#[tokio::test]
async fn metrics_count_events_by_topic_type_and_severity_from_memory_and_disk() {
    for ring_bytes in [1 << 20, 1] {
        let timeline = MemoryTimeline::with_broker(BrokerConfig {
            ring_bytes,
            ..BrokerConfig::default()
        });
        let server = Server::on(timeline.clone(), |_| {}).await;
        Metrics::of(&server, "").await;
        timeline.publish_many("Log", 20);
        timeline.publish(r#"{"Topic":"Log","Type":"T","Payload":{"Severity":"warning"}}"#);
        for status in ["failed", "running", "failed"] {
            let payload = json!({ "Allocation": { "ClientStatus": status } });
            let event = json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Namespace": "a", "Payload": payload });
            timeline.publish(&json!({ "Events": [event, event] }).to_string());
        }
        let metrics = Metrics::of(&server, "").await;
        assert_eq!(
            metrics.events("default", "Log", "T"),
            [20.0, 1.0, 0.0].map(Some)
        );
        let allocations = metrics.events("a", "Allocation", "AllocationUpdated");
        assert_eq!(allocations, [2.0, 0.0, 4.0].map(Some));
        assert_eq!(metrics.value("tidings_events_lag_frames"), Some(0.0));
    }
}

#[tokio::test]
async fn frames_that_cannot_be_counted_are_reported() {
    let timeline = MemoryTimeline::with_broker(BrokerConfig {
        ring_bytes: 1,
        ..BrokerConfig::default()
    });
    let server = Server::on(timeline.clone(), |_| {}).await;
    Metrics::of(&server, "").await;
    timeline.publish_many("Log", 10);
    timeline.retain(5);
    Metrics::of(&server, "").await;
    timeline.publish_many("Log", 3);
    timeline.history().damaged.store(true, Ordering::SeqCst);
    let metrics = Metrics::of(&server, "").await;
    assert_eq!(metrics.events("default", "Log", "T")[0], Some(7.0));
    assert_eq!(
        metrics.value("tidings_events_frames_missed_total"),
        Some(6.0)
    );
}

#[tokio::test]
async fn new_counter_starts_at_zero_and_finds_its_last_events_in_the_history() {
    let server = Server::start().await;
    let timeline = &server.timeline;
    backup(timeline, json!("orders"), 20);
    backup(timeline, json!("orders"), 10);
    timeline.publish(r#"{"Topic":"Backup","Type":"Started"}"#);
    let added = add(&server, "", "backups", backups_by_db()).await;
    assert_eq!(added["LastEvent"], "1970-01-01T00:00:20.000000Z");
    assert_eq!(added["Labels"], json!(["payload_db"]));
    add(&server, "", "never", json!({ "Search": "absent" })).await;

    let metrics = Metrics::of(&server, "").await;
    assert_eq!(metrics.value(BACKUPS), Some(0.0));
    assert_eq!(metrics.value(&group("events_total", "orders")), Some(0.0));
    assert_eq!(metrics.value(LAST_BACKUP), Some(20.0));
    assert_eq!(
        metrics.value(&LAST_BACKUP.replace("backups", "never")),
        Some(0.0)
    );

    // Values that are the same as text are one series.
    for db in [
        json!(7),
        json!("7"),
        json!("a\"\\\n\r"),
        json!(""),
        Value::Null,
    ] {
        backup(timeline, db, 30);
    }
    // The same definition keeps the numbers.
    add(&server, "", "backups?new=true", backups_by_db()).await;
    let metrics = Metrics::of(&server, "").await;
    assert_eq!(metrics.value(BACKUPS), Some(5.0));
    for (db, count) in [("7", 2.0), ("a\\\"\\\\\\n\u{fffd}", 1.0), ("", 2.0)] {
        assert_eq!(
            metrics.value(&group("events_total", db)),
            Some(count),
            "{db}"
        );
    }
    let last = |db| metrics.value(&group("last_event_timestamp_seconds", db));
    assert_eq!([last("orders"), last("7")], [Some(20.0), Some(30.0)]);

    let replaced = add(&server, "", "backups", json!({ "Topics": ["Other"] })).await;
    assert_eq!(
        (&replaced["Count"], &replaced["LastEvent"]),
        (&json!(0), &Value::Null)
    );
    let removed = send(&server, "", "DELETE", "/v1/counters/backups", &Value::Null).await;
    assert_eq!(removed["status"], 200);
    assert!(!Metrics::of(&server, "").await.0.contains("backups"));
}

#[tokio::test]
async fn event_from_the_future_does_not_postpone_the_last_event() {
    let server = Server::start().await;
    add(&server, "", "backups", backups_by_db()).await;
    (server.timeline).publish(r#"{"Topic":"Backup","Type":"Done","Time":"2999-01-01T00:00:00Z"}"#);
    let last = Metrics::of(&server, "").await.value(LAST_BACKUP).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    assert!(last > 0.0 && last <= now, "{last}");
}

#[tokio::test]
async fn last_events_and_counted_objects_survive_a_restart_after_retention() {
    let timeline = MemoryTimeline::new();
    let (server, task) = start_counting(&timeline).await;
    let mut definition = backups_by_db();
    definition["OncePer"] = "Payload.db".into();
    add(&server, "", "backups", definition).await;
    backup(&timeline, json!("orders"), 10);
    backup(&timeline, json!("orders"), 11);
    assert_eq!(Metrics::of(&server, "").await.value(BACKUPS), Some(1.0));
    let is_stored = async || {
        let view = timeline.state();
        let record = view.record("counter-checkpoint/backups");
        record.is_some_and(|it| String::from_utf8_lossy(&it.value).contains("11000000"))
    };
    eventually("the checkpoint is stored", is_stored).await;
    // A crash: the next event is in no checkpoint.
    drop((server, task));
    backup(&timeline, json!("users"), 5);
    timeline.retain(timeline.newest().get());

    let (server, task) = start_counting(&timeline).await;
    let metrics = Metrics::of(&server, "").await;
    assert_eq!(metrics.value(BACKUPS), Some(0.0));
    assert_eq!(metrics.value(LAST_BACKUP), Some(11.0));
    let last = |db| metrics.value(&group("last_event_timestamp_seconds", db));
    assert_eq!([last("orders"), last("users")], [Some(11.0), Some(5.0)]);
    for db in ["orders", "users", "new"] {
        backup(&timeline, json!(db), 40);
    }
    assert_eq!(Metrics::of(&server, "").await.value(BACKUPS), Some(1.0));

    backup(&timeline, json!("new"), 50);
    task.stop().await;
    timeline.retain(timeline.newest().next().get());
    let (server, _task) = start_counting(&timeline).await;
    assert_eq!(
        Metrics::of(&server, "").await.value(LAST_BACKUP),
        Some(50.0)
    );
    send(&server, "", "DELETE", "/v1/counters/backups", &Value::Null).await;
    assert_eq!(timeline.state().records("counter").count(), 0);
}

#[tokio::test]
async fn server_that_catches_up_after_its_start_does_not_count_old_events() {
    let first = Server::start().await;
    add(&first, "", "jobs", json!({ "Topics": ["Job"] })).await;
    let timeline = first.timeline.clone();
    timeline.isolate(true);
    timeline.set_missing(50);
    let (server, _task) = start_counting(&timeline).await;
    assert!(!Metrics::of(&server, "").await.0.contains("jobs"));
    assert_eq!(server.get("/v1/counters").await.code(), "no_leader");
    server.post(r#"{"Topic":"Job","Type":"T"}"#).await;

    timeline.isolate(false);
    let metrics = Metrics::of(&server, "").await;
    assert_eq!(
        metrics.value(&BACKUPS.replace("backups", "jobs")),
        Some(1.0)
    );
    assert_eq!(metrics.events("default", "Job", "T")[0], Some(1.0));
}

#[tokio::test]
async fn overflow_of_groups_is_visible_and_the_total_stays_exact() {
    let server = Server::start().await;
    add(&server, "", "backups", backups_by_db()).await;
    for db in 0..507 {
        backup(&server.timeline, json!(db), 1);
    }
    let metrics = Metrics::of(&server, "").await;
    let of_backups = |name| metrics.value(&format!(r#"{name}{{counter="backups"}}"#));
    assert_eq!(metrics.value(BACKUPS), Some(507.0));
    assert_eq!(of_backups("tidings_counter_groups"), Some(500.0));
    assert_eq!(
        of_backups("tidings_counter_overflow_events_total"),
        Some(7.0)
    );
    let listed = server.get("/v1/counters").await.json();
    let warning = listed["Counters"][0]["Warning"].as_str().unwrap();
    assert!(warning.contains("too many groups"), "{warning}");
}

#[tokio::test]
#[ignore = "not quick"]
async fn invalid_counters_are_rejected_with_the_reason() {
    let server = Server::start().await;
    for (name, definition, reason) in [
        ("a%22b", json!({}), "invalid counter name"),
        ("c", json!({ "Topic": "Job" }), "unknown field `Topic`"),
        ("c", json!({ "Topics": [""] }), "is empty"),
        ("c", json!({ "Filter": "Type ==" }), "filter"),
        ("c", json!({ "Severity": "bad" }), "warning"),
        ("c", json!({ "By": ["colour"] }), "colour"),
        ("c", json!({ "By": ["type", "Type"] }), "twice"),
        ("c", json!({ "Filter": "Key == 404" }), "a string"),
        ("c", json!({ "By": vec!["type"; 5] }), "at most 4"),
        ("c", json!({ "Topics": ["T".repeat(70_000)] }), "too long"),
    ] {
        let error = &put(&server, "", name, definition).await["Error"];
        assert_eq!(error["Code"], "counter_invalid", "{reason}");
        assert!(
            error["Message"].as_str().unwrap().contains(reason),
            "{error}"
        );
    }
    for number in 0..100 {
        add(&server, "", &format!("c{number}"), json!({})).await;
    }
    let code = |response: Value| response["Error"]["Code"].clone();
    assert_eq!(
        code(put(&server, "", "c", json!({})).await),
        "too_many_counters"
    );
    let other = put(&server, "", "c0?new=true", backups_by_db()).await;
    assert_eq!(code(other), "counter_exists");
    assert_eq!(server.get("/v1/counters/c").await.code(), "no_counter");
}

#[tokio::test]
async fn counters_and_metrics_reveal_only_events_that_the_token_may_read() {
    let server = guarded_server().await;
    let policy = |namespace| json!({ "Rules": [rule(namespace, &["read"])], "Rights": { "Webhooks": "write", "Agents": "read" } });
    let (accessor, a) = create_token(&server, &policy("a")).await;
    let (_, b) = create_token(&server, &policy("b")).await;
    let (_, all) = create_token(&server, &policy("*")).await;
    let rights = json!({ "Rights": { "Agents": "read", "Webhooks": "read", "Access": "read" } });
    let (_, none) = create_token(&server, &rights).await;
    let definition = json!({ "Namespace": "*", "By": ["key"] });
    add(&server, &a, "backups", definition.clone()).await;
    add(&server, OWN, "everything", definition.clone()).await;
    for namespace in ["a", "b"] {
        let (topic, key) = (format!("Topic-{namespace}"), format!("key-{namespace}"));
        let event = json!({ "Topic": topic, "Type": "T", "Namespace": namespace, "Key": key });
        server.timeline.publish(&event.to_string());
    }

    for (token, shown, hidden, hidden_counters) in [
        (
            &a,
            &["Topic-a", "key-a"][..],
            &["-b", "everything"][..],
            1.0,
        ),
        (&b, &["Topic-b"], &["-a", "backups", "everything"], 2.0),
        (&all, &["Topic-a", "key-a", "key-b"], &["Audit"], 0.0),
        (&none, &[], &["Topic-", "key-", "backups"], 2.0),
    ] {
        let metrics = Metrics::of(&server, token).await;
        assert!(shown.iter().all(|it| metrics.0.contains(it)), "{shown:?}");
        let is_shown = |it: &&str| {
            metrics
                .0
                .lines()
                .any(|line| line.contains('{') && line.contains(it))
        };
        assert!(!hidden.iter().any(is_shown), "{hidden:?}");
        assert_eq!(
            metrics.value("tidings_counters_hidden"),
            Some(hidden_counters)
        );
    }
    let metrics = Metrics::of(&server, OWN).await;
    assert_eq!(metrics.value(BACKUPS), Some(1.0));
    // The audit log has recorded both counters, but a wildcard does not include it.
    assert_eq!(
        metrics.value(&BACKUPS.replace("backups", "everything")),
        Some(2.0)
    );

    let target = "/v1/counters/backups";
    for method in ["GET", "DELETE"] {
        assert_eq!(
            send(&server, &b, method, target, &Value::Null).await["status"],
            404
        );
    }
    assert_eq!(
        put(&server, &b, "backups", definition.clone()).await["status"],
        409
    );
    assert_eq!(
        put(&server, &b, "c", json!({ "Namespace": "a" })).await["status"],
        400
    );
    let without_numbers = send(&server, &none, "GET", target, &Value::Null).await;
    assert_eq!(without_numbers["Name"], "backups");
    assert!(
        ["Count", "LastEvent", "Groups"]
            .iter()
            .all(|it| without_numbers.get(it).is_none())
    );

    send(
        &server,
        OWN,
        "DELETE",
        &format!("/v1/tokens/{accessor}"),
        &Value::Null,
    )
    .await;
    let metrics = Metrics::of(&server, OWN).await;
    assert_eq!(metrics.value(BACKUPS), None);
    assert_eq!(
        metrics.value(r#"tidings_counter_paused{counter="backups"}"#),
        Some(1.0)
    );
    let paused = send(&server, OWN, "GET", target, &Value::Null).await;
    assert!(paused["Warning"].as_str().unwrap().contains("was revoked"));
}

#[tokio::test]
async fn counter_gets_no_labels_from_quotes_of_topics_about_access() {
    let server = Server::start().await;
    let definition = json!({ "Topics": ["Catalog"], "By": ["Payload.Problem"] });
    add(&server, "", "misfits", definition).await;
    for topic in ["Variable", "Backup"] {
        let payload = json!({ "Topic": topic, "Key": "k", "Problem": format!("quote-of-{topic}") });
        let event = json!({ "Topic": "Catalog", "Type": "PayloadMisfit", "Payload": payload });
        server.timeline.publish(&event.to_string());
    }
    let Metrics(text) = Metrics::of(&server, "").await;
    assert!(text.contains("quote-of-Backup") && !text.contains("quote-of-Variable"));
}
