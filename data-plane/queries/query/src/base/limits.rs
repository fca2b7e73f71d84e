//! The limits of a query, which can cover several tenants.

use std::time::Duration;

use takt_model::{ByteSize, Limits};

/// The fields of [`Limits`] that apply to a whole query. A query cannot read any other limit from
/// here, so a new one must first say how the values of several tenants combine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryLimits {
    pub max_bytes_per_trace: ByteSize,
    pub max_bytes_per_query: ByteSize,
    pub max_bytes_per_tag_values_query: ByteSize,
    pub max_search_duration: Duration,
    pub max_metrics_duration: Duration,
    pub left_pad_trace_ids: bool,
}

impl QueryLimits {
    pub(crate) fn new(tenant: &Limits) -> Self {
        Self {
            max_bytes_per_trace: tenant.max_bytes_per_trace,
            max_bytes_per_query: tenant.max_bytes_per_query,
            max_bytes_per_tag_values_query: tenant.max_bytes_per_tag_values_query,
            max_search_duration: tenant.max_search_duration,
            max_metrics_duration: tenant.max_metrics_duration,
            left_pad_trace_ids: tenant.left_pad_trace_ids,
        }
    }

    /// Returns the limits of a query that must satisfy both `self` and `other`.
    pub(crate) fn strictest(self, other: Self) -> Self {
        Self {
            max_bytes_per_trace: lower(self.max_bytes_per_trace, other.max_bytes_per_trace),
            max_bytes_per_query: lower(self.max_bytes_per_query, other.max_bytes_per_query),
            max_bytes_per_tag_values_query: lower(
                self.max_bytes_per_tag_values_query,
                other.max_bytes_per_tag_values_query,
            ),
            max_search_duration: lower(self.max_search_duration, other.max_search_duration),
            max_metrics_duration: lower(self.max_metrics_duration, other.max_metrics_duration),
            left_pad_trace_ids: self.left_pad_trace_ids || other.left_pad_trace_ids,
        }
    }
}

/// Returns the lower of two limits. Zero means no limit.
fn lower<T: Ord + Default>(one: T, other: T) -> T {
    if one == T::default() || other == T::default() {
        one.max(other)
    } else {
        one.min(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(value: u64) -> QueryLimits {
        QueryLimits {
            max_bytes_per_trace: ByteSize(value),
            max_bytes_per_query: ByteSize(value),
            max_bytes_per_tag_values_query: ByteSize(value),
            max_search_duration: Duration::from_secs(value),
            max_metrics_duration: Duration::from_secs(value),
            left_pad_trace_ids: value == 1,
        }
    }

    #[test]
    fn the_strictest_limits_apply_in_any_order_of_tenants() {
        for (one, other, expected) in [(1, 2, 1), (2, 1, 1), (0, 2, 2), (2, 0, 2), (0, 0, 0)] {
            assert_eq!(limits(one).strictest(limits(other)), limits(expected));
        }
    }
}
