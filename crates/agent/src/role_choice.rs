//! Decides whether the agent is a relay or a server.

use tracing::debug;

use crate::config::Config;
use crate::credentials::certificates::peers_tls;
use crate::pool::PoolPlan;
use crate::roles::check_server;
use crate::roles::known_servers::has_gossip_port;

/// Whether the agent is a relay. `pool` is the pool that it will join.
pub(crate) async fn is_relay(config: &Config, pool: Option<&PoolPlan>) -> bool {
    let has_servers = !config.peers.join.is_empty() || !config.relay.servers.is_empty();
    if config.server.enabled || !has_servers {
        return false;
    }
    let Some(pool) = pool
        .filter(|_| config.relay.own_timeline_without_servers && config.relay.servers.is_empty())
    else {
        return true;
    };
    let tls = peers_tls(config).ok().flatten();
    let mut has_pool = false;
    for address in &config.peers.join {
        if !has_gossip_port(address) && check_server(address, tls.as_ref()).await.is_ok() {
            return true;
        }
        match pool.has_server(address).await {
            Ok(true) => return true,
            Ok(false) => has_pool = true,
            // No server answers yet. The agent keeps trying, and its log and status show the reason.
            Err(error) => debug!(address, %error, "cannot list the members of the pool"),
        }
    }
    !has_pool
}
