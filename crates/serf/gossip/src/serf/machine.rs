//! The state machine of a Serf node: memberlist with Serf's delegate.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::clock::LamportClock;
use super::coordinate::CoordinateClient;
use super::delegate::{SerfDelegate, has_extension};
use super::event_buffer::EventBuffer;
use super::io::{
    EventError, ReceivedQuery, SerfCommand, SerfConfig, SerfConfigError, SerfCounters, SerfOutput,
    SerfTiming,
};
use super::query::{QueryError, QueryParams, RespondError};
use super::query_buffer::{QueryBuffer, RunningQueries};
use super::reliable_events::{PAYLOAD_BYTES_MAX, Recipient, ReliableEvents};
use super::roster::{Roster, SerfMember};
use super::snapshot::Snapshot;
use crate::name::Name;
use crate::rng::SeededRng;
use crate::swim::{
    BroadcastQueue, BroadcastToken, Command, Input, MemberEvent, Members, Output, Swim,
};
use crate::time::Time;
use crate::wire::Keyring;
use crate::wire::serf::{
    Coordinate, EXTENSION_MARK, ExtensionMessage, LamportTime, META_BYTES_MAX, MemberStatus,
    SerfMessage, Tags, TagsError, UserEvent,
};

/// Identifies joins that reconnect to failed members. Callers use lower numbers.
const RECONNECT_JOIN: u64 = u64::MAX;

/// Identifies this node's leave intent in the broadcast queue.
const LEAVE_TOKEN: BroadcastToken = BroadcastToken::MAX;

/// Minimum time between two early rounds of gossip. New broadcasts within it go out together.
const EARLY_GOSSIP_INTERVAL: Duration = Duration::from_millis(20);

/// How many times more often than the regular push/pull interval this node synchronizes with peers whose clocks are
/// far from its own.
const STALE_PEER_SYNC_FACTOR: u32 = 10;

/// Progress of leaving the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    No,
    /// The leave intent is being broadcast.
    BroadcastingIntent {
        until: Time,
    },
    /// Memberlist's leave message is being broadcast.
    BroadcastingDeparture,
    /// The node waits until the messages have spread through the pool.
    Propagating {
        until: Time,
    },
    Done,
}

/// What every member of a converged pool knows, for simulations. Copies share memory.
#[derive(Clone, Debug, Default)]
pub struct ConvergedPool {
    members: Members,
    roster: Roster,
    members_without_extension: usize,
}

/// The state machine of a Serf node.
#[derive(Debug)]
pub struct Serf {
    swim: Swim,
    delegate: SerfDelegate,
    timing: SerfTiming,
    event_bytes_max: usize,
    next_reap: Time,
    next_reconnect: Time,
    leaving: Leaving,
    /// Joins by the caller that have not finished.
    joins_in_progress: usize,
    /// The earliest time for the next early round of gossip.
    next_early_gossip: Time,
    /// The earliest time for the next push/pull with a peer whose clock is far from this node's.
    next_stale_peer_sync: Time,
    now: Time,
}

impl Serf {
    /// Creates a node that knows no other members. Call [`Serf::start`] next.
    ///
    /// # Errors
    ///
    /// The configuration is invalid.
    pub fn new(config: SerfConfig, mut rng: SeededRng) -> Result<Serf, SerfConfigError> {
        let mut node = config.swim;
        node.meta = encode_meta(&config.tags, config.extension)?;
        let reliable_events = config
            .extension
            .then(|| ReliableEvents::new(rng.next_u64()));
        let delegate = SerfDelegate {
            own_name: node.name.clone(),
            own_addr: node.addr,
            is_leaving: false,
            clock: LamportClock::default(),
            event_clock: LamportClock::default(),
            query_clock: LamportClock::default(),
            event_buffer: EventBuffer::default(),
            query_buffer: QueryBuffer::default(),
            running_queries: RunningQueries::new(),
            roster: Roster::default(),
            coordinate_client: CoordinateClient::default(),
            coordinates: BTreeMap::new(),
            intent_queue: BroadcastQueue::default(),
            query_queue: BroadcastQueue::default(),
            event_queue: BroadcastQueue::default(),
            outgoing: Vec::new(),
            counters: SerfCounters::default(),
            outputs: Vec::new(),
            rng: SeededRng::from_seed(rng.bytes()),
            timing: node.timing,
            member_count: 1,
            query_bytes_max: config.query_bytes_max,
            response_bytes_max: config.response_bytes_max,
            replay: config.replay,
            reliable_events,
            members_without_extension: 0,
            has_new_broadcasts: false,
            stale_peer: None,
        };
        Ok(Serf {
            swim: Swim::new(node, rng)?,
            delegate,
            timing: config.timing,
            event_bytes_max: config.event_bytes_max,
            next_reap: Time::ZERO,
            next_reconnect: Time::ZERO,
            leaving: Leaving::No,
            joins_in_progress: 0,
            next_early_gossip: Time::ZERO,
            next_stale_peer_sync: Time::ZERO,
            now: Time::ZERO,
        })
    }

    /// Continues from a snapshot: events from before it are not reported again.
    pub fn resume(&mut self, snapshot: &Snapshot) {
        self.delegate.clock.witness(snapshot.clock);
        self.delegate.event_clock.witness(snapshot.event_clock);
        self.delegate.query_clock.witness(snapshot.query_clock);
        self.delegate
            .event_buffer
            .ignore_before(self.delegate.event_clock.now());
        self.delegate
            .query_buffer
            .ignore_before(self.delegate.query_clock.now());
    }

    /// Starts the node as the only member of its pool.
    pub fn start(&mut self, now: Time) -> Vec<SerfOutput> {
        self.now = now;
        self.next_reap = now + self.timing.reap_interval;
        self.next_reconnect = now + self.timing.reconnect_interval;
        let outputs = self.swim.start(now);
        self.handle_swim_outputs(outputs);
        std::mem::take(&mut self.delegate.outputs)
    }

    /// Returns what each of these nodes would know after all had joined each other. All must have been started.
    pub fn converged_pool<'a>(nodes: impl IntoIterator<Item = &'a Serf>) -> ConvergedPool {
        let mut pool = ConvergedPool::default();
        let mut rng = SeededRng::seed_from_u64(0);
        for serf in nodes {
            if let Some(own) = serf.swim.member(serf.swim.name()) {
                pool.members_without_extension += usize::from(!has_extension(own));
                pool.roster.node_joined(own);
                pool.members.insert(own.clone(), &mut rng);
            }
        }
        pool
    }

    /// Makes the node a member of a converged pool, for simulations of pools that are too large to join one by one.
    pub fn assume_converged(&mut self, pool: &ConvergedPool) {
        self.swim.assume_converged(&pool.members);
        self.delegate.roster = pool.roster.clone();
        self.delegate.member_count = pool.members.len();
        self.delegate.members_without_extension = pool.members_without_extension;
    }

    /// When [`Serf::handle`] must be called with [`Input::Timer`], if no other input arrives before.
    pub fn next_deadline(&self) -> Option<Time> {
        let leaving = match self.leaving {
            Leaving::BroadcastingIntent { until } | Leaving::Propagating { until } => Some(until),
            _ => None,
        };
        let (reap, reconnect) = (Some(self.next_reap), Some(self.next_reconnect));
        let (swim, queries) = (
            self.swim.next_deadline(),
            self.delegate.next_query_deadline(),
        );
        let reliable_events = self
            .delegate
            .reliable_events
            .as_ref()
            .and_then(ReliableEvents::deadline);
        let early_gossip = self.should_gossip_early().then_some(self.next_early_gossip);
        [
            reap,
            reconnect,
            leaving,
            swim,
            queries,
            reliable_events,
            early_gossip,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Handles an input, and performs all actions that are due.
    pub fn handle(&mut self, now: Time, input: Input) -> Vec<SerfOutput> {
        self.now = self.now.max(now);
        self.handle_swim_input(input);
        self.run_timers();
        self.drain_outputs()
    }

    /// Executes a command.
    pub fn command(&mut self, now: Time, command: SerfCommand) -> Vec<SerfOutput> {
        self.now = self.now.max(now);
        match command {
            SerfCommand::Join { join, addresses } => {
                self.joins_in_progress += 1;
                self.handle_swim_input(Input::Command(Command::Join { join, addresses }));
            }
            SerfCommand::Leave => self.start_leave(),
            SerfCommand::ForceLeave { node, prune } => {
                self.delegate.broadcast_leave(node, prune, None, self.now);
            }
        }
        self.run_timers();
        self.drain_outputs()
    }

    /// Sends a user event to all members. The node reports the event itself, too.
    ///
    /// # Errors
    ///
    /// The event is too long. It was not sent.
    pub fn send_event(
        &mut self,
        name: Name,
        payload: Bytes,
        coalesce: bool,
    ) -> Result<Vec<SerfOutput>, EventError> {
        let event = self.prepare_event(name, payload, coalesce)?;
        Ok(self.send_prepared_event(event))
    }

    /// Gives a user event its Lamport time, without sending it.
    ///
    /// # Errors
    ///
    /// The event is too long.
    pub fn prepare_event(
        &mut self,
        name: Name,
        payload: Bytes,
        coalesce: bool,
    ) -> Result<UserEvent, EventError> {
        let limit = self.event_bytes_max;
        // Payloads above Serf's limit need a pool in which every live member supports the extension.
        let delegate = &self.delegate;
        let all_fetch = delegate.reliable_events.is_some()
            && delegate.member_count > 1
            && delegate.members_without_extension == 0;
        if all_fetch && payload.len() > PAYLOAD_BYTES_MAX {
            let (limit, length) = (PAYLOAD_BYTES_MAX, payload.len());
            return Err(EventError::PayloadTooLong { limit, length });
        }
        let length = if all_fetch { 0 } else { payload.len() };
        if name.len() + length > limit {
            return Err(EventError::BeforeEncoding { limit });
        }
        let ltime = self.delegate.event_clock.now();
        let event = UserEvent {
            ltime,
            name,
            payload,
            coalesce,
        };
        let bytes = SerfMessage::UserEvent(event.clone()).encode();
        if bytes.len() > limit && !all_fetch {
            return Err(EventError::AfterEncoding { limit });
        }
        self.delegate.event_clock.tick();
        Ok(event)
    }

    /// Sends the result of [`prepare_event`](Serf::prepare_event). Members ignore it once their event buffer has moved
    /// past its time.
    pub fn send_prepared_event(&mut self, event: UserEvent) -> Vec<SerfOutput> {
        let bytes = SerfMessage::UserEvent(event.clone()).encode();
        self.delegate.send_event(event, &bytes, self.now);
        self.drain_outputs()
    }

    /// Sends a query to all members. Responses have the returned Lamport time, until [`SerfOutput::QueryFinished`].
    ///
    /// # Errors
    ///
    /// The query is too long, its name is reserved, or too many queries are running. It was not sent.
    pub fn send_query(
        &mut self,
        now: Time,
        params: &QueryParams,
    ) -> Result<(LamportTime, Vec<SerfOutput>), QueryError> {
        self.now = self.now.max(now);
        let ltime = self.delegate.send_query(params, self.now)?;
        Ok((ltime, self.drain_outputs()))
    }

    /// Sends a query that changes the encryption keys. Unlike [`Serf::send_query`], it accepts reserved names.
    ///
    /// # Errors
    ///
    /// The query is too long, or too many queries are running. It was not sent.
    pub fn send_key_query(
        &mut self,
        now: Time,
        params: &QueryParams,
    ) -> Result<(LamportTime, Vec<SerfOutput>), QueryError> {
        self.now = self.now.max(now);
        let ltime = self.delegate.send_unchecked_query(params, self.now)?;
        Ok((ltime, self.drain_outputs()))
    }

    /// Responds to a query.
    ///
    /// # Errors
    ///
    /// The response is too late or too long. It was not sent.
    pub fn respond(
        &mut self,
        now: Time,
        query: ReceivedQuery,
        payload: Bytes,
    ) -> Result<Vec<SerfOutput>, RespondError> {
        self.now = self.now.max(now);
        self.delegate.respond(&query, payload, self.now)?;
        Ok(self.drain_outputs())
    }

    /// Sets whether running and future joins report events that were sent before them.
    pub fn set_replay(&mut self, replay: bool) {
        self.delegate.replay = replay;
    }

    /// Changes the tags of this node.
    ///
    /// # Errors
    ///
    /// The tags are too long. They were not changed.
    pub fn set_tags(&mut self, now: Time, tags: &Tags) -> Result<Vec<SerfOutput>, TagsError> {
        let meta = encode_meta(tags, self.delegate.reliable_events.is_some())?;
        self.now = self.now.max(now);
        self.handle_swim_input(Input::Command(Command::Update { meta, token: None }));
        Ok(std::mem::take(&mut self.delegate.outputs))
    }

    /// All members.
    pub fn roster(&self) -> &Roster {
        &self.delegate.roster
    }

    /// The memberlist state machine.
    pub fn membership(&self) -> &Swim {
        &self.swim
    }

    /// The encryption keys. `None` if encryption is disabled.
    pub fn keyring_mut(&mut self) -> Option<&mut Keyring> {
        self.swim.keyring_mut()
    }

    /// The network coordinate of a member or of this node.
    pub fn coordinate(&self, node: &Name) -> Option<&Coordinate> {
        if *node == self.delegate.own_name {
            return Some(self.delegate.coordinate_client.own());
        }
        self.delegate.coordinates.get(node)
    }

    /// How often this node's coordinate was reset because a value was not finite.
    pub fn coordinate_resets(&self) -> u64 {
        self.delegate.coordinate_client.resets()
    }

    /// The Lamport clocks of members, events and queries.
    pub fn clocks(&self) -> [LamportTime; 3] {
        let delegate = &self.delegate;
        [
            &delegate.clock,
            &delegate.event_clock,
            &delegate.query_clock,
        ]
        .map(|clock| clock.now())
    }

    /// The lengths of the broadcast queues for intents, queries and events.
    pub fn queue_lengths(&self) -> [usize; 3] {
        let delegate = &self.delegate;
        [
            &delegate.intent_queue,
            &delegate.query_queue,
            &delegate.event_queue,
        ]
        .map(|queue| queue.len())
    }

    /// Numbers of dropped or rejected messages.
    pub fn counters(&self) -> SerfCounters {
        self.delegate.counters
    }

    fn handle_swim_input(&mut self, input: Input) {
        let outputs = self.swim.handle(self.now, input, &mut self.delegate);
        self.handle_swim_outputs(outputs);
    }

    /// Forwards network actions to the driver, and handles all other outputs of memberlist.
    fn handle_swim_outputs(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::User { from, bytes } => {
                    self.delegate.handle_message(from, &bytes, self.now)
                }
                Output::RemoteState { our_join, bytes } => {
                    // A reconnect is not a join: the events since the connection was lost are wanted.
                    let our_join = our_join && self.joins_in_progress > 0;
                    self.delegate.merge_remote_state(our_join, &bytes, self.now);
                }
                Output::Member(event) => self.handle_member_event(&event),
                Output::ProbeAcked {
                    node,
                    round_trip,
                    payload,
                } => {
                    self.delegate
                        .update_coordinate(&node, round_trip, payload.as_ref());
                }
                Output::Conflict { known, other } => {
                    if known.name == self.delegate.own_name {
                        self.delegate.start_name_conflict_query(self.now);
                    }
                    let (known, other) = (Box::new(known), Box::new(other));
                    self.delegate
                        .outputs
                        .push(SerfOutput::Conflict { known, other });
                }
                Output::JoinFinished {
                    join: RECONNECT_JOIN,
                    ..
                } => {}
                Output::JoinFinished {
                    join,
                    contacted,
                    failures,
                } => {
                    self.joins_in_progress = self.joins_in_progress.saturating_sub(1);
                    if contacted > 0 {
                        self.delegate.broadcast_join(self.now);
                    }
                    let finished = SerfOutput::JoinFinished {
                        join,
                        contacted,
                        failures,
                    };
                    self.delegate.outputs.push(finished);
                }
                Output::LeaveFinished { .. } => {
                    let until = self.now + self.timing.leave_propagate_delay;
                    self.leaving = Leaving::Propagating { until };
                }
                // Tags are checked before they are encoded.
                Output::UpdateRejected { .. } | Output::BroadcastFinished { .. } => {}
                network => self.delegate.outputs.push(SerfOutput::Network(network)),
            }
        }
    }

    fn handle_member_event(&mut self, event: &MemberEvent) {
        let event = match event {
            MemberEvent::Joined(node) => {
                self.delegate.member_count = self.swim.member_count();
                self.delegate.members_without_extension += usize::from(!has_extension(node));
                if let Some(events) = self
                    .delegate
                    .reliable_events
                    .as_mut()
                    .filter(|_| has_extension(node))
                {
                    events.member_joined(self.now);
                }
                Some(self.delegate.roster.node_joined(node))
            }
            MemberEvent::Updated(node) => {
                // Another program may have started under the same name.
                let live = self.swim.members().filter(|member| !member.state.is_gone());
                self.delegate.members_without_extension =
                    live.filter(|member| !has_extension(member)).count();
                self.delegate.roster.node_updated(node)
            }
            MemberEvent::Gone(node) => {
                let count = &mut self.delegate.members_without_extension;
                *count = count.saturating_sub(usize::from(!has_extension(node)));
                self.delegate.roster.node_gone(&node.name, self.now)
            }
        };
        self.delegate.report_member_event(event);
    }

    /// Sends all pending messages, and returns all outputs.
    fn drain_outputs(&mut self) -> Vec<SerfOutput> {
        for (to, bytes) in std::mem::take(&mut self.delegate.outgoing) {
            self.handle_swim_input(Input::Command(Command::Send { to, bytes }));
        }
        self.run_reliable_events();
        self.gossip_early();
        self.swim.schedule_gossip(&self.delegate);
        std::mem::take(&mut self.delegate.outputs)
    }

    fn should_gossip_early(&self) -> bool {
        self.delegate.has_new_broadcasts && self.delegate.reliable_events.is_some()
    }

    /// Gossips new broadcasts immediately, and synchronizes with a peer whose clock is far from this node's.
    fn gossip_early(&mut self) {
        if self.should_gossip_early() && self.now >= self.next_early_gossip {
            self.delegate.has_new_broadcasts = false;
            self.next_early_gossip = self.now + EARLY_GOSSIP_INTERVAL;
            let outputs = self.swim.gossip_now(&mut self.delegate);
            self.handle_swim_outputs(outputs);
        }
        if let Some(other) = self.delegate.stale_peer.take()
            && self.now >= self.next_stale_peer_sync
            && self.swim.has_member_at(other)
        {
            let interval = self
                .swim
                .timing()
                .push_pull_interval(self.delegate.member_count);
            self.next_stale_peer_sync = self.now + interval / STALE_PEER_SYNC_FACTOR;
            let outputs = self.swim.push_pull_with(other);
            self.handle_swim_outputs(outputs);
        }
    }

    /// Runs the reliable events, and sends their messages.
    fn run_reliable_events(&mut self) {
        let context = self.delegate.reliable_events_context(self.now);
        let Some(events) = &mut self.delegate.reliable_events else {
            return;
        };
        events.tick(context, &mut self.delegate.counters);
        let outgoing = std::mem::take(&mut events.outgoing);
        self.delegate.deliver_ready_events();
        for (to, message) in outgoing {
            let to = match to {
                Recipient::Random(count) => self.swim.random_members(count, has_extension),
                Recipient::RandomUninformed(count) => self.random_uninformed_members(count),
                // Reply only to members, so that forged requests cannot direct traffic to other hosts.
                Recipient::Member(to) | Recipient::MemberOnStream(to)
                    if !self.swim.has_member_at(to) =>
                {
                    continue;
                }
                Recipient::Member(to) => vec![to],
                Recipient::MemberOnStream(to) => {
                    let bytes = SerfMessage::Extension(message).encode();
                    self.handle_swim_input(Input::Command(Command::SendOnStream { to, bytes }));
                    continue;
                }
            };
            self.send_extension_message(&to, message);
        }
    }

    /// Picks random members that may not know the latest events, and marks them as informed.
    fn random_uninformed_members(&mut self, count: usize) -> Vec<SocketAddr> {
        let Some(events) = &mut self.delegate.reliable_events else {
            return Vec::new();
        };
        let informed = &events.informed;
        let chosen = self.swim.random_members(count, |member| {
            has_extension(member) && !informed.contains(&member.addr)
        });
        events.mark_informed(chosen.iter().copied());
        chosen
    }

    fn send_extension_message(&mut self, to: &[SocketAddr], message: ExtensionMessage) {
        if !to.is_empty() {
            let outputs = self
                .swim
                .send_to(to, SerfMessage::Extension(message).encode());
            self.handle_swim_outputs(outputs);
        }
    }

    fn run_timers(&mut self) {
        self.delegate.finish_expired_queries(self.now);
        let SerfTiming {
            reconnect_timeout,
            tombstone_timeout,
            ..
        } = self.timing;
        if self.now >= self.next_reap {
            self.next_reap = self.now + self.timing.reap_interval;
            let delegate = &mut self.delegate;
            for event in delegate
                .roster
                .reap(self.now, reconnect_timeout, tombstone_timeout)
            {
                delegate.coordinate_client.remove_node(&event.member.name);
                delegate.coordinates.remove(&event.member.name);
                delegate.report_member_event(Some(event));
            }
        }
        if self.now >= self.next_reconnect {
            self.next_reconnect = self.now + self.timing.reconnect_interval;
            self.reconnect();
        }
        let is_intent_broadcast = self
            .delegate
            .intent_queue
            .take_finished()
            .contains(&LEAVE_TOKEN);
        match self.leaving {
            Leaving::BroadcastingIntent { until } if is_intent_broadcast || self.now >= until => {
                self.leave_memberlist()
            }
            Leaving::Propagating { until } if self.now >= until => {
                self.leaving = Leaving::Done;
                self.delegate.outputs.push(SerfOutput::LeaveFinished);
            }
            _ => {}
        }
    }

    /// Tries to reconnect to a random failed member. The probability grows with the number of failed members.
    fn reconnect(&mut self) {
        let roster = &self.delegate.roster;
        let is_failed = |member: &&SerfMember| member.status == MemberStatus::Failed;
        let failed: Vec<_> = roster.gone().filter(is_failed).collect();
        if failed.is_empty() {
            return;
        }
        let alive = roster.count(MemberStatus::Alive).max(1);
        if !self.delegate.rng.random_ratio(failed.len(), alive) {
            return;
        }
        let addresses = vec![failed[self.delegate.rng.below(failed.len())].addr];
        let join = RECONNECT_JOIN;
        self.handle_swim_input(Input::Command(Command::Join { join, addresses }));
    }

    /// Starts to leave. The leave intent comes first, so that the members do not report a failure.
    fn start_leave(&mut self) {
        if self.leaving != Leaving::No {
            return;
        }
        self.delegate.is_leaving = true;
        let own = self.delegate.own_name.clone();
        self.delegate
            .broadcast_leave(own, false, Some(LEAVE_TOKEN), self.now);
        let until = match self.delegate.roster.count(MemberStatus::Alive) {
            0 => self.now,
            _ => self.now + self.timing.broadcast_timeout,
        };
        self.leaving = Leaving::BroadcastingIntent { until };
    }

    fn leave_memberlist(&mut self) {
        self.leaving = Leaving::BroadcastingDeparture;
        let timeout = self.timing.broadcast_timeout;
        self.handle_swim_input(Input::Command(Command::Leave { timeout }));
    }
}

/// Encodes the tags as memberlist metadata, followed by the mark of the tidings extension. If the tags leave no room
/// for the mark, the node behaves like a Serf agent towards others.
fn encode_meta(tags: &Tags, extension: bool) -> Result<Bytes, TagsError> {
    let tags = tags.encode()?;
    if !extension || tags.len() + EXTENSION_MARK.len() > META_BYTES_MAX {
        return Ok(tags);
    }
    Ok(Bytes::from([&tags[..], &EXTENSION_MARK].concat()))
}
