use std::path::{Path, PathBuf};

use crate::{Stream, TaskKey};

/// A log file of a task. Nomad names it `<task>.stdout.3`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogFile {
    /// Name of the task. It may contain dots.
    pub task: String,
    /// Output stream.
    pub stream: Stream,
    /// Number of the file. Nomad rotates logs by starting a file with the next number, and renames none.
    pub number: u64,
}

impl LogFile {
    /// Parses a file name. `None` if it is not a log: the directory also contains Nomad's FIFOs.
    pub fn parse(name: &str) -> Option<LogFile> {
        let (rest, number) = name.rsplit_once('.')?;
        let (task, stream) = rest.rsplit_once('.')?;
        let stream = Stream::ALL.into_iter().find(|it| it.name() == stream)?;
        if task.is_empty() || !number.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        Some(LogFile {
            task: task.to_owned(),
            stream,
            number: number.parse().ok()?,
        })
    }
}

/// Directory of an allocation's logs.
pub fn logs_dir(alloc_dir: &Path, alloc_id: &str) -> PathBuf {
    alloc_dir.join(alloc_id).join("alloc").join("logs")
}

/// Glob patterns for the log files of one task: those to include, and those to exclude.
///
/// `web.stdout.[0-9]*` matches the logs of the task `web`, but not of `web.v2`. `overlapping` is the result of
/// [`overlapping_tasks`].
pub(crate) fn log_patterns(
    alloc_dir: &Path,
    key: &TaskKey,
    streams: &[Stream],
    overlapping: &[String],
) -> (Vec<String>, Vec<String>) {
    let dir = logs_dir(alloc_dir, &key.alloc_id);
    let dir = escape_glob(&dir.to_string_lossy());
    let pattern = |task: &str, stream: &Stream| {
        format!("{dir}/{}.{}.[0-9]*", escape_glob(task), stream.name())
    };
    let include = streams.iter().map(|stream| pattern(&key.task, stream));
    let exclude = overlapping
        .iter()
        .flat_map(|other| Stream::ALL.iter().map(move |stream| pattern(other, stream)));
    (include.collect(), exclude.collect())
}

/// Names of other tasks whose logs match the patterns of `task`. Such a name looks like a log file of `task`, such as
/// `web.stdout.7` for `web`.
pub(crate) fn overlapping_tasks(task: &str, names: &[&str]) -> Vec<String> {
    let is_overlapping = |name: &&&str| {
        let rest = name
            .strip_prefix(task)
            .and_then(|rest| rest.strip_prefix('.'));
        Stream::ALL.iter().any(|stream| {
            rest.and_then(|rest| rest.strip_prefix(stream.name()))
                .and_then(|rest| rest.strip_prefix('.'))
                .is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
        })
    };
    names
        .iter()
        .filter(is_overlapping)
        .map(|name| (*name).to_owned())
        .collect()
}

/// Escapes special characters of a glob pattern with brackets.
pub(crate) fn escape_glob(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for char in text.chars() {
        match char {
            '*' | '?' | '[' | ']' => {
                escaped.push('[');
                escaped.push(char);
                escaped.push(']');
            }
            _ => escaped.push(char),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_file_name_parses_from_the_right() {
        let file = LogFile::parse("web.stdout.1.stderr.12").unwrap();
        assert_eq!(
            (file.task.as_str(), file.stream, file.number),
            ("web.stdout.1", Stream::Stderr, 12)
        );
        for invalid in [
            ".web.stdout.fifo",
            "web.stdout",
            "web.stdout.",
            "web.out.1",
            ".stdout.1",
            "web.stdout.+1",
        ] {
            assert_eq!(LogFile::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn patterns_match_logs_of_one_task_only() {
        let key = |task: &str| TaskKey {
            alloc_id: "a".into(),
            task: task.into(),
        };
        let dir = Path::new("/var/nomad [1]");
        let others = overlapping_tasks("web", &["web", "web.v2", "web.stdout.7", "web.stdout"]);
        assert_eq!(others, ["web.stdout.7"]);
        let (include, exclude) = log_patterns(dir, &key("web"), &Stream::ALL, &others);
        assert_eq!(
            include,
            [
                "/var/nomad [[]1[]]/a/alloc/logs/web.stdout.[0-9]*",
                "/var/nomad [[]1[]]/a/alloc/logs/web.stderr.[0-9]*"
            ]
        );
        assert_eq!(exclude.len(), 2);
        assert!(
            exclude[0].ends_with("/web.stdout.7.stdout.[0-9]*"),
            "{exclude:?}"
        );
        let (include, _) = log_patterns(dir, &key("a*?"), &[Stream::Stderr], &[]);
        assert!(include[0].ends_with("/a[*][?].stderr.[0-9]*"));
    }
}
