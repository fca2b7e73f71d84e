//! Subtracts a job's marked rows and skipped traces from the result of its rollup, which has
//! counted them like all others (ADR 112). The job then has the counts of a scan without them.

use std::collections::HashSet;
use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::BlockMeta;
use takt_engine::PartialMetrics;
use takt_model::{SpanId, TraceId};
use takt_store_reader::RowGroupDirectory;
use takt_trace::{Projection, reorder};

use super::job::{BlockJob, JobOutput, evaluate_columns};
use super::rollups::EncodedRollup;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::plan::partial_result::PartialResult;
use crate::plan::scan::QueryFields;
use crate::plan::services::{negate_counts, remove_cancelled_counts};
use crate::sources::gather::read_from_block;
use crate::sources::marks::marked_rows;
use crate::sources::row_group::read_stored_rows;
use crate::sources::split_traces::CONCURRENT_SOURCES;

/// Removes the job's marked rows and skipped traces from `output`, the result of its `rollup`.
pub(super) async fn subtract(
    job: &BlockJob,
    rollup: &EncodedRollup,
    mut output: JobOutput,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let mut counts = Vec::new();
    for (stripe, traces) in &rollup.skipped {
        counts.push(count_parts(job, rollup, stripe, traces, context, handle).boxed());
    }

    let mut counts = buffered_in_order(counts, CONCURRENT_SOURCES);
    let mut subtracted = HashSet::new();
    while let Some((counted, spans)) = counts.try_next().await? {
        subtracted.extend(spans);
        output.cost += counted.cost;
        output.result.merge(negate(counted.result));
    }
    remove_leftovers(&mut output.result, &subtracted);
    Ok(output)
}

/// Counts the marked rows and the spans of `traces` in one stripe, as far as the job has taken them
/// from `rollup`. Also returns the IDs of those spans.
async fn count_parts(
    job: &BlockJob,
    rollup: &EncodedRollup,
    stripe: &Arc<BlockMeta>,
    traces: &[TraceFingerprint],
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<(JobOutput, Vec<(TraceId, SpanId)>), QueryError> {
    let plan = &job.plan;
    let identity = Projection::only(reorder::IDENTITY_COLUMNS);
    let request = QueryFields::of_plan(plan).uniform_request(plan.columns().union(identity));

    let mut parts = Vec::new();
    if !traces.is_empty() {
        parts = read_from_block(context, stripe, traces, &request, handle).await?;
    }
    let id = stripe.stripe_id();
    if job.marks.iter().any(|it| it.stripe == id) {
        let rows_in = |group: u32, _: &RowGroupDirectory| marked_rows(&job.marks, id, group);
        let marked = read_stored_rows(context, stripe, &rows_in, &request, handle).await?;
        parts.extend(marked.fragments);
    }

    let plan = Arc::clone(plan);
    let rollup = rollup.clone();
    let count = move |handle: &QueryHandle| {
        let mut output = JobOutput::empty(&plan);
        let mut spans = Vec::new();
        for part in parts {
            let traces = part.trace.iter().map(|it| part.traces.id[*it as usize]);
            spans.extend(traces.zip(part.span_id.iter().copied()));

            output.cost.bytes += part.memory() as u64;
            let rows: Vec<u32> = (0..)
                .zip(&part.start)
                .filter(|(_, start)| !rollup.omits(**start))
                .map(|(row, _)| row)
                .collect();
            if !rows.is_empty() {
                let counted = reorder::select_rows(&part, &rows);
                let result = evaluate_columns(&plan, &counted, &[], handle)?;
                output.result.merge(result);
            }
        }
        Ok((output, spans))
    };
    context.workers().run(handle, count).await
}

/// Returns a result that cancels the counts and weights of `result`, and has no exemplars.
pub(super) fn negate(mut result: PartialResult) -> PartialResult {
    for partial in partials(&mut result) {
        partial.exemplars.clear();

        let sampling = &mut partial.sampling;
        sampling.matched = -sampling.matched;
        sampling.weight = -sampling.weight;
        sampling.variance = -sampling.variance;
        // A rollup does not have this sum.
        sampling.squares = 0.0;
    }
    negate_counts(result)
}

/// Removes the counts that a subtraction has cancelled, and the exemplars of the subtracted `spans`.
fn remove_leftovers(result: &mut PartialResult, spans: &HashSet<(TraceId, SpanId)>) {
    for partial in partials(result) {
        remove_cancelled_counts(partial);
        partial
            .exemplars
            .retain(|it| !spans.contains(&(it.trace, it.span)));

        let sampling = &mut partial.sampling;
        sampling.matched = sampling.matched.max(0.0);
        sampling.weight = sampling.weight.max(0.0);
        sampling.variance = sampling.variance.max(0.0);
    }
}

fn partials(result: &mut PartialResult) -> &mut [PartialMetrics] {
    match result {
        PartialResult::Metrics(partials) => partials,
        PartialResult::Search(_) | PartialResult::List(_) => &mut [],
    }
}
