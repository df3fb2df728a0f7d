use std::borrow::Cow;

use serde_json::value::RawValue;

use super::{Attributes, Envelope, IDENTITY, OWN_SOURCE, check_attribute};
use crate::frame_view::EventView;
use crate::json::text::push_json_string;

/// A CloudEvent of another system, as its event preserves it.
struct ReceivedCloudEvent<'a> {
    id: Cow<'a, str>,
    source: Cow<'a, str>,
    r#type: Cow<'a, str>,
    /// Attributes without a corresponding field of events.
    attributes: Attributes<'a>,
    /// The name of the member, and its JSON.
    data: Option<(&'static str, &'a str)>,
}

impl<'a> ReceivedCloudEvent<'a> {
    /// Returns `None` if the event was not a CloudEvent before.
    fn of(event: &EventView<'a>) -> Option<ReceivedCloudEvent<'a>> {
        let payload = event.payload();
        // Envelopes are written with their members in this order.
        let has_envelope = ["{\"attributes\":{", "{\"data\":", "{\"data_base64\":"]
            .iter()
            .any(|start| payload.starts_with(start));
        let envelope = has_envelope.then(|| Envelope::parse(payload)).flatten();
        let (mut attributes, data) = match envelope {
            Some(envelope) => {
                let data = envelope.data.map(|(name, data)| (name, data.get()));
                (envelope.attributes, data)
            }
            None => {
                let data = (payload != "null").then_some(("data", payload));
                (Attributes::new(), data)
            }
        };
        let identity = IDENTITY.map(|name| {
            let text = attributes.get(name)?.get();
            serde_json::from_str::<String>(text).ok()
        });
        let (id, source, r#type) = match identity {
            [Some(id), Some(source), Some(_), Some(r#type)] => {
                attributes.retain(|name, _| !IDENTITY.contains(&&**name));
                (id, source.into(), r#type.into())
            }
            _ => {
                let (id, source) = (event.id(), event.source());
                let id = id.strip_prefix(&*source)?.strip_prefix('#')?.to_owned();
                if id.is_empty() || source.is_empty() {
                    return None;
                }
                (id, source, event.type_())
            }
        };
        attributes.retain(|name, value| check_attribute(name, value).is_ok());
        Some(ReceivedCloudEvent {
            id: id.into(),
            source,
            r#type,
            attributes,
            data,
        })
    }
}

/// The members of a JSON object.
struct Members<'a> {
    json: Vec<u8>,
    /// Attributes of the publisher, which take precedence.
    received: Attributes<'a>,
}

impl Members<'_> {
    fn push_text(&mut self, name: &str, text: &str) {
        // CloudEvents forbid empty attributes.
        if !text.is_empty() && !self.received.contains_key(name) {
            push_json_string(name, &mut self.json);
            self.json.push(b':');
            push_json_string(text, &mut self.json);
            self.json.push(b',');
        }
    }

    fn push_json(&mut self, name: &str, json: &str) {
        push_json_string(name, &mut self.json);
        self.json.push(b':');
        self.json.extend_from_slice(json.as_bytes());
        self.json.push(b',');
    }
}

/// One event as one JSON object, without a newline.
pub fn to_cloudevent(event: &EventView<'_>) -> Vec<u8> {
    let (topic, event_type) = (event.topic(), event.type_());
    let (node, origin) = (event.node(), event.source());
    let ReceivedCloudEvent {
        id,
        source,
        r#type,
        mut attributes,
        data,
    } = ReceivedCloudEvent::of(event).unwrap_or_else(|| ReceivedCloudEvent {
        id: event.id(),
        source: format!("{OWN_SOURCE}{}/{}", uri_part(&node), uri_part(&origin)).into(),
        r#type: format!("{topic}.{event_type}").into(),
        attributes: Attributes::new(),
        data: Some(("data", event.payload())),
    });
    // Subscribers resume with the attribute `index`, so a publisher must not determine it.
    attributes.remove("index");
    let mut members = Members {
        json: Vec::with_capacity(event.raw().len() + 256),
        received: attributes,
    };
    members.json.push(b'{');
    members.push_text("specversion", "1.0");
    members.push_text("id", &id);
    members.push_text("source", &source);
    members.push_text("type", &r#type);
    members.push_text("subject", &event.key());
    members.push_text("time", &event.time().to_string());
    if data.is_some_and(|(name, _)| name == "data") {
        members.push_text("datacontenttype", "application/json");
    }
    members.push_text("topic", &topic);
    members.push_text("eventtype", &event_type);
    members.push_text("namespace", &event.namespace());
    members.push_text("node", &node);
    members.push_text("origin", &origin);
    if !event.has_null_filter_keys() {
        let keys = serde_json::to_string(&event.filter_keys()).unwrap_or_default();
        members.push_text("filterkeys", &keys);
    }
    members.push_text("index", &event.index().to_string());
    for (name, value) in std::mem::take(&mut members.received) {
        members.push_json(&name, RawValue::get(value));
    }
    if let Some((name, json)) = data {
        members.push_json(name, json);
    }
    members.json.pop();
    members.json.push(b'}');
    members.json
}

/// Percent-encodes all characters that are not unreserved in URIs.
fn uri_part(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}
