use tidings_vector_config::Task;

use crate::Config;
use crate::line_time::LineTime;

/// Describes the settings of a task that have no effect, or not all of it, with this configuration.
pub(crate) fn ignored_settings(task: &Task, config: &Config) -> Vec<String> {
    let settings = &task.settings;
    let mut problems = Vec::new();
    if settings.time_format.is_some() && config.out.is_some() {
        problems.push(
            "logs_time_format is ignored with Vector: parse the time in a transform of your own"
                .to_owned(),
        );
    }
    if let Some(format) = settings
        .time_format
        .as_ref()
        .filter(|_| config.direct.is_some())
        && let Err(error) = LineTime::new(format, None)
    {
        problems.push(format!("invalid logs_time_format: {error}"));
    }
    if settings.time_pattern.is_some()
        && settings.time_format.is_none()
        && config.time_format.is_none()
    {
        problems.push("logs_time_pattern is ignored without logs_time_format".to_owned());
    }
    let target_bytes = config.direct.as_ref().map(|it| it.line_bytes_max());
    if let Some(max) = target_bytes.filter(|max| settings.max_line_bytes > Some(*max)) {
        problems.push(format!(
            "logs_max_line_bytes is ignored: max_line_bytes of the target cuts lines at {max} bytes"
        ));
    }
    let name = &task.key.task;
    problems.iter().map(|it| format!("{name}: {it}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tidings_vector_config::NodeInfo;

    use super::*;

    fn problems(config: &str, meta: Value) -> String {
        let config = Config::parse(config).unwrap();
        let allocation = json!({ "ID": "a", "TaskStates": { "web": {} }, "Job": { "Meta": meta } });
        let allocation = serde_json::from_value(allocation).unwrap();
        let selection = config.rules().select(&allocation, &NodeInfo::default());
        let ignored = ignored_settings(&selection.tasks[0], &config);
        [selection.problems, ignored].concat().join("\n")
    }

    #[test]
    fn setting_without_effect_is_reported() {
        let (vector, direct) = ("logs.out = '/o'", "logs.direct.to = 'stdout'");
        let common = json!({ "logs_enabled": "true", "logs_streams": "stderr", "logs_max_line_bytes": "9",
            "logs_multiline_start": "^x" });
        let time = json!({ "logs_time_format": "unix", "logs_time_pattern": "t=(.*)" });
        for (config, meta) in [(vector, &common), (direct, &common), (direct, &time)] {
            assert_eq!(problems(config, meta.clone()), "");
        }
        for (config, meta, expected) in [
            (vector, time, "web: logs_time_format is ignored with Vector"),
            (
                direct,
                json!({ "logs_time_format": "iso" }),
                "invalid logs_time_format",
            ),
            (
                direct,
                json!({ "logs_time_pattern": "x" }),
                "is ignored without",
            ),
            (
                direct,
                json!({ "logs_max_line_bytes": "2000000" }),
                "at 1048576 bytes",
            ),
            (
                vector,
                json!({ "logs_stream": "stdout" }),
                "\"logs_stream\" is ignored",
            ),
        ] {
            let problems = problems(config, meta);
            assert!(problems.contains(expected), "{problems}");
        }
    }
}
