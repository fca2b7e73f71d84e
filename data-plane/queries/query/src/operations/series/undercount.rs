//! Tells the caller how exact the counts of `compare()` are for attributes with very many values.

use std::fmt;

use takt_engine::PartialMetrics;

/// Largest fraction of an attribute's total that a count may lack in a complete result.
const NEGLIGIBLE_FRACTION: f64 = 0.001;
/// Maximum number of attributes that the message names.
const MAX_NAMES: usize = 3;

/// The attributes of which `compare()` has dropped rare values.
pub(super) struct Undercount<'a> {
    attributes: Vec<&'a str>,
    max_values: usize,
    /// The most that a count can lack, as a fraction of its total.
    fraction: f64,
}

impl<'a> Undercount<'a> {
    /// Returns `None` if all counts are exact.
    pub(super) fn of(partial: &'a PartialMetrics) -> Option<Self> {
        let mut attributes = Vec::new();
        let mut fraction = 0.0_f64;
        for attribute in partial.comparison.attributes() {
            let lost = attribute.max_relative_undercount();
            if lost > 0.0 {
                attributes.push(attribute.name());
                fraction = fraction.max(lost);
            }
        }

        (!attributes.is_empty()).then(|| Self {
            attributes,
            max_values: partial.limits.max_values(),
            fraction,
        })
    }

    /// Returns whether the result deserves only a warning, and is not partial.
    pub(super) fn is_negligible(&self) -> bool {
        self.fraction <= NEGLIGIBLE_FRACTION
    }
}

impl fmt::Display for Undercount<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.attributes.len().min(MAX_NAMES);
        let percent = (self.fraction / NEGLIGIBLE_FRACTION).ceil() * NEGLIGIBLE_FRACTION * 100.0;

        write!(f, "the counts for {}", self.attributes[..named].join(", "))?;
        if named < self.attributes.len() {
            write!(f, " and {} more", self.attributes.len() - named)?;
        }
        write!(
            f,
            " can be too low by up to {percent:.1} % of the total over the whole time range, \
             because there are more than {} distinct values: compare fewer spans for exact counts",
            self.max_values
        )
    }
}
