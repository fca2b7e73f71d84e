//! Statistical tests of whether the current sample has a higher mean than the baseline. Values are weighted, and are
//! compared only within their *stratum*, such as one request type.

use super::BaselineAndCurrent;

/// The prior standard deviation of the logarithm of a duration. The t-test blends it with the observed deviation.
const PRIOR_DEVIATION: f64 = 0.25;
/// The weight of [`PRIOR_DEVIATION`] in the t-test, as a number of observations (degrees of freedom).
const PRIOR_DEGREES: f64 = 4.0;

/// The running mean and variance of weighted values (West, 1979).
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct WeightedMoments {
    weight: f64,
    squared_weights: f64,
    mean: f64,
    squared_deviations: f64,
}

impl WeightedMoments {
    pub(super) fn add(&mut self, value: f64, weight: f64) {
        self.weight += weight;
        self.squared_weights += weight * weight;
        let deviation = value - self.mean;
        self.mean += deviation * (weight / self.weight);
        self.squared_deviations += weight * deviation * (value - self.mean);
    }

    /// Returns Kish's effective sample size: the number of equally weighted values that would be as precise.
    fn effective_size(&self) -> f64 {
        self.weight * self.weight / self.squared_weights
    }

    /// Returns the weighted variance multiplied by the effective sample size.
    fn sum_of_squares(&self) -> f64 {
        self.effective_size() * self.squared_deviations / self.weight
    }
}

/// The result of testing whether the current sample has a higher mean than the baseline.
#[derive(Debug, Clone, Copy)]
pub(super) struct MeanDifferenceTest {
    /// The current mean minus the baseline's mean.
    pub(super) difference: f64,
    /// The one-sided probability of so large an increase if nothing has changed.
    pub(super) p_value: f64,
}

const NO_SHIFT: MeanDifferenceTest = MeanDifferenceTest {
    difference: 0.0,
    p_value: 0.5,
};

/// Returns each stratum (a group of comparable values) that has values in both samples, together with a weight. The
/// weight grows with the two sample sizes: it is inversely proportional to the variance of the difference of the means.
fn weighted_strata(
    strata: &[BaselineAndCurrent<WeightedMoments>],
) -> impl Iterator<Item = (f64, &BaselineAndCurrent<WeightedMoments>)> {
    let strata = strata.iter();
    let complete = strata.filter(|it| it.baseline.weight > 0.0 && it.current.weight > 0.0);
    complete.map(|it| {
        (
            1.0 / (1.0 / it.baseline.effective_size() + 1.0 / it.current.effective_size()),
            it,
        )
    })
}

/// Returns the current mean minus the baseline mean as a weighted average over the strata, and the sum of the weights.
/// Returns `None` if no stratum has values in both samples.
fn mean_difference(strata: &[BaselineAndCurrent<WeightedMoments>]) -> Option<(f64, f64)> {
    let (mut sum, mut total) = (0.0, 0.0);
    for (weight, stratum) in weighted_strata(strata) {
        sum += weight * (stratum.current.mean - stratum.baseline.mean);
        total += weight;
    }
    (total > 0.0).then(|| (sum / total, total))
}

/// Tests whether the current mean is higher than the baseline's, with Welch's t-test. The values must be logarithms of
/// durations.
///
/// Each variance is blended with `PRIOR_DEVIATION` (Smyth, 2004). A large change is then detected in very few traces,
/// and a few values that are close by chance do not make a small change significant.
pub(super) fn t_test(strata: &[BaselineAndCurrent<WeightedMoments>]) -> MeanDifferenceTest {
    let Some((difference, total)) = mean_difference(strata) else {
        return NO_SHIFT;
    };
    let (mut variance, mut satterthwaite) = (0.0, 0.0);
    let sides: [fn(&BaselineAndCurrent<WeightedMoments>) -> &WeightedMoments; 2] =
        [|it| &it.baseline, |it| &it.current];
    for side in sides {
        let (mut factor, mut degrees) = (0.0, PRIOR_DEGREES);
        let mut sum_of_squares = PRIOR_DEGREES * PRIOR_DEVIATION.powi(2);
        for (weight, stratum) in weighted_strata(strata) {
            let moments = side(stratum);
            factor += (weight / total).powi(2) / moments.effective_size();
            degrees += moments.effective_size() - 1.0;
            sum_of_squares += moments.sum_of_squares();
        }
        let variance_of_side = factor * sum_of_squares / degrees;
        variance += variance_of_side;
        satterthwaite += variance_of_side.powi(2) / degrees;
    }
    let degrees = variance.powi(2) / satterthwaite;
    // Wallace's (1959) conversion of t to a standard normal deviate.
    let z = (degrees * (difference.powi(2) / variance / degrees).ln_1p()).sqrt();
    let z = z * (8.0 * degrees + 1.0) / (8.0 * degrees + 3.0);
    MeanDifferenceTest {
        difference,
        p_value: normal_tail_probability(z.copysign(difference)),
    }
}

/// Tests whether the current mean is higher than the baseline's, with the normal approximation of a permutation test.
///
/// Use it for values that depend on call counts. In a small group of traces these are often constant within each
/// sample, and a t-test would mistake the zero variance for certainty.
pub(super) fn permutation_test(
    strata: &[BaselineAndCurrent<WeightedMoments>],
) -> MeanDifferenceTest {
    let Some((difference, total)) = mean_difference(strata) else {
        return NO_SHIFT;
    };
    let variances =
        weighted_strata(strata).map(|(weight, BaselineAndCurrent { baseline, current })| {
            let within = baseline.sum_of_squares() + current.sum_of_squares();
            let between = weight * (current.mean - baseline.mean).powi(2);
            weight * (within + between)
                / (baseline.effective_size() + current.effective_size() - 1.0)
        });
    let deviation = variances.sum::<f64>().sqrt() / total;
    if deviation <= 0.0 {
        return NO_SHIFT;
    }
    MeanDifferenceTest {
        difference,
        p_value: normal_tail_probability(difference / deviation),
    }
}

/// Tests whether an event is more frequent in the current sample, with a likelihood-ratio test. The values must be 1 for
/// the event, and 0 otherwise.
pub(super) fn frequency_test(strata: &[BaselineAndCurrent<WeightedMoments>]) -> MeanDifferenceTest {
    let Some((difference, _)) = mean_difference(strata) else {
        return NO_SHIFT;
    };
    // The events in both samples, those in the current one, and those that it would have by its size.
    let (mut all, mut observed, mut expected) = (0.0, 0.0, 0.0);
    for (_, stratum) in weighted_strata(strata) {
        let sizes = stratum.map(WeightedMoments::effective_size);
        let events = stratum.map(|it| it.mean * it.effective_size());
        all += events.baseline + events.current;
        observed += events.current;
        expected +=
            (events.baseline + events.current) * sizes.current / (sizes.baseline + sizes.current);
    }
    let term = |count: f64, usual: f64| {
        if count > 0.0 {
            count * (count / usual).ln()
        } else {
            0.0
        }
    };
    let deviance = 2.0 * (term(observed, expected) + term(all - observed, all - expected));
    MeanDifferenceTest {
        difference,
        p_value: normal_tail_probability(deviance.max(0.0).sqrt().copysign(observed - expected)),
    }
}

/// Returns the probability that a standard normal variable exceeds `z`, within 0.3 % (Börjesson and Sundberg, 1979).
fn normal_tail_probability(z: f64) -> f64 {
    let x = z.abs();
    let density = (-x * x / 2.0).exp() / std::f64::consts::TAU.sqrt();
    let tail = density / (0.661 * x + 0.339 * (x * x + 5.51).sqrt());
    if z < 0.0 { 1.0 - tail } else { tail }
}
