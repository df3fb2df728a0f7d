use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use tidings_settings::{
    Address, Choice, Count, DAY, File, HostPort, KIB, List, OrOff, SECOND, Secret, Switch, Text,
    TimeSpan, YEAR, section,
};

// A setting that is `None` or empty leaves the value to `config_file`, or to Serf's default.
section! {
    /// The Serf pool: its members, and the events that any of them can send to all with
    /// `tidings event`. Real Serf agents can be members too, and the `serf` command works. The
    /// settings have the names of Serf's own configuration. If `serf.config_file` is set, it
    /// provides the value of each setting that is left at its default here.
    #[section(serf)]
    #[derive(Clone, PartialEq, Eq)]
    pub struct SerfConfig {
        /// IP address and port for gossip, through which agents find each other and detect failed nodes. It uses UDP
        /// and TCP, and other members join the pool at this address. Port `0` picks a free port, which `listening.json`
        /// shows. If other machines can reach the address, a key (`serf.encrypt_key_file` or `serf.keyring_file`) or
        /// `serf.insecure = true` is required. `"off"` disables the pool.
        #[setting(OrOff(Address), flag("--gossip"))]
        bind: Option<SocketAddr> = Some(GOSSIP_ADDRESS_DEFAULT),
        /// IP address and port of the RPC interface for the `serf` command and compatible clients.
        /// It gives full control of this member. If other machines can reach the address,
        /// `serf.rpc_auth_file` or `serf.rpc_insecure = true` is required.
        #[setting(OrOff(Address), flag("--serf-rpc"))]
        rpc_addr: Option<SocketAddr> = Some(SERF_RPC_ADDRESS_DEFAULT),
        /// Scripts to run on events, as in Serf: `FILTER=SCRIPT`, or only `SCRIPT` for all events
        /// of the pool, like the filter `*`. Commas separate several filters. `topic:TOPIC` and
        /// `topic:TOPIC:KEY` select events of the timeline, and pass each as a line of JSON.
        #[setting(HANDLERS, reloadable, flag("--event-handler"))]
        event_handlers: Vec<String> = Vec::new(),
        /// A configuration file of Serf, in JSON. The file of an existing Serf agent works
        /// unchanged.
        #[setting(OrOff(File), flag("--serf-config"))]
        config_file: Option<PathBuf> = None,
        /// Host and port at which other members reach `serf.bind`, if they differ from the address
        /// itself. Port `0` stands for the port that the agent listens on.
        #[setting(OrOff(HostPort))]
        advertise: Option<String> = None,
        /// Tags that describe this member to the others. All tags of a member are limited to 512
        /// bytes together, including those with which agents find servers.
        #[setting(TAGS, reloadable)]
        tags: Vec<String> = Vec::new(),
        /// Encryption key of the pool: 16, 24 or 32 bytes in base64, as created by
        /// `tidings keygen`. Cannot be combined with `serf.keyring_file`. Prefer
        /// `serf.encrypt_key_file`.
        #[setting(OrOff(Secret))]
        encrypt_key: Option<String> = None,
        /// File with the key that encrypts gossip, as `tidings keygen` creates it. Only the agent's user should be able
        /// to read it.
        #[setting(OrOff(File))]
        encrypt_key_file: Option<PathBuf> = None,
        /// File with the encryption keys of the pool, as a JSON list such as `["KEY"]`.
        /// `tidings keys` changes the keys on all members, which save them in this file.
        #[setting(OrOff(File))]
        keyring_file: Option<PathBuf> = None,
        /// Allows gossip without a key, at a `serf.bind` that other machines can reach. Anyone who can connect may then
        /// join the pool, receive all its events and send any.
        #[setting(Switch)]
        insecure: bool = false,
        /// Secret with which clients of `serf.rpc_addr` must authenticate. Prefer
        /// `serf.rpc_auth_file`.
        #[setting(OrOff(Secret))]
        rpc_auth: Option<String> = None,
        /// File with the secret of `serf.rpc_auth`. Only the agent's user should be able to read
        /// it.
        #[setting(OrOff(File))]
        rpc_auth_file: Option<PathBuf> = None,
        /// Allows the RPC interface without a secret, at a `serf.rpc_addr` that other machines can reach. Anyone who
        /// can connect may then control this member of the pool.
        #[setting(Switch)]
        rpc_insecure: bool = false,
        /// Timing of gossip: `lan` for one network, `wan` for distant networks, `local` for a
        /// single machine. Set the same profile on all members.
        #[setting(PROFILES)]
        profile: PoolProfile = PoolProfile::Lan,
        /// Whether events that were sent before this member joined are passed to handlers and
        /// recorded on the timeline.
        #[setting(Switch)]
        replay_on_join: bool = false,
        /// Whether the agent rejoins its previous pool at startup even if it had left that pool.
        #[setting(Switch)]
        rejoin_after_leave: bool = false,
        /// Time between two attempts to reconnect to a failed member. `"off"` uses Serf's default,
        /// 30 seconds.
        #[setting(OrOff(TimeSpan(SECOND..=DAY)))]
        reconnect_interval: Option<Duration> = None,
        /// How long a failed member is remembered. Then it is removed and `MemberReaped` is
        /// recorded. `"off"` uses Serf's default, one day.
        #[setting(OrOff(TimeSpan(SECOND..=YEAR)))]
        reconnect_timeout: Option<Duration> = None,
        /// How long a member that left is remembered. `"off"` uses Serf's default, one day.
        #[setting(OrOff(TimeSpan(SECOND..=YEAR)))]
        tombstone_timeout: Option<Duration> = None,
        /// Largest user event that may be sent, in encoded bytes. `"off"` uses Serf's default, 512.
        #[setting(OrOff(Count(64..=9 * KIB)))]
        user_event_size_limit: Option<u64> = None,
        /// Largest query that may be sent, in encoded bytes. `"off"` uses Serf's default, 1,024.
        #[setting(OrOff(Count(64..=64 * KIB)))]
        query_size_limit: Option<u64> = None,
        /// Largest response to a query, in encoded bytes. `"off"` uses Serf's default, 1,024.
        #[setting(OrOff(Count(64..=64 * KIB)))]
        query_response_size_limit: Option<u64> = None,
        /// Name under which members on the same network discover each other through mDNS, without
        /// configured addresses. Everyone on the network can answer, so use it with a key.
        #[setting(OrOff(Text))]
        discover: Option<String> = None,
        /// Network interface whose address the agent listens on, instead of the address in
        /// `serf.bind`.
        #[setting(OrOff(Text))]
        interface: Option<String> = None,
    }
    other_fields {
        /// Whether to use a free port if the one of `bind` is in use. `--dev` turns it on unless an
        /// address is configured.
        free_port_when_taken: bool,
        /// Like `free_port_when_taken`, for the port of `rpc_addr`.
        free_rpc_port_when_taken: bool,
    }
}

const HANDLERS: List = List {
    what: "scripts, each alone or after a filter (member-join, member-leave, \
           member-failed, member-update, member-reap, user:NAME, query:NAME, \
           topic:TOPIC)",
    example: "user:deploy=/etc/tidings/deploy.sh",
    is_valid: |text| text.parse::<tidings_event_handlers::HandlerSpec>().is_ok(),
};

const TAGS: List = List {
    what: "tags with their values",
    example: "role=web",
    is_valid: |text| {
        text.split_once('=')
            .is_some_and(|(name, _)| !name.is_empty())
    },
};

const PROFILES: Choice<PoolProfile> = Choice(&[
    ("lan", PoolProfile::Lan),
    ("wan", PoolProfile::Wan),
    ("local", PoolProfile::Local),
]);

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
