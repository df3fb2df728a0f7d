//! Lets the build of the tests run clippy and rustdoc as well.
//!
//! `cargo clippy` and `cargo doc` reuse nothing that a build has compiled: each checks all libraries and all our crates
//! again. So cargo runs this program in place of the compiler for our own crates. Cargo stores the warnings of each
//! crate and repeats them in every later build, where [`check`] finds them.
//!
//! With or without the linters, test programs stay unoptimised. They take longer to optimise than to run, and cargo has
//! no such setting.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

/// With this wrapper, cargo keeps the files of our crates apart from those of a plain build.
const LINTING_WRAPPER: &str = "RUSTC_WORKSPACE_WRAPPER";
/// With this wrapper, cargo reuses a plain build.
const WRAPPER: &str = "RUSTC_WRAPPER";

/// A line of cargo's output with `--message-format json`.
#[derive(Deserialize)]
struct Line {
    message: Option<Diagnostic>,
}

#[derive(Deserialize)]
struct Diagnostic {
    rendered: String,
}

/// Makes a cargo command compile the crates of its workspace with this program.
pub fn use_in(cargo: &mut Command) {
    if cargo.get_envs().any(|(name, _)| name == WRAPPER) {
        cargo.env_remove(WRAPPER);
    }
    cargo.env(LINTING_WRAPPER, own_path());
}

/// Makes a cargo command leave test programs unoptimised, unless the user has a wrapper such as sccache.
pub fn use_without_linters_in(cargo: &mut Command) {
    if [WRAPPER, LINTING_WRAPPER].map(std::env::var_os) == [None, None] {
        cargo.env(WRAPPER, own_path());
    }
}

fn own_path() -> PathBuf {
    // If the path is unknown, the build fails instead of passing without lints.
    std::env::current_exe().unwrap_or_else(|_| "xtask".into())
}

/// Runs a build that was prepared with [`use_in`], and fails if a crate has warnings.
pub fn check(build: &mut Command) -> Result<()> {
    build.args(["--keep-going", "--message-format", "json"]);
    let built = build.stdin(Stdio::null()).stderr(Stdio::inherit());
    let built = built.output().context("cannot run cargo")?;
    let mut warnings = warnings(&String::from_utf8_lossy(&built.stdout));
    // Cargo reports a warning twice: for the library, and for its unit tests.
    warnings.sort();
    warnings.dedup();
    warnings.iter().for_each(|warning| print!("{warning}"));
    ensure!(built.status.success(), "the build failed");
    ensure!(warnings.is_empty(), "there are warnings, see above");
    Ok(())
}

fn warnings(output: &str) -> Vec<String> {
    let diagnostic = |line| serde_json::from_str::<Line>(line).ok()?.message;
    let diagnostics = output.lines().filter_map(diagnostic);
    diagnostics.map(|it| it.rendered).collect()
}

/// Whether this first argument of the program is the compiler, as cargo passes it to a wrapper.
pub fn is_compiler(argument: &OsStr) -> bool {
    Path::new(argument).file_stem() == Some("rustc".as_ref())
}

/// Compiles a crate. After [`use_in`], it does so with clippy, and checks the crate's documentation.
pub fn compile(rustc: &OsStr, arguments: &[OsString]) -> Result<ExitCode> {
    let has = |wanted: &str| arguments.iter().any(|argument| argument == wanted);
    let unoptimised = has("--test").then_some("-Copt-level=0");
    if std::env::var_os(LINTING_WRAPPER).is_none() {
        let error = Command::new(rustc).args(arguments).args(unoptimised).exec();
        return Err(error).context("cannot run rustc");
    }
    let succeeds = |program: &str, arguments: &[OsString]| {
        let path = Path::new(rustc).with_file_name(program);
        let status = Command::new(path).args(arguments).status();
        let remedy = "`rustup component add clippy` installs it";
        let status = status.with_context(|| format!("cannot run {program}: {remedy}"))?;
        anyhow::Ok(status.success())
    };
    let mut clippy = [&[rustc.to_owned()], arguments].concat();
    clippy.extend(unoptimised.map(OsString::from));
    if !succeeds("clippy-driver", &clippy)? {
        return Ok(ExitCode::FAILURE);
    }
    // Cargo's probes of the compiler, such as `rustc -vV`, have no `--out-dir`.
    if has("--test") || !has("--out-dir") {
        return Ok(ExitCode::SUCCESS);
    }
    // We need only rustdoc's warnings. In a shared output directory, it would merge the search index of all crates.
    let out_dir = std::env::temp_dir().join(format!("tidings-rustdoc-{}", std::process::id()));
    let documented = succeeds("rustdoc", &rustdoc_arguments(arguments, &out_dir));
    if out_dir.exists() {
        std::fs::remove_dir_all(&out_dir)?;
    }
    Ok(match documented? {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// rustdoc accepts the compiler's arguments, except those about its output.
fn rustdoc_arguments(compiler: &[OsString], out_dir: &Path) -> Vec<OsString> {
    let mut rustdoc = vec!["--document-private-items".into()];
    let mut compiler = compiler.iter();
    while let Some(argument) = compiler.next() {
        if argument == "--out-dir" {
            compiler.next();
            rustdoc.extend([argument.clone(), out_dir.into()]);
        } else if !argument.as_encoded_bytes().starts_with(b"--emit=") {
            rustdoc.push(argument.clone());
        }
    }
    rustdoc
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A build that prints this line and ends with this status.
    fn build(line: &str, status: u8) -> Command {
        let mut build = Command::new("sh");
        build.args(["-c", &format!("echo '{line}'; exit {status}")]);
        build
    }

    #[test]
    fn check_fails_on_a_warning_and_on_a_failed_build() {
        let finished = r#"{"reason":"build-finished","success":true}"#;
        let warning = r#"{"reason":"compiler-message","message":{"rendered":"an example"}}"#;
        assert!(check(&mut build(finished, 0)).is_ok());
        assert!(check(&mut build(finished, 1)).is_err());
        assert!(check(&mut build(warning, 0)).is_err());
    }
}
