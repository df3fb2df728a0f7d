//! The libraries and test programs that a build of the tests makes.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::child::run_lines;

/// A compiled target, as cargo reports it with `--message-format json`.
#[derive(Deserialize)]
pub struct Artifact {
    manifest_path: PathBuf,
    target: Target,
    profile: Profile,
    filenames: Vec<PathBuf>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Builds with a command `cargo test`, and passes on each artifact as soon as it is ready: after its dependencies.
pub fn build(cargo_test: &mut Command, mut on_artifact: impl FnMut(Artifact)) -> Result<()> {
    cargo_test.args(["--no-run", "--message-format", "json-render-diagnostics"]);
    let built = run_lines(cargo_test, None, |line| {
        if let Ok(artifact) = serde_json::from_str(line) {
            on_artifact(artifact);
        }
    });
    built.context("the build failed")
}

// === impl Artifact ===

impl Artifact {
    /// The name of its target.
    pub fn name(&self) -> &str {
        &self.target.name
    }

    /// The folder of its package.
    pub fn package(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("."))
    }

    /// Its file, if it is a program with tests.
    pub fn test_program(&self) -> Option<&Path> {
        self.executable.as_deref().filter(|_| self.profile.test)
    }

    /// The file in which the compiler lists its sources, if it is a library or a test program.
    pub fn source_list(&self) -> Option<PathBuf> {
        if let Some(program) = self.test_program() {
            return Some(program.with_extension("d"));
        }
        // Cargo copies the `.rlib` of a library to another folder, but leaves its `.rmeta` beside the list.
        let mut files = self.filenames.iter();
        let library = files.find(|file| file.extension().is_some_and(|it| it == "rmeta"))?;
        let name = library.file_stem()?.to_str()?.strip_prefix("lib")?;
        Some(library.with_file_name(format!("{name}.d")))
    }

    /// Whether it is built from the folder `tests` of its package.
    pub fn has_integration_tests(&self) -> bool {
        self.target.kind == ["test"]
    }
}
