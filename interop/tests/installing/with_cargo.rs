//! The program and the Rust client. To save time, their builds reuse the libraries that the workspace has compiled.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;
use tidings_interop::{unused_address, unused_ip};
use xtask::workspace::Workspace;

use super::readme::Readme;
use super::repository::{Repository, VERSION, root, run};
use crate::sdk::script::Script;

/// Runs in place of the compiler for our own crates, which then compile faster, and with the lowest priority. It also
/// gives their files other names than those of the workspace's build, which cargo would otherwise overwrite. It notes the
/// folder and the end of these names.
const WRAPPER: &str = r#"#!/bin/sh
for argument; do
    case $previous in --out-dir) folder=$argument ;; esac
    case $argument in extra-filename=*) suffix=${argument#*=} ;; esac
    previous=$argument
done
[ -z "$suffix" ] || echo "$suffix $folder" >> "$0.outputs"
exec nice -n 19 "$@" -Copt-level=0 -Cdebug-assertions=off
"#;

/// A repository and the commands of a user who installs from it.
struct Installation {
    workspace: Workspace,
    /// It has the same path in every run. Otherwise, each run would add its own compiled files to the target directory.
    folder: PathBuf,
    repository: Repository,
}

impl Installation {
    fn new(name: &str) -> Result<Installation> {
        let workspace = Workspace::find()?;
        let folder = workspace.target("installing").join(name);
        if folder.exists() {
            remove_outputs(&folder.join("wrapper.outputs"))?;
            fs::remove_dir_all(&folder)?;
        }
        let repository = Repository::create(&folder.join("tidings"))?;
        fs::write(folder.join("wrapper"), WRAPPER)?;
        fs::set_permissions(folder.join("wrapper"), Permissions::from_mode(0o755))?;
        Ok(Installation {
            workspace,
            folder,
            repository,
        })
    }

    /// Runs commands in the user's folder. Cargo puts what it builds into `target` there.
    ///
    /// Cargo must not fetch with a low priority: it holds a lock meanwhile, for which other tests would wait for minutes.
    fn run(&self, home: &Path, commands: &str) -> Result<String> {
        let mut shell = Command::new("sh");
        shell.args(["-ec", commands]).current_dir(home);
        // These are the variables that would make cargo compile the libraries again.
        for (removed, _) in self.workspace.cargo([""]).get_envs() {
            shell.env_remove(removed);
        }
        run(shell
            .env("CARGO_BUILD_BUILD_DIR", self.workspace.target(""))
            .env("CARGO_TARGET_DIR", home.join("target"))
            .env("CARGO_INSTALL_ROOT", home)
            .env("CARGO_INCREMENTAL", "0")
            .env("RUSTC_WORKSPACE_WRAPPER", self.folder.join("wrapper")))
    }
}

/// Removes what an earlier run has compiled. `cargo install --git` would use those files for any other commit too.
fn remove_outputs(list: &Path) -> Result<()> {
    let list = fs::read_to_string(list).unwrap_or_default();
    for (suffix, folder) in list.lines().filter_map(|it| it.split_once(' ')) {
        for file in fs::read_dir(folder).into_iter().flatten() {
            let file = file?;
            if file.file_name().to_string_lossy().contains(suffix) && file.path().is_file() {
                fs::remove_file(file.path())?;
            }
        }
    }
    Ok(())
}

#[test]
fn program_is_installed_with_cargo_and_knows_its_commit() -> Result<()> {
    let (home, installation) = (tempfile::tempdir()?, Installation::new("program")?);
    let Repository { url, commit } = &installation.repository;
    let page = fs::read_to_string(root().join("docs/operating/installing.md"))?;
    let command = page
        .lines()
        .find(|it| it.starts_with("cargo install ") && it.contains("--git URL"));
    let command = command.context("the page does not install from git")?;
    let command = command.replace("--git URL", &format!("--debug --git {url}"));
    installation.run(home.path(), &command)?;

    let address = unused_address(unused_ip())?.to_string();
    let tidings = |arguments: &str| {
        let mut command = Command::new(home.path().join("bin/tidings"));
        command
            .args(arguments.split(' '))
            .current_dir(home.path())
            .env("TIDINGS_ADDR", &address);
        command
    };
    let commit = &commit[..12];
    assert_eq!(
        run(&mut tidings("--version"))?,
        format!("tidings {VERSION} ({commit})")
    );
    let agent = format!("agent --http {address} --data-dir data --gossip off --serf-rpc off");
    let agent = Script::start(&mut tidings(&agent))?;
    run(&mut tidings("publish Deploy Started --key web --retry 120"))
        .with_context(|| agent.errors())?;
    let event: Value = serde_json::from_str(&run(&mut tidings("history Deploy --output json"))?)?;
    assert_eq!(event["Key"], "web");
    let status: Value = serde_json::from_str(&run(&mut tidings("status --output json"))?)?;
    assert_eq!([&status["Version"], &status["Commit"]], [VERSION, commit]);
    Ok(())
}

/// The client gets only the features that it asks for itself, unlike in the workspace.
#[test]
fn rust_library_is_installed_with_cargo() -> Result<()> {
    let (home, installation) = (tempfile::tempdir()?, Installation::new("library")?);
    let readme = Readme::read("crates/http/client", &installation.repository)?;
    let project = home.path().join("first");
    fs::create_dir(home.path().join(".cargo"))?;
    fs::write(
        home.path().join(".cargo/config.toml"),
        profile_of_libraries()?,
    )?;
    // With our lock file, the project gets the versions of the libraries that are compiled already.
    let lock_file = root().join("Cargo.lock");
    let with_lock_file = format!("cd first\ncp '{}' .\n", lock_file.display());
    installation.run(
        home.path(),
        &readme.installation.replace("cd first\n", &with_lock_file),
    )?;
    fs::write(project.join("src/main.rs"), &readme.program)?;
    // `cargo run` would run the program with the lowest priority too.
    let build = "cargo fetch --target host-tuple\nnice -n 19 cargo build";
    installation.run(&project, &readme.commands.replace("cargo run", build))?;
    readme.check_output(&mut Command::new(project.join("target/debug/first")))
}

/// The workspace's profile `dev`, without its settings for our own crates.
fn profile_of_libraries() -> Result<String> {
    let manifest: toml::Table = fs::read_to_string(root().join("Cargo.toml"))?.parse()?;
    let mut profile = manifest["profile"]["dev"].clone();
    let packages = profile["package"]
        .as_table_mut()
        .context("the profile names no packages")?;
    packages.retain(|name, _| !name.starts_with("tidings-"));
    Ok(format!("profile.dev = {profile}\n"))
}
