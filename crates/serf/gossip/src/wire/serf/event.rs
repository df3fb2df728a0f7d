//! User events.

use bytes::Bytes;

use super::LamportTime;
use crate::name::Name;
use crate::wire::WireError;
use crate::wire::msgpack::{Reader, Writer};

/// A user event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserEvent {
    /// Lamport time at which it was sent.
    pub ltime: LamportTime,
    /// Name of the event.
    pub name: Name,
    /// Payload of the event.
    pub payload: Bytes,
    /// Whether recipients may drop all but the latest of several events with the same name.
    pub coalesce: bool,
}

impl UserEvent {
    pub(super) fn read(reader: &mut Reader) -> Result<UserEvent, WireError> {
        let mut event = UserEvent::default();
        reader.fields(&mut [
            ("LTime", &mut event.ltime.0),
            ("Name", &mut event.name),
            ("Payload", &mut event.payload),
            ("CC", &mut event.coalesce),
        ])?;
        Ok(event)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(4);
        writer.key("CC").bool(self.coalesce);
        writer.key("LTime").uint(self.ltime.0);
        writer.key("Name").raw(self.name.as_ref());
        writer.key("Payload").raw(&self.payload);
    }
}
