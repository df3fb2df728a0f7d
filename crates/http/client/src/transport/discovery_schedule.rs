//! Decides when to request the list of servers.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Responses before the first discovery, so that a program that sends one request and exits causes no second one.
const RESPONSES_BEFORE: u32 = 2;

/// Schedules the requests of a client and its clones.
#[derive(Debug, Default)]
pub(crate) struct DiscoverySchedule(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    responses: u32,
    last_request: Option<Instant>,
}

impl DiscoverySchedule {
    /// Counts a response, and returns whether a discovery request is due. If so, the caller has to send it.
    pub(crate) fn is_due(&self, interval: Duration, is_long_lived: bool, now: Instant) -> bool {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.responses = state.responses.saturating_add(1);
        if !is_long_lived && state.responses <= RESPONSES_BEFORE {
            return false;
        }
        if state.last_request.is_some_and(|last| now < last + interval) {
            return false;
        }
        state.last_request = Some(now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lived_connections_trigger_discovery_at_intervals() {
        let (schedule, now) = (DiscoverySchedule::default(), Instant::now());
        let interval = Duration::from_secs(60);
        let is_due = |is_long_lived, after| {
            schedule.is_due(interval, is_long_lived, now + Duration::from_secs(after))
        };
        assert!(!is_due(false, 0));
        assert!(is_due(true, 0));
        assert!(!is_due(true, 59));
        assert!(is_due(false, 60), "after the third response");
    }
}
