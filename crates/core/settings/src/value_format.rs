//! How a value is written in the configuration.

use crate::raw_value::{RawValue, quoted};

/// The format of a value of type `T`.
pub trait ValueFormat<T>: Sync {
    /// Parses a value. The error completes a sentence that begins with the name of the setting: `is empty; it must be …`.
    fn parse(&self, raw: &RawValue) -> Result<T, String>;

    /// Writes the value in the TOML that [`parse`](ValueFormat::parse) accepts.
    fn to_toml(&self, value: &T) -> String;

    /// The accepted values, for the reference page.
    fn accepted_values(&self) -> String;

    /// The value in bytes, if it is a size.
    fn bytes(&self, _value: &T) -> Option<u64> {
        None
    }

    /// Whether the value must not be shown.
    fn is_secret(&self, _value: &T) -> bool {
        false
    }
}

pub(crate) fn mismatch(raw: &RawValue, expected: &str) -> String {
    format!("is {raw}; it must be {expected}")
}

pub(crate) fn invalid_entry(entry: &str, expected: &str) -> String {
    format!("contains {}; it must be {expected}", quoted(entry))
}

pub(crate) fn array(texts: &[String]) -> String {
    let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
    format!("[{}]", texts.join(", "))
}
