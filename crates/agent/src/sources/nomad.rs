//! Followers of Nomad clusters, with their status and metrics.

use std::sync::Arc;

use serde_json::{Value, json};
use tidings_api::{MetricFamily, StatusSource};
use tidings_event::Limits;
use tidings_nomad_client::{Client, Config as ClientConfig, Tls};
use tidings_nomad_follower::{FollowerConfig, FollowerStatus, FollowerTask, Scope, SharedStatus};
use tidings_raft::Replica;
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
    sources: Vec<(FollowerConfig, SharedStatus)>,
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
        for (name, cluster) in only.into_iter().chain(named) {
            let added = add_cluster(config, name, cluster, &mut sources);
            added.map_err(|source| StartError::Nomad {
                source: Box::new(source),
            })?;
        }
        Ok(Some(NomadFollowers { sources }).filter(|it| !it.sources.is_empty()))
    }

    /// The followers' section of the status, and their metrics.
    pub(crate) fn status_source(&self) -> Arc<dyn StatusSource> {
        let sources = self.sources.iter();
        let sources = sources.map(|(source, status)| FollowedCluster {
            name: source.scope.name.clone(),
            region: source.nomad.region.clone(),
            status: status.clone(),
        });
        Arc::new(NomadStatus {
            clusters: sources.collect(),
        })
    }

    /// Starts the followers. They are active whenever this server is the leader.
    pub(crate) fn start(self, replica: Option<&Replica>) -> Vec<FollowerTask> {
        let Some(replica) = replica else {
            warn!("[nomad] has no effect on this agent: only servers follow Nomad clusters");
            return Vec::new();
        };
        let started = self.sources.into_iter().filter_map(|(source, status)| {
            FollowerTask::start(replica.clone(), source, status)
                .inspect_err(|error| {
                    warn!(
                        error = crate::error_chain(error),
                        "cannot follow a Nomad cluster"
                    )
                })
                .ok()
        });
        started.collect()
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
    sources: &mut Vec<(FollowerConfig, SharedStatus)>,
) -> Result<(), tidings_nomad_client::Error> {
    let regions = match cluster.regions.as_slice() {
        [] => vec![None],
        regions => regions.iter().map(Some).collect(),
    };
    let has_several = regions.len() > 1;
    for region in regions {
        let nomad = client_config(cluster, region)?;
        // Report invalid certificates at startup.
        Client::new(nomad.clone())?;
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
        sources.push((source, SharedStatus::default()));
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

struct NomadStatus {
    clusters: Vec<FollowedCluster>,
}

/// A region of a cluster.
struct FollowedCluster {
    /// The prefix of its namespaces.
    name: String,
    region: Option<String>,
    status: SharedStatus,
}

/// A metric with a value for each cluster.
struct Metric {
    name: &'static str,
    help: &'static str,
    is_counter: bool,
    of: fn(&FollowerStatus) -> u64,
}

static METRICS: &[Metric] = &[
    Metric {
        name: "tidings_nomad_follows",
        help: "Whether this server follows the cluster. Only the leader does.",
        is_counter: false,
        of: |it| u64::from(it.follows),
    },
    Metric {
        name: "tidings_nomad_streams",
        help: "Open event streams from Nomad.",
        is_counter: false,
        of: |it| it.streams,
    },
    Metric {
        name: "tidings_nomad_recorded_total",
        help: "Nomad events that were stored on the timeline.",
        is_counter: true,
        of: |it| it.recorded,
    },
    Metric {
        name: "tidings_nomad_reconciled_total",
        help: "Changes that were missing in Nomad's event stream, and found by a comparison.",
        is_counter: true,
        of: |it| it.reconciled,
    },
    Metric {
        name: "tidings_nomad_repeated_total",
        help: "Nomad events that were on the timeline already.",
        is_counter: true,
        of: |it| it.repeated,
    },
    Metric {
        name: "tidings_nomad_refused_total",
        help: "Nomad events that the timeline rejected as invalid.",
        is_counter: true,
        of: |it| it.rejected,
    },
    Metric {
        name: "tidings_nomad_too_large_total",
        help: "Nomad events that were stored without their object, because it exceeded the size limit.",
        is_counter: true,
        of: |it| it.too_large,
    },
    Metric {
        name: "tidings_nomad_comparisons_total",
        help: "Comparisons of all of Nomad's objects with the state.",
        is_counter: true,
        of: |it| it.comparisons,
    },
    Metric {
        name: "tidings_nomad_gaps_total",
        help: "Periods in which events of Nomad may have been missed. Each has an event GapDetected.",
        is_counter: true,
        of: |it| it.gaps,
    },
    Metric {
        name: "tidings_nomad_problem",
        help: "Whether changes of Nomad do not reach the timeline, or only some. `tidings status` shows why.",
        is_counter: false,
        of: |it| u64::from(!it.problem.is_empty()),
    },
    Metric {
        name: "tidings_nomad_streams_ended_total",
        help: "Event streams from Nomad that ended or could not be opened.",
        is_counter: true,
        of: |it| it.streams_ended,
    },
];

fn section(cluster: &FollowedCluster) -> Value {
    let now = cluster.status.read();
    json!({
        "Name": cluster.name,
        "Region": cluster.region,
        "Follows": now.follows,
        "Address": now.address,
        "OriginIndex": now.index,
        "Recorded": now.recorded,
        "Reconciled": now.reconciled,
        "Repeated": now.repeated,
        "Refused": now.rejected,
        "TooLarge": now.too_large,
        "Unlisted": (!now.unlisted_topics.is_empty()).then_some(&now.unlisted_topics),
        "UnlistedNamespaces": (!now.hidden_namespaces.is_empty()).then_some(&now.hidden_namespaces),
        "Unstreamed": (!now.unstreamed.is_empty()).then_some(&now.unstreamed),
        "StreamedNamespaces": (!now.separate_namespaces.is_empty()).then_some(&now.separate_namespaces),
        "Gaps": now.gaps,
        "Comparisons": now.comparisons,
        "StreamsEnded": now.streams_ended,
        "Problem": (!now.problem.is_empty()).then_some(&now.problem),
    })
}

impl StatusSource for NomadStatus {
    fn name(&self) -> &'static str {
        "Nomad"
    }

    fn status_section(&self) -> Value {
        self.clusters.iter().map(section).collect()
    }

    fn metric_families(&self) -> Vec<MetricFamily> {
        let now = self.clusters.iter();
        let now: Vec<_> = now.map(|it| (&it.name, it.status.read())).collect();
        let family = |number: &Metric| MetricFamily {
            name: number.name,
            help: number.help,
            is_counter: number.is_counter,
            label: "cluster",
            values: now
                .iter()
                .map(|(name, now)| ((*name).clone(), (number.of)(now)))
                .collect(),
        };
        METRICS.iter().map(family).collect()
    }
}
