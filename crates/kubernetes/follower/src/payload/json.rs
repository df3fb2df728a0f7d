use std::borrow::Cow;

use tidings_encoding::{Timestamp, fields_of, items_of, string_of, text_from_field};

/// The text of a valid JSON value, or an empty text for a missing one.
///
/// A value of another type than expected counts as missing, because a custom resource can have any content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Json<'a>(pub(crate) &'a str);

/// An object whose end was not searched. Reading one of its first fields does not scan the others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenObject<'a>(&'a str);

/// The text of bytes that are almost always UTF-8. The lossy conversion is several times slower than the check.
pub(crate) fn lossy_text(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

pub(crate) fn first_bytes_on_one_line(text: &str, bytes_max: usize) -> String {
    let text = text.trim();
    text[..text.floor_char_boundary(bytes_max)].replace(char::is_control, " ")
}

impl<'a> OpenObject<'a> {
    /// See [`Json::get`].
    pub(crate) fn get(self, name: &str) -> Json<'a> {
        Json(self.0).get(name)
    }

    /// See [`Json::pick`].
    pub(crate) fn pick<const N: usize>(self, names: [&str; N]) -> [Json<'a>; N] {
        Json(self.0).pick(names)
    }

    /// See [`Json::open`].
    pub(crate) fn open(self, name: &str) -> OpenObject<'a> {
        Json(self.0).open(name)
    }
}

impl<'a> Json<'a> {
    /// A field of an object, to read only some of its own fields.
    pub(crate) fn open(self, name: &str) -> OpenObject<'a> {
        OpenObject(text_from_field(self.0, name).unwrap_or_default())
    }

    /// Splits a payload at its last field, `Object`, without scanning that. Returns the start of the payload, in which
    /// `Object` has no value, and the object.
    pub(crate) fn split_at_object(self) -> (Json<'a>, Json<'a>) {
        let rest = text_from_field(self.0, "Object").unwrap_or_default();
        let start = &self.0[..self.0.len() - rest.len()];
        (
            Json(start),
            Json(rest.strip_suffix('}').unwrap_or_default()),
        )
    }

    /// A field of an object.
    pub(crate) fn get(self, name: &str) -> Json<'a> {
        let field = fields_of(self.0).find(|(other, _)| other == name);
        Json(field.map_or("", |(_, value)| value))
    }

    /// Several fields of an object, in one pass.
    pub(crate) fn pick<const N: usize>(self, names: [&str; N]) -> [Json<'a>; N] {
        let mut values = [Json::default(); N];
        for (name, value) in fields_of(self.0) {
            if let Some(at) = names.iter().position(|wanted| *wanted == name) {
                values[at] = Json(value);
            }
        }
        values
    }

    pub(crate) fn items(self) -> impl Iterator<Item = Json<'a>> {
        items_of(self.0).map(Json)
    }

    /// The item of a list of conditions that has this `type`.
    pub(crate) fn condition(self, name: &str) -> Json<'a> {
        let condition = self.items().find(|it| it.get("type").is(name));
        condition.unwrap_or_default()
    }

    /// The decoded string. Empty for other values.
    pub(crate) fn text(self) -> Cow<'a, str> {
        string_of(self.0).unwrap_or_default()
    }

    /// The beginning of the string on one line, with at most `bytes_max` bytes.
    pub(crate) fn line(self, bytes_max: usize) -> String {
        first_bytes_on_one_line(&self.text(), bytes_max)
    }

    /// Whether it is this string.
    pub(crate) fn is(self, text: &str) -> bool {
        self.text() == text
    }

    pub(crate) fn is_true(self) -> bool {
        self.0 == "true" || self.is("True")
    }

    /// Whether it is neither missing nor `null`.
    pub(crate) fn is_set(self) -> bool {
        !matches!(self.0, "" | "null")
    }

    pub(crate) fn number(self) -> Option<i64> {
        self.0.parse().ok()
    }

    /// A number that Kubernetes omits if it is 0.
    pub(crate) fn count(self) -> i64 {
        self.number().unwrap_or(0)
    }

    pub(crate) fn time(self) -> Option<Timestamp> {
        string_of(self.0)?.parse().ok()
    }
}
