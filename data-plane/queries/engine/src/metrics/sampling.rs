//! Evaluates only a sample of the traces, and estimates the resulting error.

use takt_trace::span_groups::exemplar_trace_rank;

use super::accumulate::MetricsScan;
use super::confidence::Z;
use super::span_times::SpanTimes;
use super::weight::span_variance_contribution;
use crate::Bitmap;
use crate::EvalAborted;
use crate::evaluator::ColumnEvaluator;

/// Statistics for estimating the error of a query that samples traces or weights spans. For other
/// queries, all fields are zero.
///
/// The decision to sample a trace depends only on its ID, so all sources of its spans agree.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SamplingStats {
    /// Number of spans in the sampled traces. `skipped` counts the spans of the other traces.
    pub sampled: u64,
    pub skipped: u64,
    /// Number of counted spans. `squares` is the sum of each trace's count squared, if the query
    /// needs it for a sample or a confidence bound.
    pub matched: f64,
    pub squares: f64,
    /// Total weight of the counted spans. `variance` is the variance of that total.
    pub weight: f64,
    pub variance: f64,
    /// The largest weight of any evaluated span, matching or not. Set only for confidence bounds.
    pub max_weight: f64,
}

impl SamplingStats {
    pub(super) fn add(&mut self, other: Self) {
        self.sampled += other.sampled;
        self.skipped += other.skipped;
        self.matched += other.matched;
        self.squares += other.squares;
        self.weight += other.weight;
        self.variance += other.variance;
        self.max_weight = self.max_weight.max(other.max_weight);
    }

    /// Returns how many matching spans sampling may have dropped without keeping a similar one. The
    /// probability that none of `k` traces with weight `w` is kept is below `exp(-k / w)`, which
    /// is 2.5 % at `k = w ln 40`.
    pub(super) fn max_unobserved_spans(&self) -> f64 {
        let of_a_trace = (self.squares / self.matched).max(1.0);
        if self.max_weight > 1.0 {
            self.max_weight * 40_f64.ln() * of_a_trace
        } else {
            0.0
        }
    }

    /// Returns the relative margin of error of the total weight of the counted spans. Returns
    /// `None` if none of them was kept by probabilistic sampling.
    #[must_use]
    pub fn extrapolation_error(&self) -> Option<f64> {
        (self.variance > 0.0).then(|| Z * self.variance.sqrt() / self.weight)
    }

    /// Returns the relative margin of error of a count, at 95 % confidence. Returns `None` if no
    /// span was skipped or none matched.
    ///
    /// Each trace is sampled independently with probability π (Bernoulli sampling of clusters).
    /// Here, π is the fraction of the spans that was sampled. The total of `y` over all traces is
    /// estimated by `t = Σ y/π`, and its variance by `V = (1/π)(1/π − 1) Σ y²`, with both sums over
    /// the sampled traces (the Horvitz–Thompson estimator; Särndal, Swensson and Wretman, Model
    /// Assisted Survey Sampling, 1992, section 3.2). Hence
    /// `1.96 √V / t = 1.96 √((1 − π) Σ y²) / Σ y`.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a ratio of counts")]
    pub fn relative_error(&self) -> Option<f64> {
        let left_out = self.skipped as f64 / (self.sampled + self.skipped) as f64;
        (self.skipped > 0 && self.matched > 0.0)
            .then(|| 1.96 * (left_out * self.squares).sqrt() / self.matched)
    }
}

/// Returns the rows among `rows` whose trace is in the sample. Adds the numbers of sampled and
/// skipped rows to `sampling`.
pub(super) fn sample_rows(
    search: &ColumnEvaluator<'_>,
    rows: &Bitmap,
    ratio: f64,
    sampling: &mut SamplingStats,
) -> Result<Bitmap, EvalAborted> {
    let below = hash_threshold(ratio);
    let ids = &search.columns.traces.id;
    let mut sampled = Bitmap::zeros(ids.len());
    for (trace, id) in (0..).zip(ids) {
        if exemplar_trace_rank(*id) < below {
            sampled.insert(trace);
        }
    }
    let mut kept = search.rows_referencing(&search.columns.trace, &sampled)?;
    kept.and(rows);
    sampling.sampled += kept.count() as u64;
    sampling.skipped += (rows.count() - kept.count()) as u64;
    Ok(kept)
}

/// Adds the number and weight of the matching spans within the interval to `sampling`. Returns the
/// number of those spans in each trace.
pub(super) fn count_matches_per_trace(
    run: &MetricsScan<'_>,
    sampling: &mut SamplingStats,
) -> Result<Vec<u32>, EvalAborted> {
    let (columns, guard, clock) = (
        run.evaluator.columns,
        &run.evaluator.guard,
        run.plan.interval.step_mapper(),
    );
    let times = SpanTimes::new(run);
    let rows = || {
        run.rows
            .iter()
            .filter(|row| clock.step_index(times.get(*row)) < clock.steps())
    };
    let trace = |row: u32| columns.trace[row as usize] as usize;
    let mut counts = vec![0u32; columns.traces.len()];
    guard.for_each(rows(), |row| counts[trace(row)] += 1)?;
    for count in counts.iter().copied().map(f64::from) {
        sampling.matched += count;
        sampling.squares += count * count;
    }
    if let Some(weights) = &run.weights {
        guard.for_each(rows(), |row| {
            let weight = weights.get(row);
            sampling.weight += weight;
            sampling.variance += span_variance_contribution(weight, counts[trace(row)]);
        })?;
        // Round up, because integers add up to the same value in any order.
        sampling.variance = sampling.variance.ceil();
    } else if run.plan.uses_sampling_weights() {
        sampling.weight = sampling.matched;
    }
    Ok(counts)
}

/// Adds the number, weight and variance of the `counted` matching spans within the interval to
/// `sampling`. It is faster than [`count_matches_per_trace`], because it looks up only the spans
/// with another weight than 1.
///
/// As in a rollup, the variance depends on all matching spans of a trace, also outside the interval.
/// The results for adjacent intervals therefore add up to the result for both.
#[expect(clippy::cast_precision_loss, reason = "rows are u32 by construction")]
pub(super) fn add_weight_totals(
    run: &MetricsScan<'_>,
    counted: usize,
    sampling: &mut SamplingStats,
) -> Result<(), EvalAborted> {
    sampling.matched += counted as f64;
    sampling.weight += counted as f64;
    let Some(weights) = &run.weights else {
        return Ok(());
    };

    let (columns, guard) = (run.evaluator.columns, &run.evaluator.guard);
    let trace = |row: u32| columns.trace[row as usize] as usize;
    let counts = count_all_matches_per_trace(run)?;

    let clock = run.plan.interval.step_mapper();
    let times = SpanTimes::new(run);
    guard.for_each(weights.weighted_rows(), |(row, weight)| {
        if run.rows.contains(row) && clock.step_index(times.get(row)) < clock.steps() {
            sampling.weight += weight - 1.0;
            sampling.variance += span_variance_contribution(weight, counts[trace(row)]);
        }
    })?;
    // Round up, because integers add up to the same value in any order.
    sampling.variance = sampling.variance.ceil();
    Ok(())
}

/// Returns the number of matching spans in each trace, within the interval or not.
fn count_all_matches_per_trace(run: &MetricsScan<'_>) -> Result<Vec<u32>, EvalAborted> {
    let (columns, guard) = (run.evaluator.columns, &run.evaluator.guard);
    let traces = &columns.traces;
    let mut counts = vec![0_u32; traces.len()];

    if columns.clustered {
        guard.for_each(0..traces.len(), |trace| {
            let end = traces.last_row[trace].wrapping_add(1) as usize;
            let matches = run.rows.count_in(end - traces.spans[trace] as usize..end);
            counts[trace] = u32::try_from(matches).unwrap_or(u32::MAX);
        })?;
    } else {
        let count = |row: u32| counts[columns.trace[row as usize] as usize] += 1;
        guard.for_each(run.rows.iter(), count)?;
    }
    Ok(counts)
}

/// Returns the threshold below which a trace's hash is in a sample of the given ratio.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "saturates at both ends"
)]
pub(super) fn hash_threshold(ratio: f64) -> u64 {
    (ratio * 2f64.powi(64)) as u64
}

#[cfg(test)]
mod tests {
    use takt_model::TraceId;
    use takt_trace::span_groups::mix_bits;

    use super::*;

    #[test]
    fn a_tenth_of_the_traces_is_taken_whatever_their_ids() {
        let below = hash_threshold(0.1);
        for shift in [0, 40, 64, 100] {
            let sampled = (0u128..100_000)
                .filter(|n| exemplar_trace_rank(TraceId((n << shift).to_be_bytes())) < below)
                .count();
            assert!((9_600..10_400).contains(&sampled), "{sampled} of 100000");
        }
    }

    #[test]
    fn the_stated_error_holds_in_at_least_nineteen_of_twenty_samples() {
        // 4,000 traces with 1 to 40 matching spans, sampled a thousand times at one in ten.
        let spans = |trace: u64| 1 + mix_bits(trace) % 40;
        let all: u64 = (0..4_000).map(spans).sum();
        let held = (0..1_000u64)
            .filter(|round| {
                let mut sampling = SamplingStats::default();
                for trace in 0..4_000 {
                    let count = spans(trace);
                    if mix_bits(trace ^ mix_bits(round + 1_000_000)) < hash_threshold(0.1) {
                        let y = f64::from(u32::try_from(count).unwrap());
                        sampling.add(SamplingStats {
                            sampled: count,
                            skipped: 0,
                            matched: y,
                            squares: y * y,
                            ..SamplingStats::default()
                        });
                    } else {
                        sampling.skipped += count;
                    }
                }
                let truth = f64::from(u32::try_from(all).unwrap());
                let off = (sampling.matched * 10.0 - truth).abs() / (sampling.matched * 10.0);
                off <= sampling.relative_error().unwrap()
            })
            .count();
        assert!((935..=975).contains(&held), "{held} of 1000");
    }
}
