//! The first byte of each message. Wire values: append only.

use bytes::Bytes;

use crate::wire::WireError;
use crate::wire::msgpack::Reader;

pub(super) const LEAVE: u8 = 0;
pub(super) const JOIN: u8 = 1;
pub(super) const PUSH_PULL: u8 = 2;
pub(super) const USER_EVENT: u8 = 3;
pub(super) const QUERY: u8 = 4;
pub(super) const QUERY_RESPONSE: u8 = 5;
pub(super) const CONFLICT_RESPONSE: u8 = 6;
pub(super) const KEY_REQUEST: u8 = 7;
pub(super) const KEY_RESPONSE: u8 = 8;
pub(super) const RELAY: u8 = 9;
/// The tidings extension, sent only to tidings nodes. Far from the values that Serf may add.
pub(super) const EXTENSION: u8 = 0xe0;

/// Checks the type byte of a payload, and reads the rest.
pub(super) fn read_payload<T>(
    bytes: &Bytes,
    kind: u8,
    what: &'static str,
    read: impl FnOnce(&mut Reader) -> Result<T, WireError>,
) -> Result<T, WireError> {
    match Reader::after_type(bytes)? {
        (found, mut reader) if found == kind => read(&mut reader),
        (found, _) => Err(WireError::UnknownType { what, found }),
    }
}
