use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{
    Count, File, GIB, HOUR, HttpServers, KIB, OrOff, SECOND, Section, Setting, Size, Text, TimeSpan,
};

/// `[relay]`: how an agent without a timeline works with servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayConfig {
    /// Addresses of the HTTP API of some servers: `HOST:PORT`, which may follow `http://` or `https://`.
    pub servers: Vec<String>,
    /// File with the token for servers. `None`: that of the relay's own API.
    pub token_file: Option<PathBuf>,
    /// PEM file with the trusted CA certificates. `None`: those for peers, or those of the system.
    pub tls_ca: Option<PathBuf>,
    /// PEM file with the relay's client certificate. `None`: that for peers.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    pub tls_key: Option<PathBuf>,
    /// Name in the certificates of the servers. `None`: the host of their address.
    pub tls_server_name: Option<String>,
    /// Whether the agent stores a timeline of its own if it joins a pool without servers. No setting controls this:
    /// `--dev` turns it on.
    pub own_timeline_without_servers: bool,
    /// How long a publisher waits for the timeline before the relay stores its event in the spool.
    pub answer_within: Duration,
    /// Number of streams from servers that readers share.
    pub upstreams_max: usize,
    /// Memory for the newest frames of one filter.
    pub ring_bytes: usize,
}

impl Default for RelayConfig {
    fn default() -> RelayConfig {
        let relay = tidings_relay::RelayConfig::new(PathBuf::new());
        RelayConfig {
            servers: Vec::new(),
            token_file: None,
            tls_ca: None,
            tls_cert: None,
            tls_key: None,
            tls_server_name: None,
            own_timeline_without_servers: false,
            answer_within: relay.answer_within,
            upstreams_max: relay.upstreams_max,
            ring_bytes: relay.ring_bytes,
        }
    }
}

type Field<T, F> = tidings_settings::Field<RelayConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "relay",
    description: "How a relay works with servers. An agent is a relay if `server.enabled` is \
                  false and `peers.join` or `relay.servers` names servers. It stores no timeline: \
                  it forwards the events that it receives, and shares streams among its readers. \
                  It reads the files of the token and the certificates again when they change.",
    instances: None,
    settings: &[
        Setting::new(
            "relay.servers",
            &Field::new(|c| &mut c.servers, HttpServers),
            "Addresses of the HTTP API of servers. One is enough, because it knows the others. \
             Without this setting, the relay finds servers through `peers.join`, and the servers \
             must advertise an HTTP address: see `http.advertise`.",
        ),
        Setting::reloadable(
            "relay.token_file",
            &Field::new(|c| &mut c.token_file, OrOff(File)),
            "File with the token for servers. `\"off\"` uses the token in `http.token_file`, which \
             clients of the relay need.",
        ),
        Setting::reloadable(
            "relay.tls_ca",
            &Field::new(|c| &mut c.tls_ca, OrOff(File)),
            "PEM file with the CA certificates to trust for servers at `https://` addresses. \
             `\"off\"` uses `peers.tls_ca`, or the system's CA certificates if that is not set either.",
        ),
        Setting::reloadable(
            "relay.tls_cert",
            &Field::new(|c| &mut c.tls_cert, OrOff(File)),
            "PEM file with the certificate that authenticates the relay to servers, if they \
             require one. `\"off\"` uses `peers.tls_cert` and `peers.tls_key`.",
        ),
        Setting::reloadable(
            "relay.tls_key",
            &Field::new(|c| &mut c.tls_key, OrOff(File)),
            "PEM file with the private key of `relay.tls_cert`. `\"off\"`: the file of the \
             certificate contains it.",
        ),
        Setting::reloadable(
            "relay.tls_server_name",
            &Field::new(|c| &mut c.tls_server_name, OrOff(Text)),
            "Name in the certificates of the servers. `\"off\"` expects the host of each address.",
        ),
        Setting::new(
            "relay.answer_within",
            &Field::new(|c| &mut c.answer_within, TimeSpan(SECOND..=HOUR)),
            "How long a publisher waits for the timeline before the relay answers that the event \
             is stored in the spool. Use more time than a leader election takes, so that this \
             happens rarely.",
        ),
        Setting::new(
            "relay.upstreams_max",
            &Field::new(|c| &mut c.upstreams_max, Count(1..=10_000)),
            "Number of streams from servers that are open at the same time. Readers of the same \
             topics share one. If the limit is reached, readers of other topics share a stream \
             of all events.",
        ),
        Setting::new(
            "relay.ring_bytes",
            &Field::new(|c| &mut c.ring_bytes, Size(64 * KIB..=64 * GIB)),
            "Memory for the newest frames of one filter, shared by its readers. A reader that \
             falls further behind uses a separate stream until it has caught up. More than 16 \
             filters share 16 times this size, but each gets at least 256 KiB.",
        ),
    ],
};
