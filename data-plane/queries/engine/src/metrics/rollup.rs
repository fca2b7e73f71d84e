//! Evaluates metrics queries on a rollup instead of on spans. `docs/developers/rollup-format.md` states how exact the result is.

use std::borrow::Cow;

use takt_model::TimeRange;
use takt_trace::SpanColumns;
use takt_trace::rollup::{
    PEER_GROUPINGS, Rollup, SpanGroupRollup, fine_bucket_duration, variance_group_keys,
};
use takt_trace::span_groups::{MAX_EXEMPLARS, SpanGroupKey};

use super::accumulate::select_exemplars;
use super::minute_counts::fill_groups_from_counts;
use super::partial::PartialMetrics;
use super::sampling::SamplingStats;
use super::{MetricsPlan, matching, measured_field};
use crate::guard::ResourceGuard;
use crate::{Bitmap, EvalAborted, EvalContext};

/// Approximate memory for one row that stands for a cell or a bucket, including its count and spare capacity.
const ROW_BYTES: usize = 96;

type KeyedRollupCell = (SpanGroupKey, SpanGroupRollup);

impl MetricsPlan {
    /// Whether [`accumulate_rollup`] can replace a scan of spans that start within `starts`.
    #[must_use]
    pub fn can_use_rollups(&self, starts: TimeRange) -> bool {
        // A bound needs the exact variance of every step.
        self.options.bound.is_none() && self.can_use_minute_counts(starts)
    }
}

/// Returns the groups and exemplars that [`crate::compute_partial_metrics`] returns for the spans of a rollup. If the plan
/// wants more than [`MAX_EXEMPLARS`] for each step, they are the best of those that the rollup has.
///
/// The plan must [fit](MetricsPlan::can_use_rollups), and the scope must not skip traces. A
/// [precise](MetricsPlan::uses_fine_buckets) plan needs a rollup with its detail. If the plan weighs spans,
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
        // Each example can also add a trace, which takes about as much memory as a row.
        partial.exemplars =
            with_reserved_row_memory(scope, cells.len() * MAX_EXEMPLARS * 2, |scope| {
                select_exemplars(&rollup.exemplar_rows(&cells), plan, scope)
            })?;
    }
    // Rows with a weight of 0 stay: like their spans in a scan, they count towards the limit on groups.
    let pick = |count: u64, weight: f64| {
        if plan.uses_sampling_weights() {
            weight
        } else {
            count as f64
        }
    };
    let histograms = cells
        .iter()
        .map(|(_, cell)| match plan.uses_fine_buckets() {
            true => cell.fine_duration_histogram(),
            false => Cow::Borrowed(&cell.powers),
        });
    let by_duration = measured_field(&plan.query.function).is_some();
    let counts: Vec<f64> = if by_duration {
        let mut counts = Vec::new();
        for histogram in histograms {
            counts.extend(
                histogram
                    .buckets
                    .iter()
                    .map(|it| pick(it.count.into(), it.weight)),
            );
        }
        counts
    } else {
        histograms.map(|it| pick(it.count(), it.weight())).collect()
    };
    with_reserved_row_memory(scope, counts.len(), |scope| {
        let columns = if plan.uses_fine_buckets() {
            fine_bucket_rows(rollup, &cells)
        } else if by_duration {
            rollup.duration_bucket_rows(&cells)
        } else {
            rollup.span_group_rows(&cells)
        };
        fill_groups_from_counts(&columns, &counts, plan, scope, &mut partial)
    })?;
    if plan.uses_sampling_weights() {
        partial.sampling = sampling_stats(&cells);
    }
    Ok(partial)
}

/// Returns one row for each bucket of [`SpanGroupRollup::fine_duration_histogram`] in `cells`, with a duration in that bucket.
fn fine_bucket_rows(rollup: &Rollup, cells: &[&KeyedRollupCell]) -> SpanColumns {
    let (mut rows, mut durations) = (Vec::new(), Vec::new());
    for entry in cells {
        for bucket in &entry.1.fine_duration_histogram().buckets {
            rows.push(*entry);
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a duration is between 0 and 2^63"
            )]
            durations.push(fine_bucket_duration(bucket.index).round() as u64);
        }
    }
    let mut columns = rollup.span_group_rows(&rows);
    columns.duration = durations;
    columns
}

/// Returns the cells that lie in the plan's interval and pass its filters.
fn matching_rollup_cells<'a>(
    rollup: &'a Rollup,
    plan: &MetricsPlan,
    scope: &EvalContext<'_>,
) -> Result<Vec<&'a KeyedRollupCell>, EvalAborted> {
    let clock = plan.interval.step_mapper();
    let cells: Vec<&KeyedRollupCell> = rollup
        .cells
        .iter()
        .filter(|entry| clock.step_index(entry.0.minute_end()) < clock.steps())
        .collect();
    if cells.is_empty() {
        return Ok(cells);
    }
    let rows = with_reserved_row_memory(scope, cells.len(), |scope| {
        let columns = rollup.span_group_rows(&cells);
        let search = matching::new_evaluator(&columns, scope);
        matching::matching_rows(&search, &plan.query.pipeline, &Bitmap::ones(columns.len()))
    })?;
    Ok(rows.iter().map(|row| cells[row as usize]).collect())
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
fn sampling_stats(cells: &[&KeyedRollupCell]) -> SamplingStats {
    let mut is_shared = [true; PEER_GROUPINGS];
    for pair in cells.windows(2) {
        let (one, next) = (
            variance_group_keys(&pair[0].0),
            variance_group_keys(&pair[1].0),
        );
        for ((is_shared, one), next) in is_shared.iter_mut().zip(one).zip(next) {
            *is_shared &= one == next;
        }
    }
    let mut sampling = SamplingStats::default();
    for (_, cell) in cells.iter().copied() {
        sampling.matched += cell.powers.count() as f64;
        sampling.weight += cell.powers.weight();
        // The first grouping has only one group, so there is always a bound.
        let variances = cell.variances.iter().zip(is_shared);
        let bounds = variances.filter(|(_, is_shared)| *is_shared);
        sampling.variance += bounds.fold(f64::INFINITY, |min, (bound, _)| min.min(*bound));
    }
    // A scan also rounds up, so that partials add up to the same value in any order.
    sampling.variance = sampling.variance.ceil();
    sampling
}
