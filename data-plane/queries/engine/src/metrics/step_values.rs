//! Stores cell values during aggregation, in an array or, if that would be too large, a hash table.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::partial::WeightedSum;
use super::sum::CompensatedSum;

/// Maximum number of cells in an array, or of pages in a directory. With eight bytes per cell, that
/// is 64 MiB.
const MAX_ARRAY_LENGTH: u64 = 8 << 20;
const PAGE_CELLS: usize = 16;
const NO_PAGE: u32 = u32::MAX;

/// The value of a cell. A special value marks a cell to which nothing has been added.
pub(super) trait StepValue: Copy {
    const EMPTY: Self;
    fn is_empty(&self) -> bool;
}

/// A weighted count of spans.
impl StepValue for f64 {
    const EMPTY: Self = 0.0;
    fn is_empty(&self) -> bool {
        *self == 0.0
    }
}

/// An unweighted count of spans.
impl StepValue for u32 {
    const EMPTY: Self = 0;
    fn is_empty(&self) -> bool {
        *self == 0
    }
}

/// A minimum or maximum. `NaN` means that there is no value yet.
#[derive(Clone, Copy)]
pub(super) struct Extremum(pub(super) f64);

impl StepValue for Extremum {
    const EMPTY: Self = Self(f64::NAN);
    fn is_empty(&self) -> bool {
        self.0.is_nan()
    }
}

impl StepValue for WeightedSum {
    const EMPTY: Self = Self {
        sum: CompensatedSum {
            high: 0.0,
            low: 0.0,
        },
        weight: 0.0,
    };
    fn is_empty(&self) -> bool {
        self.weight == 0.0
    }
}

/// Gives access to cells by their index.
pub(super) trait Cells<T> {
    fn cell(&mut self, index: u64) -> &mut T;
}

impl<T> Cells<T> for [T] {
    #[inline]
    fn cell(&mut self, index: u64) -> &mut T {
        &mut self[array_index(index)]
    }
}

/// An array of cells whose pages are allocated on first use. Histograms use few of their buckets,
/// and those are mostly adjacent.
pub(super) struct PagedCells<T> {
    /// The position in `pages` of each page, or [`NO_PAGE`].
    directory: Vec<u32>,
    pages: Vec<[T; PAGE_CELLS]>,
}

impl<T: StepValue> Cells<T> for PagedCells<T> {
    #[inline]
    fn cell(&mut self, index: u64) -> &mut T {
        let index = array_index(index);
        let page = &mut self.directory[index / PAGE_CELLS];
        if *page == NO_PAGE {
            *page = u32::try_from(self.pages.len()).expect("a few million pages");
            self.pages.push([T::EMPTY; PAGE_CELLS]);
        }
        &mut self.pages[*page as usize][index % PAGE_CELLS]
    }
}

pub(super) type SparseCells<T> = HashMap<u64, T, FixedState>;

impl<T: StepValue> Cells<T> for SparseCells<T> {
    fn cell(&mut self, index: u64) -> &mut T {
        self.entry(index).or_insert(T::EMPTY)
    }
}

pub(super) enum StepValueTable<T> {
    Dense(Vec<T>),
    Paged(PagedCells<T>),
    Sparse(SparseCells<T>),
}

impl<T: StepValue> StepValueTable<T> {
    /// Returns an empty table for steps of `width` cells.
    pub(super) fn new(width: u32) -> Self {
        match width {
            1 => Self::Dense(Vec::new()),
            _ => Self::Paged(PagedCells {
                directory: Vec::new(),
                pages: Vec::new(),
            }),
        }
    }

    /// Prepares for cell indexes below `capacity`. If they are too many, moves the cells to a hash
    /// table.
    pub(super) fn reserve(&mut self, capacity: u64) {
        match (self.array_length(capacity), &mut *self) {
            (Some(length), Self::Dense(cells)) => cells.resize(length, T::EMPTY),
            (Some(length), Self::Paged(cells)) => cells.directory.resize(length, NO_PAGE),
            (_, Self::Sparse(_)) => {}
            (None, _) => {
                let mut sparse = SparseCells::with_hasher(FixedState::with_seed(0x7461_6b74));
                self.for_each(|index, value| *sparse.cell(index) = value);
                *self = Self::Sparse(sparse);
            }
        }
    }

    /// Returns the length of the array or directory for `capacity` cells, or `None` if the cells
    /// belong in a hash table.
    fn array_length(&self, capacity: u64) -> Option<usize> {
        let needed = match self {
            Self::Dense(_) => capacity,
            Self::Paged(_) => capacity.div_ceil(PAGE_CELLS as u64),
            Self::Sparse(_) => return None,
        };
        (needed <= MAX_ARRAY_LENGTH).then(|| array_index(needed))
    }

    /// Estimates the memory used after reserving `capacity` cells, in bytes.
    pub(super) fn memory_for_capacity(&self, capacity: u64) -> usize {
        let length = self.array_length(capacity);
        match self {
            Self::Dense(cells) => length.unwrap_or(cells.len()) * size_of::<T>(),
            Self::Paged(cells) => {
                length.unwrap_or(cells.directory.len()) * size_of::<u32>()
                    + cells.pages.capacity() * size_of::<[T; PAGE_CELLS]>()
            }
            Self::Sparse(cells) => cells.allocation_size(),
        }
    }

    /// Returns the number of non-empty cells.
    pub(super) fn len(&self) -> usize {
        let count = |cells: &[T]| cells.iter().filter(|value| !value.is_empty()).count();
        match self {
            Self::Dense(cells) => count(cells),
            Self::Paged(cells) => count(cells.pages.as_flattened()),
            Self::Sparse(cells) => cells.len(),
        }
    }

    /// Visits the non-empty cells in ascending order of index.
    pub(super) fn for_each(&self, mut visit: impl FnMut(u64, T)) {
        match self {
            Self::Dense(cells) => {
                for (index, value) in (0..).zip(cells).filter(|(_, value)| !value.is_empty()) {
                    visit(index, *value);
                }
            }
            Self::Paged(cells) => {
                for (first, page) in (0..).step_by(PAGE_CELLS).zip(&cells.directory) {
                    if let Some(page) = cells.pages.get(*page as usize) {
                        visit_page(first, page, &mut visit);
                    }
                }
            }
            Self::Sparse(cells) => {
                let used = cells.iter().filter(|(_, value)| !value.is_empty());
                let mut used = Vec::from_iter(used.map(|(index, value)| (*index, *value)));
                used.sort_unstable_by_key(|(index, _)| *index);
                for (index, value) in used {
                    visit(index, value);
                }
            }
        }
    }
}

/// Visits the non-empty cells of a page. A bit set avoids an unpredictable branch for each cell.
#[inline]
fn visit_page<T: StepValue>(first: u64, page: &[T; PAGE_CELLS], visit: &mut impl FnMut(u64, T)) {
    let mut used = 0_u32;
    for (at, value) in page.iter().enumerate() {
        used |= u32::from(!value.is_empty()) << at;
    }

    while used != 0 {
        let at = used.trailing_zeros();
        visit(first + u64::from(at), page[at as usize % PAGE_CELLS]);
        used &= used - 1;
    }
}

#[inline]
fn array_index(index: u64) -> usize {
    usize::try_from(index).expect("a few million")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_keeps_its_cells_when_it_outgrows_its_array() {
        for width in [1, 64] {
            let mut table = StepValueTable::<u32>::new(width);
            for (capacity, index) in [(64, 17), (128, 100), (128, 17), (1 << 40, 1 << 39)] {
                table.reserve(capacity);
                match &mut table {
                    StepValueTable::Dense(cells) => *cells.cell(index) += 1,
                    StepValueTable::Paged(cells) => *cells.cell(index) += 1,
                    StepValueTable::Sparse(cells) => *cells.cell(index) += 1,
                }
            }

            let mut cells = Vec::new();
            table.for_each(|index, count| cells.push((index, count)));
            assert_eq!(cells, [(17, 2), (100, 1), (1 << 39, 1)]);
        }
    }
}
