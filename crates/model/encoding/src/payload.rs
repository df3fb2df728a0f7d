//! The payload of a new event.

use std::borrow::Cow;

use serde::{Serialize, Serializer, ser};
use serde_json::value::RawValue;

use crate::EventError;
use crate::json::minified::MinifiedReader;
use crate::json::readable::check_readable;
use crate::json::text::push_minified;

/// The text of a valid JSON value.
#[derive(Clone, Debug)]
pub struct Payload<'a>(Text<'a>);

#[derive(Clone, Debug)]
enum Text<'a> {
    Any(Cow<'a, RawValue>),
    /// Without white space between tokens, and readable for all common parsers.
    Minified {
        json: &'a str,
        depth: usize,
    },
}

impl<'a> Payload<'a> {
    /// The payload of an event that has none.
    pub const NULL: Payload<'static> = Payload(Text::Any(Cow::Borrowed(RawValue::NULL)));

    pub(crate) fn read_minified(reader: &mut MinifiedReader<'a>) -> Option<Payload<'a>> {
        let (json, depth) = reader.value()?;
        Some(Payload(Text::Minified { json, depth }))
    }

    /// Its JSON text.
    #[inline]
    pub fn get(&self) -> &str {
        match &self.0 {
            Text::Any(json) => json.get(),
            Text::Minified { json, .. } => json,
        }
    }

    /// Appends it without white space between tokens. After an error, `out` may end with a part of it.
    pub(crate) fn push(&self, depth_max: usize, out: &mut Vec<u8>) -> Result<(), EventError> {
        match self.0 {
            Text::Minified { json, depth } if depth <= depth_max => {
                out.extend_from_slice(json.as_bytes());
                Ok(())
            }
            _ => {
                check_readable(self.get())?;
                push_minified(self.get(), depth_max, out)
            }
        }
    }
}

impl<'a> From<&'a RawValue> for Payload<'a> {
    fn from(json: &'a RawValue) -> Payload<'a> {
        Payload(Text::Any(Cow::Borrowed(json)))
    }
}

impl From<Box<RawValue>> for Payload<'_> {
    fn from(json: Box<RawValue>) -> Self {
        Payload(Text::Any(Cow::Owned(json)))
    }
}

impl Serialize for Payload<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json: &RawValue = match &self.0 {
            Text::Any(json) => json,
            Text::Minified { json, .. } => {
                serde_json::from_str(json).map_err(ser::Error::custom)?
            }
        };
        json.serialize(serializer)
    }
}
