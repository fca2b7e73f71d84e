//! Finds the sources of a query: the live segments and blocks of its tenants. Start reading at
//! [`list_sources_for_plan`].
//!
//! This stage also masks the spans that a label policy hides, and locates and reads the
//! parts of split traces.

pub(crate) mod columns;
pub(crate) mod dropped;
pub(crate) mod duplicates;
pub(crate) mod gather;
pub(crate) mod locate;
pub(crate) mod marks;
pub(crate) mod mask;
pub(crate) mod matching_parts;
pub(crate) mod recent;
mod redaction;
pub(crate) mod row_group;
mod sampling_decisions;
pub(crate) mod source_table;
pub(crate) mod split_traces;
pub(crate) mod stripes;
pub(crate) mod trace_fragments;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use takt_block::{BlockKey, BlockMeta};
use takt_model::{BlockId, TenantId, TimeRange, TraceId};
use takt_peers::{JournalTracker, Peers};
use takt_store_reader::splits::SplitScope;
use takt_trace::{Segment, SpanColumns};

use self::dropped::pending_restore::sources_with_pending_restores;
use self::locate::BYTES_PER_NEW_TRACE;
use self::mask::read_visible_segment;
use self::recent::{LiveTraceState, RecentSegment, SegmentLocation, snapshot_recent};
use self::redaction::redact_trace;
use self::stripes::{IndexPartitionsByTenant, locate_trace, widen_by_one_hour};
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, RunningQuery};
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::plan::QueryPlan;

const DISTANT_TEMPO_BLOCKS: &str = "traces may lack parts that are in Tempo's blocks and more than an hour outside the time range, because the IDs of the unindexed traces exceed `query.trace_index_bytes`. Raise that limit, or set `storage.adopt_tempo_blocks` so that Takt indexes these blocks";

/// A consistent list of the live segments and blocks that a query reads.
#[derive(Debug, Clone, Default)]
pub struct QuerySources {
    pub(crate) recent: Vec<RecentSegment>,
    /// The blocks, latest end time first. For a lookup by trace ID, the stripes that may contain the trace.
    pub blocks: Vec<Arc<BlockMeta>>,
    pub(crate) partitions: IndexPartitionsByTenant,
    /// The blocks that a service report has counted from their rollups. The report reads only the split traces of these blocks.
    pub(crate) rolled_up: HashSet<BlockKey>,
    pub trace: LiveTraceState,
    /// Warnings for the response that do not make it partial.
    pub(crate) warnings: Vec<String>,
}

impl QuerySources {
    /// Returns the blocks whose metadata does not rule out a match of `plan`.
    pub(crate) fn blocks_that_may_match(&self, plan: &QueryPlan) -> Vec<Arc<BlockMeta>> {
        let blocks = self.blocks.iter().filter(|meta| plan.may_match_in(meta));
        blocks.cloned().collect()
    }

    /// Adds spans that wait to be restored, as a live segment in a lane of its own.
    fn add_pending_spans(&mut self, spans: SpanColumns) {
        let lanes = self.recent.iter().map(|recent| recent.lane + 1);
        let lane = lanes.max().unwrap_or(0);
        let location = SegmentLocation::Local(Segment::new(spans));
        self.recent.push(RecentSegment::new(lane, location));
    }

    /// Returns the live segments, after fetching the spans of those that are in other processes.
    ///
    /// # Errors
    /// When the query runs out of memory.
    pub async fn fetch_segments(
        &self,
        context: &RequestContext,
        handle: &QueryHandle,
    ) -> Result<Vec<Segment>, QueryError> {
        let (mut segments, mut lease, mut fetched) = (Vec::new(), handle.new_memory_lease(), 0);
        for recent in &self.recent {
            if let Some(mask) = &recent.mask {
                let read = read_visible_segment(context, &recent.location, mask, handle);
                let (segment, reserved) = Box::pin(read).await?;
                handle.retain_lease(reserved);
                segments.push(segment);
                continue;
            }
            segments.push(match &recent.location {
                SegmentLocation::Local(segment) => segment.clone(),
                SegmentLocation::Remote(remote) => {
                    let columns = remote
                        .fetch_spans(context, remote.traces.to_vec(), handle)
                        .await?;
                    fetched += columns.memory();
                    lease.resize(fetched)?;
                    Segment::new(columns)
                }
            });
        }
        handle.retain_lease(lease);
        Ok(segments)
    }
}

/// Starts a query and lists its sources, after a limited wait for all acknowledged spans to become readable.
///
/// If data of `window` is unavailable, the returned query is marked as partial. If `trace_id` is set, lists only the stripes that may
/// contain that trace.
///
/// # Errors
/// When the spans of `trace_id` that a label policy shows do not fit in memory.
pub async fn list_sources(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
    trace_id: Option<TraceId>,
) -> Result<(QuerySources, RunningQuery), QueryError> {
    list_sources_with_spans(context, tenants, window, trace_id, BTreeMap::new()).await
}

/// Like [`list_sources`], but includes each tenant's `pending` spans, which wait to be restored.
pub(crate) async fn list_sources_with_spans(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
    trace_id: Option<TraceId>,
    mut pending: BTreeMap<TenantId, SpanColumns>,
) -> Result<(QuerySources, RunningQuery), QueryError> {
    let running = context.begin_query(tenants);
    let mut each = sources_by_tenant(context, tenants, window, trace_id, &running).await;
    for (tenant, sources) in tenants.iter().zip(&mut each) {
        if let Some(spans) = pending.remove(tenant) {
            sources.add_pending_spans(spans);
        }
    }
    let all = visible_sources(context, tenants, each, trace_id, &running).await?;
    Ok((all, running))
}

/// Like [`list_sources`], but for a search, metrics or tag query. Includes the dropped spans that wait to be restored.
pub(crate) async fn list_sources_for_plan(
    context: &RequestContext,
    tenants: &[TenantId],
    plan: &QueryPlan,
) -> Result<(QuerySources, RunningQuery), QueryError> {
    let (running, window) = (context.begin_query(tenants), plan.window());
    // Queries for dropped traces are not sent to other cells.
    if context.kept_or_dropped() == KeptOrDropped::Dropped
        && let Err(elsewhere) = context.executor().ensure_tenants_in_local_cell(tenants)
    {
        running.handle().mark_partial(elsewhere.to_string());
    }
    let within = match plan {
        QueryPlan::Metrics(_) if plan.evaluates_spans_independently() => window,
        // A part of a trace matters even if it lies outside the window.
        _ => widen_by_one_hour(window),
    };
    let listing = Box::pin(sources_with_pending_restores(
        context, tenants, window, within, &running,
    ));

    let mut each = listing.await?;
    let max_bytes = context.settings().trace_index_bytes as u64;
    let has_omitted = omit_distant_tempo_blocks(&mut each, window, max_bytes);
    let mut all = visible_sources(context, tenants, each, None, &running).await?;
    if has_omitted && plan.split_scope() == SplitScope::All {
        all.warnings.push(DISTANT_TEMPO_BLOCKS.to_owned());
    }
    Ok((all, running))
}

/// Omits Tempo's unindexed blocks that are far from `window` if a query cannot compare all unindexed traces within `max_bytes`.
/// Reading the trace IDs of only some of these blocks would be slow, and still incomplete. Returns whether it has omitted any.
fn omit_distant_tempo_blocks(each: &mut [QuerySources], window: TimeRange, max_bytes: u64) -> bool {
    let is_federated = each.len() > 1;
    let is_unindexed = |partitions: &IndexPartitionsByTenant, meta: &BlockMeta| {
        let of_tenant = partitions.0.get(&meta.tenant);
        is_federated || of_tenant.is_none_or(|it| !it.lists_split_traces_of(meta.block))
    };
    let mut traces: u64 = 0;
    for sources in &*each {
        let blocks = sources.blocks.iter();
        let unindexed = blocks.filter(|meta| is_unindexed(&sources.partitions, meta));
        traces += unindexed.map(|meta| meta.traces).sum::<u64>();
    }
    if BYTES_PER_NEW_TRACE * traces <= max_bytes {
        return false;
    }
    let (near, mut has_omitted) = (widen_by_one_hour(window), false);
    for sources in each {
        sources.blocks.retain(|meta| {
            let is_omitted = meta.is_written_by_tempo()
                && !meta.has_trace_filter()
                && !meta.may_have_spans_in(near)
                && is_unindexed(&sources.partitions, meta);
            has_omitted |= is_omitted;
            !is_omitted
        });
    }
    has_omitted
}

/// Lists the sources of each tenant, without regard to the caller's label policy.
///
/// Live segments are listed before blocks, so that spans flushed in between are never missed. A block is omitted if the live
/// segment from which it was written is still listed.
pub(crate) async fn sources_by_tenant(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
    trace_id: Option<TraceId>,
    running: &RunningQuery,
) -> Vec<QuerySources> {
    let handle = running.handle();
    let snapshot = Box::pin(snapshot_recent(context, tenants, trace_id, handle)).await;
    if let Some(JournalTracker::Kafka(partitions)) = context.executor().peers().map(Peers::journals)
        && let Some(reason) = Box::pin(partitions.lost_spans_warning(tenants, window.start)).await
    {
        handle.mark_partial(reason);
    }
    if let Some(losses) = &context.executor().state().deps.disk_losses
        && let Some(reason) = Box::pin(losses.lost_disk_warning(window.start)).await
    {
        handle.mark_partial(reason);
    }
    context
        .catalogue()
        .observe_redaction(context.executor().view().redacted_at);
    let listed = tenants.iter().zip(&snapshot.catalogue_updates);
    let listed =
        join_all(listed.map(|(tenant, news)| context.catalogue().blocks_with_delta(tenant, news)))
            .await;
    let mut each = Vec::new();
    for (at, (tenant, listed)) in tenants.iter().zip(listed).enumerate() {
        let recent = snapshot.segments.iter().filter(|(of, _)| *of == at);
        let mut sources = QuerySources {
            recent: recent.map(|(_, recent)| recent.clone()).collect(),
            trace: snapshot.trace,
            ..QuerySources::default()
        };
        match listed {
            Ok(listed) => {
                if let Some(reason) = listed.partial_reason {
                    handle.mark_partial(reason);
                }
                let unreadable = listed.blocks.unreadable.iter();
                let near = unreadable.filter(|known| known.created_at >= window.start);
                near.for_each(|known| running.record_unreadable_meta(tenant, known));
                let at_hand: BTreeSet<BlockId> = sources
                    .recent
                    .iter()
                    .filter_map(RecentSegment::block)
                    .collect();
                sources.blocks = match trace_id {
                    Some(id) => {
                        let stripes =
                            Box::pin(locate_trace(context.store(), tenant, &listed.blocks, id))
                                .await;
                        stripes.skip_failed_blocks(handle)
                    }
                    None => listed.blocks.metas.clone(),
                };
                let partitions = Arc::clone(&listed.blocks.partitions);
                sources.partitions.0.insert(tenant.clone(), partitions);
                sources.blocks.retain(|meta| !at_hand.contains(&meta.block));
            }
            Err(error) => handle.mark_partial(format!(
                "spans in object storage are missing from this result: {error}"
            )),
        }
        each.push(sources);
    }
    each
}

/// Attaches the caller's label policy to the live segments of each tenant, and merges the sources.
/// A read of a block finds its mask by the block's tenant.
///
/// For a lookup by ID, replaces the sources of a restricted tenant by the redacted trace instead.
async fn visible_sources(
    context: &RequestContext,
    tenants: &[TenantId],
    mut each: Vec<QuerySources>,
    trace_id: Option<TraceId>,
    running: &RunningQuery,
) -> Result<QuerySources, QueryError> {
    let handle = running.handle();
    for (tenant, sources) in tenants.iter().zip(&mut each) {
        let Some((filter, mask)) = context.access_filter().zip(context.span_mask(tenant)) else {
            if !sources.recent.is_empty() {
                running.record_recent_spans_read();
            }
            continue;
        };

        if let Some(id) = trace_id {
            let redact = redact_trace(context, mask, &filter.redaction, id, sources, handle);
            Box::pin(redact).await?;
        } else {
            for segment in &mut sources.recent {
                segment.mask = Some(Arc::clone(mask));
            }
        }
    }
    Ok(merge_sources(each))
}

/// Merges the sources of several tenants.
fn merge_sources(each: Vec<QuerySources>) -> QuerySources {
    let (mut all, tenants) = (QuerySources::default(), each.len());
    for (at, mut sources) in each.into_iter().enumerate() {
        all.trace = sources.trace;
        all.warnings.append(&mut sources.warnings);
        // Give each tenant its own lane numbers, because a lane removes duplicate spans only within one tenant.
        for recent in &mut sources.recent {
            recent.lane = recent.lane * tenants + at;
        }
        all.recent.append(&mut sources.recent);
        all.blocks.append(&mut sources.blocks);
        all.partitions.0.append(&mut sources.partitions.0);
    }
    if tenants > 1 {
        all.blocks
            .sort_by_key(|meta| (Reverse(meta.end), meta.block));
    }
    all
}
