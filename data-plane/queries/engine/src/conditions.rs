//! Derives conditions on single spans from a query, so that a reader can skip rows before it
//! decodes their other columns.

use takt_trace::Column;
use takt_traceql::{
    BinaryOp, Expr, Field, FieldKind, Filter, Intrinsic, Pipeline, SpansetExpr, SpansetOp, Stage,
    StructuralOpMode,
};

use crate::plan::{EventOrLink, FilterNode, compile_condition};
use crate::predicate_columns;

/// The operands of `&&` in a condition on one span.
type Conjunction<'a> = Vec<&'a Expr>;

/// Returns filters on single spans that each span in the result of any of `pipelines` passes.
/// Conditions on the same columns are in the same filter.
///
/// The other spans matter to a pipeline only as the parents, children or roots of those that pass.
#[must_use]
pub fn span_conditions<'a>(pipelines: impl IntoIterator<Item = &'a Pipeline>) -> Vec<Filter> {
    let each = pipelines.into_iter().map(leading_conditions);
    group_by_columns(&each.reduce(shared_conditions).unwrap_or_default())
}

/// Returns the spans that a trace must contain to match `pipeline`, the most specific first. Each
/// span is described by a list of filters that it passes, as in [`span_conditions`].
#[must_use]
pub fn required_spans(pipeline: &Pipeline) -> Vec<Vec<Filter>> {
    let mut required = required_by_pipeline(pipeline);
    required.sort_by_key(|conditions| std::cmp::Reverse(conditions.len()));
    required.dedup();
    required.iter().map(|it| group_by_columns(it)).collect()
}

/// Whether a filter depends only on a span's own values, and not on its trace or its relatives.
#[must_use]
pub fn reads_only_own_span(filter: &Filter) -> bool {
    let mut reads_trace = false;
    if let Some(expr) = &filter.expr {
        expr.for_each_field(&mut |field| reads_trace |= is_trace_summary(field));
    }
    !reads_trace && !predicate_columns(filter).has(&Column::Parent)
}

fn is_trace_summary(field: &Field) -> bool {
    matches!(
        field.kind,
        FieldKind::Intrinsic(
            Intrinsic::TraceDuration | Intrinsic::TraceRootName | Intrinsic::TraceRootService
        )
    )
}

fn required_by_pipeline(pipeline: &Pipeline) -> Vec<Conjunction<'_>> {
    let leading = leading_conditions(pipeline);
    let mut required = Vec::from_iter((!leading.is_empty()).then_some(leading));

    // Stages only remove spans, so each of them must find some.
    let later = pipeline.stages.iter();
    for stage in later.skip_while(|stage| as_filter(stage).is_some()) {
        if let Stage::Spansets(spansets) = stage {
            required.extend(required_by_spansets(spansets));
        }
    }
    required
}

fn required_by_spansets(spansets: &SpansetExpr) -> Vec<Conjunction<'_>> {
    match spansets {
        SpansetExpr::Filter(filter) => {
            let conditions = conditions_of(filter);
            Vec::from_iter((!conditions.is_empty()).then_some(conditions))
        }
        SpansetExpr::Without(_) => Vec::new(),
        SpansetExpr::Pipeline(pipeline) => required_by_pipeline(pipeline),
        SpansetExpr::Binary { op, left, right } => {
            let left = required_by_spansets(left);
            let right = required_by_spansets(right);

            match op {
                SpansetOp::Or => required_by_either(&left, &right),
                // A negated relation such as `!>` can match even if no span matches its left side.
                SpansetOp::Structural {
                    mode: StructuralOpMode::Unrelated,
                    ..
                } => right,
                SpansetOp::And | SpansetOp::Structural { .. } => [right, left].concat(),
            }
        }
    }
}

/// Returns the most specific span that both sides of `||` require.
fn required_by_either<'a>(
    left: &[Conjunction<'a>],
    right: &[Conjunction<'a>],
) -> Vec<Conjunction<'a>> {
    let pairs = left.iter().flat_map(|left| {
        let shared = |right: &Conjunction<'a>| shared_conditions(left.clone(), right.clone());
        right.iter().map(shared)
    });
    Vec::from_iter(pairs.filter(|it| !it.is_empty()).max_by_key(Vec::len))
}

fn shared_conditions<'a>(mut one: Conjunction<'a>, other: Conjunction<'a>) -> Conjunction<'a> {
    one.retain(|condition| other.contains(condition));
    one
}

/// Returns the conditions of the filters with which a pipeline begins.
fn leading_conditions(pipeline: &Pipeline) -> Conjunction<'_> {
    let filters = pipeline.stages.iter().map_while(as_filter);
    filters.flat_map(conditions_of).collect()
}

fn as_filter(stage: &Stage) -> Option<&Filter> {
    match stage {
        Stage::Spansets(SpansetExpr::Filter(filter)) => Some(filter),
        _ => None,
    }
}

/// Returns the operands of `&&` in a filter that can be tested on a single span.
fn conditions_of(filter: &Filter) -> Conjunction<'_> {
    let mut open = Vec::from_iter(&filter.expr);
    let mut conditions = Vec::new();
    while let Some(expr) = open.pop() {
        match expr {
            Expr::Binary {
                op: BinaryOp::And,
                left,
                right,
            } => open.extend([&**right, &**left]),
            _ if can_test_alone(expr) => conditions.push(expr),
            _ => {}
        }
    }
    conditions
}

fn can_test_alone(condition: &Expr) -> bool {
    let mut has_field = false;
    let mut is_costly = false;
    condition.for_each_field(&mut |field| {
        has_field = true;
        // These need the IDs of all traces, or all attribute columns.
        is_costly |= matches!(
            field.kind,
            FieldKind::Intrinsic(Intrinsic::TraceId | Intrinsic::AnyAttribute)
        );
    });

    // An expression with several event fields may combine different events if the filter has `||`.
    // Tested alone, it would have to be true for a single event.
    let mixes_children = has_events_or_links(condition)
        && matches!(compile_condition(condition), FilterNode::RowByRow(_));

    has_field && !is_costly && !mixes_children && reads_only_own_span(&to_filter(condition))
}

fn has_events_or_links(condition: &Expr) -> bool {
    let mut found = false;
    condition.for_each_field(&mut |field| found |= EventOrLink::for_field(field).is_some());
    found
}

fn group_by_columns(conditions: &[&Expr]) -> Vec<Filter> {
    let mut filters = Vec::<Filter>::new();
    for condition in conditions {
        let filter = to_filter(condition);
        let columns = predicate_columns(&filter);

        // In one filter, conditions on events would have to hold for the same event.
        let same = filters
            .iter_mut()
            .find(|it| predicate_columns(it) == columns);
        match same.filter(|_| !has_events_or_links(condition)) {
            Some(same) => {
                let earlier = same.expr.take();
                let and = |earlier| Expr::binary(BinaryOp::And, earlier, (*condition).clone());
                same.expr = earlier.map(and);
            }
            None => filters.push(filter),
        }
    }
    filters
}

fn to_filter(condition: &Expr) -> Filter {
    Filter {
        expr: Some(condition.clone()),
    }
}

#[cfg(test)]
mod tests {
    use takt_traceql::QueryBody;

    use super::*;

    fn pipeline(text: &str) -> Pipeline {
        match takt_traceql::parse(text).unwrap().body {
            QueryBody::Search(pipeline) => pipeline,
            QueryBody::Metrics(_) => unreachable!(),
        }
    }

    fn texts(filters: &[Filter]) -> String {
        Vec::from_iter(filters.iter().map(ToString::to_string)).join(" ")
    }

    fn conditions(queries: &[&str]) -> String {
        let pipelines = Vec::from_iter(queries.iter().map(|text| pipeline(text)));
        texts(&span_conditions(&pipelines))
    }

    fn required(query: &str) -> Vec<String> {
        let spans = required_spans(&pipeline(query));
        spans.iter().map(|filters| texts(filters)).collect()
    }

    #[test]
    fn only_conditions_that_every_match_satisfies_become_filters() {
        assert_eq!(
            conditions(&[
                "{ resource.a = 1 && status = error && resource.b = 2 } | { span.c = nil }"
            ]),
            "{ (resource.a = 1) && (resource.b = 2) } { status = error } { span.c = nil }"
        );
        assert_eq!(
            conditions(&["{ status = error && kind = server }", "{ kind = server }"]),
            "{ kind = server }"
        );
        assert_eq!(
            conditions(&["{ nestedSetParent < 0 && .a = 1 && nestedSetLeft > 1 }"]),
            "{ nestedSetParent < 0 } { .a = 1 }"
        );
        for query in [
            r#"{ status = error || trace:id = "1" }"#,
            r#"{ rootName = "a" }"#,
            "{ parent.span.a = 1 }",
            "{ event.a = event.b }",
            "{ anyAttribute = 1 }",
            "{ status = error } || { status = ok }",
        ] {
            assert_eq!(conditions(&[query]), "", "{query}");
        }
    }

    #[test]
    fn conditions_on_events_stay_separate() {
        assert_eq!(
            conditions(&["{ event.a > 1 } | { event.a < 0 }"]),
            "{ event.a > 1 } { event.a < 0 }"
        );
    }

    #[test]
    fn a_trace_needs_the_spans_that_every_branch_requires() {
        assert_eq!(
            required("{ span.a = 1 && span.b = 1 } > { span.c = 1 }"),
            ["{ span.a = 1 } { span.b = 1 }", "{ span.c = 1 }"]
        );
        assert_eq!(
            required("{ span.a = 1 } !> { span.b = 1 }"),
            ["{ span.b = 1 }"]
        );
        assert_eq!(
            required("({ span.a = 1 } >> { span.b = 1 }) || { span.a = 1 && span.c = 1 }"),
            ["{ span.a = 1 }"]
        );
        assert_eq!(required("{ span.a = 1 } || { span.b = 1 }"), [""; 0]);
        assert_eq!(
            required("{ span.a = 1 } && !{ span.b = 1 }"),
            ["{ span.a = 1 }"]
        );
    }
}
