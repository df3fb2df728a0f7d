//! Decides which test programs a set of changed files can affect.
//!
//! The compiler lists the files that it has read for each artifact, which covers `include_str!`, `#[path]` and links.
//! Files that tests open while they run are found by their folder and their name.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::packages::Packages;
use crate::testing::artifacts::Artifact;

/// Files that affect how every package is built.
const BUILD_SETTINGS: [&str; 3] = ["Cargo.toml", "Cargo.lock", ".cargo/config.toml"];
/// The test program that reads all documents, manifests and sources.
const REPOSITORY_CHECKS: &str = "repository";
/// The folders of a package that its dependents do not use.
const NOT_LINKED: [&str; 2] = ["tests", "examples"];

/// The files of the built-in rules, and the crate that reads them while a test runs.
const RULE_FILES: [&str; 2] = ["src/summary_rules.json", "built-in-rules/src/tidings.json"];
const RULE_READER: &str = "tidings_fixtures";

/// The changed files, and the libraries that are known to contain one.
pub struct Selection {
    root: PathBuf,
    packages: Packages,
    files: BTreeSet<PathBuf>,
    /// The packages whose own library or programs have changed.
    changed_packages: BTreeSet<PathBuf>,
}

// === impl Selection ===

impl Selection {
    /// The files are relative to the root, which is a path without links, as cargo reports it.
    pub fn new(root: &Path, packages: Packages, files: BTreeSet<PathBuf>) -> Self {
        let files: BTreeSet<_> = files.iter().map(|file| root.join(file)).collect();
        let linked_owner = |file: &PathBuf| {
            let owner = packages.owner(file)?;
            let is_in = |folder| file.starts_with(owner.join(folder));
            // Other files are part of a library only if the compiler lists them.
            let is_linked = is_code(file) || file.ends_with("Cargo.toml");
            (is_linked && !NOT_LINKED.into_iter().any(is_in)).then(|| owner.to_owned())
        };
        Self {
            root: root.to_owned(),
            changed_packages: files.iter().filter_map(linked_owner).collect(),
            packages,
            files,
        }
    }

    /// Whether an artifact is a test program that must run. It needs every artifact, each after its dependencies.
    pub fn is_affected(&mut self, artifact: &Artifact) -> Result<bool> {
        let package = artifact.package();
        if self.packages.owner(package) != Some(package) {
            return Ok(false);
        }
        let Some(source_list) = artifact.source_list() else {
            return Ok(false);
        };
        let sources = self.read_sources(&source_list)?;
        let has_changed = sources.iter().any(|source| self.has_changed(source));
        if artifact.test_program().is_none() {
            self.changed_packages
                .extend(has_changed.then(|| package.to_owned()));
            return Ok(false);
        }
        let is_changed_setting = |file| self.files.contains(&self.root.join(file));
        let mut used = self.packages.used_by_tests(package).into_iter();
        Ok(has_changed
            || artifact.name() == REPOSITORY_CHECKS
            || BUILD_SETTINGS.into_iter().any(is_changed_setting)
            || used.any(|package| self.changed_packages.contains(package))
            || self.may_open_changed_file(package, &sources))
    }

    /// Reads a list in the format of a makefile, which has a line `source:` for each file.
    fn read_sources(&self, list: &Path) -> Result<Vec<PathBuf>> {
        let text =
            fs::read_to_string(list).with_context(|| format!("cannot read {}", list.display()))?;
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let sources = lines.filter_map(|line| line.strip_suffix(':'));
        Ok(sources
            .map(|it| self.root.join(it.replace("\\ ", " ")))
            .collect())
    }

    fn has_changed(&self, source: &Path) -> bool {
        // The path may contain `..` and links.
        source
            .canonicalize()
            .is_ok_and(|it| self.files.contains(&it))
    }

    /// Whether a changed file other than code is in the package, or one of the sources refers to it.
    fn may_open_changed_file(&self, package: &Path, sources: &[PathBuf]) -> bool {
        let mut data = self.files.iter().filter(|file| !is_code(file));
        let references = data.clone().filter_map(|file| self.reference_to(file));
        let references: BTreeSet<_> = references.collect();
        let mut texts = sources.iter().filter_map(|it| fs::read_to_string(it).ok());
        data.any(|file| self.packages.owner(file) == Some(package))
            || !references.is_empty()
                && texts.any(|text| references.iter().any(|it| text.contains(it)))
    }

    /// The text with which the tests of other packages open a file.
    fn reference_to(&self, file: &Path) -> Option<String> {
        if RULE_FILES.iter().any(|rules| file.ends_with(rules)) {
            return Some(RULE_READER.to_owned());
        }
        // Every package has these names, and means its own files by them.
        let is_common =
            |owner: &Path| file.starts_with(owner.join("src")) || file == owner.join("Cargo.toml");
        if self.packages.owner(file).is_some_and(is_common) {
            return None;
        }
        // The end of a path in a string.
        Some(format!("{}\"", file.file_name()?.to_str()?))
    }
}

fn is_code(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == "rs")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::commands::output;
    use crate::testing::artifacts;

    /// `top` uses `middle`, whose tests use `rules`. That includes a file of `source` through a link.
    const FILES: [(&str, &str); 15] = [
        (
            "Cargo.toml",
            "workspace = { resolver = '3', members = ['rules', 'source', 'middle', 'top'] }",
        ),
        ("docs/guides/page.md", ""),
        ("rules/Cargo.toml", "lib.test = false"),
        (
            "rules/src/lib.rs",
            "pub const A: &str = include_str!(\"link.json\");",
        ),
        ("source/Cargo.toml", ""),
        ("source/src/lib.rs", ""),
        ("source/src/my rules.json", ""),
        (
            "middle/Cargo.toml",
            "dev-dependencies.rules.path = '../rules'",
        ),
        ("middle/src/lib.rs", ""),
        (
            "middle/tests/middle_tests/main.rs",
            "mod shared; pub fn a() { let _ = \"../docs/guides/page.md\"; } #[test] fn b() { a() }",
        ),
        ("middle/tests/middle_tests/shared.rs", ""),
        (
            "top/Cargo.toml",
            "dependencies.middle.path = '../middle'\ndependencies.source = { path = '../source', optional = true }",
        ),
        ("top/src/lib.rs", "// Calls `tidings_fixtures::rules`."),
        (
            "top/tests/top_tests.rs",
            "#[path = \"../../middle/tests/middle_tests/shared.rs\"] mod shared;",
        ),
        ("top/tests/recorded.txt", ""),
    ];

    fn write_workspace(root: &Path) {
        for (name, text) in FILES {
            let package = name.strip_suffix("/Cargo.toml");
            let head =
                package.map(|it| format!("package = {{ name = '{it}', edition = '2024' }}\n"));
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), head.unwrap_or_default() + text).unwrap();
        }
        let (target, link) = ("../../source/src/my rules.json", "rules/src/link.json");
        std::os::unix::fs::symlink(target, root.join(link)).unwrap();
    }

    #[test]
    fn changes_select_the_programs_that_contain_use_or_name_them() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        write_workspace(&root);
        let cargo = |arguments: &str| {
            let mut cargo = Command::new(env!("CARGO"));
            cargo
                .args(arguments.split(' '))
                .args(["--quiet", "--offline"]);
            cargo.current_dir(&root).env("CARGO_TARGET_DIR", "target");
            cargo
        };
        let metadata = output(&mut cargo("metadata --no-deps --format-version 1")).unwrap();
        let mut built = Vec::new();
        artifacts::build(&mut cargo("test --tests"), |it| built.push(it)).unwrap();

        for (file, expected) in [
            ("top/src/lib.rs", "top top_tests"),
            ("top/src/deleted.rs", "top top_tests"),
            ("middle/src/lib.rs", "middle middle_tests top top_tests"),
            ("source/src/lib.rs", "source"),
            ("source/src/my rules.json", "middle middle_tests source"),
            ("middle/tests/middle_tests/main.rs", "middle_tests"),
            (
                "middle/tests/middle_tests/shared.rs",
                "middle_tests top_tests",
            ),
            ("top/tests/recorded.txt", "top top_tests"),
            ("source/src/summary_rules.json", "source top"),
            ("middle/README.md", "middle middle_tests"),
            ("middle/Cargo.toml", "middle middle_tests top top_tests"),
            ("docs/guides/page.md", "middle_tests"),
            ("docs/other.md", ""),
            ("Cargo.lock", "middle middle_tests source top top_tests"),
        ] {
            let packages = serde_json::from_str(&metadata).unwrap();
            let mut selection = Selection::new(&root, packages, [file.into()].into());
            let affected = built.iter().filter(|it| selection.is_affected(it).unwrap());
            let mut names: Vec<_> = affected.map(Artifact::name).collect();
            names.sort_unstable();
            assert_eq!(names.join(" "), expected, "{file}");
        }
    }
}
