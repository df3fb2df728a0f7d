use serde_json::{Value, json};

use super::*;
use crate::ApplyChange as _;

fn target(change: Value) -> Result<Target, WebhookError> {
    let change: crate::WebhookChange = serde_json::from_value(change).unwrap();
    let webhook = change.apply("w", None)?;
    Target::of(&webhook)
}

#[test]
fn subject_contains_topic_and_key() {
    let target = target(json!({ "Url": "nats://[::1]/events.{topic}.{key}" })).unwrap();
    assert_eq!((&*target.host, target.port), ("::1", 4_222));
    assert_eq!(
        target.subject_of("Volume", "gv1.a b>"),
        "events.Volume.gv1_a_b_"
    );
    assert_eq!(target.subject_of("T", ""), "events.T._");
}

#[test]
fn message_id_names_webhook_and_replay() {
    let change = serde_json::from_value(json!({ "Url": "nats://host/a", "Format": "cloudevents" }));
    let change: crate::WebhookChange = change.unwrap();
    let webhook = change.apply("w", None).unwrap();
    let tls = SinkTls::new(&webhook.tls);
    let sink = NatsSink::new(&webhook, &AllowedNetworks::default(), tls).unwrap();
    let event = OutgoingEvent {
        replay: 7,
        ..OutgoingEvent::test("a b".to_owned(), bytes::Bytes::new().into())
    };
    let headers = sink.headers(&event);
    let header = |name: &str| headers.get(name).unwrap().as_str();
    assert_eq!(header("Nats-Msg-Id"), "w/7/0/a%20b");
    assert_eq!(header("Webhook-Id"), "a%20b");
    assert_eq!(header("Content-Type"), "application/cloudevents+json");
}

#[test]
fn invalid_targets_are_rejected() {
    for change in [
        json!({ "Url": "nats://host" }),
        json!({ "Url": "nats://host/a..b" }),
        json!({ "Url": "nats://host/a.*" }),
        json!({ "Url": "nats://host/a", "Options": { "acknowledge": "perhaps" } }),
        json!({ "Url": "nats://host/a", "Options": { "user": "me" } }),
        json!({ "Url": "nats://host/a", "Options": { "inbox-prefix": "_INBOX.>" } }),
        json!({ "Url": "nats://host/a", "Credentials": "hush" }),
    ] {
        assert!(target(change.clone()).is_err(), "{change}");
    }
}
