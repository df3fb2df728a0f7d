//! Key management: queries that change the encryption keys of all members.

use bytes::Bytes;

use super::kind::{self, read_payload};
use crate::name::Name;
use crate::wire::msgpack::{Reader, With, Writer, write_raw};
use crate::wire::{KEYS_MAX, WireError};

/// Maximum number of keys in a response. More than this implementation allows in a keyring, because peers may have more.
const RESPONSE_KEYS_MAX: usize = 64 * KEYS_MAX;

/// The payload of a key query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRequest {
    /// The key, or empty to list all keys.
    pub key: Bytes,
}

impl KeyRequest {
    /// Decodes the payload of a query.
    ///
    /// # Errors
    ///
    /// The payload is invalid.
    pub fn decode(bytes: &Bytes) -> Result<KeyRequest, WireError> {
        read_payload(bytes, kind::KEY_REQUEST, "a key request", |reader| {
            reader.only_field("Key").map(|key| KeyRequest { key })
        })
    }

    /// Encodes the payload, including its type byte.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(kind::KEY_REQUEST);
        writer.map(1);
        writer.key("Key").raw_or_nil(&self.key);
        Bytes::from(writer.into_bytes())
    }
}

/// A member's response to a key query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyResponse {
    /// Whether the member performed the operation.
    pub done: bool,
    /// The reason of a failure, or a remark.
    pub message: Name,
    /// All keys in base64, if the query lists keys.
    pub keys: Vec<Name>,
    /// The primary key in base64, if the query lists keys.
    pub primary: Name,
}

impl KeyResponse {
    /// Decodes the payload of a response.
    ///
    /// # Errors
    ///
    /// The payload is invalid.
    pub fn decode(bytes: &Bytes) -> Result<KeyResponse, WireError> {
        read_payload(bytes, kind::KEY_RESPONSE, "a key response", |reader| {
            let mut response = KeyResponse::default();
            reader.fields(&mut [
                ("Result", &mut response.done),
                ("Message", &mut response.message),
                ("Keys", &mut With(&mut response.keys, read_keys)),
                ("PrimaryKey", &mut response.primary),
            ])?;
            Ok(response)
        })
    }

    /// Encodes the payload, including its type byte.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(kind::KEY_RESPONSE);
        writer.map(4);
        writer.key("Keys").list_or_nil(&self.keys, write_raw);
        writer.key("Message").raw(self.message.as_ref());
        writer.key("PrimaryKey").raw(self.primary.as_ref());
        writer.key("Result").bool(self.done);
        Bytes::from(writer.into_bytes())
    }
}

fn read_keys(reader: &mut Reader) -> Result<Vec<Name>, WireError> {
    reader.list("keys", RESPONSE_KEYS_MAX, Reader::name)
}
