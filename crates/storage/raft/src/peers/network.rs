use std::{future::Future, sync::Arc, time::Duration};

use futures_util::{Stream, StreamExt, stream};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
        TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::SnapshotOf,
};
use serde::{Serialize, de::DeserializeOwned};
use tidings_pacing::warn_rarely;

use super::{
    connection::CallError,
    link::{Links, ServerLinks},
    snapshot_transfer,
    wire::{
        convert,
        message::{AppendResponse, RejectionReason, kind},
    },
};
use crate::{
    engine::type_config::{Ballot, Peer, TypeConfig},
    error::error_chain,
    storage::machine::{MachineShared, SnapshotState},
};

/// Messages with log entries that may be on their way to one follower.
///
/// With three, the follower can receive one while it writes another and the response to a third is on its
/// way. Entries proposed meanwhile wait for the next message, so a slow follower gets fewer and larger
/// messages, each of which costs it at most one sync. A message has several mebibytes, enough to keep a
/// distant follower busy.
const APPENDS_IN_FLIGHT_MAX: usize = 3;
/// Time limit for a follower to receive log entries and write them to disk.
///
/// The engine's own limit is meant for heartbeats. Writing a mebibyte to a busy disk can take longer.
const APPEND_WAIT_MAX: Duration = Duration::from_secs(3);

type AppendResponses<'s> = std::pin::Pin<
    Box<
        dyn Stream<Item = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>> + Send + 's,
    >,
>;

/// The consensus engine's network. It has no links on a server without peers.
///
/// A cluster of one server never sends a message. If the data directory belongs to a larger cluster, the server finds no
/// majority and reports that, instead of continuing without the others.
///
/// One type serves both cases, because the engine is compiled again for each type of network.
pub(crate) struct Network(pub Option<Arc<Links>>);

impl Network {
    fn to(&self, target: u64, is_for_heartbeats: bool) -> PeerNetwork {
        let peer = self.0.as_ref().map(|links| LinkedPeer {
            links: links.to(target),
            machine: links.local().machine.clone(),
        });
        PeerNetwork {
            target,
            peer,
            is_for_heartbeats,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: u64, _: &Peer) -> PeerNetwork {
        self.to(target, false)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &Peer) -> PeerNetwork {
        self.to(target, true)
    }
}

/// The consensus engine's connection to one server.
pub(crate) struct PeerNetwork {
    target: u64,
    /// `None` if this server has no peers.
    peer: Option<LinkedPeer>,
    is_for_heartbeats: bool,
}

struct LinkedPeer {
    links: ServerLinks,
    /// Provides snapshots and history files.
    machine: Arc<MachineShared>,
}

impl PeerNetwork {
    fn peer(&self) -> Result<&LinkedPeer, Unreachable<TypeConfig>> {
        self.peer.as_ref().ok_or_else(|| {
            let target = self.target;
            Unreachable::from_string(format!("this server has no connection to server {target}"))
        })
    }

    async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        kinds: (u8, u8),
        request: &Q,
        option: &RPCOption,
    ) -> Result<A, RPCError<TypeConfig>> {
        let peer = self.peer().map_err(RPCError::Unreachable)?;
        let response = async {
            let connection = peer.links.urgent.connection().await?;
            connection.call(kinds, request, option.hard_ttl()).await
        };
        response
            .await
            .map_err(|error| rpc_error(self.target, error))
    }

    /// Sends log entries and waits for the follower's response.
    fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> impl Future<Output = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>> + use<>
    {
        let (target, limit) = (self.target, option.hard_ttl());
        let link = self.peer().map(|peer| match self.is_for_heartbeats {
            true => (peer.links.urgent.clone(), limit),
            false => (peer.links.entries.clone(), limit.max(APPEND_WAIT_MAX)),
        });
        async move {
            let (link, wait_max) = link.map_err(RPCError::Unreachable)?;
            let previous = request.prev_log_id;
            let last = request
                .entries
                .last()
                .map(|entry| entry.log_id)
                .or(previous);
            let parts = convert::append_to_wire(&request)
                .map_err(|error| network_error(target, &error_chain(&error)))?;
            drop(request);
            let answered = async {
                let answer = link.send(kind::APPEND, parts).await?;
                answer
                    .receive::<AppendResponse>(kind::APPEND_RESPONSE, wait_max)
                    .await
            };
            let answer = answered.await.map_err(|error| rpc_error(target, error))?;
            convert::append_response_from_wire(answer, previous, last)
                .map_err(|error| network_error(target, &error_chain(&error)))
        }
    }
}

fn network_error(target: u64, reason: &str) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(format!(
        "server {target}: {reason}"
    )))
}

/// Reports the server as unreachable, so that the engine waits before it tries again.
fn rpc_error(target: u64, error: CallError) -> RPCError<TypeConfig> {
    if let CallError::Rejected(rejection) = &error
        && rejection.reason != RejectionReason::Stopped
    {
        let reason = &rejection.sentence;
        warn_rarely!((target, reason), server = target, reason, "rejected");
    }
    RPCError::Unreachable(Unreachable::from_string(format!(
        "server {target}: {error}"
    )))
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = SnapshotState;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.append(request, &option).await?.into())
    }

    /// Sends several messages without waiting for each response. The responses come in the order of the
    /// requests, and end with the first failure.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> futures_util::future::BoxFuture<'s, Result<AppendResponses<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let network = &*self;
        let answers = input
            .map(move |request| network.append(request, &option))
            .buffered(APPENDS_IN_FLIGHT_MAX);
        let answers = stream::unfold(Some(Box::pin(answers)), |answers| async move {
            let mut answers = answers?;
            let answer = answers.next().await?;
            let continues = matches!(answer, Ok(Ok(_)));
            Some((answer, continues.then_some(answers)))
        });
        Box::pin(async move { Ok(Box::pin(answers) as AppendResponses<'s>) })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let kinds = (kind::VOTE, kind::VOTE_RESPONSE);
        let voted = self
            .call(kinds, &convert::vote_to_wire(&request), &option)
            .await?;
        convert::vote_response_from_wire(voted)
            .map_err(|error| network_error(self.target, &error_chain(&error)))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let kinds = (kind::PRE_VOTE, kind::VOTE_RESPONSE);
        let voted = self
            .call(kinds, &convert::vote_to_wire(&request), &option)
            .await?;
        convert::vote_response_from_wire(voted)
            .map_err(|error| network_error(self.target, &error_chain(&error)))
    }

    /// Has its own time limits instead of the engine's. A later attempt does not repeat what has arrived.
    async fn full_snapshot(
        &mut self,
        ballot: Ballot,
        snapshot: SnapshotOf<TypeConfig, SnapshotState>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let target = self.target;
        let peer = self.peer().map_err(StreamingError::Unreachable)?;
        let sent = tokio::select! {
            sent = snapshot_transfer::send(&peer.links.snapshots, target, &peer.machine, ballot, snapshot) => sent,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        sent.map_err(|error| {
            let reason = error_chain(&error);
            warn_rarely!(
                (target, &reason),
                server = target,
                reason,
                "cannot send a snapshot to a server"
            );
            StreamingError::Unreachable(Unreachable::from_string(format!(
                "server {target}: {reason}"
            )))
        })
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let kinds = (
            kind::TRANSFER_LEADERSHIP,
            kind::TRANSFER_LEADERSHIP_RESPONSE,
        );
        let request = convert::transfer_to_wire(&request);
        let transferred = self.call(kinds, &request, &option).await?;
        convert::transfer_response_from_wire(transferred)
            .map_err(|error| network_error(self.target, &error_chain(&error)))
    }
}
