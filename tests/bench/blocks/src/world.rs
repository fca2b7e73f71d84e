//! The read path, wired as in the server but without a block cache.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use axum::Router;
use axum::body::Body;
use http::Request;
use http_body_util::BodyExt as _;
use object_store::ObjectStore;
use object_store::path::Path;
use prometheus_client::registry::Registry;
use takt_follower::ViewHandle;
use takt_incidents::Incidents;
use takt_journal::{JournalEngine as _, LocalJournals, Topic};
use takt_kit::SystemClock;
use takt_live::LiveStore;
use takt_model::TenantId;
use takt_policy::access_filter::AccessFilter;
use takt_query::Executor;
use takt_query_api::{ApiState, BuildInfo, StatusPages};
use takt_sampling_ops::DroppedTraceRestorer;
use takt_store::{Catalogue, Store, catalogue};
use takt_testkit::StoreProxy;
use tempfile::TempDir;
use tower::ServiceExt as _;

pub(crate) struct ReadPath {
    shim: StoreProxy,
    catalogue: Catalogue,
    metrics: takt_store::Metrics,
    router: Router,
    _dir: TempDir,
}

impl ReadPath {
    pub(crate) async fn start(
        objects: Arc<dyn ObjectStore>,
        delay: Duration,
    ) -> anyhow::Result<Self> {
        let shim = StoreProxy::new(objects, delay);
        let metrics = takt_store::Metrics::default();
        // No cache, so that every query reads from the store.
        let store = Store::from_client(Arc::new(shim.clone()), Path::default(), 0, metrics.clone());
        let settings = catalogue::Settings::default();
        let catalogue = Catalogue::new(store, settings, Arc::new(SystemClock), metrics.clone());
        let dir = tempfile::tempdir()?;
        let journal = takt_journal::Settings::in_dir(dir.path());
        let taken = LocalJournals::new(journal, takt_journal::Metrics::default());
        let taken = taken.open(Topic::SPANS).await?;
        let parts = takt_live::LiveStoreDeps {
            log: taken.log,
            view: ViewHandle::default(),
            clock: Arc::new(SystemClock),
            metrics: takt_live::Metrics::default(),
            meter: None,
        };
        let live = LiveStore::new(takt_live::Settings::default(), parts);
        live.start_from_checkpoints(&taken.checkpoints);
        let lanes: takt_lane::Lanes = takt_lane::Lane::from_live_store(live, taken.appender).into();
        let registry = &mut Registry::default();
        let executor = Executor::new(takt_query::ExecutorDeps {
            settings: takt_query::Settings {
                multitenancy_enabled: true,
                api_timeout: Duration::ZERO,
                ..takt_query::Settings::default()
            },
            placement: Arc::new(lanes.clone()),
            disk_losses: None,
            cells: takt_cells::CellRouter::local_only(ViewHandle::default()),
            catalogue: catalogue.reader(),
            dropped: None,
            view: ViewHandle::default(),
            clock: Arc::new(SystemClock),
            metrics: takt_query::Metrics::register(registry),
        });
        let executor = executor.map_err(|problem| anyhow!("{problem}"))?;
        let pages = StatusPages {
            first_steps: String::new(),
            build: BuildInfo::default(),
            ready: Box::new(|| Ok(String::new())),
            metrics: Box::new(String::new),
            services: Box::new(String::new),
            config: Box::new(String::new),
        };
        let settings = takt_incidents::Settings::default();
        let state = ApiState {
            incidents: Incidents::new(settings, &executor, catalogue.store(), None, registry),
            restorer: DroppedTraceRestorer::new(&executor, catalogue.clone(), lanes, registry),
            executor,
            metrics: takt_query_api::Metrics::register(registry),
            pages: Arc::new(pages),
        };
        Ok(Self {
            shim,
            catalogue,
            metrics,
            router: takt_query_api::router(state, Router::new()),
            _dir: dir,
        })
    }

    pub(crate) fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Runs the tenants' cleanup, which writes their indexes, and then evicts the tenants from the catalogue.
    pub(crate) async fn write_indexes(&self, tenants: &[String]) -> anyhow::Result<()> {
        for tenants in tenants.chunks(100) {
            let writing = tenants.iter().map(|tenant| async move {
                let tenant = TenantId::new(tenant)?;
                self.catalogue.clean_up(&tenant, Duration::MAX).await?;
                self.catalogue.evict_tenant(&tenant);
                anyhow::Ok(())
            });
            futures::future::try_join_all(writing).await?;
        }
        Ok(())
    }

    pub(crate) fn request_count(&self) -> u64 {
        self.shim.request_count()
    }

    pub(crate) fn read_bytes(&self) -> u64 {
        self.shim.read_bytes()
    }

    /// Blocks opened so far.
    pub(crate) fn blocks_opened(&self) -> u64 {
        self.metrics.opens.get()
    }

    pub(crate) async fn get(&self, tenant: &str, path: &str) -> anyhow::Result<(u16, String)> {
        self.get_with_filter(tenant, path, None).await
    }

    /// Sends a GET request with an optional access filter, and returns the status and body.
    pub(crate) async fn get_with_filter(
        &self,
        tenant: &str,
        path: &str,
        sight: Option<&Arc<AccessFilter>>,
    ) -> anyhow::Result<(u16, String)> {
        let request = Request::get(path).header("x-scope-orgid", tenant);
        let mut request = request.body(Body::empty())?;
        if let Some(sight) = sight {
            request.extensions_mut().insert(Arc::clone(sight));
        }
        let answer = self.router.clone().oneshot(request).await?;
        let status = answer.status().as_u16();
        let body = answer.into_body().collect().await?.to_bytes();
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }
}
