//! Configuration, commands and outputs of a Serf node.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use super::roster::RosterEvent;
use crate::name::Name;
use crate::swim::{self, ConfigError, Output};
use crate::time::Time;
use crate::wire::Alive;
use crate::wire::serf::{LamportTime, Query, Tags, TagsError, UserEvent};

/// Default limit for an encoded query (serf: config.go `QuerySizeLimit`).
pub const QUERY_BYTES_MAX: usize = 1024;

/// Default limit for an encoded response, including its relay header (serf: config.go `QueryResponseSizeLimit`).
pub const RESPONSE_BYTES_MAX: usize = 1024;

/// Intervals and timeouts of Serf (serf: config.go `DefaultConfig`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SerfTiming {
    /// How often failed and left members are checked for removal.
    pub reap_interval: Duration,
    /// How often the node tries to reconnect to a failed member.
    pub reconnect_interval: Duration,
    /// How long a failed member is kept.
    pub reconnect_timeout: Duration,
    /// How long a member that left is kept.
    pub tombstone_timeout: Duration,
    /// When leaving: how long to wait until the leave intent is broadcast, and again for memberlist's leave message.
    pub broadcast_timeout: Duration,
    /// When leaving: how long to wait afterwards, so that the messages spread through the pool.
    pub leave_propagate_delay: Duration,
}

impl Default for SerfTiming {
    fn default() -> SerfTiming {
        SerfTiming {
            reap_interval: Duration::from_secs(15),
            reconnect_interval: Duration::from_secs(30),
            reconnect_timeout: Duration::from_secs(24 * 3600),
            tombstone_timeout: Duration::from_secs(24 * 3600),
            broadcast_timeout: Duration::from_secs(5),
            leave_propagate_delay: Duration::from_secs(1),
        }
    }
}

/// Configuration of a Serf node.
#[derive(Debug)]
pub struct SerfConfig {
    /// Configuration of memberlist. Its `meta` is replaced by the encoded tags.
    pub swim: swim::Config,
    /// Tags of the node.
    pub tags: Tags,
    /// Intervals and timeouts.
    pub timing: SerfTiming,
    /// Maximum length of an encoded user event to send. Serf agents use 512 by default, and at most 9216.
    pub event_bytes_max: usize,
    /// Maximum length of an encoded query to send.
    pub query_bytes_max: usize,
    /// Maximum length of an encoded query response to send.
    pub response_bytes_max: usize,
    /// Whether to report events that were sent before this node joined.
    pub replay: bool,
    /// Whether to enable the tidings extension. Events and queries are gossiped immediately, and tidings nodes
    /// exchange events reliably and in order. Serf agents in the pool are not affected.
    pub extension: bool,
}

impl SerfConfig {
    /// Serf's default configuration, with no tags and with the tidings extension.
    pub fn new(swim: swim::Config) -> SerfConfig {
        SerfConfig {
            swim,
            tags: Tags::default(),
            timing: SerfTiming::default(),
            event_bytes_max: 512,
            query_bytes_max: QUERY_BYTES_MAX,
            response_bytes_max: RESPONSE_BYTES_MAX,
            replay: false,
            extension: true,
        }
    }
}

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SerfConfigError {
    /// The tags are too long.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// The memberlist configuration is invalid.
    #[error(transparent)]
    Swim(#[from] ConfigError),
}

/// Why a user event was not sent. The first two messages are those of Serf agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum EventError {
    /// The name and the payload together exceed the limit.
    #[error("user event exceeds configured limit of {limit} bytes before encoding")]
    BeforeEncoding {
        /// The limit.
        limit: usize,
    },
    /// The encoded event exceeds the limit.
    #[error("encoded user event exceeds configured limit of {limit} bytes after encoding")]
    AfterEncoding {
        /// The limit.
        limit: usize,
    },
    /// The payload exceeds the limit for pools in which all members are tidings nodes.
    #[error("user event payload has {length} bytes; the limit is {limit}")]
    PayloadTooLong {
        /// The limit.
        limit: usize,
        /// Length of the payload.
        length: usize,
    },
}

/// A command to a Serf node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SerfCommand {
    /// Joins a pool. [`SerfOutput::JoinFinished`] reports the result.
    Join {
        /// Identifies the join in the result.
        join: u64,
        /// Addresses of members to contact.
        addresses: Vec<SocketAddr>,
    },
    /// Leaves the pool. [`SerfOutput::LeaveFinished`] follows.
    Leave,
    /// Marks a failed member as left.
    ForceLeave {
        /// Name of the member.
        node: Name,
        /// Whether to remove the member immediately.
        prune: bool,
    },
}

/// An action for the driver, or an event to report.
#[derive(Clone, Debug, PartialEq)]
pub enum SerfOutput {
    /// A datagram to send, or an action on a stream.
    Network(Output),
    /// A member has changed.
    Member(RosterEvent),
    /// A user event, from this node or another.
    UserEvent(UserEvent),
    /// Two nodes use the same name.
    Conflict {
        /// The known member, which keeps the name.
        known: Box<swim::Member>,
        /// The alive message of the other node.
        other: Box<Alive>,
    },
    /// A query that this node should answer with [`Serf::respond`](super::Serf::respond). Queries whose names begin
    /// with `_serf_` change the encryption keys. The owner of the keyring file handles them.
    Query(ReceivedQuery),
    /// A member has received a query of this node.
    QueryAck {
        /// Lamport time of the query.
        ltime: LamportTime,
        /// Name of the member.
        from: Name,
    },
    /// A member has responded to a query of this node.
    QueryResponse {
        /// Lamport time of the query.
        ltime: LamportTime,
        /// Name of the member.
        from: Name,
        /// Payload of the response.
        payload: Bytes,
    },
    /// The time for responses to a query of this node is over.
    QueryFinished {
        /// Lamport time of the query.
        ltime: LamportTime,
    },
    /// Result of a name conflict: another node uses this node's name, and the other members have voted on which
    /// node they know by it.
    ///
    /// Serf agents shut down unless more than half of the votes are for them, so also if there are no votes.
    NameConflictVotes {
        /// Number of votes.
        votes: usize,
        /// Number of votes for this node.
        votes_for_us: usize,
    },
    /// A join has finished.
    JoinFinished {
        /// The identifier from the command.
        join: u64,
        /// Number of addresses that were joined successfully.
        contacted: usize,
        /// The other addresses, with the reason of each failure.
        failures: Vec<(SocketAddr, String)>,
    },
    /// The node has left the pool, and the process may exit.
    LeaveFinished,
}

/// A query for this node. [`Serf::respond`](super::Serf::respond) consumes it, so each query has one response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedQuery {
    /// The query.
    pub query: Query,
    /// Later responses are ignored.
    pub deadline: Time,
}

/// Numbers of dropped or rejected messages since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SerfCounters {
    /// Messages that are invalid or have an impossible Lamport time.
    pub messages_rejected: u64,
    /// User events whose Lamport time is older than the event buffer, or older than the minimum time.
    pub events_too_old: u64,
    /// User events whose slot in the event buffer is full.
    pub events_rejected: u64,
    /// Messages dropped from full broadcast queues.
    pub queue_dropped: u64,
    /// Queries whose Lamport time is older than the query buffer, or older than the minimum time.
    pub queries_too_old: u64,
    /// Queries whose slot in the query buffer is full.
    pub queries_rejected: u64,
    /// Responses to queries that have ended or never existed.
    pub unexpected_responses: u64,
    /// Events of tidings nodes that this node missed and that no member has any more.
    pub events_lost: u64,
    /// Long payloads that this node did not request.
    pub payloads_rejected: u64,
}
