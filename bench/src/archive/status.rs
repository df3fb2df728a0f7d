//! What an agent reports about its archive.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::agent;
use crate::history::settling::STALL_LIMIT;

/// The section `Archive` of `/v1/status`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ArchiveStatus {
    pub failure: Option<String>,
    pub segments: u64,
    pub bytes: u64,
    pub newest: Option<u64>,
    pub local_oldest: u64,
    pub backlog_segments: u64,
    pub backlog_bytes: u64,
    pub requests: u64,
    pub read_bytes: u64,
}

impl ArchiveStatus {
    pub fn fetch(address: SocketAddr) -> Result<ArchiveStatus> {
        let status = agent::get_text_within(address, "/v1/status", STALL_LIMIT)?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        ArchiveStatus::deserialize(&status["Archive"]).context("read the status of the archive")
    }

    /// A description that changes only with the progress of uploads and local removals, or with their failure.
    pub fn progress(&self) -> String {
        let failure = self.failure.as_deref().unwrap_or("no failure");
        format!(
            "{} segments are archived, and local frames begin at {}; {failure}",
            self.segments, self.local_oldest
        )
    }
}
