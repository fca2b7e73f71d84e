//! Builds the components behind the API: the gateway, the routing to cells, and the query executor.

use std::sync::Arc;

use anyhow::{Result, anyhow};
use takt_cells::CellRouter;
use takt_distributor::Distributor;
use takt_follower::ViewHandle;
use takt_gateway::Gateway;
use takt_model::TenantId;
use takt_oidc::KeyCache;
use takt_query::Executor;
use takt_recent::RecentSpanLocator as _;
use takt_remote_sampling::RemoteSampling;
use takt_server::auth::HttpIssuerClient;

use super::{ControlPlaneHandles, ServerBuilder, SpanStorage, token_uses};

impl ServerBuilder<'_> {
    pub(super) fn start_gateway(&mut self, control: &ControlPlaneHandles) -> Result<Gateway> {
        let token_uses = token_uses::start_recorder(&control.replicas, &self.stages.api);
        let gateway = Gateway::new(
            takt_gateway::Settings {
                first_view: self.stages.pipeline.first_view.clone(),
                freshness: self.stores.freshness.clone(),
                token_uses: Some(token_uses),
                ..self.settings.gateway.clone()
            },
            control.following.view().clone(),
            Arc::clone(&self.clock),
            KeyCache::new(Arc::new(HttpIssuerClient::new()?), Arc::clone(&self.clock)),
            &mut self.registry,
        )?;
        let tasks = &self.stages.api;
        tasks.spawn_until_stopped("issuer_keys", gateway.clone().refresh_keys_forever());
        Ok(gateway)
    }

    pub(super) fn build_cell_router(&mut self, view: &ViewHandle) -> Result<CellRouter> {
        let routing = self.settings.routing.clone();
        Ok(CellRouter::new(routing, view.clone(), &mut self.registry)?)
    }

    pub(super) fn build_executor(
        &mut self,
        storage: &SpanStorage,
        distributor: &Distributor,
        cells: CellRouter,
    ) -> Result<Executor> {
        if !self.settings.query.multitenancy_enabled && storage.placement.peers().is_none() {
            let (catalogue, tasks) = (storage.catalogue.reader(), &self.stages.api);
            tasks.spawn_until_stopped("catalogue_preload", async move {
                catalogue.preload(&TenantId::for_single_tenant_mode()).await;
            });
        }
        let executor = Executor::new(takt_query::ExecutorDeps {
            settings: self.settings.query.clone(),
            placement: Arc::new(storage.placement.clone()),
            disk_losses: self.stores.disk_losses.as_ref().map(|it| it.losses.clone()),
            cells,
            catalogue: storage.catalogue.reader(),
            dropped: Some(takt_query::DroppedSpanStores {
                catalogue: storage.dropped.reader(),
                rejections: distributor.rejections().clone(),
            }),
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_query::Metrics::register(&mut self.registry),
        });
        executor.map_err(|problem| anyhow!("`query.queriers`: {problem}"))
    }

    pub(super) fn build_remote_sampling(&self, storage: &SpanStorage) -> RemoteSampling {
        RemoteSampling {
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            multitenancy_enabled: self.settings.query.multitenancy_enabled,
        }
    }
}
