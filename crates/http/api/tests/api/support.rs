//! A test server on a free port, and a client without an HTTP library, to test the exact bytes.

use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value;
use tidings_api::{ApiConfig, ApiServer, ApiShared};
use tidings_api_types::OPENAPI_DOCUMENT;
use tidings_tls::ServerTls;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::described_api::{Answer, DescribedApi};
use crate::memory_timeline::MemoryTimeline;

/// Time limit of each wait. Only a hang reaches it, which fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(60);

static DESCRIBED_API: LazyLock<DescribedApi> = LazyLock::new(|| DescribedApi::new(openapi()));

/// The committed OpenAPI document.
pub fn openapi() -> serde_json::Value {
    serde_json::from_str(OPENAPI_DOCUMENT).unwrap()
}

pub struct Server {
    pub addr: SocketAddr,
    pub timeline: MemoryTimeline,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

impl Server {
    pub async fn start() -> Server {
        Server::with(|_| {}).await
    }

    pub async fn with(configure: impl FnOnce(&mut ApiConfig)) -> Server {
        Server::on(MemoryTimeline::new(), configure).await
    }

    pub async fn on(timeline: MemoryTimeline, configure: impl FnOnce(&mut ApiConfig)) -> Server {
        Server::sharing(
            timeline,
            &ApiShared::new(tidings_fixtures::rules()),
            configure,
        )
        .await
    }

    pub async fn sharing(
        timeline: MemoryTimeline,
        shared: &ApiShared,
        configure: impl FnOnce(&mut ApiConfig),
    ) -> Server {
        Server::launch(timeline, shared, None, configure).await
    }

    /// A server with TLS. Only [`Connection`] can send requests to it.
    pub async fn encrypted(tls: &ServerTls, configure: impl FnOnce(&mut ApiConfig)) -> Server {
        let (timeline, shared) = (
            MemoryTimeline::new(),
            ApiShared::new(tidings_fixtures::rules()),
        );
        Server::launch(timeline, &shared, Some(tls.clone()), configure).await
    }

    async fn launch(
        timeline: MemoryTimeline,
        shared: &ApiShared,
        tls: Option<ServerTls>,
        configure: impl FnOnce(&mut ApiConfig),
    ) -> Server {
        let mut config = ApiConfig {
            node_name: String::from("n1"),
            ..ApiConfig::default()
        };
        config.http.host_names = vec![String::from("tidings.test")];
        // A heartbeat must not end a wait that would otherwise reach `TIMEOUT`.
        config.stream.heartbeat = 10 * TIMEOUT;
        configure(&mut config);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let server = ApiServer::new_sharing(timeline.clone(), config, shared).with_tls(tls);
        let task = tokio::spawn(server.run(listener, async {
            let _ = stopped.await;
        }));
        Server {
            addr,
            timeline,
            stop: Some(stop),
            task,
        }
    }

    /// Begins the shutdown.
    pub fn begin_stop(&mut self) {
        drop(self.stop.take());
    }

    /// Waits until the server has stopped.
    pub async fn stopped(&mut self) {
        timeout(TIMEOUT, &mut self.task)
            .await
            .expect("the server stops")
            .unwrap();
    }

    pub async fn get(&self, target: &str) -> Response {
        self.request("GET", target, &[], b"").await
    }

    /// Sends a request, and checks that the response is described.
    pub async fn request(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Response {
        let mut connection = Connection::connect(self.addr).await;
        connection
            .send_head(method, target, headers, Some(body.len()))
            .await;
        connection.send(body).await;
        let response = connection.response().await;
        let answer = Answer {
            method,
            target,
            status: response.status,
            content_type: response.header("content-type"),
            body: &response.body,
        };
        if let Err(fault) = DESCRIBED_API.check(&answer) {
            panic!("/v1/openapi.json: {fault}");
        }
        response
    }

    /// Publishes a JSON body.
    pub async fn post(&self, body: &str) -> Response {
        self.request(
            "POST",
            "/v1/events",
            &[("content-type", "application/json")],
            body.as_bytes(),
        )
        .await
    }

    /// Opens a stream and reads the head of the response.
    pub async fn follow(&self, target: &str, headers: &[(&str, &str)]) -> Connection {
        let mut connection = Connection::connect(self.addr).await;
        connection.send_head("GET", target, headers, None).await;
        let head = connection.head().await;
        assert_eq!(head.status, 200, "{target}");
        assert_eq!(head.header("transfer-encoding"), Some("chunked"));
        connection
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(given, _)| given == name)
            .map(|(_, value)| value.as_str())
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {:?}", self.text()))
    }

    /// `Code` of the error.
    pub fn code(&self) -> String {
        self.json()["Error"]["Code"]
            .as_str()
            .expect("an error")
            .to_owned()
    }

    pub fn message(&self) -> String {
        self.json()["Error"]["Message"]
            .as_str()
            .expect("an error")
            .to_owned()
    }
}

/// An HTTP/1.1 connection.
pub struct Connection<S = TcpStream> {
    pub socket: S,
    buffer: Vec<u8>,
}

impl Connection {
    pub async fn connect(addr: SocketAddr) -> Connection {
        Connection::new(TcpStream::connect(addr).await.unwrap())
    }

    /// Connects from another address of this machine.
    pub async fn connect_from(source: IpAddr, addr: SocketAddr) -> Connection {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::new(source, 0)).unwrap();
        Connection::new(socket.connect(addr).await.unwrap())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub fn new(socket: S) -> Connection<S> {
        Connection {
            socket,
            buffer: Vec::new(),
        }
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        // The server may have closed the connection after an early response.
        let _ = self.socket.write_all(bytes).await;
    }

    pub async fn send_head(
        &mut self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        length: Option<usize>,
    ) {
        let mut head = format!("{method} {target} HTTP/1.1\r\nHost: tidings.test\r\n");
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        if let Some(length) = length.filter(|length| *length > 0) {
            head.push_str(&format!("content-length: {length}\r\n"));
        }
        head.push_str("\r\n");
        self.send(head.as_bytes()).await;
    }

    /// Sends a chunk of the request body.
    pub async fn send_chunk(&mut self, data: &[u8]) {
        let mut chunk = format!("{:x}\r\n", data.len()).into_bytes();
        chunk.extend_from_slice(data);
        chunk.extend_from_slice(b"\r\n");
        self.send(&chunk).await;
    }

    /// Reads more bytes; returns false at the end.
    async fn more(&mut self) -> bool {
        let mut piece = [0; 16 << 10];
        let read = timeout(TIMEOUT, self.socket.read(&mut piece))
            .await
            .expect("bytes come");
        let read = read.unwrap_or(0);
        self.buffer.extend_from_slice(&piece[..read]);
        read > 0
    }

    async fn until(&mut self, end: &[u8]) -> Option<Vec<u8>> {
        loop {
            if let Some(at) = self
                .buffer
                .windows(end.len())
                .position(|window| window == end)
            {
                let mut taken: Vec<u8> = self.buffer.drain(..at + end.len()).collect();
                taken.truncate(at);
                return Some(taken);
            }
            if !self.more().await {
                return None;
            }
        }
    }

    async fn exactly(&mut self, count: usize) -> Option<Vec<u8>> {
        while self.buffer.len() < count {
            if !self.more().await {
                return None;
            }
        }
        Some(self.buffer.drain(..count).collect())
    }

    pub async fn head(&mut self) -> Response {
        let head = self.until(b"\r\n\r\n").await.expect("a head");
        let head = String::from_utf8(head).unwrap();
        let mut lines = head.split("\r\n");
        let status = lines
            .next()
            .unwrap()
            .split(' ')
            .nth(1)
            .unwrap()
            .parse()
            .unwrap();
        let headers = lines
            .map(|line| {
                let (name, value) = line.split_once(':').unwrap();
                (name.to_ascii_lowercase(), value.trim().to_owned())
            })
            .collect();
        Response {
            status,
            headers,
            body: Vec::new(),
        }
    }

    /// Reads a complete response.
    pub async fn response(&mut self) -> Response {
        let mut response = self.head().await;
        if response.header("transfer-encoding") == Some("chunked") {
            while let Some(chunk) = self.chunk().await {
                response.body.extend_from_slice(&chunk);
            }
        } else if let Some(length) = response.header("content-length") {
            response.body = self
                .exactly(length.parse().unwrap())
                .await
                .expect("the body");
        }
        response
    }

    /// Reads the next chunk; `None` at the end of the body. Fails if the body is truncated.
    pub async fn chunk(&mut self) -> Option<Vec<u8>> {
        let size = self
            .until(b"\r\n")
            .await
            .expect("the body is not truncated");
        let size = usize::from_str_radix(std::str::from_utf8(&size).unwrap(), 16).unwrap();
        let data = self.exactly(size).await.expect("the body is not truncated");
        assert_eq!(self.exactly(2).await.unwrap(), b"\r\n");
        (size > 0).then_some(data)
    }

    /// Reads the rest of the body; returns whether it is truncated.
    pub async fn is_truncated(&mut self) -> bool {
        loop {
            let Some(size) = self.until(b"\r\n").await else {
                return true;
            };
            let size = usize::from_str_radix(std::str::from_utf8(&size).unwrap(), 16).unwrap();
            if size == 0 {
                return false;
            }
            if self.exactly(size + 2).await.is_none() {
                return true;
            }
        }
    }

    /// Reads the next `count` lines. Each chunk must have whole lines.
    pub async fn lines(&mut self, count: usize) -> Vec<String> {
        let mut lines = Vec::new();
        while lines.len() < count {
            let chunk = self.chunk().await.expect("more lines");
            assert_eq!(chunk.last(), Some(&b'\n'), "a chunk ends with a whole line");
            let text = String::from_utf8(chunk).unwrap();
            lines.extend(text.lines().map(String::from));
        }
        assert_eq!(lines.len(), count, "{lines:?}");
        lines
    }

    /// Reads the next `count` lines except heartbeats.
    pub async fn frames(&mut self, count: usize) -> Vec<Value> {
        let mut frames = Vec::new();
        while frames.len() < count {
            let chunk = self.chunk().await.expect("more frames");
            for line in std::str::from_utf8(&chunk)
                .unwrap()
                .lines()
                .filter(|line| *line != "{}")
            {
                frames.push(serde_json::from_str(line).unwrap());
            }
        }
        assert_eq!(frames.len(), count, "{frames:?}");
        frames
    }

    /// Reads the indexes of the next `count` frames.
    pub async fn indexes(&mut self, count: usize) -> Vec<u64> {
        self.frames(count)
            .await
            .iter()
            .map(|frame| frame["Index"].as_u64().unwrap())
            .collect()
    }

    /// Reads to the end of the connection.
    pub async fn rest(&mut self) -> Vec<u8> {
        while self.more().await {}
        std::mem::take(&mut self.buffer)
    }
}

/// Waits until `condition` is true.
pub async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, wait)
        .await
        .unwrap_or_else(|_| panic!("{what}"));
}

/// The value of a metric without labels.
pub async fn metric(server: &Server, name: &str) -> u64 {
    let response = server.get("/v1/metrics").await;
    let line = response
        .text()
        .lines()
        .find(|line| line.split(' ').next() == Some(name))
        .unwrap_or_else(|| panic!("no {name}"))
        .to_owned();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}
