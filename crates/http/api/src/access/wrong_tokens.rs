//! Slows down clients that guess tokens.
//!
//! ```text
//! wrong tokens of one address   1 … 10   11      12       13       14       15 and more
//! delay of the response         none     100 ms  200 ms   400 ms   800 ms   1 s
//! ```
//!
//! Only the response to a wrong token is delayed. Requests with a valid token never wait, so clients behind the same
//! proxy do not notice.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tidings_pacing::Backoff;
use tokio::time::Instant;
use tracing::warn;

use crate::metrics::Counter;
use crate::protocol::peer_address::PeerAddress;

/// Wrong tokens of one address without a delay: enough for a person who mistypes one, and for a few clients whose
/// token has just expired.
const FREE_ATTEMPTS: u32 = 10;
/// Delay of the first response after that. It doubles with each further wrong token.
const DELAY_MIN: Duration = Duration::from_millis(100);
/// Longest delay: shorter than the timeout of any client.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// An address starts anew after this time without a wrong token.
const MEMORY: Duration = Duration::from_secs(600);
/// Addresses that are remembered, which takes about 300 KiB. Beyond this, the one that has been quiet for longest is
/// forgotten.
const ADDRESSES_MAX: usize = 4096;

/// Counts wrong tokens by address.
#[derive(Debug, Default)]
pub(crate) struct WrongTokens {
    by_address: Mutex<HashMap<IpAddr, Attempts>>,
    total: Counter,
}

#[derive(Clone, Copy, Debug)]
struct Attempts {
    count: u32,
    newest: Instant,
}

impl WrongTokens {
    /// Records a wrong token. Returns how long to wait before the response is sent:
    ///
    /// ```ignore
    /// let delay = app.shared.wrong_tokens.record(peer);
    /// tokio::time::sleep(delay).await;
    /// ```
    ///
    /// Do not call it for requests without a token, which guess nothing.
    pub(crate) fn record(&self, peer: PeerAddress) -> Duration {
        self.total.increment();
        let now = Instant::now();
        let count = {
            let mut by_address = self.by_address.lock();
            let address = peer.limited();
            if by_address.len() >= ADDRESSES_MAX && !by_address.contains_key(&address) {
                forget_oldest(&mut by_address, now);
            }
            let attempts = by_address.entry(address).or_insert(Attempts {
                count: 0,
                newest: now,
            });
            if now - attempts.newest >= MEMORY {
                attempts.count = 0;
            }
            attempts.count = attempts.count.saturating_add(1);
            attempts.newest = now;
            attempts.count
        };
        if count == FREE_ATTEMPTS + 1 {
            warn!(
                address = %peer.0,
                "more than {FREE_ATTEMPTS} requests from this address had a wrong token: responses to further ones are \
                 delayed; if the clients are yours, give them a valid token"
            );
        }
        delay(count)
    }

    /// Number of wrong tokens since the start, from all addresses.
    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }
}

/// The delay of the response to the wrong token with this number.
fn delay(count: u32) -> Duration {
    match count.checked_sub(FREE_ATTEMPTS + 1) {
        None => Duration::ZERO,
        Some(retries) => Backoff::new(DELAY_MIN, DELAY_MAX).delay(retries),
    }
}

/// Removes expired addresses, or the one that has been quiet for longest.
fn forget_oldest(by_address: &mut HashMap<IpAddr, Attempts>, now: Instant) {
    by_address.retain(|_, attempts| now - attempts.newest < MEMORY);
    if by_address.len() >= ADDRESSES_MAX {
        let oldest = by_address.iter().min_by_key(|(_, it)| it.newest);
        if let Some(oldest) = oldest.map(|(address, _)| *address) {
            by_address.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn peer(number: u32) -> PeerAddress {
        PeerAddress(IpAddr::V4(Ipv4Addr::from(number)))
    }

    #[tokio::test(start_paused = true)]
    async fn delay_grows_after_free_attempts_and_is_forgotten() {
        let wrong_tokens = WrongTokens::default();
        let delays = |count| -> Vec<u128> {
            (0..count)
                .map(|_| wrong_tokens.record(peer(1)).as_millis())
                .collect()
        };
        assert_eq!(delays(10), [0; 10]);
        assert_eq!(delays(6), [100, 200, 400, 800, 1000, 1000]);
        assert_eq!(delays(40), [1000; 40]);
        assert_eq!(wrong_tokens.record(peer(2)), Duration::ZERO);
        assert_eq!(wrong_tokens.total(), 57);
        tokio::time::advance(MEMORY).await;
        assert_eq!(delays(1), [0]);
    }

    #[tokio::test(start_paused = true)]
    async fn number_of_remembered_addresses_is_limited() {
        let wrong_tokens = WrongTokens::default();
        let remembered = || wrong_tokens.by_address.lock().len();
        for address in 0..ADDRESSES_MAX as u32 + 50 {
            tokio::time::advance(Duration::from_millis(1)).await;
            // This address is never the quietest one.
            wrong_tokens.record(peer(u32::MAX));
            wrong_tokens.record(peer(address));
        }
        assert_eq!(remembered(), ADDRESSES_MAX);
        assert_eq!(wrong_tokens.record(peer(u32::MAX)), DELAY_MAX);
        tokio::time::advance(MEMORY).await;
        wrong_tokens.record(peer(1));
        assert_eq!(remembered(), 1);
    }
}
