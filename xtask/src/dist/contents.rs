//! The files that belong to the program: manual pages, completions, unit, sample configuration and licences.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::licences;
use super::program::Program;
use super::sbom::Crate;
use crate::workspace::Workspace;

/// Files of the repository, and where the archive has them.
const COPIED: [(&str, &str); 5] = [
    ("README.md", "README.md"),
    ("LICENSE-MIT", "LICENSE-MIT"),
    ("LICENSE-APACHE", "LICENSE-APACHE"),
    ("deploy/tidings.service", "tidings.service"),
    ("deploy/tidings.toml", "tidings.toml"),
];
/// The licences of the libraries in the web page, which `npm run build` writes.
const PAGE_LICENCES: &str = "crates/http/web-page/dist/licenses.txt";
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "tidings.bash"),
    ("fish", "tidings.fish"),
    ("zsh", "_tidings"),
];

/// A folder with the program and everything that belongs to it.
pub struct Contents {
    pub folder: PathBuf,
}

impl Contents {
    /// Collects the files next to the program.
    pub fn collect(workspace: &Workspace, program: &Program, crates: &[Crate]) -> Result<Self> {
        let folder = program
            .path
            .parent()
            .context("the program is in a folder")?;
        for (from, to) in COPIED {
            copy(&workspace.path(from), &folder.join(to))?;
        }
        copy_folder(&workspace.path("packaging"), &folder.join("packaging"))?;

        let pages = folder.join("man");
        program.run(&["man", "--out"], &pages)?;
        for page in fs::read_dir(&pages)? {
            super::gzip(&page?.path())?;
        }
        fs::create_dir(folder.join("completions"))?;
        for (shell, file) in COMPLETIONS {
            let script = program.output(&["completions", shell])?;
            fs::write(folder.join("completions").join(file), script + "\n")?;
        }
        let notices = folder.join("LICENSES-libraries.txt");
        let of_page = fs::read_to_string(workspace.path(PAGE_LICENCES))?;
        let of_crates = licences::of_libraries(crates)?;
        fs::write(&notices, format!("{of_crates}\nThe web page:\n\n{of_page}"))?;
        super::gzip(&notices)?;
        make_readable(folder)?;
        Ok(Self {
            folder: folder.to_path_buf(),
        })
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
    Ok(())
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to)?;
    for file in fs::read_dir(from)? {
        let file = file?;
        copy(&file.path(), &to.join(file.file_name()))?;
    }
    Ok(())
}

/// The packages keep the permissions, which must not depend on the umask of this machine.
fn make_readable(folder: &Path) -> Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            make_readable(&path)?;
        } else {
            let is_program = path.file_name().is_some_and(|name| name == "tidings");
            let mode = if is_program { 0o755 } else { 0o644 };
            fs::set_permissions(&path, Permissions::from_mode(mode))?;
        }
    }
    Ok(())
}
