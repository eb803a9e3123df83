//! The waiting positions of one message group, in order.

use std::collections::VecDeque;
use std::ops::{Deref, Range};

use crate::size::{release_unused, reserve_one};
use crate::snapshot::{Rows, UnchangedRange, Writer};

/// The group's positions within an aligned range of this length share a snapshot row.
const POSITIONS_PER_ROW: u64 = 1 << 16;

/// Reads go through `Deref`.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    positions: VecDeque<u64>,
    unchanged_rows: UnchangedRange,
}

impl Waiting {
    pub(super) fn insert(&mut self, position: u64) {
        self.unchanged_rows
            .mark_changed(position / POSITIONS_PER_ROW);
        reserve_one(&mut self.positions);
        match self.positions.back() {
            Some(last) if *last > position => {
                self.positions.insert(self.index_of(position), position)
            }
            _ => self.positions.push_back(position),
        }
    }

    pub(super) fn remove_at(&mut self, index: usize) -> Option<u64> {
        let position = self.positions.remove(index)?;
        self.unchanged_rows
            .mark_changed(position / POSITIONS_PER_ROW);
        release_unused(&mut self.positions);
        Some(position)
    }

    /// Removes the positions in a range, and passes each to `removed`. Returns their number.
    pub(super) fn remove_range(&mut self, range: &Range<u64>, mut removed: impl FnMut(u64)) -> u64 {
        let indexes = self.index_of(range.start)..self.index_of(range.end);
        for position in self.positions.drain(indexes.clone()) {
            self.unchanged_rows
                .mark_changed(position / POSITIONS_PER_ROW);
            removed(position);
        }
        release_unused(&mut self.positions);
        indexes.len() as u64
    }

    fn index_of(&self, position: u64) -> usize {
        self.positions
            .partition_point(|waiting| *waiting < position)
    }

    /// Writes the changed rows: the group's name, a count, the first position and the distances to the next ones.
    pub(super) fn encode(&self, rows: &mut Rows, name: &str) {
        let row_of = |position: &u64| position / POSITIONS_PER_ROW;
        let extent = self.front().map_or(0, row_of)..self.back().map_or(0, |last| row_of(last) + 1);
        rows.put_sequence((), &self.unchanged_rows, extent, |rows, changed| {
            let mut start = self.index_of(changed.start * POSITIONS_PER_ROW);
            while let Some(row) = self.get(start).map(row_of).filter(|row| *row < changed.end) {
                let end = self.index_of((row + 1) * POSITIONS_PER_ROW);
                rows.write(row, |w| write_row(w, name, self.range(start..end)));
                start = end;
            }
        });
    }
}

fn write_row<'a>(w: &mut Writer, name: &str, positions: impl ExactSizeIterator<Item = &'a u64>) {
    w.bytes(name.as_bytes());
    w.u64(positions.len() as u64);
    let mut last = 0;
    for position in positions {
        w.u64(position - std::mem::replace(&mut last, *position));
    }
}

/// Writes the row of a group with one waiting position, including the name in its key.
pub(super) fn encode_single(rows: &mut Rows, name: &str, position: u64) {
    rows.write((name, position / POSITIONS_PER_ROW), |w| {
        write_row(w, name, [position].iter())
    });
}

impl Deref for Waiting {
    type Target = VecDeque<u64>;

    fn deref(&self) -> &Self::Target {
        &self.positions
    }
}
