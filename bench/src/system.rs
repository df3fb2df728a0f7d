//! The systems that are compared.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;

/// A system with one configuration, in the order of the tables. Its name is the same on the command line, in JSON and in
/// reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    /// A tidings agent, which acknowledges after the flush to disk.
    Tidings,
    /// The same over HTTPS.
    TidingsTls,
    /// Another build of tidings, which `--baseline` names.
    Baseline,
    /// Redis Streams that flush before they acknowledge.
    RedisAlways,
    /// Redis Streams that flush once a second.
    RedisEverysec,
    /// JetStream with file storage and its default configuration, which flushes every 2 minutes.
    Nats,
    /// JetStream that flushes before it acknowledges.
    NatsAlways,
    /// etcd, which acknowledges after the flush to disk.
    Etcd,
    /// A broadcaster that stores nothing: subscribers are cursors into one log.
    Bare,
    /// The same, with an HTTP chunk for each event.
    BareFrame,
}

impl System {
    /// The name of its program.
    pub fn program(self) -> &'static str {
        match self {
            Self::Tidings | Self::TidingsTls => "tidings",
            Self::Baseline => "baseline",
            Self::Nats | Self::NatsAlways => "nats-server",
            Self::RedisAlways | Self::RedisEverysec => "redis-server",
            Self::Etcd => "etcd",
            Self::Bare | Self::BareFrame => "tidings-bench",
        }
    }

    /// Whether the system stores the events of one connection in the order in which they were sent, while earlier ones
    /// are still unacknowledged. etcd processes concurrent calls in any order; its subscribers check etcd's own
    /// revisions instead of our sequence numbers.
    pub fn keeps_publish_order(self) -> bool {
        self != Self::Etcd
    }

    /// Whether this is the bare broadcaster, which stores nothing and only shows a limit.
    pub fn is_bare(self) -> bool {
        matches!(self, Self::Bare | Self::BareFrame)
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
