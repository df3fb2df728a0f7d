use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_api::HttpConfig as Api;
use tidings_settings::{
    Address, Count, File, HOUR, HostNames, HostPort, KIB, List, MIB, OrAuto, OrOff, SECOND, Size,
    Switch, TIB, TimeSpan, section,
};

section! {
    /// The HTTP API.
    #[section(http)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct HttpConfig {
        /// IP address and port of the HTTP API. Port `0` picks a free port, which `listening.json`
        /// in the data directory shows. If other machines can reach the address, `http.token_file`
        /// or `http.insecure = true` is required.
        #[setting(Address, flag("--http"))]
        address: SocketAddr = HTTP_ADDRESS_DEFAULT,
        /// Host and port at which clients reach this server. The other servers send it to clients
        /// that ask for the list of servers. `"off"` uses `http.address`, if other machines can
        /// reach it; for `0.0.0.0` and `[::]`, it uses the host of `peers.advertise`.
        #[setting(OrOff(HostPort))]
        advertise: Option<String> = None,
        /// File with the token that every request must carry (`Authorization: Bearer …`). The token
        /// has at least 16 characters; white space around it is ignored. `"off"` requires no token.
        #[setting(OrOff(File), reloadable)]
        token_file: Option<PathBuf> = None,
        /// Allows the HTTP API without a token, at an `http.address` that other machines can reach. Anyone who can
        /// connect may then read and publish.
        #[setting(Switch)]
        insecure: bool = false,
        /// PEM file with the certificate of the HTTP API, followed by any intermediate
        /// certificates. The API then uses TLS 1.2 or 1.3, and clients need addresses that begin
        /// with `https://`. `"off"` uses no TLS. The agent reads the file again when it changes.
        #[setting(OrOff(File))]
        tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `http.tls_cert`. With `"off"`, the file of the certificate must contain the
        /// key.
        #[setting(OrOff(File))]
        tls_key: Option<PathBuf> = None,
        /// PEM file with the certificates of an authority. Clients then need a certificate that it
        /// has signed, in addition to a token. `"off"` requires no certificate.
        #[setting(OrOff(File))]
        tls_client_ca: Option<PathBuf> = None,
        /// How long a client may take to send the header of a request. Then the connection is
        /// closed.
        #[setting(TimeSpan(SECOND..=Duration::from_secs(300)), reloadable)]
        header_timeout: Duration = Api::default().header_timeout,
        /// Connections open at the same time. Further ones are answered with 503 and closed. Each
        /// connection needs a file descriptor; the agent raises its limit of open files to the hard
        /// limit.
        #[setting(Count(1..=1_000_000), reloadable)]
        connections_max: usize = Api::default().connections_max,
        /// Connections that one address may have open at the same time, so that a single client cannot take all of
        /// them. Further ones are answered with 503 and closed. IPv6 addresses in the same /64 network count as one.
        /// `"auto"` is half of `http.connections_max`, and does not limit loopback addresses, because all clients of a
        /// proxy on this machine share such an address. If clients connect through a proxy, name it in
        /// `http.trusted_proxies`.
        #[setting(OrOff(OrAuto(Count(1..=1_000_000))), reloadable)]
        connections_per_address_max: Option<Option<usize>> = Some(None),
        /// Requests per second of one token, or of one address if the requests have no token of
        /// their own. Further ones are answered with 429 and the time to wait. After a pause, a
        /// client may send the requests of one second at once.
        #[setting(OrOff(Count(1..=10_000_000)), reloadable)]
        requests_per_second_max: Option<u64> = Api::default().requests_per_second_max,
        /// Bytes per second in the bodies of the requests of one token or address, such as
        /// published events. A larger body is read more slowly, and further requests are answered
        /// with 429 until the rate is below the limit.
        #[setting(OrOff(Size(64 * KIB..=TIB)), reloadable)]
        request_bytes_per_second_max: Option<u64> = Api::default().request_bytes_per_second_max,
        /// Bytes per second in the bodies of the requests of all tokens of one team together. The history and the list
        /// of recent event ids have a limited size, so this also limits how quickly one team can displace the events
        /// and ids of the others.
        #[setting(OrOff(Size(64 * KIB..=TIB)), reloadable)]
        team_bytes_per_second_max: Option<u64> = Api::default().team_bytes_per_second_max,
        /// Whether a team may store only its share of entries, webhooks, counters, inboxes and event types: see
        /// `docs/reference/shares.md`. `"auto"` means `true`, unless tidings 0.3.0 or older created the data directory.
        /// Give all servers the same value.
        #[setting(OrAuto(Switch), reloadable)]
        team_quotas: Option<bool> = None,
        /// How long a client may read nothing before its connection is closed. A client that reads
        /// slowly is not disconnected: it continues from disk.
        #[setting(TimeSpan(SECOND..=HOUR), reloadable)]
        write_stall: Duration = Api::default().write_stall,
        /// How long running requests may continue after the agent is asked to stop. Streams end
        /// immediately, after a complete line.
        #[setting(TimeSpan(Duration::ZERO..=HOUR), reloadable)]
        shutdown_grace: Duration = Api::default().shutdown_grace,
        /// Host names of this agent. If no token is set, requests for a host other than these
        /// names, `localhost` or an IP address are rejected with 403. This protects the agent
        /// against web pages that let their own name resolve to this machine.
        #[setting(HostNames, reloadable)]
        host_names: Vec<String> = Api::default().host_names,
        /// Origins whose web pages may read from this agent in a browser, over HTTP and WebSocket
        /// (CORS). They cannot write. Without a token, the pages can read everything.
        #[setting(ORIGINS, reloadable)]
        cors_origins: Vec<String> = Vec::new(),
        /// Addresses and networks of reverse proxies that set `X-Forwarded-For`. For their
        /// requests, limits, the log and the audit log use the last address in that header that is
        /// not such a proxy. The header of other senders is ignored.
        #[setting(NETWORKS, reloadable)]
        trusted_proxies: Vec<String> = Vec::new(),
        /// Size of a request's header, including the query string. A larger one is answered with
        /// 431.
        #[setting(Size(8 * KIB..=MIB), reloadable)]
        header_bytes_max: usize = Api::default().header_bytes_max,
        /// Concurrent requests on one HTTP/2 connection.
        #[setting(Count(1..=10_000), reloadable)]
        http2_streams_max: u32 = Api::default().http2_streams_max,
    }
    other_fields {
        /// Whether to use a free port if the one of `address` is in use. `--dev` turns it on unless
        /// an address is configured.
        free_port_when_taken: bool,
        /// Whether a token file that every user can read only causes a warning, at any address. It
        /// is on for a data directory of the first release.
        allows_readable_token_file: bool,
    }
}

const ORIGINS: List = List {
    what: "origins of web pages",
    example: "https://dashboard.example",
    is_valid: |text| text.parse::<tidings_api::Origin>().is_ok(),
};

const NETWORKS: List = List {
    what: "IP addresses and networks",
    example: "10.0.0.0/8",
    is_valid: |text| tidings_api::TrustedProxies::parse([text]).is_some(),
};

/// The address that clients use by default.
pub const HTTP_ADDRESS_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7480);
