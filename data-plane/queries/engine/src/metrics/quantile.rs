//! Quantiles of counts in log2 buckets and in fine buckets.

use super::buckets::BucketLayout;

impl BucketLayout {
    /// Returns a quantile of the values that `buckets` counts. They are (bucket, count) pairs in
    /// ascending order.
    pub(super) fn quantile(self, fraction: f64, buckets: &[(u32, f64)]) -> f64 {
        match self {
            Self::Tempo => quantile(fraction, buckets),
            _ => bucket_at_rank(fraction, buckets).map_or(f64::NAN, |bucket| self.value(bucket)),
        }
    }
}

/// Estimates a quantile from log2 buckets, as Tempo does. Returns 0 if they are empty.
///
/// `buckets` has (exponent, count) pairs in ascending order. The target rank is `quantile` times
/// the total count, rounded up, and at least 1. If that rank is the last of a bucket, the result is
/// the bucket's upper bound. Otherwise, the result is interpolated exponentially within the bucket,
/// starting from the upper bound of the previous listed bucket (for the first bucket, from half of
/// its own).
fn quantile(quantile: f64, buckets: &[(u32, f64)]) -> f64 {
    let total: f64 = buckets.iter().map(|(_, count)| count).sum();
    if total == 0.0 || !(0.0..=1.0).contains(&quantile) {
        return 0.0;
    }
    let wanted = (quantile * total).ceil().max(1.0);
    let mut below = 0.0;
    let mut lower = None;
    for (exponent, count) in buckets {
        let upper = f64::from(*exponent);
        if below + count > wanted {
            let lower = lower.unwrap_or(upper - 1.0);
            return (lower + (upper - lower) * ((wanted - below) / count)).exp2();
        }
        below += count;
        if below >= wanted {
            return upper.exp2();
        }
        lower = Some(upper);
    }
    // Weights can be fractional, so the rounded-up rank may exceed the total.
    lower.unwrap_or_default().exp2()
}

/// Returns a quantile of durations in nanoseconds, or 0 without any. `buckets` has ascending fine buckets with their counts.
///
/// The result is within 2.2 % of the shortest duration that at least the fraction `quantile` of the spans do not exceed.
#[must_use]
pub fn fine_quantile(quantile: f64, buckets: &[(u32, f64)]) -> f64 {
    let bucket = bucket_at_rank(quantile, buckets);
    bucket.map_or(0.0, |it| BucketLayout::FineDurations.value(it))
}

/// Returns the bucket of the smallest value that at least the fraction `quantile` of all values do
/// not exceed.
fn bucket_at_rank(quantile: f64, buckets: &[(u32, f64)]) -> Option<u32> {
    /// Keeps a product such as 0.07 × 100, which rounds to slightly more than 7, from selecting the next span.
    const TOLERANCE: f64 = 1.0 - 1e-12;
    let total: f64 = buckets.iter().map(|(_, count)| count).sum();
    let (wanted, mut counted) = (quantile * total * TOLERANCE, 0.0);
    let found = buckets.iter().find(|(_, count)| {
        counted += count;
        counted > 0.0 && counted >= wanted
    });
    found.map(|(bucket, _)| *bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_lie_between_the_ends_of_their_bucket() {
        let buckets = [(1, 4.0), (3, 4.0), (4, 2.0)];
        for (fraction, expected) in [
            (0.0, 2f64.powf(0.25)),
            (0.2, 2f64.powf(0.5)),
            (0.4, 2.0),
            (0.6, 2f64.powf(1.0 + 2.0 * 0.5)),
            (0.8, 8.0),
            (0.81, 2f64.powf(3.5)),
            (1.0, 16.0),
        ] {
            let found = quantile(fraction, &buckets);
            assert!((found - expected).abs() < 1e-12, "{fraction}: {found}");
        }
        assert!(quantile(0.5, &[]) == 0.0);
    }
}
