//! Stores Nomad's events as its follower does.

use std::borrow::Cow;

use anyhow::{Context, Result};
use serde_json::Value;
use serde_json::value::RawValue;
use tidings_encoding::{NewEvent, Payload};
use tidings_kubernetes_follower::Effect;
use tidings_nomad_follower::Nomad;
use tidings_redaction::{Policy, Redactor};
use tidings_source::Model as _;

use crate::timeline::Timeline;

/// `is_listed`: a comparison with Nomad's lists has found the change.
pub fn receive(event: &Value, is_listed: bool, timeline: &mut Timeline) -> Result<()> {
    let text = |name: &str| event[name].as_str().unwrap_or_default();
    let (topic, payload) = (text("Topic"), &event["Payload"]);
    let filter_keys = event["FilterKeys"].as_array().map(|keys| {
        let node = matches!(topic, "Allocation" | "Service").then(|| &payload[topic]["NodeID"]);
        let keys = keys.iter().chain(node).filter_map(Value::as_str);
        keys.map(Cow::from).collect()
    });
    let is_deleted = payload["Deleted"] == true
        || matches!(text("Type"), "ServiceDeregistration" | "HostVolumeDeleted");

    let payload = serde_json::to_string(payload)?;
    let time = is_listed.then(|| Nomad::change_time(topic, payload.as_bytes(), None));
    let fields = payload
        .strip_prefix('{')
        .context("the payload is no object")?;
    let mark = if is_listed {
        "\"Reconciled\":true,"
    } else {
        ""
    };
    let payload = format!("{{\"OriginIndex\":{},{mark}{fields}", event["Index"]);
    let redactor = Redactor::new(&[], Policy::built_in());
    let payload = redactor
        .start(text("Namespace"))
        .json(&payload)
        .into_owned();
    let event = NewEvent {
        topic: topic.into(),
        r#type: text("Type").into(),
        key: text("Key").into(),
        namespace: text("Namespace").into(),
        filter_keys,
        id: None,
        time: time.flatten(),
        node: None,
        source: Some(Nomad::ID.into()),
        report_key: None,
        payload: Payload::from(RawValue::from_string(payload)?),
    };
    timeline.store(
        &event,
        if is_deleted {
            Effect::Delete
        } else {
            Effect::Put
        },
    )
}
