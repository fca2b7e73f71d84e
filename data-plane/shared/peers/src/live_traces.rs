//! The numbers of live traces, and the oversized traces, that the readers of Kafka partitions report in health checks (ADR 59).

use std::collections::BTreeMap;
use std::time::Duration;

use takt_model::TenantId;
use takt_wire::takt::ingest::v1::{LiveTraceCounts, OversizedTrace};
use tokio::time::Instant;

/// Age at which a report is ignored, so that a failed reader cannot block a tenant.
const MAX_REPORT_AGE: Duration = Duration::from_secs(10);

/// The last report of each peer with its time, by address.
#[derive(Debug, Default)]
pub(crate) struct LiveTraceReports(BTreeMap<String, (Instant, Vec<LiveTraceCounts>)>);

impl LiveTraceReports {
    pub(crate) fn record(&mut self, address: &str, counts: Vec<LiveTraceCounts>, now: Instant) {
        self.0.retain(|_, (at, _)| now - *at < MAX_REPORT_AGE);
        self.0.insert(address.to_owned(), (now, counts));
    }

    pub(crate) fn lowest(&self, tenant: &TenantId, partition: u32, now: Instant) -> Option<u64> {
        self.recent(now)
            .filter(|counts| counts.partition == partition)
            .map(|counts| counts.traces.get(tenant.as_str()).copied().unwrap_or(0))
            .min()
    }

    pub(crate) fn oversized(&self, tenant: &TenantId, now: Instant) -> Vec<OversizedTrace> {
        self.recent(now)
            .filter_map(|counts| counts.oversized.get(tenant.as_str()))
            .flat_map(|oversized| oversized.traces.iter().cloned())
            .collect()
    }

    fn recent(&self, now: Instant) -> impl Iterator<Item = &LiveTraceCounts> {
        self.0
            .values()
            .filter(move |(at, _)| now - *at < MAX_REPORT_AGE)
            .flat_map(|(_, counts)| counts)
    }
}

#[cfg(test)]
mod tests {
    use takt_wire::takt::ingest::v1::OversizedTraces;

    use super::*;

    #[test]
    fn the_lowest_recent_count_of_a_partition_applies() {
        let (tenant, start) = (TenantId::for_single_tenant_mode(), Instant::now());
        let counts = |traces: u64| {
            vec![LiveTraceCounts {
                partition: 3,
                traces: [(tenant.to_string(), traces)].into(),
                ..LiveTraceCounts::default()
            }]
        };
        let (mut reports, later) = (LiveTraceReports::default(), start + MAX_REPORT_AGE / 2);
        reports.record("a", counts(5), start);
        reports.record("b", counts(9), later);
        assert_eq!(reports.lowest(&tenant, 3, later), Some(5));
        assert_eq!(reports.lowest(&tenant, 4, later), None);
        assert_eq!(reports.lowest(&tenant, 3, start + MAX_REPORT_AGE), Some(9));
        assert_eq!(reports.lowest(&tenant, 3, later + MAX_REPORT_AGE), None);
    }

    #[test]
    fn an_oversized_trace_applies_to_its_tenant_while_the_report_is_recent() {
        let (tenant, now) = (TenantId::for_single_tenant_mode(), Instant::now());
        let traces = vec![OversizedTrace::default()];
        let counts = LiveTraceCounts {
            oversized: [(tenant.to_string(), OversizedTraces { traces })].into(),
            ..LiveTraceCounts::default()
        };
        let mut reports = LiveTraceReports::default();
        reports.record("a", vec![counts], now);

        assert_eq!(reports.oversized(&tenant, now).len(), 1);
        let other = TenantId::new("other").unwrap();
        assert_eq!(reports.oversized(&other, now).len(), 0);
        assert_eq!(reports.oversized(&tenant, now + MAX_REPORT_AGE).len(), 0);
    }
}
