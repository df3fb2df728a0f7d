//! Cross-origin resource sharing: pages of the origins in `http.cors_origins` may read, and nothing else.
//!
//! A browser hides responses from pages of other origins, unless the response permits it. For a request with headers
//! of its own, such as `Authorization`, the browser first asks with `OPTIONS` (a preflight request).

use std::fmt;
use std::str::FromStr;

use axum::body::Body;
use axum::response::Response;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Method, StatusCode, Uri};
use thiserror::Error;

/// How long a browser may remember the response to a preflight request.
const PREFLIGHT_SECONDS_MAX: u32 = 600;

/// The response headers that pages may read, in addition to those that every page may.
const EXPOSED_HEADERS: &str = "ETag, Retry-After, X-Consul-Index, X-Nomad-Index, X-Nomad-KnownLeader, \
    X-Nomad-LastContact, X-Nomad-NextToken, X-Tidings-At, X-Tidings-Index, X-Tidings-Oldest-Local, \
    X-Tidings-Severity, X-Tidings-Summary, X-Tidings-Timeline, X-Tidings-Unknown, X-Tidings-Unknown-Keys";

/// Scheme, host and port of a web page, as browsers send them in `Origin`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(HeaderValue);

/// A text is not the origin of a web page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("an origin has a scheme, a host and no path, such as https://dashboard.example:8443")]
pub struct OriginError;

impl FromStr for Origin {
    type Err = OriginError;

    /// Parses an origin. Other spellings become the one that browsers send.
    fn from_str(text: &str) -> Result<Origin, OriginError> {
        let uri: Uri = text.parse().map_err(|_| OriginError)?;
        let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(OriginError);
        };
        if uri.path() != "/" || uri.query().is_some() || authority.as_str().contains('@') {
            return Err(OriginError);
        }
        let default_port = match scheme {
            "http" => ":80",
            "https" => ":443",
            _ => "",
        };
        let authority = authority.as_str().to_ascii_lowercase();
        let host = authority.strip_suffix(default_port).unwrap_or(&authority);
        HeaderValue::try_from(format!("{scheme}://{host}"))
            .map(Origin)
            .map_err(|_| OriginError)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.to_str().unwrap_or_default())
    }
}

/// The request's origin if it is one of `origins`.
pub(crate) fn allowed_origin<'a>(
    origins: &'a [Origin],
    request: &HeaderMap,
) -> Option<&'a HeaderValue> {
    let origin = request.get(header::ORIGIN)?;
    let allowed = origins.iter().find(|allowed| allowed.0 == *origin);
    allowed.map(|allowed| &allowed.0)
}

/// The response to an allowed origin's preflight request for reading. `None` for any other request.
pub(crate) fn preflight(
    origin: Option<&HeaderValue>,
    method: &Method,
    request: &HeaderMap,
) -> Option<Response> {
    let asked = request.get(header::ACCESS_CONTROL_REQUEST_METHOD)?;
    let is_read = asked == "GET" || asked == "HEAD";
    if origin.is_none() || *method != Method::OPTIONS || !is_read {
        return None;
    }
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(
        header::ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static("GET, HEAD"),
    );
    // Reading has no effect, whatever its headers are.
    if let Some(asked) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
    }
    headers.insert(
        header::ACCESS_CONTROL_MAX_AGE,
        HeaderValue::from(PREFLIGHT_SECONDS_MAX),
    );
    Some(response)
}

/// Adds the headers that let pages of an allowed origin read the response.
pub(crate) fn add_headers(
    origins: &[Origin],
    origin: Option<&HeaderValue>,
    response: &mut HeaderMap,
) {
    if origins.is_empty() {
        return;
    }
    // Caches must not give the response to pages of another origin.
    response.append(header::VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = origin {
        let exposed = HeaderValue::from_static(EXPOSED_HEADERS);
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_normalized_to_what_browsers_send() {
        for (text, expected) in [
            ("https://a.example", "https://a.example"),
            ("HTTPS://A.example:443/", "https://a.example"),
            ("http://a.example:443", "http://a.example:443"),
            ("http://[::1]:80", "http://[::1]"),
            ("tauri://localhost", "tauri://localhost"),
        ] {
            let origin: Origin = text.parse().unwrap();
            assert_eq!(origin.to_string(), expected);
        }
        for text in [
            "",
            "*",
            "null",
            "a.example",
            "a.example:80",
            "https://",
            "https://a.example/page",
            "https://a.example?x",
            "https://user@a.example",
            "https://bücher.example",
        ] {
            assert_eq!(text.parse::<Origin>(), Err(OriginError), "{text}");
        }
    }
}
