//! Decides which stripes a query reads, and schedules them newest first.
//!
//! A block is *expanded* when the query reaches it: the schedule then reads its list of stripes, its split traces and its rollup. The
//! cost of a search that ends early therefore does not depend on the number of older blocks.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;

use takt_block::partition::{MarkedTrace, PartitionId};
use takt_block::rollup::RollupTier;
use takt_block::{BlockKey, BlockMeta};
use takt_engine::SteppedTimeRange;
use takt_model::{TenantId, TimeRange, TraceId, UnixNano};
use takt_store_reader::splits::SplitScope;
use takt_trace::TraceSummary;

use super::candidates::CandidateStripes;
use super::corrections::{apply_corrections, read_corrections};
use super::divided_cells;
use super::job::JobOutput;
use super::rollups::{self, EncodedRollup};
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::prune::has_long_enough_span;
use crate::sources::QuerySources;
use crate::sources::duplicates::find_duplicated;
use crate::sources::locate::SplitTraceLocator;
use crate::sources::marks::{can_mark, find_marks, read_stored_marks};
use crate::sources::source_table::{SpanSourceId, SpanSourceTable};
use crate::sources::split_traces::{SplitTraceSources, SplitTraceTracker};
use crate::sources::stripes::{IndexPartitionsByTenant, list_stripes};

/// Maximum number of blocks that are expanded together.
const MAX_BATCH: usize = 256;
/// Approximate memory limit for the rollups and split traces of one batch of blocks.
const MAX_BATCH_BYTES: u64 = 32 << 20;

/// The query and the data sources from which a schedule is built.
#[derive(Debug, Clone)]
pub(crate) struct ScheduleInput {
    pub(crate) context: RequestContext,
    pub(crate) plan: Arc<QueryPlan>,
    pub(crate) handle: QueryHandle,
    pub(crate) tenants: Vec<TenantId>,
    pub(crate) sources: QuerySources,
    /// Whether the query may end before it has read all blocks.
    pub(crate) can_stop_early: bool,
}

/// The work that is scheduled for one stripe or block.
#[derive(Debug)]
pub(crate) struct ScanTask {
    pub(crate) meta: Arc<BlockMeta>,
    pub(crate) work: ScanAction,
}

#[derive(Debug)]
pub(crate) enum ScanAction {
    Scan(SpanSourceId),
    /// A scan for the cells that its block's rollup leaves out, with a plan for only that interval.
    ScanInterval(Arc<QueryPlan>, SteppedTimeRange),
    Rollup(EncodedRollup),
    /// The stripe needs no scan, but the query must evaluate its split traces.
    FindSplits(SpanSourceId),
}

#[derive(Debug)]
pub(crate) struct ScanSchedule {
    input: Arc<ScheduleInput>,
    /// The query's partitions, without those that cannot be read.
    partitions: IndexPartitionsByTenant,
    candidates: CandidateStripes,
    locator: SplitTraceLocator,
    pub(crate) splits: SplitTraceTracker,
    /// The counts of the split traces that stored corrections cover. The query must merge them into its result.
    pub(crate) corrections: Vec<JobOutput>,
    /// The split traces that earlier runs of a search had missed.
    missed: Vec<SplitTraceSources>,
    /// The blocks whose stripes are not listed yet, newest first.
    unexpanded: VecDeque<Arc<BlockMeta>>,
    batch: usize,
    /// The tasks that are ready to start, newest last.
    ready: Vec<ScanTask>,
}

impl ScanSchedule {
    /// Plans the query and expands its first blocks.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub(crate) async fn new(input: Arc<ScheduleInput>) -> Result<Self, QueryError> {
        let mut ignored = Vec::new();
        loop {
            let mut this = Box::pin(Self::plan(Arc::clone(&input), &ignored)).await?;
            Box::pin(this.expand_next_blocks()).await;
            if this.locator.unreadable.is_empty() {
                return Ok(this);
            }
            // Nothing has run yet, so the blocks of the unreadable partitions can still be treated as unindexed.
            ignored.append(&mut this.locator.unreadable);
        }
    }

    async fn plan(input: Arc<ScheduleInput>, ignored: &[PartitionId]) -> Result<Self, QueryError> {
        let ScheduleInput {
            context,
            plan,
            handle,
            sources,
            ..
        } = &*input;
        let (partitions, window) = (sources.partitions.without(ignored), plan.window());
        let mut locator = SplitTraceLocator::new(
            context,
            handle,
            sources,
            &partitions,
            plan.split_scope(),
            window,
        );
        let blocks = sources.blocks_that_may_match(plan);
        let can_match = !sources.recent.is_empty()
            || sources
                .blocks
                .iter()
                .any(|it| has_long_enough_span(it, plan));
        let find_unlisted = async {
            match can_match && plan.needs_split_traces_within(TimeRange::ALL) {
                true => locator.find_unlisted().await,
                false => Ok(Vec::new()),
            }
        };
        let (candidates, unlisted) = futures::join!(
            Box::pin(CandidateStripes::find(context, plan, &blocks, &partitions)),
            Box::pin(find_unlisted)
        );
        let mut this = Self {
            partitions,
            candidates,
            locator,
            splits: SplitTraceTracker::default(),
            corrections: Vec::new(),
            missed: Vec::new(),
            unexpanded: VecDeque::new(),
            batch: if input.can_stop_early { 2 } else { MAX_BATCH },
            ready: Vec::new(),
            input: Arc::clone(&input),
        };

        let mut unlisted = unlisted?;
        if plan.split_scope() == SplitScope::Duplicated {
            this.retain_relevant(&mut unlisted);
            let all = &this.sources().all;
            let find = find_duplicated(context, &input.tenants, all, unlisted, handle);
            unlisted = Box::pin(find).await?;
        }
        this.add_split_traces(unlisted);
        this.unexpanded = this.blocks_to_visit().collect();
        Ok(this)
    }

    /// Returns a warning if the query depends on whole traces, and a few may lack distant parts.
    pub(crate) fn split_trace_warning(&self) -> Option<String> {
        let warning = self.locator.rootless_warning();
        warning.filter(|_| !self.input.plan.evaluates_spans_independently())
    }

    /// Returns the sources of the `returned` traces of which a finished search has missed a part.
    pub(crate) async fn find_missed_parts(
        &mut self,
        returned: &BTreeMap<TraceId, TraceSummary>,
    ) -> Vec<SplitTraceSources> {
        Box::pin(self.locator.find_missed_parts(returned, &self.splits)).await
    }

    /// Schedules a finished search again, with `missed` as additional split traces.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub(crate) async fn restart(
        &mut self,
        missed: Vec<SplitTraceSources>,
    ) -> Result<(), QueryError> {
        self.missed.extend(missed);
        let mut splits = Box::pin(self.locator.find_unlisted()).await?;
        splits.extend_from_slice(&self.missed);
        self.splits = SplitTraceTracker::default();
        self.add_split_traces(splits);
        self.unexpanded = self.blocks_to_visit().collect();
        Box::pin(self.schedule_next_blocks()).await;
        Ok(())
    }

    /// Returns the blocks that can have a match, or a part of a split trace that matches.
    fn blocks_to_visit(&self) -> impl Iterator<Item = Arc<BlockMeta>> {
        let (plan, all) = (&self.input.plan, &self.input.sources.blocks);
        let (window, with_splits) = (
            plan.window(),
            self.splits.blocks_with_split_traces(self.sources()),
        );
        // A block outside the time range is still needed if the range may lie between the parts of one of its split traces.
        let reaches_window = move |meta: &BlockMeta| {
            let mut times = self.locator.listed_times(meta);
            plan.selects_traces_by_time()
                && (with_splits.contains(&meta.key())
                    || times.any(|it| window.overlaps(it.start, it.end)))
        };
        // A split trace can match in a part outside the time range. To find it, also visit the non-matching blocks within the range.
        let may_match = |meta: &BlockMeta| self.candidates.may_match_rarest_clause(meta);
        let may_match_outside = plan.split_scope() == SplitScope::All
            && all.iter().any(|it| !it.is_within(window) && may_match(it));
        let is_visited = move |meta: &&Arc<BlockMeta>| {
            (plan.may_match_in(meta) || reaches_window(meta))
                && (may_match_outside || may_match(meta))
        };
        all.iter().filter(is_visited).cloned()
    }

    /// Adds split traces to the tracker, except those that cannot be part of the result.
    fn add_split_traces(&mut self, mut splits: Vec<SplitTraceSources>) {
        self.retain_relevant(&mut splits);
        self.splits.add(splits);
    }

    fn retain_relevant(&self, splits: &mut Vec<SplitTraceSources>) {
        splits.retain(|(_, sources)| {
            let stripes = || sources.iter().map(|it| self.sources().stripe(*it));
            let is_needed = |meta: &Arc<BlockMeta>| {
                meta.time_ranges()
                    .any(|it| self.input.plan.needs_split_traces_within(it))
            };
            self.locator.may_overlap_window(sources)
                && stripes().any(|it| it.is_none_or(is_needed))
                && stripes()
                    .any(|it| it.is_none_or(|meta| self.candidates.may_match_rarest_clause(meta)))
        });
    }

    pub(crate) fn sources(&self) -> &SpanSourceTable {
        &self.locator.sources
    }

    /// Whether blocks must be expanded before the next task is known.
    pub(crate) fn needs_more_tasks(&self) -> bool {
        let (block, task) = (self.unexpanded.front(), self.ready.last());
        block.is_some_and(|block| task.is_none_or(|task| block.end >= task.meta.end))
    }

    /// Returns the latest end time of the blocks and stripes whose tasks have not started.
    pub(crate) fn newest_unread_time(&self) -> Option<UnixNano> {
        let block = self.unexpanded.front().map(|meta| meta.end);
        block.max(self.ready.last().map(|task| task.meta.end))
    }

    /// Discards the remaining blocks and tasks.
    pub(crate) fn clear(&mut self) {
        self.unexpanded.clear();
        self.ready.clear();
    }

    /// Returns the number of blocks that are not expanded yet, and the tasks that are not started yet.
    pub(crate) fn remaining_blocks_and_tasks(&self) -> (usize, &[ScanTask]) {
        (self.unexpanded.len(), &self.ready)
    }

    fn next_block_batch(&mut self) -> Vec<Arc<BlockMeta>> {
        let (plan, mut bytes) = (&*self.input.plan, 0);
        let fits = |meta: &&Arc<BlockMeta>| {
            let fits = bytes <= MAX_BATCH_BYTES;
            bytes += estimate_expansion_memory(meta, &self.partitions, plan);
            fits
        };
        let count = self
            .unexpanded
            .iter()
            .take(self.batch)
            .take_while(fits)
            .count();
        self.batch = MAX_BATCH.min(2 * self.batch);
        self.unexpanded.drain(..count).collect()
    }

    /// Turns the next blocks into tasks.
    pub(crate) async fn schedule_next_blocks(&mut self) {
        self.expand_next_blocks().await;
        self.locator.report_unreadable_partitions();
    }

    async fn expand_next_blocks(&mut self) {
        let blocks = self.next_block_batch();
        let input = Arc::clone(&self.input);
        let (store, plan, partitions) = (input.context.store(), &input.plan, &self.partitions);
        let mut with_lists = blocks.clone();
        with_lists.retain(|meta| {
            self.locator
                .listed_times(meta)
                .any(|it| plan.needs_split_traces_within(it))
        });
        let uses_marks = plan.split_scope() == SplitScope::Duplicated;
        let marked = if uses_marks {
            blocks.clone()
        } else {
            Vec::new()
        };
        let is_read = |meta: &Arc<BlockMeta>| {
            plan.may_match_in(meta) && !input.sources.rolled_up.contains(&meta.key())
        };
        let (read, unread): (Vec<_>, Vec<_>) = blocks.into_iter().partition(is_read);
        let has_rollup = |meta: &Arc<BlockMeta>| job_rollup(meta, partitions, plan).is_some();
        let (whole, mut by_stripe): (Vec<_>, Vec<_>) = read.into_iter().partition(has_rollup);
        let (listed, corrections, marks, mut rollups, _heads_are_cached) = futures::join!(
            Box::pin(self.locator.read_lists(&with_lists)),
            Box::pin(read_corrections(&input, partitions, &with_lists)),
            Box::pin(read_stored_marks(&input.context, partitions, &marked)),
            Box::pin(rollups::read_block_rollups(
                &input.context,
                &input.handle,
                &whole,
                partitions,
                plan
            )),
            Box::pin(list_stripes(store, &by_stripe, &|_| true)),
        );
        self.add_split_traces(listed);
        let apply = apply_corrections(&input, corrections, &self.locator.sources, &mut self.splits);
        let corrected = Box::pin(apply).await;
        self.corrections.extend(corrected);
        Box::pin(self.mark_duplicates(&marked, marks)).await;
        let mut with_splits = self.splits.blocks_with_split_traces(self.sources());
        by_stripe.extend(
            unread
                .into_iter()
                .filter(|meta| with_splits.contains(&meta.key())),
        );
        if self.subtracts_from_rollups() {
            with_splits.clear();
        }
        for meta in whole {
            match rollups.remove(&meta.key()) {
                Some(rollup) if !with_splits.contains(&meta.key()) => {
                    let work = ScanAction::Rollup(rollup);
                    self.ready.push(ScanTask { meta, work });
                }
                _ => by_stripe.push(meta),
            }
        }
        Box::pin(self.add_stripes(&by_stripe, &with_splits)).await;
        let order = |task: &ScanTask| (task.meta.end, std::cmp::Reverse(task.meta.stripe_id()));
        self.ready.sort_by_key(order);
    }

    /// Marks the duplicate spans of the split traces in `blocks`, so that the query need not
    /// assemble those traces.
    async fn mark_duplicates(&mut self, blocks: &[Arc<BlockMeta>], stored: Vec<MarkedTrace>) {
        let context = &self.input.context;
        let table = &self.locator.sources;
        let ids: Vec<SpanSourceId> = blocks.iter().flat_map(|it| table.find_within(it)).collect();
        let mut traces = self.splits.pending_in(&ids);
        traces.retain(|(_, ids)| can_mark(context, &table.all, ids));
        if traces.is_empty() {
            return;
        }

        // After a failure, the jobs that assemble the traces wait for the missing memory or report
        // the cancellation.
        match find_marks(context, &table.all, traces, stored, &self.input.handle).await {
            Ok(marks) => self.splits.add_marks(&marks, table),
            Err(QueryError::Cancelled) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot mark duplicate spans; assembling their traces instead");
            }
        }
    }

    /// Whether a job can use a rollup although it must [skip](super::skipped_traces) some traces.
    fn subtracts_from_rollups(&self) -> bool {
        self.input.plan.split_scope() == SplitScope::Duplicated
    }

    async fn add_stripes(&mut self, blocks: &[Arc<BlockMeta>], with_splits: &HashSet<BlockKey>) {
        let input = Arc::clone(&self.input);
        let (store, plan) = (input.context.store(), &input.plan);
        let mut stripes = list_stripes(store, blocks, &|_| true)
            .await
            .skip_failed_blocks(&input.handle);
        stripes.retain(|meta| plan.may_match_in(meta) || plan.selects_traces_by_time());
        let replace = divided_cells::replace_stripes(
            &input,
            &self.partitions,
            &self.candidates,
            blocks,
            with_splits,
            &mut stripes,
        );
        let tasks = Box::pin(replace).await;
        self.ready.extend(tasks);
        let ids = Vec::from_iter(stripes.iter().map(|meta| self.locator.sources.add(meta)));
        let countable = stripes.iter().zip(&ids).filter(|(_, id)| {
            self.subtracts_from_rollups() || !self.splits.has_split_traces_in(**id)
        });
        let countable = Vec::from_iter(countable.map(|(meta, _)| Arc::clone(meta)));
        let mut rollups = rollups::read_stripe_rollups(store, &countable, plan).await;
        for (meta, id) in stripes.into_iter().zip(ids) {
            let is_counted = input.sources.rolled_up.contains(&meta.key());
            let work = match rollups.remove(&meta.stripe_key()) {
                Some(rollup) => ScanAction::Rollup(rollup),
                None if !is_counted
                    && plan.may_match_in(&meta)
                    && self.candidates.may_match(&meta) =>
                {
                    ScanAction::Scan(id)
                }
                None => ScanAction::FindSplits(id),
            };
            self.ready.push(ScanTask { meta, work });
        }
    }

    /// Returns the newest task that is ready. Call it only if no blocks [must be expanded](Self::needs_more_tasks) first.
    pub(crate) fn next_task(&mut self) -> Option<ScanTask> {
        self.ready.pop()
    }

    /// Whether any match in `source` would be found by a scan. False if the source may match but lies outside the time range.
    pub(crate) fn scan_covers_source(&self, source: SpanSourceId) -> bool {
        let stripe = self.sources().stripe(source);
        stripe.is_none_or(|meta| {
            self.input.plan.may_match_in(meta) || !self.candidates.may_match(meta)
        })
    }

    /// Returns the approximate memory used, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let rollups = self.ready.iter().map(|task| match &task.work {
            ScanAction::Rollup(rollup) => rollup.size(),
            ScanAction::Scan(_) | ScanAction::ScanInterval(..) | ScanAction::FindSplits(_) => 0,
        });
        48 * self.sources().all.len() + self.splits.memory() + rollups.sum::<usize>()
    }
}

/// Returns the rollup from which a job can compute a block's result. A service report has counted its rollups before.
fn job_rollup(
    meta: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> Option<RollupTier> {
    match plan {
        QueryPlan::Metrics(metrics) if metrics.services.is_none() => {
            rollups::choose_block_rollup(meta, partitions, plan)
        }
        _ => None,
    }
}

/// Estimates the memory that a block's rollup and split-trace lists take once they are read.
fn estimate_expansion_memory(
    meta: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> u64 {
    /// A decoded split trace takes this many times its stored size.
    const GROWTH: u64 = 16;
    let Some(of_tenant) = partitions.0.get(&meta.tenant) else {
        return 0;
    };
    let (lists, scope) = (of_tenant.split_trace_lists(meta.block), plan.split_scope());
    let lists = lists.filter_map(|(_, lists)| scope.list_extent(lists));
    let rollup = match job_rollup(meta, partitions, plan) {
        Some(tier) => rollups::stored_size(&tier),
        None => divided_cells::max_rollup_size(meta, partitions, plan),
    };
    GROWTH * lists.map(|it| it.length).sum::<u64>() + rollup
}
