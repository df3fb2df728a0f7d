use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use crate::config::SocketConfig;
use crate::connection::{self, Shared};
use crate::counters::SocketCounters;
use crate::response::Response;
use crate::sink::EventSink;
use crate::socket_file::{self, BindError, SocketFile};

/// Limit of open connections.
const CONNECTIONS_MAX: usize = 1_024;

/// Pause after a failed `accept`, for example because the process has too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long a stopping agent waits for the responses to submitted events.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// A Unix socket at which programs on this machine publish events.
#[derive(Debug)]
pub struct EventsSocket {
    listener: UnixListener,
    file: SocketFile,
    config: SocketConfig,
    counters: SocketCounters,
}

impl EventsSocket {
    /// Creates the socket. Programs can connect from now on, and get responses once [`run`](EventsSocket::run) is
    /// called. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`BindError`]
    pub fn bind(config: SocketConfig) -> Result<EventsSocket, BindError> {
        let (listener, file) = socket_file::listen(&config.path, config.group.as_deref())?;
        let listener =
            UnixListener::from_std(listener).map_err(socket_file::socket_error(&config.path))?;
        Ok(EventsSocket {
            listener,
            file,
            config,
            counters: SocketCounters::default(),
        })
    }

    /// Path of the socket.
    pub fn path(&self) -> &Path {
        &self.config.path
    }

    /// Counters of the socket, which remain valid while it runs.
    pub fn counters(&self) -> SocketCounters {
        self.counters.clone()
    }

    /// Accepts events until `shutdown` completes. Then it deletes the socket's file and waits for the responses to
    /// submitted events.
    pub async fn run(self, sink: Arc<dyn EventSink>, shutdown: impl Future<Output = ()> + Send) {
        self.run_boxed(sink, Box::pin(shutdown)).await;
    }

    /// Neither generic nor `async`, so that connections are compiled in this crate, which is optimised for speed.
    fn run_boxed<'a>(
        self,
        sink: Arc<dyn EventSink>,
        shutdown: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(self.accept(sink, shutdown))
    }

    async fn accept(self, sink: Arc<dyn EventSink>, mut shutdown: BoxFuture<'_, ()>) {
        let EventsSocket {
            listener,
            file,
            config,
            counters,
        } = self;
        let shared = Arc::new(Shared::new(config, counters, sink));
        let connections = TaskTracker::new();
        loop {
            let accepted = tokio::select! {
                () = &mut shutdown => break,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, _)) if connections.len() >= CONNECTIONS_MAX => {
                    shared.counters.count_rejected_connection();
                    reject(&stream);
                }
                Ok((stream, _)) => {
                    connections.spawn(connection::serve(stream, Arc::clone(&shared)));
                }
                Err(error) => {
                    warn!(%error, "cannot accept a connection at the local socket");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
        drop((file, listener));
        shared.closing.cancel();
        connections.close();
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, connections.wait())
            .await
            .is_err()
        {
            debug!("some events of local programs had no response before the shutdown timeout");
        }
    }
}

/// Responds that too many programs are connected. The write cannot block: the send buffer is empty.
fn reject(stream: &UnixStream) {
    let mut line = bytes::BytesMut::new();
    let message = format!("{CONNECTIONS_MAX} programs are connected, the maximum: try again later");
    Response::later("too_many_connections", message).push_line(&mut line);
    let _ = stream.try_write(&line);
}
