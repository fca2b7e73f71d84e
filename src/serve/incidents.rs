//! Starts the background detection of incidents, and connects the query frontends that share it
//! (ADR 115).

use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use takt_follower::Role;
use takt_incidents::{Frontends, IncidentMemory, Incidents, OwnerRequest, OwnerResponse};
use takt_kit::Problems;
use takt_lifecycle::inventory;
use takt_model::TenantId;
use takt_peers::{LocalOrPeer, Peers};
use takt_query::Executor;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tonic::Status;

use super::peer_http::{self, OtherProcesses};
use super::traffic::TrafficSource;
use super::{ServerBuilder, SpanStorage};
use crate::config::ProcessRole;

const OWNER_PATH: &str = "/takt/v1/incidents";
/// A reader computes its report if the owner does not respond this soon.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3);
/// A change waits for the tenant's running round.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

impl ServerBuilder<'_> {
    /// Also returns the route through which other processes reach this one.
    pub(super) fn start_incidents(
        &mut self,
        storage: &SpanStorage,
        executor: &Executor,
        traffic: TrafficSource,
    ) -> (Incidents, Router) {
        let frontends = storage.peers().map(|peers| {
            let others = storage.other_processes();
            Box::new(ClusterFrontends { peers, others }) as Box<dyn Frontends>
        });
        let settings = self.settings.incidents;
        let store = storage.catalogue.store();
        let incidents = Incidents::new(settings, executor, store, frontends, &mut self.registry);
        let memory = IncidentMemory(incidents.clone());
        storage.holders.register(&inventory::INCIDENTS, memory);

        if settings.is_enabled && self.settings.target.has(ProcessRole::QueryFrontend) {
            let detection = detect_periodically(
                incidents.clone(),
                traffic,
                self.problems.clone(),
                settings.interval,
            );
            // This stage stops first, so that no round mistakes a shutdown for missing spans.
            self.stages
                .receive
                .spawn_until_stopped("incidents", detection);
        }
        let routes = Router::new().route(OWNER_PATH, post(serve_peer));
        (incidents.clone(), routes.with_state(incidents))
    }
}

async fn detect_periodically(
    incidents: Incidents,
    traffic: TrafficSource,
    problems: Problems,
    period: Duration,
) {
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let tenants = traffic.clone().collect().await.tenants.into_iter();
        let active = tenants.filter(|(_, traffic)| traffic.spans_per_second > 0.0);
        let active = active.map(|(tenant, _)| tenant).collect();
        incidents.examine_tenants(&active).await;
        problems.set("incident_detection", incidents.problem());
    }
}

async fn serve_peer(
    State(incidents): State<Incidents>,
    Json((tenant, request)): Json<(TenantId, OwnerRequest)>,
) -> Json<OwnerResponse> {
    Json(incidents.serve(&tenant, request).await)
}

/// Gives a tenant the owner that also runs its rule queries.
#[derive(Debug)]
struct ClusterFrontends {
    peers: Peers,
    others: OtherProcesses,
}

impl ClusterFrontends {
    fn owner_of(&self, tenant: &TenantId) -> LocalOrPeer {
        let key = tenant.as_str().as_bytes();
        self.peers.owner_of(Role::QueryFrontend, key)
    }
}

#[tonic::async_trait]
impl Frontends for ClusterFrontends {
    fn is_owner(&self, tenant: &TenantId) -> bool {
        matches!(self.owner_of(tenant), LocalOrPeer::Local)
    }

    async fn call_owner(&self, tenant: &TenantId, request: &OwnerRequest) -> OwnerResponse {
        let LocalOrPeer::Remote(peer, _) = self.owner_of(tenant) else {
            return OwnerResponse::Unavailable("the tenant has just moved; try again".to_owned());
        };
        let within = match request {
            OwnerRequest::Snapshot => SNAPSHOT_TIMEOUT,
            OwnerRequest::Accept { .. }
            | OwnerRequest::UndoAcceptance { .. }
            | OwnerRequest::Remove(_)
            | OwnerRequest::Forget => CHANGE_TIMEOUT,
        };

        let call = async {
            let response = peer_http::post(&peer, OWNER_PATH, &(tenant, request), within).await;
            response.map_err(|error| Status::unavailable(error.to_string()))
        };
        peer.call(call).await.unwrap_or_else(|status| {
            let reason = status.message();
            OwnerResponse::Unavailable(format!(
                "the process that records this tenant's incidents is unavailable: {reason}; try again"
            ))
        })
    }

    async fn call_all(&self, tenant: &TenantId, request: &OwnerRequest) -> bool {
        let document = (tenant, request);
        let roles = [Role::QueryFrontend];
        let others = &self.others;
        let responses = others.post::<OwnerResponse>(OWNER_PATH, &document, &roles, CHANGE_TIMEOUT);
        let responses = responses.await;

        let is_done = |it: &OwnerResponse| matches!(it, OwnerResponse::Done);
        responses.failed_nodes.is_empty() && responses.documents.iter().all(is_done)
    }
}
