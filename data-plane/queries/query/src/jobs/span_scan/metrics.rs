//! Computes a metrics query through a stripe's scan index, and then takes its exemplars from a few pages with matches.

use std::collections::{BTreeMap, BTreeSet};

use takt_block::{ScanIndex, ScanRequest, ScannedSpans, TraceDetail};
use takt_engine::metrics::{compute_partial_without_exemplars, select_exemplars};
use takt_engine::{Bitmap, EvalAborted, EvalContext, MetricsPlan, PartialMetrics};
use takt_model::TimeRange;
use takt_trace::span_groups::mix_bits;
use takt_trace::{Column, Projection, SpanColumns};
use takt_traceql::{Filter, Pipeline};

use super::{Rows, SpanScan};
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::jobs::job::{BlockJob, skip_bitmap};
use crate::plan::CompiledMetrics;

impl SpanScan<'_> {
    /// Returns a partial result for each plan. `shown` has the columns that the exemplars need.
    pub(super) async fn compute_metrics(
        &mut self,
        metrics: &CompiledMetrics,
        shown: ScanRequest,
    ) -> Result<Vec<PartialMetrics>, QueryError> {
        let plans = || metrics.plans.iter();
        let request = ScanRequest {
            projection: plans()
                .map(|it| it.columns_without_exemplars(true))
                .fold(Projection::only([]), Projection::union),
            resource_keys: shown.resource_keys.clone(),
            is_start_coarse: metrics.interval.has_whole_seconds() && !metrics.options.by_end_time,
            is_duration_coarse: !plans().any(MetricsPlan::needs_exact_durations),
            traces: if !self.job.skip.is_empty() || plans().any(MetricsPlan::needs_trace_ids) {
                TraceDetail::Ids
            } else if metrics.options.extrapolate {
                // The margin of error depends on how many matches each trace has.
                TraceDetail::Numbers
            } else {
                TraceDetail::None
            },
        };
        let has_exemplars = plans().any(|it| it.max_exemplars() > 0);
        let max_pages = metrics.exemplar_pages;
        let count = move |job: &BlockJob, spans: ScannedSpans, handle: &QueryHandle| {
            let each = evaluate_plans(
                job,
                &spans.columns,
                handle,
                compute_partial_without_exemplars,
            )?;
            let (partials, counted): (Vec<PartialMetrics>, Vec<Bitmap>) = each.into_iter().unzip();
            let stripe = job.meta.stripe_id();
            let seed = mix_bits(stripe.block.0.as_u64_pair().1 ^ u64::from(stripe.number));
            let rows = if has_exemplars {
                exemplar_rows(&spans.rows, &counted, max_pages, seed)
            } else {
                Vec::new()
            };
            Ok((partials, rows, Box::new(spans.columns.resources)))
        };
        let (mut partials, rows, resources) = self
            .read(&request, Rows::Filtered(column_filters(metrics)), count)
            .await?;
        if !rows.is_empty() {
            self.resources = resources;
            let request = ScanRequest {
                traces: TraceDetail::Ids,
                ..shown
            };
            let select = |job: &BlockJob, spans: ScannedSpans, handle: &QueryHandle| {
                evaluate_plans(job, &spans.columns, handle, select_exemplars)
            };
            let exemplars = self.read(&request, Rows::Listed(rows), select).await?;
            for (partial, exemplars) in partials.iter_mut().zip(exemplars) {
                partial.exemplars = exemplars;
            }
        }
        Ok(partials)
    }
}

/// Returns the filters that a scan can apply without changing the result.
fn column_filters(metrics: &CompiledMetrics) -> BTreeMap<Column, Filter> {
    match &metrics.access_filter {
        // Confidence bounds and the `sample` hint also depend on the spans that do not match.
        _ if metrics.options.bound.is_some() || metrics.options.sample.is_some() => BTreeMap::new(),
        // The cost of filtering by the query would reveal the values of hidden spans.
        Some(visible) => takt_engine::column_filters([&Pipeline::from_filter(visible.clone())]),
        None => takt_engine::column_filters(metrics.queries().into_iter().map(|it| &it.pipeline)),
    }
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

/// Returns those of a stripe's `rows` that are in up to `max_pages` pages for each plan. `counted` has the positions in `rows` that each
/// plan has counted.
fn exemplar_rows(rows: &[u32], counted: &[Bitmap], max_pages: usize, seed: u64) -> Vec<u32> {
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
    chosen
        .into_iter()
        .flat_map(|page| &rows[pages[page].clone()])
        .copied()
        .collect()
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
