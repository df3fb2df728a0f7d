//! The workloads of a comparison.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;

/// A workload. Its name is the same on the command line, in JSON and in reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// Acknowledged publishing of the events of a cluster.
    Realistic,
    /// Acknowledged publishing of small events.
    Publish,
    /// One publisher, many subscribers to everything.
    Fanout,
    /// Time from send to receipt at a steady rate.
    Latency,
    /// All stored events to a new subscriber.
    Replay,
    /// Server memory for idle subscribers.
    Memory,
    /// One publisher, 1,000 subscribers to one key each.
    Filtered,
    /// From the kill of a cluster's leader to the next acknowledged event.
    Failover,
    /// A new server copies the history of a cluster.
    CatchUp,
    /// Subscribers of an agent without a timeline.
    Relay,
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
