use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_raft::PeersLimits;
use tidings_settings::{
    Address, DAY, File, GIB, HostPort, HostPorts, MIB, OrOff, SECOND, Size, Switch, TimeSpan,
    section,
};

section! {
    /// Connections between servers. A server accepts 256 connections from the servers of its cluster, and 64 from
    /// servers that want to join. It also accepts 64 connections that have not identified themselves yet, and gives
    /// each 3 seconds to do so. When these 64 are in use, a new connection replaces the oldest.
    #[section(peers)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct PeersConfig {
        /// IP address and port at which a server listens for other servers. Port `0` picks a free
        /// port, which `listening.json` shows. If other machines can reach the address,
        /// `peers.secret_file`, `peers.tls_cert` or `peers.insecure = true` is required.
        #[setting(Address, flag("--peer"))]
        address: SocketAddr = PEERS_ADDRESS_DEFAULT,
        /// Host and port at which other servers reach `peers.address`, if they differ from the
        /// address itself. Required if the address is `0.0.0.0` or `[::]`. Port `0` stands for the
        /// port that the server listens on.
        #[setting(OrOff(HostPort))]
        advertise: Option<String> = None,
        /// Addresses through which this agent finds its cluster: the `peers.address` of a server, or the `serf.bind` of
        /// any agent. One address is enough, because the agent learns the others from there. The list may contain this
        /// agent's own address. Host names are resolved again whenever a member or a server is missing.
        #[setting(HostPorts, flag("--join"))]
        join: Vec<String> = Vec::new(),
        /// File with a secret of at least 16 characters, the same on all servers of the cluster. Servers then connect
        /// with TLS 1.3, and only accept others that know the secret. Agents that find servers through their peer
        /// addresses need it too. Create it with `openssl rand -hex 32`. The file can have several secrets, one on each
        /// line: the server uses the first, and accepts all of them. The server reads the file again when it changes.
        /// Cannot be combined with `peers.tls_cert`. If neither is set, servers at loopback addresses use the token in
        /// `http.token_file` as their secret, if there is one.
        #[setting(OrOff(File))]
        secret_file: Option<PathBuf> = None,
        /// PEM file with this server's certificate, followed by any intermediate certificates. If
        /// this setting, `peers.tls_key` and `peers.tls_ca` are set, servers connect with mutual
        /// TLS 1.3. The certificate must allow both *server authentication* and *client
        /// authentication*. Host names in it are not checked. Certificates that `tidings tls`
        /// creates for agents can find servers, but not act as one.
        #[setting(OrOff(File))]
        tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `peers.tls_cert`.
        #[setting(OrOff(File))]
        tls_key: Option<PathBuf> = None,
        /// PEM file with the certificates of the authority that signs for the servers of this cluster. Use an authority
        /// that signs nothing else, because anyone with a certificate from it can act as a server. The only exception
        /// is a certificate for agents, which has the DNS name `agent.tidings.internal` but not
        /// `server.tidings.internal`.
        #[setting(OrOff(File))]
        tls_ca: Option<PathBuf> = None,
        /// Allows the server to listen without a secret or a certificate, at a `peers.address` that other machines can
        /// reach. Anyone who can connect may then join the cluster, read everything and write anything.
        #[setting(Switch)]
        insecure: bool = false,
        /// Memory for messages from other servers that are being received or processed, for all connections together.
        /// Beyond it, the server closes the connection with an error, and the other server connects again. Votes,
        /// heartbeats and single events do not count: each connection has 128 KiB of its own for them. A message that
        /// is larger than the limit is accepted if it is the only one.
        #[setting(Size(64 * MIB..=64 * GIB))]
        buffered_bytes: usize = PeersLimits::default().buffered_bytes_max,
        /// Largest difference between the clocks of a server and the leader. A server that exceeds
        /// it cannot join. If a server exceeds it later, the log contains a warning. The metric
        /// `tidings_server_clock_skew_milliseconds` shows the difference.
        #[setting(TimeSpan(SECOND..=DAY))]
        clock_skew: Duration = PeersLimits::default().clock_skew_max,
    }
    other_fields {
        /// Whether to use a free port if the one of `address` is in use. `--dev` turns it on unless
        /// an address is configured.
        free_port_when_taken: bool,
    }
}

/// The port next to that of the HTTP API.
pub const PEERS_ADDRESS_DEFAULT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7481);
