//! Selects the services of the port for other nodes.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn;
use takt_distributor::{Distributor, IngestService};
use takt_placement::Placement;
use takt_query::{Executor, QuerierService, RecentSpansService};
use tokio::net::TcpListener;
use tonic::service::Routes;

use super::handler_pools::HandlerPools;
use super::{ControlPlaneHandles, ServerBuilder, SpanStorage, nodes};

impl ServerBuilder<'_> {
    /// Returns the service for this process's recent spans. At shutdown, its open snapshots outlive
    /// the live stores and delay the process's departure from the cluster.
    fn start_recent_spans_service(&self, frontend: &Executor) -> RecentSpansService {
        let service = RecentSpansService::new(frontend.clone());
        let draining = service.clone();
        let stopped = self.stages.api.stopped();
        self.stages.api.spawn("recent_spans", async move {
            stopped.await;
            draining.drain().await;
            Ok::<_, std::convert::Infallible>(())
        });
        service
    }

    /// Serves the port for other nodes, if there is one. It carries control plane calls and, in a
    /// cluster, spans and queries.
    pub(super) fn serve_node_port(
        &self,
        port: Option<TcpListener>,
        control: &ControlPlaneHandles,
        storage: &SpanStorage,
        (distributor, frontend): (Arc<Distributor>, &Executor),
        singleton_routes: Router,
    ) {
        let Some(port) = port else {
            return;
        };
        let more = |routes: Routes| {
            let Some(peers) = storage.peers() else {
                return routes;
            };
            let receiving = self.stages.receive.clone();
            let recent_spans = self.start_recent_spans_service(frontend);
            Routes::from(routes.into_axum_router().merge(singleton_routes))
                .add_service(
                    IngestService {
                        distributor,
                        peers,
                        leftovers: storage.leftovers.clone(),
                        receiving,
                    }
                    .into_server(),
                )
                .add_service(recent_spans.into_server())
                .add_service(QuerierService::new(frontend.clone()).into_server())
        };
        let voters = nodes::trusted_voters(&self.settings.control.nodes);
        let routes = match (&control.admin, &storage.placement) {
            (None, _) => more(Routes::default()),
            // With Kafka, the processes that call the data plane's services are not voters.
            (Some(admin), Placement::Kafka(_)) => {
                more(admin.services.peer_routes(voters, |routes| routes))
            }
            (Some(admin), _) => admin.services.peer_routes(voters, more),
        };
        let pools = HandlerPools::new(frontend);
        let pooled = from_fn(move |request, next| pools.clone().run_node_request(request, next));
        let routes = Routes::from(routes.into_axum_router().layer(pooled));
        let routes = self.admit_only_members(routes, &control.following);
        nodes::serve(port, routes, self.node_tls.as_ref(), &self.stages.control);
    }
}
