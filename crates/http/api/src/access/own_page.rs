//! Recognizes requests of the agent's own page when a reverse proxy has changed their `Host` header.

use http::{HeaderMap, header};

/// Set by browsers, and by no script (Fetch Metadata). Browsers send it only to HTTPS and loopback addresses.
const FETCH_SITE: &str = "sec-fetch-site";
/// The page sends this header with its changes.
const REQUESTED_WITH: &str = "x-requested-with";

/// Whether the browser says that the page has the origin of the request's URL.
pub(super) fn is_same_origin(headers: &HeaderMap) -> bool {
    (headers.get(FETCH_SITE)).is_some_and(|site| site == "same-origin")
}

/// Whether the request has headers that a page of another site can send only after a preflight request, which the
/// agent rejects. A token alone is no proof, because a proxy may add it to every request.
pub(super) fn is_proxied_page(headers: &HeaderMap, has_token: bool) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    let is_json = content_type.is_some_and(|it| it == "application/json");
    !headers.contains_key(FETCH_SITE)
        && (headers.contains_key(REQUESTED_WITH) || (has_token && is_json))
}
