//! Traces that were dropped stay for as long as their tenant wants, in blocks of their own that nobody merges.

use std::convert::Infallible;
use std::time::Duration;

use takt_ingest::set_aside::SetAside;
use takt_kit::Tasks;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store::Catalogue;
use takt_store::catalogue::CommitError;

use crate::Parts;
use crate::plan::kept_from;

/// How often blocks are looked at whose time may be over.
const SWEEP_EVERY: Duration = Duration::from_secs(300);

/// Where dropped traces are.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub catalogue: Catalogue,
    pub set_aside: SetAside,
}

impl Dropped {
    /// Deletes blocks whose time is over, until stopped.
    ///
    /// # Errors
    /// Never: what cannot be deleted now is deleted later.
    pub(crate) async fn sweep(self, parts: Parts, tasks: Tasks) -> Result<(), Infallible> {
        let every = SWEEP_EVERY;
        loop {
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = tokio::time::sleep(every) => {}
            }
            if self.catalogue.store().ensure_owner().is_err() {
                continue;
            }
            let tenants = self.catalogue.store().list_tenants().await;
            for tenant in tenants.unwrap_or_default() {
                if let Err(error) = self.expire(&tenant, &parts).await {
                    tracing::warn!(%tenant, %error, "cannot delete expired blocks of dropped traces; these blocks stay in the object store longer than the retention period");
                }
            }
        }
    }

    async fn expire(&self, tenant: &TenantId, parts: &Parts) -> Result<(), takt_store::Error> {
        let keep = parts.view.load().limits(tenant).dropped_retention;
        let now = parts.clock.now();
        let blocks = self.catalogue.refresh(tenant).await?;
        let is_over = |from: UnixNano| from.plus(keep) <= now;
        let metas = blocks.metas.iter().filter(|meta| is_over(kept_from(meta)));
        let unreadable = blocks.unreadable.iter().filter(|known| is_over(known.cut));
        let unreadable = unreadable.map(|known| known.block);
        let gone: Vec<BlockId> = metas.map(|meta| meta.block).chain(unreadable).collect();
        if gone.is_empty() || parts.confirmed_time().await?.is_none_or(|time| time < now) {
            return Ok(());
        }
        match self.catalogue.replace(tenant, None, gone).await {
            Ok(()) | Err(CommitError::Gone(_)) => {}
            Err(CommitError::Store(error)) => return Err(error),
        }
        // Nobody reads them who does not look for them, so they need not stay readable.
        self.catalogue.tidy(tenant, Duration::ZERO).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, YEAR};

    #[tokio::test]
    async fn a_clock_that_is_ahead_deletes_no_dropped_traces() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let dropped = Dropped {
            catalogue: fixture.parts.catalogue.clone(),
            set_aside: fixture.parts.set_aside.clone(),
        };
        fixture.clock.advance(YEAR);
        let expired = dropped.expire(&fixture.tenant, &fixture.parts);
        expired.await.unwrap();
        assert_eq!(fixture.blocks().await.metas.len(), 1);
    }
}
