//! `cargo xtask check`: the linters of every language in this repository.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::thread;

use anyhow::{Context, Result};

use crate::commands::{output, run, succeeds};
use crate::debian::find_packaged;
use crate::go::{find_go, install_go_program};
use crate::linting_compiler;
use crate::page;
use crate::side_steps::{Priority, SideSteps};
use crate::simulation;
use crate::site;
use crate::steps::{Steps, is_ci};
use crate::tools::{mdbook, python_environment};
use crate::workspace::Workspace;

/// Licences, banned crates and sources of all dependencies.
const CARGO_DENY: &str = "cargo-deny=0.19.0";
const STATICCHECK: &str = "honnef.co/go/tools/cmd/staticcheck@v0.8.2";
/// Folders with Go modules.
const GO_MODULES: [&str; 4] = [
    "sdk/go",
    "interop/client-drivers/go",
    "interop/go-nomad-client",
    "examples/node-failures",
];

/// Check formatting, lints, types, licences and documentation; changes nothing.
pub fn check(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::default();
    // Most linters use one processor, and some wait for downloads.
    thread::scope(|scope| {
        let others = SideSteps::start(scope, Priority::Normal, |steps| {
            let python = python(workspace, steps).unwrap_or_else(|| "python3".into());
            go(workspace, steps, &python);
            web(workspace, steps, &python);
            manual(workspace, steps, &python);
        });
        rust(workspace, &mut steps);
        cargo_deny(workspace, &mut steps);
        c(workspace, &mut steps);
        others.finish(&mut steps);
    });
    steps.finish()
}

/// Apply what the linters can mend by themselves.
pub fn fix(workspace: &Workspace) -> ExitCode {
    let mut steps = Steps::default();
    let clippy = "clippy --workspace --all-targets --fix --allow-dirty --allow-staged --quiet";
    steps.run("clippy", &mut workspace.cargo(clippy.split(' ')));
    steps.run("rustfmt", &mut workspace.cargo(["fmt", "--all"]));
    if let Some(tools) = find(&mut steps, "ruff", || python_linters(workspace)) {
        let mut ruff = Command::new(tools.join("bin/ruff"));
        steps.run("ruff", ruff.args(["check", "--fix"]).arg(workspace.root()));
        let mut ruff = Command::new(tools.join("bin/ruff"));
        steps.run("ruff format", ruff.arg("format").arg(workspace.root()));
    }
    steps.finish()
}

fn rust(workspace: &Workspace, steps: &mut Steps) {
    for (name, folder) in [
        ("rustfmt", "."),
        ("rustfmt: simulation", "sim"),
        ("rustfmt: VRL tests", "interop/vrl"),
        ("rustfmt: fuzz targets", "fuzz"),
    ] {
        let mut format = workspace.cargo(["fmt", "--check"]);
        // In the other workspaces, `--all` would check their path dependencies again.
        format.args((folder == ".").then_some("--all"));
        steps.run(name, format.current_dir(workspace.path(folder)));
    }
    steps.attempt("clippy and rustdoc", || {
        let mut build = workspace.cargo_for_tests("build --bins --tests --examples");
        linting_compiler::use_in(&mut build);
        linting_compiler::check(&mut build)
    });
    steps.attempt("clippy and rustdoc: simulation", || {
        linting_compiler::check(simulation::cargo(workspace, "build").args(["--bins", "--tests"]))
    });
}

fn cargo_deny(workspace: &Workspace, steps: &mut Steps) {
    let find_deny = || {
        if succeeds(&mut workspace.cargo(["deny", "--version"])) {
            return Ok("cargo-deny".into());
        }
        let folder = workspace.target("tools/cargo-deny");
        let program = folder.join("bin/cargo-deny");
        if !program.exists() {
            run(Command::new("micromamba")
                .args(["create", "--yes", "--quiet", "--prefix"])
                .arg(&folder)
                .args(["--channel", "conda-forge", CARGO_DENY]))
            .context("`cargo install --locked cargo-deny` installs it")?;
        }
        Ok(program)
    };
    if let Some(program) = find(steps, "cargo-deny", find_deny) {
        let mut deny = Command::new(program);
        // The graphs of duplicate crates have thousands of lines. `cargo tree --invert` prints one.
        deny.args("check --hide-inclusion-graph licenses bans sources".split(' '));
        steps.run("cargo-deny", deny.current_dir(workspace.root()));
    }
}

/// Lint all Python, and check the types of the SDK and of the live clusters. The interpreter that has the linters.
fn python(workspace: &Workspace, steps: &mut Steps) -> Option<PathBuf> {
    let tools = find(steps, "ruff and mypy", || python_linters(workspace))?;
    let command = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(tools.join("bin").join(program));
        command.args(arguments).current_dir(workspace.root());
        command
    };
    steps.run("ruff", &mut command("ruff", &["check"]));
    steps.run("ruff format", &mut command("ruff", &["format", "--check"]));
    steps.run(
        "mypy",
        &mut command("mypy", &["--strict", "sdk/python/src"]),
    );
    let live = ["--strict", "--python-version=3.11", "interop/live/live"];
    steps.run("mypy, live clusters", &mut command("mypy", &live));
    Some(tools.join("bin/python"))
}

/// The virtual environment with the linters.
fn python_linters(workspace: &Workspace) -> Result<PathBuf> {
    python_environment(
        workspace,
        "tools/python-linters",
        "xtask/python-linters.txt",
    )
}

fn go(workspace: &Workspace, steps: &mut Steps, python: &Path) {
    let Some(go) = find(steps, "Go", || find_go(workspace, || Ok(python.to_owned()))) else {
        return;
    };
    let staticcheck = find(steps, "staticcheck", || {
        install_go_program(workspace, &go, STATICCHECK, "staticcheck/staticcheck")
    });
    // gofmt lies beside go.
    let root = output(Command::new(&go).args(["env", "GOROOT"])).unwrap_or_default();
    let format =
        r#"files=$("$0" -l .) && [ -z "$files" ] || { echo "not formatted: $files"; exit 1; }"#;
    for module in GO_MODULES {
        let folder = workspace.path(module);
        let mut gofmt = Command::new("sh");
        gofmt
            .args(["-c", format])
            .arg(Path::new(&root).join("bin/gofmt"));
        steps.run(&format!("gofmt: {module}"), gofmt.current_dir(&folder));
        let mut vet = Command::new(&go);
        vet.args(["vet", "./..."]).current_dir(&folder);
        steps.run(&format!("go vet: {module}"), &mut vet);
        if let Some(program) = &staticcheck {
            let mut staticcheck = Command::new(program);
            staticcheck.arg("./...").current_dir(&folder);
            steps.run(&format!("staticcheck: {module}"), &mut staticcheck);
        }
    }
}

fn web(workspace: &Workspace, steps: &mut Steps, python: &Path) {
    let Some(node) = find(steps, "Node.js", || {
        page::install_packages(workspace, python)
    }) else {
        return;
    };
    let sdk = "../sdk/typescript";
    let sources = ["src", "test", "examples"].map(|folder| format!("{sdk}/{folder}"));
    for (name, script, arguments) in [
        ("tsc", "typescript/bin/tsc", ["--noEmit"].as_slice()),
        (
            "tsc: sdk/typescript",
            "typescript/bin/tsc",
            &["--project", &format!("{sdk}/test")],
        ),
        (
            "biome",
            "@biomejs/biome/bin/biome",
            &["lint", "--error-on-warnings"],
        ),
        (
            "biome: sdk/typescript",
            "@biomejs/biome/bin/biome",
            &[
                "lint",
                "--error-on-warnings",
                &sources[0],
                &sources[1],
                &sources[2],
            ],
        ),
    ] {
        let mut command = Command::new(&node);
        command
            .arg(format!("node_modules/{script}"))
            .args(arguments);
        steps.run(name, command.current_dir(workspace.path("web")));
    }
}

/// Builds the site of the manual, and tries its navigation and search in a browser.
fn manual(workspace: &Workspace, steps: &mut Steps, python: &Path) {
    let site = find(steps, "mdBook", || mdbook(workspace))
        .and_then(|_| steps.attempt("site", || site::build(workspace)));
    if let Some(site) = site
        && let Some(node) = find(steps, "Chromium", || page::install(workspace, python))
    {
        let mut test = Command::new(node);
        test.args(["--test", "site/site.test.js"])
            .env("TIDINGS_SITE", site);
        steps.run("site in a browser", test.current_dir(workspace.path("web")));
    }
}

fn c(workspace: &Workspace, steps: &mut Steps) {
    let folder = workspace.path("sdk/c");
    let mut compiler = Command::new("cc");
    compiler.args("-std=c11 -Wall -Wextra -Wpedantic -Werror -fsyntax-only tidings.c".split(' '));
    steps.run("cc", compiler.current_dir(&folder));
    let cppcheck = || find_packaged("cppcheck", "--version", "cppcheck");
    if find(steps, "cppcheck", cppcheck).is_some() {
        let mut cppcheck = Command::new("cppcheck");
        cppcheck.args("--quiet --error-exitcode=1 --inline-suppr".split(' '));
        cppcheck
            .args("--enable=warning,performance,portability --std=c11 tidings.c test".split(' '));
        steps.run("cppcheck", cppcheck.current_dir(&folder));
    }
}

/// A program, or a note that it cannot be had here, which is a failure in CI.
pub fn find<T>(steps: &mut Steps, name: &str, install: impl FnOnce() -> Result<T>) -> Option<T> {
    match install() {
        Ok(found) => Some(found),
        Err(error) if is_ci() => {
            steps.fail(name, &format!("{error:#}"));
            None
        }
        Err(error) => {
            steps.not_run(name, &format!("{error:#}"));
            None
        }
    }
}
