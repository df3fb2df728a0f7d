pub(crate) mod token;

use std::time::Duration;

use tidings_delivery::DeliveryPolicy;
use tidings_encoding::Limits;
use tidings_raft::QueueLimits;
use tidings_rules::LinkTemplate;

use crate::config::token::Token;
use crate::protocol::cors::Origin;
use crate::protocol::trusted_proxies::TrustedProxies;

/// Configuration of the HTTP API, including all its limits.
#[derive(Clone, Debug)]
pub struct ApiConfig {
    /// `Node` of events that are published without one; also shown in `/v1/status`.
    pub node_name: String,
    /// Version in `/v1/status` and `/v1/openapi.json`.
    pub version: String,
    /// Commit in `/v1/status`. Default none.
    pub commit: Option<String>,
    /// Region that clients of Nomad may name in `region=`. Default `global`, as in Nomad.
    pub region: String,
    /// Maximum size of events and transactions.
    pub limits: Limits,
    /// Connections, requests and authorization.
    pub http: HttpConfig,
    /// Event streams: lines, Server-Sent Events and WebSockets.
    pub stream: StreamConfig,
    /// Publishing.
    pub publish: PublishConfig,
    /// Reading and restoring the state.
    pub state: StateConfig,
    /// Which webhooks this server may deliver to. The response to `PUT /v1/webhooks/{name}` warns about others.
    pub delivery: DeliveryPolicy,
    /// Links from events to other tools.
    pub links: Vec<LinkConfig>,
    /// Whether the server has no other route than that of deliveries to inboxes. Default false.
    pub only_inboxes: bool,
}

impl Default for ApiConfig {
    fn default() -> ApiConfig {
        ApiConfig {
            node_name: String::from("tidings"),
            version: String::from(env!("CARGO_PKG_VERSION")),
            commit: None,
            region: String::from("global"),
            limits: Limits::default(),
            http: HttpConfig::default(),
            stream: StreamConfig::default(),
            publish: PublishConfig::default(),
            state: StateConfig::default(),
            delivery: DeliveryPolicy::default(),
            links: Vec::new(),
            only_inboxes: false,
        }
    }
}

/// A link from events to another tool.
#[derive(Clone, Debug)]
pub struct LinkConfig {
    /// What the page shows.
    pub title: String,
    /// Events that lack one of its fields have no such link.
    pub url: LinkTemplate,
    /// The topics whose events have the link; all if it is empty.
    pub topics: Vec<String>,
}

/// Limits of connections and requests, and authorization.
#[derive(Clone, Debug)]
pub struct HttpConfig {
    /// The token that requests need. Without one, every request is permitted, so bind the listener to
    /// loopback only. Default none.
    pub token: Option<Token>,
    /// Time limit for the head of a request, and for the idle time between requests. Default 10 s.
    pub header_timeout: Duration,
    /// Concurrent connections; further ones get `503` and are closed. Default 16,384.
    pub connections_max: usize,
    /// How many of them one address may have; further ones get `503`. Default [`ClientShare::Half`].
    pub connections_per_address_max: ClientShare,
    /// Requests per second of one token, or of one address without a token; further ones get `429`. Default none.
    pub requests_per_second_max: Option<u64>,
    /// Bytes per second in the bodies of these requests. Larger bodies are read more slowly, and further requests get
    /// `429`. Default none.
    pub request_bytes_per_second_max: Option<u64>,
    /// The same for all tokens of one team together. Default none.
    pub team_bytes_per_second_max: Option<u64>,
    /// Whether a team may store only its share of entries, webhooks, counters, inboxes and types. Default true.
    pub team_quotas: bool,
    /// How long a client may leave sent data unread before its connection is closed. Default 40 s
    /// (Nomad: heartbeat + 10 s).
    pub write_stall: Duration,
    /// Time for requests in flight at shutdown, after all streams were ended. Default 5 s.
    pub shutdown_grace: Duration,
    /// Size of a request's head; larger ones get `431`. Default 32 KiB: enough for a percent-encoded filter of
    /// 2 KiB and many topics.
    pub header_bytes_max: usize,
    /// Concurrent requests on an HTTP/2 connection. Default 16, because each may have a response in memory that
    /// the client does not read.
    pub http2_streams_max: u32,
    /// Host names that requests without a token may use, in addition to `localhost` and IP addresses. This
    /// stops web pages that resolve their own name to this machine (DNS rebinding). Default none.
    pub host_names: Vec<String>,
    /// Origins whose pages may read in a browser (CORS). Default none.
    pub cors_origins: Vec<Origin>,
    /// Reverse proxies whose `X-Forwarded-For` counts for limits, logs and the audit log. Default none.
    pub trusted_proxies: TrustedProxies,
    /// Size of a query string. Default 16 KiB.
    pub query_bytes_max: usize,
}

/// How much of what all clients share one client may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientShare {
    /// Half of the limit for all clients. Loopback addresses, which all clients of a proxy on this machine have, may use
    /// all of it.
    #[default]
    Half,
    /// This number, also for loopback addresses.
    Max(usize),
    /// All of it.
    Off,
}

impl ClientShare {
    /// The limit of one client, if `all` is the limit for all.
    pub(crate) fn of(self, all: usize, is_loopback: bool) -> usize {
        match self {
            ClientShare::Half if !is_loopback => all.div_ceil(2),
            ClientShare::Max(max) => max,
            ClientShare::Half | ClientShare::Off => usize::MAX,
        }
    }
}

impl Default for HttpConfig {
    fn default() -> HttpConfig {
        HttpConfig {
            token: None,
            header_timeout: Duration::from_secs(10),
            connections_max: 16_384,
            connections_per_address_max: ClientShare::Half,
            requests_per_second_max: None,
            request_bytes_per_second_max: None,
            team_bytes_per_second_max: None,
            team_quotas: true,
            write_stall: Duration::from_secs(40),
            shutdown_grace: Duration::from_secs(5),
            header_bytes_max: 32 << 10,
            http2_streams_max: 16,
            host_names: Vec::new(),
            cors_origins: Vec::new(),
            trusted_proxies: TrustedProxies::default(),
            query_bytes_max: 16 << 10,
        }
    }
}

/// Limits and defaults of event streams.
#[derive(Clone, Debug)]
pub struct StreamConfig {
    /// Whether clients may follow events. Default true.
    pub enabled: bool,
    /// Number of newest frames that a subscriber gets if it names no index. Default 100 (Nomad:
    /// `event_buffer_size`). Frames that do not match its filter count too.
    pub backlog_frames: u64,
    /// Time between heartbeats. Default 30 s, as in Nomad, whose clients expect at most that.
    pub heartbeat: Duration,
    /// Concurrent streams; further ones get `503`. Default 16,384.
    pub streams_max: u64,
    /// How many of them one token may have, or one address without a token; further ones get `503`. Default
    /// [`ClientShare::Half`].
    pub streams_per_client_max: ClientShare,
    /// `topic=` parameters of a request. Default 256.
    pub topics_max: usize,
    /// How long the server waits for the client's Close after its own. Default 2 s.
    pub websocket_close_wait: Duration,
}

impl Default for StreamConfig {
    fn default() -> StreamConfig {
        StreamConfig {
            enabled: true,
            backlog_frames: 100,
            heartbeat: Duration::from_secs(30),
            streams_max: 16_384,
            streams_per_client_max: ClientShare::Half,
            topics_max: 256,
            websocket_close_wait: Duration::from_secs(2),
        }
    }
}

/// Limits of publishing.
#[derive(Clone, Debug)]
pub struct PublishConfig {
    /// Body of a request, except for `application/x-ndjson`. Default 8 MiB: a transaction may have 4 MiB once
    /// white space and escapes are removed.
    pub body_bytes: usize,
    /// Line of an `application/x-ndjson` body. Default 8 MiB, for the same reason.
    pub line_bytes: usize,
    /// Received bytes per group of commands. Default 256 KiB.
    pub group_bytes: usize,
    /// Groups of one `application/x-ndjson` request that may wait for the timeline. Default 64.
    pub groups_in_flight: usize,
    /// Size of those groups. Default 4 MiB. A single group may be larger.
    pub bytes_in_flight: usize,
    /// The limits of the timeline's queue, of which each team gets a share.
    pub queue: QueueLimits,
    /// How long an `application/x-ndjson` request waits while the timeline is overloaded, before its lines get
    /// an error. Default 10 s.
    pub overload_wait: Duration,
    /// How long a body may pause. Default 30 s. Does not apply to `application/x-ndjson` between lines.
    pub body_pause: Duration,
    /// Time limit for a whole body, and for one line of an `application/x-ndjson` body. Default 120 s.
    pub body_timeout: Duration,
    /// Memory for the bodies of all requests together, and for what they become; beyond it requests get `503`.
    /// Default 256 MiB.
    pub buffered_bytes: u64,
}

impl Default for PublishConfig {
    fn default() -> PublishConfig {
        PublishConfig {
            body_bytes: 8 << 20,
            line_bytes: 8 << 20,
            group_bytes: 256 << 10,
            groups_in_flight: 64,
            bytes_in_flight: 4 << 20,
            queue: QueueLimits::default(),
            overload_wait: Duration::from_secs(10),
            body_pause: Duration::from_secs(30),
            body_timeout: Duration::from_secs(120),
            buffered_bytes: 256 << 20,
        }
    }
}

/// Limits of reading and restoring the state.
#[derive(Clone, Debug)]
pub struct StateConfig {
    /// Default and maximum wait of a blocking query. Default 300 s, as in Nomad. Up to a sixteenth is added, so
    /// that queries do not all return at once.
    pub wait_max: Duration,
    /// Entries of a page. Default 10,000. A longer list ends with a token for the next page, even if the client
    /// did not ask for pages.
    pub page_entries_max: usize,
    /// Size of a page; the last entry may exceed it. Default 16 MiB.
    pub page_bytes_max: usize,
    /// Entries that one request may search before its page ends. Default 200,000.
    pub scan_entries_max: usize,
    /// Size of the state in a snapshot to restore. Decoding needs twice as much memory. Default 1 GiB.
    pub restore_bytes_max: u64,
}

impl Default for StateConfig {
    fn default() -> StateConfig {
        StateConfig {
            wait_max: Duration::from_secs(300),
            page_entries_max: 10_000,
            page_bytes_max: 16 << 20,
            scan_entries_max: 200_000,
            restore_bytes_max: 1 << 30,
        }
    }
}
