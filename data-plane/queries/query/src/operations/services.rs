//! Counts the requests of services and operations, and the calls between services, for the service report (ADR 111).
//!
//! For a block with a rollup or a service summary, the report counts that. A metrics query reads
//! all other spans: each job builds a rollup of its spans and counts that. The report therefore
//! shares the scheduling, label policies, limits and protocol of metrics queries.
//!
//! A rollup counts the part of a split trace as if it were whole. The query subtracts those parts again, and counts the whole trace.
//!
//! The job cache has the counts of stored spans, so a repeated report counts little more than the new spans (ADR 111).

use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::{BlockKey, BlockMeta};
use takt_engine::{GroupStepValues, PartialMetrics};
use takt_model::{TenantId, TimeRange};
use takt_trace::rollup::RollupDetailLevel;

use super::series::{extrapolate_by_default, prepare_extrapolation, route_metrics};
use crate::base::error::QueryError;
use crate::base::response::QueryResponse;
use crate::base::work::{QueryHandle, buffered_in_order, with_eval_context};
use crate::executor::context::RequestContext;
use crate::jobs::job::JobOutput;
use crate::jobs::job_cache::{JobCacheEntry, group_blocks_with_rollups};
use crate::jobs::rollups::{EncodedRollup, read_block_rollups};
use crate::merge::{MergedResult, QueryExecution};
use crate::plan::partial_result::PartialResult;
use crate::plan::services::{
    ServiceReportQuery, ServiceSpanCounter, build_count_query, remove_cancelled_counts,
    remove_zero_counts,
};
use crate::plan::{self, QueryPlan};
use crate::sources::stripes::IndexPartitionsByTenant;
use crate::sources::{QuerySources, list_sources_for_plan};

/// Number of [groups of blocks](group_blocks_with_rollups) that are counted concurrently.
const CONCURRENT_GROUPS: usize = 4;
/// Maximum number of blocks of a group whose rollups are in memory together.
const ROLLUP_BATCH: usize = 16;

/// The merged counts of all sources, with one group for each
/// [`ServiceReportKey`](plan::services::report_key::ServiceReportKey).
#[derive(Debug)]
pub struct ServiceReportCounts {
    counts: QueryResponse<PartialMetrics>,
    /// Keeps the memory of the counts reserved.
    run: QueryExecution,
}

impl ServiceReportCounts {
    /// Returns the groups without their counts, and releases the memory that their query has reserved.
    #[must_use]
    pub fn into_group_keys(mut self) -> QueryResponse<PartialMetrics> {
        for group in &mut self.counts.message.groups {
            group.cells = GroupStepValues::Counts(Vec::new());
        }
        self.counts
    }

    /// Like [`map`](Self::map), but also returns the counts, so that the caller can convert them again.
    ///
    /// # Errors
    /// When the query is cancelled.
    pub async fn map_and_keep<T: Send + 'static>(
        self,
        context: &RequestContext,
        convert: impl FnOnce(&QueryResponse<PartialMetrics>) -> T + Send + 'static,
    ) -> Result<(T, Self), QueryError> {
        let Self { counts, run } = self;
        let convert = move |_: &QueryHandle| Ok((convert(&counts), counts));
        let (converted, counts) = context.workers().run(run.handle(), convert).await?;
        Ok((converted, Self { counts, run }))
    }

    /// Converts the counts on a worker thread, as part of their query.
    ///
    /// # Errors
    /// When the query is cancelled.
    pub async fn map<T: Send + 'static>(
        self,
        context: &RequestContext,
        convert: impl FnOnce(QueryResponse<PartialMetrics>) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        let Self { counts, run } = self;
        let convert = move |_: &QueryHandle| Ok(convert(counts));
        context.workers().run(run.handle(), convert).await
    }
}

/// Counts requests and calls from rollups and spans.
///
/// # Errors
/// When the filter is invalid, no block can be read, or the query exceeds a limit.
pub async fn count_spans_by_service(
    context: &RequestContext,
    tenants: &[TenantId],
    request: ServiceReportQuery<'_>,
) -> Result<ServiceReportCounts, QueryError> {
    let executor = context.executor();
    let mut missing = Vec::new();
    let routes = route_metrics(context, tenants, &mut missing)?;
    if routes.local.is_empty() {
        executor.ensure_tenants_in_local_cell(tenants)?;
    }
    missing.extend(routes.remote.iter().map(|(cell, _)| {
        let cell = cell.name();
        format!("the spans in cell `{cell}` are not included; send the request to that cell")
    }));
    let tenants = &routes.local[..];
    let mut query = build_count_query(request)?;
    extrapolate_by_default(&mut query);
    let mut warnings = prepare_extrapolation(context, tenants, &mut query, &routes)?;
    warnings.extend(request.filter.into_iter().flat_map(takt_traceql::warnings));
    let plan = plan::compile_without_exemplars(context.settings(), &query, request.interval())?;
    let plan = plan
        .with_restriction(!context.has_full_access(tenants))
        .with_pruning(context.read_limit(tenants).allows_pruning());
    let plan = Arc::new(plan);

    let (mut sources, running) = Box::pin(list_sources_for_plan(context, tenants, &plan)).await?;
    let stored = count_spans_in_rollups(context, &plan, &mut sources, running.handle());
    let stored = Box::pin(stored).await?;
    let mut run = QueryExecution::from_sources(context, tenants, plan, (sources, running));
    run.merge_output(stored).await?;
    while run.advance().await? {}
    run.record_cost();
    missing.extend(run.partial_reasons()?);
    warnings.append(&mut run.progress.warnings);

    let MergedResult::Merged(PartialResult::Metrics(partials)) = &mut run.result else {
        let why = "internal error: a service report ran as a search query";
        return Err(QueryError::Internal(why.to_owned()));
    };
    let mut partial = partials.pop().unwrap_or_default();
    remove_cancelled_counts(&mut partial);
    let counts = QueryResponse {
        warnings,
        ..QueryResponse::new(partial, missing)
    };
    Ok(ServiceReportCounts { counts, run })
}

/// Counts the blocks that have a readable rollup, and adds them to [`QuerySources::rolled_up`].
async fn count_spans_in_rollups(
    context: &RequestContext,
    plan: &Arc<QueryPlan>,
    sources: &mut QuerySources,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let mut jobs = Vec::new();
    for blocks in group_blocks_with_rollups(sources, plan) {
        jobs.push(count_block_group(context, plan, blocks, &sources.partitions, handle).boxed());
    }
    let (mut total, mut lease) = (JobOutput::empty(plan), handle.new_memory_lease());
    let mut results = buffered_in_order(jobs, CONCURRENT_GROUPS);
    while let Some((output, counted)) = results.try_next().await? {
        sources.rolled_up.extend(counted);
        total.result.merge(output.result);
        total.cost += output.cost;
        lease.resize_waiting(total.result.memory()).await?;
    }
    Ok(total)
}

/// Adds up the rollups of `blocks`, unless the job cache has their sum. Also returns the blocks whose rollups were readable.
async fn count_block_group(
    context: &RequestContext,
    plan: &Arc<QueryPlan>,
    blocks: Vec<Arc<BlockMeta>>,
    partitions: &IndexPartitionsByTenant,
    handle: &QueryHandle,
) -> Result<(JobOutput, Vec<BlockKey>), QueryError> {
    let (mut total, mut counted) = (JobOutput::empty(plan), Vec::new());
    let entry = JobCacheEntry::for_rollups(plan, &blocks, partitions);
    let (Some(counter), Some(entry)) = (plan.service_counter(), entry) else {
        return Ok((total, counted));
    };
    if let Some(cached) = entry.get(context).await {
        return Ok((cached, blocks.iter().map(|meta| meta.key()).collect()));
    }
    let mut lease = handle.new_memory_lease();
    for batch in blocks.chunks(ROLLUP_BATCH) {
        let mut rollups =
            Box::pin(read_block_rollups(context, handle, batch, partitions, plan)).await;
        let encoded_bytes: usize = rollups.values().map(EncodedRollup::size).sum();
        lease
            .resize_waiting(encoded_bytes + total.result.memory())
            .await?;
        let mut jobs = Vec::new();
        for meta in batch {
            let Some(rollup) = rollups.remove(&meta.key()) else {
                continue;
            };
            let job = move || {
                let (counter, meta, rollup) = (counter.clone(), Arc::clone(meta), rollup.clone());
                let count = move |handle: &QueryHandle| {
                    let output = count_spans_in_rollup(&counter, &rollup, &meta, handle)?;
                    Ok(output.map(|output| (meta.key(), output)))
                };
                context.workers().run(handle, count).boxed()
            };
            jobs.push(handle.retry_for_memory(job).boxed());
        }
        let mut results = buffered_in_order(jobs, context.settings().workers);
        while let Some(result) = results.try_next().await? {
            if let Some((block, output)) = result {
                counted.push(block);
                total.result.merge(output.result);
                total.cost += output.cost;
                lease
                    .resize_waiting(encoded_bytes + total.result.memory())
                    .await?;
            }
        }
    }
    remove_zero_counts(&mut total.result);
    if counted.len() == blocks.len() {
        entry.insert(context, &total).await;
    }
    Ok((total, counted))
}

/// Counts one rollup. Returns `None` if it is undecodable or lacks service data; the query then reads the block's spans.
fn count_spans_in_rollup(
    counter: &ServiceSpanCounter,
    encoded: &EncodedRollup,
    meta: &BlockMeta,
    handle: &QueryHandle,
) -> Result<Option<JobOutput>, QueryError> {
    let rollup = match encoded.decode_for_report(counter, meta) {
        Ok(rollup) if rollup.detail == RollupDetailLevel::Full => rollup,
        Ok(_) => return Ok(None),
        Err(error) => {
            tracing::warn!(block = %meta.block, %error, "cannot decode a rollup; reading the block's spans instead");
            return Ok(None);
        }
    };
    let mut lease = handle.new_memory_lease();
    lease.resize(2 * rollup.memory())?;
    let count = with_eval_context(TimeRange::ALL, None, handle, |scope| {
        counter.count_from_rollup(&rollup, scope)
    });
    Ok(Some(JobOutput::from_rollup(vec![count?], encoded, meta)))
}
