//! The configuration of an agent.
//!
//! ```text
//!  sections: types, defaults, settings ──▶ reference page, sample file
//!                      │
//!  files, variables, flags ──▶ Layers ──▶ Config ──▶ conflicts
//!                                           └─▶ reload: a running Config with the new values that need no restart
//! ```

mod archive_conflicts;
pub(crate) mod conflicts;
pub(crate) mod exposure;
mod file;
mod layers;
mod origin;
mod reference;
pub(crate) mod reload;
mod sections;
mod setting;
mod tls_conflicts;

pub use layers::{ConfigError, Layers, LoadedConfig};
pub use origin::{Origin, Problem};
pub use reference::{common_settings, reference, sample};
pub use sections::{
    ArchiveConfig, BrokerConfig, Config, DATA_DIR_DEFAULT, DataDir, DeliveryConfig,
    GOSSIP_ADDRESS_DEFAULT, GlusterConfig, HTTP_ADDRESS_DEFAULT, HiddenSource, HideConfig,
    HttpConfig, InboxesConfig, LimitsConfig, LinksConfig, LogConfig, LogFormat, LogLevel,
    NodeConfig, PEERS_ADDRESS_DEFAULT, PeersConfig, PoolProfile, RelayConfig, RetentionConfig,
    SERF_RPC_ADDRESS_DEFAULT, SerfConfig, ServerConfig, SocketConfig, SpoolConfig, StoreConfig,
    StreamConfig, TimelineConfig,
};
