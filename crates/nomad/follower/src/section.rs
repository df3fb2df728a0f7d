//! `[nomad]` in the configuration of an agent, and the followers that it stands for.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_nomad_client::{Config as ClientConfig, Tls};
use tidings_settings::{
    Conflict, DAY, File, InstanceField, List, NamedInstances, OrOff, SECOND, Secret, Section, Text,
    TimeSpan, Urls, section,
};
use tidings_source::{Host, Instances, Scope, SourceConfig};
use tidings_text::secret_url::SecretUrl;

use crate::follower_config::FollowerConfig;
use crate::source::instances;

/// The table of the named clusters.
const CLUSTERS: &str = "nomad.clusters";

const INSTANCES: NamedInstances = NamedInstances {
    table: CLUSTERS,
    noun: "cluster",
    except: &["task_logs"],
    field: &InstanceField::<NomadConfig>(|c| &mut c.clusters),
};
const ADDRESSES: List = List {
    what: "addresses of Nomad agents",
    example: "http://10.0.0.1:4646",
    is_valid: |text| text.parse::<tidings_nomad_client::Address>().is_ok(),
};
const REGIONS: List = List {
    what: "names of regions",
    example: "global",
    is_valid: |text| !text.is_empty() && !text.contains('/'),
};
const TOPICS: List = List {
    what: "topics of Nomad",
    example: "Allocation",
    is_valid: |text| !text.is_empty() && !text.contains([':', '*']),
};

section! {
    /// Copies the events of a Nomad cluster to the timeline: see `docs/guides/nomad.md`. The leader does this, so all servers
    /// need the same settings. `nomad.task_logs` works on every agent. Each further cluster has a table of its own,
    /// such as `[nomad.clusters.berlin]`. It has the same settings except `nomad.task_logs`, and inherits no values
    /// from `[nomad]`. Its namespaces on the timeline begin with its name: `berlin/default`.
    #[section(nomad, INSTANCES)]
    #[derive(Clone, PartialEq, Eq)]
    pub struct NomadConfig {
        /// Addresses of the agents of the Nomad cluster to follow. The leader uses one until it stops answering, then
        /// the next. Without an address, no cluster is followed. For a reverse proxy with basic authentication, write
        /// `https://NAME:PASSWORD@HOST:PORT`. The flag `--nomad` takes the address and the credentials from the
        /// environment variables of the `nomad` command instead.
        #[setting(Urls(ADDRESSES))]
        addresses: Vec<SecretUrl> = Vec::new(),
        /// ACL token, if Nomad's access control is enabled: a management token, or a token that may read jobs and nodes
        /// together with a matching list in `nomad.topics`.
        #[setting(OrOff(Secret))]
        token: Option<String> = None,
        /// File with the ACL token for Nomad, which the agent reads before each request.
        #[setting(OrOff(File))]
        token_file: Option<PathBuf> = None,
        /// Regions to follow. By default, this is the region of the Nomad agents. With several regions, namespaces on
        /// the timeline begin with the region: `eu/default`, or `berlin/eu/default` in a named cluster.
        #[setting(REGIONS)]
        regions: Vec<String> = Vec::new(),
        /// The only Nomad namespace to follow. `"off"` follows all namespaces. Nomad 1.0.0 to 1.0.11 and 1.1.0 to 1.1.5
        /// cannot stream the events of several namespaces, so tidings finds their changes only by its periodic
        /// comparison. With these versions, set one namespace here, or shorten `nomad.compare_every`.
        #[setting(OrOff(Text))]
        namespace: Option<String> = None,
        /// Topics to follow. By default, these are all topics, which requires a management token if Nomad's access
        /// control is enabled.
        #[setting(TOPICS)]
        topics: Vec<String> = Vec::new(),
        /// Interval at which all of Nomad's objects are listed and compared with the state, even if nothing indicates a
        /// missed event. Most deletions are found only by this comparison. An unreported change that is undone between
        /// two comparisons stays unknown.
        #[setting(TimeSpan(SECOND..=DAY))]
        compare_every: Duration = Duration::from_secs(600),
        /// PEM file with the CA certificates to trust for Nomad agents. `"off"` uses the system's CA certificates.
        #[setting(OrOff(File))]
        tls_ca: Option<PathBuf> = None,
        /// PEM file with this server's client certificate, if the Nomad agents require one.
        #[setting(OrOff(File))]
        tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `nomad.tls_cert`.
        #[setting(OrOff(File))]
        tls_key: Option<PathBuf> = None,
        /// Name in the certificates of the Nomad agents, such as `server.global.nomad`. `"off"` expects the host of the
        /// address.
        #[setting(OrOff(Text))]
        tls_server_name: Option<String> = None,
        /// Configuration file of `tidings logs run`. If it is set, this agent collects the logs of the Nomad tasks on
        /// its node: see `docs/guides/logs.md`.
        #[setting(OrOff(File))]
        task_logs: Option<PathBuf> = None,
    }
    other_fields {
        /// `[nomad.clusters.NAME]`: further clusters by name. Their own `clusters` are empty.
        clusters: BTreeMap<String, NomadConfig>,
        /// `NOMAD_HTTP_AUTH`, with the flag `--nomad`.
        http_auth: Option<String>,
        /// `NOMAD_SKIP_VERIFY`, with the flag `--nomad`.
        skips_verification: bool,
    }
}

/// Omits the credentials.
impl fmt::Debug for NomadConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NomadConfig")
            .field("addresses", &self.addresses)
            .field("regions", &self.regions)
            .field("clusters", &self.clusters)
            .finish_non_exhaustive()
    }
}

impl SourceConfig for NomadConfig {
    fn name(&self) -> &'static str {
        "Nomad"
    }

    fn section(&self) -> &'static Section {
        &SECTION
    }

    fn conflicts(&self) -> Vec<Conflict> {
        let conflict = |(name, cluster): (&String, &NomadConfig)| {
            let sentence = if cluster.addresses.is_empty() {
                format!(
                    "{CLUSTERS}.{name} has no addresses; add agents of that cluster, such as addresses = \
                     [\"http://10.0.0.1:4646\"]"
                )
            } else if self.has_several_regions() && self.regions.contains(name) {
                format!(
                    "{CLUSTERS}.{name} has the name of one of nomad.regions, so the namespaces of both would \
                     begin with \"{name}/\"; give the cluster another name"
                )
            } else {
                return None;
            };
            let settings = vec![CLUSTERS];
            Some(Conflict { settings, sentence })
        };
        self.clusters.iter().filter_map(conflict).collect()
    }

    fn secret_files(&self) -> Vec<&Path> {
        let clusters = std::iter::once(self).chain(self.clusters.values());
        clusters.filter_map(|it| it.token_file.as_deref()).collect()
    }

    /// One for each region of each cluster.
    fn instances(&self, host: &Host) -> Result<Instances, Box<dyn Error + Send + Sync>> {
        let unnamed = (!self.addresses.is_empty()).then_some((None, self));
        let named = self.clusters.iter().map(|(name, it)| (Some(name), it));
        let mut followers = Vec::new();
        for (name, cluster) in unnamed.into_iter().chain(named) {
            let regions = match cluster.regions.as_slice() {
                [] => vec![None],
                regions => regions.iter().map(Some).collect(),
            };
            for region in regions {
                followers.push(cluster.follower(name, region, host)?);
            }
        }
        Ok(instances(followers)?)
    }
}

impl NomadConfig {
    /// Only with several regions do namespaces begin with the region.
    fn has_several_regions(&self) -> bool {
        self.regions.len() > 1
    }

    /// The follower of one region. `name` is `None` for the cluster in `[nomad]` itself.
    fn follower(
        &self,
        name: Option<&String>,
        region: Option<&String>,
        host: &Host,
    ) -> Result<FollowerConfig, tidings_nomad_client::Error> {
        let addresses = self.addresses.iter().map(|it| it.reveal().parse());
        let prefix = [name, region.filter(|_| self.has_several_regions())];
        let prefix: Vec<&str> = prefix.into_iter().flatten().map(String::as_str).collect();
        Ok(FollowerConfig {
            nomad: ClientConfig {
                task_socket: None,
                addresses: addresses.collect::<Result<_, _>>()?,
                token: self.token.clone(),
                token_file: self.token_file.clone(),
                http_auth: self.http_auth.clone(),
                region: region.cloned(),
                tls: Tls {
                    ca_cert: self.tls_ca.clone(),
                    client_cert: self.tls_cert.clone(),
                    client_key: self.tls_key.clone(),
                    server_name: self.tls_server_name.clone(),
                    skip_verify: self.skips_verification,
                },
            },
            scope: Scope {
                name: prefix.join("/"),
                namespace: self.namespace.as_deref().unwrap_or("*").to_owned(),
            },
            topics: self.topics.clone(),
            compare_every: self.compare_every,
            node_name: host.node_name.clone(),
            limits: host.limits.clone(),
            redactor: host.redactor.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tidings_encoding::Limits;

    use super::*;

    fn cluster(regions: &[&str]) -> NomadConfig {
        NomadConfig {
            addresses: vec!["http://127.0.0.1:1".into()],
            regions: regions.iter().map(ToString::to_string).collect(),
            ..NomadConfig::default()
        }
    }

    fn names_and_regions(config: &NomadConfig) -> Value {
        let host = Host {
            node_name: "server-1".to_owned(),
            limits: Limits::default(),
            redactor: Default::default(),
        };
        let status = json!(config.instances(&host).unwrap().status_section());
        let instances = status.as_array().unwrap().iter();
        instances
            .map(|it| json!([it["Name"], it["Region"]]))
            .collect()
    }

    #[tokio::test]
    async fn each_region_of_each_cluster_is_an_instance() {
        assert_eq!(names_and_regions(&NomadConfig::default()), json!([]));
        let mut config = cluster(&[]);
        config.clusters.insert("a".to_owned(), cluster(&["eu"]));
        config
            .clusters
            .insert("b".to_owned(), cluster(&["eu", "us"]));
        assert_eq!(
            names_and_regions(&config),
            json!([["", null], ["a", "eu"], ["b/eu", "eu"], ["b/us", "us"]])
        );
    }
}
