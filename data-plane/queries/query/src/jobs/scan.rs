//! Evaluates a query on the row groups of a native block (ADR 113).
//!
//! A job first finds the [relevant rows](crate::plan::scan::RelevantRows), and evaluates the query
//! on them. It then reads the columns that are only shown, from few pages: the exemplars of a
//! [`metrics`] query, or the spans of a [`search`]'s best traces. A list of [`tags`] names needs no
//! values at all.

mod metrics;
mod search;
mod tags;

use std::sync::Arc;

use futures::FutureExt as _;
use takt_store_reader::RowGroupDirectory;

use super::job::{BlockJob, JobOutput, QueryCost};
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::sources::marks::marked_rows;
use crate::sources::row_group::{RowGroupScan, with_row_groups};

/// Runs a job on a stripe of a native block.
pub(super) async fn run(
    job: &Arc<BlockJob>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let scan = |groups| scan_row_groups(job, groups, context, handle).boxed();
    with_row_groups(context, &job.meta, scan).await
}

async fn scan_row_groups(
    job: &Arc<BlockJob>,
    groups: Vec<RowGroupDirectory>,
    context: &RequestContext,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let mut output: Option<JobOutput> = None;

    for (number, group) in (0..)
        .zip(groups)
        .take(job.groups.end)
        .skip(job.groups.start)
    {
        let mut scan = RowGroupScan::open(context, handle, group, None).await?;
        let result = match &*job.plan {
            plan if !scan.has_visible_rows() => PartialResult::empty(plan),
            QueryPlan::Metrics(plan) => {
                let marked = marked_rows(&job.marks, job.meta.stripe_id(), number);
                let compute = metrics::compute(job, plan, marked, &mut scan);
                PartialResult::Metrics(compute.boxed().await?)
            }
            QueryPlan::Search(plan) => {
                PartialResult::Search(search::find(job, plan, &mut scan).boxed().await?)
            }
            QueryPlan::List(plan) => tags::list(job, plan, &mut scan).boxed().await?,
        };

        let cost = QueryCost {
            bytes: scan.bytes_read,
            spans: scan.visible_span_count(),
            traces: scan.group.trace_count(),
        };
        let of_group = JobOutput { result, cost };
        match &mut output {
            Some(output) => output.merge(of_group),
            None => output = Some(of_group),
        }
    }
    Ok(output.unwrap_or_else(|| JobOutput::empty(&job.plan)))
}
