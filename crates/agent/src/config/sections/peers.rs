use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_raft::PeersLimits;
use tidings_settings::{
    Address, DAY, File, GIB, HostPort, HostPorts, MIB, OrOff, SECOND, Section, Setting, Size,
    Switch, TimeSpan,
};

/// `[peers]`: connections between servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeersConfig {
    /// Address at which a server listens for other servers. Port 0 picks a free port.
    pub address: SocketAddr,
    /// Whether to use a free port if the one of `address` is in use. No setting controls this: `--dev`
    /// turns it on unless an address is configured.
    pub free_port_when_taken: bool,
    /// `HOST:PORT` at which other servers reach this one. `None` advertises the address itself.
    pub advertise: Option<String>,
    /// `HOST:PORT` of some members or servers. They know the others.
    pub join: Vec<String>,
    /// File with a secret that all servers of the cluster share, instead of certificates.
    pub secret_file: Option<PathBuf>,
    /// PEM file with this server's certificate and any intermediate certificates.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of the certificate.
    pub tls_key: Option<PathBuf>,
    /// PEM file with the certificates of the authority that signs for servers.
    pub tls_ca: Option<PathBuf>,
    /// Allows an address that other machines can reach without TLS.
    pub insecure: bool,
    /// Memory for messages from other servers, for all connections together.
    pub buffered_bytes: usize,
    /// Largest difference between the clocks of a server and the leader.
    pub clock_skew: Duration,
}

/// DESIGN: the port next to that of the HTTP API.
pub const PEERS_ADDRESS_DEFAULT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7481);

impl Default for PeersConfig {
    fn default() -> PeersConfig {
        let limits = PeersLimits::default();
        PeersConfig {
            address: PEERS_ADDRESS_DEFAULT,
            free_port_when_taken: false,
            advertise: None,
            join: Vec::new(),
            secret_file: None,
            tls_cert: None,
            tls_key: None,
            tls_ca: None,
            insecure: false,
            buffered_bytes: limits.buffered_bytes_max,
            clock_skew: limits.clock_skew_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<PeersConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "peers",
    description: "Connections between servers.",
    instances: None,
    settings: &[
        Setting::new(
            "peers.address",
            &Field::new(|c| &mut c.address, Address),
            "IP address and port at which a server listens for other servers. Port `0` picks a \
             free port, which `listening.json` shows. If other machines can reach the address, \
             `peers.secret_file`, `peers.tls_cert` or `peers.insecure = true` is required.",
        )
        .flag("--peer"),
        Setting::new(
            "peers.advertise",
            &Field::new(|c| &mut c.advertise, OrOff(HostPort)),
            "Host and port at which other servers reach `peers.address`, if they differ from the \
             address itself. Required if the address is `0.0.0.0` or `[::]`. Port `0` stands for \
             the port that the server listens on.",
        ),
        Setting::new(
            "peers.join",
            &Field::new(|c| &mut c.join, HostPorts),
            "Addresses of members of the pool (`serf.bind`) or of servers (`peers.address`). One \
             is enough, because it knows the others. The list may contain this agent's own \
             address. Host names are resolved again whenever a member or a server is missing.",
        )
        .flag("--join"),
        Setting::new(
            "peers.secret_file",
            &Field::new(|c| &mut c.secret_file, OrOff(File)),
            "File with a secret of at least 16 characters, the same on all servers of the cluster. \
             Servers then connect with TLS 1.3, and only accept others that know the secret. \
             Agents that find servers through their peer addresses need it too. Create it with \
             `openssl rand -hex 32`. The file can have several secrets, one a line: the server \
             uses the first, and accepts all. It is read again when it changes. Cannot be combined with \
             `peers.tls_cert`. Without both, servers at loopback addresses use the token in \
             `http.token_file`, if there is one.",
        ),
        Setting::new(
            "peers.tls_cert",
            &Field::new(|c| &mut c.tls_cert, OrOff(File)),
            "PEM file with this server's certificate, followed by any intermediate certificates. \
             If this setting, `peers.tls_key` and `peers.tls_ca` are set, servers connect with \
             mutual TLS 1.3. The certificate must allow both *server authentication* and *client \
             authentication*. Host names in it are not checked. Certificates that `tidings tls` \
             creates for agents can find servers, but not act as one.",
        ),
        Setting::new(
            "peers.tls_key",
            &Field::new(|c| &mut c.tls_key, OrOff(File)),
            "PEM file with the private key of `peers.tls_cert`.",
        ),
        Setting::new(
            "peers.tls_ca",
            &Field::new(|c| &mut c.tls_ca, OrOff(File)),
            "PEM file with the certificates of the authority that signs for the servers of this \
             cluster. Use an authority that signs for nothing else: anyone with a certificate \
             from it can act as a server.",
        ),
        Setting::new(
            "peers.insecure",
            &Field::new(|c| &mut c.insecure, Switch),
            "Allows an address that other machines can reach without protection. Anyone who can \
             connect may then join the cluster, read everything and write anything.",
        ),
        Setting::new(
            "peers.buffered_bytes",
            &Field::new(|c| &mut c.buffered_bytes, Size(64 * MIB..=64 * GIB)),
            "Memory for messages from other servers that are being received or processed, for \
             all connections together. Beyond it, the server closes the connection with an \
             error, and the other server connects again. Votes, heartbeats and single events \
             have separate memory. A message that is larger than the limit is accepted if it is \
             the only one.",
        ),
        Setting::new(
            "peers.clock_skew",
            &Field::new(|c| &mut c.clock_skew, TimeSpan(SECOND..=DAY)),
            "Largest difference between the clocks of a server and the leader. A server that \
             exceeds it cannot join. If a server exceeds it later, the log contains a warning. \
             The metric `tidings_server_clock_skew_milliseconds` shows the difference.",
        ),
    ],
};
