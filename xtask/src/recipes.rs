//! One function for each command of the menu.

use std::path::Path;
use std::process::{Command, ExitCode};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::commands;
use crate::instructions;
use crate::side_steps::{COMMAND_LIMIT, Priority, SideSteps};
use crate::simulation;
use crate::steps::{Steps, is_ci};
use crate::test_programs::TestProgram;
use crate::tools::{self, Tools};
use crate::workspace::Workspace;

/// Rounds of `cargo xtask crash` when no number is given.
pub const CRASH_ROUNDS: u32 = 20;
/// Rounds of the crash test within `cargo xtask test`.
const CRASH_ROUNDS_SHORT: u32 = 20;
/// Rounds of `cargo xtask cluster` when no number is given; `cargo xtask test` does one.
pub const CLUSTER_ROUNDS: u32 = 10;
/// Seeds within `cargo xtask test`, the same on every machine. The simulation's own tests run the seeds below 20.
const SIMULATION_SEEDS: &str = "--seed 20 --seeds 130 --seconds 30";
/// The incidents within `cargo xtask test`. They are among those for development, not those that the manual reports.
const CAUSES_SEEDS: &str = "--seeds 0..2 --brief --misses";
/// How long a step of `cargo xtask test` may take, except the tests of the workspace.
const TEST_STEP_LIMIT: Duration = Duration::from_secs(30 * 60);
/// How long one test program may take. On two slow cores, the longest needs about eight minutes.
const TEST_PROGRAM_LIMIT: Duration = Duration::from_secs(20 * 60);
/// The comparisons, each as short as it can be: that they work, not what they say.
const BENCH_SMOKES: [(&str, &str); 11] = [
    ("bench, smoke", "--peers tidings"),
    ("bench of pools, smoke", "gossip --members 4 --only event"),
    ("bench beside glustereventsd, smoke", "gluster"),
    ("bench of Kubernetes, smoke", "kubernetes"),
    ("bench of delivery, smoke", "delivery"),
    ("bench of inboxes, smoke", "inboxes"),
    ("bench of incidents, smoke", "incidents"),
    ("bench of the history, smoke", "history"),
    ("bench of causes, smoke", "causes --only long-history"),
    ("bench of a storm, smoke", "storm"),
    ("bench of the archive, smoke", "archive --alone"),
];
/// Those that fail on a busy machine: after an election under load, or at a time limit of the browser.
const BENCH_SMOKES_ALONE: [(&str, &str); 2] = [
    (
        "bench of clusters, smoke",
        "cluster --peers tidings --only publish,failover,catch-up,relay",
    ),
    ("bench of the page, smoke", "page"),
];
/// The browser tests run alone. They run one at a time, so other test programs would starve them of CPU time.
const PAGE: &str = "interop/page";
/// These tests compile the program and the Rust client again, with the lowest priority. So they can take as long as all
/// other tests together.
const INSTALLING: &str = "interop/installing";
/// Seconds for each target of `cargo xtask fuzz` when no number is given.
const FUZZ_SECONDS: u32 = 60;

/// Every test.
///
/// Tests of the agent wait much, but fail if they starve. So they come first, and the work that only computes gets
/// the processor time that they leave.
pub fn test(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::bounded(TEST_STEP_LIMIT);
    thread::scope(|scope| {
        let separate_workspaces = [simulation_steps, vrl_step]
            .map(|run| SideSteps::start(scope, Priority::Lowest, move |it| run(workspace, it)));
        let installing =
            SideSteps::start(scope, Priority::Normal, |it| install_tools(workspace, it));
        // Tests do not build the programs that only other packages' tests start.
        let mut build = workspace.cargo_for_tests("build --bins --tests --examples");
        let built = steps.attempt("build", || commands::run(&mut build));
        let tools = installing.finish(&mut steps);
        let list = || TestProgram::build(&mut tests(workspace, &tools));
        match built.and_then(|()| steps.attempt("list of the tests", list)) {
            Some(programs) => built_tests(workspace, &tools, programs, &mut steps),
            None => steps.fail("tests", "the build failed, see above"),
        }
        for side in separate_workspaces {
            side.finish(&mut steps);
        }
    });
    steps.finish()
}

/// The steps that need the build of the workspace.
fn built_tests(
    workspace: &Workspace,
    tools: &Tools,
    programs: Vec<TestProgram>,
    steps: &mut Steps,
) {
    thread::scope(|scope| {
        let score = SideSteps::start(scope, Priority::Lowest, |steps| {
            let mut causes = causes_command(workspace);
            steps.run("score of causes", causes.args(CAUSES_SEEDS.split(' ')));
        });
        // They lock the target directory, so no step with a higher priority may build there meanwhile.
        let further_builds = SideSteps::start(scope, Priority::Lowest, |steps| {
            let name = "examples in the documentation";
            // `--doc` would also compile the libraries that have `doctest = false`. Only the names of doctests have a line.
            steps.test(name, tests(workspace, tools).args(["--", "(line"]));
            let name = "program for the first Rust client";
            steps.test(name, &mut first_client_tests(workspace, tools));
            instructions::check(workspace, steps);
        });
        let smokes = SideSteps::start(scope, Priority::Normal, |steps| {
            bench_smokes(workspace, &BENCH_SMOKES, steps);
        });
        let (installing, programs): (Vec<_>, Vec<_>) =
            programs.into_iter().partition(|it| it.name == INSTALLING);
        let installations = SideSteps::start(scope, Priority::Normal, |steps| {
            steps.test_programs("installations from git", installing, COMMAND_LIMIT);
        });
        let (page, others): (Vec<_>, _) = programs.into_iter().partition(|it| it.name == PAGE);
        steps.test_programs("tests", others, TEST_PROGRAM_LIMIT);
        smokes.finish(steps);
        steps.test_programs("tests of the page", page, TEST_PROGRAM_LIMIT);
        bench_smokes(workspace, &BENCH_SMOKES_ALONE, steps);
        steps.run("a day in a cluster", &mut day_command(workspace));
        score.finish(steps);
        further_builds.finish(steps);
        installations.finish(steps);
    });
}

fn bench_smokes(workspace: &Workspace, smokes: &[(&str, &str)], steps: &mut Steps) {
    for (name, arguments) in smokes {
        let mut bench = Command::new(workspace.target("debug/tidings-bench"));
        bench.args(arguments.split(' ')).arg("--quick");
        bench.current_dir(workspace.root());
        steps.run(name, bench.env("TIDINGS_BIN", workspace.tidings("debug")));
    }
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

/// Install the programs that tests need; a missing one is a failure in CI only.
fn install_tools(workspace: &Workspace, steps: &mut Steps) -> Tools {
    let tools = steps.attempt("programs for the tests", || {
        let tools = Tools::install(workspace);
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

/// `cargo test` of the whole workspace.
fn tests(workspace: &Workspace, tools: &Tools) -> Command {
    let mut command = workspace.cargo_for_tests("test");
    tools.pass_to(&mut command);
    command.env("TIDINGS_BIN", workspace.tidings("debug"));
    command.env("TIDINGS_CRASH_ROUNDS", CRASH_ROUNDS_SHORT.to_string());
    command
}

/// The tests of `interop/`: a running agent against the real clients and servers.
pub fn interop(workspace: &Workspace, filter: Option<&str>) -> ExitCode {
    let mut steps = Steps::default();
    let tools = install_tools(workspace, &mut steps);
    let programs = steps.attempt("build", || {
        commands::run(&mut programs_build(workspace))?;
        TestProgram::build_matching(tests(workspace, &tools).args(["--test", "interop"]), filter)
    });
    if let Some(programs) = programs {
        let is_alone = |it: &TestProgram| [PAGE, INSTALLING].contains(&it.name.as_str());
        let (alone, others): (Vec<_>, _) = programs.into_iter().partition(is_alone);
        // Tests with a filter may get more rounds than `TEST_PROGRAM_LIMIT` allows.
        let limit = filter.map_or(TEST_PROGRAM_LIMIT, |_| Duration::MAX);
        // The step fails if the filter matches no test at all.
        if alone.is_empty() || !others.is_empty() {
            steps.test_programs("interop", others, limit);
        }
        for program in alone {
            steps.test_programs(&program.name.clone(), [program], limit);
        }
    }
    steps.finish()
}

/// What we write for Vector, compiled and run by Vector's own language.
pub fn vrl(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::default();
    vrl_step(workspace, &mut steps);
    steps.finish()
}

fn vrl_step(workspace: &Workspace, steps: &mut Steps) {
    let mut tests = workspace.cargo_in(&workspace.path("interop/vrl"), "vrl", "test");
    steps.test("vrl", tests.args(["--locked", "--quiet"]));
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
    let tools = install_tools(workspace, &mut steps);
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
pub fn day(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    commands::run(&mut programs_build(workspace))?;
    replace_by(day_command(workspace).args(arguments))
}

fn day_command(workspace: &Workspace) -> Command {
    let mut day = Command::new(workspace.target("debug/tidings-day"));
    day.env("TIDINGS_BIN", workspace.tidings("debug"));
    day
}

/// Incidents with known causes.
pub fn causes(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    commands::run(&mut programs_build(workspace))?;
    replace_by(causes_command(workspace).args(arguments))
}

fn causes_command(workspace: &Workspace) -> Command {
    Command::new(workspace.target("debug/tidings-score"))
}

/// Long fuzzing with cargo-fuzz; the short form on stable is part of [`test()`].
pub fn fuzz(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let all = file_stems(&workspace.path("fuzz/fuzz_targets"))?;
    let (targets, seconds) = match arguments {
        [] => (all, FUZZ_SECONDS),
        [target] => (vec![target.clone()], FUZZ_SECONDS),
        [target, seconds] => (
            vec![target.clone()],
            seconds
                .parse()
                .with_context(|| format!("{seconds:?} is not a number of seconds"))?,
        ),
        _ => bail!("usage: cargo xtask fuzz [TARGET] [SECONDS]"),
    };
    if !tools::has_nightly() {
        bail!("cargo-fuzz needs a nightly compiler: `rustup toolchain install nightly` gets one");
    }
    let cargo_fuzz = tools::cargo_fuzz(workspace)?;
    let mut steps = Steps::default();
    for target in targets {
        steps.run(
            &format!("fuzz {target}"),
            Command::new(&cargo_fuzz)
                .current_dir(workspace.root())
                .args(["fuzz", "run", &target, "--"])
                .args([
                    format!("-max_total_time={seconds}"),
                    "-timeout=10".into(),
                    "-rss_limit_mb=2048".into(),
                ])
                // Set by the cargo that runs us, and stronger than `+nightly` otherwise.
                .env("RUSTUP_TOOLCHAIN", "nightly")
                .env_remove("CARGO"),
        );
    }
    Ok(steps.finish())
}

/// The hot paths, by their instructions.
pub fn instructions(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::default();
    instructions::check(workspace, &mut steps);
    steps.finish()
}

/// Compare with the alternatives. `TIDINGS_BIN` names the program; otherwise it is built.
pub fn bench(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let given = std::env::var_os("TIDINGS_BIN").map(std::path::absolute);
    let program = match given.transpose()? {
        Some(program) => program,
        None => {
            build(workspace, "dist", &["tidings"])?;
            workspace.tidings("dist")
        }
    };
    build(workspace, "dist", &["tidings-bench"])?;
    replace_by(
        Command::new(workspace.target("dist/tidings-bench"))
            .args(arguments)
            .env("TIDINGS_BIN", program),
    )
}

/// Build and run an agent for trying things.
pub fn run(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    build(workspace, "dev", &["tidings"])?;
    replace_by(
        Command::new(workspace.tidings("debug"))
            .args(["agent", "--dev"])
            .args(arguments),
    )
}

fn build_agent(workspace: &Workspace, steps: &mut Steps) -> bool {
    steps.run("build the agent", &mut programs_build(workspace))
}

fn programs_build(workspace: &Workspace) -> Command {
    // With the examples, the libraries have the same features as in the tests, and are not built again.
    workspace.cargo_for_tests("build --bins --examples")
}

fn build(workspace: &Workspace, profile: &str, packages: &[&str]) -> Result<()> {
    let mut command = workspace.cargo(["build", "--profile", profile]);
    for package in packages {
        command.args(["--package", package]);
    }
    let status = command.status().context("cannot run cargo")?;
    if !status.success() {
        bail!("the build failed");
    }
    Ok(())
}

/// Run a program in our place: its output, its signals and its exit code are ours.
fn replace_by(command: &mut Command) -> Result<ExitCode> {
    use std::os::unix::process::CommandExt;
    Err(command.exec())
        .with_context(|| format!("cannot run {}", command.get_program().to_string_lossy()))
}

/// The names of the Rust files and folders in a folder, without `.rs`.
fn file_stems(folder: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for file in
        std::fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?
    {
        let path = file?.path();
        if let Some(name) = path.file_stem() {
            names.push(name.to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}
