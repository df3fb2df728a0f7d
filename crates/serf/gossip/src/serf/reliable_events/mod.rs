//! Reliable, ordered events between tidings nodes. This is the tidings extension of Serf's protocol.
//!
//! ```text
//!  own event ─▶ number ──────┐
//!  events ──▶ EventSequence ─┴─ in order ─▶ delivered and retained ─▶ pushed to a few members immediately
//!                  └─ gap ─▶ request ─▶ member that announced the events ─▶ events, or first available event
//!  heads ────────────┘
//! ```
//!
//! The *head* of a sequence is the number of its next event. Nodes send their heads to each other for some rounds after
//! an event, so that a member notices events that it has missed.
//!
//! Serf gossips each event a limited number of times, the newest first, and forgets it after 512 Lamport times.
//! Above a certain rate, events are lost without notice. With this extension, every node numbers its events and
//! pushes each event once. A member that misses an event notices the gap in the numbers and requests it.
//!
//! Serf agents do not take part. They receive the events by Serf's own gossip as well.

mod payloads;
mod sequence;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

pub(super) use payloads::PAYLOAD_BYTES_MAX;

use super::io::SerfCounters;
use crate::time::Time;
use crate::wire::serf::{
    EventRequest, ExtensionMessage, LamportTime, SequenceHead, SequencedEvent, SerfMessage,
    UserEvent,
};
use payloads::{Overdue, PayloadStore};
use sequence::{EventSequence, RetainedEvent};

/// Maximum number of members to push an event to. If each node pushes to k members, a fraction of e^-k misses the
/// push, so larger pools need a larger k.
const PUSH_PEERS_MAX: usize = 5;

/// Minimum time between pushes. Events within it are pushed together.
const PUSH_INTERVAL: Duration = Duration::from_millis(10);

/// Limit for the events of one message, so that it fits into a datagram with its headers.
const MESSAGE_BYTES_MAX: usize = 1_300;

/// Longest encoded event that contains its payload.
const INLINE_BYTES_MAX: usize = 1_024;

/// Time from an event until this node sends its heads to some members. The others learn them soon from pings and
/// acks, which also contain the heads.
const HEADS_DELAY: Duration = Duration::from_millis(200);

/// Number of probe intervals after an event in which pings and acks contain the heads. In each interval, a node
/// sends a ping to one member and receives one from another.
const HEADS_PROBE_INTERVALS: u32 = 3;

/// How often this node sends heads to a random member when there are no events.
const HEADS_IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// Number of members that receive the heads after an event. Members that know the latest events are skipped.
const HEADS_PEERS: usize = 2;

/// Maximum number of members to remember as informed of the latest events.
const INFORMED_MAX: usize = 32;

/// Maximum number of heads in one message.
const HEADS_MAX: usize = 40;

/// Maximum number of sequences, one for each node that has sent events. The least recently active is removed first.
const SEQUENCES_MAX: usize = 4096;

/// Limit for all retained events together. The oldest are removed first.
const RETAINED_BYTES_MAX: usize = 8 << 20;

/// Memory for a retained event beside its message.
const RETAINED_OVERHEAD_BYTES: usize = 160;

/// Maximum number of messages in response to one request. The requester asks again for the rest.
const RESPONSE_MESSAGES_MAX: usize = 16;

/// The members that receive a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recipient {
    /// This number of random members.
    Random(usize),
    /// This number of random members that may not know the latest events.
    RandomUninformed(usize),
    /// The member at this address.
    Member(SocketAddr),
    /// The member at this address, on a stream.
    MemberOnStream(SocketAddr),
}

/// An event to deliver.
#[derive(Debug)]
pub(super) struct ReadyEvent {
    pub(super) event: UserEvent,
    /// The encoded event for Serf's gossip. `None` if the event is too long for Serf agents.
    pub(super) message: Option<Bytes>,
}

/// The state of the node that [`ReliableEvents`] needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context {
    pub(super) now: Time,
    /// Earlier events are ignored.
    pub(super) since: LamportTime,
    /// Number of members.
    pub(super) members: usize,
}

/// Sends and receives the events of tidings nodes.
#[derive(Debug)]
pub(super) struct ReliableEvents {
    /// ID of the sequence of this node's own events.
    own_sequence: u64,
    sequences: BTreeMap<u64, EventSequence>,
    /// Sequences with missing events.
    gaps: BTreeSet<u64>,
    /// For each retained event, the ID of its sequence, in order of delivery.
    retained_order: VecDeque<u64>,
    retained_bytes: usize,
    payloads: PayloadStore,
    /// Sequence ID and number of the events to push.
    to_push: Vec<(u64, u64)>,
    last_push: Time,
    /// When to send the heads to some members.
    next_heads: Option<Time>,
    /// Time of the first event since the heads were last sent.
    unannounced_since: Option<Time>,
    /// Time of the last event.
    last_event: Option<Time>,
    /// Members that probably know the latest events: they sent them, or this node sent them to the members.
    pub(super) informed: Vec<SocketAddr>,
    pub(super) ready: Vec<ReadyEvent>,
    pub(super) outgoing: Vec<(Recipient, ExtensionMessage)>,
}

impl ReliableEvents {
    /// `own_sequence` must be random, so that it differs from all other nodes and from this node's earlier runs.
    pub(super) fn new(own_sequence: u64) -> ReliableEvents {
        ReliableEvents {
            own_sequence,
            sequences: BTreeMap::new(),
            gaps: BTreeSet::new(),
            retained_order: VecDeque::new(),
            retained_bytes: 0,
            payloads: PayloadStore::default(),
            to_push: Vec::new(),
            last_push: Time::ZERO,
            next_heads: None,
            unannounced_since: None,
            last_event: None,
            informed: Vec::new(),
            ready: Vec::new(),
            outgoing: Vec::new(),
        }
    }

    /// Sends an event of this node. The event is ready for delivery immediately.
    pub(super) fn send(&mut self, mut event: UserEvent, now: Time, counters: &mut SerfCounters) {
        let mut message = SerfMessage::UserEvent(event.clone()).encode();
        let mut long_payload = None;
        if message.len() > INLINE_BYTES_MAX {
            let payload = std::mem::take(&mut event.payload);
            long_payload = Some((self.payloads.insert(payload.clone()), payload.len() as u32));
            message = SerfMessage::UserEvent(event).encode();
        }
        if self.to_push.is_empty() {
            self.informed.clear();
        }
        let own_sequence = self.own_sequence;
        let sequence = self.sequence(own_sequence, now);
        let number = sequence.next;
        sequence.insert(
            SequencedEvent {
                sequence: own_sequence,
                number,
                message,
                long_payload,
            },
            now,
        );
        self.advance(own_sequence, now, counters);
    }

    /// Handles a message of another node.
    pub(super) fn handle_message(
        &mut self,
        from: Option<SocketAddr>,
        message: ExtensionMessage,
        context: Context,
        counters: &mut SerfCounters,
    ) {
        let Context { now, since, .. } = context;
        let mut changed = BTreeSet::new();
        let was_idle = self.to_push.is_empty();
        let is_informed = !message.events.is_empty() || !message.heads.is_empty();
        for mut event in message.events {
            // Copy the message, because it is kept for long and must not keep its datagram in memory.
            event.message = Bytes::copy_from_slice(&event.message);
            let (id, long_payload) = (event.sequence, event.long_payload);
            let sequence = self.sequence(id, now);
            if sequence.insert(event, now) {
                sequence.source = from.or(sequence.source);
                changed.insert(id);
                if let Some((digest, length)) = long_payload {
                    // If too many payloads are being fetched, `advance` tries again.
                    self.payloads.fetch(digest, length, from, now);
                }
            }
        }
        for head in message.heads.into_iter().filter(|head| head.next > 1) {
            let sequence = self.sequence(head.sequence, now);
            if head.next > sequence.next {
                sequence.handle_head(head, since);
                sequence.source = from.or(sequence.source);
                changed.insert(head.sequence);
            }
        }
        for first_available in message.first_available {
            if let Some(sequence) = self.sequences.get_mut(&first_available.sequence) {
                counters.events_lost += sequence.handle_first_available(first_available.next, now);
                changed.insert(first_available.sequence);
            }
        }
        if let Some(payload) = message.payload {
            if self.payloads.receive(&payload) {
                changed.extend(self.sequences_waiting_for_payload());
            } else {
                counters.payloads_rejected += 1;
            }
        }
        for sequence in changed {
            self.advance(sequence, now, counters);
        }
        if was_idle && !self.to_push.is_empty() {
            self.informed.clear();
        }
        self.mark_informed(from.filter(|_| is_informed));
        let Some(from) = from else { return };
        for request in message.event_requests {
            self.send_requested_events(from, request);
        }
        for digest in message.payload_requests {
            if let Some(payload) = self.payloads.payload_to_send(&digest, now) {
                let message = ExtensionMessage {
                    payload: Some(payload),
                    ..ExtensionMessage::default()
                };
                self.outgoing
                    .push((Recipient::MemberOnStream(from), message));
            }
        }
    }

    /// Performs all actions that are due.
    pub(super) fn tick(&mut self, context: Context, counters: &mut SerfCounters) {
        let Context {
            now,
            since,
            members,
        } = context;
        for id in self.gaps.clone() {
            let Some(sequence) = self.sequences.get_mut(&id) else {
                self.gaps.remove(&id);
                continue;
            };
            match sequence.request_missing(id, since, now) {
                Ok(None) => {}
                Ok(Some(request)) => {
                    let to = match sequence.source {
                        Some(source) if !sequence.asks_random_member() => Recipient::Member(source),
                        _ => Recipient::Random(1),
                    };
                    let event_requests = vec![request];
                    let message = ExtensionMessage {
                        event_requests,
                        ..ExtensionMessage::default()
                    };
                    self.outgoing.push((to, message));
                }
                Err(lost) => {
                    counters.events_lost += lost;
                    self.advance(id, now, counters);
                }
            }
        }
        self.request_overdue_payloads(now, counters);
        if !self.to_push.is_empty() && now >= self.last_push + PUSH_INTERVAL {
            self.push(members, now);
        }
        if self.next_heads.is_some_and(|at| at <= now) {
            self.send_heads(now);
        }
    }

    /// When the next action is due.
    pub(super) fn deadline(&self) -> Option<Time> {
        let push = (!self.to_push.is_empty()).then(|| self.last_push + PUSH_INTERVAL);
        let gaps = self.gaps.iter().filter_map(|id| self.sequences.get(id));
        let gap = gaps.filter_map(EventSequence::deadline).min();
        [push, gap, self.next_heads, self.payloads.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Sends the heads soon, because a tidings node has joined.
    pub(super) fn member_joined(&mut self, now: Time) {
        if !self.sequences.is_empty() {
            self.schedule_heads(now);
        }
    }

    /// Records that members know the latest events.
    pub(super) fn mark_informed(&mut self, member: impl IntoIterator<Item = SocketAddr>) {
        for member in member {
            if self.informed.len() < INFORMED_MAX && !self.informed.contains(&member) {
                self.informed.push(member);
            }
        }
    }

    fn schedule_heads(&mut self, now: Time) {
        self.last_event = Some(now);
        self.unannounced_since = self.unannounced_since.or(Some(now));
        let soon = now + HEADS_DELAY;
        self.next_heads = Some(self.next_heads.map_or(soon, |at| at.min(soon)));
    }

    fn sequence(&mut self, id: u64, now: Time) -> &mut EventSequence {
        if !self.sequences.contains_key(&id) && self.sequences.len() >= SEQUENCES_MAX {
            let others = self
                .sequences
                .iter()
                .filter(|(other, _)| **other != self.own_sequence);
            let silent = others.min_by_key(|(_, sequence)| sequence.last_activity);
            if let Some(silent) = silent.map(|(id, _)| *id)
                && let Some(sequence) = self.sequences.remove(&silent)
            {
                let bytes = sequence
                    .retained
                    .iter()
                    .map(RetainedEvent::bytes)
                    .sum::<usize>();
                self.retained_bytes -= bytes;
            }
        }
        let new = || EventSequence::new(now);
        self.sequences.entry(id).or_insert_with(new)
    }

    /// Delivers all events of a sequence whose turn it is.
    fn advance(&mut self, id: u64, now: Time, counters: &mut SerfCounters) {
        let Some(sequence) = self.sequences.get_mut(&id) else {
            return;
        };
        while let Some(next) = sequence.next_event() {
            let payload = match next.long_payload {
                None => None,
                Some((digest, length)) => match self.payloads.get(&digest).cloned() {
                    Some(payload) => Some(payload),
                    None if self.payloads.fetch(digest, length, sequence.source, now) => break,
                    None => {
                        sequence.skip_next();
                        counters.events_lost += 1;
                        continue;
                    }
                },
            };
            let Ok(SerfMessage::UserEvent(mut event)) = SerfMessage::decode(&next.message) else {
                sequence.skip_next();
                counters.messages_rejected += 1;
                continue;
            };
            let message = payload.is_none().then(|| next.message.clone());
            event.payload = payload.unwrap_or(event.payload);
            let Some(delivered) = sequence.take_next(event.ltime) else {
                break;
            };
            self.to_push.push((id, delivered.number));
            let retained = RetainedEvent {
                event: delivered,
                ltime: event.ltime,
            };
            self.retained_bytes += retained.bytes();
            sequence.retained.push_back(retained);
            self.retained_order.push_back(id);
            self.ready.push(ReadyEvent { event, message });
        }
        sequence.update_gap(now);
        if sequence.deadline().is_some() {
            self.gaps.insert(id);
        } else {
            self.gaps.remove(&id);
        }
        if !self.to_push.is_empty() {
            self.schedule_heads(now);
        }
        self.evict_retained();
    }

    /// Removes the oldest retained events while they exceed the limit.
    fn evict_retained(&mut self) {
        while self.retained_bytes > RETAINED_BYTES_MAX
            && let Some(id) = self.retained_order.pop_front()
        {
            let sequence = self.sequences.get_mut(&id);
            if let Some(oldest) = sequence.and_then(|sequence| sequence.retained.pop_front()) {
                self.retained_bytes -= oldest.bytes();
            }
        }
    }

    /// Pushes new events to some random members, the oldest first.
    fn push(&mut self, members: usize, now: Time) {
        self.last_push = now;
        let peers = (members as f64).ln().ceil() as usize + 1;
        let peers = peers.min(PUSH_PEERS_MAX);
        let mut packer = Packer::default();
        for (id, number) in std::mem::take(&mut self.to_push) {
            let Some(sequence) = self.sequences.get(&id) else {
                continue;
            };
            let at = sequence
                .retained
                .partition_point(|retained| retained.event.number < number);
            if let Some(retained) = sequence.retained.get(at) {
                packer.add(&retained.event);
            }
        }
        let packed = packer.finish();
        let to = if packed.len() == 1 {
            Recipient::RandomUninformed(peers)
        } else {
            // Each message contains only some of the new events, so its recipients do not know all of them.
            self.informed.clear();
            Recipient::Random(peers)
        };
        self.outgoing
            .extend(packed.into_iter().map(|message| (to, message)));
    }

    /// Sends the heads to some members: after events, the heads of the changed sequences; otherwise, some of all heads
    /// in turn, to a random member.
    fn send_heads(&mut self, now: Time) {
        self.next_heads = Some(now + HEADS_IDLE_INTERVAL);
        let (to, heads) = match self.unannounced_since.take() {
            Some(since) => (
                Recipient::RandomUninformed(HEADS_PEERS),
                self.heads_since(since),
            ),
            None => {
                self.informed.clear();
                let turn = now.since_zero().as_secs() as usize % self.sequences.len().max(1);
                let sequences = self.sequences.iter().cycle().skip(turn);
                let heads = sequences.take(self.sequences.len().min(HEADS_MAX));
                let heads = heads.map(|(id, sequence)| sequence.head(*id));
                (
                    Recipient::Random(1),
                    heads.filter(|head| head.next > 1).collect(),
                )
            }
        };
        if !heads.is_empty() {
            let message = ExtensionMessage {
                heads,
                ..ExtensionMessage::default()
            };
            self.outgoing.push((to, message));
        }
    }

    /// The heads of recently changed sequences, for pings and acks.
    pub(super) fn recent_heads(
        &self,
        probe_interval: Duration,
        now: Time,
    ) -> Option<ExtensionMessage> {
        let lately = probe_interval * HEADS_PROBE_INTERVALS;
        self.last_event.filter(|at| now.since(*at) <= lately)?;
        let since = Time::after(now.since_zero().saturating_sub(lately));
        let heads = self.heads_since(since);
        (!heads.is_empty()).then(|| ExtensionMessage {
            heads,
            ..ExtensionMessage::default()
        })
    }

    /// The heads of the sequences that have changed since then. If there are too many, those that changed last.
    fn heads_since(&self, since: Time) -> Vec<SequenceHead> {
        let is_recent =
            |sequence: &EventSequence| sequence.next > 1 && sequence.last_activity >= since;
        let sequences = self
            .sequences
            .iter()
            .filter(|(_, sequence)| is_recent(sequence));
        let mut heads: Vec<_> = sequences
            .map(|(id, sequence)| (sequence.last_activity, sequence.head(*id)))
            .collect();
        if heads.len() > HEADS_MAX {
            heads.sort_by_key(|(last_activity, _)| std::cmp::Reverse(*last_activity));
            heads.truncate(HEADS_MAX);
        }
        heads.into_iter().map(|(_, head)| head).collect()
    }

    /// Sends those of the requested events that are still retained.
    fn send_requested_events(&mut self, to: SocketAddr, request: EventRequest) {
        let Some(sequence) = self.sequences.get(&request.sequence) else {
            return;
        };
        if sequence.next <= request.from {
            return;
        }
        let from = sequence.retained.partition_point(|retained| {
            retained.event.number < request.from || retained.ltime < request.since
        });
        let first_available = sequence
            .retained
            .get(from)
            .map_or(sequence.next, |retained| retained.event.number);
        let mut packer = Packer::default();
        let wanted = sequence.retained.range(from..);
        for retained in wanted.take_while(|retained| retained.event.number < request.to) {
            packer.add(&retained.event);
            if packer.messages.len() >= RESPONSE_MESSAGES_MAX {
                break;
            }
        }
        let mut responses = packer.finish();
        if first_available > request.from {
            let first_available = vec![SequenceHead {
                next: first_available,
                ..sequence.head(request.sequence)
            }];
            responses.insert(
                0,
                ExtensionMessage {
                    first_available,
                    ..ExtensionMessage::default()
                },
            );
        }
        self.outgoing.extend(
            responses
                .into_iter()
                .map(|message| (Recipient::Member(to), message)),
        );
    }

    fn request_overdue_payloads(&mut self, now: Time, counters: &mut SerfCounters) {
        // `advance` may start to fetch further payloads, so check again after each one.
        while let Some(overdue) = self.payloads.next_overdue(now) {
            match overdue {
                Overdue::Request(digest, source) => {
                    let payload_requests = vec![digest];
                    let message = ExtensionMessage {
                        payload_requests,
                        ..ExtensionMessage::default()
                    };
                    let to = source.map_or(Recipient::Random(1), Recipient::Member);
                    self.outgoing.push((to, message));
                }
                Overdue::Lost(digest) => {
                    for id in self.sequences_waiting_for_payload() {
                        if let Some(sequence) = self.sequences.get_mut(&id)
                            && let Some(next) = sequence.next_event()
                            && next
                                .long_payload
                                .is_some_and(|(wanted, _)| wanted == digest)
                        {
                            sequence.skip_next();
                            counters.events_lost += 1;
                            self.advance(id, now, counters);
                        }
                    }
                }
            }
        }
    }

    /// IDs of the sequences whose next event has a payload that must be fetched.
    fn sequences_waiting_for_payload(&self) -> Vec<u64> {
        let waits = |sequence: &EventSequence| {
            sequence
                .next_event()
                .is_some_and(|next| next.long_payload.is_some())
        };
        let waiting = self
            .sequences
            .iter()
            .filter(|(_, sequence)| waits(sequence));
        waiting.map(|(id, _)| *id).collect()
    }
}

impl RetainedEvent {
    fn bytes(&self) -> usize {
        self.event.message.len() + RETAINED_OVERHEAD_BYTES
    }
}

/// Packs events into messages that fit into a datagram.
#[derive(Default)]
struct Packer {
    messages: Vec<ExtensionMessage>,
    events: Vec<SequencedEvent>,
    bytes: usize,
}

impl Packer {
    fn add(&mut self, event: &SequencedEvent) {
        let bytes = event.bytes_max();
        if self.bytes + bytes > MESSAGE_BYTES_MAX {
            self.close();
        }
        self.bytes += bytes;
        self.events.push(event.clone());
    }

    fn close(&mut self) {
        self.bytes = 0;
        let events = std::mem::take(&mut self.events);
        if !events.is_empty() {
            self.messages.push(ExtensionMessage {
                events,
                ..ExtensionMessage::default()
            });
        }
    }

    fn finish(mut self) -> Vec<ExtensionMessage> {
        self.close();
        self.messages
    }
}
