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

mod app;
mod applications;
mod audit_log;
mod auth;
mod backend;
mod blocking_query;
mod caller;
mod callers;
mod catalog;
mod config;
mod connection;
mod cors;
mod counters;
mod current_rules;
mod digests;
mod endless_response;
mod error;
mod filter_parameters;
mod forward;
mod frame_lines;
mod freshness;
mod gluster_event;
mod gluster_rest;
mod gluster_settings;
mod history;
mod history_chain;
mod issuers;
mod item_list;
mod jwt_callers;
mod limits_by_address;
#[cfg(test)]
#[path = "../tests/api/memory_timeline.rs"]
mod memory_timeline;
mod metrics;
mod metrics_route;
mod moment_parameters;
mod nomad_api;
mod openapi;
mod past_lists;
mod payload_validation;
mod peer_address;
mod permits;
mod policies;
mod pool;
mod propose;
mod publish;
mod query_parameters;
mod read_only;
mod relay_applications;
mod relay_callers;
mod relay_catalog;
mod replica;
mod reporters;
mod request_body;
mod response;
mod router;
mod routes;
mod sequence_header;
mod server;
mod servers;
mod shutdown;
mod snapshot;
mod stalled_streams;
mod state;
mod state_at;
mod state_topics;
mod status;
mod status_source;
mod stream;
mod time_parameters;
mod timeline;
mod token;
mod tokens;
mod upstream;
mod user_events;
mod webhook_metrics;
mod webhooks;
mod wrong_tokens;

pub use app::ApiShared;
pub use backend::Backend;
pub use caller::{RESERVED_TOPIC_CODE, reserved_topic_reason};
pub use config::{ApiConfig, ClientShare, HttpConfig, PublishConfig, StateConfig, StreamConfig};
pub use cors::{Origin, OriginError};
pub use counters::CounterTask;
pub use gluster_event::gluster_event;
pub use gluster_settings::{GLUSTER_DENIED_HEADER, GLUSTER_SETTINGS};
pub use openapi::openapi;
pub use payload_validation::{INVALID_PAYLOAD_CODE, payload_validators};
pub use peer_address::TrustedProxies;
pub use pool::{FireFailure, Pool, PoolEvent, PoolMember, RecordEvent};
pub use relay_catalog::RelayCatalog;
pub use server::ApiServer;
pub use status_source::{Metric, MetricFamily, StatusSource};
pub use timeline::{
    CommandResult, PeersStatus, ProposeFailure, ReadFailure, ServerChange, ServerChangeFailure,
    ServerStatus, SnapshotReader, SnapshotWriter, Submitted, Timeline, TimelineStatus,
};
pub use token::Token;
pub use upstream::{
    FollowChunk, FollowEnd, FollowRequest, FollowStart, FollowStream, ForwardRequest,
    ForwardResponse, Upstream, UpstreamFailure,
};
