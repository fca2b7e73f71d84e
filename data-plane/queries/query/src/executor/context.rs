//! The request context: the caller's identity and permissions, and the data that the request reads.

use std::sync::Arc;
use std::time::Duration;

use takt_kit::{CredentialKey, PoolShare, ReadCaller};
use takt_model::TenantId;
use takt_model::journal::Topic;
use takt_policy::access_filter::AccessFilter;
use takt_query_log::{ByteCounter, ReadApi};
use takt_recent::ReadUsage;
use takt_store_reader::{CatalogueReader, StoreReader};
use takt_traceql::{Query, Static};
use tokio::time::Instant;

use super::Executor;
use crate::base::bill::UsageRecorder;
use crate::base::error::QueryError;
use crate::base::read_limit::ReadLimit;
use crate::base::settings::Settings;
use crate::base::work::{QueryHandle, QueryMemory, QueryPermit, RunningQuery, WorkerPool};
use crate::plan::access_filter::{CompiledAccessFilter, SpanMask};
use crate::plan::hints::DROPPED;

/// The state of one request. Every operation of this crate takes it as its first argument.
#[derive(Debug, Clone)]
pub struct RequestContext {
    executor: Executor,
    /// The caller's label policy. `None` if the caller may see every span.
    access_filter: Option<Arc<CompiledAccessFilter>>,
    /// Distinguishes the callers of one tenant, for fair sharing.
    credential: Option<CredentialKey>,
    /// The caller's name in the query log.
    reader: Arc<ReadCaller>,
    api: ReadApi,
    /// Counts the bytes for the query log.
    bytes_read: ByteCounter,
    /// Maximum wait for the live store to read the spans that were acknowledged before the request.
    journal_wait: Duration,
    dataset: KeptOrDropped,
    cell_scope: CellScope,
    /// Whether the caller wants an error instead of a result that lacks data.
    fails_on_missing_data: bool,
    /// Whether a standby may serve the recent spans of an unavailable process.
    reads_standbys: bool,
    /// Whether a snapshot of the recent spans reports how long sampling delays them.
    measures_sampling_delay: bool,
    /// Whether the tenant pays for the bytes and the CPU time.
    is_billed: bool,
}

/// The traces that a request reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeptOrDropped {
    Kept,
    /// The traces that sampling dropped.
    Dropped,
}

/// The cells that a request reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CellScope {
    /// Every cell that has spans of the tenants.
    All,
    /// This cell only. Applies to requests from another cell, and to dropped traces.
    Local,
}

impl KeptOrDropped {
    pub(crate) fn topic(self) -> Topic {
        match self {
            Self::Kept => Topic::SPANS,
            Self::Dropped => Topic::DROPPED,
        }
    }
}

impl RequestContext {
    /// Returns a context that reads all kept traces in all cells, without a label policy.
    #[must_use]
    pub fn new(executor: &Executor) -> Self {
        Self {
            executor: executor.clone(),
            access_filter: None,
            credential: None,
            reader: Arc::new(ReadCaller::anonymous(None)),
            api: ReadApi::Http,
            bytes_read: ByteCounter::default(),
            journal_wait: executor.settings().journal_wait,
            dataset: KeptOrDropped::Kept,
            cell_scope: CellScope::All,
            fails_on_missing_data: false,
            reads_standbys: true,
            measures_sampling_delay: false,
            is_billed: true,
        }
    }

    /// Sets the caller's label policy and credential.
    #[must_use]
    pub fn with_caller(
        mut self,
        access_filter: Option<&AccessFilter>,
        credential: Option<CredentialKey>,
    ) -> Self {
        self.access_filter =
            access_filter.map(|access_filter| Arc::new(CompiledAccessFilter::new(access_filter)));
        self.credential = credential;
        self
    }

    /// Sets the caller and the interface that the query log records.
    #[must_use]
    pub fn with_reader(mut self, reader: ReadCaller, api: ReadApi) -> Self {
        self.reader = Arc::new(reader);
        self.api = api;
        self
    }

    pub(crate) fn with_byte_counter(mut self, counter: &ByteCounter) -> Self {
        self.bytes_read = counter.clone();
        self
    }

    #[must_use]
    pub fn with_cell_scope(self, cell_scope: CellScope) -> Self {
        Self { cell_scope, ..self }
    }

    /// Sets whether [`check_missing_data`](Self::check_missing_data) rejects a result that lacks
    /// data.
    #[must_use]
    pub fn with_failure_on_missing_data(mut self, fails: bool) -> Self {
        self.fails_on_missing_data = fails;
        self
    }

    /// Checks whether the caller accepts a result that lacks data for these `reasons`.
    ///
    /// # Errors
    /// When there is a reason, and the caller has asked for an error in that case.
    pub fn check_missing_data(&self, reasons: &[String]) -> Result<(), QueryError> {
        if self.fails_on_missing_data && !reasons.is_empty() {
            return Err(QueryError::MissingData(reasons.join("; ")));
        }
        Ok(())
    }

    /// Sets whether a standby may serve the recent spans of an unavailable process. Without
    /// standbys, the result is partial until that process is back or has been replaced.
    #[must_use]
    pub fn with_standbys(mut self, reads_standbys: bool) -> Self {
        self.reads_standbys = reads_standbys;
        self
    }

    pub(crate) fn with_sampling_delay_measurement(mut self, measures: bool) -> Self {
        self.measures_sampling_delay = measures;
        self
    }

    /// Returns a context for work that Takt does on its own, which no tenant pays for.
    #[must_use]
    pub fn without_billing(mut self) -> Self {
        self.is_billed = false;
        self
    }

    /// Replaces the configured `journal_wait`.
    #[must_use]
    pub fn with_journal_wait(mut self, wait: Duration) -> Self {
        self.journal_wait = wait;
        self
    }

    /// Returns a context that reads this cell's dropped traces. `None` if they are not stored, or if `self` already reads them.
    #[must_use]
    pub fn for_dropped_traces(&self) -> Option<Self> {
        let is_stored = self.executor.state().deps.dropped.is_some();
        (is_stored && self.dataset == KeptOrDropped::Kept).then(|| Self {
            dataset: KeptOrDropped::Dropped,
            cell_scope: CellScope::Local,
            ..self.clone()
        })
    }

    /// Returns a context for dropped traces if `query` has the hint `dropped=true` and they are stored, or else a copy of `self`.
    pub(crate) fn apply_dropped_hint(&self, query: &Query) -> Self {
        let wants_dropped = query.hint(DROPPED) == Some(&Static::Bool(true));
        let dropped = self.for_dropped_traces().filter(|_| wants_dropped);
        dropped.unwrap_or_else(|| self.clone())
    }

    /// Returns a context without the label policy. The code that uses it must apply the policy in another way.
    pub(crate) fn without_access_filter(&self) -> Self {
        Self {
            access_filter: None,
            ..self.clone()
        }
    }

    #[must_use]
    pub fn executor(&self) -> &Executor {
        &self.executor
    }

    #[must_use]
    pub fn reader(&self) -> &ReadCaller {
        &self.reader
    }

    #[must_use]
    pub fn api(&self) -> ReadApi {
        self.api
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        self.executor.settings()
    }

    /// Returns the threads for CPU-intensive work.
    #[must_use]
    pub fn workers(&self) -> &WorkerPool {
        &self.executor.state().workers
    }

    /// Returns the caller's share of the [handler pool](Executor::handler_pool).
    #[must_use]
    pub fn handler_share(&self, tenant: &TenantId) -> PoolShare {
        self.executor.handler_pool().share(tenant, self.credential)
    }

    /// Returns the catalogue of the traces that this context reads.
    #[must_use]
    pub fn catalogue(&self) -> &CatalogueReader {
        let parts = &self.executor.state().deps;
        match (self.dataset, &parts.dropped) {
            (KeptOrDropped::Dropped, Some(dropped)) => &dropped.catalogue,
            _ => &parts.catalogue,
        }
    }

    /// Returns the store of the traces that this context reads.
    #[must_use]
    pub fn store(&self) -> &StoreReader {
        self.catalogue().store()
    }

    pub(crate) fn kept_or_dropped(&self) -> KeptOrDropped {
        self.dataset
    }

    /// Returns the cells that this context reads.
    #[must_use]
    pub fn cell_scope(&self) -> CellScope {
        self.cell_scope
    }

    pub(crate) fn reads_standbys(&self) -> bool {
        self.reads_standbys
    }

    pub(crate) fn measures_sampling_delay(&self) -> bool {
        self.measures_sampling_delay
    }

    pub(crate) fn journal_wait(&self) -> Duration {
        self.journal_wait
    }

    pub(crate) fn access_filter(&self) -> Option<&CompiledAccessFilter> {
        self.access_filter.as_deref()
    }

    /// Whether the caller may see every span of `tenants`.
    #[must_use]
    pub fn has_full_access(&self, tenants: &[TenantId]) -> bool {
        tenants.iter().all(|it| self.span_mask(it).is_none())
    }

    /// Returns the mask for the spans of `tenant`, or `None` if the caller may see all of them.
    pub(crate) fn span_mask(&self, tenant: &TenantId) -> Option<&Arc<SpanMask>> {
        self.access_filter()?.masks.get(tenant)
    }

    /// Returns the handle for reading spans of `tenants`. Under a label policy it has no per-query
    /// memory limit, because exceeding that would reveal the size of hidden spans.
    pub(crate) fn handle_for_reads(&self, tenants: &[TenantId], own: &QueryHandle) -> QueryHandle {
        if self.has_full_access(tenants) {
            own.clone()
        } else {
            own.without_query_memory_limit()
        }
    }

    /// Returns the limit on the data that a query of `tenants` may read.
    pub(crate) fn read_limit(&self, tenants: &[TenantId]) -> ReadLimit {
        ReadLimit {
            max_bytes: self.executor.limits(tenants).max_bytes_per_query.0,
            is_restricted: !self.has_full_access(tenants),
        }
    }

    /// Returns when to respond if the duration of the work since `began` depends on hidden spans:
    /// after the next multiple of `not_found_after`.
    pub(crate) fn delay_end(&self, began: Instant) -> Instant {
        let step = self.settings().trace_by_id.not_found_after;
        if step.is_zero() {
            return began;
        }
        let steps = began.elapsed().div_duration_f64(step).floor() + 1.0;
        began + step.mul_f64(steps)
    }

    /// Admits a query of `tenant`. The query counts as running until the returned permit is dropped.
    ///
    /// # Errors
    /// When the tenant or the caller already runs too many queries.
    pub(crate) fn admit_query(&self, tenant: &TenantId) -> Result<QueryPermit, QueryError> {
        let admission = &self.executor.state().admission;
        admission.try_admit(tenant, self.credential)
    }

    /// Records bytes that the request has read in the query log, the metrics and the bill.
    pub(crate) fn record_bytes_read(&self, tenants: &[TenantId], bytes: u64) {
        self.log_bytes_read(bytes);
        self.bill_bytes_read(tenants, bytes);
    }

    /// Adds to the bytes that the query log and the list of running queries show.
    pub fn log_bytes_read(&self, bytes: u64) {
        self.bytes_read.add(bytes);
    }

    pub(crate) fn bill_bytes_read(&self, tenants: &[TenantId], bytes: u64) {
        self.executor.metrics().bytes_inspected.inc_by(bytes);
        if let Some(bill) = self.usage_recorder(tenants) {
            bill.add(ReadUsage::QueriedBytes, bytes);
        }
    }

    fn usage_recorder(&self, tenants: &[TenantId]) -> Option<UsageRecorder> {
        self.is_billed
            .then(|| self.executor.usage_recorder(tenants))?
    }

    /// Starts tracking a query's memory and CPU time. The memory counts toward the first tenant.
    #[must_use]
    pub fn begin_query(&self, tenants: &[TenantId]) -> RunningQuery {
        let tenant = tenants
            .first()
            .cloned()
            .unwrap_or_else(TenantId::for_single_tenant_mode);
        RunningQuery::new(self.new_query_memory(tenant), self.usage_recorder(tenants))
    }

    /// Like [`begin_query`](Self::begin_query), but without billing, for work that another query pays for.
    pub(crate) fn begin_subquery(&self, tenant: &TenantId) -> RunningQuery {
        RunningQuery::new(self.new_query_memory(tenant.clone()), None)
    }

    fn new_query_memory(&self, tenant: TenantId) -> QueryMemory {
        let all = &self.executor.state().memory;
        let max_bytes = self.settings().query_memory_bytes;
        QueryMemory::new(all, tenant, self.credential, max_bytes)
    }
}
