//! Waits for the background work of an agent that has just stored a history.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::agent;
use crate::process::Server;

/// The agent leaves less than this without an index.
const UNINDEXED_BYTES_MAX: f64 = (2 << 20) as f64;
/// How long the indexing may make no progress, and other background work may take.
const STALL_LIMIT: Duration = Duration::from_secs(120);
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Waits until the agent has built the indexes, and returns their size in bytes.
pub fn await_indexes(address: SocketAddr) -> Result<f64> {
    let (mut unindexed_before, mut changed) = (f64::NAN, Instant::now());
    loop {
        let metrics = agent::get_text(address, "/v1/metrics")?;
        let metric = |name: &str| {
            let value = metrics
                .lines()
                .find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
            value
                .with_context(|| format!("the agent has no metric {name}: is the program too old?"))
        };
        let unindexed = metric("tidings_history_unindexed_bytes")?;
        let index_bytes = metric("tidings_history_index_bytes")?;
        let in_memory = metric("tidings_history_index_memory_bytes")?;
        // All are 0 before the agent has looked at its history. The index of the newest segment is only in memory.
        if unindexed < UNINDEXED_BYTES_MAX && index_bytes + in_memory > 0.0 {
            return Ok(index_bytes);
        }
        if unindexed != unindexed_before {
            (unindexed_before, changed) = (unindexed, Instant::now());
        }
        ensure!(
            changed.elapsed() < STALL_LIMIT,
            "the indexing has stalled: {unindexed} bytes of history have no index, and the indexes have {index_bytes} bytes"
        );
        std::thread::sleep(POLL_PAUSE);
    }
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
