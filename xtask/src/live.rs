//! `cargo xtask live`: plays faults on a real cluster that an agent follows, and prints the score.

use std::process::{Command, ExitCode};

use anyhow::{Result, bail};

use crate::commands::run;
use crate::debian::install_missing;
use crate::testing::programs_build;
use crate::tools::cluster_programs;
use crate::workspace::Workspace;

pub const SYSTEMS: [&str; 2] = ["kubernetes", "nomad"];

/// The Debian packages of the nodes, and of the applications that run on them.
const PACKAGES: &str = "busybox-static conntrack containerd containernetworking-plugins docker-registry iproute2 iptables \
    nats-server nginx openssl postgresql prometheus prometheus-alertmanager python3 python3-psycopg2 python3-redis \
    redis-server runc zstd";

/// The first argument is the system. The others are those of `python3 -m live`.
pub fn run_command(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let Some((system, rest)) = arguments
        .split_first()
        .filter(|(it, _)| SYSTEMS.contains(&it.as_str()))
    else {
        bail!(
            "usage: cargo xtask live {} [FAULT...] [--healthy MINUTES] [--age MINUTES]",
            SYSTEMS.join("|")
        );
    };
    run(&mut programs_build(workspace))?;
    play(workspace, system, rest)?;
    Ok(ExitCode::SUCCESS)
}

/// Plays with the programs of the last build. Fails if the score misses a goal.
pub fn play(workspace: &Workspace, system: &str, arguments: &[String]) -> Result<()> {
    install_missing(&Vec::from_iter(PACKAGES.split_whitespace()))?;
    let recording = workspace.target(&format!("live/{system}"));
    if recording.exists() {
        std::fs::remove_dir_all(&recording)?;
    }
    let mut cluster = Command::new("python3");
    cluster.current_dir(workspace.path("interop/live"));
    cluster.args(["-B", "-m", "live", system]).args(arguments);
    cluster.arg("--agent").arg(workspace.tidings("debug"));
    cluster.arg("--out").arg(&recording);
    for folder in cluster_programs(workspace)? {
        cluster.arg("--programs").arg(folder);
    }
    run(&mut cluster)?;
    run(Command::new(workspace.target("debug/tidings-score"))
        .arg("--real")
        .arg(recording))
}
