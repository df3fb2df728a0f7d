//! Communication with the other servers: discovery, cluster formation, requests and responses.
//!
//! ```text
//!  engine ──▶ network ──▶ link ──▶ connection ══ packets with messages ══▶ service ──▶ engine, queue
//!  Replica ─▶ forwarder ──▶  │
//!              local_server ─┴─ formation: greet other servers, form or join a cluster
//!                               leader_tasks: create the timeline, promote servers
//! ```
//!
//! Each connection has one direction: the server that opened it sends requests, and the other one responds.
//! There are four connections to each server, so that urgent requests, log entries, commands and snapshots do
//! not delay each other.

mod connection;
mod connection_limits;
mod discover;
mod forwarder;
mod known_servers;
mod link;
mod listener;
mod local_server;
mod membership;
mod network;
mod service;
mod snapshot_transfer;
mod wire;

pub(crate) use connection::CallError;
pub use discover::{DiscoverError, ServerInfo, discover};
pub(crate) use forwarder::Forwarder;
pub(crate) use link::Links;
pub(crate) use listener::accept_connections;
pub(crate) use local_server::LocalServer;
pub(crate) use membership::formation::Formation;
pub(crate) use membership::identity_writer::IdentityWriter;
pub(crate) use membership::leader_tasks::LeaderTasks;
pub(crate) use membership::leadership::Leadership;
pub(crate) use membership::removal_detector::RemovalDetector;
pub(crate) use network::Network;
pub(crate) use service::PeerService;
pub(crate) use snapshot_transfer::{SegmentRecord, SnapshotReceiver};
pub(crate) use wire::message::{
    ChangeRequest, ChangeResponse, MemberListRequest, MemberListResponse, ReadIndexRequest,
    ReadIndexResponse, kind,
};
