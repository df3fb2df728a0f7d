//! `cargo xtask`: builds, tests, checks and measures this repository.
//!
//! It needs cargo alone. Other programs it installs under `target/`, or it prints the command that installs them.
//! CI runs `cargo xtask test` and `cargo xtask check`. The benchmarks use [`tools`] too.

mod artifacts;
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
mod page;
mod quick;
mod recipes;
mod release;
mod results;
mod side_steps;
mod simulation;
mod site;
mod steps;
mod test_programs;
pub mod tools;
pub mod workspace;

use std::process::ExitCode;

use anyhow::{Result, bail};

use crate::workspace::Workspace;

const MENU: &str = "\
usage: cargo xtask COMMAND

  check                     run the linters of all languages; changes nothing
  fix                       apply what the linters can mend
  generate                  write the files that are derived from routes, settings, commands and rules
  test                      run every test
  test --quick [--since REV]
                            run the fast tests that the uncommitted changes, or the last commit, can affect
  interop [FILTER]          run an agent against real clients and servers
  vrl                       compile and run the generated Vector configuration with Vector's own language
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
  causes [--seeds A..B] [--only TEXT] [--misses] [--show] [--events] [--recorded DIR]
                            replay incidents with known causes, and score the answers of `explain`
  dist [--target TRIPLE] [--profile FILE | --no-profile | --binary FILE] [--out DIR]
                            build the packages in target/dist/packages
  site                      build the manual as a web site in target/site, and check its links
  release VERSION           write a new version into all files that name it, and print the remaining steps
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
        ("test", []) => Ok(recipes::test(&workspace)),
        ("test", [flag]) if flag == "--quick" => quick::test(&workspace, None),
        ("test", [flag, since, revision]) if flag == "--quick" && since == "--since" => {
            quick::test(&workspace, Some(revision))
        }
        ("interop", []) => Ok(recipes::interop(&workspace, None)),
        ("interop", [filter]) => Ok(recipes::interop(&workspace, Some(filter))),
        ("vrl", []) => Ok(recipes::vrl(&workspace)),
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
        ("crash", []) => Ok(recipes::crash(&workspace, recipes::CRASH_ROUNDS)),
        ("crash", [flag, rounds]) if flag == "--rounds" => {
            Ok(recipes::crash(&workspace, number_of(rounds)?))
        }
        ("cluster", []) => Ok(recipes::cluster(&workspace, recipes::CLUSTER_ROUNDS)),
        ("cluster", [flag, rounds]) if flag == "--rounds" => {
            Ok(recipes::cluster(&workspace, number_of(rounds)?))
        }
        ("day", arguments) => recipes::day(&workspace, arguments),
        ("causes", arguments) => recipes::causes(&workspace, arguments),
        ("dist", arguments) => dist::run_command(&workspace, arguments),
        ("site", []) => {
            println!(
                "open {}",
                site::build(&workspace)?.join("index.html").display()
            );
            Ok(ExitCode::SUCCESS)
        }
        ("release", [version]) => {
            release::run_command(workspace.root(), version).map(|()| ExitCode::SUCCESS)
        }
        ("run", arguments) => recipes::run(&workspace, arguments),
        _ => bail!("unknown command: {}\n\n{MENU}", arguments.join(" ")),
    }
}
