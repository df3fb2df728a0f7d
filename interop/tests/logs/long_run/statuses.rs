//! Polls `tidings status` and `tidings logs status`. The test asserts that the samples report each fault while it lasts.

use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use parking_lot::Mutex;
use serde_json::Value;
use tidings_interop::process;

use super::waiting::{eventually, within};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a status may take to name a problem, with a reserve for a busy machine.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(45);
/// A fault lasts until this many samples have named it.
const SAMPLES_MIN: usize = 3;

struct Sample {
    started_at: Instant,
    is_ok: bool,
    text: String,
}

/// The samples of one status command.
pub struct StatusSampler {
    samples: Arc<Mutex<Vec<Sample>>>,
    /// Dropping the sender stops the thread.
    thread: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

/// Whether `tidings status --output json` shows no problem with Nomad, and the text about Nomad.
pub fn parse_server_status(output: &Output) -> (bool, String) {
    let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let nomad = &status["Nomad"][0];
    let is_ok = nomad["Follows"] == true && nomad["Problem"].is_null();
    (is_ok, nomad.to_string())
}

/// Whether `tidings logs status` shows no problem in its text or in its exit code, and its text.
pub fn parse_shipper_status(output: &Output) -> (bool, String) {
    let text = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    let text = text.concat();
    let says_ok = text.split_whitespace().take(2).eq(["health", "ok"]);
    (says_ok || output.status.success(), text)
}

impl StatusSampler {
    pub fn start(mut command: Command, parse: fn(&Output) -> (bool, String)) -> StatusSampler {
        let samples = Arc::<Mutex<Vec<Sample>>>::default();
        let (stop, stopped) = mpsc::channel();
        let recorded = Arc::clone(&samples);
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let started_at = Instant::now();
                let (is_ok, text) = parse(&process::output(&mut command).unwrap());
                recorded.lock().push(Sample {
                    started_at,
                    is_ok,
                    text,
                });
            }
        });
        StatusSampler {
            samples,
            thread: Some((stop, thread)),
        }
    }

    /// Call this before a fault ends that began at `since`. Checks that the status names a problem that contains
    /// `cause`, and has not reported "ok" since it first did.
    pub fn check_names_problem(&self, since: Instant, cause: &str) -> Result<()> {
        let relapse = within(NOTICE_TIMEOUT, || {
            let samples = self.samples.lock();
            let is_first =
                |it: &Sample| it.started_at > since && !it.is_ok && it.text.contains(cause);
            let first = samples.iter().position(is_first).with_context(|| {
                let last = samples.last().map(|it| &it.text);
                format!("the status names no problem with {cause:?}: {last:?}")
            })?;
            let later = &samples[first..];
            ensure!(later.len() >= SAMPLES_MIN, "there are too few samples");
            Ok(later.iter().find(|it| it.is_ok).map(|it| it.text.clone()))
        })?;
        match relapse {
            Some(text) => bail!("the status said ok while {cause:?} was stuck: {text}"),
            None => Ok(()),
        }
    }

    /// Waits for a sample after `since` that reports "ok".
    pub fn await_ok(&self, since: Instant) -> Result<()> {
        eventually(|| {
            let samples = self.samples.lock();
            let last = samples.last().filter(|it| it.started_at > since);
            let last = last.context("there is no sample")?;
            ensure!(last.is_ok, "the status names a problem: {}", last.text);
            Ok(())
        })
    }
}

impl Drop for StatusSampler {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
