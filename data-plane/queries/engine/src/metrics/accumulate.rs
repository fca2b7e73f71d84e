//! Computes a partial result from spans, in batches of a few thousand rows.

use std::marker::PhantomData;

use takt_model::TimeRange;
use takt_trace::SpanColumns;
use takt_traceql::MetricsFunction;

use super::MetricsPlan;
use super::aggregate_rows::aggregate_rows;
use super::batch::{MatchedRowBatch, for_each_batch};
use super::compare;
use super::confidence;
use super::exemplar::ExemplarCollector;
use super::first_value::FirstValueReader;
use super::histogram::HistogramKernel;
use super::kernel::{CountKernel, MaxKernel, MeanKernel, MinKernel, SpanCounter};
use super::matching;
use super::measure::MeasuredColumn;
use super::partial::{ExemplarCandidate, PartialMetrics};
use super::sampling;
use super::weight::RowWeights;
use crate::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::row::is_error_group;
use crate::{EvalAborted, EvalContext};

/// Computes the partial result of a metrics query for the spans in `columns`.
///
/// `columns` must include [`MetricsPlan::columns`]. `scope.window` is ignored: a span counts if its
/// own start or end is within the plan's interval.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn compute_partial_metrics(
    columns: &SpanColumns,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<PartialMetrics, EvalAborted> {
    Ok(scan(columns, plan, scope, ScanOutput::All)?.0)
}

/// Like [`compute_partial_metrics`], but without exemplars. Also returns the counted rows, from which the caller can choose where to
/// look for exemplars. `columns` needs only [`MetricsPlan::columns_without_exemplars`].
///
/// # Errors
/// As [`compute_partial_metrics`].
pub fn compute_partial_without_exemplars(
    columns: &SpanColumns,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<(PartialMetrics, Bitmap), EvalAborted> {
    scan(columns, plan, scope, ScanOutput::Groups)
}

/// Returns only the exemplars of [`compute_partial_metrics`].
///
/// # Errors
/// As [`compute_partial_metrics`].
pub fn select_exemplars(
    columns: &SpanColumns,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<Vec<ExemplarCandidate>, EvalAborted> {
    Ok(scan(columns, plan, scope, ScanOutput::Exemplars)?
        .0
        .exemplars)
}

/// The parts of a partial result that a scan computes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScanOutput {
    All,
    Groups,
    Exemplars,
}

/// Returns the partial result and the matching rows. For [`ScanOutput::Groups`], those exclude the rows outside the interval.
fn scan(
    columns: &SpanColumns,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
    output: ScanOutput,
) -> Result<(PartialMetrics, Bitmap), EvalAborted> {
    let mut partial = plan.empty_partial();
    if columns.is_empty() {
        return Ok((partial, Bitmap::zeros(0)));
    }
    let scope = EvalContext {
        window: TimeRange::ALL,
        ..*scope
    };
    let search = matching::new_evaluator(columns, &scope);
    if plan.fields_read().into_iter().any(is_error_group) {
        search.reserve_error_groups()?;
    }
    let candidates = matching::rows_in_scope(&search, &scope)?;
    let candidates = match plan.sample_fraction() {
        None => candidates,
        Some(ratio) => sampling::sample_rows(&search, &candidates, ratio, &mut partial.sampling)?,
    };
    let rows = plan.filter.matching_rows(&search, candidates.clone())?;
    let mut run = MetricsScan {
        evaluator: &search,
        plan,
        field_reader: FirstValueReader::new(&plan.query.pipeline),
        rows,
        weights: row_weights(columns, plan),
    };

    let steps = plan.interval.step_mapper().steps();
    let rows_within =
        |batch: &MatchedRowBatch| batch.steps.iter().filter(|it| **it < steps).count();
    let mut counted = 0;
    let mut outside = search.empty_bitmap();
    if output == ScanOutput::Groups {
        let mut find_outside = |batch: &MatchedRowBatch| {
            let within = rows_within(batch);
            counted += within;
            if within < batch.rows.len() {
                let rows = batch
                    .rows
                    .iter()
                    .zip(&batch.steps)
                    .filter(|(_, step)| **step == steps);
                rows.for_each(|(row, _)| outside.insert(*row));
            }
        };
        run.fill_partial(&mut find_outside, &mut partial)?;
    } else {
        let mut examples = ExemplarCollector::new(&run)?;
        let mut offer = |batch: &MatchedRowBatch| {
            counted += rows_within(batch);
            examples.offer(batch, &run);
        };
        match output {
            ScanOutput::Exemplars => for_each_batch(&run, |batch| {
                offer(batch);
                Ok(())
            })?,
            _ => run.fill_partial(&mut offer, &mut partial)?,
        }
        examples.write_to_partial(&run, &mut partial)?;
    }

    if output != ScanOutput::Exemplars {
        add_sampling_stats(&mut run, &candidates, counted, &mut partial)?;
    }
    run.rows.subtract(&outside);
    Ok((partial, run.rows))
}

/// Returns the weights of the rows, or `None` if counting each row once gives the same result.
fn row_weights<'a>(columns: &'a SpanColumns, plan: &MetricsPlan) -> Option<RowWeights<'a>> {
    let weights = plan
        .uses_sampling_weights()
        .then(|| RowWeights::new(columns))?;
    (plan.options.bound.is_some() || !weights.are_all_one()).then_some(weights)
}

/// Adds the statistics for an estimate's margin of error to `partial`. `counted` is the number of
/// rows that the batches had within the interval, and `candidates` are all evaluated rows.
fn add_sampling_stats(
    run: &mut MetricsScan<'_>,
    candidates: &Bitmap,
    counted: usize,
    partial: &mut PartialMetrics,
) -> Result<(), EvalAborted> {
    let plan = run.plan;
    if !plan.uses_sampling_weights() && plan.sample_fraction().is_none() {
        return Ok(());
    }

    // `compare()` does not report its batches.
    let is_comparison = matches!(plan.query.function, MetricsFunction::Compare(_));
    if !is_comparison && !plan.options.depends_on_unmatched_spans() {
        return sampling::add_weight_totals(run, counted, &mut partial.sampling);
    }

    let clusters = sampling::count_matches_per_trace(run, &mut partial.sampling)?;
    if let (Some(weights), Some(_)) = (&mut run.weights, plan.options.bound) {
        let heaviest = &mut partial.sampling.max_weight;
        run.evaluator.guard.for_each(candidates.iter(), |row| {
            *heaviest = heaviest.max(weights.get(row));
        })?;
        weights.clusters = Some(clusters);
        let mut variances = plan.empty_partial();
        run.fill_partial(&mut |_| {}, &mut variances)?;
        confidence::attach_variances(partial, variances);
    }
    Ok(())
}

/// State of one metrics plan's evaluation over one set of columns.
pub(super) struct MetricsScan<'a> {
    pub(super) evaluator: &'a ColumnEvaluator<'a>,
    pub(super) plan: &'a MetricsPlan,
    pub(super) field_reader: FirstValueReader,
    /// The spans that match.
    pub(super) rows: Bitmap,
    /// The weight of each row, or `None` if every span counts as one.
    pub(super) weights: Option<RowWeights<'a>>,
}

impl MetricsScan<'_> {
    /// Aggregates the matching spans into `partial`, using the kernel for the query's function.
    /// Calls `on_batch` once for each batch, except for `compare()`.
    pub(super) fn fill_partial(
        &self,
        on_batch: &mut dyn FnMut(&MatchedRowBatch),
        partial: &mut PartialMetrics,
    ) -> Result<(), EvalAborted> {
        match self.weights {
            Some(_) => self.fill_partial_as::<f64>(on_batch, partial),
            None => self.fill_partial_as::<u32>(on_batch, partial),
        }
    }

    fn fill_partial_as<C: SpanCounter>(
        &self,
        on_batch: &mut dyn FnMut(&MatchedRowBatch),
        partial: &mut PartialMetrics,
    ) -> Result<(), EvalAborted> {
        match &self.plan.query.function {
            MetricsFunction::Rate | MetricsFunction::CountOverTime => {
                aggregate_rows(self, &CountKernel::<C>(PhantomData), on_batch, partial)
            }
            MetricsFunction::MinOverTime(field) => aggregate_rows(
                self,
                &MinKernel(MeasuredColumn::for_numbers(field, self)?),
                on_batch,
                partial,
            ),
            MetricsFunction::MaxOverTime(field) => aggregate_rows(
                self,
                &MaxKernel(MeasuredColumn::for_numbers(field, self)?),
                on_batch,
                partial,
            ),
            MetricsFunction::AvgOverTime(field) | MetricsFunction::SumOverTime(field) => {
                aggregate_rows(
                    self,
                    &MeanKernel(MeasuredColumn::for_numbers(field, self)?),
                    on_batch,
                    partial,
                )
            }
            MetricsFunction::QuantileOverTime(field, _)
            | MetricsFunction::HistogramOverTime(field) => {
                let kernel = HistogramKernel::<C>::new(self.plan.bucket_layout(), field, self)?;
                aggregate_rows(self, &kernel, on_batch, partial)
            }
            MetricsFunction::Compare(compare) => compare::count_values(self, compare, partial),
        }
    }
}
