//! Counts the requests of services and operations, and the calls between services, for the service report (ADR 111).
//!
//! For a block with a rollup, the report counts the rollup. A metrics query reads all other spans: each job builds a rollup of
//! its spans and counts that. The report therefore shares the scheduling, label policies, limits and protocol of metrics queries.
//!
//! A rollup counts the part of a split trace as if it were whole. The query subtracts those parts again, and counts the whole trace.
//!
//! The job cache has the counts of stored spans, so a repeated report counts little more than the new spans (ADR 111).

use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::{BlockKey, BlockMeta};
use takt_engine::{GroupStepValues, PartialMetrics, SteppedTimeRange};
use takt_model::{TenantId, TimeRange};
use takt_trace::rollup::RollupDetailLevel;
use takt_trace::services::ServiceName;
use takt_trace::span_groups::MINUTE;
use takt_traceql::{Filter, Query};

use super::series::{prepare_extrapolation, route_metrics};
use crate::base::error::QueryError;
use crate::base::response::QueryResponse;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::jobs::job::{JobOutput, PartialResult, with_eval_context};
use crate::jobs::job_cache::{JobCacheEntry, group_blocks_with_rollups};
use crate::jobs::rollups::{EncodedRollup, read_block_rollups};
use crate::merge::{MergedResult, QueryExecution};
use crate::plan::services::ServiceSpanCounter;
use crate::plan::{self, QueryPlan};
use crate::sources::stripes::IndexPartitionsByTenant;
use crate::sources::{QuerySources, list_sources_for_plan};

/// Number of [groups of blocks](group_blocks_with_rollups) that are counted concurrently.
const CONCURRENT_GROUPS: usize = 4;
/// Maximum number of blocks of a group whose rollups are in memory together.
const ROLLUP_BATCH: usize = 16;

/// Minimum count to report. Smaller counts are rounding errors from subtracting split traces, because a span weighs at least 1.
const MIN_COUNT: f64 = 0.01;

/// The services that a report is about. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceSelection {
    /// Limits the report to the services with this name, and adds their operations, versions and error groups.
    pub service: Option<String>,
    /// Limits the report to this namespace. An empty string selects the services without a namespace.
    pub namespace: Option<String>,
    /// Limits the report to this environment. Spans without an environment belong to every environment.
    pub environment: Option<String>,
}

impl ServiceSelection {
    /// Whether the name and the namespace of a service are selected.
    #[must_use]
    pub fn includes(&self, service: ServiceName<'_>) -> bool {
        self.service.as_deref().is_none_or(|it| it == service.name)
            && self
                .namespace
                .as_deref()
                .is_none_or(|it| it == service.namespace)
    }
}

/// The spans that [`count_spans_by_service`] counts. Times are minutes since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub struct ServiceReportQuery<'a> {
    pub selection: &'a ServiceSelection,
    /// A spanset filter in TraceQL.
    pub filter: Option<&'a str>,
    /// Start of the previous period, which ends at `start`.
    pub previous_start: u32,
    pub start: u32,
    pub end: u32,
    pub step: u32,
    /// Whether to count a *timeline*: a time series for each service, endpoint, call, queue and error group, in coarse
    /// duration buckets. The selection's service and namespace have no effect on it.
    pub is_timeline: bool,
}

impl ServiceReportQuery<'_> {
    /// Checks the filter without reading any spans.
    ///
    /// # Errors
    /// When the filter is invalid.
    pub fn validate(self) -> Result<(), QueryError> {
        build_count_query(self).map(drop)
    }

    /// Returns the steps of both periods.
    fn interval(self) -> SteppedTimeRange {
        let nanos = |minutes: u32| u64::from(minutes) * MINUTE;
        SteppedTimeRange {
            start: nanos(self.previous_start),
            end: nanos(self.end),
            step: nanos(self.step),
        }
    }
}

/// The merged counts of all sources, with one group for each [`ServiceReportKey`](plan::services::report_key::ServiceReportKey).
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
    let mut warnings = prepare_extrapolation(context, tenants, &mut query, &routes)?;
    warnings.extend(request.filter.into_iter().flat_map(takt_traceql::warnings));
    let plan = plan::compile_without_exemplars(context, &query, request.interval())?;
    let plan = Arc::new(plan);

    let timer = executor.metrics().slowest.start_timer(tenants, &plan);
    let (mut sources, running) = Box::pin(list_sources_for_plan(context, tenants, &plan)).await?;
    let stored = count_spans_in_rollups(context, &plan, &mut sources, running.handle());
    let stored = Box::pin(stored).await?;
    let mut run = QueryExecution::from_sources(context, tenants, plan, (sources, running), timer);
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

fn build_count_query(request: ServiceReportQuery<'_>) -> Result<Query, QueryError> {
    let filter = match request.filter {
        Some(text) => takt_traceql::parse_filter(text)
            .map_err(|error| QueryError::Query(error.explain(text)))?,
        None => Filter { expr: None },
    };
    let (mut query, _) = plan::parse_query(&format!("{filter} | count_over_time()"))?;
    query.hints = ServiceSpanCounter::hints(request);
    Ok(query)
}

/// Counts the blocks that have a readable rollup, and adds them to [`QuerySources::rolled_up`].
///
/// Under a label policy, `sources` has only segments of visible spans and no blocks, so no rollup is read.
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
    let cache = &context.executor().state().dispatch.cache;
    if let Some(cached) = cache.get(context, &entry).await {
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
        cache.insert(context, entry, &total).await;
    }
    Ok((total, counted))
}

/// Returns a result that cancels the counts of `result` when the two are merged.
pub(crate) fn negate_counts(mut result: PartialResult) -> PartialResult {
    if let PartialResult::Metrics(partials) = &mut result {
        for group in partials.iter_mut().flat_map(|it| &mut it.groups) {
            if let GroupStepValues::Counts(cells) = &mut group.cells {
                cells.iter_mut().for_each(|(_, count)| *count = -*count);
            }
        }
    }
    result
}

/// Removes the cells and groups whose counts were [cancelled](negate_counts).
fn remove_cancelled_counts(partial: &mut PartialMetrics) {
    retain_counts(partial, |count| count >= MIN_COUNT);
}

/// Makes a result small for the job cache. Most counts of a split trace cancel those of its parts.
pub(crate) fn remove_zero_counts(result: &mut PartialResult) {
    if let PartialResult::Metrics(partials) = result {
        for partial in partials {
            retain_counts(partial, |count| count != 0.0);
        }
    }
}

/// Adds up the counts of each cell, and keeps the cells whose count passes `keep`.
fn retain_counts(partial: &mut PartialMetrics, keep: impl Fn(f64) -> bool) {
    partial.normalize();
    partial.groups.retain_mut(|group| match &mut group.cells {
        GroupStepValues::Counts(cells) => {
            cells.retain(|(_, count)| keep(*count));
            !cells.is_empty()
        }
        _ => true,
    });
}

/// Counts one rollup. Returns `None` if it is undecodable or lacks service data; the query then reads the block's spans.
fn count_spans_in_rollup(
    counter: &ServiceSpanCounter,
    encoded: &EncodedRollup,
    meta: &BlockMeta,
    handle: &QueryHandle,
) -> Result<Option<JobOutput>, QueryError> {
    let rollup = match encoded.decode_detail(meta) {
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
