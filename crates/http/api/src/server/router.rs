//! Takes each request through validation, authorization and limits to its handler, or on a relay to a server.

use std::pin::pin;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use percent_encoding::percent_decode_str;
use tidings_api_types::ErrorCode;
use tidings_api_types::access::audit::AuditedRequest;
use tidings_backend::{Backend, Upstream};
use tokio::time::sleep;
use tracing::debug;

use crate::access::audit_log::{AuditDetails, audited_request};
use crate::access::authorizer::{Action, presented_token};
use crate::access::caller::Caller;
use crate::access::limits_by_address::{Caller as LimitedCaller, LimitsByAddress};
use crate::app::App;
use crate::app::inboxes::relay::RELAYED_PATH;
use crate::error::{ApiError, ApiResult};
use crate::handling::forward::{forward, forward_streaming};
use crate::handling::large_body::run_handler;
use crate::handling::request_body::{KeptMemory, with_decoded_body};
use crate::protocol::cors;
use crate::protocol::peer_address::PeerAddress;
use crate::resources::assistants::challenge::unauthorized;
use crate::resources::assistants::endpoint::MCP_PATH;
use crate::resources::assistants::routed_api::Routes;
use crate::resources::audit;
use crate::resources::erasures::ERASURES_PATH;
use crate::resources::inboxes::receive::DELIVERY_PATH;
use crate::resources::stream::{self, DisguisedStatus};
use crate::server::authorization::{Authorization, Denial};
use crate::server::revocation::until_revoked;
use crate::server::routes::{NOMAD_STREAM_PATH, Route, SNAPSHOT_PATH, needs_server, table};

/// Creates the router: every request passes the [`Gate`] before it reaches its handler.
pub(crate) fn router(app: &Arc<App>) -> Router {
    add_routes(app, Router::new())
}

fn add_routes(app: &Arc<App>, mut router: Router<Arc<App>>) -> Router {
    let mut table = table();
    table.retain(|route| !app.config.only_inboxes || route.action == Action::Deliver);
    for route in &table {
        let mut handler = route.handler.clone();
        if route.path == MCP_PATH {
            handler = handler.layer(Extension(Routes::new(self::router)));
        }
        router = router.route(route.path, handler);
    }
    let gate = Gate {
        app: Arc::clone(app),
        table: table.into(),
        authorization: Authorization::new(app),
    };
    router
        .fallback(|| async { not_found() })
        .layer(from_fn_with_state(gate, handle))
        .with_state(Arc::clone(app))
}

/// Validates and authorizes every request.
#[derive(Clone)]
struct Gate {
    app: Arc<App>,
    table: Arc<[Route]>,
    authorization: Authorization,
}

/// Responds to a request.
async fn handle(
    State(gate): State<Gate>,
    path: Option<MatchedPath>,
    request: Request,
    next: Next,
) -> Response {
    let app = &gate.app;
    app.metrics.requests.increment();
    let origins = &app.config.http.cors_origins;
    let origin = cors::allowed_origin(origins, request.headers());
    let path = path.as_ref().map_or("", MatchedPath::as_str);
    let mut response = match cors::preflight(origin, request.method(), request.headers()) {
        Some(response) => response,
        // A signature covers the bytes as they were sent, and the inbox's secret replaces the token.
        None if path == DELIVERY_PATH => run_handler(pin!(next.run(request))).await,
        None => {
            let respond = |request| gate.respond(path, request, next);
            run_handler(pin!(with_decoded_body(app, request, respond))).await
        }
    };
    cors::add_headers(origins, origin, response.headers_mut());
    let disguised = response.extensions().get::<DisguisedStatus>();
    let status = disguised.map_or(response.status(), |status| status.0);
    match status.as_u16() {
        400..=499 => app.metrics.responses_4xx.increment(),
        500..=599 => app.metrics.responses_5xx.increment(),
        _ => {}
    }
    response
}

/// Responds with `error` to a request on a connection beyond a limit.
pub(crate) fn reject_connection<B>(
    app: &App,
    request: &http::Request<B>,
    error: ApiError,
) -> Response {
    let headers = request.headers();
    let mut response = error_response(request.uri().path(), headers, error);
    let origins = &app.config.http.cors_origins;
    let origin = cors::allowed_origin(origins, headers);
    cors::add_headers(origins, origin, response.headers_mut());
    response
}

/// Gives a request of a trusted proxy the address of its client. The request counts as one connection of that address
/// until its response ends.
pub(crate) async fn identify_client(
    State(app): State<Arc<App>>,
    mut request: Request,
    next: Next,
) -> Response {
    let http = &app.config.http;
    let peer = request.extensions().get::<PeerAddress>().copied();
    let client = peer.map(|peer| http.trusted_proxies.client(peer, request.headers()));
    let Some(client) = client.filter(|client| Some(*client) != peer) else {
        return next.run(request).await;
    };
    request.extensions_mut().insert(client);
    let slot = match app.shared.limits_by_address.connect(client, http) {
        Ok(slot) => slot,
        Err(error) => return reject_connection(&app, &request, error),
    };
    next.run(request).await.map(|body| {
        Body::new(body.map_err(move |error| {
            // The body owns the slot.
            let _ = &slot;
            error
        }))
    })
}

impl Gate {
    /// Passes an authorized request to its handler, or, on a relay, to a server.
    async fn respond(&self, path: &str, request: Request, next: Next) -> Response {
        let app = &*self.app;
        let audited = self.to_audit(path, &request);
        let request = match self.check(path, request).await {
            Ok(request) => request,
            Err(response) => {
                // After a server error, the caller is unknown and nothing was decided.
                if let Some(audited) = audited.filter(|_| response.status().is_client_error()) {
                    let accessor = response.extensions().get::<DeniedAccessor>();
                    let accessor = accessor.map_or(String::new(), |it| it.0.clone());
                    let result = (response.status(), None);
                    audit::record(app, audited, accessor, false, result).await;
                }
                return *response;
            }
        };
        let Some(caller) = request.extensions().get::<Caller>().cloned() else {
            return error_response(path, request.headers(), ApiError::permission_denied());
        };
        // The form of an error depends on the headers only for event streams.
        let headers = match path == NOMAD_STREAM_PATH && caller.is_revocable() {
            true => request.headers().clone(),
            false => HeaderMap::new(),
        };
        let execute = |request| self.execute(path, request, next);
        let executed = until_revoked(&caller, request, execute).await;
        let mut response = executed.unwrap_or_else(|error| error_response(path, &headers, error));
        let status = response.status();
        // An erasure has audit events of its own.
        let audited =
            audited.filter(|_| !path.starts_with(ERASURES_PATH) || status == StatusCode::FORBIDDEN);
        // The server records what a relay forwards.
        if let Some(audited) = audited.filter(|_| matches!(app.backend, Backend::Server(_))) {
            let accessor = caller.identity().accessor.clone();
            let result = (status, response.extensions_mut().remove::<AuditDetails>());
            audit::record(app, audited, accessor, true, result).await;
        }
        // Fails closed: a handler that has not limited the events to those of the caller sends nothing.
        let is_error = status.is_client_error() || status.is_server_error();
        if !is_error && caller.must_withhold() {
            return error_response(path, &headers, ApiError::permission_denied());
        }
        response
    }

    async fn execute(&self, path: &str, mut request: Request, next: Next) -> Response {
        let Some(upstream) = self.upstream(path) else {
            let kept = (request.method() != Method::GET).then(KeptMemory::default);
            if let Some(kept) = &kept {
                request.extensions_mut().insert(kept.clone());
            }
            return next.run(request).await;
        };
        let forwarded = match path {
            SNAPSHOT_PATH | RELAYED_PATH => forward_streaming(upstream, request).await,
            _ => forward(&self.app, upstream, request).await,
        };
        forwarded.unwrap_or_else(IntoResponse::into_response)
    }

    /// What the audit log records about the request; `None` if it records nothing. A server without a token cannot
    /// tell its callers apart.
    fn to_audit(&self, path: &str, request: &Request) -> Option<AuditedRequest> {
        let app = &self.app;
        if !app.authorizer.requires_token() && matches!(app.backend, Backend::Server(_)) {
            return None;
        }
        let mut routes = self.table.iter();
        let route = routes.find(|it| it.path == path && it.method == *request.method())?;
        route
            .action
            .is_audited()
            .then(|| audited_request(path, request))
    }

    /// The servers to forward to, if this agent is a relay and cannot handle the path itself.
    fn upstream(&self, path: &str) -> Option<&Arc<dyn Upstream>> {
        let Backend::Relay(upstream) = &self.app.backend else {
            return None;
        };
        needs_server(&self.table, path).then_some(upstream)
    }

    /// Returns the request if it is valid and authorized, and an error response otherwise.
    async fn check(&self, path: &str, request: Request) -> Result<Request, Box<Response>> {
        if path.is_empty() {
            return Err(Box::new(not_found()));
        }
        let (mut parts, mut body) = request.into_parts();
        let reject = |error| Box::new(error_response(path, &parts.headers, error));
        self.check_target(&parts.uri).map_err(reject)?;
        if path == MCP_PATH {
            let checked = self.app.authorizer.check_own_origin(&parts);
            checked.map_err(reject)?;
        }
        let declared: Vec<&Route> = self.table.iter().filter(|it| it.path == path).collect();
        // HEAD is allowed wherever GET is, except for the stream, as in Nomad.
        let method = match &parts.method {
            &Method::HEAD if path != NOMAD_STREAM_PATH => &Method::GET,
            method => method,
        };
        let route = declared.iter().find(|route| route.method == *method);
        let action = route.map(|route| route.action);
        if action.is_none() && !declared.is_empty() {
            return Err(Box::new(method_not_allowed(path, &declared)));
        }
        let authorizing =
            (self.authorization).authorize_or_confirm_denial(action, &parts, &mut body);
        let mut caller = match authorizing.await {
            Ok(caller) => caller,
            Err(denial) => return Err(Box::new(self.deny(path, &parts, denial).await)),
        };
        // A supervisor would restart an agent whose health check fails, and a relay would miss revocations.
        if !matches!(action, Some(Action::ReadHealth | Action::CheckTokens)) {
            body = self.limit_rate(&caller, &parts, body).map_err(reject)?;
            let App {
                shared,
                config,
                metrics,
                ..
            } = &*self.app;
            let opened = shared
                .team_shares
                .open_request(caller.team(), config, metrics);
            caller.open_request = opened.map_err(reject)?;
        }
        if let Backend::Server(timeline) = &self.app.backend
            && action.is_some_and(Action::returns_events)
            && let Err(failure) = timeline.catch_up_with_erasures().await
        {
            // Clients of all versions send a request with this code to another server.
            return Err(reject(ApiError::unavailable(
                ErrorCode::NoLeader,
                failure.message,
            )));
        }
        parts.extensions.insert(caller);
        Ok(Request::from_parts(parts, body))
    }

    /// Checks the path and the query string.
    fn check_target(&self, uri: &Uri) -> ApiResult<()> {
        let query_max = self.app.config.http.query_bytes_max;
        if uri.query().is_some_and(|query| query.len() > query_max) {
            let message = format!(
                "the query string has more than {query_max} bytes: split it into several requests"
            );
            return Err(ApiError::new(ErrorCode::QueryTooLong, message));
        }
        if percent_decode_str(uri.path()).decode_utf8().is_err() {
            let message =
                "the decoded path is not UTF-8: encode names as UTF-8 before percent-encoding them";
            return Err(ApiError::new(ErrorCode::PathInvalid, message));
        }
        Ok(())
    }

    /// Counts and logs a denial. Delays the response if the token may be a guess.
    async fn deny(&self, path: &str, parts: &Parts, denial: Denial) -> Response {
        let Denial { error, accessor } = denial;
        self.app.metrics.requests_denied.increment();
        debug!(code = %error.details.code, accessor, path, "denied a request");
        let peer = parts.extensions.get::<PeerAddress>().copied();
        let has_token = presented_token(&parts.headers).is_some();
        if has_token || parts.headers.contains_key(header::AUTHORIZATION) {
            self.app.refusal_log.record(peer, &accessor, &error);
        }
        let is_wrong_token = has_token && accessor.is_empty() && error.is_denial();
        if let Some(peer) = peer.filter(|_| is_wrong_token) {
            sleep(self.app.shared.wrong_tokens.record(peer)).await;
        }
        let lacks_valid_token =
            error.details.code == ErrorCode::PermissionDenied && (is_wrong_token || !has_token);
        let mut response = error_response(path, &parts.headers, error);
        if path == MCP_PATH && lacks_valid_token {
            response = unauthorized(&self.app, has_token);
        } else if is_wrong_token {
            // RFC 6750 §3. A client that has sent no token learns from this that a proxy has added one.
            let challenge = HeaderValue::from_static("Bearer error=\"invalid_token\"");
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, challenge);
        }
        response.extensions_mut().insert(DeniedAccessor(accessor));
        response
    }

    /// Applies the limits on what one caller may send per second.
    fn limit_rate(&self, caller: &Caller, parts: &Parts, mut body: Body) -> ApiResult<Body> {
        let (limits, http) = (&self.app.shared.limits_by_address, &self.app.config.http);
        if http.team_bytes_per_second_max.is_some()
            && caller.team().is_limited()
            && !body.is_end_stream()
        {
            let team = LimitedCaller::Team(caller.team().clone());
            limits.admit(&team, http)?;
            body = limits.measure(team, http, body);
        }
        if !LimitsByAddress::are_rates_limited(http) {
            return Ok(body);
        }
        let limited = LimitedCaller::new(&caller.identity().accessor, parts.extensions.get());
        limits.admit(&limited, http)?;
        Ok(limits.measure(limited, http, body))
    }
}

/// In the response to a denied request: who sent it.
#[derive(Clone)]
struct DeniedAccessor(String);

/// The error in the form that clients of this path expect.
fn error_response(path: &str, request: &HeaderMap, error: ApiError) -> Response {
    match path {
        NOMAD_STREAM_PATH => stream::error_response(request, error),
        _ => error.into_response(),
    }
}

fn not_found() -> Response {
    ApiError::new(
        ErrorCode::NoSuchPath,
        "there is no such path: GET /v1/openapi.json describes all paths",
    )
    .into_response()
}

fn method_not_allowed(path: &str, declared: &[&Route]) -> Response {
    let allowed: Vec<&str> = declared.iter().map(|route| route.method.as_str()).collect();
    let allowed = allowed.join(", ");
    let message = match path {
        NOMAD_STREAM_PATH => String::from("Invalid method"),
        _ => format!("this path does not support the method: use {allowed}"),
    };
    let error = ApiError::new(ErrorCode::MethodNotAllowed, message);
    let mut response = error_response(path, &HeaderMap::new(), error);
    if let Ok(allowed) = HeaderValue::from_str(&allowed) {
        response.headers_mut().insert(header::ALLOW, allowed);
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tower::ServiceExt;

    use super::*;
    use crate::app::ApiShared;
    use crate::config::token::Token;
    use crate::config::{ApiConfig, HttpConfig};
    use crate::memory_timeline::MemoryTimeline;

    #[tokio::test]
    async fn undeclared_route_is_denied() {
        for token in [None, Token::new("secret")] {
            let http = HttpConfig {
                token,
                ..HttpConfig::default()
            };
            let config = ApiConfig {
                http,
                ..ApiConfig::default()
            };
            let shared = ApiShared::new(tidings_fixtures::rules());
            let app = Arc::new(App::new(MemoryTimeline::new().into(), config, &shared));
            let undeclared = Router::new().route("/v1/undeclared", get(|| async { "secret" }));
            let request = http::Request::get("/v1/undeclared")
                .header("x-nomad-token", "secret")
                .body(Body::empty())
                .unwrap();
            let response = add_routes(&app, undeclared).oneshot(request).await.unwrap();
            assert_eq!(response.status(), StatusCode::FORBIDDEN);
        }
    }
}
