//! Periodic maintenance of the query log: sorts its batches, and deletes its expired objects.

use std::time::Duration;

use takt_query_log_store::{Error, QueryLogStore};
use tokio::time::{Instant, sleep};

use crate::CompactorContext;

/// The minimum time between two checks. A random delay of up to as much again keeps the processes
/// of a cluster from sorting at the same time.
const CHECK_EVERY_SECONDS: u64 = 300;
const EXPIRE_EVERY: Duration = Duration::from_hours(1);

/// Never returns. A failure is logged, and retried at the next check.
pub(crate) async fn run_maintenance(log: QueryLogStore, parts: CompactorContext) {
    let mut expiry_due = Instant::now();
    loop {
        let jitter = takt_kit::ids::random_seed() % CHECK_EVERY_SECONDS;
        sleep(Duration::from_secs(CHECK_EVERY_SECONDS + jitter)).await;
        if parts.catalogue.store().ensure_may_delete_blocks().is_err() {
            continue;
        }

        if let Err(error) = Box::pin(log.sort_batches_if_due()).await {
            tracing::warn!(%error, "cannot sort the query log by tenant; retrying");
        }
        if Instant::now() < expiry_due {
            continue;
        }
        match Box::pin(delete_expired(&log, &parts)).await {
            Ok(()) => expiry_due = Instant::now() + EXPIRE_EVERY,
            Err(error) => tracing::warn!(%error, "cannot delete the expired query log; retrying"),
        }
    }
}

async fn delete_expired(log: &QueryLogStore, parts: &CompactorContext) -> Result<(), Error> {
    let expired = log.find_expired().await?;
    if expired.is_empty() || parts.now_unless_clock_skewed().await?.is_none() {
        return Ok(());
    }
    log.delete_expired(expired).await
}
