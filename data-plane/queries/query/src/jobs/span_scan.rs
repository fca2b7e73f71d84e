//! Evaluates a query on single spans through a stripe's scan index, without opening the stripe (ADR 113).
//!
//! A job first filters the columns that the query's conditions need. It then reads the columns that are only shown, from few pages:
//! a [`metrics`] query's exemplars, or the spans of a [`search`]'s best traces.
//!
//! The whole stripe is opened instead in these cases:
//!
//! - The query refers to parents, events, links, an attribute without a scope, or a rare span
//!   attribute.
//! - It needs a column without a dictionary, such as one of booleans, arrays or many distinct
//!   values.
//! - It searches a bucket for an exact value, and tests a span attribute.
//! - The stripe has no scan index, or a part that the scan needs is damaged.

mod metrics;
mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_block::{ColumnScan, ScanIndex, ScanRead, ScanRequest, ScannedSpans, TraceDetail};
use takt_model::TimeRange;
use takt_trace::{Column, ResourceTable};
use takt_traceql::{Field, FieldKind, Filter, Scope};

use super::job::{BlockJob, JobOutput, QueryCost};
use crate::base::error::QueryError;
use crate::base::work::{MemoryLease, QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::sources::columns::EXPANSION;

/// Estimated memory for the decoded columns of one row, in addition to what the size of the fetched pages suggests.
const ROW_BYTES: usize = 24;

struct SpanScan<'a> {
    job: &'a Arc<BlockJob>,
    context: &'a RequestContext,
    handle: &'a QueryHandle,
    index: Arc<ScanIndex>,
    /// Reserves the memory of the last read.
    lease: Option<MemoryLease>,
    /// The resource table of the first read, which the second one need not decode again.
    resources: Box<ResourceTable>,
    bytes_read: u64,
}

/// Whether a query can use the scan index of a stripe whose columns have dictionaries.
fn is_possible(plan: &QueryPlan) -> bool {
    !matches!(plan, QueryPlan::List(_))
        && plan.evaluates_spans_independently()
        && ScanIndex::supports(&plan.columns_for_source(true))
}

/// Runs a job through the scan index of its stripe. Returns `None` if the query or the stripe does not allow that.
pub(super) async fn scan(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<Option<JobOutput>, QueryError> {
    match try_scan(job, context, handle).await {
        // Opening the stripe either gives the same result without the damaged part, or says exactly where the damage is.
        Err(
            error @ (QueryError::Block(_)
            | QueryError::Store(takt_store_reader::Error::Block { .. })),
        ) => {
            tracing::warn!(block = %job.meta.block, %error, "cannot scan a stripe through its scan index; opening the stripe instead");
            Ok(None)
        }
        output => output,
    }
}

async fn try_scan(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<Option<JobOutput>, QueryError> {
    // A value that a search looks up is often an ID, whose column has no dictionary. In a bucket, finding that out costs a round trip.
    let is_lookup =
        context.store().local_directory().is_none() && search::is_lookup_by_value(&job.plan);
    if is_lookup || !is_possible(&job.plan) || !job.groups.contains(&0) {
        return Ok(None);
    }
    // The columns that are only shown must be readable too, or the job would read its stripe twice.
    let shown = ScanRequest {
        projection: match &*job.plan {
            // The summaries of the traces come from the trace table.
            QueryPlan::Search(search) => search.plan.hit_columns(),
            plan => plan.columns_for_source(true),
        },
        resource_keys: resource_keys(&job.plan),
        is_start_coarse: false,
        is_duration_coarse: false,
        traces: TraceDetail::Numbers,
    };
    let Some(index) = context.store().read_scan_index(&job.meta).await? else {
        return Ok(None);
    };
    if index.plan(&shown, Some(Vec::new()))?.is_none() {
        return Ok(None);
    }
    let mut scan = SpanScan {
        job,
        context,
        handle,
        index,
        lease: None,
        resources: Box::default(),
        bytes_read: 0,
    };
    let result = match &*job.plan {
        QueryPlan::Metrics(metrics) => {
            PartialResult::Metrics(scan.compute_metrics(metrics, shown).await?)
        }
        QueryPlan::Search(search) => PartialResult::Search(scan.search(search, shown).await?),
        QueryPlan::List(_) => return Ok(None),
    };
    let cost = QueryCost {
        bytes: scan.bytes_read,
        spans: job.meta.takt.spans,
        traces: job.meta.traces,
    };
    Ok(Some(JobOutput { result, cost }))
}

/// Returns the resource attributes that a query refers to.
fn resource_keys(plan: &QueryPlan) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let mut add = |field: &Field| {
        if let FieldKind::Attribute(Scope::Resource, key) = &field.kind {
            keys.insert(key.to_string());
        }
    };
    match plan {
        QueryPlan::Search(search) => takt_engine::for_each_field(&search.pipeline, &mut add),
        QueryPlan::Metrics(metrics) => {
            for (query, plan) in metrics.queries().into_iter().zip(&metrics.plans) {
                takt_engine::for_each_field(&query.pipeline, &mut add);
                plan.fields_read().into_iter().for_each(&mut add);
            }
        }
        QueryPlan::List(_) => {}
    }
    keys
}

/// The rows that a read decodes.
enum Rows {
    /// Those that pass the filters.
    Filtered(BTreeMap<Column, Filter>),
    Listed(Vec<u32>),
}

impl SpanScan<'_> {
    /// Fetches the columns of `request`, then decodes `rows` and calls `work` on a worker thread.
    async fn read<T: Send + 'static>(
        &mut self,
        request: &ScanRequest,
        rows: Rows,
        work: impl FnOnce(&BlockJob, ScannedSpans, &QueryHandle) -> Result<T, QueryError>
        + Send
        + 'static,
    ) -> Result<T, QueryError> {
        let (filters, rows) = match rows {
            Rows::Filtered(filters) => (filters, None),
            Rows::Listed(rows) => (BTreeMap::new(), Some(rows)),
        };
        let read = self.index.plan(request, rows)?;
        let read = read.ok_or_else(|| {
            QueryError::Internal("a scan needs a column that it did not plan for".to_owned())
        })?;
        let fetched = fetched_bytes(&read);
        let mut lease = self
            .lease
            .take()
            .unwrap_or_else(|| self.handle.new_memory_lease());
        lease.resize(fetched)?;
        let (index, data) = self
            .context
            .store()
            .fetch_scan(&self.job.meta, &read)
            .await?;
        let (job, resources) = (Arc::clone(self.job), std::mem::take(&mut self.resources));
        let run = move |handle: &QueryHandle| {
            lease.resize(
                fetched
                    .saturating_mul(EXPANSION)
                    .max(read.span_count() * ROW_BYTES),
            )?;
            let mut scan = ColumnScan::new(&read, &index, &data, *resources)?;
            for (column, filter) in &filters {
                scan.add_filter(column, |values| {
                    let passing = with_eval_context(TimeRange::ALL, None, handle, |scope| {
                        takt_engine::filter_spans(values, filter, scope)
                    });
                    passing.map(|passing| {
                        (0..)
                            .take(values.len())
                            .map(|row| passing.contains(row))
                            .collect()
                    })
                })?;
            }
            let spans = scan.finish()?;
            let decoded = spans.columns.memory();
            lease.resize(decoded + size_of_val(&spans.rows[..]))?;
            Ok((work(&job, spans, handle)?, decoded, lease))
        };
        let (result, decoded, lease) = self.context.workers().run(self.handle, run).await?;
        self.lease = Some(lease);
        // The second read repeats columns of the first, so only the larger counts.
        self.bytes_read = self.bytes_read.max((fetched + decoded) as u64);
        Ok(result)
    }
}

fn fetched_bytes(read: &ScanRead) -> usize {
    let extents = read.index_extents().into_iter().chain(read.data_extents());
    usize::try_from(extents.map(|it| it.length).sum::<u64>()).unwrap_or(usize::MAX)
}
