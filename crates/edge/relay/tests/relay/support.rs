//! A real server, a relay connected to it, and a proxy between them that tests can interrupt.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use tempfile::TempDir;
use tidings_api::{ApiConfig, ApiServer};
use tidings_client::{
    Client, ClientConfig, EventStream, From, Published, StreamEvent, StreamRequest, Transaction,
};
use tidings_encoding::Timestamp;
use tidings_event::OwnedNewEvent;
use tidings_fixtures::rules;
use tidings_raft::{Replica, ReplicaConfig};
use tidings_relay::{Relay, RelayConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Heartbeat interval of servers and relays. A stream that is silent for two and a half intervals counts as dead, which
/// must not happen merely because the machine is busy.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// Timeout for operations that take far less unless something is broken.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Panics if the future does not complete in time.
pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future)
        .await
        .expect("timed out")
}

/// Waits until a condition is true.
pub async fn wait_until<A: Future<Output = bool>>(mut condition: impl FnMut() -> A) {
    in_time(async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// A single server with its HTTP API.
pub struct Server {
    pub address: SocketAddr,
    pub client: Client,
    pub replica: Replica,
    stop: CancellationToken,
    _data: TempDir,
}

impl Server {
    pub async fn start() -> Server {
        Server::with(|_| {}).await
    }

    pub async fn with(configure: impl FnOnce(&mut ApiConfig)) -> Server {
        let data = tempfile::tempdir().unwrap();
        let clock = || Timestamp::from(SystemTime::now());
        let mut config = ReplicaConfig::new(data.path().join("data"), 1, clock);
        config.disk.free_reserve = 0;
        let replica = Replica::open(config).await.unwrap();
        let mut config = ApiConfig::default();
        configure(&mut config);
        let (address, stop) = serve(ApiServer::new(replica.clone(), config, rules())).await;
        Server {
            address,
            client: client(&[address]),
            replica,
            stop,
            _data: data,
        }
    }

    /// Number of open streams.
    pub async fn streams(&self) -> u64 {
        let status = self.client.status().await.unwrap();
        status.get("/Http/Streams").unwrap().as_u64().unwrap()
    }

    /// Keys of the first `count` events on the timeline.
    pub async fn keys(&self, count: usize) -> Vec<String> {
        let mut stream = self.client.stream(StreamRequest {
            from: From::Beginning,
            namespace: Some("*".to_owned()),
            ..StreamRequest::default()
        });
        keys(&mut stream, count).await
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn serve(server: ApiServer) -> (SocketAddr, CancellationToken) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    tokio::spawn(server.run(listener, stop.clone().cancelled_owned()));
    (address, stop)
}

pub fn client(addresses: &[SocketAddr]) -> Client {
    let parse = |address: &SocketAddr| ClientConfig::parse_address(&address.to_string()).unwrap();
    Client::new(ClientConfig {
        addresses: addresses.iter().map(parse).collect(),
        retry_delay: Duration::from_millis(10),
        retry_delay_max: Duration::from_millis(100),
        learn_servers_every: None,
        ..ClientConfig::default()
    })
    .unwrap()
}

/// A relay with its HTTP API.
pub struct Agent {
    pub address: SocketAddr,
    pub client: Client,
    pub relay: Relay,
    stop: CancellationToken,
}

impl Agent {
    pub async fn start(spool: &TempDir, servers: &[SocketAddr]) -> Agent {
        Agent::with(spool, servers, |_| {}).await
    }

    /// Starts a relay that waits for a slow server's response, instead of acknowledging from its spool.
    pub async fn patient(spool: &TempDir, servers: &[SocketAddr]) -> Agent {
        Agent::with(spool, servers, |config| config.answer_within = TIMEOUT).await
    }

    pub async fn with(
        spool: &TempDir,
        servers: &[SocketAddr],
        configure: impl FnOnce(&mut RelayConfig),
    ) -> Agent {
        let mut config = RelayConfig {
            servers: servers
                .iter()
                .map(|address| ClientConfig::parse_address(&address.to_string()).unwrap())
                .collect(),
            answer_within: Duration::from_millis(700),
            heartbeat: HEARTBEAT,
            ..RelayConfig::new(spool_dir(spool))
        };
        configure(&mut config);
        let relay = Relay::start(config).await.unwrap();
        let mut api = ApiConfig {
            node_name: "a1".to_owned(),
            ..ApiConfig::default()
        };
        api.stream.heartbeat = HEARTBEAT;
        let (address, stop) = serve(ApiServer::new(relay.clone(), api, rules())).await;
        Agent {
            address,
            client: client(&[address]),
            relay,
            stop,
        }
    }

    pub async fn stop(self) {
        self.stop.cancel();
        self.relay.shutdown().await;
    }

    /// A value of the relay's status.
    pub async fn status_value(&self, pointer: &str) -> serde_json::Value {
        let status = self.client.status().await.unwrap();
        status.get(pointer).cloned().unwrap_or_default()
    }
}

pub fn spool_dir(spool: &TempDir) -> PathBuf {
    spool.path().join("spool")
}

pub fn event(key: &str) -> OwnedNewEvent {
    let mut event = OwnedNewEvent::new("T", "t");
    event.key = key.to_owned();
    event
}

pub fn transaction(key: &str) -> Transaction {
    Transaction::try_from(event(key)).unwrap()
}

/// Publishes an event and waits for the response.
pub async fn publish(client: &Client, key: &str) -> Published {
    in_time(client.publish(&transaction(key))).await.unwrap()
}

/// Keys of the next `count` events.
pub async fn keys(stream: &mut EventStream, count: usize) -> Vec<String> {
    let mut keys = Vec::new();
    while keys.len() < count {
        if let StreamEvent::Frame(line) = in_time(stream.next()).await.unwrap().unwrap() {
            let frame = line.decode().unwrap();
            keys.extend(frame.events.into_iter().map(|event| event.key));
        }
    }
    keys
}

/// Indexes of the next frames.
pub async fn indexes(stream: &mut EventStream, count: usize) -> Vec<u64> {
    let mut indexes = Vec::new();
    while indexes.len() < count {
        if let StreamEvent::Frame(line) = in_time(stream.next()).await.unwrap().unwrap() {
            indexes.push(line.index().get());
        }
    }
    indexes
}

/// A TCP proxy between relay and server.
pub struct Proxy {
    pub address: SocketAddr,
    /// Whether it accepts connections.
    is_up: Arc<AtomicBool>,
    /// Whether it accepts new connections but forwards nothing.
    is_hung: Arc<AtomicBool>,
    /// Bytes from the server after which a connection is closed. 0 disables it.
    cut_after: Arc<AtomicU64>,
    cut_all: Arc<parking_lot::Mutex<CancellationToken>>,
    /// Whether open connections forward nothing.
    is_stalled: Arc<watch::Sender<bool>>,
}

impl Proxy {
    pub async fn to(server: SocketAddr) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Proxy {
            address: listener.local_addr().unwrap(),
            is_up: Arc::new(AtomicBool::new(true)),
            is_hung: Arc::default(),
            cut_after: Arc::default(),
            cut_all: Arc::default(),
            is_stalled: Arc::new(watch::Sender::new(false)),
        };
        let is_stalled = proxy.is_stalled.clone();
        let (is_up, is_hung, cut_after, cut_all) = (
            proxy.is_up.clone(),
            proxy.is_hung.clone(),
            proxy.cut_after.clone(),
            proxy.cut_all.clone(),
        );
        tokio::spawn(async move {
            while let Ok((mut client_socket, _)) = listener.accept().await {
                let (cut, after) = (cut_all.lock().clone(), cut_after.load(Ordering::SeqCst));
                if !is_up.load(Ordering::SeqCst) {
                    continue;
                }
                let is_hung = is_hung.load(Ordering::SeqCst);
                let mut stalled = is_stalled.subscribe();
                tokio::spawn(async move {
                    let forwarding = async {
                        match is_hung {
                            true => std::future::pending().await,
                            false => forward(&mut client_socket, server, after).await,
                        }
                    };
                    tokio::pin!(forwarding);
                    // Faults come first, so that no byte passes after a test has injected one.
                    tokio::select! {
                        biased;
                        () = cut.cancelled() => {}
                        _ = stalled.wait_for(|stalled| *stalled) => {}
                        () = &mut forwarding => return,
                    }
                    // A stalled connection stays open on both sides.
                    cut.cancelled().await;
                });
            }
        });
        proxy
    }

    /// Closes all connections and rejects new ones.
    pub fn down(&self) {
        self.is_up.store(false, Ordering::SeqCst);
        self.cut();
    }

    /// Closes all connections. Accepts new ones but forwards nothing, as if the server process were suspended.
    pub fn hang(&self) {
        self.is_hung.store(true, Ordering::SeqCst);
        self.cut();
    }

    /// Keeps all connections open but forwards nothing, as if the server process were suspended.
    pub fn stall(&self) {
        self.is_stalled.send_replace(true);
    }

    pub fn up(&self) {
        self.is_up.store(true, Ordering::SeqCst);
    }

    /// Closes all open connections.
    pub fn cut(&self) {
        std::mem::take(&mut *self.cut_all.lock()).cancel();
    }

    /// Closes each connection after this many bytes from the server.
    pub fn cut_after(&self, bytes: u64) {
        self.cut_after.store(bytes, Ordering::SeqCst);
        self.cut();
    }
}

async fn forward(client_socket: &mut TcpStream, server: SocketAddr, cut_after: u64) {
    let Ok(mut server_socket) = TcpStream::connect(server).await else {
        return;
    };
    let (mut client_reader, mut client_writer) = client_socket.split();
    let (mut server_reader, mut server_writer) = server_socket.split();
    let to_server = async {
        let _ = tokio::io::copy(&mut client_reader, &mut server_writer).await;
        std::future::pending::<()>().await;
    };
    let to_client = async {
        let mut left = if cut_after == 0 { u64::MAX } else { cut_after };
        let mut buffer = vec![0; 4096];
        while left > 0 {
            let Ok(count @ 1..) = server_reader.read(&mut buffer).await else {
                return;
            };
            let count = (count as u64).min(left);
            left -= count;
            if client_writer
                .write_all(&buffer[..count as usize])
                .await
                .is_err()
            {
                return;
            }
        }
    };
    tokio::select! {
        () = to_server => {}
        () = to_client => {}
    }
}
