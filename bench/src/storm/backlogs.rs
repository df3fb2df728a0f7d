//! Samples what the agent's background work has yet to do.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::agent;
use crate::history::settling::STALL_LIMIT;
use crate::process::Server;

const INTERVAL: Duration = Duration::from_millis(500);

/// The agent at one moment.
pub struct Sample {
    /// Since the start of the storm.
    pub time: Duration,
    pub cpu_time: Duration,
    pub unindexed_bytes: f64,
    pub index_lag_seconds: f64,
    pub unarchived_bytes: f64,
    /// Frames that the tracker of incidents has not examined.
    pub tracker_lag_frames: f64,
}

/// Samples the status during this time. Fails if the index or the archive reports a failure.
pub fn watch(server: &Server, address: SocketAddr, time: &Range<Instant>) -> Result<Vec<Sample>> {
    let mut samples = Vec::new();
    while Instant::now() < time.end {
        std::thread::sleep(INTERVAL);
        let status = agent::get_text_within(address, "/v1/status", STALL_LIMIT)?;
        let status: Value = serde_json::from_str(&status)?;
        for section in ["HistoryIndex", "Archive"] {
            let failure = &status[section]["Failure"];
            ensure!(
                failure.is_null(),
                "the section {section} of the status reports {failure}"
            );
        }
        let number = |section: &str, field: &str| {
            let number = status[section][field].as_f64();
            number.with_context(|| {
                format!("the status has no {section}.{field}: is the program too old?")
            })
        };
        samples.push(Sample {
            time: time.start.elapsed(),
            cpu_time: server.cpu_time()?,
            unindexed_bytes: number("HistoryIndex", "UnindexedBytes")?,
            index_lag_seconds: number("HistoryIndex", "LagSeconds")?,
            unarchived_bytes: number("Archive", "BacklogBytes")?,
            tracker_lag_frames: number("Incidents", "LagFrames")?,
        });
    }
    Ok(samples)
}
