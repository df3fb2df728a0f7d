//! Reads values in JSON text without decoding the rest.

use std::borrow::Cow;

use crate::json_cursor::{JsonCursor, string_of};

/// A JSON value: the text from its first byte on. Its end is searched only when it is needed, so reading an early field
/// of a large object is cheap. Invalid JSON gives arbitrary results, but no panic.
#[derive(Clone, Copy, Debug)]
pub(super) struct JsonValue<'a>(&'a str);

impl<'a> JsonValue<'a> {
    pub(super) fn new(text: &'a str) -> JsonValue<'a> {
        JsonValue(text.trim_ascii_start())
    }

    fn first_byte(self) -> u8 {
        self.0.as_bytes().first().copied().unwrap_or(b'n')
    }

    pub(super) fn is_list(self) -> bool {
        self.first_byte() == b'['
    }

    pub(super) fn is_object(self) -> bool {
        self.first_byte() == b'{'
    }

    pub(super) fn is_null(self) -> bool {
        self.first_byte() == b'n'
    }

    /// The JSON text of the value.
    pub(super) fn json(self) -> &'a str {
        JsonCursor::new(self.0).value()
    }

    /// The text of a string. `None` for other values.
    pub(super) fn as_str(self) -> Option<Cow<'a, str>> {
        (self.first_byte() == b'"').then(|| string_of(self.json()))?
    }

    /// Whether it is neither `null`, `false`, 0 nor empty.
    pub(super) fn is_set(self) -> bool {
        match self.first_byte() {
            b'n' | b'f' => false,
            b't' => true,
            b'"' => !self.0.starts_with("\"\""),
            b'{' | b'[' => self.members().next().is_some(),
            _ => self.json().parse::<f64>().is_ok_and(|number| number != 0.0),
        }
    }

    /// The first field of an object with this name.
    pub(super) fn field(self, name: &str) -> Option<JsonValue<'a>> {
        if !self.is_object() {
            return None;
        }
        let found = self.members().find(|(given, _)| given == name);
        found.map(|(_, value)| value)
    }

    /// The fields of an object with their names, or the items of a list with empty names. None for other values.
    pub(super) fn members(self) -> impl Iterator<Item = (Cow<'a, str>, JsonValue<'a>)> {
        let mut cursor = JsonCursor::new(self.0);
        let is_object = cursor.enter(b'{');
        let has_members = is_object || cursor.enter(b'[');
        let mut is_first = true;
        let members = std::iter::from_fn(move || {
            if !std::mem::take(&mut is_first) {
                cursor.value();
            }
            let name = match is_object {
                true => cursor.next_name()?,
                false => (has_members && cursor.next_item()).then_some(Cow::Borrowed(""))?,
            };
            Some((name, JsonValue::new(cursor.rest())))
        });
        members.fuse()
    }
}
