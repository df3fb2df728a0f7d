use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{Address, Conflict, File, OrOff, SECOND, Switch, TimeSpan, Url, section};
use tidings_text::secret_url::SecretUrl;

section! {
    /// How this agent accepts the webhooks of other systems: see `docs/guides/inboxes.md`.
    #[section(inboxes)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct InboxesConfig {
        /// Whether this agent accepts deliveries to inboxes. A relay that accepts them stores the keys for checking
        /// their signatures in its data directory.
        #[setting(Switch)]
        enabled: bool = true,
        /// How long a delivery waits for the leader. After that, the agent writes it to its own
        /// disk and answers 202. Keep it well below the timeout of your senders: Sentry's is one
        /// second.
        #[setting(TimeSpan(Duration::from_millis(10)..=SECOND.saturating_mul(60)))]
        answer_within: Duration = tidings_api::INBOX_ANSWER_WITHIN,
        /// IP address and port that serve only deliveries, so that the HTTP API need not be exposed
        /// to senders. Port `0` picks a free port, which `listening.json` shows. The limits of
        /// `[http]` apply to this port separately. The HTTP API accepts deliveries in any case.
        #[setting(OrOff(Address), flag("--inbox-listen"))]
        address: Option<SocketAddr> = None,
        /// How senders reach the inboxes, such as `https://hooks.example` behind a load balancer.
        /// `tidings inbox` prints addresses that begin with it. `"off"` uses the host that the
        /// command has connected to.
        #[setting(OrOff(Url))]
        url: Option<SecretUrl> = None,
        /// PEM file with the certificate of `inboxes.address`, followed by any intermediate
        /// certificates. `"off"` uses no TLS. The agent reads the file again when it changes.
        #[setting(OrOff(File))]
        tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `inboxes.tls_cert`. With `"off"`, the file of the certificate must contain
        /// the key.
        #[setting(OrOff(File))]
        tls_key: Option<PathBuf> = None,
    }
}

impl InboxesConfig {
    /// The first setting that would have no effect, or a wrong one.
    pub(crate) fn conflict(&self) -> Option<Conflict> {
        let is_origin = |url: &str| {
            let parsed = url.parse::<http::Uri>();
            parsed.is_ok_and(|it| matches!(it.scheme_str(), Some("http" | "https")))
                && !url.contains(['?', '#'])
        };
        let (name, problem) = if self.address.is_some() && !self.enabled {
            (
                "inboxes.address",
                "is set, but inboxes.enabled is false; remove one of them",
            )
        } else if self.tls_cert.is_some() && self.address.is_none() {
            (
                "inboxes.tls_cert",
                "is set, but inboxes.address is not; the port of the HTTP API uses http.tls_cert",
            )
        } else if self.tls_key.is_some() && self.tls_cert.is_none() {
            (
                "inboxes.tls_key",
                "is set, but inboxes.tls_cert is not; set it to the file with the certificate",
            )
        } else if !self.url.iter().all(|url| is_origin(url.reveal())) {
            (
                "inboxes.url",
                "is not an address such as https://hooks.example",
            )
        } else {
            return None;
        };
        Some(Conflict::of(name, problem))
    }
}
