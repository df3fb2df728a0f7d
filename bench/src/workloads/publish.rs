//! The rate of acknowledged events, by connections and by events in flight on each.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use super::load_generator::{DRAIN_LIMIT, LoadGenerator};
use super::realistic_events::RealisticEvents;
use crate::agent::AgentStatus;
use crate::measurement::Measurement;
use crate::payload::now_ns;
use crate::scale::Scale;
use crate::system::System;
use crate::systems::{Layout, RunningSystem};

/// The number of connections, and of events in flight on each.
const CASES: [(usize, u64); 3] = [(16, 64), (16, 1), (1, 1)];

/// Publishes to the leader. Repeats the first case with random payloads, which is the worst case for a system that
/// compresses them, and in a cluster with the connections spread over all servers.
pub fn run(
    running: &RunningSystem,
    scale: &Scale,
    record: &mut dyn FnMut(String, Measurement),
) -> Result<()> {
    let mut run_case = |generator, servers: &[SocketAddr], (connections, in_flight), variant| {
        let measurement = measure(generator, servers, scale, connections, in_flight)?;
        record(format!("{connections} × {in_flight}{variant}"), measurement);
        anyhow::Ok(())
    };
    let leader = [running.address()];
    for case in CASES {
        run_case(LoadGenerator::new(running)?, &leader, case, "")?;
    }
    let mut generator = LoadGenerator::new(running)?;
    generator.randomize_payloads();
    run_case(generator, &leader, CASES[0], ", random payloads")?;
    let all = running.addresses();
    if all.len() > 1 {
        run_case(
            LoadGenerator::new(running)?,
            &all,
            CASES[0],
            ", by all servers",
        )?;
    }
    Ok(())
}

/// Publishes realistic events to the leader, with many of them in flight.
pub fn run_realistic(
    running: &RunningSystem,
    scale: &Scale,
    events: &RealisticEvents,
    record: &mut dyn FnMut(String, Measurement),
) -> Result<()> {
    let mut generator = LoadGenerator::new(running)?;
    generator.use_events(events);
    let ((connections, in_flight), leader) = (CASES[0], [running.address()]);
    let measurement = measure(generator, &leader, scale, connections, in_flight)?;
    record(format!("{connections} × {in_flight}"), measurement);
    Ok(())
}

fn measure(
    mut generator: LoadGenerator<'_>,
    servers: &[SocketAddr],
    scale: &Scale,
    connections: usize,
    in_flight: u64,
) -> Result<Measurement> {
    let running = generator.running();
    for server in servers.iter().cycle().take(connections) {
        generator.connect_to(*server);
        generator.add_publishers(1, Layout::OneStream)?;
    }
    // A server that has just started may need time for its first event.
    generator.publish_marker()?;
    let term_before = term(running)?;
    let one_by_one = connections == 1 && in_flight == 1;

    let load = Load {
        connections,
        in_flight,
    };
    load.run(&mut generator, scale.warm_up, |_, _| ())?;
    let mut times = Vec::new();
    let mut sent_at = None;
    let acknowledged_before = generator.acknowledged();
    let meter = generator.start_meter()?;
    load.run(&mut generator, scale.publish, |generator, sending| {
        if one_by_one && generator.unacknowledged(0) == 0 {
            let now = now_ns();
            if sending {
                sent_at = Some(now);
            } else if let Some(sent_at) = sent_at.take() {
                times.push(now - sent_at);
            }
        }
    })?;
    let reading = meter.read(running)?;
    let acknowledged = generator.acknowledged() - acknowledged_before;
    generator.run_until("the last acknowledgements", DRAIN_LIMIT, |generator| {
        (0..connections).all(|publisher| generator.unacknowledged(publisher) == 0)
    })?;
    ensure!(term(running)? == term_before, "the load caused an election");
    let measurement = reading.measurement(acknowledged);
    Ok(if one_by_one {
        measurement.with_latencies(&mut times)
    } else {
        measurement
    })
}

/// The Raft term of tidings; `None` for other systems.
fn term(running: &RunningSystem) -> Result<Option<u64>> {
    let status =
        (running.system() == System::Tidings).then(|| AgentStatus::fetch(running.address()));
    Ok(status.transpose()?.map(|status| status.term))
}

/// Publishers with a constant number of events in flight.
struct Load {
    connections: usize,
    in_flight: u64,
}

impl Load {
    /// Publishes for `duration`, and then until the next acknowledgement. A server that acknowledges large groups at
    /// once would otherwise be credited with one group too many or too few.
    ///
    /// Calls `observe` before sending (`true`) and after receiving (`false`).
    fn run(
        &self,
        generator: &mut LoadGenerator<'_>,
        duration: Duration,
        mut observe: impl FnMut(&LoadGenerator<'_>, bool),
    ) -> Result<()> {
        let started = Instant::now();
        loop {
            observe(generator, true);
            for publisher in 0..self.connections {
                generator.fill(publisher, self.in_flight, u64::MAX)?;
            }
            let acknowledged = generator.acknowledged();
            generator.poll()?;
            observe(generator, false);
            if started.elapsed() >= duration && generator.acknowledged() > acknowledged {
                return Ok(());
            }
            if started.elapsed() >= duration + DRAIN_LIMIT {
                bail!("no acknowledgement came within {} s", DRAIN_LIMIT.as_secs());
            }
        }
    }
}
