//! The address at which senders reach inboxes.

use http::uri::Authority;
use http::{HeaderMap, Uri};

use crate::app::App;

/// The header in which a relay names its own address for inboxes, for the response to its client.
pub(crate) const INBOX_ORIGIN: &str = "x-tidings-inbox-origin";

/// The part of an inbox's address before its path. Without `inboxes.url`, it has the host that the client has asked for.
pub(crate) fn inbox_origin(app: &App, uri: &Uri, headers: &HeaderMap) -> String {
    let config = app.inboxes.config.as_ref();
    let text = |name: &str| headers.get(name).and_then(|it| it.to_str().ok());
    if let Some(url) = config
        .and_then(|it| it.url.as_deref())
        .or(text(INBOX_ORIGIN))
    {
        return url.trim_end_matches('/').to_owned();
    }
    let asked = text("host").and_then(|it| it.parse().ok());
    let asked = asked.or_else(|| uri.authority().cloned());
    let asked = asked.unwrap_or(Authority::from_static("localhost"));
    let is_https = config.is_some_and(|it| it.is_https);
    let scheme = if is_https { "https" } else { "http" };
    match config.and_then(|it| it.port) {
        Some(port) => format!("{scheme}://{}:{port}", asked.host()),
        None => format!("{scheme}://{asked}"),
    }
}
