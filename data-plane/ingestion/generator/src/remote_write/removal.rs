//! Removes a tenant's samples from the remote write queue (ADR 153).
//!
//! It removes all of them. Counters are cumulative, so the next samples have the right totals.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_journal::{Log, Record};
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::{TenantId, UnixNano};

/// The samples in the queue's files. Clones share their state.
#[derive(Debug, Clone)]
pub struct QueuedSamples {
    log: Arc<dyn Log>,
    /// The time of each tenant's first samples since the queue was last empty.
    oldest: Arc<Mutex<BTreeMap<TenantId, UnixNano>>>,
}

impl QueuedSamples {
    pub(super) fn new(log: Arc<dyn Log>) -> Self {
        Self {
            log,
            oldest: Arc::default(),
        }
    }

    pub(super) fn record(&self, record: &Record) {
        if !record.body.is_empty() {
            let mut oldest = self.oldest.lock();
            oldest
                .entry(record.tenant.clone())
                .or_insert(record.received);
        }
    }

    pub(super) fn clear(&self) {
        self.oldest.lock().clear();
    }

    async fn remove(&self, tenant: &TenantId) -> Result<(), HolderError> {
        // Forget the time first, because new samples can arrive meanwhile.
        let oldest = self.oldest.lock().remove(tenant);
        let erased = async { self.log.erase(tenant, self.log.roll().await?).await }.await;
        if let (Err(_), Some(time)) = (&erased, oldest) {
            self.oldest.lock().insert(tenant.clone(), time);
        }
        Ok(erased?)
    }
}

#[async_trait]
impl Holder for QueuedSamples {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let oldest = self.oldest.lock().clone();
        for (tenant, time) in oldest {
            if retention.has_expired(&tenant, time) {
                self.remove(&tenant).await?;
            }
        }
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        self.remove(tenant).await
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.remove(tenant).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use takt_follower::View;
    use takt_journal::{JournalEngine as _, LocalJournals, Metrics, Offset, Settings, Topic};
    use takt_lifecycle::Sweep;

    use super::*;

    #[tokio::test]
    async fn only_the_samples_of_an_erased_or_expired_tenant_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let journals = LocalJournals::new(Settings::in_dir(dir.path()), Metrics::default());
        let queue = journals.open(Topic::SAMPLES).await.unwrap();
        let now = UnixNano::from_secs(1_800_000_000);
        let long_ago = now.minus(Duration::from_hours(15 * 24));
        for (name, time) in [("erased", now), ("expired", long_ago), ("other", now)] {
            let tenant = TenantId::new(name).unwrap();
            let appended = queue.appender.append(&tenant, time, name.into());
            appended.await.unwrap();
        }
        let read = async || queue.log.read(Offset(0), 1 << 20).await.unwrap().records;
        let samples = QueuedSamples::new(Arc::clone(&queue.log));
        read().await.iter().for_each(|it| samples.record(it));

        let erased = TenantId::new("erased").unwrap();
        let everything = Arc::new(Erasure::everything());
        samples.erase(&erased, &everything).await.unwrap();
        let sweep = Sweep {
            now,
            ..Sweep::default()
        };
        let retention = Retention::new(sweep, Arc::new(View::default()));
        samples.expire(&retention).await.unwrap();

        let bodies = Vec::from_iter(read().await.into_iter().map(|it| it.body));
        assert_eq!(bodies, ["", "", "other"]);
    }
}
