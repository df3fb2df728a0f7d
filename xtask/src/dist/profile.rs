//! Profile-guided optimization.
//!
//! A first program counts how often each part of it runs while it serves publishers, subscribers, webhooks and
//! questions about the history. With these counts, the compiler puts together what runs together: publishing an event
//! touches code of many libraries, and most of its time goes into loading that code.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::platform::Platform;
use super::program;
use crate::commands::{output, run};
use crate::workspace::Workspace;

/// The benchmarks that the first program runs: arguments of `tidings-bench`.
/// The compiler optimizes code that none of them runs for size instead of speed.
const WORKLOADS: [&str; 6] = [
    "--only publish,fanout,latency,replay,filtered --peers tidings --rounds 1 --seconds 5",
    "cluster --only publish --peers tidings --rounds 1 --seconds 3",
    "delivery --only rate,batches --quick",
    "gluster --alone --only burst,emit --rounds 3",
    "growth --kinds entries --quick",
    "history --alone --only questions --events 100000 --rounds 1",
];

/// Records a profile of the program, and returns its file. The name of the file depends on its content.
pub fn record(workspace: &Workspace, platform: &Platform) -> Result<PathBuf> {
    let merge = llvm_profdata()?;
    let folder = workspace.target("profile");
    let counts = folder.join("counts");
    // Counts of another program would not fit.
    if counts.exists() {
        std::fs::remove_dir_all(&counts)?;
    }
    std::fs::create_dir_all(&counts)?;

    let generate = format!("-Cprofile-generate={}", counts.display());
    let compiled = program::compile(workspace, platform, Some(&generate))?;
    // The second compilation replaces it.
    let counting = folder.join("tidings");
    std::fs::copy(&compiled, &counting)?;

    run(&mut workspace.cargo("build --release --package tidings-bench".split(' ')))
        .context("the build of the benchmarks failed")?;
    for workload in WORKLOADS {
        run(Command::new(workspace.target("release/tidings-bench"))
            .args(workload.split(' '))
            .env("TIDINGS_BIN", &counting)
            .env("LLVM_PROFILE_FILE", counts.join("%m.profraw")))
        .context("cannot record a profile")?;
    }

    let merged = folder.join("merged.profdata");
    run(Command::new(merge)
        .args(["merge", "--sparse", "--output"])
        .arg(&merged)
        .arg(&counts))
    .context("cannot merge the counts of the profile")?;
    // Cargo looks at names only: another profile needs another one.
    let sum = output(Command::new("sha256sum").arg(&merged)).context("cannot run sha256sum")?;
    let file = folder.join(format!("{}.profdata", &sum[..16]));
    std::fs::rename(&merged, &file)?;
    Ok(file)
}

/// The option of rustc that uses a profile.
pub fn usage(file: &Path) -> Result<String> {
    ensure!(file.is_file(), "there is no profile {}", file.display());
    let file = std::path::absolute(file)?;
    Ok(format!("-Cprofile-use={}", file.display()))
}

/// The program that merges counts, of the version that fits the compiler.
fn llvm_profdata() -> Result<PathBuf> {
    // For compilers that rustup has not installed.
    if let Some(program) = std::env::var_os("LLVM_PROFDATA") {
        return Ok(program.into());
    }
    let libraries = output(Command::new("rustc").args(["--print", "target-libdir"]))
        .context("cannot run rustc")?;
    let program = Path::new(&libraries)
        .with_file_name("bin")
        .join("llvm-profdata");
    if !program.exists() {
        run(Command::new("rustup").args(["component", "add", "llvm-tools"])).context(
            "a profile needs the component llvm-tools of Rust, or LLVM_PROFDATA with the path of llvm-profdata; \
             `--no-profile` builds without one",
        )?;
    }
    ensure!(
        program.exists(),
        "{} is missing; `--no-profile` builds without it",
        program.display()
    );
    Ok(program)
}
