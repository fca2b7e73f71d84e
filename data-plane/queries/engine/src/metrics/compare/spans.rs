//! Counts the dictionary codes of columns for `compare()`.
//!
//! The step and side of each span are computed once. An attribute then costs one array increment for each span that has it.

use std::hash::BuildHasher as _;
use std::ops::AddAssign;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use takt_trace::span_groups::exemplar_trace_rank;
use takt_trace::{Dict, KeyColumn, SpanColumns, SparseColumn};
use takt_traceql::Field;

use super::counts::{AttributeCounts, ValueCount, code_offsets, sum_duplicates};
use super::key::{ValueTypeTag, sortable_float_bits, sortable_int_bits};
use super::{SIDES, TRACE_BUCKETS};
use crate::guard::ResourceGuard;
use crate::metrics::accumulate::MetricsScan;
use crate::metrics::batch::for_each_batch;
use crate::{Bitmap, EvalAborted};

/// Counts attribute values over the matching spans within the interval.
pub(super) struct AttributeValueCounter<'a> {
    guard: &'a ResourceGuard<'a>,
    /// For each row, its cell index minus `first_cell`. Rows that do not count have `width`, so
    /// that the loops need no branch.
    cells: Vec<u32>,
    /// For each row, its weight. `None` if all weigh 1.
    weights: Option<Vec<f64>>,
    first_cell: u32,
    /// Number of cells from the first used cell to the last, inclusive.
    width: u32,
}

/// Span counts for each entry of a table that the spans refer to, such as the resources.
pub(super) struct ResourceOrScopeCounts {
    /// The counts, in which `code` is the table entry.
    counts: Vec<ValueCount>,
    starts: Vec<usize>,
}

/// The meaning of the row numbers of a column.
#[derive(Clone, Copy)]
pub(super) enum ColumnRowKind<'a> {
    Spans,
    Entries(&'a ResourceOrScopeCounts),
    /// Events, with the span of each. A span counts once for a value, however many of its events have that value.
    Events(&'a [u32]),
}

impl<'a> AttributeValueCounter<'a> {
    /// Returns `None` if no span counts.
    pub(super) fn new(
        run: &MetricsScan<'a>,
        selection: &Bitmap,
    ) -> Result<Option<Self>, EvalAborted> {
        let (guard, columns) = (&run.evaluator.guard, run.evaluator.columns);
        // One more `u32` is for the codes of the column that is being counted.
        guard.reserve_items::<[u32; 2]>(columns.len())?;
        guard.reserve_items::<f64>(run.weights.as_ref().map_or(0, |_| columns.len()))?;
        let mut cells = vec![u32::MAX; columns.len()];
        let mut weights = run.weights.as_ref().map(|_| vec![0.0; columns.len()]);
        let (steps, is_ranking) = (run.plan.interval.step_mapper().steps(), run.plan.is_ranking);
        let bucket = |row: u32| {
            let id = columns.traces.id[columns.trace[row as usize] as usize];
            u32::from(exemplar_trace_rank(id).to_le_bytes()[0]) % TRACE_BUCKETS
        };
        let (mut first, mut last) = (u32::MAX, 0);
        for_each_batch(run, |batch| {
            for (&row, &step) in batch.rows.iter().zip(&batch.steps) {
                if step < steps {
                    let slot = if is_ranking { bucket(row) } else { step };
                    let place = slot * SIDES + u32::from(selection.contains(row));
                    cells[row as usize] = place;
                    (first, last) = (first.min(place), last.max(place));
                }
            }
            if let Some(weights) = &mut weights {
                for (row, weight) in batch.rows.iter().zip(&batch.weights) {
                    weights[*row as usize] = *weight;
                }
            }
            Ok(())
        })?;
        if first > last {
            return Ok(None);
        }
        let width = last - first + 1;
        guard.reserve_items::<f64>(width as usize)?;
        for place in &mut cells {
            *place = (*place - first).min(width);
        }
        Ok(Some(Self {
            guard,
            cells,
            weights,
            first_cell: first,
            width,
        }))
    }

    /// Sums the spans by the entry that each refers to.
    pub(super) fn count_by_entry(
        &self,
        references: &[u32],
        entries: usize,
    ) -> Result<ResourceOrScopeCounts, EvalAborted> {
        let counts = self.count_codes(
            ColumnRowKind::Spans,
            (0..).zip(references.iter().copied()),
            entries,
        )?;
        self.guard.reserve_items::<ValueCount>(counts.capacity())?;
        self.guard.reserve_items::<usize>(entries)?;
        let starts = code_offsets(&counts, entries);
        Ok(ResourceOrScopeCounts { counts, starts })
    }

    /// Sums the spans by the row of their trace's root span. Traces without a root share the entry after the last row.
    pub(super) fn count_by_root(
        &self,
        columns: &SpanColumns,
    ) -> Result<ResourceOrScopeCounts, EvalAborted> {
        self.guard.reserve_items::<u32>(columns.len())?;
        let no_root = u32::try_from(columns.len()).expect("rows are u32 by construction");
        let root = |trace: &u32| columns.traces.root[*trace as usize].min(no_root);
        let roots = Vec::from_iter(columns.trace.iter().map(root));
        self.count_by_entry(&roots, columns.len() + 1)
    }

    /// Counts a field for which every row has a code of `texts`. The code after the last one stands for the empty string.
    pub(super) fn count_strings(
        &self,
        field: &Field,
        rows: ColumnRowKind<'_>,
        codes: impl Iterator<Item = u32>,
        texts: &Dict,
    ) -> Result<AttributeCounts, EvalAborted> {
        let counts = self.count_codes(rows, (0..).zip(codes), texts.len() + 1)?;
        let mut attribute = AttributeCounts::new(field.to_string());
        attribute.add_values(ValueTypeTag::String, counts, |code| {
            match (code as usize) < texts.len() {
                true => texts.get(code),
                false => &[],
            }
        });
        self.finish(attribute)
    }

    /// Counts an enumeration such as the status. Unknown numbers count as 0.
    pub(super) fn count_enum(
        &self,
        field: &Field,
        numbers: &[u8],
        names: &[&str],
    ) -> Result<AttributeCounts, EvalAborted> {
        let code = |number: &u8| match usize::from(*number) < names.len() {
            true => u32::from(*number),
            false => 0,
        };
        let coded = (0..).zip(numbers.iter().map(code));
        let counts = self.count_codes(ColumnRowKind::Spans, coded, names.len())?;
        let mut attribute = AttributeCounts::new(field.to_string());
        attribute.add_values(ValueTypeTag::String, counts, |code| names[code as usize]);
        self.finish(attribute)
    }

    /// Counts a field for which every span has a small integer.
    pub(super) fn count_small_integers(
        &self,
        field: &Field,
        numbers: &[u32],
    ) -> Result<AttributeCounts, EvalAborted> {
        let codes = numbers.iter().copied().max().unwrap_or(0) as usize + 1;
        let counts = self.count_codes(
            ColumnRowKind::Spans,
            (0..).zip(numbers.iter().copied()),
            codes,
        )?;
        let mut attribute = AttributeCounts::new(field.to_string());
        attribute.add_values(ValueTypeTag::Int, counts, |code| {
            sortable_int_bits(code.into()).to_be_bytes()
        });
        self.finish(attribute)
    }

    /// Counts the values of an attribute, type by type.
    pub(super) fn count_attribute(
        &self,
        name: String,
        rows: ColumnRowKind<'_>,
        column: &KeyColumn,
    ) -> Result<AttributeCounts, EvalAborted> {
        let mut attribute = AttributeCounts::new(name);
        for (tag, codes, values) in [
            (ValueTypeTag::String, &column.string, &column.strings),
            (ValueTypeTag::Other, &column.other, &column.others),
        ] {
            if !codes.is_empty() {
                let counts = self.count_codes(rows, codes.iter(), values.len())?;
                attribute.add_values(tag, counts, |code| values.get(code));
            }
        }
        self.add_numeric_values(
            &mut attribute,
            ValueTypeTag::Int,
            rows,
            &column.int,
            sortable_int_bits,
        )?;
        self.add_numeric_values(
            &mut attribute,
            ValueTypeTag::Float,
            rows,
            &column.float,
            sortable_float_bits,
        )?;
        self.add_numeric_values(
            &mut attribute,
            ValueTypeTag::Bool,
            rows,
            &column.bool,
            u64::from,
        )?;
        let mut attribute = self.finish(attribute)?;
        if matches!(rows, ColumnRowKind::Events(_)) {
            // A span whose events have several values must count only once in the totals.
            let by_type = [
                &column.string.rows,
                &column.other.rows,
                &column.int.rows,
                &column.float.rows,
                &column.bool.rows,
            ];
            let events = by_type.into_iter().flatten().map(|event| (*event, 0));
            let mut totals = self.count_codes(rows, events, 1)?;
            for total in &mut totals {
                total.cell += self.first_cell;
            }
            attribute.set_totals(totals);
        }
        Ok(attribute)
    }

    /// Adds the values of a column without a dictionary. If the numbers are close together, their offsets serve as codes.
    fn add_numeric_values<T: Copy>(
        &self,
        attribute: &mut AttributeCounts,
        tag: ValueTypeTag,
        rows: ColumnRowKind<'_>,
        column: &SparseColumn<T>,
        bits: impl Fn(T) -> u64,
    ) -> Result<(), EvalAborted> {
        if column.is_empty() {
            return Ok(());
        }
        let all = || column.values.iter().map(|number| bits(*number));
        let (min, max) = all().fold((u64::MAX, 0), |(min, max), it| (min.min(it), max.max(it)));
        let with_values = column.rows.iter().copied();
        match u32::try_from(max - min) {
            Ok(range) if range as usize / 2 <= column.len() => {
                #[expect(clippy::cast_possible_truncation, reason = "the range has 32 bits")]
                let coded = with_values.zip(all().map(|number| (number - min) as u32));
                let counts = self.count_codes(rows, coded, range as usize + 1)?;
                attribute.add_values(tag, counts, |code| (min + u64::from(code)).to_be_bytes());
            }
            _ => {
                self.guard
                    .reserve_scratch(column.len() * DICTIONARY_BYTES)?;
                let (codes, distinct) = dict_encode(all());
                let counts = self.count_codes(rows, with_values.zip(codes), distinct.len())?;
                attribute.add_values(tag, counts, |code| distinct[code as usize].to_be_bytes());
            }
        }
        Ok(())
    }

    fn finish(&self, mut attribute: AttributeCounts) -> Result<AttributeCounts, EvalAborted> {
        attribute.compute_totals(self.width as usize);
        attribute.shift_step_indexes(self.first_cell);
        self.guard.reserve_bytes(attribute.memory())?;
        Ok(attribute)
    }

    /// Counts (row, code) pairs whose codes are below `codes`. The result is sorted by code and
    /// cell.
    fn count_codes(
        &self,
        rows: ColumnRowKind<'_>,
        coded: impl Iterator<Item = (u32, u32)>,
        codes: usize,
    ) -> Result<Vec<ValueCount>, EvalAborted> {
        let (places, len) = (self.cells.as_slice(), coded.size_hint().0);
        match (rows, &self.weights) {
            // Integers are faster to increment than floats.
            (ColumnRowKind::Spans, None) => {
                let items = coded.map(|(row, code)| (code, places[row as usize], 1_u32));
                self.sum_weights(items, len, codes)
            }
            (ColumnRowKind::Spans, Some(weights)) => {
                let item = |(row, code)| (code, places[row as usize], weights[row as usize]);
                self.sum_weights(coded.map(item), len, codes)
            }
            (ColumnRowKind::Entries(table), _) => {
                let items = coded.flat_map(|(entry, code)| {
                    let range = table.starts[entry as usize]..table.starts[entry as usize + 1];
                    let counts = table.counts[range].iter();
                    counts.map(move |count| (code, count.cell, count.weight))
                });
                self.sum_weights(items, table.counts.len(), codes)
            }
            (ColumnRowKind::Events(spans), _) => {
                let mut pairs =
                    Vec::from_iter(coded.map(|(event, code)| (spans[event as usize], code)));
                self.guard.reserve_items::<(u32, u32)>(pairs.capacity())?;
                pairs.sort_unstable();
                pairs.dedup();
                self.count_codes(ColumnRowKind::Spans, pairs.into_iter(), codes)
            }
        }
    }

    /// Sums at most `len` (code, cell, weight) items by code and cell. Omits sums that are zero.
    fn sum_weights<W: Copy + Default + PartialEq + AddAssign + Into<f64>>(
        &self,
        items: impl Iterator<Item = (u32, u32, W)>,
        len: usize,
        codes: usize,
    ) -> Result<Vec<ValueCount>, EvalAborted> {
        /// An array is faster than sorting unless it has more slots than this for each item.
        const MAX_SLOTS_PER_ITEM: usize = 8;
        self.guard.check_cancelled()?;
        let (width, stride) = (self.width, self.width as usize + 1);
        let slots = codes.saturating_mul(stride);
        let max_counts = len.min(slots);
        let result_bytes = max_counts * size_of::<ValueCount>();
        let count = |code, cell, weight: W| ValueCount {
            code,
            cell,
            weight: weight.into(),
        };
        if slots > len.saturating_mul(MAX_SLOTS_PER_ITEM) {
            let bytes = 2 * result_bytes + codes * size_of::<usize>();
            self.guard.reserve_scratch(bytes)?;
            let mut counts = Vec::with_capacity(max_counts);
            items
                .filter(|(_, cell, weight)| *cell < width && *weight != W::default())
                .for_each(|(code, cell, weight)| counts.push(count(code, cell, weight)));
            sum_duplicates(&mut counts, codes);
            return Ok(counts);
        }
        let bytes = result_bytes + slots * size_of::<W>();
        self.guard.reserve_scratch(bytes)?;
        let mut sums = vec![W::default(); slots];
        items.for_each(|(code, cell, weight)| {
            sums[code as usize * stride + cell as usize] += weight;
        });
        let mut counts = Vec::with_capacity(max_counts);
        for (code, sums) in (0..).zip(sums.chunks_exact(stride)) {
            for (cell, weight) in (0..width).zip(sums) {
                if *weight != W::default() {
                    counts.push(count(code, cell, *weight));
                }
            }
        }
        Ok(counts)
    }
}

/// Maximum memory that [`dict_encode`] needs for each number.
const DICTIONARY_BYTES: usize = 64;

/// Returns a code for each number, and the number of each code.
fn dict_encode(numbers: impl Iterator<Item = u64>) -> (Vec<u32>, Vec<u64>) {
    let state = FixedState::default();
    let (mut table, mut distinct, mut next) = (HashTable::<(u64, u32)>::new(), Vec::new(), 0);
    let code = |number: u64| {
        let hash = state.hash_one(number);
        if let Some((_, code)) = table.find(hash, |(known, _)| *known == number) {
            return *code;
        }
        table.insert_unique(hash, (number, next), |(known, _)| state.hash_one(*known));
        distinct.push(number);
        next += 1;
        next - 1
    };
    let codes = numbers.map(code).collect();
    (codes, distinct)
}
