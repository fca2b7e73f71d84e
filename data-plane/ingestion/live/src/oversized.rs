//! Traces that have exceeded `max_bytes_per_trace`.
//!
//! Root spans and server spans end after their children, and a failure often comes late. A hard limit would therefore
//! reject the spans that best explain a large trace, so an oversized trace accepts a few more of those.
//!
//! Spans are counted only after their request was accepted, so a trace can exceed these reserves.

use takt_trace::scan::ScannedSpan;
use takt_trace::walk::SpanHeader;
use takt_trace::{SpanColumns, SpanKind, SpanStatusCode};

/// Maximum number of further root spans that an oversized trace accepts. A limit is needed because a sender that reuses
/// one trace ID can create any number of roots.
const MAX_EXTRA_ROOTS: u32 = 10;
const MAX_EXTRA_FAILURES: u32 = 1000;
/// Maximum number of further server and consumer spans that an oversized trace accepts. The service report needs these
/// spans to count requests.
const MAX_EXTRA_REQUESTS: u32 = 100;

/// Counts the root, failed and request spans that a trace has received since it exceeded `max_bytes_per_trace`.
#[derive(Debug, Clone, Copy, Default)]
pub struct OversizedTrace {
    pub roots: u32,
    pub failures: u32,
    pub requests: u32,
}

impl OversizedTrace {
    pub(crate) fn count_span(&mut self, columns: &SpanColumns, row: usize) {
        if columns.parent_id[row].is_zero() {
            self.roots = self.roots.saturating_add(1);
        } else if columns.status[row] == SpanStatusCode::ERROR.0 {
            self.failures = self.failures.saturating_add(1);
        } else if is_server_or_consumer(columns.kind[row]) {
            self.requests = self.requests.saturating_add(1);
        }
    }

    /// Returns whether the trace has no reserve left for a span of this kind.
    #[must_use]
    pub fn rejects(self, span: &ScannedSpan<'_>) -> bool {
        let Ok(span) = SpanHeader::parse(span.message) else {
            return true;
        };
        if span.parent_id.iter().all(|byte| *byte == 0) {
            self.roots >= MAX_EXTRA_ROOTS
        } else if span.status == SpanStatusCode::ERROR.0 {
            self.failures >= MAX_EXTRA_FAILURES
        } else {
            !is_server_or_consumer(span.kind) || self.requests >= MAX_EXTRA_REQUESTS
        }
    }
}

fn is_server_or_consumer(kind: u8) -> bool {
    matches!(SpanKind(kind), SpanKind::SERVER | SpanKind::CONSUMER)
}
