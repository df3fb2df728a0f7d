use std::io;
use std::net::TcpListener;
use std::time::Duration;

use tidings_api::{ApiConfig, ApiServer, ApiShared};
use tidings_tls::ServerTls;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::roles::Role;

/// Time beyond the server's own grace period after which it is aborted.
const STOP_MARGIN: Duration = Duration::from_secs(2);

/// An HTTP server on a clone of the listening socket.
///
/// To change its configuration, start a new server on another clone. The socket stays open in between. The old
/// server ends its streams after a complete line, and their clients reconnect and resume. So a client cannot
/// continue to read with an old token.
#[derive(Debug)]
pub(crate) struct HttpServer {
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
    grace: Duration,
    /// State that the next server continues to use, such as counters.
    shared: ApiShared,
    /// Also that of the next server.
    tls: Option<ServerTls>,
}

impl HttpServer {
    pub(crate) fn start(
        role: &Role,
        mut config: ApiConfig,
        listener: &TcpListener,
        shared: ApiShared,
        tls: Option<ServerTls>,
    ) -> io::Result<HttpServer> {
        let grace = config.http.shutdown_grace;
        // Clients have verified that the server may use these names.
        let certificate = tls.as_ref().and_then(ServerTls::certificate);
        let names = certificate.into_iter().flat_map(|info| info.names);
        config.http.host_names.extend(names);
        let server = ApiServer::new_sharing(role.backend(), config, &shared);
        HttpServer::run(server, grace, listener, shared, tls)
    }

    /// Runs a server that lets requests finish within `grace` when it stops.
    pub(crate) fn run(
        server: ApiServer,
        grace: Duration,
        listener: &TcpListener,
        shared: ApiShared,
        tls: Option<ServerTls>,
    ) -> io::Result<HttpServer> {
        let server = server.with_tls(tls.clone());
        let listener = tokio::net::TcpListener::from_std(listener.try_clone()?)?;
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(server.run(listener, async {
            // Completes when the sender is dropped.
            let _ = stopped.await;
        }));
        Ok(HttpServer {
            stop: Some(stop),
            task,
            grace,
            shared,
            tls,
        })
    }

    /// Starts a server that replaces this one and shares its state.
    pub(crate) fn start_next(
        &self,
        role: &Role,
        config: ApiConfig,
        listener: &TcpListener,
    ) -> io::Result<HttpServer> {
        let (shared, tls) = (self.shared.clone(), self.tls.clone());
        HttpServer::start(role, config, listener, shared, tls)
    }

    /// The certificate of the server. `None` if it does not use TLS.
    pub(crate) fn tls(&self) -> Option<&ServerTls> {
        self.tls.as_ref()
    }

    /// Waits until the server ends without a call of [`stop`](HttpServer::stop), which only happens after a panic.
    pub(crate) async fn ended(&mut self) -> String {
        match (&mut self.task).await {
            Ok(()) => "the HTTP server ended unexpectedly".to_owned(),
            Err(error) => format!("the HTTP server failed: {error}"),
        }
    }

    /// Lets requests finish within the grace period, then aborts them. Returns false if any were aborted.
    pub(crate) async fn stop(mut self) -> bool {
        drop(self.stop.take());
        // A task that has ended must not be polled again.
        if self.task.is_finished() {
            return true;
        }
        let wait = self.grace.saturating_add(STOP_MARGIN);
        let has_ended = tokio::time::timeout(wait, &mut self.task).await.is_ok();
        if !has_ended {
            self.task.abort();
        }
        has_ended
    }
}
