//! Starts what Takt records about a tenant besides its spans: its queries, volume and incidents.

use std::sync::Arc;

use axum::Router;
use takt_distributor::{Distributor, TruncatedKeys};
use takt_gateway::Gateway;
use takt_incidents::Incidents;
use takt_lifecycle::inventory;
use takt_query::Executor;
use takt_query_log_store::QueryLogStore;

use super::volume::VolumeHolder;
use super::{ControlPlaneHandles, ServerBuilder, SpanStorage, traffic};

/// The records in the object store, which retention, redactions and tenant deletions cover too.
#[derive(Clone)]
pub(super) struct TenantRecords {
    pub(super) query_log: QueryLogStore,
    pub(super) volume: VolumeHolder,
    pub(super) incidents: Incidents,
}

impl ServerBuilder<'_> {
    /// Also returns the routes through which other processes reach this one's records.
    pub(super) fn start_records(
        &mut self,
        control: &mut ControlPlaneHandles,
        storage: &SpanStorage,
        distributor: &Arc<Distributor>,
        gateway: &Gateway,
        executor: &Executor,
    ) -> (TenantRecords, Router) {
        let (query_log, query_routes) = self.start_query_log(control, storage, executor);
        let (volume, volume_routes) =
            self.share_volume(control, storage, distributor, gateway, executor);
        let (traffic, traffic_routes) =
            traffic::share_traffic(control, storage, distributor, &self.clock);
        let (incidents, incident_routes) = self.start_incidents(storage, executor, traffic);

        let keys = TruncatedKeys(Arc::clone(distributor));
        storage.holders.register(&inventory::TRUNCATED_KEYS, keys);
        self.start_cache_eviction(executor);
        super::rule_preview::connect_admin_api(control, executor);

        let records = TenantRecords {
            query_log,
            volume,
            incidents,
        };
        let routes = query_routes.merge(volume_routes);
        (records, routes.merge(traffic_routes).merge(incident_routes))
    }
}
