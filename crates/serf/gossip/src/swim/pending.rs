//! Probes, streams and joins that wait for a peer.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;

use crate::name::Name;
use crate::time::Time;
use crate::wire::StreamReader;

/// A running probe.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) seq: u32,
    pub(super) node: Name,
    pub(super) sent: Time,
    pub(super) deadline: Time,
    /// Whether the probe timeout has expired and indirect pings were sent.
    pub(super) is_indirect: bool,
    pub(super) nacks_expected: u32,
    pub(super) nacks: u32,
    pub(super) acked_on_stream: bool,
    /// The timers for the probe timeout and the deadline.
    pub(super) timers: [(Time, u64); 2],
}

/// A ping that this node sends on behalf of another.
#[derive(Debug)]
pub(super) struct ProxyPing {
    /// Address of the requester.
    pub(super) to: SocketAddr,
    /// Sequence number of the request.
    pub(super) seq: u32,
    /// Whether the requester wants a nack if there is no ack.
    pub(super) nack: bool,
}

/// A stream that is open or being opened.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) peer: SocketAddr,
    pub(super) purpose: Purpose,
    pub(super) reader: StreamReader,
}

/// The purpose of a stream.
#[derive(Debug)]
pub(super) enum Purpose {
    /// A peer has opened the stream. Its first message determines the purpose.
    Accepted,
    /// Exchange the full state, to join a pool or to synchronize.
    PushPull { join: Option<u64> },
    /// Probe a member.
    Ping { seq: u32, node: Name },
    /// Send a message of the delegate.
    Message(Bytes),
}

/// A running join.
#[derive(Debug, Default)]
pub(super) struct Join {
    pub(super) waiting: VecDeque<SocketAddr>,
    pub(super) under_way: usize,
    pub(super) contacted: usize,
    pub(super) failures: Vec<(SocketAddr, String)>,
}
