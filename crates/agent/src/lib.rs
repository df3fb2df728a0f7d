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
//! - `credentials`: the tokens, secrets and certificates that the configuration names.
//! - `process`: what the agent needs from its operating system, such as signals, ports and a log.
//! - `roles`: an agent is a server, which stores the timeline, or a relay, which forwards events to servers.
//! - `archive`: the object storage in which servers keep older history.
//! - `pool`: an agent is also a member of a Serf pool, which works without a timeline.
//! - `sources`: where events come from, besides the HTTP API and the pool.
//! - `hiding`: what each source hides, with the key and the default of the timeline.
//! - `demo`: writes invented events to a new timeline.
//! - `released`: what data directories and servers of released versions need.
//! - `subsystems`: everything that an agent starts, and the order in which it stops.
//! - `incidents`: runs the steps of the tracker of incidents on the leader.
//!
//! Nomad's payloads and published ones pass the `PayloadEditor` of their `Stamper`, which hides credentials, when they
//! become commands.
//!
//! # Invariants
//!
//! - The record `incident-tracking` exists before the first incident. It keeps servers of earlier versions out of the
//!   cluster, and shows all servers whether the incidents are current.
//! - The key of the digests and the default of `hide.credentials` are records, so neither changes with the leader. No
//!   follower starts before they exist.
//! - Without `[hide.sources.published]`, no published payload is searched.

mod agent;
mod archive;
mod config;
mod credentials;
mod demo;
mod error;
mod full_disk;
mod hiding;
mod history_indexer;
mod http_server;
mod incidents;
mod listening;
mod pool;
mod process;
mod released;
mod reload;
mod retention_status;
mod role_choice;
mod roles;
mod sources;
mod subsystems;
mod wiring;

pub use agent::Agent;
pub use archive::check_archive;
pub use config::{
    ArchiveConfig, BrokerConfig, Config, ConfigError, DATA_DIR_DEFAULT, DataDir, DeliveryConfig,
    GOSSIP_ADDRESS_DEFAULT, GlusterConfig, HTTP_ADDRESS_DEFAULT, HiddenSource, HideConfig,
    HttpConfig, InboxesConfig, Layers, LimitsConfig, LinksConfig, LoadedConfig, LogConfig,
    LogFormat, LogLevel, NodeConfig, Origin, PEERS_ADDRESS_DEFAULT, PeersConfig, PoolProfile,
    Problem, RelayConfig, RetentionConfig, SERF_RPC_ADDRESS_DEFAULT, SerfConfig, ServerConfig,
    SocketConfig, SpoolConfig, StoreConfig, StreamConfig, TimelineConfig, common_settings,
    reference, sample,
};
pub use credentials::certificates::check_certificates;
pub use credentials::secret_file::{SecretFileError, check_secret_files};
pub use credentials::token::{
    TOKEN_CHARS_MIN, TokenError, TokenFile, TokenText, configured_token, read_token,
};
pub use demo::{Demo, DemoError, SharedTimeline};
pub use error::{Port, RunError, StartError};
pub use listening::{LISTENING_FILE, Listening};
pub use process::logging::Logging;
pub use process::open_files::raise_open_file_limit;
pub use process::printable::{is_interpreted, printable};
pub use process::signals::{StopSignals, reloads};
pub use released::installation::Installation;
pub use sources::task_logs::configured_gap_publisher;
use tidings_text::error_chain::error_chain;
