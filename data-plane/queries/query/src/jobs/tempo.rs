//! Evaluates a query on the row groups of a block in Tempo's formats, which are read by whole
//! traces.

use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::BlockReader;

use super::job::{BlockJob, JobOutput, QueryCost, evaluate_columns};
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::sources::columns::load_columns;
use crate::sources::mask::{visible_spans, with_mask_columns};

/// Runs a job on a block in one of Tempo's formats.
pub(super) async fn run(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let opened = context.store().open_cached(&job.meta).await?;

    let mut output = JobOutput::empty(&job.plan);
    for group in job.groups.start..job.groups.end.min(opened.group_count()) {
        let scan = scan_row_group(job, context, &opened, group, handle);
        output.merge(scan.boxed().await?);
    }
    Ok(output)
}

async fn scan_row_group(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    opened: &Arc<BlockReader>,
    group: usize,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let mask = context.span_mask(&job.meta.tenant).cloned();
    let mut shown = job.plan.columns();
    if let Some(mask) = &mask {
        shown = with_mask_columns(shown, mask);
    }
    let mut lease = handle.new_memory_lease();
    let mut cost = QueryCost {
        bytes: 0,
        spans: opened.group_span_count(group).into(),
        traces: opened.row_group_trace_range(group).len() as u64,
    };

    // A search needs the columns that it only shows if the row group has a match.
    if let QueryPlan::Search(search) = &*job.plan
        && mask.is_none()
        && let tested = search.plan.predicate_columns()
        && tested != shown
    {
        let columns = load_columns(context, opened, group, &tested, handle, &mut lease).await?;
        cost.bytes += columns.memory() as u64;

        let job = Arc::clone(job);
        let select = move |handle: &QueryHandle| job.select_traces(&columns, handle);
        let (best, split) = context.workers().run(handle, select).await?;
        if best.is_empty() {
            let result = PartialResult::Search(split);
            return Ok(JobOutput { result, cost });
        }
    }

    let columns = load_columns(context, opened, group, &shown, handle, &mut lease).await?;
    cost.bytes += columns.memory() as u64;

    let job = Arc::clone(job);
    let evaluate = move |handle: &QueryHandle| {
        let Some(mask) = mask else {
            let result = evaluate_columns(&job.plan, &columns, &job.skip, handle)?;
            return Ok(JobOutput { result, cost });
        };
        let visible = visible_spans(&columns, &mask, handle)?;
        lease.resize(columns.memory() + visible.memory())?;
        let result = evaluate_columns(&job.plan, &visible, &job.skip, handle)?;
        cost.spans = visible.len() as u64;
        Ok(JobOutput { result, cost })
    };
    context.workers().run(handle, evaluate).await
}
