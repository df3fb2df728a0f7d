use std::io::{self, Write};

use tidings_serf_rpc::LogBuffer;
use tracing::Level;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{Layer, Registry, fmt, reload};

use crate::config::{LogConfig, LogFormat, LogLevel};
use crate::process::printable::printable;

/// The agent's own log on standard error, whose level can be changed while it runs.
#[derive(Clone, Debug)]
pub struct Logging {
    levels: reload::Handle<Targets, Registry>,
    /// The last lines, for the `serf` command.
    buffer: LogBuffer,
}

impl Logging {
    /// Installs the log of this process.
    ///
    /// # Errors
    ///
    /// If the process has a log already.
    pub fn install(config: &LogConfig) -> Result<Logging, TryInitError> {
        let (levels, handle) = reload::Layer::new(targets(config.level));
        let lines = match config.format {
            // Escape sequences for colors would make a log file hard to search.
            LogFormat::Text => fmt::layer()
                .with_writer(|| LineWriter(io::stderr()))
                .with_ansi(io::IsTerminal::is_terminal(&io::stderr()))
                .boxed(),
            LogFormat::Json => fmt::layer()
                .with_writer(io::stderr)
                .json()
                .flatten_event(true)
                .boxed(),
        };
        let buffer = LogBuffer::new();
        // The filters are per layer, so a line that neither needs is not formatted.
        tracing_subscriber::registry()
            .with(lines.with_filter(levels))
            .with(buffer.clone().with_filter(pool_targets()))
            .try_init()?;
        Ok(Logging {
            levels: handle,
            buffer,
        })
    }

    /// The last lines about the pool and the agent.
    pub(crate) fn buffer(&self) -> LogBuffer {
        self.buffer.clone()
    }

    /// Changes the lowest level written.
    pub fn set_level(&self, level: LogLevel) {
        if let Err(error) = self.levels.reload(targets(level)) {
            tracing::warn!(%error, "cannot change the log level");
        }
    }
}

/// Writes each log event as one line, whatever text from other nodes and programs it contains.
struct LineWriter<W>(W);

impl<W: Write> Write for LineWriter<W> {
    /// Receives a whole event, with its newline.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = text.strip_suffix('\n').unwrap_or(&text);
        // Escape characters are those of colors: the formatter escapes all others.
        let parts: Vec<_> = line.split('\u{1b}').map(printable).collect();
        self.0
            .write_all(format!("{}\n", parts.join("\u{1b}")).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Logs our crates at `level`, and their dependencies one level lower, because their messages are about internals.
fn targets(level: LogLevel) -> Targets {
    let (ours, others) = match level {
        LogLevel::Error => (Level::ERROR, LevelFilter::ERROR),
        LogLevel::Warn => (Level::WARN, LevelFilter::ERROR),
        LogLevel::Info => (Level::INFO, LevelFilter::WARN),
        LogLevel::Debug => (Level::DEBUG, LevelFilter::INFO),
        LogLevel::Trace => (Level::TRACE, LevelFilter::DEBUG),
    };
    // rskafka and kube log each broken connection. The delivery and the follower log the first failure, with its reason.
    let clients = match level {
        LogLevel::Debug | LogLevel::Trace => others,
        _ => LevelFilter::OFF,
    };
    // openraft warns of every message to a server that is down. `tidings_raft` logs that once, with the server's name.
    let engine = match level {
        LogLevel::Debug | LogLevel::Trace => others,
        _ => LevelFilter::ERROR,
    };
    Targets::new()
        .with_default(others)
        .with_target("openraft", engine)
        .with_target("rskafka", clients)
        .with_target("kube_client", clients)
        .with_target("tidings", ours)
}

/// The lines for the `serf` command: debug messages of the pool, and info messages of other parts. Debug messages of
/// the timeline are too frequent to buffer them all the time.
fn pool_targets() -> Targets {
    let ours = [
        ("tidings", Level::INFO),
        ("tidings_serf_node", Level::DEBUG),
        ("tidings_gossip", Level::DEBUG),
        ("tidings_event_handlers", Level::DEBUG),
        ("serf", Level::DEBUG),
        ("memberlist", Level::DEBUG),
        ("agent", Level::DEBUG),
    ];
    Targets::new()
        .with_default(LevelFilter::ERROR)
        .with_target("kube_client", LevelFilter::OFF)
        .with_targets(ours)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_event_is_one_line() {
        let mut written = Vec::new();
        let event = "INFO joined name=a\n2027 ERROR forged\u{9b}2J \u{1b}[32mgreen\u{1b}[0m\n";
        LineWriter(&mut written)
            .write_all(event.as_bytes())
            .unwrap();
        assert_eq!(
            String::from_utf8(written).unwrap(),
            "INFO joined name=a\\n2027 ERROR forged\\u{9b}2J \u{1b}[32mgreen\u{1b}[0m\n"
        );
    }

    #[test]
    fn dependencies_log_one_level_less() {
        let info = targets(LogLevel::Info);
        assert!(info.would_enable("tidings_raft::replica", &Level::INFO));
        assert!(!info.would_enable("tidings_raft::replica", &Level::DEBUG));
        assert!(info.would_enable("hyper", &Level::WARN));
        assert!(!info.would_enable("openraft", &Level::WARN));
        assert!(info.would_enable("openraft", &Level::ERROR));
        assert!(targets(LogLevel::Trace).would_enable("tidings", &Level::TRACE));
        assert!(!targets(LogLevel::Error).would_enable("tidings_api", &Level::WARN));
    }
}
