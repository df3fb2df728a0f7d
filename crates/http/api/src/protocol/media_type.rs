//! The `Content-Type` of a request.

use http::{HeaderMap, header};

/// The media type in lower case and without parameters. There is no default, because `curl --data` and similar
/// clients send a wrong one unless configured otherwise.
pub(crate) fn media_type(headers: &HeaderMap) -> Option<String> {
    let value = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    let without_parameters = value.split(';').next()?;
    Some(without_parameters.trim().to_ascii_lowercase())
}
