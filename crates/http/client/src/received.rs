//! Typed responses that keep their JSON.

use std::ops::Deref;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::error::ClientError;

/// The result of a request with a typed response.
pub(crate) type Response<T> = Result<Received<T>, ClientError>;

/// A response of an agent. It dereferences to the fields that this client knows, and serializes as the JSON that the
/// agent sent, including the fields of later versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received<T> {
    fields: T,
    json: Value,
}

impl<T> Received<T> {
    /// The fields that this client knows.
    pub fn into_inner(self) -> T {
        self.fields
    }

    /// The complete JSON.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// The complete JSON.
    pub fn into_json(self) -> Value {
        self.json
    }
}

impl<T> Deref for Received<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.fields
    }
}

impl<T> Serialize for Received<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let fields = T::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Received { fields, json })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize)]
    struct Known {
        known: u64,
    }

    #[test]
    fn unknown_fields_are_serialized_again() {
        let text = r#"{"known":1,"later":[2]}"#;
        let received: Received<Known> = serde_json::from_str(text).unwrap();
        assert_eq!(received.known, 1);
        assert_eq!(serde_json::to_string(&received).unwrap(), text);
        assert!(serde_json::from_str::<Received<Known>>(r#"{"known":"a"}"#).is_err());
    }
}
