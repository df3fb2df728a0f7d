//! Reads the event streams of a cluster. They are opened and closed together.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use tidings_nomad_client::{Client, Error, EventStream, Frame, Message, RetryDelay};
use tidings_pacing::warn_rarely;
use tidings_source::{ALL, SharedStatus};
use tidings_text::error_chain::error_chain;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::coverage::Coverage;
use crate::follower_config::FollowerConfig;
use crate::plan::{NAMESPACE_STREAMS_MAX, Plan, Planner};
use crate::polling::checks::{CheckResults, CheckedAllocation};
use crate::polling::variables::ListedVariable;
use crate::stall::StallWatch;

/// Time limit for the first frame. Nomad sends the requested frame immediately if it has it.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to watch for a new namespace or permission while the token may read nothing, before the next agent is tried.
const REFUSED_WAIT: Duration = Duration::from_secs(10);

/// The field of the status with the namespaces that have an event stream of their own.
pub(crate) const STREAMED_NAMESPACES: &str = "StreamedNamespaces";

/// What happened on the event streams, or was found beside them.
#[derive(Debug)]
pub enum StreamUpdate {
    /// Asks for the index from which to request these streams.
    Opening(Coverage, oneshot::Sender<u64>),
    /// Nomad has accepted these streams from this index.
    Opened(Coverage, u64),
    /// Nomad sent a frame.
    Frame(Frame),
    /// Each stream has sent its first frame, or the time for that is over.
    Settled,
    /// A frame exceeded the size limit and was skipped.
    FrameSkipped,
    /// The streams were closed.
    Closed,
    /// The token may not read any stream.
    Refused,
    /// The client of an allocation has sent the results of its checks.
    Checks(CheckedAllocation, CheckResults),
    /// The list of variables has another version of this one.
    Variable(ListedVariable),
    /// That list lacks a variable that it had.
    VariableMissing,
}

/// Why streams were closed without an error.
enum StreamsEnd {
    /// Nomad ended one.
    ByNomad,
    /// The token may not read any.
    Refused,
    /// Other streams are needed.
    Replanned(Plan),
}

/// Reads the event streams, and reopens them whenever one ends.
pub(crate) struct StreamReader {
    client: Client,
    planner: Planner,
    updates: mpsc::Sender<StreamUpdate>,
    status: SharedStatus,
}

impl StreamReader {
    pub(crate) fn new(
        client: Client,
        config: Arc<FollowerConfig>,
        updates: mpsc::Sender<StreamUpdate>,
        status: SharedStatus,
    ) -> StreamReader {
        StreamReader {
            planner: Planner::new(client.clone(), config),
            client,
            updates,
            status,
        }
    }

    /// Returns when the receiver of the updates is dropped. `inherited` are the streams of the previous follower.
    pub(crate) async fn run(self, inherited: Option<Coverage>) {
        let mut delay = RetryDelay::default();
        let mut previous = inherited.and_then(|it| self.planner.inherit(it));
        let mut was_refused = false;
        while !self.updates.is_closed() {
            let ended = match self.open_readable(previous.clone()).await {
                Ok((plan, streams)) if streams.is_empty() => {
                    // A server that has just started may reject a valid token, so the first retry is early.
                    let wait = REFUSED_WAIT * u32::from(was_refused);
                    was_refused = true;
                    delay.reset();
                    let changed = timeout(wait, self.planner.changed(&plan)).await;
                    Ok(changed.map_or(StreamsEnd::Refused, StreamsEnd::Replanned))
                }
                Ok((plan, streams)) => {
                    was_refused = false;
                    delay.reset();
                    let ended = self.read(&plan, streams).await;
                    previous = Some(plan);
                    ended
                }
                Err(error) => Err(error),
            };
            match ended {
                Ok(StreamsEnd::Replanned(plan)) => {
                    info!("reopening Nomad's event stream for other namespaces or topics");
                    previous = Some(plan).filter(|it| !it.coverage.subscriptions.is_empty());
                    continue;
                }
                Ok(StreamsEnd::Refused) => {}
                Ok(StreamsEnd::ByNomad) => info!("Nomad ended the event stream"),
                Err(error) => {
                    let error = self.record_problem(&error);
                    warn_rarely!(error, error, "cannot read Nomad's event stream; retrying");
                }
            }
            self.status.update(|it| {
                it.address.clear();
                it.streams_ended += 1;
            });
            self.client.use_next_address();
            delay.wait().await;
        }
    }

    /// Shows the error in the status until Nomad accepts a stream, and returns its text.
    fn record_problem(&self, error: &Error) -> String {
        let mut text = error_chain(error);
        if error.is_refusal() {
            text.push_str("; check that the token is valid, and that its policy has read-job in a namespace or may read nodes");
        }
        self.status.update(|it| {
            it.address.clear();
            it.stream_problem.clone_from(&text);
        });
        text
    }

    async fn send(&self, update: StreamUpdate) {
        // Without a receiver, `run` returns.
        let _ = self.updates.send(update).await;
    }

    /// Opens the streams of the previous plan, or else those that the token may read, which may be none.
    async fn open_readable(
        &self,
        previous: Option<Plan>,
    ) -> Result<(Plan, Vec<EventStream>), Error> {
        let plan = self.planner.refresh(previous).await?;
        let refusal = match self.open(&plan).await {
            Err(error) if error.is_refusal() => error,
            opened => return Ok((plan, opened?)),
        };
        let error = self.record_problem(&refusal);
        let plan = self.planner.probe(plan.coverage.namespaces).await?;
        if plan.coverage.subscriptions.is_empty() {
            self.send(StreamUpdate::Refused).await;
            warn_rarely!(error, error, "cannot read Nomad's event stream; retrying");
            return Ok((plan, Vec::new()));
        }
        let streams = self.open(&plan).await?;
        Ok((plan, streams))
    }

    async fn open(&self, plan: &Plan) -> Result<Vec<EventStream>, Error> {
        let coverage = &plan.coverage;
        let (reply, index) = oneshot::channel();
        self.send(StreamUpdate::Opening(coverage.clone(), reply))
            .await;
        let index = index.await.unwrap_or_default();
        let mut requests = Vec::new();
        for subscription in &coverage.subscriptions {
            let query = subscription.query(index);
            requests.push(async move { self.client.accepted_events(&query).await });
        }
        let streams = try_join_all(requests).await?;
        let Some(address) = streams.first().map(|it| it.address().to_owned()) else {
            return Err(Error::EmptyStream);
        };
        info!(address, index, streams = streams.len(), "following Nomad");
        self.record_plan(plan, address);
        self.send(StreamUpdate::Opened(coverage.clone(), index))
            .await;
        Ok(streams)
    }

    fn record_plan(&self, plan: &Plan, address: String) {
        let unstreamed = plan.unstreamed();
        let mut problem = String::new();
        if !unstreamed.is_empty() {
            problem = format!(
                "the token may not read these events: {}; extend its policy, or name only readable topics in nomad.topics",
                unstreamed.join(", ")
            );
            if plan.coverage.namespaces.len() > NAMESPACE_STREAMS_MAX {
                problem += &format!(
                    "; unless it may read all namespaces, only the first {NAMESPACE_STREAMS_MAX} are streamed"
                );
            }
            warn_rarely!(problem, problem, "following only a part of Nomad");
        }
        let named = plan.coverage.subscriptions.iter().map(|it| &it.namespace);
        let named: Vec<String> = named.filter(|it| *it != ALL).cloned().collect();
        let parts = plan.coverage.parts();
        self.status.update(|it| {
            it.address = address;
            it.streams = plan.coverage.subscriptions.len() as u64;
            it.stream_problem = problem;
            it.unstreamed = unstreamed;
            it.set_detail(STREAMED_NAMESPACES, (!named.is_empty()).then_some(named));
            it.streamed_namespaces = parts.iter().map(|it| it.namespace().to_owned()).collect();
        });
    }

    /// Reads the streams until one ends, or until others are needed.
    async fn read(&self, plan: &Plan, streams: Vec<EventStream>) -> Result<StreamsEnd, Error> {
        let is_single = streams.len() == 1;
        let may_stall = !streams.iter().all(EventStream::is_chunked);
        let delivered = Arc::new(AtomicU64::new(0));
        let mut readers = JoinSet::new();
        for stream in streams {
            let (updates, delivered) = (self.updates.clone(), Arc::clone(&delivered));
            readers.spawn(read_stream(stream, updates, delivered, is_single));
        }
        let delivered = || match self.updates.capacity() {
            0 => u64::MAX,
            _ => delivered.load(Ordering::Relaxed),
        };
        let watch = StallWatch {
            client: &self.client,
            coverage: &plan.coverage,
            delivered: &delivered,
        };
        let settle = async {
            sleep(FIRST_FRAME_TIMEOUT).await;
            self.send(StreamUpdate::Settled).await;
            std::future::pending().await
        };
        let ended = tokio::select! {
            ended = readers.join_next() => match ended {
                Some(Ok(Err(error))) => Err(error),
                _ => Ok(StreamsEnd::ByNomad),
            },
            plan = self.planner.changed(plan) => Ok(StreamsEnd::Replanned(plan)),
            () = watch.stalled(), if may_stall => Ok(StreamsEnd::ByNomad),
            never = settle => never,
        };
        // No frame of these streams may follow the opening of the next.
        readers.shutdown().await;
        self.send(StreamUpdate::Closed).await;
        ended
    }
}

async fn read_stream(
    mut stream: EventStream,
    updates: mpsc::Sender<StreamUpdate>,
    delivered: Arc<AtomicU64>,
    mut settles: bool,
) -> Result<(), Error> {
    while let Some(message) = stream.next().await? {
        let update = match message {
            Message::Heartbeat => continue,
            Message::Frame(frame) => {
                delivered.fetch_max(frame.index, Ordering::Relaxed);
                StreamUpdate::Frame(frame)
            }
            Message::FrameTooLarge { bytes } => {
                warn!(
                    bytes,
                    "skipped a frame of Nomad that exceeds the size limit; comparing all objects instead"
                );
                StreamUpdate::FrameSkipped
            }
        };
        let is_first = matches!(update, StreamUpdate::Frame(_)) && std::mem::take(&mut settles);
        if updates.send(update).await.is_err() {
            break;
        }
        if is_first {
            let _ = updates.send(StreamUpdate::Settled).await;
        }
    }
    Ok(())
}
