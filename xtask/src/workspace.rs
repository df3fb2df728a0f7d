//! The repository's folders, and the cargo commands that run in them.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::linting_compiler;
use crate::steps::is_ci;

/// The repository and its target directory.
pub struct Workspace {
    root: PathBuf,
    target: PathBuf,
}

impl Workspace {
    /// Ask cargo, because `CARGO_TARGET_DIR` and configuration files can change the target directory.
    pub fn find() -> Result<Self> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .context("xtask lies in the root of the repository")?
            .to_path_buf();
        let output = cargo()
            .args(["metadata", "--no-deps", "--format-version", "1"])
            .current_dir(&root)
            .output()
            .context("cannot run cargo")?;
        if !output.status.success() {
            bail!(
                "cargo metadata failed: {}",
                String::from_utf8_lossy(&output.stderr)
            );
        }
        let target = string_field(&String::from_utf8_lossy(&output.stdout), "target_directory")
            .map(PathBuf::from)
            .context("cargo metadata names no target_directory")?;
        Ok(Self { root, target })
    }

    /// The folder with the workspace's `Cargo.toml`.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// A path in the repository.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.root.join(relative)
    }

    /// A path in the target directory.
    pub fn target(&self, relative: &str) -> PathBuf {
        self.target.join(relative)
    }

    /// The `tidings` binary of a cargo profile folder, `debug` or `release`.
    pub fn tidings(&self, profile: &str) -> PathBuf {
        self.target
            .join(profile)
            .join(format!("tidings{}", std::env::consts::EXE_SUFFIX))
    }

    /// A cargo command in the root of the repository.
    pub fn cargo<I, S>(&self, arguments: I) -> Command
    where
        I: IntoIterator<Item = S>,
        S: AsRef<OsStr>,
    {
        let mut command = cargo();
        command.current_dir(&self.root).args(arguments);
        command
    }

    /// A cargo command for the whole workspace, without the tests that need other programs.
    ///
    /// Another selection of packages has other features, and cargo would build the libraries again.
    pub fn cargo_for_quick_tests(&self, command: &str) -> Command {
        let mut cargo = self.cargo(command.split(' '));
        cargo.args(["--workspace", "--no-default-features"]);
        linting_compiler::use_without_linters_in(&mut cargo);
        cargo
    }

    /// A cargo command for the whole workspace and all of its tests.
    ///
    /// In CI it runs the linters too, so that `check` compiles nothing. Elsewhere they would slow down every edit.
    pub fn cargo_for_tests(&self, command: &str) -> Command {
        let mut cargo = self.cargo_for_quick_tests(command);
        cargo.args(["--quiet", "--features", "tidings-interop/complete"]);
        if is_ci() {
            linting_compiler::use_in(&mut cargo);
        }
        cargo
    }

    /// A cargo command in a separate workspace, which builds into the folder `target` of our target directory.
    pub fn cargo_in(&self, folder: &Path, target: &str, command: &str) -> Command {
        let mut cargo = self.cargo([command]);
        cargo.current_dir(folder);
        cargo.arg("--target-dir").arg(self.target(target));
        cargo
    }
}

/// The cargo that runs us, so that a `+toolchain` stays in force.
///
/// That cargo sets variables about this program. With them, build scripts and everything that depends on them would be
/// built again.
fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo
}

/// The value of a top-level string field in cargo's JSON; the only escape in paths is `\\`.
fn string_field(json: &str, name: &str) -> Option<String> {
    let start = format!("\"{name}\":\"");
    let value = &json[json.find(&start)? + start.len()..];
    Some(value[..value.find('"')?].replace("\\\\", "\\"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_directory_is_read_from_cargo_metadata() {
        let json = r#"{"packages":[],"target_directory":"/a b/target","version":1}"#;
        assert_eq!(
            string_field(json, "target_directory").as_deref(),
            Some("/a b/target")
        );
        assert_eq!(string_field(json, "absent"), None);
    }
}
