//! `GET /v1/status`, the health checks and the API description.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tidings_access::{Level, Right};
use tidings_api_types::ErrorCode;

use crate::access::caller::Caller;
use crate::app::App;
use crate::backend::Backend;
use crate::backend::timeline::Timeline;
use crate::backend::upstream::Upstream;
use crate::error::ApiError;
use crate::openapi::openapi;
use crate::protocol::response::json_response;
use crate::resources::servers;
use crate::resources::webhooks;

/// `Role` of a relay in `/v1/status`. A server has its Raft role.
const RELAY_ROLE: &str = "agent";

/// `GET /v1/status`.
pub(crate) async fn status(
    State(app): State<Arc<App>>,
    caller: Caller,
) -> Result<Response, ApiError> {
    if !caller.has_right(Right::Agents, Level::Read) {
        return Ok(json_response(&describe_briefly(&app)));
    }
    let mut description = match &app.backend {
        Backend::Server(timeline) => describe_server(&app, &**timeline).await?,
        Backend::Relay(upstream) => describe_relay(&app, &**upstream),
    };
    if !caller.has_right(Right::Servers, Level::Read)
        && let Some(sections) = description.as_object_mut()
    {
        sections.remove("Servers");
        sections.remove("Settings");
    }
    if let Some(pool) = &app.pool {
        description["Pool"] = pool.status_section().await;
    }
    for source in &app.status_sources {
        description[source.name()] = source.status_section();
    }
    Ok(json_response(&description))
}

/// What every client may know: enough to recognize the version and the timeline.
fn describe_briefly(app: &App) -> Value {
    let not_ready = app.backend.not_ready();
    let timeline = app.backend.timeline_id().map(|id| id.to_string());
    json!({
        "Version": app.config.version,
        "Node": app.config.node_name,
        "Region": app.config.region,
        "Ready": not_ready.is_none() && !app.shutdown.has_begun(),
        "Timeline": { "Id": timeline },
    })
}

/// The part that servers and relays have in common.
fn describe_agent(app: &App, role: &str, not_ready: Option<&str>) -> Value {
    let metrics = &app.metrics;
    json!({
        "Version": app.config.version,
        "Node": app.config.node_name,
        "Region": app.config.region,
        "UptimeSeconds": app.started.elapsed().as_secs(),
        "Role": role,
        "Ready": not_ready.is_none() && !app.shutdown.has_begun(),
        "NotReady": not_ready,
        "Http": {
            "Connections": metrics.connections.get(),
            "Streams": metrics.streams(),
            "StreamsLines": metrics.streams_lines.get(),
            "StreamsSse": metrics.streams_sse.get(),
            "StreamsWebSocket": metrics.streams_websocket.get(),
            "BlockingQueries": metrics.blocking_queries.get(),
        },
    })
}

fn describe_relay(app: &App, upstream: &dyn Upstream) -> Value {
    let not_ready = upstream.not_ready();
    let mut description = describe_agent(app, RELAY_ROLE, not_ready.as_deref());
    let id = upstream.timeline_id().map(|id| id.to_string());
    description["Timeline"] = json!({ "Id": id, "Newest": upstream.newest().get() });
    for (name, section) in upstream.status_sections() {
        description[name] = section;
    }
    description
}

async fn describe_server(app: &App, server: &dyn Timeline) -> Result<Value, ApiError> {
    let view = server.state();
    let webhooks = webhooks::metrics::status_section(Arc::clone(&view)).await?;
    let timeline = server.status();
    let broker = server.broker().stats();
    let mut description = describe_agent(app, &timeline.role, timeline.not_ready.as_deref());
    let id = view.timeline.map(|timeline| timeline.to_string());
    let mut add = |name: &str, section| description[name] = section;
    let last_contact = timeline.last_contact;
    let last_contact_ms =
        last_contact.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    add("Term", json!(timeline.term));
    add("Leader", json!(timeline.leader));
    add("LastContactMs", json!(last_contact_ms));
    add("Servers", servers::describe(&timeline.servers));
    add(
        "Timeline",
        json!({
            "Id": id,
            "Oldest": timeline.oldest.get(),
            "Newest": timeline.newest.get(),
            "StateIndex": view.index.get(),
            "Entries": view.entries_len(),
            "StateBytes": view.bytes,
            "StateBytesMax": timeline.state_bytes_max,
            "DedupeIds": view.dedupe_ids,
            "Senders": view.sequenced_publishers,
        }),
    );
    add(
        "Log",
        json!({
            "First": timeline.log_first,
            "Last": timeline.log_last,
            "Committed": timeline.log_committed,
            "Applied": timeline.log_applied,
            "Snapshot": timeline.snapshot,
            "QueuedGroups": timeline.queued_groups,
            "QueuedBytes": timeline.queued_bytes,
        }),
    );
    add(
        "Storage",
        json!({
            "Segments": timeline.segments,
            "HistoryBytes": timeline.history_bytes,
            "DiskFreeBytes": timeline.disk_free_bytes,
            "RingBytes": broker.ring_bytes,
            "RingOldest": broker.ring_oldest.get(),
            "HistoryReads": broker.history_reads,
            "ReadersHoldBytes": broker.history_buffer_bytes,
        }),
    );
    add("Webhooks", webhooks);
    add("Settings", json!(*view.settings));
    Ok(description)
}

/// `GET /v1/health/live`: succeeds while the process responds.
pub(crate) async fn live() -> Response {
    json_response(&json!({ "Live": true }))
}

/// `GET /v1/health/ready`: succeeds while the agent can accept and serve events.
pub(crate) async fn ready(State(app): State<Arc<App>>) -> Response {
    if app.shutdown.has_begun() {
        return ApiError::stopping().into_response();
    }
    match app.backend.not_ready() {
        None => json_response(&json!({ "Ready": true })),
        Some(reason) => ApiError::unavailable(ErrorCode::NotReady, reason).into_response(),
    }
}

/// `GET /v1/openapi.json`.
pub(crate) async fn description(State(app): State<Arc<App>>) -> Response {
    let mut description = openapi();
    description["info"]["version"] = Value::from(app.config.version.as_str());
    json_response(&description)
}
