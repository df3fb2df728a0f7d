//! The commands that run tests. [`suites`] decides which of them runs a test.

mod artifacts;
pub mod programs;
pub mod quick;
pub mod slow;
mod suites;

use std::process::{Command, ExitCode};
use std::thread;
use std::time::Duration;

use anyhow::ensure;

use self::programs::{Limits, TestProgram};
use self::suites::{PACKAGES_OF_REST, Suite};
use crate::commands;
use crate::instructions;
use crate::side_steps::{Priority, SideSteps};
use crate::simulation;
use crate::steps::{Steps, is_ci};
use crate::tools::Tools;
use crate::workspace::Workspace;

/// Rounds of the crash test when no number is given.
pub const CRASH_ROUNDS: u32 = 20;
/// Rounds of `cargo xtask cluster` when no number is given; `cargo xtask test --all` does one.
pub const CLUSTER_ROUNDS: u32 = 10;
/// Seeds within `cargo xtask test --all`, the same on every machine. The simulation's own tests run the seeds below 20.
const SIMULATION_SEEDS: &str = "--seed 20 --seeds 130 --seconds 30";
/// `cargo xtask test` scores the first seed, and `--all` adds the second. The manual reports the scores of other seeds.
const CAUSES_SEEDS: [&str; 2] = ["0", "1"];
/// How long a command may take, except the tests of the workspace.
const STEP_LIMIT: Duration = Duration::from_secs(30 * 60);
/// For tests that start real programs. On two slow cores, the longest module needs about eight minutes.
const LIMITS: Limits = Limits {
    per_processor: 2,
    time: Duration::from_secs(20 * 60),
};
/// The other tests wait more and compute less.
const BASIC_LIMITS: Limits = Limits {
    per_processor: 3,
    ..LIMITS
};
/// The browser tests run alone. They run one at a time, so other test programs would starve them of CPU time.
const PAGE: &str = "interop/page";
/// With this variable, a test of `interop/` fails if it asks for another program or for root, even where it could have them.
const WITHOUT_PROGRAMS: &str = "TIDINGS_WITHOUT_PROGRAMS";

/// A part of `cargo xtask test --all`.
pub type Part = fn(&Workspace, &mut Steps);

/// Runs parts one after the other, and prints one summary.
pub fn run(workspace: &Workspace, parts: &[Part]) -> ExitCode {
    let mut steps = Steps::bounded(STEP_LIMIT);
    for part in parts {
        part(workspace, &mut steps);
    }
    steps.finish()
}

/// What needs only Rust and a C compiler. It reuses everything that `cargo build` has compiled.
///
/// No step has a low priority, because other programs on a busy machine would leave it no processor time.
pub fn basic(workspace: &Workspace, steps: &mut Steps) {
    let cargo = |command: &str| {
        let mut cargo = cargo_with_agent(workspace, command);
        cargo.args(PACKAGES_OF_REST.map(|package| format!("--exclude={package}")));
        cargo.env(WITHOUT_PROGRAMS, "true");
        cargo
    };
    let built = steps.attempt("build", || {
        // Tests do not build the programs that only other packages' tests start.
        commands::run(&mut cargo("build --bins --tests --examples"))?;
        TestProgram::build_suite(&mut cargo("test"), Suite::Basic)
    });
    let Some(programs) = built else {
        return;
    };
    thread::scope(|scope| {
        let side = SideSteps::start(scope, Priority::Normal, |steps| {
            score_causes(workspace, steps, CAUSES_SEEDS[0]);
            // `--doc` would also compile the libraries that have `doctest = false`. Only the names of doctests have a line.
            let name = "examples in the documentation";
            steps.test(name, cargo("test").args(["--", "(line"]));
        });
        steps.test_programs("tests", programs, BASIC_LIMITS);
        side.finish(steps);
    });
}

fn score_causes(workspace: &Workspace, steps: &mut Steps, seed: &str) {
    let mut score = Command::new(workspace.target("debug/tidings-score"));
    score.args(["--seeds", seed, "--brief", "--misses"]);
    steps.run(&format!("score of causes, seed {seed}"), &mut score);
}

/// What `--all` adds: real programs, the browser, the simulation, crashes and the day.
///
/// Tests of the agent wait much, but fail if they starve. So they come first, and the work that only computes gets
/// the processor time that they leave.
pub fn rest(workspace: &Workspace, steps: &mut Steps) {
    thread::scope(|scope| {
        let simulation = SideSteps::start(scope, Priority::Lowest, |steps| {
            simulation_steps(workspace, steps);
        });
        if let Some(tools) = build_and_install(workspace, steps, Tools::install) {
            built_rest(workspace, &tools, steps);
        }
        simulation.finish(steps);
    });
}

/// Builds all programs and tests, and meanwhile installs other programs. `None` if the build has failed.
fn build_and_install(
    workspace: &Workspace,
    steps: &mut Steps,
    install: impl FnOnce(&Workspace) -> Tools + Send,
) -> Option<Tools> {
    thread::scope(|scope| {
        let installing = SideSteps::start(scope, Priority::Normal, |steps| {
            install_tools(steps, || install(workspace))
        });
        let mut build = workspace.cargo_for_tests("build --bins --tests --examples");
        let built = steps.attempt("build of all programs", || commands::run(&mut build));
        let tools = installing.finish(steps);
        built.map(|()| tools)
    })
}

fn built_rest(workspace: &Workspace, tools: &Tools, steps: &mut Steps) {
    let list = || TestProgram::build_suite(&mut tests(workspace, tools), Suite::Rest);
    let Some(programs) = steps.attempt("list of the tests", list) else {
        return;
    };
    thread::scope(|scope| {
        // They lock the target directory, so no step with a higher priority may build there meanwhile.
        let further_builds = SideSteps::start(scope, Priority::Lowest, |steps| {
            score_causes(workspace, steps, CAUSES_SEEDS[1]);
            let name = "program for the first Rust client";
            steps.test(name, &mut first_client_tests(workspace, tools));
            instructions::check(workspace, steps);
        });
        let (page, others): (Vec<_>, _) = programs.into_iter().partition(|it| it.name == PAGE);
        steps.test_programs("tests with other programs", others, LIMITS);
        steps.test_programs("tests of the page", page, LIMITS);
        steps.run("a day in a cluster", &mut day_command(workspace));
        further_builds.finish(steps);
    });
}

/// These are the last steps to end, and most of their time uses one processor. So they run beside each other.
fn simulation_steps(workspace: &Workspace, steps: &mut Steps) {
    let mut build = simulation::cargo(workspace, "build");
    if !steps.run("simulation, build", build.args(["--bins", "--tests"])) {
        return;
    }
    thread::scope(|scope| {
        let seeds = SideSteps::start(scope, Priority::Lowest, |steps| {
            let mut seeds = simulation::cargo(workspace, "run");
            seeds.arg("--").args(SIMULATION_SEEDS.split(' '));
            steps.run("simulation, further seeds", &mut seeds);
        });
        let mut tests = simulation::cargo(workspace, "test");
        steps.test("simulation, its own tests", &mut tests);
        seeds.finish(steps);
    });
}

/// Tests with a build of their own. One feature changes a type that the other tests use, and the default features of the
/// client make its users depend on the built-in rules.
fn first_client_tests(workspace: &Workspace, tools: &Tools) -> Command {
    let mut tests = tests(workspace, tools);
    tests.args([
        "--features",
        "tidings-client/default,tidings-event/default,tidings-event/without-publisher",
    ]);
    tests.args(["--test", "released_92a82fe", "--test", "released_661d00c"]);
    tests
}

/// Installs the programs that tests need; a missing one is a failure in CI only.
fn install_tools(steps: &mut Steps, install: impl FnOnce() -> Tools) -> Tools {
    let tools = steps.attempt("programs for the tests", || {
        let tools = install();
        let missing: Vec<_> = tools
            .missing
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        ensure!(
            !is_ci() || missing.is_empty(),
            "missing: {}",
            missing.join(", ")
        );
        Ok(tools)
    });
    let tools = tools.unwrap_or_default();
    for (program, command) in &tools.missing {
        steps.remedy(program, command);
    }
    tools
}

/// A cargo command for the whole workspace, whose tests find the real binary.
fn cargo_with_agent(workspace: &Workspace, command: &str) -> Command {
    let mut cargo = workspace.cargo_for_tests(command);
    cargo.env("TIDINGS_BIN", workspace.tidings("debug"));
    cargo
}

/// `cargo test` of the whole workspace.
fn tests(workspace: &Workspace, tools: &Tools) -> Command {
    let mut command = cargo_with_agent(workspace, "test");
    tools.pass_to(&mut command);
    command.env("TIDINGS_CRASH_ROUNDS", CRASH_ROUNDS.to_string());
    command
}

/// The tests of `interop/`: a running agent against the real clients and servers.
pub fn interop(workspace: &Workspace, filter: Option<&str>) -> ExitCode {
    let mut steps = Steps::default();
    let tools = install_tools(&mut steps, || {
        let mut tools = Tools::install(workspace);
        // Only a filter can select slow tests.
        if filter.is_some() {
            tools.add_log_stores(workspace);
            tools.add_packagers(workspace);
        }
        tools
    });
    let programs = steps.attempt("build", || {
        commands::run(&mut programs_build(workspace))?;
        let mut cargo = tests(workspace, &tools);
        TestProgram::build(
            cargo.args(["--test", "interop"]),
            |program, test| match filter {
                Some(filter) => test.contains(filter),
                None => [Suite::Basic, Suite::Rest].contains(&Suite::of(program, test)),
            },
        )
    });
    if let Some(programs) = programs {
        let (page, others): (Vec<_>, _) = programs.into_iter().partition(|it| it.name == PAGE);
        // Tests with a filter may get more rounds than the usual time allows.
        let time = filter.map_or(LIMITS.time, |_| Duration::MAX);
        let limits = Limits { time, ..LIMITS };
        // The step fails if the filter matches no test at all.
        if page.is_empty() || !others.is_empty() {
            steps.test_programs("interop", others, limits);
        }
        if !page.is_empty() {
            steps.test_programs("tests of the page", page, limits);
        }
    }
    steps.finish()
}

/// `kill -9` under load.
pub fn crash(workspace: &Workspace, rounds: u32) -> ExitCode {
    let mut steps = Steps::default();
    if build_agent(workspace, &mut steps) {
        let mut tests = tests(workspace, &Tools::default());
        tests.args(["--test", "interop", "--", "crash::", "--nocapture"]);
        tests.env("TIDINGS_CRASH_ROUNDS", rounds.to_string());
        steps.test("kill -9 under load", &mut tests);
    }
    steps.finish()
}

/// Three servers whose processes, disks and network break under load.
pub fn cluster(workspace: &Workspace, rounds: u32) -> ExitCode {
    let mut steps = Steps::default();
    let tools = install_tools(&mut steps, || Tools::install(workspace));
    if build_agent(workspace, &mut steps) {
        let mut tests = tests(workspace, &tools);
        tests.args("--test interop -- cluster::processes:: cluster::partitions::".split(' '));
        // One test at a time: each starts many processes.
        tests.args(["--nocapture", "--test-threads", "1"]);
        tests.env("TIDINGS_CLUSTER_ROUNDS", rounds.to_string());
        steps.test("three servers under load", &mut tests);
    }
    steps.finish()
}

/// A day in a cluster.
pub fn day_command(workspace: &Workspace) -> Command {
    let mut day = Command::new(workspace.target("debug/tidings-day"));
    day.env("TIDINGS_BIN", workspace.tidings("debug"));
    day
}

fn build_agent(workspace: &Workspace, steps: &mut Steps) -> bool {
    steps.run("build the agent", &mut programs_build(workspace))
}

/// Builds the programs of the workspace as the tests use them.
pub fn programs_build(workspace: &Workspace) -> Command {
    // With the examples, the libraries have the same features as in the tests, and are not built again.
    workspace.cargo_for_tests("build --bins --examples")
}
