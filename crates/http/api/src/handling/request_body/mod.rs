mod gzip;

use std::ops::Deref;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use bytes::BytesMut;
use http_body::Body as _;
use http_body_util::BodyExt as _;
use serde::de::DeserializeOwned;
use tidings_api_types::ErrorCode;
use tokio::time::{Instant, timeout_at};

use crate::app::App;
use crate::error::{ApiError, ApiResult};
use crate::metrics::BufferedBytes;

pub(crate) use gzip::{
    decode_error, invalid_gzip, is_gzip, unsupported_encoding, with_decoded_body,
};

/// The complete body of a request. Its bytes count towards `buffered_bytes` until it is dropped.
pub(crate) struct RequestBody {
    bytes: Bytes,
    _buffered: BufferedBytes,
}

impl Deref for RequestBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads a body of JSON, within the limit of a transaction.
///
/// # Errors
/// As [`read_body`], and the code `invalid` if the body is not a `T`.
pub(crate) async fn read_json<T: DeserializeOwned>(
    app: &App,
    request: Request,
    invalid: ErrorCode,
) -> ApiResult<T> {
    let body = read_body(app, request.into_body()).await?;
    serde_json::from_slice(&body).map_err(|error| ApiError::new(invalid, error.to_string()))
}

/// Reads a whole body, within the limit of a transaction. Fails as [`read_limited`] does.
pub(crate) async fn read_body(app: &App, body: Body) -> ApiResult<RequestBody> {
    read_limited(app, body, app.config.publish.body_bytes).await
}

/// Reads a whole body of at most `limit` bytes.
///
/// # Errors
/// 413 beyond `limit`, 408 if nothing arrives for `body_pause` or the body is incomplete after
/// `body_timeout`, 503 if all requests together buffer too much, 400 if the client disconnects.
pub(crate) async fn read_limited(app: &App, body: Body, limit: usize) -> ApiResult<RequestBody> {
    let mut buffered = BufferedBytes::new(&app.metrics);
    let count = |received| count_buffered(app, &mut buffered, received);
    let bytes = read_counted(app, body, limit, count).await?;
    Ok(RequestBody {
        bytes,
        _buffered: buffered,
    })
}

/// Sets a request's share of `buffered_bytes`.
///
/// # Errors
/// 503 if all requests together would buffer too much.
pub(crate) fn count_buffered(
    app: &App,
    buffered: &mut BufferedBytes,
    bytes: usize,
) -> ApiResult<()> {
    if !buffered.try_set(bytes, app.config.publish.buffered_bytes) {
        app.metrics.publish_overloaded.increment();
        return Err(ApiError::bodies_overloaded());
    }
    Ok(())
}

/// Like [`read_limited`], but the caller limits the memory: `count` gets the size of the body so far.
pub(crate) async fn read_counted(
    app: &App,
    mut body: Body,
    limit: usize,
    mut count: impl FnMut(usize) -> ApiResult<()>,
) -> ApiResult<Bytes> {
    let config = &app.config.publish;
    let deadline = Instant::now() + config.body_timeout;
    if body.size_hint().lower() > limit as u64 {
        return Err(ApiError::body_too_large(limit));
    }
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();
    loop {
        let pause = Instant::now() + config.body_pause;
        let frame = match timeout_at(pause.min(deadline), body.frame()).await {
            Ok(None) => break,
            Ok(Some(Ok(frame))) => frame,
            Ok(Some(Err(_))) => {
                return Err(ApiError::new(
                    ErrorCode::BodyIncomplete,
                    "the connection ended before the request's body was complete: send it again",
                ));
            }
            Err(_) if deadline <= Instant::now() => {
                return Err(ApiError::body_timeout(format!(
                    "the request's body was not complete after {} s: send it faster, in parts, or as application/x-ndjson",
                    config.body_timeout.as_secs()
                )));
            }
            Err(_) => {
                return Err(ApiError::body_timeout(format!(
                    "the request's body paused for {} s: send it without pauses",
                    config.body_pause.as_secs()
                )));
            }
        };
        let Ok(data) = frame.into_data() else {
            continue;
        };
        let received = first.len() + joined.len() + data.len();
        if received > limit {
            return Err(ApiError::body_too_large(limit));
        }
        count(received)?;
        // Most bodies arrive in one piece, which needs no copy.
        if first.is_empty() && joined.is_empty() {
            first = data;
            continue;
        }
        if !first.is_empty() {
            joined.extend_from_slice(&std::mem::take(&mut first));
        }
        joined.extend_from_slice(&data);
    }
    Ok(if joined.is_empty() {
        first
    } else {
        joined.freeze()
    })
}
