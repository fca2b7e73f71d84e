//! Metrics queries: computes time series, or one value per series, from the matching spans.
//!
//! If one tenant of a query uses sampling, the spans of all of its tenants count with their
//! weights.

mod undercount;

use std::ops::Range;
use std::sync::Arc;

use takt_cells::TenantsByCell;
use takt_engine::{
    ConfidenceBound, MetricsPlan, PartialMetrics, Series, SteppedTimeRange, Value, evaluate,
};
use takt_model::{RequestCategory, TenantId, TimeRange, UnixNano};
use takt_traceql::{Hint, HintName, MetricsExpr, MetricsFunction, Query, QueryBody, Static};
use takt_wire::tempopb::{
    Exemplar, InstantSeries, PartialStatus, QueryInstantResponse, QueryRangeResponse, Sample,
    TimeSeries,
};

use super::cells::{
    CellSeries, PendingCellRequests, merge, query_other_cells_batch, route_to_cells,
};
use super::search::{CROSS_CELL_WARNING, respond};
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::request;
use crate::base::request::parameters::Parameters;
use crate::base::response::extend_unique;
use crate::base::work::{MemoryLease, QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::merge::{MergedResult, QueryExecution};
use crate::plan::hints::{self, EXTRAPOLATE, PRECISE};
use crate::plan::partial_result::PartialResult;
use crate::plan::{self, CompiledMetrics, QueryPlan};
use undercount::Undercount;

/// The hint that selects the lower or upper bound of the confidence interval.
const BOUND: &str = HintName::Bound.name();
const WEIGHTED_WARNING: &str = "traces are sampled, so these values are estimates: each kept span is weighted by the inverse of its sample rate";
const SALTED_WARNING: &str = "a sampling policy sets `hash_salt`, so Takt cannot estimate how many traces that policy dropped; the counts do not include those dropped traces";
const NO_BASE_RATE_WARNING: &str = "no sampling policy keeps a fraction of all traces, so Takt cannot estimate how many traces match no policy; those traces are missing from the counts and the confidence intervals";
const GAPS_WARNING: &str = "a step has no value if it has too few kept traces for a confidence interval of the quantile; if values are missing, use a longer step";
const TWO_CELLS_WARNING: &str = "these values include the cell in `routing.read_also`; spans that were mirrored between the two cells are counted twice";
const TEMPO_CELL_WARNING: &str = "another cell runs Tempo, which counts only integers and durations, by powers of two, so its part of these values is a rough estimate";
/// Memory reserved per byte of samples. An 8-byte sample also takes 16 bytes in the message and
/// about 50 as text.
const SAMPLE_EXPANSION: usize = 10;
/// Memory reserved per byte of labels and exemplars. The message and its text each have a copy.
const LABEL_EXPANSION: usize = 4;

/// A running metrics query.
#[derive(Debug)]
pub struct MetricsRun {
    context: RequestContext,
    run: QueryExecution,
    /// The requests to other cells, for series that can be merged into the local result.
    remote: PendingCellRequests<Vec<CellSeries<QueryRangeResponse>>>,
    /// Reasons for a partial result that were already known when the query was planned.
    missing: Vec<String>,
    request: request::MetricsRequest,
    warnings: Vec<String>,
    /// Whether the local samples of a complete step are final. They are not if another cell adds to them, or if the limit on
    /// series may remove them. Nor are they if spans count at their end, because a very long span
    /// can end after the time by which its block is sorted. A stream cannot withdraw a sample.
    can_stream_samples: bool,
    /// Whether values that give the same Prometheus label are one series.
    has_text_labels: bool,
    /// The samples at or after this time have already been streamed.
    sent_from: UnixNano,
    /// Reserves the memory of the latest response.
    response_lease: Option<MemoryLease>,
}

/// Evaluates a metrics query as time series.
///
/// # Errors
/// When the query is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn query_range(
    context: &RequestContext,
    tenants: &[TenantId],
    request: request::MetricsRequest,
) -> Result<QueryRangeResponse, QueryError> {
    let mut run = plan_metrics(context, tenants, request).await?;
    while run.advance().await? {}
    run.finish_range().await
}

/// Evaluates a metrics query as one value per series.
///
/// # Errors
/// As [`query_range`].
#[tracing::instrument(level = "debug", skip_all)]
pub async fn query_instant(
    context: &RequestContext,
    tenants: &[TenantId],
    request: request::MetricsRequest,
) -> Result<QueryInstantResponse, QueryError> {
    let mut run = plan_metrics(context, tenants, request).await?;
    while run.advance().await? {}
    Ok(to_instant(run.finish_range().await?))
}

/// Like [`query_instant`], for a rule. Values that give the same Prometheus label are one series,
/// before any comparison, `topk` or arithmetic applies.
///
/// # Errors
/// As [`query_range`].
#[tracing::instrument(level = "debug", skip_all)]
pub async fn query_with_text_labels(
    context: &RequestContext,
    tenants: &[TenantId],
    request: request::MetricsRequest,
) -> Result<QueryInstantResponse, QueryError> {
    let mut run = plan_metrics(context, tenants, request).await?;
    run.has_text_labels = true;
    while run.advance().await? {}
    Ok(to_instant(run.finish_range().await?))
}

/// Parses and plans a metrics query. [`MetricsRun::advance`] executes it.
///
/// # Errors
/// As [`query_range`].
pub async fn plan_metrics(
    context: &RequestContext,
    tenants: &[TenantId],
    request: request::MetricsRequest,
) -> Result<MetricsRun, QueryError> {
    let (mut query, mut warnings) = plan::parse_query(&request.query)?;
    let context = &context.apply_dropped_hint(&query);
    warnings.extend(hints::normalize(&mut query));
    let mut missing = Vec::new();
    let routes = route_metrics(context, tenants, &mut missing)?;
    let parts = remote_query_parameters(&query, &request);
    warnings.extend(prepare_extrapolation(
        context, tenants, &mut query, &routes,
    )?);
    let window = request.aligned_window();
    let interval = SteppedTimeRange {
        start: window.start.0,
        end: window.end.0,
        step: request.step,
    };
    let max_groups = context.settings().metrics.max_groups;
    let options = plan::metrics_options(&query, request.exemplars as usize, max_groups);
    let metrics = CompiledMetrics::new(&takt_traceql::optimise(query), interval, options)?;
    let plan = QueryPlan::Metrics(metrics);
    if routes.cell_count() > 1 && !plan.evaluates_spans_independently() {
        warnings.push(CROSS_CELL_WARNING.to_owned());
    }
    if routes.has_tenant_in_two_cells {
        warnings.push(TWO_CELLS_WARNING.to_owned());
    }
    let remote = if request.instant {
        let end = nanos_to_millis(window.end.0);
        let to_range = move |part: CellSeries<QueryInstantResponse>| CellSeries {
            response: merge::instant_to_range(end, part.response),
            has_fine_buckets: part.has_fine_buckets,
        };
        query_other_cells_batch(context, &routes, "/api/metrics/query", parts, to_range)
    } else {
        let path = "/api/metrics/query_range";
        query_other_cells_batch(context, &routes, path, parts, std::convert::identity)
    };
    let run = QueryExecution::start(context, &routes.local, plan).await?;
    Ok(MetricsRun {
        run,
        remote,
        missing,
        context: context.clone(),
        warnings,
        can_stream_samples: routes.remote.is_empty()
            && request.max_series == 0
            && !options.by_end_time,
        request,
        has_text_labels: false,
        sent_from: UnixNano::MAX,
        response_lease: None,
    })
}

/// Adds the `extrapolate` hint for sampled tenants and for confidence bounds, unless the query sets it.
pub(crate) fn enable_extrapolation(
    context: &RequestContext,
    tenants: &[TenantId],
    query: &mut Query,
) {
    let view = context.executor().view();
    let is_sampled = tenants
        .iter()
        .any(|tenant| view.sampling.may_have_weighted_spans(tenant));
    if is_sampled || query.hint(BOUND).is_some() {
        extrapolate_by_default(query);
    }
}

/// Adds the `extrapolate` hint, unless the query sets it. Analyses do this in every tenant, because
/// a sender that lowers its sample rate must not look like a loss of traffic.
pub(crate) fn extrapolate_by_default(query: &mut Query) {
    if query.hint(EXTRAPOLATE).is_none() {
        query.hints.push(Hint {
            name: EXTRAPOLATE.to_owned(),
            value: Static::Bool(true),
        });
    }
}

/// Calls [`enable_extrapolation`], and returns the warnings about extrapolated values. Rejects a `bound` hint whose result would be wrong.
pub(crate) fn prepare_extrapolation(
    context: &RequestContext,
    tenants: &[TenantId],
    query: &mut Query,
    routes: &TenantsByCell,
) -> Result<Vec<String>, InvalidRequest> {
    enable_extrapolation(context, tenants, query);
    let executor = context.executor();
    let view = executor.view();
    let mut sets = tenants
        .iter()
        .filter_map(|tenant| view.sampling.tail_policies(tenant));
    let is_weighed =
        sets.clone().next().is_some() && query.hint(EXTRAPOLATE) == Some(&Static::Bool(true));
    let is_salted = sets.clone().any(|set| set.uses_salted_hash());
    let warnings = match (query.hint(BOUND), is_salted) {
        (None, true) => is_weighed.then_some(SALTED_WARNING),
        (None, false) => is_weighed.then_some(WEIGHTED_WARNING),
        (Some(_), true) => return Err(InvalidRequest::message(SALTED_WARNING)),
        (Some(_), _) if !routes.remote.is_empty() => {
            return Err(InvalidRequest::message(
                "the `bound` hint is not supported for queries that involve other cells; query each cell separately",
            ));
        }
        (Some(Static::String(name)), _) if ConfidenceBound::from_name(name).is_some() => {
            has_quantile(query).then_some(GAPS_WARNING)
        }
        (Some(_), _) => {
            return Err(InvalidRequest::message(
                r#"the `bound` hint must be "lower" or "upper""#,
            ));
        }
    };
    let is_short = is_weighed && sets.any(|set| !set.can_keep_any_trace(executor.now()));
    let warnings = warnings
        .into_iter()
        .chain(is_short.then_some(NO_BASE_RATE_WARNING));
    Ok(warnings.map(str::to_owned).collect())
}

/// Chooses the cells for a metrics query. If one cell mirrors another, skips the cells that receive no new spans.
pub(crate) fn route_metrics(
    context: &RequestContext,
    tenants: &[TenantId],
    missing: &mut Vec<String>,
) -> Result<TenantsByCell, QueryError> {
    let routes = route_to_cells(context, tenants, RequestCategory::Metrics)?;
    if routes.cell_count() < 2 || !routes.has_mirror {
        return Ok(routes);
    }
    let why = "one cell has copies of another cell's spans (`routing.mirror_cell`), so a query of both cells would count these spans twice";
    let homes = context.executor().cells().primary_cells(tenants)?;
    if homes.cell_count() > 1 {
        let text =
            format!("the tenants are in several cells, and {why}; query one tenant at a time");
        return Err(InvalidRequest::message(text).into());
    }
    missing.push(format!(
        "the cells in `routing.read_also` were skipped: {why}"
    ));
    Ok(homes)
}

impl MetricsRun {
    /// Executes one step. Returns false when the query is complete.
    pub async fn advance(&mut self) -> Result<bool, QueryError> {
        self.remote.poll_while_running(self.run.advance()).await
    }

    /// Waits for the other cells, and merges their series into the local result.
    async fn merge_remote_results(&mut self, missing: &mut Vec<String>) -> Result<(), QueryError> {
        let replies = self.remote.collect_responses(missing).await?;
        let answers = Vec::from_iter(replies.into_iter().map(|reply| reply.message));
        if answers.is_empty() {
            return Ok(());
        }
        for QueryRangeResponse {
            status, message, ..
        } in answers.iter().flatten().map(|part| &part.response)
        {
            // Several parts of a query may report the same reason or warning.
            if *status == i32::from(PartialStatus::Partial) {
                extend_unique(missing, vec![message.clone()]);
            } else if !message.is_empty() {
                extend_unique(&mut self.warnings, vec![format!("another cell: {message}")]);
            }
        }
        let question = Arc::clone(self.run.query_plan());
        let read = move |handle: &QueryHandle| {
            let metrics = require_metrics(&question)?;
            let (mut partial_result, mut lease) =
                (PartialResult::empty(&question), handle.new_memory_lease());
            let (mut bytes, mut is_cut, mut is_rough) = (0, false, false);
            for parts in answers {
                let has_fine_buckets = parts.iter().all(|it| it.has_fine_buckets);
                let mut parts = parts.into_iter().map(|part| {
                    let series = part.response.series.into_iter();
                    let series =
                        series.map(|series| merge::to_engine_series(series, metrics.interval));
                    series.collect::<Vec<_>>()
                });
                let mut partials = Vec::new();
                for plan in &metrics.plans {
                    let (mut partial, cut) = plan.partial_from_series(&mut parts);
                    is_rough |= !has_fine_buckets && plan.spread_tempo_buckets(&mut partial);
                    bytes += partial.memory();
                    is_cut |= cut;
                    lease.resize(bytes)?;
                    partials.push(partial);
                }
                partial_result.merge(PartialResult::Metrics(partials));
            }
            Ok((partial_result, is_cut, is_rough, lease))
        };
        let handle = self.run.handle();
        let (partial_result, is_cut, is_rough, lease) =
            self.context.workers().run(handle, read).await?;
        if is_rough {
            self.warnings.push(TEMPO_CELL_WARNING.to_owned());
        }
        if is_cut {
            missing.push("some attributes have many distinct values, and another cell returned only the most frequent ones, so the counts of less frequent values may be too low".to_owned());
        }
        if let MergedResult::Merged(sum) = &mut self.run.result {
            sum.merge(partial_result);
        }
        self.run.handle().retain_lease(lease);
        Ok(())
    }

    /// Returns the complete result.
    pub async fn finish_range(&mut self) -> Result<QueryRangeResponse, QueryError> {
        self.run.record_cost();
        let mut missing = self.run.partial_reasons()?;
        self.merge_remote_results(&mut missing).await?;
        missing.append(&mut self.missing);
        // The query asks for a sample, so these notices do not mean that data is missing.
        let mut sample_notices = Vec::new();
        if let MergedResult::Merged(PartialResult::Metrics(partials)) = &self.run.result {
            missing.extend(partials.iter().filter_map(group_limit_notice));
            if let QueryPlan::Metrics(metrics) = &**self.run.query_plan()
                && metrics.options.sample.is_some()
            {
                sample_notices.extend(partials.iter().map(sampling_notice));
            }
            self.warnings.extend(extrapolation_error_warning(partials));

            for undercount in partials.iter().filter_map(Undercount::of) {
                match undercount.is_negligible() {
                    true => self.warnings.push(undercount.to_string()),
                    false => missing.push(undercount.to_string()),
                }
            }
        }
        let max = self.request.max_series as usize;
        let (series, cut) = self.build_series(max, 0..u64::MAX).await?;
        if cut {
            missing.push(format!(
                "Response exceeds maximum series limit of {max}, a partial response is returned. Warning: the accuracy of each individual value is not guaranteed."
            ));
        }
        self.context.check_missing_data(&missing)?;
        missing.append(&mut sample_notices);
        let status = if missing.is_empty() {
            PartialStatus::Complete
        } else {
            PartialStatus::Partial
        };
        missing.extend(self.warnings.iter().cloned());
        missing.extend(self.run.progress.warnings.iter().cloned());
        Ok(QueryRangeResponse {
            series,
            metrics: Some(respond::to_search_metrics(&self.run.progress)),
            status: status.into(),
            message: missing.join("; "),
            step: self.request.step,
        })
    }

    /// Returns the progress, and the samples that have become final since the last call.
    pub async fn next_range_update(&mut self) -> Result<QueryRangeResponse, QueryError> {
        let mut reply = QueryRangeResponse {
            metrics: Some(respond::to_search_metrics(&self.run.progress)),
            step: self.request.step,
            ..QueryRangeResponse::default()
        };
        if let QueryPlan::Metrics(metrics) = &**self.run.query_plan()
            && metrics.plans.iter().any(MetricsPlan::ranks_over_all_steps)
        {
            return Ok(reply);
        }
        let complete_from = self.run.progress.complete_from;
        let Some(complete_from) = complete_from.filter(|_| self.can_stream_samples) else {
            return Ok(reply);
        };
        let step = self.request.step;
        // A sample's timestamp is the end of its step, and the sample is final only if the whole step is complete.
        let first = complete_from.0.saturating_add(step).next_multiple_of(step);
        (reply.series, _) = self.build_series(0, first..self.sent_from.0).await?;
        reply
            .series
            .retain(|shown| !shown.samples.is_empty() || !shown.exemplars.is_empty());
        self.sent_from = UnixNano(self.sent_from.0.min(first));
        Ok(reply)
    }

    /// Builds up to `max` series (0 means no limit) from the result so far, with the samples whose timestamps are in `within`.
    /// Also returns whether `max` truncated the list. Runs on a worker thread.
    async fn build_series(
        &mut self,
        max: usize,
        within: Range<u64>,
    ) -> Result<(Vec<TimeSeries>, bool), QueryError> {
        let MergedResult::Merged(PartialResult::Metrics(partials)) = &mut self.run.result else {
            return Ok(Default::default());
        };
        let mut partials = std::mem::take(partials);
        self.response_lease = None;
        let plan = Arc::clone(self.run.query_plan());
        let has_text_labels = self.has_text_labels;
        let make = move |handle: &QueryHandle| {
            let metrics = require_metrics(&plan)?;
            partials.iter_mut().for_each(PartialMetrics::normalize);
            if has_text_labels {
                for (plan, partial) in metrics.plans.iter().zip(partials.iter_mut()) {
                    plan.merge_groups_by_text(partial);
                }
            }
            let mut series = with_eval_context(TimeRange::ALL, None, handle, |scope| {
                evaluate(&metrics.expr, &metrics.plans, &partials, scope)
            })?;
            let cut = max > 0 && series.len() > max;
            if cut {
                series.truncate(max);
            }
            let mut lease = handle.new_memory_lease();
            lease.resize(series.iter().map(response_memory).sum())?;
            let series = series.into_iter();
            let shown = series.map(|series| to_time_series(series, metrics.interval, &within));
            Ok((partials, (shown.collect(), cut), lease))
        };
        let handle = self.run.handle();
        let (partials, made, lease) = self.context.workers().run(handle, make).await?;
        self.run.result = MergedResult::Merged(PartialResult::Metrics(partials));
        self.response_lease = Some(lease);
        Ok(made)
    }
}

/// Estimates the memory that a series needs until its response has been sent.
fn response_memory(series: &Series) -> usize {
    let samples = size_of_val(&series.samples[..]);
    let rest = series.memory().saturating_sub(samples);
    samples * SAMPLE_EXPANSION + rest * LABEL_EXPANSION
}

fn require_metrics(plan: &QueryPlan) -> Result<&CompiledMetrics, QueryError> {
    match plan {
        QueryPlan::Metrics(metrics) => Ok(metrics),
        QueryPlan::Search(_) | QueryPlan::List(_) => Err(QueryError::Internal(
            "internal error: time series were requested from a search query".to_owned(),
        )),
    }
}

/// Returns the requests for another cell: each metrics query of the expression, rewritten so that its series can be merged.
fn remote_query_parameters(query: &Query, request: &request::MetricsRequest) -> Vec<Parameters> {
    let mut parts = Vec::new();
    if let QueryBody::Metrics(expr) = &query.body {
        expr.for_each_query(&mut |one| {
            let mut hints = query.hints.clone();
            // A quantile is computed from a histogram, which has fine buckets only on request.
            if matches!(one.function, MetricsFunction::QuantileOverTime(..))
                && query.hint(PRECISE).is_none()
            {
                hints.push(Hint {
                    name: PRECISE.to_owned(),
                    value: Static::Bool(true),
                });
            }
            let mergeable = takt_engine::metrics::to_mergeable_queries(one);
            parts.extend(mergeable.into_iter().map(|part| (part, hints.clone())));
        });
    }

    let parts = parts.into_iter().map(|(part, hints)| {
        let part = Query {
            body: QueryBody::Metrics(MetricsExpr::Query(part)),
            order: None,
            hints,
        };
        let request = request::MetricsRequest {
            query: part.to_string(),
            ..request.clone()
        };
        request.parameters()
    });
    parts.collect()
}

/// Converts a series to its response form, keeping the samples and exemplars whose timestamps are in `within`.
fn to_time_series(series: Series, interval: SteppedTimeRange, within: &Range<u64>) -> TimeSeries {
    let samples = (1_u64..)
        .zip(series.samples)
        .map(|(at, value)| (interval.start + at * interval.step, value))
        .filter(|(moment, value)| !value.is_nan() && within.contains(moment));
    let exemplars = series.exemplars.into_iter();
    let labels = series
        .labels
        .into_iter()
        .map(|(key, value)| (key, value.unwrap_or_else(|| Value::String(NIL.to_owned()))));
    TimeSeries {
        labels: respond::to_key_values(labels.collect()),
        samples: samples
            .map(|(moment, value)| Sample {
                timestamp_ms: nanos_to_millis(moment),
                value,
            })
            .collect(),
        exemplars: exemplars
            .filter(|exemplar| within.contains(&exemplar.time))
            .map(|exemplar| Exemplar {
                labels: respond::to_key_values(exemplar.labels),
                value: exemplar.value,
                timestamp_ms: nanos_to_millis(exemplar.time),
            })
            .collect(),
    }
}

fn has_quantile(query: &Query) -> bool {
    let mut has = false;
    if let QueryBody::Metrics(expr) = &query.body {
        expr.for_each_query(&mut |one| {
            has |= matches!(one.function, MetricsFunction::QuantileOverTime(..))
        });
    }
    has
}

/// Returns a warning with the largest margin of error among the extrapolated queries of an expression.
fn extrapolation_error_warning(partials: &[PartialMetrics]) -> Option<String> {
    let errors = partials
        .iter()
        .filter_map(|partial| partial.sampling.extrapolation_error());
    let percent = 100.0 * errors.reduce(f64::max)?;
    Some(format!(
        r#"the estimated number of matching spans has a margin of error of {percent:.1} % at 95 % confidence; for the confidence interval of counts and quantiles at each step, add `with (bound="lower")` or `with (bound="upper")`"#
    ))
}

/// Returns the reason for a partial result if a limit on the number of groups was exceeded.
fn group_limit_notice(partial: &PartialMetrics) -> Option<String> {
    partial.groups_truncated.then(|| {
        format!(
            "the query exceeds the limit of {} groups, so some groups are missing: group by an attribute with fewer values",
            partial.limits.groups
        )
    })
}

/// Returns the notice for a query that requested sampling. Its counts are estimates even if the sample contains every trace.
fn sampling_notice(partial: &PartialMetrics) -> String {
    let sampling = partial.sampling;
    if sampling.skipped == 0 {
        return "the query requested sampling, so the values are estimates with an unknown margin of error".to_owned();
    }
    let error = match sampling.relative_error().map(|error| error * 100.0) {
        Some(percent) => format!("counts are within {percent:.2} % at 95 % confidence"),
        None => "the margin of error is unknown".to_owned(),
    };
    format!(
        "the query requested sampling: {} of {} spans were read, and {error}",
        sampling.sampled,
        sampling.sampled + sampling.skipped
    )
}

/// Converts a range response to an instant response, which has the last value of each series.
pub fn to_instant(range: QueryRangeResponse) -> QueryInstantResponse {
    let last = |series: TimeSeries| {
        let value = series.samples.last()?.value;
        Some(InstantSeries {
            labels: series.labels,
            value,
        })
    };
    QueryInstantResponse {
        series: range.series.into_iter().filter_map(last).collect(),
        metrics: range.metrics,
        status: range.status,
        message: range.message,
    }
}

/// The text that represents a label without a value.
pub(crate) const NIL: &str = "nil";

fn nanos_to_millis(nanos: u64) -> i64 {
    i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX)
}
