//! Records the slowest queries of the last five minutes, for `/status/queries` and `takt top`.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use takt_model::TenantId;
use tokio::time::Instant;

const MAX_QUERIES: usize = 10;
const RETENTION: Duration = Duration::from_secs(300);
const MAX_QUERY_CHARS: usize = 500;

/// A search or metrics query that has ended, successfully or not.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SlowQuery {
    /// The tenant ID, or several joined by `|`.
    pub tenant: String,
    /// The query's canonical TraceQL, truncated to 500 characters.
    pub query: String,
    /// The execution time, from listing the sources until the query ended.
    pub seconds: f64,
}

/// The slowest recent queries. Clones share the same log.
#[derive(Debug, Clone, Default)]
pub(crate) struct SlowQueryLog(Arc<Mutex<Vec<(Instant, SlowQuery)>>>);

/// Measures a query's duration, and records it in the slow query log on drop.
#[derive(Debug)]
pub(crate) struct QueryTimer {
    slowest: SlowQueryLog,
    tenants: Vec<TenantId>,
    /// The canonical TraceQL. Tag lists have none, and are not recorded.
    text: Option<String>,
    began: Instant,
}

impl SlowQueryLog {
    pub(crate) fn start_timer(&self, tenants: &[TenantId], text: Option<&str>) -> QueryTimer {
        QueryTimer {
            slowest: self.clone(),
            tenants: tenants.to_vec(),
            text: text.map(str::to_owned),
            began: Instant::now(),
        }
    }

    /// Returns the recent slow queries, slowest first.
    pub(crate) fn list(&self) -> Vec<SlowQuery> {
        let kept = self.0.lock();
        let recent = kept.iter().filter(|(ended, _)| ended.elapsed() < RETENTION);
        recent.map(|(_, query)| query.clone()).collect()
    }

    fn record(&self, tenants: &[TenantId], text: &str, took: Duration) {
        let seconds = took.as_secs_f64();
        let mut kept = self.0.lock();
        kept.retain(|(ended, _)| ended.elapsed() < RETENTION);
        let rank = kept.partition_point(|(_, query)| query.seconds >= seconds);
        if rank < MAX_QUERIES {
            let tenants: Vec<_> = tenants.iter().map(TenantId::as_str).collect();
            let query = SlowQuery {
                tenant: tenants.join("|"),
                query: text.chars().take(MAX_QUERY_CHARS).collect(),
                seconds,
            };
            kept.insert(rank, (Instant::now(), query));
            kept.truncate(MAX_QUERIES);
        }
    }
}

impl Drop for QueryTimer {
    fn drop(&mut self) {
        if let Some(text) = &self.text {
            self.slowest
                .record(&self.tenants, text, self.began.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_slowest_stay_until_they_are_old() {
        let slowest = SlowQueryLog::default();
        let note = |seconds| slowest.record(&[], "{ }", Duration::from_secs(seconds));
        let listed = || Vec::from_iter(slowest.list().iter().map(|query| query.seconds));
        for seconds in [3, 12, 1, 7, 5, 2, 11, 4, 9, 6, 10, 8] {
            note(seconds);
        }
        assert_eq!(listed(), [12., 11., 10., 9., 8., 7., 6., 5., 4., 3.]);
        tokio::time::advance(RETENTION).await;
        assert!(listed().is_empty());
        note(1);
        assert_eq!(listed(), [1.]);
    }
}
