//! Runs the simulation in `sim/`, which is a separate cargo workspace.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use crate::linting_compiler;
use crate::steps::Steps;
use crate::workspace::Workspace;

/// Seeds within which a planted bug must be found.
const BUG_SEEDS: u32 = 400;
/// The files and folders that are copied before a bug is planted.
const COPIED: [&str; 4] = ["crates", "sim", "clippy.toml", "Cargo.toml"];
/// Builds longer, and runs seeds faster.
const OPTIMISED: &str = "--profile=long";

/// A cargo command for the tests and the linters of the simulation.
pub fn cargo(workspace: &Workspace, command: &str) -> Command {
    let mut cargo = cargo_in(workspace, &workspace.path("sim"), command);
    linting_compiler::use_in(&mut cargo);
    cargo.arg("--quiet");
    cargo
}

fn cargo_in(workspace: &Workspace, folder: &Path, command: &str) -> Command {
    // Run in that folder, because its cargo configuration makes all randomness depend on the seed.
    workspace.cargo_in(folder, "sim", command)
}

/// Runs seeds.
pub fn run(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let mut command = cargo_in(workspace, &workspace.path("sim"), "run");
    command.args([OPTIMISED, "--quiet", "--"]).args(arguments);
    let status = command.status().context("cannot run cargo")?;
    Ok(match status.success() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// Plants each bug of `sim/bugs` in a copy, and runs seeds there until it is found.
pub fn bugs(workspace: &Workspace, only: Option<&str>) -> Result<ExitCode> {
    let mut patches = patches(&workspace.path("sim/bugs"))?;
    if let Some(only) = only {
        patches.retain(|patch| patch.file_stem().is_some_and(|name| name == only));
        ensure!(!patches.is_empty(), "there is no sim/bugs/{only}.patch");
    }
    let copy = workspace.target("sim-bugs");
    let mut steps = Steps::default();
    for patch in patches {
        let name = patch.file_stem().unwrap_or_default().to_string_lossy();
        steps.attempt(&name.clone(), || find(workspace, &copy, &patch));
    }
    Ok(steps.finish())
}

fn patches(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut patches = Vec::new();
    for entry in fs::read_dir(folder).context("cannot list sim/bugs")? {
        let path = entry?.path();
        if path.extension().is_some_and(|kind| kind == "patch") {
            patches.push(path);
        }
    }
    patches.sort();
    ensure!(!patches.is_empty(), "there is no patch in sim/bugs");
    Ok(patches)
}

/// Plants one bug, and fails unless a run finds it.
fn find(workspace: &Workspace, copy: &Path, patch: &Path) -> Result<()> {
    copy_tree(workspace, copy)?;
    // Git must not find a repository above the copy.
    let applied = Command::new("git")
        .args(["apply", "--unsafe-paths", "-p1"])
        .arg(patch)
        .current_dir(copy)
        .env("GIT_CEILING_DIRECTORIES", copy.parent().unwrap_or(copy))
        .status()
        .context("cannot run git")?;
    ensure!(
        applied.success(),
        "{} does not apply any more",
        patch.display()
    );
    let sim = copy.join("sim");
    let built = cargo_in(workspace, &sim, "build")
        .args([OPTIMISED, "--quiet"])
        .status()?;
    ensure!(built.success(), "it does not build with the bug");
    let seeds = BUG_SEEDS.to_string();
    let output = cargo_in(workspace, &sim, "run")
        .args([OPTIMISED, "--quiet", "--", "--seeds", &seeds])
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let mut found = text.lines().skip_while(|line| !line.ends_with("FAILED"));
    match found.next() {
        Some(line) => {
            println!("{line}");
            found.take(2).for_each(|line| println!("{line}"));
            Ok(())
        }
        None => bail!("not found in {seeds} seeds"),
    }
}

/// Copies the sources of the simulation. Unchanged files keep their modification times, so that cargo builds only what
/// a bug changes.
fn copy_tree(workspace: &Workspace, copy: &Path) -> Result<()> {
    fs::create_dir_all(copy)?;
    for name in COPIED {
        copy_if_changed(&workspace.path(name), &copy.join(name))?;
    }
    Ok(())
}

fn copy_if_changed(from: &Path, to: &Path) -> Result<()> {
    if from.is_dir() {
        if from.ends_with("target") {
            return Ok(());
        }
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            copy_if_changed(&entry.path(), &to.join(entry.file_name()))?;
        }
        return Ok(());
    }
    let bytes = fs::read(from).with_context(|| format!("cannot read {}", from.display()))?;
    if fs::read(to).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    fs::write(to, bytes).with_context(|| format!("cannot write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_still_applies() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for patch in patches(&root.join("sim/bugs")).unwrap() {
            let mut check = Command::new("git");
            check.args(["apply", "--check"]).arg(&patch);
            let status = check.current_dir(&root).status().unwrap();
            assert!(status.success(), "{}", patch.display());
        }
    }
}
