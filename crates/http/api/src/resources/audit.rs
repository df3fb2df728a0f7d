//! Records every administrative request, permitted or denied, as an event of the topic `Audit`. Relays report the
//! requests that they deny to `/v1/audit/denied`.

use std::time::Duration;

use axum::extract::Request;
use http::{Method, StatusCode};
use serde_json::value::to_raw_value;
use tidings_api_types::access::audit::{AuditEntry, AuditedRequest, ReportingRelay};
use tidings_api_types::{Done, ErrorCode};
use tidings_backend::{Backend, ForwardRequest, Upstream};
use tidings_encoding::NewEvent;
use tidings_timeline::CommandGroup;
use tokio::time::timeout;
use tracing::error;

use crate::access::audit_log::{AuditDetails, address_of, event_type};
use crate::access::caller::Caller;
use crate::app::{App, ServerApp};
use crate::error::{ApiError, ApiResult};
use crate::handling::propose::propose;
use crate::handling::request_body::read_limited;
use crate::protocol::clock;
use crate::protocol::response::json_response;

/// Where relays report the requests that they deny.
pub(crate) const DENIED_PATH: &str = "/v1/audit/denied";

const TOPIC: &str = "Audit";

/// Largest report of a relay.
const REPORT_BYTES_MAX: usize = 4 << 10;
/// How long a relay delays a denial for its report.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Records a request with its result and the accessor ID of the caller's token. The caller gets the response afterwards,
/// so that no request goes unrecorded. `is_executed`: a handler has made the response.
pub(crate) async fn record(
    app: &App,
    mut request: AuditedRequest,
    accessor: String,
    is_executed: bool,
    (status, details): (StatusCode, Option<AuditDetails>),
) {
    let (target, details) = details.map(|it| (it.target, it.details)).unzip();
    if let Some(target) = target.flatten() {
        request.target = target;
    }
    let entry = AuditEntry {
        request,
        accessor,
        allowed: is_executed && status != StatusCode::FORBIDDEN,
        status: status.as_u16(),
        details,
        relay: None,
    };
    store(app, &entry).await;
}

async fn store(app: &App, entry: &AuditEntry) {
    if !entry.allowed && !app.audit_log.has_budget() {
        app.metrics.audit_dropped.increment();
        return;
    }
    let stored = match &app.backend {
        Backend::Server(_) => publish(app, entry).await.map_err(|it| it.details.message),
        Backend::Relay(upstream) => report(&**upstream, entry).await,
    };
    if let Err(reason) = stored {
        app.metrics.audit_dropped.increment();
        error!(
            reason,
            accessor = entry.accessor,
            method = entry.request.method,
            path = entry.request.path,
            target = entry.request.target,
            status = entry.status,
            "cannot record an administrative request on the timeline"
        );
    }
}

/// `POST /v1/audit/denied`, for relays.
pub(crate) async fn record_denied(app: ServerApp, caller: Caller, request: Request) -> ApiResult {
    let relay = ReportingRelay {
        accessor: caller.identity().accessor.clone(),
        address: address_of(&request),
    };
    let body = read_limited(&app, request.into_body(), REPORT_BYTES_MAX).await?;
    let mut entry: AuditEntry = serde_json::from_slice(&body)
        .map_err(|error| ApiError::new(ErrorCode::ReportInvalid, error.to_string()))?;
    entry.relay = Some(relay);
    // A server without a token has no audit log.
    if app.authorizer.requires_token() {
        store(&app, &entry).await;
    }
    Ok(json_response(&Done::default()))
}

/// Reports a denied request to a server. The error is a sentence.
async fn report(upstream: &dyn Upstream, entry: &AuditEntry) -> Result<(), String> {
    let body = serde_json::to_vec(entry).map_err(|error| error.to_string())?;
    let reporting = upstream.forward(ForwardRequest::new(Method::POST, DENIED_PATH, body));
    match timeout(REPORT_WAIT_MAX, reporting).await {
        Ok(Ok(response)) if response.status == StatusCode::OK => Ok(()),
        Ok(Ok(response)) => Err(format!(
            "a server answered {}: upgrade the servers, or give this agent a token with the policy agent",
            response.status
        )),
        Ok(Err(failure)) => Err(failure.to_string()),
        Err(_) => Err(String::from("no server answered in time")),
    }
}

async fn publish(app: &App, entry: &AuditEntry) -> ApiResult<()> {
    let (request, accessor) = (&entry.request, entry.accessor.as_str());
    let payload = to_raw_value(entry).map_err(ApiError::internal)?;
    let event = NewEvent {
        topic: TOPIC.into(),
        r#type: event_type(request).into(),
        key: request.target.as_str().into(),
        namespace: "".into(),
        filter_keys: (!accessor.is_empty()).then(|| vec![accessor.into()]),
        id: None,
        time: Some(clock::now()),
        node: None,
        source: None,
        report_key: None,
        payload: payload.into(),
    };
    let mut group = CommandGroup::new();
    group.publish(&[event], &mut app.stamper(), &app.config.limits)?;
    propose(app, group).await?;
    Ok(())
}
