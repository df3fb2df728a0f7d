//! The Unix sockets at which programs on this machine publish events.

mod metrics;
mod private_directory;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_api::StatusSource;
use tidings_events_socket::{EventSink, EventsSocket, SocketConfig, SocketCounters};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::config::{Config, DATA_DIR_DEFAULT, HTTP_ADDRESS_DEFAULT};
use crate::error::StartError;
use metrics::SocketMetrics;

/// The socket of an agent with the default data directory. Clients use it by default.
const PATH: &str = "/run/tidings/events.sock";
/// Where clients look in `XDG_RUNTIME_DIR` if that does not exist: the socket of an agent that this user started.
const USER_PATH: &str = "tidings/events.sock";
/// Name of the socket in any other directory.
const FILE: &str = "events.sock";
/// The value of `socket.paths` that disables the sockets.
const OFF: &str = "off";

/// Sockets that are bound, but do not accept connections yet.
#[derive(Default)]
pub(crate) struct EventsSockets(Vec<EventsSocket>);

/// Sockets that accept events.
pub(crate) struct RunningSockets {
    closing: CancellationToken,
    tasks: TaskTracker,
    counters: Vec<SocketCounters>,
}

impl EventsSockets {
    /// Binds the configured paths. If none are configured, a failure to bind the default path is only logged.
    ///
    /// A development server at the default HTTP address `http` also binds a path that clients use by default.
    pub(crate) fn bind(
        config: &Config,
        data_dir: &Path,
        http: SocketAddr,
    ) -> Result<EventsSockets, StartError> {
        let bind = |path: &Path| {
            EventsSocket::bind(SocketConfig {
                path: path.to_owned(),
                group: config.socket.group.clone(),
                node: config.node.name.clone(),
                limits: config.limits.event.clone(),
                line_bytes_max: config.limits.line_bytes,
                hold_max: SocketConfig::HOLD_MAX_DEFAULT,
            })
        };
        match &*config.socket.paths {
            [] => {
                let path = match data_dir == Path::new(DATA_DIR_DEFAULT) {
                    true => PathBuf::from(PATH),
                    false => data_dir.join(FILE),
                };
                let socket = bind(&path);
                if let Err(error) = &socket {
                    let reason = crate::error_chain(error);
                    warn!(
                        reason,
                        "cannot create the default socket for events of local programs"
                    );
                }
                let mut sockets: Vec<EventsSocket> = socket.into_iter().collect();
                // Only `--dev` sets `free_port_when_taken`.
                if config.http.free_port_when_taken && http == HTTP_ADDRESS_DEFAULT {
                    // Another agent may use these paths, or this user may not create them. The banner then names the
                    // variable that selects the socket.
                    sockets.extend(client_paths().find_map(|path| bind(&path).ok()));
                }
                Ok(EventsSockets(sockets))
            }
            [off] if off == OFF => Ok(EventsSockets::default()),
            paths => {
                let sockets = paths.iter().map(|path| bind(Path::new(path)));
                let sockets = sockets.collect::<Result<_, _>>();
                Ok(EventsSockets(sockets.map_err(Box::new)?))
            }
        }
    }

    /// The paths of the sockets.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.0
            .iter()
            .map(|socket| socket.path().to_owned())
            .collect()
    }

    /// The sockets' section of the status, and their metrics.
    pub(crate) fn status_source(&self) -> Arc<dyn StatusSource> {
        let counters = self.0.iter().map(EventsSocket::counters);
        Arc::new(SocketMetrics::new(self.paths(), counters.collect()))
    }

    /// Accepts events and passes them to `sink`.
    pub(crate) fn serve(self, sink: &Arc<dyn EventSink>) -> RunningSockets {
        let running = RunningSockets {
            closing: CancellationToken::new(),
            tasks: TaskTracker::new(),
            counters: self.0.iter().map(EventsSocket::counters).collect(),
        };
        for socket in self.0 {
            let closing = running.closing.clone().cancelled_owned();
            running.tasks.spawn(socket.run(Arc::clone(sink), closing));
        }
        running
    }
}

/// The paths at which clients look for an agent, in their order. The directory of the last one is created only if the
/// iterator gets that far.
fn client_paths() -> impl Iterator<Item = PathBuf> {
    let directory = |name: &str| {
        let value = std::env::var_os(name).filter(|value| !value.is_empty());
        value.map(PathBuf::from)
    };
    let runtime = directory("XDG_RUNTIME_DIR").map(|runtime| runtime.join(USER_PATH));
    // Only a login session has a runtime directory: a shell in a container or after `su` has none.
    let temporary = directory("TMPDIR").unwrap_or_else(|| PathBuf::from("/tmp"));
    let private = std::iter::once_with(move || private_directory::create_in(&temporary));
    std::iter::once(PathBuf::from(PATH))
        .chain(runtime)
        .chain(private.flatten().map(|private| private.join(FILE)))
}

impl RunningSockets {
    /// Stops accepting events, and waits until all accepted ones are answered.
    pub(crate) async fn stop(self) {
        self.closing.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        for counters in self.counters {
            let counts = counters.read();
            if counts.recorded + counts.spooled + counts.rejected + counts.not_accepted > 0 {
                info!(
                    recorded = counts.recorded,
                    spooled = counts.spooled,
                    refused = counts.rejected,
                    not_taken = counts.not_accepted,
                    "events that local programs published"
                );
            }
        }
    }
}
