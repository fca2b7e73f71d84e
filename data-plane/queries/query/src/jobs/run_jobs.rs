//! Runs the three kinds of jobs of a query: on a block, on a batch of split traces, and on a live segment.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use takt_block::ScanRequest;
use takt_model::UnixNano;
use takt_trace::{Column, Projection, Segment, TraceSummary, reorder};
use takt_wire::takt::query::v1::MaskedRun;
use takt_wire::takt::query::v1::ask_request::Ask;
use takt_wire::takt::query::v1::ask_response::Answer;

use super::job::{self, BlockJob, JobOutput, QueryCost};
use super::job_cache::JobCacheEntry;
use super::schedule::ScheduleInput;
use super::{dispatch, wire};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::access_filter::SpanMask;
use crate::plan::partial_result::PartialResult;
use crate::plan::scan::QueryFields;
use crate::plan::services::{negate_counts, remove_zero_counts};
use crate::plan::split_traces::{compared_spans, required_spans};
use crate::sources::gather;
use crate::sources::mask::read_visible_segment;
use crate::sources::matching_parts::find_matching_traces;
use crate::sources::recent::wire::encode_mask;
use crate::sources::recent::{RemoteSegment, SegmentLocation};
use crate::sources::source_table::{SpanSource, SpanSourceId};
use crate::sources::split_traces::SplitTraceSources;

/// Fewer split traces are assembled without a test for required spans, which costs a round trip.
const MIN_TESTED_TRACES: usize = 64;
/// Estimated memory for a span with a few columns.
const SPAN_BYTES: usize = 96;
/// Estimated memory for a span with all its attributes.
const WHOLE_SPAN_BYTES: usize = 512;

/// The output of a finished job, and the kind of source that it read.
pub(crate) struct CompletedJob {
    pub(crate) output: JobOutput,
    pub(crate) kind: CompletedJobKind,
}

/// The kind of source that a finished job read.
pub(crate) enum CompletedJobKind {
    Live,
    Stored {
        /// The scanned stripe, or `None` if the job read a rollup.
        source: Option<SpanSourceId>,
        /// The latest timestamp that a later job can find. Set only for the last job of a stripe.
        newest_left: Option<UnixNano>,
    },
    Gathered(Vec<TraceSummary>),
}

/// Runs a job on stored spans. If its block cannot be read, returns an empty output and marks the query as partial.
pub(crate) async fn run_block_job(
    input: Arc<ScheduleInput>,
    job: BlockJob,
) -> Result<JobOutput, QueryError> {
    let (context, handle) = (&input.context, &input.handle);
    let run = || dispatch::run(context, job.clone(), handle).boxed();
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
    let entry = JobCacheEntry::for_split_traces(&input.plan, &batch, &sources, rolled_up);
    let entry = entry.map(|it| it.for_caller(context));
    if let Some(entry) = &entry
        && let Some(output) = entry.get(context).await
    {
        let kind = CompletedJobKind::Gathered(Vec::new());
        return Ok(CompletedJob { output, kind });
    }
    let mut job = query_in_batches(&input, &sources, batch).boxed().await?;
    if let Some(entry) = entry
        && !handle.has_skipped_blocks()
    {
        remove_zero_counts(&mut job.output.result);
        entry.insert(context, &job.output).await;
    }
    Ok(job)
}

/// Evaluates the query on those of `traces` that have its required spans.
async fn query_in_batches(
    input: &ScheduleInput,
    sources: &[SpanSource],
    mut traces: Vec<SplitTraceSources>,
) -> Result<CompletedJob, QueryError> {
    let context = &input.context;
    let handle = &input.handle;
    let mut output = JobOutput::empty(&input.plan);

    for conditions in required_spans(&input.plan) {
        if traces.len() >= MIN_TESTED_TRACES {
            let test =
                || find_matching_traces(context, sources, &traces, &conditions, handle).boxed();
            let matching = handle.retry_for_memory(test).await?;
            output.cost.bytes += matching.bytes_read;
            traces.retain(|(trace, _)| matching.traces.contains(trace));
        }
    }

    let span_bytes = if input.plan.columns().has(&Column::Attrs) {
        WHOLE_SPAN_BYTES
    } else {
        SPAN_BYTES
    };
    let batches = gather::divide_by_memory(context, sources, &traces, span_bytes);
    let assemble = |batch| query_split_traces(input, sources, batch).boxed();

    let mut summaries = Vec::new();
    for job in gather::run_batches(batches, handle, &assemble).await? {
        output.merge(job.output);
        if let CompletedJobKind::Gathered(found) = job.kind {
            summaries.extend(found);
        }
    }
    let kind = CompletedJobKind::Gathered(summaries);
    Ok(CompletedJob { output, kind })
}

/// Assembles a batch of split traces, and evaluates the query on them.
async fn query_split_traces(
    input: &ScheduleInput,
    places: &[SpanSource],
    traces: &[SplitTraceSources],
) -> Result<CompletedJob, QueryError> {
    let (context, plan, handle) = (&input.context, Arc::clone(&input.plan), &input.handle);
    let mut columns = plan
        .columns()
        .union(Projection::only(reorder::IDENTITY_COLUMNS));
    if !plan.evaluates_spans_independently() {
        columns = columns.union(Projection::only([Column::ParentId]));
    }
    let request = match plan.service_counter() {
        Some(_) => ScanRequest::new(columns),
        None => QueryFields::of_plan(&plan).uniform_request(columns),
    };
    let compared = compared_spans(&plan);
    let compared = compared.as_ref();
    let read = gather::read_compared_fragments(context, places, traces, &request, compared, handle);
    let mut parts = read.await?;
    // Joining the parts copies them.
    let bytes = 2 * parts.memory();
    parts.lease.resize(bytes)?;
    let is_counted = parts.sources.iter().map(|it| match &places[*it as usize] {
        SpanSource::Block(meta) => input.sources.rolled_up.contains(&meta.key()),
        SpanSource::Live(_) => false,
    });
    let is_counted = Vec::from_iter(is_counted);
    context
        .workers()
        .run(handle, move |handle| {
            // A rollup has counted each of its block's parts as a whole trace. Subtract those counts.
            let mut correction = PartialResult::empty(&plan);
            for (part, _) in parts.fragments.iter().zip(is_counted).filter(|it| it.1) {
                let counted = job::evaluate_columns(&plan, part, &[], handle)?;
                correction.merge(negate_counts(counted));
            }
            let whole = parts.merge_deduplicated();
            let cost = QueryCost {
                bytes: parts.memory() as u64,
                spans: whole.len() as u64,
                traces: whole.traces.len() as u64,
            };
            drop(parts.fragments);
            let mut result = job::evaluate_columns(&plan, &whole, &[], handle)?;
            result.merge(correction);
            let summaries = match &result {
                PartialResult::Search(hits) => {
                    let traces = hits.iter().filter_map(|hit| whole.traces.find(hit.trace));
                    traces.map(|trace| whole.trace_summary(trace)).collect()
                }
                PartialResult::Metrics(_) | PartialResult::List(_) => Vec::new(),
            };
            drop(parts.lease);
            Ok(CompletedJob {
                output: JobOutput { result, cost },
                kind: CompletedJobKind::Gathered(summaries),
            })
        })
        .await
}

/// Evaluates a query on its live segment with the index `at`, in the process that has the segment.
pub(crate) async fn query_recent_segment(
    input: Arc<ScheduleInput>,
    at: usize,
    skip: Arc<Vec<TraceFingerprint>>,
) -> Result<JobOutput, QueryError> {
    let (context, plan, handle) = (&input.context, &input.plan, &input.handle);
    let recent = &input.sources.recent[at];
    let query = || match (&recent.location, &recent.mask) {
        (SegmentLocation::Local(segment), None) => {
            let (plan, skip) = (Arc::clone(plan), Arc::clone(&skip));
            query_local_segment(context, segment, plan, skip, handle).boxed()
        }
        (SegmentLocation::Local(_), Some(mask)) => {
            query_visible_spans(context, &recent.location, mask, plan, &skip, handle).boxed()
        }
        // A process of release 0.3.0 cannot apply a mask, so this process fetches its spans.
        (SegmentLocation::Remote(remote), Some(mask)) if !remote.applies_masks => {
            query_visible_spans(context, &recent.location, mask, plan, &skip, handle).boxed()
        }
        (SegmentLocation::Remote(remote), mask) => {
            query_remote_segment(context, remote, mask.as_deref(), plan, &skip, handle).boxed()
        }
    };
    handle.retry_for_memory(query).await
}

/// Evaluates a query in this process on the spans of a live segment that `mask` shows, except for
/// the traces in `skip`.
pub(crate) async fn query_visible_spans(
    context: &RequestContext,
    location: &SegmentLocation,
    mask: &Arc<SpanMask>,
    plan: &Arc<QueryPlan>,
    skip: &Arc<Vec<TraceFingerprint>>,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let (visible, _lease) = read_visible_segment(context, location, mask, handle).await?;
    let (plan, skip) = (Arc::clone(plan), Arc::clone(skip));
    query_local_segment(context, &visible, plan, skip, handle).await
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

/// Evaluates a query on a live segment of another process, except for the traces in `skip`.
async fn query_remote_segment(
    context: &RequestContext,
    remote: &RemoteSegment,
    mask: Option<&SpanMask>,
    plan: &Arc<QueryPlan>,
    skip: &Arc<Vec<TraceFingerprint>>,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let run = wire::encode_plan(plan, skip);
    let request = match mask {
        None => Ask::Run(run),
        Some(mask) => Ask::MaskedRun(MaskedRun {
            run: Some(run),
            rules: encode_mask(mask),
        }),
    };
    let Some(Answer::Run(reply)) = remote.send_request(request, handle).await? else {
        return Ok(JobOutput::empty(plan));
    };

    let cpu = reply.cost.as_ref().map_or(0, |cost| cost.cpu_nanoseconds);
    handle.add_cpu_time(Duration::from_nanos(cpu));
    // A process of release 0.3.0 has Tempo's buckets. It never gets a mask.
    if wire::has_other_buckets(&reply, plan) {
        return query_fetched_traces(context, remote, &remote.traces, plan, skip, handle).await;
    }

    let omits_split_roots = mask.is_none() && wire::omits_split_roots(&reply, plan, skip);
    let mut output = wire::decode_reply(context.workers(), reply, Arc::clone(plan), handle).await?;

    // A process of release 0.3.0 does not test the split traces for root spans.
    if omits_split_roots {
        let split = query_fetched_traces(context, remote, skip, plan, skip, handle).await?;
        output.result.merge(split.result);
    }
    Ok(output)
}

/// Evaluates a query in this process on some `traces` of another process's live segment.
async fn query_fetched_traces(
    context: &RequestContext,
    remote: &RemoteSegment,
    traces: &[TraceFingerprint],
    plan: &Arc<QueryPlan>,
    skip: &Arc<Vec<TraceFingerprint>>,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let spans = remote.fetch_spans(context, traces.to_vec(), handle).await?;
    let mut lease = handle.new_memory_lease();
    lease.resize(spans.memory())?;

    let (plan, skip) = (Arc::clone(plan), Arc::clone(skip));
    query_local_segment(context, &Segment::new(spans), plan, skip, handle).await
}
