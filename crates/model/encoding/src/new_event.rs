use std::borrow::Cow;
use std::fmt;

use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize};

use crate::error::beginning;
use crate::json::text::push_json_string;
use crate::timestamp::TimeText;
use crate::{DEFAULT_NAMESPACE, EventError, Limits, Payload, Timestamp};

/// An event from a publisher, borrowed from the request where possible.
///
/// `Topic` and `Type` are required; the other fields have defaults. An `Index` and a `Publisher` are
/// accepted and ignored, so that events read from a stream can be published again.
#[derive(Clone, Debug)]
pub struct NewEvent<'a> {
    /// Kind of object that the event is about: `Job`, `Volume`, `UserEvent` … Contains no `:` and is
    /// not `*`, because subscriptions use both as separator and wildcard.
    pub topic: Cow<'a, str>,
    /// What happened: `JobRegistered` …
    pub r#type: Cow<'a, str>,
    /// Name of the object; may be empty.
    pub key: Cow<'a, str>,
    /// Namespace of the object; empty if it has none.
    pub namespace: Cow<'a, str>,
    /// Further keys by which subscribers can filter. `None` is written as `null`.
    pub filter_keys: Option<Vec<Cow<'a, str>>>,
    /// ID chosen by the publisher, by which a repeated event is recognised.
    pub id: Option<Cow<'a, str>>,
    /// When it happened, by the publisher's clock.
    pub time: Option<Timestamp>,
    /// The node where it happened.
    pub node: Option<Cow<'a, str>>,
    /// The program that published the event.
    pub source: Option<Cow<'a, str>>,
    /// Identifies what happened, for things that several nodes observe. Reports with equal keys from
    /// different nodes within some seconds become one event. Not part of the frame.
    pub report_key: Option<Cow<'a, str>>,
    /// An object or null, written unchanged except for white space.
    pub payload: Payload<'a>,
}

/// An event with the default of each field, which a parser then fills in.
pub(crate) fn empty_event<'a>() -> NewEvent<'a> {
    NewEvent {
        topic: Cow::Borrowed(""),
        r#type: Cow::Borrowed(""),
        key: Cow::Borrowed(""),
        namespace: Cow::Borrowed(DEFAULT_NAMESPACE),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: Payload::NULL,
    }
}

/// Values for the fields that the publisher left out.
#[derive(Clone, Copy, Debug)]
pub struct Stamp<'a> {
    /// For `Time`.
    pub time: &'a TimeText,
    /// For `Id`.
    pub id: &'a str,
    /// For `Node`.
    pub node: &'a str,
    /// For `Source`.
    pub source: &'a str,
    /// For `Publisher`; the field is left out if this is empty.
    pub publisher: &'a str,
}

impl NewEvent<'_> {
    /// Checks the event against the rules and limits, except for its total size and the content of its
    /// payload, which [`NewEvent::push_body`] checks.
    ///
    /// # Errors
    /// The first rule that the event breaks.
    pub fn check(&self, limits: &Limits) -> Result<(), EventError> {
        for (field, text, allowed) in [
            (
                "Topic",
                &self.topic,
                "use letters, digits and punctuation other than ':'",
            ),
            ("Type", &self.r#type, "use printable text"),
        ] {
            if text.is_empty() {
                return Err(EventError::MissingField { field });
            }
            check_text(field, text, limits.name_bytes, allowed)?;
        }
        if self.topic.contains(':') || self.topic == "*" {
            return Err(EventError::InvalidFieldText {
                field: "Topic",
                value: beginning(&self.topic),
                found: if self.topic == "*" {
                    "the wildcard"
                } else {
                    "a colon"
                },
                allowed: "subscriptions use ':' to separate topic and key, and '*' for all topics; choose another name",
            });
        }
        check_text(
            "Namespace",
            &self.namespace,
            limits.name_bytes,
            "use printable text",
        )?;
        if self.namespace == "*" {
            return Err(EventError::InvalidFieldText {
                field: "Namespace",
                value: beginning(&self.namespace),
                found: "the wildcard",
                allowed: "give one namespace, or an empty string for none",
            });
        }
        check_text("Key", &self.key, limits.key_bytes, "use printable text")?;
        if let Some(keys) = &self.filter_keys {
            if keys.len() > limits.filter_keys {
                return Err(EventError::TooManyFilterKeys {
                    limit: limits.filter_keys,
                });
            }
            for key in keys {
                check_text("FilterKeys", key, limits.key_bytes, "use printable text")?;
            }
        }
        for (field, text) in [
            ("Id", &self.id),
            ("Node", &self.node),
            ("Source", &self.source),
        ] {
            if let Some(text) = text {
                check_text(field, text, limits.id_bytes, "use printable text")?;
            }
        }
        if self.id.as_deref() == Some("") {
            return Err(EventError::MissingField {
                field: "Id text (leave Id out to have one generated)",
            });
        }
        if let Some(key) = &self.report_key {
            if key.is_empty() {
                return Err(EventError::MissingField {
                    field: "ReportKey text (leave ReportKey out if no other node reports the same event)",
                });
            }
            check_text("ReportKey", key, limits.key_bytes, "use printable text")?;
        }
        match self.payload.get().trim_start().as_bytes().first() {
            Some(b'{' | b'n') => Ok(()),
            Some(b'[') => Err(EventError::PayloadNotObject { found: "an array" }),
            Some(b'"') => Err(EventError::PayloadNotObject { found: "a string" }),
            Some(b't' | b'f') => Err(EventError::PayloadNotObject { found: "a boolean" }),
            _ => Err(EventError::PayloadNotObject { found: "a number" }),
        }
    }

    /// Appends the event body: the whole JSON object except the index, including the closing brace.
    ///
    /// # Errors
    /// [`EventError::EventTooLarge`], and if the payload is nested too deeply or contains values that common
    /// JSON parsers reject; `out` is then unchanged.
    pub fn push_body(
        &self,
        stamp: &Stamp<'_>,
        limits: &Limits,
        out: &mut Vec<u8>,
    ) -> Result<(), EventError> {
        let start = out.len();
        let pushed = self.push_body_unchecked(stamp, limits, out).and_then(|()| {
            let bytes = out.len() - start;
            if bytes > limits.event_bytes {
                return Err(EventError::EventTooLarge {
                    bytes,
                    limit: limits.event_bytes,
                });
            }
            Ok(())
        });
        if pushed.is_err() {
            out.truncate(start);
        }
        pushed
    }

    fn push_body_unchecked(
        &self,
        stamp: &Stamp<'_>,
        limits: &Limits,
        out: &mut Vec<u8>,
    ) -> Result<(), EventError> {
        out.reserve(self.payload.get().len() + 256);
        for (name, text) in [
            (&b"\"Topic\":"[..], &*self.topic),
            (b",\"Type\":", &self.r#type),
            (b",\"Key\":", &self.key),
            (b",\"Namespace\":", &self.namespace),
        ] {
            out.extend_from_slice(name);
            push_json_string(text, out);
        }
        out.extend_from_slice(b",\"FilterKeys\":");
        match &self.filter_keys {
            None => out.extend_from_slice(b"null"),
            Some(keys) => {
                out.push(b'[');
                for (at, key) in keys.iter().enumerate() {
                    if at > 0 {
                        out.push(b',');
                    }
                    push_json_string(key, out);
                }
                out.push(b']');
            }
        }
        out.extend_from_slice(b",\"Id\":");
        push_json_string(self.id.as_deref().unwrap_or(stamp.id), out);
        out.extend_from_slice(b",\"Time\":\"");
        match self.time {
            None => out.extend_from_slice(stamp.time),
            Some(time) => out.extend_from_slice(&time.text()),
        }
        out.extend_from_slice(b"\",\"Node\":");
        push_json_string(self.node.as_deref().unwrap_or(stamp.node), out);
        out.extend_from_slice(b",\"Source\":");
        push_json_string(self.source.as_deref().unwrap_or(stamp.source), out);
        if !stamp.publisher.is_empty() {
            out.extend_from_slice(b",\"Publisher\":");
            push_json_string(stamp.publisher, out);
        }
        out.extend_from_slice(b",\"Payload\":");
        self.payload.push(limits.payload_depth, out)?;
        out.push(b'}');
        Ok(())
    }
}

fn check_text(
    field: &'static str,
    text: &str,
    limit: usize,
    allowed: &'static str,
) -> Result<(), EventError> {
    if text.len() > limit {
        return Err(EventError::FieldTooLong {
            field,
            bytes: text.len(),
            limit,
        });
    }
    let control = text.bytes().fold(false, |control, byte| {
        control | (byte < 0x20) | (byte == 0x7f)
    });
    if control {
        return Err(EventError::InvalidFieldText {
            field,
            value: beginning(text),
            found: "a control character",
            allowed,
        });
    }
    Ok(())
}

/// A string that is borrowed from the request unless it has escapes. serde borrows a `Cow` only if it
/// is itself a field, not inside `Option` and `Vec`.
#[derive(Clone, Debug)]
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text<'a>, D::Error> {
        struct TextVisitor;
        impl<'de> Visitor<'de> for TextVisitor {
            type Value = Text<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }
            fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<Text<'de>, E> {
                Ok(Text(Cow::Borrowed(text)))
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Text<'de>, E> {
                Ok(Text(Cow::Owned(text.to_owned())))
            }
            fn visit_string<E: de::Error>(self, text: String) -> Result<Text<'de>, E> {
                Ok(Text(Cow::Owned(text)))
            }
        }
        deserializer.deserialize_str(TextVisitor)
    }
}

impl Serialize for NewEvent<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("Topic", &self.topic)?;
        map.serialize_entry("Type", &self.r#type)?;
        map.serialize_entry("Key", &self.key)?;
        map.serialize_entry("Namespace", &self.namespace)?;
        if let Some(keys) = &self.filter_keys {
            map.serialize_entry("FilterKeys", keys)?;
        }
        if let Some(id) = &self.id {
            map.serialize_entry("Id", id)?;
        }
        if let Some(time) = &self.time {
            map.serialize_entry("Time", time)?;
        }
        if let Some(node) = &self.node {
            map.serialize_entry("Node", node)?;
        }
        if let Some(source) = &self.source {
            map.serialize_entry("Source", source)?;
        }
        if let Some(key) = &self.report_key {
            map.serialize_entry("ReportKey", key)?;
        }
        map.serialize_entry("Payload", &self.payload)?;
        map.end()
    }
}
