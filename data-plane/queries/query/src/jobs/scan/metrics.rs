//! Computes a metrics query on a row group, and then takes its exemplars from a few pages with
//! matches.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use takt_block::{ScanIndex, ScanRequest, ScannedSpans, TraceDetail};
use takt_engine::metrics::{compute_partial_without_exemplars, select_exemplars};
use takt_engine::{Bitmap, EvalAborted, EvalContext, MetricsPlan, PartialMetrics};
use takt_model::TimeRange;
use takt_trace::rollup::DurationPrecision;
use takt_trace::span_groups::mix_bits;
use takt_trace::{Column, Projection, SpanColumns};
use takt_traceql::MetricsFunction;

use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::jobs::job::{BlockJob, evaluate_columns, skip_bitmap};
use crate::plan::CompiledMetrics;
use crate::plan::partial_result::PartialResult;
use crate::plan::scan::{QueryFields, RelevantRows, SpanConditions};
use crate::sources::row_group::{RowGroupRead, RowGroupScan};

/// Returns a partial result for each of the query's plans, without the ascending `marked` rows.
pub(super) async fn compute(
    job: &Arc<BlockJob>,
    metrics: &CompiledMetrics,
    marked: Vec<u32>,
    scan: &mut RowGroupScan<'_>,
) -> Result<Vec<PartialMetrics>, QueryError> {
    let fields = QueryFields::of_plan(&job.plan);
    let mut read = prepare_read(job, metrics, &fields, scan).await?;
    read.rows.excluded.clone_from(&marked);
    if read.is_empty() {
        return Ok(Vec::from_iter(
            metrics.plans.iter().map(MetricsPlan::empty_partial),
        ));
    }

    let own_job = Arc::clone(job);
    if metrics.services.is_some() || metrics.plans.iter().all(|it| it.max_exemplars() == 0) {
        let count = move |spans: ScannedSpans, handle: &QueryHandle| match evaluate_columns(
            &own_job.plan,
            &spans.columns,
            &own_job.skip,
            handle,
        )? {
            PartialResult::Metrics(partials) => Ok(partials),
            _ => Err(QueryError::Internal(
                "a metrics query gave another kind of result".to_owned(),
            )),
        };
        return scan.read(read, count).await;
    }

    let max_pages = metrics.exemplar_pages;
    let count = move |spans: ScannedSpans, handle: &QueryHandle| {
        let count = compute_partial_without_exemplars;
        let each = evaluate_plans(&own_job, &spans.columns, handle, count)?;
        let (partials, counted): (Vec<PartialMetrics>, Vec<Bitmap>) = each.into_iter().unzip();
        Ok((
            partials,
            exemplar_rows(&own_job, &spans, &counted, max_pages),
        ))
    };
    let (mut partials, mut rows) = scan.read(read, count).await?;
    if rows.is_empty() {
        return Ok(partials);
    }

    let columns = without_unit_weights(job, job.plan.columns_for_source(true));
    let request = fields.request(columns, TraceDetail::Ids);
    if request.projection.has(&Column::Parent) {
        rows = scan.group.trace_bounds().whole_traces(&rows);
    }
    let mut read =
        RowGroupRead::new(request, Some(rows)).with_trace_table(fields.needs_trace_table());
    read.rows.excluded = marked;
    let job = Arc::clone(job);
    let select = move |spans: ScannedSpans, handle: &QueryHandle| {
        evaluate_plans(&job, &spans.columns, handle, select_exemplars)
    };
    for (partial, exemplars) in partials.iter_mut().zip(scan.read(read, select).await?) {
        partial.exemplars = exemplars;
    }
    Ok(partials)
}

/// Prepares the read of the rows and columns that the counts depend on.
async fn prepare_read(
    job: &BlockJob,
    metrics: &CompiledMetrics,
    fields: &QueryFields,
    scan: &mut RowGroupScan<'_>,
) -> Result<RowGroupRead, QueryError> {
    if metrics.services.is_some() {
        let request = ScanRequest::new(job.plan.columns_for_source(true));
        return Ok(RowGroupRead::new(request, None).with_trace_table(true));
    }

    let queries = metrics.queries();
    let pipelines = if metrics.options.depends_on_unmatched_spans() {
        Vec::new()
    } else {
        Vec::from_iter(queries.iter().map(|query| &query.pipeline))
    };

    let request = request_for_counts(job, metrics, fields);
    let conditions = takt_engine::span_conditions(pipelines.iter().copied());
    let mut functions = queries.iter().map(|query| &query.function);
    let is_comparison = functions.any(|it| matches!(it, MetricsFunction::Compare(_)));

    // `compare()` counts all attributes of the matching spans, but few columns of their relatives.
    let read = if is_comparison && !conditions.is_empty() {
        let matching = scan.select(None, &SpanConditions::new(conditions)).await?;
        let bounds = scan.group.trace_bounds();
        let mut read = RowGroupRead::new(request, Some(bounds.whole_traces(&matching)));

        let counts_roots = metrics.plans.iter().any(MetricsPlan::is_for_ranking);
        if !counts_roots && !fields.tests_any_attribute() {
            read.rows.with_all_attributes = Some(matching);
        }
        read
    } else {
        let needs_relatives = request.projection.has(&Column::Parent) || fields.needs_roots();
        let relevant = RelevantRows::new(&pipelines, needs_relatives);
        scan.prepare(request, &relevant).await?
    };
    Ok(read.with_trace_table(fields.needs_trace_table()))
}

fn request_for_counts(
    job: &BlockJob,
    metrics: &CompiledMetrics,
    fields: &QueryFields,
) -> ScanRequest {
    let plans = || metrics.plans.iter();
    let columns = plans().map(|plan| plan.columns_without_exemplars(true));
    let columns = without_unit_weights(job, columns.fold(Projection::only([]), Projection::union));
    let is_estimate = columns.has(&Column::Rest) || metrics.options.bound.is_some();

    let traces = if fields.needs_trace_table() {
        TraceDetail::Numbers
    } else if !job.skip.is_empty() || plans().any(MetricsPlan::needs_trace_ids) {
        TraceDetail::Ids
    } else if is_estimate || !metrics.evaluates_spans_independently() {
        // The margin of error of an estimate depends on how many matches each trace has.
        TraceDetail::Numbers
    } else {
        TraceDetail::None
    };

    let precision = plans().map(MetricsPlan::duration_precision).max();
    ScanRequest {
        is_start_coarse: !plans().any(MetricsPlan::needs_exact_starts),
        duration_precision: precision.unwrap_or(DurationPrecision::Exact),
        ..fields.request(columns, traces)
    }
}

/// Removes the trace states from `columns` if all spans of the job's stripe have the weight 1.
fn without_unit_weights(job: &BlockJob, mut columns: Projection) -> Projection {
    if job.meta.takt.is_unweighted
        && let Projection::Only(named) = &mut columns
    {
        named.remove(&Column::Rest);
    }
    columns
}

/// Calls `work` for each of the job's plans, without the job's split traces.
fn evaluate_plans<T>(
    job: &BlockJob,
    columns: &SpanColumns,
    handle: &QueryHandle,
    work: fn(&SpanColumns, &MetricsPlan, &EvalContext<'_>) -> Result<T, EvalAborted>,
) -> Result<Vec<T>, QueryError> {
    let skip = skip_bitmap(columns, &job.skip);
    with_eval_context(TimeRange::ALL, skip.as_ref(), handle, |scope| {
        job.plan
            .metrics_plans()
            .iter()
            .map(|plan| work(columns, plan, scope))
            .collect()
    })
}

/// Returns the rows of `spans` that are in up to `max_pages` pages for each plan. `counted` has the
/// spans that each plan has counted.
fn exemplar_rows(
    job: &BlockJob,
    spans: &ScannedSpans,
    counted: &[Bitmap],
    max_pages: usize,
) -> Vec<u32> {
    let stripe = job.meta.stripe_id();
    let seed = mix_bits(stripe.block.0.as_u64_pair().1 ^ u64::from(stripe.number));

    let rows = &spans.rows;
    let first_of =
        |page: usize| rows.partition_point(|row| (*row as usize) < page * ScanIndex::PAGE_ROWS);
    let page_count = rows
        .last()
        .map_or(0, |last| *last as usize / ScanIndex::PAGE_ROWS + 1);
    let pages = Vec::from_iter((0..page_count).map(|page| first_of(page)..first_of(page + 1)));
    let choose = |counted: &Bitmap| {
        let matches = pages
            .iter()
            .map(|page| counted.count_in(page.clone()) as u64);
        choose_pages(&Vec::from_iter(matches), max_pages, seed)
    };
    let chosen = BTreeSet::from_iter(counted.iter().flat_map(choose));

    // A query on whole traces must see the same spans of a trace again.
    let is_by_trace = !job.plan.evaluates_spans_independently();
    let traces = &spans.columns.trace;
    let mut selected = Vec::new();
    let mut next = 0;
    for Range { mut start, mut end } in chosen.into_iter().map(|page| pages[page].clone()) {
        if is_by_trace {
            let first = traces[start];
            let last = traces[end - 1];
            start = traces.partition_point(|trace| *trace < first);
            end = traces.partition_point(|trace| *trace <= last);
        }
        selected.extend_from_slice(&rows[start.max(next)..end]);
        next = end;
    }
    selected
}

/// Chooses up to `max` pages, in ascending order, given the number of `matches` in each. If more pages have matches, a page's
/// probability is proportional to its matches, up to 1.
fn choose_pages(matches: &[u64], max: usize, seed: u64) -> Vec<usize> {
    let mut pages = Vec::from_iter((0..matches.len()).filter(|page| matches[*page] > 0));
    if pages.len() > max {
        // Take the pages of evenly spaced matches, from a random offset.
        let interval = matches.iter().sum::<u64>().div_ceil(max as u64);
        let mut passed = seed % interval;
        pages.retain(|page| {
            let before = passed / interval;
            passed += matches[*page];
            passed / interval > before
        });
    }
    pages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_chosen_in_proportion_to_their_matches() {
        let matches = [0, 6, 0, 1, 3, 0];
        assert_eq!(choose_pages(&matches, 3, 0), [1, 3, 4]);
        let mut chosen = [0; 6];
        for seed in 0..10 {
            let [page] = choose_pages(&matches, 1, seed)[..] else {
                panic!("seed {seed} does not choose one page");
            };
            chosen[page] += 1;
            assert!((1..=2).contains(&choose_pages(&matches, 2, seed).len()));
        }
        assert_eq!(chosen, matches);
    }
}
