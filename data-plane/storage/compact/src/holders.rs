//! The holders of the objects that no other crate maintains (ADR 153).

use std::sync::Arc;

use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;
use takt_store::{Store, decision_counts, redactions};

/// The samplers' daily counts of decisions. They contain nothing from spans, so no redaction
/// changes them.
#[derive(Debug)]
pub struct DecisionCounts(pub Store);

#[async_trait]
impl Holder for DecisionCounts {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        if !retention.sweep().is_full {
            return Ok(());
        }
        let all = self.0.with_sub_prefix(decision_counts::DIRECTORY);
        for tenant in retention.list_due_tenants(&all).await? {
            for key in self.0.list_decision_counts(&tenant).await? {
                if key.has_expired(retention.sweep().now) {
                    self.0.delete_decision_counts(&tenant, key).await?;
                }
            }
        }
        Ok(())
    }

    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        let all = self.0.with_sub_prefix(decision_counts::DIRECTORY);
        Ok(all.delete_tenant(tenant).await?)
    }
}

/// The queries and rules of unfinished redactions. Each stays as long as its job can run.
#[derive(Debug)]
pub struct RedactionCriteria(pub Store);

#[async_trait]
impl Holder for RedactionCriteria {
    async fn expire(&self, _: &Retention) -> Result<(), HolderError> {
        Ok(())
    }

    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        let all = self.0.with_sub_prefix(redactions::DIRECTORY);
        Ok(all.delete_tenant(tenant).await?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use takt_lifecycle::{Holders, inventory};

    use super::*;
    use crate::fixture::{Fixture, YEAR};

    #[tokio::test]
    async fn a_sweep_deletes_expired_counts_unless_the_clock_is_ahead() {
        let mut fixture = Fixture::new(Duration::ZERO).await;
        let store = fixture.parts.catalogue.store().clone();
        let counts = DecisionCounts(store.clone());
        fixture.parts.holders =
            Holders::empty(&store).with_shared(&inventory::DECISION_COUNTS, counts);
        let (parts, tenant) = (&fixture.parts, &fixture.tenant);
        let now = parts.clock.now();
        let [recent, expired] = [now, now.minus(YEAR)].map(|day| decision_counts::CountsKey {
            day: day.as_secs(),
            id: 1,
        });
        for key in [recent, expired] {
            let put = store.put_decision_counts(tenant, key, "{}".into());
            put.await.unwrap();
        }

        for time in [now, now.plus(YEAR)] {
            fixture.clock.set(time);
            Box::pin(parts.sweep(true)).await.unwrap();
            assert_eq!(store.list_decision_counts(tenant).await.unwrap(), [recent]);
        }
    }
}
