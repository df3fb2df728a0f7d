//! Exact numbers of events, by groups and steps of time.

mod cells;
mod columns;
mod steps;
mod table;

use std::collections::BTreeMap;
use std::ops::Range;

use tidings_encoding::{EventView, FrameView, Index, Timestamp};
use tidings_filter::GroupField;
use tidings_timeline::HistoryError;

use self::cells::Cells;
use self::columns::{ColumnCount, CountPlan, is_in_columns};
pub use self::steps::Steps;
use self::table::Table;
pub use self::table::{CELLS_MAX, Group, Grouping};
use crate::index::{PartReader, Plan};
use crate::limit::Limit;
use crate::past::Past;
use crate::question::{Order, Question, Searched};
use crate::walk::Next;

/// The numbers of matching events in a part of the history.
#[derive(Debug, PartialEq, Eq)]
pub struct Counts {
    /// The groups that have events, the largest first.
    pub groups: Vec<Group>,
    /// The part of the history.
    pub searched: Searched,
}

impl Past {
    /// Counts the matching events, from the oldest frame on. Stops early at the limit, or when there are more than
    /// [`CELLS_MAX`] numbers.
    ///
    /// # Errors
    /// The history is damaged or cannot be read.
    pub fn count(
        &self,
        question: &Question,
        grouping: &Grouping,
        limit: &Limit,
    ) -> Result<Counts, HistoryError> {
        let (mut groups, searched) =
            self.count_each(question, std::slice::from_ref(grouping), limit)?;
        Ok(Counts {
            groups: groups.remove(0),
            searched,
        })
    }

    /// Counts by each field separately, without the question's included and excluded values of that field.
    ///
    /// # Errors
    /// The history is damaged or cannot be read.
    pub fn count_facets(
        &self,
        question: &Question,
        fields: &[GroupField],
        limit: &Limit,
    ) -> Result<Vec<Counts>, HistoryError> {
        let values = question.filter.values();
        // Fields with the same filter share a pass. Those in the index come first, so that others cannot use up their time.
        let mut passes = BTreeMap::<_, Vec<usize>>::new();
        for (at, field) in fields.iter().enumerate() {
            let pass = (!is_in_columns(field), values.has(field).then_some(at));
            passes.entry(pass).or_default().push(at);
        }
        let mut facets = BTreeMap::new();
        for places in passes.into_values() {
            let question = Question {
                filter: question
                    .filter
                    .clone()
                    .with_values(values.without(&fields[places[0]])),
                ..question.clone()
            };
            let grouping = |at: &usize| Grouping {
                by: vec![fields[*at].clone()],
                steps: None,
            };
            let groupings: Vec<_> = places.iter().map(grouping).collect();
            let (groups, searched) = self.count_each(&question, &groupings, limit)?;
            let counts = |groups| Counts {
                groups,
                searched: searched.clone(),
            };
            facets.extend(places.into_iter().zip(groups.into_iter().map(counts)));
        }
        Ok(facets.into_values().collect())
    }

    /// Counts for several groupings, and reads each frame at most once.
    fn count_each(
        &self,
        question: &Question,
        groupings: &[Grouping],
        limit: &Limit,
    ) -> Result<(Vec<Vec<Group>>, Searched), HistoryError> {
        let question = &Question {
            order: Order::OldestFirst,
            ..question.clone()
        };
        let mut tables: Vec<_> = groupings.iter().map(Table::new).collect();
        let (mut values, mut cells) = (Vec::new(), Cells::default());
        let plan = CountPlan::new(question, groupings);
        let load = |part: &PartReader<'_>, _: &Plan<'_>, frames: &Range<Index>| {
            let _ = ColumnCount::new(part, &plan, frames);
        };
        self.record_asked(groupings.iter().flat_map(|it| &it.by));
        let searched = self
            .walk(question, limit)
            .run(Some(&load), |walk, region| {
                let prepare = |part| ColumnCount::new(part, &plan, &region.frames).ok();
                let (columns, frames) = region.part.as_ref().and_then(prepare).unzip();
                let mut columns = columns.flatten();
                let mut count_line = |line: &[u8]| {
                    let Ok(frame) = FrameView::parse_stored(line) else {
                        return Next::Continue;
                    };
                    let first = (columns.as_ref()).map_or(0, |it| it.first_event(frame.index()));
                    for (number, event) in (first..).zip(frame.events()) {
                        if !(columns.as_mut()).is_some_and(|it| it.take_over(number, event))
                            && question.matches(event)
                        {
                            for (grouping, table) in groupings.iter().zip(&mut tables) {
                                add_event(table, question, grouping, event, &mut values);
                            }
                        }
                    }
                    match tables.iter().any(Table::is_full) {
                        true => Next::StopAfter,
                        false => Next::Continue,
                    }
                };
                let Some(frames) = frames else {
                    return walk.read_all(region, &mut count_line);
                };
                let read = walk.read_listed(region, frames, &mut count_line);
                if let Some(columns) = columns {
                    columns.add_before(walk.position(), &mut cells, &mut tables);
                }
                if tables.iter().any(Table::is_full) {
                    walk.stop();
                }
                read
            })?;
        Ok((
            tables.into_iter().map(Table::into_groups).collect(),
            searched,
        ))
    }
}

/// Counts an event. `values` is a buffer.
fn add_event(
    table: &mut Table,
    question: &Question,
    grouping: &Grouping,
    event: &EventView<'_>,
    values: &mut Vec<u8>,
) {
    grouping.join_values(values, |field: &GroupField, values| {
        field.push_value(event, question.filter.rules(), values);
    });
    let step =
        (grouping.steps.as_ref()).map_or(0, |steps| steps.of_second(second_of(event.time())));
    table.add(values, step, 1);
}

fn second_of(time: Timestamp) -> i64 {
    time.as_unix_micros().div_euclid(1_000_000)
}
