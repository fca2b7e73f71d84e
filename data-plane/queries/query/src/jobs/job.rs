//! Jobs, the units of work of a query. A job evaluates some row groups of one block, or spans that are already in memory.

use std::ops::Range;
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::BlockMeta;
use takt_block::partition::SpanRow;
use takt_engine::{self as engine, Bitmap, PartialMetrics, SearchOptions, SearchPlan, TraceHit};
use takt_model::{BlockFormat, TimeRange};
use takt_trace::SpanColumns;

use super::rollups::EncodedRollup;
use super::{scan, skipped_traces, tempo};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::plan::partial_result::PartialResult;
use crate::plan::{CompiledMetrics, QueryPlan};
use crate::sources::columns::trace_ordinals;

/// A job that evaluates a query on a range of row groups of one block.
#[derive(Debug, Clone)]
pub(crate) struct BlockJob {
    pub(crate) plan: Arc<QueryPlan>,
    pub(crate) meta: Arc<BlockMeta>,
    pub(crate) groups: Range<usize>,
    /// The sorted fingerprints of split traces. The job skips them, because they are evaluated separately as whole traces.
    pub(crate) skip: Arc<Vec<TraceFingerprint>>,
    /// The sorted rows of duplicate spans, which a metrics query does not count.
    pub(crate) marks: Arc<Vec<SpanRow>>,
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
    /// Excludes the spans that a label policy hides.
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

    /// Adds the output of another row group or batch.
    pub(super) fn merge(&mut self, other: Self) {
        self.result.merge(other.result);
        self.cost += other.cost;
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
                let each = |plan| engine::compute_partial_metrics(columns, plan, scope);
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
            return self.count_rollup(rollup, context, handle).boxed().await;
        }

        let job = Arc::new(self);
        let mut output = if job.meta.block_format() == BlockFormat::Native {
            scan::run(&job, context, handle).boxed().await?
        } else {
            tempo::run(&job, context, handle).boxed().await?
        };

        if let PartialResult::Metrics(partials) = &mut output.result {
            partials.iter_mut().for_each(PartialMetrics::normalize);
        }
        Ok(output)
    }

    async fn count_rollup(
        &self,
        rollup: EncodedRollup,
        context: &RequestContext,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let plan = Arc::clone(&self.plan);
        let meta = Arc::clone(&self.meta);
        let count = move |handle: &QueryHandle| {
            let output = rollup.evaluate(&plan, &meta, handle)?;
            Ok((rollup, output))
        };
        let (rollup, output) = context.workers().run(handle, count).await?;

        if rollup.skipped.is_empty() {
            return Ok(output);
        }
        skipped_traces::subtract(self, &rollup, output, context, handle).await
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
