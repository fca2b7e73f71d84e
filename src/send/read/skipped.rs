//! Invalid spans and other signals that a reader has left out.

use std::path::Path;

/// Maximum number of skipped spans for which a reason is kept. It is low because each reason has a line number, and
/// finding that number takes a pass over the file.
const MAX_REASONS: usize = 5;

/// The number of skipped spans, and the reasons for the first ones.
#[derive(Debug, Default)]
pub(in crate::send) struct SkippedSpans {
    pub(in crate::send) count: u64,
    pub(in crate::send) reasons: Vec<String>,
    /// Number of requests with logs, metrics or profiles. They are not errors, and are not part of `count`.
    pub(in crate::send) other_signals: u64,
}

impl SkippedSpans {
    /// Counts one skipped span. The text that `reason` returns must include the span's line number.
    pub(super) fn add(&mut self, reason: impl FnOnce() -> String) {
        self.count += 1;
        if self.reasons.len() < MAX_REASONS {
            self.reasons.push(reason());
        }
    }

    /// Adds the spans that were skipped in `file`.
    pub(in crate::send) fn append(&mut self, file: &Path, other: Self) {
        self.count += other.count;
        self.other_signals += other.other_signals;
        let reasons = other.reasons.iter();
        self.reasons
            .extend(reasons.map(|reason| format!("`{}`: {reason}", file.display())));
        self.reasons.truncate(MAX_REASONS);
    }
}
