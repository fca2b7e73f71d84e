//! The kernels that count values in buckets, for quantiles and histograms.

use std::borrow::Cow;
use std::marker::PhantomData;

use takt_trace::rollup::DurationHistogram;
use takt_traceql::{Field, Intrinsic};

use super::accumulate::MetricsScan;
use super::batch::MatchedRowBatch;
use super::buckets::{BucketLayout, NO_BUCKET};
use super::kernel::{AggregationKernel, SpanCounter, to_step_counts};
use super::measure::span_attribute_key;
use super::partial::GroupStepValues;
use super::step_values::Cells;
use crate::EvalAborted;

/// Counts each span in the bucket of its value.
pub(super) struct HistogramKernel<'a, C> {
    layout: BucketLayout,
    source: BucketSource<'a>,
    counter: PhantomData<C>,
}

enum BucketSource<'a> {
    /// Span durations in nanoseconds.
    Durations(&'a [u64]),
    /// The buckets of another field. Its layout can have very many, so the table has cells only for
    /// those that occur.
    Ranked {
        /// The position of each row's bucket in `buckets`, or [`NO_BUCKET`].
        ranks: Vec<u32>,
        /// The buckets that occur, in ascending order.
        buckets: Vec<u32>,
    },
}

impl<'a, C> HistogramKernel<'a, C> {
    pub(super) fn new(
        layout: BucketLayout,
        field: &Field,
        run: &MetricsScan<'a>,
    ) -> Result<Self, EvalAborted> {
        let source = if *field == Field::intrinsic(Intrinsic::Duration) {
            BucketSource::Durations(&run.evaluator.columns.duration)
        } else {
            let mut ranks = read_buckets(layout, field, run)?;
            let buckets = replace_with_ranks(&mut ranks, layout);
            BucketSource::Ranked { ranks, buckets }
        };
        Ok(Self {
            layout,
            source,
            counter: PhantomData,
        })
    }
}

/// Returns the bucket of `field` in each matching row, or [`NO_BUCKET`].
fn read_buckets(
    layout: BucketLayout,
    field: &Field,
    run: &MetricsScan<'_>,
) -> Result<Vec<u32>, EvalAborted> {
    let (search, columns) = (run.evaluator, run.evaluator.columns);
    search
        .guard
        .reserve_scratch(columns.len() * size_of::<u32>())?;
    let mut buckets = vec![NO_BUCKET; columns.len()];
    let mut set = |row: u32, bucket: Option<u32>| {
        if let Some(bucket) = bucket {
            buckets[row as usize] = bucket;
        }
    };

    if let Some(key) = span_attribute_key(field) {
        if let Some(column) = columns.attrs.column(key) {
            for (row, value) in column.int.iter() {
                set(row, layout.bucket_of_integer(value));
            }
            for (row, value) in column.float.iter() {
                set(row, layout.bucket_of_float(value));
            }
        }
    } else {
        search.guard.for_each(run.rows.iter(), |row| {
            let value = run.field_reader.read_number(search, field, row);
            set(row, value.and_then(|it| layout.bucket_of(it)));
        })?;
    }
    Ok(buckets)
}

/// Returns the distinct buckets in ascending order, and replaces each with its position among them.
fn replace_with_ranks(buckets: &mut [u32], layout: BucketLayout) -> Vec<u32> {
    let mut words = vec![0_u64; layout.width() as usize / 64];
    for bucket in buckets.iter().filter(|it| **it != NO_BUCKET) {
        words[*bucket as usize / 64] |= 1 << (bucket % 64);
    }

    let mut distinct = Vec::new();
    let mut first_ranks = Vec::with_capacity(words.len());
    let mut rank = 0;
    for (first, mut word) in (0_u32..).step_by(64).zip(words.iter().copied()) {
        first_ranks.push(rank);
        while word != 0 {
            distinct.push(first + word.trailing_zeros());
            rank += 1;
            word &= word - 1;
        }
    }

    for bucket in buckets.iter_mut().filter(|it| **it != NO_BUCKET) {
        let at = *bucket as usize / 64;
        let below = words[at] & ((1 << (*bucket % 64)) - 1);
        *bucket = first_ranks[at] + below.count_ones();
    }
    distinct
}

impl<C: SpanCounter> AggregationKernel for HistogramKernel<'_, C> {
    type Number = C;

    fn width(&self) -> u32 {
        match &self.source {
            BucketSource::Durations(_) => self.layout.width(),
            BucketSource::Ranked { buckets, .. } => {
                u32::try_from(buckets.len().next_power_of_two()).expect("at most a layout's width")
            }
        }
    }

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        let MatchedRowBatch { rows, buckets, .. } = batch;
        let rows = rows.iter().map(|row| *row as usize);
        buckets.clear();
        match &self.source {
            BucketSource::Durations(nanos) => {
                let durations = rows.map(|row| nanos[row]);
                self.layout.push_duration_buckets(durations, buckets);
            }
            BucketSource::Ranked { ranks, .. } => buckets.extend(rows.map(|row| ranks[row])),
        }
    }

    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool {
        batch.buckets[at] != NO_BUCKET
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<C> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        if self.has_value(batch, at) {
            let cell = cells.cell(first + u64::from(batch.buckets[at]));
            cell.add(batch, at);
        }
    }

    fn to_step_values(&self, numbers: &[(u32, C)]) -> GroupStepValues {
        let BucketSource::Ranked { buckets, .. } = &self.source else {
            return to_step_counts(numbers);
        };

        let rank_bits = self.width().ilog2();
        let counts = numbers.iter().map(|(index, count)| {
            let step = index >> rank_bits;
            let bucket = buckets[(index - (step << rank_bits)) as usize];
            (step * self.layout.width() + bucket, (*count).into())
        });
        GroupStepValues::Counts(counts.collect())
    }

    fn memory(&self) -> usize {
        match &self.source {
            BucketSource::Durations(_) => 0,
            BucketSource::Ranked { ranks, buckets } => {
                (ranks.capacity() + buckets.capacity()) * size_of::<u32>()
            }
        }
    }
}

/// Adds up the duration histograms of a rollup. Each row stands for one of its cells.
pub(super) struct RollupHistogramKernel<'a> {
    pub(super) layout: BucketLayout,
    /// The histogram of each row.
    pub(super) histograms: &'a [Cow<'a, DurationHistogram>],
    pub(super) is_weighted: bool,
}

impl AggregationKernel for RollupHistogramKernel<'_> {
    type Number = f64;

    fn width(&self) -> u32 {
        self.layout.width()
    }

    fn read_measured_values(&self, _: &mut MatchedRowBatch) {}

    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool {
        let longest = self.histograms[batch.rows[at] as usize].buckets.last();
        longest.is_some_and(|it| self.layout.bucket_of_fine(it.index).is_some())
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<f64> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        for fine in &self.histograms[batch.rows[at] as usize].buckets {
            if let Some(bucket) = self.layout.bucket_of_fine(fine.index) {
                *cells.cell(first + u64::from(bucket)) += match self.is_weighted {
                    true => fine.weight,
                    false => fine.count.into(),
                };
            }
        }
    }

    fn to_step_values(&self, numbers: &[(u32, f64)]) -> GroupStepValues {
        to_step_counts(numbers)
    }

    fn memory(&self) -> usize {
        0
    }
}
