//! How long a publisher waits for one server, so that time remains to try again.

use std::time::Duration;

/// An agent responds within 7 s even without a leader.
const FIRST: Duration = Duration::from_secs(10);

/// Applies if the retry time does not leave [`FIRST`] for each server.
const FIRST_MIN: Duration = Duration::from_secs(1);

/// Doublings after which the time exceeds any request timeout.
const DOUBLINGS_MAX: u32 = 16;

/// The time limits of the attempts of one call. They double after each round of timeouts, so that a large request
/// passes a slow network.
#[derive(Debug)]
pub(crate) struct AttemptTime {
    retry_time: Duration,
    request_timeout: Duration,
    timeouts: u32,
}

impl AttemptTime {
    pub(crate) fn new(retry_time: Duration, request_timeout: Duration) -> AttemptTime {
        AttemptTime {
            retry_time,
            request_timeout,
            timeouts: 0,
        }
    }

    /// The limit of an attempt that begins after `spent`, if this many servers share the retry time.
    pub(crate) fn limit(&self, spent: Duration, servers: usize) -> Duration {
        let servers = u32::try_from(servers).unwrap_or(u32::MAX).max(1);
        let first = (self.retry_time / servers).clamp(FIRST_MIN, FIRST);
        let limit = first * (1 << (self.timeouts / servers).min(DOUBLINGS_MAX));
        match spent + limit < self.retry_time {
            true => limit.min(self.request_timeout),
            // No retry would follow, so a slow server gets all the time.
            false => self.request_timeout,
        }
    }

    pub(crate) fn record_timeout(&mut self) {
        self.timeouts = self.timeouts.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_share_the_retry_time_and_the_last_gets_the_request_timeout() {
        for (retry_s, servers, expected_ms) in [
            (0, 3, &[30_000][..]),
            (5, 1, &[30_000]),
            (5, 2, &[2_500, 30_000]),
            (30, 1, &[10_000, 30_000]),
            (100, 2, &[10_000, 10_000, 20_000, 20_000, 30_000]),
        ] {
            let mut time = AttemptTime::new(Duration::from_secs(retry_s), Duration::from_secs(30));
            let mut spent = Duration::ZERO;
            for expected in expected_ms {
                let limit = time.limit(spent, servers);
                assert_eq!(limit.as_millis(), *expected, "{retry_s} s, {servers}");
                spent += limit;
                time.record_timeout();
            }
        }
    }
}
