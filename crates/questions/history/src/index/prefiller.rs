//! Completes the columns of recently counted payload fields, so that a count with another filter or range reads no events.

use std::collections::HashMap;

use bytes::Bytes;
use fixedbitset::FixedBitSet;
use tidings_encoding::{FrameView, make_readable};
use tidings_filter::{Filter, GroupField};
use tidings_rules::Rules;
use tidings_timeline::HistoryReader;

use super::indexes::Indexes;
use super::pace::Stopped;
use super::part::Unusable;
use super::plan::Plan;
use super::reader::PartReader;
use super::values::FieldValues;
use crate::lines::split_lines;
use crate::question::{Order, Question};

/// It goes back in the history until its columns have this share of the indexes' memory.
const MEMORY_SHARE: u64 = 3;
/// Size of a read.
const READ_BYTES: usize = 240 << 10;

/// Works on the local parts, the newest first.
#[derive(Default)]
pub(super) struct Prefiller {
    /// The size of each completed column, by the IDs of its part and its field. It completes a column only once: if the
    /// cache evicts one, doing it again would only evict another.
    completed: HashMap<(u64, u64), u64>,
}

impl Prefiller {
    /// Completes the columns of one part, and returns whether it has. Before each read, `may_read` can postpone the rest.
    pub(super) fn step(
        &mut self,
        history: &dyn HistoryReader,
        indexes: &Indexes,
        rules: &Rules,
        may_read: &mut dyn FnMut() -> Result<bool, Stopped>,
    ) -> Result<bool, Stopped> {
        let asked = indexes.asked_fields.lock().current();
        let (parts, mut next) = (indexes.local_parts(), None);
        let before = std::mem::take(&mut self.completed);
        let mut bytes = 0;
        for part in parts.0.iter().rev() {
            let has_room = bytes < indexes.config.memory_bytes / MEMORY_SHARE;
            let mut missing = Vec::new();
            for (id, field) in &asked {
                match before.get(&(part.id, *id)) {
                    Some(size) => {
                        self.completed.insert((part.id, *id), *size);
                        bytes += size;
                    }
                    None => missing.push(((part.id, *id), field)),
                }
            }
            if has_room && next.is_none() && !missing.is_empty() {
                next = Some((part.clone(), missing));
            }
        }
        let Some((part, missing)) = next else {
            return Ok(false);
        };
        if !may_read()? {
            return Ok(false);
        }
        let (keys, fields): (Vec<_>, Vec<_>) = missing.into_iter().unzip();
        let mut is_allowed = Ok(true);
        let mut may_read = || {
            is_allowed = may_read();
            matches!(is_allowed, Ok(true))
        };
        // The reader has reported an unusable part, and the indexer replaces it.
        let sizes = complete(
            &indexes.reader(part, history),
            &fields,
            rules,
            &mut may_read,
        )
        .unwrap_or_else(|Unusable| vec![0; keys.len()]);
        if !is_allowed? {
            return Ok(false);
        }
        self.completed.extend(keys.into_iter().zip(sizes));
        Ok(true)
    }
}

/// Reads the events of which a value is unknown. Returns the size of each column.
fn complete(
    part: &PartReader<'_>,
    fields: &[&GroupField],
    rules: &Rules,
    may_read: &mut dyn FnMut() -> bool,
) -> Result<Vec<u64>, Unusable> {
    let question = Question::new(Filter::everything(rules.clone()));
    let (plan, frames) = (Plan::new(&question), part.frames()?);
    let mut all = FixedBitSet::with_capacity(part.events());
    all.insert_range(..);
    let (mut columns, mut unknown) = (Vec::new(), FixedBitSet::new());
    for field in fields {
        let values = FieldValues::new(part, field, &plan, &all)?;
        unknown.union_with(&values.unknown_of(&all));
        columns.push(values);
    }
    let wanted = frames.frames_of(&unknown);
    let mut rest = &wanted[..];
    while !rest.is_empty() && may_read() && rest[0] >= part.history.oldest_local() {
        // A question that needs these frames reports the error.
        let Ok((mut lines, count @ 1..)) = part.history.read_stored(rest, READ_BYTES) else {
            break;
        };
        if !part.is_readable() {
            lines = make_readable(&lines).map_or(lines, Bytes::from);
        }
        for frame in split_lines(&lines, Order::OldestFirst).flat_map(FrameView::parse_stored) {
            let numbers = frames.first_event(frame.index())..part.events();
            for (number, event) in numbers.zip(frame.events()) {
                for values in &mut columns {
                    values.learn(number, event, rules);
                }
            }
        }
        rest = &rest[count..];
    }
    columns.iter_mut().for_each(FieldValues::save);
    Ok(columns.iter().map(FieldValues::memory_bytes).collect())
}
