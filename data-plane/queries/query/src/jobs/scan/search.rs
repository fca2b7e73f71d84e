//! Searches a row group. The stripe's trace table ranks the matching traces.

use std::sync::Arc;

use takt_block::{ScannedSpans, TraceDetail};
use takt_engine::TraceHit;
use takt_model::TimeRange;
use takt_trace::{Column, Projection};

use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::jobs::job::{BlockJob, evaluate_columns};
use crate::plan::partial_result::PartialResult;
use crate::plan::scan::{QueryFields, RelevantRows};
use crate::plan::{CompiledSearch, QueryPlan};
use crate::sources::row_group::{RowGroupRead, RowGroupScan};

/// The outcome of ranking the matching traces of a row group.
#[derive(Debug, Default)]
struct Ranking {
    /// The relevant rows of the best traces, in ascending order.
    rows: Vec<u32>,
    /// The split traces that match, which the query evaluates as a whole.
    split: Vec<TraceHit>,
}

/// Returns the best traces of a row group, and the split traces that match in it.
pub(super) async fn find(
    job: &Arc<BlockJob>,
    search: &CompiledSearch,
    scan: &mut RowGroupScan<'_>,
) -> Result<Vec<TraceHit>, QueryError> {
    let fields = QueryFields::of_plan(&job.plan);
    let Ranking { mut rows, split } = rank_traces(job, search, &fields, scan).await?;
    if rows.is_empty() {
        return Ok(split);
    }

    let shown = search.plan.hit_columns();
    if shown.has(&Column::Parent) {
        rows = scan.group.trace_bounds().whole_traces(&rows);
    }
    let request = fields.request(shown, TraceDetail::Numbers);
    let read = RowGroupRead::new(request, Some(rows)).with_trace_table(true);

    let plan = Arc::clone(&job.plan);
    let show = move |spans: ScannedSpans, handle: &QueryHandle| {
        evaluate_columns(&plan, &spans.columns, &[], handle)
    };
    let PartialResult::Search(mut hits) = scan.read(read, show).await? else {
        let reason = "a search gave another kind of result";
        return Err(QueryError::Internal(reason.to_owned()));
    };

    hits.extend(split);
    Ok(hits)
}

async fn rank_traces(
    job: &Arc<BlockJob>,
    search: &CompiledSearch,
    fields: &QueryFields,
    scan: &mut RowGroupScan<'_>,
) -> Result<Ranking, QueryError> {
    let tested = search.plan.predicate_columns();
    let needs_relatives = tested.has(&Column::Parent) || fields.needs_roots();
    let relevant = RelevantRows::new(&[&search.pipeline], needs_relatives);

    // In a bucket, fetching the trace table with the columns saves a round trip if they match.
    let is_match_likely = !tests_attribute(&tested) || !job.plan.required_value_hashes().is_empty();
    let is_remote = scan.context.store().local_directory().is_none();
    let needs_table = is_remote && is_match_likely || fields.needs_trace_table();

    let request = fields.request(tested, TraceDetail::Numbers);
    let read = scan.prepare(request, &relevant).await?;
    if read.is_empty() {
        return Ok(Ranking::default());
    }

    let own_job = Arc::clone(job);
    if needs_table {
        let rank = move |spans: ScannedSpans, handle: &QueryHandle| rank(&own_job, &spans, handle);
        return scan.read(read.with_trace_table(true), rank).await;
    }

    let test = move |spans, handle: &QueryHandle| keep_if_any_matches(&own_job, spans, handle);
    let Some(spans) = scan.read(read, test).await? else {
        return Ok(Ranking::default());
    };

    let job = Arc::clone(job);
    let rank = move |spans: ScannedSpans, handle: &QueryHandle| rank(&job, &spans, handle);
    scan.add_trace_table(spans, rank).await
}

fn rank(job: &BlockJob, spans: &ScannedSpans, handle: &QueryHandle) -> Result<Ranking, QueryError> {
    if spans.rows.is_empty() {
        return Ok(Ranking::default());
    }

    let (best, split) = job.select_traces(&spans.columns, handle)?;
    let positions = best.iter().flat_map(|it| spans.columns.trace_rows(*it));
    let mut rows = Vec::from_iter(positions.map(|at| spans.rows[at as usize]));
    rows.sort_unstable();
    Ok(Ranking { rows, split })
}

fn tests_attribute(columns: &Projection) -> bool {
    let is_attribute = |it: &Column| matches!(it, Column::Attr(_) | Column::EventAttr(_));
    matches!(columns, Projection::Only(columns) if columns.iter().any(is_attribute))
}

/// Returns `spans` if any of them matches the job's search. Split traces count too, because the job
/// reports those that match.
fn keep_if_any_matches(
    job: &BlockJob,
    spans: ScannedSpans,
    handle: &QueryHandle,
) -> Result<Option<ScannedSpans>, QueryError> {
    let (QueryPlan::Search(search), false) = (&*job.plan, spans.rows.is_empty()) else {
        return Ok(None);
    };

    let has_match = with_eval_context(TimeRange::ALL, None, handle, |scope| {
        takt_engine::has_match(&spans.columns, &search.plan, scope)
    })?;
    Ok(has_match.then_some(spans))
}
