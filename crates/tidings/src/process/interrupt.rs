//! Waits for Ctrl-C or SIGTERM.

use std::process::ExitCode;

use anyhow::Context as _;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGINT and SIGTERM.
#[derive(Debug)]
pub struct Interrupt {
    interrupt: Signal,
    terminate: Signal,
}

impl Interrupt {
    /// From now on, these signals no longer end the process.
    pub fn install() -> anyhow::Result<Self> {
        let listen = |kind| signal(kind).context("cannot install signal handlers");
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Returns after the first signal.
    pub async fn wait(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Runs a command that ends by itself. A signal stops it, and is a failure, because the answer is incomplete.
pub async fn until_interrupted(
    command: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<ExitCode> {
    let mut interrupt = Interrupt::install()?;
    tokio::select! {
        result = command => return result.map(|()| ExitCode::SUCCESS),
        () = interrupt.wait() => {}
    }
    eprintln!("interrupted: the answer is incomplete");
    Ok(ExitCode::FAILURE)
}
