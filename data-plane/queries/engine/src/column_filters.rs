//! Divides a query's conditions by column, so that a reader can apply them to dictionaries before it decodes spans.

use std::collections::BTreeMap;

use takt_trace::{Column, Projection};
use takt_traceql::{BinaryOp, Expr, FieldKind, Filter, Intrinsic, Pipeline, SpansetExpr, Stage};

use crate::projection::predicate_columns;

/// Returns filters that each depend only on a span's value in one column. A span that matches any of `pipelines` passes all of them.
#[must_use]
pub fn column_filters<'a>(
    pipelines: impl IntoIterator<Item = &'a Pipeline>,
) -> BTreeMap<Column, Filter> {
    let shared = pipelines
        .into_iter()
        .map(required_conditions)
        .reduce(|mut shared, more| {
            shared.retain(|it| more.contains(it));
            shared
        });
    let mut filters = BTreeMap::<Column, Filter>::new();
    for condition in shared.unwrap_or_default() {
        if let Some(column) = only_column(condition) {
            let filter = filters.entry(column).or_insert(Filter { expr: None });
            filter.expr = Some(match filter.expr.take() {
                Some(earlier) => Expr::Binary {
                    op: BinaryOp::And,
                    left: Box::new(earlier),
                    right: Box::new(condition.clone()),
                },
                None => condition.clone(),
            });
        }
    }
    filters
}

/// Returns the operands of `&&` in the filters with which a pipeline begins.
fn required_conditions(pipeline: &Pipeline) -> Vec<&Expr> {
    let filters = pipeline.stages.iter().map_while(|stage| match stage {
        Stage::Spansets(SpansetExpr::Filter(filter)) => Some(filter.expr.as_ref()),
        _ => None,
    });
    let (mut open, mut conditions) = (Vec::from_iter(filters.flatten()), Vec::new());
    while let Some(expr) = open.pop() {
        match expr {
            Expr::Binary {
                op: BinaryOp::And,
                left,
                right,
            } => open.extend([&**right, &**left]),
            _ => conditions.push(expr),
        }
    }
    conditions
}

/// Returns the column of a condition, if it reads nothing else.
fn only_column(condition: &Expr) -> Option<Column> {
    let mut reads_trace = false;
    condition.for_each_field(&mut |field| {
        reads_trace |= matches!(
            field.kind,
            FieldKind::Intrinsic(
                Intrinsic::TraceId
                    | Intrinsic::TraceDuration
                    | Intrinsic::TraceRootName
                    | Intrinsic::TraceRootService
            )
        );
    });
    match predicate_columns(&Filter {
        expr: Some(condition.clone()),
    }) {
        Projection::Only(mut columns) if columns.len() == 1 && !reads_trace => columns.pop_first(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use takt_traceql::QueryBody;

    use super::*;

    fn filters(queries: &[&str]) -> Vec<String> {
        let pipelines =
            Vec::from_iter(queries.iter().map(
                |text| match takt_traceql::parse(text).unwrap().body {
                    QueryBody::Search(pipeline) => pipeline,
                    QueryBody::Metrics(_) => unreachable!(),
                },
            ));
        let filters = column_filters(&pipelines).into_iter();
        filters
            .map(|(column, filter)| format!("{column:?} {filter}"))
            .collect()
    }

    #[test]
    fn only_conditions_that_every_match_satisfies_become_filters() {
        assert_eq!(
            filters(&["{ resource.a = 1 && status = error && resource.b = 2 } | { span.c = nil }"]),
            [
                "Status { status = error }",
                "Resource { (resource.a = 1) && (resource.b = 2) }",
                r#"Attr("c") { span.c = nil }"#
            ]
        );
        assert_eq!(
            filters(&["{ status = error && kind = server }", "{ kind = server }"]),
            ["Kind { kind = server }"]
        );
        for query in [
            "{ status = error || kind = server }",
            r#"{ status = error || trace:id = "1" }"#,
            r#"{ rootName = "a" }"#,
            "{ .a = 1 }",
            "{ status = error } || { status = ok }",
        ] {
            assert_eq!(filters(&[query]), [""; 0], "{query}");
        }
    }
}
