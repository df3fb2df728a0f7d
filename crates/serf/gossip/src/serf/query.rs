//! Queries: sending them, responding, and relaying responses.
//!
//! A query is gossiped like an event. A response is sent directly to the sender of the query, and through other
//! members as well if the query asks for it.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use super::delegate::SerfDelegate;
use super::event_buffer::InsertOutcome;
use super::io::{ReceivedQuery, SerfOutput};
use super::query_buffer::{RunningQuery, matches_filters};
use super::roster::SerfMember;
use crate::name::Name;
use crate::time::Time;
use crate::wire::serf::{
    ConflictResponse, Filter, LamportTime, MemberRecord, MemberStatus, Query, QueryFlags,
    QueryResponse, Relay, SerfMessage, Tags,
};

/// Maximum number of this node's queries that run at the same time.
const RUNNING_MAX: usize = 1024;

/// The default timeout is this number of gossip intervals for each power of ten of the number of members (serf:
/// config.go `QueryTimeoutMult`).
const TIMEOUT_MULT: u32 = 16;

/// Queries with this prefix are reserved for Serf itself.
const INTERNAL: &[u8] = b"_serf_";
const PING: &[u8] = b"_serf_ping";
const CONFLICT: &[u8] = b"_serf_conflict";

/// Members relay responses from this protocol version on.
const PROTOCOL_WITH_RELAY: u8 = 5;

/// A query to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryParams {
    /// Name of the query.
    pub name: Name,
    /// Payload of the query.
    pub payload: Bytes,
    /// Only members that match all filters receive the query.
    pub filters: Vec<Filter>,
    /// Whether members acknowledge the query when they receive it.
    pub ack: bool,
    /// Number of members through which each response is relayed, in addition to the direct one.
    pub relay_factor: u8,
    /// How long to wait for responses. The default depends on the size of the pool.
    pub timeout: Option<Duration>,
}

/// Why a query was not sent. The messages are those of Serf agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum QueryError {
    /// The name is reserved.
    #[error("Queries cannot contain the '_serf_' prefix")]
    ReservedName,
    /// The encoded query is too long.
    #[error("query exceeds limit of {limit} bytes")]
    TooLong {
        /// The limit.
        limit: usize,
    },
    /// Too many queries are running.
    #[error("{RUNNING_MAX} queries are already running; wait until one of them has finished")]
    TooMany,
}

/// Why a response was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RespondError {
    /// The query has ended.
    #[error("response is past the deadline")]
    TooLate,
    /// The encoded response is too long.
    #[error("response exceeds limit of {limit} bytes")]
    TooLong {
        /// The limit.
        limit: usize,
    },
    /// The query does not contain the address of its sender.
    #[error("the query has no return address")]
    NoSourceAddress,
    /// The node has already responded.
    #[error("response already sent")]
    AlreadySent,
}

impl SerfDelegate {
    /// Sends a query, and returns its Lamport time, which identifies the responses.
    pub(super) fn send_query(
        &mut self,
        params: &QueryParams,
        now: Time,
    ) -> Result<LamportTime, QueryError> {
        let name = params.name.as_ref();
        if name.starts_with(INTERNAL) && (name != PING || !params.payload.is_empty()) {
            return Err(QueryError::ReservedName);
        }
        self.send_unchecked_query(params, now)
    }

    /// Sends a query without checking whether its name is reserved.
    pub(super) fn send_unchecked_query(
        &mut self,
        params: &QueryParams,
        now: Time,
    ) -> Result<LamportTime, QueryError> {
        if self.running_queries.len() >= RUNNING_MAX {
            return Err(QueryError::TooMany);
        }
        let default = self.timing.gossip_interval
            * TIMEOUT_MULT
            * (self.timing.retransmit_limit(self.member_count)
                / self.timing.retransmit_mult.max(1));
        let timeout = params.timeout.unwrap_or(default);
        let query = Query {
            ltime: self.query_clock.now(),
            id: self.rng.next_u64() as u32,
            addr: Some(self.own_addr.ip()),
            port: self.own_addr.port(),
            source_node: self.own_name.clone(),
            filters: params.filters.iter().map(Filter::encode).collect(),
            flags: if params.ack {
                QueryFlags::ACK
            } else {
                QueryFlags::default()
            },
            relay_factor: params.relay_factor,
            timeout,
            name: params.name.clone(),
            payload: params.payload.clone(),
        };
        let bytes = SerfMessage::Query(query.clone()).encode();
        let limit = self.query_bytes_max;
        if bytes.len() > limit {
            return Err(QueryError::TooLong { limit });
        }
        let ltime = self.query_clock.tick();
        self.running_queries
            .insert(ltime, RunningQuery::new(query.id, now + timeout));
        self.handle_query(query, &bytes, now);
        Ok(ltime)
    }

    /// Handles a query, and rebroadcasts it unchanged.
    pub(super) fn handle_query(&mut self, query: Query, bytes: &Bytes, now: Time) {
        if !self.query_clock.witness(query.ltime) {
            self.counters.messages_rejected += 1;
            return;
        }
        match self
            .query_buffer
            .insert(query.ltime, query.id, self.query_clock.now())
        {
            InsertOutcome::New => {}
            InsertOutcome::Duplicate => return,
            InsertOutcome::TooOld => {
                self.counters.queries_too_old += 1;
                return;
            }
            InsertOutcome::Full => {
                self.counters.queries_rejected += 1;
                return;
            }
        }
        if !query.flags.has(QueryFlags::NO_BROADCAST) {
            self.queue_query(bytes.clone());
        }
        let none = Tags::default();
        let tags = self
            .roster
            .get(&self.own_name)
            .map_or(&none, |member| &member.tags);
        if !matches_filters(&query.filters, &self.own_name, tags) {
            return;
        }
        let deadline = now + query.timeout;
        let received = ReceivedQuery { query, deadline };
        if received.query.flags.has(QueryFlags::ACK) {
            // Without a return address, there is no acknowledgement.
            let _ = self.send_response(&received, QueryFlags::ACK, Bytes::new());
        }
        match received.query.name.as_ref() {
            PING => {}
            CONFLICT => self.respond_to_name_conflict(&received),
            _ => self.outputs.push(SerfOutput::Query(received)),
        }
    }

    /// Responds with the address that this node knows for a contested name. The two contestants do not vote.
    fn respond_to_name_conflict(&mut self, received: &ReceivedQuery) {
        let name = Name::new(received.query.payload.clone());
        if name == self.own_name {
            return;
        }
        let response = ConflictResponse(self.roster.get(&name).map(member_record));
        // A response that is too long is dropped.
        let _ = self.send_response(received, QueryFlags::default(), response.encode());
    }

    /// Responds to a query.
    pub(super) fn respond(
        &mut self,
        received: &ReceivedQuery,
        payload: Bytes,
        now: Time,
    ) -> Result<(), RespondError> {
        if now > received.deadline {
            return Err(RespondError::TooLate);
        }
        self.send_response(received, QueryFlags::default(), payload)
    }

    fn send_response(
        &mut self,
        received: &ReceivedQuery,
        flags: QueryFlags,
        payload: Bytes,
    ) -> Result<(), RespondError> {
        let query = &received.query;
        let addr = query
            .addr
            .filter(|_| query.port > 0)
            .ok_or(RespondError::NoSourceAddress)?;
        let message = SerfMessage::QueryResponse(QueryResponse {
            ltime: query.ltime,
            id: query.id,
            from: self.own_name.clone(),
            flags,
            payload,
        })
        .encode();
        let relayed = SerfMessage::Relay(Relay {
            addr: Some(addr),
            port: query.port,
            node: query.source_node.clone(),
            message: message.clone(),
        })
        .encode();
        let longest = if query.relay_factor > 0 {
            &relayed
        } else {
            &message
        };
        let limit = self.response_bytes_max;
        if longest.len() > limit {
            return Err(RespondError::TooLong { limit });
        }
        let to = SocketAddr::new(addr, query.port);
        self.outgoing.push((to, message));
        for relay_member in self.relay_members(query.relay_factor, &query.source_node) {
            self.outgoing.push((relay_member, relayed.clone()));
        }
        Ok(())
    }

    /// Picks random members that relay a response. Returns none if the pool has too few members.
    fn relay_members(&mut self, count: u8, not: &Name) -> Vec<SocketAddr> {
        let count = usize::from(count);
        let can = |member: &&SerfMember| {
            member.status == MemberStatus::Alive
                && member.versions.delegate_max >= PROTOCOL_WITH_RELAY
                && member.name != self.own_name
                && member.name != *not
        };
        if count == 0 || self.roster.len() < count + 1 {
            return Vec::new();
        }
        let mut relay_members: Vec<_> = self
            .roster
            .iter()
            .filter(can)
            .map(|member| member.addr)
            .collect();
        self.rng.shuffle(&mut relay_members);
        relay_members.truncate(count);
        relay_members
    }

    /// Handles a response to a query of this node.
    pub(super) fn handle_query_response(&mut self, response: QueryResponse) {
        let members = self.roster.len();
        let Some(running) = self.running_queries.get_mut(&response.ltime) else {
            self.counters.unexpected_responses += 1;
            return;
        };
        if running.id != response.id {
            self.counters.unexpected_responses += 1;
            return;
        }
        let is_ack = response.flags.has(QueryFlags::ACK);
        if !running.is_first(&response.from, is_ack, members) {
            return;
        }
        if let Some((votes, votes_for_us)) = &mut running.name_conflict_votes {
            if !is_ack
                && let Ok(ConflictResponse(known)) = ConflictResponse::decode(&response.payload)
            {
                *votes += 1;
                let addr = known.and_then(|known| Some(SocketAddr::new(known.addr?, known.port)));
                *votes_for_us += usize::from(addr == Some(self.own_addr));
            }
            return;
        }
        let QueryResponse {
            ltime,
            from,
            payload,
            ..
        } = response;
        self.outputs.push(if is_ack {
            SerfOutput::QueryAck { ltime, from }
        } else {
            SerfOutput::QueryResponse {
                ltime,
                from,
                payload,
            }
        });
    }

    /// Relays a response unchanged.
    pub(super) fn relay(&mut self, relay: Relay) -> bool {
        let Some(addr) = relay.addr.filter(|_| relay.port > 0) else {
            return false;
        };
        self.outgoing
            .push((SocketAddr::new(addr, relay.port), relay.message));
        true
    }

    /// Asks all members which address they know for this node's name, because another node uses it, too.
    pub(super) fn start_name_conflict_query(&mut self, now: Time) {
        if self
            .running_queries
            .values()
            .any(|running| running.name_conflict_votes.is_some())
        {
            return;
        }
        let params = QueryParams {
            name: Name::new(Bytes::from_static(CONFLICT)),
            payload: self.own_name.bytes().clone(),
            ..QueryParams::default()
        };
        if let Ok(ltime) = self.send_unchecked_query(&params, now)
            && let Some(running) = self.running_queries.get_mut(&ltime)
        {
            running.name_conflict_votes = Some((0, 0));
        }
    }

    /// Finishes the queries whose time is over.
    pub(super) fn finish_expired_queries(&mut self, now: Time) {
        let over: Vec<_> = self
            .running_queries
            .iter()
            .filter(|(_, running)| running.deadline <= now)
            .map(|(ltime, _)| *ltime)
            .collect();
        for ltime in over {
            let running = self.running_queries.remove(&ltime);
            self.outputs.push(
                match running.and_then(|running| running.name_conflict_votes) {
                    Some((votes, votes_for_us)) => SerfOutput::NameConflictVotes {
                        votes,
                        votes_for_us,
                    },
                    None => SerfOutput::QueryFinished { ltime },
                },
            );
        }
    }

    /// When the next query of this node finishes.
    pub(super) fn next_query_deadline(&self) -> Option<Time> {
        self.running_queries
            .values()
            .map(|running| running.deadline)
            .min()
    }
}

fn member_record(member: &SerfMember) -> MemberRecord {
    MemberRecord {
        name: member.name.clone(),
        addr: Some(member.addr.ip()),
        port: member.addr.port(),
        tags: member.tags.clone(),
        status: member.status,
        versions: member.versions,
    }
}
