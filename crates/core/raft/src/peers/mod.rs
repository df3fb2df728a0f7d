//! Communication with the other servers: discovery, cluster formation, requests and responses.
//!
//! ```text
//!  engine ──▶ network ──▶ link ──▶ connection ══ packets with messages ══▶ service ──▶ engine, queue
//!  Replica ─▶ forwarder ──▶  │
//!              local_server ─┴─ formation: greet other servers, form or join a cluster
//!                               leader_tasks: create the timeline, record settings, promote servers
//! ```
//!
//! Each connection has one direction: the server that opened it sends requests, and the other one responds.
//! There are four connections to each server, so that urgent requests, log entries, commands and snapshots do
//! not delay each other.

mod clocks;
mod connection;
mod connection_limits;
mod convert;
mod dead_leader;
mod discover;
mod formation;
mod forwarder;
mod identity_writer;
mod known_servers;
mod leader_tasks;
mod leadership;
mod link;
mod local_server;
mod memory_budget;
mod message;
mod network;
mod outage_log;
mod packet;
mod removal_detector;
mod secure_transport;
mod service;
mod snapshot_transfer;
mod tls;
mod transport;

pub(crate) use connection::CallError;
pub(crate) use connection_limits::accept_connections;
pub use discover::{DiscoverError, ServerInfo, discover};
pub(crate) use formation::Formation;
pub(crate) use forwarder::Forwarder;
pub(crate) use identity_writer::IdentityWriter;
pub(crate) use leader_tasks::LeaderTasks;
pub(crate) use leadership::Leadership;
pub(crate) use link::Links;
pub(crate) use local_server::LocalServer;
pub(crate) use message::{
    ChangeRequest, ChangeResponse, MemberListRequest, MemberListResponse, ReadIndexRequest,
    ReadIndexResponse, kind,
};
pub(crate) use removal_detector::RemovalDetector;
pub(crate) use service::PeerService;
pub(crate) use snapshot_transfer::{PartialSnapshot, SegmentRecord, SnapshotReceiver};
pub use tls::{PeersTls, TlsError};
pub use transport::{PeerStream, TcpTransport, Transport};
