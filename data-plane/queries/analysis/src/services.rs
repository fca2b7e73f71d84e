//! The service report: rates, errors and latency of services and operations, and the calls between services (ADR 111).

mod delays;
pub(crate) mod edges;
mod environments;
mod health;
mod periods;
pub(crate) mod report;
pub(crate) mod stats;
mod topology;

use std::sync::Arc;

use takt_engine::PartialMetrics;
use takt_model::{TenantId, TimeRange};
use takt_query::scan::{
    ReportContent, ServiceReportQuery, ServiceSelection, count_spans_by_service,
};
use takt_query::{InvalidRequest, QueryError, QueryResponse, RequestContext};

use self::periods::ReportPeriods;
pub use self::report::ServiceReport;
use self::topology::Topology;

/// A request for a [`ServiceReport`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicesRequest {
    /// The time range to report on. The report widens the range to whole minutes.
    pub window: TimeRange,
    pub selection: ServiceSelection,
    /// A TraceQL spanset filter that selects the spans to count. The report reads stored counts (rollups) instead of
    /// spans only if the filter tests nothing but their resource attributes.
    pub filter: Option<String>,
    /// Maximum number of points in each series. With 0, the report has no series.
    pub points: u32,
    /// Whether to also report on the period of the same length that precedes `window`.
    pub compare: bool,
}

/// Computes a service report.
///
/// # Errors
/// Fails if the filter or the time range is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn service_report(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &ServicesRequest,
) -> Result<QueryResponse<ServiceReport>, QueryError> {
    let periods = ReportPeriods::new(request, context.executor().now())
        .ok_or_else(|| InvalidRequest::message("the time range is too far in the future"))?;
    let query = ServiceReportQuery {
        selection: &request.selection,
        filter: request.filter.as_deref(),
        previous_start: periods.previous_start,
        start: periods.start,
        end: periods.end,
        step: periods.step,
        content: ReportContent::Totals,
        crowded_services: &[],
    };
    // The filter can exclude the spans that show which service an address belongs to. This count ends before the next
    // one starts, so that the two do not compete for memory.
    let unfiltered = match request.filter {
        Some(_) => {
            query.validate()?;
            let topology = Box::pin(Topology::without_filter(context, tenants, query)).await;
            Some(Arc::new(topology))
        }
        None => None,
    };
    let build = |earlier: Option<Topology>| {
        let unfiltered = unfiltered.clone();
        let selection = request.selection.clone();
        move |counts: &QueryResponse<PartialMetrics>| {
            let (unfiltered, earlier) = (unfiltered.as_deref(), earlier.as_ref());
            report::build_report(counts, unfiltered, earlier, periods, &selection)
        }
    };

    let counts = Box::pin(count_spans_by_service(context, tenants, query)).await?;
    let (report, counts) = Box::pin(counts.map_and_keep(context, build(None))).await?;
    if !report.message.has_unreachable_host {
        return Ok(report);
    }

    // The host may be a service that stopped before both periods.
    let earlier = Box::pin(Topology::of_day_before(context, tenants, query)).await;
    let (report, _) = Box::pin(counts.map_and_keep(context, build(earlier))).await?;
    Ok(report)
}
