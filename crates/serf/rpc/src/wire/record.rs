//! The records that an agent sends after `stream`, `monitor` and `query`.

use bytes::Bytes;
use tidings_gossip::Name;
use tidings_gossip::wire::WireError;
use tidings_gossip::wire::msgpack::{Reader, With, Writer};
use tidings_gossip::wire::serf::LamportTime;

use super::body::{WireValue, write_bytes};
use super::response::{Member, read_members};

/// An event in the pool: a record of a `stream`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventRecord {
    /// A user event.
    User {
        /// Lamport time of the event.
        ltime: LamportTime,
        /// Name of the event.
        name: Name,
        /// Payload of the event.
        payload: Bytes,
        /// Whether members may drop all but the last of several events with the same name.
        coalesce: bool,
    },
    /// A query.
    Query {
        /// ID of the query on this connection, for [`Request::Respond`](super::Request::Respond).
        id: u64,
        /// Lamport time of the query.
        ltime: LamportTime,
        /// Name of the query.
        name: Name,
        /// Payload of the query.
        payload: Bytes,
    },
    /// Members have changed.
    Members {
        /// How they have changed: `member-join`, `member-leave`, `member-failed`, `member-update` or `member-reap`.
        event: Name,
        /// The members after the change.
        members: Vec<Member>,
    },
}

impl WireValue for EventRecord {
    fn write(&self, writer: &mut Writer) {
        match self {
            EventRecord::User {
                ltime,
                name,
                payload,
                coalesce,
            } => {
                writer.map(5);
                writer.key("Coalesce").bool(*coalesce);
                writer.key("Event").text(b"user");
                writer.key("LTime").uint(ltime.0);
                writer.key("Name").text(name.as_ref());
                write_bytes(writer.key("Payload"), payload);
            }
            EventRecord::Query {
                id,
                ltime,
                name,
                payload,
            } => {
                writer.map(5);
                writer.key("Event").text(b"query");
                writer.key("ID").uint(*id);
                writer.key("LTime").uint(ltime.0);
                writer.key("Name").text(name.as_ref());
                write_bytes(writer.key("Payload"), payload);
            }
            EventRecord::Members { event, members } => {
                writer.map(2);
                writer.key("Event").text(event.as_ref());
                writer.key("Members").list(members, Member::write);
            }
        }
    }

    fn read(reader: &mut Reader) -> Result<EventRecord, WireError> {
        let (mut event, mut ltime, mut name) = (Name::default(), LamportTime(0), Name::default());
        let (mut payload, mut coalesce, mut id) = (Bytes::new(), false, 0);
        let mut members = Vec::new();
        reader.fields(&mut [
            ("Event", &mut event),
            ("LTime", &mut ltime.0),
            ("Name", &mut name),
            ("Payload", &mut payload),
            ("Coalesce", &mut coalesce),
            ("ID", &mut id),
            ("Members", &mut With(&mut members, read_members)),
        ])?;
        Ok(match event.as_ref() {
            b"user" => EventRecord::User {
                ltime,
                name,
                payload,
                coalesce,
            },
            b"query" => EventRecord::Query {
                id,
                ltime,
                name,
                payload,
            },
            _ => EventRecord::Members { event, members },
        })
    }
}

/// A line of the agent's log: a record of a `monitor`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogRecord {
    /// The line, without a newline.
    pub line: Name,
}

impl WireValue for LogRecord {
    fn write(&self, writer: &mut Writer) {
        writer.map(1);
        writer.key("Log").text(self.line.as_ref());
    }

    fn read(reader: &mut Reader) -> Result<LogRecord, WireError> {
        reader.only_field("Log").map(|line| LogRecord { line })
    }
}

/// A reply to a query: a record of a `query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryRecord {
    /// A member has received the query.
    Ack {
        /// Name of the member. Serf agents may send an empty name before [`Done`](QueryRecord::Done). No replies follow
        /// it.
        from: Name,
    },
    /// A member has responded to the query.
    Response {
        /// Name of the member, or empty as in [`Ack`](QueryRecord::Ack).
        from: Name,
        /// Payload of the response.
        payload: Bytes,
    },
    /// The query has timed out.
    Done,
}

impl WireValue for QueryRecord {
    fn write(&self, writer: &mut Writer) {
        let (no_name, no_payload) = (Name::default(), Bytes::new());
        let (kind, from, payload) = match self {
            QueryRecord::Ack { from } => ("ack", from, &no_payload),
            QueryRecord::Response { from, payload } => ("response", from, payload),
            QueryRecord::Done => ("done", &no_name, &no_payload),
        };
        writer.map(3);
        writer.key("From").text(from.as_ref());
        write_bytes(writer.key("Payload"), payload);
        writer.key("Type").text(kind.as_bytes());
    }

    fn read(reader: &mut Reader) -> Result<QueryRecord, WireError> {
        let (mut kind, mut from, mut payload) = (Name::default(), Name::default(), Bytes::new());
        reader.fields(&mut [
            ("Type", &mut kind),
            ("From", &mut from),
            ("Payload", &mut payload),
        ])?;
        match kind.as_ref() {
            b"ack" => Ok(QueryRecord::Ack { from }),
            b"response" => Ok(QueryRecord::Response { from, payload }),
            b"done" => Ok(QueryRecord::Done),
            _ => Err(WireError::OutOfRange {
                field: "Type (ack, response or done)",
            }),
        }
    }
}
