use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::future::RouteFuture;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tidings_api_types::ErrorCode;
use tidings_backend::Backend;
use tidings_pacing::Backoff;
use tidings_rules::Rules;
use tidings_tls::ServerTls;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tower::Service as _;
use tracing::{debug, info, warn};

use crate::app::{ApiShared, App};
use crate::config::{ApiConfig, HttpConfig};
use crate::error::ApiError;
use crate::protocol::peer_address::PeerAddress;
use crate::protocol::response::Endless;
use crate::server::connection::{Connection, ConnectionSlot, Socket, close};
use crate::server::endless_response::{self, Handover};
use crate::server::revocation::revoke_outdated_callers;
use crate::server::router::{identify_client, reject_connection, router};
use crate::server::stalled_streams::StallGuard;

/// Connections beyond the limit that get a response at the same time; further ones are closed without it.
const REJECTIONS_MAX: usize = 64;
/// How long such a client has to send its request and read the response.
const REJECTION_TIME_MAX: Duration = Duration::from_millis(500);

/// How long the server discards the rest of a request that it has answered early, for example with 403.
const LINGER_TIME_MAX: Duration = Duration::from_secs(2);

/// Pause after a failed accept. It doubles up to the maximum.
const ACCEPT_PAUSE_MIN: Duration = Duration::from_millis(10);
const ACCEPT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a connection without a request stays open at shutdown. The client may have connected just before, and
/// its request may be on the way.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(200);

/// Smallest buffer limit that the HTTP library accepts.
const BUFFER_BYTES_MIN: usize = 8 << 10;
/// Buffer of a connection. Over HTTP/1, it starts at 8 KiB and grows up to this size while a body arrives faster than it
/// is processed.
const BUFFER_BYTES_MAX: usize = 64 << 10;
/// How often an idle HTTP/2 connection is pinged, and how long the client may take to respond.
const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(30);
const HTTP2_PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The HTTP server of an agent.
#[derive(Debug)]
pub struct ApiServer {
    app: Arc<App>,
    router: Router,
    tls: Option<ServerTls>,
}

impl ApiServer {
    /// Creates a server; [`run`](ApiServer::run) starts it.
    pub fn new(backend: impl Into<Backend>, config: ApiConfig, built_in: &Rules) -> ApiServer {
        ApiServer::new_sharing(backend, config, &ApiShared::new(built_in))
    }

    /// Creates a server that continues the metrics of previous servers with the same `shared`.
    pub fn new_sharing(
        backend: impl Into<Backend>,
        config: ApiConfig,
        shared: &ApiShared,
    ) -> ApiServer {
        ApiServer::for_app(Arc::new(App::new(backend.into(), config, shared)))
    }

    /// Not generic, so that the layers are compiled in this crate, which is optimised for speed.
    fn for_app(app: Arc<App>) -> ApiServer {
        let mut router = router(&app);
        if !app.config.http.trusted_proxies.is_empty() {
            router = router.layer(from_fn_with_state(Arc::clone(&app), identify_client));
        }
        ApiServer {
            app,
            router,
            tls: None,
        }
    }

    /// Encrypts all connections. `None`: none of them.
    pub fn with_tls(self, tls: Option<ServerTls>) -> ApiServer {
        self.app.has_tls.store(tls.is_some(), Ordering::Relaxed);
        ApiServer { tls, ..self }
    }

    /// Serves `listener` until `shutdown` completes. Then it accepts no more connections, ends every stream
    /// cleanly, waits up to [`shutdown_grace`](HttpConfig::shutdown_grace) for requests in flight, and returns.
    pub async fn run(self, listener: TcpListener, shutdown: impl Future<Output = ()> + Send) {
        self.run_boxed(listener, Box::pin(shutdown)).await;
    }

    /// Neither generic nor `async`, so that the HTTP library is compiled once, in this crate, and not in each caller's.
    fn run_boxed(self, listener: TcpListener, shutdown: BoxFuture<'_, ()>) -> BoxFuture<'_, ()> {
        Box::pin(self.accept(listener, shutdown))
    }

    async fn accept(self, listener: TcpListener, mut shutdown: BoxFuture<'_, ()>) {
        let http = &self.app.config.http;
        let slots = Arc::new(Semaphore::new(
            http.connections_max.min(Semaphore::MAX_PERMITS),
        ));
        let rejections = Arc::new(Semaphore::new(REJECTIONS_MAX));
        let kill = CancellationToken::new();
        let protocols = Arc::new(Protocols::new(http));
        tokio::spawn(revoke_outdated_callers(Arc::clone(&self.app)));
        let mut backoff = Backoff::new(ACCEPT_PAUSE_MIN, ACCEPT_PAUSE_MAX);
        let mut is_stopping = false;

        loop {
            let accepted = if is_stopping {
                // The kernel has accepted these connections already: serve them rather than reset them.
                match listener.accept().now_or_never() {
                    Some(accepted @ Ok(_)) => accepted,
                    Some(Err(_)) | None => break,
                }
            } else {
                tokio::select! {
                    biased;
                    () = &mut shutdown => {
                        is_stopping = true;
                        continue;
                    }
                    accepted = listener.accept() => accepted,
                }
            };
            let (socket, peer) = match accepted {
                Ok(accepted) => {
                    backoff.reset();
                    accepted
                }
                // The client disconnected before it was accepted.
                Err(error) if is_disconnect(&error) => continue,
                Err(error) => {
                    self.app.metrics.accept_errors.increment();
                    warn!(error = %error, "cannot accept a connection");
                    tokio::select! {
                        () = &mut shutdown => is_stopping = true,
                        () = tokio::time::sleep(backoff.next_delay()) => {}
                    }
                    continue;
                }
            };
            // The gauge includes connections of a previous server that is still draining.
            let has_slot = self.app.metrics.connections.get() < http.connections_max as u64;
            let permit = has_slot
                .then(|| Arc::clone(&slots).try_acquire_owned().ok())
                .flatten();
            let by_address = &self.app.shared.limits_by_address;
            let slots = permit
                .ok_or_else(too_many_connections)
                .and_then(|permit| Ok((permit, by_address.connect(peer.into(), http)?)));
            let (permit, address_slot) = match slots {
                Ok(slots) => slots,
                Err(error) => {
                    self.app.metrics.connections_rejected.increment();
                    if let Ok(permit) = Arc::clone(&rejections).try_acquire_owned() {
                        let (app, tls) = (Arc::clone(&self.app), self.tls.clone());
                        tokio::spawn(async move {
                            reject(socket, &app, tls.as_ref(), error).await;
                            drop(permit);
                        });
                    }
                    continue;
                }
            };
            prepare(&socket, http.write_stall);
            let slot = ConnectionSlot::new(&self.app.metrics, permit).with_address(address_slot);
            tokio::spawn(serve(
                Socket::new(socket, http.write_stall, slot),
                peer,
                self.tls.clone(),
                Arc::clone(&protocols),
                RouterService {
                    router: self.router.clone(),
                    peer: peer.into(),
                    stall_guard: None,
                    handover: None,
                },
                Arc::clone(&self.app),
                kill.clone(),
            ));
        }

        drop(listener);
        self.app.shutdown.begin();
        let all = u32::try_from(http.connections_max.min(Semaphore::MAX_PERMITS));
        let drained = slots.acquire_many(all.unwrap_or(u32::MAX));
        match tokio::time::timeout(http.shutdown_grace, drained).await {
            Ok(_) => info!("all connections are closed"),
            Err(_) => {
                let left = self.app.metrics.connections.get();
                warn!(
                    connections = left,
                    "closing connections that did not end within http.shutdown_grace"
                );
            }
        }
        kill.cancel();
    }
}

fn is_disconnect(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

/// Sets the socket options. The connection is served even if that fails.
fn prepare(socket: &TcpStream, write_stall: Duration) {
    if let Err(error) = socket.set_nodelay(true) {
        debug!(error = %error, "cannot set TCP_NODELAY");
    }
    // Closes the connection if the peer has vanished and acknowledges no data, such as heartbeats.
    // `Connection` detects earlier that a peer is alive but does not read.
    #[cfg(target_os = "linux")]
    {
        let millis = u32::try_from(write_stall.as_millis().saturating_mul(2)).unwrap_or(u32::MAX);
        if let Err(error) = rustix::net::sockopt::set_tcp_user_timeout(socket, millis) {
            debug!(error = %error, "cannot set TCP_USER_TIMEOUT");
        }
    }
    #[cfg(not(target_os = "linux"))]
    let _ = write_stall;
}

fn too_many_connections() -> ApiError {
    ApiError::unavailable(
        ErrorCode::TooManyConnections,
        "too many connections are open: try again later, or close some",
    )
}

/// Responds to one request with `error`, and closes the connection.
async fn reject(socket: TcpStream, app: &App, tls: Option<&ServerTls>, error: ApiError) {
    let respond = async {
        match tls {
            None => respond_once(socket, app, &error).await,
            Some(tls) => respond_once(tls.accept(socket).await?, app, &error).await,
        }
    };
    // The connection is closed in any case.
    let _ = tokio::time::timeout(REJECTION_TIME_MAX, respond).await;
}

async fn respond_once(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    app: &App,
    error: &ApiError,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let service = service_fn(|request: Request<Incoming>| {
        let response = reject_connection(app, &request, error.clone());
        async { Ok::<_, Infallible>(response) }
    });
    let mut http1 = http1::Builder::new();
    http1.keep_alive(false).max_buf_size(BUFFER_BYTES_MIN);
    let connection = http1.serve_connection(TokioIo::new(stream), service);
    let stream = connection.without_shutdown().await?.io.into_inner();
    Ok(close(stream).await?)
}

/// Begins a connection: performs the TLS handshake, if the port uses TLS. Also returns whether the client uses HTTP/2.
/// The caller has to limit the time.
async fn open(
    socket: Socket,
    peer: SocketAddr,
    tls: Option<&ServerTls>,
    app: &App,
) -> io::Result<(Connection, bool)> {
    let mut connection = match tls {
        None => Connection::plain(socket),
        // Boxed, so that connections without TLS need less memory.
        Some(tls) => {
            let encrypted = Box::pin(encrypt(socket, tls)).await;
            encrypted.inspect_err(|error| {
                // Otherwise, the client only checked whether the port is open.
                if error.kind() != io::ErrorKind::UnexpectedEof {
                    app.metrics.tls_failures.increment();
                    let reason = error.to_string();
                    if let Some(omitted) = app.refusal_log.admit(Some(peer.into()), &reason) {
                        info!(%peer, %error, omitted, "a TLS handshake failed");
                    }
                }
            })?
        }
    };
    let is_http2 = connection.is_http2().await?;
    Ok((connection, is_http2))
}

async fn encrypt(socket: Socket, tls: &ServerTls) -> io::Result<Connection> {
    if socket.begins_tls().await? {
        return Connection::encrypted(socket, tls).await;
    }
    let _ = tokio::time::timeout(REJECTION_TIME_MAX, reject_plain_text(socket)).await;
    Err(io::Error::other("the client does not use TLS"))
}

/// Answers a client that sent a request without TLS.
async fn reject_plain_text(mut socket: Socket) -> io::Result<()> {
    let error = ApiError::new(
        ErrorCode::HttpsRequired,
        "this port uses TLS: begin the address with https:// instead of http://",
    );
    let body = error.to_json();
    let length = body.to_string().len() + 1;
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
         Connection: close\r\n\r\n{body}\n"
    );
    socket.write_all(response.as_bytes()).await?;
    close(socket).await
}

/// The configured protocol implementations.
struct Protocols {
    http1: http1::Builder,
    http2: http2::Builder<TokioExecutor>,
}

impl Protocols {
    fn new(config: &HttpConfig) -> Protocols {
        let mut http1 = http1::Builder::new();
        http1
            .timer(TokioTimer::new())
            .header_read_timeout(config.header_timeout)
            .max_buf_size(BUFFER_BYTES_MAX)
            .max_header_size(config.header_bytes_max);
        let mut http2 = http2::Builder::new(TokioExecutor::new());
        http2
            .timer(TokioTimer::new())
            .max_concurrent_streams(config.http2_streams_max)
            .max_send_buf_size(BUFFER_BYTES_MAX)
            .max_header_list_size(u32::try_from(config.header_bytes_max).unwrap_or(u32::MAX))
            .keep_alive_interval(HTTP2_PING_INTERVAL)
            .keep_alive_timeout(HTTP2_PING_TIMEOUT);
        Protocols { http1, http2 }
    }
}

/// Serves one connection until it ends or `kill` is cancelled.
async fn serve(
    socket: Socket,
    peer: SocketAddr,
    tls: Option<ServerTls>,
    protocols: Arc<Protocols>,
    mut service: RouterService,
    app: Arc<App>,
    kill: CancellationToken,
) {
    let shutdown = &app.shutdown;
    let http = &app.config.http;
    let (connection, is_http2) = tokio::select! {
        // A request that has arrived is served even if the shutdown begins at the same moment.
        biased;
        opened = tokio::time::timeout(
            http.header_timeout,
            open(socket, peer, tls.as_ref(), &app),
        ) => match opened {
            Ok(Ok(opened)) => opened,
            Ok(Err(_)) | Err(_) => return,
        },
        () = async {
            shutdown.begun().await;
            tokio::time::sleep(FIRST_REQUEST_GRACE).await;
        } => return,
    };
    let io = TokioIo::new(connection);
    macro_rules! drive {
        ($connection:expr, $if_killed:expr) => {{
            let mut connection = pin!($connection);
            let ended = tokio::select! {
                // Polled first, so that a request that has arrived is read before the graceful shutdown.
                biased;
                ended = connection.as_mut() => Some(ended),
                () = shutdown.begun() => None,
            };
            match ended {
                Some(ended) => ended,
                None => {
                    connection.as_mut().graceful_shutdown();
                    tokio::select! {
                        ended = connection.as_mut() => ended,
                        () = kill.cancelled() => { $if_killed }
                    }
                }
            }
        }};
    }
    let ended = if is_http2 {
        let close = CancellationToken::new();
        service.stall_guard = Some(Arc::new(StallGuard {
            metrics: Arc::clone(&app.metrics),
            write_stall: http.write_stall,
            close: close.clone(),
        }));
        let connection = async { drive!(protocols.http2.serve_connection(io, service), Ok(())) };
        // Boxed, so that the more common HTTP/1 connections need less memory.
        let ended = Box::pin(close.run_until_cancelled(connection)).await;
        ended.unwrap_or(Ok(()))
    } else {
        let handover = Arc::new(Handover::default());
        service.handover = Some(Arc::clone(&handover));
        let http1 = protocols.http1.serve_connection(io, service);
        let mut connection = Http1Connection {
            http1: http1.with_upgrades(),
            handover,
        };
        let ended = drive!(&mut connection, Ok(None));
        if let Ok(Some(response)) = ended {
            let Some(parts) = connection.http1.into_parts() else {
                return;
            };
            // A new task, because this one needs more memory.
            tokio::spawn(async move {
                let sent = endless_response::send(parts.io.into_inner(), response);
                tokio::select! {
                    // Clients may disconnect at any time.
                    _ = sent => {}
                    () = kill.cancelled() => {}
                }
            });
            return;
        }
        let may_be_sending = connection.handover.last_request_has_body()
            || ended.as_ref().is_err_and(hyper::Error::is_parse);
        if may_be_sending && let Some(parts) = connection.http1.into_parts() {
            // A new task, so that open connections need no memory for it.
            tokio::spawn(linger(parts.io.into_inner(), Arc::clone(&app)));
        }
        ended.map(|_| ())
    };
    if let Err(error) = ended {
        // Logged at debug level, because clients may disconnect at any time.
        debug!(%peer, error = &error as &dyn std::error::Error, "connection ended");
    }
}

/// Closes a connection whose client may still be sending. After a reset, its next write would fail, and most clients
/// would report that instead of reading the response.
async fn linger(connection: Connection, app: Arc<App>) {
    tokio::select! {
        // The connection is closed in any case.
        _ = tokio::time::timeout(LINGER_TIME_MAX, close(connection)) => {}
        () = app.shutdown.begun() => {}
    }
}

/// A connection of the HTTP library. It completes with the first response if that is endless.
struct Http1Connection {
    http1: http1::UpgradeableConnection<TokioIo<Connection>, RouterService>,
    handover: Arc<Handover>,
}

impl Http1Connection {
    fn graceful_shutdown(&mut self) {
        Pin::new(&mut self.http1).graceful_shutdown();
    }
}

impl Future for Http1Connection {
    type Output = hyper::Result<Option<Response>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match Pin::new(&mut self.http1).poll(cx) {
            Poll::Ready(ended) => Poll::Ready(ended.map(|()| None)),
            Poll::Pending => match self.handover.take() {
                Some(response) => Poll::Ready(Ok(Some(response))),
                None => Poll::Pending,
            },
        }
    }
}

/// Adapts the router to the HTTP library.
#[derive(Clone, Debug)]
struct RouterService {
    router: Router,
    peer: PeerAddress,
    /// Only over HTTP/2, where the connection does not detect that the client has stopped reading a stream.
    stall_guard: Option<Arc<StallGuard>>,
    /// Only over HTTP/1.
    handover: Option<Arc<Handover>>,
}

impl Service<Request<Incoming>> for RouterService {
    type Response = Response;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let handover = self.handover.clone();
        let handover = handover.filter(|handover| handover.accepts(&request));
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(self.peer);
        // The router is behind an Arc, so this clone is cheap.
        ResponseFuture {
            route: self.router.clone().call(request),
            stall_guard: self.stall_guard.clone(),
            handover,
        }
    }
}

/// A response that the handler is preparing.
struct ResponseFuture {
    route: RouteFuture<Infallible>,
    stall_guard: Option<Arc<StallGuard>>,
    /// Set if the response may be handed over.
    handover: Option<Arc<Handover>>,
}

impl Future for ResponseFuture {
    type Output = Result<Response, Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let response = ready!(Pin::new(&mut self.route).poll(cx))?;
        if let Some(handover) = &self.handover
            && response.extensions().get::<Endless>().is_some()
        {
            handover.put(response);
            // The connection's task drops this future now.
            return Poll::Pending;
        }
        Poll::Ready(Ok(match &self.stall_guard {
            None => response,
            Some(guard) => response.map(|body| guard.guard(body)),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connection_task_uses_little_memory() {
        let timeline = crate::memory_timeline::MemoryTimeline::new();
        let server = ApiServer::new(timeline, ApiConfig::default(), &Rules::none());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let slot = ConnectionSlot::new(&server.app.metrics, permit);
        let config = &server.app.config.http;
        let task = serve(
            Socket::new(socket, config.write_stall, slot),
            listener.local_addr().unwrap(),
            None,
            Arc::new(Protocols::new(config)),
            RouterService {
                router: server.router.clone(),
                peer: listener.local_addr().unwrap().into(),
                stall_guard: None,
                handover: None,
            },
            Arc::clone(&server.app),
            CancellationToken::new(),
        );
        // In addition, the HTTP library has two buffers of 8 KiB.
        assert!(size_of_val(&task) < 3 << 10, "{}", size_of_val(&task));
    }
}
