//! The packages of the workspace, and which of them use which.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::commands::output;
use crate::workspace::Workspace;

/// The output of `cargo metadata`. A package is identified by its folder.
#[derive(Deserialize)]
pub struct Packages {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    /// Absent for a package from a registry.
    path: Option<PathBuf>,
    kind: Option<String>,
    /// The tests are built without default features, which enable the optional packages of the workspace.
    optional: bool,
}

// === impl Packages ===

impl Packages {
    pub fn read(workspace: &Workspace) -> Result<Self> {
        let mut metadata = workspace.cargo(["metadata", "--no-deps", "--format-version", "1"]);
        let metadata = output(&mut metadata).context("cargo metadata failed")?;
        serde_json::from_str(&metadata).context("cannot parse the output of cargo metadata")
    }

    /// The innermost package that contains a file.
    pub fn owner(&self, file: &Path) -> Option<&Path> {
        let folders = self.packages.iter().map(Package::folder);
        folders.filter(|folder| file.starts_with(folder)).max()
    }

    /// The packages that are linked into the tests of a package, including itself.
    pub fn used_by_tests<'a>(&'a self, tested: &'a Path) -> BTreeSet<&'a Path> {
        let mut used = BTreeSet::from([tested]);
        let mut unvisited = vec![tested];
        while let Some(folder) = unvisited.pop() {
            let package = self.packages.iter().filter(|it| it.folder() == folder);
            for dependency in package.flat_map(|it| &it.dependencies) {
                let is_linked = folder == tested || dependency.kind.as_deref() != Some("dev");
                if let Some(path) = dependency.path.as_deref()
                    && is_linked
                    && !dependency.optional
                    && used.insert(path)
                {
                    unvisited.push(path);
                }
            }
        }
        used
    }
}

// === impl Package ===

impl Package {
    fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("."))
    }
}
