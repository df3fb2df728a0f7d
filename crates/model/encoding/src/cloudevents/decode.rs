use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::{RawValue, to_raw_value};
use xxhash_rust::xxh3::xxh3_128;

use super::{Attributes, DEFAULT_TOPIC, Envelope, IDENTITY, OWN_SOURCE, check_attribute};
use crate::new_event::Text;
use crate::request_parser::{CountedSeed, LimitedParser};
use crate::{DEFAULT_NAMESPACE, EventError, Limits, NewEvent, Payload};

/// The default limit of `Id` and `Source`. Longer IDs are hashed, longer sources are cut; the envelope has the whole text.
const ID_BYTES_MAX: usize = 128;
/// Maximum number of attributes of one CloudEvent, extensions included. The specification asks for few.
const ATTRIBUTES_MAX: usize = 256;

/// Reads one CloudEvent.
///
/// # Errors
/// When it is not a JSON object with the required attributes of version 1.0, or an attribute is invalid.
pub fn from_cloudevent(json: &[u8]) -> Result<NewEvent<'_>, EventError> {
    let limits = Limits::default();
    let parser = LimitedParser::new(&limits);
    event_from_attributes(parser.read("CloudEvent", json, AttributesSeed)?)
}

/// Reads a batch: a JSON list of CloudEvents, which becomes one transaction.
///
/// # Errors
/// As [`from_cloudevent`], and when there are none or more than the limits allow.
pub fn from_cloudevent_batch<'a>(
    json: &'a [u8],
    limits: &Limits,
) -> Result<Vec<NewEvent<'a>>, EventError> {
    let parser = LimitedParser::new(limits);
    let batch = parser.read("batch of CloudEvents", json, BatchSeed(&parser))?;
    if batch.is_empty() {
        return Err(EventError::NoEvents);
    }
    batch.into_iter().map(event_from_attributes).collect()
}

struct BatchSeed<'l>(&'l LimitedParser<'l>);

impl<'de> DeserializeSeed<'de> for BatchSeed<'_> {
    type Value = Vec<Attributes<'de>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for BatchSeed<'_> {
    type Value = Vec<Attributes<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of CloudEvents")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut batch = Vec::new();
        while let Some(attributes) = list.next_element_seed(CountedSeed {
            seed: AttributesSeed,
            read: batch.len(),
            parser: self.0,
        })? {
            batch.push(attributes);
        }
        Ok(batch)
    }
}

struct AttributesSeed;

impl<'de> DeserializeSeed<'de> for AttributesSeed {
    type Value = Attributes<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for AttributesSeed {
    type Value = Attributes<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a CloudEvent: an object with its attributes")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut attributes = Attributes::new();
        while let Some((name, value)) = map.next_entry::<Text<'de>, &'de RawValue>()? {
            if attributes.contains_key(&name.0) {
                let name: String = name.0.chars().take(64).collect();
                return Err(de::Error::custom(format_args!("it has {name:?} twice")));
            }
            attributes.insert(name.0, value);
            if attributes.len() > ATTRIBUTES_MAX {
                return Err(de::Error::custom(format_args!(
                    "it has more than {ATTRIBUTES_MAX} attributes"
                )));
            }
        }
        Ok(attributes)
    }
}

fn malformed(detail: impl Into<String>) -> EventError {
    EventError::Malformed {
        what: "CloudEvent",
        detail: detail.into(),
    }
}

fn event_from_attributes(mut attributes: Attributes<'_>) -> Result<NewEvent<'_>, EventError> {
    let data = take_data(&mut attributes)?;
    // `null` means that an attribute is unset.
    attributes.retain(|_, value| value.get() != "null");
    let identity = IDENTITY.map(|name| Some((name, *attributes.get(name)?)));
    let mut required = |field: &'static str| {
        let text = take_text(&mut attributes, field)?.filter(|text| !text.is_empty());
        text.ok_or(EventError::MissingField { field })
    };
    let version = required("specversion")?;
    if version != "1.0" {
        return Err(EventError::CloudEventVersion { found: version });
    }
    let (id, source, r#type) = (required("id")?, required("source")?, required("type")?);
    for (name, value) in &attributes {
        check_attribute(name, value).map_err(malformed)?;
    }
    let key = take_text(&mut attributes, "subject")?.unwrap_or_default();
    let time = take_text(&mut attributes, "time")?.map(|time| time.parse());
    let time = time.transpose();
    let time = time.map_err(|error: crate::TimestampError| malformed(format!("time: {error}")))?;
    // An attribute with one of our names but another type is a foreign extension: keep it as one.
    let mut ours = |name| take_text(&mut attributes, name).ok().flatten();
    let (topic, event_type) = (ours("topic"), ours("eventtype"));
    // Another timeline has sent the event. It leaves out empty fields, and its index means nothing here.
    let is_forwarded = event_type.is_some() && ours("index").is_some();
    let is_own = is_forwarded && source.starts_with(OWN_SOURCE);
    let namespace = ours("namespace").unwrap_or_else(|| match is_forwarded {
        true => String::new(),
        false => DEFAULT_NAMESPACE.to_owned(),
    });
    let node = ours("node").or_else(|| is_forwarded.then(String::new));
    let origin = ours("origin").unwrap_or_else(|| match is_own {
        true => String::new(),
        false => source[..source.floor_char_boundary(ID_BYTES_MAX)].to_owned(),
    });
    let filter_keys = ours("filterkeys").map(|keys| serde_json::from_str::<Vec<String>>(&keys));
    let filter_keys = filter_keys
        .transpose()
        .map_err(|_| malformed("filterkeys is not a JSON list of strings, written as text"))?;
    let event_type = event_type.unwrap_or_else(|| r#type.clone());
    // The default content type is not worth an envelope.
    if data.is_some_and(|(name, _)| name == "data")
        && attributes
            .get("datacontenttype")
            .is_some_and(|it| is_plain_json(it))
    {
        attributes.remove("datacontenttype");
    }
    let is_payload = data.is_none_or(|(name, json)| {
        let json = json.get();
        match is_own {
            true => name == "data" && (json.starts_with('{') || json == "null"),
            // Data that looks like an envelope needs one, so that it is not taken for it.
            false => name == "data" && json.starts_with('{') && Envelope::parse(json).is_none(),
        }
    });
    // Whether the CloudEvent's identity follows from the fields of the event.
    let (event_id, has_identity) = if is_own {
        (id, is_payload && attributes.is_empty())
    } else {
        let event_id = foreign_event_id(&source, &id);
        let has_identity = event_id == format!("{origin}#{id}") && event_type == r#type;
        (event_id, has_identity)
    };
    if !has_identity {
        let identity = identity.into_iter().flatten();
        attributes.extend(identity.map(|(name, value)| (name.into(), value)));
    }
    let payload = match data {
        None if attributes.is_empty() => Payload::NULL,
        Some((_, json)) if is_payload && attributes.is_empty() => json.into(),
        data => envelope(&attributes, data)?.into(),
    };
    Ok(NewEvent {
        topic: topic.map_or(DEFAULT_TOPIC.into(), Cow::Owned),
        r#type: event_type.into(),
        key: key.into(),
        namespace: namespace.into(),
        filter_keys: filter_keys.map(|keys| keys.into_iter().map(Cow::Owned).collect()),
        id: Some(event_id.into()),
        time,
        node: node.map(Cow::Owned),
        source: Some(origin.into()),
        report_key: None,
        payload,
    })
}

/// Removes the data from the attributes. Returns the name of its member, and its value.
fn take_data<'a>(
    attributes: &mut Attributes<'a>,
) -> Result<Option<(&'static str, &'a RawValue)>, EventError> {
    let data = attributes.remove("data");
    let Some(binary) = attributes
        .remove("data_base64")
        .filter(|it| it.get() != "null")
    else {
        return Ok(data.map(|data| ("data", data)));
    };
    if data.is_some_and(|data| data.get() != "null") {
        return Err(malformed(
            "it has both data and data_base64: use one of them",
        ));
    }
    let text = serde_json::from_str::<String>(binary.get()).ok();
    match text.is_some_and(|text| STANDARD.decode(text).is_ok()) {
        true => Ok(Some(("data_base64", binary))),
        false => Err(malformed("data_base64 is not a string in base64")),
    }
}

/// Removes an attribute if it is a string.
fn take_text(attributes: &mut Attributes<'_>, name: &str) -> Result<Option<String>, EventError> {
    let Some(raw) = attributes.get(name) else {
        return Ok(None);
    };
    let text = serde_json::from_str(raw.get());
    let text = text.map_err(|_| malformed(format!("{name} is not a string")))?;
    attributes.remove(name);
    Ok(Some(text))
}

/// The Id of an event from another system: equal for equal `source` and `id`, and never longer than
/// the limit of Ids.
fn foreign_event_id(source: &str, id: &str) -> String {
    let plain = format!("{source}#{id}");
    if plain.len() <= ID_BYTES_MAX {
        return plain;
    }
    format!("cloudevent-{:032x}", xxh3_128(plain.as_bytes()))
}

fn is_plain_json(kind: &RawValue) -> bool {
    let kind = serde_json::from_str::<String>(kind.get()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    kind.eq_ignore_ascii_case("application/json")
}

/// Writes an [`Envelope`].
fn envelope(
    attributes: &Attributes<'_>,
    data: Option<(&str, &RawValue)>,
) -> Result<Box<RawValue>, EventError> {
    let write = || {
        let mut members: BTreeMap<&str, Box<RawValue>> = BTreeMap::new();
        members.extend(data.map(|(name, data)| (name, data.to_owned())));
        if !attributes.is_empty() {
            members.insert("attributes", to_raw_value(attributes)?);
        }
        to_raw_value(&members)
    };
    write().map_err(|error| malformed(error.to_string()))
}
