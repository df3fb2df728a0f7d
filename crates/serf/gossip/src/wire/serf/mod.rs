//! Serf's messages. Memberlist carries them as user messages, delegate state and node metadata.

mod coordinate;
mod event;
mod extension;
mod keys;
mod member;
mod query;
mod relay;
mod state;
mod tags;

use bytes::Bytes;

use super::WireError;
use super::msgpack::{Reader, Writer};
use crate::name::Name;

pub use coordinate::{COORDINATE_DIMENSIONS, Coordinate};
pub use event::UserEvent;
pub(crate) use extension::EXTENSION_MARK;
pub use extension::{EventRequest, ExtensionMessage, PayloadDigest, SequenceHead, SequencedEvent};
pub use keys::{KeyRequest, KeyResponse};
pub use member::{ConflictResponse, MemberRecord, MemberStatus};
pub use query::{Filter, Query, QueryFlags, QueryResponse};
pub use relay::Relay;
pub(crate) use state::EncodedStatusTimes;
pub use state::{EventSlot, SerfState};
pub use tags::{META_BYTES_MAX, Tags, TagsError};

/// The first byte of each message. Wire values: append only.
mod kind {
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
}

/// A time of one of Serf's Lamport clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LamportTime(pub u64);

impl LamportTime {
    fn read(reader: &mut Reader, field: &'static str) -> Result<LamportTime, WireError> {
        reader.uint(field).map(LamportTime)
    }
}

impl std::fmt::Display for LamportTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The announcement that a node joins or leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Intent {
    /// Lamport time of the announcement.
    pub ltime: LamportTime,
    /// Name of the node.
    pub node: Name,
    /// For leave intents: whether to remove the member immediately.
    pub prune: bool,
}

/// A Serf message.
#[derive(Clone, Debug, PartialEq)]
pub enum SerfMessage {
    /// A node leaves.
    Leave(Intent),
    /// A node joins.
    Join(Intent),
    /// The Serf state of a node, sent by push/pull.
    State(SerfState),
    /// A user event.
    UserEvent(UserEvent),
    /// A query to all members.
    Query(Query),
    /// A response to a query.
    QueryResponse(QueryResponse),
    /// A message to relay to another node.
    Relay(Relay),
    /// A message of the tidings extension.
    Extension(ExtensionMessage),
}

impl SerfMessage {
    /// Decodes a user message or the delegate state of a push/pull.
    ///
    /// # Errors
    ///
    /// The message is invalid.
    pub fn decode(bytes: &Bytes) -> Result<SerfMessage, WireError> {
        let (kind, mut reader) = Reader::after_type(bytes)?;
        let reader = &mut reader;
        Ok(match kind {
            kind::LEAVE => SerfMessage::Leave(Intent::read(reader)?),
            kind::JOIN => SerfMessage::Join(Intent::read(reader)?),
            kind::PUSH_PULL => SerfMessage::State(SerfState::read(reader)?),
            kind::USER_EVENT => SerfMessage::UserEvent(UserEvent::read(reader)?),
            kind::QUERY => SerfMessage::Query(Query::read(reader)?),
            kind::QUERY_RESPONSE => SerfMessage::QueryResponse(QueryResponse::read(reader)?),
            kind::RELAY => SerfMessage::Relay(Relay::read(reader)?),
            kind::EXTENSION => SerfMessage::Extension(ExtensionMessage::read(reader)?),
            found => {
                let what = "a Serf message";
                return Err(WireError::UnknownType { what, found });
            }
        })
    }

    /// Encodes the message, including its type byte.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(match self {
            SerfMessage::Leave(_) => kind::LEAVE,
            SerfMessage::Join(_) => kind::JOIN,
            SerfMessage::State(_) => kind::PUSH_PULL,
            SerfMessage::UserEvent(_) => kind::USER_EVENT,
            SerfMessage::Query(_) => kind::QUERY,
            SerfMessage::QueryResponse(_) => kind::QUERY_RESPONSE,
            SerfMessage::Relay(_) => kind::RELAY,
            SerfMessage::Extension(_) => kind::EXTENSION,
        });
        match self {
            SerfMessage::Leave(intent) => intent.write(&mut writer, true),
            SerfMessage::Join(intent) => intent.write(&mut writer, false),
            SerfMessage::State(state) => state.write(&mut writer),
            SerfMessage::UserEvent(event) => event.write(&mut writer),
            SerfMessage::Query(query) => query.write(&mut writer),
            SerfMessage::QueryResponse(response) => response.write(&mut writer),
            SerfMessage::Relay(relay) => relay.write(&mut writer),
            SerfMessage::Extension(message) => message.write(&mut writer),
        }
        Bytes::from(writer.into_bytes())
    }
}

impl Intent {
    fn read(reader: &mut Reader) -> Result<Intent, WireError> {
        let mut intent = Intent::default();
        reader.fields(&mut [
            ("LTime", &mut intent.ltime.0),
            ("Node", &mut intent.node),
            ("Prune", &mut intent.prune),
        ])?;
        Ok(intent)
    }

    fn write(&self, writer: &mut Writer, with_prune: bool) {
        writer.map(2 + usize::from(with_prune));
        writer.key("LTime").uint(self.ltime.0);
        writer.key("Node").raw(self.node.as_ref());
        if with_prune {
            writer.key("Prune").bool(self.prune);
        }
    }
}

/// Checks the type byte of a payload, and reads the rest.
fn read_payload<T>(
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
