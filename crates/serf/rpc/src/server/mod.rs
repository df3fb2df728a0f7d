//! Serves the `serf` command and other clients, as Serf agents do.
//!
//! ```text
//! socket ─▶ Session ──▶ Pool                    one request after the other
//!        ◀─ Outgoing ◀─┬─ responses
//!                      └─ RecordStream ◀─ events, log lines, query replies
//! ```

mod agent_info;
mod commands;
mod config;
mod connection;
mod log_throttle;
mod member_filter;
mod outgoing;
mod pending_queries;
mod records;
mod session;
mod shared;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_serf_node::Pool;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

pub use agent_info::AgentInfo;
pub use config::RpcConfig;

use crate::log::LogBuffer;
use log_throttle::LogThrottle;
use shared::Shared;

/// How long running requests may take after the shutdown has begun.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// How long no connections are accepted after accepting one failed. Usually too many files are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of clients that receive a rejection message at the same time.
const REJECTIONS_MAX: usize = 32;

/// Serves the clients of a node. Serf's default port is 7373.
#[derive(Debug)]
pub struct RpcServer {
    shared: Arc<Shared>,
}

impl RpcServer {
    /// Creates a server for a node.
    pub fn new(pool: Pool, logs: LogBuffer, agent_info: AgentInfo, config: RpcConfig) -> RpcServer {
        let stop = CancellationToken::new();
        RpcServer {
            shared: Arc::new(Shared {
                pool,
                logs,
                agent_info,
                auth_key: watch::Sender::new(config.auth_key.clone()),
                config,
                stop,
            }),
        }
    }

    /// A handle that replaces the key with which clients authenticate. That closes all connections.
    pub fn auth_key(&self) -> watch::Sender<String> {
        self.shared.auth_key.clone()
    }

    /// Serves clients until `shutdown` completes.
    ///
    /// Running requests have one more second to complete: a client that requested a leave still needs its response after
    /// the node has stopped.
    pub async fn run(self, listener: TcpListener, shutdown: impl Future<Output = ()>) {
        let shared = self.shared;
        let permits = Arc::new(Semaphore::new(shared.config.connections_max));
        let rejection_permits = Arc::new(Semaphore::new(REJECTIONS_MAX));
        let (mut rejected, mut rejection_log) = (0, LogThrottle::default());
        let mut connections = JoinSet::new();
        let mut shutdown = std::pin::pin!(shutdown);
        let mut auth_key = shared.auth_key.subscribe();
        loop {
            let accepted = tokio::select! {
                // A client that connects after a change of the key must stay connected.
                biased;
                () = &mut shutdown => break,
                Ok(()) = auth_key.changed() => {
                    connections.abort_all();
                    continue;
                }
                // Free the memory of closed connections.
                Some(_) = connections.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            let Some((socket, peer)) = check_accepted(accepted).await else {
                continue;
            };
            if let Ok(permit) = permits.clone().try_acquire_owned() {
                info!(target: "agent.ipc", "Accepted client: {peer}");
                let served = connection::serve(socket, peer, shared.clone());
                connections.spawn(async move {
                    served.await;
                    drop(permit);
                });
                continue;
            }
            rejected += 1;
            let connections_max = shared.config.connections_max;
            if rejection_log.is_due(rejected) {
                warn!(
                    target: "agent.ipc",
                    "Rejected client: {peer}: {connections_max} clients are connected, which is the limit; {rejected} rejected so far"
                );
            }
            // If there are too many rejections as well, close the connection without a message.
            if let Ok(permit) = rejection_permits.clone().try_acquire_owned() {
                connections.spawn(async move {
                    connection::reject(socket, connections_max).await;
                    drop(permit);
                });
            }
        }
        drop(listener);
        shared.stop.cancel();
        let ended = async { while connections.join_next().await.is_some() {} };
        // Dropping `connections` aborts those that take longer.
        let _ = timeout(SHUTDOWN_TIMEOUT, ended).await;
    }
}

/// Returns the accepted connection. If accepting failed, logs the error and waits.
async fn check_accepted(
    accepted: io::Result<(TcpStream, SocketAddr)>,
) -> Option<(TcpStream, SocketAddr)> {
    match accepted {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            error!(target: "agent.ipc", "Failed to accept client: {error}");
            sleep(ACCEPT_PAUSE).await;
            None
        }
    }
}
