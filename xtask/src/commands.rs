//! Runs other programs, and reads their versions.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

/// The full path of a program on the `PATH`.
pub fn in_path(program: &str) -> Result<PathBuf> {
    output(Command::new("sh").args(["-c", &format!("command -v {program}")]))
        .map(PathBuf::from)
        .with_context(|| format!("`{program}` is not on the PATH"))
}

/// Runs a command that has to succeed.
pub fn run(command: &mut Command) -> Result<()> {
    let status = command
        .stdin(Stdio::null())
        .status()
        .with_context(|| format!("cannot run {}", command.get_program().to_string_lossy()))?;
    if !status.success() {
        bail!(
            "{} ended with {status}",
            command.get_program().to_string_lossy()
        );
    }
    Ok(())
}

/// Whether a command runs and succeeds, quietly.
pub fn succeeds(command: &mut Command) -> bool {
    output(command).is_some()
}

/// The output of a command that runs and succeeds.
pub fn output(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The first two numbers of a version: `1.26.8` → (1, 26).
pub fn version(text: &str) -> Option<(u32, u32)> {
    let mut parts = text.trim().split(|c: char| !c.is_ascii_digit());
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_number() {
        assert_eq!(version("1.26"), Some((1, 26)));
        assert_eq!(version("1.9.7"), Some((1, 9)));
        assert_eq!(version("1.27rc1"), Some((1, 27)));
        assert!(version("1.26.8") >= version("1.21"));
        assert_eq!(version("devel"), None);
    }
}
