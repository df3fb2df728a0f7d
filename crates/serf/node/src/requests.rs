//! Handles the requests of [`Pool`](crate::Pool) handles.

use std::net::SocketAddr;

use bytes::Bytes;
use tidings_gossip::Name;
use tidings_gossip::serf::{ReceivedQuery, RespondError, SerfCommand, SerfOutput};
use tidings_gossip::wire::serf::{LamportTime, MemberStatus, Tags, TagsError};
use tokio::sync::mpsc;

use crate::join_targets::JoinResult;
use crate::node::{Join, Node};
use crate::pool::Request;
use crate::reports::{NodeCounters, PoolStats, QueryReplies, StopReason};
use crate::snapshot::SnapshotWriter;

/// Maximum number of unread replies to one query. All members of a pool of this size may respond at once.
const REPLIES_MAX: usize = 16 << 10;

impl Node {
    /// Handles a request. Errors of sending the result are ignored: the caller has stopped waiting for it.
    pub(crate) fn on_request(&mut self, request: Request) {
        match request {
            Request::Members(result) => {
                let _ = result.send(self.machine.roster().iter().cloned().collect());
            }
            Request::OwnKeys(result) => {
                let ring = self.machine.keyring_mut();
                let keys = ring.iter().flat_map(|ring| ring.keys());
                let _ = result.send(keys.map(<[u8]>::to_vec).collect());
            }
            Request::Stats(result) => {
                let _ = result.send(self.stats());
            }
            Request::Coordinate(node, result) => {
                let _ = result.send(self.machine.coordinate(&node).cloned());
            }
            Request::Join {
                addresses,
                replay,
                result,
            } => {
                self.state.last_join += 1;
                let join = self.state.last_join;
                self.state.joins.insert(join, Join { replay, result });
                self.update_replay();
                self.command(SerfCommand::Join { join, addresses });
            }
            Request::Leave => {
                if let Some(snapshot) = &mut self.snapshot {
                    snapshot.leave();
                }
                self.command(SerfCommand::Leave);
            }
            Request::Stop => self.state.stop_reason = Some(StopReason::Stopped),
            Request::ForceLeave {
                node,
                prune,
                result,
            } => {
                self.command(SerfCommand::ForceLeave { node, prune });
                let _ = result.send(());
            }
            Request::SendEvent {
                name,
                payload,
                coalesce,
                result,
            } => {
                let [_, ltime, _] = self.machine.clocks();
                let sent = self.machine.send_event(name, payload, coalesce);
                let sent = sent.map(|outputs| self.execute(outputs));
                let _ = result.send(sent.map(|()| ltime));
            }
            Request::PrepareEvent {
                name,
                payload,
                result,
            } => {
                let _ = result.send(self.machine.prepare_event(name, payload, false));
            }
            Request::SendPreparedEvent { event, result } => {
                let outputs = self.machine.send_prepared_event(event);
                self.execute(outputs);
                let _ = result.send(());
            }
            Request::Query { params, result } => {
                let sent = self.machine.send_query(self.now(), &params);
                let _ = result.send(sent.map(|sent| self.on_query_sent(sent)));
            }
            Request::KeyQuery { params, result } => {
                let sent = self.machine.send_key_query(self.now(), &params);
                let _ = result.send(sent.map(|sent| self.on_query_sent(sent)));
            }
            Request::Respond {
                query,
                payload,
                result,
            } => {
                let _ = result.send(self.respond(query, payload));
            }
            Request::ChangeTags {
                set,
                delete,
                result,
            } => {
                let _ = result.send(self.change_tags(set, &delete));
            }
            Request::Subscribe(mode, subscriber) => self.subscribers.add(mode, subscriber),
        }
    }

    /// Returns the result of a join to its caller.
    pub(crate) fn on_join_finished(
        &mut self,
        join: u64,
        contacted: usize,
        failures: Vec<(SocketAddr, String)>,
    ) {
        if let Some(join) = self.state.joins.remove(&join) {
            let _ = join.result.send(JoinResult {
                contacted,
                failures,
            });
        }
        self.update_replay();
    }

    /// Events from before a join are only delivered if all running joins want them.
    fn update_replay(&mut self) {
        let replay = self.state.joins.values().all(|join| join.replay);
        self.machine.set_replay(replay);
    }

    /// Registers a receiver for the replies, and sends the query.
    fn on_query_sent(&mut self, (ltime, outputs): (LamportTime, Vec<SerfOutput>)) -> QueryReplies {
        let (sender, receiver) = mpsc::channel(REPLIES_MAX);
        self.state.queries.insert(ltime, sender);
        self.execute(outputs);
        QueryReplies { ltime, receiver }
    }

    /// Responds to a query of another member.
    pub(crate) fn respond(
        &mut self,
        query: ReceivedQuery,
        payload: Bytes,
    ) -> Result<(), RespondError> {
        let outputs = self.machine.respond(self.now(), query, payload)?;
        self.execute(outputs);
        Ok(())
    }

    fn change_tags(&mut self, set: Tags, delete: &[Name]) -> Result<(), TagsError> {
        let mut tags = self.tags.clone();
        tags.0.retain(|tag, _| !delete.contains(tag));
        tags.0.extend(set.0);
        let outputs = self.machine.set_tags(self.now(), &tags)?;
        self.tags = tags;
        self.execute(outputs);
        Ok(())
    }

    /// The statistics of the node.
    pub(crate) fn stats(&mut self) -> PoolStats {
        let roster = self.machine.roster();
        let members = roster.iter().count();
        let failed = roster.count(MemberStatus::Failed);
        let left = roster.count(MemberStatus::Left);
        PoolStats {
            members,
            failed,
            left,
            health_score: self.machine.membership().health_score(),
            clocks: self.machine.clocks(),
            queues: self.machine.queue_lengths(),
            encrypted: self.machine.keyring_mut().is_some(),
            coordinate_resets: self.machine.coordinate_resets(),
            serf: self.machine.counters(),
            swim: self.machine.membership().counters(),
            node: NodeCounters {
                snapshot_failures: self.snapshot.as_ref().map_or(0, SnapshotWriter::failures),
                ..self.state.counters
            },
        }
    }
}
