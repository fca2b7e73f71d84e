//! Deduplicates the spans, resources and scopes of joined fragments.

use std::collections::HashMap;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use crate::attrs::{AttrTable, SparseColumn};
use crate::columns::SpanColumns;
use crate::{Column, dict};

/// The columns that [`duplicate_rows`] compares, besides the trace.
pub const IDENTITY_COLUMNS: [Column; 4] = [
    Column::SpanId,
    Column::Kind,
    Column::Start,
    Column::Duration,
];

/// Removes duplicate spans, such as those of a client's retry.
#[must_use]
pub fn dedup_spans(columns: SpanColumns) -> SpanColumns {
    let duplicates = duplicate_rows(&columns);
    if duplicates.is_empty() {
        return columns;
    }
    let mut duplicates = duplicates.into_iter().peekable();
    let rows = 0..u32::try_from(columns.len()).expect("rows are u32 by construction");
    let kept: Vec<u32> = rows
        .filter(|row| duplicates.next_if_eq(row).is_none())
        .collect();
    super::select_rows(&columns, &kept)
}

/// Returns the rows that duplicate an earlier row: they have the same trace, span ID, kind, start and duration.
#[must_use]
pub fn duplicate_rows(columns: &SpanColumns) -> Vec<u32> {
    let same = |row: u32| {
        let at = row as usize;
        let id = u64::from_le_bytes(columns.span_id[at].0);
        let trace_and_kind = u64::from(columns.trace[at]) << 8 | u64::from(columns.kind[at]);
        [id, trace_and_kind, columns.start[at], columns.duration[at]]
    };
    let hash = |row: u32| dict::hash(same(row).map(u64::to_le_bytes).as_flattened());
    let mut seen = HashTable::<u32>::with_capacity(columns.len());
    let rows = 0..u32::try_from(columns.len()).expect("rows are u32 by construction");
    rows.filter(|row| {
        let known = |other: &u32| same(*other) == same(*row);
        match seen.entry(hash(*row), known, |other| hash(*other)) {
            Entry::Occupied(_) => true,
            Entry::Vacant(free) => {
                free.insert(*row);
                false
            }
        }
    })
    .collect()
}

/// Makes all spans with equal resources refer to the first of those resources, and does the same for scopes. The
/// resources and scopes that become unused stay in their tables until the rows are next copied.
pub fn dedup_resources_and_scopes(columns: &mut SpanColumns) {
    let resources = &columns.resources;
    let mut signature = RowSignatures::new(&resources.service, &resources.attrs);
    signature.add_column(0, &resources.dropped_attributes, |n| n.to_le_bytes());
    signature.add_column(1, &resources.schema_url, |code| code.to_le_bytes());
    signature.add_column(2, &resources.entity_refs, |code| code.to_le_bytes());
    signature.redirect_duplicates(&mut columns.resource);
    let scopes = &columns.scopes;
    let mut signature = RowSignatures::new(&scopes.name, &scopes.attrs);
    for (signature, version) in signature.0.iter_mut().zip(&scopes.version) {
        signature.extend_from_slice(&version.to_le_bytes());
    }
    signature.add_column(0, &scopes.dropped_attributes, |n| n.to_le_bytes());
    signature.add_column(1, &scopes.schema_url, |code| code.to_le_bytes());
    signature.redirect_duplicates(&mut columns.scope);
}

/// A byte string for each resource or scope of a table. Two rows have equal strings if their contents are equal.
struct RowSignatures(Vec<Vec<u8>>);

impl RowSignatures {
    fn new(names: &[u32], attrs: &AttrTable) -> Self {
        let mut signature = Self(names.iter().map(|code| code.to_le_bytes().into()).collect());
        for (key, column) in (1_u32..).zip(&attrs.columns) {
            let field = 8 * key;
            signature.add_column(field, &column.string, u32::to_le_bytes);
            signature.add_column(field + 1, &column.int, i64::to_le_bytes);
            signature.add_column(field + 2, &column.float, f64::to_le_bytes);
            signature.add_column(field + 3, &column.bool, |flag| [u8::from(flag)]);
            signature.add_column(field + 4, &column.other, u32::to_le_bytes);
        }
        signature
    }

    fn add_column<T: Copy, const N: usize>(
        &mut self,
        field: u32,
        values: &SparseColumn<T>,
        bytes: impl Fn(T) -> [u8; N],
    ) {
        for (row, value) in values.iter() {
            let signature = &mut self.0[row as usize];
            signature.extend_from_slice(&field.to_le_bytes());
            signature.extend_from_slice(&bytes(value));
        }
    }

    fn redirect_duplicates(self, references: &mut [u32]) {
        let mut first = HashMap::<Vec<u8>, u32>::with_capacity(self.0.len());
        let firsts: Vec<u32> = (0..)
            .zip(self.0)
            .map(|(row, signature)| *first.entry(signature).or_insert(row))
            .collect();
        for reference in references {
            *reference = firsts[*reference as usize];
        }
    }
}
