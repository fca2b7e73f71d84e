//! Confidence intervals for counts and quantiles that are estimated from sampled traces.
//!
//! Sampling keeps whole traces. A trace of weight `w` that adds `y` spans to a count therefore adds
//! `w (w − 1) y²` to its variance (Horvitz and Thompson; Särndal, Swensson and Wretman, Model
//! Assisted Survey Sampling, 1992, section 3.5). The engine instead adds `w (w − 1) n` for each
//! span, where `n` is the number of matching spans in its trace. The result is the same if all
//! those spans count towards one sample, and larger otherwise.
//!
//! The kept traces give no information about a kind of trace that was dropped entirely. An interval
//! therefore always allows for the spans that may be
//! [unobserved](super::SamplingStats::max_unobserved_spans).

use super::buckets::BucketLayout;
use super::partial::{GroupStepValues, PartialMetrics};

/// The z-score for 99 % confidence under a normal distribution. Sums over few traces are not
/// normally distributed, so Takt promises only 95 %.
pub(super) const Z: f64 = 2.576;
/// Offset from a count's cell index to that of its variance. It is beyond all steps and buckets.
pub(super) const VARIANCES: u32 = 1 << 31;

/// One end of a confidence interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfidenceBound {
    Lower,
    Upper,
}

/// Computes one end of confidence intervals. `unseen` is the number of spans that sampling may have
/// dropped from a sample without keeping a similar one.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConfidenceBoundEstimator {
    pub(super) bound: ConfidenceBound,
    pub(super) unseen: f64,
}

type StepCounts = [(u32, f64)];

impl ConfidenceBound {
    /// Parses the value of the `bound` hint.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "lower" => Some(Self::Lower),
            "upper" => Some(Self::Upper),
            _ => None,
        }
    }

    pub(super) fn opposite(self) -> Self {
        match self {
            Self::Lower => Self::Upper,
            Self::Upper => Self::Lower,
        }
    }
}

impl ConfidenceBoundEstimator {
    /// Returns the bound for a step without spans.
    pub(super) fn empty_step_bound(self) -> f64 {
        self.bound_for_count(0.0, 0.0)
    }

    /// Returns one end of a score interval. The variance is assumed to grow with the true count, so
    /// with few traces the interval extends further above the estimate than below it.
    fn bound_for_count(self, count: f64, variance: f64) -> f64 {
        let shift = Z * Z * variance / count.max(1.0) / 2.0;
        let spread = (Z * Z * variance + shift * shift).sqrt();
        match self.bound {
            ConfidenceBound::Lower => count + shift - spread,
            ConfidenceBound::Upper => count + self.unseen.max(shift + spread),
        }
    }

    /// Replaces each count of a group with its bound.
    pub(super) fn bounds_for_counts(self, cells: &GroupStepValues) -> GroupStepValues {
        let (counts, variances) = split_counts_and_variances(cells);
        GroupStepValues::Counts(
            counts
                .iter()
                .map(|(index, count)| {
                    (
                        *index,
                        self.bound_for_count(*count, variance_at(variances, *index)),
                    )
                })
                .collect(),
        )
    }

    /// Returns the quantile at this end of the confidence interval of its rank (Woodruff, 1952).
    /// `buckets` belong to one step, whose first index in `cells` is `first`. If too few traces were
    /// kept to determine the bound, it is `NaN`, or 0 for a lower bound without negative values.
    pub(super) fn quantile_bound(
        self,
        layout: BucketLayout,
        fraction: f64,
        buckets: &StepCounts,
        cells: &GroupStepValues,
        first: u32,
    ) -> f64 {
        let (total, variances) = (
            buckets.iter().map(|(_, count)| count).sum::<f64>(),
            split_counts_and_variances(cells).1,
        );
        let (mut left, mut of_rank) = (fraction * total, 0.0);
        for (bucket, count) in buckets {
            let below = (left / count).clamp(0.0, 1.0);
            left -= count;
            of_rank += variance_at(variances, first + bucket)
                * (below * (1.0 - fraction).powi(2) + (1.0 - below) * fraction.powi(2));
        }
        let off = |share: f64| (Z * of_rank.sqrt()).max(share * self.unseen) / total;
        let rank = match self.bound {
            ConfidenceBound::Lower => fraction - off(1.0 - fraction),
            ConfidenceBound::Upper => fraction + off(fraction),
        };
        let has_negatives = || buckets.first().is_some_and(|it| layout.value(it.0) < 0.0);
        match rank {
            0.0..=1.0 => layout.quantile(rank, buckets),
            ..0.0 if !has_negatives() => 0.0,
            _ => f64::NAN,
        }
    }
}

/// Stores the counts of `variances` in `partial`, as the variances of the corresponding counts.
pub(super) fn attach_variances(partial: &mut PartialMetrics, mut variances: PartialMetrics) {
    for group in &mut variances.groups {
        if let GroupStepValues::Counts(cells) = &mut group.cells {
            cells.iter_mut().for_each(|(index, _)| *index += VARIANCES);
        }
    }
    partial.merge(variances);
}

/// Splits a group's cells into counts and variances.
pub(super) fn split_counts_and_variances(cells: &GroupStepValues) -> (&StepCounts, &StepCounts) {
    let GroupStepValues::Counts(cells) = cells else {
        return (&[], &[]);
    };
    cells.split_at(cells.partition_point(|(index, _)| *index < VARIANCES))
}

fn variance_at(variances: &StepCounts, index: u32) -> f64 {
    let found = variances.binary_search_by_key(&(index + VARIANCES), |(index, _)| *index);
    found.map_or(0.0, |at| variances[at].1)
}
