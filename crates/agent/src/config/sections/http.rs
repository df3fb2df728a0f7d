use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{
    Address, Count, File, HOUR, HostNames, HostPort, KIB, List, MIB, OrAuto, OrOff, SECOND,
    Section, Setting, Size, Switch, TIB, TimeSpan,
};

/// `[http]`: the HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Address of the API. Port 0 picks a free port.
    pub address: SocketAddr,
    /// `HOST:PORT` at which clients reach this server. `None`: derived from the addresses.
    pub advertise: Option<String>,
    /// Whether to use a free port if the one of `address` is in use. No setting controls this: `--dev`
    /// turns it on unless an address is configured.
    pub free_port_when_taken: bool,
    /// Whether a token file that every user can read only causes a warning, at any address. No setting controls
    /// this: it is on for a data directory of the first release.
    pub allows_readable_token_file: bool,
    /// File with the bearer token that every request must carry.
    pub token_file: Option<PathBuf>,
    /// Allows an address that other machines can reach without a token.
    pub insecure: bool,
    /// PEM file with the certificate of the API and any intermediate certificates. `None`: no TLS.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with its private key. `None`: the file of the certificate contains it.
    pub tls_key: Option<PathBuf>,
    /// PEM file with the certificates of the authority that signs for clients. `None`: clients need no certificate.
    pub tls_client_ca: Option<PathBuf>,
    /// How long a client may take to send the header of a request.
    pub header_timeout: Duration,
    /// Connections open at the same time.
    pub connections_max: usize,
    /// Connections of one address. `None`: no limit. `Some(None)`: half of `connections_max`, except for loopback.
    pub connections_per_address_max: Option<Option<usize>>,
    /// Requests per second of one token or address.
    pub requests_per_second_max: Option<u64>,
    /// Bytes per second in the bodies of these requests.
    pub request_bytes_per_second_max: Option<u64>,
    /// How long a client may read nothing before its connection is closed.
    pub write_stall: Duration,
    /// How long running requests may continue after the agent is asked to stop.
    pub shutdown_grace: Duration,
    /// Host names that requests may use if no token is set.
    pub host_names: Vec<String>,
    /// Origins whose pages may read in a browser.
    pub cors_origins: Vec<String>,
    /// Addresses and networks of reverse proxies whose `X-Forwarded-For` names the client.
    pub trusted_proxies: Vec<String>,
    /// Size of a request's header.
    pub header_bytes_max: usize,
    /// Concurrent requests on one HTTP/2 connection.
    pub http2_streams_max: u64,
}

/// DESIGN: the address that clients use by default.
pub const HTTP_ADDRESS_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7480);

impl Default for HttpConfig {
    fn default() -> HttpConfig {
        let http = tidings_api::HttpConfig::default();
        HttpConfig {
            address: HTTP_ADDRESS_DEFAULT,
            advertise: None,
            free_port_when_taken: false,
            allows_readable_token_file: false,
            token_file: None,
            insecure: false,
            tls_cert: None,
            tls_key: None,
            tls_client_ca: None,
            header_timeout: http.header_timeout,
            connections_max: http.connections_max,
            connections_per_address_max: Some(None),
            requests_per_second_max: http.requests_per_second_max,
            request_bytes_per_second_max: http.request_bytes_per_second_max,
            write_stall: http.write_stall,
            shutdown_grace: http.shutdown_grace,
            host_names: http.host_names,
            cors_origins: Vec::new(),
            trusted_proxies: Vec::new(),
            header_bytes_max: http.header_bytes_max,
            http2_streams_max: u64::from(http.http2_streams_max),
        }
    }
}

type Field<T, F> = tidings_settings::Field<HttpConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "http",
    description: "The HTTP API.",
    instances: None,
    settings: &[
        Setting::new(
            "http.address",
            &Field::new(|c| &mut c.address, Address),
            "IP address and port of the HTTP API. Port `0` picks a free port, which \
             `listening.json` in the data directory shows. If other machines can reach the \
             address, `http.token_file` or `http.insecure = true` is required.",
        )
        .flag("--http"),
        Setting::new(
            "http.advertise",
            &Field::new(|c| &mut c.advertise, OrOff(HostPort)),
            "Host and port at which clients reach this server. The other servers send it to \
             clients that ask for the list of servers. `\"off\"` uses `http.address`, if other \
             machines can reach it; for `0.0.0.0` and `[::]`, it uses the host of \
             `peers.advertise`.",
        ),
        Setting::reloadable(
            "http.token_file",
            &Field::new(|c| &mut c.token_file, OrOff(File)),
            "File with the token that every request must carry (`Authorization: Bearer …`). The \
             token has at least 16 characters; white space around it is ignored. `\"off\"` \
             requires no token.",
        ),
        Setting::new(
            "http.insecure",
            &Field::new(|c| &mut c.insecure, Switch),
            "Allows an address that other machines can reach without a token. Anyone who can \
             connect may then read and publish.",
        ),
        Setting::new(
            "http.tls_cert",
            &Field::new(|c| &mut c.tls_cert, OrOff(File)),
            "PEM file with the certificate of the HTTP API, followed by any intermediate \
             certificates. The API then uses TLS 1.2 or 1.3, and clients need addresses that \
             begin with `https://`. `\"off\"` uses no TLS. The agent reads the file again \
             when it changes.",
        ),
        Setting::new(
            "http.tls_key",
            &Field::new(|c| &mut c.tls_key, OrOff(File)),
            "PEM file with the private key of `http.tls_cert`. `\"off\"`: the file of the \
             certificate contains it.",
        ),
        Setting::new(
            "http.tls_client_ca",
            &Field::new(|c| &mut c.tls_client_ca, OrOff(File)),
            "PEM file with the certificates of an authority. Clients then need a certificate that \
             it has signed, in addition to a token. `\"off\"` requires no certificate.",
        ),
        Setting::reloadable(
            "http.header_timeout",
            &Field::new(
                |c| &mut c.header_timeout,
                TimeSpan(SECOND..=Duration::from_secs(300)),
            ),
            "How long a client may take to send the header of a request. Then the connection is \
             closed.",
        ),
        Setting::reloadable(
            "http.connections_max",
            &Field::new(|c| &mut c.connections_max, Count(1..=1_000_000)),
            "Connections open at the same time. Further ones are answered with 503 and closed. \
             Each connection needs a file descriptor; the agent raises its limit of open files \
             to the hard limit.",
        ),
        Setting::reloadable(
            "http.connections_per_address_max",
            &Field::new(
                |c| &mut c.connections_per_address_max,
                OrOff(OrAuto(Count(1..=1_000_000))),
            ),
            "Connections that one address may have open at the same time, so that a single client \
             cannot take all of them. Further ones are answered with 503 and closed. IPv6 \
             addresses in the same /64 network count as one. `\"auto\"` is half of \
             `http.connections_max`, without a limit for loopback addresses, which all clients of \
             a proxy on this machine have. If clients connect through a proxy, name it in \
             `http.trusted_proxies`.",
        ),
        Setting::reloadable(
            "http.requests_per_second_max",
            &Field::new(
                |c| &mut c.requests_per_second_max,
                OrOff(Count(1..=10_000_000)),
            ),
            "Requests per second of one token, or of one address if the requests have no token of \
             their own. Further ones are answered with 429 and the time to wait. After a pause, a \
             client may send the requests of one second at once.",
        ),
        Setting::reloadable(
            "http.request_bytes_per_second_max",
            &Field::new(
                |c| &mut c.request_bytes_per_second_max,
                OrOff(Size(64 * KIB..=TIB)),
            ),
            "Bytes per second in the bodies of the requests of one token or address, such as \
             published events. A larger body is read more slowly, and further requests are \
             answered with 429 until the rate is below the limit.",
        ),
        Setting::reloadable(
            "http.write_stall",
            &Field::new(|c| &mut c.write_stall, TimeSpan(SECOND..=HOUR)),
            "How long a client may read nothing before its connection is closed. A client that \
             reads slowly is not disconnected: it continues from disk.",
        ),
        Setting::reloadable(
            "http.shutdown_grace",
            &Field::new(|c| &mut c.shutdown_grace, TimeSpan(Duration::ZERO..=HOUR)),
            "How long running requests may continue after the agent is asked to stop. Streams \
             end immediately, after a complete line.",
        ),
        Setting::reloadable(
            "http.host_names",
            &Field::new(|c| &mut c.host_names, HostNames),
            "Host names of this agent. If no token is set, requests for a host other than these \
             names, `localhost` or an IP address are rejected with 403. This protects the agent \
             against web pages that let their own name resolve to this machine.",
        ),
        Setting::reloadable(
            "http.cors_origins",
            &Field::new(
                |c| &mut c.cors_origins,
                List {
                    what: "origins of web pages",
                    example: "https://dashboard.example",
                    is_valid: |text| text.parse::<tidings_api::Origin>().is_ok(),
                },
            ),
            "Origins whose web pages may read from this agent in a browser, over HTTP and \
             WebSocket (CORS). They cannot write. Without a token, the pages can read everything.",
        ),
        Setting::reloadable(
            "http.trusted_proxies",
            &Field::new(
                |c| &mut c.trusted_proxies,
                List {
                    what: "IP addresses and networks",
                    example: "10.0.0.0/8",
                    is_valid: |text| tidings_api::TrustedProxies::parse([text]).is_some(),
                },
            ),
            "Addresses and networks of reverse proxies that set `X-Forwarded-For`. For their \
             requests, limits, the log and the audit log use the last address in that header that \
             is not such a proxy. The header of other senders is ignored.",
        ),
        Setting::reloadable(
            "http.header_bytes_max",
            &Field::new(|c| &mut c.header_bytes_max, Size(8 * KIB..=MIB)),
            "Size of a request's header, including the query string. A larger one is answered \
             with 431.",
        ),
        Setting::reloadable(
            "http.http2_streams_max",
            &Field::new(|c| &mut c.http2_streams_max, Count(1..=10_000)),
            "Concurrent requests on one HTTP/2 connection.",
        ),
    ],
};
