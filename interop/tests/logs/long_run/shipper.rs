//! The process `tidings logs run`.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tidings_interop::{process, tidings};

/// Lines of its log in an error message.
const LOG_TAIL_LINES: usize = 30;

pub struct Shipper {
    config: PathBuf,
    log: PathBuf,
    child: Option<Child>,
}

impl Shipper {
    /// Saves its configuration in a folder, and starts it.
    pub fn start(folder: &Path, config: &str) -> Result<Shipper> {
        let mut shipper = Shipper {
            config: folder.join("logs.toml"),
            log: folder.join("shipper.log"),
            child: None,
        };
        fs::write(&shipper.config, config)?;
        shipper.restart()?;
        Ok(shipper)
    }

    /// The command `tidings logs VERB` with its configuration.
    pub fn command(&self, verb: &str) -> Result<Command> {
        let mut command = Command::new(tidings()?);
        command.args(["logs", verb, "--config"]).arg(&self.config);
        command.env_remove("NOMAD_TOKEN");
        Ok(command)
    }

    pub fn restart(&mut self) -> Result<()> {
        let mut options = OpenOptions::new();
        let log = options.create(true).append(true).open(&self.log)?;
        let mut command = self.command("run")?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?);
        self.child = Some(command.stderr(log).spawn()?);
        Ok(())
    }

    /// Sends a signal and waits for the exit, which must be successful unless the signal is `SIGKILL`.
    pub fn end(&mut self, signal: Signal) -> Result<()> {
        let mut child = self.child.take().context("the shipper does not run")?;
        kill_process(Pid::from_child(&child), signal)?;
        let status = process::wait(&mut child)?;
        ensure!(
            signal == Signal::KILL || status.success(),
            "the shipper exited with {status}"
        );
        Ok(())
    }

    /// The JSON of `tidings logs status`. An error if the shipper saved it before this time.
    pub fn status_after(&self, time: Timestamp) -> Result<Value> {
        let output = process::output(self.command("status")?.args(["--output", "json"]))?;
        let status: Value = serde_json::from_slice(&output.stdout)?;
        let is_recent = status["at"].as_i64() > Some(time.as_millisecond());
        ensure!(is_recent, "the status is older than {time}: {status}");
        Ok(status)
    }

    /// Whether the process has this file open.
    pub fn holds(&self, file: &Path) -> Result<bool> {
        let child = self.child.as_ref().context("the shipper does not run")?;
        let file = file.canonicalize()?;
        let mut descriptors = fs::read_dir(format!("/proc/{}/fd", child.id()))?.flatten();
        Ok(descriptors.any(|it| fs::read_link(it.path()).is_ok_and(|it| it == file)))
    }

    pub fn log_tail(&self) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }
}

impl Drop for Shipper {
    fn drop(&mut self) {
        // This fails if it does not run.
        let _ = self.end(Signal::KILL);
    }
}
