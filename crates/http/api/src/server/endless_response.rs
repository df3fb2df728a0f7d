//! Sends event streams over HTTP/1.1 without the HTTP library, which keeps two buffers of 8 KiB for each connection.
//!
//! ```text
//!  HTTP library ── request ──▶ router ── response ──▶ Handover ──▶ send: head, then chunks as they come
//!       └── is dropped with its buffers when the response is handed over ──▲
//! ```
//!
//! The connection closes after the response, as its head announces.

use std::future::poll_fn;
use std::io::{self, Write as _};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::response::Response;
use bytes::{Buf, Bytes};
use http::response::Parts;
use http::{Method, Request, Version};
use http_body::Body as _;
use httpdate::fmt_http_date;
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

use crate::server::connection::{Connection, close};

/// How long a client that has sent more than its request may take to read the end of the response.
const CLOSE_TIME_MAX: Duration = Duration::from_millis(500);

/// Passes the response to a connection's first request from the router to the connection's task, if it is endless.
///
/// For later requests, the HTTP library could still have parts of earlier responses in its buffer.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    has_request: AtomicBool,
    has_body: AtomicBool,
    response: Mutex<Option<Response>>,
}

impl Handover {
    /// Call this once for each request. Returns whether its response may be handed over.
    pub(crate) fn accepts(&self, request: &Request<Incoming>) -> bool {
        let is_first = !self.has_request.swap(true, Ordering::Relaxed);
        let has_body = !request.body().is_end_stream();
        self.has_body.store(has_body, Ordering::Relaxed);
        is_first
            && request.version() == Version::HTTP_11
            && request.method() == Method::GET
            && !has_body
    }

    /// Whether the connection's latest request has a body, of which a part may be unread.
    pub(crate) fn last_request_has_body(&self) -> bool {
        self.has_body.load(Ordering::Relaxed)
    }

    pub(crate) fn put(&self, response: Response) {
        *self.response.lock() = Some(response);
    }

    pub(crate) fn take(&self) -> Option<Response> {
        self.response.lock().take()
    }
}

/// Sends the response, and closes the connection.
///
/// # Errors
/// If the connection or the body fails. Then the last chunk is missing, so the client notices.
pub(crate) async fn send(mut connection: Connection, response: Response) -> io::Result<()> {
    let (head, mut body) = response.into_parts();
    let mut head = encode_head(head);
    let mut is_silent = true;
    let mut ahead = None;
    loop {
        let data = match ahead.take() {
            Some(data) => data,
            None => {
                let next = poll_fn(|cx| {
                    if is_silent {
                        is_silent = poll_silence(&mut connection, cx)?;
                    }
                    poll_data(&mut body, cx)
                });
                next.await
            }
        };
        let Some(data) = data? else { break };
        if data.is_empty() {
            continue;
        }
        write!(head, "{:x}\r\n", data.len())?;
        let chunk = Bytes::from(std::mem::take(&mut head))
            .chain(data)
            .chain(&b"\r\n"[..]);
        ahead = send_chunk(&mut connection, chunk, &mut body).await?;
    }
    head.extend_from_slice(b"0\r\n\r\n");
    connection.write_all(&head).await?;
    match is_silent {
        true => connection.shutdown().await,
        false => timeout(CLOSE_TIME_MAX, close(connection)).await?,
    }
}

/// Sends a chunk. If the client takes it slowly, returns the next data, which is read from disk meanwhile.
async fn send_chunk(
    connection: &mut Connection,
    mut chunk: impl Buf,
    body: &mut Body,
) -> io::Result<Option<io::Result<Option<Bytes>>>> {
    let mut sent = pin!(async {
        connection.write_all_buf(&mut chunk).await?;
        connection.flush().await
    });
    let mut ahead = None;
    poll_fn(|cx| {
        let sent = sent.as_mut().poll(cx);
        if sent.is_pending()
            && ahead.is_none()
            && let Poll::Ready(data) = poll_data(body, cx)
        {
            ahead = Some(data);
        }
        sent
    })
    .await?;
    Ok(ahead)
}

fn encode_head(head: Parts) -> Vec<u8> {
    let mut encoded = format!("HTTP/1.1 {}\r\n", head.status).into_bytes();
    let mut add = |name: &str, value: &[u8]| {
        encoded.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
    };
    for (name, value) in &head.headers {
        add(name.as_str(), value.as_bytes());
    }
    add("date", fmt_http_date(SystemTime::now()).as_bytes());
    add("connection", b"close");
    add("transfer-encoding", b"chunked");
    encoded.extend_from_slice(b"\r\n");
    encoded
}

/// Notices when the client closes the connection. Returns `false` if it has sent something instead: that stays
/// unanswered, and nothing more is read.
fn poll_silence(connection: &mut Connection, cx: &mut Context<'_>) -> io::Result<bool> {
    let mut received = [0];
    let mut received = ReadBuf::new(&mut received);
    match Pin::new(connection).poll_read(cx, &mut received) {
        Poll::Pending => Ok(true),
        Poll::Ready(Ok(())) if received.filled().is_empty() => {
            Err(io::ErrorKind::ConnectionAborted.into())
        }
        Poll::Ready(Ok(())) => Ok(false),
        Poll::Ready(Err(error)) => Err(error),
    }
}

fn poll_data(body: &mut Body, cx: &mut Context<'_>) -> Poll<io::Result<Option<Bytes>>> {
    match ready!(Pin::new(body).poll_frame(cx)) {
        None => Poll::Ready(Ok(None)),
        // Event streams have no trailers.
        Some(Ok(frame)) => Poll::Ready(Ok(Some(frame.into_data().unwrap_or_default()))),
        Some(Err(error)) => Poll::Ready(Err(io::Error::other(error))),
    }
}
