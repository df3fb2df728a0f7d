//! `cargo xtask`: builds, tests, checks and measures this repository.
//!
//! It needs cargo alone. Other programs it installs under `target/`, or it prints the command that installs them.
//! CI runs `cargo xtask test`, `cargo xtask test --rest` and `cargo xtask check`. The benchmarks use [`tools`] too.

mod child;
pub mod commands;
mod debian;
pub mod dist;
#[cfg(test)]
mod floors;
mod generated;
mod go;
mod instructions;
mod linters;
mod linting_compiler;
mod live;
mod page;
mod recipes;
mod release;
mod results;
mod side_steps;
mod simulation;
mod site;
mod steps;
mod testing;
pub mod tools;
pub mod workspace;

use std::process::ExitCode;

use anyhow::{Result, bail};

use crate::testing::{quick, slow};
use crate::workspace::Workspace;

const MENU: &str = "\
usage: cargo xtask COMMAND

  check                     run the linters of all languages; changes nothing
  fix                       apply what the linters can mend
  generate                  write the files that are derived from routes, settings, commands and rules
  test                      run the tests that need only Rust and a C compiler
  test --all                also those with real programs, the browser, the simulation, crashes and the day
  test --rest               only what --all adds
  test --slow [PART...]     run what a release needs besides: benchmarks, installing, live, log-stores, packages, vrl
  test --quick [--since REV]
                            run the fast tests that the uncommitted changes, or the last commit, can affect
  interop [FILTER]          run an agent against real clients and servers
  bench [ARGS]              compare with the alternatives, in the profile of the packages
  instructions [--update]   compare the instruction counts of hot paths with the accepted ones, or accept them
  fuzz [TARGET] [SECONDS]   fuzz with cargo-fuzz on nightly (default: each target, 60)
  sim [--seeds N] [--seed S] [--trace]
                            clusters under seeded faults; a failure names its seed (default: 20)
  sim --bugs [NAME]         plant each bug of sim/bugs in a copy, and see that it is found
  crash [--rounds N]        kill -9 under load, N times (default: 20)
  cluster [--rounds N]      break three servers and their network under load, N times (default: 10)
  day [--events N] [--seconds N] [--seed S]
                            two teams use three servers and a relay; every answer is compared with a model
  causes [--seeds A..B] [--only TEXT] [--misses] [--show] [--events] [--recorded DIR] [--real DIR...]
                            replay incidents with known causes, and score the answers of `explain`
  live kubernetes|nomad [FAULT...] [--healthy MINUTES] [--age MINUTES]
                            break real programs in a real cluster, and score the incidents; needs root
  dist [--target TRIPLE] [--profile FILE | --no-profile | --binary FILE] [--out DIR]
                            build the packages in target/dist/packages
  site                      build the manual as a web site in target/site, and check its links
  release VERSION           run the slow tests, write the version into all files, and print the remaining steps
  run [ARGS]                build and run `tidings agent --dev`
";

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let end = match arguments.split_first() {
        Some((first, rest)) if linting_compiler::is_compiler(first) => {
            linting_compiler::compile(first, rest)
        }
        _ => dispatch(&std::env::args().skip(1).collect::<Vec<_>>()),
    };
    match end {
        Ok(code) => code,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn number_of(rounds: &str) -> Result<u32> {
    match rounds.parse() {
        Ok(rounds) if rounds > 0 => Ok(rounds),
        _ => bail!("--rounds takes a number from 1 up, not {rounds:?}"),
    }
}

fn dispatch(arguments: &[String]) -> Result<ExitCode> {
    let Some((command, rest)) = arguments.split_first() else {
        print!("{MENU}");
        return Ok(ExitCode::SUCCESS);
    };
    let workspace = Workspace::find()?;
    match (command.as_str(), rest) {
        ("help" | "--help" | "-h", _) => {
            print!("{MENU}");
            Ok(ExitCode::SUCCESS)
        }
        ("check", []) => Ok(linters::check(&workspace)),
        ("fix", []) => Ok(linters::fix(&workspace)),
        ("generate", []) => generated::write_all(&workspace).map(|()| ExitCode::SUCCESS),
        ("test", []) => Ok(testing::run(&workspace, &[testing::basic])),
        ("test", [flag]) if flag == "--all" => {
            Ok(testing::run(&workspace, &[testing::basic, testing::rest]))
        }
        ("test", [flag]) if flag == "--rest" => Ok(testing::run(&workspace, &[testing::rest])),
        ("test", [flag, parts @ ..]) if flag == "--slow" => slow::run(&workspace, parts),
        ("test", [flag]) if flag == "--quick" => quick::test(&workspace, None),
        ("test", [flag, since, revision]) if flag == "--quick" && since == "--since" => {
            quick::test(&workspace, Some(revision))
        }
        ("interop", []) => Ok(testing::interop(&workspace, None)),
        ("interop", [filter]) => Ok(testing::interop(&workspace, Some(filter))),
        ("bench", arguments) => recipes::bench(&workspace, arguments),
        ("instructions", []) => Ok(recipes::instructions(&workspace)),
        ("instructions", [flag]) if flag == "--update" => {
            instructions::update(&workspace)?;
            Ok(ExitCode::SUCCESS)
        }
        ("fuzz", arguments) => recipes::fuzz(&workspace, arguments),
        ("sim", [flag]) if flag == "--bugs" => simulation::bugs(&workspace, None),
        ("sim", [flag, name]) if flag == "--bugs" => simulation::bugs(&workspace, Some(name)),
        ("sim", arguments) => simulation::run(&workspace, arguments),
        ("crash", []) => Ok(testing::crash(&workspace, testing::CRASH_ROUNDS)),
        ("crash", [flag, rounds]) if flag == "--rounds" => {
            Ok(testing::crash(&workspace, number_of(rounds)?))
        }
        ("cluster", []) => Ok(testing::cluster(&workspace, testing::CLUSTER_ROUNDS)),
        ("cluster", [flag, rounds]) if flag == "--rounds" => {
            Ok(testing::cluster(&workspace, number_of(rounds)?))
        }
        ("day", arguments) => recipes::day(&workspace, arguments),
        ("causes", arguments) => recipes::causes(&workspace, arguments),
        ("live", arguments) => live::run_command(&workspace, arguments),
        ("dist", arguments) => dist::run_command(&workspace, arguments),
        ("site", []) => {
            println!(
                "open {}",
                site::build(&workspace)?.join("index.html").display()
            );
            Ok(ExitCode::SUCCESS)
        }
        ("release", [version]) => {
            let passes_slow_tests = || Ok(slow::run(&workspace, &[])? == ExitCode::SUCCESS);
            release::run_command(workspace.root(), version, passes_slow_tests)?;
            Ok(ExitCode::SUCCESS)
        }
        ("run", arguments) => recipes::run(&workspace, arguments),
        _ => bail!("unknown command: {}\n\n{MENU}", arguments.join(" ")),
    }
}
