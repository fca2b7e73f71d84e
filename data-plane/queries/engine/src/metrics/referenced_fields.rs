//! Finds the fields that a pipeline refers to.

use takt_traceql::{
    Aggregate, Field, FieldKind, Intrinsic, Pipeline, ScalarExpr, SpansetExpr, Stage,
};

/// Calls `visit` with each field that a pipeline refers to.
pub fn for_each_field<'a>(pipeline: &'a Pipeline, visit: &mut impl FnMut(&'a Field)) {
    for stage in &pipeline.stages {
        match stage {
            Stage::Spansets(spansets) => visit_spansets(spansets, visit),
            Stage::Scalar(filter) => {
                visit_scalar(&filter.left, visit);
                visit_scalar(&filter.right, visit);
            }
            Stage::By(expr) => expr.for_each_field(visit),
            Stage::Coalesce => {}
            Stage::Select(fields) => fields.iter().for_each(&mut *visit),
        }
    }
}

pub(crate) fn refers_to(pipeline: &Pipeline, field: &Field) -> bool {
    let mut found = false;
    for_each_field(pipeline, &mut |it| found |= it == field);
    found
}

fn visit_spansets<'a>(spansets: &'a SpansetExpr, visit: &mut impl FnMut(&'a Field)) {
    match spansets {
        SpansetExpr::Filter(filter) | SpansetExpr::Without(filter) => {
            if let Some(expr) = &filter.expr {
                expr.for_each_field(visit);
            }
        }
        SpansetExpr::Pipeline(pipeline) => for_each_field(pipeline, visit),
        SpansetExpr::Binary { left, right, .. } => {
            visit_spansets(left, visit);
            visit_spansets(right, visit);
        }
    }
}

fn visit_scalar<'a>(scalar: &'a ScalarExpr, visit: &mut impl FnMut(&'a Field)) {
    match scalar {
        ScalarExpr::Static(_) | ScalarExpr::Aggregate(Aggregate::Count) => {}
        ScalarExpr::Aggregate(
            Aggregate::Max(expr)
            | Aggregate::Min(expr)
            | Aggregate::Avg(expr)
            | Aggregate::Sum(expr),
        ) => expr.for_each_field(visit),
        ScalarExpr::Binary { left, right, .. } => {
            visit_scalar(left, visit);
            visit_scalar(right, visit);
        }
    }
}

/// Whether `field` can be an exemplar label. Child counts, error groups and nested-set numbers
/// cannot, because they need a walk through the trace. The trace ID is always a label already, and
/// `anyAttribute` has no single value.
pub(super) fn is_exemplar_label(field: &Field) -> bool {
    !matches!(
        field.kind,
        FieldKind::Intrinsic(
            Intrinsic::TraceId
                | Intrinsic::NestedSetLeft
                | Intrinsic::NestedSetRight
                | Intrinsic::NestedSetParent
                | Intrinsic::ChildCount
                | Intrinsic::ErrorGroup
                | Intrinsic::AnyAttribute
        )
    )
}
