use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{
    Count, File, GIB, HOUR, HttpServers, KIB, OrOff, SECOND, Size, Text, TimeSpan, section,
};

section! {
    /// How a relay works with servers. An agent is a relay if `server.enabled` is false and
    /// `peers.join` or `relay.servers` names servers. It stores no timeline: it forwards the events
    /// that it receives, and shares streams among its readers. It reads the files of the token and
    /// the certificates again when they change.
    #[section(relay)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct RelayConfig {
        /// Addresses of the HTTP API of servers. One address is enough, because the relay learns the others from that
        /// server. Without this setting, the relay finds servers through `peers.join`, and the servers must advertise
        /// an HTTP address: see `http.advertise`.
        #[setting(HttpServers)]
        servers: Vec<String> = Vec::new(),
        /// File with the token that the relay sends to servers. With `"off"`, it sends the token in `http.token_file`,
        /// which is the one that its own clients need.
        #[setting(OrOff(File), reloadable)]
        token_file: Option<PathBuf> = None,
        /// PEM file with the CA certificates to trust for servers at `https://` addresses. `"off"`
        /// uses `peers.tls_ca`, or the system's CA certificates if that is not set either.
        #[setting(OrOff(File), reloadable)]
        tls_ca: Option<PathBuf> = None,
        /// PEM file with the certificate that authenticates the relay to servers, if they require
        /// one. `"off"` uses `peers.tls_cert` and `peers.tls_key`.
        #[setting(OrOff(File), reloadable)]
        tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `relay.tls_cert`. With `"off"`, the file of the certificate must contain
        /// the key.
        #[setting(OrOff(File), reloadable)]
        tls_key: Option<PathBuf> = None,
        /// Name in the certificates of the servers. `"off"` expects the host of each address.
        #[setting(OrOff(Text), reloadable)]
        tls_server_name: Option<String> = None,
        /// How long the relay waits for the servers to store a published event. After this time, it answers the
        /// publisher that the event is in the spool on its own disk, and sends the event later. Use more time than a
        /// leader election takes, so that this happens rarely.
        #[setting(TimeSpan(SECOND..=HOUR))]
        answer_within: Duration = defaults().answer_within,
        /// Number of streams from servers that are open at the same time. Readers of the same
        /// topics share one. If the limit is reached, readers of other topics share a stream of all
        /// events.
        #[setting(Count(1..=10_000))]
        upstreams_max: usize = defaults().upstreams_max,
        /// Memory for the newest frames of one filter, shared by its readers. A reader that falls further behind uses a
        /// separate stream until it has caught up. If readers use more than 16 different filters, 16 times this size is
        /// divided among the filters, but each gets at least 256 KiB.
        #[setting(Size(64 * KIB..=64 * GIB))]
        ring_bytes: usize = defaults().ring_bytes,
    }
    other_fields {
        /// Whether the agent stores a timeline of its own if it joins a pool without servers.
        /// `--dev` turns it on.
        own_timeline_without_servers: bool,
    }
}

pub(super) fn defaults() -> tidings_relay::RelayConfig {
    tidings_relay::RelayConfig::new(PathBuf::new())
}
