//! The requests with which a process reaches the queries of the others.

use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use takt_follower::{Role, ViewHandle};
use takt_model::TenantId;
use takt_peers::Peers;
use takt_query_log::{EntryFilter, QueryLogEntry};
use takt_query_log_store::QueryLogStore;
use uuid::Uuid;

use crate::serve::peer_http::{self, PathNotServed};

const RUNNING_PATH: &str = "/takt/v1/queries/running";
const UNFLUSHED_PATH: &str = "/takt/v1/queries/unflushed";
const CANCEL_PATH: &str = "/takt/v1/queries/cancel";
const FLUSH_PATH: &str = "/takt/v1/queries/flush";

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

/// The other processes of the cluster.
#[derive(Debug, Clone)]
pub(super) struct OtherProcesses {
    /// `None` for a single process.
    pub(super) peers: Option<Peers>,
    pub(super) view: ViewHandle,
}

/// The combined responses of the other processes.
#[derive(Default)]
pub(super) struct RemoteEntries {
    pub(super) entries: Entries,
    /// The processes that run queries and did not respond.
    pub(super) missing_nodes: Vec<String>,
    /// The missing processes whose version has no query log.
    outdated_nodes: Vec<String>,
}

impl OtherProcesses {
    pub(super) async fn running(&self, tenant: Option<&TenantId>) -> RemoteEntries {
        self.send(RUNNING_PATH, &tenant, RESPONSE_TIMEOUT).await
    }

    pub(super) async fn unflushed(&self, filter: &EntryFilter) -> RemoteEntries {
        self.send(UNFLUSHED_PATH, filter, RESPONSE_TIMEOUT).await
    }

    pub(super) async fn cancel(&self, request: &CancelRequest) -> RemoteEntries {
        self.send(CANCEL_PATH, request, RESPONSE_TIMEOUT).await
    }

    /// Makes all processes store a tenant's entries. Returns those that may still have some.
    pub(super) async fn flush(self, tenant: TenantId) -> Vec<String> {
        let mut flushed = self.send(FLUSH_PATH, &tenant, FLUSH_TIMEOUT).await;
        let outdated = flushed.outdated_nodes;
        flushed
            .missing_nodes
            .retain(|node| !outdated.contains(node));
        flushed.missing_nodes
    }

    async fn send(
        &self,
        path: &str,
        request: &(impl Serialize + Sync),
        within: Duration,
    ) -> RemoteEntries {
        let mut remote = RemoteEntries::default();
        let Some(peers) = &self.peers else {
            return remote;
        };

        let mut responded = Vec::new();
        let mut outdated = Vec::new();
        for (peer, response) in
            peer_http::post_to_all::<Entries>(peers, path, request, within).await
        {
            match response {
                Ok(entries) => {
                    remote.entries.extend(entries);
                    responded.push(peer.address);
                }
                Err(error) if error.is::<PathNotServed>() => outdated.push(peer.address),
                Err(error) => tracing::debug!(peer = %peer.address, %error, path, "no response"),
            }
        }

        for member in self.view.load().nodes.iter() {
            // The admin API reads spans too.
            let runs_queries =
                member.has_role(Role::QueryFrontend) || member.has_role(Role::Control);
            let address = member.address.as_str().into();
            if !runs_queries || member.node == peers.identity().node || responded.contains(&address)
            {
                continue;
            }
            remote.missing_nodes.push(member.node.clone());
            if outdated.contains(&address) {
                remote.outdated_nodes.push(member.node.clone());
            }
        }
        remote
    }
}
