//! The messages that nodes gossip or send to each other.

use bytes::Bytes;

use super::{
    ExtensionMessage, LamportTime, Query, QueryResponse, Relay, SerfState, UserEvent, kind,
};
use crate::name::Name;
use crate::wire::WireError;
use crate::wire::msgpack::{Reader, Writer};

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
