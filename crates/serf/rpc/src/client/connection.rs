//! One connection, on which responses and records arrive in any order.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tidings_gossip::Name;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio_util::codec::FramedRead;

use super::error::ClientError;
use crate::wire::{QueryRecord, Request, ResponseHeader, ValueDecoder, WireValue as _};

/// Maximum length of one value. Each member of a pool needs about 200 bytes, and a large pool has many.
const VALUE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Maximum number of requests that wait to be written.
const REQUESTS_MAX: usize = 64;
/// Maximum number of records that wait for the subscriber of a stream. A Serf agent queues 512 on its side.
pub(super) const RECORDS_MAX: usize = 8192;

/// Serf agents send this error without the body that usually follows the header.
const AUTH_REQUIRED: &[u8] = b"Authentication required";

/// A shared connection. It closes when its last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    requests: mpsc::Sender<Vec<u8>>,
    pending: Arc<PendingRequests>,
}

/// The requests that expect more data from the agent.
#[derive(Debug, Default)]
struct PendingRequests {
    last_seq: AtomicU64,
    /// By sequence number. `None` after the connection has closed.
    by_seq: Mutex<Option<HashMap<u64, Pending>>>,
}

#[derive(Debug)]
enum Pending {
    /// The request expects one response.
    Response {
        has_body: bool,
        response: oneshot::Sender<Response>,
    },
    /// The request expects a response, and records after it.
    StreamResponse(oneshot::Sender<Response>, RecordSender),
    /// The response has arrived. The request expects records.
    Records(RecordSender),
}

#[derive(Debug)]
struct RecordSender {
    records: mpsc::Sender<Bytes>,
    dropped: Arc<AtomicU64>,
}

/// The agent's response to a request.
#[derive(Debug)]
pub(super) struct Response {
    /// Why the request failed. Empty if it succeeded.
    pub(super) error: Name,
    /// Empty if the response has no body.
    pub(super) body: Bytes,
}

/// Receives the encoded records of a stream.
#[derive(Debug)]
pub(super) struct RecordBytes {
    pub(super) seq: u64,
    pub(super) records: mpsc::Receiver<Bytes>,
    /// Number of records that were dropped because the queue was full.
    pub(super) dropped: Arc<AtomicU64>,
}

impl Connection {
    pub(super) fn new(stream: TcpStream) -> Connection {
        let (reading, writing) = stream.into_split();
        let (requests, to_write) = mpsc::channel(REQUESTS_MAX);
        let pending = Arc::new(PendingRequests {
            last_seq: AtomicU64::new(0),
            by_seq: Mutex::new(Some(HashMap::new())),
        });
        tokio::spawn(write(writing, to_write));
        tokio::spawn(read(reading, pending.clone()));
        Connection { requests, pending }
    }

    /// Sends a request, and waits for the response.
    pub(super) async fn request(
        &self,
        request: &Request,
        has_body: bool,
    ) -> Result<Response, ClientError> {
        let (sender, response) = oneshot::channel();
        let pending = Pending::Response {
            has_body,
            response: sender,
        };
        self.send(request, pending).await?;
        response.await.map_err(|_| ClientError::Closed)
    }

    /// Requests a stream of records. Returns after the agent has accepted the request.
    pub(super) async fn open_stream(&self, request: &Request) -> Result<RecordBytes, ClientError> {
        let (sender, response) = oneshot::channel();
        let (record_sender, records) = mpsc::channel(RECORDS_MAX);
        let dropped = Arc::new(AtomicU64::new(0));
        let record_sender = RecordSender {
            records: record_sender,
            dropped: dropped.clone(),
        };
        let pending = Pending::StreamResponse(sender, record_sender);
        let seq = self.send(request, pending).await?;
        let response = response.await.map_err(|_| ClientError::Closed)?;
        if !response.error.is_empty() {
            return Err(ClientError::Rejected(response.error));
        }
        Ok(RecordBytes {
            seq,
            records,
            dropped,
        })
    }

    /// Sends a request and ignores the response. If the queue of requests is full, the request is dropped.
    pub(super) fn send_and_forget(&self, request: &Request) {
        let (response, _) = oneshot::channel();
        let has_body = false;
        if let Ok(permit) = self.requests.try_reserve()
            && let Some(seq) = self.pending.add(Pending::Response { has_body, response })
        {
            permit.send(request.encode(seq));
        }
    }

    async fn send(&self, request: &Request, pending: Pending) -> Result<u64, ClientError> {
        let seq = self.pending.add(pending).ok_or(ClientError::Closed)?;
        let sent = self.requests.send(request.encode(seq)).await;
        sent.map_err(|_| ClientError::Closed)?;
        Ok(seq)
    }
}

impl PendingRequests {
    /// Adds a request and returns its sequence number. `None` if the connection has closed.
    fn add(&self, pending: Pending) -> Option<u64> {
        let seq = self.last_seq.fetch_add(1, Ordering::Relaxed) + 1;
        self.by_seq.lock().as_mut()?.insert(seq, pending);
        Some(seq)
    }

    /// Whether a body follows this header.
    fn expects_body(&self, header: &ResponseHeader) -> bool {
        let by_seq = self.by_seq.lock();
        match by_seq.as_ref().and_then(|all| all.get(&header.seq)) {
            Some(Pending::Response { has_body, .. }) => {
                *has_body && header.error.as_ref() != AUTH_REQUIRED
            }
            Some(Pending::Records(_)) => true,
            // An unexpected header: a duplicate, or without a request.
            Some(Pending::StreamResponse(..)) | None => false,
        }
    }

    /// Passes a response or a record to the caller that waits for it.
    fn dispatch(&self, header: ResponseHeader, body: Bytes) {
        let ResponseHeader { seq, error } = header;
        let mut by_seq = self.by_seq.lock();
        let Some(all) = by_seq.as_mut() else { return };
        // Errors of sending mean that the caller has stopped waiting.
        match all.remove(&seq) {
            Some(Pending::Response { response, .. }) => {
                let _ = response.send(Response { error, body });
            }
            Some(Pending::StreamResponse(response, records)) => {
                if error.is_empty() {
                    all.insert(seq, Pending::Records(records));
                }
                let _ = response.send(Response { error, body });
            }
            Some(Pending::Records(records)) => {
                let is_last = matches!(QueryRecord::decode(&body), Ok(QueryRecord::Done));
                records.send(body);
                // The entry stays even after a stop, because the agent may have sent more records before.
                if !is_last {
                    all.insert(seq, Pending::Records(records));
                }
            }
            None => {}
        }
    }
}

impl RecordSender {
    /// Never waits: the same reader may need to receive a response after this record.
    fn send(&self, record: Bytes) {
        if let Err(TrySendError::Full(_)) = self.records.try_send(record) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Writes requests until the last clone of the connection is dropped.
async fn write(mut stream: OwnedWriteHalf, mut requests: mpsc::Receiver<Vec<u8>>) {
    while let Some(request) = requests.recv().await {
        if stream.write_all(&request).await.is_err() {
            // The reading task detects the closed connection, too, and reports it.
            return;
        }
    }
    // The agent then closes the connection.
    let _ = stream.shutdown().await;
}

/// Reads until the connection closes or sends invalid data.
async fn read(stream: OwnedReadHalf, pending: Arc<PendingRequests>) {
    let mut values = FramedRead::new(stream, ValueDecoder::new(VALUE_BYTES_MAX));
    while let Some(Ok(value)) = values.next().await {
        let Ok(header) = ResponseHeader::decode(&value) else {
            break;
        };
        let body = if pending.expects_body(&header) {
            let Some(Ok(body)) = values.next().await else {
                break;
            };
            body
        } else {
            Bytes::new()
        };
        pending.dispatch(header, body);
    }
    // This fails all pending requests.
    *pending.by_seq.lock() = None;
}
