//! The memberlist state machine: membership by gossip, and failure detection by SWIM with Lifeguard.
//!
//! ```text
//!            alive (newer incarnation)
//!   ┌──────────────────────────────────┐
//!   ▼                                  │
//! alive ── no ack, or suspect ──▶ suspect ── timeout, or dead ──▶ dead ─┐
//!   │ ▲                                                                 ├─▶ removed
//!   │ └── alive (newer) ──────── dead, left ◀─┐                         │
//!   └── dead, sent by the node itself ────────┴───────────────▶ left ───┘
//! ```
//!
//! - `rules`: how each message changes the members, and how a node refutes reports about itself
//! - `probe`: direct probes, indirect probes and probes on streams
//! - `dissemination`: gossip
//! - `streams`: push/pull, joins and other messages on streams
//!
//! **Invariant:** each message changes at most one member, except a push/pull. A node never accepts reports about
//! itself.

mod awareness;
mod broadcast;
mod dissemination;
mod io;
mod members;
mod pending;
mod probe;
mod rules;
mod streams;
mod suspicion;
mod timers;
mod timing;
mod versions;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use thiserror::Error;

pub use broadcast::{BroadcastQueue, BroadcastToken};
pub use io::{Command, Delegate, Input, MemberEvent, NoDelegate, Output, StreamEvent, StreamId};
pub use members::Member;
pub use timing::Timing;

use crate::name::Name;
use crate::rng::SeededRng;
use crate::time::Time;
use crate::wire::serf::META_BYTES_MAX;
use crate::wire::{Keyring, Message, Source, Versions, decode_packet};
use awareness::Awareness;
pub(crate) use members::Members;
use pending::{Join, Probe, ProxyPing, Stream};
use suspicion::Suspicion;
use timers::{Timer, Timers};

/// Maximum number of members. Each needs less than 1 KiB. This is also the limit of a push/pull.
pub const MEMBERS_MAX: usize = crate::wire::PUSH_PULL_NODES_MAX;

/// Longest node name. Together with the longest metadata, it still fits into a datagram.
pub const NAME_BYTES_MAX: usize = 512;

/// Configuration of a memberlist node.
#[derive(Debug)]
pub struct Config {
    /// Name of the node, which must be unique in the pool.
    pub name: Name,
    /// Address at which other nodes reach this one.
    pub addr: SocketAddr,
    /// Metadata from the delegate, up to 512 bytes.
    pub meta: Bytes,
    /// Supported protocol versions.
    pub versions: Versions,
    /// Intervals, timeouts and limits.
    pub timing: Timing,
    /// The encryption keys of the pool. `None` disables encryption.
    pub keyring: Option<Keyring>,
    /// Whether to compress outgoing messages. Incoming messages may always be compressed.
    pub compress: bool,
}

impl Config {
    /// Serf's newest protocol version with the settings for a local network, without encryption.
    pub fn new(name: Name, addr: SocketAddr) -> Config {
        Config {
            name,
            addr,
            meta: Bytes::new(),
            versions: Versions::SERF,
            timing: Timing::LAN,
            keyring: None,
            compress: true,
        }
    }
}

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The name is empty or too long.
    #[error("node name has {0} bytes; it must have 1 to {NAME_BYTES_MAX}")]
    Name(usize),
    /// The metadata is too long.
    #[error("node metadata has {0} bytes; the limit is {META_BYTES_MAX}")]
    Meta(usize),
    /// Other nodes cannot connect to the address.
    #[error(
        "other nodes cannot reach {0}; set an address other than 0.0.0.0 and a port other than 0"
    )]
    Address(SocketAddr),
}

/// Numbers of dropped or rejected messages, and of failed probes, since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Datagrams that could not be decrypted or had a wrong checksum.
    pub datagrams_rejected: u64,
    /// Messages in datagrams that could not be decoded.
    pub parts_dropped: u64,
    /// Messages with impossible content, such as a missing address, an absurd incarnation or an overlong name.
    pub messages_ignored: u64,
    /// Members that were not added because the limit was reached.
    pub members_rejected: u64,
    /// Indirect pings that were not forwarded because the limit was reached.
    pub indirect_pings_rejected: u64,
    /// Streams that were closed or not opened because the limit was reached.
    pub streams_rejected: u64,
    /// Streams that failed or had invalid content.
    pub streams_failed: u64,
    /// Push/pull messages that were not merged because of incompatible protocol versions.
    pub merges_rejected: u64,
    /// How often this node refuted a report about itself.
    pub refutations: u64,
    /// Probes without any ack, direct or indirect.
    pub probes_failed: u64,
    /// Probes that were acknowledged only on a stream, which means that datagrams are lost.
    pub probes_answered_on_streams: u64,
}

/// The state machine of a memberlist node.
///
/// ```
/// use tidings_gossip::{Name, SeededRng, Time, swim::{Config, Input, NoDelegate, Swim}};
///
/// let config = Config::new(Name::from("a"), "127.0.0.1:7946".parse().unwrap());
/// let mut swim = Swim::new(config, SeededRng::seed_from_u64(1)).unwrap();
/// swim.start(Time::ZERO);
/// let deadline = swim.next_deadline().unwrap();
/// let outputs = swim.handle(deadline, Input::Timer, &mut NoDelegate);
/// assert!(outputs.is_empty(), "there are no other members");
/// ```
#[derive(Debug)]
pub struct Swim {
    config: Config,
    rng: SeededRng,
    now: Time,
    members: Members,
    suspicions: BTreeMap<Name, Suspicion>,
    broadcasts: BroadcastQueue,
    timers: Timers,
    /// Time of the next round of gossip, and whether its timer is set.
    next_gossip: Time,
    gossip_scheduled: bool,
    awareness: Awareness,
    /// Sequence number of the last ping.
    seq: u32,
    probe: Option<Probe>,
    /// Whether a probe became due while another one was running.
    probe_due: bool,
    proxy_pings: BTreeMap<u32, ProxyPing>,
    streams: BTreeMap<StreamId, Stream>,
    streams_dialed: u64,
    joins: BTreeMap<u64, Join>,
    leaving: Leaving,
    counters: Counters,
    outputs: Vec<Output>,
}

/// Progress of leaving the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    No,
    /// The leave message is being broadcast.
    UnderWay,
    /// The leave message is fully broadcast, or the timeout has expired.
    Done,
}

/// Identifies this node's leave message in the broadcast queue. Callers use lower tokens.
const LEAVE_TOKEN: BroadcastToken = BroadcastToken::MAX;

impl Swim {
    /// Creates a node that knows no other members. Call [`Swim::start`] next.
    ///
    /// # Errors
    ///
    /// The configuration is invalid.
    pub fn new(config: Config, mut rng: SeededRng) -> Result<Swim, ConfigError> {
        if config.name.is_empty() || config.name.len() > NAME_BYTES_MAX {
            return Err(ConfigError::Name(config.name.len()));
        }
        if config.meta.len() > META_BYTES_MAX {
            return Err(ConfigError::Meta(config.meta.len()));
        }
        if config.addr.ip().is_unspecified() || config.addr.port() == 0 {
            return Err(ConfigError::Address(config.addr));
        }
        Ok(Swim {
            awareness: Awareness::new(config.timing.awareness_max),
            // A random start, so that attackers who cannot see the pings cannot guess their sequence numbers.
            seq: rng.next_u64() as u32,
            config,
            rng,
            now: Time::ZERO,
            members: Members::default(),
            suspicions: BTreeMap::new(),
            broadcasts: BroadcastQueue::default(),
            timers: Timers::default(),
            next_gossip: Time::ZERO,
            gossip_scheduled: false,
            probe: None,
            probe_due: false,
            proxy_pings: BTreeMap::new(),
            streams: BTreeMap::new(),
            streams_dialed: 0,
            joins: BTreeMap::new(),
            leaving: Leaving::No,
            counters: Counters::default(),
            outputs: Vec::new(),
        })
    }

    /// Starts the node as the only member of its pool.
    pub fn start(&mut self, now: Time) -> Vec<Output> {
        self.now = now;
        self.start_timers(self.config.timing.push_pull_interval);
        self.announce_self();
        std::mem::take(&mut self.outputs)
    }

    /// Sets the timers to random times, so that nodes that start together do not act in step.
    fn start_timers(&mut self, push_pull_interval: std::time::Duration) {
        let timing = self.config.timing;
        self.timers = Timers::default();
        let mut random_time_within = |interval| self.now + self.rng.duration_below(interval);
        self.next_gossip = random_time_within(timing.gossip_interval);
        self.timers
            .set(random_time_within(timing.probe_interval), |_| Timer::Probe);
        self.timers
            .set(random_time_within(push_pull_interval), |_| Timer::PushPull);
        self.timers.set(self.next_gossip, |_| Timer::Gossip);
        self.gossip_scheduled = true;
    }

    /// Makes the node a member of a converged pool, for simulations.
    pub(crate) fn assume_converged(&mut self, members: &Members) {
        self.members = members.clone();
        self.members.shuffle(&mut self.rng);
        self.broadcasts = BroadcastQueue::default();
        self.start_timers(self.config.timing.push_pull_interval(members.len()));
    }

    /// When [`Swim::handle`] must be called with [`Input::Timer`], if no other input arrives before.
    pub fn next_deadline(&self) -> Option<Time> {
        self.timers.next()
    }

    /// Handles an input and performs all actions that are due. Returns the outputs for the driver.
    pub fn handle(&mut self, now: Time, input: Input, delegate: &mut dyn Delegate) -> Vec<Output> {
        self.now = self.now.max(now);
        match input {
            Input::Datagram { from, bytes } => self.handle_datagram(from, bytes, delegate),
            Input::Stream { stream, event } => self.handle_stream_event(stream, event, delegate),
            Input::Timer => {}
            Input::Command(command) => self.handle_command(command),
        }
        while let Some(timer) = self.timers.take_due(self.now) {
            self.handle_timer(timer, delegate);
        }
        self.schedule_gossip(delegate);
        for token in self.broadcasts.take_finished() {
            match token {
                LEAVE_TOKEN => self.finish_leave(true),
                token => self.outputs.push(Output::BroadcastFinished { token }),
            }
        }
        std::mem::take(&mut self.outputs)
    }

    /// All members. Dead members and members that left stay until they expire.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter()
    }

    /// The member with this name.
    pub fn member(&self, name: &Name) -> Option<&Member> {
        self.members.get(name)
    }

    /// The addresses of up to `count` random other live members that match `filter`.
    pub(crate) fn random_members(
        &mut self,
        count: usize,
        filter: impl Fn(&Member) -> bool,
    ) -> Vec<SocketAddr> {
        let own = &self.config.name;
        let chosen = self.members.random(count, &mut self.rng, |member| {
            member.name != *own && !member.state.is_gone() && filter(member)
        });
        chosen.into_iter().map(|member| member.addr).collect()
    }

    /// Whether a member has this address.
    pub(crate) fn has_member_at(&self, addr: SocketAddr) -> bool {
        let mut members = self.members.iter_unordered();
        members.any(|member| member.addr == addr)
    }

    /// Name of this node.
    pub fn name(&self) -> &Name {
        &self.config.name
    }

    /// Number of members, including dead members and members that left.
    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Number of live members, including this node.
    pub fn alive_count(&self) -> usize {
        self.members
            .iter()
            .filter(|member| !member.state.is_gone())
            .count()
    }

    /// Lifeguard's health score of this node. 0 is healthy.
    pub fn health_score(&self) -> u32 {
        self.awareness.score()
    }

    /// Numbers of dropped or rejected messages, and of failed probes.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Intervals, timeouts and limits.
    pub fn timing(&self) -> &Timing {
        &self.config.timing
    }

    /// The encryption keys. `None` if encryption is disabled.
    pub fn keyring_mut(&mut self) -> Option<&mut Keyring> {
        self.config.keyring.as_mut()
    }

    fn handle_timer(&mut self, timer: Timer, delegate: &mut dyn Delegate) {
        match timer {
            Timer::Probe => self.probe_tick(delegate),
            Timer::ProbeTimeout { seq } => self.probe_indirectly(seq, delegate),
            Timer::ProbeDeadline { seq } => self.finish_probe(seq, delegate),
            Timer::ProxyPing { seq } => self.proxy_ping_timed_out(seq, delegate),
            Timer::Gossip => self.gossip_tick(delegate),
            Timer::PushPull => self.push_pull_tick(),
            Timer::Suspicion { node, timer } => self.suspicion_timed_out(&node, timer),
            Timer::Stream(stream) => self.stream_timed_out(stream),
            Timer::Leave => self.finish_leave(false),
        }
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Join { join, addresses } => self.join(join, addresses),
            Command::Leave { timeout } => self.leave(timeout),
            Command::Update { meta, token } => self.update_meta(meta, token),
            Command::Send { to, bytes } => {
                self.send_packet(to, &[Message::User(bytes).encode()], false);
            }
            Command::SendOnStream { to, bytes } => self.send_on_stream(to, bytes),
        }
    }

    fn handle_datagram(&mut self, from: SocketAddr, bytes: Bytes, delegate: &mut dyn Delegate) {
        let Ok(packet) = decode_packet(bytes, self.config.keyring.as_ref()) else {
            self.counters.datagrams_rejected += 1;
            return;
        };
        self.counters.parts_dropped += packet.dropped as u64;
        for message in packet.messages {
            match message {
                Message::Ping(ping) => self.handle_ping(from, &ping, delegate),
                Message::IndirectPing(ping) => self.handle_indirect_ping(from, &ping, delegate),
                Message::Ack(ack) => self.handle_ack(ack, delegate),
                Message::Nack { seq } => self.handle_nack(seq),
                Message::Suspect(report) => self.handle_suspect(&report),
                Message::Alive(alive) => self.handle_alive(&alive),
                Message::Dead(report) => self.handle_dead(&report),
                Message::User(bytes) => {
                    let from = Some(from);
                    self.outputs.push(Output::User { from, bytes });
                }
            }
        }
    }

    fn leave(&mut self, timeout: std::time::Duration) {
        match self.leaving {
            Leaving::UnderWay => return,
            Leaving::Done => {
                self.outputs.push(Output::LeaveFinished {
                    fully_broadcast: true,
                });
                return;
            }
            Leaving::No => {}
        }
        self.leaving = Leaving::UnderWay;
        self.broadcast_leave();
        let own = &self.config.name;
        let others = self
            .members
            .iter()
            .any(|member| member.name != *own && !member.state.is_gone());
        if others {
            self.timers.set(self.now + timeout, |_| Timer::Leave);
        } else {
            self.finish_leave(true);
        }
    }

    fn finish_leave(&mut self, fully_broadcast: bool) {
        if self.leaving == Leaving::UnderWay {
            self.leaving = Leaving::Done;
            self.outputs.push(Output::LeaveFinished { fully_broadcast });
        }
    }

    /// This node as the source of a ping.
    fn source(&self) -> Source {
        Source {
            addr: Some(self.config.addr.ip()),
            port: self.config.addr.port(),
            node: self.config.name.clone(),
        }
    }

    /// Whether this is the name of this node.
    fn is_self(&self, name: &Name) -> bool {
        *name == self.config.name
    }
}
