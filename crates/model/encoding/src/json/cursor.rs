//! Reads parts of JSON text without decoding the rest.
//!
//! The text must be valid JSON, as every payload is. For other text the results are meaningless, but nothing panics and
//! every loop ends.

use std::borrow::Cow;

use crate::json::skip::{end_of_container, end_of_string, scan_string};

/// A position in JSON text.
///
/// After [`enter`](JsonCursor::enter), [`next_name`](JsonCursor::next_name) and [`next_item`](JsonCursor::next_item)
/// move to a value. The caller must then skip it with [`value`](JsonCursor::value), or enter it and read it to its end.
#[derive(Clone, Debug)]
pub struct JsonCursor<'a> {
    json: &'a str,
    at: usize,
}

impl<'a> JsonCursor<'a> {
    /// Begins before the first value of the text.
    #[inline]
    pub fn new(json: &'a str) -> JsonCursor<'a> {
        JsonCursor { json, at: 0 }
    }

    /// Moves into the next value if it begins with `bracket`, which is `{` or `[`.
    #[inline]
    pub fn enter(&mut self, bracket: u8) -> bool {
        self.skip_byte(bracket)
    }

    /// Moves to the value of an object's next field, and returns its name. At the end, leaves the object.
    #[inline]
    pub fn next_name(&mut self) -> Option<Cow<'a, str>> {
        self.skip_byte(b',');
        if self.peek() != Some(b'"') {
            self.skip_byte(b'}');
            return None;
        }
        let name = self.string();
        self.skip_byte(b':');
        name
    }

    /// Moves to a list's next item. At the end, leaves the list and returns false.
    #[inline]
    pub fn next_item(&mut self) -> bool {
        self.skip_byte(b',');
        !self.skip_byte(b']') && self.at < self.json.len()
    }

    /// Skips the next value, and returns its text.
    #[inline]
    pub fn value(&mut self) -> &'a str {
        let bytes = self.json.as_bytes();
        let first = self.peek();
        let start = self.at;
        self.at = match first {
            None => start,
            Some(b'"') => end_of_string(bytes, start),
            Some(b'{' | b'[') => end_of_container(bytes, start).unwrap_or(bytes.len()),
            Some(_) => {
                let mut rest = bytes[start + 1..].iter();
                let length = rest.position(|byte| matches!(byte, b',' | b'}' | b']' | ..=b' '));
                length.map_or(bytes.len(), |length| start + 1 + length)
            }
        };
        self.json.get(start..self.at).unwrap_or_default()
    }

    /// Skips the next value if it is a string, and returns its decoded text.
    #[inline]
    pub fn string(&mut self) -> Option<Cow<'a, str>> {
        let open = (self.peek()? == b'"').then_some(self.at)?;
        let (end, has_escapes) = scan_string(self.json.as_bytes(), open + 1);
        self.at = end;
        let text = self.json.get(open + 1..end - 1)?;
        Some(match has_escapes {
            true => unescape(text),
            false => Cow::Borrowed(text),
        })
    }

    /// The text from the position on.
    #[inline]
    pub fn rest(&self) -> &'a str {
        self.json.get(self.at..).unwrap_or_default()
    }

    /// The next byte that is not white space.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.json.as_bytes().get(self.at)? {
                ..=b' ' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline]
    fn skip_byte(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        if is_next {
            self.at += 1;
        }
        is_next
    }
}

/// The names and value texts of an object's fields; none for other values. Of fields with the same name, decoders use the
/// last.
pub fn fields_of(json: &str) -> impl Iterator<Item = (Cow<'_, str>, &str)> {
    let mut cursor = JsonCursor::new(json);
    let is_object = cursor.enter(b'{');
    std::iter::from_fn(move || Some((is_object.then(|| cursor.next_name())??, cursor.value())))
}

/// The rest of the text, from the value of an object's first field with this name on. The value is not read, so
/// [`fields_of`] and [`items_of`] can descend into a large one at no cost.
pub fn text_from_field<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let mut cursor = JsonCursor::new(json);
    cursor.enter(b'{').then_some(())?;
    while cursor.next_name()? != name {
        cursor.value();
    }
    cursor.peek()?;
    Some(cursor.rest())
}

/// The texts of a list's items; none for other values.
pub fn items_of(json: &str) -> impl Iterator<Item = &str> {
    let mut cursor = JsonCursor::new(json);
    let is_list = cursor.enter(b'[');
    std::iter::from_fn(move || (is_list && cursor.next_item()).then(|| cursor.value()))
}

/// A name, string, number, boolean or null.
#[derive(Clone, Copy, Debug)]
pub struct Scalar<'a> {
    /// With the quotes of a name or a string.
    pub json: &'a str,
    /// Whether it is the name of a field.
    pub is_name: bool,
}

/// The scalars at all depths of a value, in their order.
pub fn scalars_of(json: &str) -> impl Iterator<Item = Scalar<'_>> {
    let mut cursor = JsonCursor::new(json);
    std::iter::from_fn(move || {
        while matches!(cursor.peek()?, b'{' | b'}' | b'[' | b']' | b',') {
            cursor.at += 1;
        }
        let json = cursor.value();
        let is_name = cursor.skip_byte(b':');
        Some(Scalar { json, is_name })
    })
}

/// The decoded text of a JSON string with its quotes. `None` for other values.
#[inline]
pub fn string_of(json: &str) -> Option<Cow<'_, str>> {
    Some(unescape(json.strip_prefix('"')?.strip_suffix('"')?))
}

/// Decodes the text between the quotes of a JSON string. Text with an invalid escape sequence is returned unchanged.
#[inline]
pub fn unescape(escaped: &str) -> Cow<'_, str> {
    if !escaped.as_bytes().contains(&b'\\') {
        return Cow::Borrowed(escaped);
    }
    serde_json::from_str::<String>(&format!("\"{escaped}\""))
        .map_or(Cow::Borrowed(escaped), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    /// Values whose strings look like JSON and cross the borders of blocks.
    fn value() -> impl Strategy<Value = Value> {
        let scalar = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i32>().prop_map(Value::from),
            r#"[a{}\[\]"\\,:ü]{0,6}"#.prop_map(Value::from),
            r#"[a-z{}\]]{0,150}"?"#.prop_map(Value::from),
        ];
        scalar.prop_recursive(4, 40, 5, |value| {
            prop_oneof![
                vec(value.clone(), 0..5).prop_map(Value::from),
                btree_map(r#"[ab,:"}]{0,2}"#, value, 0..5).prop_map(Value::from_iter),
            ]
        })
    }

    fn decode(json: &str) -> Value {
        match json.as_bytes()[0] {
            b'{' => fields_of(json)
                .map(|(name, value)| (name, decode(value)))
                .collect(),
            b'[' => items_of(json).map(decode).collect(),
            b'"' => string_of(json).unwrap().into(),
            _ => serde_json::from_str(json).unwrap(),
        }
    }

    proptest! {
        #[test]
        fn cursor_reads_the_same_as_a_decoder(value in value()) {
            prop_assert_eq!(&decode(&format!("{value}")), &value);
            prop_assert_eq!(&decode(&format!("{value:#}")), &value);
        }

        #[test]
        fn text_from_a_field_has_the_fields_and_items_of_its_value(value in value(), name in "[ab]?") {
            for json in [format!("{value}"), format!("{value:#}")] {
                let whole = fields_of(&json).find(|(it, _)| *it == name).map(|(_, it)| it);
                let rest = text_from_field(&json, &name);
                prop_assert_eq!(rest.is_some(), whole.is_some());
                let (rest, whole) = (rest.unwrap_or_default(), whole.unwrap_or_default());
                prop_assert!(rest.starts_with(whole));
                prop_assert!(fields_of(rest).eq(fields_of(whole)) && items_of(rest).eq(items_of(whole)));
            }
        }

        #[test]
        fn g9_cursor_ends_on_any_text(text in r#"[\[{][a{}\[\]"\\,: ü]{0,150}"#) {
            prop_assert!(fields_of(&text).count() + items_of(&text).count() <= text.len());
        }
    }
}
