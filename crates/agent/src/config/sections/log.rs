use tidings_settings::{Choice, Section, Setting};

/// `[log]`: the agent's own log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Lowest level that is logged.
    pub level: LogLevel,
    /// Format of the lines.
    pub format: LogFormat,
}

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

impl Default for LogConfig {
    fn default() -> LogConfig {
        LogConfig {
            level: LogLevel::Info,
            format: LogFormat::Text,
        }
    }
}

type Field<T, F> = tidings_settings::Field<LogConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "log",
    description: "The agent's own log, on standard error.",
    instances: None,
    settings: &[
        Setting::reloadable(
            "log.level",
            &Field::new(
                |c| &mut c.level,
                Choice(&[
                    ("error", LogLevel::Error),
                    ("warn", LogLevel::Warn),
                    ("info", LogLevel::Info),
                    ("debug", LogLevel::Debug),
                    ("trace", LogLevel::Trace),
                ]),
            ),
            "Lowest level that is logged. `error`: an operator must act. `warn`: unexpected, but \
             handled. `info`: life cycle of the agent. `debug` and `trace`: for debugging.",
        ),
        Setting::new(
            "log.format",
            &Field::new(
                |c| &mut c.format,
                Choice(&[("text", LogFormat::Text), ("json", LogFormat::Json)]),
            ),
            "`\"text\"` for people, `\"json\"` for machines: one object per line.",
        ),
    ],
};
