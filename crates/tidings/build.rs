//! Finds the commit that the program is built from, for `src/program/version.rs`.
//!
//! It reads git's files itself, because `cargo install --git` works on machines without git. Cargo compiles this crate
//! again whenever a watched file changes or is missing. So the script watches only files that exist, and that change
//! together with the commit. `xtask/tests/repository/built_commit.rs` tests it.

use std::fs;
use std::path::Path;
use std::process::Command;

/// The root of the repository. A repository further up belongs to another project, which may contain our sources.
const ROOT: &str = "../..";
/// Contains the commit in a source archive, and a placeholder otherwise: see `.gitattributes`.
const ARCHIVED_COMMIT: &str = "archived-commit.txt";
/// How many digits of the commit's ID the program shows. Linux uses as many for a million commits.
const COMMIT_DIGITS: usize = 12;

fn main() {
    let archived = read_watched(Path::new(ARCHIVED_COMMIT)).and_then(abbreviate);
    let commit = archived.or_else(|| checked_out_commit().and_then(abbreviate));
    // `cargo run` passes the variable on to the agent, which would take a name with `TIDINGS_` for a setting.
    println!(
        "cargo::rustc-env=BUILT_COMMIT={}",
        commit.unwrap_or_default()
    );
}

/// The beginning of a commit's ID, or `None` if the text is not an ID.
fn abbreviate(id: String) -> Option<String> {
    let is_id = id.bytes().all(|byte| byte.is_ascii_hexdigit());
    id.get(..COMMIT_DIGITS).filter(|_| is_id).map(str::to_owned)
}

/// The commit of `HEAD`. gitrepository-layout(5) describes the files.
fn checked_out_commit() -> Option<String> {
    let root = Path::new(ROOT);
    // In a worktree or a submodule, `.git` is a file that names the real folder.
    let git = match read(&root.join(".git")) {
        Some(link) => root.join(link.strip_prefix("gitdir: ")?),
        None => root.join(".git"),
    };
    let head = read_watched(&git.join("HEAD"))?;
    let Some(branch) = head.strip_prefix("ref: ") else {
        return Some(head);
    };
    // All worktrees share the branches.
    let common = git.join(read(&git.join("commondir")).unwrap_or_default());
    if common.join("reftable").is_dir() {
        return reftable_commit(&git, &common);
    }
    read_watched(&common.join(branch)).or_else(|| packed_commit(&git, &common, branch))
}

/// The commit of a branch that has no file of its own, as after `git gc`.
fn packed_commit(git: &Path, common: &Path, branch: &str) -> Option<String> {
    // The next commit creates the branch's file, and appends to the reflog. Without a reflog, the script has to watch
    // the folder of that file, in which other branches change too.
    let (reflog, file) = (git.join("logs/HEAD"), common.join(branch));
    let mut candidates = [reflog.as_path()].into_iter().chain(file.ancestors());
    watch(candidates.find(|path| path.exists())?);
    let packed = read_watched(&common.join("packed-refs"))?;
    let mut lines = packed.lines().filter_map(|line| line.split_once(' '));
    let (id, _) = lines.find(|(_, name)| *name == branch)?;
    Some(id.to_owned())
}

/// The commit in a repository that stores its branches in binary tables, which only git can read.
fn reftable_commit(git: &Path, common: &Path) -> Option<String> {
    for folder in [git, common] {
        read_watched(&folder.join("reftable/tables.list"));
    }
    let mut command = Command::new("git");
    command
        .arg("--git-dir")
        .arg(git)
        .args(["rev-parse", "HEAD"]);
    let printed = String::from_utf8(command.output().ok()?.stdout).ok()?;
    Some(printed.trim().to_owned())
}

fn read(file: &Path) -> Option<String> {
    Some(fs::read_to_string(file).ok()?.trim().to_owned())
}

fn read_watched(file: &Path) -> Option<String> {
    read(file).inspect(|_| watch(file))
}

fn watch(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}
