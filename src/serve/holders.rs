//! Connects the holders of derived data in all processes of a cluster (ADR 153). Each component
//! registers its own holder where it starts.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use takt_compact::{DecisionCounts, QuarantinedSpans, RedactionCriteria};
use takt_follower::{Role, ViewHandle};
use takt_lifecycle::{
    Erasure, Holder, HolderError, Holders, LocalHolders, LocalRequest, PeerHolders, Retention,
    async_trait, inventory,
};
use takt_model::TenantId;
use takt_query::Executor;
use takt_store::Catalogue;

use super::peer_http::{OtherProcesses, Responses};
use super::records::TenantRecords;
use super::{ServerBuilder, SpanStorage};

const PATH: &str = "/takt/v1/holders";
const TIMEOUT: Duration = Duration::from_secs(60);
const EVICT_EVERY: Duration = Duration::from_secs(60);
/// The roles whose processes a redaction waits for, because they derive data from spans.
const ROLES: &[Role] = &[
    Role::Control,
    Role::Distributor,
    Role::MetricsGenerator,
    Role::QueryFrontend,
];

impl ServerBuilder<'_> {
    pub(super) fn create_local_holders(&self, view: &ViewHandle) -> LocalHolders {
        let file = self.settings.journal.dir.join("generations.json");
        let kept = &self.stores.kept;
        let holders = LocalHolders::new(kept.store(), view.clone(), Some(file));
        holders.register(&inventory::BLOCKS, BlockList(kept.clone()));
        holders
    }

    /// Makes erased and expired data leave the caches in memory, even if no query arrives.
    pub(super) fn start_cache_eviction(&self, executor: &Executor) {
        let executor = executor.clone();
        let evicting = async move {
            loop {
                tokio::time::sleep(EVICT_EVERY).await;
                Box::pin(executor.evict_idle_cache_entries()).await;
            }
        };
        self.stages
            .api
            .spawn_until_stopped("cache_eviction", evicting);
    }

    /// Starts to apply the redactions that this process misses, and returns the route through which
    /// the others reach its holders. All local holders must be registered.
    pub(super) fn serve_local_holders(&self, storage: &SpanStorage) -> Router {
        let local = storage.holders.clone();
        let following = local.clone().follow_view();
        self.stages.api.spawn_until_stopped("holders", following);
        let checking = local.clone().operate_send_gate();
        self.stages.api.spawn_until_stopped("send_gate", checking);
        Router::new().route(PATH, post(serve)).with_state(local)
    }
}

/// Returns the registry for the maintenance jobs.
pub(super) fn all_holders(storage: &SpanStorage, records: TenantRecords) -> Holders {
    let store = storage.catalogue.store();
    let quarantined = QuarantinedSpans {
        kept: store.clone(),
        dropped: storage.dropped.store().clone(),
    };
    let mut holders = Holders::new(storage.holders.clone())
        .with_peers(storage.other_processes())
        .with_shared(&inventory::VOLUME, records.volume)
        .with_shared(&inventory::INCIDENTS, records.incidents)
        .with_shared(&inventory::QUERY_LOG, records.query_log)
        .with_shared(&inventory::DECISION_COUNTS, DecisionCounts(store.clone()))
        .with_shared(
            &inventory::REDACTION_CRITERIA,
            RedactionCriteria(store.clone()),
        )
        .with_shared(&inventory::QUARANTINE, quarantined);

    if let Some(damaged) = storage.leftovers.damaged_objects() {
        holders = holders.with_shared(&inventory::JOURNALS, damaged);
    }
    let stale_duration = storage.generators.stale_duration();
    if let Some(series) = storage.leftovers.partition_series(stale_duration) {
        holders = holders.with_shared(&inventory::GENERATOR, series);
    }
    holders
}

/// This process's list of blocks. With an old list, cached results would give the other holders
/// the redacted data again, so it is the first of them.
#[derive(Debug)]
struct BlockList(Catalogue);

#[async_trait]
impl Holder for BlockList {
    async fn expire(&self, _: &Retention) -> Result<(), HolderError> {
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        // After a redaction has finished, queries reload the list by themselves.
        if !erasure.is_everything() {
            Box::pin(self.0.refresh(tenant)).await?;
        }
        Ok(())
    }

    async fn purge(&self, _: &TenantId) -> Result<(), HolderError> {
        Ok(())
    }
}

/// Responds with the reason why data may remain, if there is one.
async fn serve(
    State(local): State<LocalHolders>,
    Json(request): Json<LocalRequest>,
) -> Json<Option<String>> {
    let served = Box::pin(local.serve(request)).await;
    Json(served.err().map(|error| error.to_string()))
}

#[async_trait]
impl PeerHolders for OtherProcesses {
    async fn call_all(&self, request: &LocalRequest) -> Vec<String> {
        let responses: Responses<Option<String>> = self.post(PATH, request, ROLES, TIMEOUT).await;

        let mut failures = Vec::from_iter(responses.documents.into_iter().flatten());
        for node in responses.failed_nodes {
            // A process of release 0.3.0 lacks the route. After its upgrade, it has missed the redaction.
            if !responses.nodes_without_route.contains(&node) {
                failures.push(format!("node `{node}` did not respond"));
            }
        }
        failures
    }
}
