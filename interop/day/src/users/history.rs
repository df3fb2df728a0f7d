//! Pages of the history, forwards and backwards.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tidings_generator::{DAY_SECONDS, Random, rfc3339};

use super::Visit;
use crate::model::compare;
use crate::wire::{self, Frame};

/// Pages that a user reads one after the other.
const PAGES_MAX: usize = 3;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page<'a> {
    newest: u64,
    from: u64,
    to: u64,
    #[serde(borrow)]
    frames: Vec<Frame<'a>>,
}

pub fn pages(visit: &Visit<'_>, mut random: Random) -> Result<usize> {
    let (is_forward, limit) = (random.percent(50), 1 + random.skewed_below(1_000));
    let direction = if is_forward { "after" } else { "before" };
    let time = rfc3339(visit.day.start + random.below(DAY_SECONDS as usize) as u32);
    let mut index = random.percent(75).then_some(visit.past_index(&mut random));
    let mut compared = 0;
    for _ in 0..=random.below(PAGES_MAX) {
        let position = index.map_or(time.clone(), |index| index.to_string());
        let parameters = visit.query.parameters();
        let response = visit.get(&format!(
            "/v1/history?{parameters}&{direction}={position}&limit={limit}"
        ))?;
        let page: Page<'_> = serde_json::from_slice(&response.body)?;
        let Page {
            newest, from, to, ..
        } = page;
        let context = || format!("{direction}={position} returned frames {from} to {to}");
        ensure!(page.frames.len() <= limit, context());
        // A server that lags behind may not have the index yet.
        let adjoins = index
            .filter(|index| *index <= newest)
            .is_none_or(|index| match is_forward {
                true => from == index + 1 && (to >= from || index == newest),
                false => to == index - 1 && (from <= to || index == 1),
            });
        ensure!(adjoins, context());
        let events = page.frames.iter().flat_map(|frame| &frame.events);
        let received = wire::received(events, &visit.day.cluster, visit.caller)?;
        let expected = visit.day.expected(&visit.query, visit.caller, from..=to)?;
        compare(&expected, &received).with_context(context)?;
        compared += received.len();
        index = Some(if is_forward { to } else { from });
    }
    Ok(compared)
}
