//! Finds the runs of a task that failed, in the events of its state.

use serde::Deserialize;

/// A run of a task that ended with a failure, by Nomad's own judgement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRun {
    /// When the task ended, in nanoseconds since 1970, by the clock of its node.
    pub ended_at: i64,
    /// Its exit code.
    pub exit_code: i64,
    /// Whether the kernel killed it for lack of memory.
    pub is_out_of_memory: bool,
    /// How it ended, such as `Exit Code: 3`.
    pub message: String,
    /// Whether Nomad has given up. Otherwise, it restarts the task.
    pub is_final: bool,
    /// Whether the task has started again since.
    pub has_next_run: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct TaskEvent {
    r#type: String,
    time: i64,
    display_message: String,
    exit_code: i64,
    fails_task: bool,
    restart_reason: String,
    details: Option<Details>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct Details {
    oom_killed: String,
}

/// The failed runs, oldest first.
///
/// The exit code cannot decide: a task that is stopped exits with that of a signal, and a service fails even with 0.
/// Nomad's reaction does. It fails the task, or restarts it with a reason; a restart on request has none.
pub(crate) fn failed_runs(events: &[TaskEvent]) -> Vec<FailedRun> {
    let runs: Vec<_> = events
        .chunk_by(|_, next| next.r#type != "Started")
        .collect();
    let failed = runs.iter().enumerate().filter_map(|(number, run)| {
        let end = run.iter().position(|event| event.r#type == "Terminated")?;
        let is_final = run.iter().any(|event| event.fails_task);
        let is_restart =
            |it: &TaskEvent| it.r#type == "Restarting" && !it.restart_reason.is_empty();
        let terminated = &run[end];
        let details = terminated.details.as_ref();
        (is_final || run[end..].iter().any(is_restart)).then(|| FailedRun {
            ended_at: terminated.time,
            exit_code: terminated.exit_code,
            is_out_of_memory: details.is_some_and(|it| it.oom_killed == "true"),
            message: terminated.display_message.clone(),
            is_final,
            has_next_run: number + 1 < runs.len(),
        })
    });
    failed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `!` after a type sets `FailsTask`, and `?` a reason for the restart. Returns `is_final` and `has_next_run`.
    fn failures(types: &str) -> Vec<(bool, bool)> {
        let event = |name: &str| TaskEvent {
            r#type: name.trim_end_matches(['!', '?']).to_owned(),
            fails_task: name.ends_with('!'),
            restart_reason: name.matches('?').collect(),
            ..TaskEvent::default()
        };
        let events: Vec<_> = types.split(", ").map(event).collect();
        let runs = failed_runs(&events).into_iter();
        runs.map(|run| (run.is_final, run.has_next_run)).collect()
    }

    #[test]
    fn run_has_failed_only_if_nomad_reacts_as_to_a_failure() {
        for (types, expected) in [
            ("Received, Started, Terminated", &[][..]),
            ("Started, Killing, Terminated, Killed", &[]),
            (
                "Started, Restart Signaled?, Terminated, Restarting, Started",
                &[],
            ),
            ("Received, Driver Failure, Not Restarting!", &[]),
            ("Started, Terminated, Not Restarting!", &[(true, false)]),
            ("Started, Killing!, Terminated, Killed", &[(true, false)]),
            (
                "Started, Restart Signaled?, Terminated, Restarting?",
                &[(false, false)],
            ),
            // Nomad keeps only the latest events.
            (
                "Terminated, Restarting?, Started, Terminated, Not Restarting!",
                &[(false, true), (true, false)],
            ),
        ] {
            assert_eq!(failures(types), expected, "{types}");
        }
    }
}
