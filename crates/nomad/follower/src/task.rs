use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use tidings_error_chain::error_chain;
use tidings_event::{Limits, Timestamp};
use tidings_nomad_client::{Client, Config as NomadConfig, Error};
use tidings_raft::{ProposeError, Replica};
use tidings_rare_warning::warn_rarely;
use tidings_timeline::{Outcome, Stamper};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::{info, warn};

use crate::change::EVENT_SOURCE;
use crate::follower::{Comparison, Follower, MissedObject};
use crate::listing::{Lister, Listings, read_object};
use crate::object_kind::SCALING_EVENT;
use crate::schedule::Schedule;
use crate::stream::{StreamReader, StreamUpdate};
use crate::{ObjectKind, Scope, SharedStatus};

/// Interval of the checks whether this server is the leader, and whether a comparison is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of frames that are queued for the follower. Each may have megabytes.
const QUEUED_FRAMES_MAX: usize = 32;
/// Delay between the lists and the comparison, so that the stream can deliver recent changes first.
const STREAM_LAG: Duration = Duration::from_secs(1);
/// How long events after a gap wait for the comparison. After that, they are stored before the missed changes.
const ORDER_WAIT_MAX: Duration = Duration::from_secs(20);
/// Maximum number of concurrent requests for single objects.
const CONCURRENT_READS_MAX: usize = 8;
/// Maximum number of objects that are read before the timeline stores them. The first comparison may find a hundred thousand.
const READ_BATCH_MAX: usize = 256;

/// Configuration of a follower.
#[derive(Clone, Debug)]
pub struct FollowerConfig {
    /// Addresses and credentials of the cluster.
    pub nomad: NomadConfig,
    /// The followed part of the cluster.
    pub scope: Scope,
    /// The followed topics. Empty: all, which requires a management token if Nomad's access control is enabled.
    pub topics: Vec<String>,
    /// Interval of the regular comparisons.
    pub compare_every: Duration,
    /// This server's name.
    pub node_name: String,
    /// Limits for events.
    pub limits: Limits,
}

impl FollowerConfig {
    pub(crate) fn follows(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|it| it == topic || it == "*")
    }

    /// The followed topics that the event stream has. Nomad rejects others unless the token is a management token.
    pub(crate) fn stream_topics(&self) -> Vec<String> {
        let is_streamed = |topic: &&String| ObjectKind::of(topic).is_none_or(|it| it.is_streamed);
        self.topics.iter().filter(is_streamed).cloned().collect()
    }
}

/// Follows a cluster while this server is the leader. Dropping it stops it; no event is lost.
#[derive(Debug)]
pub struct FollowerTask {
    status: SharedStatus,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl FollowerTask {
    /// Starts the task.
    ///
    /// # Errors
    /// If a certificate is invalid.
    pub fn start(
        replica: Replica,
        config: FollowerConfig,
        status: SharedStatus,
    ) -> Result<FollowerTask, Error> {
        let client = Client::new(config.nomad.clone())?;
        let (stop, stopped) = oneshot::channel::<()>();
        let driver = Driver {
            client,
            stamper: Stamper::new(
                &config.node_name,
                EVENT_SOURCE,
                ulid::Ulid::generate().random(),
            ),
            limits: Limits {
                // Each event has a frame, so the limit for transactions applies to it.
                event_bytes: config.limits.transaction_bytes,
                ..config.limits.clone()
            },
            config: Arc::new(config),
            replica,
            status: status.clone(),
        };
        let task = tokio::spawn(async move {
            tokio::select! {
                () = driver.run() => {}
                // Also completes when the sender is dropped.
                _ = stopped => {}
            }
        });
        Ok(FollowerTask { status, stop, task })
    }

    /// The current status.
    pub fn status(&self) -> &SharedStatus {
        &self.status
    }

    /// Stops the task, and waits for its end.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = self.task.await;
    }
}

/// The task of a follower.
struct Driver {
    client: Client,
    replica: Replica,
    config: Arc<FollowerConfig>,
    limits: Limits,
    stamper: Stamper,
    status: SharedStatus,
}

/// A response from Nomad for a comparison.
enum Response {
    Lists(Result<Listings, Error>),
    Objects {
        objects: Vec<(MissedObject, Bytes)>,
        /// Objects that remain to be read.
        rest: Vec<MissedObject>,
        error: Option<Error>,
    },
}

type Outcomes = Result<Vec<Outcome>, ProposeError>;

impl Driver {
    async fn run(mut self) {
        loop {
            // A new leader may not have applied all committed entries yet.
            if self.replica.is_leader() && self.replica.read_barrier().await.is_ok() {
                info!("this server follows Nomad");
                self.status.update(|it| {
                    it.follows = true;
                    it.store_problem.clear();
                });
                self.follow().await;
                self.status.update(|it| {
                    it.follows = false;
                    it.address.clear();
                });
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Follows the cluster until another server is the leader.
    async fn follow(&mut self) {
        let id = ulid::Ulid::generate().random() as u64;
        let (scope, status) = (self.config.scope.clone(), self.status.clone());
        let mut follower = Follower::new(scope, status, id, &self.replica.state());
        let (mut reader, mut updates) = self.read_streams(&follower);
        let mut check = interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut requests: JoinSet<Response> = JoinSet::new();
        let mut proposals: JoinSet<Outcomes> = JoinSet::new();
        let mut schedule = Schedule::new(self.config.compare_every);
        let mut waiting_since = None;
        loop {
            tokio::select! {
                Some(outcomes) = proposals.join_next() => {
                    if !self.complete_proposal(&mut follower, outcomes.ok()).await {
                        break;
                    }
                }
                Some(update) = updates.recv(), if !follower.is_full() => {
                    handle_update(&mut follower, &mut schedule, update);
                    // Propose all queued events together.
                    while !follower.is_full() && let Ok(update) = updates.try_recv() {
                        handle_update(&mut follower, &mut schedule, update);
                    }
                }
                // Wait for a pending proposal, because the comparison needs its outcome in the state.
                Some(Ok(response)) = requests.join_next(), if proposals.is_empty() && !follower.is_full() => {
                    if self.handle_response(&mut follower, response, &mut requests, &mut schedule) {
                        reader.abort_all();
                        schedule.unsettle();
                        (reader, updates) = self.read_streams(&follower);
                    }
                }
                _ = check.tick() => {
                    if !self.replica.is_leader() {
                        break;
                    }
                    waiting_since = follower.is_waiting().then(|| waiting_since.unwrap_or_else(Instant::now));
                    if waiting_since.is_some_and(|since: Instant| since.elapsed() > ORDER_WAIT_MAX) {
                        follower.stop_waiting();
                    }
                    if requests.is_empty() {
                        if schedule.is_due(follower.needs_comparison()) {
                            schedule.start();
                            follower.start_listing(&self.replica.state(), now());
                            requests.spawn(self.list(follower.reset_index()));
                        } else {
                            self.read_scaling_events(&mut follower, &mut requests);
                        }
                    }
                }
            }
            if proposals.is_empty() {
                self.stamper.set_time(now());
                let state = self.replica.state();
                if let Some(group) = follower.propose(&state, &mut self.stamper, &self.limits) {
                    let replica = self.replica.clone();
                    proposals.spawn(async move { replica.propose(group).await });
                }
            }
            if follower.is_replaced() {
                info!("another server has followed Nomad since this one started");
                break;
            }
        }
        // A pending proposal may complete. It stores its events together with the cursor, or neither.
        proposals.detach_all();
    }

    /// Starts a reader of the event stream. The reader stops when the returned set is dropped.
    fn read_streams(&self, follower: &Follower) -> (JoinSet<()>, mpsc::Receiver<StreamUpdate>) {
        let (sender, updates) = mpsc::channel(QUEUED_FRAMES_MAX);
        let mut reader = JoinSet::new();
        let topics = self.config.stream_topics();
        if topics.is_empty() && !self.config.topics.is_empty() {
            // Only comparisons find changes of these topics.
            reader.spawn(async move {
                let _ = sender.send(StreamUpdate::Settled).await;
                sender.closed().await;
            });
            return (reader, updates);
        }
        let (client, config) = (self.client.clone(), Arc::clone(&self.config));
        let streams = StreamReader::new(client, config, sender, self.status.clone());
        reader.spawn(streams.run(follower.coverage()));
        (reader, updates)
    }

    /// Returns `false` if the outcome is unknown. The follower must then restart from the recorded cursor.
    async fn complete_proposal(&self, follower: &mut Follower, outcomes: Option<Outcomes>) -> bool {
        match outcomes {
            Some(Ok(outcomes)) => {
                self.status.update(|it| it.store_problem.clear());
                follower.complete_proposal(Some(outcomes));
            }
            Some(Err(ProposeError::Unknown { .. } | ProposeError::Stopped { .. })) | None => {
                return false;
            }
            Some(Err(error)) => {
                warn_rarely!(error.code(), %error, "cannot store events of Nomad on the timeline yet; retrying");
                let problem = format!("cannot store events on the timeline: {error}");
                self.status.update(|it| it.store_problem = problem);
                follower.complete_proposal(None);
                sleep(CHECK_INTERVAL).await;
            }
        }
        true
    }

    /// Lists all objects, then waits for the stream to catch up.
    fn list(&self, reset_index: u64) -> impl Future<Output = Response> + Send + use<> {
        let lister = Lister {
            client: self.client.clone(),
            config: Arc::clone(&self.config),
            state: self.replica.state(),
            reset_index,
        };
        async move {
            let lists = lister.list_all().await;
            sleep(STREAM_LAG).await;
            Response::Lists(lists)
        }
    }

    /// Returns `true` if the stream must be read from its beginning.
    fn handle_response(
        &self,
        follower: &mut Follower,
        response: Response,
        requests: &mut JoinSet<Response>,
        schedule: &mut Schedule,
    ) -> bool {
        if let (Response::Lists(Ok(lists)), Some(coverage)) = (&response, follower.coverage())
            && !(lists.namespaces.iter()).all(|it| coverage.namespaces.contains_key(it))
        {
            // The streams are about to be reopened, and to deliver the events of the new namespace.
            schedule.outdate_lists();
        }
        match response {
            Response::Lists(Ok(_)) if !schedule.accepts_lists() => follower.request_comparison(),
            Response::Lists(Ok(mut lists)) => {
                let error = lists.error.take();
                self.record_comparison(&lists, error.is_none());
                match follower.compare(lists.listings, &self.replica.state()) {
                    Comparison::ClusterReset => return true,
                    Comparison::Missed(missed) if missed.is_empty() => {}
                    Comparison::Missed(missed) => {
                        info!(
                            objects = missed.len(),
                            "storing changes that Nomad's event stream did not report"
                        );
                        requests.spawn(read_objects(self.client.clone(), missed));
                    }
                }
                if let Some(error) = error {
                    self.handle_error(follower, &error, schedule);
                }
            }
            Response::Objects {
                objects,
                rest,
                error,
            } => {
                for (missed, json) in objects {
                    if let Err(error) = follower.add_missed(missed, &json) {
                        warn!(%error, "Nomad sent an invalid object");
                    }
                }
                follower.on_objects_read(rest.first());
                match error {
                    Some(error) => {
                        follower.stop_waiting();
                        self.handle_error(follower, &error, schedule);
                    }
                    None if rest.is_empty() => {}
                    None => {
                        requests.spawn(read_objects(self.client.clone(), rest));
                    }
                }
            }
            Response::Lists(Err(error)) => self.handle_error(follower, &error, schedule),
        }
        false
    }

    /// Updates the status after a comparison. Logs what cannot be listed, but only when it changes.
    fn record_comparison(&self, lists: &Listings, is_complete: bool) {
        let before = self.status.read();
        let topics = &lists.unlisted_topics;
        if *topics != before.unlisted_topics && !topics.is_empty() {
            info!(
                topics = topics.join(" "),
                "the token may not list these topics; only the event stream reports their changes"
            );
        }
        let namespaces: Vec<String> = lists.hidden_namespaces.iter().cloned().collect();
        if namespaces != before.hidden_namespaces && !namespaces.is_empty() {
            warn!(
                namespaces = namespaces.join(" "),
                "the token may no longer list objects of these namespaces; they stay on the timeline unchanged"
            );
        }
        self.status.update(|it| {
            it.comparisons += 1;
            if is_complete {
                it.list_problem.clear();
            }
            it.unlisted_topics.clone_from(topics);
            it.hidden_namespaces = namespaces;
        });
    }

    /// Reads the scaling events of jobs that were scaled just now.
    fn read_scaling_events(&self, follower: &mut Follower, requests: &mut JoinSet<Response>) {
        let scaled = follower.take_scaled_jobs();
        if !scaled.is_empty() && self.config.follows(SCALING_EVENT) {
            let client = self.client.clone();
            requests.spawn(async move {
                // Nomad stores the scaling event right after the evaluation.
                sleep(STREAM_LAG).await;
                read_objects(client, scaled).await
            });
        }
    }

    fn handle_error(&self, follower: &mut Follower, error: &Error, schedule: &mut Schedule) {
        let error = error_chain(error);
        warn_rarely!(error, error, "cannot list Nomad's objects");
        self.status.update(|it| it.list_problem = error);
        follower.request_comparison();
        schedule.retry();
    }
}

fn now() -> Timestamp {
    Timestamp::from(SystemTime::now())
}

fn handle_update(follower: &mut Follower, schedule: &mut Schedule, update: StreamUpdate) {
    match update {
        StreamUpdate::Opening(coverage, reply) => {
            let _ = reply.send(follower.start_index(&coverage));
        }
        StreamUpdate::Opened(coverage, index) => {
            schedule.unsettle();
            follower.on_streams_opened(coverage, index, now());
        }
        StreamUpdate::Frame(frame) => follower.receive(frame),
        StreamUpdate::Settled => {
            schedule.settle();
            follower.on_streams_settled();
        }
        StreamUpdate::FrameSkipped => {
            // Lists that were requested earlier lack the frame's changes.
            schedule.outdate_lists();
            follower.on_frame_skipped(now());
        }
        StreamUpdate::Closed => schedule.unsettle(),
        StreamUpdate::Refused => {
            schedule.settle();
            follower.on_streams_refused();
        }
    }
}

/// Reads a batch of objects with concurrent requests, and keeps their order. On an error, returns the objects read so far.
async fn read_objects(client: Client, mut missed: Vec<MissedObject>) -> Response {
    let rest = missed.split_off(missed.len().min(READ_BATCH_MAX));
    let mut missed = missed.into_iter().enumerate();
    let mut reads = JoinSet::new();
    let mut objects = BTreeMap::new();
    let mut forbidden = BTreeSet::new();
    let error = loop {
        while reads.len() < CONCURRENT_READS_MAX
            && let Some((at, mut next)) = missed.next()
        {
            if let Some(json) = next.json.take() {
                objects.insert(at, (next, json));
                continue;
            }
            let client = client.clone();
            reads.spawn(async move {
                let json = read_object(&client, next.kind, &next.namespace, &next.key).await;
                (at, next, json)
            });
        }
        match reads.join_next().await {
            None => break None,
            Some(Ok((at, read, Ok(Some(json))))) => {
                objects.insert(at, (read, json));
            }
            Some(Ok((_, read, Err(Error::Status { status: 403, .. })))) => {
                forbidden.insert(read.kind.topic);
            }
            Some(Ok((_, _, Err(error)))) => break Some(error),
            // The object was deleted since it was listed.
            Some(_) => {}
        }
    };
    for topic in forbidden {
        warn!(
            topic,
            "the token may list these objects, but not read them; only the event stream reports their changes"
        );
    }
    Response::Objects {
        objects: objects.into_values().collect(),
        rest,
        error,
    }
}
