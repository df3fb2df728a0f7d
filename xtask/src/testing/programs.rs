//! Runs the test programs of the workspace. Several processes run at once, because most tests wait for other programs
//! and for time.
//!
//! Linking is expensive, so a package has one program of integration tests. Each of its top-level modules runs as a
//! process of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::artifacts::{self, Artifact};
use super::suites::Suite;
use crate::child::run_all_lines;
use crate::commands::output;

/// The modules that take longest. They start first, so that no processor is idle at the end.
const SLOWEST: &[&str] = &[
    "interop/sdk",
    "interop/logs",
    "interop/cluster",
    "interop/archive",
    "interop/serf",
    "interop/nomad",
    "interop/delivery",
    "interop/kubernetes",
    "interop/guides",
    "interop/crash",
    "interop/gluster",
    "program/snapshot",
    "program/cluster",
    "interop/hostile",
    "raft/cluster",
    "program/webhook",
    "program/verify_history",
    "interop/released",
    "program/verbs",
    "raft/replica",
    "interop/erasure",
    "nomad_follower/following",
];

/// A process that runs tests: the unit tests of a crate, or one top-level module of integration tests.
pub struct TestProgram {
    /// Such as `tidings_store` for unit tests, and `store/history` for a module.
    pub name: String,
    command: Command,
}

/// The limits within which test programs run.
#[derive(Clone, Copy)]
pub struct Limits {
    /// Processes that run at once, for each processor.
    pub per_processor: usize,
    /// How long one process may take.
    pub time: Duration,
}

/// How test programs are started.
#[derive(Default)]
pub struct Launch {
    /// Arguments of the test harness.
    pub arguments: Vec<String>,
    /// Further environment variables.
    pub environment: Vec<(OsString, OsString)>,
}

/// What a test program printed, and how it ended.
pub struct Finished {
    pub name: String,
    pub elapsed: Duration,
    pub output: String,
    pub end: Result<()>,
}

// === impl TestProgram ===

impl TestProgram {
    /// Like [`Self::build`], for the tests of a suite.
    pub(super) fn build_suite(cargo_test: &mut Command, suite: Suite) -> Result<Vec<TestProgram>> {
        Self::build(cargo_test, |program, test| {
            Suite::of(program, test) == suite
        })
    }

    /// Builds with a command `cargo test`, whose environment the programs get as well. They run the selected tests, even
    /// those with `#[ignore]`.
    pub fn build(
        cargo_test: &mut Command,
        is_selected: impl Fn(&str, &str) -> bool,
    ) -> Result<Vec<TestProgram>> {
        // Tests that run cargo must not inherit our wrapper of the compiler.
        let variables = cargo_test.get_envs();
        let variables =
            variables.filter(|(name, _)| !name.as_encoded_bytes().ends_with(b"_WRAPPER"));
        let variables = variables.filter_map(|(name, value)| Some((name.into(), value?.into())));
        let launch = Launch {
            arguments: vec!["--include-ignored".to_owned()],
            environment: variables.collect(),
        };
        let mut built = Vec::new();
        artifacts::build(cargo_test, |artifact| built.push(artifact))?;
        let mut programs = Vec::new();
        for artifact in &built {
            programs.extend(launch.programs(artifact, |test| is_selected(artifact.name(), test))?);
        }
        programs.sort_by_key(TestProgram::rank);
        Ok(programs)
    }

    fn rank(&self) -> usize {
        let rank = SLOWEST.iter().position(|name| self.name == *name);
        rank.unwrap_or(SLOWEST.len())
    }

    fn run(mut self, limit: Duration) -> Finished {
        let started = Instant::now();
        let mut output = String::new();
        let end = run_all_lines(&mut self.command, Some(limit), |line| output += line);
        Finished {
            name: self.name,
            elapsed: started.elapsed(),
            output,
            end,
        }
    }
}

// === impl Launch ===

impl Launch {
    /// The processes that together run each selected test of an artifact once.
    pub(super) fn programs(
        &self,
        artifact: &Artifact,
        is_selected: impl Fn(&str) -> bool,
    ) -> Result<Vec<TestProgram>> {
        let Some(file) = artifact.test_program() else {
            return Ok(Vec::new());
        };
        let mut list = self.command(file, artifact.package());
        let list = output(list.arg("--list"))
            .with_context(|| format!("cannot list the tests of {}", file.display()))?;
        let mut processes = BTreeMap::new();
        let tests = list.lines().filter_map(|line| line.strip_suffix(": test"));
        for test in tests.filter(|test| is_selected(test)) {
            let name = match test.split_once("::") {
                Some((module, _)) if artifact.has_integration_tests() => {
                    format!("{}/{module}", artifact.name())
                }
                _ => artifact.name().to_owned(),
            };
            let command = processes.entry(name).or_insert_with(|| {
                let mut command = self.command(file, artifact.package());
                command.arg("--exact");
                command
            });
            command.arg(test);
        }
        let program = |(name, command)| TestProgram { name, command };
        Ok(processes.into_iter().map(program).collect())
    }

    /// As cargo runs a test program.
    fn command(&self, file: &Path, package: &Path) -> Command {
        let mut command = Command::new(file);
        command.arg("--quiet").args(&self.arguments);
        command.current_dir(package);
        command.env("CARGO_MANIFEST_DIR", package);
        command.envs(self.environment.iter().cloned());
        command
    }
}

/// Runs all programs, and passes on each as soon as it has finished. The iterator may wait for a build.
pub fn run_all(
    programs: impl Iterator<Item = TestProgram> + Send,
    limits: Limits,
    on_finished: impl FnMut(Finished) + Send,
) {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    let queue = Mutex::new(programs.fuse());
    let on_finished = Mutex::new(on_finished);
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    thread::scope(|scope| {
        for _ in 0..processors * limits.per_processor {
            scope.spawn(|| {
                while let Some(program) = next() {
                    let finished = program.run(limits.time);
                    on_finished.lock().unwrap_or_else(PoisonError::into_inner)(finished);
                }
            });
        }
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The processes for this very program, if it were a target of that kind.
    fn own_programs(kind: &str, filter: &str) -> Vec<TestProgram> {
        let artifact = json!({
            "manifest_path": concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"),
            "target": { "name": "own", "kind": [kind] },
            "profile": { "test": kind != "example" },
            "filenames": [],
            "executable": std::env::current_exe().unwrap(),
        });
        let artifact = serde_json::from_value(artifact).unwrap();
        Launch::default()
            .programs(&artifact, |test| test.contains(filter))
            .unwrap()
    }

    #[test]
    fn only_integration_tests_are_split_by_module() {
        let names = |kind| -> Vec<_> {
            let programs = own_programs(kind, "tests::");
            programs.into_iter().map(|it| it.name).collect()
        };
        assert_eq!(names("lib"), ["own"]);
        assert!(names("example").is_empty());
        let modules = names("test");
        assert!(modules.contains(&"own/steps".to_owned()), "{modules:?}");
        assert!(modules.contains(&"own/results".to_owned()), "{modules:?}");
    }

    #[test]
    fn process_runs_only_the_matching_tests_of_its_module() {
        let mut programs = own_programs("test", "versions_compare_by_number");
        assert_eq!(programs.len(), 1);
        let finished = programs.remove(0).run(Duration::from_secs(60));
        assert_eq!(finished.name, "own/commands");
        assert!(finished.output.contains("ok. 1 passed"));
    }

    #[test]
    fn slowest_modules_exist() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let main = std::fs::read_to_string(root.join("interop/tests/main.rs")).unwrap();
        for module in SLOWEST.iter().filter_map(|it| it.strip_prefix("interop/")) {
            assert!(main.contains(&format!("mod {module};")), "{module}");
        }
    }

    #[test]
    fn every_program_runs_once() {
        let programs = (0..9).map(|number| {
            let mut command = Command::new("sh");
            command.args(["-c", &format!("echo {number}; exit {}", number % 2)]);
            let name = "shell".to_owned();
            TestProgram { name, command }
        });
        let mut ends = Vec::new();
        let limits = Limits {
            per_processor: 2,
            time: Duration::from_secs(60),
        };
        run_all(programs, limits, |finished| {
            ends.push((finished.output, finished.end.is_ok()));
        });
        ends.sort();
        let want: Vec<_> = (0..9)
            .map(|number| (format!("{number}\n"), number % 2 == 0))
            .collect();
        assert_eq!(ends, want);
    }
}
