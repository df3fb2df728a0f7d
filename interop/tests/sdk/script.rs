//! A program that a test talks to, line by line.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tidings_interop::process::{self, Lines};

/// Dropping it kills the program and those that it has started.
pub struct Script {
    child: Child,
    output: Lines,
    errors: File,
    has_exited: bool,
}

impl Script {
    pub fn start(command: &mut Command) -> Result<Script> {
        let errors = tempfile::tempfile()?;
        let mut child = command
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors.try_clone()?)
            .spawn()
            .with_context(|| format!("cannot run {:?}", command.get_program()))?;
        let output = Lines::new(child.stdout.take().context("standard output is piped")?);
        Ok(Script {
            child,
            output,
            errors,
            has_exited: false,
        })
    }

    pub fn send(&mut self, line: &str) -> Result<()> {
        let input = self
            .child
            .stdin
            .as_mut()
            .context("standard input is piped")?;
        let written = writeln!(input, "{line}");
        written.with_context(|| self.errors())
    }

    pub fn next_line(&mut self) -> Result<String> {
        let line = self.output.next_line();
        let line = line.and_then(|line| line.context("it has exited"));
        line.with_context(|| self.errors())
    }

    /// Ends its input, and checks that it exits successfully.
    pub fn finish(mut self) -> Result<()> {
        self.child.stdin = None;
        let status = process::wait(&mut self.child).with_context(|| self.errors())?;
        self.has_exited = true;
        ensure!(status.success(), "{status}; {}", self.errors());
        Ok(())
    }

    /// What it has written to its standard error.
    pub fn errors(&self) -> String {
        let (mut file, mut text) = (&self.errors, String::new());
        let read = file.rewind().and_then(|()| file.read_to_string(&mut text));
        format!("its errors: {:?}", read.map(|_| text))
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        if !self.has_exited {
            // These fail if the program has already exited.
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.wait();
        }
    }
}
