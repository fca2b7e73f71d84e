//! Enforces `read.max_bytes_per_query`.
//!
//! Stored pages also hold the spans that a label policy hides, so their size must not decide
//! whether a restricted query fails. Such a query counts its visible spans instead (ADR 45).

use super::error::QueryError;

/// What one visible span counts toward the limit of a restricted query.
const BYTES_PER_VISIBLE_SPAN: u64 = 32;

/// The limit on the data that one query may read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadLimit {
    /// 0 means unlimited.
    pub(crate) max_bytes: u64,
    /// Whether the caller has a label policy.
    pub(crate) is_restricted: bool,
}

impl ReadLimit {
    /// Whether stored values may decide which stripes the query reads. If the visible spans of
    /// those stripes count toward a limit, its error would confirm a guessed hidden value.
    pub(crate) fn allows_pruning(self) -> bool {
        !self.is_restricted || self.max_bytes == 0
    }

    /// Returns what a read of `bytes` with `visible_spans` counts toward the limit.
    pub(crate) fn counted_bytes(self, bytes: u64, visible_spans: u64) -> u64 {
        if self.is_restricted {
            visible_spans.saturating_mul(BYTES_PER_VISIBLE_SPAN)
        } else {
            bytes
        }
    }

    /// Fails if the [counted bytes](Self::counted_bytes) of a query exceed the limit.
    pub(crate) fn check(self, counted_bytes: u64) -> Result<(), QueryError> {
        if self.max_bytes > 0 && counted_bytes > self.max_bytes {
            return Err(QueryError::ReadLimitExceeded(self.max_bytes));
        }
        Ok(())
    }
}
