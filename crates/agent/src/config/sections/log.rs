use tidings_settings::{Choice, section};

section! {
    /// The agent's own log, on standard error.
    #[section(log)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct LogConfig {
        /// Lowest level of the messages in the agent's log. `error` means that an operator must act, and `warn` that
        /// the agent has handled something unexpected. `info` reports events such as start and stop. `debug` and
        /// `trace` are for finding bugs.
        #[setting(LEVELS, reloadable)]
        level: LogLevel = LogLevel::Info,
        /// `"text"` for people, `"json"` for machines: one object per line.
        #[setting(Choice(&[("text", LogFormat::Text), ("json", LogFormat::Json)]))]
        format: LogFormat = LogFormat::Text,
    }
}

const LEVELS: Choice<LogLevel> = Choice(&[
    ("error", LogLevel::Error),
    ("warn", LogLevel::Warn),
    ("info", LogLevel::Info),
    ("debug", LogLevel::Debug),
    ("trace", LogLevel::Trace),
]);

/// Level of the agent's own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// An operator must act.
    Error,
    /// Unexpected, but handled.
    Warn,
    /// Life cycle of the agent.
    Info,
    /// Each request.
    Debug,
    /// Each step.
    Trace,
}

/// Format of the agent's own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}
