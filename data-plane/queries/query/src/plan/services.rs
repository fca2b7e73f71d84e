//! The query of a service report, the counter that evaluates it, and arithmetic on its counts (ADR
//! 111).

mod count;
pub(crate) mod report_key;

use takt_engine::{GroupStepValues, PartialMetrics, SteppedTimeRange};
use takt_trace::services::ServiceName;
use takt_trace::span_groups::MINUTE;
use takt_traceql::{Filter, Query};

pub(crate) use self::count::ServiceSpanCounter;
use super::parse_query;
use super::partial_result::PartialResult;
use crate::base::error::QueryError;

/// Minimum count to report. Smaller counts are rounding errors from subtracting split traces, because a span weighs at least 1.
const MIN_COUNT: f64 = 0.01;

/// The name of the only endpoint of a [crowded service](ServiceReportQuery::crowded_services).
pub const ANY_ENDPOINT: &str = "any endpoint";

/// The services that a report is about. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceSelection {
    /// Limits the report to the services with this name, and adds their operations, versions and error groups.
    pub service: Option<String>,
    /// Limits the report to this namespace. An empty string selects the services without a namespace.
    pub namespace: Option<String>,
    /// Limits the report to this environment. Spans without an environment belong to every environment.
    pub environment: Option<String>,
}

impl ServiceSelection {
    /// Whether the name and the namespace of a service are selected.
    #[must_use]
    pub fn includes(&self, service: ServiceName<'_>) -> bool {
        self.service.as_deref().is_none_or(|it| it == service.name)
            && self
                .namespace
                .as_deref()
                .is_none_or(|it| it == service.namespace)
    }
}

/// The kind of counts that a report needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportContent {
    /// The totals of both periods, and time series for the selected services.
    Totals,
    /// A time series for each service, endpoint, call, queue and error group, in coarse duration
    /// buckets. The selection's service and namespace have no effect on it.
    Timeline,
    /// A timeline with separate time series for each environment.
    TimelineByEnvironment,
    /// The part of the timeline with the error groups and the number of each service's requests.
    Failures,
}

/// The spans that [`count_spans_by_service`](crate::scan::count_spans_by_service) counts. Times are
/// minutes since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub struct ServiceReportQuery<'a> {
    pub selection: &'a ServiceSelection,
    /// A spanset filter in TraceQL.
    pub filter: Option<&'a str>,
    /// Start of the previous period, which ends at `start`.
    pub previous_start: u32,
    pub start: u32,
    pub end: u32,
    pub step: u32,
    pub content: ReportContent,
    /// The names of the services with too many time series. A timeline counts all of their requests
    /// as [`ANY_ENDPOINT`], and leaves out their error groups.
    pub crowded_services: &'a [String],
}

impl ServiceReportQuery<'_> {
    /// Checks the filter without reading any spans.
    ///
    /// # Errors
    /// When the filter is invalid.
    pub fn validate(self) -> Result<(), QueryError> {
        build_count_query(self).map(drop)
    }

    /// Returns the steps of both periods.
    pub(crate) fn interval(self) -> SteppedTimeRange {
        let nanos = |minutes: u32| u64::from(minutes) * MINUTE;
        SteppedTimeRange {
            start: nanos(self.previous_start),
            end: nanos(self.end),
            step: nanos(self.step),
        }
    }
}

pub(crate) fn build_count_query(request: ServiceReportQuery<'_>) -> Result<Query, QueryError> {
    let filter = match request.filter {
        Some(text) => takt_traceql::parse_filter(text)
            .map_err(|error| QueryError::Query(error.explain(text)))?,
        None => Filter { expr: None },
    };
    let (mut query, _) = parse_query(&format!("{filter} | count_over_time()"))?;
    query.hints = ServiceSpanCounter::hints(request);
    Ok(query)
}

/// Returns a result that cancels the counts of `result` when the two are merged.
pub(crate) fn negate_counts(mut result: PartialResult) -> PartialResult {
    if let PartialResult::Metrics(partials) = &mut result {
        for group in partials.iter_mut().flat_map(|it| &mut it.groups) {
            if let GroupStepValues::Counts(cells) = &mut group.cells {
                cells.iter_mut().for_each(|(_, count)| *count = -*count);
            }
        }
    }
    result
}

/// Removes the cells and groups whose counts were [cancelled](negate_counts).
pub(crate) fn remove_cancelled_counts(partial: &mut PartialMetrics) {
    retain_counts(partial, |count| count >= MIN_COUNT);
}

/// Makes a result small for the job cache. Most counts of a split trace cancel those of its parts.
pub(crate) fn remove_zero_counts(result: &mut PartialResult) {
    if let PartialResult::Metrics(partials) = result {
        for partial in partials {
            retain_counts(partial, |count| count != 0.0);
        }
    }
}

/// Adds up the counts of each cell, and keeps the cells whose count passes `keep`.
fn retain_counts(partial: &mut PartialMetrics, keep: impl Fn(f64) -> bool) {
    partial.normalize();
    partial.groups.retain_mut(|group| match &mut group.cells {
        GroupStepValues::Counts(cells) => {
            cells.retain(|(_, count)| keep(*count));
            !cells.is_empty()
        }
        _ => true,
    });
}
