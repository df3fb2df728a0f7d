//! Followers of Nomad clusters, with their status and metrics.

use std::sync::Arc;

use serde_json::Value;
use tidings_api::{MetricFamily, StatusSource};
use tidings_event::Limits;
use tidings_nomad_client::{Client, Config as ClientConfig, Tls};
use tidings_nomad_follower::{FollowerConfig, Scope};
use tidings_raft::Replica;
use tidings_source::{FollowerTask, Instances};
use tracing::warn;

use crate::config::{Config, NomadConfig};
use crate::credentials::secret_file::nomad_warnings;
use crate::error::StartError;

/// Largest object of Nomad that is stored completely, in bytes. A job with embedded templates has a few megabytes.
/// This is half of the default `broker.ring_bytes` and `timeline.queue_bytes_max`.
const OBJECT_BYTES_MAX: usize = 32 << 20;

/// Largest object of Nomad for this configuration. `limits.transaction_bytes` does not apply, because it limits
/// clients, which can split their data. Nomad cannot.
pub(crate) fn object_bytes_max(config: &Config) -> usize {
    let room = config
        .broker
        .ring_bytes
        .min(config.timeline.queue_bytes_max);
    let most = OBJECT_BYTES_MAX.min(room / 2);
    most.max(config.limits.event.transaction_bytes)
}

/// The configured followers, one for each region of each cluster.
pub(crate) struct NomadFollowers {
    instances: Instances,
}

impl NomadFollowers {
    /// `None` if no cluster is configured.
    pub(crate) fn new(config: &Config) -> Result<Option<NomadFollowers>, StartError> {
        let only = Some(("", &config.nomad)).filter(|(_, only)| !only.addresses.is_empty());
        let named = config.nomad.clusters.iter();
        let named = named.map(|(name, cluster)| (name.as_str(), cluster));
        for warning in nomad_warnings(config) {
            warn!("{warning}");
        }
        let mut sources = Vec::new();
        let mut clusters = only.into_iter().chain(named);
        let instances = clusters
            .try_for_each(|(name, cluster)| add_cluster(config, name, cluster, &mut sources))
            .and_then(|()| tidings_nomad_follower::instances(sources))
            .map_err(|source| StartError::Nomad {
                source: Box::new(source),
            })?;
        Ok(Some(NomadFollowers { instances }).filter(|it| !it.instances.is_empty()))
    }

    /// The followers' section of the status, and their metrics.
    pub(crate) fn status_source(&self) -> Arc<dyn StatusSource> {
        Arc::new(FollowersStatus(self.instances.clone()))
    }

    /// Starts the followers. They are active whenever this server is the leader.
    pub(crate) fn start(self, replica: Option<&Replica>) -> Vec<FollowerTask> {
        let Some(replica) = replica else {
            warn!("[nomad] has no effect on this agent: only servers follow Nomad clusters");
            return Vec::new();
        };
        self.instances.start(replica)
    }
}

/// Checks that the followers can load the current certificate files.
pub(crate) fn check_credentials(config: &Config) -> Result<(), tidings_nomad_client::Error> {
    let clusters = std::iter::once(&config.nomad).chain(config.nomad.clusters.values());
    for cluster in clusters.filter(|cluster| !cluster.addresses.is_empty()) {
        Client::new(client_config(cluster, None)?)?;
    }
    Ok(())
}

/// Adds the regions of a cluster. `name` is empty for the cluster in `[nomad]` itself.
fn add_cluster(
    config: &Config,
    name: &str,
    cluster: &NomadConfig,
    sources: &mut Vec<FollowerConfig>,
) -> Result<(), tidings_nomad_client::Error> {
    let regions = match cluster.regions.as_slice() {
        [] => vec![None],
        regions => regions.iter().map(Some).collect(),
    };
    let has_several = regions.len() > 1;
    for region in regions {
        let nomad = client_config(cluster, region)?;
        let region = region.filter(|_| has_several).map(String::as_str);
        let names = [Some(name).filter(|name| !name.is_empty()), region];
        let namespace = cluster.namespace.clone();
        let source = FollowerConfig {
            nomad,
            scope: Scope {
                name: names.into_iter().flatten().collect::<Vec<_>>().join("/"),
                namespace: namespace.unwrap_or_else(|| "*".to_owned()),
            },
            topics: cluster.topics.clone(),
            compare_every: cluster.compare_every,
            node_name: config.node.name.clone(),
            limits: Limits {
                transaction_bytes: object_bytes_max(config),
                ..config.limits.event.clone()
            },
        };
        sources.push(source);
    }
    Ok(())
}

fn client_config(
    config: &NomadConfig,
    region: Option<&String>,
) -> Result<ClientConfig, tidings_nomad_client::Error> {
    let addresses = config.addresses.iter().map(|address| address.parse());
    Ok(ClientConfig {
        task_socket: None,
        addresses: addresses.collect::<Result<_, _>>()?,
        token: config.token.clone(),
        token_file: config.token_file.clone(),
        http_auth: None,
        region: region.cloned(),
        tls: Tls {
            ca_cert: config.tls_ca.clone(),
            client_cert: config.tls_cert.clone(),
            client_key: config.tls_key.clone(),
            server_name: config.tls_server_name.clone(),
            skip_verify: false,
        },
    })
}

struct FollowersStatus(Instances);

impl StatusSource for FollowersStatus {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn status_section(&self) -> Value {
        self.0.status_section()
    }

    fn metric_families(&self) -> Vec<MetricFamily> {
        self.0.metric_families()
    }
}
