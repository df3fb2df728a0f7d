//! `GET /v1/status`, the health checks and the API description.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tidings_access::{Level, Right};
use tidings_api_types::status::{
    AgentStatus, HttpStatus, Live, LogStatus, Ready, StorageStatus, TimelineStatus,
};
use tidings_api_types::status_sections::CompressionSection;
use tidings_api_types::{ErrorCode, OPENAPI_DOCUMENT};
use tidings_backend::{Backend, Timeline, Upstream};

use crate::access::caller::Caller;
use crate::app::App;
use crate::error::{ApiError, ApiResult};
use crate::protocol::response::json_response;
use crate::resources::{servers, webhooks};

/// `Role` of a relay in `/v1/status`. A server has its Raft role.
const RELAY_ROLE: &str = "agent";

/// `GET /v1/status`.
pub(crate) async fn status(State(app): State<Arc<App>>, caller: Caller) -> ApiResult {
    if !caller.has_right(Right::Agents, Level::Read) {
        let not_ready = app.backend.not_ready();
        return Ok(json_response(&describe_briefly(&app, not_ready.as_deref())));
    }
    let mut status = match &app.backend {
        Backend::Server(timeline) => describe_server(&app, &**timeline).await?,
        Backend::Relay(upstream) => describe_relay(&app, &**upstream),
    };
    if !caller.has_right(Right::Servers, Level::Read) {
        (status.servers, status.settings) = (None, None);
    }
    if let Some(pool) = &app.shared.pool {
        status.set_section(&pool.status_section().await);
    }
    if let Some(spool) = app.inboxes.status_section() {
        status.set_section(&spool);
    }
    for source in &app.shared.status_sources {
        source.add_section(&mut status);
    }
    Ok(json_response(&status))
}

/// What every client may know: enough to recognize the version and the timeline.
fn describe_briefly(app: &App, not_ready: Option<&str>) -> AgentStatus {
    AgentStatus {
        version: app.config.version.clone(),
        commit: app.config.commit.clone(),
        node: app.config.node_name.clone(),
        region: app.config.region.clone(),
        ready: not_ready.is_none() && !app.shutdown.has_begun(),
        timeline: TimelineStatus {
            id: app.backend.timeline_id().map(|id| id.to_string()),
            ..TimelineStatus::default()
        },
        ..AgentStatus::default()
    }
}

/// The part that servers and relays have in common.
fn describe_agent(app: &App, role: &str, not_ready: Option<&str>) -> AgentStatus {
    let metrics = &app.metrics;
    AgentStatus {
        uptime_seconds: Some(app.shared.started.elapsed().as_secs()),
        role: Some(role.to_owned()),
        not_ready: Some(not_ready.map(str::to_owned)),
        http: Some(HttpStatus {
            connections: metrics.connections.get(),
            streams: metrics.streams(),
            streams_lines: metrics.streams_lines.get(),
            streams_sse: metrics.streams_sse.get(),
            streams_web_socket: metrics.streams_websocket.get(),
            blocking_queries: metrics.blocking_queries.get(),
        }),
        ..describe_briefly(app, not_ready)
    }
}

fn describe_relay(app: &App, upstream: &dyn Upstream) -> AgentStatus {
    let mut status = describe_agent(app, RELAY_ROLE, upstream.not_ready().as_deref());
    status.timeline.newest = Some(upstream.newest());
    upstream.add_sections(&mut status);
    status
}

async fn describe_server(app: &App, server: &dyn Timeline) -> ApiResult<AgentStatus> {
    let view = server.state();
    let webhooks = webhooks::metrics::status_section(Arc::clone(&view)).await?;
    let timeline = server.status();
    let broker = server.broker().stats();
    let mut agent = describe_agent(app, &timeline.role, timeline.not_ready.as_deref());
    let compression = &timeline.compression;
    if compression.enabled || compression.segments > 0 {
        agent.set_section(&CompressionSection {
            enabled: compression.enabled,
            segments: compression.segments,
            plain_bytes: compression.plain_bytes,
            backlog_segments: compression.backlog_segments,
            failure: compression.failure.clone(),
        });
    }
    let servers = timeline.servers.into_iter().map(servers::describe);
    Ok(AgentStatus {
        term: Some(timeline.term),
        leader: Some(timeline.leader),
        last_contact_ms: Some(timeline.last_contact.map(servers::millis)),
        servers: Some(servers.collect()),
        timeline: TimelineStatus {
            id: view.timeline.map(|timeline| timeline.to_string()),
            oldest: Some(timeline.oldest),
            newest: Some(timeline.newest),
            state_index: Some(view.index),
            entries: Some(view.entries_len() as u64),
            state_bytes: Some(view.bytes),
            state_bytes_max: Some(timeline.state_bytes_max),
            dedupe_ids: Some(view.dedupe_ids as u64),
            senders: Some(view.sequenced_publishers as u64),
        },
        log: Some(LogStatus {
            first: timeline.log_first,
            last: timeline.log_last,
            committed: timeline.log_committed,
            applied: timeline.log_applied,
            snapshot: timeline.snapshot,
            queued_groups: timeline.queued_groups,
            queued_bytes: timeline.queued_bytes,
        }),
        storage: Some(StorageStatus {
            segments: timeline.segments,
            history_bytes: timeline.history_bytes,
            disk_free_bytes: timeline.disk_free_bytes,
            ring_bytes: broker.ring_bytes,
            ring_oldest: broker.ring_oldest,
            history_reads: broker.history_reads,
            readers_hold_bytes: broker.history_buffer_bytes,
        }),
        webhooks: Some(webhooks),
        settings: Some(json!(*view.settings)),
        ..agent
    })
}

/// `GET /v1/health/live`: succeeds while the process responds.
pub(crate) async fn live() -> Response {
    json_response(&Live { live: true })
}

/// `GET /v1/health/ready`: succeeds while the agent can accept and serve events.
pub(crate) async fn ready(State(app): State<Arc<App>>) -> Response {
    if app.shutdown.has_begun() {
        return ApiError::stopping().into_response();
    }
    match app.backend.not_ready() {
        None => json_response(&Ready { ready: true }),
        Some(reason) => ApiError::unavailable(ErrorCode::NotReady, reason).into_response(),
    }
}

/// `GET /v1/openapi.json`.
pub(crate) async fn description(State(app): State<Arc<App>>) -> ApiResult {
    let mut description: serde_json::Value = serde_json::from_str(OPENAPI_DOCUMENT)
        .map_err(|error| ApiError::internal(format!("the OpenAPI document is invalid: {error}")))?;
    description["info"]["version"] = Value::from(app.config.version.as_str());
    Ok(json_response(&description))
}
