//! `cargo xtask test --slow`: the tests that take long, and that few changes affect. A release requires them.

use std::process::{Command, ExitCode};
use std::thread;

use anyhow::{Result, bail};

use super::programs::{Limits, TestProgram};
use super::suites::Suite;
use super::{LIMITS, STEP_LIMIT, build_and_install, tests};
use crate::live;
use crate::side_steps::{COMMAND_LIMIT, Priority, SideSteps};
use crate::steps::Steps;
use crate::tools::Tools;
use crate::workspace::Workspace;

/// The parts, by the names that select them.
const PARTS: [&str; 6] = [
    "benchmarks",
    "installing",
    "live",
    "log-stores",
    "packages",
    "vrl",
];

/// Each benchmark, as short as it can be. These runs show that the benchmarks work, and judge no figure.
const BENCHMARKS: [(&str, &str); 13] = [
    ("single servers", "--peers tidings"),
    ("pools", "gossip --members 4 --only event"),
    ("glustereventsd", "gluster"),
    ("Kubernetes", "kubernetes"),
    ("delivery", "delivery"),
    ("inboxes", "inboxes"),
    ("incidents", "incidents"),
    ("the history", "history"),
    ("causes", "causes --only long-history"),
    ("a storm", "storm"),
    ("the archive", "archive --alone"),
    (
        "clusters",
        "cluster --peers tidings --only publish,failover,catch-up,relay",
    ),
    ("the page", "page"),
];

/// Runs the parts with these names, or all if there is no name.
pub fn run(workspace: &Workspace, names: &[String]) -> Result<ExitCode> {
    let parts = select(names)?;
    let mut steps = Steps::bounded(STEP_LIMIT);
    thread::scope(|scope| {
        let vrl = parts
            .contains(&"vrl")
            .then(|| SideSteps::start(scope, Priority::Lowest, |steps| vrl(workspace, steps)));
        if parts != ["vrl"]
            && let Some(tools) = build_and_install(workspace, &mut steps, |it| install(it, &parts))
        {
            built_parts(workspace, &tools, &parts, &mut steps);
        }
        if let Some(vrl) = vrl {
            vrl.finish(&mut steps);
        }
    });
    // Last, because a compiler beside the clusters would make their probes fail.
    for system in live::SYSTEMS
        .into_iter()
        .filter(|_| parts.contains(&"live"))
    {
        steps.attempt(&format!("live cluster of {system}"), || {
            live::play(workspace, system, &[])
        });
    }
    Ok(steps.finish())
}

fn select(names: &[String]) -> Result<Vec<&'static str>> {
    if let Some(unknown) = names.iter().find(|name| !PARTS.contains(&name.as_str())) {
        bail!(
            "the slow tests have no part {unknown:?}; their parts are {}",
            PARTS.join(", ")
        );
    }
    let is_selected = |part: &&str| names.is_empty() || names.iter().any(|name| name == part);
    Ok(PARTS.into_iter().filter(is_selected).collect())
}

fn install(workspace: &Workspace, parts: &[&str]) -> Tools {
    let mut tools = Tools::install(workspace);
    if parts.contains(&"log-stores") {
        tools.add_log_stores(workspace);
    }
    if parts.contains(&"packages") {
        tools.add_packagers(workspace);
    }
    tools
}

/// The parts that need the build of the workspace. The installations compile with the lowest priority beside the others.
fn built_parts(workspace: &Workspace, tools: &Tools, parts: &[&str], steps: &mut Steps) {
    // Listed first, because the installations lock the target directory.
    let mut list = |part: &str, suite: Suite| {
        let list = || TestProgram::build_suite(&mut tests(workspace, tools), suite);
        let name = format!("list of the tests: {part}");
        parts.contains(&part).then(|| steps.attempt(&name, list))?
    };
    let installing = list("installing", Suite::Installing);
    let log_stores = list("log-stores", Suite::LogStores);
    let packages = list("packages", Suite::Packages);
    thread::scope(|scope| {
        let installing = SideSteps::start(scope, Priority::Normal, |steps| {
            if let Some(programs) = installing {
                let limits = Limits {
                    time: COMMAND_LIMIT,
                    ..LIMITS
                };
                steps.test_programs("installations from git", programs, limits);
            }
        });
        if let Some(programs) = log_stores {
            steps.test_programs("Loki and VictoriaLogs", programs, LIMITS);
        }
        if let Some(programs) = packages {
            steps.test_programs("packages", programs, LIMITS);
        }
        if parts.contains(&"benchmarks") {
            benchmarks(workspace, steps);
        }
        installing.finish(steps);
    });
}

fn benchmarks(workspace: &Workspace, steps: &mut Steps) {
    for (name, arguments) in BENCHMARKS {
        let mut bench = Command::new(workspace.target("debug/tidings-bench"));
        bench.args(arguments.split(' ')).arg("--quick");
        bench.current_dir(workspace.root());
        bench.env("TIDINGS_BIN", workspace.tidings("debug"));
        steps.run(&format!("short benchmark of {name}"), &mut bench);
    }
}

/// Compiles and runs what we write for Vector with Vector's own language.
fn vrl(workspace: &Workspace, steps: &mut Steps) {
    let mut tests = workspace.cargo_in(&workspace.path("interop/vrl"), "vrl", "test");
    steps.test("vrl", tests.args(["--locked", "--quiet"]));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_select_parts_and_an_unknown_name_is_rejected() {
        assert_eq!(select(&[]).unwrap(), PARTS);
        assert_eq!(select(&["vrl".into()]).unwrap(), ["vrl"]);
        let error = select(&["package".into()]).unwrap_err().to_string();
        assert!(error.ends_with("are benchmarks, installing, live, log-stores, packages, vrl"));
    }
}
