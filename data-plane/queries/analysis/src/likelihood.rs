//! Log-likelihoods of counts, for the tests of significance.

/// Returns the log-likelihood that `events` of `trials` have a property whose probability is `rate`.
pub(crate) fn binomial_likelihood(events: f64, trials: f64, rate: f64) -> f64 {
    x_ln_y(events, rate) + x_ln_y(trials - events, 1.0 - rate)
}

/// Returns x · ln(y), which is 0 if x is.
pub(crate) fn x_ln_y(x: f64, y: f64) -> f64 {
    if x > 0.0 && y > 0.0 { x * y.ln() } else { 0.0 }
}
