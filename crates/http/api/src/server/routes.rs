use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use axum::routing::{MethodRouter, delete, get, post, put};
use http::{HeaderMap, Method, Uri};

use crate::access::authorizer::Action;
use crate::app::App;
use crate::resources::audit::{self, DENIED_PATH};
use crate::resources::{
    applications, catalog, counters, gluster, history, issuers, metrics, nomad_api, policies,
    publish, reporters, servers, snapshot, state, status, stream, tokens, user_events, webhooks,
};

/// The only path whose errors have Nomad's format.
pub(crate) const NOMAD_STREAM_PATH: &str = "/v1/event/stream";

/// The only path whose bodies may be too large for memory.
pub(crate) const SNAPSHOT_PATH: &str = "/v1/snapshot";

/// A method of a path.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) action: Action,
    pub(crate) handler: fn() -> MethodRouter<Arc<App>>,
    /// Whether a relay forwards its requests to a server.
    pub(crate) needs_server: bool,
}

/// Whether only a server can handle the path, a pattern of these routes.
pub(crate) fn needs_server(routes: &[Route], path: &str) -> bool {
    let mut routes = routes.iter();
    routes.any(|route| route.path == path && route.needs_server)
}

/// All routes.
pub(crate) fn table() -> Vec<Route> {
    let route = |method, path, action, handler| Route {
        method,
        path,
        action,
        handler,
        needs_server: true,
    };
    // Routes that every agent handles itself, even without a timeline.
    let local = |method, path, action, handler| Route {
        needs_server: false,
        ..route(method, path, action, handler)
    };
    let mut routes = vec![
        local(Method::GET, "/", Action::ReadPage, || get(page)),
        local(Method::GET, "/page.js", Action::ReadPage, || get(page)),
        local(Method::GET, "/page.css", Action::ReadPage, || get(page)),
        local(Method::GET, "/icon.svg", Action::ReadPage, || get(page)),
        local(Method::GET, NOMAD_STREAM_PATH, Action::ReadEvents, || {
            get(stream::event_stream)
        }),
        local(Method::GET, "/v1/events", Action::ReadEventsSocket, || {
            get(stream::events_websocket)
        }),
        local(Method::POST, "/v1/events", Action::WriteEvents, || {
            post(publish::publish)
        }),
        route(
            Method::GET,
            "/v1/events/{index}/reporters",
            Action::ReadStatus,
            || get(reporters::get),
        ),
        local(
            Method::PUT,
            "/v1/event/fire/{name}",
            Action::WriteEvents,
            || put(user_events::fire),
        ),
        local(Method::GET, "/v1/event/list", Action::ReadEvents, || {
            get(user_events::list)
        }),
        local(Method::GET, "/v1/peers", Action::ReadStatus, || {
            get(gluster::rest::peers)
        }),
        local(Method::POST, "/v1/listen", Action::WriteEvents, || {
            post(gluster::rest::listen)
        }),
        route(Method::GET, "/v1/state", Action::ReadState, || {
            get(state::topics::list)
        }),
        route(Method::GET, "/v1/state/{topic}", Action::ReadState, || {
            get(state::at::list)
        }),
        route(
            Method::GET,
            "/v1/state/{topic}/{*key}",
            Action::ReadState,
            || get(state::at::get),
        ),
        route(
            Method::PUT,
            "/v1/state/{topic}/{*key}",
            Action::WriteState,
            || put(state::entries::put),
        ),
        route(
            Method::DELETE,
            "/v1/state/{topic}/{*key}",
            Action::WriteState,
            || delete(state::entries::delete),
        ),
        route(Method::GET, "/v1/catalog", Action::ReadCatalog, || {
            get(catalog::list)
        }),
        route(
            Method::GET,
            "/v1/catalog/{topic}/{type}",
            Action::ReadCatalog,
            || get(catalog::get),
        ),
        route(
            Method::PUT,
            "/v1/catalog/{topic}/{type}",
            Action::ChangeCatalog,
            || put(catalog::put),
        ),
        route(
            Method::DELETE,
            "/v1/catalog/{topic}/{type}",
            Action::ChangeCatalog,
            || delete(catalog::delete),
        ),
        route(Method::GET, "/v1/servers", Action::ReadServers, || {
            get(servers::list)
        }),
        route(Method::GET, "/v1/addresses", Action::ReadOwn, || {
            get(servers::addresses)
        }),
        route(
            Method::POST,
            "/v1/servers/transfer-leader",
            Action::ChangeServers,
            || post(servers::transfer_leader),
        ),
        route(
            Method::POST,
            "/v1/servers/{name}/promote",
            Action::ChangeServers,
            || post(servers::promote),
        ),
        route(
            Method::DELETE,
            "/v1/servers/{name}",
            Action::ChangeServers,
            || delete(servers::remove),
        ),
        local(Method::GET, "/v1/tokens/self", Action::ReadOwn, || {
            get(tokens::own)
        }),
        route(Method::GET, "/v1/tokens", Action::ReadAccess, || {
            get(tokens::list)
        }),
        route(Method::POST, "/v1/tokens", Action::ChangeAccess, || {
            post(tokens::create)
        }),
        route(
            Method::POST,
            "/v1/tokens/check",
            Action::CheckTokens,
            || post(tokens::check),
        ),
        route(
            Method::GET,
            "/v1/tokens/{accessor}",
            Action::ReadAccess,
            || get(tokens::get),
        ),
        route(
            Method::DELETE,
            "/v1/tokens/{accessor}",
            Action::ChangeAccess,
            || delete(tokens::revoke),
        ),
        route(Method::POST, DENIED_PATH, Action::CheckTokens, || {
            post(audit::record_denied)
        }),
        route(Method::GET, "/v1/policies", Action::ReadAccess, || {
            get(policies::list)
        }),
        route(
            Method::GET,
            "/v1/policies/{name}",
            Action::ReadAccess,
            || get(policies::get),
        ),
        route(
            Method::PUT,
            "/v1/policies/{name}",
            Action::ChangeAccess,
            || put(policies::put),
        ),
        route(
            Method::DELETE,
            "/v1/policies/{name}",
            Action::ChangeAccess,
            || delete(policies::delete),
        ),
        route(Method::GET, "/v1/issuers", Action::ReadAccess, || {
            get(issuers::list)
        }),
        route(
            Method::GET,
            "/v1/issuers/{name}",
            Action::ReadAccess,
            || get(issuers::get),
        ),
        route(
            Method::PUT,
            "/v1/issuers/{name}",
            Action::ChangeAccess,
            || put(issuers::put),
        ),
        route(
            Method::DELETE,
            "/v1/issuers/{name}",
            Action::ChangeAccess,
            || delete(issuers::delete),
        ),
        route(Method::GET, "/v1/apps", Action::ReadAccess, || {
            get(applications::list)
        }),
        route(Method::PUT, "/v1/apps/{id}", Action::ChangeAccess, || {
            put(applications::put)
        }),
        route(
            Method::DELETE,
            "/v1/apps/{id}",
            Action::ChangeAccess,
            || delete(applications::delete),
        ),
        route(
            Method::POST,
            "/v1/apps/{id}/check",
            Action::CheckTokens,
            || post(applications::check),
        ),
        route(Method::GET, "/v1/webhooks", Action::ReadWebhooks, || {
            get(webhooks::list)
        }),
        route(
            Method::GET,
            "/v1/webhooks/{name}",
            Action::ReadWebhooks,
            || get(webhooks::get),
        ),
        route(
            Method::PUT,
            "/v1/webhooks/{name}",
            Action::ChangeWebhooks,
            || put(webhooks::put),
        ),
        route(
            Method::DELETE,
            "/v1/webhooks/{name}",
            Action::ChangeWebhooks,
            || delete(webhooks::delete),
        ),
        route(
            Method::POST,
            "/v1/webhooks/{name}/test",
            Action::ChangeWebhooks,
            || post(webhooks::test),
        ),
        route(
            Method::GET,
            "/v1/webhooks/{name}/attempts",
            Action::ReadWebhooks,
            || get(webhooks::attempts),
        ),
        route(
            Method::GET,
            "/v1/webhooks/{name}/attempts/{id}",
            Action::ReadWebhooks,
            || get(webhooks::attempt),
        ),
        route(
            Method::POST,
            "/v1/webhooks/{name}/attempts/{id}/resend",
            Action::ChangeWebhooks,
            || post(webhooks::resend_attempt),
        ),
        route(
            Method::GET,
            "/v1/webhooks/{name}/dead",
            Action::ReadWebhooks,
            || get(webhooks::dead_letters),
        ),
        route(
            Method::DELETE,
            "/v1/webhooks/{name}/dead",
            Action::ChangeWebhooks,
            || delete(webhooks::drop_dead_letters),
        ),
        route(
            Method::POST,
            "/v1/webhooks/{name}/dead/retry",
            Action::ChangeWebhooks,
            || post(webhooks::retry_dead_letters),
        ),
        route(Method::GET, "/v1/deliveries", Action::ReadWebhooks, || {
            get(webhooks::deliveries)
        }),
        route(Method::GET, "/v1/counters", Action::ReadWebhooks, || {
            get(counters::list)
        }),
        route(
            Method::GET,
            "/v1/counters/{name}",
            Action::ReadWebhooks,
            || get(counters::get),
        ),
        route(
            Method::PUT,
            "/v1/counters/{name}",
            Action::ChangeWebhooks,
            || put(counters::put),
        ),
        route(
            Method::DELETE,
            "/v1/counters/{name}",
            Action::ChangeWebhooks,
            || delete(counters::delete),
        ),
        route(
            Method::GET,
            "/v1/gluster/settings",
            // The handler checks the rights.
            Action::ReadOwn,
            || get(gluster::settings::get),
        ),
        route(
            Method::PUT,
            "/v1/gluster/settings",
            Action::ChangeServers,
            || put(gluster::settings::put),
        ),
        route(Method::GET, "/v1/history", Action::ReadEvents, || {
            get(history::page)
        }),
        route(Method::GET, "/v1/history/count", Action::ReadEvents, || {
            get(history::count)
        }),
        route(Method::GET, "/v1/history/diff", Action::ReadEvents, || {
            get(history::diff)
        }),
        route(Method::GET, "/v1/history/rates", Action::ReadEvents, || {
            get(history::rates)
        }),
        route(
            Method::GET,
            "/v1/history/digests",
            Action::ReadServers,
            || get(history::digests::digests),
        ),
        route(Method::GET, "/v1/history/head", Action::ReadServers, || {
            get(history::chain::head)
        }),
        route(
            Method::POST,
            "/v1/history/head",
            Action::ChangeServers,
            || post(history::chain::seal),
        ),
        route(
            Method::GET,
            "/v1/history/chain",
            Action::ReadServers,
            || get(history::chain::links),
        ),
        route(Method::GET, SNAPSHOT_PATH, Action::TransferSnapshot, || {
            get(snapshot::save)
        }),
        route(
            Method::POST,
            SNAPSHOT_PATH,
            Action::TransferSnapshot,
            || post(snapshot::restore),
        ),
        local(Method::GET, "/v1/status", Action::ReadOwn, || {
            get(status::status)
        }),
        local(Method::GET, "/v1/health/live", Action::ReadHealth, || {
            get(status::live)
        }),
        local(Method::GET, "/v1/health/ready", Action::ReadHealth, || {
            get(status::ready)
        }),
        local(
            Method::GET,
            "/v1/health/gluster",
            Action::ReadHealth,
            || get(gluster::rest::health),
        ),
        local(Method::GET, "/v1/metrics", Action::ReadStatus, || {
            get(metrics::metrics)
        }),
        local(
            Method::GET,
            "/v1/openapi.json",
            Action::ReadDescription,
            || get(status::description),
        ),
        route(Method::GET, "/v1/agent/self", Action::ReadOwn, || {
            get(nomad_api::agent)
        }),
    ];
    routes.extend(nomad_api::ENDPOINTS.iter().map(|endpoint| {
        route(Method::GET, endpoint.path, Action::ReadState, || {
            get(nomad_api::read)
        })
    }));
    routes
}

/// `GET /` and the files of the web page.
async fn page(uri: Uri, headers: HeaderMap) -> Response {
    tidings_web_page::answer(uri.path(), &headers).map(Body::from)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::openapi::openapi;

    #[test]
    fn openapi_describes_exactly_the_existing_routes() {
        let routed: BTreeSet<(String, String)> = table()
            .iter()
            .filter(|route| route.action != Action::ReadPage)
            .map(|route| {
                (
                    route.path.replace("{*", "{"),
                    route.method.as_str().to_ascii_lowercase(),
                )
            })
            .collect();
        let described: BTreeSet<(String, String)> = openapi()["paths"]
            .as_object()
            .unwrap()
            .iter()
            .flat_map(|(path, methods)| {
                methods
                    .as_object()
                    .unwrap()
                    .keys()
                    .map(|method| (path.clone(), method.clone()))
            })
            .collect();
        assert_eq!(routed, described);
    }
}
