//! Evaluates metrics queries on a rollup instead of on spans. `docs/developers/rollup-format.md` states how exact the result is.

use takt_trace::SpanColumns;
use takt_trace::rollup::{PEER_GROUPINGS, Rollup, SpanGroupRollup};
use takt_trace::span_groups::{SpanGroupKey, exemplar_trace_rank};

use super::accumulate::{MetricsScan, select_exemplars};
use super::aggregate_rows::aggregate_rows;
use super::exemplar::slot_for_step;
use super::first_value::FirstValueReader;
use super::histogram::RollupHistogramKernel;
use super::partial::PartialMetrics;
use super::sampling::SamplingStats;
use super::weight::RowWeights;
use super::{MetricsPlan, matching};
use crate::guard::ResourceGuard;
use crate::{Bitmap, EvalAborted, EvalContext};

/// Approximate memory for one row that stands for a cell, including its count and spare capacity.
const ROW_BYTES: usize = 96;

type KeyedRollupCell = (SpanGroupKey, SpanGroupRollup);

/// Returns the groups and exemplars that [`crate::compute_partial_metrics`] returns for the spans of a rollup. Only the best
/// exemplar of each time slot is certain to be the same. The others are the best of those that the rollup has.
///
/// The plan must [fit](MetricsPlan::can_use_rollups), and the scope must not skip traces. A plan
/// [with buckets](MetricsPlan::has_buckets) needs the rollup's histograms. If the plan weighs spans,
/// [`SamplingStats::variance`] is an upper bound of the scan's value. [`SamplingStats::squares`] stays 0, because only plans that do not fit
/// use it.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn accumulate_rollup(
    rollup: &Rollup,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<PartialMetrics, EvalAborted> {
    debug_assert!(scope.skip.is_none());
    let mut partial = plan.empty_partial();
    let cells = matching_rollup_cells(rollup, plan, scope)?;
    if cells.is_empty() {
        return Ok(partial);
    }
    if plan.max_exemplars() > 0 {
        let cells = cells_with_best_exemplars(&cells, plan);
        // Each exemplar can also add a trace, which takes about as much memory as a row.
        partial.exemplars = with_reserved_row_memory(scope, cells.len() * 2, |scope| {
            select_exemplars(&rollup.exemplar_rows(&cells), plan, scope)
        })?;
    }
    with_reserved_row_memory(scope, cells.len(), |scope| {
        fill_groups(rollup, &cells, plan, scope, &mut partial)
    })?;
    if plan.uses_sampling_weights() {
        partial.sampling = sampling_stats(rollup, &cells);
    }
    Ok(partial)
}

/// Fills the groups of `partial` from the matching `cells`, each of which becomes one row.
///
/// Rows with a weight of 0 stay: like their spans in a scan, they count towards the limit on groups.
fn fill_groups(
    rollup: &Rollup,
    cells: &[&KeyedRollupCell],
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
    partial: &mut PartialMetrics,
) -> Result<(), EvalAborted> {
    let columns = rollup.key_rows(cells.iter().map(|(key, _)| *key));
    let evaluator = matching::new_evaluator(&columns, scope);
    let mut run = MetricsScan {
        evaluator: &evaluator,
        plan,
        field_reader: FirstValueReader::new(&plan.query.pipeline),
        rows: Bitmap::ones(columns.len()),
        weights: None,
    };
    let is_weighted = plan.uses_sampling_weights();

    if plan.has_buckets() {
        let histograms = Vec::from_iter(cells.iter().map(|(_, cell)| cell.all_durations()));
        let kernel = RollupHistogramKernel {
            layout: plan.bucket_layout(),
            histograms: &histograms,
            is_weighted,
        };
        return aggregate_rows(&run, &kernel, &mut |_| {}, partial);
    }

    let totals = cells.iter().map(|(_, cell)| cell.total());
    let counts = Vec::from_iter(totals.map(|total| match is_weighted {
        true => total.weight,
        false => total.count as f64,
    }));
    let mut weights = RowWeights::new(&columns);
    weights.counts = &counts;
    run.weights = Some(weights);
    run.fill_partial(&mut |_| {}, partial)
}

/// Returns which of a rollup's synthetic spans pass the plan's filters.
///
/// # Errors
/// When the caller cancels the evaluation or denies it memory.
pub fn filter_rollup_rows(
    rows: &SpanColumns,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<Bitmap, EvalAborted> {
    let search = matching::new_evaluator(rows, scope);
    plan.filter.matching_rows(&search, Bitmap::ones(rows.len()))
}

/// Returns the cells that lie in the plan's interval and pass its filters.
fn matching_rollup_cells<'a>(
    rollup: &'a Rollup,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<Vec<&'a KeyedRollupCell>, EvalAborted> {
    // The cells of a stored rollup are sorted by series, so the filters are evaluated once for each series.
    let series = || {
        rollup
            .cells
            .chunk_by(|one, next| one.0.series() == next.0.series())
    };
    let matching = with_reserved_row_memory(scope, series().count(), |scope| {
        filter_rollup_rows(
            &rollup.key_rows(series().map(|cells| cells[0].0)),
            plan,
            scope,
        )
    })?;
    let clock = plan.interval.step_mapper();
    let cells = (0..)
        .zip(series())
        .filter(|(at, _)| matching.contains(*at))
        .flat_map(|it| it.1);
    Ok(cells
        .filter(|(key, _)| clock.step_index(key.minute_end()) < clock.steps())
        .collect())
}

/// Returns the cells whose exemplars belong to the traces with the lowest ranks in their time slot.
fn cells_with_best_exemplars<'a>(
    cells: &[&'a KeyedRollupCell],
    plan: &MetricsPlan,
) -> Vec<&'a KeyedRollupCell> {
    let ((slots, max), clock) = (plan.exemplar_slots(), plan.interval.step_mapper());
    let slot_and_rank = |(key, cell): &KeyedRollupCell| {
        let slot = slot_for_step(clock.step_index(key.minute_end()), clock.steps(), slots);
        (slot as usize, exemplar_trace_rank(cell.exemplar.trace))
    };
    let (mut lowest, mut candidates) = (vec![Vec::new(); slots], Vec::new());
    for cell in cells {
        let (slot, rank) = slot_and_rank(cell);
        match lowest[slot].binary_search(&rank) {
            Err(at) if at >= max => continue,
            Err(at) => {
                lowest[slot].truncate(max - 1);
                lowest[slot].insert(at, rank);
            }
            Ok(_) => {}
        }
        candidates.push((slot, rank, *cell));
    }
    candidates.retain(|(slot, rank, _)| lowest[*slot].binary_search(rank).is_ok());
    candidates.into_iter().map(|(.., cell)| cell).collect()
}

/// Requests memory for `rows` rows, and runs `evaluate` in a scope that adds this memory to every further request.
fn with_reserved_row_memory<T>(
    scope: &EvalContext<'_>,
    rows: usize,
    evaluate: impl FnOnce(&EvalContext<'_>) -> Result<T, EvalAborted>,
) -> Result<T, EvalAborted> {
    let (guard, bytes) = (ResourceGuard::new(scope), rows.saturating_mul(ROW_BYTES));
    guard.check_cancelled()?;
    guard.reserve_bytes(bytes)?;
    let may_hold = |more: usize| (scope.try_reserve)(bytes.saturating_add(more));
    evaluate(&EvalContext {
        try_reserve: &may_hold,
        ..*scope
    })
}

/// Sums the counts, weights and variances of the matching cells.
///
/// If all matching cells belong to one peer group, then so do the matching spans of each trace. The variance that a cell stores
/// for that grouping is therefore an upper bound. Each cell contributes the lowest of these bounds.
fn sampling_stats(rollup: &Rollup, cells: &[&KeyedRollupCell]) -> SamplingStats {
    let mut is_shared = [true; PEER_GROUPINGS];
    // Without sampling, the cells need no comparison.
    let has_variance = |(_, cell): &&KeyedRollupCell| cell.variances.to_array()[0] > 0.0;
    let compared: &[_] = if cells.iter().any(has_variance) {
        cells
    } else {
        &[]
    };
    for pair in compared.windows(2) {
        let (one, next) = (
            rollup.variance_group_keys(&pair[0].0),
            rollup.variance_group_keys(&pair[1].0),
        );
        for ((is_shared, one), next) in is_shared.iter_mut().zip(one).zip(next) {
            *is_shared &= one == next;
        }
    }
    let mut sampling = SamplingStats::default();
    for (_, cell) in cells.iter().copied() {
        let total = cell.total();
        sampling.matched += total.count as f64;
        sampling.weight += total.weight;
        // The first grouping has only one group, so there is always a bound.
        let variances = cell.variances.to_array().into_iter().zip(is_shared);
        let bounds = variances.filter(|(_, is_shared)| *is_shared);
        sampling.variance += bounds.fold(f64::INFINITY, |min, (bound, _)| min.min(bound));
    }
    // A scan also rounds up, so that partials add up to the same value in any order.
    sampling.variance = sampling.variance.ceil();
    sampling
}
