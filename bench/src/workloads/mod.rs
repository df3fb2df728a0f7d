//! The workloads. Each runs on servers that were just started with empty data, and reports a [`Measurement`] for each of
//! its cases.

mod catch_up;
mod failover;
mod fanout;
mod filtered;
mod latency;
mod load_generator;
mod memory;
mod publish;
mod realistic_events;
mod relay;
mod replay;

use anyhow::{Context, Result};

use crate::measurement::Measurement;
use crate::scale::Scale;
use crate::systems::{self, Layout, RunningSystem};
use crate::workload::Workload;
use load_generator::LoadGenerator;

pub use realistic_events::RealisticEvents;
pub use relay::{ADDED_CASES, SHARED_CASE};

/// Measures all cases of `workload`, and passes each result to `record`.
///
/// # Errors
///
/// A server failed, exceeded a time limit or lost an event.
pub fn run(
    workload: Workload,
    running: &mut RunningSystem,
    scale: &Scale,
    events: Option<&RealisticEvents>,
    record: &mut dyn FnMut(String, Measurement),
) -> Result<()> {
    match workload {
        Workload::Realistic => {
            let events = events.context("no realistic events were loaded")?;
            publish::run_realistic(running, scale, events, record)
        }
        Workload::Publish => publish::run(running, scale, record),
        Workload::Fanout => fanout::run(running, scale, record),
        Workload::Latency => latency::run(running, scale, record),
        Workload::Replay => replay::run(running, scale, record),
        Workload::Memory => memory::run(running, scale, record),
        Workload::Filtered => filtered::run(running, scale, record),
        Workload::Failover => failover::run(running, record),
        Workload::CatchUp => catch_up::run(running, scale, record),
        Workload::Relay => relay::run(running, scale, record),
    }
}

/// Publishes one event to an agent, and measures the line in which the agent streams it.
pub fn event_line_bytes(running: &RunningSystem) -> Result<usize> {
    let mut generator = LoadGenerator::new(running)?;
    generator.add_publishers(1, Layout::OneStream)?;
    generator.publish_marker()?;
    systems::event_line_bytes(running.address())
}
