//! Logs why credentials were refused, without letting a client flood the log.

use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::error::ApiError;
use crate::protocol::peer_address::PeerAddress;

/// The period for which the limits apply. In it, the same reason is logged once for each address.
const PERIOD: Duration = Duration::from_secs(60);
const LINES_MAX: usize = 120;
/// So that one client cannot hide the reasons of the others.
const LINES_PER_ADDRESS_MAX: usize = 30;

/// Limits the lines about refused credentials.
#[derive(Debug, Default)]
pub(crate) struct RefusalLog {
    recent: Mutex<Recent>,
}

#[derive(Debug, Default)]
struct Recent {
    /// The lines of the last [`PERIOD`].
    lines: Vec<(Instant, Option<IpAddr>, String)>,
    /// Refusals without a line since the last line.
    omitted: u64,
}

impl RefusalLog {
    /// Logs why a request's credential was refused or could not be checked. `accessor` is empty if it is unknown.
    pub(crate) fn record(&self, peer: Option<PeerAddress>, accessor: &str, error: &ApiError) {
        let reason = error.reason();
        let Some(omitted) = self.admit(peer, &format!("{accessor} {reason}")) else {
            return;
        };
        let address = peer.map(|peer| tracing::field::display(peer.0));
        let accessor = (!accessor.is_empty()).then_some(accessor);
        let omitted = (omitted > 0).then_some(omitted);
        match error.is_denial() {
            true => warn!(address, accessor, reason, omitted, "refused a credential"),
            false => warn!(address, reason, omitted, "cannot check a credential"),
        }
    }

    /// Counts a refusal. If it gets a line, returns how many before it got none.
    pub(crate) fn admit(&self, peer: Option<PeerAddress>, reason: &str) -> Option<u64> {
        let (now, address) = (Instant::now(), peer.map(PeerAddress::limited));
        let mut recent = self.recent.lock();
        recent.lines.retain(|(logged, ..)| now - *logged < PERIOD);
        let mut own = recent.lines.iter().filter(|line| line.1 == address);
        let is_due = recent.lines.len() < LINES_MAX
            && own.clone().count() < LINES_PER_ADDRESS_MAX
            && own.all(|line| line.2 != reason);
        if !is_due {
            recent.omitted += 1;
            return None;
        }
        recent.lines.push((now, address, reason.to_owned()));
        Some(std::mem::take(&mut recent.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lines_about_refusals_are_limited_and_the_others_counted() {
        let log = RefusalLog::default();
        let admit = |host: u8, reason: usize| {
            log.admit(
                Some(PeerAddress([127, 0, 0, host].into())),
                &reason.to_string(),
            )
        };
        let lines = |host| (0..100).filter_map(|reason| admit(host, reason)).count();
        assert_eq!((admit(1, 0), admit(1, 0)), (Some(0), None));
        assert_eq!(admit(1, 1), Some(1));
        assert_eq!(lines(2), LINES_PER_ADDRESS_MAX);
        assert_eq!(admit(1, 2), Some(70));
        let others: usize = (3..20).map(lines).sum();
        assert_eq!(others, LINES_MAX - LINES_PER_ADDRESS_MAX - 3);
        tokio::time::advance(PERIOD).await;
        assert!(admit(1, 0).is_some_and(|omitted| omitted > 1_000));
    }
}
