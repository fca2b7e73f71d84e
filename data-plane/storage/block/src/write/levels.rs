//! Maps rows to the values of a leaf column, and writes Parquet's repetition and definition levels.
//!
//! An *item* is a row of a top-level column, or an element of a list. A *slot* is a position in the levels: each item has one, and so
//! does each empty list.

#![expect(clippy::cast_possible_truncation, reason = "rows and slots are u32")]

use std::ops::Range;

use super::encoding::{put_run, put_with_length};
use crate::codec::ByteWriter;

/// The elements of a list column, which all of its leaves share.
pub(super) struct ListElements<'a> {
    /// The row of each element, in ascending order.
    rows: &'a [u32],
    slots: Vec<u32>,
}

impl<'a> ListElements<'a> {
    pub(super) fn new(rows: &'a [u32]) -> Self {
        let (mut previous, mut repeated) = (None, 0);
        let slot = |row: &u32| {
            repeated += u32::from(previous.replace(*row) == Some(*row));
            row + repeated
        };
        let slots = rows.iter().map(slot).collect();
        Self { rows, slots }
    }

    /// Returns the first slot of `row`, which `elements` elements precede.
    fn first_slot(&self, row: usize, elements: usize) -> usize {
        let repeated = |last: usize| (self.slots[last] - self.rows[last]) as usize;
        row + elements.checked_sub(1).map_or(0, repeated)
    }
}

/// Describes where the values of a leaf column are.
pub(super) struct Levels<'a> {
    pub(super) list: Option<&'a ListElements<'a>>,
    /// The items that have a value, in ascending order. `None` if all items have one.
    pub(super) present: Option<&'a [u32]>,
    pub(super) is_nullable: bool,
}

impl Levels<'_> {
    fn items_in(&self, rows: Range<usize>) -> Range<usize> {
        positions_in(self.list.map(|list| list.rows), rows)
    }

    /// Returns the positions of the values that belong to `rows`.
    pub(super) fn values_in(&self, rows: Range<usize>) -> Range<usize> {
        positions_in(self.present, self.items_in(rows))
    }

    fn item_of(&self, value: usize) -> usize {
        self.present.map_or(value, |items| items[value] as usize)
    }

    pub(super) fn row_of(&self, value: usize) -> usize {
        let item = self.item_of(value);
        self.list.map_or(item, |list| list.rows[item] as usize)
    }

    /// Writes the levels of a data page that covers `rows`, and returns the number of its slots.
    pub(super) fn put(&self, rows: Range<usize>, out: &mut ByteWriter) -> usize {
        let values = self.values_in(rows.clone());
        let Some(list) = self.list else {
            if self.is_nullable {
                let defined = values.clone().map(|value| self.item_of(value));
                put_levels(rows.clone(), 1, values.len(), defined, out);
            }
            return rows.len();
        };
        let items = self.items_in(rows.clone());
        let slots = list.first_slot(rows.start, items.start)..list.first_slot(rows.end, items.end);
        let slot = |item: usize| list.slots[item] as usize;
        let is_repeated = |item: &usize| list.rows[*item] == list.rows[item - 1];
        let repeated = items.clone().skip(1).filter(is_repeated).map(slot);
        put_levels(slots.clone(), 1, slots.len() - rows.len(), repeated, out);
        // An element has the definition level 1, and a value of a nullable leaf raises it to 2.
        let (max_level, values) = match self.is_nullable {
            true => (2, values),
            false => (1, 0..0),
        };
        let sum = items.len() + values.len();
        let defined = items.chain(values.map(|value| self.item_of(value)));
        put_levels(slots.clone(), max_level, sum, defined.map(slot), out);
        slots.len()
    }
}

/// Returns the positions of the `sorted` numbers that lie in `range`. `None` stands for all numbers from zero.
fn positions_in(sorted: Option<&[u32]>, range: Range<usize>) -> Range<usize> {
    let Some(sorted) = sorted else {
        return range;
    };
    let position = |limit: usize| sorted.partition_point(|it| (*it as usize) < limit);
    position(range.start)..position(range.end)
}

/// Writes a level for each of `slots`: the number of times that the slot occurs in `raised`, which has `sum` entries.
/// `max_level` is 1 or 2, so it is also the number of bits in a level.
fn put_levels(
    slots: Range<usize>,
    max_level: usize,
    sum: usize,
    raised: impl Iterator<Item = usize>,
    out: &mut ByteWriter,
) {
    put_with_length(out, |out| {
        if sum == 0 || sum == max_level * slots.len() {
            let level = sum.min(max_level) as u32;
            return put_run(level, slots.len(), max_level as u32, out);
        }
        let groups = slots.len().div_ceil(8);
        out.put_usize(groups << 1 | 1);
        let start = out.0.len();
        out.0.resize(start + groups * max_level, 0);
        let bytes = &mut out.0[start..];
        raised.for_each(|slot| {
            let bit = (slot - slots.start) * max_level;
            bytes[bit / 8] += 1 << (bit % 8);
        });
    });
}
