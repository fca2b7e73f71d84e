//! Estimates the fraction of spans that have a property, with a confidence interval.
//!
//! Spans are not independent observations. The spans of one trace share most attributes. The spans of one row group
//! are close in time and often come from one service. The variance of a fraction is therefore the sum of two parts:
//!
//! - the variation between buckets of traces, where the hash of a trace's ID chooses the bucket;
//! - the variation between subsamples of row groups.
//!
//! Both parts use the random groups method, applied to a linearized ratio. The variance gives an effective sample
//! size. The confidence interval is Wilson's score interval for that size.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_engine::metrics::{TRACE_BUCKETS, ValueCount};

use super::sample::SUBSAMPLES;

const BUCKETS: usize = TRACE_BUCKETS as usize;
/// The standard normal quantile of a 95 % confidence interval.
pub(super) const Z_95: f64 = 1.96;
/// The quantile of Student's t distribution for a 95 % confidence interval from 32 trace buckets. `T_SUBSAMPLES` is the
/// quantile for 8 subsamples. Both replace `Z_95`, because a variance from so few groups is itself uncertain.
const T_BUCKETS: f64 = 2.04;
const T_SUBSAMPLES: f64 = 2.365;
/// Tolerance for floating-point rounding errors. Smaller values count as zero.
const EPSILON: f64 = 1e-6;

/// A fraction of spans with its confidence interval.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct FractionWithInterval {
    pub fraction: f64,
    pub low: f64,
    pub high: f64,
}

/// Identifies a subsample: one of the groups into which the sampled row groups are divided to estimate the sampling
/// error. Each span counted in the subsample represents `scale` stored spans.
#[derive(Debug, Clone, Copy)]
pub(super) struct SubsampleOrigin {
    pub(super) stratum: usize,
    pub(super) subsample: usize,
    pub(super) scale: f64,
}

/// The estimated number of spans that have some property, in either the baseline or the selection. The number is
/// broken down twice: by the hash bucket of the trace, and by subsample.
#[derive(Debug, Clone, Default)]
pub(super) struct WeightedCounts {
    by_bucket: [f64; BUCKETS],
    /// The counts, indexed first by stratum and then by subsample.
    by_subsample: Vec<[f64; SUBSAMPLES]>,
}

impl WeightedCounts {
    /// Returns zero counts for the baseline and for the selection, in that order.
    pub(super) fn empty_pair(strata: usize) -> [Self; 2] {
        [(); 2].map(|()| Self {
            by_subsample: vec![[0.0; SUBSAMPLES]; strata],
            ..Self::default()
        })
    }

    /// Adds the `counts` of the subsample `origin` to `pair`, scaled up to estimate all stored spans. `pair` has the
    /// baseline first and the selection second.
    pub(super) fn add_to_pair(
        pair: &mut [Self; 2],
        counts: &[ValueCount],
        origin: SubsampleOrigin,
    ) {
        for count in counts {
            let (tally, weight) = (
                &mut pair[count.comparison_side()],
                count.weight * origin.scale,
            );
            tally.by_bucket[count.step_or_trace_bucket() as usize % BUCKETS] += weight;
            tally.by_subsample[origin.stratum][origin.subsample] += weight;
        }
    }

    /// Returns the counts of the spans in `all` that do not have the property.
    pub(super) fn complement(&self, all: &Self) -> Self {
        let strata = all.by_subsample.iter().zip(&self.by_subsample);
        Self {
            by_bucket: residuals(&all.by_bucket, &self.by_bucket, 1.0),
            by_subsample: Vec::from_iter(strata.map(|(all, own)| residuals(all, own, 1.0))),
        }
    }

    pub(super) fn total(&self) -> f64 {
        self.by_bucket.iter().sum()
    }

    /// Returns a lower bound for the number of traces that have the property. Traces are hashed into buckets, so each
    /// non-empty bucket means at least one trace.
    pub(super) fn trace_count_lower_bound(&self) -> usize {
        self.by_bucket.iter().filter(|it| **it > EPSILON).count()
    }

    pub(super) fn has_same_counts(&self, other: &Self) -> bool {
        let mut buckets = self.by_bucket.iter().zip(&other.by_bucket);
        buckets.all(|(a, b)| (a - b).abs() < EPSILON)
    }

    /// Estimates the fraction of the spans in `all` that have the property. For each stratum, `scales` has the number
    /// of spans that one counted span stands for.
    pub(super) fn estimate_fraction(&self, all: &Self, scales: &[f64]) -> FractionEstimate {
        let total = all.total();
        let fraction = (self.total() / total).clamp(0.0, 1.0);
        let by_bucket = residuals(&self.by_bucket, &all.by_bucket, fraction);
        let mut variance = variance_of_sum(&by_bucket) * (T_BUCKETS / Z_95).powi(2);
        for ((own, all), scale) in self.by_subsample.iter().zip(&all.by_subsample).zip(scales) {
            let unread = 1.0 - 1.0 / scale;
            let between = variance_of_sum(&residuals(own, all, fraction));
            variance += unread * between * (T_SUBSAMPLES / Z_95).powi(2);
        }
        // A fraction near 0 or 1 hardly varies, so the size is also limited by the effective number of traces (Kish's formula).
        let traces = (total * total / variance_of_sum(&all.by_bucket)).min(total);
        let spread = fraction * (1.0 - fraction);
        let size = match spread > EPSILON {
            true => traces.min(spread * total * total / variance),
            false => traces,
        };
        FractionEstimate { fraction, size }
    }
}

/// Returns `a - factor * b` for each element.
fn residuals<const N: usize>(a: &[f64; N], b: &[f64; N], factor: f64) -> [f64; N] {
    std::array::from_fn(|at| a[at] - factor * b[at])
}

/// Estimates the variance of the sum of independent terms with the same distribution.
fn variance_of_sum(terms: &[f64]) -> f64 {
    let count = terms.len() as f64;
    let mean = terms.iter().sum::<f64>() / count;
    let squares: f64 = terms.iter().map(|term| (term - mean).powi(2)).sum();
    squares * count / (count - 1.0)
}

/// An estimated fraction with its effective sample size. A sample of that many independent observations would be as
/// precise as this estimate.
#[derive(Debug, Clone, Copy)]
pub(super) struct FractionEstimate {
    pub(super) fraction: f64,
    size: f64,
}

impl FractionEstimate {
    /// Returns Wilson's score interval for the standard normal quantile `z`.
    pub(super) fn confidence_interval(self, z: f64) -> FractionWithInterval {
        let Self { fraction, size } = self;
        let ratio = z * z / size;
        let centre = (fraction + ratio / 2.0) / (1.0 + ratio);
        let margin = (ratio * (fraction * (1.0 - fraction) + ratio / 4.0)).sqrt() / (1.0 + ratio);
        FractionWithInterval {
            fraction,
            low: (centre - margin).clamp(0.0, fraction),
            high: (centre + margin).clamp(fraction, 1.0),
        }
    }

    /// Returns the lower confidence limit of `self - other` for the standard normal quantile `z`, by Newcombe's method.
    pub(super) fn difference_lower_bound(self, other: Self, z: f64) -> f64 {
        let below = self.fraction - self.confidence_interval(z).low;
        let above = other.confidence_interval(z).high - other.fraction;
        self.fraction - other.fraction - below.hypot(above)
    }
}
