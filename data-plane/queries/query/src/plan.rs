//! Plans a query. It is compiled once into a [`QueryPlan`], which is then evaluated on every
//! source. This stage does no I/O.

pub(crate) mod access_filter;
pub(crate) mod hints;
pub(crate) mod partial_result;
pub(crate) mod prune;
pub(crate) mod scan;
pub(crate) mod services;
pub(crate) mod split_traces;
pub(crate) mod tag_list;

use std::sync::Arc;

use takt_block::BlockMeta;
use takt_engine::{MetricsOptions, MetricsPlan, SearchOptions, SearchPlan, SteppedTimeRange};
use takt_model::{TimeRange, UnixNano};
use takt_store_reader::splits::SplitScope;
use takt_trace::Projection;
use takt_traceql::{
    Field, FieldKind, Filter, Hint, Intrinsic, MetricsExpr, MetricsFunction, MetricsQuery,
    Pipeline, Query, QueryBody, SpansetExpr, Stage, Static,
};

use self::hints::{EXEMPLAR_PAGES, EXTRAPOLATE, RANKING};
use self::services::ServiceSpanCounter;
use self::tag_list::{TagListQuery, TagListTarget};
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::settings::Settings;

/// Approximate number of pages from which a query takes exemplars, unless it reads more stripes than that.
const EXEMPLAR_PAGES_PER_QUERY: u64 = 32;

/// Parses TraceQL, and returns the query with the parser's warnings.
pub(crate) fn parse_query(text: &str) -> Result<(Query, Vec<String>), QueryError> {
    takt_traceql::parse_with_warnings(text).map_err(|error| QueryError::Query(error.explain(text)))
}

/// A compiled query, which is evaluated on each source.
#[derive(Debug)]
pub(crate) enum QueryPlan {
    Search(CompiledSearch),
    Metrics(CompiledMetrics),
    /// A list of tag names, or of the values of one tag.
    List(TagListQuery),
}

#[derive(Debug)]
pub(crate) struct CompiledSearch {
    /// Canonical TraceQL.
    pub(crate) text: String,
    pub(crate) pipeline: Pipeline,
    pub(crate) plan: SearchPlan,
    pub(crate) options: SearchOptions,
    pub(crate) window: TimeRange,
    /// Whether the search can test each span without the other spans of its trace.
    pub(crate) evaluates_spans_independently: bool,
    /// Whether the search may skip stripes because of the values that they have.
    pub(crate) may_prune: bool,
}

#[derive(Debug)]
pub(crate) struct CompiledMetrics {
    /// Canonical TraceQL.
    pub(crate) text: String,
    pub(crate) expr: MetricsExpr,
    hints: Vec<Hint>,
    /// Whether the caller has a label policy. The query must then not use rollups, which count
    /// hidden spans.
    pub(crate) is_restricted: bool,
    /// Whether the query may skip stripes because of the values that they have.
    may_prune: bool,
    /// One plan for each metrics query of the expression, from left to right.
    pub(crate) plans: Vec<MetricsPlan>,
    pub(crate) interval: SteppedTimeRange,
    pub(crate) options: MetricsOptions,
    /// Maximum number of pages of each stripe from which a scan takes exemplars.
    pub(crate) exemplar_pages: usize,
    /// The span counter of a service report. If set, it evaluates the spans instead of `plans`.
    pub(crate) services: Option<Box<ServiceSpanCounter>>,
}

impl CompiledSearch {
    pub(crate) fn new(
        query: &Query,
        window: TimeRange,
        options: SearchOptions,
    ) -> Result<Self, QueryError> {
        let QueryBody::Search(pipeline) = &query.body else {
            return Err(InvalidRequest::message(
                "this is a metrics query: send it to /api/metrics/query_range or /api/metrics/query",
            )
            .into());
        };
        let mut plan = SearchPlan::new(pipeline);
        if query.hint(EXTRAPOLATE) == Some(&Static::Bool(true)) {
            plan = plan.with_sampling_probability();
        }
        if query.hint(hints::SCOPED_KEYS) == Some(&Static::Bool(true)) {
            plan = plan.with_scoped_keys();
        }
        if let Some(refusal) = plan.validation_error() {
            return Err(
                InvalidRequest::message(format!("invalid TraceQL query: {refusal}")).into(),
            );
        }
        Ok(Self {
            text: query.to_string(),
            pipeline: pipeline.clone(),
            plan,
            options,
            window,
            evaluates_spans_independently: only_filters_spans(
                pipeline,
                takt_engine::reads_only_own_span,
            ),
            may_prune: true,
        })
    }

    /// Whether this search on single spans tests for roots, for which release 0.3.0 needs whole traces.
    pub(crate) fn is_search_for_roots(&self) -> bool {
        self.evaluates_spans_independently
            && !only_filters_spans(&self.pipeline, filter_reads_only_own_span)
    }
}

/// Returns the options of a metrics query: the given limits, adjusted by the query's hints.
pub(crate) fn metrics_options(
    query: &Query,
    exemplars: usize,
    max_groups: usize,
) -> MetricsOptions {
    let options = MetricsOptions {
        exemplars,
        max_groups,
        extrapolate: false,
        sample: None,
        bound: None,
        precise: None,
        by_end_time: false,
    };
    options.with_hints(&query.hints)
}

/// Compiles a metrics query that needs no exemplars.
pub(crate) fn compile_without_exemplars(
    settings: &Settings,
    query: &Query,
    interval: SteppedTimeRange,
) -> Result<QueryPlan, QueryError> {
    let options = metrics_options(query, 0, settings.metrics.max_groups);
    CompiledMetrics::new(query, interval, options).map(QueryPlan::Metrics)
}

fn compile_metrics_plans(
    expr: &MetricsExpr,
    interval: SteppedTimeRange,
    options: MetricsOptions,
) -> Result<Vec<MetricsPlan>, takt_engine::metrics::MetricsPlanError> {
    let mut plans = Vec::new();
    expr.for_each_query(&mut |query| plans.push(MetricsPlan::new(query, interval, options)));
    plans.into_iter().collect()
}

impl CompiledMetrics {
    pub(crate) fn new(
        query: &Query,
        interval: SteppedTimeRange,
        options: MetricsOptions,
    ) -> Result<Self, QueryError> {
        let QueryBody::Metrics(expr) = &query.body else {
            return Err(InvalidRequest::message(
                "invalid TraceQL query: not a metrics query: end it with `| rate()` or another metrics function, or send it to /api/search",
            )
            .into());
        };
        let plans = compile_metrics_plans(expr, interval, options);
        let mut plans = plans.map_err(|refusal| {
            InvalidRequest::message(format!("invalid TraceQL query: {refusal}"))
        })?;
        if query.hint(RANKING).is_some() {
            plans = plans
                .into_iter()
                .map(MetricsPlan::for_attribute_ranking)
                .collect();
        }
        Ok(Self {
            text: query.to_string(),
            is_restricted: false,
            may_prune: !options.depends_on_unmatched_spans(),
            expr: expr.clone(),
            hints: query.hints.clone(),
            plans,
            interval,
            options,
            exemplar_pages: match query.hint(EXEMPLAR_PAGES) {
                Some(Static::Int(pages @ 1..)) => usize::try_from(*pages).unwrap_or(usize::MAX),
                _ => usize::MAX,
            },
            services: ServiceSpanCounter::from_query(query, interval, options).map(Box::new),
        })
    }

    /// Returns a range with all times at which the query counts the spans of a block or stripe, or
    /// `None` if its metadata does not tell.
    pub(crate) fn span_times(&self, meta: &BlockMeta) -> Option<TimeRange> {
        let mut times = meta.takt.starts?;
        if self.options.by_end_time {
            // `meta.end` is no limit, because it leaves out timestamps that are far in the future.
            times.end = UnixNano(times.end.0.saturating_add(meta.takt.max_duration?));
        }
        Some(times)
    }

    /// Returns this query restricted to the steps that cover a block or stripe, or `None` unless
    /// all of its spans count within the query's time range.
    pub(crate) fn narrow_to(&self, meta: &BlockMeta) -> Option<Self> {
        if self.services.is_some() || self.excluded_starts().is_some() {
            return None;
        }
        let times = self.span_times(meta)?;
        let (interval, options) =
            takt_engine::metrics::narrow_interval(self.interval, self.options, times)?;
        self.with_interval(interval, options)
    }

    /// Returns this query, which must not be a service report, on other steps. Returns `None` if
    /// they are invalid.
    pub(crate) fn with_interval(
        &self,
        interval: SteppedTimeRange,
        options: MetricsOptions,
    ) -> Option<Self> {
        Some(Self {
            text: self.text.clone(),
            expr: self.expr.clone(),
            hints: self.hints.clone(),
            is_restricted: self.is_restricted,
            may_prune: self.may_prune,
            plans: compile_metrics_plans(&self.expr, interval, options).ok()?,
            interval,
            options,
            exemplar_pages: self.exemplar_pages,
            services: None,
        })
    }

    /// Returns this query [without the spans](MetricsPlan::without_starts) that start within `starts`.
    pub(crate) fn without_starts(&self, starts: TimeRange) -> Option<Self> {
        let mut rest = self.with_interval(self.interval, self.options)?;
        let plans = rest.plans.into_iter();
        rest.plans = plans.map(|plan| plan.without_starts(starts)).collect();
        Some(rest)
    }

    pub(crate) fn excluded_starts(&self) -> Option<TimeRange> {
        self.plans.first()?.excluded_starts()
    }

    /// Whether the query can evaluate each span without the other spans of its trace.
    pub(crate) fn evaluates_spans_independently(&self) -> bool {
        // A service report counts calls between services, and each call needs two spans.
        if self.services.is_some() {
            return false;
        }
        self.queries().iter().all(|query| {
            let function = match &query.function {
                // `compare()` also counts each span's root and number of children, which depend on other spans.
                MetricsFunction::Compare(_) => false,
                MetricsFunction::MinOverTime(field)
                | MetricsFunction::MaxOverTime(field)
                | MetricsFunction::AvgOverTime(field)
                | MetricsFunction::SumOverTime(field)
                | MetricsFunction::QuantileOverTime(field, _)
                | MetricsFunction::HistogramOverTime(field) => field_reads_only_own_span(field),
                MetricsFunction::Rate | MetricsFunction::CountOverTime => true,
            };
            function
                && query.by.iter().all(field_reads_only_own_span)
                && only_filters_spans(&query.pipeline, takt_engine::reads_only_own_span)
        })
    }

    /// Returns the [attributes](MetricsPlan::rollup_attributes) that a rollup needs for all queries of the expression.
    pub(crate) fn rollup_attributes(&self) -> Option<Vec<&str>> {
        let each = self.plans.iter().map(MetricsPlan::rollup_attributes);
        Some(each.collect::<Option<Vec<_>>>()?.concat())
    }

    pub(crate) fn queries(&self) -> Vec<&MetricsQuery> {
        let mut queries = Vec::new();
        self.expr.for_each_query(&mut |query| queries.push(query));
        queries
    }
}

impl QueryPlan {
    /// Records whether the caller has a label policy.
    pub(crate) fn with_restriction(mut self, is_restricted: bool) -> Self {
        if let Self::Metrics(metrics) = &mut self {
            metrics.is_restricted = is_restricted;
        }
        self
    }

    /// Makes the query read every stripe in its time range, unless pruning `is_allowed`.
    pub(crate) fn with_pruning(mut self, is_allowed: bool) -> Self {
        match &mut self {
            Self::Search(search) => search.may_prune &= is_allowed,
            Self::Metrics(metrics) => metrics.may_prune &= is_allowed,
            Self::List(_) => {}
        }
        self
    }

    /// Divides a metrics query's pages for exemplars among the stripes of `blocks`. A hint passes the share on to queriers.
    pub(crate) fn with_exemplar_pages_for(mut self, blocks: &[Arc<BlockMeta>]) -> Self {
        let window = self.window();
        if let Self::Metrics(metrics) = &mut self
            && metrics.plans.iter().any(|it| it.max_exemplars() > 0)
        {
            // Assume that a block's stripes are spread evenly over its time range.
            let stripes_in_window = |meta: &Arc<BlockMeta>| {
                let overlap = meta
                    .end
                    .min(window.end)
                    .since(meta.start.max(window.start))
                    .as_secs()
                    + 1;
                (u64::from(meta.groups) * overlap)
                    .div_ceil(meta.end.since(meta.start).as_secs() + 1)
            };
            // A power of two changes rarely, which keeps the cached outputs of jobs usable.
            let stripes = blocks
                .iter()
                .map(stripes_in_window)
                .sum::<u64>()
                .next_power_of_two();
            let pages = u16::try_from(EXEMPLAR_PAGES_PER_QUERY / stripes).map_or(1, |it| it.max(1));
            metrics.hints.push(Hint {
                name: EXEMPLAR_PAGES.to_owned(),
                value: Static::Int(pages.into()),
            });
            let query = Query {
                body: QueryBody::Metrics(metrics.expr.clone()),
                order: None,
                hints: metrics.hints.clone(),
            };
            (metrics.text, metrics.exemplar_pages) = (query.to_string(), pages.into());
        }
        self
    }

    /// Returns the plan of each metrics query of the expression, or none for another kind of query.
    pub(crate) fn metrics_plans(&self) -> &[MetricsPlan] {
        match self {
            Self::Metrics(metrics) => &metrics.plans,
            Self::Search(_) | Self::List(_) => &[],
        }
    }

    /// Whether this is a metrics query that can count a block or stripe from a rollup with cells of
    /// `minutes`, if that has the query's attributes.
    pub(crate) fn can_use_rollups(&self, minutes: u32, meta: &BlockMeta) -> bool {
        let Self::Metrics(metrics) = self else {
            return false;
        };
        if let Some(counter) = &metrics.services {
            let starts = meta.takt.starts;
            return starts.is_some_and(|starts| counter.can_use_rollups(minutes, starts));
        }
        metrics.span_times(meta).is_some_and(|times| {
            let mut plans = metrics.plans.iter();
            plans.all(|plan| plan.can_use_rollups(minutes, times))
        })
    }

    /// Returns the span counter of a service report, or `None` for any other query.
    pub(crate) fn service_counter(&self) -> Option<&ServiceSpanCounter> {
        match self {
            Self::Metrics(metrics) => metrics.services.as_deref(),
            Self::Search(_) | Self::List(_) => None,
        }
    }

    /// Returns the query's time range.
    pub(crate) fn window(&self) -> TimeRange {
        match self {
            Self::Search(search) => search.window,
            Self::List(list) => list.window,
            Self::Metrics(metrics) => TimeRange {
                start: UnixNano(metrics.interval.start),
                end: UnixNano(metrics.interval.end),
            },
        }
    }

    /// Returns the time range that the evaluated traces must overlap. A metrics plan applies its own range to each span.
    pub(crate) fn eval_window(&self) -> TimeRange {
        match self {
            Self::Search(_) | Self::List(_) => self.window(),
            Self::Metrics(_) => TimeRange::ALL,
        }
    }

    pub(crate) fn never_matches(&self) -> bool {
        match self {
            Self::Search(search) => search.plan.never_matches(),
            Self::List(_) => false,
            Self::Metrics(metrics) => metrics.plans.iter().all(MetricsPlan::never_matches),
        }
    }

    /// Whether the query has a quantile or a histogram.
    pub(crate) fn has_buckets(&self) -> bool {
        self.metrics_plans().iter().any(MetricsPlan::has_buckets)
    }

    /// Returns the hashes to look up in the value index, as one list per condition. A matching trace has a hash from every list.
    pub(crate) fn required_value_hashes(&self) -> Vec<Vec<u64>> {
        let required = |pipeline| takt_engine::terms::required_hashes(pipeline).clauses;
        match self {
            Self::Search(search) if search.may_prune => required(&search.pipeline),
            Self::Metrics(metrics) if metrics.may_prune => {
                match metrics.queries()[..] {
                    // Nearly every block has a service and a span name, but few have a certain version.
                    [query] if metrics.rollup_attributes().is_none_or(|it| !it.is_empty()) => {
                        required(&query.pipeline)
                    }
                    _ => Vec::new(),
                }
            }
            Self::Search(_) | Self::Metrics(_) | Self::List(_) => Vec::new(),
        }
    }

    /// Returns which split traces the query must evaluate as a whole: all, or only those that may have duplicate spans.
    pub(crate) fn split_scope(&self) -> SplitScope {
        match self {
            Self::Metrics(_) if self.evaluates_spans_independently() => SplitScope::Duplicated,
            _ => SplitScope::All,
        }
    }

    /// Whether the query must assemble the split traces whose parts all lie within `time`. False only for a tag list that tests spans
    /// independently and whose time range contains `time`, because the parts then yield the same tags as the whole trace.
    pub(crate) fn needs_split_traces_within(&self, time: TimeRange) -> bool {
        let is_within = self.window().contains(time.start) && self.window().contains(time.end);
        !(is_within && matches!(self, Self::List(_)) && self.evaluates_spans_independently())
    }

    /// Whether the time range selects whole traces. False for a metrics query, which selects spans
    /// by their start or end time.
    pub(crate) fn selects_traces_by_time(&self) -> bool {
        !matches!(self, Self::Metrics(_))
    }

    /// Whether a block or stripe may have traces (for a metrics query, spans) in the query's time range.
    pub(crate) fn may_match_in(&self, meta: &BlockMeta) -> bool {
        match self.selects_traces_by_time() {
            true => meta.overlaps(self.window()),
            false => meta.may_have_spans_in(self.window()),
        }
    }

    /// Whether this is a search in which a match in one part of a trace means that the whole trace matches. Sort order and time
    /// range still depend on the whole trace.
    pub(crate) fn can_match_trace_fragments(&self) -> bool {
        matches!(self, Self::Search(_)) && self.evaluates_spans_independently()
    }

    /// Whether each span can be evaluated without the rest of its trace. If not, split traces must be assembled first.
    pub(crate) fn evaluates_spans_independently(&self) -> bool {
        match self {
            Self::List(list) => {
                let is_own_field = match &list.target {
                    TagListTarget::Names(_) => true,
                    TagListTarget::Values(field) => field_reads_only_own_span(field),
                };
                is_own_field
                    && list
                        .filter
                        .as_ref()
                        .is_none_or(takt_engine::reads_only_own_span)
            }
            Self::Search(search) => search.evaluates_spans_independently,
            Self::Metrics(metrics) => metrics.evaluates_spans_independently(),
        }
    }

    /// Returns all columns that the query reads.
    pub(crate) fn columns(&self) -> Projection {
        self.columns_for_source(false)
    }

    /// Returns the columns to read from a source. `has_parent_rows` is true for native blocks, which store each span's parent row.
    pub(crate) fn columns_for_source(&self, has_parent_rows: bool) -> Projection {
        match self {
            Self::Search(search) => search.plan.result_columns(),
            Self::List(list) => list.columns(),
            Self::Metrics(metrics) => metrics
                .plans
                .iter()
                .map(|plan| plan.columns_for_source(has_parent_rows))
                .chain(metrics.services.iter().map(|counter| counter.columns()))
                .reduce(Projection::union)
                .unwrap_or(Projection::All),
        }
    }
}

/// Whether a pipeline only has filters that `is_own` accepts, and selects a span's own fields.
fn only_filters_spans(pipeline: &Pipeline, is_own: fn(&Filter) -> bool) -> bool {
    pipeline.stages.iter().all(|stage| match stage {
        Stage::Spansets(SpansetExpr::Filter(filter)) => is_own(filter),
        Stage::Select(fields) => fields.iter().all(field_reads_only_own_span),
        Stage::Spansets(_) | Stage::Scalar(_) | Stage::By(_) | Stage::Coalesce => false,
    })
}

fn filter_reads_only_own_span(filter: &Filter) -> bool {
    let mut local = true;
    if let Some(expr) = &filter.expr {
        expr.for_each_field(&mut |field| local &= field_reads_only_own_span(field));
    }
    local
}

fn field_reads_only_own_span(field: &Field) -> bool {
    !field.parent
        && match &field.kind {
            FieldKind::Attribute(..) => true,
            FieldKind::Intrinsic(intrinsic) => !matches!(
                intrinsic,
                Intrinsic::ChildCount
                    | Intrinsic::ErrorGroup
                    | Intrinsic::NestedSetLeft
                    | Intrinsic::NestedSetRight
                    | Intrinsic::NestedSetParent
                    | Intrinsic::TraceDuration
                    | Intrinsic::TraceRootName
                    | Intrinsic::TraceRootService
            ),
        }
}
