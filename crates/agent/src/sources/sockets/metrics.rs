use std::path::PathBuf;

use serde_json::{Value, json};
use tidings_api::{Metric, StatusSource};
use tidings_events_socket::{SocketCounters, SocketCounts};

/// Status and metrics of the sockets for local programs, for all sockets together.
#[derive(Debug)]
pub(crate) struct SocketMetrics {
    paths: Vec<PathBuf>,
    counters: Vec<SocketCounters>,
}

impl SocketMetrics {
    pub(crate) fn new(paths: Vec<PathBuf>, counters: Vec<SocketCounters>) -> SocketMetrics {
        SocketMetrics { paths, counters }
    }

    fn read(&self) -> SocketCounts {
        let counts = self.counters.iter().map(SocketCounters::read);
        counts.fold(SocketCounts::default(), |all, one| SocketCounts {
            connections: all.connections + one.connections,
            connections_rejected: all.connections_rejected + one.connections_rejected,
            connections_cut: all.connections_cut + one.connections_cut,
            recorded: all.recorded + one.recorded,
            spooled: all.spooled + one.spooled,
            rejected: all.rejected + one.rejected,
            not_accepted: all.not_accepted + one.not_accepted,
        })
    }
}

impl StatusSource for SocketMetrics {
    fn name(&self) -> &'static str {
        "Socket"
    }

    fn status_section(&self) -> Value {
        let counts = self.read();
        json!({
            "Paths": self.paths,
            "Connections": counts.connections,
            "ConnectionsRefused": counts.connections_rejected,
            "ConnectionsCut": counts.connections_cut,
            "Recorded": counts.recorded,
            "Spooled": counts.spooled,
            "Refused": counts.rejected,
            "NotTaken": counts.not_accepted,
        })
    }

    fn metrics(&self) -> Vec<Metric> {
        let counts = self.read();
        vec![
            Metric::new(
                "tidings_socket_connections",
                "Programs that are connected to the local sockets.",
                counts.connections,
            ),
            Metric::new(
                "tidings_socket_connections_refused_total",
                "Connections that were rejected because there were too many.",
                counts.connections_rejected,
            ),
            Metric::new(
                "tidings_socket_connections_cut_total",
                "Connections that were closed because the program did not read its responses.",
                counts.connections_cut,
            ),
            Metric::new(
                "tidings_socket_recorded_total",
                "Events from the local sockets that were stored on the timeline.",
                counts.recorded,
            ),
            Metric::new(
                "tidings_socket_spooled_total",
                "Events from the local sockets that were stored in this agent's spool.",
                counts.spooled,
            ),
            Metric::new(
                "tidings_socket_refused_total",
                "Lines from the local sockets that were rejected as invalid.",
                counts.rejected,
            ),
            Metric::new(
                "tidings_socket_not_taken_total",
                "Lines from the local sockets that could not be accepted, so the program had to send them again.",
                counts.not_accepted,
            ),
        ]
    }
}
