//! Connects the log to retention, redaction and tenant deletion (ADR 153).
//!
//! The log is an audit trail with its own retention. A tenant's retention masks only the values in it.

use std::sync::Arc;

use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;

use crate::QueryLogStore;

#[async_trait]
impl Holder for QueryLogStore {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let sweep = retention.sweep();
        if sweep.is_full {
            Box::pin(self.delete_expired(sweep.now)).await?;
        }
        Ok(Box::pin(self.expire_values(retention)).await?)
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(Box::pin(self.mask_queries(tenant, erasure)).await?)
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        Ok(Box::pin(self.delete_queries(tenant)).await?)
    }
}
