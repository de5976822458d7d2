//! Attempt counts for more keys than fit in the CPU cache.
//!
//! ```text
//!   key ──low bits──▶ │ key, attempts │ empty │ key, attempts │ …      linear probing
//! ```
//!
//! A cell holds its key and count, so a lookup misses the cache once. The table is at most three
//! quarters full.

use super::DrawKey;

/// An open-addressing table of the number of attempts per key.
#[derive(Clone, Debug)]
pub(super) struct LargeCounts {
    /// The length is a power of two.
    cells: Vec<Cell>,
    len: usize,
}

#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed(4))]
struct Cell {
    key: u64,
    /// Zero if the cell is empty.
    attempts: u32,
}

impl LargeCounts {
    /// Creates a table from keys and the zero-based numbers of their latest attempts.
    pub(super) fn of(latest: &[(DrawKey, u32)]) -> Self {
        let cells = latest.iter().map(|&(key, nth)| Cell { key: key.0, attempts: nth + 1 });
        Self::with_cells(cells, latest.len())
    }

    fn with_cells(cells: impl Iterator<Item = Cell>, len: usize) -> Self {
        let mut table = Self { cells: vec![Cell::default(); (2 * len).next_power_of_two()], len };
        cells.for_each(|cell| *table.cell(cell.key) = cell);
        table
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn clear(&mut self) {
        self.cells.fill(Cell::default());
        self.len = 0;
    }

    /// Counts an attempt for `key` and returns its zero-based number.
    #[inline(never)]
    pub(super) fn next(&mut self, key: DrawKey) -> u32 {
        let cell = self.cell(key.0);
        let nth = cell.attempts;
        *cell = Cell { key: key.0, attempts: nth + 1 };
        self.len += usize::from(nth == 0);
        if 4 * self.len >= 3 * self.cells.len() {
            self.grow();
        }
        nth
    }

    /// Returns the cell of `key`, or the empty one in which it belongs.
    #[inline]
    fn cell(&mut self, key: u64) -> &mut Cell {
        let mask = self.cells.len() - 1;
        let mut index = key as usize & mask;
        while self.cells[index].key != key && self.cells[index].attempts != 0 {
            index = (index + 1) & mask;
        }
        &mut self.cells[index]
    }

    #[cold]
    fn grow(&mut self) {
        let used = self.cells.iter().copied().filter(|cell| cell.attempts != 0);
        *self = Self::with_cells(used, self.len);
    }
}
