use std::time::Duration;

use tokio::time::timeout;

use crate::network::allowed_networks::AllowedNetworks;
use crate::sinks;
use crate::sinks::allowed_paths::AllowedPaths;
use crate::webhook::Webhook;

/// Time limit for the resolution of a host name. After it, the check has no result.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Where the configuration of this server allows events to be sent.
#[derive(Clone, Debug, Default)]
pub struct DeliveryPolicy {
    /// Networks that this server may send events to.
    pub networks: AllowedNetworks,
    /// Programs that this server may run and directories that it may write to.
    pub paths: AllowedPaths,
}

impl DeliveryPolicy {
    /// Why this server may not deliver to a webhook, as a sentence. `None` if it may, or if a host name cannot be
    /// resolved now.
    pub async fn rejection_reason(&self, webhook: &Webhook) -> Option<String> {
        let reason = sinks::rejection_reason(webhook, &self.networks, &self.paths);
        timeout(RESOLVE_TIMEOUT, reason).await.ok().flatten()
    }
}
