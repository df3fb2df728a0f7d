//! Push/pull: two nodes exchange all members that they know, on a stream.

use std::net::IpAddr;
use std::ops::Range;

use bytes::Bytes;

use super::error::{WireError, check_length};
use super::message::{Versions, write_address};
use super::msgpack::{Field, Reader, Writer};
use crate::name::Name;

/// Maximum number of nodes in a push/pull. The largest reported Serf pool had 66,000.
pub const PUSH_PULL_NODES_MAX: usize = 1 << 17;

/// Maximum length of the delegate's state in a push/pull (memberlist: net.go `maxPushStateBytes`).
pub const USER_STATE_BYTES_MAX: usize = 20 << 20;

/// State of a member. Wire values: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum State {
    /// The member is alive.
    #[default]
    Alive = 0,
    /// A probe of the member failed.
    Suspect = 1,
    /// The member is dead.
    Dead = 2,
    /// The member has left.
    Left = 3,
}

impl State {
    /// Whether the member is dead or has left.
    pub fn is_gone(self) -> bool {
        matches!(self, State::Dead | State::Left)
    }
}

impl Field for State {
    fn read_from(&mut self, reader: &mut Reader, name: &'static str) -> Result<(), WireError> {
        *self = match reader.uint::<u8>(name)? {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Dead,
            3 => State::Left,
            found => {
                let what = "a node's state";
                return Err(WireError::UnknownType { what, found });
            }
        };
        Ok(())
    }
}

/// A member as the sender sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// Name of the member.
    pub name: Name,
    /// Address of the member.
    pub addr: Option<IpAddr>,
    /// Port of the member.
    pub port: u16,
    /// Metadata from the member's delegate.
    pub meta: Bytes,
    /// Highest known incarnation.
    pub incarnation: u32,
    /// State of the member.
    pub state: State,
    /// Supported protocol versions.
    pub versions: Versions,
}

impl NodeState {
    pub(super) fn read(reader: &mut Reader) -> Result<NodeState, WireError> {
        let mut node = NodeState::default();
        reader.fields(&mut [
            ("Name", &mut node.name),
            ("Addr", &mut node.addr),
            ("Port", &mut node.port),
            ("Meta", &mut node.meta),
            ("Incarnation", &mut node.incarnation),
            ("State", &mut node.state),
            ("Vsn", &mut node.versions),
        ])?;
        Ok(node)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.map(7);
        write_address(writer.key("Addr"), self.addr);
        writer.key("Incarnation").uint(self.incarnation);
        writer.key("Meta").raw_or_nil(&self.meta);
        writer.key("Name").raw(self.name.as_ref());
        writer.key("Port").uint(self.port);
        writer.key("State").uint(self.state as u8);
        self.versions.write(writer.key("Vsn"));
    }
}

/// The message that each side of a push/pull sends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushPull {
    /// Whether the node that started the push/pull is joining. The response repeats the value.
    pub join: bool,
    /// All known members.
    pub nodes: Vec<NodeState>,
    /// State of the delegate.
    pub user_state: Bytes,
}

/// The encoded entries of all known members, for outgoing push/pull messages. Incoming messages are compared with them:
/// entries with the same bytes contain nothing new and are not decoded.
#[derive(Debug, Default)]
pub(crate) struct EncodedNodes {
    bytes: Bytes,
    /// By name: the position of the entry, and whether an identical entry from another node can be skipped.
    nodes: Vec<(Name, Range<u32>, bool)>,
}

impl EncodedNodes {
    /// Encodes entries that are sorted by name.
    pub(crate) fn new(nodes_by_name: impl Iterator<Item = NodeState>) -> EncodedNodes {
        let (mut writer, mut nodes, mut begin) = (Writer::default(), Vec::new(), 0);
        for node in nodes_by_name {
            node.write(&mut writer);
            let end = writer.len() as u32;
            // A suspect entry from another node confirms the suspicion, so it must be decoded.
            nodes.push((node.name, begin..end, node.state != State::Suspect));
            begin = end;
        }
        let bytes = Bytes::from(writer.into_bytes());
        EncodedNodes { bytes, nodes }
    }

    /// Returns the length of the entry at index `at` if `bytes` start with it and it can be skipped.
    pub(super) fn known_len(&self, at: usize, bytes: &[u8]) -> Option<usize> {
        let (_, range, is_known) = self.nodes.get(at)?;
        let own = &self.bytes[range.start as usize..range.end as usize];
        (*is_known && bytes.starts_with(own)).then_some(own.len())
    }

    /// The index after the entry with this name.
    pub(super) fn index_after(&self, name: &Name) -> usize {
        match self.nodes.binary_search_by(|(known, ..)| known.cmp(name)) {
            Ok(at) => at + 1,
            Err(at) => at,
        }
    }

    /// Writes a push/pull message with these entries.
    pub(super) fn write(&self, writer: &mut Writer, join: bool, user_state: &[u8]) {
        writer.reserve(64 + self.bytes.len() + user_state.len());
        write_header(writer, join, self.nodes.len(), user_state.len());
        writer.verbatim(&self.bytes);
        writer.verbatim(user_state);
    }
}

fn write_header(writer: &mut Writer, join: bool, nodes: usize, user_state_bytes: usize) {
    writer.map(3);
    writer.key("Join").bool(join);
    writer.key("Nodes").uint(nodes as u64);
    writer.key("UserStateLen").uint(user_state_bytes as u64);
}

/// The fields before the entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) join: bool,
    pub(super) nodes: usize,
    pub(super) user_state_bytes: usize,
}

impl Header {
    pub(super) fn read(reader: &mut Reader) -> Result<Header, WireError> {
        let mut header = Header::default();
        reader.fields(&mut [
            ("Nodes", &mut header.nodes),
            ("UserStateLen", &mut header.user_state_bytes),
            ("Join", &mut header.join),
        ])?;
        check_length("nodes in a push/pull", header.nodes, PUSH_PULL_NODES_MAX)?;
        let state_bytes = header.user_state_bytes;
        check_length("bytes of user state", state_bytes, USER_STATE_BYTES_MAX)?;
        Ok(header)
    }
}

impl PushPull {
    pub(super) fn write(&self, writer: &mut Writer) {
        write_header(writer, self.join, self.nodes.len(), self.user_state.len());
        for node in &self.nodes {
            node.write(writer);
        }
        writer.verbatim(&self.user_state);
    }
}
