//! Runs programs with a time limit.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// How long a program may take to start, print something or exit, far longer than a working one needs.
pub const PROGRAM_TIMEOUT: Duration = Duration::from_secs(180);

/// Delay between checks of a condition.
const POLL: Duration = Duration::from_millis(5);

/// Waits until a process exits. Kills it after [`PROGRAM_TIMEOUT`].
///
/// # Errors
/// When it was killed.
pub fn wait(child: &mut Child) -> Result<ExitStatus> {
    let deadline = Instant::now() + PROGRAM_TIMEOUT;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if Instant::now() > deadline {
            let _ = child.kill();
            let _ = child.wait();
            bail!("it did not exit within {PROGRAM_TIMEOUT:?}");
        }
        thread::sleep(POLL);
    }
}

/// Runs a command and returns its output.
///
/// # Errors
/// When it cannot be started, or did not exit in time.
pub fn output(command: &mut Command) -> Result<Output> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot run {name}"))?;
    let stdout = read_all(child.stdout.take());
    let stderr = read_all(child.stderr.take());
    let status = wait(&mut child).with_context(|| format!("cannot wait for {name}"))?;
    let join = |reader: thread::JoinHandle<Vec<u8>>| {
        let output = reader.join();
        output.map_err(|_| anyhow::anyhow!("the thread that reads the output panicked"))
    };
    Ok(Output {
        status,
        stdout: join(stdout)?,
        stderr: join(stderr)?,
    })
}

fn read_all(pipe: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut output = Vec::new();
        if let Some(mut pipe) = pipe {
            // After an error, return what was read before it.
            let _ = pipe.read_to_end(&mut output);
        }
        output
    })
}

/// The lines of a pipe. A thread reads them, since a read of a pipe has no time limit.
pub struct Lines {
    lines: mpsc::Receiver<String>,
}

impl Lines {
    /// Starts to read.
    pub fn new(pipe: impl Read + Send + 'static) -> Self {
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { lines }
    }

    /// The next line, or `None` after the last one.
    ///
    /// # Errors
    /// When no line comes within [`PROGRAM_TIMEOUT`].
    pub fn next_line(&self) -> Result<Option<String>> {
        match self.lines.recv_timeout(PROGRAM_TIMEOUT) {
            Ok(line) => Ok(Some(line)),
            Err(RecvTimeoutError::Disconnected) => Ok(None),
            Err(RecvTimeoutError::Timeout) => {
                bail!("it printed nothing and did not exit within {PROGRAM_TIMEOUT:?}")
            }
        }
    }

    /// The next line, or `None` if none comes within `limit`.
    ///
    /// # Errors
    /// After the last line.
    pub fn next_line_within(&self, limit: Duration) -> Result<Option<String>> {
        match self.lines.recv_timeout(limit) {
            Ok(line) => Ok(Some(line)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => bail!("it has exited"),
        }
    }

    /// All remaining lines.
    ///
    /// # Errors
    /// When the output does not end in time.
    pub fn remaining(&self) -> Result<Vec<String>> {
        let mut rest = Vec::new();
        while let Some(line) = self.next_line()? {
            rest.push(line);
        }
        Ok(rest)
    }
}
