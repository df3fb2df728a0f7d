//! Waits for the background work of an agent that has just stored a history.

use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::agent;
use crate::process::Server;

/// The agent leaves less than this without an index.
const UNINDEXED_BYTES_MAX: f64 = (2 << 20) as f64;
/// How long work may make no progress.
pub const STALL_LIMIT: Duration = Duration::from_secs(120);
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// The metrics of an agent at one moment.
pub struct Metrics(String);

impl Metrics {
    pub fn fetch(address: SocketAddr) -> Result<Metrics> {
        agent::get_text_within(address, "/v1/metrics", STALL_LIMIT).map(Metrics)
    }

    /// The value of a metric without labels.
    pub fn get(&self, name: &str) -> Result<f64> {
        let mut values = self
            .0
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value = values.next().and_then(|value| value.parse().ok());
        value.with_context(|| format!("the agent has no metric {name}: is the program too old?"))
    }
}

/// Polls until `poll` has a result. Until then, it describes the remaining work. Fails if that description stays the
/// same for [`STALL_LIMIT`].
pub fn await_progress<T>(
    work: &str,
    mut poll: impl FnMut() -> Result<ControlFlow<T, String>>,
) -> Result<T> {
    let (mut before, mut changed) = (String::new(), Instant::now());
    loop {
        match poll()? {
            ControlFlow::Break(result) => return Ok(result),
            ControlFlow::Continue(remaining) if remaining != before => {
                (before, changed) = (remaining, Instant::now())
            }
            ControlFlow::Continue(_) => ensure!(
                changed.elapsed() < STALL_LIMIT,
                "{work} has stalled: {before}"
            ),
        }
        std::thread::sleep(POLL_PAUSE);
    }
}

/// Waits until the agent has built the indexes, and returns their size in bytes.
pub fn await_indexes(address: SocketAddr) -> Result<f64> {
    await_progress("the indexing", || {
        let metrics = Metrics::fetch(address)?;
        let unindexed = metrics.get("tidings_history_unindexed_bytes")?;
        let index_bytes = metrics.get("tidings_history_index_bytes")?;
        let in_memory = metrics.get("tidings_history_index_memory_bytes")?;
        // All are 0 before the agent has looked at its history. The index of the newest segment is only in memory.
        Ok(
            match unindexed < UNINDEXED_BYTES_MAX && index_bytes + in_memory > 0.0 {
                true => ControlFlow::Break(index_bytes),
                false => ControlFlow::Continue(format!(
                    "{unindexed} bytes of history have no index, and the indexes have {index_bytes} bytes"
                )),
            },
        )
    })
}

/// Waits until the agent has finished its background work, such as the digests of the history.
pub fn await_idle(server: &Server) -> Result<()> {
    let started = Instant::now();
    loop {
        let before = server.cpu_time()?;
        std::thread::sleep(POLL_PAUSE);
        if server.cpu_time()? - before < POLL_PAUSE / 10 {
            return Ok(());
        }
        ensure!(
            started.elapsed() < STALL_LIMIT,
            "the agent is busy without any request"
        );
    }
}
