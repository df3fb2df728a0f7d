//! Records every administrative request, permitted or denied, as an event of the topic `Audit`.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use tidings_event::{NewEvent, Timestamp};
use tidings_pacing::{Rate, RateLimiter};
use tidings_rare_warning::warn_rarely;
use tidings_timeline::CommandGroup;
use tokio::time::{Instant, timeout};
use tracing::error;

use crate::app::{App, ServerApp};
use crate::backend::Backend;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::peer_address::PeerAddress;
use crate::propose::propose;
use crate::request_body::read_body;
use crate::response::json_response;
use crate::upstream::{ForwardRequest, Upstream};

/// Where relays report the requests that they deny.
pub(crate) const DENIED_PATH: &str = "/v1/audit/denied";

const TOPIC: &str = "Audit";

/// Denied requests that are recorded. A stranger must not fill the timeline.
const DENIED_RATE: Rate = Rate {
    per_second: 2.0,
    burst: 100.0,
};

/// Characters of a request's target that are recorded. They fit into the key of an event.
const TARGET_CHARS_MAX: usize = 256;
/// Largest report of a relay.
const REPORT_BYTES_MAX: usize = 4 << 10;
/// How long a relay delays a denial for its report.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Limits how many denied requests are recorded. Permitted ones always are.
#[derive(Debug, Default)]
pub(crate) struct AuditLog {
    denied: Mutex<RateLimiter>,
}

/// An administrative request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Act {
    method: String,
    path: String,
    /// What the path names, without secrets.
    target: String,
    address: Option<IpAddr>,
}

/// An act with its result: the payload of an event, and the report of a relay.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AuditEntry {
    #[serde(flatten)]
    act: Act,
    /// Accessor ID of the caller's token.
    accessor: String,
    #[serde(skip_deserializing)]
    allowed: bool,
    status: u16,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    details: Option<Value>,
    /// The relay that has denied the request.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    relay: Option<Value>,
}

/// In the extensions of a response: what the request has created, which its path does not show. Never a secret.
#[derive(Clone, Debug)]
pub(crate) struct AuditDetails {
    /// Replaces the target of the path.
    pub(crate) target: Option<String>,
    pub(crate) details: Value,
}

impl Act {
    /// `path` is the pattern of the request's path.
    pub(crate) fn new(path: &str, request: &Request) -> Act {
        Act {
            method: request.method().as_str().to_owned(),
            path: path.to_owned(),
            target: target(path, request.uri().path()),
            address: address_of(request),
        }
    }

    /// The event's type, such as `PutWebhooks`.
    fn event_type(&self) -> String {
        let parts = self.path.split('/').filter(|part| !part.is_empty());
        let names = parts.filter(|part| *part != "v1" && !part.starts_with('{'));
        let words = names.flat_map(|name| name.split('-'));
        std::iter::once(&*self.method.to_ascii_lowercase())
            .chain(words)
            .filter_map(|word| word.split_at_checked(1))
            .map(|(first, rest)| first.to_ascii_uppercase() + rest)
            .collect()
    }
}

fn address_of(request: &Request) -> Option<IpAddr> {
    let peer = request.extensions().get::<PeerAddress>();
    peer.map(|peer| peer.0)
}

/// The variable parts of a path. A webhook can be named by its URL, which can contain a password.
fn target(pattern: &str, path: &str) -> String {
    let variable = pattern.split('/').zip(path.split('/'));
    let variable = variable.filter(|(pattern, _)| pattern.starts_with('{'));
    let names = variable.map(|(pattern, name)| {
        match name.contains("%3A") || name.contains("%3a") || name.contains(':') {
            true => "(a URL)",
            // It may be the token's secret, given by mistake.
            false if pattern == "{accessor}" && name.parse::<ulid::Ulid>().is_err() => {
                "(no accessor ID)"
            }
            false => name,
        }
    });
    let target = names.collect::<Vec<_>>().join("/");
    target.chars().take(TARGET_CHARS_MAX).collect()
}

impl AuditLog {
    /// Records an act with its result and the accessor ID of the caller's token. The caller gets the response afterwards,
    /// so that no act goes unrecorded. `is_executed`: a handler has made the response.
    pub(crate) async fn record(
        &self,
        app: &App,
        mut act: Act,
        accessor: String,
        is_executed: bool,
        (status, details): (StatusCode, Option<AuditDetails>),
    ) {
        let (target, details) = details.map(|it| (it.target, it.details)).unzip();
        if let Some(target) = target.flatten() {
            act.target = target;
        }
        let entry = AuditEntry {
            act,
            accessor,
            allowed: is_executed && status != StatusCode::FORBIDDEN,
            status: status.as_u16(),
            details,
            relay: None,
        };
        self.store(app, &entry).await;
    }

    async fn store(&self, app: &App, entry: &AuditEntry) {
        if !entry.allowed && !self.has_budget() {
            app.metrics.audit_dropped.increment();
            return;
        }
        let stored = match &app.backend {
            Backend::Server(_) => publish(app, entry).await.map_err(|error| error.message),
            Backend::Relay(upstream) => report(&**upstream, entry).await,
        };
        if let Err(reason) = stored {
            app.metrics.audit_dropped.increment();
            error!(
                reason,
                accessor = entry.accessor,
                method = entry.act.method,
                path = entry.act.path,
                target = entry.act.target,
                status = entry.status,
                "cannot record an administrative request on the timeline"
            );
        }
    }

    fn has_budget(&self) -> bool {
        let mut limiter = self.denied.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let has_any = limiter.wait(DENIED_RATE, now).is_zero();
        if has_any {
            limiter.record(1, DENIED_RATE, now);
        } else {
            warn_rarely!(
                (),
                "too many denied requests: the audit log leaves some out"
            );
        }
        has_any
    }
}

/// `POST /v1/audit/denied`, for relays.
pub(crate) async fn record_denied(
    app: ServerApp,
    caller: Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let relay = json!({ "Accessor": caller.identity().accessor, "Address": address_of(&request) });
    let body = read_body(&app, request.into_body(), REPORT_BYTES_MAX).await?;
    let mut entry: AuditEntry = serde_json::from_slice(&body)
        .map_err(|error| ApiError::bad_request("report_invalid", error.to_string()))?;
    entry.relay = Some(relay);
    // A server without a token has no audit log.
    if app.authorizer.requires_token() {
        app.audit_log.store(&app, &entry).await;
    }
    Ok(json_response(&json!({ "Done": true })))
}

/// Reports a denied request to a server. The error is a sentence.
async fn report(upstream: &dyn Upstream, entry: &AuditEntry) -> Result<(), String> {
    let body = serde_json::to_vec(entry).map_err(|error| error.to_string())?;
    let reporting = upstream.forward(ForwardRequest {
        method: Method::POST,
        target: DENIED_PATH.to_owned(),
        headers: HeaderMap::new(),
        body: body.into(),
    });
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

async fn publish(app: &App, entry: &AuditEntry) -> Result<(), ApiError> {
    let (act, accessor) = (&entry.act, entry.accessor.as_str());
    let payload = to_raw_value(entry).map_err(|error| ApiError::internal(error.to_string()))?;
    let event = NewEvent {
        topic: TOPIC.into(),
        r#type: act.event_type().into(),
        key: act.target.as_str().into(),
        namespace: "".into(),
        filter_keys: (!accessor.is_empty()).then(|| vec![accessor.into()]),
        id: None,
        time: Some(Timestamp::from(SystemTime::now())),
        node: None,
        source: None,
        report_key: None,
        payload: std::borrow::Cow::Owned(payload),
    };
    let mut group = CommandGroup::new();
    group.publish(&[event], &mut app.stamper(), &app.config.limits)?;
    propose(app, group).await?;
    Ok(())
}
