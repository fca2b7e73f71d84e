//! The requests that only a tenant's owner can serve, and how they reach it.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use takt_analysis::{AcceptError, Acceptance, Incident, IncidentRecords};
use takt_model::{TenantId, UnixNano};

use crate::Incidents;
use crate::coverage::Coverage;
use crate::redaction::Removal;

/// The query frontends of a cluster.
#[tonic::async_trait]
pub trait Frontends: Debug + Send + Sync {
    /// Whether this process is the owner of a tenant.
    fn is_owner(&self, tenant: &TenantId) -> bool;

    /// Sends a request to the tenant's owner, which passes it to [`Incidents::serve`].
    async fn call_owner(&self, tenant: &TenantId, request: &OwnerRequest) -> OwnerResponse;

    /// Sends a request to all other frontends. Returns whether each has served it.
    async fn call_all(&self, tenant: &TenantId, request: &OwnerRequest) -> bool;
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OwnerRequest {
    Snapshot,
    Accept {
        id: String,
        acceptance: Acceptance,
    },
    UndoAcceptance {
        id: String,
    },
    Remove(Removal),
    /// Discards everything that the process remembers about the tenant's spans.
    Forget,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OwnerResponse {
    Snapshot(Box<Snapshot>),
    Accepted(Result<Acceptance, AcceptError>),
    Undone(Result<(), AcceptError>),
    Done,
    Unavailable(String),
}

/// A tenant's recent records, and the other results of its rounds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// The time at which the latest complete round began, or 0 before the first.
    pub(crate) examined_at: UnixNano,
    /// The records and minor changes that ended before this Unix time in seconds are left out.
    pub(crate) since: u64,
    pub(crate) records: IncidentRecords,
    pub(crate) minor_changes: Vec<Incident>,
    pub(crate) coverage: Coverage,
    /// The names of the services in the latest round.
    pub(crate) services: BTreeSet<String>,
    /// The reasons why the latest round could not read all traces that show a cause.
    pub(crate) partial_reasons: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

impl Incidents {
    pub(crate) fn is_owner(&self, tenant: &TenantId) -> bool {
        let frontends = self.0.frontends.as_ref();
        frontends.is_none_or(|it| it.is_owner(tenant))
    }

    pub(crate) async fn call_owner(
        &self,
        tenant: &TenantId,
        request: OwnerRequest,
    ) -> OwnerResponse {
        match &self.0.frontends {
            Some(frontends) if !frontends.is_owner(tenant) => {
                frontends.call_owner(tenant, &request).await
            }
            _ => self.serve(tenant, request).await,
        }
    }

    /// Serves a request in this process.
    pub async fn serve(&self, tenant: &TenantId, request: OwnerRequest) -> OwnerResponse {
        let response = match request {
            OwnerRequest::Snapshot => {
                let snapshot = self.local_snapshot(tenant).await;
                snapshot.map(|it| OwnerResponse::Snapshot(Box::new(Arc::unwrap_or_clone(it))))
            }
            OwnerRequest::Accept { id, acceptance } => {
                let accept = |it: &mut IncidentRecords| it.accept(&id, acceptance.clone());
                let accepted = self.change_here(tenant, accept).await;
                accepted.map(OwnerResponse::Accepted)
            }
            OwnerRequest::UndoAcceptance { id } => {
                let undo = |it: &mut IncidentRecords| it.undo_acceptance(&id);
                let undone = self.change_here(tenant, undo).await;
                undone.map(OwnerResponse::Undone)
            }
            OwnerRequest::Remove(removal) => {
                let removed = self.remove_here(tenant, &removal).await;
                removed.map(|()| OwnerResponse::Done)
            }
            OwnerRequest::Forget => self.forget(tenant).await.map(|()| OwnerResponse::Done),
        };
        response.unwrap_or_else(|error| OwnerResponse::Unavailable(error.to_string()))
    }
}
