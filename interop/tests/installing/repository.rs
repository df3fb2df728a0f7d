//! A git repository to install from.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The root of the checkout.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a command without a time limit, because some of them compile for minutes. Returns its output.
pub fn run(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot run {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{}\n{errors}\nfrom {command:?}",
        output.status
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// One commit with the files of the checkout, including uncommitted changes, and with the tags of a release.
pub struct Repository {
    pub url: String,
    pub commit: String,
}

impl Repository {
    pub fn create(folder: &Path) -> Result<Repository> {
        run(Command::new("git")
            .args(["init", "--bare", "--initial-branch=main"])
            .arg(folder))?;
        let git = |arguments: &str| {
            run(Command::new("git")
                .args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
                .args([
                    "-c",
                    "core.compression=0",
                    "-c",
                    "gc.auto=0",
                    "--work-tree=.",
                ])
                .args(arguments.split(' '))
                .env("GIT_DIR", folder)
                .env("GIT_CONFIG_GLOBAL", "/dev/null")
                .current_dir(root()))
        };
        git("add --all")?;
        git("commit --quiet --message=Release")?;
        git(&format!("tag v{VERSION}"))?;
        git(&format!("tag sdk/go/v{VERSION}"))?;
        Ok(Repository {
            url: format!("file://{}", folder.display()),
            commit: git("rev-parse HEAD")?,
        })
    }
}
