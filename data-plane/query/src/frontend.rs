//! The engine room's door: every query enters here, takes a consistent picture of what is live and
//! what is stored, and leaves as one answer. Knows nothing of HTTP.

use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use takt_cells::{Cells, FromCell};
use takt_follower::{View, ViewHandle};
use takt_kit::{Clock, Credential, Shares};
use takt_lane::Lanes;
use takt_lane::sampler::SamplerHandle;
use takt_meter::Dimension;
use takt_model::{Limits, TenantId, UnixNano};
use takt_peers::Peers;
use takt_policy::sight::Sight;
use takt_recent::{ReadPlacement, Rejections};
use takt_store::{Catalogue, Store};
use takt_traceql::{Filter, Query};

use crate::bill::Bill;
use crate::failure::Failure;
use crate::metrics::Metrics;
use crate::remote::Querier;
use crate::run::Dispatch;
use crate::sampling::{Dropped, Settled};
use crate::settings::Settings;
use crate::sight::{Seen, SeenBlocks};
use crate::trace_index::TraceIndexes;
use crate::work::{Admission, Admitted, Memory, QueryContext, RunningQuery, Workers};

/// So many traces may be looked for at once by those who see a part of the spans: few enough that each is found, or not, long before
/// [`not_found_after`](crate::settings::TraceById).
const LOOKUPS_PER_WORKER: usize = 4;

/// Answers queries; clones are the same one.
#[derive(Debug, Clone)]
pub struct Frontend {
    inner: Arc<Inner>,
    journal_wait: Duration,
    /// What the caller sees, if that is not everything.
    seen: Option<Arc<Seen>>,
    /// What tells the caller from others of the tenant.
    credential: Option<Credential>,
    cells: Cells,
    /// Another cell asks: what is elsewhere, it asks for itself.
    is_asked_by_cell: bool,
    /// Reads what was dropped, and not what was kept.
    is_of_dropped: bool,
}

#[derive(Debug)]
struct Inner {
    parts: Parts,
    workers: Workers,
    /// Places of those who see a part of the spans and ask for a trace.
    lookups: Workers,
    admission: Admission,
    room: Shares,
    dispatch: Dispatch,
    trace_indexes: TraceIndexes,
    seen_blocks: SeenBlocks,
    settled: Settled,
}

/// What the read path works with.
#[derive(Debug)]
pub struct Parts {
    pub settings: Settings,
    pub placement: Arc<dyn ReadPlacement>,
    /// For restoring dropped traces.
    pub lanes: Lanes,
    pub catalogue: Catalogue,
    /// Where dropped traces are, if they stay for a while.
    pub dropped: Option<Dropped>,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
}

impl Frontend {
    /// # Errors
    /// When the address of a querier is none.
    pub fn new(parts: Parts) -> Result<Self, String> {
        let timeout = parts.settings.querier_timeout;
        let token = parts.settings.querier_token.as_ref();
        let queriers = parts.settings.queriers.iter();
        let queriers = queriers
            .map(|address| Querier::at(address, token, timeout))
            .collect::<Result<_, _>>()?;
        let journal_wait = parts.settings.journal_wait;
        let cells = Cells::alone(parts.view.clone());
        let inner = Inner {
            workers: Workers::new(parts.settings.workers),
            lookups: Workers::new(parts.settings.workers * LOOKUPS_PER_WORKER),
            admission: Admission::new(
                parts.settings.max_outstanding_per_tenant,
                parts.metrics.clone(),
            ),
            room: Shares::new(
                parts.settings.memory_bytes,
                if parts.settings.multitenancy_enabled {
                    parts.settings.memory_bytes / 4
                } else {
                    0
                },
            ),
            dispatch: Dispatch::new(&parts.settings, queriers, parts.metrics.clone()),
            trace_indexes: TraceIndexes::new(parts.settings.trace_index_bytes),
            seen_blocks: SeenBlocks::new(parts.settings.seen_bytes),
            settled: Settled::default(),
            parts,
        };
        Ok(Self {
            inner: Arc::new(inner),
            journal_wait,
            seen: None,
            credential: None,
            cells,
            is_asked_by_cell: false,
            is_of_dropped: false,
        })
    }

    /// The same one for an installation of several cells.
    #[must_use]
    pub fn among(self, cells: Cells) -> Self {
        Self { cells, ..self }
    }

    /// The same one for a caller, who may see a part of what there is: the gateway says who and what beside their request.
    #[must_use]
    pub fn seen_by(&self, extensions: &Extensions) -> Self {
        let sight = extensions.get::<Arc<Sight>>();
        Self {
            seen: sight
                .map(|sight| Arc::new(Seen::new(sight)))
                .or_else(|| self.seen.clone()),
            credential: extensions.get().copied().or(self.credential),
            is_asked_by_cell: self.is_asked_by_cell || extensions.get::<FromCell>().is_some(),
            ..self.clone()
        }
    }

    /// The same one for a query that has what its caller sees as a condition in itself.
    pub(crate) fn open(&self) -> Self {
        Self {
            seen: None,
            ..self.clone()
        }
    }

    /// What the caller sees of `tenants` as a condition on each span, if it is one.
    pub(crate) fn condition(&self, tenants: &[TenantId]) -> Option<Filter> {
        self.seen.as_ref()?.condition(tenants)
    }

    /// The same one for queries that would rather wait than do without the newest spans.
    #[must_use]
    pub fn waiting(&self, journal_wait: Duration) -> Self {
        Self {
            journal_wait,
            ..self.clone()
        }
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.inner.parts.settings
    }

    #[must_use]
    pub fn now(&self) -> UnixNano {
        self.inner.parts.clock.now()
    }

    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.inner.parts.view.load()
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.inner.parts.metrics
    }

    /// Counts what a query has read.
    pub(crate) fn inspected(&self, tenants: &[TenantId], bytes: u64) {
        self.metrics().bytes_inspected.inc_by(bytes);
        if let Some(bill) = self.bill(tenants) {
            bill.add(Dimension::QueriedBytes, bytes);
        }
    }

    /// None where nothing is metered.
    pub(crate) fn bill(&self, tenants: &[TenantId]) -> Option<Bill> {
        let parts = &self.inner.parts;
        Some(Bill {
            meter: parts.placement.meter()?,
            view: parts.view.clone(),
            clock: Arc::clone(&parts.clock),
            tenants: tenants.to_vec(),
        })
    }

    /// Whose the bytes are that tenants sent, in the text form of Prometheus.
    pub(crate) fn costs(&self) -> String {
        let meter = self.placement().meter();
        meter.map_or_else(String::new, |meter| {
            meter.costs(self.inner.parts.clock.now())
        })
    }

    pub(crate) fn cells(&self) -> &Cells {
        &self.cells
    }

    pub(crate) fn is_asked_by_cell(&self) -> bool {
        self.is_asked_by_cell
    }

    pub(crate) fn seen_blocks(&self) -> &SeenBlocks {
        &self.inner.seen_blocks
    }

    pub(crate) fn settled(&self) -> &Settled {
        &self.inner.settled
    }

    /// The same one for what was dropped; none if it is that, or there is no such place.
    pub(crate) fn dropped(&self) -> Option<Self> {
        let there_is = !self.is_of_dropped && self.inner.parts.dropped.is_some();
        there_is.then(|| Self {
            is_of_dropped: true,
            // Other cells look after theirs.
            is_asked_by_cell: true,
            ..self.clone()
        })
    }

    pub(crate) fn is_of_dropped(&self) -> bool {
        self.is_of_dropped
    }

    /// Those of this process, its own first.
    pub(crate) fn samplers(&self) -> Vec<SamplerHandle> {
        let lanes = self.lanes().all();
        lanes
            .iter()
            .filter_map(|it| it.sampler_handle().cloned())
            .collect()
    }

    pub(crate) fn refusals(&self) -> Option<&Rejections> {
        Some(&self.inner.parts.dropped.as_ref()?.refusals)
    }

    pub(crate) fn clock(&self) -> &Arc<dyn Clock> {
        &self.inner.parts.clock
    }

    pub(crate) fn lanes(&self) -> &Lanes {
        &self.inner.parts.lanes
    }

    pub(crate) fn peers(&self) -> Option<&Peers> {
        self.placement().peers()
    }

    pub(crate) fn placement(&self) -> &dyn ReadPlacement {
        &*self.inner.parts.placement
    }

    pub(crate) fn journal_wait(&self) -> Duration {
        self.journal_wait
    }

    pub(crate) fn seen(&self) -> Option<&Seen> {
        self.seen.as_deref()
    }

    pub(crate) fn catalogue(&self) -> &Catalogue {
        let parts = &self.inner.parts;
        let dropped = parts.dropped.as_ref().filter(|_| self.is_of_dropped);
        dropped.map_or(&parts.catalogue, |dropped| &dropped.catalogue)
    }

    pub(crate) fn store(&self) -> &Store {
        self.catalogue().store()
    }

    pub(crate) fn workers(&self) -> &Workers {
        &self.inner.workers
    }

    pub(crate) fn lookups(&self) -> &Workers {
        &self.inner.lookups
    }

    /// Whether one more query of this tenant may be under way; it is until the result is dropped.
    pub(crate) fn admit(&self, tenant: &TenantId) -> Result<Admitted, Failure> {
        self.inner.admission.enter(tenant, self.credential)
    }

    /// The limits of a query over several tenants: of each limit the strictest.
    pub(crate) fn limits(&self, tenants: &[TenantId]) -> Limits {
        let view = self.view();
        let mut all = tenants.iter().map(|tenant| view.limits(tenant));
        let mut strictest = all
            .next()
            .map_or_else(Limits::default, |first| (**first).clone());
        for limits in all {
            strictest.max_bytes_per_trace.0 = stricter(
                strictest.max_bytes_per_trace.0,
                limits.max_bytes_per_trace.0,
            );
            strictest.max_bytes_per_query.0 = stricter(
                strictest.max_bytes_per_query.0,
                limits.max_bytes_per_query.0,
            );
            strictest.max_metrics_duration =
                stricter(strictest.max_metrics_duration, limits.max_metrics_duration);
            strictest.max_search_duration =
                stricter(strictest.max_search_duration, limits.max_search_duration);
            strictest.max_bytes_per_tag_values_query = strictest
                .max_bytes_per_tag_values_query
                .min(limits.max_bytes_per_tag_values_query);
            strictest.left_pad_trace_ids |= limits.left_pad_trace_ids;
        }
        strictest
    }

    /// Whether everything of all tenants may be seen.
    pub(crate) fn sees_all(&self, tenants: &[TenantId]) -> bool {
        let is_whole = |seen: &Arc<Seen>| tenants.iter().all(|tenant| seen.is_whole(tenant));
        self.seen.as_ref().is_none_or(is_whole)
    }

    /// A query under way for `tenants`, the first of whom its memory counts for.
    pub(crate) fn begin(&self, tenants: &[TenantId]) -> RunningQuery {
        RunningQuery::new(self.memory(tenants), self.bill(tenants))
    }

    /// A part of a query that somebody else runs, who hears what it took.
    pub(crate) fn begin_part(&self, tenant: &TenantId) -> RunningQuery {
        RunningQuery::new(self.memory(std::slice::from_ref(tenant)), None)
    }

    fn memory(&self, tenants: &[TenantId]) -> Memory {
        let tenant = tenants.first().cloned().unwrap_or_else(TenantId::single);
        let used = i64::try_from(self.inner.room.used()).unwrap_or(i64::MAX);
        self.metrics().memory.set(used);
        let own = self.settings().query_memory_bytes;
        Memory::new(&self.inner.room, tenant, self.credential, own)
    }

    pub(crate) fn dispatch(&self) -> &Dispatch {
        &self.inner.dispatch
    }

    pub(crate) fn trace_indexes(&self) -> &TraceIndexes {
        &self.inner.trace_indexes
    }

    /// A query as text, or what is wrong with it and where.
    pub(crate) fn parse(&self, text: &str) -> Result<Query, Failure> {
        takt_traceql::parse(text).map_err(|error| Failure::Query(error.explain(text)))
    }
}

/// Zero is no bound.
fn stricter<T: Ord + Default>(a: T, b: T) -> T {
    match (a == T::default(), b == T::default()) {
        (true, _) => b,
        (_, true) => a,
        (false, false) => a.min(b),
    }
}

/// What one query did, for the metrics in its answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) bytes: u64,
    pub(crate) spans: u64,
    pub(crate) traces: u64,
    /// Sources looked at, live segments and blocks.
    pub(crate) jobs: u32,
    pub(crate) groups: u64,
    pub(crate) groups_skipped: u64,
}

impl std::ops::AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.spans += other.spans;
        self.traces += other.traces;
        self.jobs += other.jobs;
        self.groups += other.groups;
        self.groups_skipped += other.groups_skipped;
    }
}

/// Runs `work` over the columns of one live segment on a worker thread.
pub(crate) async fn in_segment<T: Send + 'static>(
    frontend: &Frontend,
    segment: &takt_live::Segment,
    context: &QueryContext,
    work: impl FnOnce(&takt_trace::SpanColumns, &QueryContext) -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let segment = segment.clone();
    frontend
        .workers()
        .run(context, move |context| work(segment.columns(), context))
        .await
}
