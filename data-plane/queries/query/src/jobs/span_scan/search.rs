//! Searches a stripe through its scan index. The stripe's trace table ranks the matching traces.

use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{ScanRequest, ScannedSpans, TraceDetail};
use takt_engine::TraceHit;
use takt_model::TimeRange;
use takt_trace::{Column, Projection};

use super::{Rows, SpanScan};
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::jobs::job::{BlockJob, evaluate_columns};
use crate::plan::partial_result::PartialResult;
use crate::plan::{CompiledSearch, QueryPlan};

impl SpanScan<'_> {
    /// Returns the best traces with the columns of `shown`, and the split traces that match.
    pub(super) async fn search(
        &mut self,
        search: &CompiledSearch,
        shown: ScanRequest,
    ) -> Result<Vec<TraceHit>, QueryError> {
        let (job, context, handle) = (self.job, self.context, self.handle);
        let request = ScanRequest {
            projection: search.plan.predicate_columns(),
            traces: match search.plan.needs_trace_ids() {
                true => TraceDetail::Ids,
                false => TraceDetail::Numbers,
            },
            ..shown.clone()
        };
        let is_match_likely = !tests_attribute(search) || is_lookup_by_value(&job.plan);
        let worker = |decode| context.workers().spawn(handle, decode);
        let read_table = || context.store().read_trace_table(&job.meta, worker).boxed();
        let early_table = async {
            if is_match_likely {
                Ok(read_table().await?)
            } else {
                Ok(None)
            }
        };
        let rows = Rows::Filtered(takt_engine::column_filters([&search.pipeline]));
        let (found, table) =
            futures::try_join!(self.read(&request, rows, keep_if_any_matches), early_table)?;
        let Some(mut spans) = found else {
            return Ok(Vec::new());
        };
        let table = match table {
            Some(table) => Some(table),
            None => read_table().await?,
        };
        let table =
            table.ok_or_else(|| QueryError::Internal("a stripe has no trace table".to_owned()))?;

        let (own_job, own_table) = (Arc::clone(job), Arc::clone(&table));
        let rank = move |handle: &QueryHandle| {
            own_table.fill_ids_and_times(&spans.traces, &mut spans.columns.traces);
            let (best, split) = own_job.select_traces(&spans.columns, handle)?;
            let rows = best
                .into_iter()
                .flat_map(|trace| spans.columns.trace_rows(trace));
            let mut rows = Vec::from_iter(rows.map(|row| spans.rows[row as usize]));
            rows.sort_unstable();
            Ok((rows, split, Box::new(spans.columns.resources)))
        };
        let (rows, split, resources) = context.workers().run(handle, rank).await?;
        if rows.is_empty() {
            return Ok(split);
        }
        self.resources = resources;
        let show = move |job: &BlockJob, mut spans: ScannedSpans, handle: &QueryHandle| {
            table.fill_ids_and_times(&spans.traces, &mut spans.columns.traces);
            evaluate_columns(&job.plan, &spans.columns, &[], handle)
        };
        let PartialResult::Search(mut hits) = self.read(&shown, Rows::Listed(rows), show).await?
        else {
            return Err(QueryError::Internal(
                "a search gave another kind of result".to_owned(),
            ));
        };
        hits.extend(split);
        Ok(hits)
    }
}

/// Whether a query is a search on span attributes whose stripes the value index chooses.
pub(super) fn is_lookup_by_value(plan: &QueryPlan) -> bool {
    matches!(plan, QueryPlan::Search(search) if tests_attribute(search))
        && !plan.required_value_hashes().is_empty()
}

fn tests_attribute(search: &CompiledSearch) -> bool {
    matches!(search.plan.predicate_columns(), Projection::Only(all) if all.iter().any(|it| matches!(it, Column::Attr(_))))
}

/// Returns `spans` if any of them matches the job's search. Split traces count too, because the job reports those that match.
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
