//! The configuration of an agent.
//!
//! ```text
//!  sections: types, defaults, settings ──▶ reference page, sample file
//!                      │
//!  files, variables, flags ──▶ Layers ──▶ Config ──▶ conflicts
//!                                           └─▶ reload: a running Config with the new values that need no restart
//! ```

pub(crate) mod conflicts;
pub(crate) mod exposure;
mod file;
mod formats;
mod installation;
mod layers;
mod nomad_clusters;
mod origin;
mod reference;
pub(crate) mod reload;
mod sections;
mod setting;
mod tls_conflicts;
mod units;

pub use installation::Installation;
pub use layers::{ConfigError, Layers, LoadedConfig};
pub use origin::{Origin, Problem};
pub use reference::{reference, sample};
pub use sections::{
    BrokerConfig, DATA_DIR_DEFAULT, DataDir, DeliveryConfig, GOSSIP_ADDRESS_DEFAULT, GlusterConfig,
    HTTP_ADDRESS_DEFAULT, HttpConfig, LimitsConfig, LogConfig, LogFormat, LogLevel, NodeConfig,
    NomadConfig, PEERS_ADDRESS_DEFAULT, PeersConfig, PoolProfile, RelayConfig, RetentionConfig,
    SERF_RPC_ADDRESS_DEFAULT, SerfConfig, ServerConfig, SocketConfig, SpoolConfig, StoreConfig,
    StreamConfig, TimelineConfig, VerifyDepth,
};

/// The configuration of an agent, with a field for each section of the file.
///
/// [`Layers::load`] only returns values within the ranges of their settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// `[node]`: name and data directory of the agent.
    pub node: NodeConfig,
    /// `[server]`: whether this agent stores the timeline together with other servers.
    pub server: ServerConfig,
    /// `[peers]`: connections between servers.
    pub peers: PeersConfig,
    /// `[serf]`: the pool of members.
    pub serf: SerfConfig,
    /// `[relay]`: how an agent without a timeline works with servers.
    pub relay: RelayConfig,
    /// `[spool]`: events that a relay stores until a server has accepted them.
    pub spool: SpoolConfig,
    /// `[socket]`: Unix sockets at which programs on this machine publish events.
    pub socket: SocketConfig,
    /// `[gluster]`: events of Gluster's daemons.
    pub gluster: GlusterConfig,
    /// `[nomad]`: Nomad clusters whose events are copied to the timeline.
    pub nomad: NomadConfig,
    /// `[delivery]`: what this server may access to deliver events.
    pub delivery: DeliveryConfig,
    /// `[http]`: the HTTP API.
    pub http: HttpConfig,
    /// `[stream]`: streams of events.
    pub stream: StreamConfig,
    /// `[limits]`: limits on what clients send.
    pub limits: LimitsConfig,
    /// `[timeline]`: detection of repeated events, and the queue of requests for the timeline.
    pub timeline: TimelineConfig,
    /// `[broker]`: memory for subscribers.
    pub broker: BrokerConfig,
    /// `[store]`: files on disk.
    pub store: StoreConfig,
    /// `[retention]`: how much history is kept.
    pub retention: RetentionConfig,
    /// `[log]`: the agent's own log.
    pub log: LogConfig,
}
