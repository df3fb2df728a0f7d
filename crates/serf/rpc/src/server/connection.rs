//! The connection of one client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::codec::FramedRead;
use tracing::{error, warn};

use super::outgoing::{self, Outgoing};
use super::session::{Session, SessionEnd};
use super::shared::Shared;
use crate::wire::{
    Command, DecodeError, RequestHeader, ResponseHeader, ValueDecoder, WireError, WireValue as _,
};

/// Maximum length of a request before the handshake and the authentication. It has room for the longest event, so that a
/// client that forgets the handshake receives an error message.
const HANDSHAKE_BYTES_MAX: usize = 16 * 1024;

/// How long a client may take to read its last responses.
const LAST_RESPONSES_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves a client until it disconnects or sends invalid data, or the server shuts down.
pub(super) async fn serve(socket: TcpStream, peer: SocketAddr, shared: Arc<Shared>) {
    // Responses are short, and must not be delayed. The connection also works without this option.
    let _ = socket.set_nodelay(true);
    let (reading, writing) = socket.into_split();
    let (out, to_write) = Outgoing::new();
    let mut writing = std::pin::pin!(outgoing::write(writing, to_write));
    let session = Session::new(shared.clone(), out, peer);
    let requests = Requests::new(reading, shared.clone());
    let mut reading = tokio::select! {
        // The client has closed the connection.
        () = &mut writing => return,
        reading = requests.handle_all(session, peer) => reading,
    };
    let last_responses = async {
        writing.await;
        tokio::select! {
            () = shared.stop.cancelled() => {}
            () = discard_input(&mut reading) => {}
        }
    };
    let _ = timeout(LAST_RESPONSES_TIMEOUT, last_responses).await;
}

/// Reads until the client closes the connection. If the socket were closed while it has unread bytes, the system would
/// reset the connection, and the client could lose its last response.
async fn discard_input(socket: &mut (impl AsyncRead + Unpin)) {
    let mut discarded = [0; 1024];
    while matches!(socket.read(&mut discarded).await, Ok(1..)) {}
}

/// Rejects a client because there are too many. The message is the response to the client's first request.
pub(super) async fn reject(mut socket: TcpStream, connections_max: usize) {
    let rejected = async {
        let mut values = FramedRead::new(&mut socket, ValueDecoder::new(HANDSHAKE_BYTES_MAX));
        let header = values.next().await?.ok()?;
        let RequestHeader { seq, .. } = RequestHeader::decode(&header).ok()?;
        let error = format!("too many clients: the limit is {connections_max}");
        let error = error.into();
        let response = ResponseHeader { seq, error }.encode();
        socket.write_all(&response).await.ok()?;
        socket.shutdown().await.ok()?;
        discard_input(&mut socket).await;
        Some(())
    };
    // A client that has disconnected, or never stops sending, does not receive the message.
    let _ = timeout(LAST_RESPONSES_TIMEOUT, rejected).await;
}

/// Reads the requests of a client.
struct Requests {
    values: FramedRead<OwnedReadHalf, ValueDecoder>,
    shared: Arc<Shared>,
    /// When the handshake and the authentication must be complete.
    handshake_deadline: Instant,
}

/// Why no more requests are read.
enum ReadEnd {
    /// The client or the server has ended the session.
    Done,
    /// The client did not complete the handshake in time.
    HandshakeTimeout,
    /// The connection failed, or the client sent invalid data.
    Failed(DecodeError),
}

impl Requests {
    fn new(socket: OwnedReadHalf, shared: Arc<Shared>) -> Requests {
        let decoder = ValueDecoder::new(HANDSHAKE_BYTES_MAX);
        let handshake_deadline = Instant::now() + shared.config.handshake_timeout;
        Requests {
            values: FramedRead::new(socket, decoder),
            shared,
            handshake_deadline,
        }
    }

    /// Handles the requests one after the other. Afterwards, the client's streams end.
    async fn handle_all(mut self, mut session: Session, peer: SocketAddr) -> OwnedReadHalf {
        let end = loop {
            match self.handle_next(&mut session).await {
                Ok(()) => {}
                Err(end) => break end,
            }
        };
        match end {
            ReadEnd::Done => {}
            ReadEnd::HandshakeTimeout => {
                let limit = self.shared.config.handshake_timeout;
                warn!(target: "agent.ipc", "Client {peer} did not complete the handshake within {limit:?}");
            }
            ReadEnd::Failed(DecodeError::Connection(_)) => {}
            ReadEnd::Failed(DecodeError::Value(error)) => {
                error!(target: "agent.ipc", "failed to decode request of {peer}: {error}");
            }
        }
        self.values.into_inner()
    }

    async fn handle_next(&mut self, session: &mut Session) -> Result<(), ReadEnd> {
        let header = self.next(session).await?;
        let header = RequestHeader::decode(&header).map_err(invalid)?;
        let command = Command::from_name(header.command.as_ref());
        let body = match command {
            // The body is read even if the request will be rejected, because the next request begins after it.
            Some(command) if command.has_body() => self.next(session).await?,
            _ => Bytes::new(),
        };
        let result = match command {
            Some(command) => session.handle(header.seq, command, &body).await,
            None => session.reject_unknown_command(&header).await,
        };
        if session.is_authenticated() {
            let bytes_max = self.shared.config.request_bytes_max;
            self.values.decoder_mut().set_bytes_max(bytes_max);
        }
        result.map_err(|end| match end {
            SessionEnd::Done => ReadEnd::Done,
            SessionEnd::InvalidRequest(error) => invalid(error),
        })
    }

    async fn next(&mut self, session: &Session) -> Result<Bytes, ReadEnd> {
        let stop = self.shared.stop.clone();
        let next = async {
            tokio::select! {
                () = stop.cancelled() => None,
                value = self.values.next() => value,
            }
        };
        let value = match session.is_authenticated() {
            true => next.await,
            false => {
                let next = timeout_at(self.handshake_deadline, next).await;
                next.map_err(|_| ReadEnd::HandshakeTimeout)?
            }
        };
        value.ok_or(ReadEnd::Done)?.map_err(ReadEnd::Failed)
    }
}

fn invalid(error: WireError) -> ReadEnd {
    ReadEnd::Failed(error.into())
}
