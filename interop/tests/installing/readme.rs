//! The README of a library, as a new user follows it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tidings_interop::{Agent, AgentOptions, path_from_env};

use super::repository::{Repository, root};
use crate::sdk::script::Script;

/// The first four blocks of code in a README.
pub struct Readme {
    /// The commands that install the library.
    pub installation: String,
    pub program: String,
    /// The commands that run the program.
    pub commands: String,
    /// What the program prints.
    output: String,
}

impl Readme {
    /// Reads the README in a folder of the checkout, and puts the repository's address in the place of `URL`.
    pub fn read(folder: &str, repository: &Repository) -> Result<Readme> {
        let text = fs::read_to_string(root().join(folder).join("README.md"))?;
        let mut blocks = text.split("```").skip(1).step_by(2);
        let mut next = |language: &str| {
            let block = blocks.next().filter(|block| block.starts_with(language));
            let (_, content) = block.and_then(|block| block.split_once('\n'))?;
            Some(content.to_owned())
        };
        let installation = next("sh").context("the README does not begin with the installation")?;
        ensure!(
            installation.contains("URL"),
            "it installs from no git URL: {installation}"
        );
        Ok(Readme {
            installation: installation.replace("URL", &repository.url),
            program: next("").context("the README has no program")?,
            commands: next("sh").context("no commands follow the program")?,
            output: next("text").context("no output follows the commands")?,
        })
    }

    /// Saves the program in a folder. Returns a shell that installs the library there, and then runs the program.
    /// `tool` is the variable with the path of the compiler or the interpreter.
    pub fn shell(&self, folder: &Path, file: &str, tool: &str) -> Result<Command> {
        fs::write(folder.join(file), &self.program)?;
        let first = path_from_env(tool)?.parent().map(PathBuf::from);
        let others = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(first.into_iter().chain(std::env::split_paths(&others)))?;
        let script = format!("{{\n{}}} >&2\n{}", self.installation, self.commands);
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", &script])
            .current_dir(folder)
            .env("PATH", path);
        Ok(shell)
    }

    /// Runs a command beside a new agent, and compares its output with that in the README.
    pub fn check_output(&self, command: &mut Command) -> Result<()> {
        let folder = tempfile::tempdir()?;
        let socket = folder.path().join("events.sock");
        let agent = Agent::start_with(AgentOptions {
            arguments: vec!["--socket".to_owned(), socket.display().to_string()],
            ..AgentOptions::default()
        })?;
        command
            .env("TIDINGS_ADDR", agent.url())
            .env("TIDINGS_SOCKET", socket);
        let mut script = Script::start(command)?;
        for expected in self.output.lines() {
            let line = script.next_line()?;
            ensure!(
                line == expected,
                "it printed {line:?} instead of {expected:?}"
            );
        }
        Ok(())
    }
}
