//! Looking at a part of the traces only, and how wrong the answer may then be.

use takt_trace::span_groups::exemplar_trace_rank;

use super::accumulate::MetricsScan;
use super::confidence::Z;
use super::span_times::SpanTimes;
use super::weight::span_variance_contribution;
use crate::Bitmap;
use crate::EvalAborted;
use crate::evaluator::ColumnEvaluator;

/// How much of the spans was looked at where the query asked for a sample, and what they stand for where they are weighed; zero otherwise.
///
/// Whether a trace is looked at depends on its id alone, so every source of its spans agrees.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SamplingStats {
    /// Spans of traces that were looked at, and of those that were not.
    pub sampled: u64,
    pub skipped: u64,
    /// Spans that were counted, and the sum of the squares of how many those were in each trace.
    pub matched: f64,
    pub squares: f64,
    /// The weight of the spans that were counted, and its variance.
    pub weight: f64,
    pub variance: f64,
    /// The greatest weight of any span that was looked at, matching or not, if bounds are asked for.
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

    /// How many matching spans can have been dropped without one like them being kept. Of `k` traces with a weight of `w`, none is kept with
    /// a probability below `exp(-k / w)`, which is 2.5 % at `k = w ln 40`.
    pub(super) fn max_unobserved_spans(&self) -> f64 {
        let of_a_trace = (self.squares / self.matched).max(1.0);
        if self.max_weight > 1.0 {
            self.max_weight * 40_f64.ln() * of_a_trace
        } else {
            0.0
        }
    }

    /// By how much the weight of all counted spans may be off, as a fraction of it; `None` where none was kept by chance.
    #[must_use]
    pub fn extrapolation_error(&self) -> Option<f64> {
        (self.variance > 0.0).then(|| Z * self.variance.sqrt() / self.weight)
    }

    /// By how much a count may be off, as a fraction of it, with a confidence of 95 %: `None` where
    /// nothing was skipped, or nothing matched.
    ///
    /// Each trace is taken with probability π (here: the part of the spans that was sampled),
    /// independent of all others (Bernoulli sampling of clusters). The total of `y` over all traces is estimated by `t = Σ y/π`, and the variance of
    /// that by `(1/π)(1/π − 1) Σ y²`, both sums over the sampled traces (the Horvitz–Thompson
    /// estimator; Särndal, Swensson and Wretman, Model Assisted Survey Sampling, 1992, section 3.2).
    /// Hence `1.96 √V / t = 1.96 √((1 − π) Σ y²) / Σ y`.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a ratio of counts")]
    pub fn relative_error(&self) -> Option<f64> {
        let left_out = self.skipped as f64 / (self.sampled + self.skipped) as f64;
        (self.skipped > 0 && self.matched > 0.0)
            .then(|| 1.96 * (left_out * self.squares).sqrt() / self.matched)
    }
}

/// Those of `rows` whose trace is looked at; the others are noted as skipped.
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

/// Notes how many spans count and what they weigh. Returns how many they are of each trace.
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
        // Whole numbers add up alike in any order.
        sampling.variance = sampling.variance.ceil();
    }
    Ok(counts)
}

/// Hashes below this are sampled.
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
