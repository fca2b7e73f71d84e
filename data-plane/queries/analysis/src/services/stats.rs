//! Computes rates, errors and latency percentiles from the span counts of one service, operation or edge.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_engine::metrics::fine_quantile;
use takt_query::scan::{CELLS_PER_SLOT, FIRST_TALLY};
use takt_trace::rollup::{TALLIES, tally};

use super::delays::{Period, is_delayed};
use super::periods::ReportPeriods;

/// A sparse array of counts, as (index, count) pairs sorted by index. Each *slot* of `CELLS_PER_SLOT` indexes holds a
/// latency histogram and some counters, such as errors. Slot 0 is the previous period, and each later slot is one step
/// of the current period.
pub(crate) type SparseCounts = [(u32, f64)];

/// Request statistics for the current and the previous period of a report. A period without requests is `None`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RequestStats {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<PeriodTotals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<PeriodTotals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<RequestTimeSeries>,
    /// Whether so many more requests are delayed than before that an incident would report it.
    #[serde(skip)]
    pub(super) is_delayed: bool,
}

/// The requests, errors and latency of one period. The rate is per second, and the percentiles are in seconds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct PeriodTotals {
    pub requests: f64,
    pub errors: f64,
    pub rate: f64,
    pub p50: f64,
    pub p95: f64,
    pub p99: f64,
    #[serde(skip)]
    pub(super) tallies: [f64; TALLIES],
}

/// Time series of request statistics, with one value for each step of the report. A step without requests has no error
/// ratio and no percentiles.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestTimeSeries {
    pub rate: Vec<f64>,
    pub error_ratio: Vec<Option<f64>>,
    pub p50: Vec<Option<f64>>,
    pub p95: Vec<Option<f64>>,
    pub p99: Vec<Option<f64>>,
}

impl PeriodTotals {
    /// Computes the totals from the counts of a period that lasts `seconds`. Returns `None` if it has no requests.
    fn from_counts(cells: &SparseCounts, seconds: f64) -> Option<Self> {
        let mut buckets = Vec::with_capacity(cells.len());
        let mut tallies = [0.0; TALLIES];
        for &(index, amount) in cells {
            let offset = index % CELLS_PER_SLOT;
            if offset < FIRST_TALLY {
                buckets.push((offset, amount));
            } else if let Some(tally) = tallies.get_mut((offset - FIRST_TALLY) as usize) {
                *tally += amount;
            }
        }
        // Each slot is already sorted, so the stable sort only merges them.
        buckets.sort_by_key(|(offset, _)| *offset);
        buckets.dedup_by(|later, earlier| {
            let is_same = later.0 == earlier.0;
            if is_same {
                earlier.1 += later.1;
            }
            is_same
        });

        let requests: f64 = buckets.iter().map(|(_, amount)| amount).sum();
        let percentile = |fraction| fine_quantile(fraction, &buckets).round() / 1e9;
        (requests > 0.0).then(|| Self {
            requests,
            errors: tallies[tally::ERRORS],
            rate: requests / seconds,
            p50: percentile(0.5),
            p95: percentile(0.95),
            p99: percentile(0.99),
            tallies,
        })
    }

    fn error_ratio(self) -> f64 {
        self.errors / self.requests
    }
}

impl RequestStats {
    pub(super) fn from_counts(cells: &SparseCounts, periods: ReportPeriods) -> Self {
        let (previous, current) = cells.split_at(cells.partition_point(|it| it.0 < CELLS_PER_SLOT));
        let (start, end) = (periods.start, periods.end);
        let current = Period {
            cells: current,
            seconds: periods.elapsed_seconds(start, end),
        };
        let previous = Period {
            cells: previous,
            seconds: periods.elapsed_seconds(periods.previous_start, start),
        };

        let before = PeriodTotals::from_counts(previous.cells, previous.seconds);
        Self {
            current: PeriodTotals::from_counts(current.cells, current.seconds),
            previous: before,
            series: None,
            is_delayed: before.is_some_and(|it| is_delayed(current, previous, it.p50)),
        }
    }

    /// Adds time series for the current period, if the request asked for them.
    pub(super) fn with_series(mut self, cells: &SparseCounts, periods: ReportPeriods) -> Self {
        let current = &cells[cells.partition_point(|it| it.0 < CELLS_PER_SLOT)..];
        self.series = periods
            .has_series
            .then(|| RequestTimeSeries::from_counts(current, periods));
        self
    }

    /// Returns the totals of the current period and of the period before, with zeros for a period without requests.
    pub(super) fn totals(&self) -> [PeriodTotals; 2] {
        [self.current, self.previous].map(Option::unwrap_or_default)
    }

    /// Orders by descending number of requests.
    pub(super) fn cmp_by_requests(&self, other: &Self) -> std::cmp::Ordering {
        other.totals()[0]
            .requests
            .total_cmp(&self.totals()[0].requests)
    }
}

impl RequestTimeSeries {
    fn from_counts(mut cells: &SparseCounts, periods: ReportPeriods) -> Self {
        let mut series = Self::default();
        let starts = (periods.start..periods.end).step_by(periods.step as usize);
        for (slot, start) in (1..).zip(starts) {
            let (own, rest) =
                cells.split_at(cells.partition_point(|it| it.0 / CELLS_PER_SLOT <= slot));
            cells = rest;
            let end = periods.end.min(start + periods.step);
            let totals = PeriodTotals::from_counts(own, periods.elapsed_seconds(start, end));
            series.rate.push(totals.map_or(0.0, |it| it.rate));
            series
                .error_ratio
                .push(totals.map(PeriodTotals::error_ratio));
            series.p50.push(totals.map(|it| it.p50));
            series.p95.push(totals.map(|it| it.p95));
            series.p99.push(totals.map(|it| it.p99));
        }
        series
    }
}
