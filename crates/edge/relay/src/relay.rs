use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use http::{HeaderMap, Method};
use thiserror::Error;
use tidings_api_types::status::AgentStatus;
use tidings_backend::{
    Backend, CommandResult, FollowRequest, FollowStream, ForwardRequest, ForwardResponse, Metric,
    ProposeFailure, Submitted, Upstream, UpstreamFailure,
};
use tidings_client::{ConfigError, PassedAnswer, PassedRequest, TlsConfig, Token};
use tidings_encoding::Index;
use tidings_spool::{Answer, Outbox, Reachability, SpoolConfig, SpoolError, SubmitError};
use tidings_timeline::{EncodedCommands, TimelineId};
use tokio_util::sync::CancellationToken;
use ulid::Ulid;

use crate::config::RelayConfig;
use crate::failure::upstream_failure;
use crate::report::Report;
use crate::servers::{NewAccess, Servers};
use crate::shared_streams::SharedStreams;
use crate::subscriptions::Subscriptions;

/// `Retry-After` for publishers that are faster than the disk.
const BUSY_RETRY: Duration = Duration::from_millis(20);

/// Additional timeout of a blocking query: the longest wait, and its jitter.
const BLOCKING_QUERY_EXTRA: Duration = Duration::from_secs(11 * 60);

/// Additional timeout of a change of the servers, and of the test of a webhook, whose receiver may take ten minutes.
const SLOW_CHANGE_EXTRA: Duration = Duration::from_secs(11 * 60);

/// Additional timeout of a question about the past: the longest `timeout` that a server accepts.
const QUESTION_EXTRA: Duration = Duration::from_secs(5 * 60);

/// Additional timeout of a request for which a server waits for a provider of sign-in, and then for its keys.
const PROVIDER_EXTRA: Duration = Duration::from_secs(15);

/// How long [`Relay::first_published`] waits for the spool, and how often it checks.
const FIRST_PUBLISHED_WAIT_MAX: Duration = Duration::from_secs(10);
const FIRST_PUBLISHED_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a relay cannot start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RelayError {
    /// The spool is unusable.
    #[error("cannot open the spool")]
    Spool(#[from] SpoolError),
    /// The configuration of the client for servers is invalid.
    #[error("cannot connect to servers with this configuration")]
    Servers(#[from] ConfigError),
}

/// An agent without a timeline of its own. Clones share their state.
#[derive(Clone)]
pub struct Relay {
    inner: Arc<Inner>,
}

struct Inner {
    outbox: Outbox,
    servers: Servers,
    subscriptions: Subscriptions,
    /// The highest index seen in any answer or stream of a server.
    newest: Arc<AtomicU64>,
    stop: CancellationToken,
}

impl Relay {
    /// Opens the spool and starts to forward its transactions. Does not wait for a server.
    ///
    /// # Errors
    /// The spool or the configuration is unusable. Transactions in the spool are not lost.
    pub fn start(config: RelayConfig) -> BoxFuture<'static, Result<Relay, RelayError>> {
        // Boxed, so that the forwarder is compiled in this crate, which is optimised for speed.
        Box::pin(Relay::open(config))
    }

    async fn open(config: RelayConfig) -> Result<Relay, RelayError> {
        let servers = Servers::new(&config)?;
        let stop = CancellationToken::new();
        if let Some(find_servers) = &config.find_servers {
            let search = servers.clone();
            tokio::spawn(search.run_search(Arc::clone(find_servers), stop.clone()));
        }
        let newest = Arc::new(AtomicU64::new(0));
        let outbox = Outbox::start(
            SpoolConfig {
                bytes_max: config.spool_bytes_max,
                answer_within: config.answer_within,
                ..SpoolConfig::new(config.spool_dir.clone())
            },
            servers.clone(),
            servers.reachability().clone(),
            Arc::clone(&newest),
        )
        .await?;
        let streams = SharedStreams::new(
            servers.clone(),
            config.upstreams_max,
            config.ring_bytes,
            Arc::clone(&newest),
            stop.clone(),
        );
        Ok(Relay {
            inner: Arc::new(Inner {
                outbox,
                subscriptions: Subscriptions::new(servers.clone(), streams, Arc::clone(&newest)),
                servers,
                newest,
                stop,
            }),
        })
    }

    /// Stops all tasks and flushes the spool, which keeps its transactions for the next start.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.outbox.stop().await;
    }

    /// Prepares new credentials for servers, which [`apply_access`](Relay::apply_access) uses. `None`: they are the
    /// same as before.
    ///
    /// # Errors
    /// A file of the TLS settings is unusable.
    pub fn prepare_access(
        &self,
        token: Option<Token>,
        tls: TlsConfig,
    ) -> Result<Option<NewAccess>, ConfigError> {
        self.inner.servers.prepare_access(token, tls)
    }

    /// Replaces the credentials for servers.
    pub fn apply_access(&self, new: NewAccess) {
        self.inner.servers.apply_access(new);
    }

    /// Why the relay has no connection to a server, as a sentence; `None` if it has one.
    pub fn disconnected_reason(&self) -> Option<String> {
        match self.inner.servers.reachability().current() {
            Reachability::Unreachable(reason) => Some(format!("cannot reach a server: {reason}")),
            Reachability::Unknown if self.inner.servers.client().is_none() => {
                Some(String::from("no server is known yet"))
            }
            Reachability::Unknown => Some(String::from("no server has answered yet")),
            Reachability::Reachable => None,
        }
    }

    /// Describes the relay's server in a few words.
    pub fn describe_server(&self) -> String {
        match self.inner.servers.client() {
            Some(client) => format!("relays to {}", client.address()),
            None => String::from("no server is known"),
        }
    }

    /// The first frame that an event of this relay has become since the start; `None` if there is none. Waits for a while
    /// if the spool has events, because a server may have stored them without having answered yet.
    pub async fn first_published(&self) -> Option<Index> {
        let first = &self.inner.servers.first_published;
        let waiting = async {
            while first.get().is_none() && self.inner.outbox.status().transactions > 0 {
                tokio::time::sleep(FIRST_PUBLISHED_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(FIRST_PUBLISHED_WAIT_MAX, waiting).await;
        first.get().copied()
    }

    async fn forward_request(
        self,
        request: ForwardRequest,
    ) -> Result<ForwardResponse, UpstreamFailure> {
        let client = self.inner.servers.known_client()?;
        let is_blocking = request.target.contains("index=");
        let is_read = request.method == Method::GET || request.method == Method::HEAD;
        let path = request.target.split('?').next().unwrap_or_default();
        let is_slow_change = path.starts_with("/v1/servers/")
            || (path.starts_with("/v1/webhooks/") && path.ends_with("/test") && !is_read);
        let is_question = (is_read && path.starts_with("/v1/history"))
            || (!is_read && path.starts_with("/v1/erasures"))
            || (request.target.split(['?', '&'])).any(|pair| pair.starts_with("at="));
        let asks_provider =
            !is_read && (path.starts_with("/v1/sign-in/") || path.starts_with("/v1/issuers/"));
        let request = PassedRequest {
            method: request.method,
            target: request.target,
            headers: request.headers,
            body: request.body,
            extra: match is_blocking {
                true => BLOCKING_QUERY_EXTRA,
                false if is_slow_change => SLOW_CHANGE_EXTRA,
                false if is_question => QUESTION_EXTRA,
                false if asks_provider => PROVIDER_EXTRA,
                false => Duration::ZERO,
            },
        };
        let answer = client.pass(&request).await;
        let answer = answer.map_err(|error| upstream_failure(error, is_read))?;
        self.update_newest(answer.headers());
        Ok(forwarded(answer))
    }

    async fn forward_stream(
        self,
        target: String,
        headers: HeaderMap,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<ForwardResponse, UpstreamFailure> {
        let client = self.inner.servers.known_client()?;
        let answer = client.pass_stream(&target, headers, body).await;
        // The client can repeat this request safely, like a read.
        let answer = answer.map_err(|error| upstream_failure(error, true))?;
        Ok(forwarded(answer))
    }

    fn update_newest(&self, headers: &HeaderMap) {
        let index = headers.get("x-tidings-index");
        let index = index.and_then(|value| value.to_str().ok()?.parse().ok());
        self.inner
            .newest
            .fetch_max(index.unwrap_or(0), Ordering::Relaxed);
    }

    fn spool(&self, commands: &EncodedCommands) -> Result<Submitted, ProposeFailure> {
        let lines = commands.transaction_lines();
        let lines = lines.ok_or(ProposeFailure::NoLeader)?;
        let submitted = self.inner.outbox.submit(lines);
        let answers = submitted.map_err(|error| match error {
            SubmitError::Full { bytes, limit } => ProposeFailure::SpoolFull { bytes, limit },
            SubmitError::Failed { reason } => ProposeFailure::SpoolFailed { reason },
            SubmitError::Busy => ProposeFailure::Overloaded {
                retry_after: BUSY_RETRY,
            },
        })?;
        Ok(Box::pin(async move {
            let answers = answers.await.map_err(|_| ProposeFailure::Unknown)?;
            Ok(answers.into_iter().map(command_result).collect())
        }))
    }

    fn report(&self) -> Report<'_> {
        Report {
            outbox: &self.inner.outbox,
            servers: &self.inner.servers,
            subscriptions: &self.inner.subscriptions,
        }
    }
}

fn forwarded(answer: PassedAnswer) -> ForwardResponse {
    ForwardResponse {
        status: answer.status(),
        headers: answer.headers().clone(),
        body: answer.into_body().map_err(io::Error::other).boxed(),
    }
}

fn command_result(answer: Answer) -> CommandResult {
    match answer {
        Answer::Outcome(outcome) => CommandResult::Applied(outcome),
        Answer::Spooled => CommandResult::Spooled,
        Answer::Rejected { code, message } => CommandResult::Rejected {
            code: code.into(),
            message,
        },
    }
}

impl From<Relay> for Backend {
    fn from(relay: Relay) -> Backend {
        Backend::Relay(Arc::new(relay))
    }
}

impl Upstream for Relay {
    fn submit(
        &self,
        commands: EncodedCommands,
    ) -> BoxFuture<'static, Result<Submitted, ProposeFailure>> {
        // Spooled before the first poll: the order of the calls is the order on the timeline.
        let submitted = self.spool(&commands);
        Box::pin(std::future::ready(submitted))
    }

    fn spool_bytes(&self) -> (u64, u64) {
        let spool = self.inner.outbox.status();
        (spool.bytes, spool.bytes_max)
    }

    fn timeline_id(&self) -> Option<TimelineId> {
        let id = self.inner.subscriptions.timeline()?;
        let id = Ulid::from_string(&id).ok()?;
        Some(TimelineId(id.0))
    }

    fn newest(&self) -> Index {
        Index(self.inner.newest.load(Ordering::Relaxed))
    }

    fn not_ready(&self) -> Option<String> {
        let spool = self.inner.outbox.status();
        match spool.write_error {
            Some(reason) => Some(format!("the spool cannot be written: {reason}")),
            None if spool.bytes >= spool.bytes_max => Some(String::from(
                "the spool is full and no server accepts its events",
            )),
            None => self.disconnected_reason(),
        }
    }

    fn follow(
        &self,
        request: FollowRequest,
    ) -> BoxFuture<'static, Result<Box<dyn FollowStream>, UpstreamFailure>> {
        let subscriptions = self.inner.subscriptions.clone();
        Box::pin(async move {
            let subscription = subscriptions.open(request).await?;
            Ok(Box::new(subscription) as Box<dyn FollowStream>)
        })
    }

    fn forward(
        &self,
        request: ForwardRequest,
    ) -> BoxFuture<'static, Result<ForwardResponse, UpstreamFailure>> {
        self.clone().forward_request(request).boxed()
    }

    fn stream(
        &self,
        target: String,
        headers: HeaderMap,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'static, Result<ForwardResponse, UpstreamFailure>> {
        self.clone().forward_stream(target, headers, body).boxed()
    }

    fn add_sections(&self, status: &mut AgentStatus) {
        self.report().add_sections(status);
    }

    fn metrics(&self) -> Vec<Metric> {
        self.report().metrics()
    }
}
