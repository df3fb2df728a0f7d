use std::io;

use futures_util::{Stream, StreamExt};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::config::Config;
use crate::config::{ConfigError, Layers};

/// Exit code after a second signal: 128 + SIGINT, the convention of shells.
const FORCED_EXIT_CODE: i32 = 130;

/// SIGINT and SIGTERM, which stop the agent.
#[derive(Debug)]
pub struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Installs handlers for the signals.
    ///
    /// # Errors
    ///
    /// If the system rejects the handlers.
    pub fn install() -> io::Result<StopSignals> {
        Ok(StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the first signal. After that, a second one ends the process immediately. No acknowledged event is
    /// lost then, because all are on disk.
    pub async fn stop(mut self) {
        let name = self.next().await;
        tracing::info!(
            signal = name,
            "stopping; a second signal ends the process immediately"
        );
        tokio::spawn(async move {
            let name = self.next().await;
            tracing::warn!(signal = name, "ending immediately");
            std::process::exit(FORCED_EXIT_CODE);
        });
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }
}

/// Loads the configuration of `layers` after each SIGHUP. An invalid one is logged and skipped.
///
/// # Errors
///
/// If the system rejects the handler for the signal.
pub fn reloads(layers: Layers) -> io::Result<impl Stream<Item = Config> + Send> {
    let mut hangup = signal(SignalKind::hangup())?;
    let hangups = futures_util::stream::poll_fn(move |cx| hangup.poll_recv(cx));
    Ok(hangups.filter_map(move |()| {
        let config = match layers.load() {
            Ok(loaded) => {
                loaded.log_warnings();
                Some(loaded.config)
            }
            Err(ConfigError::Invalid { problems }) => {
                for problem in problems {
                    tracing::error!(%problem, "the configuration was not reloaded");
                }
                None
            }
            Err(error) => {
                let reason = crate::error_chain(&error);
                tracing::error!(reason, "the configuration was not reloaded");
                None
            }
        };
        std::future::ready(config)
    }))
}
