//! The trait of all values of the protocol, and encodings that several of them share.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidings_gossip::Name;
use tidings_gossip::wire::WireError;
use tidings_gossip::wire::msgpack::{Reader, Writer};

/// Maximum number of entries of a list or map. No real pool or request has so many.
pub(super) const ENTRIES_MAX: usize = 1 << 20;

/// A value of the protocol: a header, a body or a record.
pub trait WireValue: Sized {
    /// Encodes the value.
    fn write(&self, writer: &mut Writer);

    /// Decodes a value.
    ///
    /// # Errors
    ///
    /// The data does not contain a value of this type.
    fn read(reader: &mut Reader) -> Result<Self, WireError>;

    /// Encodes the value to new bytes.
    fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.write(&mut writer);
        writer.into_bytes()
    }

    /// Decodes a value that [`ValueDecoder`](super::ValueDecoder) has returned.
    ///
    /// # Errors
    ///
    /// The data is not a value of this type.
    fn decode(value: &Bytes) -> Result<Self, WireError> {
        Self::read(&mut Reader::new(value.clone()))
    }
}

/// Encodes a list of names. An empty list is `nil`, as in Go.
pub(super) fn write_names(writer: &mut Writer, names: &[Name]) {
    writer.list_or_nil(names, |name, writer| writer.text(name.as_ref()));
}

pub(super) fn read_names(reader: &mut Reader) -> Result<Vec<Name>, WireError> {
    reader.list("a list of names", ENTRIES_MAX, Reader::name)
}

pub(super) fn write_name_map(writer: &mut Writer, texts: &BTreeMap<Name, Name>) {
    writer.map(texts.len());
    for (key, value) in texts {
        writer.text(key.as_ref());
        writer.text(value.as_ref());
    }
}

pub(super) fn read_name_map(reader: &mut Reader) -> Result<BTreeMap<Name, Name>, WireError> {
    let pairs = reader.pairs("a map of texts", ENTRIES_MAX, Reader::name)?;
    Ok(pairs.into_iter().collect())
}

/// Encodes bytes. Empty ones are `nil`, as an empty slice in Go.
pub(super) fn write_bytes(writer: &mut Writer, bytes: &[u8]) {
    if bytes.is_empty() {
        writer.nil();
    } else {
        writer.binary(bytes);
    }
}
