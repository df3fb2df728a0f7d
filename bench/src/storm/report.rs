//! The tables of a storm.

use std::time::Duration;

use super::backlogs::Sample;
use super::load::{Load, Sent};
use super::visitor::Timings;
use crate::bound::verdict;
use crate::page::{Page, count};

/// The goal for the p95 of each question.
const GOAL_MS: f64 = 300.0;
/// The achieved share of the rate that counts as all of it.
const RATE_SHARE_MIN: f64 = 0.99;
/// A backlog rises and falls by a segment, so it counts as growing only beyond that.
const SEGMENT_BYTES: f64 = (64 << 20) as f64;
/// The same for the tracker, whose steps are a second or two apart.
const STEP_SECONDS: f64 = 2.0;
/// Rows of the table of backlogs.
const PERIODS: usize = 10;
const MB: f64 = 1e6;

pub fn publishing(page: &mut Page, load: &Load<'_>, sent: &Sent, peak_bytes: u64) {
    let events = sent.indexes.len();
    let last = load.due(events - 1) + sent.delays[events - 1];
    let rate = events as f64 / (last.max(load.time.end) - load.time.start).as_secs_f64();
    let rows = [
        ("events", count(events as f64)),
        ("bytes an event", count(sent.bytes as f64 / events as f64)),
        (
            "events a second",
            format!(
                "{rate:.0} of {}: {}",
                load.rate,
                verdict(rate >= RATE_SHARE_MIN * f64::from(load.rate))
            ),
        ),
        (
            "acknowledgement, median, ms",
            count(percentile_ms(&sent.delays, 50)),
        ),
        (
            "acknowledgement, p99, ms",
            count(percentile_ms(&sent.delays, 99)),
        ),
        (
            "peak of the agent's memory, MB",
            count(peak_bytes as f64 / MB),
        ),
    ];
    page.heading("Publishing");
    let rows = rows.map(|(name, value)| vec![name.to_owned(), value]);
    page.table(&["figure", "measured"].map(str::to_owned), &rows);
}

pub fn questions(page: &mut Page, all: &[Timings]) {
    let row = |timings: &Timings| {
        let times = &timings.times;
        let p95 = percentile_ms(times, 95);
        vec![
            timings.question.to_owned(),
            times.len().to_string(),
            timings.cut.to_string(),
            count(percentile_ms(times, 50)),
            count(percentile_ms(&times[times.len() * 4 / 5..], 50)),
            count(p95),
            verdict(p95 < GOAL_MS).to_owned(),
        ]
    };
    let goal = format!("p95 < {GOAL_MS} ms");
    let head = [
        "question",
        "answers",
        "with cut lanes",
        "median, ms",
        "in the last fifth",
        "p95, ms",
        &goal,
    ];
    page.heading("Questions about the last ten minutes");
    let asked = all.iter().filter(|it| !it.times.is_empty());
    page.table(
        &head.map(str::to_owned),
        &asked.map(row).collect::<Vec<_>>(),
    );
}

pub fn backlogs(page: &mut Page, samples: &[Sample], rate: u32) {
    let (mut rows, mut before) = (Vec::new(), (Duration::ZERO, Duration::ZERO));
    for period in samples.chunks(samples.len().div_ceil(PERIODS).max(1)) {
        let largest = |value: fn(&Sample) -> f64| period.iter().map(value).fold(0.0, f64::max);
        let last = &period[period.len() - 1];
        let (time, cpu_time) = std::mem::replace(&mut before, (last.time, last.cpu_time));
        rows.push(vec![
            last.time.as_secs().to_string(),
            count(largest(|it| it.unindexed_bytes) / MB),
            largest(|it| it.index_lag_seconds).to_string(),
            count(largest(|it| it.unarchived_bytes) / MB),
            count(largest(|it| it.tracker_lag_frames) / f64::from(rate)),
            count((last.cpu_time - cpu_time).div_duration_f64(last.time - time)),
        ]);
    }
    let is_steady = |value: fn(&Sample) -> f64, tolerance: f64| {
        let mut thirds = samples.chunks(samples.len().div_ceil(3).max(1));
        let mean = |third: &[Sample]| third.iter().map(value).sum::<f64>() / third.len() as f64;
        let (first, last) = (thirds.next().map(mean), thirds.last().map(mean));
        verdict(last <= first.map(|it| it + tolerance)).to_owned()
    };
    rows.push(vec![
        "does not grow".to_owned(),
        is_steady(|it| it.unindexed_bytes, SEGMENT_BYTES),
        String::new(),
        is_steady(|it| it.unarchived_bytes, SEGMENT_BYTES),
        is_steady(|it| it.tracker_lag_frames, STEP_SECONDS * f64::from(rate)),
        String::new(),
    ]);
    let head = [
        "until, s",
        "not indexed, MB",
        "lag of the index, s",
        "not archived, MB",
        "lag of incidents, s",
        "cores of the agent",
    ];
    page.heading("The largest backlogs of each period");
    page.table(&head.map(str::to_owned), &rows);
}

/// The least of the times that this percentage of them does not exceed.
fn percentile_ms(times: &[Duration], percent: usize) -> f64 {
    let rank = (times.len() * percent).div_ceil(100) - 1;
    times.to_vec().select_nth_unstable(rank).1.as_secs_f64() * 1e3
}
