//! The numbers of a count, by group and step.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::ops::Range;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use tidings_encoding::Timestamp;
use tidings_filter::GroupField;

use super::steps::Steps;

/// How many numbers a count collects before it stops: one for each group and step. The last part of the history can add
/// about as many again.
pub const CELLS_MAX: usize = 50_000;
/// The same for the size of the groups' values.
const VALUES_BYTES_MAX: usize = 4 << 20;

/// How events are divided.
#[derive(Clone, Debug, Default)]
pub struct Grouping {
    /// Events with the same values of these fields form a group.
    pub by: Vec<GroupField>,
    /// Divides each group by time.
    pub steps: Option<Steps>,
}

/// Events with the same values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The values as JSON, separated by commas.
    pub values: Bytes,
    /// The number of events.
    pub count: u64,
    /// The beginning of each step that has events, and their number, in ascending order.
    pub steps: Vec<(Timestamp, u64)>,
}

/// The numbers that were collected so far.
pub(super) struct Table {
    steps: Option<Steps>,
    groups: Vec<Row>,
    /// The values of all groups. An allocation for each would take most of the time of a count by key.
    values: Vec<u8>,
    hasher: RandomState,
    /// The hash of each group's values, and its position in `groups`.
    positions: HashTable<(u64, usize)>,
    /// By group and step; empty without steps.
    cells: HashMap<(usize, i64), u64, RandomState>,
}

struct Row {
    /// In the table's `values`.
    values: Range<usize>,
    count: u64,
}

impl Grouping {
    /// Replaces `values` with those of a group. `push` adds the value of one field.
    pub(super) fn join_values(
        &self,
        values: &mut Vec<u8>,
        mut push: impl FnMut(&GroupField, &mut Vec<u8>),
    ) {
        values.clear();
        for field in &self.by {
            push(field, values);
            values.push(b',');
        }
        values.pop();
    }
}

impl Table {
    pub(super) fn new(grouping: &Grouping) -> Table {
        Table {
            steps: grouping.steps.clone(),
            groups: Vec::new(),
            values: Vec::new(),
            hasher: RandomState::default(),
            positions: HashTable::new(),
            cells: HashMap::default(),
        }
    }

    pub(super) fn add(&mut self, values: &[u8], step: i64, count: u64) {
        let hash = self.hasher.hash_one(values);
        let known = self.positions.find(hash, |&(other, group)| {
            other == hash && self.values[self.groups[group].values.clone()] == *values
        });
        let group = known.map(|(_, group)| *group).unwrap_or_else(|| {
            let (group, start) = (self.groups.len(), self.values.len());
            self.values.extend_from_slice(values);
            let values = start..self.values.len();
            self.groups.push(Row { values, count: 0 });
            self.positions.insert_unique(hash, (hash, group), |it| it.0);
            group
        });
        self.groups[group].count += count;
        if self.steps.is_some() {
            *self.cells.entry((group, step)).or_default() += count;
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.groups.len().max(self.cells.len()) > CELLS_MAX || self.values.len() > VALUES_BYTES_MAX
    }

    /// The groups, the largest first. Those of equal size are in the order of their values.
    pub(super) fn into_groups(self) -> Vec<Group> {
        let mut steps_of = Vec::new();
        if let Some(steps) = self.steps {
            steps_of.resize(self.groups.len(), Vec::new());
            for ((group, step), count) in self.cells {
                let time = Timestamp::from_unix_micros(steps.first_second(step) * 1_000_000);
                steps_of[group].push((time, count));
            }
        }
        let values = Bytes::from(self.values);
        let values_of = |group: usize| &values[self.groups[group].values.clone()];
        let mut order: Vec<_> = (self.groups.iter().enumerate())
            .map(|(group, row)| ((Reverse(row.count), prefix_of(values_of(group))), group))
            .collect();
        order.sort_unstable_by(|a, b| {
            (a.0.cmp(&b.0)).then_with(|| values_of(a.1).cmp(values_of(b.1)))
        });
        let group = |(_, group): (_, usize)| {
            let mut steps = steps_of
                .get_mut(group)
                .map(std::mem::take)
                .unwrap_or_default();
            steps.sort_unstable();
            let row = &self.groups[group];
            Group {
                values: values.slice(row.values.clone()),
                count: row.count,
                steps,
            }
        };
        order.into_iter().map(group).collect()
    }
}

/// A number that has the order of the first bytes. It decides most comparisons without a look at the values.
fn prefix_of(values: &[u8]) -> u64 {
    let byte = |at| values.get(at).copied().unwrap_or(0);
    u64::from_be_bytes(std::array::from_fn(byte))
}
