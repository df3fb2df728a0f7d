//! Tests `crates/tidings/build.rs` with a small program, in each form that the sources can have.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use crate::files::root;

const MANIFEST: &str = "[package]\nname = \"tidings\"\nedition = \"2024\"\n[workspace]\n";
const PROGRAM: &str = r#"fn main() { print!(env!("BUILT_COMMIT")) }"#;

/// Runs a shell script, without the user's settings for git. Returns its output and its errors.
fn shell(folder: &Path, script: &str) -> Result<(String, String)> {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(folder);
    shell.envs([("GIT_CONFIG_GLOBAL", "/dev/null"), ("CARGO", env!("CARGO"))]);
    // Newer versions of git may default to tables, which cannot be packed.
    shell.env("GIT_DEFAULT_REF_FORMAT", "files");
    let output = shell.env_remove("RUSTC_WORKSPACE_WRAPPER").output()?;
    let errors = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{script}: {errors}");
    Ok((String::from_utf8(output.stdout)?.trim().to_owned(), errors))
}

/// A temporary folder, and a repository with one commit in it.
fn repository() -> Result<(TempDir, PathBuf)> {
    let folder = tempfile::tempdir()?;
    let repository = folder.path().join("repository");
    fs::create_dir_all(repository.join("crates/tidings/src"))?;
    for file in [".gitattributes", "crates/tidings/build.rs"] {
        fs::copy(root().join(file), repository.join(file))?;
    }
    for (file, text) in [
        ("Cargo.toml", MANIFEST),
        ("src/main.rs", PROGRAM),
        ("archived-commit.txt", "$Format:%H$\n"),
    ] {
        fs::write(repository.join("crates/tidings").join(file), text)?;
    }
    let script = "git init --initial-branch=main
        git config user.name test; git config user.email test@example.com
        git add .; git commit --message=first";
    shell(&repository, script)?;
    Ok((folder, repository))
}

/// Builds and runs the program. Returns its commit, and whether cargo had to compile it.
fn build(sources: &Path) -> Result<(String, bool)> {
    let script = "cd crates/tidings; \"$CARGO\" run --offline --target-dir target";
    let (commit, messages) = shell(sources, script)?;
    Ok((commit, messages.contains("Compiling")))
}

/// Runs a script. Then the program must have the commit of `HEAD`, and a second build must compile nothing.
fn check_after(checkout: &Path, script: &str) -> Result<()> {
    shell(checkout, script)?;
    let (head, _) = shell(checkout, "git rev-parse --short=12 HEAD")?;
    assert_eq!(build(checkout)?.0, head, "after {script}");
    assert_eq!(build(checkout)?, (head, false), "after {script}");
    Ok(())
}

const COMMIT: &str = "git commit --allow-empty --message=next";

#[test]
#[ignore = "not quick"]
fn program_follows_the_commit_of_a_checkout() -> Result<()> {
    let (_folder, checkout) = repository()?;
    for script in [
        "true",
        COMMIT,
        "git pack-refs --all",
        COMMIT,
        "git pack-refs --all; git config core.logAllRefUpdates false; rm -r .git/logs",
        COMMIT,
        "git checkout --detach HEAD~",
    ] {
        check_after(&checkout, script)?;
    }
    Ok(())
}

#[test]
#[ignore = "not quick"]
fn worktree_has_its_own_commit_and_ignores_other_branches() -> Result<()> {
    let (folder, main) = repository()?;
    shell(&main, "git worktree add ../worktree; git pack-refs --all")?;
    let worktree = folder.path().join("worktree");
    for script in ["true", COMMIT] {
        check_after(&worktree, script)?;
        shell(&main, COMMIT)?;
        assert!(
            !build(&worktree)?.1,
            "a commit on another branch caused a build"
        );
    }
    Ok(())
}

/// Both lie in another repository, whose commit must not appear.
#[test]
#[ignore = "not quick"]
fn archive_has_its_commit_and_a_plain_copy_has_none() -> Result<()> {
    let (_folder, outer) = repository()?;
    let (archived, _) = shell(&outer, "git rev-parse --short=12 HEAD")?;
    shell(
        &outer,
        "git archive --prefix=archive/ HEAD | tar -x; mkdir copy; cp -R crates copy",
    )?;
    shell(&outer, COMMIT)?;
    for (sources, commit) in [("archive", archived), ("copy", String::new())] {
        assert_eq!(build(&outer.join(sources))?, (commit.clone(), true));
        assert_eq!(build(&outer.join(sources))?, (commit, false));
    }
    Ok(())
}
