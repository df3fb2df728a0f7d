//! Asks git which files have changed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The files that differ from a revision, including new and deleted ones.
pub struct ChangedFiles {
    /// The revision, as it was given or chosen.
    pub since: String,
    /// Paths relative to the repository.
    pub files: BTreeSet<PathBuf>,
}

/// The changes since a revision. Without one: the uncommitted changes, or those of the last commit if there are none.
pub fn find(root: &Path, since: Option<&str>) -> Result<ChangedFiles> {
    let changed = compare(root, since.unwrap_or("HEAD"))?;
    if since.is_some() || !changed.files.is_empty() {
        return Ok(changed);
    }
    // The only commit of a new or shallow repository adds all files.
    compare(root, "HEAD~").or_else(|_| {
        Ok(ChangedFiles {
            since: "the beginning".to_owned(),
            files: list(root, &["ls-files", "-z"])?,
        })
    })
}

fn compare(root: &Path, revision: &str) -> Result<ChangedFiles> {
    // A moved file affects the package that it left, too.
    let diff = ["diff", "-z", "--name-only", "--no-renames", "--relative"];
    let mut files = list(
        root,
        &[&diff[..], &["--end-of-options", revision, "--"]].concat(),
    )?;
    files.extend(list(
        root,
        &["ls-files", "-z", "--others", "--exclude-standard"],
    )?);
    Ok(ChangedFiles {
        since: revision.to_owned(),
        files,
    })
}

fn list(root: &Path, arguments: &[&str]) -> Result<BTreeSet<PathBuf>> {
    let git = Command::new("git")
        .args(arguments)
        .current_dir(root)
        .output();
    let git = git.context("cannot run git to find the changed files")?;
    ensure!(
        git.status.success(),
        "cannot find the changed files: {}",
        String::from_utf8_lossy(&git.stderr).trim()
    );
    let names = String::from_utf8_lossy(&git.stdout);
    Ok(names.split_terminator('\0').map(PathBuf::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::run;

    #[test]
    fn changes_are_the_uncommitted_ones_or_the_last_commit() {
        let folder = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let commit =
                "commit() { git add -A && git -c user.name=a -c user.email=a@b commit -qm a; }";
            let mut shell = Command::new("sh");
            shell.args(["-ec", &format!("{commit}; {script}")]);
            shell.env("GIT_CONFIG_GLOBAL", "/dev/null");
            run(shell.current_dir(&folder)).unwrap();
        };
        let changed = |since| {
            let files = find(folder.path(), since).unwrap().files;
            let names: Vec<_> = files.iter().map(|it| it.to_string_lossy()).collect();
            names.join(",")
        };
        shell("git init -q -b main; echo a >a; echo b >b; echo ignored >.gitignore; commit");
        assert_eq!(changed(None), ".gitignore,a,b");
        shell("echo c >c; commit");
        assert_eq!(changed(None), "c");
        assert_eq!(changed(Some("HEAD")), "");
        shell("git mv a moved; echo more >>b; touch 'new file' ignored");
        assert_eq!(changed(None), "a,b,moved,new file");
        assert_eq!(changed(Some("HEAD~")), "a,b,c,moved,new file");

        let error = find(folder.path(), Some("absent")).err().unwrap();
        assert!(error.to_string().contains("absent"), "{error}");
    }
}
