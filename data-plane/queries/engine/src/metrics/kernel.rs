//! Aggregation kernels, which define how each metrics function accumulates rows.

use std::marker::PhantomData;

use takt_trace::rollup::{FINE_PER_POWER, fine_bucket_index};

use super::batch::MatchedRowBatch;
use super::measure::MeasuredColumn;
use super::partial::{GroupStepValues, WeightedSum};
use super::step_values::{Extremum, StepValue};

/// Defines how a row is added to the value of its cell.
pub(super) trait AggregationKernel {
    type Number: StepValue;
    /// Number of cells per step.
    const WIDTH: u32 = 1;

    /// Reads the measured value of each row into the batch.
    fn read_measured_values(&self, batch: &mut MatchedRowBatch);

    /// Whether the row at position `at` has a value to add.
    fn has_value(batch: &MatchedRowBatch, at: usize) -> bool;

    /// Returns the row's cell within its step.
    fn bucket_index(_batch: &MatchedRowBatch, _at: usize) -> u32 {
        0
    }

    /// Adds a row to a cell. May also be called for rows without a value, and must ignore them.
    fn add(number: &mut Self::Number, batch: &MatchedRowBatch, at: usize);

    fn to_step_values(numbers: Vec<(u32, Self::Number)>) -> GroupStepValues;

    /// Returns the memory used for the measured values, in bytes.
    fn memory(&self) -> usize;
}

/// A count of spans. Unweighted spans use an integer, because an integer addition does not delay
/// the next row as a float addition does.
pub(super) trait SpanCounter: StepValue + Into<f64> {
    fn add(&mut self, batch: &MatchedRowBatch, at: usize);
}

impl SpanCounter for u32 {
    fn add(&mut self, _: &MatchedRowBatch, _: usize) {
        *self += 1;
    }
}

impl SpanCounter for f64 {
    fn add(&mut self, batch: &MatchedRowBatch, at: usize) {
        *self += batch.weights[at];
    }
}

fn to_step_counts<C: SpanCounter>(numbers: Vec<(u32, C)>) -> GroupStepValues {
    GroupStepValues::Counts(
        numbers
            .into_iter()
            .map(|(at, count)| (at, count.into()))
            .collect(),
    )
}

pub(super) struct CountKernel<C>(pub(super) PhantomData<C>);
pub(super) struct MinKernel<'a>(pub(super) MeasuredColumn<'a>);
pub(super) struct MaxKernel<'a>(pub(super) MeasuredColumn<'a>);
pub(super) struct MeanKernel<'a>(pub(super) MeasuredColumn<'a>);
pub(super) struct HistogramKernel<'a, C>(pub(super) MeasuredColumn<'a>, pub(super) PhantomData<C>);
/// Counts the durations of a column in fine buckets.
pub(super) struct FineHistogramKernel<'a, C>(pub(super) &'a [u64], pub(super) PhantomData<C>);

/// Number of log2 buckets per step. Bucket 0 is reserved for rows without a value.
pub(super) const BUCKETS: u32 = 64;

impl<C: SpanCounter> AggregationKernel for CountKernel<C> {
    type Number = C;

    fn read_measured_values(&self, _: &mut MatchedRowBatch) {}

    fn has_value(_: &MatchedRowBatch, _: usize) -> bool {
        true
    }

    fn add(count: &mut C, batch: &MatchedRowBatch, at: usize) {
        count.add(batch, at);
    }

    fn to_step_values(numbers: Vec<(u32, C)>) -> GroupStepValues {
        to_step_counts(numbers)
    }

    fn memory(&self) -> usize {
        0
    }
}

impl AggregationKernel for MinKernel<'_> {
    type Number = Extremum;

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        self.0.read_numbers(batch);
    }

    fn has_value(batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    fn add(least: &mut Extremum, batch: &MatchedRowBatch, at: usize) {
        least.0 = least.0.min(batch.numbers[at]);
    }

    fn to_step_values(numbers: Vec<(u32, Extremum)>) -> GroupStepValues {
        GroupStepValues::Min(extrema_to_floats(numbers))
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}

impl AggregationKernel for MaxKernel<'_> {
    type Number = Extremum;

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        self.0.read_numbers(batch);
    }

    fn has_value(batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    fn add(greatest: &mut Extremum, batch: &MatchedRowBatch, at: usize) {
        greatest.0 = greatest.0.max(batch.numbers[at]);
    }

    fn to_step_values(numbers: Vec<(u32, Extremum)>) -> GroupStepValues {
        GroupStepValues::Max(extrema_to_floats(numbers))
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}

impl AggregationKernel for MeanKernel<'_> {
    type Number = WeightedSum;

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        self.0.read_numbers(batch);
    }

    fn has_value(batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    fn add(mean: &mut WeightedSum, batch: &MatchedRowBatch, at: usize) {
        let (number, weight) = (batch.numbers[at], batch.weights[at]);
        if !number.is_nan() {
            mean.sum.add(number * weight);
            mean.weight += weight;
        }
    }

    fn to_step_values(numbers: Vec<(u32, WeightedSum)>) -> GroupStepValues {
        GroupStepValues::Means(numbers)
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}

impl<C: SpanCounter> AggregationKernel for HistogramKernel<'_, C> {
    type Number = C;
    const WIDTH: u32 = BUCKETS;

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        self.0.read_buckets(batch);
    }

    fn has_value(batch: &MatchedRowBatch, at: usize) -> bool {
        batch.buckets[at] != 0
    }

    fn bucket_index(batch: &MatchedRowBatch, at: usize) -> u32 {
        u32::from(batch.buckets[at])
    }

    fn add(count: &mut C, batch: &MatchedRowBatch, at: usize) {
        // Bucket 0 means that the row has no value, so it must not be counted.
        if batch.buckets[at] != 0 {
            count.add(batch, at);
        }
    }

    fn to_step_values(numbers: Vec<(u32, C)>) -> GroupStepValues {
        to_step_counts(numbers)
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}

impl<C: SpanCounter> AggregationKernel for FineHistogramKernel<'_, C> {
    type Number = C;
    const WIDTH: u32 = BUCKETS * FINE_PER_POWER as u32;

    fn read_measured_values(&self, batch: &mut MatchedRowBatch) {
        let durations = batch.rows.iter().map(|row| self.0[*row as usize]);
        batch.fine_buckets.clear();
        batch.fine_buckets.extend(durations.map(fine_bucket_index));
    }

    fn has_value(_: &MatchedRowBatch, _: usize) -> bool {
        true
    }

    fn bucket_index(batch: &MatchedRowBatch, at: usize) -> u32 {
        u32::from(batch.fine_buckets[at])
    }

    fn add(count: &mut C, batch: &MatchedRowBatch, at: usize) {
        count.add(batch, at);
    }

    fn to_step_values(numbers: Vec<(u32, C)>) -> GroupStepValues {
        to_step_counts(numbers)
    }

    fn memory(&self) -> usize {
        0
    }
}

fn extrema_to_floats(numbers: Vec<(u32, Extremum)>) -> Vec<(u32, f64)> {
    numbers
        .into_iter()
        .map(|(at, extreme)| (at, extreme.0))
        .collect()
}
