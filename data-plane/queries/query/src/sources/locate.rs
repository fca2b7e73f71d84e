//! Locates the parts of a query's split traces (ADR 112). Index partitions list them for indexed blocks; other data is searched.

mod returned;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::partition::{PartitionId, RootlessCoverage, StripeId};
use takt_block::{BlockKey, BlockMeta, SplitHints, TraceFilter, TraceMatcher};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_store_reader::IndexPartitions;
use takt_store_reader::splits::{
    FILTER_BYTES_PER_TRACE, NewTraces, SplitScope, SplitSearch, TraceParts,
};

use super::QuerySources;
use super::recent::{RecentSegment, SegmentLocation};
use super::source_table::{SpanSource, SpanSourceId, SpanSourceTable};
use super::split_traces::SplitTraceSources;
use super::stripes::{IndexPartitionsByTenant, list_stripes};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, join_in_order};
use crate::executor::context::RequestContext;

/// Memory needed per unindexed trace to find split traces: the trace's filter entry, and its part of the matcher.
pub(crate) const BYTES_PER_NEW_TRACE: u64 =
    FILTER_BYTES_PER_TRACE + TraceMatcher::BYTES_PER_TRACE as u64;
/// Unindexed traces are compared with all indexed stripes if the stripes' filters fit in `trace_index_bytes` divided by this number.
const FULL_COMPARISON_DIVISOR: u64 = 4;

const TOO_MANY_TRACES: &str = "some traces may be incomplete or have spans twice: the traces that are not indexed yet, or those around them, exceed `query.trace_index_bytes`";
const TOO_MANY_FEDERATED: &str = "some traces may be incomplete or have spans twice: a query of several tenants compares all their traces, which exceed `query.trace_index_bytes`";
const TOO_MANY_ROOTLESS: &str = "some traces may lack parts that are more than five minutes apart: not all new traces without a root span have been looked up in the index yet";
const SAMPLED_ROOTLESS: &str = "a few traces may lack parts that are more than five minutes apart: only a sample of the new traces without a root span has been looked up in the index yet";

/// Finds the sources of a query's split traces.
#[derive(Debug)]
pub(crate) struct SplitTraceLocator {
    context: RequestContext,
    handle: QueryHandle,
    scope: SplitScope,
    window: TimeRange,
    live: Vec<RecentSegment>,
    blocks: HashMap<BlockKey, Arc<BlockMeta>>,
    /// The tenant's index partitions. `None` for a query of several tenants, which treats all blocks as unindexed.
    index: Option<(TenantId, Arc<IndexPartitions>)>,
    /// The traces of each live segment and unindexed stripe that was searched.
    new_filters: Vec<(SpanSourceId, TraceFilter)>,
    /// Whether those traces were compared only with the indexed stripes that their hints select.
    relies_on_hints: bool,
    /// How thoroughly this query and the index job have looked up the rootless traces.
    rootless_coverage: RootlessCoverage,
    pub(crate) sources: SpanSourceTable,
    /// The partitions that could not be read. The caller must start again without them, or mark the result as partial.
    pub(crate) unreadable: Vec<PartitionId>,
}

impl SplitTraceLocator {
    pub(crate) fn new(
        context: &RequestContext,
        handle: &QueryHandle,
        sources: &QuerySources,
        partitions: &IndexPartitionsByTenant,
        scope: SplitScope,
        window: TimeRange,
    ) -> Self {
        let only = partitions
            .0
            .iter()
            .next()
            .filter(|_| partitions.0.len() == 1);
        Self {
            context: context.clone(),
            handle: handle.clone(),
            scope,
            window,
            live: sources.recent.clone(),
            blocks: sources
                .blocks
                .iter()
                .map(|it| (it.key(), Arc::clone(it)))
                .collect(),
            index: only.map(|(tenant, partitions)| (tenant.clone(), Arc::clone(partitions))),
            new_filters: Vec::new(),
            relies_on_hints: false,
            rootless_coverage: RootlessCoverage::All,
            sources: SpanSourceTable::new(&sources.recent),
            unreadable: Vec::new(),
        }
    }

    /// Returns the time range of each of a block's split-trace lists. A range covers all parts of the traces in the list.
    pub(crate) fn listed_times(&self, meta: &BlockMeta) -> impl Iterator<Item = TimeRange> {
        let block = meta.block;
        let lists = self
            .index
            .iter()
            .flat_map(move |(_, it)| it.split_trace_lists(block));
        lists.filter_map(|(_, it)| it.times)
    }

    /// Whether a trace with spans in these sources is split, and may overlap the query's time range.
    pub(crate) fn may_overlap_window(&self, sources: &[SpanSourceId]) -> bool {
        let has_part_in = |time: TimeRange| {
            let mut stripes = sources.iter().map(|it| self.sources.stripe(*it));
            stripes.any(|it| it.is_none_or(|meta| meta.may_have_spans_in(time)))
        };
        sources.len() > 1
            && has_part_in(TimeRange {
                start: UnixNano::MIN,
                ..self.window
            })
            && has_part_in(TimeRange {
                end: UnixNano::MAX,
                ..self.window
            })
    }

    /// Marks the result as partial if a partition could not be read. Names only the first, because the reasons must fit into a header.
    pub(crate) fn report_unreadable_partitions(&self) {
        if let Some(partition) = self.unreadable.first() {
            let reason = format!(
                "some traces may be incomplete or have spans twice: index partition `{partition}` cannot be read"
            );
            self.handle.mark_partial(reason);
        }
    }

    /// Returns a warning if only a sample of the rootless traces was looked up. The result is not
    /// partial, because that would apply to every query of a large tenant behind an untraced proxy.
    pub(crate) fn rootless_warning(&self) -> Option<String> {
        let is_sampled = self.rootless_coverage == RootlessCoverage::Sampled;
        is_sampled.then(|| SAMPLED_ROOTLESS.to_owned())
    }

    fn record_rootless_coverage(&mut self, coverage: RootlessCoverage) {
        self.rootless_coverage = self.rootless_coverage.max(coverage);
        if coverage == RootlessCoverage::Incomplete {
            self.handle.mark_partial(TOO_MANY_ROOTLESS.to_owned());
        }
    }

    /// Reads the split traces of `blocks` from the lists that are stored in the index partitions.
    pub(crate) async fn read_lists(&mut self, blocks: &[Arc<BlockMeta>]) -> Vec<SplitTraceSources> {
        let Some((tenant, partitions)) = &self.index else {
            return Vec::new();
        };
        let blocks = BTreeSet::from_iter(blocks.iter().map(|it| it.block));
        let listed = self
            .context
            .store()
            .read_split_lists(tenant, partitions, &blocks, self.scope)
            .await;
        self.unreadable
            .extend(listed.failed_partitions.into_iter().map(|it| it.0));
        let traces = listed
            .traces
            .into_iter()
            .map(|it| (it.fingerprint, Vec::new(), it.stripes));
        Box::pin(self.add_sources(traces.collect())).await
    }

    /// Finds the split traces with a part in live segments or unindexed blocks. Marks the result as partial if the search was incomplete.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub(crate) async fn find_unlisted(&mut self) -> Result<Vec<SplitTraceSources>, QueryError> {
        let (context, handle) = (self.context.clone(), self.handle.clone());
        let max_bytes = context.settings().trace_index_bytes as u64;
        let partitions = self
            .index
            .as_ref()
            .map(|it| Arc::clone(&it.1))
            .unwrap_or_default();
        let (indexed, unlisted): (Vec<_>, Vec<_>) = (self.blocks_to_compare().into_iter())
            .partition(|it| partitions.lists_split_traces_of(it.block));
        if self.scope == SplitScope::All {
            for partition in partitions.all() {
                self.record_rootless_coverage(partition.rootless_coverage.unwrap_or_default());
            }
        }
        let new_sources = self.live.len() + unlisted.len();
        if new_sources == 0 || new_sources + indexed.len() == 1 {
            return Ok(Vec::new());
        }
        let (ids, new) = Box::pin(self.read_new_traces(unlisted, &indexed, max_bytes)).await?;
        let traces: usize = new.iter().map(|it| it.filter.fingerprints().len()).sum();
        let mut lease = handle.without_query_memory_limit().new_memory_lease();
        lease
            .resize_waiting(traces * TraceMatcher::BYTES_PER_TRACE)
            .await?;
        let indexed_bytes =
            FILTER_BYTES_PER_TRACE * indexed.iter().map(|it| it.traces).sum::<u64>();
        let compares_all =
            self.scope == SplitScope::All && indexed_bytes <= max_bytes / FULL_COMPARISON_DIVISOR;
        let filters = new.iter().map(|it| it.filter.clone());
        self.new_filters = ids.iter().copied().zip(filters).collect();
        self.relies_on_hints = !compares_all;
        let search = SplitSearch {
            new,
            indexed: &indexed,
            partitions: &partitions,
            always_compared: indexed
                .iter()
                .filter(|_| compares_all)
                .map(|it| it.block)
                .collect(),
            scope: self.scope,
            max_nearby_bytes: max_bytes,
            max_rootless_bytes: max_bytes,
            looks_up_joined_traces: false,
        };
        let found = Box::pin(context.store().find_split_traces(search)).await;
        if found.has_skipped_nearby {
            handle.mark_partial(TOO_MANY_TRACES.to_owned());
        }
        self.record_rootless_coverage(found.rootless_coverage);
        for (block, error) in found.failed_blocks {
            handle.record_skipped_block((indexed[0].tenant.clone(), block), error);
        }
        self.unreadable
            .extend(found.failed_partitions.into_iter().map(|it| it.0));
        let traces = found
            .traces
            .into_iter()
            .map(|(fingerprint, TraceParts { new, indexed })| {
                (
                    fingerprint,
                    new.into_iter().map(|at| ids[at]).collect(),
                    Vec::from_iter(indexed),
                )
            });
        let mut splits = Box::pin(self.add_sources(traces.collect())).await;
        splits.retain(|(_, sources)| {
            self.scope == SplitScope::All || !self.is_one_open_segment(sources)
        });
        Ok(splits)
    }

    /// Returns the blocks that may have parts of relevant split traces, the closest to the query's time range first.
    fn blocks_to_compare(&self) -> Vec<Arc<BlockMeta>> {
        let window = self.window;
        let mut blocks = Vec::from_iter(self.blocks.values().cloned());
        // A duplicate span has the same start time as the original, so both are in the time range or neither is.
        blocks.retain(|meta| self.scope == SplitScope::All || meta.may_have_spans_in(window));
        blocks.sort_by_key(|meta| {
            (
                meta.start
                    .since(window.end)
                    .max(window.start.since(meta.end)),
                meta.key(),
            )
        });
        blocks
    }

    /// Returns the traces of the live segments and of as many of `unlisted` as fit in `max_bytes`, with the source of each.
    async fn read_new_traces(
        &mut self,
        mut unlisted: Vec<Arc<BlockMeta>>,
        indexed: &[Arc<BlockMeta>],
        max_bytes: u64,
    ) -> Result<(Vec<SpanSourceId>, Vec<NewTraces>), QueryError> {
        let (store, handle) = (self.context.store(), &self.handle);
        let (count, mut bytes) = (unlisted.len(), 0);
        unlisted.retain(|meta| {
            bytes += BYTES_PER_NEW_TRACE * meta.traces;
            bytes <= max_bytes
        });
        if unlisted.len() < count {
            let reason = self
                .index
                .as_ref()
                .map_or(TOO_MANY_FEDERATED, |_| TOO_MANY_TRACES);
            handle.mark_partial(reason.to_owned());
        }
        // Treat the live spans as having arrived after all indexed spans.
        let newest = indexed
            .iter()
            .filter_map(|it| it.takt.arrived)
            .map(|it| it.end)
            .max();
        let arrived = newest.map(|start| TimeRange {
            start,
            end: UnixNano::MAX,
        });
        let (live, needs_hints) = (self.live.clone(), !indexed.is_empty());
        let describe = move |_: &QueryHandle| {
            Ok(Vec::from_iter(
                live.iter().map(|it| live_traces(it, needs_hints, arrived)),
            ))
        };
        let mut new = self.context.workers().run(handle, describe).await?;
        let mut ids = Vec::from_iter((0..).take(new.len()));
        let stripes = list_stripes(store, &unlisted, &|_| true)
            .await
            .skip_failed_blocks(handle);
        let reads = stripes.iter().map(|it| store.read_new_traces(it).boxed());
        let reads = join_in_order(reads.collect(), self.context.settings().concurrent_blocks).await;
        for (stripe, read) in stripes.iter().zip(reads) {
            match read {
                Ok(traces) => {
                    ids.push(self.sources.add(stripe));
                    new.push(traces);
                }
                Err(error) => handle.record_skipped_block(stripe.key(), error),
            }
        }
        Ok((ids, new))
    }

    /// Resolves each trace's indexed stripes to source IDs, and appends them to its known sources.
    async fn add_sources(
        &mut self,
        traces: Vec<(TraceFingerprint, Vec<SpanSourceId>, Vec<StripeId>)>,
    ) -> Vec<SplitTraceSources> {
        let blocks = BTreeSet::from_iter(traces.iter().flat_map(|it| &it.2).map(|it| it.block));
        let blocks = Vec::from_iter(blocks.into_iter().filter_map(|block| {
            let (tenant, _) = self.index.as_ref()?;
            self.blocks.get(&(tenant.clone(), block)).cloned()
        }));
        let stripes = list_stripes(self.context.store(), &blocks, &|_| true).await;
        let stripes = stripes.skip_failed_blocks(&self.handle).into_iter();
        let ids: HashMap<StripeId, SpanSourceId> = stripes
            .map(|it| (it.stripe_id(), self.sources.add(&it)))
            .collect();
        let complete = |(trace, mut sources, stripes): (_, Vec<SpanSourceId>, Vec<StripeId>)| {
            sources.extend(stripes.iter().filter_map(|it| ids.get(it)));
            (trace, sources)
        };
        traces.into_iter().map(complete).collect()
    }

    /// Whether all sources are chunks of the same open (not yet flushed) live segment, which never contains duplicate spans.
    fn is_one_open_segment(&self, sources: &[SpanSourceId]) -> bool {
        let lane = |id: &SpanSourceId| match &self.sources.all[*id as usize] {
            SpanSource::Live(segment) if segment.block().is_none() => Some(segment.lane),
            SpanSource::Live(_) | SpanSource::Block(_) => None,
        };
        let first = sources.first().and_then(lane);
        first.is_some() && sources.iter().all(|id| lane(id) == first)
    }
}

fn live_traces(
    segment: &RecentSegment,
    needs_hints: bool,
    arrived: Option<TimeRange>,
) -> NewTraces {
    let filter = TraceFilter::from_fingerprints(segment.trace_fingerprints().to_vec());
    let hints = match &segment.location {
        _ if !needs_hints => SplitHints::default(),
        SegmentLocation::Local(segment) => SplitHints::from_spans(segment.columns()),
        SegmentLocation::Remote(remote) => SplitHints::clone(&remote.split_hints),
    };
    NewTraces {
        filter,
        hints,
        arrived,
    }
}
