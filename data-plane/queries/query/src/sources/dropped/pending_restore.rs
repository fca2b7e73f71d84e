//! Adds the spans that wait to be restored to the sources of a query (ADR 62).
//!
//! A kept trace can have dropped spans: two samplers each decided on a part, or a late span changed the decision. Restoring them takes
//! seconds to minutes. Until then each query reads them from the dropped traces, so its result is the same before and after.
//!
//! Of the trace filters that are not in memory, a query reads only the newest: up to a quarter of
//! `query.trace_index_bytes` for kept traces, and as much for dropped ones. If it skips traces that
//! the background repair has not checked, or cannot read the filters, its result has a warning. It
//! is partial if a dropped part is unreadable, or if there are too many partly kept traces.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use takt_block::{BlockKey, BlockMeta, ScanRequest, TraceFilter};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_trace::{Projection, SpanColumns, reorder};
use tokio::time::Instant;

use super::overlap::{PartlyKeptTrace, find_partly_kept_traces, is_recent, last_arrival};
use super::restore_reason::RestoreReason;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, RunningQuery};
use crate::executor::context::RequestContext;
use crate::sources::recent::last_repair_time;
use crate::sources::source_table::SpanSource;
use crate::sources::split_traces::SplitTraceSources;
use crate::sources::stripes::{list_stripes, load_trace_filters};
use crate::sources::{QuerySources, gather, sources_by_tenant};

/// Maximum number of partly kept traces whose kept and dropped spans one query compares.
const MAX_TRACES: usize = 4096;
/// Maximum wait for the live store of dropped traces to catch up. Its lag must not slow down queries for kept traces.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// Time from the arrival of a block's last span until the background repair can normally list the block.
const FLUSH_TIME: Duration = Duration::from_mins(2);

const INCOMPLETE: &str = "some traces were sampled in two parts, of which one was kept and one was dropped; these traces may be missing spans until the dropped part is restored";
const NOT_REPAIRED: &str = "the traces that the background repair has not checked yet exceed a quarter of `query.trace_index_bytes`";

/// The recent sources of one tenant's kept or dropped spans, and the context that reads them.
struct KeptOrDroppedSources {
    context: RequestContext,
    sources: Arc<[SpanSource]>,
    /// The latest arrival in the stripes that are not in `sources` because their trace filters did not fit.
    newest_skipped: Option<UnixNano>,
}

impl KeptOrDroppedSources {
    /// Loads the trace filters of the recent stripes that overlap `within`.
    async fn new(
        context: RequestContext,
        all: &QuerySources,
        within: TimeRange,
    ) -> Result<Self, QueryError> {
        let now = context.executor().now();
        let is_wanted = |meta: &BlockMeta| is_recent(meta, now) && meta.overlaps(within);
        let stripes = list_stripes(context.store(), &all.blocks, &is_wanted)
            .await
            .into_result()?;
        // Restores take minutes at most, so the newest filters matter. A quarter of the budget fits in the store's cache.
        let max_bytes = context.settings().trace_index_bytes / 4;
        let (stripes, left_out) = load_trace_filters(context.store(), stripes, max_bytes).await?;
        let live = all.recent.iter().cloned().map(SpanSource::Live);
        Ok(Self {
            sources: live
                .chain(stripes.into_iter().map(SpanSource::Block))
                .collect(),
            newest_skipped: left_out.iter().map(|meta| last_arrival(meta)).max(),
            context,
        })
    }

    async fn read(
        &self,
        traces: &[SplitTraceSources],
        handle: &QueryHandle,
    ) -> Result<gather::TraceFragments, QueryError> {
        gather::read_fragments(
            &self.context,
            &self.sources,
            traces,
            &ScanRequest::new(Projection::All),
            handle,
        )
        .await
    }
}

/// The sources of one tenant's dropped spans.
struct DroppedSources {
    context: RequestContext,
    sources: QuerySources,
    /// Reasons why the list of sources may be incomplete.
    missing: Vec<String>,
}

/// Returns the sources of each tenant, including the spans that wait to be restored. Dropped blocks are read only if they overlap
/// `within`.
///
/// # Errors
/// When the query is cancelled.
pub(crate) async fn sources_with_pending_restores(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
    within: TimeRange,
    running: &RunningQuery,
) -> Result<Vec<QuerySources>, QueryError> {
    let began = Instant::now();
    let dropped = tenants
        .iter()
        .map(|it| list_dropped_sources(context, it, within));
    let dropped = join_all(dropped);
    let kept = sources_by_tenant(context, tenants, window, None, running);
    let (mut all, dropped) = futures::join!(kept, dropped);
    for ((tenant, sources), dropped) in tenants.iter().zip(&mut all).zip(dropped) {
        let Some(dropped) = dropped else {
            continue;
        };
        let mut unchecked = dropped.missing;
        let sides = async {
            let dropped =
                KeptOrDroppedSources::new(dropped.context, &dropped.sources, within).await?;
            if dropped.sources.is_empty() {
                return Ok(None);
            }
            let unfiltered = context.without_access_filter();
            let kept = KeptOrDroppedSources::new(unfiltered, sources, TimeRange::ALL).await?;
            if let Some(skipped) = kept.newest_skipped.max(dropped.newest_skipped) {
                let repaired = Box::pin(last_repair_time(context.executor(), tenant)).await;
                if repaired.is_none_or(|at| skipped >= at.minus(FLUSH_TIME)) {
                    unchecked.push(NOT_REPAIRED.to_owned());
                }
            }
            Ok(Some((kept, dropped)))
        };
        let sides = Box::pin(sides).await.unwrap_or_else(|error: QueryError| {
            unchecked.push(error.to_string());
            None
        });
        if !unchecked.is_empty() {
            // Not a partial result: nothing is known to be missing, and alerts must not depend on the dropped traces.
            sources.warnings.push(format!(
                "could not check whether sampling dropped some spans of the returned traces, because not all dropped traces could be read: {}",
                unchecked.join("; ")
            ));
        }
        let Some((kept, dropped)) = sides else {
            continue;
        };
        let join = PendingRestoreFinder {
            tenant,
            kept,
            dropped,
            began,
            query: running.handle().without_query_memory_limit(),
        };
        if let Some(spans) = Box::pin(join.find_pending_spans()).await? {
            sources.add_pending_spans(spans);
        }
    }
    Ok(all)
}

/// Lists the sources of a tenant's dropped spans. Returns `None` if the tenant is not sampled or does not retain them.
async fn list_dropped_sources(
    context: &RequestContext,
    tenant: &TenantId,
    within: TimeRange,
) -> Option<DroppedSources> {
    let view = context.executor().view();
    if !view.sampling.may_have_weighted_spans(tenant)
        || view.limits(tenant).dropped_retention.is_zero()
    {
        return None;
    }
    let wait = context.journal_wait().min(MAX_WAIT);
    let dropped = context
        .without_access_filter()
        .for_dropped_traces()?
        .with_journal_wait(wait);
    let (tenants, running) = (slice::from_ref(tenant), context.begin_subquery(tenant));
    let sources = sources_by_tenant(&dropped, tenants, within, None, &running);
    let sources = Box::pin(sources).await.pop()?;
    Some(DroppedSources {
        missing: partial_reasons(&running),
        context: dropped,
        sources,
    })
}

fn partial_reasons(running: &RunningQuery) -> Vec<String> {
    let missing = running.partial_reasons();
    missing.unwrap_or_else(|failure| vec![failure.to_string()])
}

/// Compares a tenant's kept and dropped sources to find the spans that wait to be restored.
struct PendingRestoreFinder<'a> {
    tenant: &'a TenantId,
    kept: KeptOrDroppedSources,
    dropped: KeptOrDroppedSources,
    /// A moment before the query listed its sources.
    began: Instant,
    query: QueryHandle,
}

impl PendingRestoreFinder<'_> {
    /// Returns the spans that wait to be restored, and marks the query as partial if it cannot read all of them.
    async fn find_pending_spans(&self) -> Result<Option<SpanColumns>, QueryError> {
        let mut traces = self.unrestored_traces().await?;
        if traces.len() > MAX_TRACES {
            // Sources are ordered newest first, and the newest traces are the ones that are not restored yet.
            traces.sort_by_key(|overlap| overlap.dropped[0]);
            traces.truncate(MAX_TRACES);
            self.query.mark_partial(INCOMPLETE.to_owned());
        }
        if traces.is_empty() {
            return Ok(None);
        }
        match self.read_pending_spans(&traces).await {
            Ok(spans) => Ok(Some(spans).filter(|spans| !spans.is_empty())),
            Err(failure) => {
                self.query.mark_partial(format!("{INCOMPLETE}: {failure}"));
                Ok(None)
            }
        }
    }

    /// Returns the traces that have both kept and dropped spans, except those known to be fully restored.
    async fn unrestored_traces(&self) -> Result<Vec<PartlyKeptTrace>, QueryError> {
        let kept = Arc::clone(&self.kept.sources);
        let dropped = Arc::clone(&self.dropped.sources);
        if kept.is_empty() {
            return Ok(Vec::new());
        }
        let (executor, began) = (self.kept.context.executor().clone(), self.began);
        let find = move |_: &QueryHandle| {
            let settled = &executor.state().restored_traces;
            let mut traces = find_partly_kept_traces(&kept, &dropped);
            traces.retain(|overlap| {
                let mut sources = overlap.dropped.iter().map(|at| &dropped[*at as usize]);
                !sources.all(|source| match source {
                    SpanSource::Block(meta) => settled.contains(&meta.key(), overlap.trace, began),
                    SpanSource::Live(_) => false,
                })
            });
            Ok(traces)
        };
        self.kept.context.workers().run(&self.query, find).await
    }

    async fn read_pending_spans(
        &self,
        traces: &[PartlyKeptTrace],
    ) -> Result<SpanColumns, QueryError> {
        let context = &self.kept.context;
        // A separate query has its own partial reasons, which distinguish an unreadable source from one with nothing to restore.
        let reading = context.begin_query(slice::from_ref(self.tenant));
        let handle = reading.handle().without_query_memory_limit();
        let (mut pending, mut lease) = (Vec::<SpanColumns>::new(), self.query.new_memory_lease());
        for batch in traces.chunks(gather::BATCH) {
            let spans = self.read_pending_batch(batch, &handle).await?;
            if partial_reasons(&reading).is_empty() {
                let ids = spans.traces.id.iter();
                let open: BTreeSet<TraceFingerprint> =
                    ids.map(|id| TraceFilter::fingerprint(*id)).collect();
                let settled = batch.iter().filter(|it| !open.contains(&it.trace));
                let cache = &context.executor().state().restored_traces;
                cache.add(group_by_dropped_block(&self.dropped.sources, settled));
            }
            pending.push(spans);
            lease.resize(2 * pending.iter().map(SpanColumns::memory).sum::<usize>())?;
        }
        for reason in partial_reasons(&reading) {
            self.query.mark_partial(format!("{INCOMPLETE}: {reason}"));
        }
        self.query.retain_lease(lease);
        let join = move |_: &QueryHandle| Ok(reorder::join(&pending));
        context.workers().run(&handle, join).await
    }

    /// Returns the dropped spans of `traces` that will be restored.
    async fn read_pending_batch(
        &self,
        traces: &[PartlyKeptTrace],
        handle: &QueryHandle,
    ) -> Result<SpanColumns, QueryError> {
        let (mut in_kept, mut in_dropped) = (Vec::new(), Vec::new());
        for overlap in traces {
            in_kept.push((overlap.trace, overlap.kept.clone()));
            in_dropped.push((overlap.trace, overlap.dropped.clone()));
        }
        let kept = self.kept.read(&in_kept, handle).await?;
        let dropped = self.dropped.read(&in_dropped, handle).await?;
        let compare = move |_: &QueryHandle| {
            let (kept, dropped) = (kept.merge_deduplicated(), dropped.merge_deduplicated());
            let each = (0..).zip(&dropped.traces.id).filter_map(|(trace, id)| {
                // A dropped trace may have no kept part, because two trace IDs can have the same fingerprint.
                let kept = reorder::select_traces(&kept, &[kept.traces.find(*id)?]);
                let dropped = reorder::select_traces(&dropped, &[trace]);
                let reason = RestoreReason::for_split_trace(&kept, &dropped)?;
                reason.prepare_restored_spans(Some(kept), dropped)
            });
            Ok(reorder::join(&each.collect::<Vec<_>>()))
        };
        self.kept.context.workers().run(handle, compare).await
    }
}

/// Groups `traces` by the blocks that have their dropped spans.
fn group_by_dropped_block<'a>(
    dropped: &[SpanSource],
    traces: impl Iterator<Item = &'a PartlyKeptTrace>,
) -> BTreeMap<BlockKey, Vec<TraceFingerprint>> {
    let mut by_block = BTreeMap::<BlockKey, Vec<TraceFingerprint>>::new();
    for overlap in traces {
        for place in &overlap.dropped {
            if let SpanSource::Block(meta) = &dropped[*place as usize] {
                by_block.entry(meta.key()).or_default().push(overlap.trace);
            }
        }
    }
    by_block
}
