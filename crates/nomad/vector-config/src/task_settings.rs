use std::collections::BTreeMap;

use regex::bytes::Regex;
use serde::{Deserialize, Serialize};

use crate::Stream;

/// Highest value of `logs_max_line_bytes`.
const LINE_BYTES_MAX: usize = 16 << 20;
/// Longest regular expression, in bytes.
const PATTERN_BYTES_MAX: usize = 1 << 10;

/// The settings for logs in the `meta` blocks of a job, a group and a task. The task has the highest priority, then the
/// group.
///
/// | key | value |
/// | --- | --- |
/// | `logs_enabled` | `true` or `false` |
/// | `logs_streams` | `stdout`, `stderr`, or both separated by a comma |
/// | `logs_max_line_bytes` | length in bytes; Vector discards longer lines, the shipper cuts them |
/// | `logs_multiline_start` | regular expression for the first line of a message |
/// | `logs_time_format` | format of the time in a line |
/// | `logs_time_pattern` | regular expression that finds this time |
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskSettings {
    /// Whether to collect the logs. `None` if it is not set.
    pub enabled: Option<bool>,
    /// Streams to collect. Empty: both.
    pub streams: Vec<Stream>,
    /// Longest line, in bytes.
    pub max_line_bytes: Option<usize>,
    /// How to join lines to messages.
    pub multiline: Option<Multiline>,
    /// Format of the time in a line. The collector validates it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_format: Option<String>,
    /// Regular expression that finds this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_pattern: Option<String>,
}

/// How to join several lines to one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Multiline {
    /// Regular expression for the first line of a message.
    pub start: String,
}

impl TaskSettings {
    /// The keys in `meta` of all settings.
    pub const KEYS: [&str; 6] = [
        "logs_enabled",
        "logs_streams",
        "logs_max_line_bytes",
        "logs_multiline_start",
        "logs_time_format",
        "logs_time_pattern",
    ];

    /// Parses the `meta` blocks of the job, the group and the task, in this order. Omits invalid settings and returns a
    /// message for each, because a mistake in one job must not stop the logs of others.
    pub fn parse(metas: &[&BTreeMap<String, String>]) -> (TaskSettings, Vec<String>) {
        let mut settings = TaskSettings::default();
        let mut problems = Vec::new();
        let get = |key: &str| metas.iter().rev().find_map(|meta| meta.get(key));
        if let Some(text) = get("logs_enabled") {
            settings.enabled = text.trim().parse().ok();
            if settings.enabled.is_none() {
                problems.push(format!(
                    "invalid logs_enabled {text:?}: expected true or false"
                ));
            }
        }
        if let Some(text) = get("logs_streams") {
            match streams(text) {
                Some(streams) => settings.streams = streams,
                None => problems.push(format!(
                    "invalid logs_streams {text:?}: expected stdout, stderr or stdout,stderr"
                )),
            }
        }
        if let Some(text) = get("logs_max_line_bytes") {
            settings.max_line_bytes = text
                .trim()
                .parse()
                .ok()
                .filter(|it| (1..=LINE_BYTES_MAX).contains(it));
            if settings.max_line_bytes.is_none() {
                problems.push(format!(
                    "invalid logs_max_line_bytes {text:?}: expected a number from 1 to {LINE_BYTES_MAX}"
                ));
            }
        }
        // Vector rejects its whole configuration for one invalid pattern.
        let mut pattern = |key: &str| {
            let text = get(key)?;
            let is_valid = text.len() <= PATTERN_BYTES_MAX && Regex::new(text).is_ok();
            if !is_valid {
                problems.push(format!(
                    "invalid {key}: expected a regular expression of at most {PATTERN_BYTES_MAX} bytes"
                ));
            }
            is_valid.then(|| text.clone())
        };
        settings.multiline = pattern("logs_multiline_start").map(|start| Multiline { start });
        settings.time_pattern = pattern("logs_time_pattern");
        let format = get("logs_time_format");
        settings.time_format = format.filter(|it| it.len() <= PATTERN_BYTES_MAX).cloned();
        if format.is_some() && settings.time_format.is_none() {
            problems.push(format!(
                "invalid logs_time_format: longer than {PATTERN_BYTES_MAX} bytes"
            ));
        }
        (settings, problems)
    }

    /// Whether Vector supports the settings only for a whole source.
    pub fn need_own_source(&self) -> bool {
        self.max_line_bytes.is_some() || self.multiline.is_some()
    }

    /// The streams to collect.
    pub fn streams(&self) -> &[Stream] {
        match self.streams.is_empty() {
            true => &Stream::ALL,
            false => &self.streams,
        }
    }
}

fn streams(text: &str) -> Option<Vec<Stream>> {
    let named = |name: &str| {
        Stream::ALL
            .into_iter()
            .find(|stream| stream.name() == name.trim())
    };
    let mut streams: Vec<_> = text.split(',').map(named).collect::<Option<_>>()?;
    streams.sort_unstable();
    streams.dedup();
    Some(streams)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn task_overrides_settings_of_group_and_job() {
        let job = meta(&[
            ("logs_enabled", "false"),
            ("logs_streams", "stderr, stdout"),
        ]);
        let task = meta(&[("logs_enabled", "true"), ("logs_max_line_bytes", "1000")]);
        let (settings, problems) = TaskSettings::parse(&[&job, &BTreeMap::new(), &task]);
        assert_eq!(settings.enabled, Some(true));
        assert_eq!(settings.streams(), Stream::ALL);
        assert_eq!(settings.max_line_bytes, Some(1000));
        assert!(problems.is_empty());
    }

    #[test]
    fn invalid_setting_is_reported_and_ignored() {
        let invalid = meta(&[
            ("logs_enabled", "yes"),
            ("logs_streams", "syslog"),
            ("logs_max_line_bytes", "-1"),
            ("logs_multiline_start", "("),
        ]);
        let (settings, problems) = TaskSettings::parse(&[&invalid]);
        assert_eq!(settings, TaskSettings::default());
        assert_eq!(problems.len(), 4);
    }
}
