use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use tidings_serf_node::{Pool, StopReason};
use tidings_tls::ServerTls;
use tracing::{info, warn};

use crate::config::Config;
use crate::config::conflicts::conflicts;
use crate::credentials::certificates::http_tls;
use crate::credentials::token::{TokenText, load_token};
use crate::demo::{Demo, DemoError};
use crate::error::{ReloadError, RunError, StartError};
use crate::full_disk;
use crate::listening::Listening;
use crate::pool::{self, PoolMember};
use crate::process::data_dir::OpenDataDir;
use crate::process::logging::Logging;
use crate::process::open_files::raise_open_file_limit;
use crate::process::service_manager::ServiceManager;
use crate::released::defaults::record_installation;
use crate::reload::{
    Credential, CredentialFiles, PendingReload, Reload, RunningAgent, StartSettings,
};
use crate::subsystems::BoundSubsystems;

/// How often [`Agent::startup_progress`] checks what the agent is waiting for.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// File descriptors in addition to those of connections: the history, the log, and the process's own files.
const OTHER_OPEN_FILES: u64 = 512;

/// An agent that has opened its timeline and bound its ports.
///
/// Dropping it without [`run`](Agent::run) has the effect of a crash. The next start recovers from that.
pub struct Agent {
    config: Config,
    token: Option<TokenText>,
    logging: Option<Logging>,
    subsystems: BoundSubsystems,
    credential_files: CredentialFiles,
    start: StartSettings,
    // Last, so that a temporary directory is removed after everything that uses it.
    data_dir: OpenDataDir,
}

/// A failure that ends the agent, with its reason.
enum Failure {
    Timeline(String),
    Http(String),
}

impl Agent {
    /// Opens the timeline and binds the ports. Also raises the process's limit of open files.
    ///
    /// # Errors
    ///
    /// The variant says which step failed. Only the data directory remains.
    pub async fn start(config: Config) -> Result<Agent, StartError> {
        Agent::start_with_logging(config, None).await
    }

    /// Like [`start`](Agent::start), with the log of this process. A reload can change its level, and the `serf`
    /// command can show it.
    ///
    /// # Errors
    ///
    /// As [`start`](Agent::start).
    pub async fn start_with_logging(
        config: Config,
        logging: Option<Logging>,
    ) -> Result<Agent, StartError> {
        if let Some(conflict) = conflicts(&config).into_iter().next() {
            return Err(StartError::config(conflict.sentence));
        }
        let mut credential_files = CredentialFiles::new(&config);
        let start = StartSettings::read(&config);
        let mut token = load_token(&config.http)?;
        let tls = http_tls(&config.http)?;
        let data_dir =
            OpenDataDir::create(&config.node.data_dir).map_err(|source| StartError::DataDir {
                path: config.node.data_dir.to_string(),
                source,
            })?;
        record_installation(&config, data_dir.path(), token.is_some());
        check_open_file_limit(&config);
        let (has_token, path) = (token.is_some(), data_dir.path());
        let mut http = config.http.address;
        let mut wait = full_disk::is_full(&config, path).then_some(Duration::ZERO);
        let subsystems = loop {
            if let Some(time_min) = wait {
                let files = credential_files.changed();
                let served = full_disk::serve_until_space(
                    &config,
                    http,
                    token.as_ref(),
                    tls.clone(),
                    path,
                    time_min,
                    files,
                );
                let changed;
                (http, changed) = served.await?;
                for &credential in &changed {
                    if let Err(error) =
                        renew_at_start(credential, &config, &mut token, tls.as_ref())
                    {
                        credential_files.report_failure(credential, &error);
                    }
                }
                if !changed.is_empty() {
                    continue;
                }
            }
            let (tls, logging) = (tls.clone(), logging.as_ref());
            let started = BoundSubsystems::start(&config, http, tls, has_token, path, logging);
            match started.await {
                Err(error) if full_disk::has_filled(&error, &config, path) => {
                    warn!(error = %crate::error_chain(&error), "cannot start on a full disk");
                    wait = Some(full_disk::RETRY_DELAY);
                }
                started => break started?,
            }
        };
        let listening = &subsystems.listening;
        info!(
            http = %listening.http,
            https = listening.https,
            peer = listening.peer.map(tracing::field::display),
            gossip = listening.gossip.map(tracing::field::display),
            node = listening.node,
            data_dir = %path.display(),
            guarded = has_token,
            version = env!("CARGO_PKG_VERSION"),
            commit = config.node.commit,
            "the agent has started"
        );
        Ok(Agent {
            config,
            token,
            logging,
            subsystems,
            credential_files,
            start,
            data_dir,
        })
    }

    /// The addresses at which the agent listens. `listening.json` contains them, too.
    pub fn listening(&self) -> &Listening {
        &self.subsystems.listening
    }

    /// Configured addresses that were in use, and replaced by free ports.
    pub fn unavailable_addresses(&self) -> &[SocketAddr] {
        &self.subsystems.unavailable
    }

    /// Whether this agent stores a timeline. Otherwise, it is a relay.
    pub fn stores_timeline(&self) -> bool {
        self.subsystems.role.replica().is_some()
    }

    /// The data directory.
    pub fn data_dir(&self) -> &Path {
        self.data_dir.path()
    }

    /// Whether the data directory is removed at a clean exit.
    pub fn is_temporary(&self) -> bool {
        matches!(self.data_dir, OpenDataDir::Temporary(_))
    }

    /// Yields a sentence whenever the agent starts to wait for something else before it can serve, and finally one
    /// that describes its servers. Empty if the agent can serve already.
    pub fn startup_progress(&self) -> impl Stream<Item = String> + Send + use<> {
        let reason = self.subsystems.role.not_ready_reason();
        let first = futures_util::stream::iter(reason.clone());
        first.chain(futures_util::stream::unfold(
            (self.subsystems.role.clone(), reason),
            |(role, reason)| async move {
                let before = reason?;
                loop {
                    match role.not_ready_reason() {
                        None => {
                            let ready = format!("ready: {}", role.cluster_summary());
                            return Some((ready, (role, None)));
                        }
                        Some(now) if now != before => {
                            return Some((now.clone(), (role, Some(now))));
                        }
                        Some(_) => tokio::time::sleep(PROGRESS_INTERVAL).await,
                    }
                }
            },
        ))
    }

    /// Writes the events of a demo that was made for this agent's configuration, while the stream is polled. Yields
    /// their number once, when the day is stored. The tracking of incidents begins then.
    pub fn run_demo(
        &self,
        demo: Demo,
    ) -> impl Stream<Item = Result<u64, DemoError>> + Send + use<> {
        let demo_stored = self.subsystems.demo_stored.clone();
        let stored = demo.run(self.subsystems.role.backend());
        stored.inspect(move |_| demo_stored.notify_one())
    }

    /// Serves until `shutdown` completes or the agent fails, and applies each configuration from `reload`. Tokens
    /// and certificates are read again whenever their files change.
    ///
    /// A clean shutdown transfers the leadership to another server, lets running requests finish within
    /// `http.shutdown_grace`, closes the timeline, and removes `listening.json` and a temporary data directory.
    ///
    /// # Errors
    ///
    /// The reason of a failure. All subsystems were stopped as far as possible. A temporary data directory is
    /// kept for analysis.
    pub async fn run(
        self,
        shutdown: impl Future<Output = ()>,
        reload: impl Stream<Item = Config>,
    ) -> Result<(), RunError> {
        let manager = ServiceManager::from_environment();
        let Agent {
            config,
            token,
            logging,
            subsystems,
            credential_files,
            start,
            data_dir,
        } = self;
        let http = subsystems.listening.http;
        let mut agent = RunningAgent {
            subsystems: subsystems.serve(&config, token.as_ref())?,
            config,
            token,
            logging,
            credential_files,
            start,
        };
        manager.ready(&format!("listening on {http}"));
        let failure = agent.serve(shutdown, reload).await;
        manager.stopping();
        agent.subsystems.stop(failure.is_some()).await;
        match failure {
            None => {
                info!("stopped");
                Ok(())
            }
            Some(Failure::Timeline(reason)) => Err(RunError::Timeline {
                reason,
                data_dir: data_dir.keep(),
            }),
            Some(Failure::Http(reason)) => {
                data_dir.keep();
                Err(RunError::Http { reason })
            }
        }
    }
}

impl RunningAgent {
    async fn serve(
        &mut self,
        shutdown: impl Future<Output = ()>,
        reload: impl Stream<Item = Config>,
    ) -> Option<Failure> {
        let role = self.subsystems.role.clone();
        let mut role_failure = pin!(role.failure());
        let node = self.subsystems.pool.as_ref().map(PoolMember::node);
        let mut pool_end = pin!(pool_end(node));
        let mut has_left_pool = false;
        let mut shutdown = pin!(shutdown);
        // After its end, a stream must not be polled again.
        let mut reload = pin!(reload.chain(futures_util::stream::pending()));
        // A reload waits for the timeline in this future, so that a slow disk delays neither a shutdown nor the
        // detection of a failure.
        let mut pending_reload: Option<PendingReload> = None;
        loop {
            tokio::select! {
                biased;
                () = &mut shutdown => return None,
                reason = &mut role_failure => return Some(Failure::Timeline(reason)),
                reason = self.subsystems.http.ended() => return Some(Failure::Http(reason)),
                end = &mut pool_end, if !has_left_pool => {
                    has_left_pool = true;
                    pool::log_end(&end);
                }
                prepared = prepared(&mut pending_reload) => {
                    pending_reload = None;
                    if let Some(prepared) = prepared {
                        self.apply_reload(prepared).await;
                    }
                }
                Some(config) = reload.next(), if pending_reload.is_none() => {
                    pending_reload = self.prepare_reload(&config);
                }
                changed = self.credential_files.changed(), if pending_reload.is_none() => {
                    for credential in changed {
                        self.renew(credential);
                    }
                }
            }
        }
    }
}

/// Waits until the pending reload is prepared. Never returns if there is none.
async fn prepared(pending: &mut Option<PendingReload>) -> Option<Reload> {
    match pending {
        Some(pending) => pending.await,
        None => std::future::pending().await,
    }
}

/// Waits until the node has ended. Never returns if there is none.
async fn pool_end(node: Option<Pool>) -> StopReason {
    match node {
        Some(node) => node.stopped().await,
        None => std::future::pending().await,
    }
}

/// Renews a credential while the agent waits for space on its disk. Only the HTTP API runs then; the other subsystems
/// read their files when they start.
fn renew_at_start(
    credential: Credential,
    config: &Config,
    token: &mut Option<TokenText>,
    tls: Option<&ServerTls>,
) -> Result<(), ReloadError> {
    match (credential, tls) {
        (Credential::Token, _) => *token = load_token(&config.http)?,
        (Credential::HttpTls, Some(tls)) => {
            if let Some(read) = http_tls(&config.http)? {
                tls.replace(&read);
            }
        }
        _ => {}
    }
    Ok(())
}

fn check_open_file_limit(config: &Config) {
    let Some(limit) = raise_open_file_limit() else {
        return;
    };
    let wanted = config.http.connections_max as u64 + OTHER_OPEN_FILES;
    if limit < wanted {
        warn!(
            limit,
            wanted, "the limit of open files is too low for http.connections_max"
        );
    }
}
