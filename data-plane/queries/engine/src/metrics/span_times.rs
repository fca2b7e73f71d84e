//! The time at which a metrics query counts a span: its start, or its end.

use super::accumulate::MetricsScan;

/// Reads the time that assigns each span to a step.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpanTimes<'a> {
    starts: &'a [u64],
    /// Set if spans count at their end.
    durations: Option<&'a [u64]>,
}

impl<'a> SpanTimes<'a> {
    pub(super) fn new(scan: &MetricsScan<'a>) -> Self {
        let columns = scan.evaluator.columns;
        // The rows of a rollup have rounded durations, and its spans end in the step in which they start.
        let is_rollup = scan
            .weights
            .as_ref()
            .is_some_and(|it| !it.counts.is_empty());
        let by_end_time = scan.plan.options.by_end_time && !is_rollup;
        Self {
            starts: &columns.start,
            durations: by_end_time.then_some(columns.duration.as_slice()),
        }
    }

    /// Returns the times of all rows, if they are a stored column.
    pub(super) fn as_slice(self) -> Option<&'a [u64]> {
        self.durations.is_none().then_some(self.starts)
    }

    pub(super) fn get(self, row: u32) -> u64 {
        let start = self.starts[row as usize];
        match self.durations {
            Some(durations) => start.saturating_add(durations[row as usize]),
            None => start,
        }
    }
}
