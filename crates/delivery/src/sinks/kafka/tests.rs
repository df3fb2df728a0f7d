use serde_json::{Value, json};

use super::*;
use crate::ApplyChange as _;

fn target(change: Value) -> Result<Target, WebhookError> {
    let change: crate::WebhookChange = serde_json::from_value(change).unwrap();
    let webhook = change.apply("w", None)?;
    Target::of(&webhook)
}

#[test]
fn url_contains_brokers_and_topic() {
    let target =
        target(json!({ "Url": "kafka://a.example:9093,10.0.0.7,[::1]/events.all" })).unwrap();
    assert_eq!(
        target.brokers,
        ["a.example:9093", "10.0.0.7:9092", "[::1]:9092"]
    );
    assert_eq!(target.topic, "events.all");
}

#[test]
fn invalid_targets_are_rejected() {
    for change in [
        json!({ "Url": "kafka://host" }),
        json!({ "Url": "kafka://host/" }),
        json!({ "Url": "kafka://host/a b" }),
        json!({ "Url": "kafka://host/a/b" }),
        json!({ "Url": "kafka://host,/a" }),
        json!({ "Url": "kafka://host/a", "Options": { "user": "me" } }),
        json!({ "Url": "kafka://host/a", "Options": { "partitioner": "random" } }),
        json!({ "Url": "kafka://host/a", "Options": { "user": "me", "sasl": "x" }, "Secret": "s" }),
    ] {
        assert!(target(change.clone()).is_err(), "{change}");
    }
}
