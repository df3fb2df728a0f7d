//! Publishers and subscribers that run while a test causes faults.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};

use super::publisher_log::{Acknowledgement, PublisherLog};
use super::publishers::{self, Publisher};
use super::subscribers::{self, ReceivedEvents, SubscriberKind};
use super::{Cluster, get, wait_for};

/// Number of publishers that send to the servers. Each begins with another server.
const SERVER_PUBLISHERS: usize = 3;
/// Key of the event after which the subscribers end.
const LAST_KEY: &str = "the-last";

/// The running publishers and subscribers.
pub struct Load {
    servers: Vec<SocketAddr>,
    relays: Vec<SocketAddr>,
    publishers: Vec<JoinHandle<Result<PublisherLog>>>,
    subscribers: Vec<(String, JoinHandle<Result<ReceivedEvents>>)>,
    /// Stops the publishers.
    stop: Arc<AtomicBool>,
    /// Whether the last event is on the timeline.
    is_last_published: Arc<AtomicBool>,
    /// Number of acknowledged events, including spooled ones.
    accepted: Arc<AtomicU64>,
    /// Number of events that were acknowledged with an index.
    recorded: Arc<AtomicU64>,
}

/// The result of the publishers and subscribers.
pub struct LoadResult {
    /// What each publisher sent.
    pub publishers: Vec<PublisherLog>,
    /// Name and received events of each subscriber.
    pub subscribers: Vec<(String, ReceivedEvents)>,
    /// Index of the last event.
    pub last_index: u64,
}

impl Load {
    /// Starts several publishers at the servers and one at each relay, and the Go client and `tidings stream` both
    /// at the servers and at relays.
    pub fn start(cluster: &Cluster) -> Self {
        let (servers, relays) = (cluster.server_addresses(), cluster.relay_addresses());
        let mut load = Self {
            servers: servers.clone(),
            relays: relays.clone(),
            publishers: Vec::new(),
            subscribers: Vec::new(),
            stop: Arc::default(),
            is_last_published: Arc::default(),
            accepted: Arc::default(),
            recorded: Arc::default(),
        };
        for number in 0..SERVER_PUBLISHERS {
            let mut addresses = servers.clone();
            addresses.rotate_left(number % servers.len());
            load.start_publisher(format!("to-servers-{number}"), addresses);
        }
        for (number, relay) in relays.iter().enumerate() {
            load.start_publisher(format!("to-relay-{number}"), vec![*relay]);
        }
        let (go, stream) = (SubscriberKind::GoClient, SubscriberKind::TidingsStream);
        load.start_subscriber("Go client at the servers", go, servers.clone());
        load.start_subscriber("tidings stream at the servers", stream, servers);
        if let [first, rest @ ..] = &*relays {
            load.start_subscriber("Go client at a relay", go, vec![*first]);
            let other = rest.first().unwrap_or(first);
            load.start_subscriber("tidings stream at a relay", stream, vec![*other]);
        }
        load
    }

    fn start_publisher(&mut self, name: String, addresses: Vec<SocketAddr>) {
        let publisher = Publisher {
            name,
            addresses,
            stop: self.stop.clone(),
            accepted: self.accepted.clone(),
            recorded: self.recorded.clone(),
        };
        self.publishers.push(thread::spawn(|| publisher.run()));
    }

    fn start_subscriber(&mut self, name: &str, kind: SubscriberKind, addresses: Vec<SocketAddr>) {
        let is_last_published = self.is_last_published.clone();
        let subscriber = thread::spawn(move || {
            subscribers::subscribe(kind, &addresses, LAST_KEY, || {
                is_last_published.load(Ordering::Relaxed)
            })
        });
        self.subscribers.push((name.to_owned(), subscriber));
    }

    /// Waits until `events` more events have been acknowledged, spooled ones included. Returns how long that took.
    ///
    /// # Errors
    /// When it takes too long, or a publisher has failed.
    pub fn await_accepted(&self, events: u64) -> Result<Duration> {
        self.await_increase(events, &self.accepted)
    }

    /// Like [`Load::await_accepted`], but spooled events do not count.
    ///
    /// # Errors
    /// Like [`Load::await_accepted`].
    pub fn await_recorded(&self, events: u64) -> Result<Duration> {
        self.await_increase(events, &self.recorded)
    }

    fn await_increase(&self, events: u64, count: &AtomicU64) -> Result<Duration> {
        let goal = count.load(Ordering::Relaxed) + events;
        let start = Instant::now();
        wait_for(&format!("{events} more acknowledged events"), || {
            let failed = self.publishers.iter().any(JoinHandle::is_finished);
            ensure!(!failed, "a publisher has failed");
            Ok((count.load(Ordering::Relaxed) >= goal).then_some(()))
        })?;
        Ok(start.elapsed())
    }

    /// Number of events that were acknowledged with an index.
    pub fn recorded(&self) -> u64 {
        self.recorded.load(Ordering::Relaxed)
    }

    /// Number of events that a relay acknowledged from its spool.
    pub fn spooled(&self) -> u64 {
        // Publishers increment `recorded` after `accepted`, so this order prevents an underflow.
        let recorded = self.recorded.load(Ordering::Acquire);
        self.accepted.load(Ordering::Relaxed) - recorded
    }

    /// Stops the publishers, publishes the last event, and waits until every subscriber has received it.
    ///
    /// # Errors
    /// When a publisher could not send an event, or a subscriber did not receive the last one.
    pub fn finish(self) -> Result<LoadResult> {
        self.stop.store(true, Ordering::Relaxed);
        let mut publishers = Vec::new();
        for publisher in self.publishers {
            publishers.push(join(publisher)?);
        }
        // The spools must be empty, so that no event follows the last one.
        for relay in &self.relays {
            wait_for("a relay to empty its spool", || {
                let status = get(*relay, "/v1/status").ok();
                let spooled = status.and_then(|status| status["Spool"]["Transactions"].as_u64());
                Ok((spooled == Some(0)).then_some(()))
            })?;
        }
        let last = publishers::publish(LAST_KEY, &self.servers, &mut 0)?;
        let Acknowledgement::Recorded(last_index) = last else {
            bail!("a server spooled the last event, as only relays do");
        };
        self.is_last_published.store(true, Ordering::Relaxed);
        let mut subscribers = Vec::new();
        for (name, subscriber) in self.subscribers {
            let received = join(subscriber).with_context(|| name.clone())?;
            subscribers.push((name, received));
        }
        Ok(LoadResult {
            publishers,
            subscribers,
            last_index,
        })
    }
}

fn join<T>(thread: JoinHandle<Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("the thread panicked"))?
}
