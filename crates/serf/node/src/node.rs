//! The task of a node. It passes network input, requests and time to the protocol state machine, and executes the
//! machine's outputs.
//!
//! ```text
//!  datagrams ─┐                                   ┌─▶ datagrams, streams
//!  streams ───┼─▶ Input ─▶ Serf ─▶ SerfOutput ────┼─▶ subscribers
//!  requests ──┤             ▲                     └─▶ results of requests
//!  time ──────┴─────────────┘
//! ```
//!
//! **Invariant:** the task never waits for disk I/O, name resolution, subscribers or peers.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use tidings_gossip::serf::{MemberChange, RosterEvent, Serf, SerfCommand, SerfOutput};
use tidings_gossip::swim::{Input, Member, Output, StreamEvent, StreamId};
use tidings_gossip::wire::Alive;
use tidings_gossip::wire::serf::{LamportTime, Tags};
use tidings_gossip::{Name, Time};
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};

use crate::counter_log::CounterLog;
use crate::join_targets::JoinResult;
use crate::keyring_file::KeyringFile;
use crate::pool::{PoolChannels, PoolQuery, Request, WeakPool};
use crate::reports::{NodeCounters, QueryReply, StopReason};
use crate::snapshot::SnapshotWriter;
use crate::streams::Streams;
use crate::subscribers::Subscribers;

/// Maximum number of datagrams that are read before the timers are checked.
const DATAGRAM_BATCH_MAX: usize = 256;

/// Length of the longest possible datagram.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;

/// How long no streams are accepted after accepting one failed. Usually too many files are open.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Minimum time between two log lines about the same name conflict.
const CONFLICT_LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum time that the task sleeps. A deadline further in the future could overflow the clock.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

/// A running node.
#[derive(Debug)]
pub(crate) struct Node {
    /// The protocol state machine.
    pub(crate) machine: Serf,
    /// The zero point of the machine's [`Time`].
    pub(crate) started: Instant,
    pub(crate) bind_addr: SocketAddr,
    pub(crate) udp: UdpSocket,
    pub(crate) listener: TcpListener,
    pub(crate) streams: Streams,
    pub(crate) pool: WeakPool,
    pub(crate) channels: PoolChannels,
    pub(crate) subscribers: Subscribers,
    pub(crate) tags: Tags,
    pub(crate) keyring_file: Option<KeyringFile>,
    pub(crate) snapshot: Option<SnapshotWriter>,
    pub(crate) resolve_name_conflicts: bool,
    pub(crate) state: State,
}

/// State of the task that is not part of the protocol.
#[derive(Debug, Default)]
pub(crate) struct State {
    /// Receives each datagram, which is then copied to a buffer of its own length.
    buffer: Vec<u8>,
    /// No streams are accepted before this time.
    accept_pause: Option<Instant>,
    pub(crate) joins: BTreeMap<u64, Join>,
    pub(crate) last_join: u64,
    /// Receivers of the replies to this node's queries.
    pub(crate) queries: BTreeMap<LamportTime, mpsc::Sender<QueryReply>>,
    /// Number of versions of the keyring that were passed to the keyring file.
    pub(crate) keyring_version: u64,
    pub(crate) counters: NodeCounters,
    counter_log: CounterLog,
    /// The name conflict that was logged last, and when.
    logged_conflict: Option<((Name, Option<SocketAddr>), Time)>,
    /// Set when the task must end.
    pub(crate) stop_reason: Option<StopReason>,
}

/// A running join.
#[derive(Debug)]
pub(crate) struct Join {
    /// Whether to deliver events from before the join.
    pub(crate) replay: bool,
    pub(crate) result: oneshot::Sender<JoinResult>,
}

/// What woke the task.
enum Wake {
    Datagrams(io::Result<()>),
    Stream(StreamId, StreamEvent),
    Accepted(io::Result<(tokio::net::TcpStream, SocketAddr)>),
    Request(Request),
    /// The last [`Pool`](crate::Pool) handle was dropped.
    NoHandles,
    Deadline,
}

impl Node {
    /// Runs until the node has left the pool or was stopped.
    pub(crate) async fn run(mut self) {
        self.state.buffer = vec![0; DATAGRAM_BYTES_MAX];
        let outputs = self.machine.start(self.now());
        self.execute(outputs);
        let stop_reason = loop {
            if let Some(reason) = self.state.stop_reason.take() {
                break reason;
            }
            let wake = self.wait().await;
            // Read the datagrams before the timers expire: after a pause of the whole machine, responses that arrived
            // in time must not count as late.
            self.receive_datagrams();
            self.on_wake(wake);
            let now = self.now();
            if self.machine.next_deadline().is_some_and(|next| next <= now) {
                let outputs = self.machine.handle(now, Input::Timer);
                self.execute(outputs);
            }
            self.subscribers.tick(now);
            if let Some(snapshot) = &mut self.snapshot {
                snapshot.tick(&self.machine, now);
            }
            if self.state.counter_log.is_due(now) {
                let stats = self.stats();
                self.state.counter_log.log(stats, now);
            }
        };
        self.subscribers.finish();
        // Close the sockets first: a caller that waits for the end may start another node on the same port.
        drop((self.udp, self.listener, self.streams, self.subscribers));
        if let Some(snapshot) = self.snapshot {
            snapshot.finish(&self.machine).await;
        }
        self.channels.stop_reason.send_replace(Some(stop_reason));
    }

    async fn wait(&mut self) -> Wake {
        let can_accept = self.streams.can_accept() && self.state.accept_pause.is_none();
        let deadline = self.next_deadline();
        tokio::select! {
            ready = self.udp.readable() => Wake::Datagrams(ready),
            Some((stream, event)) = self.streams.next() => Wake::Stream(stream, event),
            accepted = self.listener.accept(), if can_accept => Wake::Accepted(accepted),
            request = self.channels.requests.recv() => {
                request.map_or(Wake::NoHandles, Wake::Request)
            }
            () = sleep_until(deadline) => Wake::Deadline,
        }
    }

    fn next_deadline(&self) -> Instant {
        let snapshot = self
            .snapshot
            .as_ref()
            .and_then(SnapshotWriter::next_deadline);
        let next = [
            self.machine.next_deadline(),
            self.subscribers.next_deadline(),
            snapshot,
        ];
        let next = next.into_iter().flatten().min();
        let sleep_max = Instant::now() + SLEEP_MAX;
        let next = next.and_then(|next| self.started.checked_add(next.since_zero()));
        next.into_iter()
            .chain(self.state.accept_pause)
            .fold(sleep_max, Instant::min)
    }

    fn on_wake(&mut self, wake: Wake) {
        match wake {
            Wake::Datagrams(Ok(())) | Wake::Deadline => {}
            Wake::Datagrams(Err(error)) => {
                self.state.stop_reason = Some(StopReason::Failed(format!(
                    "the UDP socket failed: {error}"
                )));
            }
            Wake::Stream(stream, event) => {
                if matches!(event, StreamEvent::Closed { .. }) {
                    self.streams.close(stream);
                }
                self.input(Input::Stream { stream, event });
            }
            Wake::Accepted(Ok((socket, from))) => {
                if let Some(stream) = self.streams.accept(socket) {
                    let event = StreamEvent::Accepted { from };
                    self.input(Input::Stream { stream, event });
                }
            }
            Wake::Accepted(Err(error)) => {
                self.state.counters.accepts_failed += 1;
                warn!(target: "memberlist", "Error accepting TCP connection: {error}");
                self.state.accept_pause = Some(Instant::now() + ACCEPT_PAUSE);
            }
            Wake::Request(request) => self.on_request(request),
            Wake::NoHandles => self.state.stop_reason = Some(StopReason::Stopped),
        }
        let is_over = |until: &mut Instant| *until <= Instant::now();
        self.state.accept_pause.take_if(is_over);
    }

    /// Passes the received datagrams to the machine, with a time before its next deadline.
    fn receive_datagrams(&mut self) {
        for _ in 0..DATAGRAM_BATCH_MAX {
            let (length, from) = match self.udp.try_recv_from(&mut self.state.buffer) {
                Ok(received) => received,
                Err(error) => {
                    let is_failure = error.kind() != io::ErrorKind::WouldBlock;
                    self.state.counters.receives_failed += u64::from(is_failure);
                    return;
                }
            };
            let bytes = Bytes::copy_from_slice(&self.state.buffer[..length]);
            let from = SocketAddr::new(from.ip().to_canonical(), from.port());
            let now = self.now();
            let before = |next: Time| next.since_zero().saturating_sub(Duration::from_nanos(1));
            let now = match self.machine.next_deadline() {
                Some(next) if next <= now => Time::after(before(next)),
                _ => now,
            };
            let outputs = self.machine.handle(now, Input::Datagram { from, bytes });
            self.execute(outputs);
        }
    }

    /// The current time of the machine.
    pub(crate) fn now(&self) -> Time {
        Time::after(self.started.elapsed())
    }

    pub(crate) fn input(&mut self, input: Input) {
        let outputs = self.machine.handle(self.now(), input);
        self.execute(outputs);
    }

    pub(crate) fn command(&mut self, command: SerfCommand) {
        let outputs = self.machine.command(self.now(), command);
        self.execute(outputs);
    }

    /// Executes the outputs of the machine.
    pub(crate) fn execute(&mut self, outputs: Vec<SerfOutput>) {
        for output in outputs {
            match output {
                SerfOutput::Network(output) => self.on_network_output(output),
                SerfOutput::Member(event) => {
                    log_member(&event);
                    if let Some(snapshot) = &mut self.snapshot {
                        snapshot.on_member_event(&event);
                    }
                    self.subscribers.on_member_event(&event, self.now());
                }
                SerfOutput::UserEvent(event) => self.subscribers.on_user_event(event, self.now()),
                SerfOutput::Query(received) => {
                    if self.internal_query(&received) {
                        continue;
                    }
                    if let Some(pool) = self.pool.upgrade() {
                        self.subscribers.on_query(&PoolQuery::new(received, pool));
                    }
                }
                SerfOutput::QueryAck { ltime, from } => {
                    self.forward_reply(ltime, QueryReply::Ack(from));
                }
                SerfOutput::QueryResponse {
                    ltime,
                    from,
                    payload,
                } => self.forward_reply(ltime, QueryReply::Response(from, payload)),
                SerfOutput::QueryFinished { ltime } => {
                    self.state.queries.remove(&ltime);
                }
                SerfOutput::Conflict { known, other } => self.log_conflict(&known, &other),
                SerfOutput::NameConflictVotes {
                    votes,
                    votes_for_us,
                } => self.resolve_name_conflict(votes, votes_for_us),
                SerfOutput::JoinFinished {
                    join,
                    contacted,
                    failures,
                } => self.on_join_finished(join, contacted, failures),
                SerfOutput::LeaveFinished => self.state.stop_reason = Some(StopReason::Left),
            }
        }
    }

    fn on_network_output(&mut self, output: Output) {
        match output {
            Output::Datagram { to, bytes } => self.send_datagram(to, &bytes),
            Output::Dial { stream, to } => self.streams.dial(stream, to),
            Output::Write { stream, bytes } => {
                let is_queued = self.streams.write(stream, bytes);
                self.state.counters.streams_overflowed += u64::from(!is_queued);
            }
            Output::Close { stream } => self.streams.close(stream),
            // The Serf layer of the machine handles the other outputs.
            _ => {}
        }
    }

    /// Sends a datagram, or drops it if the socket's buffer is full. A late datagram would be useless, and the
    /// protocol repeats what it contains.
    fn send_datagram(&mut self, to: SocketAddr, bytes: &[u8]) {
        let to = match to.ip() {
            // An IPv6 socket only accepts IPv4 addresses in their mapped form.
            IpAddr::V4(ip) if self.bind_addr.is_ipv6() => {
                SocketAddr::new(ip.to_ipv6_mapped().into(), to.port())
            }
            _ => to,
        };
        // Bypass tokio: it rejects the datagram until it has been notified that the socket is writable.
        let sent = rustix::net::sendto(&self.udp, bytes, rustix::net::SendFlags::DONTWAIT, &to);
        match sent {
            Ok(_) => {}
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::NOBUFS) => {
                self.state.counters.datagrams_dropped += 1;
            }
            Err(_) => self.state.counters.sends_failed += 1,
        }
    }

    /// Passes a reply to the caller that sent the query.
    fn forward_reply(&mut self, ltime: LamportTime, reply: QueryReply) {
        if let Some(replies) = self.state.queries.get(&ltime)
            && let Err(mpsc::error::TrySendError::Full(_)) = replies.try_send(reply)
        {
            self.state.counters.replies_dropped += 1;
        }
    }

    /// Logs that two nodes have the same name. Both repeat their messages, so the log line is rate limited.
    fn log_conflict(&mut self, known: &Member, other: &Alive) {
        let now = self.now();
        let other = other.addr.map(|ip| SocketAddr::new(ip, other.port));
        let conflict = (known.name.clone(), other);
        let is_logged = matches!(
            &self.state.logged_conflict,
            Some((logged, at)) if *logged == conflict && now.since(*at) < CONFLICT_LOG_INTERVAL
        );
        if is_logged {
            return;
        }
        self.state.logged_conflict = Some((conflict, now));
        let (name, known) = (&known.name, known.addr);
        let other = other.map_or_else(|| "nowhere".to_owned(), |at| at.to_string());
        if *name == *self.machine.membership().name() {
            let resolves = self.resolve_name_conflicts;
            error!(target: "serf", "Node name conflicts with another node at {other}. Names must be unique! (Resolution enabled: {resolves})");
        } else {
            warn!(target: "serf", "Name conflict for '{name}' both {known} and {other} are claiming");
        }
    }

    /// Stops this node if at most half of the votes on its name are for it.
    ///
    /// Serf agents also stop if there are no votes, and then both nodes stop. A single forged datagram could thus stop
    /// a node that is alone in its pool. This node continues instead, and logs a warning.
    fn resolve_name_conflict(&mut self, votes: usize, votes_for_us: usize) {
        if !self.resolve_name_conflicts {
            return;
        }
        if votes == 0 {
            warn!(target: "serf", "another node is also named {}, and no member responded to resolve the conflict; this node continues. Give the other node a unique name", self.machine.membership().name());
        } else if votes_for_us > votes / 2 {
            info!(target: "serf", "majority in name conflict resolution [{votes_for_us} / {votes}]");
        } else {
            error!(target: "serf", "minority in name conflict resolution, quitting [{votes_for_us} / {votes}]");
            self.state.stop_reason = Some(StopReason::NameTaken {
                votes,
                votes_for_us,
            });
        }
    }
}

/// Logs a change of a member. The lines are those of Serf agents, which people search for.
fn log_member(event: &RosterEvent) {
    let change = match event.change {
        MemberChange::Join => "Join",
        MemberChange::Leave => "Leave",
        MemberChange::Failed => "Failed",
        MemberChange::Update => "Update",
        MemberChange::Reap => "Reap",
    };
    let (name, ip) = (&event.member.name, event.member.addr.ip());
    match event.change {
        MemberChange::Update | MemberChange::Reap => {
            info!(target: "serf", "EventMember{change}: {name}");
        }
        _ => info!(target: "serf", "EventMember{change}: {name} {ip}"),
    }
}
