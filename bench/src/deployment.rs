//! How the systems are deployed: as one server or as a cluster.

use clap::ValueEnum;
use serde::Serialize;

use crate::system::System;
use crate::workload::Workload;

/// The deployment of each system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Deployment {
    /// One server.
    Single,
    /// A cluster whose servers store the same data.
    Cluster {
        /// Number of servers.
        servers: usize,
    },
}

/// The default number of servers of a cluster.
pub const CLUSTER_SERVERS: usize = 3;

impl Deployment {
    /// Whether there are several servers.
    pub fn is_cluster(self) -> bool {
        matches!(self, Self::Cluster { .. })
    }

    /// The name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Single => "a single server",
            Self::Cluster { .. } => "a cluster",
        }
    }

    /// The number of servers of each system.
    pub fn servers(self) -> usize {
        match self {
            Self::Single => 1,
            Self::Cluster { servers } => servers,
        }
    }

    /// The systems that can be deployed in this way, in the order of the tables.
    pub fn systems(self) -> &'static [System] {
        match self {
            Self::Single => System::value_variants(),
            Self::Cluster { .. } => &[
                System::Tidings,
                System::Baseline,
                System::Nats,
                System::NatsAlways,
                System::Etcd,
            ],
        }
    }

    /// The workloads of this deployment, in the order in which they run.
    pub fn workloads(self) -> &'static [Workload] {
        match self {
            Self::Single => &[
                Workload::Realistic,
                Workload::Publish,
                Workload::Fanout,
                Workload::Latency,
                Workload::Replay,
                Workload::Memory,
                Workload::Filtered,
            ],
            Self::Cluster { .. } => &[
                Workload::Realistic,
                Workload::Publish,
                Workload::Failover,
                Workload::CatchUp,
                Workload::Relay,
            ],
        }
    }

    /// Where an event is stored when `system` acknowledges it.
    pub fn acknowledgement(self, system: System) -> &'static str {
        if self.is_cluster() {
            return match system {
                System::Nats => "page caches of a majority, before fsync (every 2 minutes)",
                _ => "on the disks of a majority",
            };
        }
        match system {
            System::Tidings
            | System::TidingsTls
            | System::Baseline
            | System::NatsAlways
            | System::RedisAlways
            | System::Etcd => "on disk",
            System::Nats => "page cache, flushed every 2 minutes",
            System::RedisEverysec => "page cache, flushed every second",
            System::Bare | System::BareFrame => "nothing is stored",
        }
    }

    /// Whether `workload` is measured for `system`.
    pub fn includes(self, workload: Workload, system: System) -> bool {
        if !self.workloads().contains(&workload) {
            return false;
        }
        match workload {
            // Encryption costs time for each byte, and memory for each connection.
            _ if system == System::TidingsTls => matches!(
                workload,
                Workload::Publish | Workload::Fanout | Workload::Memory
            ),
            Workload::Realistic | Workload::Publish => !system.is_bare(),
            // If each event is flushed on its own, publishing limits the fan-out.
            Workload::Fanout => system != System::NatsAlways,
            Workload::Latency => system != System::BareFrame,
            // These workloads do not depend on how a system flushes.
            Workload::Replay => !matches!(system, System::NatsAlways | System::RedisEverysec),
            Workload::Memory => !matches!(
                system,
                System::NatsAlways | System::RedisEverysec | System::BareFrame
            ),
            Workload::Filtered => !system.is_bare() && system != System::NatsAlways,
            // A cluster of two servers loses its majority with its leader.
            Workload::Failover => system != System::NatsAlways && self.servers() > 2,
            Workload::CatchUp | Workload::Relay => {
                matches!(system, System::Tidings | System::Baseline)
            }
        }
    }
}
