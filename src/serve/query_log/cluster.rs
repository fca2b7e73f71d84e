//! The requests with which a process reaches the queries of the others.

use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use takt_follower::Role;
use takt_model::TenantId;
use takt_query_log::{EntryFilter, QueryLogEntry};
use takt_query_log_store::QueryLogStore;
use uuid::Uuid;

use crate::serve::peer_http::{OtherProcesses, Responses};

const RUNNING_PATH: &str = "/takt/v1/queries/running";
const UNFLUSHED_PATH: &str = "/takt/v1/queries/unflushed";
const CANCEL_PATH: &str = "/takt/v1/queries/cancel";
const FLUSH_PATH: &str = "/takt/v1/queries/flush";

/// The roles that run queries. The admin API reads spans too.
const READERS: &[Role] = &[Role::QueryFrontend, Role::Control];

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A process waits for its running queries before it flushes.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
pub(super) struct CancelRequest {
    pub(super) tenant: TenantId,
    pub(super) id: Uuid,
    pub(super) auditor: String,
}

/// Returns the routes for the port for other nodes.
pub(super) fn router(log: QueryLogStore) -> Router {
    Router::new()
        .route(RUNNING_PATH, post(running))
        .route(UNFLUSHED_PATH, post(unflushed))
        .route(CANCEL_PATH, post(cancel))
        .route(FLUSH_PATH, post(flush))
        .with_state(log)
}

type Entries = Vec<QueryLogEntry>;

async fn running(
    State(log): State<QueryLogStore>,
    Json(tenant): Json<Option<TenantId>>,
) -> Json<Entries> {
    Json(running_here(&log, tenant.as_ref()))
}

/// Returns this process's running queries of one tenant, or of all tenants.
pub(super) fn running_here(log: &QueryLogStore, tenant: Option<&TenantId>) -> Entries {
    match tenant {
        Some(tenant) => log.recorder().running(tenant),
        None => log.recorder().all_running(),
    }
}

async fn unflushed(
    State(log): State<QueryLogStore>,
    Json(filter): Json<EntryFilter>,
) -> Json<Entries> {
    Json(log.recorder().unflushed(&filter))
}

async fn cancel(
    State(log): State<QueryLogStore>,
    Json(request): Json<CancelRequest>,
) -> Json<Entries> {
    let cancelled = log
        .recorder()
        .cancel(&request.tenant, request.id, &request.auditor);
    Json(Vec::from_iter(cancelled))
}

async fn flush(
    State(log): State<QueryLogStore>,
    Json(tenant): Json<TenantId>,
) -> Result<Json<Entries>, http::StatusCode> {
    match log.flush_tenant(&tenant).await {
        Ok(()) => Ok(Json(Vec::new())),
        Err(error) => {
            tracing::warn!(%tenant, %error, "cannot store the query log for a redaction or a deletion");
            Err(http::StatusCode::SERVICE_UNAVAILABLE)
        }
    }
}

/// The queries of the other processes.
#[derive(Debug, Clone)]
pub(super) struct RemoteQueries(pub(super) OtherProcesses);

/// The combined responses of the other processes.
pub(super) struct RemoteEntries {
    pub(super) entries: Entries,
    /// The processes that run queries and did not respond.
    pub(super) missing_nodes: Vec<String>,
}

impl RemoteQueries {
    pub(super) async fn running(&self, tenant: Option<&TenantId>) -> RemoteEntries {
        self.collect(RUNNING_PATH, &tenant).await
    }

    pub(super) async fn unflushed(&self, filter: &EntryFilter) -> RemoteEntries {
        self.collect(UNFLUSHED_PATH, filter).await
    }

    pub(super) async fn cancel(&self, request: &CancelRequest) -> RemoteEntries {
        self.collect(CANCEL_PATH, request).await
    }

    /// Makes all processes store a tenant's entries. Returns those that may still have some.
    pub(super) async fn flush(self, tenant: TenantId) -> Vec<String> {
        let flushed: Responses<Entries> = self
            .0
            .post(FLUSH_PATH, &tenant, READERS, FLUSH_TIMEOUT)
            .await;
        flushed.failed_nodes
    }

    async fn collect(&self, path: &str, request: &(impl Serialize + Sync)) -> RemoteEntries {
        let responses: Responses<Entries> =
            self.0.post(path, request, READERS, RESPONSE_TIMEOUT).await;
        RemoteEntries {
            missing_nodes: responses.failed_nodes,
            entries: responses.documents.into_iter().flatten().collect(),
        }
    }
}
