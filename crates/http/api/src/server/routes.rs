//! The table of all routes: method, path, the action that a caller must be permitted, and the handler.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{self, MethodFilter, MethodRouter};
use futures_util::future::BoxFuture;
use http::{HeaderMap, Method, Uri};
use tidings_api_types::nomad::ENDPOINTS;

use crate::access::authorizer::Action;
use crate::app::App;
use crate::app::inboxes::relay::{KEYS_PATH, RELAYED_PATH};
use crate::resources::assistants::challenge::{self, METADATA_PATH};
use crate::resources::assistants::endpoint::{self, MCP_PATH};
use crate::resources::audit::{self, DENIED_PATH};
use crate::resources::inboxes::receive::DELIVERY_PATH;
use crate::resources::{
    applications, catalog, counters, erasures, gluster, history, inboxes, incidents, issuers,
    metrics, nomad_api, policies, publish, reporters, retention, servers, sign_in, snapshot, state,
    status, stream, tokens, user_events, webhooks,
};

/// The only path whose errors have Nomad's format.
pub(crate) const NOMAD_STREAM_PATH: &str = "/v1/event/stream";

/// A path whose bodies may be too large for memory.
pub(crate) const SNAPSHOT_PATH: &str = "/v1/snapshot";

/// A method of a path.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) action: Action,
    pub(crate) handler: MethodRouter<Arc<App>>,
    /// Whether a relay forwards its requests to a server.
    pub(crate) needs_server: bool,
}

impl Route {
    /// Every agent handles the route itself, even without a timeline.
    fn local(self) -> Route {
        Route {
            needs_server: false,
            ..self
        }
    }
}

/// Whether only a server can handle the path, a pattern of these routes.
pub(crate) fn needs_server(routes: &[Route], path: &str) -> bool {
    let mut routes = routes.iter();
    routes.any(|route| route.path == path && route.needs_server)
}

/// All routes, one on each line.
#[rustfmt::skip]
pub(crate) fn table() -> Vec<Route> {
    use Action::*;
    let mut routes = vec![
        route(Method::GET, "/", ReadPage, page).local(),
        route(Method::GET, "/page.js", ReadPage, page).local(),
        route(Method::GET, "/page.css", ReadPage, page).local(),
        route(Method::GET, "/icon.svg", ReadPage, page).local(),
        route(Method::POST, MCP_PATH, ReadEvents, endpoint::post).local(),
        route(Method::GET, METADATA_PATH, SignIn, challenge::metadata),
        route(Method::GET, NOMAD_STREAM_PATH, ReadEvents, stream::event_stream).local(),
        route(Method::GET, "/v1/events", ReadEventsSocket, stream::events_websocket).local(),
        route(Method::POST, "/v1/events", WriteEvents, publish::publish).local(),
        route(Method::GET, "/v1/events/{index}/reporters", ReadStatus, reporters::get),
        route(Method::PUT, "/v1/event/fire/{name}", WriteEvents, user_events::fire).local(),
        route(Method::GET, "/v1/event/list", ReadEvents, user_events::list).local(),
        route(Method::GET, "/v1/peers", ReadStatus, gluster::rest::peers).local(),
        route(Method::POST, "/v1/listen", WriteEvents, gluster::rest::listen).local(),
        route(Method::GET, "/v1/state", ReadState, state::topics::list),
        route(Method::GET, "/v1/state/{topic}", ReadState, state::at::list),
        route(Method::GET, "/v1/state/{topic}/{*key}", ReadState, state::at::get),
        route(Method::PUT, "/v1/state/{topic}/{*key}", WriteState, state::entries::put),
        route(Method::DELETE, "/v1/state/{topic}/{*key}", WriteState, state::entries::delete),
        route(Method::GET, "/v1/catalog", ReadCatalog, catalog::list),
        route(Method::GET, "/v1/catalog/{topic}/{type}", ReadCatalog, catalog::get),
        route(Method::PUT, "/v1/catalog/{topic}/{type}", ChangeCatalog, catalog::put),
        route(Method::DELETE, "/v1/catalog/{topic}/{type}", ChangeCatalog, catalog::delete),
        route(Method::GET, "/v1/servers", ReadServers, servers::list),
        route(Method::GET, "/v1/addresses", ReadOwn, servers::addresses),
        route(Method::POST, "/v1/servers/transfer-leader", ChangeServers, servers::transfer_leader),
        route(Method::POST, "/v1/servers/{name}/promote", ChangeServers, servers::promote),
        route(Method::DELETE, "/v1/servers/{name}", ChangeServers, servers::remove),
        route(Method::GET, "/v1/retention", ReadServers, retention::get),
        route(Method::POST, "/v1/retention/{id}/confirm", ChangeServers, retention::confirm),
        route(Method::GET, "/v1/tokens/self", ReadOwn, tokens::own).local(),
        route(Method::GET, "/v1/tokens", ReadAccess, tokens::list),
        route(Method::POST, "/v1/tokens", ChangeAccess, tokens::create),
        route(Method::POST, "/v1/tokens/check", CheckTokens, tokens::check),
        route(Method::GET, "/v1/tokens/{accessor}", ReadAccess, tokens::get),
        route(Method::DELETE, "/v1/tokens/{accessor}", ChangeAccess, tokens::revoke),
        route(Method::POST, DENIED_PATH, CheckTokens, audit::record_denied),
        route(Method::GET, "/v1/policies", ReadAccess, policies::list),
        route(Method::GET, "/v1/policies/{name}", ReadAccess, policies::get),
        route(Method::PUT, "/v1/policies/{name}", ChangeAccess, policies::put),
        route(Method::DELETE, "/v1/policies/{name}", ChangeAccess, policies::delete),
        route(Method::GET, "/v1/issuers", ReadAccess, issuers::list),
        route(Method::GET, "/v1/issuers/{name}", ReadAccess, issuers::get),
        route(Method::PUT, "/v1/issuers/{name}", ChangeAccess, issuers::put),
        route(Method::DELETE, "/v1/issuers/{name}", ChangeAccess, issuers::delete),
        route(Method::GET, "/v1/sign-in", SignIn, sign_in::providers),
        route(Method::POST, "/v1/sign-in/start", SignIn, sign_in::start),
        route(Method::POST, "/v1/sign-in/finish", SignIn, sign_in::finish),
        route(Method::POST, "/v1/sign-in/refresh", SignIn, sign_in::refresh),
        route(Method::POST, "/v1/sign-in/end", SignIn, sign_in::end),
        route(Method::GET, "/v1/apps", ReadAccess, applications::list),
        route(Method::PUT, "/v1/apps/{id}", ChangeAccess, applications::put),
        route(Method::DELETE, "/v1/apps/{id}", ChangeAccess, applications::delete),
        route(Method::POST, "/v1/apps/{id}/check", CheckTokens, applications::check),
        route(Method::GET, "/v1/webhooks", ReadWebhooks, webhooks::list),
        route(Method::GET, "/v1/webhooks/{name}", ReadWebhooks, webhooks::get),
        route(Method::PUT, "/v1/webhooks/{name}", ChangeWebhooks, webhooks::put),
        route(Method::DELETE, "/v1/webhooks/{name}", ChangeWebhooks, webhooks::delete),
        route(Method::POST, "/v1/webhooks/{name}/test", ChangeWebhooks, webhooks::test),
        route(Method::GET, "/v1/webhooks/{name}/attempts", ReadWebhooks, webhooks::attempts),
        route(Method::GET, "/v1/webhooks/{name}/attempts/{id}", ReadWebhooks, webhooks::attempt),
        route(Method::POST, "/v1/webhooks/{name}/attempts/{id}/resend", ChangeWebhooks, webhooks::resend_attempt),
        route(Method::GET, "/v1/webhooks/{name}/dead", ReadWebhooks, webhooks::dead_letters),
        route(Method::DELETE, "/v1/webhooks/{name}/dead", ChangeWebhooks, webhooks::drop_dead_letters),
        route(Method::POST, "/v1/webhooks/{name}/dead/retry", ChangeWebhooks, webhooks::retry_dead_letters),
        route(Method::GET, "/v1/deliveries", ReadWebhooks, webhooks::deliveries),
        route(Method::GET, "/v1/counters", ReadWebhooks, counters::list),
        route(Method::GET, "/v1/counters/{name}", ReadWebhooks, counters::get),
        route(Method::PUT, "/v1/counters/{name}", ChangeWebhooks, counters::put),
        route(Method::DELETE, "/v1/counters/{name}", ChangeWebhooks, counters::delete),
        route(Method::POST, DELIVERY_PATH, Deliver, inboxes::receive::receive).local(),
        route(Method::PUT, DELIVERY_PATH, Deliver, inboxes::receive::receive).local(),
        route(Method::GET, "/v1/inboxes", ReadWebhooks, inboxes::management::list),
        route(Method::GET, "/v1/inboxes/{name}", ReadWebhooks, inboxes::management::get),
        route(Method::PUT, "/v1/inboxes/{name}", ChangeWebhooks, inboxes::management::put),
        route(Method::DELETE, "/v1/inboxes/{name}", ChangeWebhooks, inboxes::management::delete),
        route(Method::POST, "/v1/inboxes/{name}/try", ReadWebhooks, inboxes::deliveries::try_body),
        route(Method::GET, "/v1/inboxes/{name}/deliveries", ReadWebhooks, inboxes::deliveries::last),
        route(Method::GET, "/v1/inboxes/{name}/failed", ReadWebhooks, inboxes::deliveries::list_failed),
        route(Method::DELETE, "/v1/inboxes/{name}/failed", ChangeWebhooks, inboxes::deliveries::drop_failed),
        route(Method::GET, "/v1/inboxes/{name}/failed/{id}", ReadWebhooks, inboxes::deliveries::get_failed),
        route(Method::POST, "/v1/inboxes/{name}/failed/retry", ChangeWebhooks, inboxes::deliveries::retry_failed),
        route(Method::GET, KEYS_PATH, CheckTokens, inboxes::relayed::keys),
        route(Method::POST, RELAYED_PATH, CheckTokens, inboxes::relayed::deliveries),
        // The handler checks the rights.
        route(Method::GET, "/v1/gluster/settings", ReadOwn, gluster::settings::get),
        route(Method::PUT, "/v1/gluster/settings", ChangeServers, gluster::settings::put),
        route(Method::GET, "/v1/history", ReadEvents, history::page),
        route(Method::GET, "/v1/history/count", ReadEvents, history::count),
        route(Method::GET, "/v1/history/diff", ReadEvents, history::diff),
        route(Method::GET, "/v1/history/facets", ReadEvents, history::facets),
        route(Method::GET, "/v1/history/event", ReadEvents, history::explain::event),
        route(Method::GET, "/v1/history/changes", ReadEvents, history::changes),
        route(Method::GET, "/v1/history/rollout", ReadEvents, history::explain::rollout),
        route(Method::GET, "/v1/history/object", ReadEvents, history::explain::object),
        route(Method::GET, "/v1/history/spans", ReadEvents, history::explain::spans),
        route(Method::GET, "/v1/history/rates", ReadEvents, history::rates),
        route(Method::GET, "/v1/history/digests", ReadServers, history::digests::digests),
        route(Method::GET, "/v1/history/head", ReadServers, history::chain::head),
        route(Method::POST, "/v1/history/head", ChangeServers, history::chain::seal),
        route(Method::GET, "/v1/history/chain", ReadServers, history::chain::links),
        route(Method::GET, "/v1/incidents", ReadState, incidents::routes::list),
        route(Method::GET, "/v1/incidents/{id}", ReadState, incidents::routes::get),
        route(Method::GET, "/v1/incidents/{id}/timeline", ReadEvents, incidents::routes::timeline),
        route(Method::POST, "/v1/incidents/{id}/remarks", AddRemark, incidents::routes::add_remark),
        route(Method::GET, "/v1/erasures", ReadErasures, erasures::list),
        route(Method::POST, "/v1/erasures", Erase, erasures::begin),
        route(Method::POST, "/v1/erasures/preview", Erase, erasures::preview),
        route(Method::GET, "/v1/erasures/{id}", ReadErasures, erasures::get),
        route(Method::POST, "/v1/erasures/{id}/step", Erase, erasures::step),
        route(Method::GET, SNAPSHOT_PATH, TransferSnapshot, snapshot::save),
        route(Method::POST, SNAPSHOT_PATH, TransferSnapshot, snapshot::restore),
        route(Method::GET, "/v1/status", ReadOwn, status::status).local(),
        route(Method::GET, "/v1/health/live", ReadHealth, status::live).local(),
        route(Method::GET, "/v1/health/ready", ReadHealth, status::ready).local(),
        route(Method::GET, "/v1/health/gluster", ReadHealth, gluster::rest::health).local(),
        route(Method::GET, "/v1/metrics", ReadStatus, metrics::metrics).local(),
        route(Method::GET, "/v1/openapi.json", ReadDescription, status::description).local(),
        route(Method::GET, "/v1/agent/self", ReadOwn, nomad_api::agent),
    ];
    routes.extend(ENDPOINTS.iter().map(|endpoint| route(Method::GET, endpoint.path, ReadState, nomad_api::read)));
    routes
}

fn route<T: 'static>(
    method: Method,
    path: &'static str,
    action: Action,
    handler: impl Handler<T, Arc<App>, Future = BoxFuture<'static, Response>>,
) -> Route {
    let handler = BoxedHandler(Arc::new(move |request, app| {
        handler.clone().call(request, app)
    }));
    route_to(method, path, action, handler)
}

fn route_to(method: Method, path: &'static str, action: Action, handler: BoxedHandler) -> Route {
    let filter = MethodFilter::try_from(method.clone()).expect("routes have standard methods");
    Route {
        method,
        path,
        action,
        handler: routing::on(filter, handler),
        needs_server: true,
    }
}

/// A handler of any type. Without it, axum's services and layers would be compiled again for each route.
#[derive(Clone)]
struct BoxedHandler(Arc<dyn Fn(Request, Arc<App>) -> BoxFuture<'static, Response> + Send + Sync>);

impl Handler<(), Arc<App>> for BoxedHandler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, app: Arc<App>) -> Self::Future {
        (self.0)(request, app)
    }
}

/// `GET /` and the files of the web page.
async fn page(uri: Uri, headers: HeaderMap) -> Response {
    tidings_web_page::answer(uri.path(), &headers).map(Body::from)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;
    use tidings_api_types::OPENAPI_DOCUMENT;

    use super::*;

    /// Also compares which routes a relay answers itself, and which need no token. The page and MCP are outside of `/v1`.
    #[test]
    fn openapi_describes_exactly_the_existing_routes() {
        let mut routed = BTreeSet::new();
        for route in table().iter().filter(|it| it.path.starts_with("/v1/")) {
            let path = route.path.replace("{*", "{");
            let method = route.method.as_str().to_ascii_lowercase();
            let is_open = matches!(
                route.action,
                Action::ReadHealth | Action::SignIn | Action::Deliver
            );
            routed.insert((path, method, !route.needs_server, is_open));
        }
        let document: Value = serde_json::from_str(OPENAPI_DOCUMENT).unwrap();
        let mut described = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                let is_local = operation["x-answered-by-relays"] == true;
                let is_open = operation["security"].is_array();
                described.insert((path.clone(), method.clone(), is_local, is_open));
            }
        }
        let differences: Vec<_> = routed.symmetric_difference(&described).collect();
        assert!(differences.is_empty(), "{differences:#?}");
    }
}
