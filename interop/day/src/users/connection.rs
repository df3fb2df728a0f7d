//! A stream over any transport, as a sequence of JSON texts.

use std::collections::VecDeque;
use std::net::TcpStream;

use anyhow::{Result, anyhow, ensure};
use tidings_interop::{Stream, StreamRejected, connect};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{self, HandshakeError, Message, WebSocket};

use crate::cluster::{Cluster, wait_for};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Lines,
    ServerSentEvents,
    WebSocket,
}

pub enum Connection {
    Http {
        stream: Stream,
        /// What precedes the JSON in a line.
        prefix: &'static [u8],
        texts: VecDeque<Vec<u8>>,
    },
    WebSocket(Box<WebSocket<TcpStream>>),
}

impl Transport {
    pub const ALL: [Transport; 3] = [
        Transport::Lines,
        Transport::ServerSentEvents,
        Transport::WebSocket,
    ];
}

impl Connection {
    /// Opens a stream that reports its progress every second. Tries again during a restart, and after 503.
    pub fn open(
        cluster: &Cluster,
        agent: usize,
        token: &str,
        transport: Transport,
        parameters: &str,
    ) -> Result<Connection> {
        let parameters = format!("{parameters}&progress=true&heartbeat=1s");
        wait_for("a stream to open", || {
            let epoch = cluster.epoch(agent);
            let is_unavailable = |error: &anyhow::Error| {
                error
                    .downcast_ref()
                    .is_some_and(|it: &StreamRejected| it.status == 503)
            };
            match Connection::try_open(cluster, agent, token, transport, &parameters) {
                Err(error) if is_unavailable(&error) || cluster.has_restarted(agent, epoch) => {
                    Ok(None)
                }
                opened => opened.map(Some),
            }
        })
    }

    fn try_open(
        cluster: &Cluster,
        agent: usize,
        token: &str,
        transport: Transport,
        parameters: &str,
    ) -> Result<Connection> {
        let address = cluster.address(agent);
        let (accept, prefix) = match transport {
            Transport::Lines => ("*/*", &b""[..]),
            Transport::ServerSentEvents => ("text/event-stream", &b"data: "[..]),
            Transport::WebSocket => {
                let mut request =
                    format!("ws://{address}/v1/events?{parameters}").into_client_request()?;
                request
                    .headers_mut()
                    .insert("x-nomad-token", token.parse()?);
                return match tungstenite::client(request, connect(address)?) {
                    Ok((socket, _)) => Ok(Connection::WebSocket(Box::new(socket))),
                    Err(HandshakeError::Failure(tungstenite::Error::Http(response))) => {
                        let body =
                            String::from_utf8_lossy(response.body().as_deref().unwrap_or_default())
                                .into_owned();
                        Err(StreamRejected {
                            status: response.status().as_u16(),
                            body,
                        }
                        .into())
                    }
                    Err(error) => Err(anyhow!("{error}")),
                };
            }
        };
        let headers = [("X-Nomad-Token", token), ("Accept", accept)];
        let stream = Stream::open(address, &format!("/v1/event/stream?{parameters}"), &headers)?;
        Ok(Connection::Http {
            stream,
            prefix,
            texts: VecDeque::new(),
        })
    }

    /// The next line or message; `None` after the last one.
    pub fn next_text(&mut self) -> Result<Option<Vec<u8>>> {
        loop {
            match self {
                Connection::WebSocket(socket) => match socket.read()? {
                    Message::Text(text) => return Ok(Some(text.as_bytes().to_vec())),
                    Message::Close(_) => return Ok(None),
                    _ => {}
                },
                Connection::Http {
                    stream,
                    prefix,
                    texts,
                } => {
                    if let Some(text) = texts.pop_front() {
                        return Ok(Some(text));
                    }
                    let Some(chunk) = stream.next_chunk()? else {
                        return Ok(None);
                    };
                    ensure!(chunk.ends_with(b"\n"), "a chunk ends within a line");
                    let mut start = 0;
                    for end in memchr::memchr_iter(b'\n', &chunk) {
                        texts.extend(chunk[start..end].strip_prefix(*prefix).map(<[u8]>::to_vec));
                        start = end + 1;
                    }
                }
            }
        }
    }
}
