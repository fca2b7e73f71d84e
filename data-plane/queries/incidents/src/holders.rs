//! Connects the records to retention, redaction and tenant deletion (ADR 153).

use std::sync::Arc;

use takt_analysis::IncidentRecords;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::{TenantId, UnixNano};

use crate::Incidents;
use crate::store::RecordWriter;

/// The records in the object store.
#[async_trait]
impl Holder for Incidents {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let store = &self.0.store;
        let mut outcome = Ok(());
        for tenant in retention.list_due_tenants(&store.all_tenants()).await? {
            let expire = |records: &mut IncidentRecords| {
                records.expire(|start| retention.has_expired(&tenant, UnixNano::from_secs(start)));
            };
            let mut writer = RecordWriter::default();
            let updated = Box::pin(writer.update(store, &tenant, expire)).await;
            let updated = updated
                .map(drop)
                .map_err(|error| format!("tenant `{tenant}`: {error}"));
            outcome = outcome.and(updated);
        }
        Ok(outcome?)
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(Box::pin(self.erase_records(tenant, erasure)).await?)
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        Ok(self.0.store.all_tenants().delete_tenant(tenant).await?)
    }
}

/// The results of detection that this process keeps in memory.
#[derive(Debug)]
pub struct IncidentMemory(pub Incidents);

#[async_trait]
impl Holder for IncidentMemory {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let tenants = Vec::from_iter(self.0.0.tenants.lock().clone());
        for (tenant, state) in tenants {
            let has_expired = |start| retention.has_expired(&tenant, UnixNano::from_secs(start));
            state.expire(has_expired).await;
        }
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(self.0.forget(tenant).await?)
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        Ok(self.0.forget(tenant).await?)
    }
}
