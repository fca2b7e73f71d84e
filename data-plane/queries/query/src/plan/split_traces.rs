//! Derives from a query which of its split traces, and which of their attributes, it needs.

use takt_engine::MetricsPlan;
use takt_trace::Projection;
use takt_traceql::{MetricsFunction, Pipeline};

use super::QueryPlan;
use super::scan::{QueryFields, RelevantRows, SpanConditions};

/// Returns the conditions of the spans that a trace must have to affect the result. Returns none
/// for a query on single spans, which has already chosen the traces that it assembles.
pub(crate) fn required_spans(plan: &QueryPlan) -> Vec<SpanConditions> {
    let pipelines = selecting_pipelines(plan);
    if pipelines.is_empty() || plan.evaluates_spans_independently() {
        return Vec::new();
    }

    match RelevantRows::new(&pipelines, true) {
        RelevantRows::Traces(required) => required,
        RelevantRows::Spans(conditions) => vec![conditions],
    }
}

/// Returns the conditions of the spans whose attributes a `compare()` counts. Returns `None` for
/// other queries, and if it can need all attributes of other spans too.
pub(crate) fn compared_spans(plan: &QueryPlan) -> Option<SpanConditions> {
    let QueryPlan::Metrics(metrics) = plan else {
        return None;
    };
    let mut queries = metrics.queries().into_iter();
    if !queries.any(|query| matches!(query.function, MetricsFunction::Compare(_))) {
        return None;
    }

    let needs_other_spans = metrics.plans.iter().any(MetricsPlan::is_for_ranking)
        || QueryFields::of_plan(plan).tests_any_attribute()
        || matches!(plan.columns(), Projection::All);
    let conditions = takt_engine::span_conditions(selecting_pipelines(plan));
    (!needs_other_spans && !conditions.is_empty()).then(|| SpanConditions::new(conditions))
}

/// Returns the query's pipelines, or none if the result also depends on spans that do not match.
fn selecting_pipelines(plan: &QueryPlan) -> Vec<&Pipeline> {
    match plan {
        QueryPlan::Search(search) => vec![&search.pipeline],
        QueryPlan::Metrics(metrics)
            if metrics.services.is_none() && !metrics.options.depends_on_unmatched_spans() =>
        {
            let queries = metrics.queries().into_iter();
            queries.map(|query| &query.pipeline).collect()
        }
        QueryPlan::Metrics(_) | QueryPlan::List(_) => Vec::new(),
    }
}
