//! Selects the server for the next request.
//!
//! ```text
//!             request failed                    backoff over
//!  in use ─────────────────────▶ backing off ─────────────────▶ available
//!    ▲                               │ all back off: select the one whose backoff ends first
//!    └───────────────────────────────┴───────────────────────────────────┘
//! ```
//!
//! The client prefers **configured** addresses. It uses **discovered** ones, from a server's list, only while no
//! configured one is available. It keeps using the same server until a request fails.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use reqwest::Url;
use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::config::ClientConfig;
use crate::error::ConfigError;

/// Limit of configured and discovered addresses together. A cluster has five or seven servers, so a longer list is
/// faulty.
pub(crate) const ADDRESSES_MAX: usize = 32;

/// Backoff after the first failure: a little longer than a leader election. It doubles up to [`BACKOFF_MAX`].
const BACKOFF_FIRST: Duration = Duration::from_secs(1);

/// The client uses a recovered server again within this time.
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Address of one server.
#[derive(Debug)]
pub(crate) struct Address {
    pub(crate) url: Url,
    /// For messages: without a trailing slash.
    pub(crate) text: String,
}

impl Address {
    fn new(url: Url) -> Address {
        Address {
            text: url.as_str().trim_end_matches('/').to_owned(),
            url,
        }
    }
}

/// Whether an address refers to the machine on which it is used.
pub(crate) fn is_local(url: &Url) -> bool {
    match url.host_str().map(|host| host.trim_matches(['[', ']'])) {
        None | Some("localhost") => true,
        Some(host) => host
            .parse::<std::net::IpAddr>()
            .is_ok_and(|address| address.is_loopback() || address.is_unspecified()),
    }
}

/// The servers of a client, shared by its clones.
#[derive(Debug)]
pub(crate) struct Addresses {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The configured ones first. Never empty.
    candidates: Vec<Candidate>,
    /// Position of the one in use.
    current: usize,
}

#[derive(Debug)]
struct Candidate {
    address: Arc<Address>,
    is_configured: bool,
    /// Reset by a success.
    backoff: Backoff,
    backoff_until: Option<Instant>,
}

impl Candidate {
    fn new(url: Url, is_configured: bool) -> Candidate {
        Candidate {
            address: Arc::new(Address::new(url)),
            is_configured,
            backoff: Backoff::new(BACKOFF_FIRST, BACKOFF_MAX),
            backoff_until: None,
        }
    }

    fn is_available(&self, now: Instant) -> bool {
        self.backoff_until.is_none_or(|until| until <= now)
    }
}

impl Addresses {
    /// Returns `None` if `configured` is empty.
    pub(crate) fn new(configured: &[Url]) -> Option<Addresses> {
        let mut candidates: Vec<Candidate> = Vec::new();
        for url in configured.iter().take(ADDRESSES_MAX) {
            if candidates.iter().all(|other| other.address.url != *url) {
                candidates.push(Candidate::new(url.clone(), true));
            }
        }
        (!candidates.is_empty()).then(|| Addresses {
            state: Mutex::new(State {
                candidates,
                current: 0,
            }),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code under the lock panics between two related changes.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// At least 1.
    pub(crate) fn len(&self) -> usize {
        self.lock().candidates.len()
    }

    /// Selects the server for a request.
    pub(crate) fn select(&self, now: Instant) -> Arc<Address> {
        let mut state = self.lock();
        let (count, current) = (state.candidates.len(), state.current);
        let round_robin = || (0..count).map(|step| (current + step) % count);
        let available = |is_configured: bool| {
            round_robin().find(|position| {
                let candidate = &state.candidates[*position];
                candidate.is_configured == is_configured && candidate.is_available(now)
            })
        };
        let next_available =
            || round_robin().min_by_key(|position| state.candidates[*position].backoff_until);
        let selected = available(true)
            .or_else(|| available(false))
            .or_else(next_available)
            .unwrap_or(current);
        state.current = selected;
        Arc::clone(&state.candidates[selected].address)
    }

    /// Starts a backoff after a failed request. Returns whether another server is available.
    pub(crate) fn mark_failed(&self, address: &Address, now: Instant) -> bool {
        let mut state = self.lock();
        for candidate in &mut state.candidates {
            if candidate.address.url == address.url {
                candidate.backoff_until = Some(now + candidate.backoff.next_delay());
            }
        }
        state
            .candidates
            .iter()
            .any(|candidate| candidate.is_available(now))
    }

    /// Ends the backoff after a successful request.
    pub(crate) fn mark_working(&self, address: &Address) {
        let mut state = self.lock();
        for candidate in &mut state.candidates {
            if candidate.address.url == address.url {
                candidate.backoff.reset();
                candidate.backoff_until = None;
            }
        }
    }

    /// Replaces the discovered addresses.
    pub(crate) fn set_discovered(&self, urls: Vec<Url>) {
        let mut state = self.lock();
        let current = Arc::clone(&state.candidates[state.current].address);
        let mut candidates = std::mem::take(&mut state.candidates);
        candidates
            .retain(|candidate| candidate.is_configured || urls.contains(&candidate.address.url));
        for url in urls {
            if candidates.len() < ADDRESSES_MAX
                && candidates.iter().all(|other| other.address.url != url)
            {
                candidates.push(Candidate::new(url, false));
            }
        }
        state.current = candidates
            .iter()
            .position(|candidate| candidate.address.url == current.url)
            .unwrap_or(0);
        state.candidates = candidates;
    }
}

/// Parses the address of a server that the server at `responder` knows. Servers of earlier versions announce no scheme.
/// If `responder` uses TLS, so do all others: without it, the client would send its token in plain text.
pub(crate) fn discovered_url(address: &str, responder: &Url) -> Result<Url, ConfigError> {
    let mut url = ClientConfig::parse_address(address)?;
    if responder.scheme() == "https" && url.scheme() == "http" {
        let port = url.port_or_known_default();
        let is_changed = url.set_scheme("https").is_ok() && url.set_port(port).is_ok();
        debug_assert!(is_changed, "both schemes have a host and a port");
    }
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap()
    }

    fn addresses(texts: &[&str]) -> Addresses {
        let urls: Vec<Url> = texts.iter().map(|text| url(text)).collect();
        Addresses::new(&urls).unwrap()
    }

    #[test]
    fn failed_request_switches_to_the_next_server() {
        let addresses = addresses(&["http://a/", "http://b/"]);
        let now = Instant::now();
        let a = addresses.select(now);
        assert_eq!(a.text, "http://a");
        assert!(addresses.mark_failed(&a, now));
        let b = addresses.select(now);
        assert_eq!(b.text, "http://b");
        // The client keeps the second server although the first one is available again.
        let later = now + Duration::from_secs(60);
        assert_eq!(addresses.select(later).text, "http://b");
        assert!(!addresses.mark_failed(&b, now), "both back off");
        addresses.mark_failed(&b, now);
        assert_eq!(addresses.select(now).text, "http://a", "shorter backoff");
    }

    #[test]
    fn discovered_addresses_are_used_while_no_configured_one_is_available() {
        let addresses = addresses(&["http://a/"]);
        let now = Instant::now();
        addresses.set_discovered(vec![url("http://b/"), url("http://a/"), url("http://c/")]);
        assert_eq!(addresses.len(), 3);
        let a = addresses.select(now);
        addresses.mark_failed(&a, now);
        let b = addresses.select(now);
        assert_eq!(b.text, "http://b");
        addresses.mark_working(&b);
        addresses.set_discovered(vec![url("http://c/"), url("http://b/")]);
        assert_eq!(addresses.select(now).text, "http://b", "still in use");
        let later = now + Duration::from_secs(2);
        assert_eq!(
            addresses.select(later).text,
            "http://a",
            "configured comes first"
        );
        addresses.set_discovered((0..100).map(|n| url(&format!("http://s{n}/"))).collect());
        assert_eq!(addresses.len(), ADDRESSES_MAX);
    }

    #[test]
    fn backoff_grows_to_its_maximum_and_ends_with_success() {
        let addresses = addresses(&["http://a/", "http://b/"]);
        let now = Instant::now();
        let a = addresses.select(now);
        for _ in 0..20 {
            addresses.mark_failed(&a, now);
        }
        assert_eq!(addresses.select(now + BACKOFF_FIRST * 4).text, "http://b");
        let b = addresses.select(now);
        addresses.mark_failed(&b, now + BACKOFF_MAX);
        assert_eq!(addresses.select(now + BACKOFF_MAX).text, "http://a");
        addresses.mark_working(&b);
        addresses.mark_failed(&a, now);
        assert_eq!(addresses.select(now).text, "http://b");
    }

    #[test]
    fn loopback_and_unspecified_addresses_are_local() {
        for (text, local) in [
            ("http://127.0.0.1:1/", true),
            ("http://[::1]:1/", true),
            ("http://0.0.0.0:1/", true),
            ("http://localhost:1/", true),
            ("http://10.0.0.1:1/", false),
            ("http://node-1:1/", false),
        ] {
            assert_eq!(is_local(&url(text)), local, "{text}");
        }
    }
}
