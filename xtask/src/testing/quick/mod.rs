//! `cargo xtask test --quick`: runs the tests that a change can affect, except longer ones and those that need other
//! programs.
//!
//! It asks cargo for all test programs, and cargo compiles only the outdated ones. A selection of packages would have
//! other features, so the libraries would be built again. Each program starts as soon as it is linked.

mod changed_files;
mod packages;
mod selection;

use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::Result;

use self::packages::Packages;
use self::selection::Selection;
use crate::steps::Steps;
use crate::testing::artifacts;
use crate::testing::programs::{Launch, Limits, TestProgram};
use crate::workspace::Workspace;

/// Tests that run at once in each process. Most of them wait for timers, sockets or the disk.
const THREADS_PER_PROGRAM: usize = 8;
/// The tests give up waiting after three minutes at most.
const LIMITS: Limits = Limits {
    per_processor: 2,
    time: Duration::from_secs(5 * 60),
};

/// Tests what has changed since a revision. By default, that is the uncommitted work, or else the last commit.
pub fn test(workspace: &Workspace, since: Option<&str>) -> Result<ExitCode> {
    let changes = changed_files::find(workspace.root(), since)?;
    println!(
        "changed files since {}: {}",
        changes.since,
        changes.files.len()
    );
    let selection = Selection::new(workspace.root(), Packages::read(workspace)?, changes.files);
    let mut steps = Steps::default();
    let (sender, programs) = mpsc::channel();
    let built = thread::scope(|scope| {
        let build = scope.spawn(|| build(workspace, selection, sender));
        steps.test_programs("quick tests", programs, LIMITS);
        build.join()
    });
    if let Err(error) = built.unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
        steps.fail("build", &format!("{error:#}"));
    }
    println!(
        "\nleft to `cargo xtask test --all`: {} longer tests of these programs, the doctests, and `interop/tests`",
        steps.ignored_tests()
    );
    Ok(steps.finish())
}

/// Builds all test programs, and sends the affected ones.
fn build(
    workspace: &Workspace,
    mut selection: Selection,
    programs: mpsc::Sender<TestProgram>,
) -> Result<()> {
    let launch = Launch {
        arguments: vec![format!("--test-threads={THREADS_PER_PROGRAM}")],
        ..Launch::default()
    };
    let mut listed = Ok(());
    let mut cargo = workspace.cargo_for_quick_tests("test --tests");
    artifacts::build(&mut cargo, |artifact| {
        let send = selection.is_affected(&artifact).and_then(|is_affected| {
            if is_affected {
                for program in launch.programs(&artifact, |_| true)? {
                    // The receiver lives until this function ends.
                    let _ = programs.send(program);
                }
            }
            Ok(())
        });
        if listed.is_ok() {
            listed = send;
        }
    })?;
    listed
}
