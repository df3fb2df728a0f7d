//! `cargo xtask release VERSION`: runs the slow tests, and writes a new version into all files that name it.
//!
//! The workspace's `Cargo.toml` has the version. Other tools cannot read it from there, so their files have copies.

mod version;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::commands::output;
use version::Version;

/// A file, and the text that comes before the version in it.
type Place = (&'static str, &'static str);

const SOURCE: Place = ("Cargo.toml", "[workspace.package]\nversion = \"");
const COPIES: [Place; 10] = [
    ("deploy/compose/compose.yaml", "tidings:"),
    ("deploy/helm/tidings/Chart.yaml", "\nversion: "),
    ("deploy/helm/tidings/Chart.yaml", "\nappVersion: \""),
    ("docs/operating/installing.md", "tidings:"),
    ("examples/node-failures/go.mod", "sdk/go v"),
    ("package.json", "\"version\": \""),
    ("sdk/c/Makefile", "\nVERSION = "),
    ("sdk/c/tidings.h", "#define TIDINGS_VERSION \""),
    ("sdk/python/pyproject.toml", "\nversion = \""),
    ("sdk/typescript/package.json", "\"version\": \""),
];
/// The lock files of all workspaces that use our crates.
const LOCK_FILES: [&str; 4] = [
    "Cargo.lock",
    "fuzz/Cargo.lock",
    "interop/vrl/Cargo.lock",
    "sim/Cargo.lock",
];
const CHANGELOG: &str = "CHANGELOG.md";
const UNRELEASED: &str = "\n## Unreleased\n";

/// Prepares the release in the repository at `root`, and prints the remaining steps.
pub fn run_command(
    root: &Path,
    version: &str,
    passes_slow_tests: impl FnOnce() -> Result<bool>,
) -> Result<()> {
    let today = output(Command::new("date").args(["-u", "+%F"])).context("cannot run date")?;
    let version = version.parse()?;
    // An invalid version is rejected before the long wait.
    new_texts(root, version, &today)?;
    ensure!(
        passes_slow_tests()?,
        "a release requires that `cargo xtask test --slow` passes; no file was changed"
    );
    for file in prepare(root, version, &today)? {
        println!("changed {file}");
    }
    println!(
        "
Check that {CHANGELOG} lists the changes of {version}, and run `cargo xtask test --all`. Then publish the release:

  git commit --all --message 'Release {version}'
  git tag --annotate --message 'tidings {version}' v{version}
  git tag sdk/go/v{version}    # Go finds the versions of a module in a folder by such tags
  git push --atomic origin HEAD v{version} sdk/go/v{version}
  cargo xtask dist"
    );
    Ok(())
}

/// Returns the changed files. It writes none of them until it has the new text of all.
fn prepare(root: &Path, new: Version, today: &str) -> Result<Vec<&'static str>> {
    let texts = new_texts(root, new, today)?;
    for (file, text) in &texts {
        fs::write(root.join(file), text).with_context(|| format!("cannot write {file}"))?;
    }
    Ok(texts.into_keys().collect())
}

fn new_texts(root: &Path, new: Version, today: &str) -> Result<BTreeMap<&'static str, String>> {
    let current = current_version(root)?;
    ensure!(
        new > current,
        "the version must be higher than the current one, {current}"
    );
    let major_suffix = format!("/v{}\n", new.major());
    ensure!(
        new.major() < 2 || read(root, "sdk/go/go.mod")?.contains(&major_suffix),
        "Go needs a new module path for a new major version: first append {} to it in sdk/go/go.mod, and wherever \
         the repository names the module",
        major_suffix.trim_end()
    );

    let mut texts = BTreeMap::new();
    for place @ (file, _) in COPIES.into_iter().chain([SOURCE]) {
        let mut text = texts.remove(file).map_or_else(|| read(root, file), Ok)?;
        for (range, _) in find_versions(&text, place)?.into_iter().rev() {
            text.replace_range(range, &new.to_string());
        }
        texts.insert(file, text);
    }
    for file in LOCK_FILES {
        texts.insert(file, update_lock_file(&read(root, file)?, current, new));
    }
    let changelog = read(root, CHANGELOG)?;
    ensure!(
        changelog.contains(UNRELEASED),
        "{CHANGELOG} has no heading {:?}",
        UNRELEASED.trim()
    );
    let headings = format!("{UNRELEASED}\n## {new} - {today}\n");
    texts.insert(CHANGELOG, changelog.replacen(UNRELEASED, &headings, 1));
    Ok(texts)
}

fn current_version(root: &Path) -> Result<Version> {
    Ok(find_versions(&read(root, SOURCE.0)?, SOURCE)?[0].1)
}

/// The versions at a place in the text of its file. There is at least one.
fn find_versions(text: &str, (file, before): Place) -> Result<Vec<(Range<usize>, Version)>> {
    let found = text.match_indices(before).filter_map(|(at, _)| {
        let start = at + before.len();
        let word = text[start..]
            .split(|c: char| !c.is_ascii_digit() && c != '.')
            .next()?;
        let word = word.trim_end_matches('.');
        Some((start..start + word.len(), word.parse().ok()?))
    });
    let found: Vec<_> = found.collect();
    ensure!(
        !found.is_empty(),
        "{file} has no version after {before:?}: correct the file, or the list in xtask/src/release/mod.rs"
    );
    Ok(found)
}

/// Changes the version of our crates, which are those without a `source`. `cargo update` would need the registry.
fn update_lock_file(text: &str, current: Version, new: Version) -> String {
    let [current, new] = [current, new].map(|it| format!("\nversion = \"{it}\"\n"));
    let update = |package: &str| match package.contains("\nsource = ") {
        true => package.to_owned(),
        false => package.replace(&current, &new),
    };
    text.split_inclusive("\n\n").map(update).collect()
}

fn read(root: &Path, file: &str) -> Result<String> {
    fs::read_to_string(root.join(file)).with_context(|| format!("cannot read {file}"))
}

#[cfg(test)]
mod tests;
