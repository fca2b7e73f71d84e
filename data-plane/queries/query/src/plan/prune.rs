//! Uses a block's index to skip row groups that cannot match. False positives are possible, false negatives are not.

use takt_block::{
    AttributeScope as Place, BlockMeta, Error, Intrinsic as Stored, NativeBlock, ValueOccurrences,
};
use takt_trace::Value;
use takt_traceql::{
    BinaryOp, Expr, Field, FieldKind, Filter, Intrinsic, Kind, Pipeline, Scope, SpansetExpr,
    SpansetOp, Stage, Static, Status, StructuralOpMode,
};

use super::{CompiledMetrics, QueryPlan};

/// Whether a row group may contain a trace (or, for metrics, a span) that matches the query.
///
/// # Errors
/// When the index is damaged.
pub(crate) fn may_match_plan(
    opened: &NativeBlock,
    group: usize,
    plan: &QueryPlan,
) -> Result<bool, Error> {
    let max_duration = opened.group_duration_max(group);
    let pruner = RowGroupPruner {
        values: Some((opened, group)),
        max_duration,
    };
    match plan {
        QueryPlan::Search(search) => pruner.may_match_pipeline(&search.pipeline),
        QueryPlan::List(list) => {
            let filter = list.filter.as_ref();
            filter.map_or(Ok(true), |filter| pruner.may_match_filter(filter))
        }
        // Prune by the label policy only. The index includes hidden spans, so pruning by the query would reveal their values.
        QueryPlan::Metrics(CompiledMetrics {
            access_filter: Some(seen),
            ..
        }) => pruner.may_match_filter(seen),
        QueryPlan::Metrics(metrics) => {
            let mut may_match = false;
            for query in metrics.queries() {
                may_match |= pruner.may_match_pipeline(&query.pipeline)?;
            }
            Ok(may_match)
        }
    }
}

/// Whether a block or stripe may have the longest span of a matching trace. Uses only the metadata.
pub(crate) fn has_long_enough_span(meta: &BlockMeta, plan: &QueryPlan) -> bool {
    let Some(max_duration) = meta.takt.max_duration else {
        return true;
    };
    let pruner = RowGroupPruner {
        values: None,
        max_duration,
    };
    let may_match = |pipeline| pruner.may_match_pipeline(pipeline).unwrap_or(true);
    match plan {
        QueryPlan::Search(search) => may_match(&search.pipeline),
        QueryPlan::Metrics(metrics) if metrics.access_filter.is_none() => metrics
            .queries()
            .into_iter()
            .any(|it| may_match(&it.pipeline)),
        QueryPlan::Metrics(_) | QueryPlan::List(_) => true,
    }
}

struct RowGroupPruner<'a> {
    /// The block and row group whose lists of values to use, if the block is open.
    values: Option<(&'a NativeBlock, usize)>,
    max_duration: u64,
}

impl RowGroupPruner<'_> {
    /// Whether every stage of a pipeline may match in the row group. Within a block, a trace never spans several row groups.
    fn may_match_pipeline(&self, pipeline: &Pipeline) -> Result<bool, Error> {
        for stage in &pipeline.stages {
            if let Stage::Spansets(spansets) = stage
                && !self.may_match_spansets(spansets)?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn may_match_spansets(&self, spansets: &SpansetExpr) -> Result<bool, Error> {
        Ok(match spansets {
            SpansetExpr::Filter(filter) => self.may_match_filter(filter)?,
            SpansetExpr::Without(_) => true,
            SpansetExpr::Pipeline(pipeline) => self.may_match_pipeline(pipeline)?,
            SpansetExpr::Binary { op, left, right } => match op {
                SpansetOp::Or => {
                    self.may_match_spansets(left)? || self.may_match_spansets(right)?
                }
                // A negated relation such as `!>` can match even if no span matches its left side.
                SpansetOp::Structural {
                    mode: StructuralOpMode::Unrelated,
                    ..
                } => self.may_match_spansets(right)?,
                SpansetOp::And
                | SpansetOp::Structural {
                    mode: StructuralOpMode::Related | StructuralOpMode::Union,
                    ..
                } => self.may_match_spansets(left)? && self.may_match_spansets(right)?,
            },
        })
    }

    /// Whether a span of the row group may match `filter`.
    fn may_match_filter(&self, filter: &Filter) -> Result<bool, Error> {
        let expr = filter.expr.as_ref();
        expr.map_or(Ok(true), |expr| self.may_match(expr))
    }

    fn may_match(&self, expr: &Expr) -> Result<bool, Error> {
        match expr {
            Expr::Static(value) => Ok(*value != Static::Bool(false)),
            Expr::Binary {
                op: BinaryOp::And,
                left,
                right,
            } => Ok(self.may_match(left)? && self.may_match(right)?),
            Expr::Binary {
                op: BinaryOp::Or,
                left,
                right,
            } => Ok(self.may_match(left)? || self.may_match(right)?),
            Expr::Binary { op, left, right } if op.is_comparison() => match (&**left, &**right) {
                (Expr::Field(field), Expr::Static(value)) => {
                    self.may_match_comparison(*op, field, value)
                }
                (Expr::Static(value), Expr::Field(field)) => {
                    self.may_match_comparison(op.flipped(), field, value)
                }
                _ => Ok(true),
            },
            Expr::Match {
                negated: false,
                operand,
                pattern,
            } => match &**operand {
                Expr::Field(field) => self.may_contain(
                    field,
                    &|value| matches!(value, Value::String(text) if pattern.is_match(text)),
                ),
                _ => Ok(true),
            },
            Expr::In {
                negated: false,
                field,
                values,
            } => {
                for value in values {
                    if self.may_match_comparison(BinaryOp::Eq, field, value)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Expr::In {
                negated: true,
                field,
                ..
            } => self.may_contain(field, &|_| true),
            Expr::Match {
                negated: true,
                operand,
                ..
            }
            | Expr::Exists {
                negated: false,
                operand,
            } => match &**operand {
                Expr::Field(field) => self.may_contain(field, &|_| true),
                _ => Ok(true),
            },
            Expr::Binary { .. }
            | Expr::Unary { .. }
            | Expr::Exists { negated: true, .. }
            | Expr::Field(_) => Ok(true),
        }
    }

    /// Whether a comparison may be true in the row group. With a missing attribute it is false, even for `!=`.
    fn may_match_comparison(
        &self,
        op: BinaryOp,
        field: &Field,
        literal: &Static,
    ) -> Result<bool, Error> {
        if *field == Field::intrinsic(Intrinsic::Duration) {
            return Ok(self.may_match_duration(op, literal));
        }
        match (op, literal) {
            (BinaryOp::Eq, Static::Nil) => Ok(true),
            (BinaryOp::Eq, _) => self.may_contain(field, &|value| may_equal(value, literal)),
            _ => self.may_contain(field, &|_| true),
        }
    }

    fn may_match_duration(&self, op: BinaryOp, literal: &Static) -> bool {
        let longest = i64::try_from(self.max_duration).unwrap_or(i64::MAX);
        match (op, literal) {
            (BinaryOp::Gt, Static::Duration(min)) => longest > *min,
            (BinaryOp::Ge | BinaryOp::Eq, Static::Duration(min)) => longest >= *min,
            _ => true,
        }
    }

    /// Whether `passes` accepts any value of `field` in the row group. True if the index does not list the field's values.
    fn may_contain(&self, field: &Field, passes: &dyn Fn(&Value) -> bool) -> Result<bool, Error> {
        let Some((opened, group)) = self.values.filter(|_| !field.parent) else {
            return Ok(true);
        };
        let here =
            |counted: &ValueOccurrences| counted.occurs_in_group(group) && passes(&counted.value);
        match &field.kind {
            FieldKind::Attribute(scope, key) => {
                for place in index_scopes(*scope) {
                    let values = opened.distinct_values(*place, key)?;
                    if values.is_none_or(|values| values.into_iter().any(here)) {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            FieldKind::Intrinsic(intrinsic) => {
                let Some(stored) = indexed_intrinsic(*intrinsic) else {
                    return Ok(true);
                };
                let values = opened.intrinsic_values(stored)?;
                Ok(values.is_none_or(|values| values.iter().any(here)))
            }
        }
    }
}

pub(crate) fn index_scopes(scope: Scope) -> &'static [Place] {
    match scope {
        Scope::Any => &Place::ALL,
        Scope::Span => &[Place::Span],
        Scope::Resource => &[Place::Resource],
        Scope::Event => &[Place::Event],
        Scope::Link => &[Place::Link],
        Scope::Instrumentation => &[Place::Instrumentation],
    }
}

/// Returns the index's key for an intrinsic, or `None` if the index does not store its values.
fn indexed_intrinsic(intrinsic: Intrinsic) -> Option<Stored> {
    match intrinsic {
        Intrinsic::Name => Some(Stored::Name),
        Intrinsic::Status => Some(Stored::Status),
        Intrinsic::Kind => Some(Stored::Kind),
        Intrinsic::EventName => Some(Stored::EventName),
        Intrinsic::InstrumentationName => Some(Stored::ScopeName),
        Intrinsic::InstrumentationVersion => Some(Stored::ScopeVersion),
        _ => None,
    }
}

/// Whether a stored value may equal the literal. An integer is compared with a float by rounding it to `f64`.
#[expect(
    clippy::cast_precision_loss,
    reason = "equal numbers stay equal when rounded"
)]
fn may_equal(value: &Value, literal: &Static) -> bool {
    match (value, literal) {
        (Value::String(text), Static::String(expected)) => text == expected,
        (Value::Bool(flag), Static::Bool(expected)) => flag == expected,
        // The index stores status and kind as OTLP enum numbers.
        (Value::Int(code), Static::Status(expected)) => {
            u8::try_from(*code).is_ok_and(|code| Status::from_otlp(code) == *expected)
        }
        (Value::Int(code), Static::Kind(expected)) => {
            u8::try_from(*code).is_ok_and(|code| Kind::from_otlp(code) == *expected)
        }
        (Value::Int(number), Static::Int(expected) | Static::Duration(expected)) => {
            number == expected
        }
        (Value::Int(number), Static::Float(expected)) => (*number as f64) == *expected,
        (Value::Float(number), Static::Int(expected) | Static::Duration(expected)) => {
            *number == (*expected as f64)
        }
        (Value::Float(number), Static::Float(expected)) => number == expected,
        (Value::Other(_), _) => true,
        _ => false,
    }
}
