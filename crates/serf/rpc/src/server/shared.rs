//! The state that all connections share.

use tidings_serf_node::Pool;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::agent_info::AgentInfo;
use super::config::RpcConfig;
use crate::log::LogBuffer;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) pool: Pool,
    pub(super) logs: LogBuffer,
    pub(super) agent_info: AgentInfo,
    pub(super) config: RpcConfig,
    /// The current key. That in `config` is only the first one.
    pub(super) auth_key: watch::Sender<String>,
    /// Cancelled when the server shuts down.
    pub(super) stop: CancellationToken,
}
