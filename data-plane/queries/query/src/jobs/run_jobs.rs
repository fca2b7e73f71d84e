//! Runs the three kinds of jobs of a query: on a block, on a batch of split traces, and on a live segment.

use std::sync::Arc;

use futures::FutureExt as _;
use takt_trace::Segment;

use super::job::{self, BlockJob, JobOutput, QueryCost};
use super::job_cache::JobCacheEntry;
use super::schedule::ScheduleInput;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::merge::{CompletedJob, CompletedJobKind};
use crate::operations::services::remove_zero_counts;
use crate::plan::QueryPlan;
use crate::sources::gather;
use crate::sources::recent::SegmentLocation;
use crate::sources::source_table::SpanSource;
use crate::sources::split_traces::SplitTraceSources;
use crate::sources::stripes::TraceFingerprint;

/// Runs a job on stored spans. If its block cannot be read, returns an empty output and marks the query as partial.
pub(crate) async fn run_block_job(
    input: Arc<ScheduleInput>,
    job: BlockJob,
) -> Result<JobOutput, QueryError> {
    let (context, handle) = (&input.context, &input.handle);
    let dispatch = &context.executor().state().dispatch;
    let run = || dispatch.run(context, job.clone(), handle).boxed();
    let output = handle.retry_for_memory(run).await;
    let output = handle.tolerate_block_error(job.meta.key(), output)?;
    Ok(output.unwrap_or_else(|| JobOutput::empty(&job.plan)))
}

/// Evaluates a query on a batch of split traces, unless the job cache has the result.
pub(crate) async fn run_split_trace_job(
    input: Arc<ScheduleInput>,
    sources: Arc<Vec<SpanSource>>,
    batch: Vec<SplitTraceSources>,
) -> Result<CompletedJob, QueryError> {
    let (context, handle, rolled_up) = (&input.context, &input.handle, &input.sources.rolled_up);
    let cache = &context.executor().state().dispatch.cache;
    let entry = JobCacheEntry::for_split_traces(&input.plan, &batch, &sources, rolled_up);
    if let Some(entry) = &entry
        && let Some(output) = cache.get(context, entry).await
    {
        let kind = CompletedJobKind::Gathered(Vec::new());
        return Ok(CompletedJob { output, kind });
    }
    let gather = || gather::query_split_traces(&input, &sources, &batch).boxed();
    let mut job = handle.retry_for_memory(gather).await?;
    if let Some(entry) = entry
        && !handle.has_skipped_blocks()
    {
        remove_zero_counts(&mut job.output.result);
        cache.insert(context, entry, &job.output).await;
    }
    Ok(job)
}

/// Evaluates a query on its live segment with the index `at`, in the process that has the segment.
pub(crate) async fn query_recent_segment(
    input: Arc<ScheduleInput>,
    at: usize,
    skip: Arc<Vec<TraceFingerprint>>,
) -> Result<JobOutput, QueryError> {
    let (context, plan, handle) = (&input.context, &input.plan, &input.handle);
    let recent = &input.sources.recent[at];
    let query = || match &recent.location {
        SegmentLocation::Local(segment) => {
            let (plan, skip) = (Arc::clone(plan), Arc::clone(&skip));
            query_local_segment(context, segment, plan, skip, handle).boxed()
        }
        SegmentLocation::Remote(remote) => remote.run_query(plan, &skip, handle).boxed(),
    };
    handle.retry_for_memory(query).await
}

/// Evaluates a query on a live segment of this process, except for the traces in `skip`.
pub(crate) async fn query_local_segment(
    context: &RequestContext,
    segment: &Segment,
    plan: Arc<QueryPlan>,
    skip: Arc<Vec<TraceFingerprint>>,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    context
        .workers()
        .run_on_segment(segment, handle, move |columns, handle| {
            Ok(JobOutput {
                result: job::evaluate_columns(&plan, columns, &skip, handle)?,
                cost: QueryCost {
                    bytes: columns.memory() as u64,
                    spans: columns.len() as u64,
                    traces: columns.traces.len() as u64,
                },
            })
        })
        .await
}
