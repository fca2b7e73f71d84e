//! The long-lived query service: the caches, workers and limits that all requests share.
//!
//! The later stages use it through the [`context`] of a request. It stores their state, and does
//! not call them.

pub(crate) mod context;
pub(crate) mod job_cache;
pub(crate) mod queriers;
pub(crate) mod read;
pub(crate) mod restored_trace_cache;
pub(crate) mod split_trace_cache;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_cells::CellRouter;
use takt_follower::{Role, View, ViewHandle};
use takt_kit::{Clock, FairBudget, FairPool};
use takt_model::{Limits, TenantId, UnixNano};
use takt_peers::{LocalOrPeer, LossRegistry, Peers};
use takt_query_log::QueryRecorder;
use takt_recent::{ReadMeter, RecentSpanLocator, RejectedSpanLog};
use takt_store_reader::CatalogueReader;

use self::job_cache::JobCache;
use self::queriers::{QuerierClient, QuerierPool};
use self::restored_trace_cache::RestoredTraceCache;
use self::split_trace_cache::SplitTraceCache;
use crate::base::bill::UsageRecorder;
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::limits::QueryLimits;
use crate::base::metrics::Metrics;
use crate::base::settings::Settings;
use crate::base::work::{AdmissionControl, WorkerPool};

/// Concurrent trace lookups per worker for callers with a label policy. The number is low enough that each lookup ends long before
/// [`not_found_after`](crate::base::settings::TraceById).
const LOOKUPS_PER_WORKER: usize = 4;

/// The dependencies of an [`Executor`].
#[derive(Debug)]
pub struct ExecutorDeps {
    pub settings: Settings,
    /// Locates the spans that are not yet in blocks.
    pub placement: Arc<dyn RecentSpanLocator>,
    /// Lists the blocks of kept traces.
    pub catalogue: CatalogueReader,
    /// The stores of dropped traces and rejected spans. `None` if dropped traces are not stored.
    pub dropped: Option<DroppedSpanStores>,
    /// The disks that were lost with acknowledged spans. `None` if no disk stores spans, as with Kafka.
    pub disk_losses: Option<LossRegistry>,
    pub cells: CellRouter,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
}

/// The stores of dropped traces and rejected spans.
#[derive(Debug, Clone)]
pub struct DroppedSpanStores {
    /// Lists the blocks of traces that sampling dropped.
    pub catalogue: CatalogueReader,
    /// The spans that the distributor rejected.
    pub rejections: RejectedSpanLog,
}

/// The query service of a process. Clones share all state. Each request uses it through a [`RequestContext`](crate::RequestContext).
#[derive(Debug, Clone)]
pub struct Executor(Arc<ExecutorState>);

#[derive(Debug)]
pub(crate) struct ExecutorState {
    pub(crate) deps: ExecutorDeps,
    pub(crate) workers: WorkerPool,
    handlers: FairPool,
    /// Limits the concurrent trace lookups of callers with a label policy.
    pub(crate) lookups: WorkerPool,
    pub(crate) admission: AdmissionControl,
    recorder: QueryRecorder,
    /// The memory budget of all queries.
    pub(crate) memory: FairBudget,
    pub(crate) queriers: QuerierPool,
    pub(crate) job_cache: JobCache,
    pub(crate) restored_traces: RestoredTraceCache,
    pub(crate) split_traces: SplitTraceCache,
    /// See [`Executor::set_repair_times`].
    pub(crate) repair_times: Mutex<BTreeMap<TenantId, UnixNano>>,
}

impl Executor {
    /// # Errors
    /// When the address of a querier is invalid.
    pub fn new(deps: ExecutorDeps) -> Result<Self, String> {
        let (settings, metrics) = (&deps.settings, &deps.metrics);
        let (token, timeout) = (settings.querier_token.as_ref(), settings.querier_timeout);
        let queriers = settings.queriers.iter();
        let queriers = queriers
            .map(|address| QuerierClient::from_address(address, token, timeout))
            .collect::<Result<_, _>>()?;
        let reserved_bytes = match settings.multitenancy_enabled {
            true => settings.memory_bytes / 4,
            false => 0,
        };
        let memory = FairBudget::new(settings.memory_bytes, reserved_bytes);
        metrics.memory.observe(&memory);
        Ok(Self(Arc::new(ExecutorState {
            workers: WorkerPool::new(settings.workers),
            handlers: FairPool::new(settings.workers),
            lookups: WorkerPool::new(settings.workers * LOOKUPS_PER_WORKER),
            admission: AdmissionControl::new(settings.max_outstanding_per_tenant, metrics.clone()),
            recorder: QueryRecorder::new(deps.view.clone(), Arc::clone(&deps.clock)),
            memory,
            queriers: QuerierPool::new(settings, queriers, metrics),
            job_cache: JobCache::new(settings.job_cache_bytes),
            restored_traces: RestoredTraceCache::default(),
            split_traces: SplitTraceCache::default(),
            repair_times: Mutex::default(),
            deps,
        })))
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.0.deps.settings
    }

    #[must_use]
    pub fn clock(&self) -> &dyn Clock {
        &*self.0.deps.clock
    }

    #[must_use]
    pub fn now(&self) -> UnixNano {
        self.clock().now()
    }

    /// Returns the current settings of all tenants.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.0.deps.view.load()
    }

    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.0.deps.metrics
    }

    /// Returns the threads on which a read runs apart from its jobs: for example, to parse the query.
    /// They are separate from the workers, so that a read does not wait for its own queued jobs.
    #[must_use]
    pub fn handler_pool(&self) -> &FairPool {
        &self.0.handlers
    }

    /// Returns the other processes of the cluster, or `None` for a single process.
    #[must_use]
    pub fn peers(&self) -> Option<&Peers> {
        self.recent_span_locator().peers()
    }

    /// Records when this process's last repair of partly kept traces began, for the tenants in which it left nothing to restore.
    pub fn set_repair_times(&self, times: BTreeMap<TenantId, UnixNano>) {
        *self.0.repair_times.lock() = times;
    }

    /// Returns the process that repairs a tenant's partly kept traces.
    #[must_use]
    pub fn repair_owner(&self, tenant: &TenantId) -> LocalOrPeer {
        self.peers().map_or(LocalOrPeer::Local, |peers| {
            peers.owner_of(Role::QueryFrontend, tenant.as_str().as_bytes())
        })
    }

    /// Frees the cached results and block data that were not used for
    /// [`CACHE_IDLE_TIME`](takt_store_reader::CACHE_IDLE_TIME). Without this call, only a later query frees them.
    pub async fn evict_idle_cache_entries(&self) {
        self.0.job_cache.results.run_pending_tasks().await;

        let deps = &self.0.deps;
        deps.catalogue.store().evict_idle_cache_entries().await;
        if let Some(dropped) = &deps.dropped {
            dropped.catalogue.store().evict_idle_cache_entries().await;
        }
    }

    pub(crate) fn state(&self) -> &ExecutorState {
        &self.0
    }

    pub(crate) fn recent_span_locator(&self) -> &dyn RecentSpanLocator {
        &*self.0.deps.placement
    }

    pub(crate) fn cells(&self) -> &CellRouter {
        &self.0.deps.cells
    }

    pub(crate) fn rejections(&self) -> Option<&RejectedSpanLog> {
        Some(&self.0.deps.dropped.as_ref()?.rejections)
    }

    /// Returns the running reads of this process, and those that have ended recently.
    #[must_use]
    pub fn recorder(&self) -> &QueryRecorder {
        &self.0.recorder
    }

    /// Returns the limits of a query over `tenants`: the strictest value of each limit.
    #[must_use]
    pub fn limits(&self, tenants: &[TenantId]) -> QueryLimits {
        let view = self.view();
        let each = tenants
            .iter()
            .map(|tenant| QueryLimits::new(view.limits(tenant)));
        each.reduce(QueryLimits::strictest)
            .unwrap_or_else(|| QueryLimits::new(&Limits::default()))
    }

    /// Checks that all spans of `tenants` are in this cell. Each cell samples separately, so sampling results cover one cell only.
    ///
    /// # Errors
    /// When a tenant has spans in another cell.
    pub fn ensure_tenants_in_local_cell(&self, tenants: &[TenantId]) -> Result<(), QueryError> {
        match self.cells().query_targets(tenants)?.remote.first() {
            Some((cell, _)) => Err(InvalidRequest::message(format!(
                "the tenant has spans in cell `{}`, which does its own sampling; send the request to that cell",
                cell.name()
            ))
            .into()),
            None => Ok(()),
        }
    }

    /// Returns the cost attribution of ingested bytes, in the Prometheus text format.
    #[must_use]
    pub fn cost_attribution_metrics(&self) -> String {
        let meter = self.meter();
        meter.map_or_else(String::new, |meter| {
            meter.cost_attribution_metrics(self.now())
        })
    }

    /// Returns a recorder that bills usage to `tenants`, or `None` if this process does not meter usage.
    pub(crate) fn usage_recorder(&self, tenants: &[TenantId]) -> Option<UsageRecorder> {
        let parts = &self.0.deps;
        Some(UsageRecorder {
            meter: self.meter()?,
            view: parts.view.clone(),
            clock: Arc::clone(&parts.clock),
            tenants: tenants.to_vec(),
        })
    }

    /// Returns this process's usage meter, if it has one.
    #[must_use]
    pub fn meter(&self) -> Option<Arc<dyn ReadMeter>> {
        self.recent_span_locator().usage_meter()
    }
}
