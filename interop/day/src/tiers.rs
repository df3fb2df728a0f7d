//! The three tiers of the history: plain segments, compressed ones, and the archive.

use anyhow::{Context, Result, ensure};
use tidings_generator::Team;

use crate::cluster::{Cluster, SERVERS, name, wait_for};

/// For each tier, a counter of the bytes that a server has read from it.
const READ_BYTES: [(&str, &str); 3] = [
    ("plain", "tidings_history_read_bytes_total{tier=\"plain\"}"),
    (
        "compressed",
        "tidings_history_read_bytes_total{tier=\"compressed\"}",
    ),
    ("archived", "tidings_archive_read_bytes_total"),
];

/// Runs `read`, and checks that the servers read from every tier meanwhile. Returns the bytes of each.
pub fn measure_reads(
    cluster: &Cluster,
    read: impl FnOnce() -> Result<()>,
) -> Result<Vec<(&'static str, u64)>> {
    // After this, no upload or compression is left that could read instead of the users.
    (0..SERVERS).try_for_each(|server| await_settled(cluster, server))?;
    let sum = |counter| -> Result<u64> {
        let values = (0..SERVERS).map(|server| metric(cluster, server, counter));
        values.sum()
    };
    let before = READ_BYTES.map(|(_, counter)| sum(counter));
    read()?;
    let increase = |((tier, counter), before): ((&'static str, &'static str), Result<u64>)| {
        let bytes = sum(counter)? - before?;
        ensure!(bytes > 0, "no user has read {tier} segments");
        Ok((tier, bytes))
    };
    READ_BYTES.into_iter().zip(before).map(increase).collect()
}

/// Waits until a server has segments in every tier, and no backlog.
fn await_settled(cluster: &Cluster, server: usize) -> Result<()> {
    let metric = |name| metric(cluster, server, name);
    wait_for(&format!("the tiers of {} to settle", name(server)), || {
        let is_settled = metric("tidings_archive_local_oldest_index")? > 1
            && metric("tidings_history_compressed_segments")? > 0
            && metric("tidings_history_compression_backlog_segments")? == 0
            && metric("tidings_archive_backlog_segments")? == 0
            && metric("tidings_archive_failing")? == 0
            && metric("tidings_archive_snapshot_failing")? == 0;
        Ok(is_settled.then_some(()))
    })
}

fn metric(cluster: &Cluster, server: usize, name: &str) -> Result<u64> {
    let text = cluster.get(server, Team::Platform, "/v1/metrics")?.text();
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value
        .with_context(|| format!("no metric {name}"))?
        .parse()?)
}
