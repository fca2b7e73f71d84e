//! Assigns rows to groups by combining the codes of the `by` fields, one field at a time, into a
//! small integer.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use takt_trace::Value;

use super::codes::DictEncodedField;

/// Maximum number of possible pairs to index with an array. More pairs use a hash table.
const MAX_DENSE_PAIRS: u64 = 4 << 20;
/// Maximum number of codes for which a single field's codes serve directly as group numbers.
const MAX_DIRECT_CODES: u32 = 4096;
/// Marks a pair that has no number yet.
const UNASSIGNED: u32 = u32::MAX;

pub(super) struct RowGrouper<'a> {
    fields: Vec<DictEncodedField<'a>>,
    /// One interner for each field. Empty if codes serve directly as group numbers.
    folds: Vec<GroupCodePairInterner>,
    /// Buffer for the codes of one field in one batch.
    codes: Vec<u32>,
}

/// Numbers (group, code) pairs in order of first appearance. The group comes from the preceding
/// fields, and the code from this field.
struct GroupCodePairInterner {
    width: u64,
    numbers: GroupCodePairIndex,
    /// The pairs, indexed by their number.
    pairs: Vec<(u32, u32)>,
}

enum GroupCodePairIndex {
    Array(Vec<u32>),
    Table(HashMap<u64, u32, FixedState>),
}

impl<'a> RowGrouper<'a> {
    pub(super) fn new(fields: Vec<DictEncodedField<'a>>) -> Self {
        let direct = matches!(fields.as_slice(), [])
            || matches!(fields.as_slice(), [one] if one.count() <= MAX_DIRECT_CODES);
        let folds = if direct {
            Vec::new()
        } else {
            fields
                .iter()
                .map(|codes| GroupCodePairInterner::new(codes.count()))
                .collect()
        };
        Self {
            fields,
            folds,
            codes: Vec::new(),
        }
    }

    /// Returns an upper bound on the final number of groups.
    pub(super) fn max_groups(&self) -> usize {
        self.fields.iter().fold(1, |bound, codes| {
            bound.saturating_mul(codes.count() as usize)
        })
    }

    /// Returns the exclusive upper bound of the group numbers assigned so far.
    pub(super) fn group_count(&self) -> u32 {
        match (self.folds.last(), self.fields.first()) {
            (Some(fold), _) => u32::try_from(fold.pairs.len()).expect("not more than rows"),
            (None, Some(codes)) => codes.count(),
            (None, None) => 1,
        }
    }

    /// Writes the group number of each of `rows` into `groups`.
    pub(super) fn assign_groups(&mut self, rows: &[u32], groups: &mut Vec<u32>) {
        groups.resize(rows.len(), 0);
        if self.folds.is_empty() {
            if let Some(codes) = self.fields.first() {
                codes.read_codes(rows, groups);
            }
            return;
        }
        groups.fill(0);
        self.codes.resize(rows.len(), 0);
        let mut count = 1;
        for (fold, codes) in self.folds.iter_mut().zip(&self.fields) {
            codes.read_codes(rows, &mut self.codes);
            fold.intern_pairs(count, groups, &self.codes);
            count = fold.pairs.len() as u64;
        }
    }

    /// Returns the key of a group: one value for each field.
    pub(super) fn key(&self, mut group: u32) -> Vec<Option<Value>> {
        if self.folds.is_empty() {
            return self
                .fields
                .iter()
                .map(|codes| codes.decode(group))
                .collect();
        }
        let mut key: Vec<Option<Value>> = self
            .folds
            .iter()
            .zip(&self.fields)
            .rev()
            .map(|(fold, codes)| {
                let (before, code) = fold.pairs[group as usize];
                group = before;
                codes.decode(code)
            })
            .collect();
        key.reverse();
        key
    }

    pub(super) fn memory(&self) -> usize {
        let codes: usize = self.fields.iter().map(DictEncodedField::memory).sum();
        let folds: usize = self.folds.iter().map(GroupCodePairInterner::memory).sum();
        codes + folds
    }
}

impl GroupCodePairInterner {
    fn new(width: u32) -> Self {
        Self {
            width: u64::from(width),
            numbers: GroupCodePairIndex::Array(Vec::new()),
            pairs: Vec::new(),
        }
    }

    /// Replaces each entry of `groups` with the number of its (group, code) pair. All entries must
    /// be below `count`.
    fn intern_pairs(&mut self, count: u64, groups: &mut [u32], codes: &[u32]) {
        let Self {
            width,
            numbers,
            pairs,
        } = self;
        let mut next = |group: u32, code: u32| {
            pairs.push((group, code));
            u32::try_from(pairs.len() - 1).expect("not more than rows")
        };
        let pairs_of = |group: u32, code: u32| u64::from(group) * *width + u64::from(code);
        if let GroupCodePairIndex::Array(array) = numbers {
            let places = count * *width;
            if places <= MAX_DENSE_PAIRS {
                array.resize(
                    array
                        .len()
                        .max(usize::try_from(places).expect("a few million")),
                    UNASSIGNED,
                );
            } else {
                let known = (0..).zip(std::mem::take(array));
                *numbers = GroupCodePairIndex::Table(
                    known.filter(|(_, number)| *number != UNASSIGNED).collect(),
                );
            }
        }
        for (group, code) in groups.iter_mut().zip(codes) {
            let pair = pairs_of(*group, *code);
            let number = match numbers {
                GroupCodePairIndex::Array(array) => {
                    &mut array[usize::try_from(pair).expect("below a few million")]
                }
                GroupCodePairIndex::Table(table) => table.entry(pair).or_insert(UNASSIGNED),
            };
            if *number == UNASSIGNED {
                *number = next(*group, *code);
            }
            *group = *number;
        }
    }

    fn memory(&self) -> usize {
        let numbers = match &self.numbers {
            GroupCodePairIndex::Array(array) => array.capacity() * size_of::<u32>(),
            GroupCodePairIndex::Table(table) => table.allocation_size(),
        };
        numbers + self.pairs.capacity() * size_of::<(u32, u32)>()
    }
}
