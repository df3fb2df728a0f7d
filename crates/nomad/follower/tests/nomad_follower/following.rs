//! Follows a simulated Nomad cluster, with faults that occur in real ones.

use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tidings_encoding::{Limits, Timestamp};
use tidings_nomad_follower::{FollowerConfig, instances};
use tidings_source::FollowerTask;
use tokio::time::sleep;

use crate::conformance::config;
use crate::nomad::Nomad;
use crate::suite::{NEVER, Timeline, until};

/// The event stream of Nomad 1.1.0, recorded while jobs started and stopped.
const RECORDED: &str =
    include_str!("../../../../../interop/fixtures/nomad-1.1.0/event-stream.ndjson");

/// A timeline and a Nomad cluster to follow.
struct Fixture {
    timeline: Timeline,
    nomad: Nomad,
}

impl Fixture {
    async fn new() -> Fixture {
        Fixture {
            timeline: Timeline::open().await,
            nomad: Nomad::start().await,
        }
    }

    fn follow(&self, compare_every: Duration) -> FollowerTask {
        self.follow_as("", &self.nomad, compare_every)
    }

    /// Follows a cluster whose namespaces have the prefix `name`.
    fn follow_as(&self, name: &str, nomad: &Nomad, compare_every: Duration) -> FollowerTask {
        self.follow_with(config(name, nomad, compare_every))
    }

    fn follow_with(&self, config: FollowerConfig) -> FollowerTask {
        let instances = instances(vec![config]).unwrap();
        instances.start(&self.timeline.replica).remove(0)
    }

    /// Follows the cluster until the first comparison has stored its namespace.
    async fn follow_compared(&self) -> FollowerTask {
        let follower = self.follow(NEVER);
        self.until_exists("Namespace", "", "default", true).await;
        until("a comparison", || follower.status().read().comparisons > 0).await;
        follower
    }

    /// The event of an entry.
    fn entry(&self, topic: &str, namespace: &str, key: &str) -> Option<Value> {
        let state = self.timeline.replica.state();
        let entry = state.entry(topic, namespace, key)?;
        let frame: Value = serde_json::from_slice(&entry.line()).unwrap();
        Some(frame["Events"][0].clone())
    }

    async fn until_exists(&self, topic: &str, namespace: &str, key: &str, exists: bool) {
        let is_expected = |event: Option<&Value>| event.is_some() == exists;
        self.until_entry(topic, namespace, key, is_expected).await;
    }

    /// Waits until this allocation's last change is stored.
    async fn until_stored(&self, allocation: &str) {
        let last = self.nomad.index();
        let is_last =
            |entry: Option<&Value>| entry.is_some_and(|it| it["Payload"]["OriginIndex"] == last);
        self.until_entry("Allocation", "default", allocation, is_last)
            .await;
    }

    async fn until_entry(
        &self,
        topic: &str,
        namespace: &str,
        key: &str,
        is_expected: impl Fn(Option<&Value>) -> bool,
    ) {
        until(&format!("{topic} {key}"), || {
            is_expected(self.entry(topic, namespace, key).as_ref())
        })
        .await;
    }
}

#[tokio::test]
async fn recorded_stream_is_stored_once_and_objects_are_deleted() {
    let fixture = Fixture::new().await;
    let frames: Vec<Value> = RECORDED
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .filter(|frame: &Value| !frame["Index"].is_null())
        .collect();
    let recorded: Vec<&Value> = frames
        .iter()
        .flat_map(|frame| frame["Events"].as_array().unwrap())
        .collect();
    fixture.nomad.replay(&frames[..20]);
    let follower = fixture.follow(NEVER);
    fixture.nomad.close_streams();
    fixture.nomad.replay(&frames[20..]);
    let count = recorded.len() as u64;
    until("all events", || follower.status().read().recorded == count).await;
    // The simulated Nomad does not list the recorded objects.
    fixture.nomad.restart_server();
    until("deletions", || {
        // That of the namespace `default` remains.
        fixture.timeline.replica.state().entries_len() == 1
    })
    .await;
    follower.stop().await;

    let events = fixture.timeline.events().await;
    let (streamed, reconciled): (Vec<&Value>, Vec<&Value>) = events
        .iter()
        .partition(|event| event["Payload"]["Reconciled"].is_null());
    assert_eq!(streamed.len(), recorded.len());
    for (event, recorded) in streamed.into_iter().zip(recorded) {
        for field in ["Topic", "Type", "Key", "Namespace"] {
            assert_eq!(event[field], recorded[field]);
        }
        let mut payload = event["Payload"].clone();
        let origin = payload.as_object_mut().unwrap().remove("OriginIndex");
        assert_eq!(origin.as_ref(), Some(&recorded["Index"]));
        assert_eq!(payload, recorded["Payload"]);
        let mut keys = event["FilterKeys"].clone();
        if event["Topic"] == "Allocation" {
            let node = keys.as_array_mut().unwrap().pop();
            assert_eq!(node.as_ref(), Some(&payload["Allocation"]["NodeID"]));
        }
        assert_eq!(keys, recorded["FilterKeys"]);
    }
    assert!(!reconciled.is_empty());
    for event in reconciled {
        if event["Topic"] == "Namespace" {
            continue;
        }
        assert_eq!(event["Payload"]["Deleted"], true, "{event}");
        let topic = event["Topic"].as_str().unwrap();
        assert!(event["Payload"][topic].is_object(), "{event}");
    }
}

#[tokio::test]
#[ignore = "not quick"]
async fn comparison_finds_changes_missing_in_stream() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    nomad.set_allocation("aa-1", "web", "server", "running");
    nomad.put_object(
        "Job",
        Some("JobRegistered"),
        "default",
        "odd/job.v2",
        json!({"Type": "batch"}),
    );
    let follower = fixture.follow(NEVER);
    fixture
        .until_exists("Allocation", "default", "aa-1", true)
        .await;
    fixture
        .until_exists("Job", "default", "odd/job.v2", true)
        .await;
    until("the first comparison", || {
        follower.status().read().comparisons > 0
    })
    .await;

    // Objects change without events, and the server restarts.
    nomad.put_object(
        "Job",
        None,
        "default",
        "odd/job.v2",
        json!({"Type": "service"}),
    );
    nomad.put_object("Node", None, "", "node-1", json!({"Status": "ready"}));
    nomad.put_object(
        "Service",
        None,
        "default",
        "service-1",
        json!({"ServiceName": "web", "JobID": "web"}),
    );
    nomad.put_object("Namespace", None, "", "team", json!({}));
    nomad.delete_allocation_silently("aa-1");
    nomad.restart_server();
    let is_reconciled =
        |event: Option<&Value>| event.is_some_and(|it| it["Payload"]["Reconciled"] == true);
    for (topic, namespace, key) in [
        ("Job", "default", "odd/job.v2"),
        ("Node", "", "node-1"),
        ("Service", "default", "service-1"),
        ("Namespace", "", "team"),
    ] {
        fixture
            .until_entry(topic, namespace, key, is_reconciled)
            .await;
    }
    fixture
        .until_exists("Allocation", "default", "aa-1", false)
        .await;
    let job = fixture.entry("Job", "default", "odd/job.v2").unwrap();
    assert_eq!(
        (&job["Type"], &job["Payload"]["Job"]["Type"]),
        (&json!("JobRegistered"), &json!("service"))
    );
    let service = fixture.entry("Service", "default", "service-1").unwrap();
    assert_eq!(service["FilterKeys"], json!(["web", "web", ""]));
    follower.stop().await;
}

/// That includes volumes, variables, ACL objects, policies and quotas.
#[tokio::test]
#[ignore = "not quick"]
async fn comparison_covers_all_kinds_of_objects() {
    const KINDS: [(&str, &str, &str); 13] = [
        ("CSIVolume", "default", "Volume"),
        ("HostVolume", "default", "Volume"),
        ("CSIPlugin", "", "Plugin"),
        ("Variable", "default", "Metadata"),
        ("ACLToken", "", "ACLToken"),
        ("ACLPolicy", "", "ACLPolicy"),
        ("ACLRole", "", "ACLRole"),
        ("ACLAuthMethod", "", "AuthMethod"),
        ("ACLBindingRule", "", "ACLBindingRule"),
        ("NodePool", "", "NodePool"),
        ("ScalingPolicy", "default", "ScalingPolicy"),
        ("QuotaSpec", "", "QuotaSpec"),
        ("SentinelPolicy", "", "SentinelPolicy"),
    ];
    let fixture = Fixture::new().await;
    *fixture.nomad.faults.token_type.lock() = "management";
    for (topic, namespace, _) in KINDS {
        let key = format!("{topic}/1");
        fixture.nomad.put_object(
            topic,
            None,
            namespace,
            &key,
            json!({ "Name": "n", "Size": 5 }),
        );
    }
    let follower = fixture.follow(Duration::from_millis(300));
    for (topic, namespace, field) in KINDS {
        let key = format!("{topic}/1");
        fixture
            .until_entry(topic, namespace, &key, |event| {
                event.is_some_and(|it| {
                    let payload = &it["Payload"];
                    payload["Reconciled"] == true && payload[field]["Size"] == 5
                })
            })
            .await;
        fixture.nomad.delete_object_silently(topic, &key);
        fixture.until_exists(topic, namespace, &key, false).await;
    }
    assert_eq!(follower.status().read().unlisted_topics, [""; 0]);
    follower.stop().await;
    let events = fixture.timeline.events().await;
    for (topic, _, field) in KINDS {
        let last = events.iter().rfind(|event| event["Topic"] == topic);
        let payload = &last.unwrap()["Payload"];
        assert_eq!(
            (&payload["Deleted"], &payload[field]["Size"]),
            (&json!(true), &json!(5))
        );
    }
}

/// These are the configurations of the scheduler and of autopilot.
#[tokio::test]
#[ignore = "not quick"]
async fn configurations_of_the_cluster_are_stored() {
    let fixture = Fixture::new().await;
    for (topic, key) in [
        ("SchedulerConfig", "scheduler"),
        ("AutopilotConfig", "autopilot"),
    ] {
        let config = json!({ "Setting": 1 });
        fixture.nomad.put_object(topic, None, "", key, config);
    }
    let follower = fixture.follow(Duration::from_millis(300));
    for (topic, key) in [
        ("SchedulerConfig", "scheduler"),
        ("AutopilotConfig", "autopilot"),
    ] {
        for setting in [1, 2] {
            fixture
                .until_entry(topic, "", key, |event| {
                    event.is_some_and(|it| it["Payload"][topic]["Setting"] == setting)
                })
                .await;
            let config = json!({ "Setting": 2 });
            fixture.nomad.put_object(topic, None, "", key, config);
        }
    }
    follower.stop().await;
}

/// The evaluation after a scaling reveals it, long before the next comparison.
#[tokio::test]
#[ignore = "not quick"]
async fn each_scaling_event_is_stored_once() {
    let fixture = Fixture::new().await;
    let follower = fixture.follow(NEVER);
    until("the first comparison", || {
        follower.status().read().comparisons > 0
    })
    .await;
    let scale = |counts: &[u64]| {
        let index = fixture.nomad.index();
        let events = counts.iter().map(|count| {
            json!({ "Count": count, "PreviousCount": count - 1, "CreateIndex": index + count })
        });
        let events: Vec<Value> = events.collect();
        fixture.nomad.put_object(
            "ScaleStatus",
            None,
            "default",
            "web",
            json!({ "JobID": "web", "TaskGroups": { "app": { "Events": events }, "db": { "Events": null } } }),
        );
        let evaluation = json!({ "JobID": "web", "TriggeredBy": "job-scaling" });
        let kind = Some("EvaluationUpdated");
        let key = format!("e-{}", counts.len());
        fixture
            .nomad
            .put_object("Evaluation", kind, "default", &key, evaluation);
    };
    scale(&[2, 3]);
    let has_count = |count| {
        move |event: Option<&Value>| {
            event.is_some_and(|it| it["Payload"]["ScalingEvent"]["Count"] == count)
        }
    };
    fixture
        .until_entry("ScalingEvent", "default", "web", has_count(3))
        .await;
    follower.stop().await;
    let events = fixture.timeline.events().await;
    let scaled = events
        .iter()
        .filter(|event| event["Topic"] == "ScalingEvent");
    let scaled: Vec<_> = scaled
        .map(|event| {
            (
                &event["FilterKeys"],
                &event["Payload"]["ScalingEvent"]["Count"],
            )
        })
        .collect();
    let group = json!(["app"]);
    assert_eq!(scaled, [(&group, &json!(2)), (&group, &json!(3))]);
}

/// Nomad 1.1.0 answers some lists with an empty body or an unspecific error, and its stream for all namespaces is
/// nearly empty.
#[tokio::test]
#[ignore = "not quick"]
async fn old_version_is_followed_without_the_lists_that_it_lacks() {
    let fixture = Fixture::new().await;
    fixture.nomad.faults.is_old.store(true, Ordering::Relaxed);
    fixture
        .nomad
        .put_object("Job", None, "default", "web", json!({ "Type": "batch" }));
    let follower = fixture.follow(Duration::from_millis(300));
    fixture
        .until_entry("Job", "default", "web", |event| event.is_some())
        .await;
    fixture
        .nomad
        .set_allocation("aa-1", "web", "server", "running");
    until("an event", || follower.status().read().recorded > 0).await;
    fixture.nomad.delete_object_silently("Job", "web");
    fixture
        .until_entry("Job", "default", "web", |event| event.is_none())
        .await;
    let status = follower.status().read();
    assert_eq!(
        (status.unlisted_topics, status.problem),
        (vec![], "".into())
    );
    follower.stop().await;
}

#[tokio::test]
async fn failing_list_does_not_prevent_comparison_of_others() {
    let fixture = Fixture::new().await;
    *fixture.nomad.faults.failing_list.lock() = "deployments";
    fixture
        .nomad
        .put_object("Job", None, "default", "web", json!({}));
    let follower = fixture.follow(Duration::from_millis(300));
    fixture
        .until_entry("Job", "default", "web", |event| event.is_some())
        .await;
    until("the problem", || {
        follower.status().read().problem.contains("boom")
    })
    .await;
    follower.stop().await;
}

/// Nomad omits what the token may not read, without an error.
#[tokio::test]
#[ignore = "not quick"]
async fn objects_that_the_token_may_no_longer_read_are_kept() {
    const HIDDEN: [(&str, &str, &str); 4] = [
        ("Namespace", "", "team"),
        ("Job", "team", "hidden"),
        ("HostVolume", "team", "volume-1"),
        ("Variable", "default", "a/b"),
    ];
    let fixture = Fixture::new().await;
    for (topic, namespace, key) in HIDDEN {
        fixture
            .nomad
            .put_object(topic, None, namespace, key, json!({}));
    }
    fixture
        .nomad
        .put_object("Job", None, "default", "web", json!({}));
    let follower = fixture.follow(Duration::from_millis(300));
    for (topic, namespace, key) in HIDDEN.into_iter().chain([("Job", "default", "web")]) {
        fixture
            .until_entry(topic, namespace, key, |event| event.is_some())
            .await;
    }
    *fixture.nomad.faults.hidden_namespace.lock() = "team";
    *fixture.nomad.faults.token_type.lock() = "client";
    // A comparison in progress still assumes the previous permissions.
    until("the hidden namespace", || {
        let status = follower.status().read();
        !status.hidden_namespaces.is_empty() && !status.unlisted_topics.is_empty()
    })
    .await;
    fixture.nomad.delete_object_silently("Variable", "a/b");
    fixture.nomad.delete_object_silently("Job", "web");
    fixture
        .until_entry("Job", "default", "web", |event| event.is_none())
        .await;
    let before = follower.status().read().comparisons;
    until("more comparisons", || {
        follower.status().read().comparisons > before + 2
    })
    .await;
    for (topic, namespace, key) in HIDDEN {
        assert!(fixture.entry(topic, namespace, key).is_some(), "{key}");
    }
    assert_eq!(follower.status().read().hidden_namespaces, ["team"]);

    // With the permission, deletions are found again.
    *fixture.nomad.faults.hidden_namespace.lock() = "";
    *fixture.nomad.faults.token_type.lock() = "management";
    for (topic, namespace, key) in HIDDEN {
        fixture.nomad.delete_object_silently(topic, key);
        fixture
            .until_entry(topic, namespace, key, |event| event.is_none())
            .await;
    }
    follower.stop().await;
}

#[tokio::test]
async fn oversized_object_is_stored_as_its_size() {
    let fixture = Fixture::new().await;
    let config = config("", &fixture.nomad, Duration::from_millis(300));
    let follower = fixture.follow_with(FollowerConfig {
        limits: Limits {
            transaction_bytes: 1 << 20,
            ..Limits::default()
        },
        ..config
    });
    let put = |kind, kib: usize| {
        let text = "x".repeat(kib << 10);
        fixture
            .nomad
            .put_object("Job", kind, "default", "web", json!({ "Meta": text }));
    };
    let is_too_large = |event: Option<&Value>| {
        event.is_some_and(|it| it["Payload"]["TooLarge"].as_u64() > Some(2 << 20))
    };
    // First with an event, then without one.
    for kind in [Some("JobRegistered"), None] {
        put(kind, 2_048);
        fixture
            .until_entry("Job", "default", "web", is_too_large)
            .await;
        put(Some("JobRegistered"), 1_000);
        fixture
            .until_entry("Job", "default", "web", |event| {
                event.is_some_and(|it| it["Payload"]["Job"]["Meta"].is_string())
            })
            .await;
    }
    assert_eq!(follower.status().read().too_large, 2);
    follower.stop().await;
}

/// Without an error, Nomad omits the policies that such a token does not have.
#[tokio::test]
#[ignore = "not quick"]
async fn incomplete_acl_lists_delete_nothing() {
    let fixture = Fixture::new().await;
    *fixture.nomad.faults.token_type.lock() = "client";
    let kind = Some("ACLPolicyUpserted");
    fixture
        .nomad
        .put_object("ACLPolicy", kind, "", "dev", json!({}));
    let follower = fixture.follow(Duration::from_millis(300));
    until("comparisons", || follower.status().read().comparisons > 3).await;
    assert!(fixture.entry("ACLPolicy", "", "dev").is_some());
    let unlisted = follower.status().read().unlisted_topics;
    assert_eq!(unlisted.len(), 5, "{unlisted:?}");
    follower.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn equal_names_in_two_clusters_do_not_collide() {
    let fixture = Fixture::new().await;
    let other = Nomad::start().await;
    let often = Duration::from_millis(300);
    for (nomad, status) in [(&fixture.nomad, "running"), (&other, "failed")] {
        nomad.set_allocation("aa-1", "web", "server", status);
        let kind = Some("NodeRegistration");
        nomad.put_object("Node", kind, "", "node-1", json!({ "Status": status }));
    }
    // Only the second cluster has a prefix.
    let followers = [
        fixture.follow(often),
        fixture.follow_as("berlin", &other, often),
    ];
    let status_is = |status: &'static str| {
        move |event: Option<&Value>| {
            event.is_some_and(|it| it["Payload"]["Allocation"]["ClientStatus"] == status)
        }
    };
    for (namespace, status) in [("default", "running"), ("berlin/default", "failed")] {
        fixture
            .until_entry("Allocation", namespace, "aa-1", status_is(status))
            .await;
    }
    // Several comparisons must not touch the entries of the other fixture.
    let compared = |follower: &FollowerTask| follower.status().read().comparisons;
    let before: Vec<u64> = followers.iter().map(compared).collect();
    until("comparisons", || {
        let mut now = followers.iter().map(compared).zip(&before);
        now.all(|(now, before)| now >= before + 3)
    })
    .await;
    let state = fixture.timeline.replica.state();
    assert_eq!(state.entries_len(), 6);
    for namespace in ["", "berlin"] {
        assert!(state.entry("Node", namespace, "node-1").is_some());
        assert!(state.entry("Namespace", namespace, "default").is_some());
    }
    other.delete_allocation_silently("aa-1");
    fixture
        .until_exists("Allocation", "berlin/default", "aa-1", false)
        .await;
    assert!(fixture.entry("Allocation", "default", "aa-1").is_some());
    for follower in followers {
        follower.stop().await;
    }
}

#[tokio::test]
async fn regular_comparison_finds_silent_deletions() {
    let fixture = Fixture::new().await;
    fixture
        .nomad
        .set_allocation("aa-1", "web", "server", "complete");
    let follower = fixture.follow(Duration::from_millis(300));
    fixture
        .until_exists("Allocation", "default", "aa-1", true)
        .await;
    fixture.nomad.delete_allocation_silently("aa-1");
    fixture
        .until_exists("Allocation", "default", "aa-1", false)
        .await;
    let events = fixture.timeline.events().await;
    let last = events.iter().rfind(|event| event["Topic"] == "Allocation");
    let last = last.unwrap();
    assert_eq!(last["Type"], "AllocationDeleted");
    assert_eq!(last["Payload"]["Allocation"]["JobID"], "web");
    assert_eq!(last["FilterKeys"][0], "web");
    follower.stop().await;
}

#[tokio::test]
async fn each_event_is_stored_once_despite_restarts_and_broken_streams() {
    let fixture = Fixture::new().await;
    fixture
        .nomad
        .faults
        .truncate_every
        .store(3, Ordering::Relaxed);
    let mut follower = fixture.follow(Duration::from_millis(500));
    let mut written = 0;
    for round in 0..40 {
        for at in 0..10 {
            // Ten objects that change in every round.
            fixture.nomad.set_allocation(
                &format!("aa-{at}"),
                "web",
                "server",
                &format!("state-{round}"),
            );
            written += 1;
        }
        if matches!(round % 10, 3 | 7) {
            // Nomad buffers 100 events, so it must not close the next stream before the last one was replaced.
            until("an open stream", || {
                !follower.status().read().address.is_empty()
            })
            .await;
        }
        match round % 10 {
            3 => fixture.nomad.close_streams(),
            7 => {
                follower.stop().await;
                follower = fixture.follow(Duration::from_millis(500));
            }
            _ => {}
        }
        match round % 5 {
            // Nomad would forget events that the follower has not read.
            4 => fixture.until_stored("aa-9").await,
            _ => sleep(Duration::from_millis(20)).await,
        }
    }
    follower.stop().await;
    let events = fixture.timeline.events().await;
    let events = events.iter().filter(|event| event["Topic"] != "Namespace");
    let events: Vec<&Value> = events.collect();
    let mut origins: Vec<u64> = events
        .iter()
        .map(|event| event["Payload"]["OriginIndex"].as_u64().unwrap())
        .collect();
    assert!(origins.is_sorted(), "{origins:?}");
    origins.dedup();
    assert_eq!((origins.len(), events.len()), (written, written));
}

#[tokio::test]
async fn rejected_event_stream_falls_back_to_comparisons() {
    let fixture = Fixture::new().await;
    fixture
        .nomad
        .faults
        .reject_events
        .store(true, Ordering::Relaxed);
    fixture
        .nomad
        .set_allocation("aa-1", "web", "server", "running");
    let follower = fixture.follow(Duration::from_millis(300));
    fixture
        .until_exists("Allocation", "default", "aa-1", true)
        .await;
    let entry = fixture.entry("Allocation", "default", "aa-1").unwrap();
    assert!(entry["Payload"]["Allocation"]["Job"].is_null());
    until("the problem", || {
        follower
            .status()
            .read()
            .problem
            .contains("event stream ended without a message")
    })
    .await;
    follower.stop().await;
}

#[tokio::test]
async fn missed_changes_precede_buffered_events_in_nomads_order_with_their_times() {
    let fixture = Fixture::new().await;
    let deployment = |key: &str, event_type, seconds: i64| {
        let fields = json!({ "ModifyTime": seconds * 1_000_000_000 });
        (fixture.nomad).put_object("Deployment", event_type, "default", key, fields);
    };
    deployment("z-failed", None, 1_700_000_000);
    deployment("m-cancelled", None, 1_700_000_001);
    deployment(
        "a-successful",
        Some("DeploymentStatusUpdate"),
        1_700_000_002,
    );
    let follower = fixture.follow(NEVER);
    (fixture.until_exists("Deployment", "default", "a-successful", true)).await;
    follower.stop().await;
    let mut events = fixture.timeline.events().await;
    events.retain(|event| event["Topic"] != "Namespace");
    let keys: Vec<_> = events.iter().map(|event| &event["Key"]).collect();
    assert_eq!(keys, ["z-failed", "m-cancelled", "a-successful"]);
    assert_eq!(events[0]["Time"], "2023-11-14T22:13:20.000000Z");
}

#[tokio::test]
#[ignore = "not quick"]
async fn emptied_buffer_is_one_gap_for_all_followers_and_only_after_a_change() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    nomad.set_allocation("aa-1", "web", "server", "pending");
    let follower = fixture.follow_compared().await;
    fixture.until_stored("aa-1").await;
    let compared = follower.status().read().comparisons;
    nomad.restart_server();
    until("another comparison", || {
        follower.status().read().comparisons > compared
    })
    .await;
    assert_eq!(fixture.timeline.gap_reasons().await, [Value::Null; 0]);

    nomad.put_object("Job", None, "default", "web", json!({}));
    nomad.restart_server();
    fixture.until_exists("Job", "default", "web", true).await;
    follower.stop().await;
    // The next follower finds the same empty buffer.
    let follower = fixture.follow_compared().await;
    nomad.set_allocation("aa-1", "web", "server", "running");
    fixture.until_stored("aa-1").await;
    follower.stop().await;
    assert_eq!(fixture.timeline.gap_reasons().await, ["stream_interrupted"]);
}

#[tokio::test]
async fn oversized_frame_is_one_gap_although_nomad_repeats_it() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    nomad.set_allocation("aa-1", "web", "server", "pending");
    let follower = fixture.follow_compared().await;
    fixture.until_stored("aa-1").await;
    nomad.send_oversized_frame();
    until("the gap", || follower.status().read().gaps > 0).await;
    nomad.close_streams();
    nomad.set_allocation("aa-1", "web", "server", "running");
    fixture.until_stored("aa-1").await;
    follower.stop().await;
    assert_eq!(fixture.timeline.gap_reasons().await, ["frame_too_large"]);
}

#[tokio::test]
#[ignore = "not quick"]
async fn events_that_arrive_after_a_newer_comparison_are_a_gap() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    nomad.faults.reject_events.store(true, Ordering::Relaxed);
    let follower = fixture.follow(Duration::from_millis(300));
    fixture.until_exists("Namespace", "", "default", true).await;
    nomad.set_allocation("aa-1", "web", "server", "pending");
    nomad.set_allocation("aa-1", "web", "server", "running");
    fixture.until_stored("aa-1").await;
    nomad.faults.reject_events.store(false, Ordering::Relaxed);
    until("the gap", || follower.status().read().gaps > 0).await;
    assert_eq!(follower.status().read().problem, "");
    follower.stop().await;
    assert_eq!(fixture.timeline.gap_reasons().await, ["stream_late"]);
}

#[tokio::test]
#[ignore = "not quick"]
async fn gap_begins_at_the_time_of_the_last_object_although_it_arrived_later() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    let follower = fixture.follow_compared().await;
    let now = Timestamp::from(SystemTime::now());
    let fields = json!({ "ModifyTime": now.as_unix_micros() * 1_000 });
    let updated = Some("EvaluationUpdated");
    nomad.put_object("Evaluation", updated, "default", "with-time", fields);
    (fixture.until_exists("Evaluation", "default", "with-time", true)).await;
    nomad.put_object("Job", updated, "default", "without", json!({}));
    fixture
        .until_exists("Job", "default", "without", true)
        .await;
    nomad.put_object("Job", None, "default", "missed", json!({}));
    nomad.restart_server();
    fixture.until_exists("Job", "default", "missed", true).await;
    follower.stop().await;
    let events = fixture.timeline.events().await;
    let gap = events.iter().find(|it| it["Type"] == "GapDetected");
    assert_eq!(gap.unwrap()["Payload"]["Gap"]["From"], json!(now));
}

#[tokio::test]
async fn namespace_that_a_restarted_server_lacks_at_first_is_streamed_later() {
    let fixture = Fixture::new().await;
    let nomad = &fixture.nomad;
    nomad.put_object("Namespace", None, "", "team", json!({}));
    nomad.set_allocation("a1", "web", "server", "running");
    let follower = fixture.follow_compared().await;
    *nomad.faults.unreplayed_namespace.lock() = "team";
    nomad.close_streams();
    until("another stream", || {
        let status = follower.status().read();
        status.streams_ended > 0 && status.streams > 0
    })
    .await;
    nomad.set_allocation_in("team", "a2", "web", "server", "running");
    *nomad.faults.unreplayed_namespace.lock() = "";
    fixture.until_exists("Allocation", "team", "a2", true).await;
    // A comparison may have found that change, but there is none after it.
    nomad.set_allocation_in("team", "a3", "web", "server", "running");
    fixture.until_exists("Allocation", "team", "a3", true).await;
}
