//! Errors of tests that need a program or a permission that this machine does not have.

use std::path::{Path, PathBuf};

use anyhow::{Error, Result, anyhow};

/// The error of a test that cannot run on this machine.
///
/// `cargo xtask test --all` recognizes its text, and reports the test as not run.
pub fn missing_requirement(program: &str) -> Error {
    if !may_use_programs() {
        return anyhow!(
            "this test needs {program}, which `cargo xtask test` must not: change its entry in xtask/src/testing/suites.rs"
        );
    }
    anyhow!(
        "cannot run here without {program}: `cargo xtask test --all` installs it, or prints the command that does"
    )
}

/// `cargo xtask test` sets this variable, so that its tests get neither programs nor root on any machine.
fn may_use_programs() -> bool {
    std::env::var_os("TIDINGS_WITHOUT_PROGRAMS").is_none()
}

/// The path of a program that a system package installs.
///
/// # Errors
/// When there is no such file.
pub fn installed_program(path: &str) -> Result<PathBuf> {
    let path = Path::new(path);
    if may_use_programs() && path.is_file() {
        return Ok(path.to_path_buf());
    }
    let name = path.file_name().unwrap_or(path.as_os_str());
    Err(missing_requirement(&name.to_string_lossy()))
}

/// The path in an environment variable `TIDINGS_…` that `cargo xtask` sets.
///
/// # Errors
/// When the variable is not set, or the path does not exist.
pub fn path_from_env(variable: &str) -> Result<PathBuf> {
    let path = std::env::var_os(variable).map(PathBuf::from);
    let Some(path) = path else {
        let name = variable.trim_start_matches("TIDINGS_").to_lowercase();
        return Err(missing_requirement(&name.replace('_', "-")));
    };
    anyhow::ensure!(
        path.exists(),
        "{variable} names {}, which does not exist",
        path.display()
    );
    Ok(path)
}

/// Checks that this process may create namespaces and mount file systems.
///
/// # Errors
/// When it does not run as root.
pub fn require_root() -> Result<()> {
    if may_use_programs() && rustix::process::geteuid().is_root() {
        return Ok(());
    }
    Err(missing_requirement("root"))
}
