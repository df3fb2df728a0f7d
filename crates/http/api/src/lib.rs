//! The HTTP API of an agent.
//!
//! The modules form layers. Each uses only those below it:
//!
//! ```text
//! server     accepts connections; validates and authorizes each request; `routes` lists all paths
//! resources  the handlers, in one file or folder for each resource
//! handling   what handlers share: bodies, fresh reads, proposals, blocking queries, forwarding
//! app        the state that all handlers share
//! released   answers for relays of released versions
//! access     callers, tokens, JWTs, limits for each client, entries of the audit log
//! config, metrics, shutdown
//! protocol   parameters, headers and client addresses, without state
//! error      error responses
//! ```
//!
//! [`ApiServer`] accepts connections and enforces their limits. A [`Backend`] is either the [`Timeline`] of a server
//! or the [`Upstream`] of a relay, which forwards most requests to a server.
//!
//! The body of a stream polls its subscription directly. So the API fetches no events before the client reads, and
//! sends the bytes that all subscribers of the broker share.
//!
//! # Invariants
//!
//! - A module uses only lower layers. A test checks that.
//! - A route without a declared action is denied.
//! - The text of an erasure exists only in the body of its requests. No error quotes that body, and a relay forwards it
//!   without storing it.
//! - Handlers get the `Caller`, and limit events to those that it may see. If a handler forgets that, the router sends
//!   no response.
//! - All requests with one token share one `Identity`, and end when it is revoked (`server/revocation.rs`). A change
//!   that was submitted is never answered with 403.
//! - Before a server rejects a token that a newer state might accept, it asks the leader to confirm that its own state
//!   is current (`access/denial_check.rs`).
//! - A credential that cannot be checked gets 503, never 403. Only issuers whose grants match a token can delay its
//!   request (`jwt_callers`).
//! - A server stores nothing about a sign-in (`docs/operating/sign-in.md`) and sets no cookie, so each step can go to
//!   another agent. No response or log has the client's secret.
//! - Memory is reserved before a body is decompressed, decoded, validated or mapped, from one budget for all ports, the
//!   local socket and the spool of inboxes (`app/request_memory.rs`). One request at a time may exceed the budget, so
//!   every acknowledged delivery can be stored.
//! - A name such as `deployment/web` can be read in several ways. An object with exactly that topic and key has
//!   priority (`resources/history/object_parameter.rs`).
//! - Every chunk of a stream ends with a whole line.
//! - `endless_response` sends event streams without the HTTP library, whose buffers would be four fifths of an idle
//!   subscriber's memory.
//! - For a client that does not read, the server holds at most the part that it is sending and the next one. It closes
//!   the connection after `http.write_stall`, and counts it.

#[cfg(test)]
extern crate self as tidings_api;

mod access;
mod app;
mod config;
mod error;
mod handling;
#[cfg(test)]
#[path = "../tests/api/memory_timeline.rs"]
mod memory_timeline;
mod metrics;
mod protocol;
mod released;
mod resources;
mod server;
mod shutdown;

pub use access::caller::reserved_name_reason;
pub use app::ApiShared;
pub use app::inboxes::{INBOX_ANSWER_WITHIN, InboxTask, InboxesConfig};
pub use app::payload_validation::payload_validators;
pub use app::relay_catalog::RelayCatalog;
pub use app::request_memory::{RequestMemory, Reservation, parsing_bytes};
pub use config::token::Token;
pub use config::{
    ApiConfig, ClientShare, HttpConfig, LinkConfig, PublishConfig, StateConfig, StreamConfig,
};
pub use handling::large_body::work_on_body;
pub use protocol::cors::{Origin, OriginError};
pub use protocol::trusted_proxies::TrustedProxies;
pub use resources::counters::CounterTask;
pub use resources::gluster::event::gluster_event;
pub use resources::gluster::settings::{GLUSTER_DENIED_HEADER, GLUSTER_SETTINGS};
pub use resources::history::chain::{chain_head, chain_part};
pub use server::listener::ApiServer;
pub use tidings_backend::{
    Backend, CommandResult, FireFailure, FollowChunk, FollowEnd, FollowRequest, FollowStart,
    FollowStream, ForwardRequest, ForwardResponse, Metric, MetricFamily, Pool, PoolEvent,
    PoolMember, ProposeFailure, ReadFailure, RecordEvent, ServerChange, ServerChangeFailure,
    ServerStatus, SnapshotReader, SnapshotWriter, StatusSource, Submitted, Timeline,
    TimelineStatus, Upstream, UpstreamFailure,
};
