use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, header};
use percent_encoding::percent_decode_str;
use serde_json::value::RawValue;
use tidings_api_types::ErrorCode;
use tidings_encoding::{EventError, Limits, push_json_string};

use crate::error::{ApiError, ApiResult};
use crate::protocol::media_type::media_type;

/// Prefix of the headers with attributes.
const PREFIX: &str = "ce-";
/// Headers of the required attributes.
const REQUIRED: [&str; 4] = ["ce-id", "ce-source", "ce-specversion", "ce-type"];

/// Whether a request has a CloudEvent in binary mode: with its attributes in headers, and its data as the body. One of the
/// required attributes is enough, so that the error can name a missing one.
pub(crate) fn is_binary_mode(headers: &HeaderMap) -> bool {
    let media_type = media_type(headers).unwrap_or_default();
    !media_type.starts_with("application/cloudevents")
        && REQUIRED.iter().any(|name| headers.contains_key(*name))
}

/// The memory that a CloudEvent in binary mode needs to become a command.
///
/// # Errors
/// Its control characters alone, each of which is escaped, are too large for an event.
pub(super) fn memory_bytes(body: &[u8], limits: &Limits) -> ApiResult<usize> {
    /// The structured form, its envelope and the command each copy the data, some into buffers that double.
    const COPIES: usize = 8;
    /// What `\u0000` adds to its byte.
    const ESCAPE_BYTES: usize = 5;
    let controls = body
        .iter()
        .filter(|it| it.is_ascii_control() && !it.is_ascii_whitespace());
    let limit = limits.event_bytes;
    let controls = controls.take(limit + 1).count();
    if controls > limit {
        let bytes = body.len();
        return Err(EventError::EventTooLarge { bytes, limit }.into());
    }
    Ok(COPIES * (2 * body.len() + ESCAPE_BYTES * controls))
}

/// Converts a CloudEvent from binary mode to structured mode.
pub(super) fn structured(headers: &HeaderMap, body: &[u8]) -> ApiResult<Vec<u8>> {
    let mut json = Vec::with_capacity(body.len() + 512);
    let mut push = |name: &str, value: &str| {
        json.push(if json.is_empty() { b'{' } else { b',' });
        push_json_string(name, &mut json);
        json.push(b':');
        push_json_string(value, &mut json);
    };
    for (header, value) in headers {
        match header.as_str().strip_prefix(PREFIX) {
            Some("data" | "data_base64" | "datacontenttype") => {
                return Err(malformed(format!(
                    "the header {header} is invalid: the data is the body, and its type is in Content-Type"
                )));
            }
            Some(name) => push(
                name,
                &attribute(value).ok_or_else(|| {
                    malformed(format!("the header {header} is not UTF-8, percent-encoded"))
                })?,
            ),
            None => {}
        }
    }
    let media_type = media_type(headers).unwrap_or_default();
    if let Some(kind) = headers.get(header::CONTENT_TYPE) {
        push("datacontenttype", &String::from_utf8_lossy(kind.as_bytes()));
    }
    let is_json = media_type.ends_with("/json") || media_type.ends_with("+json");
    let text = std::str::from_utf8(body).ok();
    match text.filter(|_| is_text(&media_type, headers)) {
        _ if body.is_empty() => {}
        _ if is_json => {
            serde_json::from_slice::<&RawValue>(body)
                .map_err(|error| malformed(format!("the body is not valid JSON: {error}")))?;
            json.extend_from_slice(b",\"data\":");
            json.extend_from_slice(body);
        }
        Some(text) => push("data", text),
        None => push("data_base64", &STANDARD.encode(body)),
    }
    json.push(b'}');
    Ok(json)
}

fn malformed(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::MalformedJson, message)
}

/// Whether the body is text in UTF-8, which the JSON format can contain as it is.
fn is_text(media_type: &str, headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.to_ascii_lowercase();
    let charset = kind.split_once("charset=").map(|(_, charset)| charset);
    let is_utf8 = charset.is_none_or(|charset| {
        let charset = charset.trim_start_matches('"');
        charset.starts_with("utf-8") || charset.starts_with("us-ascii")
    });
    is_utf8 && (media_type.starts_with("text/") || media_type.ends_with("xml"))
}

/// Decodes the value of an attribute: percent-encoded, or in quotes as in older versions of the specification.
fn attribute(value: &HeaderValue) -> Option<String> {
    let text = std::str::from_utf8(value.as_bytes()).ok()?;
    let quoted = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    let unquoted = quoted.map(|quoted| {
        let mut characters = quoted.chars();
        let unescaped = std::iter::from_fn(|| match characters.next()? {
            '\\' => characters.next(),
            character => Some(character),
        });
        unescaped.collect::<String>()
    });
    let text = unquoted.as_deref().unwrap_or(text);
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    Some(decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn converted(headers: &[(&'static str, &'static str)], body: &[u8]) -> Value {
        let value = |text| HeaderValue::from_bytes(str::as_bytes(text)).unwrap();
        let headers = headers
            .iter()
            .map(|(name, text)| (http::HeaderName::from_static(name), value(text)));
        let json = structured(&headers.collect(), body).unwrap();
        serde_json::from_slice(&json).unwrap()
    }

    #[test]
    fn binary_mode_is_converted_to_structured_mode() {
        let attributes = [
            ("ce-id", "Euro%20%e2%82%AC"),
            ("ce-old", r#""a \"b\" c""#),
            ("ce-raw", "é 100%"),
            ("host", "a"),
        ];
        assert_eq!(
            converted(&attributes, b""),
            json!({ "id": "Euro €", "old": "a \"b\" c", "raw": "é 100%" })
        );
        for (kind, body, member, value) in [
            ("application/json", &b"[1]"[..], "data", json!([1])),
            ("text/plain", b"a", "data", json!("a")),
            (
                "text/plain; charset=latin1",
                b"a",
                "data_base64",
                json!("YQ=="),
            ),
            ("text/plain", b"\xff", "data_base64", json!("/w==")),
            ("application/soap+xml", b"<a/>", "data", json!("<a/>")),
            (
                "application/octet-stream",
                b"a",
                "data_base64",
                json!("YQ=="),
            ),
        ] {
            let event = converted(&[("content-type", kind)], body);
            assert_eq!(event, json!({ "datacontenttype": kind, member: value }));
        }
        assert_eq!(converted(&[], b"a"), json!({ "data_base64": "YQ==" }));
    }
}
