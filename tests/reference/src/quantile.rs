//! The buckets of histograms, and the precision of quantiles.

/// Whose buckets quantiles and histograms use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Buckets {
    Takt,
    /// As with `precise=false`.
    Tempo,
}

/// Returns the smallest of `values` that at least the fraction `p` of them do not exceed.
pub(crate) fn nearest_rank(p: f64, values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let wanted = p * values.len() as f64 - 1e-9;
    let mut ranked = (1..).zip(sorted);
    let found = ranked.find(|(rank, _)| f64::from(*rank) >= wanted);
    found.expect("p is at most 1").1
}

/// Returns the harmonic mean of the two powers of the 16th root of 2 that enclose a duration.
pub(crate) fn round_duration(nanos: f64) -> f64 {
    let sixteenths = match nanos {
        0.0 => return 0.0,
        1.0 => 1.0,
        _ => (16.0 * nanos.log2()).ceil(),
    };
    let [low, high] = [sixteenths - 1.0, sixteenths].map(|it| (it / 16.0).exp2());
    2.0 / (1.0 / low + 1.0 / high)
}

/// Rounds a number to six significant bits. Ties go to the lower number.
pub(crate) fn round_number(number: f64) -> f64 {
    if number == 0.0 || number.is_infinite() {
        return number + 0.0;
    }
    let unit = (number.abs().log2().floor().max(-1022.0) - 5.0).exp2();
    let max = 63.0 * 1018_f64.exp2();
    ((number / unit - 0.5).ceil() * unit).clamp(-max, max) + 0.0
}

/// Returns the smallest of zero, the powers of two and their negatives that is at least `number`.
pub(crate) fn next_power(number: f64) -> Option<f64> {
    let powers = || (-1022..=1024).map(|exponent| f64::from(exponent).exp2());
    let negatives = powers().rev().map(|power| -power);
    let mut bounds = negatives.chain([0.0]).chain(powers());
    bounds.find(|bound| *bound >= number)
}

/// The power of two that a number is rounded up to; none below 2.
pub(crate) fn tempo_bucket(number: i64) -> Option<f64> {
    if number < 2 {
        return None;
    }
    let mut power = 2.0;
    let mut exact = 2i128;
    while exact < i128::from(number) {
        exact *= 2;
        power *= 2.0;
    }
    Some(power)
}

/// The `p`-quantile of numbers of which only the buckets are known.
#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "counts are small, and p is between 0 and 1"
)]
pub(crate) fn tempo_estimate(p: f64, buckets: &[f64]) -> f64 {
    let mut edges = buckets.to_vec();
    edges.sort_by(f64::total_cmp);
    let count = |edge: f64| buckets.iter().filter(|b| **b == edge).count();
    edges.dedup();
    let wanted = ((p * buckets.len() as f64).ceil() as usize).max(1);
    let mut below = 0;
    for (at, edge) in edges.iter().enumerate() {
        let here = count(*edge);
        if below + here == wanted {
            return *edge;
        }
        if below + here > wanted {
            // So far into this bucket, counted in powers of two.
            let part = (wanted - below) as f64 / here as f64;
            let high = edge.log2();
            let low = if at > 0 {
                edges[at - 1].log2()
            } else {
                high - 1.0
            };
            return (low + (high - low) * part).exp2();
        }
        below += here;
    }
    0.0
}
