//! Finds the services and addresses that a report's own counts lack, so that it does not show a service as an external host.

use std::fmt::Display;

use takt_engine::PartialMetrics;
use takt_model::TenantId;
use takt_query::scan::{
    ServiceReportKey, ServiceReportQuery, ServiceSelection, count_spans_by_service,
};
use takt_query::{QueryResponse, RequestContext};

const MINUTES_PER_HOUR: u32 = 60;
const MINUTES_PER_DAY: u32 = 24 * MINUTES_PER_HOUR;
/// The count of the day before may take the request's timeout divided by this number. It is slow if blocks lack rollups,
/// or if a label policy prevents their use.
const TIMEOUT_DIVISOR: u32 = 4;

/// The keys of an additional count, which show the environments, services and addresses that exist.
pub(super) struct Topology(QueryResponse<PartialMetrics>);

impl Topology {
    /// Counts the periods of `report` without its filter.
    pub(super) async fn without_filter(
        context: &RequestContext,
        tenants: &[TenantId],
        report: ServiceReportQuery<'_>,
    ) -> Self {
        let query = ServiceReportQuery {
            filter: None,
            ..report
        };
        match Box::pin(count_spans_by_service(context, tenants, query)).await {
            Ok(counts) => Self(counts.into_group_keys()),
            Err(error) => Self::failed("without the filter", error),
        }
    }

    /// Counts the day before the periods of `report`. Returns `None` if these start at the Unix epoch.
    pub(super) async fn of_day_before(
        context: &RequestContext,
        tenants: &[TenantId],
        report: ServiceReportQuery<'_>,
    ) -> Option<Self> {
        const NAME: &str = "on the day before";

        // A start on the hour allows the coarsest rollups. All services' pages share this count in the job cache.
        let end = report.previous_start;
        let start = end.saturating_sub(MINUTES_PER_DAY + end % MINUTES_PER_HOUR);
        if start == end {
            return None;
        }
        let selection = ServiceSelection {
            environment: report.selection.environment.clone(),
            ..ServiceSelection::default()
        };
        let query = ServiceReportQuery {
            selection: &selection,
            filter: None,
            previous_start: start,
            start,
            end,
            step: end - start,
            content: report.content,
            crowded_services: &[],
        };

        let count = Box::pin(count_spans_by_service(context, tenants, query));
        let timeout = context.settings().api_timeout / TIMEOUT_DIVISOR;
        let counted = match timeout.is_zero() {
            true => Ok(count.await),
            false => tokio::time::timeout(timeout, count).await,
        };
        Some(match counted {
            Ok(Ok(counts)) => Self(counts.into_group_keys()),
            Ok(Err(error)) => Self::failed(NAME, error),
            Err(_) => Self::failed(NAME, "it took too long"),
        })
    }

    /// Returns an empty topology that makes the report partial.
    fn failed(name: &str, error: impl Display) -> Self {
        let reason = format!(
            "some services may appear as external hosts, because the report {name} failed: {error}"
        );
        Self(QueryResponse::new(PartialMetrics::default(), vec![reason]))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = ServiceReportKey<'_>> {
        let groups = self.0.message.groups.iter();
        groups.filter_map(ServiceReportKey::from_group)
    }

    pub(super) fn partial_reasons(&self) -> &[String] {
        &self.0.partial_reasons
    }

    /// Whether the count has exceeded the limit on groups.
    pub(super) fn is_truncated(&self) -> bool {
        self.0.message.groups_truncated
    }
}
