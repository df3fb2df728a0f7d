//! A fake agent that follows a script: the n-th scene handles the n-th connection.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_client::{Client, ClientConfig, Transaction};
use tidings_event::OwnedNewEvent;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Timeout for operations that take milliseconds unless something is broken.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a test with a short time limit of the client, which must not expire too early. On a busy machine it may, so
/// the test gets a limit that is four times as long whenever it returns false.
pub async fn with_growing_limit(
    mut limit: Duration,
    mut passes: impl AsyncFnMut(Duration) -> bool,
) {
    while !passes(limit).await {
        limit *= 4;
        assert!(limit < TIMEOUT / 2, "the test fails with every limit");
    }
}

/// Panics if the future does not complete in time.
pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future)
        .await
        .expect("timed out")
}

pub type Scene = Box<dyn FnOnce(Exchange) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

/// Creates a scene from an async closure.
pub fn scene<F, R>(act: F) -> Scene
where
    F: FnOnce(Exchange) -> R + Send + 'static,
    R: Future<Output = ()> + Send + 'static,
{
    Box::new(move |exchange| Box::pin(act(exchange)))
}

/// Reads the request, sends `text` and closes the connection.
pub fn respond(text: impl Into<String>) -> Scene {
    let text = text.into();
    scene(move |mut exchange| async move {
        exchange.body().await;
        exchange.write(text.as_bytes()).await;
    })
}

/// Sends these chunks of a timeline's stream, then disconnects.
pub fn stream_of(timeline: &str, chunks: Vec<String>) -> Scene {
    let head = match timeline {
        "" => String::new(),
        _ => format!("X-Tidings-Timeline: {timeline}\r\n"),
    };
    scene(move |mut exchange: Exchange| async move {
        exchange.open_with(&head).await;
        for chunk in chunks {
            exchange.chunk(&chunk).await;
        }
    })
}

/// A transaction with one event.
pub fn transaction(key: &str) -> Transaction {
    let mut event = OwnedNewEvent::new("T", "t");
    event.key = key.to_owned();
    Transaction::try_from(event).unwrap()
}

/// A complete response with a JSON body.
pub fn json(status: &str, headers: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Type: application/json\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

pub struct ScriptedAgent {
    pub client: Client,
    pub address: String,
    heads: Arc<Mutex<Vec<String>>>,
    bodies: Arc<Mutex<Vec<String>>>,
}

/// A client of several servers, with short retry delays and without discovery.
pub fn client_of(addresses: &[&str]) -> Client {
    Client::new(config_of(addresses)).unwrap()
}

/// Configuration of [`client_of`].
pub fn config_of(addresses: &[&str]) -> ClientConfig {
    ClientConfig {
        addresses: ClientConfig::parse_addresses(&addresses.join(",")).unwrap(),
        retry_delay: Duration::from_millis(5),
        retry_delay_max: Duration::from_millis(20),
        learn_servers_every: None,
        ..ClientConfig::default()
    }
}

/// An address at which no server listens.
pub async fn unused_address() -> String {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    // The port stays bound until the process ends, so that nothing else gets it.
    std::mem::forget(socket);
    address
}

impl ScriptedAgent {
    pub async fn start(scenes: Vec<Scene>) -> Self {
        Self::start_with(ClientConfig::default(), scenes).await
    }

    /// Overrides addresses, retry delays and discovery in `config`.
    pub async fn start_with(config: ClientConfig, scenes: Vec<Scene>) -> Self {
        Self::listen(config, None, scenes).await
    }

    /// An agent that uses TLS. Its `client` does not. A connection whose handshake fails uses up no scene.
    pub async fn start_tls(tls: TlsAcceptor, scenes: Vec<Scene>) -> Self {
        Self::listen(ClientConfig::default(), Some(tls), scenes).await
    }

    async fn listen(config: ClientConfig, tls: Option<TlsAcceptor>, scenes: Vec<Scene>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let heads = Arc::new(Mutex::new(Vec::new()));
        let bodies = Arc::new(Mutex::new(Vec::new()));
        let (seen, read) = (heads.clone(), bodies.clone());
        tokio::spawn(async move {
            for scene in scenes {
                let socket = accept(&listener, tls.as_ref()).await;
                let exchange = Exchange::begin(socket, read.clone()).await;
                seen.lock().unwrap().push(exchange.head.clone());
                tokio::spawn(scene(exchange));
            }
        });
        let client = Client::new(ClientConfig {
            addresses: vec![ClientConfig::parse_address(&address.to_string()).unwrap()],
            retry_delay: Duration::from_millis(5),
            retry_delay_max: Duration::from_millis(20),
            learn_servers_every: None,
            ..config
        })
        .unwrap();
        Self {
            client,
            address: address.to_string(),
            heads,
            bodies,
        }
    }

    /// All received request lines, without the HTTP version.
    pub fn requests(&self) -> Vec<String> {
        let heads = self.heads.lock().unwrap();
        heads
            .iter()
            .map(|head| head.split(" HTTP/").next().unwrap().to_owned())
            .collect()
    }

    pub fn head(&self, number: usize) -> String {
        self.heads.lock().unwrap()[number].to_lowercase()
    }

    /// All request bodies that scenes have read.
    pub fn bodies(&self) -> Vec<String> {
        self.bodies.lock().unwrap().clone()
    }
}

async fn accept(listener: &TcpListener, tls: Option<&TlsAcceptor>) -> Box<dyn Socket> {
    loop {
        let (socket, _) = listener.accept().await.unwrap();
        let Some(tls) = tls else {
            return Box::new(socket);
        };
        if let Ok(socket) = tls.accept(socket).await {
            return Box::new(socket);
        }
    }
}

/// A connection with or without TLS.
trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

pub struct Exchange {
    socket: Box<dyn Socket>,
    pub head: String,
    /// Received bytes that are not parsed yet.
    buffer: Vec<u8>,
    /// Decoded bytes of a chunked body that are not returned yet.
    decoded: Vec<u8>,
    bodies: Arc<Mutex<Vec<String>>>,
}

impl Exchange {
    async fn begin(mut socket: Box<dyn Socket>, bodies: Arc<Mutex<Vec<String>>>) -> Self {
        let mut buffer = Vec::new();
        let end = loop {
            if let Some(at) = find(&buffer, b"\r\n\r\n") {
                break at + 4;
            }
            assert!(
                socket.read_buf(&mut buffer).await.unwrap() > 0,
                "the request has no head"
            );
        };
        let head = String::from_utf8(buffer.drain(..end).collect()).unwrap();
        Self {
            socket,
            head,
            buffer,
            decoded: Vec::new(),
            bodies,
        }
    }

    /// Reads the body of a request with `Content-Length`.
    pub async fn body(&mut self) -> String {
        let head = self.head.to_lowercase();
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "))
            .map_or(0, |text| text.parse().unwrap());
        while self.buffer.len() < length {
            assert!(self.fill().await, "the request body is incomplete");
        }
        let body = String::from_utf8(self.buffer.drain(..length).collect()).unwrap();
        self.bodies.lock().unwrap().push(body.clone());
        body
    }

    /// Reads one line of a chunked request body; `None` at its end.
    pub async fn body_line(&mut self) -> Option<String> {
        loop {
            if let Some(end) = find(&self.decoded, b"\n") {
                let line = String::from_utf8(self.decoded.drain(..=end).collect()).unwrap();
                return Some(line.trim_end().to_owned());
            }
            let size_end = loop {
                if let Some(at) = find(&self.buffer, b"\r\n") {
                    break at;
                }
                if !self.fill().await {
                    return None;
                }
            };
            let size = std::str::from_utf8(&self.buffer[..size_end]).unwrap();
            let size = usize::from_str_radix(size, 16).unwrap();
            if size == 0 {
                return None;
            }
            let chunk = size_end + 2..size_end + 2 + size;
            while self.buffer.len() < chunk.end + 2 {
                if !self.fill().await {
                    return None;
                }
            }
            self.decoded.extend_from_slice(&self.buffer[chunk.clone()]);
            self.buffer.drain(..chunk.end + 2);
        }
    }

    async fn fill(&mut self) -> bool {
        self.socket.read_buf(&mut self.buffer).await.unwrap_or(0) > 0
    }

    pub async fn write(&mut self, bytes: &[u8]) {
        // In some tests the client has disconnected.
        let _ = self.socket.write_all(bytes).await;
        let _ = self.socket.flush().await;
    }

    /// Sends the head of a chunked response.
    pub async fn open(&mut self) {
        self.open_with("").await;
    }

    /// Like [`open`](Self::open), with further header lines, each ending in `\r\n`.
    pub async fn open_with(&mut self, headers: &str) {
        let head = format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n{headers}\r\n");
        self.write(head.as_bytes()).await;
    }

    /// Sends one chunk of the response.
    pub async fn chunk(&mut self, text: &str) {
        self.write(format!("{:x}\r\n{text}\r\n", text.len()).as_bytes())
            .await;
    }

    /// Ends the response.
    pub async fn finish(&mut self) {
        self.write(b"0\r\n\r\n").await;
    }

    /// Sends nothing until the client disconnects.
    pub async fn hang(&mut self) {
        while self.fill().await {}
    }
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes
        .windows(wanted.len())
        .position(|window| window == wanted)
}

/// The line of a frame with one event.
pub fn frame(index: u64) -> String {
    format!(
        "{{\"Index\":{index},\"Events\":[{{\"Index\":{index},\"Topic\":\"T\",\"Type\":\"t\",\"Payload\":{{}}}}]}}\n"
    )
}

/// The line of a progress heartbeat.
pub fn progress(index: u64) -> String {
    format!("{{\"Index\":{index},\"Events\":[]}}\n")
}
