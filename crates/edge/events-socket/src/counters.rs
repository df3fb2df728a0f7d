use std::sync::Arc;

use parking_lot::Mutex;

use crate::response::Response;
use crate::sink::Accepted;

/// Counters of an [`EventsSocket`](crate::EventsSocket). Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct SocketCounters(Arc<Mutex<SocketCounts>>);

/// Values of the counters since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SocketCounts {
    /// Open connections.
    pub connections: u64,
    /// Connections that were rejected because too many were open.
    pub connections_rejected: u64,
    /// Connections that were closed because the program did not read its responses.
    pub connections_cut: u64,
    /// Lines that are on the timeline.
    pub recorded: u64,
    /// Lines that are in this agent's spool.
    pub spooled: u64,
    /// Lines that were rejected as invalid.
    pub rejected: u64,
    /// Lines that could not be accepted, so that the program had to send them again.
    pub not_accepted: u64,
}

impl SocketCounters {
    /// Reads all counters.
    pub fn read(&self) -> SocketCounts {
        *self.0.lock()
    }

    /// Counts an open connection until the result is dropped.
    pub(crate) fn count_connection(&self) -> OpenConnection {
        self.0.lock().connections += 1;
        OpenConnection(self.clone())
    }

    pub(crate) fn count_rejected_connection(&self) {
        self.0.lock().connections_rejected += 1;
    }

    pub(crate) fn count_cut_connection(&self) {
        self.0.lock().connections_cut += 1;
    }

    pub(crate) fn count_response(&self, response: &Response) {
        let mut counts = self.0.lock();
        match response {
            Response::Ok(Accepted::Recorded(_)) => counts.recorded += 1,
            Response::Ok(Accepted::Spooled) => counts.spooled += 1,
            Response::Rejected(_) => counts.rejected += 1,
            Response::Later(_) => counts.not_accepted += 1,
        }
    }
}

pub(crate) struct OpenConnection(SocketCounters);

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.0.lock().connections -= 1;
    }
}
