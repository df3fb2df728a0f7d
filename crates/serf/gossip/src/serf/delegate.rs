//! Serf's state beside memberlist's, and how it changes with each message.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::clock::LamportClock;
use super::coordinate::CoordinateClient;
use super::event_buffer::{EventBuffer, InsertOutcome};
use super::io::{SerfCounters, SerfOutput};
use super::query_buffer::{QueryBuffer, RunningQueries};
use super::reliable_events::{Context, ReliableEvents};
use super::roster::{IntentOutcome, Roster, RosterEvent};
use crate::name::Name;
use crate::rng::SeededRng;
use crate::swim::{BroadcastQueue, BroadcastToken, Delegate, Member, Timing};
use crate::time::Time;
use crate::wire::serf::{
    Coordinate, EXTENSION_MARK, Intent, LamportTime, MemberStatus, SerfMessage, SerfState,
    UserEvent,
};

/// Maximum length of each broadcast queue (serf: config.go `MaxQueueDepth`).
pub const QUEUE_MAX: usize = 4096;

/// Serf's state. Implements memberlist's [`Delegate`].
#[derive(Debug)]
pub(super) struct SerfDelegate {
    pub(super) own_name: Name,
    pub(super) own_addr: SocketAddr,
    /// Whether the node is leaving the pool. Until then, it refutes leave intents for itself.
    pub(super) is_leaving: bool,
    pub(super) clock: LamportClock,
    pub(super) event_clock: LamportClock,
    pub(super) query_clock: LamportClock,
    pub(super) event_buffer: EventBuffer,
    pub(super) query_buffer: QueryBuffer,
    pub(super) running_queries: RunningQueries,
    pub(super) roster: Roster,
    pub(super) coordinate_client: CoordinateClient,
    /// Coordinates of the other members.
    pub(super) coordinates: BTreeMap<Name, Coordinate>,
    pub(super) intent_queue: BroadcastQueue,
    pub(super) query_queue: BroadcastQueue,
    pub(super) event_queue: BroadcastQueue,
    /// Messages to send to single nodes.
    pub(super) outgoing: Vec<(SocketAddr, Bytes)>,
    pub(super) counters: SerfCounters,
    pub(super) outputs: Vec<SerfOutput>,
    pub(super) rng: SeededRng,
    pub(super) timing: Timing,
    /// Number of members in memberlist.
    pub(super) member_count: usize,
    pub(super) query_bytes_max: usize,
    pub(super) response_bytes_max: usize,
    /// Whether to report events that were sent before this node joined.
    pub(super) replay: bool,
    /// Reliable events between tidings nodes. `None` if the extension is disabled.
    pub(super) reliable_events: Option<ReliableEvents>,
    /// Number of live members that do not support the tidings extension.
    pub(super) members_without_extension: usize,
    /// Whether there are new broadcasts that should not wait for the next round of gossip.
    pub(super) has_new_broadcasts: bool,
    /// A peer whose event clock is far from this node's: it sent an event that is older than the event buffer.
    pub(super) stale_peer: Option<SocketAddr>,
}

impl SerfDelegate {
    /// Handles a Serf message.
    pub(super) fn handle_message(&mut self, from: Option<SocketAddr>, bytes: &Bytes, now: Time) {
        let is_valid = match SerfMessage::decode(bytes) {
            Ok(SerfMessage::UserEvent(event)) => {
                let ltime = event.ltime;
                self.handle_user_event(event, Some(bytes));
                if self
                    .event_buffer
                    .is_forgotten(ltime, self.event_clock.now())
                {
                    self.stale_peer = from.or(self.stale_peer);
                }
                return;
            }
            Ok(SerfMessage::Extension(message)) if self.reliable_events.is_some() => {
                let context = self.reliable_events_context(now);
                if let Some(events) = &mut self.reliable_events {
                    events.handle_message(from, message, context, &mut self.counters);
                }
                return self.deliver_ready_events();
            }
            Ok(SerfMessage::Join(intent)) => self.handle_intent(&intent, false, Some(bytes), now),
            Ok(SerfMessage::Leave(intent)) => self.handle_intent(&intent, true, Some(bytes), now),
            Ok(SerfMessage::Query(query)) => return self.handle_query(query, bytes, now),
            Ok(SerfMessage::QueryResponse(response)) => {
                return self.handle_query_response(response);
            }
            Ok(SerfMessage::Relay(relay)) => self.relay(relay),
            // States arrive only by push/pull, in `merge_remote_state`.
            Ok(SerfMessage::State(_) | SerfMessage::Extension(_)) | Err(_) => false,
        };
        self.counters.messages_rejected += u64::from(!is_valid);
    }

    /// Handles a user event. `bytes` is the original message to rebroadcast, if the event arrived as one.
    pub(super) fn handle_user_event(&mut self, event: UserEvent, bytes: Option<&Bytes>) {
        if !self.event_clock.witness(event.ltime) {
            self.counters.messages_rejected += 1;
            return;
        }
        match self.event_buffer.insert(&event, self.event_clock.now()) {
            InsertOutcome::New => {
                if let Some(bytes) = bytes {
                    self.queue_event(bytes.clone());
                }
                self.outputs.push(SerfOutput::UserEvent(event));
            }
            InsertOutcome::Duplicate => {}
            InsertOutcome::TooOld => self.counters.events_too_old += 1,
            InsertOutcome::Full => self.counters.events_rejected += 1,
        }
    }

    /// Sends a user event of this node.
    pub(super) fn send_event(&mut self, event: UserEvent, bytes: &Bytes, now: Time) {
        match &mut self.reliable_events {
            Some(events) => {
                events.send(event, now, &mut self.counters);
                self.deliver_ready_events();
            }
            None => self.handle_user_event(event, Some(bytes)),
        }
    }

    pub(super) fn reliable_events_context(&self, now: Time) -> Context {
        let since = self.event_buffer.min_ltime();
        let members = self.member_count;
        Context {
            now,
            since,
            members,
        }
    }

    /// Delivers the events that are ready, and queues them for Serf agents.
    pub(super) fn deliver_ready_events(&mut self) {
        let ready = self
            .reliable_events
            .as_mut()
            .map(|events| std::mem::take(&mut events.ready));
        for ready in ready.into_iter().flatten() {
            if !self.event_clock.witness(ready.event.ltime) {
                self.counters.messages_rejected += 1;
                continue;
            }
            let now = self.event_clock.now();
            if self.event_buffer.insert_reliable(&ready.event, now) != InsertOutcome::New {
                continue;
            }
            if let Some(message) = ready.message.filter(|_| self.members_without_extension > 0) {
                self.queue_event(message);
            }
            self.outputs.push(SerfOutput::UserEvent(ready.event));
        }
    }

    /// Handles a join or leave intent. Returns `false` if its Lamport time is impossible.
    fn handle_intent(
        &mut self,
        intent: &Intent,
        is_leave: bool,
        bytes: Option<&Bytes>,
        now: Time,
    ) -> bool {
        if !self.clock.witness(intent.ltime) {
            return false;
        }
        let IntentOutcome {
            rebroadcast,
            refute,
            event,
        } = if is_leave {
            let own_unless_leaving = (!self.is_leaving).then_some(&self.own_name);
            self.roster.leave_intent(intent, own_unless_leaving, now)
        } else {
            self.roster.join_intent(intent, now)
        };
        if refute {
            self.broadcast_join(now);
        }
        if let Some(bytes) = bytes.filter(|_| rebroadcast) {
            self.queue_intent(bytes.clone(), None);
        }
        self.report_member_event(event);
        true
    }

    /// Broadcasts that this node is a member and stays one.
    pub(super) fn broadcast_join(&mut self, now: Time) {
        let intent = Intent {
            ltime: self.clock.tick(),
            node: self.own_name.clone(),
            prune: false,
        };
        self.roster.join_intent(&intent, now);
        self.queue_intent(SerfMessage::Join(intent).encode(), None);
    }

    /// Broadcasts that a node leaves: this node, or a failed one.
    pub(super) fn broadcast_leave(
        &mut self,
        node: Name,
        prune: bool,
        token: Option<BroadcastToken>,
        now: Time,
    ) {
        let ltime = self.clock.tick();
        let intent = Intent { ltime, node, prune };
        let own_unless_leaving = (!self.is_leaving).then_some(&self.own_name);
        let outcome = self.roster.leave_intent(&intent, own_unless_leaving, now);
        self.queue_intent(SerfMessage::Leave(intent).encode(), token);
        self.report_member_event(outcome.event);
    }

    pub(super) fn queue_event(&mut self, bytes: Bytes) {
        self.has_new_broadcasts = true;
        self.event_queue.push(bytes, None, None);
        self.counters.queue_dropped += self.event_queue.prune(QUEUE_MAX) as u64;
    }

    pub(super) fn queue_query(&mut self, bytes: Bytes) {
        self.has_new_broadcasts = true;
        self.query_queue.push(bytes, None, None);
        self.counters.queue_dropped += self.query_queue.prune(QUEUE_MAX) as u64;
    }

    fn queue_intent(&mut self, bytes: Bytes, token: Option<BroadcastToken>) {
        self.intent_queue.push(bytes, None, token);
        self.counters.queue_dropped += self.intent_queue.prune(QUEUE_MAX) as u64;
    }

    pub(super) fn report_member_event(&mut self, event: Option<RosterEvent>) {
        self.outputs.extend(event.map(SerfOutput::Member));
    }

    /// Decodes the state of another node. Leaves out the status times if they equal those of this node.
    fn read_state(&self, bytes: &Bytes) -> Option<SerfState> {
        let is_left = |name: &Name| {
            let known = self.roster.get(name);
            known.is_some_and(|member| member.status == MemberStatus::Left)
        };
        if let Some(state) =
            SerfState::decode_skipping_known(bytes, &self.roster.encoded_status_times())
            && state.left_members.iter().all(is_left)
        {
            return Some(state);
        }
        match SerfMessage::decode(bytes) {
            Ok(SerfMessage::State(state)) => Some(state),
            _ => None,
        }
    }

    /// Merges the Serf state of another node, received by push/pull.
    pub(super) fn merge_remote_state(&mut self, our_join: bool, bytes: &Bytes, now: Time) {
        let Some(state) = self.read_state(bytes) else {
            self.counters.messages_rejected += 1;
            return;
        };
        // The clocks contain the next time. The node has witnessed the time before it.
        let before = |time: LamportTime| LamportTime(time.0.saturating_sub(1));
        let is_valid = self.clock.witness(before(state.ltime))
            & self.event_clock.witness(before(state.event_ltime))
            & self.query_clock.witness(before(state.query_ltime));
        self.counters.messages_rejected += u64::from(!is_valid);
        let left: std::collections::BTreeSet<_> = state.left_members.into_iter().collect();
        for (node, ltime) in self.roster.newer_statuses(state.status_ltimes, &left) {
            let is_leave = left.contains(&node);
            // One later than the join intent with the same Lamport time, so that the leave takes effect.
            let ltime = LamportTime(ltime.0.saturating_add(u64::from(is_leave)));
            let intent = Intent {
                ltime,
                node,
                prune: false,
            };
            if !self.handle_intent(&intent, is_leave, None, now) {
                self.counters.messages_rejected += 1;
            }
        }
        if our_join && !self.replay {
            self.event_buffer
                .ignore_before(state.event_ltime.min(self.event_clock.now()));
        }
        let mut slots: Vec<_> = state.events.into_iter().flatten().collect();
        // Sort by Lamport time, because the slots are a ring buffer.
        slots.sort_by_key(|slot| slot.ltime);
        for slot in slots {
            for (name, payload) in slot.events {
                let ltime = slot.ltime;
                self.handle_user_event(
                    UserEvent {
                        ltime,
                        name,
                        payload,
                        coalesce: false,
                    },
                    None,
                );
            }
        }
    }

    /// Updates the network coordinates from the ack of a probe.
    pub(super) fn update_coordinate(
        &mut self,
        node: &Name,
        round_trip: Duration,
        payload: Option<&Bytes>,
    ) {
        let Some(Ok(coordinate)) = payload.map(Coordinate::decode) else {
            return;
        };
        if self
            .coordinate_client
            .update(node, &coordinate, round_trip, &mut self.rng)
        {
            self.coordinates.insert(node.clone(), coordinate);
        }
    }
}

/// Whether a member is a tidings node with the extension enabled.
pub(super) fn has_extension(member: &Member) -> bool {
    member.meta.ends_with(&EXTENSION_MARK)
}

impl Delegate for SerfDelegate {
    fn local_state(&mut self, _: bool) -> Bytes {
        let gone = self.roster.gone();
        let left = gone.filter(|member| member.status == MemberStatus::Left);
        let state = SerfState {
            ltime: self.clock.now(),
            status_ltimes: Vec::new(),
            left_members: left.map(|member| member.name.clone()).collect(),
            event_ltime: self.event_clock.now(),
            events: self.event_buffer.slots().to_vec(),
            query_ltime: self.query_clock.now(),
        };
        state.encode_with(&self.roster.encoded_status_times())
    }

    fn broadcasts(&mut self, overhead: usize, limit: usize) -> Vec<Bytes> {
        let retransmit_limit = self.timing.retransmit_limit(self.member_count);
        let (mut taken, mut bytes_left) = (Vec::new(), limit);
        // Serf's order: intents first, then queries, whose senders are waiting.
        let queues = [
            &mut self.intent_queue,
            &mut self.query_queue,
            &mut self.event_queue,
        ];
        for queue in queues {
            let broadcasts = queue.take(overhead, bytes_left, retransmit_limit);
            bytes_left -= broadcasts
                .iter()
                .map(|bytes| overhead + bytes.len())
                .sum::<usize>();
            taken.extend(broadcasts);
        }
        taken
    }

    fn ack_payload(&mut self) -> Option<Bytes> {
        Some(self.coordinate_client.own().encode())
    }

    fn piggyback(&mut self, now: Time) -> Option<Bytes> {
        let events = self.reliable_events.as_ref()?;
        let message = events.recent_heads(self.timing.probe_interval, now)?;
        Some(SerfMessage::Extension(message).encode())
    }

    fn accepts_piggyback(&self, member: &Member) -> bool {
        has_extension(member)
    }

    fn has_broadcasts(&self) -> bool {
        let queues = [&self.intent_queue, &self.query_queue, &self.event_queue];
        queues.iter().any(|queue| !queue.is_empty())
    }
}
