//! The configuration of a node.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use thiserror::Error;
use tidings_gossip::Name;
use tidings_gossip::serf::{QUERY_BYTES_MAX, RESPONSE_BYTES_MAX, SerfConfigError, SerfTiming};
use tidings_gossip::swim::Timing;
use tidings_gossip::wire::serf::Tags;
use tidings_gossip::wire::{KeyringError, Versions};

use crate::discovery::Discovery;
use crate::pool::{Subscriber, Subscription, SubscriptionMode};

/// Default port of Serf agents (serf: agent config `DefaultBindPort`).
pub const DEFAULT_PORT: u16 = 7946;

/// Highest limit that Serf agents accept for the length of an encoded user event (serf: config.go
/// `UserEventSizeLimit`).
pub const EVENT_BYTES_LIMIT: usize = 9 * 1024;

/// Configuration of a node. [`PoolConfig::new`] returns the defaults of Serf agents.
pub struct PoolConfig {
    /// Name of the node. It must be unique in the pool.
    pub name: Name,
    /// Address to listen on, with UDP and TCP. With port 0, the system chooses a free one.
    pub bind: SocketAddr,
    /// Address that the other members use. The default is `bind`, or a private address of the machine if `bind` is
    /// unspecified (`0.0.0.0` or `::`). Port 0 means the port of `bind`.
    pub advertise: Option<SocketAddr>,
    /// Tags of the node.
    pub tags: Tags,
    /// Intervals and timeouts of memberlist: those for a LAN, a WAN or a single machine.
    pub timing: Timing,
    /// Intervals and timeouts of Serf.
    pub serf_timing: SerfTiming,
    /// Protocol versions. `delegate_current` is Serf's `-protocol`.
    pub versions: Versions,
    /// Encryption keys, the primary one first. If there are none, messages are not encrypted.
    pub keys: Vec<Vec<u8>>,
    /// File for the keys: read if `keys` is empty, and updated when the keys change. It has the format of Serf's
    /// keyring file, a JSON list of keys in base64.
    pub keyring_file: Option<PathBuf>,
    /// Whether to compress outgoing messages. Compressed messages are always accepted.
    pub compress: bool,
    /// Maximum length of an encoded user event to send; at most [`EVENT_BYTES_LIMIT`].
    pub event_bytes_max: usize,
    /// Maximum length of an encoded query to send.
    pub query_bytes_max: usize,
    /// Maximum length of an encoded query response to send.
    pub response_bytes_max: usize,
    /// Whether this node stops if another node has its name and most members know the other one by it. If false, both
    /// nodes continue, and each member knows only one of them.
    pub resolve_name_conflicts: bool,
    /// How to find other nodes on the local network. The default is not to look for any.
    pub discovery: Option<Discovery>,
    /// File for the known members and the clocks, which the node needs to rejoin its pool after a restart.
    pub snapshot: Option<PathBuf>,
    /// Whether to rejoin the pool after a restart even if the node had left it.
    pub rejoin_after_leave: bool,
    /// Subscribers that receive all events from the start. [`PoolConfig::subscribe`] adds one.
    pub subscribers: InitialSubscribers,
}

/// Subscribers that receive all events, including the join of the node itself.
#[derive(Debug, Default)]
pub struct InitialSubscribers(pub(crate) Vec<(SubscriptionMode, Subscriber)>);

/// Why a node did not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The address does not exist on this machine, or is in use.
    #[error("cannot listen on {addr}")]
    Bind {
        /// The address to listen on.
        addr: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The node listens on all addresses, and the machine has no private one to advertise.
    #[error("the machine has no private address to advertise; configure an address to advertise")]
    NoPrivateAddress,
    /// The encryption keys are invalid.
    #[error(transparent)]
    Keys(#[from] KeyringError),
    /// The keyring file cannot be read.
    #[error("cannot read the keyring {path}")]
    KeyringFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        source: io::Error,
    },
    /// The tokio runtime is shutting down.
    #[error("the runtime is shutting down")]
    RuntimeShutdown(#[source] io::Error),
    /// The configured protocol version is not supported.
    #[error("Protocol version '{wanted}' too {word}. Must be in range: [{min}, {max}]")]
    Protocol {
        /// The configured version.
        wanted: u8,
        /// `low` or `high`.
        word: &'static str,
        /// The oldest supported version.
        min: u8,
        /// The newest supported version.
        max: u8,
    },
    /// The configured event limit is higher than Serf agents accept.
    #[error("user event size limit exceeds limit of {EVENT_BYTES_LIMIT} bytes")]
    EventBytes,
    /// The protocol configuration is invalid.
    #[error(transparent)]
    Config(#[from] SerfConfigError),
    /// The operating system returned no random numbers.
    #[error("cannot read random numbers from the operating system")]
    Random(#[source] io::Error),
    /// Multicast DNS cannot be started.
    #[error("cannot look for other nodes on the local network")]
    Discovery(#[source] mdns_sd::Error),
    /// The snapshot file cannot be read or written.
    #[error("cannot use the snapshot {path}")]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Does not contain the keys.
impl fmt::Debug for PoolConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PoolConfig")
            .field("name", &self.name)
            .field("bind", &self.bind)
            .field("advertise", &self.advertise)
            .field("tags", &self.tags)
            .finish_non_exhaustive()
    }
}

impl PoolConfig {
    /// Serf's defaults for a node with this name and address.
    pub fn new(name: Name, bind: SocketAddr) -> PoolConfig {
        PoolConfig {
            name,
            bind,
            advertise: None,
            tags: Tags::default(),
            timing: Timing::LAN,
            serf_timing: SerfTiming::default(),
            versions: Versions::SERF,
            keys: Vec::new(),
            keyring_file: None,
            compress: true,
            event_bytes_max: 512, // serf: config.go `UserEventSizeLimit`
            query_bytes_max: QUERY_BYTES_MAX,
            response_bytes_max: RESPONSE_BYTES_MAX,
            resolve_name_conflicts: true,
            discovery: None,
            snapshot: None,
            rejoin_after_leave: false,
            subscribers: InitialSubscribers::default(),
        }
    }

    /// Adds a subscriber that receives all events from the start, as [`Pool::subscribe`](crate::Pool::subscribe) does
    /// later. The first event is the join of the node itself.
    pub fn subscribe(&mut self, mode: SubscriptionMode, queue_max: usize) -> Subscription {
        let (subscriber, subscription) = Subscriber::new(queue_max);
        self.subscribers.0.push((mode, subscriber));
        subscription
    }
}
