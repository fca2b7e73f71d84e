//! Keeps queries from using a list of blocks that may predate a redaction.
//!
//! A query can usually fall back to an old list, which only lacks new spans. After a redaction,
//! that list would return the deleted spans from the caches. The query must then confirm that the
//! list is current, or do without stored spans.
//!
//! The processes of the installation that owns the store learn of a redaction from their control
//! plane. Other installations get no notice of redactions, tenant deletions or retention, so they
//! confirm a list whenever a query finds it older than [`MAX_UNCONFIRMED_AGE`].

use std::sync::Arc;
use std::time::Duration;

use takt_kit::StoreAccessLevel;
use takt_model::TenantId;
use tokio::time::Instant;

use super::CatalogueReader;
use super::tenant::TenantCatalogue;
use crate::Error;

/// How long a process that does not own the store uses a list of blocks without confirming it.
const MAX_UNCONFIRMED_AGE: Duration = Duration::from_secs(10);
/// How long a query waits for a known list to be confirmed or reloaded, unless the store is slow.
const MIN_WAIT: Duration = Duration::from_secs(5);

impl CatalogueReader {
    /// Ensures that `entry` includes the removals that a query which begins now must see.
    pub(super) async fn apply_removals(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
    ) -> Result<(), Error> {
        let began = Instant::now();
        if self.is_confirmed(entry, began) {
            return Ok(());
        }

        let update = self.confirm_or_poll(tenant, entry, began);
        // As for any other process, the first poll may take as long as the query allows.
        let is_first_poll = entry.polls.lock().listed_at.is_none();
        if is_first_poll {
            return update.await;
        }
        self.wait_while_responsive(tenant, MIN_WAIT, update).await?
    }

    /// Confirms the list of blocks, or else reloads it. A poll continues if this future is dropped.
    async fn confirm_or_poll(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
        began: Instant,
    ) -> Result<(), Error> {
        if self.confirm(tenant, entry, began).await? {
            return Ok(());
        }

        let listing = Arc::clone(&entry.listing).lock_owned().await;
        // Another query may have polled in the meantime.
        if !self.is_confirmed(entry, began) {
            let polled = self.poll_now(tenant, entry, listing).await;
            polled.expect("a poll does not panic")?;
        }
        Ok(())
    }

    /// Tries to confirm the list of blocks without a poll, and returns whether that succeeded.
    async fn confirm(
        &self,
        tenant: &TenantId,
        entry: &TenantCatalogue,
        began: Instant,
    ) -> Result<bool, Error> {
        let _confirming = entry.confirming.lock().await;
        if self.is_confirmed(entry, began) {
            return Ok(true);
        }

        let checked_at = Instant::now();
        if entry.may_have_changed(&self.store, tenant).await? {
            return Ok(false);
        }
        entry.polls.lock().unchanged_at = Some(checked_at);
        Ok(true)
    }

    /// Returns whether the list of blocks is recent enough for a query that began at `began`.
    fn is_confirmed(&self, entry: &TenantCatalogue, began: Instant) -> bool {
        let current_at = entry.polls.lock().current_at();
        let redaction_observed_at = self.recent.lock().redaction_observed_at;
        let gets_no_notice = matches!(
            self.store.access().level(),
            StoreAccessLevel::ReadOnly(_) | StoreAccessLevel::AppendOnly(_)
        );
        let is_old = current_at.is_none_or(|at| at + MAX_UNCONFIRMED_AGE <= began);
        if gets_no_notice && is_old {
            return false;
        }
        current_at >= redaction_observed_at
    }
}
