//! Writes a lane's acknowledged spans to blocks on request, for all tenants or for one (ADR 43).

use std::time::Duration;

use takt_journal::{AppendError, Offset};
use takt_model::TenantId;
use tokio::sync::oneshot;

use super::{Lane, LaneKind};

/// How often a flush checks whether it is complete.
const FLUSH_CHECK: Duration = Duration::from_millis(50);

/// The spans that a flush writes to blocks.
#[derive(Debug, Clone)]
pub enum FlushScope {
    /// The spans of all tenants, which then leave the journal.
    All,
    /// The spans of one tenant. Copies can stay in the journal and in memory.
    Store(TenantId),
    /// The spans of one tenant, which are then erased from the journal and from memory.
    Erase(TenantId),
}

impl FlushScope {
    /// Returns the only tenant in the scope, or `None` if it covers all.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantId> {
        match self {
            Self::All => None,
            Self::Store(tenant) | Self::Erase(tenant) => Some(tenant),
        }
    }
}

/// A request to a lane that only reads a Kafka partition: discard the spans in memory that are already in blocks. The
/// handler drops the request to signal completion.
#[derive(Debug)]
pub struct DiscardStoredSpansRequest {
    /// The tenant whose spans must go, or `None` for all tenants.
    pub tenant: Option<TenantId>,
    _done: oneshot::Sender<()>,
}

impl Lane {
    /// Writes the spans in `scope` that were acknowledged before this call to blocks. Returns false after a failure, or
    /// if writing the blocks takes longer than `timeout`.
    pub async fn flush(&self, scope: &FlushScope, timeout: Duration) -> bool {
        // The timeout excludes the wait for sampling decisions, because a long wait there is normal.
        if let Some(sampler) = self.sampler_handle()
            && sampler.flush(scope).await.is_err()
        {
            return false;
        }

        let dropped = async {
            match &self.kind {
                LaneKind::Complete { dropped, .. } => {
                    dropped.flush_live_store(scope, timeout).await
                }
                _ => true,
            }
        };
        futures::join!(self.flush_live_store(scope, timeout), dropped) == (true, true)
    }

    async fn flush_live_store(&self, scope: &FlushScope, timeout: Duration) -> bool {
        let stored = tokio::time::timeout(timeout, self.store_spans(scope.tenant(), timeout));
        let Ok(Ok(end)) = stored.await else {
            return false;
        };
        let FlushScope::Erase(tenant) = scope else {
            return true;
        };

        // This has no timeout, because the journal can be large.
        let erased = self.erase_records(tenant, end).await;
        if let Err(error) = &erased {
            tracing::warn!(%tenant, %error, "cannot erase a tenant's spans from the journal");
        }
        erased.is_ok()
    }

    /// Writes the spans of one tenant, or of all, to blocks. Returns the offset before which they are stored.
    async fn store_spans(
        &self,
        tenant: Option<&TenantId>,
        timeout: Duration,
    ) -> Result<Offset, AppendError> {
        let log = self.live.log();
        let end = log.roll().await?;
        self.live.wait_for_offset(end, timeout).await;

        while !self.is_stored_before(tenant, end) {
            let (live, tenant) = (self.live.clone(), tenant.cloned());
            takt_kit::blocking(move || match tenant {
                Some(tenant) => live.seal_tenant_before(&tenant, end),
                None => live.seal_before(end),
            })
            .await;
            tokio::time::sleep(FLUSH_CHECK).await;
        }

        self.truncate_journal().await?;
        Ok(end)
    }

    fn is_stored_before(&self, tenant: Option<&TenantId>, end: Offset) -> bool {
        match tenant {
            None => self.live.low_watermark() >= end,
            // Other tenants hold the low watermark back, so only the block's checkpoint prevents a replay.
            Some(tenant) => {
                self.live.tenant_low_watermark(tenant) >= end && !self.unrecorded.contains(tenant)
            }
        }
    }

    async fn erase_records(&self, tenant: &TenantId, end: Offset) -> Result<(), AppendError> {
        self.live.log().erase(tenant, end).await?;
        // The log skips the records that have become obsolete meanwhile.
        self.truncate_journal().await
    }

    async fn truncate_journal(&self) -> Result<(), AppendError> {
        // Read this first, so that the saved usage covers it.
        let low_watermark = self.live.low_watermark();
        if let Some(meter) = self.live.meter() {
            meter.save_or_warn().await;
        }
        self.live.log().truncate(low_watermark).await
    }

    /// Makes the live store discard every span in `scope` that is already in a block, even if the span's trace has
    /// received more spans since. Applies only to a lane that reads a Kafka partition without writing blocks.
    pub async fn discard_stored_spans(&self, scope: &FlushScope) {
        let LaneKind::Reader(requests) = &self.kind else {
            return;
        };
        if matches!(scope, FlushScope::Store(_)) {
            return;
        }

        let (sender, done) = oneshot::channel();
        let request = DiscardStoredSpansRequest {
            tenant: scope.tenant().cloned(),
            _done: sender,
        };
        if requests.send(request).await.is_ok() {
            let _dropped_when_done = done.await;
        }
    }
}
