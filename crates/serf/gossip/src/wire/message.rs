//! Memberlist messages that fit into a datagram.
//!
//! ```text
//! type u8 │ fields (msgpack)          user message: type u8 │ message of the delegate
//! ```

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

use super::WireError;
use super::msgpack::{Field, Reader, Writer};
use crate::name::Name;

/// The first byte of each message. Wire values: append only.
pub(crate) mod kind {
    pub(crate) const PING: u8 = 0;
    pub(crate) const INDIRECT_PING: u8 = 1;
    pub(crate) const ACK: u8 = 2;
    pub(crate) const SUSPECT: u8 = 3;
    pub(crate) const ALIVE: u8 = 4;
    pub(crate) const DEAD: u8 = 5;
    pub(crate) const PUSH_PULL: u8 = 6;
    pub(crate) const COMPOUND: u8 = 7;
    pub(crate) const USER: u8 = 8;
    pub(crate) const COMPRESS: u8 = 9;
    pub(crate) const ENCRYPT: u8 = 10;
    pub(crate) const NACK: u8 = 11;
    pub(crate) const HAS_CRC: u8 = 12;
    pub(crate) const ERROR: u8 = 13;
    pub(crate) const HAS_LABEL: u8 = 244;
}

/// A message in a datagram.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// Asks a node for an ack.
    Ping(Ping),
    /// Asks a node to ping another one.
    IndirectPing(IndirectPing),
    /// The response to a ping.
    Ack(Ack),
    /// The response to an indirect ping without an ack.
    Nack {
        /// Sequence number of the indirect ping.
        seq: u32,
    },
    /// A node is suspected to be dead.
    Suspect(FailureReport),
    /// A node announces itself.
    Alive(Alive),
    /// A node is dead, or has left if it sent the message itself.
    Dead(FailureReport),
    /// A message of the delegate, including its type byte.
    User(Bytes),
}

/// The sender of a ping, so that the response goes to the address at which it listens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// Its address, if it sent one.
    pub addr: Option<IpAddr>,
    /// Its port, or 0 if it sent none.
    pub port: u16,
    /// Its name, or empty if it sent none.
    pub node: Name,
}

impl Source {
    /// The address for the response: the one in the message, or the sender address of the datagram.
    pub fn reply_address(&self, datagram_from: SocketAddr) -> SocketAddr {
        match self.addr {
            Some(addr) if self.port > 0 => SocketAddr::new(addr, self.port),
            _ => datagram_from,
        }
    }

    /// Number of encoded fields. Empty fields are omitted.
    fn fields(&self) -> usize {
        usize::from(self.addr.is_some())
            + usize::from(self.port > 0)
            + usize::from(!self.node.is_empty())
    }

    fn write(&self, writer: &mut Writer) {
        if let Some(addr) = self.addr {
            write_address(writer.key("SourceAddr"), Some(addr));
        }
        if !self.node.is_empty() {
            writer.key("SourceNode").raw(self.node.as_ref());
        }
        if self.port > 0 {
            writer.key("SourcePort").uint(self.port);
        }
    }
}

/// Asks a node for an ack.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ping {
    /// Sequence number for the ack.
    pub seq: u32,
    /// Name of the recipient. Any node answers if it is empty.
    pub node: Name,
    /// The sender.
    pub source: Source,
}

impl Ping {
    pub(super) fn read(reader: &mut Reader) -> Result<Ping, WireError> {
        let mut ping = Ping::default();
        reader.fields(&mut [
            ("SeqNo", &mut ping.seq),
            ("Node", &mut ping.node),
            ("SourceAddr", &mut ping.source.addr),
            ("SourcePort", &mut ping.source.port),
            ("SourceNode", &mut ping.source.node),
        ])?;
        Ok(ping)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(2 + self.source.fields());
        writer.key("Node").raw(self.node.as_ref());
        writer.key("SeqNo").uint(self.seq);
        self.source.write(writer);
    }
}

/// Asks a node to ping another one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndirectPing {
    /// Sequence number for the response.
    pub seq: u32,
    /// Address of the node to ping.
    pub target: Option<IpAddr>,
    /// Port of the node to ping.
    pub port: u16,
    /// Name of the node to ping.
    pub node: Name,
    /// Whether to send a nack if the node does not answer.
    pub nack: bool,
    /// The sender.
    pub source: Source,
}

impl IndirectPing {
    fn read(reader: &mut Reader) -> Result<IndirectPing, WireError> {
        let mut ping = IndirectPing::default();
        reader.fields(&mut [
            ("SeqNo", &mut ping.seq),
            ("Target", &mut ping.target),
            ("Port", &mut ping.port),
            ("Node", &mut ping.node),
            ("Nack", &mut ping.nack),
            ("SourceAddr", &mut ping.source.addr),
            ("SourcePort", &mut ping.source.port),
            ("SourceNode", &mut ping.source.node),
        ])?;
        Ok(ping)
    }

    fn write(&self, writer: &mut Writer) {
        writer.map(5 + self.source.fields());
        writer.key("Nack").bool(self.nack);
        writer.key("Node").raw(self.node.as_ref());
        writer.key("Port").uint(self.port);
        writer.key("SeqNo").uint(self.seq);
        self.source.write(writer);
        write_address(writer.key("Target"), self.target);
    }
}

/// The response to a ping.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ack {
    /// Sequence number of the ping.
    pub seq: u32,
    /// Payload of the delegate. Relayed acks have none.
    pub payload: Option<Bytes>,
}

impl Ack {
    pub(super) fn read(reader: &mut Reader) -> Result<Ack, WireError> {
        let mut ack = Ack::default();
        reader.structure(&["SeqNo", "Payload"], |reader, field| {
            match field {
                "SeqNo" => ack.seq = reader.uint("SeqNo")?,
                _ if reader.take_nil()? => ack.payload = None,
                _ => ack.payload = Some(reader.raw()?),
            }
            Ok(())
        })?;
        Ok(ack)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(2);
        match (&self.payload, writer.key("Payload")) {
            (Some(payload), writer) => writer.raw(payload),
            (None, writer) => writer.nil(),
        }
        writer.key("SeqNo").uint(self.seq);
    }
}

/// The report that a node is suspect or dead, or that it has left if the node sent the report itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureReport {
    /// The incarnation of the node that the report refers to.
    pub incarnation: u32,
    /// Name of the reported node.
    pub node: Name,
    /// Name of the reporting node.
    pub from: Name,
}

impl FailureReport {
    fn read(reader: &mut Reader) -> Result<FailureReport, WireError> {
        let mut report = FailureReport::default();
        reader.fields(&mut [
            ("Incarnation", &mut report.incarnation),
            ("Node", &mut report.node),
            ("From", &mut report.from),
        ])?;
        Ok(report)
    }

    fn write(&self, writer: &mut Writer) {
        writer.map(3);
        writer.key("From").raw(self.from.as_ref());
        writer.key("Incarnation").uint(self.incarnation);
        writer.key("Node").raw(self.node.as_ref());
    }
}

/// The protocol versions that a node supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// Oldest supported version of memberlist's protocol.
    pub protocol_min: u8,
    /// Newest supported version of memberlist's protocol.
    pub protocol_max: u8,
    /// Version of memberlist's protocol in use.
    pub protocol_current: u8,
    /// Oldest supported version of the delegate's protocol.
    pub delegate_min: u8,
    /// Newest supported version of the delegate's protocol.
    pub delegate_max: u8,
    /// Version of the delegate's protocol in use.
    pub delegate_current: u8,
}

impl Versions {
    /// The versions of Serf agents since Serf's protocol 5.
    pub const SERF: Versions = Versions {
        protocol_min: 1,
        protocol_max: 5,
        protocol_current: 2,
        delegate_min: 2,
        delegate_max: 5,
        delegate_current: 5,
    };

    pub(super) fn write(self, writer: &mut Writer) {
        writer.raw(&<[u8; 6]>::from(self));
    }
}

impl Field for Versions {
    fn read_from(&mut self, reader: &mut Reader, _: &'static str) -> Result<(), WireError> {
        // Accept any length here. The check for compatible versions rejects the default value later.
        let raw = reader.raw()?;
        *self = <[u8; 6]>::try_from(&raw[..]).map_or_else(|_| Versions::default(), Versions::from);
        Ok(())
    }
}

impl From<[u8; 6]> for Versions {
    fn from(bytes: [u8; 6]) -> Versions {
        let [
            protocol_min,
            protocol_max,
            protocol_current,
            delegate_min,
            delegate_max,
            delegate_current,
        ] = bytes;
        Versions {
            protocol_min,
            protocol_max,
            protocol_current,
            delegate_min,
            delegate_max,
            delegate_current,
        }
    }
}

impl From<Versions> for [u8; 6] {
    fn from(versions: Versions) -> [u8; 6] {
        [
            versions.protocol_min,
            versions.protocol_max,
            versions.protocol_current,
            versions.delegate_min,
            versions.delegate_max,
            versions.delegate_current,
        ]
    }
}

/// A node announces itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alive {
    /// Incremented by the node for each message that must replace earlier ones.
    pub incarnation: u32,
    /// Name of the node.
    pub node: Name,
    /// Address of the node.
    pub addr: Option<IpAddr>,
    /// Port of the node.
    pub port: u16,
    /// Metadata from the node's delegate.
    pub meta: Bytes,
    /// Supported protocol versions.
    pub versions: Versions,
}

impl Alive {
    fn read(reader: &mut Reader) -> Result<Alive, WireError> {
        let mut alive = Alive::default();
        reader.fields(&mut [
            ("Incarnation", &mut alive.incarnation),
            ("Node", &mut alive.node),
            ("Addr", &mut alive.addr),
            ("Port", &mut alive.port),
            ("Meta", &mut alive.meta),
            ("Vsn", &mut alive.versions),
        ])?;
        Ok(alive)
    }

    fn write(&self, writer: &mut Writer) {
        writer.map(6);
        write_address(writer.key("Addr"), self.addr);
        writer.key("Incarnation").uint(self.incarnation);
        writer.key("Meta").raw_or_nil(&self.meta);
        writer.key("Node").raw(self.node.as_ref());
        writer.key("Port").uint(self.port);
        self.versions.write(writer.key("Vsn"));
    }
}

impl Message {
    /// Decodes a single message that is not compressed.
    ///
    /// # Errors
    ///
    /// The message is invalid.
    pub fn decode(bytes: &Bytes) -> Result<Message, WireError> {
        let (kind, mut reader) = Reader::after_type(bytes)?;
        let reader = &mut reader;
        Ok(match kind {
            kind::PING => Message::Ping(Ping::read(reader)?),
            kind::INDIRECT_PING => Message::IndirectPing(IndirectPing::read(reader)?),
            kind::ACK => Message::Ack(Ack::read(reader)?),
            kind::NACK => Message::Nack {
                seq: Ack::read(reader)?.seq,
            },
            kind::SUSPECT => Message::Suspect(FailureReport::read(reader)?),
            kind::ALIVE => Message::Alive(Alive::read(reader)?),
            kind::DEAD => Message::Dead(FailureReport::read(reader)?),
            kind::USER => Message::User(reader.rest().clone()),
            kind::HAS_LABEL => return Err(WireError::Labelled),
            found => {
                let what = "a message in a datagram";
                return Err(WireError::UnknownType { what, found });
            }
        })
    }

    /// Encodes the message, including its type byte.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(self.kind());
        match self {
            Message::Ping(ping) => ping.write(&mut writer),
            Message::IndirectPing(ping) => ping.write(&mut writer),
            Message::Ack(ack) => ack.write(&mut writer),
            Message::Nack { seq } => {
                writer.map(1);
                writer.key("SeqNo").uint(*seq);
            }
            Message::Suspect(report) | Message::Dead(report) => report.write(&mut writer),
            Message::Alive(alive) => alive.write(&mut writer),
            Message::User(bytes) => writer.verbatim(bytes),
        }
        Bytes::from(writer.into_bytes())
    }

    fn kind(&self) -> u8 {
        match self {
            Message::Ping(_) => kind::PING,
            Message::IndirectPing(_) => kind::INDIRECT_PING,
            Message::Ack(_) => kind::ACK,
            Message::Nack { .. } => kind::NACK,
            Message::Suspect(_) => kind::SUSPECT,
            Message::Alive(_) => kind::ALIVE,
            Message::Dead(_) => kind::DEAD,
            Message::User(_) => kind::USER,
        }
    }
}

/// Writes 4 bytes for IPv4, 16 for IPv6, or `nil` without an address.
pub(super) fn write_address(writer: &mut Writer, addr: Option<IpAddr>) {
    match addr {
        Some(IpAddr::V4(four)) => writer.raw(&four.octets()),
        Some(IpAddr::V6(sixteen)) => writer.raw(&sixteen.octets()),
        None => writer.nil(),
    }
}
