//! Hints that narrow the search for traces split across blocks, so that it need not read a tenant's whole index (ADR 112).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_model::{TimeRange, UnixNano};
use takt_trace::{NO_ROW, SpanColumns};

use crate::{TraceFilter, covering_range};

/// Maximum number of outlier traces. With more, reading the trace filters of their periods is cheaper than looking up each trace.
const MAX_OUTLIERS: usize = 256;
/// Traces count as outliers if fewer than this many start in the same interval of length [`SplitHints::MARGIN`].
const MIN_TRACES_PER_INTERVAL: usize = 64;

/// A summary of the traces in a block or live segment, used to narrow the search for their spans in other blocks and segments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SplitHints {
    /// The start and end of each period in which traces ran, not counting the outliers.
    periods: Vec<(UnixNano, UnixNano)>,
    /// The few traces that are very long or far in time from the others, such as late retries. The search looks them up by ID.
    pub outliers: TraceFilter,
    /// The start time of the earliest outlier trace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_outlier: Option<UnixNano>,
    /// The traces that have no root span. Their missing parent may have run at any time.
    pub rootless: TraceFilter,
    /// Unset in [outdated](Self::is_outdated) hints.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_all_rootless: bool,
}

impl Default for SplitHints {
    fn default() -> Self {
        Self::new([], TraceFilter::default())
    }
}

impl SplitHints {
    /// Traces that ran or arrived within this time of each other are compared. OpenTelemetry's exporters retry for this long.
    pub const MARGIN: Duration = Duration::from_mins(5);

    /// Computes the hints for `spans`, in which all columns must be loaded.
    #[must_use]
    pub fn from_spans(spans: &SpanColumns) -> Self {
        let traces = &spans.traces;
        let times = |trace: usize| TimeRange {
            start: UnixNano(traces.start[trace]),
            end: UnixNano(traces.end[trace]),
        };
        // Group the traces by the interval in which they start. Traces longer than `MARGIN` go under the key `None`.
        let mut intervals = BTreeMap::<Option<u64>, Vec<usize>>::new();
        for trace in 0..traces.len() {
            let TimeRange { start, end } = times(trace);
            let interval = start.as_secs() / Self::MARGIN.as_secs();
            let is_short = end.since(start) <= Self::MARGIN;
            intervals
                .entry(is_short.then_some(interval))
                .or_default()
                .push(trace);
        }
        let min_traces = MIN_TRACES_PER_INTERVAL.min(traces.len() / 4);
        let is_sparse =
            |key: &Option<u64>, traces: &[usize]| key.is_none() || traces.len() < min_traces;
        let sparse = intervals
            .iter()
            .filter(|(key, traces)| is_sparse(key, traces));
        let mut outliers = Vec::from_iter(sparse.flat_map(|(_, traces)| traces).copied());
        match outliers.len() <= MAX_OUTLIERS {
            true => intervals.retain(|key, traces| !is_sparse(key, traces)),
            false => outliers.clear(),
        }
        let cover = |traces: &Vec<usize>| covering_range(traces.iter().copied().map(times));
        let periods = intervals
            .values()
            .filter_map(cover)
            .chain(future_starts(spans));
        let roots = traces.root.iter().zip(&traces.id);
        let rootless = roots.filter(|(root, _)| **root == NO_ROW);
        Self {
            outliers: TraceFilter::from_ids(outliers.iter().map(|trace| &traces.id[*trace])),
            first_outlier: cover(&outliers).map(|it| it.start),
            ..Self::new(periods, TraceFilter::from_ids(rootless.map(|(_, id)| id)))
        }
    }

    /// Creates hints without outliers.
    #[must_use]
    pub fn new(periods: impl IntoIterator<Item = TimeRange>, rootless: TraceFilter) -> Self {
        Self {
            periods: periods.into_iter().map(|it| (it.start, it.end)).collect(),
            outliers: TraceFilter::default(),
            first_outlier: None,
            rootless,
            has_all_rootless: true,
        }
    }

    /// Whether `rootless` omits some traces. The search must then treat the stripe like one without
    /// hints.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        !self.has_all_rootless
    }

    /// Returns the periods in which traces ran, not counting the outliers.
    pub fn periods(&self) -> impl Iterator<Item = TimeRange> {
        self.periods
            .iter()
            .map(|&(start, end)| TimeRange { start, end })
    }

    pub(crate) fn memory(&self) -> usize {
        size_of_val(&self.periods[..]) + self.outliers.memory() + self.rootless.memory()
    }
}

/// Returns the range of start times of the spans that start after all traces have ended, because a sender's clock was ahead.
pub(crate) fn future_starts(spans: &SpanColumns) -> Option<TimeRange> {
    let end = *spans.traces.end.iter().max()?;
    let future = spans.start.iter().filter(|start| **start > end);
    covering_range(future.map(|start| TimeRange {
        start: UnixNano(*start),
        end: UnixNano(*start),
    }))
}
