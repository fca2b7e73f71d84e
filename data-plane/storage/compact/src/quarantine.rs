//! Applies retention to the spans that could not be encoded as a block.

use std::sync::Arc;
use std::time::Duration;

use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::{Limits, TenantId};
use takt_store::Store;

/// The quarantined spans in the stores of kept and of dropped traces.
#[derive(Debug)]
pub struct QuarantinedSpans {
    pub kept: Store,
    pub dropped: Store,
}

#[async_trait]
impl Holder for QuarantinedSpans {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        expire_in(&self.kept, retention, longest_retention).await?;
        expire_in(&self.dropped, retention, |it| Some(it.dropped_retention)).await
    }

    /// Does nothing. The redaction job has rewritten the spans together with the blocks, because
    /// a trace can have parts in both.
    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        for store in [&self.kept, &self.dropped] {
            for key in store.list_quarantined(tenant).await? {
                store.delete_quarantined(tenant, key).await?;
            }
        }
        Ok(())
    }
}

/// Returns how long any kept trace may stay, or `None` if that is forever.
fn longest_retention(limits: &Limits) -> Option<Duration> {
    let periods = limits.keeps.iter().map(|rule| rule.keep);
    let longest = periods.fold(limits.block_retention, Duration::max);
    (!limits.block_retention.is_zero()).then_some(longest)
}

async fn expire_in(
    store: &Store,
    retention: &Retention,
    period_of: fn(&Limits) -> Option<Duration>,
) -> Result<(), HolderError> {
    for tenant in retention.list_due_tenants(store).await? {
        let Some(period) = period_of(retention.limits(&tenant)) else {
            continue;
        };
        for key in store.list_quarantined(&tenant).await? {
            if retention.is_older_than(period, key.arrived) {
                store.ensure_may_delete_blocks()?;
                store.delete_quarantined(&tenant, key).await?;
                tracing::warn!(%tenant, block = %key.block, "retention has deleted quarantined spans");
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use takt_follower::View;
    use takt_lifecycle::Sweep;
    use takt_store::quarantine::QuarantineKey;

    use super::*;
    use crate::fixture::Fixture;

    #[tokio::test]
    async fn quarantined_spans_expire_with_the_longest_retention_of_their_tenant() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let (store, tenant) = (fixture.parts.catalogue.store(), &fixture.tenant);
        let holder = QuarantinedSpans {
            kept: store.clone(),
            dropped: store.with_sub_prefix("dropped"),
        };
        let key = QuarantineKey::new(fixture.block, fixture.parts.clock.now());
        let put = store.put_quarantined(tenant, key, "spans".into());
        put.await.unwrap();

        let mut view = View::default();
        let limits = Arc::make_mut(&mut view.defaults);
        limits.block_retention = Duration::from_hours(24);
        limits.keeps = "3d { status = error }".parse().unwrap();
        let view = Arc::new(view);

        for (hours, remaining) in [(71, 1), (72, 0)] {
            let sweep = Sweep {
                now: key.arrived.plus(Duration::from_hours(hours)),
                is_full: true,
                ..Sweep::default()
            };
            let retention = Retention::new(sweep, Arc::clone(&view));
            holder.expire(&retention).await.unwrap();
            let keys = store.list_quarantined(tenant).await.unwrap();
            assert_eq!(keys.len(), remaining, "after {hours} hours");
        }
    }
}
