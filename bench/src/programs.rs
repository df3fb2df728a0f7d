//! Finds the programs of the measured systems, and installs missing ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xtask::commands::{in_path, version as parse_version};
use xtask::tools::{debian_program, go_program};
use xtask::workspace::Workspace;

use crate::run_options::RunOptions;
use crate::system::System;

/// Debian's nats-server is too old for `sync_interval: always`, so it is built from source.
const NATS: &str = "github.com/nats-io/nats-server/v2@v2.15.2";
/// nats-server 2.10 is the first release that can flush before it acknowledges.
const NATS_VERSION_MIN: (u32, u32) = (2, 10);

/// The paths and versions of the programs.
pub struct Programs {
    paths: BTreeMap<&'static str, PathBuf>,
    versions: BTreeMap<&'static str, String>,
}

/// Where to look for programs.
pub struct Search<'a> {
    /// The options that select the tidings program.
    pub run: &'a RunOptions,
    /// The program of [`System::Baseline`].
    pub baseline: Option<&'a Path>,
    /// Whether to install missing programs.
    pub install: bool,
}

impl Programs {
    /// Finds the programs of these systems.
    ///
    /// # Errors
    ///
    /// A program is missing and cannot be installed. The message names a remedy.
    pub fn find(systems: &[System], search: &Search<'_>) -> Result<Self> {
        let mut found = Self {
            paths: BTreeMap::new(),
            versions: BTreeMap::new(),
        };
        for system in systems {
            let name = system.program();
            if found.paths.contains_key(name) {
                continue;
            }
            let path = match name {
                "tidings" => search.run.tidings()?,
                "baseline" => {
                    let program = search.baseline.filter(|it| it.is_file());
                    std::path::absolute(program.context("--baseline must name a program's file")?)?
                }
                "nats-server" => find(name, search, || {
                    go_program(&Workspace::find()?, NATS, "nats-server/nats-server")
                })?,
                "redis-server" => find(name, search, || debian_program(name, name))?,
                "etcd" => find(name, search, || debian_program(name, "etcd-server"))?,
                _ => std::env::current_exe()?,
            };
            if let Some(version) = version(&path) {
                found.versions.insert(name, version);
            }
            found.paths.insert(name, path);
        }
        Ok(found)
    }

    /// The path of this system's program.
    pub fn path(&self, system: System) -> &Path {
        &self.paths[system.program()]
    }

    /// The version that each program prints.
    pub fn versions(&self) -> &BTreeMap<&'static str, String> {
        &self.versions
    }
}

fn version(path: &Path) -> Option<String> {
    let output = Command::new(path).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    Some(text.lines().next()?.trim().to_owned())
}

/// Finds an installed program, or installs it.
fn find(
    name: &str,
    search: &Search<'_>,
    install: impl FnOnce() -> Result<PathBuf>,
) -> Result<PathBuf> {
    let is_usable = |path: &PathBuf| {
        name != "nats-server" || version(path).is_some_and(|text| nats_is_new_enough(&text))
    };
    if let Some(path) = in_path(name).ok().filter(is_usable) {
        return Ok(path);
    }
    let remedy = || format!("install {name} yourself, or leave it out with --peers");
    ensure!(
        search.install,
        "{name} is missing, and --no-install forbids installing it: {}",
        remedy()
    );
    install().with_context(remedy)
}

/// Parses `nats-server: v2.10.27`.
fn nats_is_new_enough(text: &str) -> bool {
    let number = text
        .rsplit_once('v')
        .and_then(|(_, number)| parse_version(number));
    number >= Some(NATS_VERSION_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nats_server_older_than_2_10_is_rejected() {
        assert!(nats_is_new_enough("nats-server: v2.10.27"));
        assert!(nats_is_new_enough("nats-server: v3.0.0"));
        assert!(!nats_is_new_enough("nats-server: v2.9.10"));
        assert!(!nats_is_new_enough("nats-server"));
    }
}
