//! Counts events from the columns of an index, and reads only those of which it does not know enough.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use fixedbitset::FixedBitSet;
use foldhash::fast::RandomState;
use tidings_encoding::{EventView, Index};
use tidings_filter::{Filter, GroupField};

use super::cells::Cells;
use super::steps::Steps;
use super::table::{Grouping, Table};
use crate::index::{Column, FieldValues, FrameColumn, PartReader, Plan, Shape, Shapes, Unusable};
use crate::question::Question;

/// What a count needs of each part.
pub(super) struct CountPlan<'a> {
    plan: Plan<'a>,
    filter: &'a Filter,
    groupings: &'a [Grouping],
    /// Those of the filter's values, and then those of the groupings, that need a [`FieldValues`].
    value_fields: Vec<&'a GroupField>,
}

/// The events of a part that match for certain, and the columns with their groups and steps.
pub(super) struct ColumnCount<'a> {
    plan: &'a CountPlan<'a>,
    /// They match unless `values` rule them out.
    events: FixedBitSet,
    /// Those of them that lack one of `values`, until they are read.
    unread: FixedBitSet,
    has_learned: bool,
    values: Vec<FieldValues<'a>>,
    frames: FrameColumn,
    shapes: Arc<Shapes>,
    shape_column: Column,
    /// Empty unless a grouping has the node.
    nodes: Column,
    node_names: Arc<Vec<String>>,
    /// Seconds after `first_second`. Empty without steps.
    times: Column,
    first_second: i64,
}

impl<'a> CountPlan<'a> {
    pub(super) fn new(question: &'a Question, groupings: &'a [Grouping]) -> CountPlan<'a> {
        use GroupField::{Change, Node, Severity, Subject};
        let filter = &question.filter;
        let grouped = groupings.iter().flat_map(|it| &it.by);
        let mut value_fields = Vec::new();
        for field in filter.values().fields().chain(grouped.clone()) {
            if !is_in_columns(field) && !value_fields.contains(&field) {
                value_fields.push(field);
            }
        }
        let mut plan = Plan::new(question);
        plan.leave_values_to_caller(&value_fields);
        plan.uses_derived_values = (grouped.chain(value_fields.iter().copied()))
            .any(|it| matches!(it, Change | Node | Severity | Subject));
        CountPlan {
            plan,
            filter,
            groupings,
            value_fields,
        }
    }
}

impl<'a> ColumnCount<'a> {
    /// Returns what can be counted from columns, and the frames that must be read.
    pub(super) fn new(
        part: &'a PartReader<'a>,
        plan: &'a CountPlan<'a>,
        frames: &Range<Index>,
    ) -> Result<(Option<ColumnCount<'a>>, Vec<Index>), Unusable> {
        let Some(selection) = part.select(&plan.plan, frames)? else {
            return Ok((None, Vec::new()));
        };
        let (mut events, mut to_read) = (selection.certain, selection.uncertain);
        let (frames, mut values) = (part.frames()?, Vec::new());
        if events.is_clear() {
            return Ok((None, frames.frames_of(&to_read)));
        }
        for field in &plan.value_fields {
            let of_field = FieldValues::new(part, field, &plan.plan, &events)?;
            apply_filter(plan.filter, &of_field, &mut events);
            values.push(of_field);
        }
        let mut unread = FixedBitSet::with_capacity(events.len());
        for of_field in &values {
            unread.union_with(&of_field.unknown_of(&events));
        }
        to_read.union_with(&unread);
        let to_read = frames.frames_of(&to_read);
        let mut count = ColumnCount {
            plan,
            events,
            unread,
            has_learned: false,
            values,
            frames,
            shapes: part.shapes()?,
            shape_column: part.shape_column()?,
            nodes: Column::default(),
            node_names: Arc::default(),
            times: Column::default(),
            first_second: part.seconds().start,
        };
        if (plan.groupings.iter()).any(|it| it.by.contains(&GroupField::Node)) {
            (count.nodes, count.node_names) = (part.node_column()?, part.node_names()?);
        }
        if plan.groupings.iter().any(|it| it.steps.is_some()) {
            count.times = part.time_column()?;
        }
        Ok((Some(count), to_read))
    }

    /// The number of a frame's first event.
    pub(super) fn first_event(&self, frame: Index) -> usize {
        self.frames.first_event(frame)
    }

    /// Records the values of an event that was read. Returns false if the columns will not count it.
    pub(super) fn take_over(&mut self, number: usize, event: &EventView<'_>) -> bool {
        if !self.unread.contains(number) {
            return self.events.contains(number);
        }
        let rules = self.plan.filter.rules();
        let is_known = (self.values.iter_mut()).all(|it| it.learn(number, event, rules));
        self.unread.set(number, !is_known);
        self.has_learned = true;
        is_known
    }

    /// Adds the events of the frames before `end` to the table of each grouping.
    pub(super) fn add_before(mut self, end: Index, cells: &mut Cells, tables: &mut [Table]) {
        self.events.remove_range(self.frames.first_event(end)..);
        self.events.difference_with(&self.unread);
        if self.has_learned {
            for values in &mut self.values {
                values.save();
                apply_filter(self.plan.filter, values, &mut self.events);
            }
        }
        if self.events.is_clear() {
            return;
        }
        cells.set_events(&self.events);
        // One count by shapes serves all facets of their fields.
        let (mut json, mut by_shape) = (Vec::new(), None);
        for (grouping, table) in self.plan.groupings.iter().zip(tables) {
            let counts = match grouping.steps.is_none() && grouping.by.iter().all(Shape::has) {
                true => &*by_shape.get_or_insert_with(|| self.count_by_shape(cells)),
                false => &self.count_by(grouping, cells),
            };
            for &(event, count) in counts {
                grouping.join_values(&mut json, |field, json| self.push_value(field, event, json));
                let second = || self.first_second + self.times.get(event) as i64;
                let step = (grouping.steps.as_ref()).map_or(0, |steps| steps.of_second(second()));
                table.add(&json, step, u64::from(count));
            }
        }
    }

    fn count_by_shape(&self, cells: &mut Cells) -> Vec<(usize, u32)> {
        cells.join();
        cells.divide(|events, numbers| {
            (self.shape_column).gather(events, numbers, |shape| shape as u32);
            self.shapes.shapes.len()
        });
        cells.counts()
    }

    fn count_by(&self, grouping: &Grouping, cells: &mut Cells) -> Vec<(usize, u32)> {
        cells.join();
        for field in &grouping.by {
            cells.divide(|events, numbers| self.number_values(field, events, numbers));
        }
        if let Some(steps) = &grouping.steps {
            cells.divide(|events, numbers| self.number_steps(steps, events, numbers));
        }
        cells.counts()
    }

    fn values_of(&self, field: &GroupField) -> Option<&FieldValues<'a>> {
        self.values.iter().find(|it| it.field() == field)
    }

    /// Gives events with different values different numbers, see [`Cells::divide`].
    fn number_values(&self, field: &GroupField, events: &[u32], numbers: &mut [u32]) -> usize {
        if let Some(values) = self.values_of(field) {
            let of_event = values.numbers();
            for (number, event) in numbers.iter_mut().zip(events) {
                *number = of_event[*event as usize].into();
            }
            return values.number_end();
        }
        if *field == GroupField::Node {
            self.nodes.gather(events, numbers, |node| node as u32);
            return self.node_names.len();
        }
        let mut known: HashMap<&str, u32, RandomState> = HashMap::default();
        let mut of_shape = Vec::with_capacity(self.shapes.shapes.len());
        for shape in &self.shapes.shapes {
            let next = known.len() as u32;
            of_shape.push(*known.entry(shape.text_of(field)).or_insert(next));
        }
        (self.shape_column).gather(events, numbers, |shape| of_shape[shape as usize]);
        known.len()
    }

    /// The same for steps.
    fn number_steps(&self, steps: &Steps, events: &[u32], numbers: &mut [u32]) -> usize {
        let mut known: HashMap<i64, u32, RandomState> = HashMap::default();
        // Most events are in the same step as the one before, which saves a division.
        let (mut number, mut seconds) = (0, 0..0);
        self.times.gather(events, numbers, |time| {
            let second = self.first_second + time as i64;
            if !seconds.contains(&second) {
                (number, seconds) = number_step(steps, second, &mut known);
            }
            number
        });
        known.len()
    }

    /// Appends what [`GroupField::push_value`] appends for the event.
    fn push_value(&self, field: &GroupField, event: usize, json: &mut Vec<u8>) {
        let of_shape = || {
            let shape = &self.shapes.shapes[self.shape_column.get(event) as usize];
            shape.text_of(field)
        };
        match (self.values_of(field), field) {
            (Some(values), _) => json.extend_from_slice(values.json_of(event)),
            (None, GroupField::Node) => {
                GroupField::push_text(&self.node_names[self.nodes.get(event) as usize], json);
            }
            (None, GroupField::Change) => json.extend_from_slice(of_shape().as_bytes()),
            (None, _) => GroupField::push_text(of_shape(), json),
        }
    }
}

/// The number of a second's step among the `known` ones, and its seconds. Inlined, it would slow the loop over all events.
#[cold]
#[inline(never)]
fn number_step(
    steps: &Steps,
    second: i64,
    known: &mut HashMap<i64, u32, RandomState>,
) -> (u32, Range<i64>) {
    let (step, next) = (steps.of_second(second), known.len() as u32);
    let seconds = steps.first_second(step)..steps.first_second(step + 1);
    (*known.entry(step).or_insert(next), seconds)
}

/// Whether every index has the values of this field.
pub(super) fn is_in_columns(field: &GroupField) -> bool {
    Shape::has(field) || *field == GroupField::Node
}

/// Removes the events of which a known value is excluded, or not included.
fn apply_filter(filter: &Filter, values: &FieldValues<'_>, events: &mut FixedBitSet) {
    let field = values.field();
    if filter.values().has(field) {
        values.retain(events, |json| filter.values().accepts(field, json));
    }
}
