//! Sizes and durations of the workloads, for full and for quick runs.

use std::time::Duration;

use serde::Serialize;

use crate::workload::Workload;

/// Sizes and durations of all workloads.
#[derive(Clone, Debug, Serialize)]
pub struct Scale {
    /// How long to publish before a publish measurement starts.
    pub warm_up: Duration,
    /// Length of a publish measurement.
    pub publish: Duration,
    /// Number of realistic events, after which the publishers send the first one again.
    pub realistic_events: usize,
    /// How long fan-out publishes. The deliveries end later.
    pub fanout: Duration,
    /// How long events are published at a steady rate.
    pub latency: Duration,
    /// Number of events of a replay.
    pub replay_events: u64,
    /// Numbers of subscribers of the fan-out, one case each.
    pub subscribers: Vec<usize>,
    /// Numbers of idle subscribers in ascending order, one case each.
    pub idle: Vec<usize>,
    /// How long to wait until the server's memory stops growing.
    pub settle: Duration,
    /// Leaders killed in a round, each in a new cluster.
    pub failovers: usize,
    /// Number of events that a new server has to copy.
    pub catch_up_events: u64,
    /// Number of subscribers that follow one relay.
    pub relay_subscribers: usize,
    /// Length of the measurement of each machine limit.
    pub machine: Duration,
}

impl Scale {
    /// The scale of a full run.
    pub fn full() -> Self {
        Self {
            warm_up: Duration::from_secs(1),
            publish: Duration::from_secs(5),
            // More than a segment of the history has, so no compressor sees an event twice.
            realistic_events: 150_000,
            fanout: Duration::from_secs(2),
            latency: Duration::from_secs(4),
            replay_events: 1_000_000,
            subscribers: vec![1, 10, 100, 1_000],
            idle: vec![1_000, 5_000],
            settle: Duration::from_secs(3),
            failovers: 4,
            catch_up_events: 2_000_000,
            relay_subscribers: 1_000,
            machine: Duration::from_secs(1),
        }
    }

    /// The scale of a quick run, too small for meaningful figures.
    pub fn quick() -> Self {
        Self {
            warm_up: Duration::from_millis(100),
            publish: Duration::from_millis(400),
            realistic_events: 1_000,
            fanout: Duration::from_millis(300),
            latency: Duration::from_millis(1_000),
            replay_events: 100_000,
            subscribers: vec![1, 10, 100, 1_000],
            idle: vec![1_000],
            settle: Duration::from_millis(500),
            failovers: 1,
            catch_up_events: 20_000,
            relay_subscribers: 100,
            machine: Duration::from_millis(300),
        }
    }

    /// How often `workload` runs in a round, each time on newly started servers.
    pub fn repetitions(&self, workload: Workload) -> usize {
        match workload {
            Workload::Failover => self.failovers,
            _ => 1,
        }
    }
}
