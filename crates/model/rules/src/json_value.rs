//! Reads values in JSON text without decoding the rest.

use std::borrow::Cow;
use std::cell::RefCell;

use tidings_encoding::JsonCursor;

/// Fields for which a [`FieldCache`] reserves memory: enough for most objects of a scheduler.
const USUAL_FIELDS: usize = 24;

/// A JSON value: the text from its first byte on. Its end is searched only when it is needed, so reading an early field
/// of a large object is cheap. Invalid JSON gives arbitrary results, but no panic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JsonValue<'a>(&'a str);

/// The fields of an object with their names, or the items of a list with empty names.
pub(crate) struct Members<'a> {
    /// Before the first member, or at the value of the previous one. `None` after the last one.
    cursor: Option<JsonCursor<'a>>,
    is_object: bool,
    is_first: bool,
}

/// Finds several fields of one object, and reads each part of it at most once. Another object replaces it.
#[derive(Default)]
pub(crate) struct FieldCache<'a>(RefCell<KnownFields<'a>>);

#[derive(Default)]
struct KnownFields<'a> {
    read: Vec<(Cow<'a, str>, JsonValue<'a>)>,
    /// The object, and its other fields.
    unread: Option<(JsonValue<'a>, Members<'a>)>,
}

impl<'a> JsonValue<'a> {
    pub(crate) fn new(text: &'a str) -> JsonValue<'a> {
        JsonValue(text.trim_ascii_start())
    }

    fn first_byte(self) -> u8 {
        self.0.as_bytes().first().copied().unwrap_or(b'n')
    }

    pub(crate) fn is_list(self) -> bool {
        self.first_byte() == b'['
    }

    pub(crate) fn is_object(self) -> bool {
        self.first_byte() == b'{'
    }

    pub(crate) fn is_null(self) -> bool {
        self.first_byte() == b'n'
    }

    /// The JSON text of the value.
    pub(crate) fn json(self) -> &'a str {
        JsonCursor::new(self.0).value()
    }

    /// The text of a string. `None` for other values.
    pub(crate) fn as_str(self) -> Option<Cow<'a, str>> {
        JsonCursor::new(self.0).string()
    }

    /// Whether it is neither `null`, `false`, 0 nor empty.
    pub(crate) fn is_set(self) -> bool {
        match self.first_byte() {
            b'n' | b'f' => false,
            b't' => true,
            b'"' => !self.0.starts_with("\"\""),
            b'{' | b'[' => self.members().next().is_some(),
            _ => self.json().parse::<f64>().is_ok_and(|number| number != 0.0),
        }
    }

    /// The first field of an object with this name.
    pub(crate) fn field(self, name: &str) -> Option<JsonValue<'a>> {
        if !self.is_object() {
            return None;
        }
        let found = self.members().find(|(given, _)| is_same(given, name));
        found.map(|(_, value)| value)
    }

    /// Its fields or items; none for other values.
    pub(crate) fn members(self) -> Members<'a> {
        let mut cursor = JsonCursor::new(self.0);
        let is_object = cursor.enter(b'{');
        Members {
            cursor: (is_object || cursor.enter(b'[')).then_some(cursor),
            is_object,
            is_first: true,
        }
    }
}

impl<'a> Iterator for Members<'a> {
    type Item = (Cow<'a, str>, JsonValue<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let mut cursor = self.cursor.take()?;
        if !std::mem::take(&mut self.is_first) {
            cursor.value();
        }
        let name = match self.is_object {
            true => cursor.next_name()?,
            false => cursor.next_item().then_some(Cow::Borrowed(""))?,
        };
        let value = JsonValue::new(cursor.rest());
        self.cursor = Some(cursor);
        Some((name, value))
    }
}

/// Most names of the same length differ in their first or last letter, which saves a call of `memcmp`.
#[inline]
fn is_same(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    one.len() == other.len()
        && one.first() == other.first()
        && one.last() == other.last()
        && one == other
}

impl<'a> FieldCache<'a> {
    /// Like [`JsonValue::field`], for a value that is an object.
    pub(crate) fn field(&self, object: JsonValue<'a>, name: &str) -> Option<JsonValue<'a>> {
        let KnownFields { read, unread } = &mut *self.0.borrow_mut();
        unread.take_if(|(known, _)| !std::ptr::eq(known.0, object.0));
        let (_, unread) = unread.get_or_insert_with(|| {
            *read = Vec::with_capacity(USUAL_FIELDS);
            (object, object.members())
        });
        if let Some((_, value)) = read.iter().find(|(given, _)| is_same(given, name)) {
            return Some(*value);
        }
        unread.find_map(|(given, value)| {
            let is_wanted = is_same(&given, name);
            read.push((given, value));
            is_wanted.then_some(value)
        })
    }
}
