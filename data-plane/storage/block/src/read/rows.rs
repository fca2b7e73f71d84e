//! Selections of a row group's rows, and the rows of its traces.

use std::cell::OnceCell;
use std::ops::Range;

/// The rows that a read decodes. A row's *position* is its number among the selected rows.
#[derive(Debug)]
pub(crate) struct RowSelection {
    total: u32,
    /// The selected rows in ascending order, or `None` if all are selected.
    rows: Option<Vec<u32>>,
    /// For each 64 rows, a bit for each selected one, and the number of selected rows before them.
    ranks: OnceCell<Vec<(u64, u32)>>,
}

impl RowSelection {
    /// Selects the ascending `rows` among `total` rows, or all of them.
    pub(crate) fn new(total: u32, rows: Option<Vec<u32>>) -> Self {
        Self {
            total,
            rows: rows.filter(|rows| rows.len() < total as usize),
            ranks: OnceCell::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.as_ref().map_or(self.total as usize, Vec::len)
    }

    /// Returns the selected rows, or `None` if all are selected.
    pub(crate) fn listed(&self) -> Option<&[u32]> {
        self.rows.as_deref()
    }

    pub(crate) fn into_rows(self) -> Vec<u32> {
        self.rows.unwrap_or_else(|| (0..self.total).collect())
    }

    /// Returns the row at a position.
    #[inline]
    pub(crate) fn row(&self, position: u32) -> u32 {
        self.rows
            .as_ref()
            .map_or(position, |rows| rows[position as usize])
    }

    /// Returns the positions of the selected rows within `rows`.
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    pub(crate) fn positions_in(&self, rows: &Range<u32>) -> Range<u32> {
        let Some(selected) = &self.rows else {
            return rows.clone();
        };

        let position = |row: u32| selected.partition_point(|it| *it < row) as u32;
        position(rows.start)..position(rows.end)
    }

    /// Returns the position of `row`, if it is selected.
    #[inline]
    pub(crate) fn position(&self, row: u32) -> Option<u32> {
        let Some(selected) = &self.rows else {
            return (row < self.total).then_some(row);
        };

        let ranks = self.ranks.get_or_init(|| build_ranks(selected));
        let (bits, before) = ranks.get(row as usize / 64)?;
        let bit = 1 << (row % 64);
        (bits & bit != 0).then(|| before + (bits & (bit - 1)).count_ones())
    }
}

fn build_ranks(rows: &[u32]) -> Vec<(u64, u32)> {
    let words = rows.last().map_or(0, |last| *last as usize / 64 + 1);
    let mut ranks = vec![(0_u64, 0); words];
    for row in rows {
        ranks[*row as usize / 64].0 |= 1 << (row % 64);
    }

    let mut count = 0;
    for (bits, before) in &mut ranks {
        *before = count;
        count += bits.count_ones();
    }
    ranks
}

/// The rows of each trace of a row group. Traces have their numbers in the stripe's trace table.
#[derive(Debug)]
pub struct TraceBounds {
    first_trace: u32,
    /// The first row of each trace within the row group, followed by the number of rows.
    first_rows: Vec<u32>,
}

impl TraceBounds {
    /// `first_rows` must begin with 0, and must not descend.
    pub(crate) fn new(first_trace: u32, first_rows: Vec<u32>) -> Self {
        Self {
            first_trace,
            first_rows,
        }
    }

    /// Returns the numbers of the row group's traces.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "trace numbers are u32")]
    pub fn traces(&self) -> Range<u32> {
        self.first_trace..self.first_trace + (self.first_rows.len() - 1) as u32
    }

    /// Returns the rows of a trace.
    ///
    /// # Panics
    /// When the row group has no such trace.
    #[must_use]
    pub fn rows(&self, trace: u32) -> Range<u32> {
        let at = (trace - self.first_trace) as usize;
        self.first_rows[at]..self.first_rows[at + 1]
    }

    /// Returns the rows of those of the ascending `traces` that are in the row group.
    #[must_use]
    pub fn rows_of(&self, traces: &[u32]) -> Vec<u32> {
        let own = self.traces();
        let mut rows = Vec::new();
        for trace in traces.iter().filter(|trace| own.contains(trace)) {
            rows.extend(self.rows(*trace));
        }
        rows
    }

    /// Returns all rows of the traces that have any of the ascending `rows`.
    #[must_use]
    pub fn whole_traces(&self, rows: &[u32]) -> Vec<u32> {
        let traces = self.count_rows(Some(rows)).into_iter();
        self.rows_of(&Vec::from_iter(traces.map(|(trace, _)| trace)))
    }

    /// Returns each trace that has any of the ascending `rows`, and how many of them it has.
    /// `None` stands for all rows.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    pub fn count_rows(&self, rows: Option<&[u32]>) -> Vec<(u32, u32)> {
        let Some(mut rows) = rows else {
            let sizes = self.first_rows.windows(2).map(|ends| ends[1] - ends[0]);
            return Vec::from_iter(self.traces().zip(sizes));
        };

        let ends = &self.first_rows[1..];
        let mut counts = Vec::new();
        let mut at = 0;
        while let Some(row) = rows.first() {
            // The next trace is usually near, so search in steps before searching one by one.
            while ends.get(at + 16).is_some_and(|end| end <= row) {
                at += 16;
            }
            while ends.get(at).is_some_and(|end| end <= row) {
                at += 1;
            }
            let Some(end) = ends.get(at) else {
                break;
            };

            let taken = take_rows_below(&mut rows, *end);
            counts.push((self.first_trace + at as u32, taken.len() as u32));
        }
        counts
    }

    pub(crate) fn memory(&self) -> usize {
        size_of_val(&self.first_rows[..])
    }
}

/// Removes the rows that are below `end` from the front of the ascending `rows`, and returns them.
#[inline]
fn take_rows_below<'a>(rows: &mut &'a [u32], end: u32) -> &'a [u32] {
    // If the rows have no gaps, one comparison finds their number.
    let max = rows.first().map_or(0, |first| end.saturating_sub(*first)) as usize;
    let count = match rows.get(max.wrapping_sub(1)) {
        Some(last) if *last < end => max,
        _ => rows.iter().take_while(|row| **row < end).count(),
    };

    let taken;
    (taken, *rows) = rows.split_at(count);
    taken
}
