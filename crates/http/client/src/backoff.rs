//! Delays between retries.

use std::time::Duration;

use tidings_pacing::with_jitter;
use ulid::Ulid;

use crate::config::ClientConfig;
use crate::error::ClientError;

/// Exponential backoff with a maximum and jitter.
///
/// The n-th delay is random, between half of `first × 2ⁿ` and all of it, and at most `max`. So retries keep a minimum
/// distance, and clients that lost the same server do not reconnect at the same moment.
#[derive(Clone, Debug)]
pub struct Backoff(tidings_pacing::Backoff);

impl Backoff {
    /// Starts with a delay of at most `first`. No delay exceeds `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        Self(tidings_pacing::Backoff::new(first, max))
    }

    /// Returns the next delay.
    pub fn next_delay(&mut self) -> Duration {
        with_jitter(self.0.next_delay(), 0.5, random())
    }

    /// Starts again with the first delay, after a success.
    pub fn reset(&mut self) {
        self.0.reset();
    }

    /// The backoff of a client's retries.
    pub(crate) fn of(config: &ClientConfig) -> Self {
        Self::new(config.retry_delay, config.retry_delay_max)
    }

    /// The delay before a retry after `error`. It is short if another server is available. Otherwise it is the next
    /// delay of the backoff, or the agent's `Retry-After` if that is longer.
    pub(crate) fn delay_after(
        &mut self,
        error: &ClientError,
        is_other_available: bool,
        config: &ClientConfig,
    ) -> Duration {
        match is_other_available {
            true => random_up_to(config.retry_delay),
            false => self
                .next_delay()
                .max(error.retry_after().unwrap_or_default()),
        }
    }
}

/// A random delay up to `most`, so that clients that lost the same server do not reconnect at the same moment.
pub(crate) fn random_up_to(most: Duration) -> Duration {
    with_jitter(most, 1.0, random())
}

/// ULIDs, which this crate needs anyway, have 80 random bits.
fn random() -> u64 {
    Ulid::generate().random() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_grows_to_the_maximum_until_reset() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
        let mut full = Duration::from_millis(100);
        for _ in 0..40 {
            let delay = backoff.next_delay();
            assert!(delay >= full / 2 && delay <= full, "{delay:?} of {full:?}");
            full = (full * 2).min(Duration::from_secs(2));
        }
        backoff.reset();
        assert!(backoff.next_delay() <= Duration::from_millis(100));
    }
}
