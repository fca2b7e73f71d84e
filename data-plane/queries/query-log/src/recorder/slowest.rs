//! The slowest queries of the last five minutes, for `/status/queries` and `takt top`.

use std::time::Duration;

use takt_attribute_rules::MASKED_VALUE;
use takt_model::TenantId;
use takt_traceql::find_literals;
use tokio::time::Instant;

pub use takt_endpoints::responses::SlowQuery;

use crate::{QueryLogEntry, ReadOutcome};

const MAX_QUERIES: usize = 10;
const RETENTION: Duration = Duration::from_secs(300);
const MAX_QUERY_CHARS: usize = 500;

impl From<&QueryLogEntry> for SlowQuery {
    fn from(entry: &QueryLogEntry) -> Self {
        let query = without_values(&entry.request.query);
        let tenants = Vec::from_iter(entry.tenants.iter().map(TenantId::as_str));
        Self {
            tenant: tenants.join("|"),
            query: query.chars().take(MAX_QUERY_CHARS).collect(),
            seconds: Duration::from_nanos(entry.duration_nanos).as_secs_f64(),
        }
    }
}

/// Masks all strings and numbers of a query, because the readers of `/status` may not read spans.
fn without_values(query: &str) -> String {
    let found = find_literals(query);
    if !found.is_complete {
        return MASKED_VALUE.to_owned();
    }
    let mut masked = query.to_owned();
    for literal in found.literals.into_iter().rev() {
        masked.replace_range(literal.range, MASKED_VALUE);
    }
    masked
}

/// The entries with the time at which each ended, the slowest first.
#[derive(Default)]
pub(super) struct SlowestQueries(Vec<(Instant, QueryLogEntry)>);

impl SlowestQueries {
    pub(super) fn record(&mut self, entry: &QueryLogEntry) {
        let has_not_run = matches!(entry.outcome, ReadOutcome::Invalid | ReadOutcome::Rejected)
            && entry.bytes_read == 0;
        if entry.request.query.is_empty() || has_not_run {
            return;
        }

        let slowest = &mut self.0;
        slowest.retain(|(ended, _)| ended.elapsed() < RETENTION);
        let rank = slowest.partition_point(|(_, it)| it.duration_nanos >= entry.duration_nanos);
        if rank < MAX_QUERIES {
            slowest.insert(rank, (Instant::now(), entry.clone()));
            slowest.truncate(MAX_QUERIES);
        }
    }

    pub(super) fn list(&self) -> Vec<QueryLogEntry> {
        let recent = self
            .0
            .iter()
            .filter(|(ended, _)| ended.elapsed() < RETENTION);
        recent.map(|(_, entry)| entry.clone()).collect()
    }

    pub(super) fn forget(&mut self, tenant: &TenantId) {
        self.0.retain(|(_, entry)| !entry.tenants.contains(tenant));
    }
}
