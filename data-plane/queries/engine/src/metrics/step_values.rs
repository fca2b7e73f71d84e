//! Stores cell values during aggregation, in an array or, if that would be too large, a hash table.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::partial::WeightedSum;
use super::sum::CompensatedSum;

/// Maximum number of cells in the array. With eight bytes per cell, that is 64 MiB.
const MAX_DENSE_CELLS: u64 = 8 << 20;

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

pub(super) struct StepValueTable<T> {
    dense: Vec<T>,
    sparse: HashMap<u64, T, FixedState>,
}

impl<T: StepValue> StepValueTable<T> {
    pub(super) fn new() -> Self {
        Self {
            dense: Vec::new(),
            sparse: HashMap::with_hasher(FixedState::with_seed(0x7461_6b74)),
        }
    }

    /// Prepares for cell indexes below `capacity`, and returns the array. If there are too many
    /// cells, moves them to the hash table and returns `None`.
    pub(super) fn reserve(&mut self, capacity: u64) -> Option<&mut [T]> {
        if capacity <= MAX_DENSE_CELLS && self.sparse.is_empty() {
            let capacity = usize::try_from(capacity).expect("a few million");
            if self.dense.len() < capacity {
                self.dense.resize(capacity, T::EMPTY);
            }
            return Some(&mut self.dense);
        }
        let used = (0..).zip(std::mem::take(&mut self.dense));
        self.sparse
            .extend(used.filter(|(_, number)| !number.is_empty()));
        None
    }

    /// Returns a cell of the hash table. Use it only after [`Self::reserve`] has returned `None`.
    pub(super) fn sparse_entry(&mut self, index: u64) -> &mut T {
        self.sparse.entry(index).or_insert(T::EMPTY)
    }

    /// Estimates the memory used after reserving `capacity` cells, in bytes.
    pub(super) fn memory_for_capacity(&self, capacity: u64) -> usize {
        let array = match usize::try_from(capacity) {
            Ok(capacity) if capacity as u64 <= MAX_DENSE_CELLS => capacity.max(self.dense.len()),
            _ => self.dense.len(),
        };
        array * size_of::<T>() + self.sparse.allocation_size()
    }

    /// Returns the number of non-empty cells.
    pub(super) fn len(&self) -> usize {
        let dense = self.dense.iter().filter(|number| !number.is_empty());
        dense.count() + self.sparse.len()
    }

    /// Returns the non-empty cells in ascending order of index.
    pub(super) fn into_sorted_entries(self) -> Vec<(u64, T)> {
        let mut used: Vec<(u64, T)> = if self.sparse.is_empty() {
            let capacity = (0..).zip(self.dense);
            capacity.filter(|(_, number)| !number.is_empty()).collect()
        } else {
            self.sparse.into_iter().collect()
        };
        if !used.is_sorted_by_key(|(index, _)| *index) {
            used.sort_unstable_by_key(|(index, _)| *index);
        }
        used
    }
}
