use serde::{Deserialize, Serialize};
use tidings_pacing::Rate;
use tidings_redaction::{Policy, PolicyError, Rules};

const LINES_MAX: usize = 1_000;
/// Both streams stay below the size limit of an event, even if JSON has to escape every byte.
const STREAM_BYTES_MAX: usize = 32 << 10;
const EVENTS_PER_MINUTE_MAX: usize = 6_000;

/// With `[logs.last_lines]`, even if it is empty, the collector publishes
/// [the last lines of tasks that fail](../guides/logs.md#the-last-lines-of-a-failed-task).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct LastLinesConfig {
    /// Number of lines to publish from standard output and from standard error: for each stream, at most 1,000.
    pub lines: usize,
    /// Size of the published lines of standard output, and of those of standard error, at most 32 KiB. A longer last
    /// line loses its beginning.
    pub bytes: usize,
    /// Number of events with last lines that the collector publishes in a minute for this node, at most 6,000. After a
    /// quiet minute, it may publish that many at once.
    pub events_per_minute: usize,
    /// Whether to [replace credentials](../operating/secrets.md) by digests. Without a value, they are replaced unless an earlier
    /// release has collected last lines in this data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hide_credentials: Option<bool>,
    /// Regular expressions whose matches are replaced by digests. If an expression has capture groups, only the text of
    /// the groups is replaced.
    pub hide_patterns: Vec<String>,
}

impl Default for LastLinesConfig {
    fn default() -> LastLinesConfig {
        LastLinesConfig {
            lines: 50,
            bytes: 8 << 10,
            events_per_minute: 60,
            hide_credentials: None,
            hide_patterns: Vec::new(),
        }
    }
}

impl LastLinesConfig {
    /// What to hide. `by_default` applies unless `hide_credentials` is set.
    ///
    /// # Errors
    /// A pattern is invalid.
    pub fn policy(&self, by_default: bool) -> Result<Policy, PolicyError> {
        Policy::new(Rules {
            built_in: self.hide_credentials.unwrap_or(by_default),
            patterns: self.hide_patterns.clone(),
            ..Rules::default()
        })
    }

    /// A sentence about the first value that is invalid.
    pub(crate) fn problem(&self) -> Option<String> {
        if let Err(error) = self.policy(true) {
            return Some(format!("invalid last_lines.hide_patterns: {error}"));
        }
        let values = [
            ("lines", self.lines, LINES_MAX),
            ("bytes", self.bytes, STREAM_BYTES_MAX),
            (
                "events_per_minute",
                self.events_per_minute,
                EVENTS_PER_MINUTE_MAX,
            ),
        ];
        let mut invalid = values
            .into_iter()
            .filter(|(_, value, max)| !(1..=*max).contains(value));
        let (name, value, max) = invalid.next()?;
        Some(format!(
            "invalid last_lines.{name} {value}: expected a number from 1 to {max}"
        ))
    }

    /// Runs that Nomad restarts get only half of the burst, so that a crash loop leaves room for final failures.
    pub(super) fn rate(&self, is_final: bool) -> Rate {
        let per_minute = self.events_per_minute as f64;
        Rate::Steady {
            per_second: per_minute / 60.0,
            burst: if is_final {
                per_minute
            } else {
                per_minute / 2.0
            },
        }
    }
}
