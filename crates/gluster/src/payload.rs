//! The payload of an event on the timeline: attributes for readers, and the original body to restore Gluster's format.
//!
//! ```text
//! {"Attributes":{"bricks":["vm:/b1"],"name":"gv1"},"Means":"A volume was created. …","Number":2,
//!  "SentAt":1795318671,"NodeId":"1b8c…","Body":"name=gv1;bricks= vm:/b1"}
//! ```

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::attributes::NULL;
use crate::catalog::ValueForm;
use crate::event::GlusterEvent;

/// First parts of the names of volume options. They distinguish the next option from a comma within a value.
// glusterfs: glusterd-volume-set.c; `gluster volume set help`
const OPTION_SECTIONS: [&str; 30] = [
    "auth",
    "changelog",
    "client",
    "cloudsync",
    "cluster",
    "config",
    "ctime",
    "debug",
    "delay-gen",
    "dht",
    "diagnostics",
    "disperse",
    "feature",
    "features",
    "ganesha",
    "geo-replication",
    "glusterd",
    "locks",
    "network",
    "nfs",
    "nfs-ganesha",
    "performance",
    "rebalance",
    "server",
    "snap-activate-on-create",
    "ssl",
    "storage",
    "transport",
    "user",
    "write-behind",
];

/// Why a payload is not that of a GlusterFS event.
#[derive(Debug, thiserror::Error)]
pub enum PayloadError {
    /// It is not JSON, or has other fields.
    #[error("the payload is not that of an event of Gluster")]
    Form(#[from] serde_json::Error),
    /// Its `Body` has no attributes.
    #[error("the body {0:?} has no attributes")]
    Body(String),
}

/// The first two fields are for readers. Parsing skips them, because they follow from the others.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Payload<'a> {
    #[serde(skip_deserializing)]
    attributes: Map<String, Value>,
    /// For readers without the catalogue.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    means: Option<&'a str>,
    number: u32,
    sent_at: i64,
    #[serde(borrow)]
    node_id: Cow<'a, str>,
    #[serde(borrow)]
    body: Cow<'a, str>,
}

impl GlusterEvent {
    /// Serializes the event. `node_id` is the UUID of the server that received it.
    ///
    /// In `Attributes`, names are in lower case and without spaces around them, and values have the type from the
    /// catalogue. A value that does not fit its type stays a string; `(null)` becomes `null`. `Means` describes what
    /// has happened.
    pub fn payload(&self, node_id: &str) -> Box<RawValue> {
        let payload = Payload {
            attributes: self.typed_attributes(),
            means: self.event_type().map(|known| &*known.means),
            number: self.number,
            sent_at: self.sent_at,
            node_id: Cow::Borrowed(node_id),
            body: Cow::Borrowed(&self.body),
        };
        serde_json::value::to_raw_value(&payload).expect("texts and numbers are always JSON")
    }

    /// Parses the output of [`GlusterEvent::payload`]. Returns the event and the UUID of the server that received it.
    ///
    /// # Errors
    ///
    /// The payload does not come from [`GlusterEvent::payload`].
    pub fn from_payload(payload: &RawValue) -> Result<(Self, String), PayloadError> {
        let payload: Payload<'_> = serde_json::from_str(payload.get())?;
        let event = Self::new(payload.number, payload.sent_at, &payload.body)
            .ok_or_else(|| PayloadError::Body(crate::datagram::excerpt(&payload.body)))?;
        Ok((event, payload.node_id.into_owned()))
    }

    fn typed_attributes(&self) -> Map<String, Value> {
        let event_type = self.event_type();
        let form = |name: &str| event_type?.attribute(name).map(|known| known.form);
        let pair = |(name, value): (&String, &String)| {
            let value = typed(value, form(name).unwrap_or(ValueForm::Text));
            (name.trim().to_lowercase(), value)
        };
        self.attributes.iter().map(pair).collect()
    }
}

/// Converts a value to its type. A value that does not fit stays a string.
fn typed(value: &str, form: ValueForm) -> Value {
    let trimmed = value.trim();
    if trimmed == NULL {
        return Value::Null;
    }
    let converted = match form {
        ValueForm::Text => None,
        ValueForm::Flag => match trimmed.to_ascii_lowercase().as_str() {
            "1" | "on" | "true" | "yes" => Some(Value::Bool(true)),
            "0" | "off" | "false" | "no" => Some(Value::Bool(false)),
            _ => None,
        },
        ValueForm::Number => trimmed.parse::<i64>().ok().map(Value::from),
        ValueForm::Percent => {
            let number = trimmed.trim_end_matches('%').trim_end().parse::<f64>();
            // JSON has no infinity and NaN: they would become null.
            number.ok().map(Value::from).filter(Value::is_number)
        }
        ValueForm::List => Some(value.split_whitespace().map(Value::from).collect()),
        ValueForm::Options => Some(Value::Object(options(value))),
    };
    converted.unwrap_or_else(|| Value::from(value))
}

/// Parses `,name,value,name,value`. A part that does not look like the name of an option belongs to the value before
/// it: `,auth.allow,10.0.0.*,192.0.2.*` is one option.
fn options(text: &str) -> Map<String, Value> {
    let mut options = Map::new();
    let mut parts = text.trim_start_matches(',').split(',').peekable();
    while let Some(name) = parts.next().filter(|name| !name.is_empty()) {
        let mut value = parts.next().unwrap_or_default().to_owned();
        while let Some(part) = parts.next_if(|part| !is_option(part)) {
            value.push(',');
            value.push_str(part);
        }
        options.insert(name.to_owned(), Value::from(value));
    }
    options
}

fn is_option(name: &str) -> bool {
    name.split_once('.')
        .is_some_and(|(section, _)| OPTION_SECTIONS.contains(&section))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn attributes(event: &str, body: &str) -> Value {
        let number = crate::Catalog::get().by_name(event).unwrap().number;
        Value::Object(
            GlusterEvent::new(number, 1, body)
                .unwrap()
                .typed_attributes(),
        )
    }

    #[test]
    fn attributes_have_normalized_names_and_types() {
        for (event, body, expected) in [
            (
                "VOLUME_CREATE",
                "name=gv1;bricks= vm:/b1 vm:/b2",
                json!({"name": "gv1", "bricks": ["vm:/b1", "vm:/b2"]}),
            ),
            (
                "VOLUME_START",
                "name=7;force=0",
                json!({"name": "7", "force": false}),
            ),
            (
                "VOLUME_START",
                "name=g;force=2",
                json!({"name": "g", "force": "2"}),
            ),
            (
                "AFR_QUORUM_MET",
                "client-pid=-6; subvol=r-0",
                json!({"client-pid": -6, "subvol": "r-0"}),
            ),
            (
                "DHT_DISK_USAGE",
                "volume=g;subvol=c;usage=73.00 %",
                json!({"volume": "g", "subvol": "c", "usage": 73.0}),
            ),
            ("DHT_DISK_USAGE", "usage=inf %", json!({"usage": "inf %"})),
            (
                "CLIENT_CONNECT",
                "subdir_mount=(null)",
                json!({"subdir_mount": null}),
            ),
            ("BRICK_RESET_START", "Volume=g", json!({"volume": "g"})),
            ("BITROT_ENABLE", "(null)", json!({})),
        ] {
            assert_eq!(attributes(event, body), expected, "{body}");
        }
    }

    #[test]
    fn option_values_can_contain_commas() {
        for (text, expected) in [
            (",a.b,on", json!({"a.b": "on"})),
            (",user.a,1,user.b,2", json!({"user.a": "1", "user.b": "2"})),
            (
                ",auth.allow,10.0.0.*,192.0.2.*",
                json!({"auth.allow": "10.0.0.*,192.0.2.*"}),
            ),
            (
                ",auth.allow,a,b,user.x,",
                json!({"auth.allow": "a,b", "user.x": ""}),
            ),
            ("a", json!({"a": ""})),
            ("", json!({})),
        ] {
            assert_eq!(Value::Object(options(text)), expected, "{text}");
        }
    }

    #[test]
    fn payload_describes_what_has_happened() {
        let means = |number| {
            let event = GlusterEvent::new(number, 1, "volume=gv1").unwrap();
            let payload: Value = serde_json::from_str(event.payload("n").get()).unwrap();
            payload["Means"].as_str().map(str::to_owned)
        };
        assert!(means(80).unwrap().starts_with("Too few servers"));
        assert_eq!(means(200), None, "newer than the catalogue");
    }

    #[test]
    fn invalid_payloads_are_rejected() {
        for (json, reason) in [
            ("{}", "not that of an event"),
            (
                r#"{"Number":2,"SentAt":1,"NodeId":"n","Body":"x"}"#,
                "no attributes",
            ),
        ] {
            let payload = RawValue::from_string(json.to_owned()).unwrap();
            let error = GlusterEvent::from_payload(&payload).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
