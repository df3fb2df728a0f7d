//! `[kubernetes]` in the configuration of an agent, and the followers that it stands for.

use std::error::Error;
use std::path::Path;

use tidings_error_chain::error_chain;
use tidings_settings::{
    Conflict, File, HOUR, InstanceField, List, NamedInstances, OrAuto, OrOff, SECOND, Section,
    Setting, Switch, Text, TimeSpan, YEAR,
};
use tidings_source::{Host, Instances, SourceConfig};

use crate::config::{DEFAULTS, KubernetesConfig};
use crate::requests::KubernetesSource;

/// The table of the named clusters.
const CLUSTERS: &str = "kubernetes.clusters";
/// Maximum number of watches of one cluster. Each has a connection, and a position in the cursor's record.
const WATCHES_MAX: usize = 256;

/// A named cluster whose client cannot be created.
#[derive(Debug, thiserror::Error)]
#[error("[{CLUSTERS}.{name}]")]
struct ClusterError {
    name: String,
    source: tidings_kubernetes_client::Error,
}

impl SourceConfig for KubernetesConfig {
    fn name(&self) -> &'static str {
        "Kubernetes"
    }

    fn section(&self) -> &'static Section {
        &SECTION
    }

    fn conflicts(&self) -> Vec<Conflict> {
        let conflict = |(name, cluster): (&str, &KubernetesConfig)| {
            let table = match name {
                "" => SECTION.name.to_owned(),
                name => format!("{CLUSTERS}.{name}"),
            };
            let watches = cluster.kind_names().len() * cluster.namespaces.len().max(1);
            let (settings, sentence) = if let Err(error) = cluster.client().check() {
                let settings = [
                    "kubernetes.address",
                    "kubernetes.token_file",
                    "kubernetes.ca_file",
                ];
                (
                    settings.to_vec(),
                    format!("[{table}]: {}", error_chain(&error)),
                )
            } else if watches == 0 {
                let sentence = format!(
                    "{table}.kinds is empty; name kinds, such as [\"{DEFAULTS}\"] or [\"events\"]"
                );
                (vec!["kubernetes.kinds"], sentence)
            } else if watches > WATCHES_MAX {
                let sentence = format!(
                    "[{table}] needs {watches} watches, one for each kind in each namespace, and the limit is \
                     {WATCHES_MAX}; follow fewer kinds, or all namespaces"
                );
                (vec!["kubernetes.namespaces", "kubernetes.kinds"], sentence)
            } else {
                return None;
            };
            let settings = if name.is_empty() {
                settings
            } else {
                vec![CLUSTERS]
            };
            Some(Conflict { settings, sentence })
        };
        self.followed().filter_map(conflict).collect()
    }

    fn secret_files(&self) -> Vec<&Path> {
        let files = self
            .followed()
            .flat_map(|(_, it)| [&it.token_file, &it.kubeconfig]);
        files.filter_map(Option::as_deref).collect()
    }

    fn instances(&self, host: &Host) -> Result<Instances, Box<dyn Error + Send + Sync>> {
        let mut sources = Vec::new();
        for (name, cluster) in self.followed() {
            sources.push(match KubernetesSource::new(name, cluster, host) {
                Ok(source) => source,
                Err(error) if name.is_empty() => return Err(error.into()),
                Err(source) => {
                    return Err(ClusterError {
                        name: name.to_owned(),
                        source,
                    }
                    .into());
                }
            });
        }
        Ok(Instances::new(sources))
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

type Field<T, F> = tidings_settings::Field<KubernetesConfig, T, F>;

/// The settings of [`KubernetesConfig`].
pub static SECTION: Section = Section {
    name: "kubernetes",
    description: "Copies the objects and Events of a Kubernetes cluster to the timeline: see \
                  `docs/kubernetes.md`. The leader does this, so all servers need the same \
                  settings. Each further cluster has a table of its own, such as \
                  `[kubernetes.clusters.berlin]`. It has the same settings except \
                  `kubernetes.enabled`, and inherits no values from `[kubernetes]`. Its namespaces \
                  on the timeline begin with its name: `berlin/default`.",
    instances: Some(NamedInstances {
        table: CLUSTERS,
        noun: "cluster",
        except: &["enabled"],
        field: &InstanceField::<KubernetesConfig>(|c| &mut c.clusters),
    }),
    settings: &[
        Setting::new(
            "kubernetes.enabled",
            &Field::new(|c| &mut c.enabled, OrAuto(Switch)),
            "Whether to follow the cluster of this table. `\"auto\"` does if another of its \
             settings differs from the default. `--kubernetes` sets it.",
        ),
        Setting::new(
            "kubernetes.kubeconfig",
            &Field::new(|c| &mut c.kubeconfig, OrAuto(File)),
            "Kubeconfig with the cluster's address and credentials. `\"auto\"` uses the files in \
             `KUBECONFIG`, or else `~/.kube/config`, or else the Pod's service account.",
        ),
        Setting::new(
            "kubernetes.context",
            &Field::new(|c| &mut c.context, OrAuto(Text)),
            "Context in the kubeconfig. `\"auto\"` uses the one that is current when the agent \
             starts.",
        ),
        Setting::new(
            "kubernetes.address",
            &Field::new(|c| &mut c.address, OrOff(Text)),
            "URL of the API server or of `kubectl proxy`, instead of a kubeconfig.",
        ),
        Setting::new(
            "kubernetes.token_file",
            &Field::new(|c| &mut c.token_file, OrOff(File)),
            "File with the token for `kubernetes.address`. It may change while the agent runs.",
        ),
        Setting::new(
            "kubernetes.ca_file",
            &Field::new(|c| &mut c.ca_file, OrOff(File)),
            "PEM file with the CA certificates to trust for `kubernetes.address`. `\"off\"` uses \
             the system's CA certificates.",
        ),
        Setting::new(
            "kubernetes.namespaces",
            &Field::new(
                |c| &mut c.namespaces,
                List {
                    what: "names of namespaces",
                    example: "shop",
                    is_valid: is_namespace,
                },
            ),
            "Namespaces to follow; a Role in each suffices. By default, these are all namespaces.",
        ),
        Setting::new(
            "kubernetes.kinds",
            &Field::new(
                |c| &mut c.kinds,
                List {
                    what: "kinds as kubectl names them",
                    example: "certificates.cert-manager.io",
                    is_valid: is_kind_name,
                },
            ),
            "Kinds to follow. `defaults` stands for Events, Deployments, ReplicaSets, \
             StatefulSets, DaemonSets, Jobs, CronJobs and Pods, and without \
             `kubernetes.namespaces` also for Nodes and Namespaces. A custom resource is followed \
             as soon as it is defined.",
        ),
        Setting::new(
            "kubernetes.label_selector",
            &Field::new(|c| &mut c.label_selector, OrOff(Text)),
            "Follows only objects with these labels, such as `team=shop,tier!=test`. It does not \
             apply to Events, or to kinds without a namespace.",
        ),
        Setting::new(
            "kubernetes.env_values",
            &Field::new(|c| &mut c.env_values, Switch),
            "Whether to store the values of environment variables, and of the HTTP headers of \
             probes. Otherwise, the timeline shows only that a value changed.",
        ),
        Setting::new(
            "kubernetes.config_map_values",
            &Field::new(|c| &mut c.config_map_values, Switch),
            "Whether to store the values of ConfigMaps, if `kubernetes.kinds` has them. Those of \
             Secrets are never stored.",
        ),
        Setting::new(
            "kubernetes.repeat_interval",
            &Field::new(|c| &mut c.repeat_interval, TimeSpan(SECOND..=HOUR)),
            "An Event that Kubernetes counts up is stored again at most once in this time, with \
             its latest count. Repeats are stored earlier when they have 4 MiB in one watch.",
        ),
        Setting::new(
            "kubernetes.watch_timeout",
            &Field::new(|c| &mut c.watch_timeout, TimeSpan(SECOND..=HOUR)),
            "Time after which each watch is reopened. A silent connection or a revoked permission \
             is noticed only then.",
        ),
        Setting::new(
            "kubernetes.event_ttl",
            &Field::new(|c| &mut c.event_ttl, TimeSpan(SECOND..=YEAR)),
            "How long the cluster keeps Events: the API server's `--event-ttl`. A longer \
             interruption is reported as a gap.",
        ),
    ],
};

#[cfg(test)]
mod tests {
    use super::*;

    fn names(config: &KubernetesConfig) -> Vec<&str> {
        config.followed().map(|(name, _)| name).collect()
    }

    #[test]
    fn cluster_is_followed_once_any_of_its_settings_is_set() {
        let mut config = KubernetesConfig::default();
        assert_eq!(names(&config), [""; 0]);
        config
            .clusters
            .insert("berlin".to_owned(), KubernetesConfig::default());
        assert_eq!(names(&config), ["berlin"]);
        config.env_values = true;
        assert_eq!(names(&config), ["", "berlin"]);
        config.enabled = Some(false);
        assert_eq!(names(&config), ["berlin"]);
    }

    #[test]
    fn no_kinds_and_too_many_watches_are_refused() {
        let sentence = |namespaces: usize, kinds: &[&str]| {
            let config = KubernetesConfig {
                namespaces: (0..namespaces).map(|at| format!("team-{at}")).collect(),
                kinds: kinds.iter().map(ToString::to_string).collect(),
                ..KubernetesConfig::default()
            };
            config.conflicts().pop().map(|it| it.sentence)
        };
        assert_eq!(sentence(32, &[DEFAULTS]), None);
        assert!(
            sentence(33, &[DEFAULTS])
                .unwrap()
                .contains("needs 264 watches")
        );
        assert!(sentence(0, &[]).unwrap().contains("kinds is empty"));
    }
}
