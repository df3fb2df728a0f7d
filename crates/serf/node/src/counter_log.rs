//! Periodically logs how often problems occurred, instead of one line for each.

use std::time::Duration;

use tidings_gossip::Time;
use tracing::warn;

use crate::reports::PoolStats;

/// Minimum time between two checks (serf: config.go `QueueCheckInterval`).
const INTERVAL: Duration = Duration::from_secs(30);

/// Queue length from which on a warning is logged (serf: config.go `QueueDepthWarning`).
const QUEUE_WARNING: usize = 128;

/// Logs the increases of counters.
#[derive(Debug, Default)]
pub(crate) struct CounterLog {
    next: Time,
    /// The statistics at the last check.
    previous: PoolStats,
}

impl CounterLog {
    /// Whether a check is due. The node only asks when it is awake anyway.
    pub(crate) fn is_due(&self, now: Time) -> bool {
        self.next <= now
    }

    /// Logs the counters that have increased since the last check, and queues that are too long.
    pub(crate) fn log(&mut self, stats: PoolStats, now: Time) {
        self.next = now + INTERVAL;
        for (queue, depth) in ["Intent", "Query", "Event"].iter().zip(stats.queues) {
            if depth >= QUEUE_WARNING {
                warn!(target: "serf", "{queue} queue depth: {depth}");
            }
        }
        for (problem, new) in increases(serf_counters, &self.previous, &stats) {
            warn!(target: "serf", "{problem}: {new}");
        }
        for (problem, new) in increases(memberlist_counters, &self.previous, &stats) {
            warn!(target: "memberlist", "{problem}: {new}");
        }
        self.previous = stats;
    }
}

/// Descriptions of problems, with their counts.
type Counts = Vec<(&'static str, u64)>;

/// The counters that have increased, and by how much.
fn increases(counters: fn(&PoolStats) -> Counts, before: &PoolStats, now: &PoolStats) -> Counts {
    let pairs = counters(now).into_iter().zip(counters(before));
    let new = pairs.map(|((problem, now), (_, before))| (problem, now.saturating_sub(before)));
    new.filter(|(_, new)| *new > 0).collect()
}

fn serf_counters(PoolStats { serf, node, .. }: &PoolStats) -> Counts {
    vec![
        ("received old events", serf.events_too_old),
        ("received old queries", serf.queries_too_old),
        ("invalid messages", serf.messages_rejected),
        (
            "events rejected: too many with the same Lamport time",
            serf.events_rejected,
        ),
        (
            "queries rejected: too many with the same Lamport time",
            serf.queries_rejected,
        ),
        ("messages dropped from full queues", serf.queue_dropped),
        ("replies for non-running queries", serf.unexpected_responses),
        (
            "query replies dropped because the caller read too slowly",
            node.replies_dropped,
        ),
    ]
}

fn memberlist_counters(PoolStats { swim, node, .. }: &PoolStats) -> Counts {
    vec![
        ("invalid datagrams", swim.datagrams_rejected),
        ("invalid parts of datagrams", swim.parts_dropped),
        ("invalid messages", swim.messages_ignored),
        ("members rejected: too many", swim.members_rejected),
        ("streams rejected: too many", swim.streams_rejected),
        (
            "state syncs rejected: incompatible protocol versions",
            swim.merges_rejected,
        ),
        (
            "members that respond over TCP but not over UDP: the network may be misconfigured",
            swim.probes_answered_on_streams,
        ),
        (
            "datagrams dropped: the socket's buffer is full",
            node.datagrams_dropped,
        ),
        ("datagrams that could not be sent", node.sends_failed),
        (
            "streams closed: the write queue is full",
            node.streams_overflowed,
        ),
    ]
}
