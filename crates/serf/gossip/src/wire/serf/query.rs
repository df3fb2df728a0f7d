//! Queries and responses.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use super::LamportTime;
use crate::name::Name;
use crate::wire::WireError;
use crate::wire::message::write_address;
use crate::wire::msgpack::{Reader, With, Writer, write_raw};

/// Maximum number of filters in a query.
const FILTERS_MAX: usize = 1024;

/// Maximum number of names in a filter.
const FILTER_NODES_MAX: usize = 1 << 16;

/// Flags of a query or a response. Wire value: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueryFlags(pub u32);

impl QueryFlags {
    /// In a query: acknowledge it on receipt. In a response: this is the acknowledgement.
    pub const ACK: QueryFlags = QueryFlags(1);
    /// Do not rebroadcast the query.
    pub const NO_BROADCAST: QueryFlags = QueryFlags(2);

    /// Whether all `flags` are set.
    pub fn has(self, flags: QueryFlags) -> bool {
        self.0 & flags.0 == flags.0
    }
}

/// A query to all members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// Lamport time at which it was sent.
    pub ltime: LamportTime,
    /// Distinguishes queries with the same Lamport time.
    pub id: u32,
    /// Address for responses.
    pub addr: Option<IpAddr>,
    /// Port for responses.
    pub port: u16,
    /// Name of the sender.
    pub source_node: Name,
    /// Encoded filters that select the recipients. See [`Filter`].
    pub filters: Vec<Bytes>,
    /// Flags of the query.
    pub flags: QueryFlags,
    /// Number of members through which each response is relayed, in addition to the direct one.
    pub relay_factor: u8,
    /// How long the sender waits for responses.
    pub timeout: Duration,
    /// Name of the query.
    pub name: Name,
    /// Payload of the query.
    pub payload: Bytes,
}

impl Query {
    pub(super) fn read(reader: &mut Reader) -> Result<Query, WireError> {
        let mut query = Query::default();
        let filters = |reader: &mut Reader| reader.list("filters", FILTERS_MAX, Reader::raw);
        reader.fields(&mut [
            ("LTime", &mut query.ltime.0),
            ("ID", &mut query.id),
            ("Addr", &mut query.addr),
            ("Port", &mut query.port),
            ("SourceNode", &mut query.source_node),
            ("Filters", &mut With(&mut query.filters, filters)),
            ("Flags", &mut query.flags.0),
            ("RelayFactor", &mut query.relay_factor),
            ("Timeout", &mut query.timeout),
            ("Name", &mut query.name),
            ("Payload", &mut query.payload),
        ])?;
        Ok(query)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(11);
        write_address(writer.key("Addr"), self.addr);
        writer.key("Filters").list_or_nil(&self.filters, write_raw);
        writer.key("Flags").uint(self.flags.0);
        writer.key("ID").uint(self.id);
        writer.key("LTime").uint(self.ltime.0);
        writer.key("Name").raw(self.name.as_ref());
        writer.key("Payload").raw(&self.payload);
        writer.key("Port").uint(self.port);
        writer.key("RelayFactor").uint(self.relay_factor);
        writer.key("SourceNode").raw(self.source_node.as_ref());
        writer.key("Timeout").timeout(self.timeout);
    }
}

/// Selects the recipients of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Nodes with one of these names.
    Nodes(Vec<Name>),
    /// Nodes with a matching tag.
    Tag {
        /// Name of the tag. Nodes without the tag have an empty value.
        tag: Name,
        /// A regular expression (RE2) that matches any part of the value.
        expression: Name,
    },
}

impl Filter {
    // Wire values: append only.
    const NODES: u8 = 0;
    const TAG: u8 = 1;

    /// Decodes one of [`Query::filters`].
    ///
    /// # Errors
    ///
    /// The filter is empty or invalid, or its type is unknown.
    pub fn decode(bytes: &Bytes) -> Result<Filter, WireError> {
        let (kind, mut reader) = Reader::after_type(bytes)?;
        match kind {
            Filter::NODES => {
                let nodes = reader.list("nodes of a filter", FILTER_NODES_MAX, Reader::name)?;
                Ok(Filter::Nodes(nodes))
            }
            Filter::TAG => {
                let (mut tag, mut expression) = (Name::default(), Name::default());
                reader.fields(&mut [("Tag", &mut tag), ("Expr", &mut expression)])?;
                Ok(Filter::Tag { tag, expression })
            }
            found => Err(WireError::UnknownType {
                what: "a filter",
                found,
            }),
        }
    }

    /// Encodes the filter for [`Query::filters`].
    pub fn encode(&self) -> Bytes {
        let mut writer;
        match self {
            Filter::Nodes(nodes) => {
                writer = Writer::with_type(Filter::NODES);
                writer.list(nodes, write_raw);
            }
            Filter::Tag { tag, expression } => {
                writer = Writer::with_type(Filter::TAG);
                writer.map(2);
                writer.key("Expr").raw(expression.as_ref());
                writer.key("Tag").raw(tag.as_ref());
            }
        }
        Bytes::from(writer.into_bytes())
    }
}

/// A response to a query, or an acknowledgement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryResponse {
    /// Lamport time of the query.
    pub ltime: LamportTime,
    /// ID of the query.
    pub id: u32,
    /// Name of the responding member.
    pub from: Name,
    /// [`QueryFlags::ACK`] marks an acknowledgement, which a response may follow.
    pub flags: QueryFlags,
    /// Payload of the response.
    pub payload: Bytes,
}

impl QueryResponse {
    pub(super) fn read(reader: &mut Reader) -> Result<QueryResponse, WireError> {
        let mut response = QueryResponse::default();
        reader.fields(&mut [
            ("LTime", &mut response.ltime.0),
            ("ID", &mut response.id),
            ("From", &mut response.from),
            ("Flags", &mut response.flags.0),
            ("Payload", &mut response.payload),
        ])?;
        Ok(response)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(5);
        writer.key("Flags").uint(self.flags.0);
        writer.key("From").raw(self.from.as_ref());
        writer.key("ID").uint(self.id);
        writer.key("LTime").uint(self.ltime.0);
        writer.key("Payload").raw_or_nil(&self.payload);
    }
}
