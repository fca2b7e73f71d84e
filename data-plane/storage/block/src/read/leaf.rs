//! Decodes selected rows of one Parquet leaf column, page by page.
//!
//! The `parquet` crate needs the footer, allocates a slot for every null, and does not return
//! dictionary codes. This decoder reads every encoding that a release has written (ADR 113).

use std::cell::OnceCell;

use bytes::Bytes;

use super::page::{Encoding, Page};
use super::passing_codes::{NULL_CODE, PassingCodes};
use super::plan::PlannedLeaf;
use super::rows::RowSelection;
use super::values::{ColumnValues, PageValues, dictionary_strings, shrink};
use super::{FetchedRanges, rle};
use crate::layout::LeafType;
use crate::scan::column::StoredPage;
use crate::write::PAGE_ROWS;

/// Maximum number of events or links in one page, which limits what a malformed page can allocate.
const MAX_SLOTS: usize = 1 << 26;

/// The values that the selected rows have in a leaf column.
#[derive(Debug)]
pub(super) struct LeafValues {
    /// The position of each value's row. Empty if every row has exactly one value.
    pub(super) positions: Vec<u32>,
    /// For a leaf of events or links, the number of each value's element within its row.
    pub(super) elements: Vec<u32>,
    pub(super) values: ColumnValues,
}

/// The selected rows whose codes pass a filter.
#[derive(Debug, Default)]
pub(super) struct PassingRows {
    pub(super) positions: Vec<u32>,
    /// The code of each row, or [`NULL_CODE`].
    pub(super) codes: Vec<u32>,
}

/// Where the values of a data page are.
#[derive(Debug, Default)]
struct Levels {
    /// The row within the page of each value. Empty if every row has exactly one value.
    rows: Vec<u32>,
    /// For a leaf of events or links, the number of each value's element within its row.
    elements: Vec<u32>,
}

/// Reads the fetched pages of one leaf column. Its methods return `None` for a malformed page.
#[derive(Debug)]
pub(super) struct LeafReader<'a> {
    pub(super) leaf: &'a PlannedLeaf,
    data: &'a FetchedRanges,
    dictionary: OnceCell<Option<Bytes>>,
}

impl<'a> LeafReader<'a> {
    pub(super) fn new(leaf: &'a PlannedLeaf, data: &'a FetchedRanges) -> Self {
        Self {
            leaf,
            data,
            dictionary: OnceCell::new(),
        }
    }

    /// Decodes the values of the selected rows.
    pub(super) fn decode(&self, selection: &RowSelection) -> Option<LeafValues> {
        let leaf = self.leaf;
        let pages = Vec::from_iter(leaf.stored.pages_with_values(selection));
        let is_sparse = leaf.is_nullable || leaf.is_in_list();

        // Allocate once, because growing the vectors would touch twice the memory.
        let capacity = if pages.is_empty() {
            0
        } else {
            leaf.value_count.min(selection.len())
        };
        let dictionary = match &leaf.stored.dictionary {
            Some(_) if pages.is_empty() => Some(Bytes::new()),
            Some(_) => Some(self.dictionary()?),
            None => None,
        };
        let mut out = LeafValues {
            positions: Vec::with_capacity(if is_sparse { capacity } else { 0 }),
            elements: Vec::new(),
            values: ColumnValues::new(leaf.leaf_type, dictionary, capacity),
        };

        let mut levels = Levels::default();
        let mut picks = Vec::new();
        let mut decoded_rows = 0;
        for stored in pages {
            let page = self.page(stored)?;
            let (count, content) = self.decode_levels(&page, stored, &mut levels)?;
            let positions = selection.positions_in(&stored.rows);
            let is_whole = positions.len() == stored.rows.len();
            decoded_rows += positions.len();

            picks.clear();
            if is_whole {
                let rows = levels.rows.iter();
                out.positions.extend(rows.map(|row| positions.start + row));
                out.elements.extend_from_slice(&levels.elements);
            } else if is_sparse {
                for (at, row) in (0_u32..).zip(&levels.rows) {
                    if let Some(position) = selection.position(stored.rows.start + row) {
                        picks.push(at);
                        out.positions.push(position);
                        out.elements.extend(levels.elements.get(at as usize));
                    }
                }
            } else {
                picks.extend(positions.map(|it| selection.row(it) - stored.rows.start));
            }

            if count > 0 && (is_whole || !picks.is_empty()) {
                let values = PageValues {
                    page: &page,
                    content,
                    count,
                    picks: (!is_whole).then_some(&picks[..]),
                };
                out.values.append(leaf.leaf_type, &values)?;
            }
        }

        out.positions = shrink(out.positions);
        (is_sparse || decoded_rows == selection.len()).then_some(out)
    }

    /// Whether each row has at most one value, which is stored as a code.
    pub(super) fn has_codes(&self) -> bool {
        let leaf = self.leaf;
        let is_coded = leaf.stored.dictionary.is_some() || leaf.leaf_type == LeafType::Bool;
        is_coded && !leaf.is_in_list()
    }

    /// Returns every code of the column, followed by [`NULL_CODE`] if the column is nullable.
    pub(super) fn all_codes(&self) -> Option<Vec<u32>> {
        let count = match self.leaf.leaf_type {
            LeafType::Bool => 2,
            LeafType::Text => dictionary_strings(&self.dictionary()?).count(),
            other => self.dictionary()?.len() / other.plain_size()?,
        };

        let null = self.leaf.is_nullable.then_some(NULL_CODE);
        let codes = Vec::from_iter((0..).take(count).chain(null));
        (!codes.is_empty()).then_some(codes)
    }

    /// Returns the values of rows that have these `codes`, which may include [`NULL_CODE`].
    #[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
    pub(super) fn values_of(&self, mut codes: Vec<u32>) -> Option<LeafValues> {
        let mut positions = Vec::new();
        if self.leaf.is_nullable {
            // Write every row, and advance only past those with a value, because a branch would be
            // unpredictable.
            positions.resize(codes.len(), 0);
            let mut count = 0;
            for position in 0..codes.len() {
                let code = codes[position];
                positions[count] = position as u32;
                codes[count] = code;
                count += usize::from(code != NULL_CODE);
            }
            positions.truncate(count);
            codes.truncate(count);
        }

        let values = match self.leaf.leaf_type {
            LeafType::Bool => ColumnValues::Booleans(codes),
            _ => ColumnValues::Codes(codes, self.dictionary()?),
        };
        Some(LeafValues {
            positions: shrink(positions),
            elements: Vec::new(),
            values,
        })
    }

    /// Finds the selected rows whose codes pass. Skips the pages for which `may_pass` is false.
    pub(super) fn filter(
        &self,
        selection: &RowSelection,
        passing: &PassingCodes,
        may_pass: impl Fn(usize) -> bool,
    ) -> Option<PassingRows> {
        let mut out = PassingRows::default();
        let mut levels = Levels::default();
        let mut codes = Vec::new();
        let mut scratch = Vec::new();

        for (number, stored) in self.leaf.stored.pages.iter().enumerate() {
            let positions = selection.positions_in(&stored.rows);
            if positions.is_empty() || !may_pass(number) {
                continue;
            }
            if !stored.has_values {
                if passing.passes_null() {
                    out.positions.extend(positions);
                    out.codes.resize(out.positions.len(), NULL_CODE);
                }
                continue;
            }

            self.decode_codes(stored, &mut levels, &mut codes)?;
            let has_nulls = codes.len() < stored.rows.len();
            let is_whole = positions.len() == stored.rows.len();

            // Most filters reject nulls, so they need to test only the rows with values.
            if has_nulls && is_whole && !passing.passes_null() {
                out.add(&codes, passing, |at| {
                    positions.start + levels.rows[at as usize]
                })?;
                continue;
            }

            if has_nulls {
                scratch.clear();
                scratch.resize(stored.rows.len(), NULL_CODE);
                for (row, code) in levels.rows.iter().zip(&codes) {
                    scratch[*row as usize] = *code;
                }
                std::mem::swap(&mut codes, &mut scratch);
            }
            if !is_whole {
                let rows = positions.clone().map(|it| selection.row(it));
                scratch.clear();
                scratch.extend(rows.map(|row| codes[(row - stored.rows.start) as usize]));
                std::mem::swap(&mut codes, &mut scratch);
            }
            out.add(&codes, passing, |at| positions.start + at)?;
        }
        Some(out)
    }

    /// Replaces `codes` by those of the non-null rows of a page.
    fn decode_codes(
        &self,
        stored: &StoredPage,
        levels: &mut Levels,
        codes: &mut Vec<u32>,
    ) -> Option<()> {
        let page = self.page(stored)?;
        let (count, content) = self.decode_levels(&page, stored, levels)?;

        codes.clear();
        match page.encoding {
            _ if count == 0 => Some(()),
            Encoding::Dictionary => rle::decode(content.get(1..)?, content[0], count, codes),
            Encoding::Rle => rle::decode(content.get(size_of::<u32>()..)?, 1, count, codes),
            _ => None,
        }
    }

    /// Decodes the levels of a data page. Returns the number of its values, and their bytes.
    fn decode_levels<'p>(
        &self,
        page: &'p Page,
        stored: &StoredPage,
        levels: &mut Levels,
    ) -> Option<(usize, &'p [u8])> {
        let rows = stored.rows.end - stored.rows.start;

        if self.leaf.is_in_list() {
            let content = decode_list_levels(page, rows, self.leaf.is_nullable, levels)?;
            Some((levels.rows.len(), content))
        } else if self.leaf.is_nullable {
            let (definitions, content) = split_levels(&page.body)?;
            rle::decode_non_null_rows(definitions, rows, &mut levels.rows)?;
            Some((levels.rows.len(), content))
        } else {
            Some((rows as usize, &page.body))
        }
    }

    fn dictionary(&self) -> Option<Bytes> {
        let decode = || Some(self.page(self.leaf.stored.dictionary.as_ref()?)?.body);
        self.dictionary.get_or_init(decode).clone()
    }

    fn page(&self, stored: &StoredPage) -> Option<Page> {
        let bytes = self.data.get(&stored.bytes).ok()?;
        Page::decode(&bytes, self.leaf.stored.is_compressed)
    }
}

impl PassingRows {
    /// Adds those of `codes` that pass. `position` maps an index in `codes` to its row's position.
    fn add(
        &mut self,
        codes: &[u32],
        passing: &PassingCodes,
        position: impl Fn(u32) -> u32,
    ) -> Option<()> {
        let mut buffer = [0; PAGE_ROWS];

        // The pages of the first release can have more rows than the buffer.
        for (first, codes) in (0_u32..).step_by(PAGE_ROWS).zip(codes.chunks(PAGE_ROWS)) {
            let found = passing.positions(codes, &mut buffer)?.iter();
            self.positions
                .extend(found.clone().map(|at| position(first + at)));
            self.codes.extend(found.map(|at| codes[*at as usize]));
        }
        Some(())
    }
}

/// Splits the length-prefixed levels from the bytes that follow them.
fn split_levels(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

/// Decodes the levels of a page of events or links with `rows` rows, and returns the bytes of its
/// values.
fn decode_list_levels<'p>(
    page: &'p Page,
    rows: u32,
    is_nullable: bool,
    out: &mut Levels,
) -> Option<&'p [u8]> {
    (page.slots <= MAX_SLOTS).then_some(())?;
    let (repetitions, rest) = split_levels(&page.body)?;
    let (definitions, content) = split_levels(rest)?;

    // A repeated slot continues the list of the slot before it.
    let mut repeated = Vec::new();
    rle::for_each_nonzero_level(repetitions, 1, page.slots, |slot, _| repeated.push(slot))?;
    if page.slots - repeated.len() != rows as usize || repeated.first() == Some(&0) {
        return None;
    }

    // An element has the definition level 1, and a value of a nullable leaf raises it to 2.
    let max_level: u32 = if is_nullable { 2 } else { 1 };
    let mut repeated = repeated.into_iter().peekable();
    let mut repeats = 0;
    let mut element = 0;
    let mut last_row = None;

    out.rows.clear();
    out.elements.clear();
    rle::for_each_nonzero_level(
        definitions,
        max_level as usize,
        page.slots,
        |slot, level| {
            while repeated.next_if(|it| *it <= slot).is_some() {
                repeats += 1;
            }

            let row = slot - repeats;
            element = if last_row == Some(row) {
                element + 1
            } else {
                0
            };
            last_row = Some(row);

            if level == max_level {
                out.rows.push(row);
                out.elements.push(element);
            }
        },
    )?;
    Some(content)
}

#[cfg(test)]
mod tests;
