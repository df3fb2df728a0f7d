//! Failure detection by probes.
//!
//! ```text
//! ping ──▶ wait probe_timeout ──▶ indirect pings, ping on a stream ──▶ wait until the deadline ──▶ suspect
//!   └─ ack: alive                   └─ ack: alive   └─ nack: the helper is alive, the target did not respond
//! ```
//!
//! A node probes one member at a time, in a shuffled round. The deadline is one probe interval after the ping, or
//! later if the node's own health is bad. If helpers do not even send a nack, the fault is probably this node's, and
//! its health score gets worse.

use std::net::SocketAddr;

use super::dissemination::supports_crc;
use super::io::{Delegate, Output};
use super::pending::{Probe, ProxyPing};
use super::timers::Timer;
use super::{NAME_BYTES_MAX, Swim};
use crate::wire::{Ack, FailureReport, IndirectPing, Message, Ping, State};

/// Maximum number of pings that this node sends on behalf of others at the same time. If a switch fails in a pool of
/// thousands, each member receives a few requests. Each needs less than 100 bytes.
const PROXY_PINGS_MAX: usize = 4096;

/// Nodes answer pings on streams from this protocol version on.
const PROTOCOL_WITH_STREAM_PING: u8 = 3;

/// Helpers send nacks from this protocol version on.
const PROTOCOL_WITH_NACK: u8 = 4;

impl Swim {
    /// Probes the next member, and schedules the next probe.
    pub(super) fn probe_tick(&mut self, delegate: &mut dyn Delegate) {
        let interval = self.config.timing.probe_interval;
        self.timers.set(self.now + interval, |_| Timer::Probe);
        if self.probe.is_some() {
            self.probe_due = true;
        } else {
            self.probe_next(delegate);
        }
    }

    fn probe_next(&mut self, delegate: &mut dyn Delegate) {
        self.probe_due = false;
        let forget_after = self.config.timing.gossip_to_the_dead;
        let (own, now, rng) = (&self.config.name, self.now, &mut self.rng);
        let next = self.members.next_to_probe(own, now, forget_after, rng);
        let Some(target) = next else {
            return;
        };
        let seq = self.next_seq();
        let timing = self.config.timing;
        let deadline = self.now + self.awareness.scale(timing.probe_interval);
        let node = target.name.clone();
        let ping = Message::Ping(Ping {
            seq,
            node: node.clone(),
            source: self.source(),
        })
        .encode();
        let timeout = self.now + timing.probe_timeout;
        let timers = [
            (
                timeout,
                self.timers.set(timeout, |_| Timer::ProbeTimeout { seq }),
            ),
            (
                deadline,
                self.timers.set(deadline, |_| Timer::ProbeDeadline { seq }),
            ),
        ];
        self.probe = Some(Probe {
            seq,
            node: node.clone(),
            sent: self.now,
            deadline,
            is_indirect: false,
            nacks_expected: 0,
            nacks: 0,
            acked_on_stream: false,
            timers,
        });
        if target.state == State::Alive {
            return self.send_with_broadcasts(target.addr, ping, Some(&node), delegate);
        }
        // The member must learn of the suspicion as early as possible, to refute it.
        let suspect = Message::Suspect(FailureReport {
            incarnation: target.incarnation,
            node,
            from: self.config.name.clone(),
        });
        let crc = supports_crc(&target);
        self.send_packet(target.addr, &[ping, suspect.encode()], crc);
    }

    /// The probe timeout has expired: sends indirect pings, and a ping on a stream.
    pub(super) fn probe_indirectly(&mut self, seq: u32, delegate: &mut dyn Delegate) {
        let Some(probe) = self.probe.as_ref().filter(|probe| probe.seq == seq) else {
            return;
        };
        let (node, deadline) = (probe.node.clone(), probe.deadline);
        let Some(target) = self.members.get(&node).cloned() else {
            return;
        };
        let (own, checks) = (self.config.name.clone(), self.config.timing.indirect_checks);
        let helpers = self.members.random(checks, &mut self.rng, |member| {
            member.state == State::Alive && member.name != own && member.name != node
        });
        let mut nacks_expected = 0;
        for helper in helpers {
            let nack = helper.versions.protocol_max >= PROTOCOL_WITH_NACK;
            nacks_expected += u32::from(nack);
            let ping = Message::IndirectPing(IndirectPing {
                seq,
                target: Some(target.addr.ip()),
                port: target.addr.port(),
                node: node.clone(),
                nack,
                source: self.source(),
            });
            self.send_with_broadcasts(helper.addr, ping.encode(), None, delegate);
        }
        if let Some(probe) = &mut self.probe {
            probe.is_indirect = true;
            probe.nacks_expected = nacks_expected;
        }
        if target.versions.protocol_max >= PROTOCOL_WITH_STREAM_PING {
            self.ping_on_stream(seq, node, target.addr, deadline);
        }
    }

    /// Handles an ack for this node's own probe, or for a ping on behalf of another node.
    pub(super) fn handle_ack(&mut self, ack: Ack, delegate: &mut dyn Delegate) {
        if let Some(proxy) = self.proxy_pings.remove(&ack.seq) {
            let relayed = Message::Ack(Ack {
                seq: proxy.seq,
                payload: None,
            });
            return self.send_with_broadcasts(proxy.to, relayed.encode(), None, delegate);
        }
        let Some(probe) = self.probe.take_if(|probe| probe.seq == ack.seq) else {
            return;
        };
        for (at, timer) in probe.timers {
            self.timers.cancel(at, timer);
        }
        self.awareness.improve();
        if !probe.is_indirect {
            self.outputs.push(Output::ProbeAcked {
                node: probe.node,
                round_trip: self.now.since(probe.sent),
                payload: ack.payload,
            });
        }
        if self.probe_due {
            self.probe_next(delegate);
        }
    }

    /// Records that the member answered on a stream. It is alive, although its datagrams do not arrive.
    pub(super) fn handle_stream_ack(&mut self, seq: u32) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.acked_on_stream = true;
        }
    }

    /// Records that a helper is alive but got no ack from the target.
    pub(super) fn handle_nack(&mut self, seq: u32) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.nacks = probe.nacks.saturating_add(1);
        }
    }

    /// The deadline of the probe has passed: suspects the member, unless it answered on a stream.
    pub(super) fn finish_probe(&mut self, seq: u32, delegate: &mut dyn Delegate) {
        let Some(probe) = self.probe.take_if(|probe| probe.seq == seq) else {
            return;
        };
        if probe.acked_on_stream {
            self.counters.probes_answered_on_streams += 1;
            self.awareness.improve();
        } else {
            self.counters.probes_failed += 1;
            match probe.nacks_expected {
                0 => self.awareness.worsen(1),
                expected => self.awareness.worsen(expected.saturating_sub(probe.nacks)),
            }
            if let Some(known) = self.members.get(&probe.node) {
                let report = FailureReport {
                    incarnation: known.incarnation,
                    node: probe.node,
                    from: self.config.name.clone(),
                };
                self.suspect(&report);
            }
        }
        if self.probe_due {
            self.probe_next(delegate);
        }
    }

    /// Answers a ping if it is for this node.
    pub(super) fn handle_ping(
        &mut self,
        from: SocketAddr,
        ping: &Ping,
        delegate: &mut dyn Delegate,
    ) {
        if !ping.node.is_empty() && !self.is_self(&ping.node) {
            return;
        }
        let ack = Message::Ack(Ack {
            seq: ping.seq,
            payload: delegate.ack_payload(),
        });
        let (to, source) = (ping.source.reply_address(from), &ping.source.node);
        self.send_with_broadcasts(to, ack.encode(), Some(source), delegate);
    }

    /// Pings a member on behalf of another node.
    pub(super) fn handle_indirect_ping(
        &mut self,
        from: SocketAddr,
        request: &IndirectPing,
        delegate: &mut dyn Delegate,
    ) {
        let is_valid = request.port > 0 && request.node.len() <= NAME_BYTES_MAX;
        let Some(target) = request.target.filter(|_| is_valid) else {
            self.counters.messages_ignored += 1;
            return;
        };
        if self.proxy_pings.len() >= PROXY_PINGS_MAX {
            self.counters.indirect_pings_rejected += 1;
            return;
        }
        let seq = self.next_seq();
        let proxy = ProxyPing {
            to: request.source.reply_address(from),
            seq: request.seq,
            nack: request.nack,
        };
        self.proxy_pings.insert(seq, proxy);
        let deadline = self.now + self.config.timing.probe_timeout;
        self.timers.set(deadline, |_| Timer::ProxyPing { seq });
        let ping = Message::Ping(Ping {
            seq,
            node: request.node.clone(),
            source: self.source(),
        });
        let target = SocketAddr::new(target, request.port);
        self.send_with_broadcasts(target, ping.encode(), None, delegate);
    }

    /// The target of a ping on behalf of another node has not answered: sends a nack.
    pub(super) fn proxy_ping_timed_out(&mut self, seq: u32, delegate: &mut dyn Delegate) {
        if let Some(proxy) = self.proxy_pings.remove(&seq)
            && proxy.nack
        {
            let nack = Message::Nack { seq: proxy.seq };
            self.send_with_broadcasts(proxy.to, nack.encode(), None, delegate);
        }
    }

    fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1);
        self.seq
    }
}
