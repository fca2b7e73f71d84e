//! Gives the control plane access to the objects with the queries and rules of redactions.

use bytes::Bytes;
use takt_model::TenantId;
use takt_server::RedactionCriteriaStore;
use takt_store::Store;
use uuid::Uuid;

#[derive(Debug)]
pub(super) struct CriteriaObjects(pub(super) Store);

#[tonic::async_trait]
impl RedactionCriteriaStore for CriteriaObjects {
    async fn put(&self, tenant: &TenantId, id: Uuid, criteria: Bytes) -> Result<(), String> {
        let stored = self.0.put_redaction_criteria(tenant, id, criteria).await;
        stored.map_err(|error| error.to_string())
    }

    async fn delete(&self, tenant: &TenantId, id: Uuid) -> Result<(), String> {
        let deleted = self.0.delete_redaction_criteria(tenant, id).await;
        deleted.map_err(|error| error.to_string())
    }
}
