//! Reads single fields of an object. Decoding all of an allocation would take ten times as long.

use std::borrow::Cow;

use serde_json::Value;
use tidings_encoding::{Timestamp, fields_of, string_of};

/// Enough for an allocation.
const USUAL_FIELDS: usize = 40;

/// The names and the JSON texts of an object's fields. Other values have none.
pub(crate) struct Fields<'a>(Vec<(Cow<'a, str>, &'a str)>);

impl<'a> Fields<'a> {
    pub(crate) fn of(json: &'a str) -> Fields<'a> {
        let mut fields = Vec::with_capacity(USUAL_FIELDS);
        fields.extend(fields_of(json));
        Fields(fields)
    }

    /// The JSON text of a field. Of several with this name, decoders use the last.
    pub(crate) fn json(&self, name: &str) -> Option<&'a str> {
        let field = self.0.iter().rfind(|(it, _)| it == name);
        field.map(|(_, json)| *json)
    }

    pub(crate) fn object(&self, name: &str) -> Option<Fields<'a>> {
        self.json(name).map(Fields::of)
    }

    pub(crate) fn string(&self, name: &str) -> Option<Cow<'a, str>> {
        string_of(self.json(name)?)
    }

    /// The string, or an empty one.
    pub(crate) fn text(&self, name: &str) -> Cow<'a, str> {
        self.string(name).unwrap_or_default()
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.json(name) == Some("true")
    }

    /// A time in nanoseconds since the epoch.
    pub(crate) fn time(&self, name: &str) -> Option<Timestamp> {
        let nanos: i64 = self.json(name)?.parse().ok()?;
        Some(Timestamp::from_unix_micros(nanos / 1_000))
    }

    /// Whether the field is an object with at least one field.
    pub(crate) fn has_members(&self, name: &str) -> bool {
        (self.json(name)).is_some_and(|it| fields_of(it).next().is_some())
    }

    /// The whole value; null if it is missing.
    pub(crate) fn decode(&self, name: &str) -> Value {
        let decoded = self.json(name).and_then(|it| serde_json::from_str(it).ok());
        decoded.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use tidings_cause_rules::Json;

    use super::*;

    #[test]
    fn fields_agree_with_the_decoded_object() {
        let json = r#"{"a":"old","a":"\u00fc\n","b":true,"c":1796083202164941886,"d":{"e":{}},"f":{},"g":null,"h":[1],"i":1.5}"#;
        let (fields, decoded) = (Fields::of(json), json.parse::<Value>().unwrap());
        for name in ["a", "b", "c", "d", "e", "f", "g", "h", "i"] {
            let value = &decoded[name];
            assert_eq!(fields.decode(name), *value);
            assert_eq!(fields.text(name), value.text());
            assert_eq!(fields.is_true(name), *value == true);
            assert_eq!(fields.has_members(name), value.members().count() > 0);
            let micros = fields.time(name).map(Timestamp::as_unix_micros);
            assert_eq!(micros, value.as_i64().map(|it| it / 1_000));
        }
    }
}
