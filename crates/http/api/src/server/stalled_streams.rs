//! Ends HTTP/2 streams that the client does not read.
//!
//! Over HTTP/1, the buffer of the socket fills up, and `connection` detects that. Over HTTP/2, the client only
//! stops extending the flow-control window of one stream: the socket stays writable, and the response would
//! wait without limit.
//!
//! ```text
//!           polled                  not polled for `write_stall`
//!  idle ─────────────▶ pending ────────────────────────────────▶ ended: its memory is freed,
//!   ▲                     │                                      │      further polls fail
//!   └─────────────────────┘                                      │ not polled for another `write_stall`
//!        polled again                                            └─▶ the connection is closed
//! ```
//!
//! The HTTP library resets an ended stream when the client extends its window. Until then, or until the
//! connection is closed, it buffers a few bytes of the stream.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::metrics::Metrics;

/// Size of the pieces that the HTTP library gets: one HTTP/2 frame. It buffers two pieces per stream, so a client
/// that reads less than two pieces within `write_stall` counts as stalled.
const PIECE_BYTES: usize = 16 << 10;

/// Size up to which a body needs no guard: all streams of a connection together buffer no more than the
/// connection itself.
const UNGUARDED_BYTES: u64 = 4 << 10;

/// The client does not read the stream.
#[derive(Clone, Copy, Debug, Error)]
#[error("the client has stopped reading the stream")]
struct Stalled;

/// Guards the response bodies of one connection.
#[derive(Clone, Debug)]
pub(crate) struct StallGuard {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) write_stall: Duration,
    /// Closes the connection.
    pub(crate) close: CancellationToken,
}

impl StallGuard {
    /// Returns a body that ends if the client does not read it.
    pub(crate) fn guard(&self, body: Body) -> Body {
        if body
            .size_hint()
            .exact()
            .is_some_and(|bytes| bytes <= UNGUARDED_BYTES)
        {
            return body;
        }
        let shared = Arc::new(Mutex::new(GuardedState {
            body: Some(body),
            rest: Bytes::new(),
            pending_since: None,
        }));
        tokio::spawn(end_if_stalled(Arc::downgrade(&shared), self.clone()));
        Body::new(GuardedBody(shared))
    }
}

struct GuardedState {
    /// `None` after the stream was ended.
    body: Option<Body>,
    /// Bytes of the body that the HTTP library has not got yet.
    rest: Bytes,
    /// When the HTTP library got the last piece. `None` while it polls for the next one.
    pending_since: Option<Instant>,
}

struct GuardedBody(Arc<Mutex<GuardedState>>);

impl HttpBody for GuardedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut state = self.0.lock();
        state.pending_since = None;
        if state.rest.is_empty() {
            let Some(body) = &mut state.body else {
                return Poll::Ready(Some(Err(axum::Error::new(Stalled))));
            };
            match Pin::new(body).poll_frame(cx) {
                Poll::Ready(Some(Ok(frame))) => match frame.into_data() {
                    Ok(data) => state.rest = data,
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                other => return other,
            }
        }
        let piece = state.rest.len().min(PIECE_BYTES);
        let piece = state.rest.split_to(piece);
        state.pending_since = Some(Instant::now());
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn size_hint(&self) -> SizeHint {
        let state = self.0.lock();
        match &state.body {
            Some(body) if state.pending_since.is_none() => body.size_hint(),
            _ => SizeHint::default(),
        }
    }
}

/// Ends the stream if it is not polled in time, and closes its connection if it still is not.
async fn end_if_stalled(state: Weak<Mutex<GuardedState>>, guard: StallGuard) {
    let mut is_ended = false;
    let mut next = Instant::now() + guard.write_stall;
    loop {
        tokio::select! {
            () = sleep_until(next) => {}
            () = guard.close.cancelled() => return,
        }
        let Some(shared) = state.upgrade() else {
            return;
        };
        let now = Instant::now();
        let mut state = shared.lock();
        let due = state.pending_since.map(|since| since + guard.write_stall);
        match due {
            Some(due) if due <= now && is_ended => {
                drop(state);
                guard.close.cancel();
                return;
            }
            Some(due) if due <= now => {
                guard.metrics.connections_stalled.increment();
                is_ended = true;
                state.pending_since = Some(now);
                let freed = (state.body.take(), std::mem::take(&mut state.rest));
                drop(state);
                drop(freed);
                next = now + guard.write_stall;
            }
            Some(due) => next = due,
            None => next = now + guard.write_stall,
        }
    }
}
