//! Removes erased attribute keys from the distributor's own metrics (ADR 153).

use std::sync::Arc;

use takt_lifecycle::{Erasure, Holder, HolderError, Retention, ValueSubject, async_trait};
use takt_model::TenantId;

use crate::Distributor;

/// The attribute keys that label the metric of truncated attributes. Keys may outlive retention.
#[derive(Debug)]
pub struct TruncatedKeys(pub Arc<Distributor>);

#[async_trait]
impl Holder for TruncatedKeys {
    async fn expire(&self, _: &Retention) -> Result<(), HolderError> {
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let is_erased = |key: &str| erasure.affects_name(ValueSubject::Text, key);
        self.0.metrics.remove_truncated_keys(tenant, is_erased);
        Ok(())
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.0.metrics.remove_truncated_keys(tenant, |_| true);
        Ok(())
    }
}
