//! The test programs of the workspace. Several run at once, because most of them wait for other programs and for time.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde::Deserialize;

use crate::child::run_all_lines;

/// Programs that run at once, for each processor.
const PROGRAMS_PER_PROCESSOR: usize = 2;
/// The programs that take longest. They start first, so that no processor is idle at the end.
const SLOWEST: [&str; 11] = [
    "sdk",
    "logs",
    "archive",
    "serf",
    "packages",
    "delivery",
    "kubernetes",
    "crash",
    "cluster",
    "nomad_cluster",
    "gluster",
];

/// A test program that cargo has built.
pub struct TestProgram {
    /// The folder of its package and its file in `tests/`, such as `store/history`.
    pub name: String,
    command: Command,
}

/// What a test program printed, and how it ended.
pub struct Finished {
    pub name: String,
    pub elapsed: Duration,
    pub output: String,
    pub end: Result<()>,
}

/// A line of cargo's output with `--message-format json`.
#[derive(Deserialize)]
struct Message {
    executable: Option<PathBuf>,
    manifest_path: Option<PathBuf>,
    target: Option<Target>,
    profile: Option<Profile>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

// === impl TestProgram ===

impl TestProgram {
    /// Builds with a command `cargo test`, whose environment the programs get as well.
    pub fn build(cargo_test: &mut Command) -> Result<Vec<TestProgram>> {
        cargo_test.args(["--no-run", "--message-format", "json-render-diagnostics"]);
        let built = cargo_test.stdin(Stdio::null()).stderr(Stdio::inherit());
        let built = built.output().context("cannot run cargo")?;
        if !built.status.success() {
            bail!("the build failed");
        }
        let mut programs = Vec::new();
        for line in String::from_utf8_lossy(&built.stdout).lines() {
            let Ok(message) = serde_json::from_str::<Message>(line) else {
                continue;
            };
            programs.extend(message.test_program(cargo_test));
        }
        programs.sort_by_key(|program| program.rank());
        Ok(programs)
    }

    /// A further command that runs like a test program.
    pub fn new(name: &str, command: Command) -> TestProgram {
        TestProgram {
            name: name.to_owned(),
            command,
        }
    }

    fn rank(&self) -> usize {
        let slow = |name: &&str| self.name == format!("interop/{name}");
        SLOWEST.iter().position(slow).unwrap_or(SLOWEST.len())
    }

    fn run(self, limit: Duration) -> Finished {
        let started = Instant::now();
        let mut output = String::new();
        let end = run_all_lines(self.command, Some(limit), |line| output += line);
        Finished {
            name: self.name,
            elapsed: started.elapsed(),
            output,
            end,
        }
    }
}

/// Runs all programs, and passes on each as soon as it has finished.
pub fn run_all(
    programs: Vec<TestProgram>,
    limit: Duration,
    on_finished: impl FnMut(Finished) + Send,
) {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let queue = Mutex::new(VecDeque::from(programs));
    let on_finished = Mutex::new(on_finished);
    let next = || {
        queue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .pop_front()
    };
    thread::scope(|scope| {
        for _ in 0..processors * PROGRAMS_PER_PROCESSOR {
            scope.spawn(|| {
                while let Some(program) = next() {
                    let finished = program.run(limit);
                    on_finished.lock().unwrap_or_else(PoisonError::into_inner)(finished);
                }
            });
        }
    });
}

// === impl Message ===

impl Message {
    /// The program that it announces, if it is one with tests.
    fn test_program(self, cargo_test: &Command) -> Option<TestProgram> {
        let (manifest, target) = (self.manifest_path?, self.target?);
        if !self.profile?.test {
            return None;
        }
        let folder = manifest.parent().unwrap_or(Path::new("."));
        let mut command = Command::new(self.executable?);
        // As cargo runs it.
        command.current_dir(folder).arg("--quiet");
        command.env("CARGO_MANIFEST_DIR", folder);
        let environment = cargo_test.get_envs();
        command.envs(environment.filter_map(|(name, value)| Some((name, value?))));
        let package = folder.file_name().unwrap_or_default().to_string_lossy();
        Some(TestProgram::new(
            &format!("{package}/{}", target.name),
            command,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_programs_are_read_from_messages_of_cargo() {
        let message = r#"{"reason":"compiler-artifact","manifest_path":"/a/store/Cargo.toml",
            "target":{"name":"history"},"profile":{"test":true},"executable":"/a/target/history-1"}"#;
        let program = |text: &str| {
            let message: Message = serde_json::from_str(text).unwrap();
            message.test_program(&Command::new("cargo"))
        };
        let found = program(message).unwrap();
        assert_eq!(found.name, "store/history");
        assert_eq!(found.command.get_current_dir(), Some(Path::new("/a/store")));
        assert!(program(&message.replace("true", "false")).is_none());
        assert!(program(r#"{"reason":"build-finished","success":true}"#).is_none());
    }

    #[test]
    fn every_program_runs_once() {
        let programs = (0..9).map(|number| {
            let mut command = Command::new("sh");
            command.args(["-c", &format!("echo {number}; exit {}", number % 2)]);
            TestProgram::new("shell", command)
        });
        let mut ends = Vec::new();
        run_all(programs.collect(), Duration::from_secs(60), |finished| {
            ends.push((finished.output, finished.end.is_ok()));
        });
        ends.sort();
        let want: Vec<_> = (0..9)
            .map(|number| (format!("{number}\n"), number % 2 == 0))
            .collect();
        assert_eq!(ends, want);
    }
}
