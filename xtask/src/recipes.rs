//! The commands of the menu that build a program and run it.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use crate::commands;
use crate::instructions;
use crate::steps::Steps;
use crate::testing::{day_command, programs_build};
use crate::tools;
use crate::workspace::Workspace;

/// Seconds for each target of `cargo xtask fuzz` when no number is given.
const FUZZ_SECONDS: u32 = 60;

/// A day in a cluster.
pub fn day(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    commands::run(&mut programs_build(workspace))?;
    replace_by(day_command(workspace).args(arguments))
}

/// Incidents with known causes.
pub fn causes(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    commands::run(&mut programs_build(workspace))?;
    replace_by(Command::new(workspace.target("debug/tidings-score")).args(arguments))
}

/// Long fuzzing with cargo-fuzz; the short form on stable is part of `cargo xtask test`.
pub fn fuzz(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let all = file_stems(&workspace.path("fuzz/fuzz_targets"))?;
    let (targets, seconds) = match arguments {
        [] => (all, FUZZ_SECONDS),
        [target] => (vec![target.clone()], FUZZ_SECONDS),
        [target, seconds] => (
            vec![target.clone()],
            seconds
                .parse()
                .with_context(|| format!("{seconds:?} is not a number of seconds"))?,
        ),
        _ => bail!("usage: cargo xtask fuzz [TARGET] [SECONDS]"),
    };
    if !tools::has_nightly() {
        bail!("cargo-fuzz needs a nightly compiler: `rustup toolchain install nightly` gets one");
    }
    let cargo_fuzz = tools::cargo_fuzz(workspace)?;
    let mut steps = Steps::default();
    for target in targets {
        steps.run(
            &format!("fuzz {target}"),
            Command::new(&cargo_fuzz)
                .current_dir(workspace.root())
                .args(["fuzz", "run", &target, "--"])
                .args([
                    format!("-max_total_time={seconds}"),
                    "-timeout=10".into(),
                    "-rss_limit_mb=2048".into(),
                ])
                // Set by the cargo that runs us, and stronger than `+nightly` otherwise.
                .env("RUSTUP_TOOLCHAIN", "nightly")
                .env_remove("CARGO"),
        );
    }
    Ok(steps.finish())
}

/// The hot paths, by their instructions.
pub fn instructions(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::default();
    instructions::check(workspace, &mut steps);
    steps.finish()
}

/// Compare with the alternatives. `TIDINGS_BIN` names the program; otherwise it is built.
pub fn bench(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let given = std::env::var_os("TIDINGS_BIN").map(std::path::absolute);
    let program = match given.transpose()? {
        Some(program) => program,
        None => {
            build(workspace, "dist", &["tidings"])?;
            workspace.tidings("dist")
        }
    };
    build(workspace, "dist", &["tidings-bench"])?;
    replace_by(
        Command::new(workspace.target("dist/tidings-bench"))
            .args(arguments)
            .env("TIDINGS_BIN", program),
    )
}

/// Build and run an agent for trying things.
pub fn run(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    build(workspace, "dev", &["tidings"])?;
    replace_by(
        Command::new(workspace.tidings("debug"))
            .args(["agent", "--dev"])
            .args(arguments),
    )
}

fn build(workspace: &Workspace, profile: &str, packages: &[&str]) -> Result<()> {
    let mut command = workspace.cargo(["build", "--profile", profile]);
    for package in packages {
        command.args(["--package", package]);
    }
    let status = command.status().context("cannot run cargo")?;
    if !status.success() {
        bail!("the build failed");
    }
    Ok(())
}

/// Run a program in our place: its output, its signals and its exit code are ours.
fn replace_by(command: &mut Command) -> Result<ExitCode> {
    use std::os::unix::process::CommandExt;
    Err(command.exec())
        .with_context(|| format!("cannot run {}", command.get_program().to_string_lossy()))
}

/// The names of the Rust files and folders in a folder, without `.rs`.
fn file_stems(folder: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for file in
        std::fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?
    {
        let path = file?.path();
        if let Some(name) = path.file_stem() {
            names.push(name.to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}
