//! Tests of the HTTP API over real sockets, with an in-memory timeline.

// Clippy permits this only in functions with the attribute `test`, not in their helpers.
#![allow(clippy::unwrap_used)]

mod access;
mod archived_frames;
mod catalog;
mod counters;
mod described_api;
mod digests;
mod explain;
mod gluster_rest;
mod gluster_settings;
mod gluster_stream;
mod gzip;
mod history;
mod history_chain;
mod inboxes;
mod issuers;
mod layers;
mod limits;
mod memory_timeline;
mod moments;
mod nomad_api;
mod proxies;
mod publish;
mod server;
mod servers;
mod severity;
mod sse;
mod state;
mod status;
mod stream;
mod support;
mod tls;
mod user_events;
mod webhooks;
mod websocket;
