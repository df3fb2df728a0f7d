//! Interleaves stories, such as the rollout of a job, and begins new ones at the pace of the day.

use std::collections::BTreeMap;

use super::day::{DAY, Day, HOUR, Micros};
use super::step::Step;
use crate::random::Random;

/// When the cluster is busiest, in UTC.
const PEAK: Micros = 14 * HOUR;
/// The day's last stories end after it, so a few more must begin.
const SURPLUS: f64 = 1.02;

/// The steps of `opening` and of endless further stories, in the order of their times. `invent` returns a story that
/// begins at the given time, and is called so often that the day gets `percent` of its events from here.
pub(super) fn stories(
    day: Day,
    percent: u64,
    opening: Vec<Step>,
    mut invent: impl FnMut(Micros) -> Vec<Step> + Send,
) -> impl Iterator<Item = Step> + Send {
    let share = (day.events * percent / 100).saturating_sub(opening.len() as u64);
    let time_per_step = DAY as f64 / (share.max(1) as f64 * SURPLUS);
    let mut random = Random::new(percent);
    // The number keeps steps with the same time in their order.
    let mut waiting: BTreeMap<(Micros, u64), Step> = BTreeMap::new();
    let mut number = 0;
    let mut add = move |waiting: &mut BTreeMap<(Micros, u64), Step>, story: Vec<Step>| {
        for step in story {
            number += 1;
            waiting.insert((step.time, number), step);
        }
    };
    add(&mut waiting, opening);
    // Each story has a slot whose length suits its number of steps. The next one begins somewhere in this slot.
    let mut slot_end = day.start + time_per_step as Micros;
    let mut next_story = slot_end;
    std::iter::from_fn(move || {
        loop {
            if let Some(first) = waiting.first_entry()
                && first.key().0 <= next_story
            {
                return Some(first.remove());
            }
            let story = invent(next_story);
            let slot = (story.len().max(1) as f64 * time_per_step / activity(slot_end)) as Micros;
            next_story = slot_end + random.below(slot as usize) as Micros;
            slot_end += slot.max(1);
            add(&mut waiting, story);
        }
    })
}

/// The rate of events at this time, relative to the day's mean: from 0.4 at night to 1.6 at the peak.
fn activity(time: Micros) -> f64 {
    let since_peak = (time - PEAK).rem_euclid(DAY) as f64 / DAY as f64;
    0.4 + 2.4 * (since_peak - 0.5).abs()
}
