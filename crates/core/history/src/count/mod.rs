//! Exact numbers of events, by groups and steps of time.

mod columns;
mod table;

use tidings_event::{FrameView, GroupField, Timestamp};
use tidings_timeline::HistoryError;

use self::columns::ColumnCount;
use self::table::Table;
pub use self::table::{CELLS_MAX, Group, Grouping, Steps};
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
        let question = &Question {
            order: Order::OldestFirst,
            ..question.clone()
        };
        let mut table = Table::new(grouping);
        let mut values = Vec::new();
        let searched = self.walk(question, limit).run(|walk, region| {
            let mut count_line = |line: &[u8]| {
                add_line(&mut table, question, grouping, line, &mut values);
                match table.is_full() {
                    true => Next::StopAfter,
                    false => Next::Continue,
                }
            };
            let part = region.part.as_ref();
            let prepare = |part| ColumnCount::new(part, walk.plan(), &region.frames, grouping).ok();
            let Some((columns, frames)) = part.and_then(prepare) else {
                return walk.read_all(region, &mut count_line);
            };
            let read = walk.read_listed(region, frames, &mut count_line);
            if let Some(columns) = columns {
                columns.add_before(walk.position(), grouping, &mut table);
            }
            if table.is_full() {
                walk.stop();
            }
            read
        })?;
        Ok(Counts {
            groups: table.into_groups(),
            searched,
        })
    }
}

/// Counts the matching events of a frame. `values` is a buffer.
fn add_line(
    table: &mut Table,
    question: &Question,
    grouping: &Grouping,
    line: &[u8],
    values: &mut Vec<u8>,
) {
    let Ok(frame) = FrameView::parse_stored(line) else {
        return;
    };
    for event in frame.events().iter().filter(|it| question.matches(it)) {
        grouping.join_values(values, |field: &GroupField, values| {
            field.push_value(event, question.filter.rules(), values);
        });
        let step = (grouping.steps).map_or(0, |steps| steps.of_second(second_of(event.time())));
        table.add(values, step, 1);
    }
}

fn second_of(time: Timestamp) -> i64 {
    time.as_unix_micros().div_euclid(1_000_000)
}
