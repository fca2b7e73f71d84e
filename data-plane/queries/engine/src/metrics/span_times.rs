//! The time at which a metrics query counts a span: its start, or its end.

use takt_model::{TimeRange, UnixNano};

use super::accumulate::MetricsScan;

/// Reads the time that assigns each span to a step.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpanTimes<'a> {
    starts: &'a [u64],
    /// Set if spans count at their end.
    durations: Option<&'a [u64]>,
    excluded_starts: Option<TimeRange>,
}

impl<'a> SpanTimes<'a> {
    pub(super) fn new(scan: &MetricsScan<'a>) -> Self {
        let columns = scan.evaluator.columns;
        let by_end_time = scan.plan.options.by_end_time;
        Self {
            starts: &columns.start,
            durations: by_end_time.then_some(columns.duration.as_slice()),
            excluded_starts: scan.plan.excluded_starts,
        }
    }

    /// Returns the times of all rows, if they are a stored column.
    pub(super) fn as_slice(self) -> Option<&'a [u64]> {
        self.durations.is_none().then_some(self.starts)
    }

    /// Returns the time of a row. An excluded span gets a time after every step.
    pub(super) fn get(self, row: u32) -> u64 {
        let start = self.starts[row as usize];
        let is_excluded = |starts: TimeRange| starts.contains(UnixNano(start));
        match self.durations {
            Some(_) if self.excluded_starts.is_some_and(is_excluded) => u64::MAX,
            Some(durations) => start.saturating_add(durations[row as usize]),
            None => start,
        }
    }
}
