//! The HTTP API of an agent.
//!
//! ```text
//! server ─▶ connection ─▶ HTTP/1 or HTTP/2 ─▶ router (validate, authorize) ─▶ handler
//!
//! path                              handler            uses
//! /v1/event/stream, GET /v1/events  stream             Timeline (broker), or Upstream on a relay
//! POST /v1/events                   publish            Timeline, or Upstream on a relay
//! /v1/events/{index}/reporters      reporters          Timeline
//! /v1/state                         state              Timeline
//! /v1/agent/self, /v1/jobs, …       nomad_api          Timeline
//! /v1/history                       history, digests,  Timeline
//!                                   history_chain
//! /v1/snapshot                      snapshot           Timeline
//! /v1/catalog                       catalog            Timeline
//! /v1/webhooks, /v1/deliveries      webhooks           Timeline
//! /v1/counters                      counters           Timeline
//! /v1/servers, /v1/addresses        servers            Timeline
//! /v1/audit/denied                  audit_log          Timeline
//! /v1/tokens                        tokens             Timeline
//! /v1/policies, /v1/issuers         policies, issuers  Timeline
//! /v1/apps                          applications       Timeline
//! /v1/gluster/settings              gluster_settings   Timeline
//! /v1/peers, /v1/listen             gluster_rest       Pool, Timeline
//! /v1/event/fire, /v1/event/list    user_events        Pool
//! /v1/status, /v1/health            status             all of them
//! /v1/metrics                       metrics_route      all of them
//! ```
//!
//! [`ApiServer`] accepts connections and enforces their limits. A [`Backend`] is either the [`Timeline`] of a server
//! or the [`Upstream`] of a relay, which forwards most requests to a server.
//!
//! The body of a stream polls its subscription directly. So the API fetches no events before the client reads, and
//! sends the bytes that all subscribers of the broker share.

#[cfg(test)]
extern crate self as tidings_api;

mod access;
mod app;
mod backend;
mod config;
mod error;
mod handling;
#[cfg(test)]
#[path = "../tests/api/memory_timeline.rs"]
mod memory_timeline;
mod metrics;
mod openapi;
mod protocol;
mod resources;
mod server;
mod shutdown;

pub use access::caller::{RESERVED_TOPIC_CODE, reserved_topic_reason};
pub use app::ApiShared;
pub use app::payload_validation::{INVALID_PAYLOAD_CODE, payload_validators};
pub use backend::Backend;
pub use backend::pool::{FireFailure, Pool, PoolEvent, PoolMember, RecordEvent};
pub use backend::relay_catalog::RelayCatalog;
pub use backend::status_source::{Metric, MetricFamily, StatusSource};
pub use backend::timeline::{
    CommandResult, PeersStatus, ProposeFailure, ReadFailure, ServerChange, ServerChangeFailure,
    ServerStatus, SnapshotReader, SnapshotWriter, Submitted, Timeline, TimelineStatus,
};
pub use backend::upstream::{
    FollowChunk, FollowEnd, FollowRequest, FollowStart, FollowStream, ForwardRequest,
    ForwardResponse, Upstream, UpstreamFailure,
};
pub use config::token::Token;
pub use config::{ApiConfig, ClientShare, HttpConfig, PublishConfig, StateConfig, StreamConfig};
pub use openapi::openapi;
pub use protocol::cors::{Origin, OriginError};
pub use protocol::trusted_proxies::TrustedProxies;
pub use resources::counters::CounterTask;
pub use resources::gluster::event::gluster_event;
pub use resources::gluster::settings::{GLUSTER_DENIED_HEADER, GLUSTER_SETTINGS};
pub use server::listener::ApiServer;
