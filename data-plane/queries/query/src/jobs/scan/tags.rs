//! Lists the tag names or values of a row group.

use std::sync::Arc;

use takt_block::{ScannedSpans, TraceDetail};
use takt_engine::predicate_columns;
use takt_model::TimeRange;
use takt_trace::{Column, Projection};
use takt_traceql::Pipeline;

use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::jobs::job::{BlockJob, evaluate_columns, skip_bitmap};
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::plan::scan::{QueryFields, RelevantRows};
use crate::plan::tag_list::{TagListQuery, TagListTarget, name_columns, names_from_keys};
use crate::sources::row_group::{RowGroupRead, RowGroupScan};

pub(super) async fn list(
    job: &Arc<BlockJob>,
    list: &TagListQuery,
    scan: &mut RowGroupScan<'_>,
) -> Result<PartialResult, QueryError> {
    let TagListTarget::Names(scope) = list.target else {
        return list_values(job, list, scan).await;
    };

    let rows = matching_rows(job, list, scan).await?;
    if rows.as_ref().is_some_and(Vec::is_empty) {
        return Ok(PartialResult::empty(&job.plan));
    }

    let store = scan.context.store();
    let keys = store.read_key_names(&scan.group, rows.as_deref()).await?;
    if !keys.is_superset {
        let empty = list.empty_result();
        let convert = move |_: &QueryHandle| Ok(empty.with_names(names_from_keys(scope, &keys)));
        let result = scan.context.workers().run(scan.handle, convert).await?;
        return Ok(PartialResult::List(result));
    }

    // Only the values show which of the keys these spans have.
    let request = QueryFields::of_plan(&job.plan).uniform_request(name_columns(scope));
    let limits = list.limits;
    let find = move |spans: ScannedSpans, handle: &QueryHandle| {
        with_eval_context(TimeRange::ALL, None, handle, |context| {
            takt_engine::tag_names(&spans.columns, scope, None, limits, context)
        })
    };
    let names = scan.read(RowGroupRead::new(request, rows), find).await?;
    Ok(PartialResult::List(list.empty_result().with_names(names)))
}

async fn list_values(
    job: &Arc<BlockJob>,
    list: &TagListQuery,
    scan: &mut RowGroupScan<'_>,
) -> Result<PartialResult, QueryError> {
    let fields = QueryFields::of_plan(&job.plan);
    let read = prepare(job, list, &fields, list.columns(), scan).await?;
    if read.is_empty() {
        return Ok(PartialResult::empty(&job.plan));
    }

    let job = Arc::clone(job);
    let has_traces = read.needs_trace_table;
    let find = move |spans: ScannedSpans, handle: &QueryHandle| match &*job.plan {
        _ if spans.rows.is_empty() => Ok(PartialResult::empty(&job.plan)),
        QueryPlan::List(list) if !has_traces => {
            with_eval_context(TimeRange::ALL, None, handle, |context| {
                list.scan_columns(&spans.columns, context)
                    .map(PartialResult::List)
            })
        }
        plan => evaluate_columns(plan, &spans.columns, &job.skip, handle),
    };
    scan.read(read, find).await
}

/// Returns the visible rows that pass the filter and the time range, or `None` if all rows of the
/// stripe do. Under a label policy that is unknown, because a stripe can have other row groups.
async fn matching_rows(
    job: &Arc<BlockJob>,
    list: &TagListQuery,
    scan: &mut RowGroupScan<'_>,
) -> Result<Option<Vec<u32>>, QueryError> {
    if list.filter.is_none() && !depends_on_traces(job, list) {
        return Ok(scan.visible_rows());
    }

    let filter = list.filter.clone().unwrap_or_default();
    let fields = QueryFields::of_filter(Some(&filter));
    let read = prepare(job, list, &fields, predicate_columns(&filter), scan).await?;
    if read.is_empty() {
        return Ok(Some(Vec::new()));
    }

    let job = Arc::clone(job);
    let has_traces = read.needs_trace_table;
    let find = move |spans: ScannedSpans, handle: &QueryHandle| {
        if spans.rows.is_empty() {
            return Ok(Some(Vec::new()));
        }

        let (window, skip) = if has_traces {
            (job.plan.window(), skip_bitmap(&spans.columns, &job.skip))
        } else {
            (TimeRange::ALL, None)
        };
        let passing = with_eval_context(window, skip.as_ref(), handle, |context| {
            takt_engine::filter_spans(&spans.columns, &filter, context)
        })?;
        Ok(Some(
            passing.iter().map(|at| spans.rows[at as usize]).collect(),
        ))
    };
    scan.read(read, find).await
}

/// Prepares a read of `columns` for the rows that may pass the filter.
async fn prepare(
    job: &BlockJob,
    list: &TagListQuery,
    fields: &QueryFields,
    columns: Projection,
    scan: &mut RowGroupScan<'_>,
) -> Result<RowGroupRead, QueryError> {
    let pipeline = Pipeline::from_filter(list.filter.clone().unwrap_or_default());
    let needs_relatives = columns.has(&Column::Parent) || fields.needs_roots();
    let relevant = RelevantRows::new(&[&pipeline], needs_relatives);

    let needs_table = depends_on_traces(job, list) || fields.needs_trace_table();
    let traces = if needs_table {
        TraceDetail::Numbers
    } else {
        TraceDetail::None
    };

    let read = scan
        .prepare(fields.request(columns, traces), &relevant)
        .await?;
    Ok(read.with_trace_table(needs_table))
}

/// Whether the job must leave out traces, because they are split or outside the time range.
fn depends_on_traces(job: &BlockJob, list: &TagListQuery) -> bool {
    !job.meta.is_within(list.window) || !job.plan.evaluates_spans_independently()
}
