//! Streams: push/pull, joins, and other messages that do not go as datagrams.
//!
//! A node responds to a push/pull before it checks the request, like memberlist. The requester then detects any
//! incompatibility itself.

use std::net::SocketAddr;

use bytes::Bytes;

use super::Swim;
use super::io::{Delegate, Output, StreamEvent, StreamId};
use super::pending::{Join, Purpose, Stream};
use super::timers::Timer;
use crate::name::Name;
use crate::time::Time;
use crate::wire::{
    Ack, Ping, PushPull, State, StreamMessage, StreamOptions, StreamReader, WireError,
    encode_push_pull,
};

/// Maximum number of open streams that peers have opened (memberlist: net.go `maxPushPullRequests`).
pub const STREAMS_ACCEPTED_MAX: usize = 128;

/// Maximum number of open streams that this node has opened: probes, push/pulls, joins and messages of the delegate.
const STREAMS_DIALED_MAX: usize = 256;

/// Number of addresses of one join that are contacted at the same time.
const JOIN_AT_ONCE: usize = 8;

impl Swim {
    pub(super) fn join(&mut self, join: u64, addresses: Vec<SocketAddr>) {
        let waiting = addresses.into();
        self.joins.insert(
            join,
            Join {
                waiting,
                ..Join::default()
            },
        );
        self.continue_join(join);
    }

    /// Contacts the next addresses of a join, or reports its result after the last one.
    fn continue_join(&mut self, number: u64) {
        while let Some(join) = self.joins.get_mut(&number) {
            if join.under_way >= JOIN_AT_ONCE {
                return;
            }
            if let Some(to) = join.waiting.pop_front() {
                let deadline = self.now + self.config.timing.stream_timeout;
                let purpose = Purpose::PushPull { join: Some(number) };
                let is_dialed = self.dial(to, purpose, deadline).is_ok();
                if let Some(join) = self.joins.get_mut(&number) {
                    if is_dialed {
                        join.under_way += 1;
                    } else {
                        join.failures.push((to, TOO_MANY_STREAMS.to_owned()));
                    }
                }
                continue;
            }
            if join.under_way == 0
                && let Some(join) = self.joins.remove(&number)
            {
                self.outputs.push(Output::JoinFinished {
                    join: number,
                    contacted: join.contacted,
                    failures: join.failures,
                });
            }
            return;
        }
    }

    /// Performs a push/pull with a random member, and schedules the next one.
    pub(super) fn push_pull_tick(&mut self) {
        let timing = self.config.timing;
        let interval = timing.push_pull_interval(self.members.len());
        self.timers.set(self.now + interval, |_| Timer::PushPull);
        let own = &self.config.name;
        let peers = self.members.random(1, &mut self.rng, |member| {
            member.state == State::Alive && member.name != *own
        });
        for peer in peers {
            let deadline = self.now + timing.stream_timeout;
            // A failure is harmless, because there will be another push/pull.
            let _ = self.dial(peer.addr, Purpose::PushPull { join: None }, deadline);
        }
    }

    /// Performs a push/pull with this member immediately.
    pub(crate) fn push_pull_with(&mut self, to: SocketAddr) -> Vec<Output> {
        let deadline = self.now + self.config.timing.stream_timeout;
        // A failure is harmless, because there will be another push/pull.
        let _ = self.dial(to, Purpose::PushPull { join: None }, deadline);
        std::mem::take(&mut self.outputs)
    }

    /// Pings a member on a stream, because its ack has not arrived.
    pub(super) fn ping_on_stream(&mut self, seq: u32, node: Name, to: SocketAddr, deadline: Time) {
        // If too many streams are open, the indirect pings remain.
        let _ = self.dial(to, Purpose::Ping { seq, node }, deadline);
    }

    pub(super) fn send_on_stream(&mut self, to: SocketAddr, bytes: Bytes) {
        let deadline = self.now + self.config.timing.stream_timeout;
        if self.dial(to, Purpose::Message(bytes), deadline).is_err() {
            self.counters.streams_rejected += 1;
        }
    }

    /// Opens a stream. Returns the purpose as `Err` if too many streams are open.
    fn dial(&mut self, to: SocketAddr, purpose: Purpose, deadline: Time) -> Result<(), Purpose> {
        let dialed = self.streams.range(..StreamId::Accepted(0)).count();
        if dialed >= STREAMS_DIALED_MAX {
            return Err(purpose);
        }
        self.streams_dialed += 1;
        let stream = StreamId::Dialed(self.streams_dialed);
        self.open(stream, to, purpose, deadline);
        self.outputs.push(Output::Dial { stream, to });
        Ok(())
    }

    fn open(&mut self, stream: StreamId, peer: SocketAddr, purpose: Purpose, deadline: Time) {
        let reader = StreamReader::default();
        self.streams.insert(
            stream,
            Stream {
                peer,
                purpose,
                reader,
            },
        );
        self.timers.set(deadline, |_| Timer::Stream(stream));
    }

    /// Handles an event on a stream.
    pub(super) fn handle_stream_event(
        &mut self,
        stream: StreamId,
        event: StreamEvent,
        delegate: &mut dyn Delegate,
    ) {
        match event {
            StreamEvent::Accepted { from } => self.accept(stream, from),
            StreamEvent::Connected => self.connected(stream, delegate),
            StreamEvent::Bytes(bytes) => self.stream_bytes(stream, bytes, delegate),
            StreamEvent::Closed { failure } => {
                let reason = failure.as_deref().unwrap_or("the peer closed the stream");
                self.fail(stream, reason);
            }
        }
    }

    /// Closes a stream that is still open at its deadline.
    pub(super) fn stream_timed_out(&mut self, stream: StreamId) {
        if self.streams.contains_key(&stream) {
            self.outputs.push(Output::Close { stream });
            self.fail(stream, "i/o timeout");
        }
    }

    fn accept(&mut self, stream: StreamId, from: SocketAddr) {
        let accepted = self.streams.range(StreamId::Accepted(0)..).count();
        if accepted >= STREAMS_ACCEPTED_MAX {
            self.counters.streams_rejected += 1;
            self.outputs.push(Output::Close { stream });
            return;
        }
        let deadline = self.now + self.config.timing.stream_timeout;
        self.open(stream, from, Purpose::Accepted, deadline);
    }

    fn connected(&mut self, id: StreamId, delegate: &mut dyn Delegate) {
        let Some(stream) = self.streams.get(&id) else {
            self.outputs.push(Output::Close { stream: id });
            return;
        };
        match &stream.purpose {
            Purpose::Accepted => {}
            Purpose::PushPull { join } => {
                let join = join.is_some();
                self.send_state(id, join, delegate);
            }
            Purpose::Ping { seq, node } => {
                let ping = Ping {
                    seq: *seq,
                    node: node.clone(),
                    source: self.source(),
                };
                self.write(id, &StreamMessage::Ping(ping));
            }
            Purpose::Message(bytes) => {
                let message = StreamMessage::User(bytes.clone());
                self.write(id, &message);
                self.close(id);
            }
        }
    }

    fn stream_bytes(&mut self, id: StreamId, bytes: Bytes, delegate: &mut dyn Delegate) {
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        let (keyring, members) = (self.config.keyring.as_ref(), &self.members);
        let read = stream
            .reader
            .push_skipping_known(bytes, keyring, &|| members.encoded_nodes());
        match read {
            Ok(None) => {}
            Ok(Some(message)) => self.stream_message(id, message, delegate),
            Err(error) => {
                let known = encryption_mismatch(&error);
                if let (Purpose::Accepted, Some(text)) = (&stream.purpose, known) {
                    self.write(id, &StreamMessage::Error(Name::from(text)));
                }
                self.outputs.push(Output::Close { stream: id });
                let reason = known.map_or_else(|| error.to_string(), str::to_owned);
                self.fail(id, &reason);
            }
        }
    }

    fn stream_message(
        &mut self,
        id: StreamId,
        message: StreamMessage,
        delegate: &mut dyn Delegate,
    ) {
        let Some(stream) = self.streams.remove(&id) else {
            return;
        };
        let failure = match (&stream.purpose, message) {
            (Purpose::Accepted, StreamMessage::PushPull(remote)) => {
                self.send_state(id, remote.join, delegate);
                self.merge_remote(&remote, false).err()
            }
            (Purpose::Accepted, StreamMessage::Ping(ping)) => {
                if ping.node.is_empty() || self.is_self(&ping.node) {
                    let (seq, payload) = (ping.seq, None);
                    self.write(id, &StreamMessage::Ack(Ack { seq, payload }));
                }
                None
            }
            (Purpose::Accepted, StreamMessage::User(bytes)) => {
                self.outputs.push(Output::User { from: None, bytes });
                None
            }
            (Purpose::PushPull { join }, StreamMessage::PushPull(remote)) => {
                self.merge_remote(&remote, join.is_some()).err()
            }
            (Purpose::Ping { seq, .. }, StreamMessage::Ack(ack)) if ack.seq == *seq => {
                self.handle_stream_ack(ack.seq);
                None
            }
            (_, StreamMessage::Error(text)) => Some(format!("remote error: {text}")),
            _ => Some("unexpected response from the peer".to_owned()),
        };
        self.outputs.push(Output::Close { stream: id });
        match (failure, stream.purpose) {
            (Some(failure), purpose) => self.handle_failure(stream.peer, purpose, &failure),
            (None, Purpose::PushPull { join: Some(number) }) => {
                if let Some(join) = self.joins.get_mut(&number) {
                    join.under_way -= 1;
                    join.contacted += 1;
                }
                self.continue_join(number);
            }
            (None, _) => {}
        }
    }

    /// Merges the members of a push/pull, and forwards the state of the peer's delegate.
    fn merge_remote(&mut self, remote: &PushPull, our_join: bool) -> Result<(), String> {
        self.merge(&remote.nodes)?;
        if !remote.user_state.is_empty() {
            self.outputs.push(Output::RemoteState {
                our_join,
                bytes: remote.user_state.clone(),
            });
        }
        Ok(())
    }

    fn send_state(&mut self, stream: StreamId, join: bool, delegate: &mut dyn Delegate) {
        let (nodes, user_state) = (self.members.encoded_nodes(), delegate.local_state(join));
        let options = StreamOptions {
            compress: self.config.compress,
            keyring: self.config.keyring.as_ref(),
        };
        let bytes = encode_push_pull(join, &nodes, &user_state, options, &mut self.rng);
        self.outputs.push(Output::Write { stream, bytes });
    }

    fn write(&mut self, stream: StreamId, message: &StreamMessage) {
        let options = StreamOptions {
            compress: self.config.compress,
            keyring: self.config.keyring.as_ref(),
        };
        let bytes = message.encode(options, &mut self.rng);
        self.outputs.push(Output::Write { stream, bytes });
    }

    fn close(&mut self, stream: StreamId) {
        self.streams.remove(&stream);
        self.outputs.push(Output::Close { stream });
    }

    /// Removes a stream that ended before its purpose was reached.
    fn fail(&mut self, stream: StreamId, reason: &str) {
        if let Some(stream) = self.streams.remove(&stream) {
            self.handle_failure(stream.peer, stream.purpose, reason);
        }
    }

    fn handle_failure(&mut self, peer: SocketAddr, purpose: Purpose, reason: &str) {
        self.counters.streams_failed += 1;
        if let Purpose::PushPull { join: Some(number) } = purpose {
            if let Some(join) = self.joins.get_mut(&number) {
                join.under_way -= 1;
                join.failures.push((peer, reason.to_owned()));
            }
            self.continue_join(number);
        }
    }
}

const TOO_MANY_STREAMS: &str = "too many open streams; try again later";

/// Memberlist's error message for peers of which only one has encryption enabled.
fn encryption_mismatch(error: &WireError) -> Option<&'static str> {
    match error {
        WireError::PlainStream => {
            Some("Encryption is configured but remote state is not encrypted")
        }
        WireError::EncryptedStream => {
            Some("Remote state is encrypted and encryption is not configured")
        }
        _ => None,
    }
}
