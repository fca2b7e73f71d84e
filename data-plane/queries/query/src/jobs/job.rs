//! Jobs, the units of work of a query. A job evaluates some row groups of one block, or spans that are already in memory.

use std::ops::Range;
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{BlockMeta, BlockReader, RowSelector};
use takt_engine::metrics::compute_partial_with_cutoffs;
use takt_engine::{self as engine, Bitmap, PartialMetrics, SearchOptions, SearchPlan, TraceHit};
use takt_model::TimeRange;
use takt_trace::SpanColumns;

use super::rollups::EncodedRollup;
use super::span_scan;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::plan::partial_result::PartialResult;
use crate::plan::tag_list::TagListResult;
use crate::plan::{CompiledMetrics, QueryPlan, prune};
use crate::sources::columns::{load_columns, trace_ordinals};

/// A job that evaluates a query on a range of row groups of one block.
#[derive(Debug, Clone)]
pub(crate) struct BlockJob {
    pub(crate) plan: Arc<QueryPlan>,
    pub(crate) meta: Arc<BlockMeta>,
    pub(crate) groups: Range<usize>,
    /// The sorted fingerprints of split traces. The job skips them, because they are evaluated separately as whole traces.
    pub(crate) skip: Arc<Vec<TraceFingerprint>>,
    /// The encoded rollup, if the job uses it instead of reading spans. Such a job always runs locally.
    pub(crate) rollup: Option<EncodedRollup>,
}

/// The result and cost of one job.
#[derive(Debug, Clone)]
pub(crate) struct JobOutput {
    pub(crate) result: PartialResult,
    pub(crate) cost: QueryCost,
}

/// The amount of data that a query or job has read. Responses report it in their `metrics` field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct QueryCost {
    pub(crate) bytes: u64,
    pub(crate) spans: u64,
    pub(crate) traces: u64,
}

impl std::ops::AddAssign for QueryCost {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.spans += other.spans;
        self.traces += other.traces;
    }
}

impl JobOutput {
    /// Returns the output of a job that computed `partials` from the rollup of a block or stripe.
    pub(crate) fn from_rollup(
        partials: Vec<PartialMetrics>,
        rollup: &EncodedRollup,
        meta: &BlockMeta,
    ) -> Self {
        Self {
            result: PartialResult::Metrics(partials),
            cost: QueryCost {
                bytes: rollup.size() as u64,
                spans: meta.takt.spans,
                traces: meta.traces,
            },
        }
    }

    /// Returns the output of a job that found nothing.
    pub(crate) fn empty(plan: &QueryPlan) -> Self {
        Self {
            result: PartialResult::empty(plan),
            cost: QueryCost::default(),
        }
    }
}

/// Evaluates a query on in-memory spans, except for the split traces in `skip`. A search that tests spans independently also
/// returns the skipped traces that match, as hits without spansets, so that the caller can evaluate them as whole traces.
pub(crate) fn evaluate_columns(
    plan: &QueryPlan,
    columns: &SpanColumns,
    skip: &[TraceFingerprint],
    handle: &QueryHandle,
) -> Result<PartialResult, QueryError> {
    let skip = skip_bitmap(columns, skip);
    let mut found = with_eval_context(plan.eval_window(), skip.as_ref(), handle, |scope| {
        Ok(match plan {
            QueryPlan::Search(search) => PartialResult::Search(engine::search(
                columns,
                &search.plan,
                scope,
                &search.options,
            )?),
            QueryPlan::Metrics(CompiledMetrics {
                services: Some(counter),
                ..
            }) => PartialResult::Metrics(vec![counter.count_spans(columns, scope)?]),
            QueryPlan::Metrics(metrics) => {
                let cutoffs = handle.largest_kept_values();
                let each = |plan| compute_partial_with_cutoffs(columns, plan, scope, &cutoffs);
                PartialResult::Metrics(metrics.plans.iter().map(each).collect::<Result<_, _>>()?)
            }
            QueryPlan::List(list) => PartialResult::List(list.scan_columns(columns, scope)?),
        })
    })?;
    if let (PartialResult::Search(hits), QueryPlan::Search(search)) = (&mut found, plan) {
        hits.extend(match_split_traces(
            plan,
            &search.plan,
            columns,
            skip.as_ref(),
            handle,
        )?);
    }
    Ok(found)
}

/// Returns a hit without spansets for each split trace in `parts` that matches `condition` in `columns`, regardless of the time range.
fn match_split_traces(
    plan: &QueryPlan,
    condition: &SearchPlan,
    columns: &SpanColumns,
    parts: Option<&Bitmap>,
    handle: &QueryHandle,
) -> Result<Vec<TraceHit>, QueryError> {
    let (QueryPlan::Search(search), Some(parts), true) =
        (plan, parts, plan.can_match_trace_fragments())
    else {
        return Ok(Vec::new());
    };
    let mut others = Bitmap::ones(columns.traces.len());
    others.subtract(parts);
    let all = SearchOptions {
        limit: usize::MAX,
        after: None,
        ..search.options
    };
    let traces = with_eval_context(TimeRange::ALL, Some(&others), handle, |scope| {
        engine::top_traces(columns, condition, scope, &all)
    })?;
    Ok(engine::hits_without_spans(
        columns, &traces, all.limit, all.order,
    ))
}

pub(super) fn skip_bitmap(columns: &SpanColumns, traces: &[TraceFingerprint]) -> Option<Bitmap> {
    let mut skipped = Bitmap::zeros(columns.traces.len());
    for ordinal in trace_ordinals(columns, traces) {
        skipped.insert(ordinal);
    }
    (!skipped.is_empty()).then_some(skipped)
}

impl BlockJob {
    /// Runs the job in this process.
    ///
    /// # Errors
    /// When the block cannot be read, or the query runs out of memory.
    pub(crate) async fn run(
        self,
        context: &RequestContext,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        if let Some(rollup) = self.rollup.clone() {
            let count = move |handle: &QueryHandle| rollup.evaluate(&self.plan, &self.meta, handle);
            return context.workers().run(handle, count).await;
        }
        let job = Arc::new(self);
        if let Some(output) = span_scan::scan(&job, context, handle).boxed().await? {
            return Ok(output);
        }
        let opened = context.store().open_cached(&job.meta).await?;
        let mut output = JobOutput::empty(&job.plan);
        if let Some(listed) = job.tags_from_index(context, &opened, handle).await? {
            output.result = PartialResult::List(listed);
            return Ok(output);
        }
        for group in job.prune_row_groups(context, &opened, handle).await? {
            let scan = job.scan_row_group(context, &opened, group, handle);
            let of_group = scan.boxed().await?;
            output.result.merge(of_group.result);
            output.cost += of_group.cost;
        }
        if let PartialResult::Metrics(partials) = &mut output.result {
            partials.iter_mut().for_each(PartialMetrics::normalize);
        }
        Ok(output)
    }

    /// Computes a tag list from the block's index alone. Returns `None` if the columns must be scanned.
    async fn tags_from_index(
        self: &Arc<Self>,
        context: &RequestContext,
        opened: &Arc<BlockReader>,
        handle: &QueryHandle,
    ) -> Result<Option<TagListResult>, QueryError> {
        let (job, opened) = (Arc::clone(self), Arc::clone(opened));
        let QueryPlan::List(_) = &*job.plan else {
            return Ok(None);
        };
        let look = move |_: &QueryHandle| match (&*job.plan, opened.as_native()) {
            (QueryPlan::List(list), Some(index)) => list.lookup_in_index(&job.meta, index),
            _ => Ok(None),
        };
        context.workers().run(handle, look).await
    }

    /// Returns the job's row groups that may match. Runs on a worker thread, because testing many indexed values is slow.
    async fn prune_row_groups(
        self: &Arc<Self>,
        context: &RequestContext,
        opened: &Arc<BlockReader>,
        handle: &QueryHandle,
    ) -> Result<Vec<usize>, QueryError> {
        let (job, opened) = (Arc::clone(self), Arc::clone(opened));
        let look = move |handle: &QueryHandle| {
            let mut found = Vec::new();
            for group in job.groups.start..job.groups.end.min(opened.group_count()) {
                if !handle.should_continue() {
                    return Err(QueryError::Cancelled);
                }
                if job.group_may_match(&opened, group)? {
                    found.push(group);
                }
            }
            Ok(found)
        };
        context.workers().run(handle, look).await
    }

    fn group_may_match(&self, opened: &BlockReader, group: usize) -> Result<bool, QueryError> {
        let Some(index) = opened.as_native() else {
            return Ok(true);
        };
        let times = index.group_time_range(group);
        let is_near = self.plan.window().overlaps(times.start, times.end);
        if !is_near && !self.has_split_traces(opened, group) {
            return Ok(false);
        }
        Ok(prune::may_match_plan(index, group, &self.plan)?)
    }

    /// Whether a row group has split traces that a search must test, since their other parts may overlap the time range.
    fn has_split_traces(&self, opened: &BlockReader, group: usize) -> bool {
        let here = || {
            opened
                .find_by_fingerprints(&self.skip)
                .iter()
                .any(|(_, at)| at.group == group)
        };
        self.plan.can_match_trace_fragments() && !self.skip.is_empty() && here()
    }

    /// Evaluates the query on a row group.
    async fn scan_row_group(
        self: &Arc<Self>,
        context: &RequestContext,
        opened: &Arc<BlockReader>,
        group: usize,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let mut cost = QueryCost {
            bytes: 0,
            spans: opened.group_span_count(group).into(),
            traces: opened.row_group_trace_range(group).len() as u64,
        };
        let is_native = opened.as_native().is_some();
        let shows = self.plan.columns_for_source(is_native);
        let (store, mut lease) = (context.store(), handle.new_memory_lease());
        let (mut rows, mut parts) = (RowSelector::All, Vec::new());
        let job = Arc::clone(self);
        // Search the predicate columns first, unless that cannot save a read: the result columns are the same, or are cached.
        if let QueryPlan::Search(search) = &*self.plan
            && let decides = search.plan.predicate_columns()
            && decides != shows
            && store.cached_columns(opened, group, &shows).await.is_none()
        {
            let all = RowSelector::All;
            let columns =
                load_columns(context, opened, group, all, &decides, handle, &mut lease).await?;
            cost.bytes += columns.memory() as u64;
            let decide = move |handle: &QueryHandle| job.select_traces(&columns, handle);
            let (best, named) = context.workers().run(handle, decide).await?;
            if best.is_empty() {
                return Ok(JobOutput {
                    result: PartialResult::Search(named),
                    cost,
                });
            }
            if let Some(few) = sparse_row_selector(opened, group, best) {
                (rows, parts) = (few, named);
            }
        }
        let is_all = rows == RowSelector::All;
        let columns =
            load_columns(context, opened, group, rows, &shows, handle, &mut lease).await?;
        cost.bytes += columns.memory() as u64;
        let job = Arc::clone(self);
        let show = move |handle: &QueryHandle| {
            let skip = if is_all { &job.skip[..] } else { &[] };
            evaluate_columns(&job.plan, &columns, skip, handle)
        };
        let mut result = context.workers().run(handle, show).await?;
        if let PartialResult::Search(hits) = &mut result {
            hits.extend(parts);
        }
        Ok(JobOutput { result, cost })
    }

    /// Runs a search on the predicate columns only. Returns the ordinals of the top-ranked traces, and hits for matching split traces.
    pub(super) fn select_traces(
        &self,
        columns: &SpanColumns,
        handle: &QueryHandle,
    ) -> Result<(Vec<u32>, Vec<TraceHit>), QueryError> {
        let QueryPlan::Search(search) = &*self.plan else {
            return Ok(Default::default());
        };
        let (condition, skip) = (&search.plan, skip_bitmap(columns, &self.skip));
        let best = with_eval_context(search.window, skip.as_ref(), handle, |scope| {
            engine::top_traces(columns, condition, scope, &search.options)
        })?;
        Ok((
            best,
            match_split_traces(&self.plan, condition, columns, skip.as_ref(), handle)?,
        ))
    }
}

/// Selects the rows of `traces` (ordinals within the group). Returns `None` if it is better to read and cache the whole group.
fn sparse_row_selector(
    opened: &BlockReader,
    group: usize,
    mut traces: Vec<u32>,
) -> Option<RowSelector> {
    /// Rows are read selectively only if they are at most `1 / PART` of the row group.
    const PART: usize = 4;
    let (index, first) = (
        opened.as_native()?,
        opened.row_group_trace_range(group).start,
    );
    traces.sort_unstable();
    let each: Vec<_> = traces
        .iter()
        .map(|it| index.locate(first + it).rows)
        .collect();
    let rows: usize = each.iter().map(Range::len).sum();
    (rows <= opened.group_span_count(group) as usize / PART).then_some(RowSelector::Ranges(each))
}
