use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use tidings_kubernetes_client::Config as ClientConfig;

/// The item of `kinds` that stands for the default kinds.
pub(crate) const DEFAULTS: &str = "defaults";
const DEFAULT_KINDS: [&str; 8] = [
    "events",
    "deployments.apps",
    "replicasets.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "jobs.batch",
    "cronjobs.batch",
    "pods",
];
/// Further default kinds, unless namespaces are selected: a Role cannot grant them.
const DEFAULT_CLUSTER_KINDS: [&str; 2] = ["nodes", "namespaces"];

/// `[kubernetes]`: a cluster whose objects and Events are copied to the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesConfig {
    /// Whether to follow the cluster. `None`: if any other setting differs from its default.
    pub enabled: Option<bool>,
    /// The kubeconfig. `None`: that of `kubectl`, or the Pod's service account.
    pub kubeconfig: Option<PathBuf>,
    /// The context in the kubeconfig. `None`: the current one.
    pub context: Option<String>,
    /// The API server's URL, instead of a kubeconfig.
    pub address: Option<String>,
    /// File with the token for `address`.
    pub token_file: Option<PathBuf>,
    /// PEM file with the CA certificates for `address`.
    pub ca_file: Option<PathBuf>,
    /// Namespaces to follow. Empty: all.
    pub namespaces: Vec<String>,
    /// Kinds to follow, as `kubectl` names them.
    pub kinds: Vec<String>,
    /// Selects the objects in namespaces, except Events.
    pub label_selector: Option<String>,
    /// Whether the values of `env` are stored.
    pub env_values: bool,
    /// Whether the values of ConfigMaps are stored.
    pub config_map_values: bool,
    /// Shortest time between two stored repeats of one Event.
    pub repeat_interval: Duration,
    /// Time after which a watch is reopened.
    pub watch_timeout: Duration,
    /// How long the cluster keeps Events.
    pub event_ttl: Duration,
    /// `[kubernetes.clusters.NAME]`: further clusters by name. Their own `clusters` are empty.
    pub clusters: BTreeMap<String, KubernetesConfig>,
}

impl Default for KubernetesConfig {
    fn default() -> KubernetesConfig {
        KubernetesConfig {
            enabled: None,
            kubeconfig: None,
            context: None,
            address: None,
            token_file: None,
            ca_file: None,
            namespaces: Vec::new(),
            kinds: vec![DEFAULTS.to_owned()],
            label_selector: None,
            env_values: false,
            config_map_values: false,
            repeat_interval: Duration::from_secs(10),
            watch_timeout: Duration::from_secs(60),
            // The default of the API server's `--event-ttl`.
            event_ttl: Duration::from_secs(3600),
            clusters: BTreeMap::new(),
        }
    }
}

impl KubernetesConfig {
    /// The followed clusters with their names. That of `[kubernetes]` itself has an empty one.
    pub(crate) fn followed(&self) -> impl Iterator<Item = (&str, &KubernetesConfig)> {
        let unset = KubernetesConfig {
            clusters: self.clusters.clone(),
            ..KubernetesConfig::default()
        };
        let unnamed = self.enabled.unwrap_or(*self != unset).then_some(("", self));
        let named = self.clusters.iter().map(|(name, it)| (name.as_str(), it));
        unnamed.into_iter().chain(named)
    }

    pub(crate) fn client(&self) -> ClientConfig {
        ClientConfig {
            kubeconfig: self.kubeconfig.clone(),
            context: self.context.clone(),
            address: self.address.clone(),
            token_file: self.token_file.clone(),
            ca_file: self.ca_file.clone(),
        }
    }

    /// `kinds`, with the default kinds in place of their word.
    pub(crate) fn kind_names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for name in &self.kinds {
            if name != DEFAULTS {
                names.push(name.as_str());
                continue;
            }
            names.extend(DEFAULT_KINDS);
            if self.namespaces.is_empty() {
                names.extend(DEFAULT_CLUSTER_KINDS);
            }
        }
        names
    }
}
