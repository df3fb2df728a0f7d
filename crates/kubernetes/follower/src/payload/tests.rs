use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::{Value, json};
use tidings_kubernetes_client::Resource;
use tidings_redaction::Policy;

use super::json::Json;
use super::record::{OBJECT_BYTES_MAX, Record};
use super::reducer::{Reducer, STRING_BYTES_MAX};
use crate::config::KubernetesConfig;
use crate::kind::ObjectKind;
use tidings_kubernetes_kinds::topic_of;

const PASSWORD: &str = "not-a-real-password";

fn kind(name: &str) -> ObjectKind {
    ObjectKind::new(Resource {
        group: String::new(),
        version: "v1".to_owned(),
        plural: String::new(),
        kind: name.to_owned(),
        is_namespaced: true,
    })
}

fn reducer() -> Reducer {
    Reducer::new(b"key", &KubernetesConfig::default())
}

fn recognising_reducer() -> Reducer {
    let config = KubernetesConfig {
        redaction: Policy::built_in(),
        ..KubernetesConfig::default()
    };
    Reducer::new(b"key", &config)
}

fn record_with(reducer: &Reducer, name: &str, mut object: Value) -> Record {
    for (field, default) in [("name", "web"), ("namespace", "shop")] {
        if object["metadata"][field].is_null() {
            object["metadata"][field] = default.into();
        }
    }
    Record::new(reducer, &kind(name), &object.to_string()).unwrap()
}

fn record(name: &str, object: Value) -> Record {
    record_with(&reducer(), name, object)
}

fn payload(name: &str, object: Value) -> Value {
    serde_json::from_str(&record(name, object).payload).unwrap()
}

fn with_env(value: &str) -> Value {
    let env = json!([{ "name": "PASSWORD", "value": value }, { "name": "IP", "valueFrom": { "fieldRef": {} } }]);
    let probe =
        json!({ "httpGet": { "httpHeaders": [{ "name": "Authorization", "value": value }] } });
    let pod = json!({ "containers": [{ "env": env, "livenessProbe": probe }], "initContainers": [{ "env": env }] });
    json!({ "spec": { "template": { "metadata": { "labels": { "env": "prod" } }, "spec": pod } } })
}

#[test]
fn topics_differ_from_those_of_nomad_and_among_groups() {
    assert_eq!(topic_of("", "Service"), "KubeService");
    assert_eq!(topic_of("apps", "Deployment"), "KubeDeployment");
    assert_eq!(topic_of("networking.k8s.io", "Ingress"), "KubeIngress");
    assert_eq!(
        topic_of("serving.knative.dev", "Service"),
        "KubeService.serving.knative.dev"
    );
    assert_eq!(
        topic_of("cluster.x-k8s.io", "Cluster"),
        "KubeCluster.cluster.x-k8s.io"
    );
}

#[test]
fn no_secret_is_stored_but_its_change_is_visible() {
    let objects = |value: &str| {
        let applied = json!({ "kubectl.kubernetes.io/last-applied-configuration": value });
        [
            ("Deployment", with_env(value)),
            (
                "Secret",
                json!({ "metadata": { "annotations": applied }, "data": { "password": value } }),
            ),
            (
                "Secret",
                json!({ "metadata": { "annotations": { "token": value } } }),
            ),
            (
                "Pod",
                json!({ "metadata": { "annotations": { "checksum/secret": value, "kopf.zalando.org/last-handled-configuration": value } } }),
            ),
            (
                "ConfigMap",
                json!({ "data": { "a": value }, "binaryData": { "b": value } }),
            ),
            (
                "Widget",
                json!({ "spec": { "env": { "PASSWORD": value } } }),
            ),
            (
                "Widget",
                json!({ "spec": { "db": { "extraEnv": [format!("PASSWORD={value}")] } } }),
            ),
            (
                "Widget",
                json!({ "spec": { "env": [{ "PASSWORD": value }] } }),
            ),
            (
                "Widget",
                json!({ "spec": { "values": { "extraEnv": format!("- name: A\n  value: {value}") } } }),
            ),
            (
                "Deployment",
                json!({ "metadata": { "annotations": { "kubernetes.io/change-cause": format!("kubectl set env deploy/web A={value}") } } }),
            ),
        ]
    };
    for ((kind, object), (_, changed)) in objects(PASSWORD).into_iter().zip(objects("another")) {
        for reducer in [reducer(), recognising_reducer()] {
            let [first, second] =
                [&object, &changed].map(|it| record_with(&reducer, kind, it.clone()));
            assert!(!first.payload.contains(PASSWORD), "{}", first.payload);
            assert!(!first.payload.contains("last-applied"), "{}", first.payload);
            assert_ne!(first.payload, second.payload);
            assert_ne!(first.digest, second.digest);
        }
    }
    let template = &payload("Deployment", with_env(PASSWORD))["Object"]["spec"]["template"];
    assert_eq!(template["metadata"]["labels"]["env"], "prod");
    let env = &template["spec"]["containers"][0]["env"];
    assert_eq!(env[0]["name"], "PASSWORD");
    assert_eq!(
        env[1],
        json!({ "name": "IP", "valueFrom": { "fieldRef": {} } })
    );
}

#[test]
fn values_are_stored_if_asked_for_except_those_of_secrets() {
    let config = KubernetesConfig {
        env_values: true,
        config_map_values: true,
        ..KubernetesConfig::default()
    };
    let has_value = |kind, object| {
        record_with(&Reducer::new(b"key", &config), kind, object)
            .payload
            .contains(PASSWORD)
    };
    assert!(has_value("Deployment", with_env(PASSWORD)));
    assert!(has_value("ConfigMap", json!({ "data": { "a": PASSWORD } })));
    assert!(!has_value("Secret", json!({ "data": { "a": PASSWORD } })));
}

#[test]
fn digest_of_a_value_cannot_be_made_without_the_key_or_in_another_namespace() {
    let digest = |key: &[u8], namespace: &str| {
        let secret = json!({ "metadata": { "namespace": namespace }, "data": { "pin": "1234" } });
        let record = record_with(
            &Reducer::new(key, &KubernetesConfig::default()),
            "Secret",
            secret,
        );
        record.object().get("data").0.to_owned()
    };
    assert_eq!(digest(b"key", "shop"), digest(b"key", "shop"));
    assert_ne!(digest(b"key", "shop"), digest(b"other", "shop"));
    assert_ne!(digest(b"key", "shop"), digest(b"key", "team"));
}

#[test]
fn heartbeats_versions_and_managed_fields_do_not_change_the_digest() {
    let node = |at: u32, ready: &str| {
        let metadata =
            json!({ "resourceVersion": at.to_string(), "managedFields": [{ "time": at }] });
        let condition = json!({ "type": "Ready", "status": ready, "lastHeartbeatTime": at });
        json!({ "metadata": metadata, "status": { "conditions": [condition] } })
    };
    let listed = record("Node", node(1, "True"));
    let mut watched = node(2, "True");
    (watched["kind"], watched["apiVersion"]) = ("Node".into(), "v1".into());
    assert_eq!(listed.digest, record("Node", watched).digest);
    assert_ne!(listed.digest, record("Node", node(1, "False")).digest);
    let metadata = &payload("Node", node(7, "True"))["Object"]["metadata"];
    assert_eq!(
        *metadata,
        json!({ "name": "web", "namespace": "shop", "resourceVersion": "7" })
    );
}

#[test]
fn revision_of_a_deployment_is_no_difference() {
    let digest = |kind: &str, revision: &str| {
        let annotations = json!({ "deployment.kubernetes.io/revision": revision });
        record(kind, json!({ "metadata": { "annotations": annotations } })).digest
    };
    assert_eq!(digest("Deployment", "1"), digest("Deployment", "2"));
    assert_ne!(digest("ReplicaSet", "1"), digest("ReplicaSet", "2"));
}

#[test]
fn long_strings_deep_values_and_large_objects_are_reduced() {
    let event = |end: &str| json!({ "message": "ü".repeat(500_000) + end });
    let stored = payload("Event", event("a"));
    assert!(stored["TooLarge"].as_u64().unwrap() > 1_000_000);
    assert!(stored["Object"]["message"].as_str().unwrap().len() < STRING_BYTES_MAX + 100);
    assert_ne!(
        record("Event", event("a")).digest,
        record("Event", event("b")).digest
    );

    let deep = format!(
        r#"{{"metadata":{{"name":"a"}},"spec":{}{}}}"#,
        "[".repeat(10_000),
        "]".repeat(10_000)
    );
    let stored = Record::new(&reducer(), &kind("Widget"), &deep).unwrap();
    assert!(
        stored.is_cut() && stored.payload.len() < 1_000,
        "{}",
        stored.payload
    );

    let levels = r#"{"annotations":"#.repeat(1_000);
    let deep = format!(
        r#"{{"metadata":{{"name":"a"}},"spec":{levels}1{}}}"#,
        "}".repeat(1_000)
    );
    assert!(
        Record::new(&reducer(), &kind("Widget"), &deep)
            .unwrap()
            .is_cut()
    );

    let large = json!({ "spec": vec!["0123456789"; OBJECT_BYTES_MAX / 10], "status": { "phase": "Bound" } });
    let stored = payload("Widget", large);
    assert_eq!(
        stored["Object"],
        json!({ "kind": "Widget", "apiVersion": "v1", "metadata": { "name": "web", "namespace": "shop" } })
    );
    assert_eq!(stored["Status"]["State"], "Bound");
}

#[test]
fn time_of_an_event_is_the_first_that_its_sender_has_set() {
    let mut event = json!({
        "series": { "count": 7, "lastObservedTime": "2026-01-04T00:00:00.000000Z" },
        "lastTimestamp": "2026-01-03T00:00:00Z",
        "eventTime": "2026-01-02T00:00:00.000000Z",
        "metadata": { "creationTimestamp": "2026-01-01T00:00:00Z" },
    });
    assert_eq!(record("Event", event.clone()).count(), 7);
    for (day, field) in [
        (4, "series"),
        (3, "lastTimestamp"),
        (2, "eventTime"),
        (1, "metadata"),
    ] {
        let time = format!("2026-01-0{day}T00:00:00Z").parse().ok();
        assert_eq!(record("Event", event.clone()).event_time(), time);
        event[field] = Value::Null;
    }
    let bare = record("Event", event);
    assert_eq!((bare.event_time(), bare.count()), (None, 1));
}

/// Values with the names that the reducer and the status read, of any type.
fn value() -> impl Strategy<Value = Value> {
    let name = "env|extraEnv|envVars|value|name|annotations|last-applied|renewTime|httpHeaders|conditions|state|containerStatuses|a";
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        r#"[a{"\\ü]{0,4}|env"#.prop_map(Value::from)
    ];
    scalar.prop_recursive(5, 40, 4, move |value| {
        prop_oneof![
            vec(value.clone(), 0..4).prop_map(Value::from),
            btree_map(name, value, 0..4).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn partial_reads_of_a_payload_equal_whole_ones(spec in value(), status in value(), name in "Pod|Job|Event") {
        let record = record(&name, json!({ "spec": spec, "status": status }));
        let payload = Json(&record.payload);
        let (start, object) = payload.split_at_object();
        prop_assert_eq!(object, payload.get("Object"));
        prop_assert_eq!(start.pick(["Status", "Count"]), payload.pick(["Status", "Count"]));
        for field in ["name", "a", "conditions"] {
            let open = payload.open("Object").open("spec");
            prop_assert_eq!(open.get(field), object.get("spec").get(field));
        }
    }

    #[test]
    fn copying_whole_values_gives_the_same_valid_payload(spec in value(), status in value(), name in "Pod|Job|Secret|Event") {
        let object = json!({ "spec": spec, "status": status, "data": spec });
        for mut reducer in [reducer(), recognising_reducer()] {
            let fast = record_with(&reducer, &name, object.clone());
            reducer.copies_nothing = true;
            prop_assert_eq!(&fast.payload, &record_with(&reducer, &name, object.clone()).payload);
            prop_assert!(serde_json::from_str::<Value>(&fast.payload).is_ok(), "{}", fast.payload);
        }
    }
}
