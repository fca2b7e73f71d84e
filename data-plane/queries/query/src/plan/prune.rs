//! Skips the blocks and stripes whose longest span is too short for a query.

use takt_block::BlockMeta;
use takt_traceql::{
    BinaryOp, Expr, Field, Intrinsic, Pipeline, SpansetExpr, SpansetOp, Stage, Static,
    StructuralOpMode,
};

use super::QueryPlan;

/// Whether a block or stripe may have the longest span of a matching trace.
pub(crate) fn has_long_enough_span(meta: &BlockMeta, plan: &QueryPlan) -> bool {
    let Some(max_duration) = meta.takt.max_duration else {
        return true;
    };
    LongestSpan(i64::try_from(max_duration).unwrap_or(i64::MAX)).may_match_plan(plan)
}

/// Whether the stored values, including those of hidden spans, decide which stripes a query reads.
pub(crate) fn prunes_by_value(plan: &QueryPlan) -> bool {
    !plan.required_value_hashes().is_empty() || !LongestSpan(0).may_match_plan(plan)
}

/// The duration of the longest span, in nanoseconds.
#[derive(Clone, Copy)]
struct LongestSpan(i64);

impl LongestSpan {
    fn may_match_plan(self, plan: &QueryPlan) -> bool {
        match plan {
            QueryPlan::Search(search) => {
                !search.may_prune || self.may_match_pipeline(&search.pipeline)
            }
            QueryPlan::Metrics(metrics) => {
                let mut queries = metrics.queries().into_iter();
                !metrics.may_prune || queries.any(|query| self.may_match_pipeline(&query.pipeline))
            }
            QueryPlan::List(_) => true,
        }
    }

    fn may_match_pipeline(self, pipeline: &Pipeline) -> bool {
        pipeline.stages.iter().all(|stage| match stage {
            Stage::Spansets(spansets) => self.may_match_spansets(spansets),
            _ => true,
        })
    }

    fn may_match_spansets(self, spansets: &SpansetExpr) -> bool {
        match spansets {
            SpansetExpr::Filter(filter) => filter.expr.as_ref().is_none_or(|it| self.may_match(it)),
            SpansetExpr::Without(_) => true,
            SpansetExpr::Pipeline(pipeline) => self.may_match_pipeline(pipeline),
            SpansetExpr::Binary { op, left, right } => match op {
                SpansetOp::Or => self.may_match_spansets(left) || self.may_match_spansets(right),
                // A negated relation such as `!>` can match even if no span matches its left side.
                SpansetOp::Structural {
                    mode: StructuralOpMode::Unrelated,
                    ..
                } => self.may_match_spansets(right),
                SpansetOp::And | SpansetOp::Structural { .. } => {
                    self.may_match_spansets(left) && self.may_match_spansets(right)
                }
            },
        }
    }

    fn may_match(self, expr: &Expr) -> bool {
        match expr {
            Expr::Static(value) => *value != Static::Bool(false),
            Expr::Binary { op, left, right } => match (op, &**left, &**right) {
                (BinaryOp::And, ..) => self.may_match(left) && self.may_match(right),
                (BinaryOp::Or, ..) => self.may_match(left) || self.may_match(right),
                _ if !op.is_comparison() => true,
                (_, Expr::Field(field), Expr::Static(value)) => self.may_pass(field, *op, value),
                (_, Expr::Static(value), Expr::Field(field)) => {
                    self.may_pass(field, op.flipped(), value)
                }
                _ => true,
            },
            Expr::In {
                negated: false,
                field,
                values,
            } => values
                .iter()
                .any(|it| self.may_pass(field, BinaryOp::Eq, it)),
            _ => true,
        }
    }

    fn may_pass(self, field: &Field, op: BinaryOp, literal: &Static) -> bool {
        match (op, literal) {
            _ if *field != Field::intrinsic(Intrinsic::Duration) => true,
            (BinaryOp::Gt, Static::Duration(min)) => self.0 > *min,
            (BinaryOp::Ge | BinaryOp::Eq, Static::Duration(min)) => self.0 >= *min,
            _ => true,
        }
    }
}
