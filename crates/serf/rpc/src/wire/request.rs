//! The requests of a client.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidings_gossip::Name;
use tidings_gossip::wire::WireError;
use tidings_gossip::wire::msgpack::{Reader, With, Writer};

use super::body::{WireValue, read_name_map, read_names, write_bytes, write_name_map, write_names};
use super::header::{Command, RequestHeader};

/// A request without its sequence number. [`Command`] describes what each one does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// See [`Command::Handshake`].
    Handshake {
        /// Version of the protocol: 1.
        version: i32,
    },
    /// See [`Command::Auth`]. Only the handshake may precede it.
    Auth {
        /// The agent's key.
        key: Name,
    },
    /// See [`Command::Event`].
    Event {
        /// Name of the event.
        name: Name,
        /// Payload of the event.
        payload: Bytes,
        /// Whether members may drop all but the last of several events with the same name.
        coalesce: bool,
    },
    /// See [`Command::ForceLeave`].
    ForceLeave {
        /// Name of the member.
        node: Name,
        /// Whether to remove the member from the list immediately.
        prune: bool,
    },
    /// See [`Command::Join`].
    Join {
        /// Addresses of members of the pool.
        existing: Vec<Name>,
        /// Whether to deliver events from before the join.
        replay: bool,
    },
    /// See [`Command::Members`].
    Members,
    /// See [`Command::MembersFiltered`].
    MembersFiltered(MemberFilter),
    /// See [`Command::Tags`]. `delete` is applied before `set`.
    Tags {
        /// Tags to add or replace.
        set: BTreeMap<Name, Name>,
        /// Tags to remove.
        delete: Vec<Name>,
    },
    /// See [`Command::Stream`].
    Stream {
        /// Comma-separated filters: `member-join`, `user:deploy`, `*`, …
        filter: Name,
    },
    /// See [`Command::Monitor`].
    Monitor {
        /// The lowest level: `TRACE`, `DEBUG`, `INFO`, `WARN` or `ERR`.
        level: Name,
    },
    /// See [`Command::Stop`].
    Stop {
        /// Sequence number of the request that opened the stream or monitor.
        seq: u64,
    },
    /// See [`Command::Leave`].
    Leave,
    /// See [`Command::Query`].
    Query(QueryRequest),
    /// See [`Command::Respond`].
    Respond {
        /// ID of the query on this connection.
        id: u64,
        /// Payload of the response.
        payload: Bytes,
    },
    /// See [`Command::InstallKey`]. The key is in base64.
    InstallKey(Name),
    /// See [`Command::UseKey`]. The key is in base64.
    UseKey(Name),
    /// See [`Command::RemoveKey`]. The key is in base64.
    RemoveKey(Name),
    /// See [`Command::ListKeys`].
    ListKeys,
    /// See [`Command::Stats`].
    Stats,
    /// See [`Command::GetCoordinate`].
    GetCoordinate {
        /// Name of the member.
        node: Name,
    },
}

/// Selects the members that match all expressions. These are regular expressions (RE2) for the whole text. An empty one
/// matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberFilter {
    /// Expressions for the values of tags, by tag.
    pub tags: BTreeMap<Name, Name>,
    /// Expression for the status.
    pub status: Name,
    /// Expression for the name.
    pub name: Name,
}

/// A query to the members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryRequest {
    /// Names of the members that receive the query. Empty: all members.
    pub nodes: Vec<Name>,
    /// Only members whose tags match these regular expressions receive the query.
    pub tags: BTreeMap<Name, Name>,
    /// Whether members acknowledge the query when they receive it.
    pub request_ack: bool,
    /// Number of members through which each response is relayed, in addition to the direct one.
    pub relay_factor: u8,
    /// How long to wait for responses. Zero: depends on the size of the pool.
    pub timeout: Duration,
    /// Name of the query.
    pub name: Name,
    /// Payload of the query.
    pub payload: Bytes,
}

impl Request {
    /// The command of this request.
    pub fn command(&self) -> Command {
        match self {
            Request::Handshake { .. } => Command::Handshake,
            Request::Auth { .. } => Command::Auth,
            Request::Event { .. } => Command::Event,
            Request::ForceLeave { .. } => Command::ForceLeave,
            Request::Join { .. } => Command::Join,
            Request::Members => Command::Members,
            Request::MembersFiltered(_) => Command::MembersFiltered,
            Request::Tags { .. } => Command::Tags,
            Request::Stream { .. } => Command::Stream,
            Request::Monitor { .. } => Command::Monitor,
            Request::Stop { .. } => Command::Stop,
            Request::Leave => Command::Leave,
            Request::Query(_) => Command::Query,
            Request::Respond { .. } => Command::Respond,
            Request::InstallKey(_) => Command::InstallKey,
            Request::UseKey(_) => Command::UseKey,
            Request::RemoveKey(_) => Command::RemoveKey,
            Request::ListKeys => Command::ListKeys,
            Request::Stats => Command::Stats,
            Request::GetCoordinate { .. } => Command::GetCoordinate,
        }
    }

    /// Encodes the header and the body.
    pub fn encode(&self, seq: u64) -> Vec<u8> {
        let command = Name::from(self.command().name());
        let mut writer = Writer::default();
        RequestHeader { command, seq }.write(&mut writer);
        self.write_body(&mut writer);
        writer.into_bytes()
    }

    fn write_body(&self, writer: &mut Writer) {
        match self {
            Request::Members | Request::Leave | Request::ListKeys | Request::Stats => {}
            Request::Handshake { version } => {
                writer.map(1);
                writer.key("Version").int((*version).into());
            }
            Request::Auth { key } => write_text(writer, "AuthKey", key),
            Request::Event {
                name,
                payload,
                coalesce,
            } => {
                writer.map(3);
                writer.key("Coalesce").bool(*coalesce);
                writer.key("Name").text(name.as_ref());
                write_bytes(writer.key("Payload"), payload);
            }
            Request::ForceLeave { node, prune } => {
                writer.map(2);
                writer.key("Node").text(node.as_ref());
                writer.key("Prune").bool(*prune);
            }
            Request::Join { existing, replay } => {
                writer.map(2);
                write_names(writer.key("Existing"), existing);
                writer.key("Replay").bool(*replay);
            }
            Request::MembersFiltered(filter) => filter.write(writer),
            Request::Tags { set, delete } => {
                writer.map(2);
                write_names(writer.key("DeleteTags"), delete);
                write_name_map(writer.key("Tags"), set);
            }
            Request::Stream { filter } => write_text(writer, "Type", filter),
            Request::Monitor { level } => write_text(writer, "LogLevel", level),
            Request::Stop { seq } => {
                writer.map(1);
                writer.key("Stop").uint(*seq);
            }
            Request::Query(query) => query.write(writer),
            Request::Respond { id, payload } => {
                writer.map(2);
                writer.key("ID").uint(*id);
                write_bytes(writer.key("Payload"), payload);
            }
            Request::InstallKey(key) | Request::UseKey(key) | Request::RemoveKey(key) => {
                write_text(writer, "Key", key);
            }
            Request::GetCoordinate { node } => write_text(writer, "Node", node),
        }
    }

    /// Decodes the body of a command. If the command has none, `body` is ignored.
    ///
    /// # Errors
    ///
    /// The body does not belong to this command.
    pub fn decode(command: Command, body: &Bytes) -> Result<Request, WireError> {
        let reader = &mut Reader::new(body.clone());
        Ok(match command {
            Command::Members => Request::Members,
            Command::Leave => Request::Leave,
            Command::ListKeys => Request::ListKeys,
            Command::Stats => Request::Stats,
            Command::Handshake => Request::Handshake {
                version: read_version(reader)?,
            },
            Command::Auth => Request::Auth {
                key: reader.only_field("AuthKey")?,
            },
            Command::Event => read_event(reader)?,
            Command::ForceLeave => read_force_leave(reader)?,
            Command::Join => read_join(reader)?,
            Command::MembersFiltered => Request::MembersFiltered(MemberFilter::read(reader)?),
            Command::Tags => read_tags(reader)?,
            Command::Stream => Request::Stream {
                filter: reader.only_field("Type")?,
            },
            Command::Monitor => Request::Monitor {
                level: reader.only_field("LogLevel")?,
            },
            Command::Stop => Request::Stop {
                seq: reader.only_field("Stop")?,
            },
            Command::Query => Request::Query(QueryRequest::read(reader)?),
            Command::Respond => read_respond(reader)?,
            Command::InstallKey => Request::InstallKey(reader.only_field("Key")?),
            Command::UseKey => Request::UseKey(reader.only_field("Key")?),
            Command::RemoveKey => Request::RemoveKey(reader.only_field("Key")?),
            Command::GetCoordinate => Request::GetCoordinate {
                node: reader.only_field("Node")?,
            },
        })
    }
}

/// Encodes a body with one field.
fn write_text(writer: &mut Writer, field: &'static str, value: &Name) {
    writer.map(1);
    writer.key(field).text(value.as_ref());
}

fn read_version(reader: &mut Reader) -> Result<i32, WireError> {
    let mut version = 0;
    reader.structure(&["Version"], |reader, field| {
        let version_read = reader.int(field)?;
        version = i32::try_from(version_read).map_err(|_| WireError::OutOfRange { field })?;
        Ok(())
    })?;
    Ok(version)
}

fn read_event(reader: &mut Reader) -> Result<Request, WireError> {
    let (mut name, mut payload, mut coalesce) = (Name::default(), Bytes::new(), false);
    reader.fields(&mut [
        ("Name", &mut name),
        ("Payload", &mut payload),
        ("Coalesce", &mut coalesce),
    ])?;
    Ok(Request::Event {
        name,
        payload,
        coalesce,
    })
}

fn read_force_leave(reader: &mut Reader) -> Result<Request, WireError> {
    let (mut node, mut prune) = (Name::default(), false);
    reader.fields(&mut [("Node", &mut node), ("Prune", &mut prune)])?;
    Ok(Request::ForceLeave { node, prune })
}

fn read_join(reader: &mut Reader) -> Result<Request, WireError> {
    let (mut existing, mut replay) = (Vec::new(), false);
    reader.fields(&mut [
        ("Existing", &mut With(&mut existing, read_names)),
        ("Replay", &mut replay),
    ])?;
    Ok(Request::Join { existing, replay })
}

fn read_tags(reader: &mut Reader) -> Result<Request, WireError> {
    let (mut set, mut delete) = (BTreeMap::new(), Vec::new());
    reader.fields(&mut [
        ("Tags", &mut With(&mut set, read_name_map)),
        ("DeleteTags", &mut With(&mut delete, read_names)),
    ])?;
    Ok(Request::Tags { set, delete })
}

fn read_respond(reader: &mut Reader) -> Result<Request, WireError> {
    let (mut id, mut payload) = (0, Bytes::new());
    reader.fields(&mut [("ID", &mut id), ("Payload", &mut payload)])?;
    Ok(Request::Respond { id, payload })
}

impl WireValue for MemberFilter {
    fn write(&self, writer: &mut Writer) {
        writer.map(3);
        writer.key("Name").text(self.name.as_ref());
        writer.key("Status").text(self.status.as_ref());
        write_name_map(writer.key("Tags"), &self.tags);
    }

    fn read(reader: &mut Reader) -> Result<MemberFilter, WireError> {
        let mut filter = MemberFilter::default();
        reader.fields(&mut [
            ("Tags", &mut With(&mut filter.tags, read_name_map)),
            ("Status", &mut filter.status),
            ("Name", &mut filter.name),
        ])?;
        Ok(filter)
    }
}

impl WireValue for QueryRequest {
    fn write(&self, writer: &mut Writer) {
        writer.map(7);
        write_names(writer.key("FilterNodes"), &self.nodes);
        write_name_map(writer.key("FilterTags"), &self.tags);
        writer.key("Name").text(self.name.as_ref());
        write_bytes(writer.key("Payload"), &self.payload);
        writer.key("RelayFactor").uint(self.relay_factor);
        writer.key("RequestAck").bool(self.request_ack);
        writer.key("Timeout").timeout(self.timeout);
    }

    fn read(reader: &mut Reader) -> Result<QueryRequest, WireError> {
        let mut query = QueryRequest::default();
        reader.fields(&mut [
            ("FilterNodes", &mut With(&mut query.nodes, read_names)),
            ("FilterTags", &mut With(&mut query.tags, read_name_map)),
            ("RequestAck", &mut query.request_ack),
            ("RelayFactor", &mut query.relay_factor),
            ("Timeout", &mut query.timeout),
            ("Name", &mut query.name),
            ("Payload", &mut query.payload),
        ])?;
        Ok(query)
    }
}
