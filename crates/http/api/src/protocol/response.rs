use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header};
use serde::Serialize;
use tidings_timeline::TimelineId;

use crate::error::ApiError;

/// The ID of the timeline. A client that resumes and finds another ID has to start again, because its
/// indexes belong to the previous timeline.
const TIMELINE_HEADER: &str = "x-tidings-timeline";

/// A 200 response with this JSON, with sorted keys, and a newline.
pub(crate) fn json_response(value: &impl Serialize) -> Response {
    match serde_json::to_value(value) {
        Ok(value) => json_text_response(format!("{value}\n")),
        Err(error) => {
            ApiError::internal(format!("cannot serialize the response: {error}")).into_response()
        }
    }
}

/// Like [`json_response`], but with the fields in the order of the type.
pub(crate) fn ordered_json_response(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(json) => json_text_response(json + "\n"),
        Err(error) => ApiError::internal(error).into_response(),
    }
}

/// A 200 response with JSON that is serialized already.
pub(crate) fn json_text_response(body: impl Into<Bytes>) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], body.into()).into_response()
}

/// Sets the timeline's ID, once it has one.
pub(crate) fn set_timeline_header(headers: &mut HeaderMap, timeline: Option<TimelineId>) {
    let text = timeline.map(|timeline| timeline.to_string());
    if let Some(value) = text.and_then(|text| HeaderValue::from_str(&text).ok()) {
        headers.insert(TIMELINE_HEADER, value);
    }
}

/// Forbids caches to store a response that is only current at this moment.
pub(crate) fn set_no_store(headers: &mut HeaderMap) {
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
}

/// Marks a response, in its extensions, whose body ends only when the client or the server stops.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Endless;
