//! Tests of a complete agent: start, stop and reload.

use std::future::Future;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tidings_agent::{Agent, Config, DataDir, LISTENING_FILE, RunError, StartError, TokenError};
use tidings_encoding::Timestamp;
use tidings_raft::{ReadOnlyTimeline, ReplicaConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

/// Much longer than any step takes, so that only a hang exceeds it.
const TIMEOUT: Duration = Duration::from_secs(60);

fn config(data_dir: &Path) -> Config {
    let mut config = Config::default();
    config.node.name = "n1".to_owned();
    config.node.data_dir = DataDir::At(data_dir.to_owned());
    config.http.address = SocketAddr::from(([127, 0, 0, 1], 0));
    // Other tests cover the pool.
    config.serf.bind = None;
    config
}

/// A running agent with its controls.
struct RunningAgent {
    http: SocketAddr,
    data_dir: PathBuf,
    stop: oneshot::Sender<()>,
    reload: mpsc::Sender<Config>,
    task: JoinHandle<Result<(), RunError>>,
}

impl RunningAgent {
    async fn start(config: Config) -> RunningAgent {
        let agent = Agent::start(config).await.expect("starts");
        let (stop, stopped) = oneshot::channel();
        let (reload, mut wanted) = mpsc::channel(1);
        RunningAgent {
            http: agent.listening().http,
            data_dir: agent.data_dir().to_owned(),
            stop,
            reload,
            task: tokio::spawn(agent.run(
                async {
                    let _ = stopped.await;
                },
                futures_util::stream::poll_fn(move |cx| wanted.poll_recv(cx)),
            )),
        }
    }

    async fn stop(self) -> Result<(), RunError> {
        self.stop.send(()).expect("still runs");
        within_timeout(self.task).await.expect("no panic")
    }
}

async fn within_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future)
        .await
        .expect("took too long")
}

/// Sends a request on a new connection, and returns the status and the body of the response.
async fn request(http: SocketAddr, head: &str, token: Option<&str>, body: &str) -> (u16, String) {
    let mut socket = TcpStream::connect(http).await.expect("connects");
    let authorization = token
        .map(|token| format!("Authorization: Bearer {token}\r\n"))
        .unwrap_or_default();
    let request = format!(
        "{head} HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\nContent-Type: application/json\r\n\
         {authorization}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).await.expect("writes");
    let mut answer = String::new();
    within_timeout(socket.read_to_string(&mut answer))
        .await
        .expect("reads");
    let status = answer
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .unwrap_or_else(|| panic!("no status in {answer:?}"));
    let body = answer
        .split_once("\r\n\r\n")
        .map_or("", |(_, body)| body)
        .to_owned();
    (status, body)
}

/// Opens a stream and reads until it contains `text`.
async fn open_stream(http: SocketAddr, text: &str) -> TcpStream {
    let mut socket = TcpStream::connect(http).await.expect("connects");
    socket
        .write_all(b"GET /v1/event/stream?from=beginning HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .expect("writes");
    let mut seen = String::new();
    while !seen.contains(text) {
        let mut buffer = [0; 4096];
        let length = within_timeout(socket.read(&mut buffer))
            .await
            .expect("reads");
        assert!(length > 0, "the stream ended after {seen:?}");
        seen.push_str(&String::from_utf8_lossy(&buffer[..length]));
    }
    socket
}

const EVENT: &str = r#"{"Events":[{"Topic":"T","Type":"Happened","Key":"k"}]}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clean_exit_removes_the_temporary_directory() {
    let mut config = config(Path::new("unused"));
    config.node.data_dir = DataDir::Temporary;
    let running = RunningAgent::start(config).await;
    let data_dir = running.data_dir.clone();
    let text = std::fs::read_to_string(data_dir.join(LISTENING_FILE)).unwrap();
    let listening: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(listening["http"], running.http.to_string());
    assert_eq!(listening["pid"], std::process::id());
    assert_eq!(listening["node"], "n1");
    running.stop().await.unwrap();
    assert!(!data_dir.exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_events_survive_a_restart() {
    let dir = TempDir::new().unwrap();
    // The agent creates the directory.
    let data_dir = dir.path().join("deep/data");
    let running = RunningAgent::start(config(&data_dir)).await;
    assert_eq!(
        request(running.http, "POST /v1/events", None, EVENT).await,
        (200, "{\"Index\":1}\n".to_owned())
    );
    running.stop().await.unwrap();
    assert!(data_dir.exists());
    assert!(!data_dir.join(LISTENING_FILE).exists());

    let running = RunningAgent::start(config(&data_dir)).await;
    assert_eq!(
        request(running.http, "POST /v1/events", None, EVENT)
            .await
            .1,
        "{\"Index\":2}\n"
    );
    drop(open_stream(running.http, "{\"Index\":1,").await);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_ends_open_streams_immediately() {
    let dir = TempDir::new().unwrap();
    let mut config = config(dir.path());
    // If the agent did not end the streams, the stop would take this long and exceed the timeout.
    config.http.shutdown_grace = TIMEOUT * 2;
    let running = RunningAgent::start(config).await;
    let mut streams = Vec::new();
    for _ in 0..10 {
        streams.push(open_stream(running.http, "{}\n").await);
    }
    running.stop().await.unwrap();
    for mut stream in streams {
        let mut rest = Vec::new();
        within_timeout(stream.read_to_end(&mut rest)).await.unwrap();
        // The chunked body has an end, so the connection was not aborted.
        assert!(
            rest.ends_with(b"0\r\n\r\n"),
            "{:?}",
            String::from_utf8_lossy(&rest)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reload_applies_a_new_token() {
    let dir = TempDir::new().unwrap();
    let token_file = dir.path().join("token");
    let (old, new) = ("old-0123456789abcdef", "new-0123456789abcdef");
    std::fs::write(&token_file, old).unwrap();
    let mut config = config(&dir.path().join("data"));
    config.http.token_file = Some(token_file.clone());
    let running = RunningAgent::start(config.clone()).await;
    let status = async |token| request(running.http, "GET /v1/status", token, "").await.0;
    assert_eq!(status(None).await, 403);
    assert_eq!(status(Some(new)).await, 403);
    assert_eq!(status(Some(old)).await, 200);

    // An invalid token changes nothing, and does not prevent the next reload.
    std::fs::write(&token_file, "short").unwrap();
    running.reload.send(config.clone()).await.unwrap();
    running.reload.send(config.clone()).await.unwrap();
    assert_eq!(status(Some(old)).await, 200);

    std::fs::write(&token_file, new).unwrap();
    running.reload.send(config).await.unwrap();
    // The old HTTP server may accept a few more connections while the new one starts.
    within_timeout(async {
        while status(Some(old)).await != 403 || status(Some(new)).await != 200 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn relay_uses_the_new_token_after_a_reload() {
    let dir = TempDir::new().unwrap();
    let token_file = dir.path().join("token");
    let (old, new) = ("old-0123456789abcdef", "new-0123456789abcdef");
    std::fs::write(&token_file, old).unwrap();
    let mut of_server = config(&dir.path().join("server"));
    of_server.http.token_file = Some(token_file.clone());
    let server = RunningAgent::start(of_server.clone()).await;
    let mut of_relay = config(&dir.path().join("relay"));
    of_relay.http.token_file = Some(token_file.clone());
    of_relay.relay.servers = vec![server.http.to_string()];
    let relay = RunningAgent::start(of_relay.clone()).await;
    let publish = async |token| {
        request(relay.http, "POST /v1/events", Some(token), EVENT)
            .await
            .0
    };
    assert_eq!(publish(old).await, 200);

    std::fs::write(&token_file, new).unwrap();
    server.reload.send(of_server).await.unwrap();
    relay.reload.send(of_relay).await.unwrap();
    // The status is 202 while only one of them has the new token. The relay then stores the events.
    within_timeout(async {
        while publish(new).await != 200 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    relay.stop().await.unwrap();
    server.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn relay_can_have_another_token_for_servers_than_its_clients() {
    let dir = TempDir::new().unwrap();
    let file = |name: &str, token: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, token).unwrap();
        Some(path)
    };
    let (of_clients, of_servers) = ("clients-0123456789", "servers-0123456789");
    let mut of_server = config(&dir.path().join("server"));
    of_server.http.token_file = file("server-token", of_servers);
    let server = RunningAgent::start(of_server).await;
    let mut of_relay = config(&dir.path().join("relay"));
    of_relay.http.token_file = file("client-token", of_clients);
    of_relay.relay.servers = vec![format!("http://{}", server.http)];
    of_relay.relay.token_file = file("relay-token", "outdated-0123456789");
    let relay = RunningAgent::start(of_relay.clone()).await;
    let publish = async |token| {
        let request = request(relay.http, "POST /v1/events", Some(token), EVENT);
        request.await.0
    };
    // The server rejects the relay's token, so the event stays in the spool.
    assert_eq!(publish(of_clients).await, 202);

    of_relay.relay.token_file = file("relay-token", of_servers);
    relay.reload.send(of_relay).await.unwrap();
    within_timeout(async {
        while publish(of_clients).await != 200 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    relay.stop().await.unwrap();
    server.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publishing_continues_after_a_reload_disables_streams() {
    let dir = TempDir::new().unwrap();
    let mut config = config(dir.path());
    let running = RunningAgent::start(config.clone()).await;
    let mut stream = open_stream(running.http, "{}\n").await;
    config.stream.enabled = false;
    config.retention.frames = Some(7);
    running.reload.send(config).await.unwrap();
    // The open stream ends with a complete body.
    let mut rest = Vec::new();
    within_timeout(stream.read_to_end(&mut rest)).await.unwrap();
    assert!(rest.ends_with(b"0\r\n\r\n"));
    let (status, body) = request(running.http, "GET /v1/event/stream", None, "").await;
    assert_eq!((status, body.as_str()), (500, "EventBroker not configured"));
    assert_eq!(
        request(running.http, "POST /v1/events", None, EVENT)
            .await
            .0,
        200
    );
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn port_in_use_is_an_error_or_replaced() {
    let dir = TempDir::new().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let mut config = config(dir.path());
    config.http.address = address;
    match Agent::start(config.clone()).await.map(|_| ()) {
        Err(StartError::Listen {
            address: failed, ..
        }) => assert_eq!(failed, address),
        other => panic!("{other:?}"),
    }
    config.http.free_port_when_taken = true;
    let agent = Agent::start(config).await.expect("uses a free port");
    assert_eq!(agent.unavailable_addresses(), [address]);
    assert_ne!(agent.listening().http.port(), address.port());
    assert!(agent.listening().http.ip().is_loopback());
    agent
        .run(async {}, futures_util::stream::empty())
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_agent_cannot_use_the_same_directory() {
    let dir = TempDir::new().unwrap();
    let running = RunningAgent::start(config(dir.path())).await;
    match Agent::start(config(dir.path())).await.map(|_| ()) {
        Err(StartError::Timeline { path, .. }) => assert_eq!(path, dir.path()),
        other => panic!("{other:?}"),
    }
    // The first agent still works.
    assert_eq!(
        request(running.http, "GET /v1/health/live", None, "")
            .await
            .0,
        200
    );
    assert!(dir.path().join(LISTENING_FILE).exists());
    running.stop().await.unwrap();
}

#[tokio::test]
async fn agent_does_not_start_if_the_api_is_exposed() {
    let dir = TempDir::new().unwrap();
    let data_dir = dir.path().join("data");
    let mut config = config(&data_dir);
    config.http.address = SocketAddr::from(([0, 0, 0, 0], 0));
    match Agent::start(config.clone()).await.map(|_| ()) {
        Err(StartError::Config { sentence }) => {
            assert!(sentence.contains("no token protects it"), "{sentence}");
        }
        other => panic!("{other:?}"),
    }
    let token_file = dir.path().join("token");
    std::fs::write(&token_file, "short").unwrap();
    config.http.token_file = Some(token_file.clone());
    assert!(matches!(
        Agent::start(config.clone()).await.map(|_| ()),
        Err(StartError::Token(_))
    ));
    // A valid token in a file that every user of this machine can read.
    std::fs::write(&token_file, "0123456789abcdef").unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o644);
    std::fs::set_permissions(&token_file, mode).unwrap();
    assert!(matches!(
        Agent::start(config).await.map(|_| ()),
        Err(StartError::Token(TokenError::Exposed { .. }))
    ));
    assert!(!data_dir.exists());
}

/// If the disk fills up during a start, the agent opens the directory again at once, to serve it read-only.
#[tokio::test]
async fn start_that_fails_after_opening_the_timeline_unlocks_the_data_directory() {
    let folder = TempDir::new().expect("makes a directory");
    let taken = UdpSocket::bind("127.0.0.1:0").expect("binds");
    let mut config = config(folder.path());
    config.gluster.udp = vec![taken.local_addr().expect("is bound").to_string()];

    let failed = Agent::start(config).await.err();
    assert!(
        matches!(failed, Some(StartError::Gluster { .. })),
        "{failed:?}"
    );
    let replica = ReplicaConfig::new(folder.path().to_owned(), 0, Timestamp::default);
    assert_eq!(
        ReadOnlyTimeline::open(replica)
            .err()
            .map(|error| format!("{error:?}")),
        None
    );
}
