//! Aggregation kernels, which define how each metrics function accumulates rows.

use std::marker::PhantomData;

use super::batch::MatchedRowBatch;
use super::measure::MeasuredColumn;
use super::partial::{GroupStepValues, WeightedSum};
use super::step_values::{Cells, Extremum, StepValue};

/// Defines how a row is added to the value of its cell.
pub(super) trait AggregationKernel {
    type Number: StepValue;

    /// Returns the number of cells per step.
    fn width(&self) -> u32 {
        1
    }

    /// Reads the measured value of each row into the batch.
    fn read_measured_values(&self, batch: &mut MatchedRowBatch);

    /// Whether the row at position `at` has a value to add.
    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool;

    /// Adds a row to the cells of its step, which begin at the index `first`. May also be called
    /// for rows without a value, and must ignore them.
    fn add(
        &self,
        cells: &mut (impl Cells<Self::Number> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    );

    /// Converts the non-empty cells of one group.
    fn to_step_values(&self, numbers: &[(u32, Self::Number)]) -> GroupStepValues;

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

pub(super) fn to_step_counts<C: SpanCounter>(numbers: &[(u32, C)]) -> GroupStepValues {
    let counts = numbers.iter().map(|(at, count)| (*at, (*count).into()));
    GroupStepValues::Counts(counts.collect())
}

pub(super) struct CountKernel<C>(pub(super) PhantomData<C>);
pub(super) struct MinKernel<'a>(pub(super) MeasuredColumn<'a>);
pub(super) struct MaxKernel<'a>(pub(super) MeasuredColumn<'a>);
pub(super) struct MeanKernel<'a>(pub(super) MeasuredColumn<'a>);

impl<C: SpanCounter> AggregationKernel for CountKernel<C> {
    type Number = C;

    fn read_measured_values(&self, _: &mut MatchedRowBatch) {}

    fn has_value(&self, _: &MatchedRowBatch, _: usize) -> bool {
        true
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<C> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        let count = cells.cell(first);
        count.add(batch, at);
    }

    fn to_step_values(&self, numbers: &[(u32, C)]) -> GroupStepValues {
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

    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<Extremum> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        let least = cells.cell(first);
        least.0 = least.0.min(batch.numbers[at]);
    }

    fn to_step_values(&self, numbers: &[(u32, Extremum)]) -> GroupStepValues {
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

    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<Extremum> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        let greatest = cells.cell(first);
        greatest.0 = greatest.0.max(batch.numbers[at]);
    }

    fn to_step_values(&self, numbers: &[(u32, Extremum)]) -> GroupStepValues {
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

    fn has_value(&self, batch: &MatchedRowBatch, at: usize) -> bool {
        !batch.numbers[at].is_nan()
    }

    #[inline]
    fn add(
        &self,
        cells: &mut (impl Cells<WeightedSum> + ?Sized),
        first: u64,
        batch: &MatchedRowBatch,
        at: usize,
    ) {
        let mean = cells.cell(first);
        let (number, weight) = (batch.numbers[at], batch.weights[at]);
        if !number.is_nan() {
            mean.sum.add(number * weight);
            mean.weight += weight;
        }
    }

    fn to_step_values(&self, numbers: &[(u32, WeightedSum)]) -> GroupStepValues {
        GroupStepValues::Means(numbers.to_vec())
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }
}

fn extrema_to_floats(numbers: &[(u32, Extremum)]) -> Vec<(u32, f64)> {
    let floats = numbers.iter().map(|(at, extreme)| (*at, extreme.0));
    floats.collect()
}
