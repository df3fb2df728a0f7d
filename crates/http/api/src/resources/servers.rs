//! `/v1/servers`: lists and changes the servers that store the timeline.

use std::time::Duration;

use axum::extract::{Path, RawQuery};
use axum::response::Response;
use serde_json::{Value, json};
use tidings_api_types::ErrorCode;
use tracing::info;

use crate::app::ServerApp;
use crate::backend::timeline::{ServerChange, ServerChangeFailure, ServerStatus};
use crate::error::ApiError;
use crate::protocol::query_parameters::QueryParameters;
use crate::protocol::response::json_response;

/// Longest name or ID of a server in a request.
const NAME_BYTES_MAX: usize = 256;

/// `GET /v1/servers`.
pub(crate) async fn list(app: ServerApp) -> Response {
    let servers = app.timeline.servers().await;
    let leader = servers.iter().find(|server| server.is_leader);
    let leader = leader.map(|leader| leader.name.clone());
    json_response(&json!({ "Servers": describe(&servers), "Leader": leader }))
}

/// `GET /v1/addresses`: what every client needs to fail over.
pub(crate) async fn addresses(app: ServerApp) -> Response {
    let servers = app.timeline.status().servers.into_iter();
    let servers: Value = servers.map(|it| json!({ "Http": it.http })).collect();
    json_response(&json!({ "Servers": servers }))
}

/// The servers as JSON. IDs are strings, because many JSON parsers lose precision of 64-bit integers.
pub(crate) fn describe(servers: &[ServerStatus]) -> Value {
    let describe = |server: &ServerStatus| {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        json!({
            "Id": server.id.to_string(),
            "Name": server.name,
            "Peer": server.peer,
            "Http": server.http,
            "Role": server.role,
            "Leader": server.is_leader,
            "LastContactMs": server.last_contact.map(millis),
            "Matched": server.matched,
            "ClockAheadMs": server.clock_ahead_ms,
        })
    };
    servers.iter().map(describe).collect()
}

/// `POST /v1/servers/{name}/promote`.
pub(crate) async fn promote(
    app: ServerApp,
    Path(name): Path<String>,
) -> Result<Response, ApiError> {
    change(&app, ServerChange::Promote(check_name(name)?)).await
}

/// `DELETE /v1/servers/{name}`.
pub(crate) async fn remove(app: ServerApp, Path(name): Path<String>) -> Result<Response, ApiError> {
    change(&app, ServerChange::Remove(check_name(name)?)).await
}

/// `POST /v1/servers/transfer-leader`.
pub(crate) async fn transfer_leader(
    app: ServerApp,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let query = QueryParameters::parse(query.as_deref());
    let to = query.get("to").map(|name| check_name(name.to_owned()));
    change(&app, ServerChange::TransferLeader(to.transpose()?)).await
}

fn check_name(name: String) -> Result<String, ApiError> {
    if name.len() > NAME_BYTES_MAX {
        return Err(ApiError::new(
            ErrorCode::ServerInvalid,
            format!(
                "the server's name has more than {NAME_BYTES_MAX} bytes: use a Name or Id from GET /v1/servers"
            ),
        ));
    }
    Ok(name)
}

async fn change(app: &ServerApp, change: ServerChange) -> Result<Response, ApiError> {
    app.timeline
        .change_servers(change.clone())
        .await
        .map_err(|failure| match failure {
            ServerChangeFailure::Rejected(message) => {
                ApiError::new(ErrorCode::ServersRefused, message)
            }
            ServerChangeFailure::NoLeader(message) => {
                ApiError::unavailable(ErrorCode::NoLeader, message)
            }
            ServerChangeFailure::Unfinished(message) => {
                ApiError::unavailable(ErrorCode::ChangeUnfinished, message)
            }
        })?;
    info!(?change, "changed the servers");
    let leader = app.timeline.status().leader;
    Ok(json_response(&json!({ "Done": true, "Leader": leader })))
}
