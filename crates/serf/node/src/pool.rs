//! The handle of a running node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use thiserror::Error;
use tidings_gossip::Name;
use tidings_gossip::serf::{
    EventError, QueryError, QueryParams, ReceivedQuery, RespondError, SerfCounters, SerfMember,
};
use tidings_gossip::swim;
use tidings_gossip::wire::serf::{Coordinate, LamportTime, Tags, TagsError, UserEvent};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::warn;

use crate::events::{Subscriber, Subscription, SubscriptionMode};
use crate::join_targets::resolve;
use crate::keyring_file;

/// A handle of a running node. Clones are handles of the same node, which stops when the last one is dropped.
///
/// Each method sends a request to the node and waits for the result. This takes almost no time unless the method's
/// description says otherwise.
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

/// Why a node has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The node has left the pool on request.
    Left,
    /// The node was stopped without leaving. The other members will detect it as failed.
    Stopped,
    /// Another node has the same name, and most members know that one by it. Serf agents exit with code 0 in this
    /// case.
    NameTaken {
        /// Number of members that voted.
        votes: usize,
        /// Number of members that know this node by the name.
        votes_for_us: usize,
    },
    /// A socket failed permanently.
    Failed(String),
}

/// The node has stopped and accepts no more requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the node has left its pool and stopped")]
pub struct PoolStopped;

/// The result of a join.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinOutcome {
    /// Number of addresses that were joined successfully. If it is 0, the join failed.
    pub contacted: usize,
    /// The other addresses as the caller gave them, each with an error message worded as in Serf: `Failed to join
    /// 127.0.0.1: dial tcp 127.0.0.1:1: connect: connection refused`.
    pub failures: Vec<(String, String)>,
}

impl JoinOutcome {
    /// The error message of a failed join, as Serf agents format it. `None` if at least one address was joined.
    pub fn error(&self) -> Option<String> {
        if self.contacted > 0 || self.failures.is_empty() {
            return None;
        }
        let errors = match self.failures.len() {
            1 => "1 error occurred:".to_owned(),
            count => format!("{count} errors occurred:"),
        };
        let lines = self.failures.iter().map(|(_, why)| format!("\n\t* {why}"));
        Some(errors + &lines.collect::<String>() + "\n\n")
    }
}

/// A reply to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryReply {
    /// This member has received the query.
    Ack(Name),
    /// This member has responded with this payload.
    Response(Name, Bytes),
}

/// The replies to a query.
#[derive(Debug)]
pub struct QueryReplies {
    /// Lamport time of the query.
    pub ltime: LamportTime,
    /// Receives the replies. It ends when the query times out.
    pub receiver: mpsc::Receiver<QueryReply>,
}

/// An operation on the keyrings of all members. Keys are raw bytes, not base64.
#[derive(Clone, PartialEq, Eq)]
pub enum KeyOperation {
    /// Adds a key, with which members can then decrypt.
    Install(Vec<u8>),
    /// Makes an installed key the primary one, with which members encrypt.
    Use(Vec<u8>),
    /// Removes a key.
    Remove(Vec<u8>),
    /// Lists the installed keys.
    List,
}

/// The combined responses of all members to a [`KeyOperation`] (serf: keymanager.go `KeyResponse`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysReport {
    /// Messages by member name, mostly the reasons of failures.
    pub messages: BTreeMap<Name, Name>,
    /// Number of members that have each key, by the key in base64.
    pub keys: BTreeMap<Name, usize>,
    /// Number of members that have each key as their primary key.
    pub primary: BTreeMap<Name, usize>,
    /// Number of members in the pool.
    pub nodes: usize,
    /// Number of members that responded.
    pub responses: usize,
    /// Number of members that reported a failure.
    pub errors: usize,
}

/// A [`KeyOperation`] did not succeed on all members.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct KeysError {
    /// The error message, worded as in Serf: `1/2 nodes reported failure`.
    pub message: String,
    /// The responses of the members.
    pub report: KeysReport,
}

/// Counts failures of the sockets and the snapshot file, and messages that were dropped because a queue was full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeCounters {
    /// Datagrams that were dropped because the socket's buffer was full.
    pub datagrams_dropped: u64,
    /// Datagrams that the operating system rejected, for example because there is no route to the address.
    pub sends_failed: u64,
    /// Failed attempts to receive a datagram.
    pub receives_failed: u64,
    /// Failed attempts to accept a stream.
    pub accepts_failed: u64,
    /// Streams that were closed because their write queue was full.
    pub streams_overflowed: u64,
    /// Replies to this node's queries that were dropped because the caller read too slowly.
    pub replies_dropped: u64,
    /// Failed attempts to write the snapshot.
    pub snapshot_failures: u64,
}

/// Statistics of a node.
#[derive(Clone, Debug, Default)]
pub struct PoolStats {
    /// Number of members, including those that failed or left.
    pub members: usize,
    /// Number of failed members.
    pub failed: usize,
    /// Number of members that left.
    pub left: usize,
    /// Health score of memberlist. 0 is healthy.
    pub health_score: u32,
    /// The Lamport clocks of members, user events and queries.
    pub clocks: [LamportTime; 3],
    /// Lengths of the broadcast queues for intents, queries and user events.
    pub queues: [usize; 3],
    /// Whether messages are encrypted.
    pub encrypted: bool,
    /// How often the node's network coordinate became invalid and was reset.
    pub coordinate_resets: u64,
    /// Messages that the Serf layer dropped or rejected.
    pub serf: SerfCounters,
    /// Messages that the memberlist layer dropped or rejected.
    pub swim: swim::Counters,
    /// Failures of the sockets and the snapshot file.
    pub node: NodeCounters,
}

/// The result of a join, by resolved address.
#[derive(Debug, Default)]
pub(crate) struct JoinResult {
    pub(crate) contacted: usize,
    pub(crate) failures: Vec<(SocketAddr, String)>,
}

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
    ///
    /// # Errors
    ///
    /// The node has stopped.
    pub async fn members(&self) -> Result<Vec<SerfMember>, PoolStopped> {
        self.request(Request::Members).await
    }

    /// Returns the statistics of the node.
    ///
    /// # Errors
    ///
    /// The node has stopped.
    pub async fn stats(&self) -> Result<PoolStats, PoolStopped> {
        self.request(Request::Stats).await
    }

    /// Whether a keyring file has exactly the keys that this node uses, with the same primary key.
    ///
    /// # Errors
    ///
    /// The node has stopped.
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
    ///
    /// # Errors
    ///
    /// The node has stopped.
    pub async fn coordinate(&self, node: Name) -> Result<Option<Coordinate>, PoolStopped> {
        self.request(|result| Request::Coordinate(node, result))
            .await
    }

    /// Joins the pool of the members at these addresses, and waits until each address was joined or has failed.
    ///
    /// An address has the form `[NAME/]HOST[:PORT]`. The default port is that of this node. With `replay`, events from
    /// before the join are delivered as well.
    ///
    /// # Errors
    ///
    /// The node has stopped.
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
    ///
    /// # Errors
    ///
    /// The node has stopped.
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
    /// The node has stopped. The inner error: the event is too long.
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
    /// The node has stopped. The inner error: the event is too long.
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
    ///
    /// # Errors
    ///
    /// The node has stopped.
    pub async fn send_prepared_event(&self, event: UserEvent) -> Result<(), PoolStopped> {
        self.request(|result| Request::SendPreparedEvent { event, result })
            .await
    }

    /// Sends a query, and returns the replies as they arrive.
    ///
    /// # Errors
    ///
    /// The node has stopped. The inner error: the query is invalid, or too many are running.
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
    /// The node has stopped. The inner error: the tags are too long.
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
    ///
    /// # Errors
    ///
    /// The node has stopped.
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

    /// Responds to a query. [`PoolQuery`](crate::PoolQuery) ensures that each query has one response.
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

impl std::fmt::Debug for KeyOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            KeyOperation::Install(_) => "Install",
            KeyOperation::Use(_) => "Use",
            KeyOperation::Remove(_) => "Remove",
            KeyOperation::List => "List",
        })
    }
}
