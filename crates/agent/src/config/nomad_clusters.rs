//! `[nomad.clusters.NAME]`: most settings of `[nomad]`, again for each further cluster.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::config::conflicts::Conflict;
use crate::config::setting::{RawValue, Setting, settings};
use crate::config::{Config, NomadConfig};

/// The table of all clusters. Also stands for them where a single setting must be named.
pub(crate) const CLUSTERS: &str = "nomad.clusters";

/// Longest name of a cluster, in bytes. The name and a namespace of Nomad, which has up to 128 bytes, form a
/// namespace of the timeline, which has the same limit. Few namespaces are long enough to exceed it.
const NAME_BYTES_MAX: usize = 32;

/// The settings of a cluster: those of `[nomad]` that do not concern this node.
pub(crate) fn cluster_settings() -> impl Iterator<Item = &'static Setting> {
    settings().filter(|it| it.name.starts_with("nomad.") && it.name != "nomad.task_logs")
}

/// The full name of a cluster's setting.
pub(crate) fn full_name(cluster: &str, setting: &Setting) -> String {
    format!("{CLUSTERS}.{cluster}.{}", setting.key())
}

/// Checks the name of a cluster.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    match !name.is_empty() && name.len() <= NAME_BYTES_MAX && name.chars().all(is_valid) {
        true => Ok(()),
        false => Err(format!(
            "{name:?} is not a valid name for a cluster; it must be 1 to {NAME_BYTES_MAX} characters of A-Z \
             a-z 0-9 _ -"
        )),
    }
}

/// Like [`Setting::parse`], for a cluster.
pub(crate) fn parse(
    config: &mut Config,
    cluster: &str,
    setting: &'static Setting,
    raw: &RawValue,
) -> Result<(), String> {
    let mut nested = config_of(config.nomad.clusters.remove(cluster).unwrap_or_default());
    let parsed = setting.parse(&mut nested, raw);
    config
        .nomad
        .clusters
        .insert(cluster.to_owned(), nested.nomad);
    parsed.map_err(|problem| match problem.strip_prefix(setting.name) {
        Some(rest) => format!("{}{rest}", full_name(cluster, setting)),
        None => problem,
    })
}

/// The full names of the settings that differ, or that of a cluster which only one configuration has.
pub(crate) fn changed_settings(before: &Config, after: &Config) -> Vec<String> {
    let (before, after) = (&before.nomad.clusters, &after.nomad.clusters);
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let changes_of = |name: &String| match (before.get(name), after.get(name)) {
        (Some(before), Some(after)) => {
            let (before, after) = (config_of(before.clone()), config_of(after.clone()));
            let changed = cluster_settings().filter(|it| it.to_toml(&before) != it.to_toml(&after));
            changed.map(|setting| full_name(name, setting)).collect()
        }
        _ => vec![format!("{CLUSTERS}.{name}")],
    };
    names.into_iter().flat_map(changes_of).collect()
}

/// A configuration with the cluster in the place of `[nomad]`, where the settings find it.
fn config_of(cluster: NomadConfig) -> Config {
    Config {
        nomad: cluster,
        ..Config::default()
    }
}

/// The tables in TOML. `origin` returns a comment for the setting with a full name.
pub(crate) fn to_toml(config: &Config, origin: impl Fn(&str) -> String) -> String {
    let mut out = String::new();
    for (name, cluster) in &config.nomad.clusters {
        let nested = config_of(cluster.clone());
        let _ = writeln!(out, "\n[{CLUSTERS}.{name}]");
        for setting in cluster_settings() {
            let origin = origin(&full_name(name, setting));
            let _ = match setting.field.has_secret(&nested) {
                true => writeln!(out, "# {}: set, but not shown ({origin})", setting.key()),
                false => {
                    let line = format!("{} = {}", setting.key(), setting.to_toml(&nested));
                    writeln!(out, "{line:<40} # {origin}")
                }
            };
        }
    }
    out
}

/// Conflicts between several clusters.
pub(crate) fn conflicts(config: &Config) -> Vec<Conflict> {
    let nomad = &config.nomad;
    // Only with several regions do namespaces begin with the region.
    let region_names: &[String] = match nomad.regions.len() {
        0 | 1 => &[],
        _ => &nomad.regions,
    };
    let sentence = |(name, cluster): (&String, &NomadConfig)| {
        if cluster.addresses.is_empty() {
            Some(format!(
                "{CLUSTERS}.{name} has no addresses; add agents of that cluster, such as addresses = \
                 [\"http://10.0.0.1:4646\"]"
            ))
        } else if region_names.contains(name) {
            Some(format!(
                "{CLUSTERS}.{name} has the name of one of nomad.regions, so the namespaces of both would \
                 begin with \"{name}/\"; give the cluster another name"
            ))
        } else {
            None
        }
    };
    let sentences = nomad.clusters.iter().filter_map(sentence);
    sentences
        .map(|sentence| Conflict {
            settings: vec![CLUSTERS],
            sentence,
        })
        .collect()
}
