//! Parses requests in one pass and checks limits while parsing: a list is rejected at the first entry
//! beyond its limit, before memory is allocated for the rest. Otherwise a small request could use much
//! memory: an entry `{},` takes three bytes, but the event parsed from it takes some hundred.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::new_event::{Text, empty_event};
use crate::{
    DEFAULT_NAMESPACE, EventError, Limits, NewEvent, Timestamp, beginning, minified_request,
};

impl<'a> NewEvent<'a> {
    /// Parses one event object.
    ///
    /// # Errors
    /// [`EventError::Malformed`] with the position and the reason; unknown fields are errors too.
    pub fn parse(json: &'a [u8]) -> Result<NewEvent<'a>, EventError> {
        let limits = Limits {
            filter_keys: usize::MAX,
            ..Limits::default()
        };
        let parser = LimitedParser::new(&limits);
        parser.read(RequestForm::Event.name(), json, EventSeed(&parser))
    }

    /// Parses `{"Events":[…]}`.
    ///
    /// # Errors
    /// As [`NewEvent::parse`], and when there are no events or more than the limits allow.
    pub fn parse_transaction(
        json: &'a [u8],
        limits: &Limits,
    ) -> Result<Vec<NewEvent<'a>>, EventError> {
        read_events(json, RequestForm::Transaction, limits)
    }

    /// Parses a line of a stream of transactions: `{"Events":[…]}`, or a single event.
    ///
    /// # Errors
    /// As [`NewEvent::parse_transaction`].
    pub fn parse_line(json: &'a [u8], limits: &Limits) -> Result<Vec<NewEvent<'a>>, EventError> {
        read_events(json, RequestForm::Line, limits)
    }
}

/// The expected form of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestForm {
    /// One event.
    Event,
    /// `{"Events":[…]}`.
    Transaction,
    /// Either of the two.
    Line,
}

impl RequestForm {
    fn name(self) -> &'static str {
        match self {
            RequestForm::Event => "event",
            RequestForm::Transaction => "transaction",
            RequestForm::Line => "line",
        }
    }
}

/// Parses JSON within limits, and remembers which limit was exceeded.
pub(crate) struct LimitedParser<'l> {
    limits: &'l Limits,
    exceeded: Cell<Option<EventError>>,
}

impl<'l> LimitedParser<'l> {
    pub(crate) fn new(limits: &'l Limits) -> LimitedParser<'l> {
        LimitedParser {
            limits,
            exceeded: Cell::new(None),
        }
    }

    /// Keeps `error`, which the parser cannot carry, and returns a parser error that ends parsing.
    pub(crate) fn limit_error<E: de::Error>(&self, error: EventError) -> E {
        let parser_error = E::custom(&error);
        self.exceeded.set(Some(error));
        parser_error
    }

    pub(crate) fn check_events<E: de::Error>(&self, read: usize) -> Result<(), E> {
        let limit = self.limits.transaction_events;
        if read < limit {
            return Ok(());
        }
        Err(self.limit_error(EventError::TooManyEvents { limit }))
    }

    /// Parses a whole text.
    pub(crate) fn read<'de, S: DeserializeSeed<'de>>(
        &self,
        what: &'static str,
        json: &'de [u8],
        seed: S,
    ) -> Result<S::Value, EventError> {
        // Validating UTF-8 once for the whole text is faster than once for each string.
        let text = std::str::from_utf8(json).map_err(|source| EventError::Malformed {
            what,
            detail: format!("it is not UTF-8 from byte {} on", source.valid_up_to()),
        })?;
        let mut parser = serde_json::Deserializer::from_str(text);
        let read = seed
            .deserialize(&mut parser)
            .and_then(|value| parser.end().map(|()| value));
        read.map_err(|source| {
            self.exceeded
                .take()
                .unwrap_or_else(|| EventError::Malformed {
                    what,
                    detail: detail_of(&source),
                })
        })
    }
}

/// The error for a string in place of an object or a list. The parser's own error would escape the whole string, which
/// takes a third of a second for the largest body. Visitors see such a string only through `deserialize_any`.
fn unexpected_string<E: de::Error>(text: &str, expected: &dyn de::Expected) -> E {
    E::invalid_type(de::Unexpected::Str(&beginning(text)), expected)
}

/// Describes why a request is malformed.
fn detail_of(error: &serde_json::Error) -> String {
    let detail = error.to_string();
    let is_unknown = |name| detail.starts_with(&format!("unknown field `{name}`"));
    match is_unknown("Severity") || is_unknown("severity") {
        true => r#"Severity is not a field of the event: put it in its payload, as in "Payload":{"Severity":"error"}"#.to_owned(),
        false => detail,
    }
}

/// Parses a request of this form into its events.
fn read_events<'a>(
    json: &'a [u8],
    form: RequestForm,
    limits: &Limits,
) -> Result<Vec<NewEvent<'a>>, EventError> {
    let events = minified_request::read_events(json, form == RequestForm::Line, limits);
    events.map_or_else(|| read_any_events(json, form, limits), Ok)
}

/// The same without the shortcut for minified requests.
pub(crate) fn read_any_events<'a>(
    json: &'a [u8],
    form: RequestForm,
    limits: &Limits,
) -> Result<Vec<NewEvent<'a>>, EventError> {
    let parser = LimitedParser::new(limits);
    let seed = RequestSeed {
        form,
        parser: &parser,
    };
    let events = parser.read(form.name(), json, seed)?;
    if events.is_empty() {
        return Err(EventError::NoEvents);
    }
    Ok(events)
}

/// The JSON field names.
#[derive(Deserialize)]
#[serde(field_identifier)]
enum Field {
    Topic,
    Type,
    Key,
    Namespace,
    FilterKeys,
    Id,
    Time,
    Node,
    Source,
    ReportKey,
    Payload,
    Index,
    Events,
    Publisher,
    Summary,
}

struct RequestSeed<'l> {
    form: RequestForm,
    parser: &'l LimitedParser<'l>,
}

impl<'de> DeserializeSeed<'de> for RequestSeed<'_> {
    type Value = Vec<NewEvent<'de>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RequestSeed<'_> {
    type Value = Vec<NewEvent<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.form {
            RequestForm::Event => "an event: an object with Topic and Type",
            RequestForm::Transaction => "an object with Events",
            RequestForm::Line => "an object with Events, or an event",
        })
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(unexpected_string(text, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut event = None::<NewEvent<'de>>;
        let mut events = None;
        let mut seen = 0;
        while let Some(field) = map.next_key::<Field>()? {
            seen = mark_seen(seen, &field)?;
            match field {
                Field::Events if self.form != RequestForm::Event => {
                    events = map.next_value_seed(Optional(EventsSeed(self.parser)))?;
                }
                Field::Index | Field::Publisher => {
                    map.next_value::<IgnoredAny>()?;
                }
                field if self.form != RequestForm::Transaction => {
                    let event = event.get_or_insert_with(empty_event);
                    read_field(event, field, &mut map, self.parser)?;
                }
                _ => return Err(de::Error::custom("it has fields besides Events")),
            }
        }
        match (event, events) {
            (None, Some(events)) => Ok(events),
            (Some(_), Some(_)) => Err(de::Error::custom(
                "it has both Events and the fields of an event: use one of them",
            )),
            (None, None) if self.form == RequestForm::Transaction => {
                Err(de::Error::missing_field("Events"))
            }
            (event, None) => Ok(vec![event.unwrap_or_else(empty_event)]),
        }
    }
}

struct EventSeed<'l>(&'l LimitedParser<'l>);

impl<'de> DeserializeSeed<'de> for EventSeed<'_> {
    type Value = NewEvent<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<NewEvent<'de>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for EventSeed<'_> {
    type Value = NewEvent<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event: an object with Topic and Type")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(unexpected_string(text, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<NewEvent<'de>, A::Error> {
        let mut event = empty_event();
        let mut seen = 0;
        while let Some(field) = map.next_key::<Field>()? {
            seen = mark_seen(seen, &field)?;
            read_field(&mut event, field, &mut map, self.0)?;
        }
        Ok(event)
    }
}

/// Adds a field to the set of fields seen; a repeated field is an error.
fn mark_seen<E: de::Error>(seen: u16, field: &Field) -> Result<u16, E> {
    let (bit, name) = match field {
        Field::Topic => (0, "Topic"),
        Field::Type => (1, "Type"),
        Field::Key => (2, "Key"),
        Field::Namespace => (3, "Namespace"),
        Field::FilterKeys => (4, "FilterKeys"),
        Field::Id => (5, "Id"),
        Field::Time => (6, "Time"),
        Field::Node => (7, "Node"),
        Field::Source => (8, "Source"),
        Field::Payload => (9, "Payload"),
        Field::Index => (10, "Index"),
        Field::Events => (11, "Events"),
        Field::ReportKey => (12, "ReportKey"),
        Field::Publisher => (13, "Publisher"),
        Field::Summary => (14, "Summary"),
    };
    if seen & (1 << bit) != 0 {
        return Err(E::duplicate_field(name));
    }
    Ok(seen | (1 << bit))
}

fn read_field<'de, A: MapAccess<'de>>(
    event: &mut NewEvent<'de>,
    field: Field,
    map: &mut A,
    parser: &LimitedParser<'_>,
) -> Result<(), A::Error> {
    // `null` means the same as a missing field.
    let mut text = || {
        map.next_value::<Option<Text<'de>>>()
            .map(|text| text.map(|text| text.0))
    };
    match field {
        Field::Topic => event.topic = text()?.unwrap_or_default(),
        Field::Type => event.r#type = text()?.unwrap_or_default(),
        Field::Key => event.key = text()?.unwrap_or_default(),
        Field::Namespace => {
            event.namespace = text()?.unwrap_or(Cow::Borrowed(DEFAULT_NAMESPACE));
        }
        Field::Id => event.id = text()?,
        Field::Node => event.node = text()?,
        Field::Source => event.source = text()?,
        Field::ReportKey => event.report_key = text()?,
        Field::FilterKeys => {
            event.filter_keys = map.next_value_seed(Optional(KeysSeed(parser)))?;
        }
        Field::Time => event.time = map.next_value::<Option<Timestamp>>()?,
        Field::Payload => {
            let payload: &'de RawValue = map.next_value()?;
            event.payload = payload.into();
        }
        Field::Index | Field::Publisher => {
            map.next_value::<IgnoredAny>()?;
        }
        // Events that were read with `summary=true` can be published again.
        Field::Summary => {
            let summary = map.next_value::<&RawValue>()?.get();
            if !(summary.starts_with('{') && summary.contains("\"Sentence\"")) {
                let problem = "the server derives the Summary of an event: put yours in Payload";
                return Err(de::Error::custom(problem));
            }
        }
        Field::Events => return Err(de::Error::custom("an event cannot contain Events")),
    }
    Ok(())
}

struct EventsSeed<'l>(&'l LimitedParser<'l>);

impl<'de> DeserializeSeed<'de> for EventsSeed<'_> {
    type Value = Vec<NewEvent<'de>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for EventsSeed<'_> {
    type Value = Vec<NewEvent<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of events")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(unexpected_string(text, &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut events = Vec::new();
        while let Some(event) = list.next_element_seed(CountedSeed {
            seed: EventSeed(self.0),
            read: events.len(),
            parser: self.0,
        })? {
            events.push(event);
        }
        Ok(events)
    }
}

/// An entry of a list of events, parsed only if the limit allows another one.
pub(crate) struct CountedSeed<'l, S> {
    pub(crate) seed: S,
    pub(crate) read: usize,
    pub(crate) parser: &'l LimitedParser<'l>,
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for CountedSeed<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.parser.check_events(self.read)?;
        self.seed.deserialize(deserializer)
    }
}

struct KeysSeed<'l>(&'l LimitedParser<'l>);

impl<'de> DeserializeSeed<'de> for KeysSeed<'_> {
    type Value = Vec<Cow<'de, str>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for KeysSeed<'_> {
    type Value = Vec<Cow<'de, str>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of strings")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(unexpected_string(text, &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let limit = self.0.limits.filter_keys;
        let mut keys = Vec::new();
        while let Some(key) = list.next_element::<Text<'de>>()? {
            if keys.len() >= limit {
                return Err(self.0.limit_error(EventError::TooManyFilterKeys { limit }));
            }
            keys.push(key.0);
        }
        Ok(keys)
    }
}

/// Accepts `null` as `None`.
struct Optional<S>(S);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Optional<S> {
    type Value = Option<S::Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for Optional<S> {
    type Value = Option<S::Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or null")
    }

    fn visit_none<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        self.0.deserialize(deserializer).map(Some)
    }
}
