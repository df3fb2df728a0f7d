//! The load generator: publishers and subscribers of one system, driven by one event loop.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::realistic_events::RealisticEvents;
use crate::event_loop::{EventLoop, Handler};
use crate::machine::own_core::OwnCore;
use crate::measurement::Measurement;
use crate::payload::{Deliveries, ExpectedEvents, KEYS, Payload, now_ns};
use crate::process::own_cpu_time;
use crate::protocol::ProtocolError;
use crate::systems::{Layout, Publisher, RunningSystem, Start, Subscriber};

/// How long the server may take to confirm subscriptions and the first event.
pub const READY_LIMIT: Duration = Duration::from_secs(60);
/// How long the server may take to acknowledge and deliver the last events.
pub const DRAIN_LIMIT: Duration = Duration::from_secs(60);
/// The longest wait for the servers, after which time limits are checked.
const POLL_TIME_MAX: Duration = Duration::from_millis(20);
/// The most subscriptions that are set up at the same time.
const OPENING_MAX: usize = 100;
/// The key of the marker event.
const MARKER_KEY: u64 = 9_999;

struct PublisherSlot {
    codec: Box<dyn Publisher>,
    token: usize,
    sent: u64,
}

struct SubscriberSlot {
    codec: Box<dyn Subscriber>,
    deliveries: Deliveries,
}

/// The publisher or subscriber to which a connection belongs.
#[derive(Clone, Copy)]
enum Slot {
    Publisher(usize),
    Subscriber(usize),
}

#[derive(Default)]
struct Endpoints {
    slots: Vec<Slot>,
    publishers: Vec<PublisherSlot>,
    subscribers: Vec<SubscriberSlot>,
}

impl Handler for Endpoints {
    fn receive(
        &mut self,
        token: usize,
        data: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<usize, ProtocolError> {
        match self.slots[token] {
            Slot::Publisher(at) => self.publishers[at].codec.receive(data, out),
            Slot::Subscriber(at) => {
                let subscriber = &mut self.subscribers[at];
                if subscriber.deliveries.records_latencies() {
                    subscriber.deliveries.set_received_at(now_ns());
                }
                subscriber
                    .codec
                    .receive(data, out, &mut subscriber.deliveries)
            }
        }
    }
}

/// Publishers and subscribers, and the number of events that they have sent and received.
pub struct LoadGenerator<'a> {
    running: &'a RunningSystem,
    /// The server for new connections.
    address: SocketAddr,
    event_loop: EventLoop,
    endpoints: Endpoints,
    payload: Payload,
    /// Published instead of the payload, if set.
    events: Option<&'a RealisticEvents>,
    next_sequence: u64,
    _core: OwnCore,
}

impl<'a> LoadGenerator<'a> {
    /// A generator without connections.
    pub fn new(running: &'a RunningSystem) -> Result<Self> {
        Ok(Self {
            running,
            address: running.address(),
            event_loop: EventLoop::new()?,
            endpoints: Endpoints::default(),
            payload: Payload::new(),
            events: None,
            next_sequence: 0,
            _core: OwnCore::take(),
        })
    }

    /// Opens further connections to this server instead of the leader.
    pub fn connect_to(&mut self, address: SocketAddr) {
        self.address = address;
    }

    /// Publishes payloads with random content from now on.
    pub fn randomize_payloads(&mut self) {
        self.payload.randomize();
    }

    /// Publishes these events from now on. Subscribers cannot check them.
    pub fn use_events(&mut self, events: &'a RealisticEvents) {
        self.events = Some(events);
    }

    /// Opens `count` connections that publish.
    pub fn add_publishers(&mut self, count: usize, layout: Layout) -> Result<()> {
        for _ in 0..count {
            let mut codec = self.running.publisher(layout);
            let token = self.event_loop.connect(self.address, self.running.tls())?;
            codec.open(self.event_loop.out(token));
            self.endpoints
                .slots
                .push(Slot::Publisher(self.endpoints.publishers.len()));
            self.endpoints.publishers.push(PublisherSlot {
                codec,
                token,
                sent: 0,
            });
            self.event_loop.flush(token)?;
        }
        self.run_until("the publishers' connections", READY_LIMIT, |generator| {
            generator
                .endpoints
                .publishers
                .iter()
                .all(|publisher| publisher.codec.is_ready())
        })
    }

    /// Opens `count` subscriptions, a few at a time, and waits until the server has confirmed them.
    pub fn add_subscribers(
        &mut self,
        count: usize,
        start: &Start,
        key: impl Fn(usize) -> Option<u64>,
        expect: impl Fn(&Self, usize) -> ExpectedEvents,
    ) -> Result<()> {
        let first = self.endpoints.subscribers.len();
        while self.endpoints.subscribers.len() < first + count {
            let from = self.endpoints.subscribers.len();
            let to = (first + count).min(from + OPENING_MAX);
            for at in from..to {
                let mut codec = self.running.subscriber(start, key(at - first));
                let token = self.event_loop.connect(self.address, self.running.tls())?;
                codec.open(self.event_loop.out(token));
                let expected = expect(self, at - first);
                self.endpoints.slots.push(Slot::Subscriber(at));
                self.endpoints.subscribers.push(SubscriberSlot {
                    codec,
                    deliveries: Deliveries::new(expected),
                });
                self.event_loop.flush(token)?;
            }
            self.run_until("the subscriptions", READY_LIMIT, |generator| {
                generator.endpoints.subscribers[from..]
                    .iter()
                    .all(|subscriber| subscriber.codec.is_ready())
            })?;
        }
        Ok(())
    }

    /// Opens `count` subscriptions to every key, which have to receive every event published from now on.
    pub fn subscribe_to_all(&mut self, count: usize, start: &Start) -> Result<()> {
        self.add_subscribers(
            count,
            start,
            |_| None,
            |generator, _| generator.expected_events(0, 1),
        )
    }

    /// Publishes an event that does not count, and waits for its acknowledgement. Subscribers start after this event.
    pub fn publish_marker(&mut self) -> Result<Start> {
        self.send(0, 1, |_| MARKER_KEY, u64::MAX)?;
        self.run_until("the first acknowledgement", READY_LIMIT, |generator| {
            generator.unacknowledged(0) == 0
        })?;
        Ok(Start::After(self.endpoints.publishers[0].codec.position()))
    }

    /// The events that a subscriber has to receive from one publisher: every `step`th from number `first` on.
    pub fn expected_events(&self, first: u64, step: u64) -> ExpectedEvents {
        if self.running.system().keeps_publish_order() {
            ExpectedEvents::Sequence { first, step }
        } else {
            ExpectedEvents::Any
        }
    }

    /// Waits until all subscribers together have received `deliveries` events, and each of them at least `each`.
    ///
    /// # Errors
    ///
    /// [`DRAIN_LIMIT`] has passed, or there were more deliveries.
    pub fn await_deliveries(&mut self, deliveries: u64, each: u64) -> Result<()> {
        self.run_until("the last deliveries", DRAIN_LIMIT, |generator| {
            generator.delivered() >= deliveries && generator.delivered_min() >= each
        })?;
        if self.delivered() != deliveries {
            bail!(
                "expected {deliveries} deliveries, received {}",
                self.delivered()
            );
        }
        Ok(())
    }

    /// The sequence number of the next event.
    pub fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    /// Publishes `count` events on one connection, with all keys in turn.
    pub fn publish(&mut self, publisher: usize, count: u64) -> Result<()> {
        let first = self.next_sequence;
        self.next_sequence += count;
        self.send(publisher, count, |sequence| sequence % KEYS, first)
    }

    fn send(
        &mut self,
        publisher: usize,
        count: u64,
        key: impl Fn(u64) -> u64,
        first: u64,
    ) -> Result<()> {
        if count == 0 {
            return Ok(());
        }
        let slot = &mut self.endpoints.publishers[publisher];
        let out = self.event_loop.out(slot.token);
        let now = now_ns();
        for number in 0..count {
            let sequence = first.wrapping_add(number);
            let (codec, key) = (&mut slot.codec, key(sequence));
            match self.events {
                Some(events) => codec.publish_event(key, events.get(sequence), out),
                None => codec.publish(key, self.payload.stamp(sequence, now), out),
            }
        }
        slot.codec.flush(out);
        slot.sent += count;
        self.event_loop.flush(slot.token)
    }

    /// Publishes up to `more_max` events, so that `window` events of this connection are unacknowledged.
    pub fn fill(&mut self, publisher: usize, window: u64, more_max: u64) -> Result<()> {
        let room = window.saturating_sub(self.unacknowledged(publisher));
        self.publish(publisher, room.min(more_max))
    }

    /// The unacknowledged events of one connection.
    pub fn unacknowledged(&self, publisher: usize) -> u64 {
        let slot = &self.endpoints.publishers[publisher];
        slot.sent - slot.codec.acknowledged()
    }

    /// The acknowledged events of all connections, including the marker.
    pub fn acknowledged(&self) -> u64 {
        self.endpoints
            .publishers
            .iter()
            .map(|slot| slot.codec.acknowledged())
            .sum()
    }

    /// The number of events that the slowest subscriber has received.
    pub fn delivered_min(&self) -> u64 {
        self.endpoints
            .subscribers
            .iter()
            .map(|slot| slot.deliveries.count())
            .min()
            .unwrap_or(0)
    }

    /// The number of events that all subscribers together have received.
    pub fn delivered(&self) -> u64 {
        self.endpoints
            .subscribers
            .iter()
            .map(|slot| slot.deliveries.count())
            .sum()
    }

    /// Records the latency of all events from now on.
    pub fn record_latencies(&mut self) {
        for slot in &mut self.endpoints.subscribers {
            slot.deliveries.record_latencies();
        }
    }

    /// The latencies that all subscribers have recorded, in nanoseconds.
    pub fn take_latencies(&mut self) -> Vec<u64> {
        self.endpoints
            .subscribers
            .iter_mut()
            .flat_map(|slot| slot.deliveries.take_latencies())
            .collect()
    }

    /// Starts a timer: `poll` then returns at least once in each `period`, with the number of periods that have passed.
    pub fn tick_every(&mut self, period: Duration) -> Result<()> {
        self.event_loop.tick_every(period)
    }

    /// Handles received bytes, or waits a short time for them.
    pub fn poll(&mut self) -> Result<u64> {
        self.poll_for(POLL_TIME_MAX)
    }

    /// Like [`LoadGenerator::poll`], but waits at most for `limit`.
    pub fn poll_for(&mut self, limit: Duration) -> Result<u64> {
        self.event_loop.poll(limit, &mut self.endpoints)
    }

    /// Polls until `done` returns true.
    ///
    /// # Errors
    ///
    /// `limit` has passed. The message names `what` the generator waited for.
    pub fn run_until(
        &mut self,
        what: &str,
        limit: Duration,
        done: impl Fn(&Self) -> bool,
    ) -> Result<()> {
        let started = Instant::now();
        while !done(self) {
            self.poll()?;
            if started.elapsed() > limit {
                bail!("waited longer than {} s for {what}", limit.as_secs());
            }
        }
        Ok(())
    }

    /// Starts to measure time and CPU time.
    pub fn start_meter(&self) -> Result<Meter> {
        Ok(Meter {
            started: Instant::now(),
            server_cpu: self.running.cpu_time()?,
            own_cpu_time: own_cpu_time()?,
        })
    }

    /// The system to which the generator is connected.
    pub fn running(&self) -> &'a RunningSystem {
        self.running
    }
}

/// Measures time and CPU time since its creation.
pub struct Meter {
    started: Instant,
    server_cpu: Duration,
    own_cpu_time: Duration,
}

/// The figures of a [`Meter`].
pub struct Reading {
    /// Elapsed time.
    pub elapsed: Duration,
    /// CPU time of the servers.
    pub server_cpu: Duration,
    /// CPU time of this program as a share of one core.
    pub generator_busy: f64,
}

impl Meter {
    /// The elapsed time.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Reads the figures.
    pub fn read(&self, running: &RunningSystem) -> Result<Reading> {
        let elapsed = self.started.elapsed();
        Ok(Reading {
            elapsed,
            server_cpu: running.cpu_time()?.saturating_sub(self.server_cpu),
            generator_busy: own_cpu_time()?
                .saturating_sub(self.own_cpu_time)
                .as_secs_f64()
                / elapsed.as_secs_f64(),
        })
    }
}

impl Reading {
    /// The rate of `count` events or deliveries, and their CPU time.
    pub fn measurement(&self, count: u64) -> Measurement {
        Measurement {
            rate: Some(count as f64 / self.elapsed.as_secs_f64()),
            cpu_us: Some(self.cpu_us(count)),
            generator_busy: Some(self.generator_busy),
            ..Measurement::default()
        }
    }

    /// CPU time of the servers for one of `count` events or deliveries, in microseconds.
    pub fn cpu_us(&self, count: u64) -> f64 {
        self.server_cpu.as_secs_f64() * 1e6 / count.max(1) as f64
    }
}
