//! The handle of a running node, and the events that it subscribes to. A query in an event has a handle, to respond.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;
use tidings_gossip::Name;
use tidings_gossip::serf::{
    EventError, MemberChange, QueryError, QueryParams, ReceivedQuery, RespondError, SerfMember,
};
use tidings_gossip::wire::serf::{Coordinate, LamportTime, Tags, TagsError, UserEvent};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::warn;

use crate::join_targets::{JoinOutcome, JoinResult, resolve};
use crate::keyring_file;
use crate::reports::{PoolStats, QueryReplies, StopReason};

/// A handle of a running node. Clones are handles of the same node, which stops when the last one is dropped.
///
/// Each method sends a request to the node and waits for the result. This takes almost no time unless the method's
/// description says otherwise. It fails with [`PoolStopped`] if the node has stopped.
#[derive(Clone, Debug)]
pub struct Pool {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    name: Name,
    bind_addr: SocketAddr,
    advertise_addr: SocketAddr,
    started: Instant,
    requests: mpsc::Sender<Request>,
    stop_reason: watch::Receiver<Option<StopReason>>,
}

/// A handle that does not keep the node running.
#[derive(Debug)]
pub(crate) struct WeakPool(Weak<Inner>);

impl WeakPool {
    pub(crate) fn upgrade(&self) -> Option<Pool> {
        self.0.upgrade().map(|inner| Pool { inner })
    }
}

/// The node has stopped and accepts no more requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the node has left its pool and stopped")]
pub struct PoolStopped;

/// A request to the node. The result is sent through the `oneshot` channel.
#[derive(Debug)]
pub(crate) enum Request {
    Members(oneshot::Sender<Vec<SerfMember>>),
    Stats(oneshot::Sender<PoolStats>),
    /// The keys of this node, the primary one first.
    OwnKeys(oneshot::Sender<Vec<Vec<u8>>>),
    Coordinate(Name, oneshot::Sender<Option<Coordinate>>),
    Join {
        addresses: Vec<SocketAddr>,
        replay: bool,
        result: oneshot::Sender<JoinResult>,
    },
    Leave,
    Stop,
    ForceLeave {
        node: Name,
        prune: bool,
        result: oneshot::Sender<()>,
    },
    SendEvent {
        name: Name,
        payload: Bytes,
        coalesce: bool,
        result: oneshot::Sender<Result<LamportTime, EventError>>,
    },
    PrepareEvent {
        name: Name,
        payload: Bytes,
        result: oneshot::Sender<Result<UserEvent, EventError>>,
    },
    SendPreparedEvent {
        event: UserEvent,
        result: oneshot::Sender<()>,
    },
    Query {
        params: QueryParams,
        result: oneshot::Sender<Result<QueryReplies, QueryError>>,
    },
    KeyQuery {
        params: QueryParams,
        result: oneshot::Sender<Result<QueryReplies, QueryError>>,
    },
    Respond {
        query: ReceivedQuery,
        payload: Bytes,
        result: oneshot::Sender<Result<(), RespondError>>,
    },
    ChangeTags {
        set: Tags,
        delete: Vec<Name>,
        result: oneshot::Sender<Result<(), TagsError>>,
    },
    Subscribe(SubscriptionMode, Subscriber),
}

/// The node's end of the channels to its [`Pool`] handles.
#[derive(Debug)]
pub(crate) struct PoolChannels {
    pub(crate) requests: mpsc::Receiver<Request>,
    pub(crate) stop_reason: watch::Sender<Option<StopReason>>,
}

/// Maximum number of requests that wait for the node.
const REQUESTS_MAX: usize = 1024;

impl Pool {
    /// Creates a handle and the node's end of its channels.
    pub(crate) fn new(
        name: Name,
        bind_addr: SocketAddr,
        advertise_addr: SocketAddr,
        started: Instant,
    ) -> (Pool, PoolChannels) {
        let (requests, received) = mpsc::channel(REQUESTS_MAX);
        let (stop_reason, stop_reason_receiver) = watch::channel(None);
        let inner = Inner {
            name,
            bind_addr,
            advertise_addr,
            started,
            requests,
            stop_reason: stop_reason_receiver,
        };
        let channels = PoolChannels {
            requests: received,
            stop_reason,
        };
        let pool = Pool {
            inner: Arc::new(inner),
        };
        (pool, channels)
    }

    /// Returns a handle that does not keep the node running.
    pub(crate) fn downgrade(&self) -> WeakPool {
        WeakPool(Arc::downgrade(&self.inner))
    }

    /// The zero point of the protocol's clock.
    pub(crate) fn started(&self) -> Instant {
        self.inner.started
    }

    /// Name of the node.
    pub fn name(&self) -> &Name {
        &self.inner.name
    }

    /// The address that the node listens on.
    pub fn bind_addr(&self) -> SocketAddr {
        self.inner.bind_addr
    }

    /// The address that the other members use.
    pub fn advertise_addr(&self) -> SocketAddr {
        self.inner.advertise_addr
    }

    /// Returns all members by name, including those that failed or left.
    pub async fn members(&self) -> Result<Vec<SerfMember>, PoolStopped> {
        self.request(Request::Members).await
    }

    /// Returns the statistics of the node.
    pub async fn stats(&self) -> Result<PoolStats, PoolStopped> {
        self.request(Request::Stats).await
    }

    /// Whether a keyring file has exactly the keys that this node uses, with the same primary key.
    pub async fn uses_keys_of(&self, path: PathBuf) -> Result<bool, PoolStopped> {
        let used = self.request(Request::OwnKeys).await?;
        let read = tokio::task::spawn_blocking(move || keyring_file::read(&path)).await;
        let Ok(Ok(stored)) = read else {
            return Ok(false);
        };
        Ok(used.first() == stored.first()
            && BTreeSet::from_iter(used) == BTreeSet::from_iter(stored))
    }

    /// Returns the network coordinate of a member, or `None` if it is not known yet.
    pub async fn coordinate(&self, node: Name) -> Result<Option<Coordinate>, PoolStopped> {
        self.request(|result| Request::Coordinate(node, result))
            .await
    }

    /// Joins the pool of the members at these addresses, and waits until each address was joined or has failed.
    ///
    /// An address has the form `[NAME/]HOST[:PORT]`. The default port is that of this node. With `replay`, events from
    /// before the join are delivered as well.
    pub async fn join(
        &self,
        addresses: Vec<String>,
        replay: bool,
    ) -> Result<JoinOutcome, PoolStopped> {
        let targets = resolve(addresses, self.bind_addr().port()).await;
        let result = self.join_at(targets.addresses(), replay).await?;
        let outcome = targets.outcome(result);
        if outcome.contacted > 0 {
            // The caller only reports joins that failed at all addresses.
            for (given, reason) in &outcome.failures {
                warn!(target: "memberlist", "{reason} (to join {given})");
            }
        }
        Ok(outcome)
    }

    /// Joins the pool of the members at these resolved addresses.
    pub(crate) async fn join_at(
        &self,
        addresses: Vec<SocketAddr>,
        replay: bool,
    ) -> Result<JoinResult, PoolStopped> {
        self.request(|result| Request::Join {
            addresses,
            replay,
            result,
        })
        .await
    }

    /// Leaves the pool, and returns after the node has stopped.
    pub async fn leave(&self) -> StopReason {
        self.stop_with(Request::Leave).await
    }

    /// Stops the node without notifying the other members.
    pub async fn stop(&self) -> StopReason {
        self.stop_with(Request::Stop).await
    }

    /// Returns when the node has stopped, for any reason.
    pub async fn stopped(&self) -> StopReason {
        let mut reason = self.inner.stop_reason.clone();
        match reason.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(reason)) => reason.clone(),
            // The task ended without a reason: it panicked, or the runtime is shutting down.
            _ => StopReason::Failed("the node's task has ended".to_owned()),
        }
    }

    /// Like [`stopped`](Pool::stopped), but the future does not keep the node running.
    pub(crate) fn until_stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut reason = self.inner.stop_reason.clone();
        async move {
            // An error means that the task has ended, so the node has stopped as well.
            let _ = reason.wait_for(Option::is_some).await;
        }
    }

    /// Marks a failed member as left. With `prune`, it is removed from the list of members immediately.
    pub async fn force_leave(&self, node: Name, prune: bool) -> Result<(), PoolStopped> {
        self.request(|result| Request::ForceLeave {
            node,
            prune,
            result,
        })
        .await
    }

    /// Sends a user event to all members, including this one. Returns its Lamport time.
    ///
    /// # Errors
    ///
    /// The inner error: the event is too long.
    pub async fn send_event(
        &self,
        name: Name,
        payload: Bytes,
        coalesce: bool,
    ) -> Result<Result<LamportTime, EventError>, PoolStopped> {
        self.request(|result| Request::SendEvent {
            name,
            payload,
            coalesce,
            result,
        })
        .await
    }

    /// Gives a user event that is not coalesced its Lamport time, and with it its identity, without sending it.
    ///
    /// # Errors
    ///
    /// The inner error: the event is too long.
    pub async fn prepare_event(
        &self,
        name: Name,
        payload: Bytes,
    ) -> Result<Result<UserEvent, EventError>, PoolStopped> {
        self.request(|result| Request::PrepareEvent {
            name,
            payload,
            result,
        })
        .await
    }

    /// Sends the result of [`prepare_event`](Pool::prepare_event) to all members.
    pub async fn send_prepared_event(&self, event: UserEvent) -> Result<(), PoolStopped> {
        self.request(|result| Request::SendPreparedEvent { event, result })
            .await
    }

    /// Sends a query, and returns the replies as they arrive.
    ///
    /// # Errors
    ///
    /// The inner error: the query is invalid, or too many are running.
    pub async fn query(
        &self,
        params: QueryParams,
    ) -> Result<Result<QueryReplies, QueryError>, PoolStopped> {
        self.request(|result| Request::Query { params, result })
            .await
    }

    /// Changes the tags of the node: removes `delete`, then adds or replaces `set`.
    ///
    /// # Errors
    ///
    /// The inner error: the tags are too long.
    pub async fn change_tags(
        &self,
        set: Tags,
        delete: Vec<Name>,
    ) -> Result<Result<(), TagsError>, PoolStopped> {
        self.request(|result| Request::ChangeTags {
            set,
            delete,
            result,
        })
        .await
    }

    /// Subscribes to all events from now on. The subscription's queue has room for `queue_max` events.
    pub async fn subscribe(
        &self,
        mode: SubscriptionMode,
        queue_max: usize,
    ) -> Result<Subscription, PoolStopped> {
        let (subscriber, subscription) = Subscriber::new(queue_max);
        let request = Request::Subscribe(mode, subscriber);
        let sent = self.inner.requests.send(request).await;
        sent.map(|()| subscription).map_err(|_| PoolStopped)
    }

    /// Responds to a query. [`PoolQuery`] ensures that each query has one response.
    pub(crate) async fn respond(
        &self,
        query: ReceivedQuery,
        payload: Bytes,
    ) -> Result<(), RespondError> {
        let sent = self.request(|result| Request::Respond {
            query,
            payload,
            result,
        });
        // A node that has stopped cannot respond any more.
        sent.await.unwrap_or(Err(RespondError::TooLate))
    }

    /// Sends a request to the node, and waits for the result.
    pub(crate) async fn request<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, PoolStopped> {
        let (sender, result) = oneshot::channel();
        let sent = self.inner.requests.send(request(sender)).await;
        sent.map_err(|_| PoolStopped)?;
        result.await.map_err(|_| PoolStopped)
    }

    async fn stop_with(&self, request: Request) -> StopReason {
        // An error means that the node has already stopped.
        let _ = self.inner.requests.send(request).await;
        self.stopped().await
    }
}

/// Deadline of a query whose own deadline is too far in the future for the clock.
const DEADLINE_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// An event in the pool.
#[derive(Debug)]
pub enum PoolEvent {
    /// Members have changed.
    Members {
        /// How they have changed.
        change: MemberChange,
        /// The members after the change.
        members: Vec<SerfMember>,
    },
    /// A user event, from this node or another.
    User(UserEvent),
    /// A query that this node should respond to.
    Query(PoolQuery),
}

/// When a subscriber receives events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionMode {
    /// Each event immediately.
    Immediate,
    /// As Serf agents deliver them to handlers and clients. Of the user events with the same name that arrive within
    /// three seconds, only the last one is delivered, if their sender allows it. Members that change in the same way
    /// are delivered as one event.
    Coalesced,
}

/// A query from the pool. It can have several subscribers; the first response is sent.
#[derive(Clone, Debug)]
pub struct PoolQuery {
    received: ReceivedQuery,
    pool: Pool,
    is_answered: Arc<AtomicBool>,
}

impl PoolQuery {
    pub(crate) fn new(received: ReceivedQuery, pool: Pool) -> PoolQuery {
        PoolQuery {
            received,
            pool,
            is_answered: Arc::default(),
        }
    }

    /// The query with its sender and its deadline.
    pub fn received(&self) -> &ReceivedQuery {
        &self.received
    }

    /// When the sender stops waiting for responses.
    pub fn deadline(&self) -> std::time::Instant {
        let since_start = self.received.deadline.since_zero();
        let started = self.pool.started();
        let deadline = started.checked_add(since_start);
        let deadline = deadline.unwrap_or_else(|| started + DEADLINE_MAX);
        deadline.into_std()
    }

    /// Responds to the query.
    ///
    /// # Errors
    ///
    /// The query already has a response, its deadline has passed, or the response is too long. If it is too long,
    /// another one can be sent.
    pub async fn respond(&self, payload: Bytes) -> Result<(), RespondError> {
        if self.is_answered.swap(true, Ordering::AcqRel) {
            return Err(RespondError::AlreadySent);
        }
        let sent = self.pool.respond(self.received.clone(), payload).await;
        if sent.is_err() {
            self.is_answered.store(false, Ordering::Release);
        }
        sent
    }
}

/// Receives the events of a pool. Dropping it ends the subscription.
///
/// The node never waits for a subscriber. It drops events that do not fit in the subscriber's queue, and counts them.
#[derive(Debug)]
pub struct Subscription {
    events: mpsc::Receiver<Arc<PoolEvent>>,
    missed: Arc<AtomicU64>,
}

impl Subscription {
    /// Returns the next event, or `None` after the node has stopped and all events were received.
    pub async fn next(&mut self) -> Option<Arc<PoolEvent>> {
        self.events.recv().await
    }

    /// How many events were dropped because the queue was full.
    pub fn missed(&self) -> u64 {
        self.missed.load(Ordering::Relaxed)
    }
}

/// The sending end of a [`Subscription`].
#[derive(Debug)]
pub(crate) struct Subscriber {
    events: mpsc::Sender<Arc<PoolEvent>>,
    missed: Arc<AtomicU64>,
}

impl Subscriber {
    /// Creates a subscription whose queue has this length.
    pub(crate) fn new(queue_max: usize) -> (Subscriber, Subscription) {
        let (sender, events) = mpsc::channel(queue_max);
        let missed = Arc::<AtomicU64>::default();
        let subscriber = Subscriber {
            events: sender,
            missed: Arc::clone(&missed),
        };
        (subscriber, Subscription { events, missed })
    }

    /// Queues an event. Returns whether the subscription still exists.
    pub(crate) fn send(&self, event: &Arc<PoolEvent>) -> bool {
        match self.events.try_send(Arc::clone(event)) {
            Ok(()) => true,
            Err(mpsc::error::TrySendError::Full(_)) => {
                self.missed.fetch_add(1, Ordering::Relaxed);
                true
            }
            Err(mpsc::error::TrySendError::Closed(_)) => false,
        }
    }
}
