//! The workloads that send datagrams: rate, burst and latency, and the daemon's memory.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::daemon::{Daemon, DaemonKind};
use super::report::{Report, Row};
use crate::machine::flush::SequentialWriter;
use crate::median::median;

/// Datagrams sent back to back.
const BURST: usize = 20_000;
const BURST_QUICK: usize = 200;
/// After this time without an event, no more are expected.
const QUIET: Duration = Duration::from_secs(3);

/// A rate that both daemons sustain.
const LATENCY_RATE: usize = 100;
const LATENCY_TIME: Duration = Duration::from_secs(10);
const LATENCY_TIME_QUICK: Duration = Duration::from_secs(1);
const PACED_FLUSHES: usize = 200;

const RATE_TIME: Duration = Duration::from_secs(5);
const RATE_TIME_QUICK: Duration = Duration::from_secs(1);
/// The last event may arrive late by the measured time divided by this. A longer delay means that the queue grows.
const DELAY_DIVISOR: u32 = 10;
/// How often a rate is tried, because other work on the machine may disturb a measurement.
const TRIES: usize = 2;
/// Steps of the binary search between the highest sustained rate and its double.
const SEARCH_STEPS: usize = 2;
/// How often the datagrams that are due are sent.
const TICK: Duration = Duration::from_millis(1);

/// Measures the time from datagram to webhook, and the memory of the daemon afterwards.
pub fn latency(daemon: Daemon, quick: bool, report: &mut Report) -> Result<()> {
    let sent = send_paced(&daemon, LATENCY_RATE, latency_time(quick));
    daemon.arrivals.wait(QUIET);
    let times = daemon.arrivals.times();
    let latencies_ms = sent
        .iter()
        .zip(times)
        .filter_map(|(sent, received)| Some((received? - *sent).as_secs_f64() * 1e3));
    if let Some(median) = median(latencies_ms) {
        report.add(Row::Latency, daemon.kind, median);
        if daemon.kind == DaemonKind::Tidings {
            report.add(Row::LatencyBesideFlush, daemon.kind, median);
        }
    }
    let memory = daemon.resident_bytes()? as f64 / 1e6;
    report.add(Row::Memory, daemon.kind, memory);
    if daemon.kind == DaemonKind::Glustereventsd {
        report.add(Row::RelayMemory, daemon.kind, memory);
    }
    Ok(())
}

/// Measures flushes at the rate of [`latency`]. A disk that was idle needs longer than one that flushes all the time.
pub fn paced_flushes(folder: &Path, report: &mut Report) -> Result<()> {
    let mut disk = SequentialWriter::new(folder)?;
    let mut times_ms = Vec::new();
    for _ in 0..PACED_FLUSHES {
        thread::sleep(Duration::from_secs(1) / LATENCY_RATE as u32);
        times_ms.push(disk.write()?.as_secs_f64() * 1e3);
    }
    report.add_pair(Row::LatencyBesideFlush, median(times_ms.into_iter()), None);
    Ok(())
}

/// Measures the memory of a relay after the same events.
pub fn relay_memory(relay: Daemon, quick: bool, report: &mut Report) -> Result<()> {
    send_paced(&relay, LATENCY_RATE, latency_time(quick));
    relay.arrivals.wait(QUIET);
    let memory = relay.resident_bytes()? as f64 / 1e6;
    report.add(Row::RelayMemory, relay.kind, memory);
    Ok(())
}

fn latency_time(quick: bool) -> Duration {
    match quick {
        true => LATENCY_TIME_QUICK,
        false => LATENCY_TIME,
    }
}

/// Sends many datagrams at once, and counts the events that arrive.
pub fn burst(daemon: Daemon, quick: bool, report: &mut Report) -> Result<()> {
    let count = if quick { BURST_QUICK } else { BURST };
    daemon.arrivals.reset(count);
    let started = Instant::now();
    for number in 0..count {
        daemon.send(number);
    }
    let (received, last) = daemon.arrivals.wait(QUIET);
    let seconds = (last - started).as_secs_f64();
    eprintln!(
        "  {}: {received} of {count} in {seconds:.2} s",
        daemon.kind.name()
    );
    report.add(Row::Burst, daemon.kind, received as f64);
    report.add(
        Row::BurstMemory,
        daemon.kind,
        daemon.resident_bytes()? as f64 / 1e6,
    );
    Ok(())
}

/// Searches the highest rate that the daemon sustains.
pub fn rate(
    start: impl Fn() -> Result<Daemon>,
    kind: DaemonKind,
    quick: bool,
    report: &mut Report,
) -> Result<()> {
    let time = if quick { RATE_TIME_QUICK } else { RATE_TIME };
    // A rate that each daemon sustains easily; doubling finds the limit.
    let mut sustained = match kind {
        DaemonKind::Glustereventsd => 150,
        DaemonKind::Tidings => 2_500,
    };
    let is_sustained = |rate: usize| -> Result<bool> {
        for _ in 0..TRIES {
            // A new daemon for each step, because the queue of the step before would disturb it.
            let daemon = start()?;
            let count = send_paced(&daemon, rate, time).len();
            let end = Instant::now();
            let (received, last) = daemon.arrivals.wait(QUIET);
            let delay = last.saturating_duration_since(end);
            let name = kind.name();
            eprintln!("  {name}: {rate}/s, {received} of {count}, {delay:.2?} late");
            if received == count && delay <= time / DELAY_DIVISOR {
                return Ok(true);
            }
        }
        Ok(false)
    };
    while is_sustained(2 * sustained)? {
        sustained *= 2;
        if quick {
            break;
        }
    }
    let mut step = sustained;
    for _ in 0..if quick { 0 } else { SEARCH_STEPS } {
        step /= 2;
        if is_sustained(sustained + step)? {
            sustained += step;
        }
    }
    report.add(Row::Rate, kind, sustained as f64);
    Ok(())
}

/// Sends datagrams at this rate. Returns when each was sent.
fn send_paced(daemon: &Daemon, rate: usize, time: Duration) -> Vec<Instant> {
    let count = (rate as f64 * time.as_secs_f64()) as usize;
    daemon.arrivals.reset(count);
    let started = Instant::now();
    let mut sent = Vec::with_capacity(count);
    while sent.len() < count {
        let due = (rate as f64 * started.elapsed().as_secs_f64()) as usize + 1;
        while sent.len() < due.min(count) {
            sent.push(Instant::now());
            daemon.send(sent.len() - 1);
        }
        thread::sleep(TICK);
    }
    sent
}
