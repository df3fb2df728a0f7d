//! Decoding errors.

use thiserror::Error;

/// Why a datagram, a stream or a message could not be decoded or decrypted.
///
/// The input has no effect in this case.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum WireError {
    /// The input is too short. On a stream, the rest may still arrive.
    #[error("message is truncated: at least {missing} more bytes are needed")]
    Truncated {
        /// Minimum number of missing bytes.
        missing: usize,
    },
    /// A length or a count exceeds its limit.
    #[error("{what}: {length} exceeds the limit of {limit}")]
    TooLong {
        /// What is too long.
        what: &'static str,
        /// The declared or actual length.
        length: u64,
        /// The limit.
        limit: u64,
    },
    /// A value has the wrong type.
    #[error("expected {expected}, found a value with the first byte {found:#04x}")]
    Unexpected {
        /// The expected type.
        expected: &'static str,
        /// The first byte of the value.
        found: u8,
    },
    /// A value is not valid for its field.
    #[error("value out of range: {field}")]
    OutOfRange {
        /// The field.
        field: &'static str,
    },
    /// Values, messages or compressed data are nested too deeply.
    #[error("values are nested deeper than {limit} levels")]
    TooDeep {
        /// The limit.
        limit: usize,
    },
    /// The message has no bytes.
    #[error("the message is empty")]
    Empty,
    /// The type byte is unknown.
    #[error("invalid type {found} for {what}")]
    UnknownType {
        /// The kind of value, such as a message or a filter.
        what: &'static str,
        /// The type byte.
        found: u8,
    },
    /// The checksum of a packet is wrong.
    #[error("checksum mismatch: the packet contains {expected:#010x}, its data has {found:#010x}")]
    Checksum {
        /// The checksum in the packet.
        expected: u32,
        /// The checksum of the data.
        found: u32,
    },
    /// The compressed data is invalid.
    #[error("cannot decompress the message: invalid or truncated LZW data")]
    Compression,
    /// The message starts with a memberlist label, which Serf agents never set.
    #[error("message has a label; labels are not supported")]
    Labelled,
    /// No key in the keyring decrypts the message.
    #[error("no key in the keyring decrypts the message")]
    NoMatchingKey,
    /// The encryption version is unknown. Unencrypted messages also cause this error.
    #[error("unsupported encryption version {0}; the sender may not use encryption")]
    EncryptionVersion(u8),
    /// The stream is encrypted, but this node has no keyring.
    #[error("stream is encrypted, but encryption is not configured here")]
    EncryptedStream,
    /// The stream is not encrypted, but this node has a keyring.
    #[error("stream is not encrypted, but encryption is configured here")]
    PlainStream,
}

/// Rejects a length or a count that exceeds its limit.
pub(super) fn check_length(
    what: &'static str,
    length: usize,
    limit: usize,
) -> Result<(), WireError> {
    if length > limit {
        let (length, limit) = (length as u64, limit as u64);
        return Err(WireError::TooLong {
            what,
            length,
            limit,
        });
    }
    Ok(())
}
