use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{
    Address, Choice, Count, DAY, File, HostPort, KIB, List, OrOff, SECOND, Secret, Section,
    Setting, Switch, Text, TimeSpan, YEAR,
};

/// `[serf]`: the pool of members, which real Serf agents can belong to as well. The settings have the names
/// of Serf's own configuration.
///
/// A setting that is `None` or empty leaves the value to `config_file`, or to Serf's default.
#[derive(Clone, PartialEq, Eq)]
pub struct SerfConfig {
    /// Address for gossip, over UDP and TCP. `None` disables the pool.
    pub bind: Option<SocketAddr>,
    /// Whether to use a free port if the one of `bind` is in use. No setting controls this: `--dev`
    /// turns it on unless an address is configured.
    pub free_port_when_taken: bool,
    /// Address of the RPC interface for the `serf` command. `None` disables it.
    pub rpc_addr: Option<SocketAddr>,
    /// Like `free_port_when_taken`, for the port of `rpc_addr`.
    pub free_rpc_port_when_taken: bool,
    /// Scripts to run on events, each `FILTER=SCRIPT` or `SCRIPT`.
    pub event_handlers: Vec<String>,
    /// A configuration file of Serf, in JSON.
    pub config_file: Option<PathBuf>,
    /// `HOST:PORT` at which other members reach this one.
    pub advertise: Option<String>,
    /// Tags that describe this member, each `NAME=VALUE`.
    pub tags: Vec<String>,
    /// Encryption key of the pool, in base64.
    pub encrypt_key: Option<String>,
    /// File with the encryption key of the pool.
    pub encrypt_key_file: Option<PathBuf>,
    /// File with the encryption keys of the pool.
    pub keyring_file: Option<PathBuf>,
    /// Allows an address for gossip that other machines can reach without a key.
    pub insecure: bool,
    /// Secret with which RPC clients must authenticate.
    pub rpc_auth: Option<String>,
    /// File with this secret.
    pub rpc_auth_file: Option<PathBuf>,
    /// Allows an RPC address that other machines can reach without a secret.
    pub rpc_insecure: bool,
    /// Timing of gossip.
    pub profile: PoolProfile,
    /// Whether events from before this member joined are passed to handlers and recorded.
    pub replay_on_join: bool,
    /// Whether the agent rejoins its pool at startup even after it left the pool.
    pub rejoin_after_leave: bool,
    /// Time between attempts to reconnect to a failed member.
    pub reconnect_interval: Option<Duration>,
    /// How long a failed member is remembered.
    pub reconnect_timeout: Option<Duration>,
    /// How long a member that left is remembered.
    pub tombstone_timeout: Option<Duration>,
    /// Largest user event that may be sent, in bytes.
    pub user_event_size_limit: Option<u64>,
    /// Largest query that may be sent, in bytes.
    pub query_size_limit: Option<u64>,
    /// Largest response to a query, in bytes.
    pub query_response_size_limit: Option<u64>,
    /// Name under which members on the same network discover each other through mDNS.
    pub discover: Option<String>,
    /// Network interface whose address replaces that of `bind`.
    pub interface: Option<String>,
}

/// The kind of network for which the timing of gossip is tuned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PoolProfile {
    /// One network.
    #[default]
    Lan,
    /// Distant networks.
    Wan,
    /// A single machine.
    Local,
}

/// serf: agent config `DefaultBindPort`. On loopback, because the default configuration has no encryption key.
pub const GOSSIP_ADDRESS_DEFAULT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7946);

/// serf: agent config `DefaultRPCPort`, which the `serf` command tries by default.
pub const SERF_RPC_ADDRESS_DEFAULT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7373);

/// Does not contain `encrypt_key` and `rpc_auth`.
impl fmt::Debug for SerfConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SerfConfig")
            .field("bind", &self.bind)
            .field("rpc_addr", &self.rpc_addr)
            .field("config_file", &self.config_file)
            .field("tags", &self.tags)
            .finish_non_exhaustive()
    }
}

impl Default for SerfConfig {
    fn default() -> SerfConfig {
        SerfConfig {
            bind: Some(GOSSIP_ADDRESS_DEFAULT),
            free_port_when_taken: false,
            rpc_addr: Some(SERF_RPC_ADDRESS_DEFAULT),
            free_rpc_port_when_taken: false,
            event_handlers: Vec::new(),
            config_file: None,
            advertise: None,
            tags: Vec::new(),
            encrypt_key: None,
            encrypt_key_file: None,
            keyring_file: None,
            insecure: false,
            rpc_auth: None,
            rpc_auth_file: None,
            rpc_insecure: false,
            profile: PoolProfile::Lan,
            replay_on_join: false,
            rejoin_after_leave: false,
            reconnect_interval: None,
            reconnect_timeout: None,
            tombstone_timeout: None,
            user_event_size_limit: None,
            query_size_limit: None,
            query_response_size_limit: None,
            discover: None,
            interface: None,
        }
    }
}

type Field<T, F> = tidings_settings::Field<SerfConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "serf",
    description: "The Serf pool: its members, and the events that any of them can send to all \
                  with `tidings event`. Real Serf agents can be members too, and the `serf` \
                  command works. The settings have the names of Serf's own configuration. If \
                  `serf.config_file` is set, it provides the value of each setting that is left \
                  at its default here.",
    instances: None,
    settings: &[
        Setting::new(
            "serf.bind",
            &Field::new(|c| &mut c.bind, OrOff(Address)),
            "IP address and port for gossip, over UDP and TCP. Other members join at this \
             address. Port `0` picks a free port, which `listening.json` shows. If other \
             machines can reach the address, a key (`serf.encrypt_key_file` or \
             `serf.keyring_file`) or `serf.insecure = true` is required. `\"off\"` disables the \
             pool.",
        )
        .flag("--gossip"),
        Setting::new(
            "serf.rpc_addr",
            &Field::new(|c| &mut c.rpc_addr, OrOff(Address)),
            "IP address and port of the RPC interface for the `serf` command and compatible \
             clients. It gives full control of this member. If other machines can reach the \
             address, `serf.rpc_auth_file` or `serf.rpc_insecure = true` is required.",
        )
        .flag("--serf-rpc"),
        Setting::reloadable(
            "serf.event_handlers",
            &Field::new(
                |c| &mut c.event_handlers,
                List {
                    what: "scripts, each alone or after a filter (member-join, member-leave, \
                           member-failed, member-update, member-reap, user:NAME, query:NAME, \
                           topic:TOPIC)",
                    example: "user:deploy=/etc/tidings/deploy.sh",
                    is_valid: |text| text.parse::<tidings_event_handlers::HandlerSpec>().is_ok(),
                },
            ),
            "Scripts to run on events, as in Serf: `FILTER=SCRIPT`, or only `SCRIPT` for all \
             events of the pool. `topic:Volume=SCRIPT` runs the script for each event of the \
             topic `Volume` on the timeline, and passes the event as JSON.",
        )
        .flag("--event-handler"),
        Setting::new(
            "serf.config_file",
            &Field::new(|c| &mut c.config_file, OrOff(File)),
            "A configuration file of Serf, in JSON. The file of an existing Serf agent works \
             unchanged.",
        )
        .flag("--serf-config"),
        Setting::new(
            "serf.advertise",
            &Field::new(|c| &mut c.advertise, OrOff(HostPort)),
            "Host and port at which other members reach `serf.bind`, if they differ from the \
             address itself. Port `0` stands for the port that the agent listens on.",
        ),
        Setting::reloadable(
            "serf.tags",
            &Field::new(
                |c| &mut c.tags,
                List {
                    what: "tags with their values",
                    example: "role=web",
                    is_valid: |text| {
                        text.split_once('=')
                            .is_some_and(|(name, _)| !name.is_empty())
                    },
                },
            ),
            "Tags that describe this member to the others. All tags of a member are limited to \
             512 bytes together, including those with which agents find servers.",
        ),
        Setting::new(
            "serf.encrypt_key",
            &Field::new(|c| &mut c.encrypt_key, OrOff(Secret)),
            "Encryption key of the pool: 16, 24 or 32 bytes in base64, as created by `tidings \
             keygen`. Cannot be combined with `serf.keyring_file`. Prefer \
             `serf.encrypt_key_file`.",
        ),
        Setting::new(
            "serf.encrypt_key_file",
            &Field::new(|c| &mut c.encrypt_key_file, OrOff(File)),
            "File with the encryption key of the pool, in the form of `serf.encrypt_key`. Only the \
             agent's user should be able to read it.",
        ),
        Setting::new(
            "serf.keyring_file",
            &Field::new(|c| &mut c.keyring_file, OrOff(File)),
            "File with the encryption keys of the pool. `tidings keys` changes the keys on all \
             members.",
        ),
        Setting::new(
            "serf.insecure",
            &Field::new(|c| &mut c.insecure, Switch),
            "Allows an address for gossip that other machines can reach without a key. Anyone who \
             can connect may then join the pool, receive all its events and send any.",
        ),
        Setting::new(
            "serf.rpc_auth",
            &Field::new(|c| &mut c.rpc_auth, OrOff(Secret)),
            "Secret with which clients of `serf.rpc_addr` must authenticate. Prefer \
             `serf.rpc_auth_file`.",
        ),
        Setting::new(
            "serf.rpc_auth_file",
            &Field::new(|c| &mut c.rpc_auth_file, OrOff(File)),
            "File with the secret of `serf.rpc_auth`. Only the agent's user should be able to read \
             it.",
        ),
        Setting::new(
            "serf.rpc_insecure",
            &Field::new(|c| &mut c.rpc_insecure, Switch),
            "Allows an address in `serf.rpc_addr` that other machines can reach without a secret. \
             Anyone who can connect may then control this member of the pool.",
        ),
        Setting::new(
            "serf.profile",
            &Field::new(
                |c| &mut c.profile,
                Choice(&[
                    ("lan", PoolProfile::Lan),
                    ("wan", PoolProfile::Wan),
                    ("local", PoolProfile::Local),
                ]),
            ),
            "Timing of gossip: `lan` for one network, `wan` for distant networks, `local` for a \
             single machine. Set the same profile on all members.",
        ),
        Setting::new(
            "serf.replay_on_join",
            &Field::new(|c| &mut c.replay_on_join, Switch),
            "Whether events that were sent before this member joined are passed to handlers and \
             recorded on the timeline.",
        ),
        Setting::new(
            "serf.rejoin_after_leave",
            &Field::new(|c| &mut c.rejoin_after_leave, Switch),
            "Whether the agent rejoins its previous pool at startup even if it had left that pool.",
        ),
        Setting::new(
            "serf.reconnect_interval",
            &Field::new(|c| &mut c.reconnect_interval, OrOff(TimeSpan(SECOND..=DAY))),
            "Time between two attempts to reconnect to a failed member. `\"off\"` uses Serf's \
             default, 30 seconds.",
        ),
        Setting::new(
            "serf.reconnect_timeout",
            &Field::new(|c| &mut c.reconnect_timeout, OrOff(TimeSpan(SECOND..=YEAR))),
            "How long a failed member is remembered. Then it is removed and `MemberReaped` is \
             recorded. `\"off\"` uses Serf's default, one day.",
        ),
        Setting::new(
            "serf.tombstone_timeout",
            &Field::new(|c| &mut c.tombstone_timeout, OrOff(TimeSpan(SECOND..=YEAR))),
            "How long a member that left is remembered. `\"off\"` uses Serf's default, one day.",
        ),
        Setting::new(
            "serf.user_event_size_limit",
            &Field::new(|c| &mut c.user_event_size_limit, OrOff(Count(64..=9 * KIB))),
            "Largest user event that may be sent, in encoded bytes. `\"off\"` uses Serf's \
             default, 512.",
        ),
        Setting::new(
            "serf.query_size_limit",
            &Field::new(|c| &mut c.query_size_limit, OrOff(Count(64..=64 * KIB))),
            "Largest query that may be sent, in encoded bytes. `\"off\"` uses Serf's default, \
             1,024.",
        ),
        Setting::new(
            "serf.query_response_size_limit",
            &Field::new(
                |c| &mut c.query_response_size_limit,
                OrOff(Count(64..=64 * KIB)),
            ),
            "Largest response to a query, in encoded bytes. `\"off\"` uses Serf's default, 1,024.",
        ),
        Setting::new(
            "serf.discover",
            &Field::new(|c| &mut c.discover, OrOff(Text)),
            "Name under which members on the same network discover each other through mDNS, \
             without configured addresses. Everyone on the network can answer, so use it with a \
             key.",
        ),
        Setting::new(
            "serf.interface",
            &Field::new(|c| &mut c.interface, OrOff(Text)),
            "Network interface whose address the agent listens on, instead of the address in \
             `serf.bind`.",
        ),
    ],
};
