//! Divides events of a part into cells, by one field after the other.

use std::collections::HashMap;

use fixedbitset::FixedBitSet;
use foldhash::fast::RandomState;

use crate::index::Chunk;

/// Up to this many combinations of values all get a cell. Of more, only those that occur do.
const DENSE_CELLS_MAX: usize = 1 << 17;

/// Events with the same numbers for all fields are in the same cell. A count reuses the lists for all its parts.
#[derive(Default)]
pub(super) struct Cells {
    events: Vec<u32>,
    /// The cell of each event, which is below `cell_end`.
    cells: Vec<u32>,
    cell_end: usize,
    /// A buffer for the numbers of one field.
    numbers: Vec<u32>,
}

impl Cells {
    /// Replaces the events. [`join`](Self::join) must follow.
    pub(super) fn set_events(&mut self, events: &FixedBitSet) {
        self.events.clear();
        Chunk::all_of(events).for_each(|chunk| chunk.push_events(&mut self.events));
    }

    /// Puts all events into one cell.
    pub(super) fn join(&mut self) {
        self.cells.clear();
        self.cells.resize(self.events.len(), 0);
        self.cell_end = 1;
    }

    /// Divides the cells by a field. `write` gives each event a number, and returns a number above all of them.
    pub(super) fn divide(&mut self, write: impl FnOnce(&[u32], &mut [u32]) -> usize) {
        if self.cell_end == 1 {
            self.cell_end = write(&self.events, &mut self.cells);
            return;
        }
        self.numbers.resize(self.events.len(), 0);
        let number_end = write(&self.events, &mut self.numbers);
        let pairs = self.cells.iter_mut().zip(&self.numbers);
        self.cell_end = self.cell_end.saturating_mul(number_end);
        if self.cell_end <= DENSE_CELLS_MAX {
            pairs.for_each(|(cell, number)| *cell = *cell * number_end as u32 + number);
        } else {
            let mut occurring: HashMap<(u32, u32), u32, RandomState> = HashMap::default();
            for (cell, number) in pairs {
                let next = occurring.len() as u32;
                *cell = *occurring.entry((*cell, *number)).or_insert(next);
            }
            self.cell_end = occurring.len();
        }
    }

    /// The first event of each cell that has events, and their number.
    pub(super) fn counts(&self) -> Vec<(usize, u32)> {
        let (mut counts, mut firsts) = (vec![0_u32; self.cell_end], Vec::new());
        for (cell, event) in self.cells.iter().zip(&self.events) {
            let count = &mut counts[*cell as usize];
            if *count == 0 {
                firsts.push((*event, *cell));
            }
            *count += 1;
        }
        let with_count = |(event, cell): (u32, u32)| (event as usize, counts[cell as usize]);
        firsts.into_iter().map(with_count).collect()
    }
}
