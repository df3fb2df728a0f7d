//! The operations and results of a node that are plain data.

use std::collections::BTreeMap;

use bytes::Bytes;
use thiserror::Error;
use tidings_gossip::Name;
use tidings_gossip::serf::SerfCounters;
use tidings_gossip::swim;
use tidings_gossip::wire::serf::LamportTime;
use tokio::sync::mpsc;

/// Why a node has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The node has left the pool on request.
    Left,
    /// The node was stopped without leaving. The other members will detect it as failed.
    Stopped,
    /// Another node has the same name, and most members know that one by it. Serf agents exit with code 0 in this
    /// case.
    NameTaken {
        /// Number of members that voted.
        votes: usize,
        /// Number of members that know this node by the name.
        votes_for_us: usize,
    },
    /// A socket failed permanently.
    Failed(String),
}

/// A reply to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryReply {
    /// This member has received the query.
    Ack(Name),
    /// This member has responded with this payload.
    Response(Name, Bytes),
}

/// The replies to a query.
#[derive(Debug)]
pub struct QueryReplies {
    /// Lamport time of the query.
    pub ltime: LamportTime,
    /// Receives the replies. It ends when the query times out.
    pub receiver: mpsc::Receiver<QueryReply>,
}

/// An operation on the keyrings of all members. Keys are raw bytes, not base64.
#[derive(Clone, PartialEq, Eq)]
pub enum KeyOperation {
    /// Adds a key, with which members can then decrypt.
    Install(Vec<u8>),
    /// Makes an installed key the primary one, with which members encrypt.
    Use(Vec<u8>),
    /// Removes a key.
    Remove(Vec<u8>),
    /// Lists the installed keys.
    List,
}

impl std::fmt::Debug for KeyOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            KeyOperation::Install(_) => "Install",
            KeyOperation::Use(_) => "Use",
            KeyOperation::Remove(_) => "Remove",
            KeyOperation::List => "List",
        })
    }
}

/// The combined responses of all members to a [`KeyOperation`] (serf: keymanager.go `KeyResponse`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysReport {
    /// Messages by member name, mostly the reasons of failures.
    pub messages: BTreeMap<Name, Name>,
    /// Number of members that have each key, by the key in base64.
    pub keys: BTreeMap<Name, usize>,
    /// Number of members that have each key as their primary key.
    pub primary: BTreeMap<Name, usize>,
    /// Number of members in the pool.
    pub nodes: usize,
    /// Number of members that responded.
    pub responses: usize,
    /// Number of members that reported a failure.
    pub errors: usize,
}

/// A [`KeyOperation`] did not succeed on all members.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct KeysError {
    /// The error message, worded as in Serf: `1/2 nodes reported failure`.
    pub message: String,
    /// The responses of the members.
    pub report: KeysReport,
}

/// Counts failures of the sockets and the snapshot file, and messages that were dropped because a queue was full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeCounters {
    /// Datagrams that were dropped because the socket's buffer was full.
    pub datagrams_dropped: u64,
    /// Datagrams that the operating system rejected, for example because there is no route to the address.
    pub sends_failed: u64,
    /// Failed attempts to receive a datagram.
    pub receives_failed: u64,
    /// Failed attempts to accept a stream.
    pub accepts_failed: u64,
    /// Streams that were closed because their write queue was full.
    pub streams_overflowed: u64,
    /// Replies to this node's queries that were dropped because the caller read too slowly.
    pub replies_dropped: u64,
    /// Failed attempts to write the snapshot.
    pub snapshot_failures: u64,
}

/// Statistics of a node.
#[derive(Clone, Debug, Default)]
pub struct PoolStats {
    /// Number of members, including those that failed or left.
    pub members: usize,
    /// Number of failed members.
    pub failed: usize,
    /// Number of members that left.
    pub left: usize,
    /// Health score of memberlist. 0 is healthy.
    pub health_score: u32,
    /// The Lamport clocks of members, user events and queries.
    pub clocks: [LamportTime; 3],
    /// Lengths of the broadcast queues for intents, queries and user events.
    pub queues: [usize; 3],
    /// Whether messages are encrypted.
    pub encrypted: bool,
    /// How often the node's network coordinate became invalid and was reset.
    pub coordinate_resets: u64,
    /// Messages that the Serf layer dropped or rejected.
    pub serf: SerfCounters,
    /// Messages that the memberlist layer dropped or rejected.
    pub swim: swim::Counters,
    /// Failures of the sockets and the snapshot file.
    pub node: NodeCounters,
}
