//! The agent: loads the configuration, starts and connects all subsystems, and stops them.
//!
//! ```text
//!   defaults < files < environment < flags ──▶ Layers ──▶ Config
//!                                                           │ Agent::start
//!                                                           ▼
//!                     data directory ◀── Role ◀── HTTP server, pool, sockets, followers
//!                                         └─▶ other servers
//!                                                           │ Agent::run(shutdown, reload)
//!                                                           ▼
//!                                         subsystems stop in order, a temporary directory is removed
//! ```
//!
//! - `config`: the sections and settings of the configuration. The reference page is written from them.
//! - `roles`: an agent is a server, which stores the timeline, or a relay, which forwards events to servers.
//! - `pool`: an agent is also a member of a Serf pool, which works without a timeline.
//! - `subsystems`: everything that an agent starts, and the order in which it stops.

mod agent;
mod certificates;
mod config;
mod data_dir;
mod error;
mod events_socket_metrics;
mod events_sockets;
mod full_disk;
mod gluster;
mod history_indexer;
mod http_server;
mod join_report;
mod known_servers;
mod listening;
mod logging;
mod nomad;
mod open_files;
mod pool;
mod printable;
mod reload;
mod reserved_port;
mod roles;
mod secret_file;
mod service_manager;
mod signals;
mod subsystems;
mod task_logs;
mod timeline_sink;
mod token;
mod usable_memory;
mod wiring;

pub use agent::Agent;
pub use certificates::check_certificates;
pub use config::Installation;
pub use config::{
    BrokerConfig, Config, ConfigError, DATA_DIR_DEFAULT, DataDir, DeliveryConfig,
    GOSSIP_ADDRESS_DEFAULT, GlusterConfig, HTTP_ADDRESS_DEFAULT, HttpConfig, Layers, LimitsConfig,
    LoadedConfig, LogConfig, LogFormat, LogLevel, NodeConfig, NomadConfig, Origin,
    PEERS_ADDRESS_DEFAULT, PeersConfig, PoolProfile, Problem, RelayConfig, RetentionConfig,
    SERF_RPC_ADDRESS_DEFAULT, SerfConfig, ServerConfig, SocketConfig, SpoolConfig, StoreConfig,
    StreamConfig, TimelineConfig, VerifyDepth, reference, sample,
};
pub use error::{RunError, StartError};
pub use listening::{LISTENING_FILE, Listening};
pub use logging::Logging;
pub use open_files::raise_open_file_limit;
pub use printable::{is_interpreted, printable};
pub use secret_file::{SecretFileError, check_secret_files};
pub use signals::{StopSignals, reloads};
pub use task_logs::configured_gap_publisher;
use tidings_error_chain::error_chain;
pub use token::{TOKEN_CHARS_MIN, TokenError, TokenFile, TokenText, configured_token, read_token};
