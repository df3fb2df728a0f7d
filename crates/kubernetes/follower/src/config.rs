use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use tidings_kubernetes_client::Config as ClientConfig;
use tidings_kubernetes_kinds::Kinds;
use tidings_redaction::Policy;
use tidings_settings::{
    File, HOUR, InstanceField, List, NamedInstances, OrAuto, OrOff, SECOND, Switch, Text, TimeSpan,
    Url, YEAR, section,
};
use tidings_text::secret_url::SecretUrl;

use crate::kind_sets::{
    BASIC, BASIC_CLUSTER_KINDS, BASIC_KINDS, CUSTOM, DEFAULTS, Defaults, RELATED,
    RELATED_CLUSTER_KINDS, RELATED_KINDS,
};

/// Maximum number of watches of one cluster. Each has a connection, and a position in the cursor's record.
pub(crate) const WATCHES_MAX: usize = 256;

/// The table of the named clusters.
pub(crate) const CLUSTERS: &str = "kubernetes.clusters";
const INSTANCES: NamedInstances = NamedInstances {
    table: CLUSTERS,
    noun: "cluster",
    except: &["enabled"],
    field: &InstanceField::<KubernetesConfig>(|c| &mut c.clusters),
};
const NAMESPACES: List = List {
    what: "names of namespaces",
    example: "shop",
    is_valid: is_namespace,
};
const KINDS: List = List {
    what: "kinds as kubectl names them",
    example: "certificates.cert-manager.io",
    is_valid: is_kind_name,
};

section! {
    /// Copies the objects and Events of a Kubernetes cluster to the timeline: see `docs/guides/kubernetes.md`. The leader does
    /// this, so all servers need the same settings. Each further cluster has a table of its own, such as
    /// `[kubernetes.clusters.berlin]`. It has the same settings except `kubernetes.enabled`, and inherits no values
    /// from `[kubernetes]`. Its namespaces on the timeline begin with its name: `berlin/default`.
    #[section(kubernetes, INSTANCES)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct KubernetesConfig {
        /// Whether to follow a Kubernetes cluster. With `"auto"`, the agent follows it if you have changed any other
        /// setting of this table. The flag `--kubernetes` sets it to `true`.
        #[setting(OrAuto(Switch))]
        enabled: Option<bool> = None,
        /// Kubeconfig with the cluster's address and credentials. `"auto"` uses the files in `KUBECONFIG`, or else
        /// `~/.kube/config`, or else the Pod's service account.
        #[setting(OrAuto(File))]
        kubeconfig: Option<PathBuf> = None,
        /// Context in the kubeconfig. `"auto"` uses the one that is current when the agent starts.
        #[setting(OrAuto(Text))]
        context: Option<String> = None,
        /// URL of the API server or of `kubectl proxy`, instead of a kubeconfig.
        #[setting(OrOff(Url))]
        address: Option<SecretUrl> = None,
        /// File with the token for `kubernetes.address`. It may change while the agent runs.
        #[setting(OrOff(File))]
        token_file: Option<PathBuf> = None,
        /// PEM file with the CA certificates to trust for `kubernetes.address`. `"off"` uses the system's CA
        /// certificates.
        #[setting(OrOff(File))]
        ca_file: Option<PathBuf> = None,
        /// Namespaces to follow. By default, the agent follows all namespaces. With a list, its account needs only a
        /// Role in each of them.
        #[setting(NAMESPACES)]
        namespaces: Vec<String> = Vec::new(),
        /// Kinds to follow, such as `secrets`. `basic` stands for Events, workloads, Pods, Nodes and Namespaces.
        /// `related` stands for ConfigMaps, Services, policies and further kinds that can break a workload, as far as
        /// the cluster has them and the account may read them. `custom` stands for the resources of well-known
        /// operators, and for those that own Pods, under the same conditions. `defaults` stands for all three sets. If
        /// an earlier version of tidings has begun to follow the cluster, `defaults` stands only for the sets that this
        /// version knew. A custom resource is followed as soon as it is defined.
        #[setting(KINDS)]
        kinds: Vec<String> = vec![DEFAULTS.to_owned()],
        /// Follows only objects with these labels, such as `team=shop,tier!=test`. It does not apply to Events, to
        /// kinds without a namespace, or to the quotas, limit ranges and network policies of `related`.
        #[setting(OrOff(Text))]
        label_selector: Option<String> = None,
        /// Whether to store the values of environment variables, and of the HTTP headers of probes. Otherwise, the
        /// timeline shows only that a value changed.
        #[setting(Switch)]
        env_values: bool = false,
        /// Whether to store the values of ConfigMaps, if `kubernetes.kinds` has them. Those of Secrets are never
        /// stored.
        #[setting(Switch)]
        config_map_values: bool = false,
        /// Whether to publish the last lines of each container that fails, from its Pod's log. The account needs `get`
        /// for `pods/log`. Every token that may read the namespace gets these lines.
        #[setting(Switch)]
        last_lines: bool = false,
        /// Shortest time between two copies of a repeating Event. Kubernetes reports a repeat by raising the count of
        /// the Event, and tidings stores it again with the latest count. Waiting repeats are stored earlier when they
        /// have 4 MiB in one watch.
        #[setting(TimeSpan(SECOND..=HOUR))]
        repeat_interval: Duration = Duration::from_secs(10),
        /// Time after which each watch is reopened. A silent connection or a revoked permission is noticed only then.
        #[setting(TimeSpan(SECOND..=HOUR))]
        watch_timeout: Duration = Duration::from_secs(60),
        /// How long the cluster keeps Events: the API server's `--event-ttl`. A longer interruption is reported as a
        /// gap.
        #[setting(TimeSpan(SECOND..=YEAR))]
        // The default is that of the API server.
        event_ttl: Duration = Duration::from_secs(3600),
    }
    other_fields {
        /// `[kubernetes.clusters.NAME]`: further clusters by name. Their own `clusters` are empty.
        clusters: BTreeMap<String, KubernetesConfig>,
        /// What to hide in this cluster's objects and Events. Without built-in recognition, every value of a variable or
        /// a ConfigMap is hidden as a whole.
        redaction: Policy,
    }
}

impl KubernetesConfig {
    /// The followed clusters with their names. That of `[kubernetes]` itself has an empty one.
    pub(crate) fn followed(&self) -> impl Iterator<Item = (&str, &KubernetesConfig)> {
        let unset = KubernetesConfig {
            clusters: self.clusters.clone(),
            redaction: self.redaction.clone(),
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

    /// The kinds that must exist and be readable: the named ones, with the basic kinds in place of their words.
    pub(crate) fn required_kinds(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for name in &self.kinds {
            match name.as_str() {
                DEFAULTS | BASIC => names.extend(self.in_scope(&BASIC_KINDS, &BASIC_CLUSTER_KINDS)),
                RELATED | CUSTOM => {}
                name => names.push(name),
            }
        }
        // `defaults` and `basic` overlap.
        let mut seen = BTreeSet::new();
        names.retain(|name| seen.insert(*name));
        names
    }

    /// The most watches that the required kinds need.
    pub(crate) fn required_watches(&self) -> usize {
        self.required_kinds().len() * self.namespaces.len().max(1)
    }

    /// The kinds to follow if they exist and are readable.
    pub(crate) fn optional_kinds(&self, defaults: Defaults) -> Vec<&'static str> {
        let mut names = Vec::new();
        if self.has_kind(RELATED) || (defaults.have_related && self.has_kind(DEFAULTS)) {
            names = self.in_scope(&RELATED_KINDS, &RELATED_CLUSTER_KINDS);
        }
        if self.follows_custom_kinds(defaults) {
            names.extend(Kinds::built_in().followed());
        }
        names
    }

    pub(crate) fn follows_custom_kinds(&self, defaults: Defaults) -> bool {
        self.has_kind(CUSTOM) || (defaults.have_custom && self.has_kind(DEFAULTS))
    }

    pub(crate) fn has_kind(&self, name: &str) -> bool {
        self.kinds.iter().any(|it| it == name)
    }

    fn in_scope<'a>(&self, namespaced: &[&'a str], cluster_wide: &[&'a str]) -> Vec<&'a str> {
        match self.namespaces.is_empty() {
            true => [namespaced, cluster_wide].concat(),
            false => namespaced.to_vec(),
        }
    }
}

/// Whether a text is a DNS label, as the name of a namespace must be.
fn is_namespace(text: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    (1..=63).contains(&text.len()) && text.chars().all(is_allowed)
}

fn is_kind_name(text: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '.');
    !text.is_empty() && text.chars().all(is_allowed)
}
