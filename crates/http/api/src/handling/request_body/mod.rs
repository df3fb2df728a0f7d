mod gzip;

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use axum::body::{Body, Bytes};
use axum::extract::Request;
use bytes::BytesMut;
use http_body::Body as _;
use http_body_util::BodyExt as _;
use serde::de::DeserializeOwned;
use tidings_api_types::ErrorCode;
use tidings_encoding::tree_bytes;
use tokio::time::{Instant, timeout_at};

use crate::access::caller::Caller;
use crate::app::App;
use crate::app::request_memory::{Account, Reservation, parsing_bytes};
use crate::error::{ApiError, ApiResult};
use crate::handling::large_body::note_body;

pub(crate) use gzip::{
    decode_error, invalid_gzip, is_gzip, unsupported_encoding, with_decoded_body,
};

/// The most memory that decoded JSON may need in one request.
const DECODED_BYTES_MAX: usize = 256 << 20;
/// A handler copies a definition, such as a webhook or a schema, compiles it and serializes it.
pub(crate) const DEFINITION_COPIES: usize = 4;

/// The complete body of a request. Its memory is reserved until it is dropped.
pub(crate) struct RequestBody {
    bytes: Bytes,
    _memory: Reservation,
}

/// In the extensions of a request: holds the memory of its decoded body until the handler has responded.
#[derive(Clone, Default)]
pub(crate) struct KeptMemory(Arc<OnceLock<Reservation>>);

impl Deref for RequestBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl AsRef<[u8]> for RequestBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl RequestBody {
    /// Ends the reservation, for a body that is read once more.
    pub(crate) fn into_uncounted(self) -> Bytes {
        self.bytes
    }
}

/// The memory for a request that the router has authorized.
pub(crate) fn account_of(app: &App, extensions: &http::Extensions) -> Account {
    match extensions.get::<Caller>() {
        Some(caller) => app.account_of(caller),
        None => app.memory().account(),
    }
}

/// Reads a body of JSON, within the limit of a transaction.
///
/// # Errors
/// As [`read_body`] and [`reserve_decoded`], and the code `invalid` if the body is not a `T`.
pub(crate) async fn read_json<T: DeserializeOwned>(
    app: &App,
    request: Request,
    invalid: ErrorCode,
) -> ApiResult<T> {
    let (parts, body) = request.into_parts();
    let account = account_of(app, &parts.extensions);
    let body = read_body(app, &account, body).await?;
    let memory = reserve_decoded(&account, &[&body], DEFINITION_COPIES).await?;
    let decoded = serde_json::from_slice(&body);
    if let Some(KeptMemory(kept)) = parts.extensions.get() {
        kept.get_or_init(|| memory);
    }
    decoded.map_err(|error| ApiError::new(invalid, error.to_string()))
}

/// Reserves the memory for parsing these texts of JSON, and for this many copies of their values.
///
/// # Errors
/// 413 beyond [`DECODED_BYTES_MAX`], and 503 if other requests use the memory.
pub(crate) async fn reserve_decoded(
    account: &Account,
    texts: &[&[u8]],
    copies: usize,
) -> ApiResult<Reservation> {
    let needed = |json: &&[u8]| parsing_bytes(json) + copies * tree_bytes(json);
    let bytes: usize = texts.iter().map(needed).sum();
    if bytes > DECODED_BYTES_MAX {
        let (needed, limit) = (bytes >> 20, DECODED_BYTES_MAX >> 20);
        let message = format!(
            "the JSON of this request would need {needed} MiB of memory, and the limit is {limit} MiB: send fewer values"
        );
        return Err(ApiError::new(ErrorCode::TransactionTooLarge, message));
    }
    account.reserve(bytes).await
}

/// Reads a whole body, within the limit of a transaction. Fails as [`read_limited`] does.
pub(crate) async fn read_body(app: &App, account: &Account, body: Body) -> ApiResult<RequestBody> {
    read_within(app, account, body, app.config.publish.body_bytes).await
}

/// Reads a whole body of at most `limit` bytes that an agent sends.
///
/// # Errors
/// 413 beyond `limit`, 408 if nothing arrives for `body_pause` or the body is incomplete after
/// `body_timeout`, 503 if all requests together buffer too much, 400 if the client disconnects.
pub(crate) async fn read_limited(app: &App, body: Body, limit: usize) -> ApiResult<RequestBody> {
    read_within(app, &app.memory().account(), body, limit).await
}

/// Like [`read_limited`], within the share of any caller.
pub(crate) async fn read_within(
    app: &App,
    account: &Account,
    body: Body,
    limit: usize,
) -> ApiResult<RequestBody> {
    let mut memory = account.empty();
    let count = |received| count_buffered(app, &mut memory, received);
    let bytes = read_counted(app, body, limit, count).await?;
    Ok(RequestBody {
        bytes,
        _memory: memory,
    })
}

/// Sets how much of a body has arrived.
///
/// # Errors
/// 503 if the requests together, or those of this caller, would buffer too much. 413 if this one alone does.
pub(crate) fn count_buffered(app: &App, memory: &mut Reservation, bytes: usize) -> ApiResult<()> {
    if memory.try_buffer(bytes) {
        return Ok(());
    }
    let limit = app.config.publish.buffered_bytes;
    if bytes as u64 > limit {
        let message = format!(
            "the request's body exceeds the {limit} bytes of memory for all requests: send less at once, or raise limits.buffered_bytes"
        );
        return Err(ApiError::new(ErrorCode::TransactionTooLarge, message));
    }
    app.metrics.publish_overloaded.increment();
    Err(ApiError::bodies_overloaded())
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
    note_body(first.len() + joined.len()).await;
    Ok(if joined.is_empty() {
        first
    } else {
        joined.freeze()
    })
}
