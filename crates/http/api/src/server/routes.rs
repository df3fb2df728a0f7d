//! The table of all routes: method, path, the action that a caller must be permitted, and the handler.

use std::sync::Arc;

use axum::body::Body;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{self, MethodRouter};
use http::{HeaderMap, Method, Uri};
use tidings_api_types::nomad::ENDPOINTS;

use crate::access::authorizer::Action;
use crate::app::App;
use crate::app::inboxes::relay::{KEYS_PATH, RELAYED_PATH};
use crate::resources::audit::{self, DENIED_PATH};
use crate::resources::inboxes::receive::DELIVERY_PATH;
use crate::resources::{
    applications, catalog, counters, gluster, history, inboxes, issuers, metrics, nomad_api,
    policies, publish, reporters, servers, snapshot, state, status, stream, tokens, user_events,
    webhooks,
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
    fn new(
        method: Method,
        path: &'static str,
        action: Action,
        handler: MethodRouter<Arc<App>>,
    ) -> Route {
        Route {
            method,
            path,
            action,
            handler,
            needs_server: true,
        }
    }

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
        get("/", ReadPage, page).local(),
        get("/page.js", ReadPage, page).local(),
        get("/page.css", ReadPage, page).local(),
        get("/icon.svg", ReadPage, page).local(),
        get(NOMAD_STREAM_PATH, ReadEvents, stream::event_stream).local(),
        get("/v1/events", ReadEventsSocket, stream::events_websocket).local(),
        post("/v1/events", WriteEvents, publish::publish).local(),
        get("/v1/events/{index}/reporters", ReadStatus, reporters::get),
        put("/v1/event/fire/{name}", WriteEvents, user_events::fire).local(),
        get("/v1/event/list", ReadEvents, user_events::list).local(),
        get("/v1/peers", ReadStatus, gluster::rest::peers).local(),
        post("/v1/listen", WriteEvents, gluster::rest::listen).local(),
        get("/v1/state", ReadState, state::topics::list),
        get("/v1/state/{topic}", ReadState, state::at::list),
        get("/v1/state/{topic}/{*key}", ReadState, state::at::get),
        put("/v1/state/{topic}/{*key}", WriteState, state::entries::put),
        delete("/v1/state/{topic}/{*key}", WriteState, state::entries::delete),
        get("/v1/catalog", ReadCatalog, catalog::list),
        get("/v1/catalog/{topic}/{type}", ReadCatalog, catalog::get),
        put("/v1/catalog/{topic}/{type}", ChangeCatalog, catalog::put),
        delete("/v1/catalog/{topic}/{type}", ChangeCatalog, catalog::delete),
        get("/v1/servers", ReadServers, servers::list),
        get("/v1/addresses", ReadOwn, servers::addresses),
        post("/v1/servers/transfer-leader", ChangeServers, servers::transfer_leader),
        post("/v1/servers/{name}/promote", ChangeServers, servers::promote),
        delete("/v1/servers/{name}", ChangeServers, servers::remove),
        get("/v1/tokens/self", ReadOwn, tokens::own).local(),
        get("/v1/tokens", ReadAccess, tokens::list),
        post("/v1/tokens", ChangeAccess, tokens::create),
        post("/v1/tokens/check", CheckTokens, tokens::check),
        get("/v1/tokens/{accessor}", ReadAccess, tokens::get),
        delete("/v1/tokens/{accessor}", ChangeAccess, tokens::revoke),
        post(DENIED_PATH, CheckTokens, audit::record_denied),
        get("/v1/policies", ReadAccess, policies::list),
        get("/v1/policies/{name}", ReadAccess, policies::get),
        put("/v1/policies/{name}", ChangeAccess, policies::put),
        delete("/v1/policies/{name}", ChangeAccess, policies::delete),
        get("/v1/issuers", ReadAccess, issuers::list),
        get("/v1/issuers/{name}", ReadAccess, issuers::get),
        put("/v1/issuers/{name}", ChangeAccess, issuers::put),
        delete("/v1/issuers/{name}", ChangeAccess, issuers::delete),
        get("/v1/apps", ReadAccess, applications::list),
        put("/v1/apps/{id}", ChangeAccess, applications::put),
        delete("/v1/apps/{id}", ChangeAccess, applications::delete),
        post("/v1/apps/{id}/check", CheckTokens, applications::check),
        get("/v1/webhooks", ReadWebhooks, webhooks::list),
        get("/v1/webhooks/{name}", ReadWebhooks, webhooks::get),
        put("/v1/webhooks/{name}", ChangeWebhooks, webhooks::put),
        delete("/v1/webhooks/{name}", ChangeWebhooks, webhooks::delete),
        post("/v1/webhooks/{name}/test", ChangeWebhooks, webhooks::test),
        get("/v1/webhooks/{name}/attempts", ReadWebhooks, webhooks::attempts),
        get("/v1/webhooks/{name}/attempts/{id}", ReadWebhooks, webhooks::attempt),
        post("/v1/webhooks/{name}/attempts/{id}/resend", ChangeWebhooks, webhooks::resend_attempt),
        get("/v1/webhooks/{name}/dead", ReadWebhooks, webhooks::dead_letters),
        delete("/v1/webhooks/{name}/dead", ChangeWebhooks, webhooks::drop_dead_letters),
        post("/v1/webhooks/{name}/dead/retry", ChangeWebhooks, webhooks::retry_dead_letters),
        get("/v1/deliveries", ReadWebhooks, webhooks::deliveries),
        get("/v1/counters", ReadWebhooks, counters::list),
        get("/v1/counters/{name}", ReadWebhooks, counters::get),
        put("/v1/counters/{name}", ChangeWebhooks, counters::put),
        delete("/v1/counters/{name}", ChangeWebhooks, counters::delete),
        post(DELIVERY_PATH, Deliver, inboxes::receive::receive).local(),
        put(DELIVERY_PATH, Deliver, inboxes::receive::receive).local(),
        get("/v1/inboxes", ReadWebhooks, inboxes::management::list),
        get("/v1/inboxes/{name}", ReadWebhooks, inboxes::management::get),
        put("/v1/inboxes/{name}", ChangeWebhooks, inboxes::management::put),
        delete("/v1/inboxes/{name}", ChangeWebhooks, inboxes::management::delete),
        post("/v1/inboxes/{name}/try", ReadWebhooks, inboxes::deliveries::try_body),
        get("/v1/inboxes/{name}/deliveries", ReadWebhooks, inboxes::deliveries::last),
        get("/v1/inboxes/{name}/failed", ReadWebhooks, inboxes::deliveries::list_failed),
        delete("/v1/inboxes/{name}/failed", ChangeWebhooks, inboxes::deliveries::drop_failed),
        get("/v1/inboxes/{name}/failed/{id}", ReadWebhooks, inboxes::deliveries::get_failed),
        post("/v1/inboxes/{name}/failed/retry", ChangeWebhooks, inboxes::deliveries::retry_failed),
        get(KEYS_PATH, CheckTokens, inboxes::relayed::keys),
        post(RELAYED_PATH, CheckTokens, inboxes::relayed::deliveries),
        // The handler checks the rights.
        get("/v1/gluster/settings", ReadOwn, gluster::settings::get),
        put("/v1/gluster/settings", ChangeServers, gluster::settings::put),
        get("/v1/history", ReadEvents, history::page),
        get("/v1/history/count", ReadEvents, history::count),
        get("/v1/history/diff", ReadEvents, history::diff),
        get("/v1/history/facets", ReadEvents, history::facets),
        get("/v1/history/event", ReadEvents, history::explain::event),
        get("/v1/history/changes", ReadEvents, history::explain::changes),
        get("/v1/history/object", ReadEvents, history::explain::object),
        get("/v1/history/spans", ReadEvents, history::explain::spans),
        get("/v1/history/rates", ReadEvents, history::rates),
        get("/v1/history/digests", ReadServers, history::digests::digests),
        get("/v1/history/head", ReadServers, history::chain::head),
        post("/v1/history/head", ChangeServers, history::chain::seal),
        get("/v1/history/chain", ReadServers, history::chain::links),
        get(SNAPSHOT_PATH, TransferSnapshot, snapshot::save),
        post(SNAPSHOT_PATH, TransferSnapshot, snapshot::restore),
        get("/v1/status", ReadOwn, status::status).local(),
        get("/v1/health/live", ReadHealth, status::live).local(),
        get("/v1/health/ready", ReadHealth, status::ready).local(),
        get("/v1/health/gluster", ReadHealth, gluster::rest::health).local(),
        get("/v1/metrics", ReadStatus, metrics::metrics).local(),
        get("/v1/openapi.json", ReadDescription, status::description).local(),
        get("/v1/agent/self", ReadOwn, nomad_api::agent),
    ];
    routes.extend(ENDPOINTS.iter().map(|endpoint| get(endpoint.path, ReadState, nomad_api::read)));
    routes
}

fn get<T: 'static>(
    path: &'static str,
    action: Action,
    handler: impl Handler<T, Arc<App>>,
) -> Route {
    Route::new(Method::GET, path, action, routing::get(handler))
}

fn put<T: 'static>(
    path: &'static str,
    action: Action,
    handler: impl Handler<T, Arc<App>>,
) -> Route {
    Route::new(Method::PUT, path, action, routing::put(handler))
}

fn post<T: 'static>(
    path: &'static str,
    action: Action,
    handler: impl Handler<T, Arc<App>>,
) -> Route {
    Route::new(Method::POST, path, action, routing::post(handler))
}

fn delete<T: 'static>(
    path: &'static str,
    action: Action,
    handler: impl Handler<T, Arc<App>>,
) -> Route {
    Route::new(Method::DELETE, path, action, routing::delete(handler))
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

    /// Also compares which routes a relay answers itself, and which need no token.
    #[test]
    fn openapi_describes_exactly_the_existing_routes() {
        let mut routed = BTreeSet::new();
        for route in table().iter().filter(|it| it.action != Action::ReadPage) {
            let path = route.path.replace("{*", "{");
            let method = route.method.as_str().to_ascii_lowercase();
            let is_open = matches!(route.action, Action::ReadHealth | Action::Deliver);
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
