//! One publisher that uses 1,000 keys in turn, and 1,000 subscribers to one key each. It shows the cost of a filter
//! that one event in 1,000 passes.

use anyhow::Result;

use super::load_generator::LoadGenerator;
use crate::measurement::Measurement;
use crate::payload::KEYS;
use crate::scale::Scale;
use crate::systems::{Layout, RunningSystem};

/// The most unacknowledged events of the publisher.
const WINDOW: u64 = 1_024;
/// The most published events that have not been delivered yet.
const LEAD_MAX: u64 = 16_384;

pub fn run(
    running: &RunningSystem,
    scale: &Scale,
    record: &mut dyn FnMut(String, Measurement),
) -> Result<()> {
    let mut generator = LoadGenerator::new(running)?;
    generator.add_publishers(1, Layout::ByKey)?;
    let start = generator.publish_marker()?;
    generator.add_subscribers(
        KEYS as usize,
        &start,
        |at| Some(at as u64),
        |generator, at| generator.expected_events(at as u64, KEYS),
    )?;
    generator.record_latencies();
    let meter = generator.start_meter()?;
    while meter.elapsed() < scale.fanout {
        let lead = generator.next_sequence() - generator.delivered();
        generator.fill(0, WINDOW, LEAD_MAX.saturating_sub(lead))?;
        generator.poll()?;
    }
    let sent = generator.next_sequence();
    generator.await_deliveries(sent, sent / KEYS)?;
    let reading = meter.read(running)?;
    record(
        format!("{KEYS} subscribers, one key each"),
        reading
            .measurement(sent)
            .with_latencies(&mut generator.take_latencies()),
    );
    Ok(())
}
