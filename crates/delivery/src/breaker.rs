//! Circuit breakers, one for each destination host. All webhooks that post to a host share its breaker: while the host
//! does not respond, one of them probes it from time to time and the others wait for the result.
//!
//! ```text
//!            FAILURES_MAX in a row                   the open time ends
//!  closed ─────────────────────────▶ open ──────────────────────────────▶ half-open: one probe
//!    ▲                                ▲                                        │        │
//!    │                                └─────── no response: twice the time ────┘        │
//!    └─────────────────────────────────────── a response ───────────────────────────────┘
//! ```
//!
//! Any response closes the breaker, even an error status: whether a webhook accepts its events is a separate matter.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_api_types::deliveries::BreakerState;
use tidings_pacing::Backoff;
use tokio::time::Instant;

/// Consecutive requests without a response that open the breaker.
const FAILURES_MAX: u32 = 5;
/// First time that a breaker stays open. It doubles with each failed probe.
const OPEN_MIN: Duration = Duration::from_secs(1);
/// Longest time that a breaker stays open; also the longest backoff of a single webhook.
const OPEN_MAX: Duration = Duration::from_secs(60);
/// Time limit for the result of a probe. After it, another webhook may probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The circuit breakers of all hosts. Pure: the caller passes the time, which must be monotonic. If the clock were
/// set back, an open breaker would stay open until the clock caught up.
#[derive(Clone, Debug, Default)]
pub(crate) struct Breakers {
    /// Hosts that did not respond to the last request.
    unresponsive: BTreeMap<String, UnresponsiveHost>,
}

#[derive(Clone, Copy, Debug)]
struct UnresponsiveHost {
    failures: u32,
    /// When the next probe may start.
    next_probe: Instant,
    is_probing: bool,
}

impl Breakers {
    /// Allows or rejects a request to a host. The error is the time after which to ask again. Callers must pass
    /// the result of an allowed request to [`Breakers::record`].
    pub fn try_acquire(&mut self, host: &str, now: Instant) -> Result<(), Duration> {
        let Some(unresponsive) = self.unresponsive.get_mut(host) else {
            return Ok(());
        };
        if unresponsive.failures < FAILURES_MAX {
            return Ok(());
        }
        if now < unresponsive.next_probe {
            let left = unresponsive.next_probe - now;
            // Ask again soon during a probe: its result applies to all webhooks of the host.
            return Err(if unresponsive.is_probing {
                left.min(OPEN_MIN)
            } else {
                left
            });
        }
        unresponsive.is_probing = true;
        unresponsive.next_probe = now + PROBE_TIMEOUT;
        Ok(())
    }

    /// Records whether a host responded to a request.
    pub fn record(&mut self, host: &str, has_responded: bool, now: Instant) {
        if has_responded {
            self.unresponsive.remove(host);
            return;
        }
        let new = UnresponsiveHost {
            failures: 0,
            next_probe: now,
            is_probing: false,
        };
        let unresponsive = self.unresponsive.entry(host.to_owned()).or_insert(new);
        unresponsive.failures = unresponsive.failures.saturating_add(1);
        unresponsive.is_probing = false;
        let probes = unresponsive.failures.saturating_sub(FAILURES_MAX);
        unresponsive.next_probe = now + Backoff::new(OPEN_MIN, OPEN_MAX).delay(probes);
    }

    pub fn state(&self, host: &str) -> BreakerState {
        match self.unresponsive.get(host) {
            Some(host) if host.failures < FAILURES_MAX => BreakerState::Closed,
            Some(host) if host.is_probing => BreakerState::HalfOpen,
            Some(_) => BreakerState::Open,
            None => BreakerState::Closed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_webhook_at_a_time_probes_an_unresponsive_host() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut breakers = Breakers::default();
        for _ in 0..FAILURES_MAX {
            assert_eq!(breakers.state("a"), BreakerState::Closed);
            assert_eq!(breakers.try_acquire("a", at(0)), Ok(()));
            breakers.record("a", false, at(0));
        }
        assert_eq!(breakers.state("a"), BreakerState::Open);
        assert_eq!(breakers.try_acquire("a", at(0)), Err(OPEN_MIN));
        assert_eq!(breakers.try_acquire("b", at(0)), Ok(()), "another host");

        assert_eq!(breakers.try_acquire("a", at(1)), Ok(()));
        assert_eq!(breakers.state("a"), BreakerState::HalfOpen);
        let during_probe = breakers.try_acquire("a", at(1));
        assert_eq!(during_probe, Err(OPEN_MIN));
        breakers.record("a", false, at(2));
        assert_eq!(breakers.try_acquire("a", at(2)), Err(2 * OPEN_MIN));
        // A probe whose result never comes does not block the others forever.
        assert_eq!(breakers.try_acquire("a", at(10)), Ok(()));
        assert_eq!(breakers.try_acquire("a", at(70)), Ok(()));

        breakers.record("a", true, at(71));
        assert_eq!(breakers.state("a"), BreakerState::Closed);
        assert_eq!(breakers.try_acquire("a", at(71)), Ok(()));
    }

    #[test]
    fn breaker_stays_open_for_a_minute_at_most() {
        let (mut breakers, now) = (Breakers::default(), Instant::now());
        for _ in 0..100 {
            breakers.record("a", false, now);
        }
        assert_eq!(breakers.try_acquire("a", now), Err(OPEN_MAX));
    }
}
