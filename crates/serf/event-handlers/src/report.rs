//! What the handlers are doing, and what went wrong.

use std::collections::VecDeque;
use std::fmt;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

/// Maximum number of failures that are kept for each handler.
const FAILURES_KEPT: usize = 5;

/// Report on all handlers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct HandlersReport {
    /// Pool events that were dropped because they arrived faster than they could be passed to the handlers.
    pub missed: u64,
    /// User events that arrived after later ones were passed to the handlers.
    pub out_of_order: u64,
    /// The reports of the handlers, in the order of the configuration.
    pub handlers: Vec<HandlerReport>,
}

/// Report on one handler. Its counters start with the handler.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HandlerReport {
    /// The handler as configured.
    pub handler: String,
    /// Queued events.
    pub waiting: usize,
    /// Running scripts.
    pub running: usize,
    /// Scripts that have ended, successfully or not.
    pub runs: u64,
    /// Scripts that failed: all that did not exit with code 0.
    pub failed: u64,
    /// Failed scripts that were killed because they ran too long.
    pub timed_out: u64,
    /// Failed scripts that were killed because they printed too much.
    #[serde(rename = "Flooded")]
    pub output_limit_exceeded: u64,
    /// Events that were dropped because the queue was full.
    pub dropped: u64,
    /// Query responses that could not be sent.
    #[serde(rename = "AnswersUnsent")]
    pub responses_unsent: u64,
    /// The most recent failures, the oldest first.
    pub failures: VecDeque<Failure>,
}

/// A failed run of a script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Failure {
    /// When the script ended, in milliseconds since 1970.
    #[serde(default)]
    pub at_ms: u64,
    /// Description of the event.
    pub event: String,
    /// How the script ended.
    #[serde(rename = "Ending")]
    pub outcome: ScriptOutcome,
    /// The end of its output.
    #[serde(default)]
    pub output: String,
}

/// How a script ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptOutcome {
    /// The script exited with this code.
    Exited(i32),
    /// This signal killed the script.
    Killed(i32),
    /// The script ran too long, and was killed with its child processes.
    TimedOut,
    /// The script printed too much, and was killed with its child processes.
    #[serde(rename = "Flooded")]
    OutputLimitExceeded,
    /// The script could not be started, for this reason.
    NotStarted(String),
}

impl fmt::Display for ScriptOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ScriptOutcome::Exited(code) => write!(f, "exit status {code}"),
            ScriptOutcome::Killed(signal) => write!(f, "killed by signal {signal}"),
            ScriptOutcome::TimedOut => f.write_str("ran too long and was killed"),
            ScriptOutcome::OutputLimitExceeded => f.write_str("printed too much and was killed"),
            ScriptOutcome::NotStarted(why) => write!(f, "could not be started: {why}"),
        }
    }
}

impl HandlerReport {
    /// Counts a script that has ended. If it failed, keeps the failure.
    pub(crate) fn record(&mut self, event: String, outcome: &ScriptOutcome, output: &[u8]) {
        self.runs += 1;
        if *outcome == ScriptOutcome::Exited(0) {
            return;
        }
        self.failed += 1;
        self.timed_out += u64::from(*outcome == ScriptOutcome::TimedOut);
        self.output_limit_exceeded += u64::from(*outcome == ScriptOutcome::OutputLimitExceeded);
        if self.failures.len() == FAILURES_KEPT {
            self.failures.pop_front();
        }
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        self.failures.push_back(Failure {
            at_ms: since_1970.map_or(0, |time| time.as_millis() as u64),
            event,
            outcome: outcome.clone(),
            output: end_of(output),
        });
    }
}

/// The last 1024 bytes of an output as text.
fn end_of(output: &[u8]) -> String {
    const SHOWN_BYTES_MAX: usize = 1024;
    let end = &output[output.len().saturating_sub(SHOWN_BYTES_MAX)..];
    String::from_utf8_lossy(end).into_owned()
}
