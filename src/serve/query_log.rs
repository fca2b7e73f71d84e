//! Starts the query log, and connects it to the other processes, the gateway and the admin API.

mod admin;
mod cluster;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use futures::FutureExt as _;
use takt_gateway::RejectedRead;
use takt_kit::PoolShare;
use takt_lifecycle::inventory;
use takt_query::{Executor, ReadApi};
use takt_query_api::log_rejected_read;
use takt_query_log_store::{QueryLogStore, UnstoredQueries};

use super::{ControlPlaneHandles, ServerBuilder, SpanStorage};
use admin::AdminQueryLog;
use cluster::RemoteQueries;

impl ServerBuilder<'_> {
    /// Starts writing this process's part of the log, and lets its admin API, if it has one, read
    /// the log. Also returns the routes that serve this process's part to the others.
    pub(super) fn start_query_log(
        &mut self,
        control: &mut ControlPlaneHandles,
        storage: &SpanStorage,
        executor: &Executor,
    ) -> (QueryLogStore, Router) {
        let recorder = executor.recorder().clone();
        recorder.register_metrics(&mut self.registry);
        let others = RemoteQueries(storage.other_processes());

        let file = self.settings.journal.dir.join("query-log.pending");
        let unstored = UnstoredQueries::open(recorder, file);
        storage
            .holders
            .register(&inventory::QUERY_LOG, unstored.clone());
        let saver = unstored.clone().run_saver();
        self.stages.api.spawn_until_stopped("query_log_file", saver);

        let flushed = others.clone();
        let log = QueryLogStore::new(
            self.settings.query_log,
            storage.catalogue.store().clone(),
            unstored,
            storage.holders.clone(),
            storage.view.clone(),
            Arc::clone(&self.clock),
        )
        .with_peer_flusher(Arc::new(move |tenant| {
            flushed.clone().flush(tenant).boxed()
        }));

        if self.settings.query_log.is_enabled {
            let writer = log.clone().run_writer(self.problems.clone());
            self.stages.api.spawn_until_stopped("query_log", writer);
        }
        if let Some(admin) = &mut control.admin {
            let reader = Arc::new(AdminQueryLog {
                log: log.clone(),
                others,
                view: storage.view.clone(),
            });
            admin.services = admin.services.clone().with_query_log_reader(reader);
        }

        let routes = cluster::router(log.clone());
        (log, routes)
    }
}

/// Middleware that logs the reads that the gateway rejects. It must run before the gateway.
/// Masking a query can compile it, so that runs on `share`.
pub(super) async fn log_rejected_reads(
    executor: Executor,
    share: PoolShare,
    request: Request,
    next: Next,
) -> Response {
    let uri = request.uri().clone();
    let api = match takt_gateway::is_grpc(request.headers()) {
        true => ReadApi::Grpc,
        false => ReadApi::Http,
    };

    let response = next.run(request).await;
    let rejected = response.extensions().get::<RejectedRead>().cloned();
    if let Some(rejected) = rejected {
        let RejectedRead {
            caller,
            tenants,
            message,
        } = rejected;
        let log = move || log_rejected_read(&executor, &caller, api, &tenants, &uri, &message);
        share.call(log).await;
    }
    response
}
