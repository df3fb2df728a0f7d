//! Installs Debian packages without starting their services.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, bail};

use crate::commands::{output, run, succeeds};

/// Install packages, which needs root.
pub fn apt_install(packages: &[&str]) -> Result<()> {
    println!("installing {} with apt-get", packages.join(", "));
    update_lists()?;
    apt_get("install", packages)
}

/// Unpacks a package into a folder, and installs only its dependencies.
pub fn unpack_package(package: &str, folder: &Path) -> Result<()> {
    println!("unpacking {package} into {}", folder.display());
    update_lists()?;
    if folder.exists() {
        std::fs::remove_dir_all(folder)?;
    }
    std::fs::create_dir_all(folder)?;
    run(Command::new("apt-get")
        .args(["download", "-qq", package])
        .current_dir(folder))
    .with_context(|| format!("apt-get cannot download {package}"))?;
    let archive = std::fs::read_dir(folder)?.next();
    let archive = archive.context("apt-get has downloaded no file")??.path();
    let depends = output(
        Command::new("dpkg-deb")
            .arg("--field")
            .arg(&archive)
            .arg("Depends"),
    );
    let depends = depends.with_context(|| format!("cannot read {}", archive.display()))?;
    let _policy = NoServices::new()?;
    apt_get("satisfy", &[&depends])?;
    run(Command::new("dpkg-deb")
        .arg("--extract")
        .arg(&archive)
        .arg(folder))
}

/// A fresh machine has no package lists yet. One update is enough for all packages of a run.
fn update_lists() -> Result<()> {
    static IS_UPDATED: AtomicBool = AtomicBool::new(false);
    if IS_UPDATED.load(Ordering::Relaxed) {
        return Ok(());
    }
    if !succeeds(Command::new("apt-get").arg("--version")) {
        bail!("there is no apt-get here");
    }
    run(Command::new("apt-get").args(["update", "-qq"])).context("apt-get update failed")?;
    IS_UPDATED.store(true, Ordering::Relaxed);
    Ok(())
}

fn apt_get(verb: &str, packages: &[&str]) -> Result<()> {
    run(Command::new("apt-get")
        .args([verb, "-y", "-qq", "--no-install-recommends"])
        .args(packages)
        .env("DEBIAN_FRONTEND", "noninteractive")
        // Some packages ignore the policy of `NoServices`, but start no service in the run level of a rescue system.
        .env("RUNLEVEL", "1"))
    .with_context(|| format!("apt-get {verb} failed; it needs root"))
}

/// Find a program, or install the package that has it. `version` is the argument that prints its version.
pub fn find_packaged(program: &str, version: &str, package: &str) -> Result<()> {
    let works = || succeeds(Command::new(program).arg(version));
    if !works() {
        let _policy = NoServices::new()?;
        apt_install(&[package])?;
        if !works() {
            bail!("`{program}` still does not run after {package} was installed");
        }
    }
    Ok(())
}

/// Installs those of the packages that are missing.
pub fn install_missing(packages: &[&str]) -> Result<()> {
    let is_missing = |package: &&str| {
        let status = output(Command::new("dpkg-query").args([
            "--show",
            "--showformat=${db:Status-Status}",
            package,
        ]));
        status.is_none_or(|it| it != "installed")
    };
    let missing: Vec<&str> = packages.iter().copied().filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let _policy = NoServices::new()?;
    apt_install(&missing)
}

/// Packages that are installed while this value exists do not start their services.
struct NoServices {
    is_ours: bool,
}

impl NoServices {
    /// Debian's packages ask this program whether they may start a service (see invoke-rc.d(8)).
    const POLICY: &str = "/usr/sbin/policy-rc.d";
    /// Status 101: no service may be started.
    const SCRIPT: &str = "#!/bin/sh\n# cargo xtask: what it installs is not started\nexit 101\n";

    fn new() -> Result<Self> {
        let policy = Path::new(Self::POLICY);
        // Keep a policy of the machine's owner, but not one that a killed run has left.
        let is_ours = match std::fs::read_to_string(policy) {
            Ok(script) => script == Self::SCRIPT,
            Err(_) => policy.parent().is_some_and(Path::is_dir),
        };
        if is_ours {
            std::fs::write(policy, Self::SCRIPT)
                .and_then(|()| std::fs::set_permissions(policy, Permissions::from_mode(0o755)))
                .with_context(|| format!("cannot write {}; it needs root", Self::POLICY))?;
        }
        Ok(Self { is_ours })
    }
}

impl Drop for NoServices {
    fn drop(&mut self) {
        if self.is_ours
            && let Err(error) = std::fs::remove_file(Self::POLICY)
        {
            eprintln!("remove {} by hand: {error}", Self::POLICY);
        }
    }
}
