//! Checks all day that an agent answers health checks, and stays within the memory that the manual plans.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tidings_interop::request;

use crate::cluster::{RELAY, name, segment_bytes};
use crate::day::Day;

/// The goal of a benchmark.
const HEALTH_WITHIN: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(100);

const MIB: u64 = 1 << 20;

/// The figures of `docs/operating/sizing.md`, for the limits of this cluster.
fn planned_bytes(agent: usize, events: u64) -> u64 {
    // The largest request of the day is a delivery, and only its inbox uses the spool that much.
    let (budget, largest_request, inbox_spool) = (128 * MIB, 150 * MIB, 200 * MIB);
    let (at_start, buffered_requests) = (25_000_000, budget + largest_request + inbox_spool);
    if agent == RELAY {
        let rings = 64 * MIB;
        return at_start + buffered_requests + rings;
    }
    let (state, ids) = (MIB, 50 * events.min(1_000_000));
    let (ring, history_reads, queue) = (16 * MIB, 32 * MIB, 16 * MIB);
    let (indexes, read_buffers) = ((16 * events).min(64 * MIB), 58 * MIB);
    let (compressed_parts, archive_reads) = (24 * MIB, 100 * MIB);
    let upload = segment_bytes(events) / 2;
    // The day's questions have few groups, and it has no counters.
    let (index_cache, indexing, questions) = (64 * MIB, 40 * MIB, 10 * MIB);
    let (peer_messages, log_entries) = (64 * MIB, 32 * MIB);
    at_start
        + state
        + ids
        + ring
        + history_reads
        + indexes
        + read_buffers
        + compressed_parts
        + archive_reads
        + upload
        + index_cache
        + indexing
        + questions
        + buffered_requests
        + queue
        + peer_messages
        + log_entries
}

pub fn watch(day: &Day, agent: usize) -> Result<()> {
    let (cluster, name) = (&day.cluster, name(agent));
    let planned = planned_bytes(agent, day.events);
    day.note_peak(format!("memory of {name}, planned, MiB"), planned / MIB);
    for target in ["/v1/health/live", "/v1/health/ready"].iter().cycle() {
        if day.has_ended() {
            break;
        }
        sleep(INTERVAL);
        let (epoch, began) = (cluster.epoch(agent), Instant::now());
        let response = request(cluster.address(agent), "GET", target, &[], b"");
        let elapsed = began.elapsed();
        let memory = cluster.pid(agent).map(memory_bytes);
        if cluster.has_restarted(agent, epoch) {
            continue;
        }
        let status = response
            .with_context(|| format!("{target} of {name}"))?
            .status;
        // During an election, an agent is alive but not ready.
        let is_valid = status == 200 || (status == 503 && target.ends_with("ready"));
        ensure!(is_valid, "{target} of {name} has status {status}");
        day.note_peak("health check, ms".to_owned(), elapsed.as_millis() as u64);
        ensure!(
            elapsed <= day.time_limit(HEALTH_WITHIN),
            "{target} of {name} took {elapsed:?}"
        );
        let memory = memory.transpose()?.unwrap_or_default();
        day.note_peak(format!("memory of {name}, MiB"), memory / MIB);
        ensure!(
            memory <= planned,
            "{name} uses {memory} bytes of memory, but {planned} are planned"
        );
    }
    Ok(())
}

/// Resident memory without the pages of the program's file, whose size depends on the build profile.
fn memory_bytes(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kibibytes = line.context("the agent has exited")?.trim_end_matches("kB");
    Ok(kibibytes.trim().parse::<u64>()? << 10)
}
