//! Evaluates a query on single spans through a stripe's scan index, without opening the stripe (ADR 113).
//!
//! One worker call decodes the columns, evaluates them and frees them, so that successive jobs reuse the same memory. A metrics query
//! then reads its exemplars from a few pages with matches.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use takt_block::{ScanIndex, ScanRead, ScanRequest};
use takt_engine::metrics::{
    COUNTED_CHUNK_ROWS, compute_partial_without_exemplars, select_exemplars,
};
use takt_engine::{EvalAborted, EvalContext, MetricsPlan, PartialMetrics};
use takt_model::TimeRange;
use takt_trace::span_groups::mix_bits;
use takt_trace::{Column, Projection, SpanColumns};

use super::job::{
    BlockJob, EXPANSION, JobOutput, PartialResult, QueryCost, skip_bitmap, with_eval_context,
};
use crate::context::RequestContext;
use crate::error::QueryError;
use crate::plan::{CompiledMetrics, QueryPlan};
use crate::work::QueryHandle;

/// Estimated memory for the decoded columns of one row, in addition to what the size of the fetched pages suggests.
const ROW_BYTES: usize = 24;
const _: () = assert!(
    COUNTED_CHUNK_ROWS == ScanIndex::PAGE_ROWS,
    "exemplars are chosen by page"
);

/// The result of a job's scan.
pub(super) enum ScanOutcome {
    /// The query or the stripe does not allow a scan, so the job must open the stripe.
    Unsupported,
    Finished(JobOutput),
    /// A search matches the traces with these numbers. The job must open the stripe to rank them and to read their spans.
    Matches(Vec<u32>, QueryCost),
}

struct SpanScan<'a> {
    job: &'a Arc<BlockJob>,
    context: &'a RequestContext,
    handle: &'a QueryHandle,
    index: Arc<ScanIndex>,
    cost: QueryCost,
}

/// Runs a job, or its first part, through the scan index of its stripe.
pub(super) async fn scan(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<ScanOutcome, QueryError> {
    match try_scan(job, context, handle).await {
        // Opening the stripe either gives the same result without the damaged part, or says exactly where the damage is.
        Err(
            error @ (QueryError::Block(_)
            | QueryError::Store(takt_store_reader::Error::Block { .. })),
        ) => {
            tracing::warn!(block = %job.meta.block, %error, "cannot scan a stripe through its scan index; opening the stripe instead");
            Ok(ScanOutcome::Unsupported)
        }
        outcome => outcome,
    }
}

async fn try_scan(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<ScanOutcome, QueryError> {
    let Some(request) = scan_request(job).filter(|_| job.groups.contains(&0)) else {
        return Ok(ScanOutcome::Unsupported);
    };
    let Some(index) = context.store().read_scan_index(&job.meta).await? else {
        return Ok(ScanOutcome::Unsupported);
    };
    let Some(read) = index.plan(
        &request,
        Vec::from_iter(std::iter::once(0..index.span_count())),
    )?
    else {
        return Ok(ScanOutcome::Unsupported);
    };
    let cost = QueryCost {
        bytes: 0,
        spans: job.meta.takt.spans,
        traces: job.meta.traces,
    };
    let scan = SpanScan {
        job,
        context,
        handle,
        index,
        cost,
    };
    match &*job.plan {
        QueryPlan::Metrics(metrics) => scan.compute_metrics(metrics, read).await,
        QueryPlan::Search(_) | QueryPlan::List(_) => scan.find_traces(read).await,
    }
}

/// Returns the data that a job must scan, or `None` if its query is not about single spans or gains nothing from a scan.
fn scan_request(job: &BlockJob) -> Option<ScanRequest> {
    if !job.plan.evaluates_spans_independently() {
        return None;
    }
    match &*job.plan {
        QueryPlan::Metrics(metrics) => {
            let plans = || metrics.plans.iter();
            Some(ScanRequest {
                projection: plans()
                    .map(|it| it.columns_without_exemplars(true))
                    .reduce(Projection::union)?,
                is_start_coarse: metrics.interval.has_whole_seconds(),
                is_duration_coarse: !plans().any(MetricsPlan::needs_exact_durations),
                has_trace_ids: !job.skip.is_empty() || plans().any(MetricsPlan::needs_trace_ids),
            })
        }
        QueryPlan::Search(search) => {
            let projection = search.plan.predicate_columns();
            // A match makes the job open the stripe after all. That is likely without a condition on a span attribute, and if the value
            // index chooses the stripes.
            let tests_attribute = matches!(&projection, Projection::Only(all) if all.iter().any(|it| matches!(it, Column::Attr(_))));
            let may_skip_stripe = tests_attribute && job.plan.required_value_hashes().is_empty();
            may_skip_stripe.then(|| ScanRequest {
                projection,
                is_start_coarse: false,
                is_duration_coarse: false,
                has_trace_ids: search.plan.needs_trace_ids(),
            })
        }
        QueryPlan::List(_) => None,
    }
}

impl SpanScan<'_> {
    async fn find_traces(mut self, read: ScanRead) -> Result<ScanOutcome, QueryError> {
        let find = |plan: &QueryPlan, columns: &SpanColumns, scope: &EvalContext<'_>| match plan {
            // Split traces are included, because the job reports those that match.
            QueryPlan::Search(search) => takt_engine::matching_traces(
                columns,
                &search.plan,
                &EvalContext {
                    skip: None,
                    ..*scope
                },
            ),
            QueryPlan::Metrics(_) | QueryPlan::List(_) => Ok(Vec::new()),
        };
        let fetched = fetched_bytes(&read);
        let traces = self.evaluate(read, find).await?;
        Ok(match traces.is_empty() {
            true => ScanOutcome::Finished(JobOutput {
                // The stripe's lists of values might have ruled it out for free, so the tenant pays only for the compressed bytes.
                cost: QueryCost {
                    bytes: fetched,
                    ..self.cost
                },
                ..JobOutput::empty(&self.job.plan)
            }),
            false => ScanOutcome::Matches(traces, self.cost),
        })
    }

    async fn compute_metrics(
        mut self,
        metrics: &CompiledMetrics,
        read: ScanRead,
    ) -> Result<ScanOutcome, QueryError> {
        let has_exemplars = metrics.plans.iter().any(|it| it.max_exemplars() > 0);
        let for_exemplars = ScanRequest {
            projection: self.job.plan.columns_for_source(true),
            is_start_coarse: false,
            is_duration_coarse: false,
            has_trace_ids: true,
        };
        let count = |plan: &QueryPlan, columns: &SpanColumns, scope: &EvalContext<'_>| {
            let plans = plan.metrics_plans().iter();
            plans
                .map(|plan| compute_partial_without_exemplars(columns, plan, scope))
                .collect()
        };
        let (mut partials, matches): (Vec<PartialMetrics>, Vec<Vec<u64>>) =
            self.evaluate(read, count).await?;

        let stripe = self.job.meta.stripe_id();
        let seed = mix_bits(stripe.block.0.as_u64_pair().1 ^ u64::from(stripe.number));
        let choose = |matches: &Vec<u64>| choose_pages(matches, metrics.exemplar_pages, seed);
        let pages = BTreeSet::from_iter(matches.iter().flat_map(choose));
        if has_exemplars && !pages.is_empty() {
            let rows = pages.into_iter().map(|page| self.page_rows(page)).collect();
            // A `select` can add a label that a scan cannot read.
            let Some(read) = self.index.plan(&for_exemplars, rows)? else {
                return Ok(ScanOutcome::Unsupported);
            };
            let select = |plan: &QueryPlan, columns: &SpanColumns, scope: &EvalContext<'_>| {
                let plans = plan.metrics_plans().iter();
                plans
                    .map(|plan| select_exemplars(columns, plan, scope))
                    .collect()
            };
            let exemplars: Vec<_> = self.evaluate(read, select).await?;
            for (partial, exemplars) in partials.iter_mut().zip(exemplars) {
                partial.exemplars = exemplars;
            }
        }
        Ok(ScanOutcome::Finished(JobOutput {
            result: PartialResult::Metrics(partials),
            cost: self.cost,
        }))
    }

    fn page_rows(&self, page: usize) -> Range<u32> {
        let all = self.index.span_count();
        let first_row = |page: usize| {
            u32::try_from(page * ScanIndex::PAGE_ROWS).map_or(all, |row| row.min(all))
        };
        first_row(page)..first_row(page + 1)
    }

    /// Fetches the parts of `read`, then decodes them and calls `work` on a worker thread.
    async fn evaluate<T: Send + 'static>(
        &mut self,
        read: ScanRead,
        work: fn(&QueryPlan, &SpanColumns, &EvalContext<'_>) -> Result<T, EvalAborted>,
    ) -> Result<T, QueryError> {
        let fetched = usize::try_from(fetched_bytes(&read)).unwrap_or(usize::MAX);
        let mut lease = self.handle.new_memory_lease();
        lease.resize(fetched)?;
        let (index, data) = self
            .context
            .store()
            .fetch_scan(&self.job.meta, &read)
            .await?;
        let job = Arc::clone(self.job);
        let run = move |handle: &QueryHandle| {
            lease.resize(
                fetched
                    .saturating_mul(EXPANSION)
                    .max(read.span_count() * ROW_BYTES),
            )?;
            let columns = read.decode(&index, &data)?;
            lease.resize(columns.memory())?;
            let skip = skip_bitmap(&columns, &job.skip);
            let result = with_eval_context(TimeRange::ALL, skip.as_ref(), handle, |scope| {
                work(&job.plan, &columns, scope)
            })?;
            Ok((result, columns.memory()))
        };
        let (result, bytes) = self.context.workers().run(self.handle, run).await?;
        // The read for exemplars repeats columns of the first one, so only the larger counts.
        self.cost.bytes = self.cost.bytes.max(bytes as u64);
        Ok(result)
    }
}

fn fetched_bytes(read: &ScanRead) -> u64 {
    let extents = read.index_extents().into_iter().chain(read.data_extents());
    extents.map(|it| it.length).sum()
}

/// Chooses up to `max` pages, in ascending order, given the number of `matches` in each. If more pages have matches, a page's
/// probability is proportional to its matches, up to 1.
fn choose_pages(matches: &[u64], max: usize, seed: u64) -> Vec<usize> {
    let mut pages = Vec::from_iter((0..matches.len()).filter(|page| matches[*page] > 0));
    if pages.len() > max {
        // Take the pages of evenly spaced matches, from a random offset.
        let interval = matches.iter().sum::<u64>().div_ceil(max as u64);
        let mut passed = seed % interval;
        pages.retain(|page| {
            let before = passed / interval;
            passed += matches[*page];
            passed / interval > before
        });
    }
    pages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_chosen_in_proportion_to_their_matches() {
        let matches = [0, 6, 0, 1, 3, 0];
        assert_eq!(choose_pages(&matches, 3, 0), [1, 3, 4]);
        let mut chosen = [0; 6];
        for seed in 0..10 {
            let [page] = choose_pages(&matches, 1, seed)[..] else {
                panic!("seed {seed} does not choose one page");
            };
            chosen[page] += 1;
            assert!((1..=2).contains(&choose_pages(&matches, 2, seed).len()));
        }
        assert_eq!(chosen, matches);
    }
}
